//! The state of a server: what a kernel holds, executes, undoes and ships, without knowing its
//! class.
//!
//! A [`Service`] is one object graph that runs methods. The driver (kernel or simulator) performs
//! `execute`, `apply`, `undo` and `discard_undo` strictly in the order in which the protocol gives them.
//! Invariant: the state after all *settled* records is the same on every replica, so `snapshot` and
//! `hash` look at that state only, never at the live one that may run ahead of it.
//!
//! Nothing here reads a clock, draws a random number or touches a socket: all of that comes in
//! through [`Environment`].

mod access;
mod arena;
mod call;
mod class;
mod collect;
mod context;
mod definition;
mod describe;
mod exception;
mod external;
mod frozen;
mod graph;
mod header;
mod heap;
mod host;
mod ids;
mod main;
mod parameters;
mod reference;
mod refusal;
mod relation;
mod remote;
mod replies;
mod rules;
mod server;
mod stack;
mod stranger;
mod surplus;
mod tracer;
mod unknown;
mod warnings;

pub use call::{Answer, Arguments, Call, Many, Parameters, answer};
pub(crate) use call::{decode_reply, decode_reply_with, is_refusal, raised};
pub use class::{Attribute, Class, ClassInfo, Field, Object};
pub use context::{Code, Context, host, print, println, sleep};
pub(crate) use definition::texts_of;
pub use exception::{
    ArithmeticError, AssertionFailed, BadCast, Exception, IndexOutOfRange, InvariantFailed,
    NoSuchElement, NullReference, Outcome, PREDEFINED, PostconditionFailed, PreconditionFailed,
    Predefined, Raised, ReentrantCall, ResourceExhausted, ServerFailed, TimeoutExpired, caught,
    throw,
};
pub(crate) use external::is_inside_embedded;
pub use external::{Extern, ExternResult, drawn, embedded, enumerator, within_depth};
pub use graph::{Decoder, Encoder};
pub use header::{Executors, Timing};
pub use host::Host;
pub use main::{
    Flow, assertion, attempt, invariant, postcondition, precondition, run_main, several,
};
pub(crate) use parameters::append_names;
pub use reference::{Identity, Item, Ref};
pub(crate) use refusal::{
    arguments_too_large, checked_arguments, effects_too_large, method_name, refused, refusing,
    too_large,
};
pub use relation::{Related, Replace};
pub use remote::{
    Future, Futures, ServerOptions, accept, accept_within, call, delete, find_server, invoke,
    or_timeout, result, start_server,
};
pub(crate) use remote::{raising, running_server, start_encoded};
pub use server::{Served, ServerObject};
pub(crate) use stranger::Stranger;
pub use surplus::Surplus;
pub use tracer::Tracer;
pub use unknown::OutcomeUnknown;
pub(crate) use unknown::settle;

use crate::client::Connector;
use crate::identity::{HostId, ServerId};
use crate::limits::CallLimits;
use crate::message::Digest;
use crate::program::ServerClass;
use crate::protocol::executive::Config;
use std::fmt;

/// Maximum size of a call with its arguments.
pub(crate) const ARGUMENT_BYTES_MAX: usize = 1 << 20;

/// The change and the answer of a method that called servers may have so many bytes together: such
/// a method must have its command.
pub(crate) const EFFECT_BYTES_MAX: usize = Config::SIZE_FACTOR * ARGUMENT_BYTES_MAX;

/// What one execution of a call gave: the command that replicas vote on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Execution {
    /// The change of the state, for [`Service::apply`] on the other replicas; empty if nothing
    /// changed.
    pub delta: Vec<u8>,
    /// The encoded reply or exception, for the caller; it says itself which of the two it is.
    pub reply: Vec<u8>,
    /// How it ended.
    pub verdict: Verdict,
}

/// How an execution ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The method returned; its changes are in the delta.
    Completed,
    /// An exception left the method: the state is as before.
    Raised,
    /// The precondition of the called method failed: the state is as before, and the call may be
    /// tried again after others of its intake group.
    PreconditionFailed,
}

/// What a method sees of the world while it runs.
///
/// Everything that could differ from one execution to the next is in here, so that the same call
/// on the same state in the same environment gives the same execution.
#[derive(Clone)]
pub struct Environment {
    /// The clock for `now()`: nanoseconds since 1970 in UTC.
    pub now: i64,
    /// The way in which `now()` is kept from going back.
    pub timing: Timing,
    /// The id of the program that executes, if the state is to record it.
    pub program: Option<u64>,
    /// The seed of `random()`.
    pub seed: u64,
    /// The host that executes: `my_host()`.
    pub host: HostId,
    /// The server that this service is.
    pub server: ServerId,
    /// Reaches other servers, with the chain of calls that wait already set; `None` where a method
    /// may not do that (replicated servers).
    pub connector: Option<Connector>,
    /// What the call may take of this host.
    pub limits: CallLimits,
    /// The names of the server's constructors and methods, with the numbers of their calls.
    pub calls: &'static [(&'static str, u64)],
    /// The hash of the call's request id, if it has one.
    pub request_id: Option<u128>,
}

impl Environment {
    /// A world that stands still, without other servers: for tests, restores and inspection.
    #[must_use]
    pub fn isolated(now: i64, seed: u64) -> Environment {
        Environment {
            now,
            timing: Timing::default(),
            program: None,
            seed,
            host: HostId(0),
            server: ServerId(0),
            connector: None,
            limits: CallLimits::default(),
            calls: &[],
            request_id: None,
        }
    }
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Environment")
            .field("now", &self.now)
            .field("seed", &self.seed)
            .field("host", &self.host)
            .field("server", &self.server)
            .finish_non_exhaustive()
    }
}

