//! Replication protocols: sans-io state machines behind one trait.
//!
//! A protocol sees the world as [`Input`]s and answers with [`Output`]s; a *driver* (the kernel, or
//! the simulator) owns the sockets, the disk, the clock and the replicated service. No clock,
//! randomness, thread, socket or file in here, and no dependency but `std` and the crate's own wire
//! encoding: one seed and one sequence of inputs give one sequence of outputs.
//!
//! # What a driver must do
//! 1. Call [`Protocol::step`] for every event, with a `now` that never runs backwards, and perform
//!    the outputs **in the order given**.
//! 2. Perform [`Output::Install`], [`Output::Apply`], [`Output::Execute`], [`Output::Undo`],
//!    [`Output::DiscardUndo`] and [`Output::TakeSnapshot`] on the service *strictly in order*. They may
//!    lag behind (a method may run long): queue them, and go on handing in events meanwhile.
//! 3. Every `Execute` and every `Apply` pushes exactly one undo record on the service. `Undo` takes
//!    the newest back; `DiscardUndo` drops the oldest.
//! 4. Answer every `Execute` with [`Input::Executed`] with its ticket, also when an `Undo` for it
//!    is already queued.
//! 5. Answer every [`Output::Persist`] and [`Output::SaveSnapshot`] with [`Input::Durable`] when it
//!    *and all earlier ones* are on stable storage. Tokens grow; `Durable` for a token covers the
//!    lower ones. A volatile store answers at once. Whatever must wait for stable storage is held
//!    back inside the protocol: every `Send` that comes out may leave immediately.
//! 6. A method that is about to make calls which may change something elsewhere first hands in
//!    [`Input::Journal`], with the ticket of its execution, and waits for [`Output::Journaled`];
//!    the calls leave after that. One such input is outstanding at most. After [`Output::Cancel`]
//!    the method must end soon and call nothing more; what it gives is not used. A method that all
//!    replicas execute hands in each draw instead, and goes on with that of [`Output::ValueRecorded`].
//! 7. Call `step` with [`Input::Tick`] once at the start, and then at the time of the latest
//!    [`Output::Wake`] (each replaces the one before).
//! 8. Messages and records are opaque bytes. Messages may be lost, doubled, reordered; not altered.

pub mod executive;
mod journal;
pub mod multicast;
mod offered;
mod recovered;
mod sessions;
mod stable;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use crate::clock::Time;
use crate::wire::Part;

use crate::identity::Caller;
pub use crate::identity::RequestId;

/// Immutable bytes that are shared instead of copied.
pub type Bytes = Arc<[u8]>;

/// The identity of a replica within its group. A replica that lost its disk must not reuse its
/// identity as a voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaId(pub u16);

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// A client's request to run one call on the replicated service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// Its identity; a retry carries the same one.
    pub id: RequestId,
    /// Every request of the session up to this number is done with at the client (answered or given
    /// up), so that its reply may be forgotten.
    pub acknowledged: u64,
    /// What to run, as the service understands it.
    pub call: Bytes,
}

/// How the execution of a call ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The method completed.
    Completed,
    /// The method raised; the state is as before and the reply says what was raised.
    Raised,
    /// The method's precondition did not hold; it may be tried again within its intake group.
    PreconditionFailed,
}

/// What one execution of a call at the leader yielded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Execution {
    /// What it changed, for the other replicas to apply; empty if it did not complete.
    pub delta: Bytes,
    /// What the client gets.
    pub reply: Bytes,
    /// How it ended.
    pub verdict: Verdict,
}

/// Identifies one [`Output::Execute`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// What a method is about to do elsewhere, and what it has seen so far: one entry of the journal of
/// nested calls.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Step {
    /// The session in which this server calls others.
    pub session: u128,
    /// The calls: which server, and which number the call has in the session's requests to it. See
    /// also [`Step::RENEWAL`].
    pub calls: Vec<(u64, u64)>,
    /// What the execution has drawn since its last step, for the method that is executed again.
    /// Where all replicas execute it is one draw, behind a varint that counts those before it.
    pub recorded_values: Bytes,
}

impl Step {
    /// With this bit in its server's number, an element of [`Step::calls`] is no call. It says that
    /// the server has forgotten the session, and gives the generation for later calls to it.
    pub const RENEWAL: u64 = 1 << 63;
    /// A key of [`Journaled::last`] which says that the next method must begin a new session.
    pub const ENDED: u64 = u64::MAX;
}

