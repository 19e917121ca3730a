//! The interface through which a simulation watches a program: its calls, their executions, and the
//! checks that fail.
//!
//! One call can be executed several times: by a leader that is later deposed and by its successor,
//! or by every replica. An execution is therefore no evidence of anything until it is committed, or
//! until a caller has received its reply.

use cmsl_base::identity::ServerId;
use cmsl_base::wire_struct;

/// Receives the observations of one thread.
pub trait Observer {
    /// Records that the running code sends a call, and returns the call's id. A method that is
    /// executed again gets the same ids for its calls.
    fn send(&self, call: SentCall) -> CallId;

    fn observe(&self, observation: Observation);
}

/// Identifies a call, however often it is sent or executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallId(pub u64);

/// Identifies the result of executing a call. Replicas that agree on the result have the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExecutionId {
    pub call: CallId,
    pub server: ServerId,
    /// The checksum of the reply and the delta.
    pub digest: u32,
}

/// A call, as its caller describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentCall {
    pub target: Target,
    pub class: &'static str,
    /// The method with its arguments, such as `withdraw (3)`.
    pub text: String,
    /// The position in the source, or an empty string.
    pub position: &'static str,
}

/// The receiver of a call, and the way in which it is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The caller waits for this server.
    Call(ServerId),
    /// The caller continues without waiting for this server.
    Invoke(ServerId),
    /// The constructor of the servers that a `server` expression creates.
    Creation,
}

/// An event of the code that is running on the current thread, or of a replica.
#[derive(Clone, Debug)]
pub enum Observation {
    /// The thread begins to execute a call.
    Started {
        call: CallId,
        server: ServerId,
    },
    /// The thread's execution has ended.
    Finished(Box<Finished>),
    /// A replica has committed the result of an execution.
    Committed(ExecutionId),
    /// A client has received a reply with this checksum, which its program may never read.
    Replied {
        server: ServerId,
        reply: u32,
    },
    /// The code has read the reply to a call. `reply` is its checksum.
    Received {
        call: CallId,
        reply: u32,
    },
    /// A `server` expression has created its servers.
    Created(CallId),
    /// A call has raised this exception instead of getting a reply.
    Failed {
        call: CallId,
        exception: String,
    },
    /// An `accept` has stopped waiting for these calls.
    TimedOut {
        calls: Vec<CallId>,
        seconds: f64,
    },
    /// An attempt of an atomic block has ended at its caller.
    Block(Box<BlockAttempt>),
    /// The code has caught `server_failed` or `outcome_unknown`.
    CaughtUnavailable,
    /// `settle ()` has ended in this way.
    Settled(&'static str),
    /// The code has deleted a server.
    Deleted(ServerId),
    /// `now ()` has returned this time, in nanoseconds since 1970.
    Clock(i64),
    Printed(String),
    /// An exception has ended `main`.
    Uncaught(Failure),
}

/// One attempt of an atomic block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockAttempt {
    /// Each call, with its class and a text such as `withdraw (3) returns 7`.
    pub calls: Vec<(ServerId, &'static str, String)>,
    pub end: BlockEnd,
    /// The last `assert`, invariant or postcondition that has failed in a trial, and its server.
    pub failed_check: Option<(ServerId, Failure)>,
}

/// The way in which an attempt of an atomic block ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum BlockEnd {
    Committed,
    /// This exception has left the block, and its calls are certified.
    Undone(String),
    #[default]
    Conflict,
    /// It could not be certified, and has raised this exception.
    Failed(Failure),
}

/// The result of an execution.
#[derive(Clone, Debug)]
pub struct Finished {
    pub id: ExecutionId,
    /// The checksum of the reply.
    pub reply: u32,
    pub ending: Ending,
    /// Whether the execution wrote to the state, even if it wrote the values that were there.
    pub has_written: bool,
    /// The attributes that the method changed. After an exception, these changes are rolled back.
    pub changes: Vec<String>,
    /// The server's attributes after the method, if it changed any.
    pub state: Option<String>,
    /// The last `assert`, invariant or postcondition that failed, even if the method caught it.
    pub failed_check: Option<Failure>,
    pub agenda: AgendaEvents,
}

/// The part of an execution that concerns timers and waiting calls.
#[derive(Clone, Debug, Default)]
pub struct AgendaEvents {
    /// Whether the call has begun to wait instead of running.
    pub is_queued: bool,
    /// The class of the server, if it has sent the call to itself to run its timers.
    pub tick_of: Option<&'static str>,
    /// The timers and waiting calls that ran, each with its result.
    pub ran: Vec<String>,
}

/// The way in which a method ended.
#[derive(Clone, Debug)]
pub enum Ending {
    /// With this result, or `None` for `void`.
    Returned(Option<String>),
    Raised(Failure),
}

/// An exception, in the terms of the source code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failure {
    pub class: String,
    pub message: String,
    /// The position in the source, or an empty string.
    pub position: String,
    /// The lines that follow the position in a report: values, and the chain of calls.
    pub details: Vec<String>,
    /// For a failed check, the operands of its condition: each one's text and value.
    pub operands: Vec<(&'static str, String)>,
}

impl Failure {
    /// Whether both are the same exception, raised at the same position.
    #[must_use]
    pub fn is_same_exception(&self, other: &Self) -> bool {
        self.class == other.class
            && self.message == other.message
            && self.position == other.position
    }
}

wire_struct!(ExecutionId, 20, { call, server, digest });
wire_struct!(CallId, 8, { 0 });
