//! Who leads: heartbeats, connectivity, and when to stand.
//!
//! Every device tells the others what it promised, whom it hears, whether it leads or tries to, and
//! how long ago it had word of a leader. Two devices are connected if each hears the other. Only
//! one that is connected to a quorum stands, and only when for a random time nobody whom it hears
//! knew of a leader that is itself connected to one. So one live link to a quorum is enough,
//! whichever other links are cut, and a device that hears the leader only through others does not
//! disturb it. Safety depends on nothing in this file.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use super::command::Ballot;
use super::config::Config;
use super::configuration::{Configuration, ReplicaSet};
use super::handover::Handover;
use super::heartbeat::{Heartbeat, Stands};
use super::links::Link;
use super::pre_vote::PreVote;
use super::stale_recovery::Answered;
use super::{Executive, RoleState};
use crate::clock::Time;
use crate::protocol::{LogIndex, MayLead, Output, Reason, ReplicaId};

/// So many times the longest election without a leader are too long.
const PATIENCE: u32 = 10;

/// What a device knows of the others.
#[derive(Debug, Clone)]
pub(super) struct Election {
    configuration: Configuration,
    me: ReplicaId,
    /// In the order of the configuration.
    peers: Vec<Peer>,
    heartbeat_at: Time,
    /// When to stand, or to give up a ballot.
    election_at: Time,
    /// The last time at which somebody was known to lead or to try.
    evidence: Time,
    /// The last word of a leader from the leader itself.
    direct: Option<Time>,
    /// Evidence up to here is void: the leader was reported gone.
    suspected: Time,
    leader: Option<(ReplicaId, Ballot)>,
    last_leader: Option<ReplicaId>,
    leader_changes: u64,
    highest_seen: Ballot,
    /// When it sent its first heartbeat.
    began: Time,
    /// Ballots of its own that failed since there last was a leader.
    failures: u32,
    /// Why it last stood.
    pub(super) stood_for: Option<Reason>,
    /// The round trip to a quorum, as last measured.
    pub(super) round_trip: Option<Duration>,
    pub(super) pre_vote: PreVote,
    pub(super) handover: Handover,
}

/// What a device knows of one other.
#[derive(Debug, Clone)]
struct Peer {
    heard: Option<Time>,
    hears_me: bool,
    votes: bool,
    stands: Stands,
    promised: Ballot,
    answered: Answered,
    /// It consents to this device's standing.
    pre_votes: bool,
    link: Link,
}

impl Peer {
    /// Whether it was heard lately: within this time, or longer if the way to it is long.
    fn is_reachable(&self, least: Duration, now: Time) -> bool {
        let silence = self.link.silence(least);
        self.heard.is_some_and(|heard| now.since(heard) < silence)
    }

    /// One of whom nothing is known.
    const UNHEARD: Peer = Peer {
        heard: None,
        hears_me: false,
        votes: false,
        stands: Stands::No,
        promised: Ballot::ZERO,
        answered: Answered::NOTHING,
        pre_votes: false,
        link: Link::NEW,
    };
}

/// Whether a device may stand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Eligibility {
    /// It may.
    Can,
    /// It is not connected to a quorum, or no voter.
    Cannot,
}

impl Election {
    /// Before anything was heard.
    pub(super) fn new(config: &Config) -> Election {
        Election {
            configuration: config.configuration.clone(),
            me: config.replica_id,
            peers: vec![Peer::UNHEARD; config.configuration.replica_ids().len()],
            heartbeat_at: Time::ZERO,
            election_at: Time::ZERO,
            evidence: Time::ZERO,
            direct: None,
            suspected: Time::ZERO,
            leader: None,
            last_leader: None,
            leader_changes: 0,
            highest_seen: Ballot::ZERO,
            began: Time::ZERO,
            failures: 0,
            stood_for: None,
            round_trip: None,
            pre_vote: PreVote::default(),
            handover: Handover::default(),
        }
    }

    /// The group has these devices from now on.
    pub(super) fn follow(&mut self, configuration: &Configuration) {
        let known = |replica_id: &ReplicaId| {
            let position = self.configuration.position(*replica_id);
            let peer = position.and_then(|position| self.peers.get(position));
            peer.cloned().unwrap_or(Peer::UNHEARD)
        };
        self.peers = configuration.replica_ids().iter().map(known).collect();
        self.configuration = configuration.clone();
    }

    fn peer(&mut self, replica_id: ReplicaId) -> Option<&mut Peer> {
        let position = self.configuration.position(replica_id)?;
        self.peers.get_mut(position)
    }

    /// What is known of the way to a device.
    pub(super) fn link(&self, replica_id: ReplicaId) -> Option<&Link> {
        let position = self.configuration.position(replica_id)?;
        self.peers.get(position).map(|peer| &peer.link)
    }

