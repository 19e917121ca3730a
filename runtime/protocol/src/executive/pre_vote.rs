//! Pre-vote: a replica starts a ballot only after checking that a quorum would promise to follow
//! it.
//!
//! A replica does not grant a pre-vote if it knows of an active leader or candidate, or if it has
//! just granted one to another replica. A follower that is slow, or that returns after a pause or a
//! partition, therefore deposes no leader. A pre-vote writes nothing and raises no ballot.
//!
//! Requests and grants travel in heartbeats. The request is repeated in every heartbeat, and no
//! response means refusal. If two replicas request pre-votes at the same time, the one with the
//! lower id proceeds.

#[cfg(test)]
mod tests;

use super::heartbeat::{Advice, Candidacy, Heartbeat};
use super::{Eligibility, Executive, RoleState};
use crate::{Output, Reason, ReplicaId};
use cmsl_base::clock::Time;

/// A replica's own pre-vote request, and the last request that it granted.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PreVote {
    /// The start time of the request in progress, if any.
    asks: Option<Time>,
    /// The replica that was last granted a pre-vote, and the time of the grant.
    given: Option<(ReplicaId, Time)>,
}

impl PreVote {
    /// Whether a pre-vote request is in progress.
    pub(super) fn is_asking(&self) -> bool {
        self.asks.is_some()
    }

    pub(super) fn begin(&mut self, now: Time) {
        self.asks = Some(now);
    }

    pub(super) fn stop(&mut self) {
        self.asks = None;
    }
}

impl Executive {
    /// Requests pre-votes from the peers. A replica that is a quorum on its own campaigns
    /// immediately.
    pub(super) fn request_pre_votes(&mut self, out: &mut Vec<Output>) {
        if self.is_quorum(self.self_set()) {
            self.campaign(Reason::Silence, out);
            return;
        }
        let (least, most) = self.election_range();
        let until = self.now + self.random.between(least, most);
        self.election.ask(self.now, until);
        self.broadcast_heartbeat(out);
    }

    /// Handles a peer's pre-vote request.
    pub(super) fn handle_pre_vote_request(&mut self, from: ReplicaId, out: &mut Vec<Output>) {
        if !self.pre_votes(from) {
            return;
        }
        self.election.pre_vote = PreVote {
            asks: None,
            given: Some((from, self.now)),
        };
        // Give the peer time to win the election, plus a round trip for its messages to arrive.
        self.start_election_timer();
        let round_trip = self.quorum_round_trip().unwrap_or_default();
        self.election.postpone(round_trip);
        self.tell(from, Advice::MayStand, out);
    }

    /// Whether this replica would promise a ballot of replica `to`.
    fn pre_votes(&self, to: ReplicaId) -> bool {
        let (patience, _) = self.election_range();
        let leads_or_tries =
            !matches!(self.role, RoleState::Following) && self.eligibility() == Eligibility::Can;
        let PreVote { asks, given } = self.election.pre_vote;
        let prefers_another = asks.is_some() && self.config.replica_id < to
            || given
                .is_some_and(|(replica_id, at)| replica_id != to && self.now.since(at) < patience);
        self.votes()
            && !leads_or_tries
            && !prefers_another
            && !self.election.knows_a_leader(patience, self.now)
    }

    /// Handles a granted pre-vote, and campaigns once a quorum has granted one.
    pub(super) fn handle_pre_vote(
        &mut self,
        from: ReplicaId,
        heartbeat: &Heartbeat,
        out: &mut Vec<Output>,
    ) {
        let answers = heartbeat.timing.answers.map(|(sent, _)| sent);
        let asks = self.election.pre_vote.asks;
        let is_late = asks.is_none_or(|since| answers.is_none_or(|sent| sent < since));
        if is_late || !matches!(self.role, RoleState::Following) {
            return;
        }
        let granting = self.election.granted(from);
        if self.is_quorum(granting) {
            let reason = self.election.reason();
            self.campaign(reason, out);
        }
    }

    /// Handles the pre-vote request, pre-vote grant or handover request in a heartbeat.
    pub(super) fn handle_advice(
        &mut self,
        from: ReplicaId,
        heartbeat: &Heartbeat,
        out: &mut Vec<Output>,
    ) {
        if heartbeat.stands == Candidacy::Asks && heartbeat.connected {
            self.handle_pre_vote_request(from, out);
        }
        match heartbeat.advice {
            Advice::None => {}
            Advice::MayStand => self.handle_pre_vote(from, heartbeat, out),
            Advice::Lead => self.take_over(from, out),
        }
    }
}
