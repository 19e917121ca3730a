//! Before step 1: a device asks whether a quorum would promise, and begins a ballot only then.
//!
//! Whoever knows of a leader, or of somebody who tries, does not consent, and neither does one that
//! has just consented to another. So a slow follower, or one that comes back after a pause or a
//! cut, deposes nobody. Nothing is written for this, and no ballot rises. Questions and answers are
//! part of heartbeats; the question is repeated with each, and silence is a no. Of two that ask at
//! the same time, the first in their order goes on.

#[cfg(test)]
mod tests;

use super::heartbeat::{Advice, Heartbeat, Stands};
use super::{Eligibility, Executive, RoleState};
use crate::clock::Time;
use crate::protocol::{Output, Reason, ReplicaId};

/// Whom a device asks and whom it has answered.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PreVote {
    /// Since when it asks, if it does.
    asks: Option<Time>,
    /// To whom it last consented, and when.
    given: Option<(ReplicaId, Time)>,
}

impl PreVote {
    /// Whether the device asks.
    pub(super) fn is_asking(&self) -> bool {
        self.asks.is_some()
    }

    /// It asks from now on.
    pub(super) fn begin(&mut self, now: Time) {
        self.asks = Some(now);
    }

    /// It does not ask any more.
    pub(super) fn stop(&mut self) {
        self.asks = None;
    }
}

impl Executive {
    /// Asks the others whether this device may stand; one that is a quorum alone asks nobody.
    pub(super) fn ask_to_stand(&mut self, out: &mut Vec<Output>) {
        if self.is_quorum(self.only_me()) {
            self.stand(Reason::Silence, out);
            return;
        }
        let (least, most) = self.election_range();
        let until = self.now + self.random.between(least, most);
        self.election.ask(self.now, until);
        self.tell_all(out);
    }

    /// Another device asks.
    pub(super) fn handle_question(&mut self, from: ReplicaId, out: &mut Vec<Output>) {
        if !self.pre_votes(from) {
            return;
        }
        self.election.pre_vote = PreVote {
            asks: None,
            given: Some((from, self.now)),
        };
        // It gets the time to succeed, and to be heard from where it is.
        self.start_election_timer();
        let round_trip = self.quorum_round_trip().unwrap_or_default();
        self.election.put_off(round_trip);
        self.tell(from, Advice::MayStand, out);
    }

    /// Whether this device would promise a ballot of that one.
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

    /// Another device consents; a quorum of them lets this one stand.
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
            self.stand(reason, out);
        }
    }

    /// What a heartbeat says of who should lead.
    pub(super) fn handle_advice(
        &mut self,
        from: ReplicaId,
        heartbeat: &Heartbeat,
        out: &mut Vec<Output>,
    ) {
        if heartbeat.stands == Stands::Asks && heartbeat.connected {
            self.handle_question(from, out);
        }
        match heartbeat.advice {
            Advice::None => {}
            Advice::MayStand => self.handle_pre_vote(from, heartbeat, out),
            Advice::Lead => self.take_over(from, out),
        }
    }
}
