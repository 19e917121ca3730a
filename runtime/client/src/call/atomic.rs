//! The calls and messages of atomic blocks. All of them need cluster version 4.
//!
//! A block runs at its caller, which learns the replies that it needs from *trials*. It then sends all its
//! calls to one server or partition, the *home*. The other called ones are *participants*. Each of them
//! *certifies* its part: it executes the calls again, and compares the replies with those of the trials.

use super::{READ_ONLY, read_only};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::{wire_enum, wire_struct};

/// Reserved method number: executes the calls of a [`Trial`], and undoes them. The result is a [`Tried`].
pub const TRIAL: u64 = read_only(READ_ONLY - 30);
/// Like [`TRIAL`], but needs the latest state even under `reads any`.
pub const TRIAL_AT_LEADER: u64 = read_only(READ_ONLY - 31);
/// Reserved method number: commits a [`Begin`]. If it has participants, the call is answered like one that
/// has to wait.
pub const BEGIN: u64 = READ_ONLY - 32;
/// Reserved method number: executes a [`Step`]. Only hosts and operators may send it.
pub const STEP: u64 = READ_ONLY - 33;

/// Precedes the outcome of a block that has changed a participant with `reads any`. No other reply starts
/// with this byte.
pub const NEEDS_REFRESH: u8 = 0x76;

/// The outcome in a [`Begin`] that only asks for the reply under its request id, and the answer if there is none.
pub const NOT_STORED: [u8; 1] = [0x77];

/// Maximum number of servers and partitions that a block calls.
pub const PARTS_MAX: usize = 32;
/// Maximum number of calls in a block.
pub const CALLS_MAX: usize = 256;
/// Maximum size of a [`Begin`]. It leaves room for the fields of a [`Prepare`].
pub const BYTES_MAX: usize = (1 << 20) - 1024;

#[must_use]
pub const fn is_of_block(method: u64) -> bool {
    matches!(method, TRIAL | TRIAL_AT_LEADER | BEGIN | STEP)
}

/// Encodes the arguments of one of these calls.
#[must_use]
pub fn arguments_of(value: &impl Wire) -> Vec<u8> {
    let mut to = Writer::new();
    value.write(&mut to);
    // The trailer of the last inner call must not look like that of this call.
    to.u8(0);
    to.into_bytes()
}

/// Decodes the arguments that follow the method number.
///
/// # Errors
/// If they are malformed.
pub fn read_arguments<T: Wire>(call: &[u8]) -> Result<T, WireError> {
    Reader::new(call.get(size_of::<u64>()..).unwrap_or_default()).value()
}

/// The condition that a reply must meet in certification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// The reply of the trial, by its hash.
    Same([u8; 16]),
    /// Any result, but no exception.
    NoException,
    /// Like `NoException`. The reply becomes the outcome of the block.
    Returned,
    /// The call is being tried.
    Anything,
}

impl Expected {
    #[must_use]
    pub fn reply(reply: &[u8]) -> Self {
        let mut hash = [0; 16];
        let mut hasher = blake3::Hasher::new();
        hasher.update(reply).finalize_xof().fill(&mut hash);
        Self::Same(hash)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InnerCall {
    /// The method number, the arguments and the trailer.
    pub bytes: Vec<u8>,
    pub expected: Expected,
    /// The source of `random ()` and `new_token ()`.
    pub seed: u128,
}

/// The calls of a block to one server or partition, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Part {
    pub server: ServerId,
    /// The value of `now ()` in the first trial, if there was one.
    pub time: Option<i64>,
    pub calls: Vec<InnerCall>,
}

/// The earlier calls of a block to one key, and the call to try.
pub type Trial = Part;

/// The time of a trial, and the reply to its last call.
pub type Tried = (i64, Vec<u8>);

/// The time of a block's first attempt, and a random number. A block waits only for younger ones.
pub type Age = (i64, u64);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Begin {
    /// The result type of an atomic function that has a request id. It is first, so that it is cheap to read.
    pub result_type: String,
    pub age: Age,
    /// Whether an exception has left the block, so that its calls are certified but change nothing.
    pub discards: bool,
    /// The reply if the block is certified, unless a call is [`Expected::Returned`].
    pub outcome: Vec<u8>,
    pub home: Part,
    pub participants: Vec<Part>,
}

/// A block that has participants: its home, and the number of its record there.
pub type BlockId = (ServerId, u64);

/// Asks a participant to certify its part, and to lock the keys that it calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prepare {
    pub block: BlockId,
    /// The other participants.
    pub others: Vec<ServerId>,
    pub age: Age,
    pub discards: bool,
    pub part: Part,
}