/// What the journal says to an execution that may call other servers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Journaled {
    /// The session in which this server calls others; 0 if it has not done so.
    pub session: u128,
    /// The last number in that session for each server that was called.
    pub last: Arc<BTreeMap<u64, u64>>,
    /// The draws of an earlier execution of the same request, which this one repeats; empty for the
    /// first.
    pub recorded_values: Vec<Bytes>,
}

/// What the replica that stamped a request has fixed for all that execute it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamped {
    /// For `random()`.
    pub seed: u64,
    /// For `my_host()`.
    pub replica_id: ReplicaId,
    /// The system clock of that device, for `now()`.
    pub now: Time,
    /// The way in which this replica executes it.
    pub mode: Mode,
}

/// The way in which a replica executes a stamped request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// It has stamped the request itself, since it was started.
    Own,
    /// Another replica has stamped it, or this one before a restart.
    Foreign,
    /// Release 0.2.0 has stamped it, so the rules of that release apply.
    Legacy,
    /// An operator has abandoned the method: it raises at once, and changes nothing.
    Abandoned,
}

/// Identifies one write; they grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct WriteSequence(pub u64);

/// The number of a command in the issued sequence; 0 is the null command, before everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct LogIndex(pub u64);

impl LogIndex {
    /// The number after this one.
    #[must_use]
    pub const fn next(self) -> LogIndex {
        LogIndex(self.0 + 1)
    }
}

impl fmt::Display for LogIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// An event that the driver hands to the protocol.
#[derive(Debug)]
pub enum Input<'a> {
    /// A message arrived. Bytes that are not a message of this protocol are ignored and counted.
    Message {
        /// Who sent it (as authenticated by the transport).
        from: ReplicaId,
        /// The message.
        message: &'a [u8],
    },
    /// A client's request arrived at this host.
    Request(Request),
    /// An [`Output::Execute`] was performed.
    Executed {
        /// Which one.
        ticket: Ticket,
        /// What it yielded.
        execution: Execution,
    },
    /// The method of an [`Output::Execute`] is about to call other servers; [`Output::Journaled`]
    /// says when it may.
    Journal {
        /// Which execution.
        ticket: Ticket,
        /// What is to be in the journal first.
        step: Step,
    },
    /// Everything that was to be persisted up to this token is on stable storage.
    Durable {
        /// The highest such token.
        write_sequence: WriteSequence,
    },
    /// An [`Output::TakeSnapshot`] was performed.
    SnapshotTaken {
        /// Its number.
        log_index: LogIndex,
        /// The service's state after that command.
        state: Part,
    },
    /// The driver cannot take the snapshot that [`Output::TakeSnapshot`] asked for.
    SnapshotSkipped,
    /// Somebody wants a snapshot of all that is issued by now: [`Protocol::snapshot`] gives it when
    /// it is taken.
    WantSnapshot,
    /// The host is short of memory: drop the commands that the latest snapshot covers. A replica
    /// that lags behind then gets the snapshot instead.
    TrimHistory,
    /// The time of the latest [`Output::Wake`] has come (earlier and additional ticks are
    /// harmless).
    Tick,
    /// A hint from the host's failure detector: the devices whose hosts it is connected to. One
    /// that drops out is suspected at once instead of after its silence. The hint may be wrong; the
    /// protocol works without it.
    Reachable {
        /// The devices, this one included or not.
        replica_ids: BTreeSet<ReplicaId>,
    },
    /// The system clock is this many nanoseconds ahead of the `now` of events; at first 0.
    Clock(i64),
    /// An operator abandons the method that runs for this request, where all replicas execute.
    Abandon(RequestId),
    /// In place of [`Input::Executed`]: the execution did not repeat what release 0.2.0 has stored
    /// of it, so the program text must be another. Nothing more is executed.
    Contradicted(Ticket),
    /// Whether this device may lead from now on; at first it may.
    MayLead(MayLead),
    /// Which devices the group is to have. Its leader sees to it once those that are new hold what
    /// was issued when it first heard them.
    Members {
        /// They.
        replica_ids: BTreeSet<ReplicaId>,
    },
    /// What the directory has decided about the members, for a protocol that asks it.
    Group(&'a multicast::Group),
}

/// Whether a device may lead. Only who leads depends on it, never what is issued.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MayLead {
    /// It may.
    #[default]
    Yes,
    /// It stops leading when what it has begun is issued, and stands only if for long nobody leads.
    NotAgain,
    /// Like `NotAgain`, but it does not stand in when nobody leads, except to end an open request.
    NotYet,
    /// Its host is about to stop. It stands no more, and when what it has begun is issued it asks
    /// another device to lead.
    HandOver,
    /// It stops at once: it cannot execute anything.
    No,
}