    /// Whether a device of the group was silent for this time, or longer if the way to it is long.
    pub(super) fn is_gone(&self, replica_id: ReplicaId, least: Duration, now: Time) -> bool {
        let position = self.configuration.position(replica_id);
        let peer = position.and_then(|position| self.peers.get(position));
        peer.is_some_and(|peer| !peer.is_reachable(least, now))
    }

    /// Something is sent to a device again.
    pub(super) fn repeats(&mut self, replica_id: ReplicaId, now: Time) {
        if let Some(peer) = self.peer(replica_id) {
            peer.link.repeats(now);
        }
    }

    /// This device begins to ask whether it may stand.
    pub(super) fn ask(&mut self, now: Time, until: Time) {
        self.pre_vote.begin(now);
        self.election_at = until;
        for peer in &mut self.peers {
            peer.pre_votes = false;
        }
    }

    /// This device waits for so much longer before it asks.
    pub(super) fn put_off(&mut self, more: Duration) {
        self.election_at = self.election_at + more;
    }

    /// A device consents; gives all that do, this one included.
    pub(super) fn granted(&mut self, replica_id: ReplicaId) -> ReplicaSet {
        if let Some(peer) = self.peer(replica_id) {
            peer.pre_votes = true;
        }
        self.replica_ids(|peer| peer.pre_votes)
    }

    /// This device stands.
    pub(super) fn stands(&mut self, reason: Reason) {
        self.stood_for = Some(reason);
        self.pre_vote.stop();
    }

    /// Why this device stands, if it does so by itself.
    pub(super) fn reason(&self) -> Reason {
        if self.suspected > Time::ZERO && self.evidence <= self.suspected {
            Reason::LeaderGone
        } else {
            Reason::Silence
        }
    }

    /// Whether somebody was known to lead or to try within this time.
    pub(super) fn knows_a_leader(&self, patience: Duration, now: Time) -> bool {
        self.evidence > self.suspected && now.since(self.evidence) < patience
    }

    /// How many ballots of this device failed since there last was a leader.
    pub(super) fn failures(&self) -> u32 {
        self.failures
    }

    /// A message of this device arrived.
    pub(super) fn heard(&mut self, replica_id: ReplicaId, now: Time) {
        if let Some(peer) = self.peer(replica_id) {
            peer.heard = Some(now);
        }
    }

    /// This device answered that, and what it answered is stable there.
    pub(super) fn note_answer(
        &mut self,
        replica_id: ReplicaId,
        ballot: Ballot,
        log_index: LogIndex,
    ) {
        if let Some(peer) = self.peer(replica_id) {
            peer.answered = peer.answered.with(ballot, log_index);
        }
    }

    /// The latest thing that this device answered.
    pub(super) fn answered_by(&self, replica_id: ReplicaId) -> Answered {
        let position = self.configuration.position(replica_id);
        let peer = position.and_then(|position| self.peers.get(position));
        peer.map_or(Answered::NOTHING, |peer| peer.answered)
    }

    /// Somebody told of a ballot.
    pub(super) fn saw(&mut self, ballot: Ballot) {
        self.highest_seen = self.highest_seen.max(ballot);
    }

    /// The highest ballot that anybody told of.
    pub(super) fn highest_seen(&self) -> Ballot {
        self.highest_seen
    }

    /// A device asked for a promise.
    pub(super) fn candidate_heard(&mut self, replica_id: ReplicaId, now: Time) {
        self.evidence = now;
        if let Some(peer) = self.peer(replica_id) {
            peer.stands = Stands::Tries;
        }
    }

    /// A leader proposed something.
    pub(super) fn leader_heard(&mut self, ballot: Ballot, now: Time) {
        self.evidence = now;
        self.direct = Some(now);
        self.saw(ballot);
        if self.leader.is_none_or(|(_, led)| led <= ballot) {
            self.leader = Some((ballot.replica_id, ballot));
            self.count_leader(ballot.replica_id);
        }
    }

    fn count_leader(&mut self, leader: ReplicaId) {
        self.failures = 0;
        if self.last_leader != Some(leader) {
            // The first leader replaces nobody.
            self.leader_changes += u64::from(self.last_leader.is_some());
            self.last_leader = Some(leader);
        }
    }

    /// This device leads, or nobody is known to.
    pub(super) fn leader_is(&mut self, leader: Option<ReplicaId>) {
        self.leader = leader.map(|replica_id| (replica_id, self.highest_seen));
        if let Some(replica_id) = leader {
            self.count_leader(replica_id);
            self.election_at = Time::NEVER;
        }
    }

    /// How often the leader changed after the first.
    pub(super) fn leader_changes(&self) -> u64 {
        self.leader_changes
    }

    /// The next time at which something is due.
    pub(super) fn deadline(&self) -> Time {
        self.heartbeat_at.min(self.election_at)
    }

