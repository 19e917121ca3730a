//! Replication protocols, as sans-io state machines behind one trait.
//!
//! A protocol consumes [`Input`]s and produces [`Output`]s. A *driver* (the kernel or the
//! simulator) owns the sockets, the disk, the clock and the replicated *service*, which is the
//! object whose methods clients call. The protocols use no clock, system randomness, thread, socket
//! or file, and depend only on `std` and the crate's own wire encoding. The same seed and the same
//! inputs therefore always produce the same outputs.
//!
//! A *group* is the set of replicas of one server. Under `executive` only the leader executes a
//! method, and under `multicast` all replicas do. A *command* is a log entry, and a *delta* is the
//! state change that one execution of a method produced. The *journal* replicates the progress of a
//! method that calls other servers, so that another replica can repeat those calls exactly.
//!
//! # Obligations of a driver
//! 1. Call [`Protocol::step`] for every event, with a `now` that never decreases, and perform the
//!    outputs **in the order given**.
//! 2. Perform [`Output::Install`], [`Output::Apply`], [`Output::Execute`], [`Output::Undo`],
//!    [`Output::DiscardUndo`] and [`Output::TakeSnapshot`] on the service *strictly in order*. The
//!    service may lag, because a method can run for a long time. In that case, queue these outputs
//!    and keep delivering events.
//! 3. Push exactly one undo record on the service for every `Execute` and every `Apply`. `Undo`
//!    rolls back the newest record, and `DiscardUndo` drops the oldest.
//! 4. Answer every `Execute` with an [`Input::Executed`] that carries its ticket, even if an `Undo`
//!    for that execution is already queued.
//! 5. Answer every [`Output::Persist`] and [`Output::SaveSnapshot`] with [`Input::Durable`] once
//!    that write *and all earlier writes* are on stable storage. Write sequence numbers increase,
//!    and `Durable` for one number covers all lower numbers. A volatile store answers immediately.
//!    The protocol itself holds back everything that must wait for stable storage, so the driver
//!    may transmit every `Send` immediately.
//! 6. Before a method makes calls that may change state elsewhere, deliver [`Input::Journal`] with
//!    the ticket of its execution, and send the calls only after [`Output::Journaled`]. At most one
//!    such input may be outstanding. After [`Output::Cancel`] the method must finish soon and make
//!    no further calls; its result is discarded. A method that all replicas execute instead submits
//!    each nondeterministic value as a `Journal` input, and continues with the value from
//!    [`Output::ValueRecorded`].
//! 7. Deliver [`Input::Tick`] once at start-up, and then at the time of the latest
//!    [`Output::Wake`]. Each `Wake` replaces the previous one.
//! 8. Treat messages and records as opaque bytes. Messages may be lost, duplicated or reordered,
//!    but must not be altered.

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

/// Immutable, reference-counted bytes.
pub type Bytes = Arc<[u8]>;

/// The identity of a replica within its group. A replica that has lost its disk must not vote under
/// its old identity.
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
    /// A retry carries the same id.
    pub id: RequestId,
    /// The client has finished with (received a reply to, or given up on) every request of the
    /// session up to this sequence number, so their replies may be dropped.
    pub acknowledged: u64,
    /// The method and its arguments, encoded for the service.
    pub call: Bytes,
}

/// The outcome of executing a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Completed,
    /// The method raised an exception. The state is unchanged, and the reply describes the
    /// exception.
    Raised,
    /// The method's precondition did not hold. The leader may retry the call after running other
    /// waiting requests.
    PreconditionFailed,
}

/// The result of executing one call on the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Execution {
    /// The state change for the other replicas to apply. Empty unless the method completed.
    pub delta: Bytes,
    pub reply: Bytes,
    pub verdict: Verdict,
}

/// Identifies one [`Output::Execute`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// One entry of the journal of nested calls: the calls that a method is about to make, and the
/// nondeterministic values that it has observed so far.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Step {
    /// The session under which this server calls other servers.
    pub session: u128,
    /// For each call, the target server and the call's sequence number among the session's requests
    /// to that server. An element flagged with [`Step::RENEWAL`] is not a call.
    pub calls: Vec<(u64, u64)>,
    /// The values that the execution has recorded since its previous step, for replay if the method
    /// is executed again. When all replicas execute, this is a single value, preceded by a varint
    /// that counts the earlier values.
    pub recorded_values: Bytes,
}

impl Step {
    /// Flag in the server number of an element of [`Step::calls`]. A flagged element is not a call:
    /// it records that the server has evicted the session, and holds the generation to use for
    /// later calls to that server.
    pub const RENEWAL: u64 = 1 << 63;
    /// Sentinel key in [`Journaled::last`]. If it is present, the next method must start a new
    /// session.
    pub const ENDED: u64 = u64::MAX;
}

