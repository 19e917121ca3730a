//! One execution of a method, outside the core (the `Host` state machine).
//!
//! The core hands out a [`Job`] that owns the *service*, the object that holds the server's state
//! and runs its methods. So nothing else can touch the state while the method runs, and the core
//! keeps handling messages. The method's past running times decide whether the job runs on the
//! thread that received the request or on a separate thread.

mod abandon;
mod caller;
mod gate;
mod offline;
mod replay;

pub use gate::StepGate;
pub(crate) use offline::{Offline, StoredCall};

pub use caller::offer_methods;

use super::replica::ClientId;
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::{Call, NEVER, REFRESH, REFUSE, SETTLE};

use crate::directory::Entry;
use cmsl_base::identity::{RequestId, ServerId, VERSION_MIN};
use cmsl_object::limits::{CallLimits, Interrupt, Shortage};
use cmsl_object::{EFFECT_BYTES_MAX, Environment, Execution, Service, Verdict};
use cmsl_protocol::{Bytes, Journaled, Step, Ticket};
use std::sync::Arc;
use std::time::Duration;

/// A run that takes less than this is *quick*. A method whose runs are consistently quick runs on
/// the thread that received its request.
pub const QUICK: Duration = Duration::from_millis(1);
/// Number of consecutive quick runs after which a method counts as quick.
const RUNS_TO_PROVE: u32 = 3;

/// Maximum number of methods tracked per server.
const METHODS_MAX: usize = 4096;

/// A method call that is ready to run.
pub struct Job {
    pub(crate) server: ServerId,
    /// The server and the call, for the lines that the method logs.
    pub(crate) entry: Arc<Entry>,
    pub(crate) request: RequestId,
    pub(crate) incarnation: Incarnation,
    pub(crate) priority: i32,
    pub(crate) ticket: Ticket,
    pub(crate) call: Bytes,
    pub(crate) service: Box<dyn Service>,
    pub(crate) environment: Environment,
    pub(crate) inline: bool,
    /// Whether the job may run migrations, which can take all the memory that the host can spare.
    pub(crate) migrates: bool,
    /// The local client that is waiting for the reply.
    pub(crate) caller: Option<ClientId>,
    pub(crate) calls_rust: bool,
    /// Whether the replicas vote on the result and on the recorded values.
    pub(crate) is_voted: bool,
    /// Whether the state must fit in the messages of `protocol backoff`.
    pub(crate) is_small: bool,
    /// The journal that makes the execution repeatable. `None` if the method calls no servers, or
    /// if no state would survive a crash.
    pub(crate) journal: Option<Journal>,
    /// The outcome as far as it is known before the method runs.
    pub(crate) outcome: Outcome,
    /// Whether the operator has declared the source code unchanged since release 0.2.0 ran it.
    pub(crate) assumes_unchanged: bool,
    pub(crate) interrupt: Interrupt,
    /// Set if the call must not enlarge the state.
    pub(crate) shortage: Option<Shortage>,
    /// The most memory that the host can spare for the call.
    pub(crate) spare_bytes: u64,
    /// Whether other servers can cancel the calls of an abandoned method.
    pub(crate) can_cancel: bool,
    /// A line about each of those calls.
    pub(crate) cancellations: Vec<String>,
}

/// Whether this program can complete a call that an earlier leader or process may already have
/// started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The call is new, or was started by the same code.
    Executed,
    /// CMSL release 0.2.0 started the call. Its code cannot be compared with this program's, but
    /// there is no sign that the source code has changed.
    AssumedUnchanged,
    /// Different code started the call, so this execution is discarded and the call stays
    /// unfinished.
    LeftOpen,
    /// An assertion of the runtime has failed, and the state is gone. The reply holds the message.
    Panicked,
}

/// The initial journal state of a repeatable execution.
pub(crate) struct Journal {
    pub(crate) told: Option<Box<Journaled>>,
    pub(crate) gate: Arc<StepGate>,
    /// Whether all replicas execute the call (`protocol logical`). They then use the same code,
    /// time, random seed and host id, so the journal need not record these.
    pub(crate) is_stamped: bool,
}

