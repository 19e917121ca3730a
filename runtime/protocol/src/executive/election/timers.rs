//! The heartbeats that a replica receives, and the timers that make it campaign or step down.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Eligibility;
use crate::executive::{
    Advice, Answered, Ballot, Candidacy, Executive, Heartbeat, ReplicaSet, RoleState,
};
use crate::{MayServe, Output, ReplicaId};
use cmsl_base::clock::Time;

impl Executive {
    /// Starts the randomised timeout after which this replica campaigns unless it detects a leader.
    pub(in crate::executive) fn start_election_timer(&mut self) {
        let (least, most) = self.election_range();
        let alone = self.configuration().replica_ids() == [self.config.replica_id];
        let beat = self.config.settings.heartbeat;
        let delay = match (alone, self.is_new_group() && self.should_lead_first()) {
            (true, _) => Duration::ZERO,
            // One member gets a shorter timeout than the others, so that a new group does not start
            // with competing candidates.
            (false, true) => self.random.between(beat, beat * 2),
            (false, false) => self.random.between(least, most),
        };
        self.election.election_at = self.now + delay;
    }

    /// Whether there has never been a ballot, as far as this replica can tell.
    fn is_new_group(&self) -> bool {
        self.next_ballot.max(self.election.highest_seen) == Ballot::ZERO
    }

    fn should_lead_first(&self) -> bool {
        self.configuration().position(self.config.replica_id) == Some(self.config.first_leader)
    }

    /// Elects the first leader of a new group without waiting for timers. `is_news` is whether the
    /// heartbeat of `from` has shown that one of the two replicas had not heard of the other yet.
    fn hasten_first_election(&mut self, from: ReplicaId, is_news: bool, out: &mut Vec<Output>) {
        if !is_news || !self.is_new_group() || self.election.pre_vote.is_asking() {
            return;
        }
        let is_ready = self.eligibility() == Eligibility::Can && self.may_lead() == MayServe::Yes;
        if is_ready && self.should_lead_first() {
            self.request_pre_votes(out);
        } else {
            self.tell(from, Advice::None, out);
        }
    }

    /// Restarts the election timeout after new evidence of a leader.
    pub(in crate::executive) fn restart_election_timer(&mut self) {
        if matches!(self.role, RoleState::Following) {
            let (least, most) = self.election_range();
            let is_news = self.election.knows_a_leader(least, self.now);
            if self.election.pre_vote.is_asking() && !is_news {
                // No leader has been active within the minimum election timeout. That is why the
                // pre-vote was started, so let it continue.
                return;
            }
            self.election.pre_vote.stop();
            self.election.election_at = self.election.evidence + self.random.between(least, most);
        }
    }

    /// Returns whether this replica is a voter that is currently connected to a quorum.
    pub(in crate::executive) fn eligibility(&self) -> Eligibility {
        let connected = self.election.connected(&self.config, self.now);
        if self.votes() && self.configuration().is_quorum(connected) {
            Eligibility::Can
        } else {
            Eligibility::Cannot
        }
    }

    /// Returns the current leader, if known.
    pub(in crate::executive) fn leader_hint(&self) -> Option<ReplicaId> {
        if matches!(self.role, RoleState::Leading(_)) {
            return Some(self.config.replica_id);
        }
        // Indirect evidence shows that there is a leader, but not which replica it is. Without
        // recent direct contact, the leader recorded here may be out of date.
        let direct = self.election.direct?;
        let fresh = self.now.since(direct) < self.election_range().1;
        let (leader, _) = self.election.leader.filter(|_| fresh)?;
        (leader != self.config.replica_id).then_some(leader)
    }

    /// Whether the owner of the promised ballot has recently been seen to act as leader or
    /// candidate.
    pub(in crate::executive) fn promised_ballot_is_active(&self) -> bool {
        let owner = self.next_ballot.replica_id;
        if owner == self.config.replica_id {
            return !matches!(self.role, RoleState::Following);
        }
        let silence = self.config.election_min;
        let position = self.configuration().position(owner);
        position
            .and_then(|position| self.election.peers.get(position))
            .is_some_and(|peer| {
                matches!(peer.stands, Candidacy::Tries | Candidacy::Leads)
                    && peer.is_reachable(silence, self.now)
            })
    }

