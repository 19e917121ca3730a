//! The history of a run, in the program's own terms: the steps of `main`, and every execution of
//! every call.
//!
//! Executions that are later rolled back are recorded too. They may have seen an outdated state, so
//! a failed check counts only once its execution is *confirmed*: a replica has committed it, or a
//! caller has received its reply.

#[cfg(test)]
mod tests;

use super::super::run::Injection;
use super::super::scheduler::Actor;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::random::Random;
use cmsl_base::sorted::SortedMap;
use cmsl_client::world::{
    AgendaEvents, BlockAttempt, BlockEnd, CallId, Ending, ExecutionId, Failure, Finished,
    Observation, SentCall, Target,
};
use std::collections::BTreeSet;

/// Maximum number of steps and executions kept. Later checks still count.
const ENTRIES_MAX: usize = 400_000;
/// Minimum error of a clock that is worth mentioning, in nanoseconds.
const CLOCK_ERROR_MIN: u64 = 100_000_000;

/// Something that `main` or a method has done.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    Sent(CallId, SentCall),
    /// With the checksum of the reply.
    Received(CallId, u32),
    Failed(CallId, String),
    TimedOut(Vec<CallId>, f64),
    Block(Box<BlockAttempt>),
    Settled(&'static str),
    Deleted(ServerId),
    Printed(String),
}

/// One execution of a call on one host, or the execution of `main`.
#[derive(Clone, Default)]
pub(crate) struct Execution {
    pub steps: Vec<(Time, Step)>,
    /// The nanoseconds by which `now ()` was ahead of the true time, if it was far off.
    pub clock_error: Option<i64>,
    pub end: Option<(Time, Box<Finished>)>,
}

/// All executions of a call by one server.
#[derive(Clone, Default)]
pub(crate) struct Executions {
    pub all: Vec<Execution>,
    /// The time at which an execution was first committed, and its digest.
    pub committed: Option<(Time, u32)>,
}

/// An execution in progress.
#[derive(Clone)]
struct Running {
    call: CallId,
    server: ServerId,
    /// Its index in `Executions::all`, unless the story is full.
    index: Option<usize>,
    /// Generates the ids of its calls, which are the same in every execution of `call`.
    ids: Random,
    has_failed_call: bool,
    has_caught: bool,
}

/// An execution that matters to the verdict if it is confirmed.
#[derive(Clone)]
struct Unconfirmed {
    finished: Box<Finished>,
    call: CallId,
    has_failed_call: bool,
    has_caught: bool,
}

/// The program's reaction to calls that failed because a server was unavailable.
#[derive(Clone, Copy, Default)]
pub(crate) struct Handling {
    pub has_failed_call: bool,
    pub is_caught_by_main: bool,
    pub is_caught_by_method: bool,
    /// Whether such an exception has ended a method that was called with `invoke`, so that possibly
    /// no caller has seen it.
    pub has_ended_invoked_method: bool,
}

/// The story of one run.
#[derive(Clone, Default)]
pub(crate) struct Story {
    pub main: Execution,
    pub calls: SortedMap<(CallId, ServerId), Executions>,
    /// The injected faults, each with the servers whose latest call had run on its host.
    pub faults: Vec<(Injection, Vec<ServerId>)>,
    /// The time from which steps and executions are no longer kept.
    pub full_since: Option<Time>,
    /// The first confirmed execution with a failed check.
    pub failed: Option<Box<Finished>>,
    pub uncaught: Option<Failure>,
    pub has_main_returned: bool,
    pub handling: Handling,
    /// Whether any method has called a server with `invoke`.
    pub has_nested_invoke: bool,
    /// Whether any method has called `now ()`.
    pub has_read_a_clock: bool,
    /// Counts the sending, executing and answering of calls, as a measure of how far `main` is.
    pub progress: u64,
    /// The time at which an execution last changed a server.
    pub last_change: Option<Time>,
    /// The host of the latest execution.
    pub busy_host: Option<HostId>,
    /// The `server` expression that `main` is waiting for.
    pub creating: Option<CallId>,
    entries: usize,
    calls_of_main: u64,
    /// The calls that were made with `invoke`.
    invoked: BTreeSet<CallId>,
    running: SortedMap<Actor, Running>,
    unconfirmed: Vec<Unconfirmed>,
    /// Each server's latest call, and the hosts that have executed it.
    executors: SortedMap<ServerId, (CallId, BTreeSet<HostId>)>,
}

