//! A replica's position and committed state, for a backup of one instant.

use super::{Bytes, LogIndex, ReplicaId};
use cmsl_base::wire::Part;
use cmsl_base::wire_struct;

/// The progress of a voting replica. The positions of a quorum show which replica is current, without
/// any message between them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Position {
    pub replica_id: ReplicaId,
    /// Numbers the memberships of the group.
    pub epoch: u64,
    pub members: Vec<ReplicaId>,
    /// The number of members that a commit needs.
    pub quorum: usize,
    pub committed: LogIndex,
    /// No replica knows of a commit beyond the highest such index in any quorum.
    pub bound: LogIndex,
    /// The highest ballot promised, as its round and its owner.
    pub promise: (u64, ReplicaId),
    /// Whether the replica leads that ballot, and has committed the commands of earlier leaders.
    pub leads: bool,
}

impl Position {
    /// Whether this replica has every command that any replica knew to be committed before the first of
    /// these positions was taken. `all` includes this position.
    pub fn is_current(&self, all: &[&Position]) -> bool {
        let confirms = |other: &Position| {
            let follows = self.leads && other.promise <= self.promise;
            other.epoch == self.epoch && (follows || other.bound <= self.committed)
        };
        let members = self.members.iter();
        let confirming =
            members.filter(|id| all.iter().any(|it| it.replica_id == **id && confirms(it)));
        confirming.count() >= self.quorum
    }
}

wire_struct!(Position, 25, { replica_id, epoch, members, quorum, committed, bound, promise, leads });

/// The protocol's state at the commit index. It is encoded later, on any thread.
#[derive(Default)]
pub struct Capture {
    /// Takes the service's committed state after all outputs so far, and returns the server's part of the
    /// backup. `None` if committed calls have yet to be executed.
    pub encode: Option<Box<dyn FnOnce(Part) -> Vec<Part> + Send>>,
    /// The call whose method a restored server resumes.
    pub open_call: Option<Bytes>,
}

/// Encodes a server's part of a backup as its latest snapshot and the commands after it. Without a
/// snapshot, the service's state is empty.
pub type LogCapture = Box<dyn FnOnce() -> Vec<Part> + Send>;

/// The sessions that a restore ends. The number is the next session generation in the directory's backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndedSessions {
    All(u64),
    /// Calling servers are restored to the same instant, so their open methods can repeat their calls.
    OfPrograms(u64),
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A follower of replica 0 in a group of three, which has committed command 5.
    fn follower(id: u16, bound: u64, round: u64) -> Position {
        Position {
            replica_id: ReplicaId(id),
            epoch: 0,
            members: (0..3).map(ReplicaId).collect(),
            quorum: 2,
            committed: LogIndex(5),
            bound: LogIndex(bound),
            promise: (round, ReplicaId(0)),
            leads: false,
        }
    }

    #[test]
    fn leader_is_current_unless_it_may_have_a_successor() {
        let leader = Position {
            leads: true,
            ..follower(0, 7, 1)
        };
        let is_current = |other| leader.is_current(&[&leader, &other]);
        assert!(is_current(follower(1, 7, 1)));
        assert!(is_current(follower(1, 5, 2)));
        assert!(!is_current(follower(1, 6, 2)));
        assert!(!is_current(follower(3, 5, 1)));
        assert!(!is_current(Position {
            epoch: 1,
            ..follower(1, 5, 1)
        }));
        assert!(!is_current(leader.clone()));
    }

    #[test]
    fn follower_is_current_if_a_quorum_has_nothing_newer() {
        let own = follower(1, 5, 1);
        assert!(own.is_current(&[&own, &follower(2, 5, 1)]));
        assert!(!own.is_current(&[&own, &follower(2, 6, 1)]));
    }
}
