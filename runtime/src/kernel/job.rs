//! One execution of a method, away from the host's core.
//!
//! The core hands out a [`Job`] with the service inside, so that nothing else can touch the state
//! while the method runs, and goes on handling messages. Whether the job may run on the thread that
//! took the request, or must go to one of its own, follows from how the method behaved before.

mod gate;
mod replay;

pub use gate::StepGate;

use super::replica::ClientId;
use crate::call::{Call, REFUSE, SETTLE};

use crate::identity::ServerId;
use crate::limits::{CallLimits, Interrupt};
use crate::object::{self, EFFECT_BYTES_MAX, Environment, Execution, Service, Verdict};
use crate::protocol::{self, Bytes, Journaled, Step, Ticket};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A method that always took less is run where its request arrived.
pub const QUICK: Duration = Duration::from_millis(1);
/// After so many quick runs a method has proved quick.
const RUNS_TO_PROVE: u32 = 3;

/// No more methods of a server are remembered.
const METHODS_MAX: usize = 4096;

/// A method about to run.
pub struct Job {
    pub(super) server: ServerId,
    pub(super) incarnation: Incarnation,
    pub(super) priority: i32,
    pub(super) ticket: Ticket,
    pub(super) call: Bytes,
    pub(super) service: Box<dyn Service>,
    pub(super) environment: Environment,
    pub(super) inline: bool,
    /// The client of this host that waits for it.
    pub(super) caller: Option<ClientId>,
    pub(super) calls_rust: bool,
    /// What makes it repeatable; none if it calls no servers, or nothing survives it.
    pub(super) journal: Option<Journal>,
    /// The code of its class.
    pub(super) code: u64,
    /// The outcome as far as it is known beforehand.
    pub(super) outcome: Outcome,
    /// The operator has declared the program text to be the one that release 0.2.0 ran.
    pub(super) assumes_unchanged: bool,
    pub(super) interrupt: Interrupt,
}

/// The relation of an execution to earlier ones of the same call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The call is new, or was begun by the same code.
    Executed,
    /// Release 0.2.0 has begun it, and nothing shows that the program text was another.
    AssumedUnchanged,
    /// Other code has begun it, so this execution does not count.
    LeftOpen,
}

/// The message of an interrupted call. Its caller sees it only if the method was abandoned.
const ABANDONED: &str =
    "an operator has abandoned the method; it changed nothing in its own server";

/// What an execution that may be repeated starts with.
pub(super) struct Journal {
    pub(super) told: Option<Box<Journaled>>,
    pub(super) gate: Arc<StepGate>,
    /// All replicas execute it, with the same build, time, seed and host.
    pub(super) is_stamped: bool,
}

/// What the reply to a call begins with that was given up instead of executed; others begin with
/// whether the method raised.
const NEVER: u8 = 2;

/// Tells a replica from the one that this host had of the same server before, and whose work may
/// still be under way.
#[derive(Clone, Debug, Default)]
pub(super) struct Incarnation(Arc<()>);

impl PartialEq for Incarnation {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// A method that ran.
pub struct Finished {
    pub(super) server: ServerId,
    pub(super) incarnation: Incarnation,
    pub(super) ticket: Ticket,
    pub(super) method: u64,
    pub(super) service: Box<dyn Service>,
    pub(super) execution: protocol::Execution,
    pub(super) outcome: Outcome,
}

impl Job {
    /// Whether it may run on a thread that handles messages.
    #[must_use]
    pub fn is_inline(&self) -> bool {
        self.inline
    }

    /// Whether it may wait, for other servers or in embedding Rust code.
    #[must_use]
    pub fn may_wait(&self) -> bool {
        self.environment.connector.is_some() || self.calls_rust
    }

    /// Higher runs first.
    #[must_use]
    pub fn priority(&self) -> i32 {
        self.priority
    }

    /// The same, if one call may take so much of its host; unless all replicas execute it.
    #[must_use]
    pub fn within(mut self, limits: CallLimits) -> Self {
        if self.environment.limits != CallLimits::EVERYWHERE {
            self.environment.limits = limits;
        }
        self
    }

    /// Says how its steps reach the core.
    pub fn post_with(&self, post: impl Fn(ServerId, Ticket, Step) + Send + Sync + 'static) {
        if let Some(journal) = &self.journal {
            let (server, ticket) = (self.server, self.ticket);
            journal
                .gate
                .post_with(Box::new(move |step| post(server, ticket, step)));
        }
    }

