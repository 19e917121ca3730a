//! A replica's side of a [backup of one instant](crate::capture): the inputs that it delays, and its report.
//!
//! To the protocol, a pause looks like a slow client and a slow disk.

use super::{HostContext, Image, InternalInput, Replica};
use crate::capture::{LostWork, Report, STUCK_AFTER};
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_base::identity::{Caller, ServerId, is_own_session};
use cmsl_client::call::Call;
use cmsl_protocol::{Input, Position, Request, WriteSequence};

/// Limits of the delayed requests. Further ones go to the protocol, which has its own limits.
const DELAYED_MAX: usize = 4096;
const DELAYED_BYTES_MAX: usize = 4 << 20;

/// The inputs that a host's replicas delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pause {
    None,
    /// New calls that could be unfinished at the instant.
    Draining,
    /// Also the news that writes are durable.
    Holding,
}

#[derive(Default)]
pub(super) struct Paused {
    requests: Vec<Request>,
    request_bytes: usize,
    durable: Option<WriteSequence>,
    /// The position when the hold began.
    position: Option<Position>,
    /// The connector's `answered_period` when the hold began.
    answered_period: Option<u64>,
}

/// Whether a request may change the state, and no method or creation is waiting for it.
fn begins_work(request: &Request) -> bool {
    let session = request.id.session;
    !request.id.is_read()
        && (Caller::of(session) == Caller::Program || is_own_session(session))
        && Call::decode(&request.call).is_ok_and(|it| it.chain.is_empty())
}

impl Replica {
    /// Whether the server belongs to the instant of a backup.
    pub(crate) fn is_backed_up(&self) -> bool {
        (self.entry.durable || self.entry.id == ServerId::DIRECTORY)
            && self.entry.properties().has_log
    }

    /// Whether a backup must pause the server, because it is in the backup or can change those that are.
    fn affects_backup(&self) -> bool {
        self.is_backed_up() || self.class.may_block
    }

    /// Whether a committed command can leave work to do: a method, a call or a constructor.
    fn needs_draining(&self) -> bool {
        self.class.may_block || self.entry.all_execute() || self.entry.id == ServerId::DIRECTORY
    }

    /// Takes an input if the pause delays it. Otherwise returns it.
    pub(super) fn unless_paused<'a>(
        &mut self,
        input: Input<'a>,
        pause: Pause,
    ) -> Option<Input<'a>> {
        if pause == Pause::None || !self.affects_backup() {
            return Some(input);
        }
        let has_room = self.paused.requests.len() < DELAYED_MAX
            && self.paused.request_bytes < DELAYED_BYTES_MAX;
        match input {
            Input::Durable { write_sequence } if pause == Pause::Holding && self.is_backed_up() => {
                self.paused.durable = self.paused.durable.max(Some(write_sequence));
            }
            Input::Request(request)
                if has_room && self.needs_draining() && begins_work(&request) =>
            {
                self.paused.request_bytes += request.call.len();
                self.paused.requests.push(request);
            }
            other => return Some(other),
        }
        None
    }

    pub(crate) fn has_delayed_inputs(&self) -> bool {
        self.paused.durable.is_some() || !self.paused.requests.is_empty()
    }

    pub(crate) fn end_pause(&mut self, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        assert_eq!(cx.pause, Pause::None, "the host ends its pause first");
        let Paused {
            requests, durable, ..
        } = std::mem::take(&mut self.paused);
        self.drain(
            durable.into_iter().map(InternalInput::Durable).collect(),
            cx,
        )?;
        requests
            .into_iter()
            .try_for_each(|it| self.step(Input::Request(it), cx))
    }

    /// Whether waiting longer would not improve the replica's image.
    pub(crate) fn is_drained(&self, now: Time) -> bool {
        let running = self.running(now);
        if !self.affects_backup() || running.as_ref().is_some_and(|it| it.age >= STUCK_AFTER) {
            return true;
        }
        if self.executions.connector.answered_period().is_none() {
            return false;
        }
        if self.is_quiet() || !(self.needs_draining() || self.awaits_constructor()) {
            return true;
        }
        let status = self.machine.status();
        let has_work = running.is_some_and(|it| !it.request.is_read())
            || self.state.committed < status.voted.0;
        !((has_work && status.serves) || (self.awaits_constructor() && status.votes))
    }

    fn awaits_constructor(&self) -> bool {
        self.state.committed == 0 && self.entry.id != ServerId::DIRECTORY
    }

    pub(crate) fn begin_hold(&mut self) {
        self.paused.position = self.machine.position();
        self.paused.answered_period = self.executions.connector.answered_period();
    }

    pub(crate) fn capture(&mut self, now: Time) -> (Report, Option<Image>) {
        // Earlier members may have had a quorum that was not held.
        let before = self.paused.position.take();
        let position = self.machine.position().filter(|it| {
            before.is_some_and(|before| before.epoch == it.epoch && before.members == it.members)
        });
        let is_candidate = position.as_ref().is_some_and(|it| {
            let defers = || {
                self.machine
                    .status()
                    .serving_replica
                    .is_some_and(|id| id != it.replica_id)
            };
            let is_blank = it.committed.0 == 0 && self.awaits_constructor();
            !is_blank && (it.leads || self.entry.all_execute() || !defers())
        });
        let mut capture = is_candidate.then(|| self.machine.capture());
        let open_call = capture.as_mut().and_then(|it| it.open_call.take());
        let open_method = open_call.map(|call| Call::decode(&call).map_or(0, |it| it.method()));
        let image = capture.and_then(|it| self.image(it, now));
        let running = self.running(now);
        // If a read keeps the state for long, the image consists of calls that must be executed again.
        let reading = running
            .as_ref()
            .filter(|_| self.entry.all_execute() && image.is_some());
        let open_method = open_method.map(|it| self.name_of(it).to_owned());
        let open_method = open_method.or_else(|| reading.map(|it| it.method.clone()));
        let stuck = running.filter(|it| it.age >= STUCK_AFTER);
        let report = Report {
            server: self.entry.id,
            position,
            has_image: image.is_some(),
            has_invocations: self.has_invocations(),
            open_method,
            stuck_method: stuck.map(|it| it.method),
            code: (self.versions.waits_after() != Some(self.state.committed))
                .then_some(self.class.code),
            homes: self.lock_homes(),
        };
        (report, image)
    }

    /// Whether finished methods have had unanswered calls at some time during the hold.
    fn has_invocations(&self) -> bool {
        // Period 0 means that there has never been such a call.
        let before = self.paused.answered_period.unwrap_or(0);
        self.executions.connector.answered_period() != Some(before)
    }

    /// For a server that is not durable, describes the calls that a restore would leave half done. Calls
    /// to a server that `is_isolated` from the backup do not count.
    pub(crate) fn lost_work(
        &self,
        now: Time,
        is_isolated: impl Fn(ServerId) -> bool,
    ) -> Option<LostWork> {
        if self.is_backed_up() || !self.class.may_block {
            return None;
        }
        let progress = &self.executions.progress;
        let running = self
            .running(now)
            .filter(|_| progress.has_changed_others() && !progress.has_changed_only(is_isolated));
        (running.is_some() || self.has_invocations()).then(|| LostWork {
            title: crate::backup::title(&self.entry),
            is_stuck: running.as_ref().is_some_and(|it| it.age >= STUCK_AFTER),
            method: running.map(|it| it.method),
        })
    }
}