/// Distinguishes a replica from an earlier replica of the same server on this host, whose work may
/// still be in progress.
#[derive(Clone, Debug, Default)]
pub(crate) struct Incarnation(Arc<()>);

impl PartialEq for Incarnation {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// The result of a [`Job`].
pub struct Finished {
    pub(crate) server: ServerId,
    pub(crate) incarnation: Incarnation,
    pub(crate) ticket: Ticket,
    pub(crate) method: u64,
    pub(crate) service: Box<dyn Service>,
    pub(crate) execution: cmsl_protocol::Execution,
    pub(crate) cancellations: Vec<String>,
    pub(crate) outcome: Outcome,
}

impl Job {
    /// Returns the encoded call.
    #[must_use]
    pub fn call(&self) -> &[u8] {
        &self.call
    }

    /// Whether the job may run on a thread that handles messages.
    #[must_use]
    pub fn is_inline(&self) -> bool {
        self.inline
    }

    /// Whether the job may block, on other servers or in `extern` Rust code.
    #[must_use]
    pub fn may_wait(&self) -> bool {
        self.environment.connector.is_some() || self.calls_rust
    }

    /// Returns the server's priority. Higher values run first.
    #[must_use]
    pub fn priority(&self) -> i32 {
        self.priority
    }

    /// Whether all replicas execute the call, so that this host must not influence its outcome.
    pub(crate) fn is_deterministic(&self) -> bool {
        self.environment.limits == CallLimits::DETERMINISTIC
    }

    /// Applies this host's call limits. Has no effect if all replicas execute the call, because
    /// they must all use the same limits.
    #[must_use]
    pub fn within(mut self, limits: CallLimits) -> Self {
        if !self.is_deterministic() {
            self.environment.limits = limits;
            self.environment.limits.memory_bytes = match self.migrates {
                true => self.spare_bytes,
                false => limits.memory_bytes.min(self.spare_bytes),
            };
        }
        self
    }

    /// Sets the callback that sends the job's journal steps to the core.
    pub fn post_with(&self, post: impl Fn(ServerId, Ticket, Step) + Send + Sync + 'static) {
        if let Some(journal) = &self.journal {
            let (server, ticket) = (self.server, self.ticket);
            journal
                .gate
                .post_with(Box::new(move |step| post(server, ticket, step)));
        }
    }

    /// Like `run`, but a panic stops only the job's replica.
    pub fn run_contained(self) -> Finished {
        let (server, incarnation, ticket) = (self.server, self.incarnation.clone(), self.ticket);
        cmsl_base::thread::contain(|| self.run()).unwrap_or_else(|why| Finished {
            server,
            incarnation,
            ticket,
            method: 0,
            execution: not_run(why.as_bytes()),
            service: Box::new(cmsl_object::UnknownClassService(why)),
            outcome: Outcome::Panicked,
            cancellations: Vec::new(),
        })
    }

