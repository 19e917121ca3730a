//! The membership of a group (the replicas of one server), and its quorums.
//!
//! A quorum is a majority, so any two quorums have a replica in common. A group starts with the
//! configuration with which it was created, and commands [change it](super::members).

use crate::encoding::Compact;
use crate::{MoveProgress, MoveStage, REPLICAS_MAX, ReplicaId};
use cmsl_base::sorted::Sort;
use cmsl_base::wire::forms::Form as _;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::wire_enum;

/// The members of a group, in an order on which all replicas agree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Configuration {
    replica_ids: Vec<ReplicaId>,
    last_move: MoveProgress,
}

/// A set of replicas, as a bitmap of their positions in one configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ReplicaSet(pub u64);

impl Configuration {
    /// Creates a configuration, ignoring duplicates. Returns `None` if there are no replicas or
    /// more than [`REPLICAS_MAX`].
    #[must_use]
    pub fn new(mut replica_ids: Vec<ReplicaId>) -> Option<Configuration> {
        replica_ids.order();
        replica_ids.dedup();
        (!replica_ids.is_empty() && replica_ids.len() <= REPLICAS_MAX).then_some(Configuration {
            replica_ids,
            last_move: MoveProgress::default(),
        })
    }

    /// Returns the move that has led to this configuration.
    #[must_use]
    pub fn last_move(&self) -> MoveProgress {
        self.last_move
    }

    /// Returns the same members at a stage of a move.
    #[must_use]
    pub fn at(&self, number: u64, stage: MoveStage) -> Configuration {
        assert!(number > 0, "moves are numbered from 1");
        Configuration {
            replica_ids: self.replica_ids.clone(),
            last_move: MoveProgress { number, stage },
        }
    }

    /// Returns the members in ascending order.
    #[must_use]
    pub fn replica_ids(&self) -> &[ReplicaId] {
        &self.replica_ids
    }

    /// Returns the size of a quorum.
    #[must_use]
    pub fn quorum(&self) -> usize {
        self.replica_ids.len() / 2 + 1
    }

    /// Returns the position of a replica, or `None` if it is not a member.
    #[must_use]
    pub fn position(&self, replica_id: ReplicaId) -> Option<usize> {
        self.replica_ids.binary_search(&replica_id).ok()
    }

    /// Returns the ids of the replicas in the set.
    pub fn among(&self, replica_ids: ReplicaSet) -> impl Iterator<Item = ReplicaId> + '_ {
        let all = self.replica_ids.iter().enumerate();
        all.filter(move |(position, _)| replica_ids.contains(*position))
            .map(|(_, replica_id)| *replica_id)
    }

    #[must_use]
    pub fn is_quorum(&self, replica_ids: ReplicaSet) -> bool {
        replica_ids.len() >= self.quorum()
    }
}

wire_enum!(MoveStage, 1, "stage of a move" {
    0 => Joint,
    1 => Switched,
    2 => Ended,
});

impl Wire for Configuration {
    const BYTES_MIN: usize = 2;

    fn write(&self, to: &mut Writer) {
        // From cluster version 4, an empty list announces a move, after which the members follow.
        if self.last_move.number > 0 {
            to.length(0);
            to.varint(self.last_move.number);
            self.last_move.stage.write(to);
        }
        <Vec<Compact>>::write(&self.replica_ids, to);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let invalid = || WireError::BadValue("configuration");
        let replica_ids = <Vec<Compact>>::read(from)?;
        if !replica_ids.is_empty() {
            return Configuration::new(replica_ids).ok_or_else(invalid);
        }
        let number = from.varint()?;
        let stage = from.value()?;
        let members = Configuration::new(<Vec<Compact>>::read(from)?).filter(|_| number > 0);
        Ok(members.ok_or_else(invalid)?.at(number, stage))
    }
}

impl ReplicaSet {
    /// Adds the replica at this position in the configuration.
    pub fn insert(&mut self, position: usize) {
        assert!(position < REPLICAS_MAX, "replica position is out of range");
        self.0 |= 1 << position;
    }

    #[must_use]
    pub fn contains(self, position: usize) -> bool {
        position < REPLICAS_MAX && self.0 & (1 << position) != 0
    }

    #[must_use]
    pub fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    #[must_use]
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_two_quorums_intersect() {
        for size in 1..=REPLICAS_MAX {
            let replica_ids = (0..size).map(|n| ReplicaId(n as u16)).collect();
            let configuration = Configuration::new(replica_ids).unwrap();
            assert!(2 * configuration.quorum() > size);
            assert!(configuration.quorum() <= size);
        }
        assert_eq!(Configuration::new(Vec::new()), None);
    }

    #[test]
    fn replica_set_contains_inserted_positions() {
        let mut replica_ids = ReplicaSet::default();
        assert!(replica_ids.is_empty());
        for position in [0, 5, REPLICAS_MAX - 1] {
            assert!(!replica_ids.contains(position));
            replica_ids.insert(position);
            assert!(replica_ids.contains(position));
        }
        assert!(!replica_ids.is_empty());
        assert_eq!(replica_ids.len(), 3);
        // A set received from a peer may have more bits than there are replicas.
        assert!(!ReplicaSet(u64::MAX).contains(REPLICAS_MAX));
    }
}
