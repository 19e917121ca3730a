//! Whether a replica has nothing to do but send heartbeats, so that its driver may stop its clock.

use super::election::Eligibility;
use super::{Executive, RoleState};
use crate::MayServe;

impl Executive {
    /// Returns the round of the leader's ballot, or 0 without a leader, if the replica is settled.
    pub(super) fn round_if_settled(&self) -> Option<u64> {
        let reachable = self.election.reachable();
        let members = self.configuration().replica_ids().len();
        // A replica that has lost its vote needs an answer from all others to regain it.
        let is_recovering = !self.votes() && (0..members).all(|it| reachable.contains(it));
        if !self.is_member() || is_recovering || !self.stable.is_idle() {
            return None;
        }
        match &self.role {
            RoleState::Leading(leader) => {
                let stays = self.eligibility() == Eligibility::Can
                    && self.may_lead == MayServe::Yes
                    && !self.election.handover.is_considered()
                    && !self.election.handover.is_transferring()
                    && !self.wants_other_members();
                // A stopped clock would make a late heartbeat look like lost tolerance until the next call.
                let is_complete = !self.election.misses_voter(&self.config, self.now);
                (stays && is_complete && self.has_finished_work()).then_some(leader.ballot().round)
            }
            RoleState::Following if self.election.pre_vote.is_asking() => None,
            RoleState::Following => {
                let leader = self.election.recent_leader(&self.config, self.now);
                let can_elect = self.is_quorum(reachable);
                leader.map(|it| it.round).or((!can_elect).then_some(0))
            }
            RoleState::Trying(_) => None,
        }
    }
}