    /// Runs the method to completion.
    #[must_use]
    pub fn run(mut self) -> Finished {
        let call = Arc::clone(&self.call);
        let (method, execution) = match Call::decode(&call) {
            _ if self.interrupt.is_raised() => {
                self.outcome = Outcome::Executed;
                (0, self.abandoned())
            }
            _ if self.outcome == Outcome::LeftOpen => (0, self.instead(Vec::new())),
            Ok(call) if call.method() == SETTLE => return self.skip(),
            Ok(call) if call.method() == REFRESH => {
                let verdict = Verdict::Completed;
                let nothing = self.instead(Vec::new());
                (REFRESH, Execution { verdict, ..nothing })
            }
            Ok(call) if call.method() == REFUSE => {
                (REFUSE, cmsl_object::refused(self.service.as_mut(), &call))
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
            cancellations: self.cancellations,
        }
    }

    /// Produces the `NEVER` reply for a call that its client has cancelled, without running the
    /// method.
    fn skip(mut self) -> Finished {
        // Every execution must push one undo record. Applying an empty delta does that, and cannot
        // fail.
        let _ = self.service.apply(&[]);
        Finished {
            server: self.server,
            incarnation: self.incarnation,
            ticket: self.ticket,
            method: SETTLE,
            service: self.service,
            execution: not_run(&[NEVER]),
            cancellations: Vec::new(),
            outcome: Outcome::Executed,
        }
    }

    fn execute_interruptibly(&mut self, call: &Call<'_>) -> Execution {
        if self.outcome == Outcome::AssumedUnchanged && !self.fits_legacy_call(call) {
            self.outcome = Outcome::LeftOpen;
            return self.instead(Vec::new());
        }
        let execution = self.interrupt.clone().watch(|| match self.shortage.take() {
            Some(shortage) => shortage.during(|| self.execute(call)),
            None => self.execute(call),
        });
        if self.interrupt.is_raised() {
            self.interrupted(execution)
        } else {
            execution
        }
    }

    fn execute(&mut self, call: &Call<'_>) -> Execution {
        self.environment.request_id = call.request_id;
        let Some(connector) = self.environment.connector.take() else {
            let execution = self.service.execute(call.body, &self.environment);
            // A refusal would not be stored, so a faulty host could have the call executed later.
            return match self.is_voted {
                true => self.enforce_command_size(call.body, execution),
                false => execution,
            };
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

    /// Replaces an execution that is too large for a command with an exception. A method that has
    /// called other servers must always get a command, so the protocol must not reject it.
    fn enforce_command_size(&mut self, call: &[u8], execution: Execution) -> Execution {
        let excess = caller::excess(0, 0, execution.delta.len());
        if let Some(why) = excess.filter(|_| self.is_small) {
            self.service.undo();
            return self.instead(cmsl_object::exhausted(&why));
        }
        let bytes = execution.delta.len() + execution.reply.len();
        if bytes <= EFFECT_BYTES_MAX {
            return execution;
        }
        self.service.undo();
        self.instead(cmsl_object::too_large(call, bytes, &self.environment))
    }

    /// Returns an execution that changes nothing and raises the exception in `reply`.
    fn instead(&mut self, reply: Vec<u8>) -> Execution {
        // Every execution must push one undo record. Applying an empty delta does that, and cannot
        // fail.
        let _ = self.service.apply(&[]);
        Execution::raised(reply)
    }
}

/// Returns the version whose formats a method may write. The log of a Byzantine server does not record the
/// cluster version.
pub(crate) fn format_version(entry: &Entry, version: u16) -> u16 {
    if entry.is_voted() {
        VERSION_MIN
    } else {
        version
    }
}

fn convert(execution: Execution) -> cmsl_protocol::Execution {
    let tag = u8::from(execution.verdict != Verdict::Completed);
    cmsl_protocol::Execution {
        delta: execution.delta.into(),
        reply: [&[tag], execution.reply.as_slice()].concat().into(),
        verdict: execution.verdict,
    }
}

/// Returns the result of an execution that has run no method. The reply gets no tag.
pub(crate) fn not_run(reply: &[u8]) -> cmsl_protocol::Execution {
    cmsl_protocol::Execution {
        delta: Bytes::default(),
        reply: reply.into(),
        verdict: Verdict::Raised,
    }
}

/// Tracks which methods of a server have been running quickly.
#[derive(Debug, Default)]
pub struct Quickness {
    quick_runs: SortedMap<u64, u32>,
}

impl Quickness {
    /// Whether the last runs of the method were all quick.
    #[must_use]
    pub fn proved(&self, method: u64) -> bool {
        self.quick_runs
            .get(&method)
            .is_some_and(|runs| *runs >= RUNS_TO_PROVE)
    }

    /// Records a run. A slow run resets the method's count of quick runs.
    pub fn note(&mut self, method: u64, took: Duration) {
        if self.quick_runs.len() >= METHODS_MAX {
            // Bound the map, because a caller can send arbitrary method ids.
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
    fn method_counts_as_quick_until_one_slow_run() {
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