    /// The devices that were heard lately, this one included.
    pub(super) fn hears(&self, silence: Duration, now: Time) -> ReplicaSet {
        self.replica_ids(|peer| peer.is_reachable(silence, now))
    }

    /// The devices with a vote to which there is a connection both ways, and this one.
    pub(super) fn connected(&self, config: &Config, now: Time) -> ReplicaSet {
        self.replica_ids(|peer| {
            peer.hears_me && peer.votes && peer.is_reachable(config.election_min, now)
        })
    }

    /// The ways to all others.
    pub(super) fn links(&self) -> impl Iterator<Item = (ReplicaId, &Link)> {
        let all = self.configuration.replica_ids().iter().copied();
        let others = all
            .zip(&self.peers)
            .filter(|(replica_id, _)| *replica_id != self.me);
        others.map(|(replica_id, peer)| (replica_id, &peer.link))
    }

    /// The time since the last word of a leader from the leader itself.
    pub(super) fn leader_age(&self, now: Time) -> Option<Duration> {
        self.direct.map(|direct| now.since(direct))
    }

    fn replica_ids(&self, which: impl Fn(&Peer) -> bool) -> ReplicaSet {
        let mut replica_ids = ReplicaSet::default();
        for (position, peer) in self.peers.iter().enumerate() {
            if self.configuration.replica_ids().get(position) == Some(&self.me) || which(peer) {
                replica_ids.insert(position);
            }
        }
        replica_ids
    }
}

impl Executive {
    /// Draws the time after which this device stands if it hears of no leader.
    pub(super) fn start_election_timer(&mut self) {
        let (least, most) = self.election_range();
        let alone = self.configuration().replica_ids() == [self.config.replica_id];
        let fresh = self.next_ballot == Ballot::ZERO;
        let first = self.configuration().position(self.config.replica_id) == Some(0);
        let beat = self.config.heartbeat;
        let delay = match (alone, fresh && first) {
            (true, _) => Duration::ZERO,
            // Nobody can be leading yet, as far as this device can know; the others leave it the
            // first ballot, so that a group does not begin with a duel.
            (false, true) => self.random.between(beat, beat * 2),
            (false, false) => self.random.between(least, most),
        };
        self.election.election_at = self.now + delay;
    }

    /// Draws it anew, because there was word of a leader.
    pub(super) fn restart_election_timer(&mut self) {
        if matches!(self.role, RoleState::Following) {
            let (least, most) = self.election_range();
            let is_news = self.election.knows_a_leader(least, self.now);
            if self.election.pre_vote.is_asking() && !is_news {
                // Others say how long there was no leader: that is why this device asks.
                return;
            }
            self.election.pre_vote.stop();
            self.election.election_at = self.election.evidence + self.random.between(least, most);
        }
    }

    /// Whether this device can be heard as a leader now.
    pub(super) fn eligibility(&self) -> Eligibility {
        let connected = self.election.connected(&self.config, self.now);
        if self.votes() && self.configuration().is_quorum(connected) {
            Eligibility::Can
        } else {
            Eligibility::Cannot
        }
    }

    /// Who leads, as far as this device knows.
    pub(super) fn leader_hint(&self) -> Option<ReplicaId> {
        if matches!(self.role, RoleState::Leading(_)) {
            return Some(self.config.replica_id);
        }
        // Word through others says that somebody leads, and not who: the leader known here may be
        // one of old.
        let direct = self.election.direct?;
        let fresh = self.now.since(direct) < self.election_range().1;
        let (leader, _) = self.election.leader.filter(|_| fresh)?;
        (leader != self.config.replica_id).then_some(leader)
    }

    /// Whether the owner of the ballot that this device promised was lately heard to lead or to
    /// try.
    pub(super) fn owner_is_alive(&self) -> bool {
        let owner = self.next_ballot.replica_id;
        if owner == self.config.replica_id {
            return !matches!(self.role, RoleState::Following);
        }
        let silence = self.config.election_min;
        let position = self.configuration().position(owner);
        position
            .and_then(|position| self.election.peers.get(position))
            .is_some_and(|peer| {
                matches!(peer.stands, Stands::Tries | Stands::Leads)
                    && peer.is_reachable(silence, self.now)
            })
    }

