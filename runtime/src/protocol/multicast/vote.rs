//! The fourth layer: one execution and one reply for all copies of a request, and the same draws at
//! all replicas.
//!
//! Commands are executed in the order of their delivery, one request at a time. A draw is delivered
//! behind the command whose method waits for it, and goes to that method at once. Nothing but the
//! history decides what is executed, so the reply table is the same wherever the number is.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::batch::{Batch, RecordedValue, Rules, Stamp};
use super::hashes::Hashes;
use super::snapshot::Executed;

use crate::protocol::executive::{Config, Random};
use crate::protocol::sessions::{Answer, Eviction, Known};
use crate::protocol::{
    Bytes, Execution, LogIndex, Mode, Output, Refusal, Request, RequestId, Stamped, Step, Ticket,
    Verdict,
};
use crate::wire::checksum_from;

/// The layer at one device.
#[derive(Debug, Clone)]
pub(super) struct Vote {
    build: u64,
    /// Whether it executes the requests of release 0.2.0: until one contradicts what is stored.
    accepts_legacy: bool,
    /// The first stamp of this device since it was started.
    pub first_own: Option<Stamp>,
    /// The current execution is stopped until it is abandoned or resumed.
    pub is_suspended: bool,
    /// The executions that are abandoned and not yet passed.
    abandoned: BTreeSet<(LogIndex, u64)>,
    pub executed: Executed,
    pub hashes: Hashes,
    /// The requests for which somebody waits here.
    pub waiting: BTreeSet<RequestId>,
    /// What is delivered and not executed, and how many requests of the first are.
    commands: VecDeque<Arc<Batch>>,
    place: usize,
    /// The checksum with those.
    hash: u32,
    /// The draws that count, of the executions that have not ended.
    recorded_values: BTreeMap<(LogIndex, u64), Vec<Step>>,
    /// What the running method has drawn here, while no draw is ordered in its place.
    pub drawn: Option<RecordedValue>,
    /// Confirmed reads, each with the command that is to be executed before it.
    pub reads: VecDeque<(LogIndex, Request)>,
    /// Size of their calls.
    pub read_bytes: usize,
    running: Option<Running>,
    ticket: Ticket,
    /// The size of the commands since the last snapshot.
    pub bytes: usize,
    /// A snapshot is to be taken between two commands.
    pub wants_snapshot: bool,
    /// The one that the driver is taking.
    pub taking: Option<Executed>,
}

#[derive(Debug, Clone)]
enum Running {
    Command(Request),
    Read { id: RequestId, calls_servers: bool },
}

