//! A client's session: which requests are in flight, where they go, when they go again.
//!
//! A machine without sockets or clock: messages and times in, messages out. The requests of one
//! stream (one server) are numbered from 1 without gaps and always sent in order; whatever makes
//! the session look elsewhere sends all of them again, which their numbers make harmless. Reads are
//! not in that sequence: one goes outside of it only while nothing in it is unanswered, and nothing
//! in it goes while reads are, so that the order of the program holds. A server counts as
//! unavailable only after no leader with a quorum has spoken of it for a configured time, and
//! every host has been tried.

mod failure;
mod patience;
mod silence;
mod stream;
#[cfg(test)]
mod tests;

use crate::client::{CallError, Reply, Ticket};
use crate::clock::Time;
use crate::identity::{Caller, HostId, HostInfo, ServerId, random_bits_of};
use crate::message::{Refusal, ServerRequest, ToClient, ToKernel};
use failure::{failed, outcome_of};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use stream::{Numbers, Origin, Stream, StreamKey};

/// Silence after which a leader is asked whether it still works on a request.
const PROBE: Duration = Duration::from_millis(200);
/// Silence after a probe after which another host is tried.
const TIMEOUT: Duration = Duration::from_millis(400);
/// A pause in driving that was the program's own doing, not the cluster's.
const OWN_PAUSE: Duration = Duration::from_millis(500);

/// What a call is to its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The one that a new server also sends to itself.
    Construction,
    /// It may change something.
    Change,
    /// It changes nothing.
    Read,
}

/// The identity that a journal gives to a nested call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Numbered {
    pub session: u128,
    pub sequence: u64,
    /// Replies up to this number may be forgotten.
    pub acknowledged: u64,
    /// Whether an earlier leader or another replica may have sent the call.
    pub is_shared: bool,
}

/// A message to send.
pub(super) type Outgoing = (HostId, ToKernel);

/// When among all replies it came, and what it is.
type Outcome<'a> = (u64, &'a Result<Reply, CallError>);

/// The machine.
pub(super) struct Session {
    id: u128,
    unavailable_after: Duration,
    streams: BTreeMap<StreamKey, Stream>,
    tickets: BTreeMap<Ticket, TicketState>,
    next_ticket: u64,
    arrivals: u64,
    hosts: Vec<HostId>,
    /// What the nearest host last said of all.
    known: Vec<HostInfo>,
    home: HostId,
    connected: BTreeSet<HostId>,
    /// Deleted by this session: calls fail here, whether or not their hosts know it already.
    deleted: BTreeSet<ServerId>,
    driven: Time,
    /// The highest generation that a host has told it; 0 before that.
    generation: u64,
    /// The servers that have refused a journal's session: that session, and the generation they
    /// admit.
    pub(super) expired: BTreeMap<ServerId, (u128, u64)>,
}

struct TicketState {
    /// When among all replies it came, and what it is.
    outcome: Option<(u64, Result<Reply, CallError>)>,
    forgotten: bool,
}

impl Session {
    pub(super) fn new(id: u128, unavailable_after: Duration, now: Time) -> Self {
        Self {
            id,
            unavailable_after,
            streams: BTreeMap::new(),
            tickets: BTreeMap::new(),
            next_ticket: 1,
            arrivals: 0,
            hosts: Vec::new(),
            known: Vec::new(),
            home: HostId(0),
            connected: BTreeSet::new(),
            deleted: BTreeSet::new(),
            driven: now,
            generation: 0,
            expired: BTreeMap::new(),
        }
    }

    /// Its identity.
    pub(super) fn id(&self) -> u128 {
        self.id
    }

    /// The hosts there are, and the one that is nearest.
    pub(super) fn set_hosts(&mut self, home: HostId, hosts: Vec<HostId>) {
        self.home = home;
        self.hosts = hosts;
    }

    /// What is known of the hosts, to say why a server does not answer.
    pub(super) fn know(&mut self, hosts: &[HostInfo]) {
        self.known = hosts.to_vec();
    }

    /// New streams have at least this generation.
    pub(super) fn advance_to(&mut self, generation: u64) {
        self.generation = self.generation.max(generation);
    }

