//! A replica's part in timers and waiting calls. It follows the committed [`Agenda`], sends a tick to
//! its own server when a timer is due, and holds each `AWAIT` until its call has an outcome.
//!
//! The id and the content of a tick follow from the committed state, so every replica that may send
//! it sends the same request. It is therefore executed once, and t + 1 Byzantine replicas agree on it.

mod migration;
mod ticks;

use super::work::Work;
use super::{ClientId, HostContext, Replica};
use crate::effect::Effect;
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_base::identity::{Caller, HostId, WAITING_VERSION, own_request};
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::Call;
use cmsl_client::call::queued::{AWAIT, ORPHAN, Standing, about, number_in};
use cmsl_client::message::{ToClient, ToPeer};
use cmsl_object::{Agenda, Service, WAITING_MAX};
use cmsl_protocol::{Input, Request, RequestId};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

/// Interval at which an unanswered tick is sent again, and at which orphans are looked for.
const REPEAT: Duration = Duration::from_secs(1);
/// Time without a connection to its caller after which a waiting call is removed.
const ORPHANED_AFTER: Duration = Duration::from_secs(10);
/// Maximum number of calls that are removed in one interval.
const ORPHANS_MAX: usize = 256;
/// Maximum number of held requests. All replicas of a calling server may ask for the same call.
const HELD_MAX: usize = 8 * WAITING_MAX;

#[derive(Default)]
pub(super) struct Attendant {
    pub agenda: Option<Arc<Agenda>>,
    /// While a method runs: the agenda after each command that was uncommitted when it started.
    pub uncommitted: Vec<Option<Arc<Agenda>>>,
    /// The held requests, each with the number of the call that it asks for.
    held: SortedMap<(ClientId, RequestId), u64>,
    callers: SortedMap<u64, Callers>,
    pub ticks: ticks::Ticks,
    /// The number of keys, if the server is a partition.
    pub keys: u64,
    /// Whether the committed state predates a migration of this program.
    pub needs_migration: bool,
    /// Whether a migration has been committed, and no snapshot has been requested since.
    pub has_migrated: bool,
    next_sweep: Option<Time>,
}

/// The connections that are interested in one waiting call.
#[derive(Default)]
struct Callers {
    /// A connection that was only told that the call is queued has no request.
    connected: Vec<(ClientId, Option<RequestId>)>,
    absent_since: Option<Time>,
}

impl Attendant {
    pub fn wake(&self) -> Time {
        self.ticks
            .next
            .into_iter()
            .chain(self.next_sweep)
            .min()
            .unwrap_or(Time::NEVER)
    }

    /// Whether no call is waiting and no timer is due.
    pub fn is_idle(&self) -> bool {
        self.next_sweep.is_none() && self.callers.is_empty() && !self.ticks.is_due
    }

    /// Returns the time of the first timer, if it was due at the last check.
    pub fn due_since(&self) -> Option<Time> {
        let agenda = self.agenda.as_ref().filter(|_| self.ticks.is_due)?;
        Some(Time::from_nanos(
            agenda.due().map_or(i64::MIN, |(due, _)| due),
        ))
    }

    /// Returns the numbers of waiting calls and of timers.
    pub fn counts(&self) -> (u64, u64) {
        let counts = |it: &Arc<Agenda>| (it.waiting_count() as u64, it.timer_count() as u64);
        self.agenda.as_ref().map_or((0, 0), counts)
    }

    pub fn forget(&mut self, client: ClientId) {
        self.held.retain(|(holder, _), _| *holder != client);
        for callers in self.callers.values_mut() {
            callers.connected.retain(|(other, _)| *other != client);
        }
    }

    fn add(&mut self, number: u64, client: ClientId, id: Option<RequestId>, now: Time) {
        let callers = self.callers.entry(number).or_default();
        if !callers.connected.contains(&(client, id)) {
            callers.connected.push((client, id));
        }
        self.next_sweep.get_or_insert(now + REPEAT);
    }

    /// Notes the client to which a reply goes, if it says that the call was queued.
    pub fn note_reply(&mut self, to: ClientId, message: &ToClient, now: Time) {
        if let ToClient::Reply { reply, .. } = message
            && let Some(Standing::Queued(number)) = reply.get(1..).and_then(Standing::of)
        {
            self.add(number, to, None, now);
        }
    }

