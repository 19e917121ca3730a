//! Layer 4 of `protocol logical`: execution. All copies of a request get one execution and one
//! reply, and all replicas use the same recorded values.
//!
//! Commands are executed in delivery order, one request at a time. A recorded value is delivered
//! after the command whose method is waiting for it, so it bypasses the queue and is passed to that
//! method immediately. The history alone determines what is executed, so all replicas have the same
//! session table at the same log index.
//!
//! A *batch* is a set of requests that one member, its *source*, stamps and multicasts as one
//! message. To *deliver* a batch is to commit it as the next command of the *history*, the log of
//! this protocol. A *build* is a fingerprint of the behaviour of the server's methods, and a
//! replica executes only requests stamped by a member with the same build. A *legacy* request is
//! one that release 0.2.0 stamped, whose build cannot be checked in advance. The *driver* is the
//! kernel or simulator that performs the protocol's I/O and runs methods.

use cmsl_base::sorted::SortedMap;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::batch::{Batch, RecordedValue, Rules, Stamp};
use super::hashes::Hashes;
use super::snapshot::Executed;

use crate::declined::Declined;
use crate::sessions::{Answer, Eviction, Known};
use crate::{
    Bytes, Decline, EndedSessions, Execute, Execution, LogIndex, Mode, Output, Refusal, Request,
    RequestId, Settings, Stamped, Step, Ticket, Verdict,
};
use cmsl_base::random::Random;
use cmsl_base::wire::checksum_from;

/// The execution state of one replica.
#[derive(Debug, Clone)]
pub(super) struct Executor {
    build: u64,
    /// Whether requests stamped by release 0.2.0 are executed. Cleared when replaying one
    /// contradicts the stored history.
    accepts_legacy: bool,
    /// The first stamp that this replica has assigned since it started.
    pub first_own: Option<Stamp>,
    /// Whether the current execution is stopped until it is either abandoned or resumed.
    pub is_suspended: bool,
    /// The executions that an operator has abandoned and that this replica has not finished yet.
    abandoned: BTreeSet<(LogIndex, u64)>,
    pub executed: Executed,
    pub hashes: Hashes,
    /// Requests for which a client is waiting at this replica.
    pub waiting: BTreeSet<RequestId>,
    /// Commands that are delivered but not yet executed.
    commands: VecDeque<Arc<Batch>>,
    /// Number of finished requests in the first of `commands`.
    place: usize,
    /// The running checksum of the results of all finished requests. Replicas compare it to detect
    /// divergence.
    hash: u32,
    /// The recorded values chosen by the total order, for each execution that has not finished.
    recorded_values: SortedMap<(LogIndex, u64), Vec<Step>>,
    pub declined: Declined,
    /// The value that the running method has recorded locally, until the total order delivers a
    /// value for that step.
    pub local_value: Option<RecordedValue>,
    /// Reads for which all members have confirmed the epoch, each with the last command that must
    /// be executed before it.
    pub reads: VecDeque<(LogIndex, Request)>,
    /// Total size of the calls in `reads`.
    pub read_bytes: usize,
    running: Option<Running>,
    /// The ticket of the latest execution.
    pub ticket: Ticket,
    /// Total size of the commands and their deltas since the last snapshot.
    pub bytes: usize,
    /// Whether to take a snapshot at the next boundary between commands.
    pub wants_snapshot: bool,
    /// The protocol state for the snapshot that the driver is currently taking.
    pub taking: Option<Executed>,
}

#[derive(Debug, Clone)]
enum Running {
    Command(Request),
    Read { id: RequestId, calls_servers: bool },
}

impl Executor {
    pub(super) fn new(build: u64, executed: Executed) -> Self {
        Self {
            build,
            accepts_legacy: true,
            first_own: None,
            is_suspended: false,
            abandoned: BTreeSet::new(),
            hash: executed.mark.hash,
            hashes: Hashes::new(executed.mark),
            executed,
            waiting: BTreeSet::new(),
            commands: VecDeque::new(),
            place: 0,
            recorded_values: SortedMap::new(),
            declined: Declined::default(),
            local_value: None,
            reads: VecDeque::new(),
            read_bytes: 0,
            running: None,
            ticket: Ticket(0),
            bytes: 0,
            wants_snapshot: false,
            taking: None,
        }
    }

    /// Discards all work in progress and continues from a snapshot.
    pub(super) fn skip_to(&mut self, executed: Executed, out: &mut Vec<Output>) {
        self.cancel(out);
        self.refuse_all(Refusal::Busy, out);
        *self = Self {
            ticket: self.ticket,
            first_own: self.first_own,
            ..Self::new(self.build, executed)
        };
    }

    /// Cancels the running method and rolls back its changes.
    fn cancel(&mut self, out: &mut Vec<Output>) {
        if self.running.take().is_some() {
            let ticket = self.ticket;
            out.extend([Output::Cancel { ticket }, Output::Undo]);
        }
        self.local_value = None;
    }