/// The journal state that is passed to an execution which may call other servers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Journaled {
    /// The session under which this server calls other servers, or 0 if it has never called one.
    pub session: u128,
    /// The last sequence number used in that session, for each server called.
    pub last: Arc<BTreeMap<u64, u64>>,
    /// The values recorded by an earlier execution of the same request, which this execution
    /// replays. Empty for the first execution.
    pub recorded_values: Vec<Bytes>,
}

/// Inputs for a request that all replicas execute. The replica that stamped the request (gave it
/// its place in the multicast order) fixes them, so that they are the same everywhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamped {
    /// The seed for `random()`.
    pub seed: u64,
    /// The stamping replica, for `my_host()`.
    pub replica_id: ReplicaId,
    /// The system time of the stamping replica, for `now()`.
    pub now: Time,
    pub mode: Mode,
}

/// How the local replica executes a stamped request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// This replica stamped the request, and has not restarted since.
    Own,
    /// Another replica stamped the request, or this replica did before a restart.
    Foreign,
    /// Release 0.2.0 stamped the request, so the request must be executed as that release would
    /// have executed it.
    Legacy,
    /// An operator abandoned the method. It raises an exception immediately and changes nothing.
    Abandoned,
}

/// Identifies a write to stable storage. Later writes have higher numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct WriteSequence(pub u64);

/// The position of a command in the log. Index 0 is the null command, which precedes all others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct LogIndex(pub u64);

impl LogIndex {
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

/// An event that the driver delivers to the protocol.
#[derive(Debug)]
pub enum Input<'a> {
    /// A message arrived. Bytes that do not decode as a message of this protocol are counted and
    /// ignored.
    Message {
        /// The sender, as authenticated by the transport.
        from: ReplicaId,
        message: &'a [u8],
    },
    /// A client's request arrived at this host.
    Request(Request),
    /// An [`Output::Execute`] has finished.
    Executed {
        ticket: Ticket,
        execution: Execution,
    },
    /// The method of an [`Output::Execute`] is about to call other servers. It must wait for
    /// [`Output::Journaled`] first.
    Journal {
        ticket: Ticket,
        /// The step that must be in the journal before the calls are sent.
        step: Step,
    },
    /// All writes up to and including `write_sequence` are on stable storage.
    Durable { write_sequence: WriteSequence },
    /// An [`Output::TakeSnapshot`] has finished.
    SnapshotTaken {
        /// The last command in the snapshot.
        log_index: LogIndex,
        /// The service's state after that command.
        state: Part,
    },
    /// The driver cannot take the snapshot that [`Output::TakeSnapshot`] requested.
    SnapshotSkipped,
    /// Requests a snapshot of everything committed so far. [`Protocol::snapshot`] returns it once
    /// it has been taken.
    WantSnapshot,
    /// The host is low on memory: drop the commands that the latest snapshot covers. A lagging
    /// replica then receives the snapshot instead.
    TrimHistory,
    /// The time of the latest [`Output::Wake`] has been reached. Early and additional ticks are
    /// harmless.
    Tick,
    /// A hint from the host's failure detector: the replicas whose hosts it is connected to. A
    /// replica that drops out of the set is suspected immediately instead of after a timeout. The
    /// hint may be wrong, and the protocol works without it.
    Reachable {
        /// May or may not include this replica.
        replica_ids: BTreeSet<ReplicaId>,
    },
    /// The number of nanoseconds by which the system clock is ahead of the `now` of events.
    /// Initially 0.
    Clock(i64),
    /// An operator abandons the method that is running for this request. Applies only when all
    /// replicas execute.
    Abandon(RequestId),
    /// Replaces [`Input::Executed`] when the execution did not reproduce what release 0.2.0 stored
    /// for it, which means that the program's source code has changed. Nothing further is executed.
    Contradicted(Ticket),
    /// Sets whether this replica may lead. Initially it may.
    MayLead(MayLead),
    /// Sets the target membership of the group. The leader makes the change once every new replica
    /// has caught up to the commands that were committed when it first contacted the leader.
    Members { replica_ids: BTreeSet<ReplicaId> },
    /// The directory's decision on the membership, for a protocol that consults the directory.
    Group(&'a multicast::Group),
}

/// Whether a replica may lead. This affects only the choice of leader, never what is committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MayLead {
    #[default]
    Yes,
    /// The replica steps down once its work in progress is committed, and campaigns only if there
    /// has been no leader for a long time.
    NotAgain,
    /// Like `NotAgain`, but even without a leader the replica campaigns only to finish a request
    /// that is open in the journal.
    NotYet,
    /// The host is about to stop. The replica stops campaigning, and asks another replica to take
    /// over once its work in progress is committed.
    HandOver,
    /// The replica cannot execute anything, and steps down immediately.
    No,
}

