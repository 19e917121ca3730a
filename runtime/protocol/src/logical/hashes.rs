//! Detects replicas whose results diverge.
//!
//! Each replica keeps a running checksum of the replies and deltas of all commands, and sends the
//! latest one to the others. A divergence carries over into all later checksums, so comparing any
//! of them detects it.

use cmsl_base::sorted::SortedMap;
use cmsl_base::wire_struct;
use std::collections::VecDeque;

use crate::{LogIndex, ReplicaId};

/// Number of recent checksums (one per command) kept for comparison with lagging replicas.
const KEPT_MAX: usize = 1 << 14;

/// A replica's execution progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Mark {
    /// The last executed command.
    pub number: LogIndex,
    /// The running checksum after that command.
    pub hash: u32,
}

wire_struct!(Mark, 5, { number, hash });

/// The result of comparing checksums with another replica.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Comparison {
    /// The last command that the replica has reported as executed.
    pub executed: LogIndex,
    /// The last command at which the checksums matched.
    pub agreed: LogIndex,
    /// The first command since `agreed` at which a mismatch was observed.
    pub differs: Option<LogIndex>,
    /// A reported checksum for a command that has not been executed here yet.
    ahead: Option<Mark>,
}

/// This replica's recent checksums, and their comparison with those of other replicas.
#[derive(Debug, Clone)]
pub(super) struct Hashes {
    latest: LogIndex,
    /// Newest first.
    own: VecDeque<u32>,
    others: SortedMap<ReplicaId, Comparison>,
}

impl Comparison {
    fn compare(&mut self, mark: Mark, own: u32) {
        if mark.hash == own {
            self.agreed = self.agreed.max(mark.number);
            self.differs.take_if(|since| *since <= mark.number);
        } else if mark.number >= self.agreed {
            self.differs.get_or_insert(mark.number);
        }
    }
}

impl Hashes {
    pub(super) fn new(first: Mark) -> Self {
        Self {
            latest: first.number,
            own: [first.hash].into(),
            others: SortedMap::new(),
        }
    }

    /// Adds the checksum of the command that was just executed here.
    pub(super) fn push(&mut self, own: Mark) {
        assert_eq!(
            own.number,
            self.latest.next(),
            "commands must be executed in order"
        );
        self.latest = own.number;
        self.own.truncate(KEPT_MAX - 1);
        self.own.push_front(own.hash);
        for other in self.others.values_mut() {
            if let Some(mark) = other.ahead.take_if(|mark| mark.number == own.number) {
                other.compare(mark, own.hash);
            }
        }
    }

    /// Handles a checksum reported by another replica, which must run the same version of the
    /// server's methods.
    pub(super) fn heard(&mut self, from: ReplicaId, mark: Mark) {
        let other = self.others.entry(from).or_default();
        other.executed = other.executed.max(mark.number);
        let Some(age) = self.latest.0.checked_sub(mark.number.0) else {
            other.ahead.get_or_insert(mark);
            return;
        };
        if let Some(own) = usize::try_from(age).ok().and_then(|age| self.own.get(age)) {
            other.compare(mark, *own);
        }
    }

    pub(super) fn of(&self, replica_id: ReplicaId) -> Comparison {
        self.others.get(&replica_id).copied().unwrap_or_default()
    }

    /// Whether some of `members` have diverged from `me`, and no majority is known to agree with
    /// `me`.
    pub(super) fn is_in_doubt(
        &self,
        me: ReplicaId,
        members: impl Iterator<Item = ReplicaId> + Clone,
    ) -> bool {
        let Some(since) = members
            .clone()
            .filter_map(|replica_id| self.of(replica_id).differs)
            .min()
        else {
            return false;
        };
        let agrees = |replica_id: &ReplicaId| {
            let other = self.of(*replica_id);
            *replica_id == me || (other.differs.is_none() && other.agreed >= since)
        };
        2 * members.clone().filter(agrees).count() <= members.count()
    }
}
