//! Membership changes during a run, concurrent with requests and faults.

use std::collections::BTreeSet;

use super::{Plan, World};
use cmsl_runtime::protocol::{Input, ReplicaId};
use cmsl_runtime::random::Random;

/// The target membership changes at one in this many faults.
const CHANGED_ONE_IN: u64 = 3;

/// The target membership.
#[derive(Debug)]
pub(super) struct Members {
    /// A separate random generator, so that runs without membership changes are unaffected.
    chance: Random,
    wanted: BTreeSet<ReplicaId>,
    /// Whether the group may also shrink to replicas 0 and 1, or to replica 0 alone.
    pub shrinks: bool,
}

/// Returns the initial members of a plan's group.
pub(super) fn first(plan: &Plan) -> Vec<ReplicaId> {
    let replica_count = plan.changing.unwrap_or(plan.replica_count);
    (0..replica_count)
        .map(|replica_id| ReplicaId(replica_id as u16))
        .collect()
}

impl Members {
    pub(super) fn new(seed: u64, plan: &Plan) -> Members {
        Members {
            chance: Random::new(seed.rotate_left(32)),
            wanted: first(plan).into_iter().collect(),
            shrinks: plan.changing.is_some() && seed % 4 == 3,
        }
    }

    /// Picks a random target membership: usually three replicas, sometimes all of them. Any number
    /// of members may change at once.
    fn generate(&mut self, replica_count: usize) {
        let size = if self.chance.one_in(4) {
            replica_count
        } else if self.shrinks {
            1 + self.chance.below(3) as usize
        } else {
            3
        };
        let fixed = if size < 3 { size as u16 } else { 0 };
        let mut wanted: BTreeSet<ReplicaId> = (0..fixed).map(ReplicaId).collect();
        while wanted.len() < size.min(replica_count) {
            let replica_id = ReplicaId(self.chance.below(replica_count as u64) as u16);
            wanted.insert(replica_id);
        }
        self.wanted = wanted;
    }
}

impl World {
    /// Occasionally sets a new target membership.
    pub(super) fn change_members(&mut self) {
        if self.plan.changing.is_none() || !self.members.chance.one_in(CHANGED_ONE_IN) {
            return;
        }
        self.members.generate(self.plan.replica_count);
        for host in 0..self.hosts.len() {
            self.tell_members(host);
        }
    }

    /// Passes the target membership to a replica.
    pub(super) fn tell_members(&mut self, index: usize) {
        if self.plan.changing.is_some() {
            let wanted = self.members.wanted.clone();
            self.drive(
                index,
                Input::Members {
                    replica_ids: wanted,
                },
            );
        }
    }
}
