//! The actions that a protocol asks its driver to perform.

use std::fmt;

use super::{Bytes, Execute, LogIndex, ReplicaId, RequestId, Step, Ticket, WriteSequence};
#[cfg(doc)]
use super::{Input, PACKET_BYTES_MAX};
use cmsl_base::clock::Time;
use cmsl_base::wire::Part;

/// The reason why a request was not run. A refusal applies only to this attempt: an *earlier*
/// attempt of the same request may have run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// This replica does not serve requests. Try the hinted replica, or any other.
    Redirect {
        /// A replica that was last known to serve them.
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
            Refusal::Redirect {
                hint: Some(replica_id),
            } => write!(f, "replica {replica_id} serves the requests"),
            Refusal::Redirect { hint: None } => write!(f, "no replica is known to serve requests"),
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
        /// Each is at most [`PACKET_BYTES_MAX`] bytes long.
        packets: Vec<Vec<u8>>,
    },
    /// Submit a change of the group's record to the directory. The proposal may be lost. The
    /// outcome arrives as an [`Input::Directory`].
    Directory(Bytes),
    /// The results of another replica have diverged from those of this replica. The driver should
    /// report it.
    Differs {
        replica_id: ReplicaId,
        /// A command after which the two replicas differ.
        log_index: LogIndex,
        /// The calls executed since the two replicas were last seen to agree.
        calls: Vec<Bytes>,
    },
    /// The state of a replica, which may be this one, differs from a certified checkpoint. The
    /// driver should report it.
    Wrong {
        /// The replica whose state is wrong.
        replica_id: ReplicaId,
        /// The log index of the checkpoint.
        log_index: LogIndex,
    },
    /// This replica has replaced its wrong state with a certified checkpoint.
    Repaired {
        /// The log index of the checkpoint.
        log_index: LogIndex,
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
    Execute(Execute),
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
    /// Apply a delta that an execution on any replica produced.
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

impl Output {
    /// Sends one encoded message to several replicas.
    pub(crate) fn send_each(
        to: impl Iterator<Item = ReplicaId>,
        message: Vec<u8>,
        out: &mut Vec<Self>,
    ) {
        let copies = to.zip(std::iter::repeat(Bytes::from(message)));
        out.extend(copies.map(|(to, message)| Self::Send { to, message }));
    }

    /// Executes a read and rolls it back, so that it leaves no trace whatever its method does.
    pub(crate) fn read(ticket: Ticket, id: RequestId, call: Bytes, time: Time) -> [Self; 2] {
        let execute = Execute {
            ticket,
            id,
            call,
            time,
            journaled: None,
            stamped: None,
        };
        [Self::Execute(execute), Self::Undo]
    }
}