    /// Notes that the callers of these calls are connected to another replica.
    pub fn note_callers(&mut self, numbers: &[u64]) {
        for number in numbers {
            if let Some(callers) = self.callers.get_mut(number) {
                callers.absent_since = None;
            }
        }
    }
}

impl Replica {
    /// Follows the committed agenda and replies of a service that is not in use.
    pub(super) fn note_service(&mut self, service: &dyn Service, cx: &mut HostContext<'_>) {
        self.attendant.uncommitted.clear();
        self.note_migration(service, cx);
        // A Byzantine server must learn the cluster version before its first call waits. An older one
        // also needs it for the corrected results.
        let needs_one = self.entry.is_voted()
            && self.state.committed > 0
            && self.attendant.agenda.is_none()
            && (service.has_waiting_methods() || self.has_old_results(service));
        let needs_one =
            needs_one || (self.attendant.needs_migration && self.attendant.agenda.is_none());
        self.note_agenda(
            service.agenda().or_else(|| needs_one.then(Arc::default)),
            cx,
        );
        self.note_replies(service.reply_usage(), cx);
        self.attendant.keys = service.key_count();
    }

    /// Returns the time of the first timer and whether calls are waiting, unless the replica is busy.
    pub(crate) fn idle_until(&self) -> Option<(Time, bool)> {
        let has_terms = self.class.is_turns || self.entry.protocol.is_run_by_callers();
        let has_work = self.state.service.is_none() || !self.state.work.is_empty();
        let agenda = self.attendant.agenda.as_ref();
        let has_work = has_work || self.is_migrating();
        let has_blocks = agenda.is_some_and(|it| it.undecided().next().is_some());
        let due = agenda.and_then(|it| it.due());
        let due = match self.migration_failure() {
            Some(failure) => failure.retry_at,
            None => due.map(|(due, _)| due),
        };
        let due = due.map_or(Time::NEVER, Time::from_nanos);
        (!has_terms && !has_work && !has_blocks).then_some((due, self.attendant.counts().0 > 0))
    }

    /// Whether the replicas of this Byzantine server execute a program's methods, and began to do so
    /// before cluster version 4.
    fn has_old_results(&self, service: &dyn Service) -> bool {
        let protocol = &self.entry.protocol;
        let is_predefined = !service.runs_program() || self.class.is_turns;
        !protocol.has_current_results() && !protocol.is_run_by_callers() && !is_predefined
    }

    /// Follows the commits that are queued behind a running method. That method may be waiting for a
    /// server that itself waits for one of their outcomes.
    pub(super) fn note_commits_ahead(&mut self, cx: &mut HostContext<'_>) {
        let work = self.state.work.iter();
        let work = work.take_while(|it| !matches!(it, Work::Undo | Work::Install { .. }));
        let commits = work.filter(|it| matches!(it, Work::DiscardUndo));
        let committed = self.attendant.uncommitted.iter().zip(commits).last();
        self.note_agenda(committed.and_then(|(agenda, _)| agenda.clone()), cx);
    }

    fn note_agenda(&mut self, new: Option<Arc<Agenda>>, cx: &mut HostContext<'_>) {
        let Some(new) = new else { return };
        let attendant = &mut self.attendant;
        let old = attendant.agenda.replace(Arc::clone(&new));
        if old.as_ref().is_some_and(|old| Arc::ptr_eq(old, &new)) {
            return;
        }
        let code = self.class.code;
        let work = |it: &Agenda| {
            let migration = (
                it.has_locks(),
                it.migration_failure(code).map(|it| it.retry_at),
            );
            (
                it.due(),
                it.ticks(),
                it.program(),
                attendant.needs_migration.then_some(migration),
            )
        };
        if old.as_ref().is_none_or(|old| work(old) != work(&new)) {
            attendant.ticks.reconsider(new.is_paused(), cx.now);
        }
        if new.waiting_count() > 0 {
            attendant.next_sweep.get_or_insert(cx.now + REPEAT);
        }
        if !attendant.callers.is_empty() {
            for number in new.finished_after(old.map_or(0, |old| old.finished_count())) {
                self.answer_callers(number, cx);
            }
        }
    }