    /// Queues a call.
    pub(super) fn invoke(
        &mut self,
        server: ServerId,
        kind: Kind,
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let (numbers, origin) = match kind {
            Kind::Construction => (Numbers::Construction, Origin::Shared),
            Kind::Change | Kind::Read => (Numbers::Own, Origin::Own),
        };
        self.queue(
            (StreamKey { server, numbers }, kind, origin),
            None,
            call,
            now,
            out,
        )
    }

    /// Queues a nested call.
    pub(super) fn invoke_as(
        &mut self,
        server: ServerId,
        numbered: Numbered,
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let numbers = Numbers::Journal(numbered.session);
        let key = StreamKey { server, numbers };
        if !self.streams.contains_key(&key) {
            // What was invoked under an earlier session goes on until it is answered.
            let is_replaced = |old: &StreamKey| {
                matches!(old.numbers, Numbers::Journal(session)
                if old.server == server || random_bits_of(session) != random_bits_of(numbered.session))
            };
            self.streams
                .retain(|old, stream| !is_replaced(old) || !stream.is_idle());
        }
        let origin = if numbered.is_shared {
            Origin::Shared
        } else {
            Origin::Own
        };
        let number = Some((numbered.sequence, numbered.acknowledged));
        self.queue((key, Kind::Change, origin), number, call, now, out)
    }

    /// Queues a call that does nothing, under the number of one of that session whose outcome is
    /// unknown.
    pub(super) fn settle(
        &mut self,
        (server, session): (ServerId, u128),
        number: (u64, u64),
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let numbers = Numbers::Of(session);
        let key = StreamKey { server, numbers };
        self.queue(
            (key, Kind::Change, Origin::Shared),
            Some(number),
            call,
            now,
            out,
        )
    }

    /// Drops the streams of other sessions, unless requests of theirs are still in flight.
    pub(super) fn end_settling(&mut self) {
        let is_needed = |key: &StreamKey, stream: &Stream| {
            !matches!(key.numbers, Numbers::Of(_)) || !stream.is_idle()
        };
        self.streams.retain(|key, stream| is_needed(key, stream));
    }

    /// A request turned out to be executed: whoever still has its ticket gets the reply.
    pub(super) fn is_settled(&mut self, request: ServerRequest, reply: &Reply) {
        for state in self.tickets.values_mut() {
            if let Some((_, outcome)) = &mut state.outcome
                && matches!(outcome, Err(CallError::OutcomeUnknown { call, .. }) if call.request == request)
            {
                *outcome = Ok(reply.clone());
            }
        }
    }

    fn queue(
        &mut self,
        (key, kind, origin): (StreamKey, Kind, Origin),
        number: Option<(u64, u64)>,
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        let state = TicketState {
            outcome: None,
            forgotten: false,
        };
        self.tickets.insert(ticket, state);
        let own = match self.generation {
            0 => self.id,
            generation => Caller::Program.session(generation, random_bits_of(self.id)),
        };
        let (home, session) = (self.home, key.session(own));
        let stream = self
            .streams
            .entry(key)
            .or_insert_with(|| Stream::new(home, session, now));
        if let Some((number, settled)) = number {
            stream.number_from(number, settled);
        }
        stream.push(ticket, (kind, origin), call, now);
        if self.deleted.contains(&key.server) {
            self.deleted(&[key.server]);
        } else if self.connected.contains(&stream.target) && stream.retry_at.is_none() {
            stream.send_more(key.server, out);
        }
        ticket
    }

    /// These servers are no more.
    pub(super) fn deleted(&mut self, servers: &[ServerId]) {
        for server in servers {
            self.deleted.insert(*server);
            let first = StreamKey {
                server: *server,
                numbers: Numbers::Own,
            };
            let keys = self.streams.range(first..).map(|(key, _)| *key);
            let keys: Vec<StreamKey> = keys.take_while(|key| key.server == *server).collect();
            for key in keys {
                let given_up = self.streams.remove(&key).map(Stream::fail_deleted);
                for given_up in given_up.unwrap_or_default() {
                    let why = format!("{server} was deleted");
                    let error = match key.numbers {
                        // Whoever settles a call learns that nobody knows it any more.
                        Numbers::Of(_) => CallError::ServerFailed(why),
                        Numbers::Own | Numbers::Construction | Numbers::Journal(_) => {
                            failed(*server, given_up, why)
                        }
                    };
                    self.answer(given_up.ticket, Err(error));
                }
            }
        }
    }