/// Why a request was not run. None of these says that an *earlier* attempt of the same request did
/// not run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// This device does not lead; try the one named, or any other.
    NotLeader {
        /// Who leads, as far as this device knows.
        hint: Option<ReplicaId>,
    },
    /// The request's number lies at or below what its session has acknowledged: it is done with and
    /// was not run again.
    Trimmed,
    /// The session has been forgotten (or cannot be opened with this identifier): whether earlier
    /// requests ran is unknown.
    UnknownSession,
    /// More requests wait than this device takes; try again later.
    Busy,
    /// The call is larger than a command may be.
    TooLarge,
    /// A read that cannot be answered as one: it would change something, or its precondition failed
    /// and others may make it hold. As a request in sequence it can be.
    NeedsCommand,
    /// Every replica that held the state has lost it.
    StateLost,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::NotLeader {
                hint: Some(replica_id),
            } => write!(f, "device {replica_id} leads"),
            Refusal::NotLeader { hint: None } => write!(f, "no leader is known"),
            Refusal::Trimmed => write!(f, "the request was acknowledged before"),
            Refusal::UnknownSession => write!(f, "the session is not known any more"),
            Refusal::Busy => write!(f, "too many requests wait"),
            Refusal::TooLarge => write!(f, "the call is too large"),
            Refusal::NeedsCommand => write!(f, "this is no read"),
            Refusal::StateLost => write!(f, "the state is lost"),
        }
    }
}

/// What the protocol asks its driver to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send a message to another device.
    Send {
        /// To whom; never to itself.
        to: ReplicaId,
        /// The message; shared between the copies of a broadcast.
        message: Bytes,
    },
    /// Send packets to several devices, by any carrier. Each is a message, and so are several of
    /// them joined.
    Multicast {
        /// To whom; never to itself.
        to: Vec<ReplicaId>,
        /// None is larger than [`multicast::PACKET_BYTES_MAX`].
        packets: Vec<Vec<u8>>,
    },
    /// Ask this of the directory; it may be lost. What comes of it is an [`Input::Group`].
    Directory(multicast::Proposal),
    /// Another replica has come to other results than this one: somebody should be told.
    Differs {
        /// That replica.
        replica_id: ReplicaId,
        /// A command after which they differ.
        log_index: LogIndex,
        /// The calls since they were last seen to agree.
        calls: Vec<Bytes>,
    },
    /// Append records to stable storage, in order, as one write; then [`Input::Durable`].
    Persist {
        /// What `Durable` will name.
        write_sequence: WriteSequence,
        /// The records.
        records: Vec<Bytes>,
    },
    /// Replace what is on stable storage by this snapshot: once it is durable, every record
    /// persisted **before** it may be dropped (and must not be dropped earlier). At recovery,
    /// records that should have been dropped do no harm.
    SaveSnapshot {
        /// What [`Input::Durable`] will name: what follows may not be durable before the snapshot.
        /// None if nothing depends on the snapshot: it may be written while records follow, or not
        /// at all.
        write_sequence: Option<WriteSequence>,
        /// Number of the last command in it, for a file name or a listing.
        log_index: LogIndex,
        /// Everything: service state, request table, ballots, votes and what was issued since. In
        /// parts that follow one another.
        snapshot: Vec<Part>,
    },
    /// Run a call on the service's live state; then [`Input::Executed`]. At most one is
    /// outstanding.
    Execute {
        /// What `Executed` will name.
        ticket: Ticket,
        /// Whose call it is.
        id: RequestId,
        /// The call.
        call: Bytes,
        /// The time of the last command that release 0.1.0 or 0.2.0 stored; zero if there is none.
        /// Since then the service keeps its own bound for `now()`.
        time: Time,
        /// What the journal says; none if this server never called another.
        journaled: Option<Box<Journaled>>,
        /// None unless all replicas execute it.
        stamped: Option<Stamped>,
    },
    /// The next draw that counts, whether or not the method has come to it or has begun.
    ValueRecorded {
        /// Which execution.
        ticket: Ticket,
        /// The step that some replica has handed in.
        step: Step,
    },
    /// The step that the execution handed in is issued: the calls in it may leave.
    Journaled {
        /// Which execution.
        ticket: Ticket,
    },
    /// The execution is of no use any more: its method should end, and call nothing.
    Cancel {
        /// Which execution.
        ticket: Ticket,
    },
    /// Apply a delta that some leader's execution yielded.
    Apply {
        /// Number of the command it belongs to.
        log_index: LogIndex,
        /// The delta; may be empty, and then still pushes an (empty) undo record.
        delta: Bytes,
    },
    /// Take the newest execution or application back.
    Undo,
    /// The oldest execution or application is issued: its undo record is not needed any more.
    DiscardUndo,
    /// All executions and applications of the commands up to this one are settled: the sequence of
    /// these outputs counts 1, 2, 3, … at every replica.
    Committed {
        /// Its number.
        log_index: LogIndex,
    },
    /// Replace the service's state. No undo record is on it at this moment.
    Install {
        /// Number of the last command in it.
        log_index: LogIndex,
        /// The state, as a [`Input::SnapshotTaken`] gave it somewhere.
        state: Part,
    },
    /// Take a snapshot of the service's *settled* state at this point of the sequence of outputs;
    /// then [`Input::SnapshotTaken`].
    TakeSnapshot {
        /// Number of the last command in it.
        log_index: LogIndex,
    },
    /// Answer a client: the request is issued. Drop it if nobody at this host waits for it.
    Reply {
        /// Which request.
        id: RequestId,
        /// The answer.
        reply: Bytes,
    },
    /// Tell a client that its request is not answered here.
    Refused {
        /// Which request.
        id: RequestId,
        /// Why.
        why: Refusal,
    },
    /// This device votes again although its stable storage was old, or has no vote any more because
    /// it turned out to be; a restart should know it.
    Votes {
        /// Whether it does.
        again: bool,
    },
    /// Call `step` with [`Input::Tick`] at this time; replaces the previous one.
    Wake {
        /// When.
        at: Time,
    },
}