    /// Returns the id of the running request, unless it is a read.
    pub(super) fn running_command(&self) -> Option<RequestId> {
        match &self.running {
            Some(Running::Command(request)) => Some(request.id),
            Some(Running::Read { .. }) | None => None,
        }
    }

    pub(super) fn is_abandoned(&self) -> bool {
        self.abandoned.contains(&self.execution())
    }

    /// Whether the log has a recorded value of an execution after the current one.
    pub(super) fn has_successor(&self) -> bool {
        self.recorded_values.keys().next_back() > Some(&self.execution())
    }

    /// Cancels the current execution, and does not restart it until it is abandoned or resumed.
    pub(super) fn suspend(&mut self, out: &mut Vec<Output>) {
        self.cancel(out);
        self.is_suspended = true;
    }

    /// Stops executing legacy requests, because replaying one did not reproduce the stored history.
    pub(super) fn contradicted(&mut self, ticket: Ticket, out: &mut Vec<Output>) {
        if ticket == self.ticket && self.running.is_some() {
            self.cancel(out);
            self.accepts_legacy = false;
        }
    }

    /// Whether this replica can execute a batch. A batch that carries only a recorded value is
    /// valid for every build.
    pub(super) fn accepts(&self, batch: &Batch) -> bool {
        batch.requests.is_empty()
            || match batch.rules {
                Rules::Legacy => self.accepts_legacy,
                Rules::Version(_) => batch.build == self.build,
            }
    }

    /// Whether the next command was stamped by release 0.2.0.
    fn replays_legacy(&self) -> bool {
        self.commands
            .front()
            .is_some_and(|batch| batch.rules == Rules::Legacy)
    }

    /// Refuses every request that is waiting at this replica.
    pub(super) fn refuse_all(&mut self, why: Refusal, out: &mut Vec<Output>) {
        self.reads.clear();
        self.read_bytes = 0;
        let waiting = std::mem::take(&mut self.waiting).into_iter();
        out.extend(waiting.map(|id| Output::Refused { id, why }));
    }

    /// Returns the log index of the last executed command.
    pub(super) fn log_index(&self) -> LogIndex {
        self.executed.mark.number
    }

    /// Returns the log index of the last delivered command.
    pub(super) fn delivered(&self) -> LogIndex {
        LogIndex(self.log_index().0 + self.commands.len() as u64)
    }

    /// Returns the current or next execution, as a log index and the position of a request in that
    /// command.
    pub(super) fn execution(&self) -> (LogIndex, u64) {
        (self.log_index().next(), self.place as u64)
    }

    /// Returns the requests of the commands that are delivered but not yet executed.
    pub(super) fn requests(&self) -> impl Iterator<Item = &Request> {
        self.commands.iter().flat_map(|batch| &batch.requests)
    }

    /// Returns the decline of a request, if it would take effect now.
    pub(super) fn decline(
        &self,
        id: RequestId,
        reply: Bytes,
        (ticket, value): (Ticket, u64),
    ) -> Option<Decline> {
        let running = self.running_command().filter(|_| ticket == self.ticket)?;
        let wait = (running, self.execution(), value);
        let decline = self
            .declined
            .propose((id, reply), wait, &self.executed.sessions);
        decline.filter(|it| self.is_before_its_value(it))
    }

    fn is_before_its_value(&self, decline: &Decline) -> bool {
        let execution = &decline.execution;
        *execution >= self.execution()
            && !self.abandoned.contains(execution)
            && self.recorded_values.get(execution).map_or(0, Vec::len) as u64 == decline.value
    }

    /// Queues the next delivered command, and handles its declines and its recorded value immediately.
    pub(super) fn deliver(&mut self, batch: &Arc<Batch>, out: &mut Vec<Output>) {
        self.commands.push_back(Arc::clone(batch));
        for decline in &batch.declines {
            if self.is_before_its_value(decline) {
                self.waiting.remove(&decline.id);
                self.declined.commit(decline, out);
            }
        }
        let current = self.execution();
        let Some(recorded_value) = batch
            .recorded_value
            .as_ref()
            .filter(|recorded_value| recorded_value.execution >= current)
        else {
            return;
        };
        if recorded_value.is_abandonment() {
            if self.abandoned.insert(recorded_value.execution)
                && recorded_value.execution == current
            {
                if self.running_command().is_some() {
                    self.cancel(out);
                }
                (self.is_suspended, self.local_value) = (false, None);
            }
            return;
        }
        // The result of an abandoned execution depends on its values, so all replicas must have the same.
        if self.abandoned.contains(&recorded_value.execution) {
            return;
        }
        let steps = self
            .recorded_values
            .entry(recorded_value.execution)
            .or_default();
        if recorded_value.index() != Some(steps.len()) {
            return;
        }
        steps.push(recorded_value.step.clone());
        if recorded_value.execution == current && matches!(self.running, Some(Running::Command(_)))
        {
            self.local_value = None;
            let (ticket, step) = (self.ticket, recorded_value.step.clone());
            out.push(Output::ValueRecorded { ticket, step });
        }
    }