    /// Answers the requests for a call, if it has an outcome.
    fn answer_callers(&mut self, number: u64, cx: &mut HostContext<'_>) {
        let agenda = self
            .attendant
            .agenda
            .as_ref()
            .filter(|_| self.attendant.callers.contains_key(&number));
        let Some(reply) = agenda.and_then(|agenda| agenda.outcome(number)) else {
            return;
        };
        let callers = self.attendant.callers.remove(&number).unwrap_or_default();
        for (to, id) in callers
            .connected
            .into_iter()
            .filter_map(|(to, id)| Some((to, id?)))
        {
            self.attendant.held.remove(&(to, id));
            let (request, reply, receipt) = (self.named(id), reply.clone(), None);
            let mut message = ToClient::Reply {
                request,
                reply,
                receipt,
            };
            self.add_receipt(id, &mut message);
            cx.effects.push(Effect::ToClient { to, message });
        }
    }

    /// Takes a request if it is an `AWAIT`.
    pub(super) fn take_await(
        &mut self,
        to: ClientId,
        request: &Request,
        cx: &mut HostContext<'_>,
    ) -> bool {
        let call = Call::decode(&request.call)
            .ok()
            .filter(|call| call.method() == AWAIT);
        let Some(number) = call.and_then(|call| number_in(call.body)) else {
            return false;
        };
        let id = request.id;
        let message = if self.machine.status().is_state_lost {
            self.refusal(id, cmsl_protocol::Refusal::StateLost)
        } else if !self.attends() {
            // Only the replica that attends removes orphans, so the caller must be connected to that one.
            let leader = self.first_member().or_else(|| self.serving_host());
            let hosts = self.entry.hosts.clone();
            ToClient::Redirect {
                request: self.named(id),
                leader,
                hosts,
                is_untaken: true,
            }
        } else if self.attendant.held.len() >= HELD_MAX {
            ToClient::Unknown {
                request: self.named(id),
            }
        } else {
            self.attendant.held.insert((to, id), number);
            self.attendant.add(number, to, Some(id), cx.now);
            self.answer_callers(number, cx);
            return true;
        };
        cx.effects.push(Effect::ToClient { to, message });
        true
    }

    /// Whether a probe should find a held request. If another replica attends now, the caller must
    /// send the request again and be redirected, or that replica would take it for dead.
    pub(super) fn holds(&self, client: ClientId, id: RequestId) -> bool {
        self.attendant.held.contains_key(&(client, id)) && self.attends()
    }

    /// Whether this replica sends ticks and holds requests.
    pub(super) fn attends(&self) -> bool {
        let (fit, status) = (&self.versions.fit, self.machine.status());
        let is_first = self
            .first_member()
            .is_none_or(|host| host.0 == status.replica_id.0);
        ((status.serves && is_first) || self.entry.is_voted())
            && !fit.is_reading
            && !fit.is_outdated()
    }

    /// If all members serve, returns the one that attends for them.
    fn first_member(&self) -> Option<HostId> {
        let status = self.machine.status();
        let is_leaderless = self.entry.all_execute() && !self.entry.is_voted() && status.serves;
        let first = status.connected.iter().min().filter(|_| is_leaderless);
        first.map(|member| HostId(member.0))
    }

    /// Sends the requests that are due.
    pub(super) fn attend(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        if self
            .attendant
            .next_sweep
            .take_if(|at| *at <= cx.now)
            .is_some()
        {
            self.ping_callers(cx);
            self.vouch_for_callers(cx);
            let is_current = cx.cluster_version >= WAITING_VERSION;
            for number in self.orphans(cx) {
                self.remove_orphan(number, cx)?;
            }
            for number in self.unknown_numbers().into_iter().filter(|_| is_current) {
                self.send_to_self(number, 1..=1, about(AWAIT, number), cx)?;
            }
        }
        self.tick_if_due(cx)
    }

    /// Asks for the removal of a waiting call.
    pub(super) fn remove_orphan(
        &mut self,
        number: u64,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        // From cluster version 4 on, the first request of the session is the `AWAIT` for this number.
        let sequence = 1 + u64::from(cx.cluster_version >= WAITING_VERSION);
        self.send_to_self(number, sequence..=sequence, about(ORPHAN, number), cx)
    }