/// The reason why a request was not run. A refusal applies only to this attempt: an *earlier*
/// attempt of the same request may have run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// This replica is not the leader. Try the hinted replica, or any other.
    NotLeader {
        /// The last known leader.
        hint: Option<ReplicaId>,
    },
    /// The client has already acknowledged this sequence number, or the stored reply has been
    /// dropped. The request was not run again.
    Trimmed,
    /// The session has been evicted, or cannot be opened with this id. Whether earlier requests ran
    /// is unknown.
    UnknownSession,
    /// The request queue is full. Try again later.
    Busy,
    /// The call or its result exceeds the size limit.
    TooLarge,
    /// The request cannot be served as a read: it would change something, or its precondition
    /// failed and other requests may yet satisfy it. It can be served as an ordinary, sequenced
    /// request.
    NeedsCommand,
    /// Every replica that held the state has lost it.
    StateLost,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::NotLeader {
                hint: Some(replica_id),
            } => write!(f, "replica {replica_id} leads the group"),
            Refusal::NotLeader { hint: None } => write!(f, "no leader is known"),
            Refusal::Trimmed => write!(f, "the request has already been acknowledged"),
            Refusal::UnknownSession => write!(f, "the session is unknown or has expired"),
            Refusal::Busy => write!(f, "the request queue is full"),
            Refusal::TooLarge => write!(f, "the call is too large"),
            Refusal::NeedsCommand => write!(f, "the call cannot be served as a read"),
            Refusal::StateLost => write!(f, "all replicas have lost the state"),
        }
    }
}

/// An action that the driver must perform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send a message to another replica.
    Send {
        /// Never the sender itself.
        to: ReplicaId,
        /// Shared between the copies of a broadcast.
        message: Bytes,
    },
    /// Send packets to several replicas, over any carrier (IP multicast, UDP or TCP). Each packet
    /// is a valid message, and so is a concatenation of packets.
    Multicast {
        /// Never includes the sender itself.
        to: Vec<ReplicaId>,
        /// Each is at most [`multicast::PACKET_BYTES_MAX`] bytes long.
        packets: Vec<Vec<u8>>,
    },
    /// Submit a proposal to the directory. The proposal may be lost. The outcome arrives as an
    /// [`Input::Group`].
    Directory(multicast::Proposal),
    /// The results of another replica have diverged from those of this replica. The driver should
    /// report it.
    Differs {
        replica_id: ReplicaId,
        /// A command after which the two replicas differ.
        log_index: LogIndex,
        /// The calls executed since the two replicas were last seen to agree.
        calls: Vec<Bytes>,
    },
    /// Append the records to stable storage, in order and as one write, then deliver
    /// [`Input::Durable`].
    Persist {
        write_sequence: WriteSequence,
        records: Vec<Bytes>,
    },
    /// Replace the contents of stable storage with this snapshot. Every record persisted **before**
    /// the snapshot may be dropped once the snapshot is durable, and must not be dropped earlier.
    /// Records that should have been dropped are harmless during recovery.
    SaveSnapshot {
        /// The number to report in [`Input::Durable`]. Later writes must not become durable before
        /// the snapshot. `None` if nothing depends on the snapshot, in which case it may be written
        /// concurrently with later records, or not at all.
        write_sequence: Option<WriteSequence>,
        /// The last command in the snapshot, for use in a file name or a listing.
        log_index: LogIndex,
        /// The complete durable state: the service's state, the session table, ballots, votes and
        /// the commands committed after `log_index`. The parts are to be concatenated.
        snapshot: Vec<Part>,
    },
    /// Run a call on the service's live state, then deliver [`Input::Executed`]. At most one
    /// execution is outstanding.
    Execute {
        ticket: Ticket,
        id: RequestId,
        call: Bytes,
        /// The time of the last command that release 0.1.0 or 0.2.0 stored, or zero if there is
        /// none. It is a lower bound for `now()`. Later releases keep that bound in the service's
        /// state instead.
        time: Time,
        /// `None` if this server has never called another server.
        journaled: Option<Box<Journaled>>,
        /// `None` unless all replicas execute the call.
        stamped: Option<Stamped>,
    },
    /// The next recorded value that all replicas must use. It may arrive before the method needs
    /// it, or even before the method has started.
    ValueRecorded {
        ticket: Ticket,
        /// The step that one of the replicas submitted.
        step: Step,
    },
    /// The step that the execution submitted is committed, so its calls may be sent.
    Journaled { ticket: Ticket },
    /// The result of the execution is no longer needed. Its method should finish and make no
    /// further calls.
    Cancel { ticket: Ticket },
    /// Apply a delta that an execution on the current or an earlier leader produced.
    Apply {
        /// The command that contains the delta.
        log_index: LogIndex,
        /// May be empty, in which case an empty undo record is still pushed.
        delta: Bytes,
    },
    /// Roll back the newest `Execute` or `Apply`.
    Undo,
    /// The oldest `Execute` or `Apply` is committed, so its undo record is no longer needed.
    DiscardUndo,
    /// All commands up to `log_index` are committed, and their undo records have been discarded.
    /// Every index is reported, in order, except those that an `Install` skips.
    Committed { log_index: LogIndex },
    /// Replace the service's state. The service has no undo records at this point.
    Install {
        /// The last command included in the state.
        log_index: LogIndex,
        /// The state, as an [`Input::SnapshotTaken`] delivered it on some replica.
        state: Part,
    },
    /// Take a snapshot of the service's *committed* state at this point in the sequence of outputs,
    /// then deliver [`Input::SnapshotTaken`].
    TakeSnapshot {
        /// The last command in the snapshot.
        log_index: LogIndex,
    },
    /// Reply to a client whose request is committed. Drop the reply if no client on this host is
    /// waiting for it.
    Reply { id: RequestId, reply: Bytes },
    /// Notify a client that this replica will not answer its request.
    Refused { id: RequestId, why: Refusal },
    /// This replica has regained its vote after recovering from stale storage, or has lost its vote
    /// because its storage turned out to be stale. The driver should remember this across a
    /// restart.
    Votes {
        /// Whether the replica now votes.
        again: bool,
    },
    /// Deliver [`Input::Tick`] at this time. Replaces the previous `Wake`.
    Wake { at: Time },
}