    /// Handles a value that the running method has recorded.
    pub(super) fn recorded_value(&mut self, ticket: Ticket, step: Step, out: &mut Vec<Output>) {
        let execution = self.execution();
        match self.running.as_mut().filter(|_| ticket == self.ticket) {
            Some(Running::Command(_)) => {
                let ordered = self.recorded_values.get(&execution).map_or(0, Vec::len);
                // If a value for this step has already been ordered, it is on its way to the
                // method, and the local one is dropped.
                self.local_value = Some(RecordedValue { execution, step })
                    .filter(|recorded_value| recorded_value.index() == Some(ordered));
                // If the history has a value from a later method, then the original run of this
                // method finished without recording this value. A legacy replay that does record it
                // has diverged.
                if self.local_value.is_some() && self.has_successor() && self.replays_legacy() {
                    self.contradicted(ticket, out);
                }
            }
            Some(Running::Read { calls_servers, .. }) => {
                *calls_servers = true;
                out.push(Output::Cancel { ticket });
            }
            None => out.push(Output::Cancel { ticket }),
        }
    }

    /// Processes reads and commands until a method is running or nothing more can be executed. A pause
    /// delays only the next request, because reads and snapshots wait for the end of a command.
    pub(super) fn run(
        &mut self,
        has_aged: impl Fn(Stamp) -> bool,
        is_pausing: bool,
        out: &mut Vec<Output>,
    ) {
        while self.running.is_none() && !self.is_suspended {
            let log_index = self.log_index();
            // No snapshot is taken while legacy requests are being replayed, because the replay may
            // still turn out to contradict the stored history.
            let is_between = self.place == 0 && !self.replays_legacy();
            if is_between && self.taking.is_none() && std::mem::take(&mut self.wants_snapshot) {
                (self.taking, self.bytes) = (Some(self.executed.clone()), 0);
                out.push(Output::TakeSnapshot { log_index });
            }
            if let Some((_, read)) = self.reads.pop_front_if(|(after, _)| *after <= log_index) {
                self.read_bytes -= read.call.len();
                self.execute(&read, None, out);
                self.running = Some(Running::Read {
                    id: read.id,
                    calls_servers: false,
                });
                return;
            }
            let Some(batch) = self
                .commands
                .front()
                .filter(|batch| self.accepts(batch) && has_aged(batch.stamp))
                .cloned()
            else {
                return;
            };
            match batch.requests.get(self.place) {
                Some(_) if is_pausing => return,
                Some(request) => self.begin(&batch, request, out),
                None => self.end_command(&batch, out),
            }
        }
    }

    /// Returns the outcome of a request that must not be executed, or `None` if it may be executed
    /// now.
    pub(super) fn lookup(&self, request: &Request) -> Option<Result<Bytes, Refusal>> {
        let (sessions, id) = (&self.executed.sessions, request.id);
        match sessions.lookup(id, request.acknowledged) {
            Known::Answered(reply) => Some(Ok(reply)),
            Known::Trimmed => Some(Err(Refusal::Trimmed)),
            Known::UnknownSession => Some(Err(Refusal::UnknownSession)),
            // A request that arrives before its predecessor is skipped, and the client retries it.
            Known::New { executed } => (id.sequence
                > sessions.next_after(id.session, executed.max(request.acknowledged)))
            .then_some(Err(Refusal::Busy)),
        }
    }

    fn begin(&mut self, batch: &Batch, request: &Request, out: &mut Vec<Output>) {
        if let Some(known) = self.lookup(request) {
            self.place += 1;
            return self.answer(request.id, known, out);
        }
        let is_own = self.first_own.is_some_and(|first| {
            first.replica_id == batch.stamp.replica_id && first <= batch.stamp
        });
        let mode = match batch.rules {
            _ if self.is_abandoned() => Mode::Abandoned,
            Rules::Legacy => Mode::Legacy,
            Rules::Version(_) if is_own => Mode::Own,
            Rules::Version(_) => Mode::Foreign,
        };
        if batch.rules == Rules::Legacy {
            self.executed.time = self.executed.time.max(batch.now);
        }
        let stamped = Stamped {
            version: match batch.rules {
                Rules::Legacy => 0,
                Rules::Version(version) => version,
            },
            seed: Random::new(batch.seed ^ self.place as u64).bits(),
            replica_id: batch.stamp.replica_id,
            now: batch.now,
            mode,
        };
        self.execute(request, Some(stamped), out);
        self.running = Some(Running::Command(request.clone()));
        for step in self
            .recorded_values
            .get(&self.execution())
            .into_iter()
            .flatten()
        {
            let (ticket, step) = (self.ticket, step.clone());
            out.push(Output::ValueRecorded { ticket, step });
        }
    }