    /// Tells the replica that attends which callers are connected to this one. A caller that is busy does
    /// not follow a redirect or a new leader until it needs the result.
    fn vouch_for_callers(&self, cx: &mut HostContext<'_>) {
        let connected = self
            .attendant
            .callers
            .iter()
            .filter(|(_, it)| !it.connected.is_empty());
        let numbers = Vec::from_iter(connected.map(|(number, _)| *number).take(WAITING_MAX));
        if numbers.is_empty() || self.attends() || cx.cluster_version < WAITING_VERSION {
            return;
        }
        let server = self.entry.id;
        let message = ToPeer::Callers { server, numbers }.sent_by(cx.sender);
        for to in self.entry.all_hosts().into_iter().filter(|to| *to != cx.me) {
            let message = message.clone();
            cx.effects.push(Effect::Tell { to, message });
        }
    }

    pub(crate) fn heard_of_callers(&mut self, numbers: &[u64]) {
        self.attendant.note_callers(numbers);
    }

    /// Sends each caller a message that it ignores. TCP notices that a machine has vanished only if
    /// data is unacknowledged.
    fn ping_callers(&self, cx: &mut HostContext<'_>) {
        let callers = self.attendant.callers.values().flat_map(|it| &it.connected);
        let connections: BTreeSet<ClientId> = callers.map(|(to, _)| *to).collect();
        let request = self.named(RequestId {
            session: 0,
            sequence: 0,
        });
        for to in connections {
            let message = ToClient::Working { request };
            cx.effects.push(Effect::ToClient { to, message });
        }
    }

    /// Returns the numbers that callers ask for in vain. Only a command can tell whether a restore has lost
    /// their calls, or this replica lags.
    fn unknown_numbers(&self) -> Vec<u64> {
        let is_unknown = |number: &u64| {
            self.attendant
                .agenda
                .as_ref()
                .is_none_or(|it| it.is_unknown(*number))
        };
        let unknown = self.attendant.callers.keys().copied().filter(is_unknown);
        unknown
            .take(if self.attends() { ORPHANS_MAX } else { 0 })
            .collect()
    }

    /// Returns the waiting calls whose callers have been absent for too long.
    fn orphans(&mut self, cx: &mut HostContext<'_>) -> Vec<u64> {
        // A snapshot may have skipped outcomes.
        for number in self.attendant.callers.keys().copied().collect::<Vec<u64>>() {
            self.answer_callers(number, cx);
        }
        let (attends, attendant) = (self.attends(), &mut self.attendant);
        let mut orphans = Vec::new();
        let waiting: Vec<u64> = attendant
            .agenda
            .iter()
            .flat_map(|it| it.waiting_numbers())
            .collect();
        attendant
            .callers
            .retain(|number, it| !it.connected.is_empty() || waiting.binary_search(number).is_ok());
        for &number in &waiting {
            if attends {
                attendant.callers.entry(number).or_default();
            }
            let Some(callers) = attendant.callers.get_mut(&number) else {
                continue;
            };
            let is_absent = attends && callers.connected.is_empty();
            callers.absent_since = is_absent.then(|| callers.absent_since.unwrap_or(cx.now));
            if callers
                .absent_since
                .is_some_and(|since| cx.now.since(since) >= ORPHANED_AFTER)
            {
                orphans.push(number);
            }
        }
        let has_work = !waiting.is_empty() || !attendant.callers.is_empty();
        attendant.next_sweep = has_work.then(|| cx.now + REPEAT);
        orphans.truncate(ORPHANS_MAX);
        orphans
    }

    /// Sends the last of the `unanswered` requests in the session for `number`.
    fn send_to_self(
        &mut self,
        number: u64,
        unanswered: RangeInclusive<u64>,
        call: Vec<u8>,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        let id = own_request(
            self.machine.next_generation(Caller::Server),
            number,
            *unanswered.end(),
        );
        let request = Request {
            id,
            acknowledged: id.sequence - (unanswered.end() - unanswered.start()) - 1,
            call: call.into(),
        };
        self.step(Input::Request(request), cx)
    }
}