    /// The hosts that streams with waiting requests want to talk to and that are not connected.
    pub(super) fn wanted(&self) -> BTreeSet<HostId> {
        let busy = self.streams.values().filter(|stream| !stream.is_idle());
        busy.map(|stream| stream.target)
            .filter(|target| !self.connected.contains(target))
            .collect()
    }

    /// A connection is there: send what waits for it.
    pub(super) fn connected(&mut self, host: HostId, now: Time, out: &mut Vec<Outgoing>) {
        self.connected.insert(host);
        for (key, stream) in &mut self.streams {
            if stream.target == host {
                stream.send_all(key.server, now, out);
            }
        }
    }

    /// A connection is gone, or could not be made: look elsewhere.
    pub(super) fn disconnected(&mut self, host: HostId, now: Time) {
        self.connected.remove(&host);
        for stream in self.streams.values_mut() {
            if stream.target == host && !stream.is_idle() {
                stream.look_elsewhere(&self.hosts, None, now);
            }
        }
    }

    /// A kernel says something.
    pub(super) fn handle(
        &mut self,
        from: HostId,
        message: ToClient,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        match message {
            ToClient::Reply { request, reply } => {
                if let Some(outcome) = outcome_of(reply) {
                    self.take_answer(request, outcome, now, out);
                }
            }
            ToClient::Refused {
                request,
                why: Refusal::NeedsCommand,
            } => {
                if let Some((key, stream)) = find(&mut self.streams, request) {
                    stream.heard(now);
                    stream.needs_command(request.id.sequence);
                    self.send_held(key, now, out);
                }
            }
            ToClient::Refused { request, why } => self.refuse(request, why, now, out),
            ToClient::Expired {
                request,
                generation,
            } => self.expire(request, generation, now, out),
            ToClient::Redirect {
                request,
                leader,
                hosts,
                is_untaken,
            } => {
                if is_untaken && let Some((_, stream)) = find(&mut self.streams, request) {
                    stream.was_not_taken(request.id.sequence);
                }
                self.redirect(from, request, (leader, hosts), now, out);
            }
            ToClient::TooLarge { request, why } => {
                self.take_answer(request, Err(CallError::Invalid(why)), now, out);
            }
            ToClient::Working { request } => {
                if let Some((_, stream)) = find(&mut self.streams, request) {
                    stream.heard(now);
                }
            }
            ToClient::Unknown { request } => {
                if let Some((_, stream)) = find(&mut self.streams, request)
                    && stream.has(request.id.sequence)
                    && stream.target == from
                    && stream.retry_at.is_none()
                {
                    stream.refused(now);
                }
            }
            ToClient::Hosts { .. }
            | ToClient::Status(_)
            | ToClient::ReplicaState { .. }
            | ToClient::Backup { .. }
            | ToClient::Compacted { .. } => {}
        }
    }

    /// Another host leads. One redirection moves the whole stream; what the old target says later
    /// is stale.
    fn redirect(
        &mut self,
        from: HostId,
        request: ServerRequest,
        (leader, hosts): (Option<HostId>, Vec<HostId>),
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        let (all, connected) = (&self.hosts, &self.connected);
        let Some((key, stream)) = find(&mut self.streams, request) else {
            return;
        };
        let is_stale = stream.target != from || stream.retry_at.is_some();
        if is_stale || !stream.has(request.id.sequence) {
            return;
        }
        if !hosts.is_empty() {
            stream.hosts = hosts;
        }
        stream.leader = leader;
        let before = stream.target;
        stream.look_elsewhere(all, leader, now);
        if stream.retry_at.is_none()
            && stream.target != before
            && connected.contains(&stream.target)
        {
            stream.send_all(key.server, now, out);
        }
    }

    fn take_answer(
        &mut self,
        request: ServerRequest,
        outcome: Result<Reply, CallError>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        let Some((key, stream)) = find(&mut self.streams, request) else {
            return;
        };
        stream.heard(now);
        if outcome.is_ok() && !stream.may_be_answered(request.id.sequence) {
            return;
        }
        let Some(ticket) = stream.take(request.id.sequence) else {
            return;
        };
        self.answer(ticket, outcome);
        self.send_held(key, now, out);
    }