    fn execute(&mut self, request: &Request, stamped: Option<Stamped>, out: &mut Vec<Output>) {
        assert!(
            self.running.is_none(),
            "only one execution may run at a time"
        );
        self.ticket.0 += 1;
        out.push(Output::Execute(Execute {
            ticket: self.ticket,
            id: request.id,
            call: Bytes::clone(&request.call),
            time: self.executed.time,
            journaled: self.executed.journal.tell(request.id),
            stamped,
        }));
    }

    fn end_command(&mut self, batch: &Batch, out: &mut Vec<Output>) {
        assert!(
            batch.stamp > self.executed.last,
            "stamps must increase along the history"
        );
        let log_index = self.log_index().next();
        if let Some(generation) = batch.restored_generation() {
            self.executed.restore(EndedSessions::OfPrograms(generation));
        }
        self.commands.pop_front();
        self.place = 0;
        self.bytes += batch.size();
        // Only the program that stamped a legacy command can replay it, and after a restart this
        // replica could not verify that it runs that program. Take a snapshot, so that the command
        // need not be replayed again.
        self.wants_snapshot |= batch.rules == Rules::Legacy;
        (self.executed.mark.number, self.executed.last) = (log_index, batch.stamp);
        self.executed.mark.hash = self.hash;
        self.hashes.push(self.executed.mark);
        out.push(Output::Committed { log_index });
    }

    /// Handles the result of an execution from the driver.
    pub(super) fn end(
        &mut self,
        ticket: Ticket,
        execution: Execution,
        limits: &Settings,
        out: &mut Vec<Output>,
    ) {
        let is_too_large =
            execution.delta.len() + execution.reply.len() > limits.answer_bytes_max();
        match self.running.take_if(|_| ticket == self.ticket) {
            // The execution has been cancelled and rolled back in the meantime.
            None => {}
            Some(Running::Read { id, calls_servers }) => {
                out.push(Output::Undo);
                let is_read = !calls_servers && execution.delta.is_empty() && !is_too_large;
                self.answer(
                    id,
                    is_read
                        .then_some(execution.reply)
                        .ok_or(Refusal::NeedsCommand),
                    out,
                );
            }
            Some(Running::Command(Request {
                id, acknowledged, ..
            })) => {
                let ended = self.execution();
                let steps = self.recorded_values.remove(&ended).unwrap_or_default();
                let is_abandoned = self.abandoned.remove(&ended);
                let eviction = if self.replays_legacy() {
                    Eviction::Sessions
                } else {
                    Eviction::Replies
                };
                self.local_value = None;
                self.place += 1;
                self.hash = hash(self.hash, &execution);
                if is_too_large && steps.is_empty() {
                    out.push(Output::Undo);
                    self.declined
                        .end(ended, &mut self.executed.sessions, limits.sessions);
                    return self.answer(id, Err(Refusal::TooLarge), out);
                }
                out.push(Output::DiscardUndo);
                steps
                    .iter()
                    .for_each(|step| self.executed.journal.count(step));
                if is_abandoned {
                    // The method may have sent calls whose sequence numbers are in no recorded
                    // value. A new session avoids reusing those numbers.
                    self.executed.journal.begin_session();
                }
                // A restart replays this request, which is slow if it made large changes. So the
                // delta counts towards the next snapshot.
                self.bytes += execution.delta.len();
                let answer = Answer {
                    id,
                    acknowledged,
                    reply: execution.reply,
                };
                let sessions = &mut self.executed.sessions;
                sessions.enter(ended.0, &answer, limits.sessions, eviction);
                self.declined.end(ended, sessions, limits.sessions);
                self.answer(id, Ok(answer.reply), out);
            }
        }
    }

    /// Sends the outcome of a request to its client, if the client is waiting at this replica.
    pub(super) fn answer(
        &mut self,
        id: RequestId,
        outcome: Result<Bytes, Refusal>,
        out: &mut Vec<Output>,
    ) {
        if self.waiting.remove(&id) {
            out.push(match outcome {
                Ok(reply) => Output::Reply { id, reply },
                Err(why) => Output::Refused { id, why },
            });
        }
    }
}

/// Extends the running checksum with one execution. The text of an exception is left out, because
/// it mentions source lines and the limits of the host.
fn hash(before: u32, execution: &Execution) -> u32 {
    match execution.verdict {
        Verdict::Completed => {
            checksum_from(checksum_from(before, &execution.reply), &execution.delta)
        }
        Verdict::Raised | Verdict::PreconditionFailed => checksum_from(before, b"raised"),
    }
}