    /// Runs the method to its end.
    #[must_use]
    pub fn run(mut self) -> Finished {
        let call = Arc::clone(&self.call);
        let (method, execution) = match Call::decode(&call) {
            _ if self.interrupt.is_raised() => {
                self.outcome = Outcome::Executed;
                (0, self.instead(object::raised(ABANDONED)))
            }
            _ if self.outcome == Outcome::LeftOpen => (0, self.instead(Vec::new())),
            Ok(call) if call.method() == SETTLE => return self.skip(),
            Ok(call) if call.method() == REFUSE => {
                (REFUSE, object::refused(self.service.as_mut(), &call))
            }
            Ok(call) => (call.method(), self.execute_interruptibly(&call)),
            Err(_) => (0, self.service.execute(&[], &self.environment)),
        };
        Finished {
            server: self.server,
            incarnation: self.incarnation,
            ticket: self.ticket,
            method,
            service: self.service,
            execution: convert(execution),
            outcome: self.outcome,
        }
    }

    /// Does nothing, in place of a call that is given up.
    fn skip(mut self) -> Finished {
        // An empty delta fits every state, and pushes the record that belongs to the execution.
        let _ = self.service.apply(&[]);
        Finished {
            server: self.server,
            incarnation: self.incarnation,
            ticket: self.ticket,
            method: SETTLE,
            service: self.service,
            execution: protocol::Execution {
                delta: Bytes::default(),
                reply: [NEVER].as_slice().into(),
                verdict: protocol::Verdict::Raised,
            },
            outcome: Outcome::Executed,
        }
    }

    fn execute_interruptibly(&mut self, call: &Call<'_>) -> Execution {
        if self.outcome == Outcome::AssumedUnchanged && !self.fits_legacy_call(call) {
            self.outcome = Outcome::LeftOpen;
            return self.instead(Vec::new());
        }
        let execution = self.interrupt.clone().watch(|| self.execute(call));
        if !self.interrupt.is_raised() {
            return execution;
        }
        self.service.undo();
        self.instead(object::raised(ABANDONED))
    }

    fn execute(&mut self, call: &Call<'_>) -> Execution {
        self.environment.request_id = call.request_id;
        let Some(connector) = self.environment.connector.take() else {
            return self.service.execute(call.body, &self.environment);
        };
        let chain: Vec<ServerId> = call.chain.iter().copied().chain([self.server]).collect();
        let connector = connector.for_chain(&chain);
        let Some(journal) = self.journal.take() else {
            self.environment.connector = Some(connector.clone());
            let execution = self.service.execute(call.body, &self.environment);
            connector.finish();
            return execution;
        };
        self.execute_journaled(call, connector, journal)
    }

    /// A method that called servers has its command, whatever it did.
    fn within_a_command(&mut self, call: &[u8], execution: Execution) -> Execution {
        let bytes = execution.delta.len() + execution.reply.len();
        if bytes <= EFFECT_BYTES_MAX {
            return execution;
        }
        self.service.undo();
        self.instead(object::too_large(call, bytes, &self.environment))
    }

    /// An execution that changes nothing and raises.
    fn instead(&mut self, reply: Vec<u8>) -> Execution {
        // An empty delta fits every state, and pushes the record that belongs to the execution.
        let _ = self.service.apply(&[]);
        Execution {
            delta: Vec::new(),
            reply,
            verdict: Verdict::Raised,
        }
    }
}

fn convert(execution: Execution) -> protocol::Execution {
    let Execution {
        delta,
        reply,
        verdict,
    } = execution;
    let raised = verdict != Verdict::Completed;
    let mut tagged = Vec::with_capacity(reply.len() + 1);
    tagged.push(u8::from(raised));
    tagged.extend_from_slice(&reply);
    protocol::Execution {
        delta: delta.into(),
        reply: tagged.into(),
        verdict: match verdict {
            Verdict::Completed => protocol::Verdict::Completed,
            Verdict::Raised => protocol::Verdict::Raised,
            Verdict::PreconditionFailed => protocol::Verdict::PreconditionFailed,
        },
    }
}

/// What is known of how long the methods of one server take.
#[derive(Debug, Default)]
pub struct Quickness {
    quick_runs: BTreeMap<u64, u32>,
}

impl Quickness {
    /// Whether the last runs of the method were all quick.
    #[must_use]
    pub fn proved(&self, method: u64) -> bool {
        self.quick_runs
            .get(&method)
            .is_some_and(|runs| *runs >= RUNS_TO_PROVE)
    }

    /// Takes note of a run; a slow one makes the method prove itself anew.
    pub fn note(&mut self, method: u64, took: Duration) {
        if self.quick_runs.len() >= METHODS_MAX {
            // A caller may make numbers up.
            self.quick_runs.clear();
        }
        let runs = self.quick_runs.entry(method).or_default();
        *runs = if took < QUICK {
            runs.saturating_add(1)
        } else {
            0
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_method_proves_quick_and_loses_that_with_one_slow_run() {
        let mut quickness = Quickness::default();
        assert!(!quickness.proved(7));
        for _ in 0..RUNS_TO_PROVE {
            quickness.note(7, Duration::from_micros(3));
        }
        assert!(quickness.proved(7));
        quickness.note(7, Duration::from_millis(2));
        assert!(!quickness.proved(7));
    }
}