/// Bytes that were to be a delta or a snapshot and are not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damaged {
    /// What does not fit.
    pub what: String,
    /// The bytes are whole, and of a program with other classes.
    pub is_unfit: bool,
}

impl Damaged {
    /// Damage described by `what`.
    pub fn new(what: impl fmt::Display) -> Damaged {
        Damaged {
            what: format!("damaged state: {what}"),
            is_unfit: false,
        }
    }

    /// A state that is whole, and does not fit this program.
    pub fn unfit(what: impl Into<String>) -> Damaged {
        Damaged {
            what: what.into(),
            is_unfit: true,
        }
    }
}

impl fmt::Display for Damaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
    }
}

impl std::error::Error for Damaged {}

/// Gives the settled state of a moment that is over.
pub type Frozen = Box<dyn FnOnce() -> Vec<u8> + Send>;

/// Gives what identifies the settled state of a moment that is over.
pub type Summary = Box<dyn FnOnce() -> Digest + Send>;

/// One server's state and its methods.
///
/// `execute` and `apply` push exactly one undo record each. Records form a queue: `discard_undo` drops
/// the oldest, `undo` takes the newest back.
pub trait Service: Send {
    /// The classes of its program, as states of the first release number them.
    fn classes(&self) -> Vec<String> {
        Vec::new()
    }

    /// What the first release left was written by a program with these classes.
    fn was_written_with(&mut self, classes: &[String]) {
        let _ = classes;
    }

    /// Runs one call on the live state: a method's number (u32, little-endian), then its encoded
    /// arguments. Constructors are methods too: the first call of a blank server is one. A method
    /// that raises has changed nothing when this returns; its undo record is empty.
    fn execute(&mut self, call: &[u8], environment: &Environment) -> Execution;

    /// The reply that is stored under this request id, if there is one. `call` is the hash of the
    /// method and its arguments. This pushes no undo record.
    fn repeated(&self, request_id: u128, call: u64) -> Option<Execution> {
        let _ = (request_id, call);
        None
    }

    /// Applies the delta of an execution made elsewhere.
    ///
    /// # Errors
    /// [`Damaged`] if the bytes are no delta of this state; the state is then as before and no
    /// undo record was pushed.
    fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged>;

    /// Checks the state as a whole against this program, if anything was applied or restored since
    /// the last review. The driver calls this after loading a state and before each execution.
    ///
    /// # Errors
    /// [`Damaged`], as unfit, if the state would have another meaning in this program.
    fn review(&mut self) -> Result<(), Damaged> {
        Ok(())
    }

    /// From now on, attributes that a later program has added do not make a state unfit. They are
    /// skipped, and the caller must heed [`Service::surplus`].
    fn skip_surplus(&mut self) {}

    /// The stored attributes that were skipped. While there are any, the state here is incomplete:
    /// no snapshot may be taken of it, and it executes nothing but the call that drops them.
    fn surplus(&self) -> Option<Surplus> {
        None
    }

    /// Lines for the host's log about data and calls of another version of the program. Each is
    /// returned once.
    fn take_warnings(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// No later time than this has been returned by `now ()`; none if it never was called.
    fn time_bound(&self) -> Option<i64> {
        None
    }

    /// The id of the program that changed the state last; none if the state does not record it.
    fn last_program(&self) -> Option<u64> {
        None
    }

    /// Whether every stored class has the same attributes in this program.
    fn has_same_classes(&self) -> bool {
        true
    }

    /// Takes back the newest unsettled record. Without one it does nothing.
    fn undo(&mut self);

    /// The oldest unsettled record is final.
    fn discard_undo(&mut self);

    /// The settled state, complete.
    fn snapshot(&self) -> Vec<u8>;

    /// The same, written down later and on any thread; what the service does meanwhile does not
    /// change it. To take it must be quick, however large the state is.
    fn freeze(&self) -> Frozen {
        let snapshot = self.snapshot();
        Box::new(move || snapshot)
    }

    /// Becomes the state of `snapshot`; all undo records are dropped.
    ///
    /// # Errors
    /// [`Damaged`] if the bytes are no snapshot of this class; the state is then as before.
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Damaged>;

    /// Identifies the settled state: equal on all replicas that settled the same records.
    fn hash(&self) -> [u8; 32];

    /// What identifies the settled state, to be computed later and on any thread: what the service
    /// does meanwhile does not change it. None if that cannot be had in next to no time.
    fn summary(&self) -> Option<Summary> {
        None
    }

    /// The settled state for a person who looks at it; empty if there is no text for it.
    fn describe(&self) -> String {
        String::new()
    }
}

/// Restores `snapshot` into an object of this process and calls the parameterless method
/// `method`, which returns a string.
///
/// # Errors
/// Says what is wrong, for people: a damaged snapshot, an unknown method, an exception.
pub fn inspect(class: &ServerClass, snapshot: &[u8], method: &str) -> Result<String, String> {
    let Some((_, number)) = class.queries.iter().find(|(name, _)| *name == method) else {
        return Err(format!(
            "class {} has no method string {method} ()",
            class.name
        ));
    };
    let mut service = (class.blank)();
    service
        .restore(snapshot)
        .map_err(|damage| damage.to_string())?;
    let execution = service.execute(&number.to_le_bytes(), &Environment::isolated(0, 0));
    static NONE: Code = Code {
        classes: &[],
        positions: &[],
    };
    let mut cx = Context::of_replica(&NONE);
    match call::decode_reply::<crate::value::Text>(&execution.reply, &mut cx) {
        Ok(text) => Ok(text.to_string()),
        Err(raised) => Err(format!("{method} raised {raised}")),
    }
}