    /// A heartbeat arrived.
    pub(super) fn handle_heartbeat(
        &mut self,
        from: ReplicaId,
        heartbeat: &Heartbeat,
        out: &mut Vec<Output>,
    ) {
        let me = self.configuration().position(self.config.replica_id);
        let now = self.now;
        let began = self.election.began;
        if let Some(peer) = self.election.peer(from) {
            peer.link.heard(&heartbeat.timing, began, now);
            peer.hears_me = me.is_some_and(|me| ReplicaSet(heartbeat.hears).contains(me));
            peer.stands = heartbeat.stands;
            peer.votes = heartbeat.votes;
            peer.promised = heartbeat.promised;
        }
        self.measure_round_trip();
        if heartbeat.connected && heartbeat.stands == Stands::Leads {
            self.election.leader_heard(heartbeat.promised, now);
        }
        let word = match (heartbeat.connected, heartbeat.stands, heartbeat.leader_age) {
            (true, Stands::Leads | Stands::Tries, _) => Some(now),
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
        self.compare_answers(from, holds, out);
        self.handle_my_next_ballot(heartbeat.promised, heartbeat.alive, out);
        self.handle_success(from, heartbeat.frontier, out);
        self.handle_advice(from, heartbeat, out);
    }

    /// The host's failure detector speaks.
    pub(super) fn handle_reachable(&mut self, replica_ids: &BTreeSet<ReplicaId>) {
        let leader = self.election.leader.map(|(leader, _)| leader);
        for replica_id in self.config.configuration.replica_ids() {
            if *replica_id == self.config.replica_id || replica_ids.contains(replica_id) {
                continue;
            }
            let Some(peer) = self.election.peer(*replica_id) else {
                continue;
            };
            if peer.heard.take().is_none() {
                continue;
            }
            peer.stands = Stands::No;
            if leader == Some(*replica_id) && matches!(self.role, RoleState::Following) {
                // Time for the others to say that they still hear it.
                let beat = self.config.heartbeat;
                let delay = self.random.between(beat, beat * 2);
                self.election.suspected = self.now;
                self.election.direct = None;
                self.election.election_at = self.election.election_at.min(self.now + delay);
            }
        }
    }

    /// Does what is due.
    pub(super) fn tick_election(&mut self, out: &mut Vec<Output>) {
        if self.now >= self.election.heartbeat_at {
            self.election.heartbeat_at = self.now + self.config.heartbeat;
            if self.election.began == Time::ZERO {
                self.election.began = self.now;
            }
            self.measure_round_trip();
            self.beat(out);
            self.stable.flush_lazy();
            self.request_state_again(out);
            self.ask_again(out);
            self.begin_again(out);
            self.confirm_again(out);
            self.change_again(out);
            self.notice_loneliness(out);
        }
        if self.now < self.election.election_at {
            return;
        }
        let stands = matches!(self.role, RoleState::Following)
            && self.eligibility() == Eligibility::Can
            && self.dares_to_stand();
        match &self.role {
            RoleState::Following if self.election.pre_vote.is_asking() => {
                self.election.pre_vote.stop();
                self.start_election_timer();
            }
            RoleState::Following if stands => self.ask_to_stand(out),
            RoleState::Following => {
                let beat = self.config.heartbeat;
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

    /// Whether this device may lead now.
    pub(super) fn may_lead(&self) -> MayLead {
        match self.may_lead {
            MayLead::NotAgain if self.now < self.leads_until => MayLead::Yes,
            may_lead => may_lead,
        }
    }

    /// Whether it may stand: one that should leave that to others does so only when for long nobody
    /// led.
    fn dares_to_stand(&mut self) -> bool {
        let patience = self.config.election_max * PATIENCE;
        let since = self.election.evidence.max(self.leads_until);
        if self.may_lead() == MayLead::NotAgain && self.now.since(since) > patience {
            self.leads_until = self.now + patience;
        }
        let is_needed = self.journal.open().is_some() && self.now.since(since) > patience;
        self.may_lead() == MayLead::Yes || (self.may_lead() == MayLead::NotYet && is_needed)
    }

    /// A leader that may not lead any more stops, as soon as it can.
    pub(super) fn give_way(&mut self, out: &mut Vec<Output>) {
        let RoleState::Leading(leader) = &self.role else {
            return;
        };
        let is_busy = leader.has_proposals()
            || leader.reads.is_executing()
            || leader.journal.open().is_some();
        let is_done = !is_busy && self.executor.unproposed() == 0;
        let gives_way = match self.may_lead() {
            MayLead::Yes => false,
            MayLead::NotAgain | MayLead::NotYet => is_done,
            MayLead::HandOver => is_done && !self.hand_over(out),
            MayLead::No => true,
        };
        if gives_way {
            self.step_down(out);
        }
    }

    /// A leader without a quorum stops serving.
    fn notice_loneliness(&mut self, out: &mut Vec<Output>) {
        let lonely = self.eligibility() == Eligibility::Cannot;
        let (now, patience) = (self.now, self.election_range().1);
        let RoleState::Leading(leader) = &mut self.role else {
            return;
        };
        if !lonely {
            leader.lonely_since = None;
        } else if now.since(*leader.lonely_since.get_or_insert(now)) >= patience {
            self.step_down(out);
        }
    }
}