/// What a device is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It votes and applies what others propose.
    Following,
    /// It has begun a ballot and does not have its quorum yet.
    Trying,
    /// It executes and proposes.
    Leading,
}

/// Why a device began a ballot of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// For some time there was no word of a leader.
    Silence,
    /// The leader's host was reported gone.
    LeaderGone,
    /// It led or tried to, and somebody had promised a higher ballot of a device that is gone.
    HigherBallot,
    /// The leader asked it to: its links are slow, or its host stops.
    Handover,
    /// It led, and the devices of the group changed.
    NewGroup,
}

/// A look at a device from outside, for `status` and tests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// This device.
    pub replica_id: ReplicaId,
    /// What it does.
    pub role: Role,
    /// Who leads, as far as it knows.
    pub leader: Option<ReplicaId>,
    /// The highest ballot that it promised: its round.
    pub round: u64,
    /// Number of the last command that it knows issued.
    pub committed: LogIndex,
    /// Number of the last command that it has voted for, or `committed` if that is higher.
    pub voted: LogIndex,
    /// How many commands others have said to be issued that it does not have.
    pub behind: u64,
    /// How often the leader changed, as far as it saw.
    pub leader_changes: u64,
    /// Why it began the ballot in which it leads, if it does.
    pub stood_for: Option<Reason>,
    /// The devices of the group, as the issued commands say.
    pub replica_ids: Vec<ReplicaId>,
    /// The devices (itself included) that it hears and that hear it.
    pub connected: Vec<ReplicaId>,
    /// Whether those are a quorum.
    pub quorum_connected: bool,
    /// Whether it has a vote.
    pub votes: bool,
    /// Whether it waits because what is to be executed is of another build.
    pub needs_other_build: bool,
    /// Requests that wait for execution.
    pub waiting: usize,
    /// Messages that could not be decoded.
    pub garbage: u64,
}

/// The memory and disk space that a replica takes beside its live state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Footprint {
    /// Size of the service's state in the latest snapshot.
    pub state_bytes: usize,
    /// Size of the commands since that snapshot.
    pub log_bytes: usize,
    /// Size of the commands in memory, including those that the snapshot covers.
    pub history_bytes: usize,
    /// Size of the requests that wait for their execution.
    pub waiting_bytes: usize,
}

/// A replication protocol: one device's part of it.
pub trait Protocol: Send {
    /// Handles one event and appends what is to be done to `out`.
    fn step(&mut self, input: Input<'_>, now: Time, out: &mut Vec<Output>);

    /// A look from outside.
    fn status(&self) -> Status;

    /// Its use of memory and disk space, in constant time.
    fn footprint(&self) -> Footprint;

    /// The generation from which new sessions of this kind are admitted.
    fn next_generation(&self, caller: Caller) -> u64;

    /// The latest snapshot, if there is one: its number, and what all devices share of it, in parts
    /// that follow one another.
    fn snapshot(&self) -> Option<(LogIndex, Vec<Part>)>;
}