impl Story {
    /// Records a call that the thread `actor` sends, and returns its id.
    pub(crate) fn send(&mut self, actor: Actor, sent: SentCall, now: Time) -> CallId {
        let is_invoked = matches!(sent.target, Target::Invoke(_));
        let call = if let Some(running) = self.running.get_mut(&actor) {
            self.has_nested_invoke |= is_invoked;
            CallId(running.ids.bits())
        } else {
            self.calls_of_main += 1;
            let call = CallId(self.calls_of_main);
            self.creating = (sent.target == Target::Creation).then_some(call);
            call
        };
        self.invoked.extend(is_invoked.then_some(call));
        self.advance();
        self.step(actor, Step::Sent(call, sent), now);
        call
    }

    /// Records an observation of the thread `actor`, which runs on `host` unless it is `main`.
    pub(crate) fn observe(
        &mut self,
        actor: Actor,
        host: Option<HostId>,
        observation: Observation,
        now: Time,
    ) {
        match observation {
            Observation::Started { call, server } => self.start(actor, host, call, server, now),
            Observation::Finished(finished) => self.finish(actor, finished, now),
            Observation::Committed(id) => {
                if let Some(executions) = self.calls.get_mut(&(id.call, id.server)) {
                    executions.committed.get_or_insert((now, id.digest));
                }
                self.confirm(|finished| finished.id == id);
            }
            // The reply need not be that of the same call, so it must itself name the check.
            Observation::Replied { server, reply } => self.confirm(|finished| {
                (finished.id.server, finished.reply) == (server, reply) && raises_check(finished)
            }),
            Observation::Received { call, reply } => {
                self.confirm(|finished| (finished.id.call, finished.reply) == (call, reply));
                self.advance();
                self.step(actor, Step::Received(call, reply), now);
            }
            Observation::Created(call) => self.creating = self.creating.filter(|it| *it != call),
            Observation::Failed { call, exception } => {
                self.creating = self.creating.filter(|it| *it != call);
                self.note_failed_call(actor);
                self.step(actor, Step::Failed(call, exception), now);
            }
            Observation::Block(attempt) => self.end_attempt(actor, attempt, now),
            Observation::CaughtUnavailable => match self.running.get_mut(&actor) {
                Some(running) => running.has_caught = true,
                None => self.handling.is_caught_by_main = true,
            },
            Observation::TimedOut { calls, seconds } => {
                self.step(actor, Step::TimedOut(calls, seconds), now);
            }
            Observation::Settled(how) => self.step(actor, Step::Settled(how), now),
            Observation::Deleted(server) => self.step(actor, Step::Deleted(server), now),
            Observation::Printed(text) => self.step(actor, Step::Printed(text), now),
            Observation::Clock(nanos) => {
                self.has_read_a_clock |= host.is_some();
                let error = nanos.saturating_sub(now.nanos());
                if let Some(execution) = self.execution(actor) {
                    execution.clock_error =
                        (error.unsigned_abs() >= CLOCK_ERROR_MIN).then_some(error);
                }
            }
            Observation::Uncaught(failure) => self.uncaught = Some(failure),
        }
    }

    fn note_failed_call(&mut self, actor: Actor) {
        // Calls also fail when the exiting program deletes its servers, which excuses nothing.
        let counts = self.uncaught.is_none() && !self.has_main_returned;
        self.handling.has_failed_call |= counts;
        if let Some(running) = self.running.get_mut(&actor) {
            running.has_failed_call |= counts;
        }
    }

    /// A check that has failed in an atomic block counts once the block is certified.
    fn end_attempt(&mut self, actor: Actor, attempt: Box<BlockAttempt>, now: Time) {
        match (&attempt.end, &attempt.failed_check) {
            (BlockEnd::Failed(_), _) => self.note_failed_call(actor),
            (BlockEnd::Committed | BlockEnd::Undone(_), Some((server, failure))) => {
                self.failed.get_or_insert(Box::new(Finished {
                    id: ExecutionId {
                        call: CallId(0),
                        server: *server,
                        digest: 0,
                    },
                    reply: 0,
                    ending: Ending::Raised(failure.clone()),
                    has_written: false,
                    changes: Vec::new(),
                    state: None,
                    failed_check: Some(failure.clone()),
                    agenda: AgendaEvents::default(),
                }));
            }
            _ => {}
        }
        if attempt.end == BlockEnd::Committed {
            self.last_change = Some(now);
        }
        self.advance();
        self.step(actor, Step::Block(attempt), now);
    }

