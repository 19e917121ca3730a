//! The trait that every protocol implements, and the types that cross it.

mod authority;
mod backup_point;
mod capture;
mod commit_point;
mod execution;
mod grant;
mod input;
mod output;
mod settings;
mod status;

use cmsl_base::sorted::SortedMap;
use std::any::Any;
use std::fmt;
use std::sync::Arc;

use cmsl_base::clock::Time;
use cmsl_base::identity::Caller;
use cmsl_base::wire::Part;

pub use super::recovered::{Damaged, Recovered};
pub use super::sessions::SessionLimits;
pub(crate) use authority::request_text;
pub use authority::{Authority, Endorsement, Privilege, SESSION_EXPIRY_DELAY};
pub use backup_point::BackupPoint;
pub use capture::{Capture, EndedSessions, LogCapture, Position};
pub use cmsl_base::identity::RequestId;
pub use commit_point::CommitPoint;
pub use execution::{Execute, Execution, Journaled, Mode, Request, Stamped, Step, Ticket, Verdict};
pub use grant::{GRANTED_SERVERS_MAX, Grant, HOLDER_LEAD_MAX, Holders, Terms};
pub use input::{Input, MayServe};
pub use output::{Output, Refusal};
pub use settings::{PACKET_BYTES_MAX, REPLICAS_MAX, Settings};
pub use status::{Audit, Footprint, Leadership, MoveProgress, MoveStage, Reason, Status};

/// One replica's side of a replication protocol.
pub trait Protocol: Any + Send {
    /// Handles one event and appends the resulting actions to `out`.
    fn step(&mut self, input: Input<'_>, now: Time, out: &mut Vec<Output>);

    fn status(&self) -> Status;

    /// Tells a Byzantine replica which plain servers exist. It is no [`Input`], because it must not wake an idle
    /// replica.
    fn set_holders(&mut self, _holders: &std::sync::Arc<Holders>) {}

    /// Returns the memory and disk usage, in constant time.
    fn footprint(&self) -> Footprint;

    /// Returns a generation with which this kind of caller can open a new session.
    fn next_generation(&self, caller: Caller) -> u64;

    /// Returns the latest snapshot, if any: its last log index, and the portion that is common to
    /// all replicas, as parts to be concatenated.
    fn snapshot(&self) -> Option<(LogIndex, Vec<Part>)>;

    /// Returns a number if the replica has no timer but that of its heartbeats, and nothing to tell or
    /// ask a reachable replica. The driver may then stop the clock of all replicas that have the same
    /// number, commit index, leader and members.
    fn settled_round(&self) -> Option<u64> {
        None
    }

    /// Like [`Protocol::settled_round`], but the replica may have records whose writing it has deferred.
    fn resting_round(&self) -> Option<u64> {
        None
    }

    /// Writes those records.
    fn write_deferred(&mut self, _out: &mut Vec<Output>) {}

    /// Whether more heartbeats would correct the latencies that the replicas have measured.
    fn needs_samples(&self) -> bool {
        false
    }

    /// If the replica is a leader that expects no response from any reachable replica, returns the
    /// message that tells them what is committed.
    fn closing_message(&self) -> Option<Vec<u8>> {
        None
    }

    /// Refuses a request as [busy](crate::Refusal::Busy) if it is still queued, and can be taken out.
    fn refuse_if_queued(&mut self, _id: RequestId, _out: &mut Vec<Output>) {}

    /// Announces that an execution has found a lock. Its result, which follows, is rolled back, and its
    /// request waits in the queue while other sessions proceed. Only `executive` servers have locks.
    fn park(&mut self, _ticket: crate::Ticket, _lock: u64) {}

    /// Announces that the execution whose result follows has released a lock.
    fn unpark(&mut self, _lock: u64) {}

    /// Returns the replicas that could lead as well as this one, if it is the leader. Only a protocol
    /// that handles [`Input::HandOverTo`] has any.
    fn successors(&self) -> Vec<ReplicaId> {
        Vec::new()
    }

    /// Announces that the clock, which the driver had stopped, runs again.
    fn resume(&mut self) {}

    /// Announces a backup, which must hold every change that has been answered so far. A protocol
    /// implements [`Protocol::backup_point`], or withholds its snapshot until it has these changes.
    fn begin_backup(&mut self) {}

    /// Returns the index that a snapshot for the latest backup must reach. `committed` is the commit
    /// index when that backup began. The next step sends any request for confirmation. Returns `None` if
    /// this replica cannot serve a backup.
    fn backup_point(&mut self, committed: LogIndex) -> Option<BackupPoint> {
        Some(BackupPoint {
            log_index: committed,
            is_confirmed: true,
        })
    }

    /// Returns `None` unless the replica votes, and the protocol supports backups of one instant. Such a
    /// protocol commits a command only after a quorum has received [`Input::Durable`] for it.
    fn position(&self) -> Option<Position> {
        None
    }

    /// Captures the state at the commit index of [`Protocol::position`].
    fn capture(&self) -> Capture {
        Capture::default()
    }

    /// Like [`Protocol::capture`], for a service that a method keeps busy.
    fn capture_log(&self) -> Option<LogCapture> {
        None
    }

    /// Returns a committed command that covers every reply so far. Only a protocol that answers
    /// [`Input::LocalRead`] locally must implement it.
    fn commit_point(&self) -> CommitPoint {
        CommitPoint::default()
    }

    /// Returns the requests that this replica has accepted, and neither finished nor declined. Only a protocol
    /// whose replicas all execute must implement it.
    fn queued_requests(&self) -> Vec<&Request> {
        Vec::new()
    }

    /// Returns the requests that this replica has accepted, and whose callers have not acknowledged a reply.
    /// It may also name acknowledged ones, and any of them several times.
    fn unacknowledged(&self) -> Vec<RequestId> {
        Vec::new()
    }

    /// Whether the running method may have finished before, here or on another replica, so that its caller may have
    /// a reply. Only a protocol whose replicas all execute must implement this and the next function.
    fn may_have_finished(&self) -> bool {
        false
    }

    /// Whether the answer of [`may_have_finished`](Self::may_have_finished) has to wait for other replicas.
    fn awaits_evidence(&self) -> bool {
        false
    }

    /// Returns, for each session, the highest sequence number that this replica has executed or
    /// voted for. Only a protocol whose replicas accept requests from each other must implement it.
    fn sessions_seen(&self) -> SortedMap<u128, u64> {
        SortedMap::new()
    }
}

/// Where all replicas execute: the log index of a command, and the position of a request within it.
pub type ExecutionId = (LogIndex, u64);

/// Immutable, reference-counted bytes.
pub type Bytes = Arc<[u8]>;

/// The identity of a replica within its group. A replica that has lost its disk must not vote under
/// its old identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ReplicaId(pub u16);

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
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
