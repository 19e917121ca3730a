//! Whether a replica has nothing to do but send heartbeats, so that its driver may stop its clock.

use super::election::Eligibility;
use super::{Executive, RoleState};
use crate::{MayServe, ReplicaId};

impl Executive {
    /// Returns the round of the leader's ballot, or 0 without a leader, if the replica is settled apart
    /// from its lazy records.
    pub(super) fn round_if_settled(&self) -> Option<u64> {
        let reachable = self.election.reachable();
        let members = self.configuration().replica_ids().len();
        // A replica that has lost its vote needs an answer from all others to regain it.
        let is_recovering = !self.votes() && (0..members).all(|it| reachable.contains(it));
        let is_writing = self.stable.is_writing() || self.stable.held() > 0;
        if !self.is_member() || is_recovering || is_writing {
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

    /// Whether this is a leader whose last proposal and last `Confirm` every reachable member has
    /// answered. A later response would restart a stopped clock.
    pub(super) fn has_all_responses(&self) -> bool {
        let RoleState::Leading(leader) = &self.role else {
            return false;
        };
        let (last, reachable) = (self.log.last(), self.election.reachable());
        let has_responded = |(position, member): (usize, &ReplicaId)| {
            let has_voted = last.ballot != leader.ballot()
                || self.election.answered_by(*member).log_index >= last.log_index;
            *member == self.config.replica_id
                || !reachable.contains(position)
                || (has_voted && leader.reads.is_confirmed_by(position))
        };
        let members = self.configuration().replica_ids();
        self.has_finished_work() && members.iter().enumerate().all(has_responded)
    }
}