    /// Records a fault that has just been injected.
    pub(crate) fn inject(&mut self, injection: Injection) {
        let is_affected =
            |hosts: &BTreeSet<HostId>| injection.host().is_some_and(|host| hosts.contains(&host));
        let affected = self
            .executors
            .iter()
            .filter(|(_, (_, hosts))| is_affected(hosts));
        let servers = affected.map(|(server, _)| *server).collect();
        self.faults.push((injection, servers));
    }

    fn start(
        &mut self,
        actor: Actor,
        host: Option<HostId>,
        call: CallId,
        server: ServerId,
        now: Time,
    ) {
        self.busy_host = host;
        let (latest, hosts) = self
            .executors
            .entry(server)
            .or_insert((call, BTreeSet::new()));
        if std::mem::replace(latest, call) != call {
            hosts.clear();
        }
        hosts.extend(host);
        let index = self.has_room(now).then(|| {
            let all = &mut self.calls.entry((call, server)).or_default().all;
            all.push(Execution::default());
            all.len() - 1
        });
        let running = Running {
            call,
            server,
            index,
            ids: Random::new(Random::new(call.0).bits() ^ server.0),
            has_failed_call: false,
            has_caught: false,
        };
        self.running.insert(actor, running);
    }

    fn finish(&mut self, actor: Actor, finished: Box<Finished>, now: Time) {
        if finished.agenda.tick_of.is_none() {
            self.advance();
        }
        if !finished.changes.is_empty() {
            self.last_change = Some(now);
        }
        if let Some(running) = self.running.get(&actor)
            && (finished.failed_check.is_some() || running.has_failed_call || running.has_caught)
        {
            self.unconfirmed.push(Unconfirmed {
                finished: finished.clone(),
                call: running.call,
                has_failed_call: running.has_failed_call,
                has_caught: running.has_caught,
            });
        }
        if let Some(execution) = self.execution(actor) {
            execution.end = Some((now, finished));
        }
        self.running.remove(&actor);
    }

    /// Confirms the executions for which `is_confirmed` holds.
    fn confirm(&mut self, is_confirmed: impl Fn(&Finished) -> bool) {
        for it in self
            .unconfirmed
            .extract_if(.., |it| is_confirmed(&it.finished))
        {
            let has_failed = matches!(&it.finished.ending, Ending::Raised(failure) if failure.class == "server_failed");
            self.handling.is_caught_by_method |= it.has_caught;
            self.handling.has_ended_invoked_method |=
                it.has_failed_call && has_failed && self.invoked.contains(&it.call);
            if it.finished.failed_check.is_some() {
                self.failed.get_or_insert(it.finished);
            }
        }
    }

    fn advance(&mut self) {
        self.progress += u64::from(self.creating.is_none());
    }

    fn step(&mut self, actor: Actor, step: Step, now: Time) {
        if self.has_room(now)
            && let Some(execution) = self.execution(actor)
        {
            execution.steps.push((now, step));
        }
    }

    /// Counts an entry, and returns whether it can be kept.
    fn has_room(&mut self, now: Time) -> bool {
        self.entries += 1;
        if self.entries > ENTRIES_MAX {
            self.full_since.get_or_insert(now);
        }
        self.full_since.is_none()
    }

    fn execution(&mut self, actor: Actor) -> Option<&mut Execution> {
        let Some(running) = self.running.get(&actor) else {
            return Some(&mut self.main);
        };
        let executions = self.calls.get_mut(&(running.call, running.server))?;
        executions.all.get_mut(running.index?)
    }
}

/// Whether the execution's reply is the exception of its failed check.
fn raises_check(finished: &Finished) -> bool {
    match (&finished.ending, &finished.failed_check) {
        (Ending::Raised(raised), Some(check)) => raised.is_same_exception(check),
        (Ending::Raised(_) | Ending::Returned(_), _) => false,
    }
}