impl Vote {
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
            recorded_values: BTreeMap::new(),
            drawn: None,
            reads: VecDeque::new(),
            read_bytes: 0,
            running: None,
            ticket: Ticket(0),
            bytes: 0,
            wants_snapshot: false,
            taking: None,
        }
    }

    /// Gives up what it was doing, to go on from a snapshot.
    pub(super) fn skip_to(&mut self, executed: Executed, out: &mut Vec<Output>) {
        self.cancel(out);
        self.refuse_all(Refusal::Busy, out);
        *self = Self {
            ticket: self.ticket,
            first_own: self.first_own,
            ..Self::new(self.build, executed)
        };
    }

    /// Ends the method that runs, and takes it back.
    fn cancel(&mut self, out: &mut Vec<Output>) {
        if self.running.take().is_some() {
            let ticket = self.ticket;
            out.extend([Output::Cancel { ticket }, Output::Undo]);
        }
        self.drawn = None;
    }

    /// The request of the command whose method runs.
    pub(super) fn running_command(&self) -> Option<RequestId> {
        match &self.running {
            Some(Running::Command(request)) => Some(request.id),
            Some(Running::Read { .. }) | None => None,
        }
    }

    /// Whether the current execution is abandoned.
    pub(super) fn is_abandoned(&self) -> bool {
        self.abandoned.contains(&self.execution())
    }

    /// Stops the current execution.
    pub(super) fn suspend(&mut self, out: &mut Vec<Output>) {
        self.cancel(out);
        self.is_suspended = true;
    }

    /// The execution of a legacy request did not repeat what is stored of it.
    pub(super) fn contradicted(&mut self, ticket: Ticket, out: &mut Vec<Output>) {
        if ticket == self.ticket && self.running.is_some() {
            self.cancel(out);
            self.accepts_legacy = false;
        }
    }

    /// Whether it can execute a batch. Draws alone are the same for every build.
    pub(super) fn accepts(&self, batch: &Batch) -> bool {
        batch.requests.is_empty()
            || match batch.rules {
                Rules::Legacy => self.accepts_legacy,
                Rules::Current => batch.build == self.build,
            }
    }

    /// Whether the next command is one of release 0.2.0.
    fn replays_legacy(&self) -> bool {
        self.commands
            .front()
            .is_some_and(|batch| batch.rules == Rules::Legacy)
    }

    /// Nobody gets an answer here.
    pub(super) fn refuse_all(&mut self, why: Refusal, out: &mut Vec<Output>) {
        self.reads.clear();
        self.read_bytes = 0;
        let waiting = std::mem::take(&mut self.waiting).into_iter();
        out.extend(waiting.map(|id| Output::Refused { id, why }));
    }

    /// The last command that is executed.
    pub(super) fn log_index(&self) -> LogIndex {
        self.executed.mark.number
    }

    /// The last one that was delivered.
    pub(super) fn delivered(&self) -> LogIndex {
        LogIndex(self.log_index().0 + self.commands.len() as u64)
    }

    /// The execution that runs, or is the next.
    pub(super) fn execution(&self) -> (LogIndex, u64) {
        (self.log_index().next(), self.place as u64)
    }

    /// Takes the next command.
    pub(super) fn deliver(&mut self, batch: &Arc<Batch>, out: &mut Vec<Output>) {
        self.commands.push_back(Arc::clone(batch));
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
                (self.is_suspended, self.drawn) = (false, None);
            }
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
            self.drawn = None;
            let (ticket, step) = (self.ticket, recorded_value.step.clone());
            out.push(Output::ValueRecorded { ticket, step });
        }
    }

    /// A method hands in what it has learnt.
    pub(super) fn recorded_value(&mut self, ticket: Ticket, step: Step, out: &mut Vec<Output>) {
        let execution = self.execution();
        match self.running.as_mut().filter(|_| ticket == self.ticket) {
            Some(Running::Command(_)) => {
                let ordered = self.recorded_values.get(&execution).map_or(0, Vec::len);
                // Otherwise the one that counts is on its way to the method.
                self.drawn = Some(RecordedValue { execution, step })
                    .filter(|recorded_value| recorded_value.index() == Some(ordered));
                // A later method has drawn, so this one had ended without another draw.
                let had_ended = self.recorded_values.keys().next_back() > Some(&execution);
                if self.drawn.is_some() && had_ended && self.replays_legacy() {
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

    /// Goes on until a method runs, or nothing can.
    pub(super) fn run(&mut self, out: &mut Vec<Output>) {
        while self.running.is_none() && !self.is_suspended {
            let log_index = self.log_index();
            // Nothing of a legacy replay is saved before all of it has been seen to fit.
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
                .filter(|batch| self.accepts(batch))
                .cloned()
            else {
                return;
            };
            match batch.requests.get(self.place) {
                Some(request) => self.begin(&batch, request, out),
                None => self.end_command(&batch, out),
            }
        }
    }

    /// What a request gets without an execution; none if it may be executed now.
    pub(super) fn lookup(&self, request: &Request) -> Option<Result<Bytes, Refusal>> {
        match self
            .executed
            .sessions
            .lookup(request.id, request.acknowledged)
        {
            Known::Answered(reply) => Some(Ok(reply)),
            Known::Trimmed => Some(Err(Refusal::Trimmed)),
            Known::UnknownSession => Some(Err(Refusal::UnknownSession)),
            // One that comes too early is passed over, and its client sends it again.
            Known::New { executed } => (request.id.sequence
                > executed.max(request.acknowledged) + 1)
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
            Rules::Current if is_own => Mode::Own,
            Rules::Current => Mode::Foreign,
        };
        if batch.rules == Rules::Legacy {
            self.executed.time = self.executed.time.max(batch.now);
        }
        let stamped = Stamped {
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
        assert!(self.running.is_none(), "one execution at a time");
        self.ticket.0 += 1;
        out.push(Output::Execute {
            ticket: self.ticket,
            id: request.id,
            call: Bytes::clone(&request.call),
            time: self.executed.time,
            journaled: self.executed.journal.tell(request.id),
            stamped,
        });
    }

    fn end_command(&mut self, batch: &Batch, out: &mut Vec<Output>) {
        assert!(
            batch.stamp > self.executed.last,
            "stamps rise along the history"
        );
        let log_index = self.log_index().next();
        self.commands.pop_front();
        self.place = 0;
        self.bytes += batch.size();
        // Only the same program text can execute it again, and nothing would prove that it is.
        self.wants_snapshot |= batch.rules == Rules::Legacy;
        (self.executed.mark.number, self.executed.last) = (log_index, batch.stamp);
        self.executed.mark.hash = self.hash;
        self.hashes.push(self.executed.mark);
        out.push(Output::Committed { log_index });
    }

    /// The driver performed an execution.
    pub(super) fn end(
        &mut self,
        ticket: Ticket,
        execution: Execution,
        limits: &Config,
        out: &mut Vec<Output>,
    ) {
        let is_too_large =
            execution.delta.len() + execution.reply.len() > limits.answer_bytes_max();
        match self.running.take_if(|_| ticket == self.ticket) {
            // It was undone meanwhile.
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
                let steps = self
                    .recorded_values
                    .remove(&self.execution())
                    .unwrap_or_default();
                let is_abandoned = self.abandoned.remove(&self.execution());
                let eviction = if self.replays_legacy() {
                    Eviction::Sessions
                } else {
                    Eviction::Replies
                };
                self.drawn = None;
                self.place += 1;
                self.hash = hash(self.hash, &execution);
                if is_too_large && steps.is_empty() {
                    out.push(Output::Undo);
                    return self.answer(id, Err(Refusal::TooLarge), out);
                }
                out.push(Output::DiscardUndo);
                steps
                    .iter()
                    .for_each(|step| self.executed.journal.count(step));
                if is_abandoned {
                    // Calls may have left whose numbers no draw has recorded.
                    self.executed.journal.begin_session();
                }
                // A restart executes it again, which takes long if it changed much.
                self.bytes += execution.delta.len();
                let answer = Answer {
                    id,
                    acknowledged,
                    reply: execution.reply,
                };
                self.executed.sessions.enter(
                    self.log_index().next(),
                    &answer,
                    limits.sessions,
                    eviction,
                );
                self.answer(id, Ok(answer.reply), out);
            }
        }
    }

    /// Tells whoever waits for a request here.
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

/// The checksum with one more execution. The text of an exception is left out: it names lines of
/// the source, and limits of the host.
fn hash(before: u32, execution: &Execution) -> u32 {
    match execution.verdict {
        Verdict::Completed => {
            checksum_from(checksum_from(before, &execution.reply), &execution.delta)
        }
        Verdict::Raised | Verdict::PreconditionFailed => checksum_from(before, b"raised"),
    }
}