/// The role of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Follower: votes on and applies the proposals of the leader.
    Following,
    /// Candidate: has started a ballot and does not have a quorum yet.
    Trying,
    /// Leader: executes calls and proposes commands.
    Leading,
}

/// The reason why a replica started a ballot of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The election timeout expired without any sign of a leader.
    Silence,
    /// The failure detector reported the leader's host as unreachable.
    LeaderGone,
    /// The replica was leader or candidate, and a peer had promised a higher ballot whose owner is
    /// no longer active.
    HigherBallot,
    /// The leader asked the replica to take over, because the leader's links are slow or its host
    /// is stopping.
    Handover,
    /// The replica was leader, and the membership changed.
    NewGroup,
}

/// A summary of a replica's state, for `status` and for tests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub replica_id: ReplicaId,
    pub role: Role,
    /// The leader, if this replica knows of one.
    pub leader: Option<ReplicaId>,
    /// The numeric part of the highest ballot promised, or the number of the active epoch.
    pub round: u64,
    /// The last command known to be committed.
    pub committed: LogIndex,
    /// The last command voted for, or `committed` if that is higher.
    pub voted: LogIndex,
    /// Number of commands that peers have reported as committed and that this replica lacks.
    pub behind: u64,
    /// Number of leader changes that this replica has observed.
    pub leader_changes: u64,
    /// The reason why this replica started its ballot, if it is the leader.
    pub stood_for: Option<Reason>,
    /// The membership according to the committed commands.
    pub replica_ids: Vec<ReplicaId>,
    /// The replicas with which this replica has two-way contact, including itself.
    pub connected: Vec<ReplicaId>,
    /// Whether `connected` is a quorum.
    pub quorum_connected: bool,
    /// Whether this replica is allowed to vote.
    pub votes: bool,
    /// Whether the replica is blocked because the next request must be executed by a different
    /// build (version) of the program.
    pub needs_other_build: bool,
    /// Number of requests waiting for execution.
    pub waiting: usize,
    /// Number of messages that could not be decoded.
    pub garbage: u64,
}

/// The memory and disk space that a replica uses in addition to its live state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Footprint {
    /// Size of the service's state in the latest snapshot.
    pub state_bytes: usize,
    /// Size of the commands since that snapshot.
    pub log_bytes: usize,
    /// Size of the commands in memory, including those that the snapshot covers.
    pub history_bytes: usize,
    /// Size of the requests waiting for execution.
    pub waiting_bytes: usize,
}

/// One replica's side of a replication protocol.
pub trait Protocol: Send {
    /// Handles one event and appends the resulting actions to `out`.
    fn step(&mut self, input: Input<'_>, now: Time, out: &mut Vec<Output>);

    fn status(&self) -> Status;

    /// Returns the memory and disk usage, in constant time.
    fn footprint(&self) -> Footprint;

    /// Returns a generation with which this kind of caller can open a new session.
    fn next_generation(&self, caller: Caller) -> u64;

    /// Returns the latest snapshot, if any: its last log index, and the portion that is common to
    /// all replicas, as parts to be concatenated.
    fn snapshot(&self) -> Option<(LogIndex, Vec<Part>)>;
}