    /// Sends what was held back until now.
    fn send_held(&mut self, key: StreamKey, now: Time, out: &mut Vec<Outgoing>) {
        let Some(stream) = self.streams.get_mut(&key) else {
            return;
        };
        let released = stream.release();
        if stream.retry_at.is_some() || !self.connected.contains(&stream.target) {
            return;
        }
        if released {
            stream.send_all(key.server, now, out);
        } else {
            stream.send_more(key.server, out);
        }
    }

    fn answer(&mut self, ticket: Ticket, outcome: Result<Reply, CallError>) {
        self.arrivals += 1;
        let Some(state) = self.tickets.get_mut(&ticket) else {
            return;
        };
        state.outcome = Some((self.arrivals, outcome));
        if state.forgotten {
            self.tickets.remove(&ticket);
        }
    }

    /// Sends again, asks, looks elsewhere or gives up, whatever is due.
    pub(super) fn tick(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let pause = now.since(self.driven);
        self.driven = now;
        let mut given_up = Vec::new();
        for (key, stream) in &mut self.streams {
            if stream.is_idle() {
                continue;
            }
            if pause > OWN_PAUSE {
                stream.grant(pause, now);
            }
            let is_overdue = now.since(stream.alive) > self.unavailable_after;
            if is_overdue && !stream.try_another(&self.hosts, now) {
                let reason = silence::reason(stream, &self.known);
                let all = stream.fail_all(self.generation).into_iter();
                given_up.extend(all.map(|given_up| (given_up, key.server, reason.clone())));
            } else if stream.retry_at.is_some_and(|at| at <= now) {
                stream.retry_at = None;
                if self.connected.contains(&stream.target) {
                    stream.send_all(key.server, now, out);
                }
            } else if stream.retry_at.is_none() {
                if now.since(stream.spoken) > TIMEOUT + PROBE {
                    stream.look_elsewhere(&self.hosts, None, now);
                } else if now.since(stream.spoken) > PROBE
                    && !std::mem::replace(&mut stream.probed, true)
                    && self.connected.contains(&stream.target)
                    && let Some(message) = stream.probe(key.server)
                {
                    out.push((stream.target, message));
                }
            }
        }
        let seconds = self.unavailable_after.as_secs_f64();
        for (given_up, server, reason) in given_up {
            let why = format!("{server} has been unavailable for more than {seconds} s: {reason}");
            self.answer(given_up.ticket, Err(failed(server, given_up, why)));
        }
    }

    /// The program was away until now: the cluster is not to blame for that time.
    pub(super) fn resume(&mut self, now: Time) {
        let pause = now.since(self.driven);
        self.driven = now;
        if pause > OWN_PAUSE {
            for stream in self.streams.values_mut() {
                stream.grant(pause, now);
            }
        }
    }

    /// When [`Session::tick`] is due; none while nothing is in flight.
    pub(super) fn due(&self) -> Option<Time> {
        self.streams
            .values()
            .filter(|stream| !stream.is_idle())
            .map(Stream::due)
            .min()
    }

    /// The outcome of a request, if it is there.
    pub(super) fn outcome(&self, ticket: Ticket) -> Result<Option<Outcome<'_>>, CallError> {
        let state = self.tickets.get(&ticket).ok_or(CallError::UnknownTicket)?;
        Ok(state
            .outcome
            .as_ref()
            .map(|(arrival, outcome)| (*arrival, outcome)))
    }

    /// Drops what is kept of a request.
    pub(super) fn forget(&mut self, ticket: Ticket) {
        if let Some(state) = self.tickets.get_mut(&ticket) {
            if state.outcome.is_some() {
                self.tickets.remove(&ticket);
            } else {
                state.forgotten = true;
            }
        }
    }
}

/// The stream of a request, if it is one of this session, or of one that it settles.
fn find(
    streams: &mut BTreeMap<StreamKey, Stream>,
    request: ServerRequest,
) -> Option<(StreamKey, &mut Stream)> {
    let ServerRequest { server, id } = request;
    let all = [
        Numbers::Of(id.session),
        Numbers::Journal(id.session),
        Numbers::Own,
        Numbers::Construction,
    ];
    let mut keys = all.map(|numbers| StreamKey { server, numbers }).into_iter();
    let has = |stream: &Stream| stream.session == id.session && stream.has(id.sequence);
    let key = keys.find(|key| streams.get(key).is_some_and(has))?;
    streams.get_mut(&key).map(|stream| (key, stream))
}