/// Tells a participant which finished blocks of a home it may forget.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Floor {
    /// The participant has acknowledged the decisions of all its blocks with lower numbers.
    pub number: u64,
    /// Those of them that have committed, and that another participant has yet to acknowledge. If the home is
    /// lost, only this participant may know their decisions.
    pub committed: Vec<u64>,
}

/// The state of a block in one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Knowledge {
    /// It is the home, and has the record.
    Recorded,
    Prepared,
    Committed,
    /// It has aborted the block, has never prepared it, or has forgotten it.
    Nothing,
}

/// A command that a host sends to its own replica. Each can be repeated without harm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Prepare(Prepare),
    /// Tells a participant the decision.
    Finish {
        block: BlockId,
        floor: Floor,
        commits: bool,
    },
    /// Certifies the home's own part after all participants have voted yes, and decides.
    Decide {
        number: u64,
        /// The reply to a participant's [`Expected::Returned`] call.
        returned: Option<Vec<u8>>,
        needs_refresh: bool,
    },
    /// Decides against a block, unless it is decided.
    Abort {
        number: u64,
        outcome: Vec<u8>,
    },
    /// Removes the records whose decisions all participants have acknowledged.
    Forget(Vec<u64>),
    /// Makes a home that is being deleted refuse further blocks.
    Close,
    /// An operator's question for the overdue locks of a home that is lost.
    ListOverdue(ServerId),
    /// An operator's question about these blocks. The server never prepares those that it does not know, so
    /// that the answer stays true.
    Inquire(Vec<BlockId>),
    /// Like `Inquire`. It also makes the locks of the blocks ignore their home, and wait for `Impose`.
    Reserve(Vec<BlockId>),
    /// An operator's `Finish`.
    Impose {
        block: BlockId,
        commits: bool,
    },
    /// Gives all reserved locks of these homes back to them.
    Release(Vec<ServerId>),
}

/// The result of a [`Step`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepResult {
    Done,
    /// The participant is prepared. It has the reply to a [`Expected::Returned`] call, if it had one.
    Yes(Option<Vec<u8>>),
    /// The block cannot commit, and is to get this outcome.
    No(Vec<u8>),
    /// The step must be repeated when this lock has been released.
    Wait(u64),
    /// The first overdue blocks, each with its number and its other participants.
    Overdue(Vec<(u64, Vec<ServerId>)>),
    Known(Vec<Knowledge>),
}

/// A message between the hosts of a home and a participant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A `Prepare` or a `Finish`, with the host that is waiting for the answer.
    Ask(Step, HostId),
    /// The committed result of a `Prepare`.
    Vote {
        participant: ServerId,
        number: u64,
        result: StepResult,
        reads_any: bool,
    },
    /// A `Finish` is committed.
    Finished { participant: ServerId, number: u64 },
}

wire_enum!(Expected, 1, "expected reply" {
    0 => Same(hash),
    1 => NoException,
    2 => Returned,
    3 => Anything,
});
wire_struct!(InnerCall, 18, { bytes, expected, seed });
wire_struct!(Part, 3, { server, time, calls },
    check "the calls of a block": |it| it.calls.len() <= CALLS_MAX);
wire_struct!(Begin, 8, { result_type, age, discards, outcome, home, participants },
    check "the participants of a block": Begin::has_distinct_parts);
wire_struct!(Prepare, 8, { block, others, age, discards, part });
wire_struct!(Floor, 2, { number, committed });
wire_enum!(Knowledge, 1, "knowledge of a block" {
    0 => Recorded,
    1 => Prepared,
    2 => Committed,
    3 => Nothing,
});
wire_enum!(Step, 1, "step of a block" {
    0 => Prepare(prepare),
    1 => Finish { block, floor, commits },
    2 => Decide { number, returned, needs_refresh },
    3 => Abort { number, outcome },
    4 => Forget(numbers),
    5 => Close,
    6 => ListOverdue(home),
    7 => Inquire(blocks),
    8 => Reserve(blocks),
    9 => Impose { block, commits },
    10 => Release(homes),
});
wire_enum!(StepResult, 1, "result of a step" {
    0 => Done,
    1 => Yes(returned),
    2 => No(outcome),
    3 => Wait(lock),
    4 => Overdue(blocks),
    5 => Known(knowledge),
});
wire_enum!(Message, 1, "message about a block" {
    0 => Ask(step, asker),
    1 => Vote { participant, number, result, reads_any },
    2 => Finished { participant, number },
});

impl Begin {
    fn has_distinct_parts(&self) -> bool {
        let all = self.participants.iter().chain([&self.home]);
        let mut servers = Vec::from_iter(all.map(|it| it.server.0));
        servers.sort_unstable();
        servers.len() <= PARTS_MAX + 1 && servers.windows(2).all(|it| it[0] != it[1])
    }
}
