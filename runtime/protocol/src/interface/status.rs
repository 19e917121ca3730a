//! The state of a replica, in terms that apply to every protocol.

use super::{LogIndex, ReplicaId};
use cmsl_base::finding::Finding;

/// A summary of a replica's state, for `status` and for tests.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Status {
    pub replica_id: ReplicaId,
    /// Whether the replica accepts requests.
    pub serves: bool,
    /// The replica to which clients should send their requests, which may be this one.
    pub serving_replica: Option<ReplicaId>,
    /// Whether stopping the host now would interrupt the server or leave work unsaved. After
    /// [`MayServe::HandOver`](super::MayServe::HandOver) the protocol works towards clearing this.
    pub is_needed: bool,
    /// `None` if the protocol has no leader.
    pub leadership: Option<Leadership>,
    /// The number of the replica's current ballot, epoch or view.
    pub round: u64,
    /// The last command known to be committed.
    pub committed: LogIndex,
    /// The last command voted for, or `committed` if that is higher.
    pub voted: LogIndex,
    /// Number of commands that peers have reported as committed and that this replica lacks.
    pub behind: u64,
    /// The membership according to the committed commands.
    pub replica_ids: Vec<ReplicaId>,
    /// Whether this replica is a leader that has proposed another membership. An earlier leader may
    /// have committed that already, so `replica_ids` can be out of date.
    pub changes_members: bool,
    /// The last [move](super::Input::Move) in the committed commands.
    pub last_move: MoveProgress,
    /// The replicas with which this replica has two-way contact, including itself.
    pub connected: Vec<ReplicaId>,
    /// Whether `connected` is a quorum.
    pub quorum_connected: bool,
    /// Whether this replica is allowed to vote.
    pub votes: bool,
    /// Whether the replica is blocked because the next request must be executed by a different
    /// build (version) of the program.
    pub needs_other_build: bool,
    /// Whether the replica knows that too few replicas still have the state.
    pub is_state_lost: bool,
    /// Number of requests waiting for execution.
    pub waiting: usize,
    /// Whether the replica is executing a request, or knows one that it may still execute with its
    /// build. A Byzantine upgrade waits until this is false. Other protocols always report false.
    pub has_work: bool,
    /// Number of messages that could not be decoded.
    pub garbage: u64,
    /// `None` unless the protocol tolerates replicas that lie.
    pub audit: Option<Audit>,
}

/// The state of a numbered change of the membership.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct MoveProgress {
    /// 0 before the first move.
    pub number: u64,
    pub stage: MoveStage,
}

/// The stages of a move, in order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum MoveStage {
    /// The only replica and its successor are both members.
    Joint,
    /// The new members have taken over, but may still need the log of the old ones.
    Switched,
    /// The move has finished or was cancelled, and a quorum of the members has stored the whole log.
    #[default]
    Ended,
}

/// The findings of a replica that checks the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Audit {
    /// The epoch of the configuration that the replica has stored, or 0 if it has no state yet.
    pub epoch: u64,
    /// The replicas that have had a wrong state since this replica started.
    pub findings: Vec<(ReplicaId, Finding)>,
    /// Number of signatures verified since the replica started.
    pub verifications: u64,
    /// Whether the replica knows a configuration that is to end its epoch.
    pub is_closing: bool,
    /// Under `protocol backoff`, the number of committed rounds. They are not in the log.
    pub rounds: Option<u64>,
}

/// The leader of a group, as one replica sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leadership {
    /// The leader, if this replica knows of one.
    pub leader: Option<ReplicaId>,
    /// Number of leader changes that this replica has observed.
    pub changes: u64,
    /// The reason for the election, if this replica is the leader.
    pub reason: Option<Reason>,
}

/// The reason why a replica started an election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The election timeout expired without any sign of a leader.
    Silence,
    /// The failure detector reported the leader's host as unreachable.
    LeaderGone,
    /// The replica was leader or candidate, and a peer had promised a higher ballot whose owner is
    /// no longer active.
    HigherBallot,
    /// The leader asked the replica to take over, because the leader's links are slow, or its host
    /// is stopping or leads too many servers.
    Handover,
    /// The replica was leader, and the membership changed.
    NewGroup,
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