    pub(in crate::executive) fn handle_heartbeat(
        &mut self,
        from: ReplicaId,
        heartbeat: &Heartbeat,
        out: &mut Vec<Output>,
    ) {
        let me = self.configuration().position(self.config.replica_id);
        let now = self.now;
        let began = self.election.began;
        let mut is_news = false;
        if let Some(peer) = self.election.peer(from) {
            let hears_me = me.is_some_and(|me| ReplicaSet(heartbeat.hears).contains(me));
            is_news = !peer.link.has_echo() || (hears_me && !peer.hears_me);
            peer.link.heard(&heartbeat.timing, began, now);
            peer.hears_me = hears_me;
            peer.stands = heartbeat.stands;
            peer.votes = heartbeat.votes;
            peer.promised = heartbeat.promised;
        }
        self.measure_round_trip();
        if heartbeat.connected && heartbeat.stands == Candidacy::Leads {
            self.election.leader_heard(heartbeat.promised, now);
        }
        let word = match (heartbeat.connected, heartbeat.stands, heartbeat.leader_age) {
            (true, Candidacy::Leads | Candidacy::Tries, _) => Some(now),
            (_, _, Some(age)) => Some(now - age),
            _ => None,
        };
        if let Some(at) =
            word.filter(|at| *at > self.election.suspected && *at >= self.election.evidence)
        {
            self.election.evidence = at;
            self.restart_election_timer();
        }
        let holds = Answered {
            ballot: heartbeat.promised,
            log_index: heartbeat.voted,
        };
        self.report_lost_votes(from, holds, out);
        self.handle_my_next_ballot(heartbeat.promised, heartbeat.alive, out);
        self.handle_success(from, heartbeat.frontier, out);
        self.handle_advice(from, heartbeat, out);
        self.hasten_first_election(from, is_news, out);
    }

    /// Handles a hint from the host's failure detector.
    pub(in crate::executive) fn handle_reachable(&mut self, replica_ids: &BTreeSet<ReplicaId>) {
        self.retain_learners(replica_ids);
        let leader = self.election.leader.map(|(leader, _)| leader);
        for replica_id in self.config.configuration.replica_ids() {
            let Some(peer) = self.election.peer(*replica_id) else {
                continue;
            };
            peer.is_down =
                *replica_id != self.config.replica_id && !replica_ids.contains(replica_id);
            if !peer.is_down || peer.heard.take().is_none() {
                continue;
            }
            peer.stands = Candidacy::No;
            if leader == Some(*replica_id) && matches!(self.role, RoleState::Following) {
                // Allow time for peers to report that they can still reach the leader.
                let beat = self.config.settings.heartbeat;
                let delay = self.random.between(beat, beat * 2);
                self.election.suspected = self.now;
                self.election.direct = None;
                self.election.election_at = self.election.election_at.min(self.now + delay);
            }
        }
    }

    /// Sends the heartbeats and retransmissions that are due, and handles an expired election
    /// timeout.
    pub(in crate::executive) fn tick_election(&mut self, out: &mut Vec<Output>) {
        if self.now >= self.election.heartbeat_at {
            self.election.heartbeat_at = self.now + self.config.settings.heartbeat;
            if self.election.began == Time::ZERO {
                self.election.began = self.now;
            }
            self.measure_round_trip();
            self.beat(out);
            self.stable.flush_lazy();
            self.resend_state_requests(out);
            self.request_reports(out);
            self.resend_next_ballot(out);
            self.resend_proposals(out);
            self.resend_confirm(out);
            self.retry_membership_change(out);
            self.check_quorum(out);
        }
        if self.now < self.election.election_at {
            return;
        }
        let stands = matches!(self.role, RoleState::Following)
            && self.eligibility() == Eligibility::Can
            && self.may_campaign();
        match &self.role {
            RoleState::Following if self.election.pre_vote.is_asking() => {
                self.election.pre_vote.stop();
                self.start_election_timer();
            }
            RoleState::Following if stands => self.request_pre_votes(out),
            RoleState::Following => {
                let beat = self.config.settings.heartbeat;
                self.election.election_at = self.now + self.random.between(beat / 2, beat * 3 / 2);
            }
            RoleState::Trying(candidate) if self.now >= candidate.deadline() => {
                self.election.failures += 1;
                self.abandon(out);
            }
            RoleState::Trying(candidate) => self.election.election_at = candidate.deadline(),
            RoleState::Leading(_) => self.election.election_at = Time::NEVER,
        }
    }

    /// Makes the leader step down once it has been without a quorum for the maximum election
    /// timeout.
    fn check_quorum(&mut self, out: &mut Vec<Output>) {
        let lonely = self.eligibility() == Eligibility::Cannot;
        let (now, patience) = (self.now, self.election_range().1);
        let RoleState::Leading(leader) = &mut self.role else {
            return;
        };
        if !lonely {
            leader.no_quorum_since = None;
        } else if now.since(*leader.no_quorum_since.get_or_insert(now)) >= patience {
            self.step_down(out);
        }
    }
}
