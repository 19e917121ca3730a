//! Leader election: failure detection, connectivity and election timers.
//!
//! Each replica's heartbeats report its promised ballot, the peers that it receives messages from,
//! whether it is leader or candidate, and the time since its last contact with a leader. Two
//! replicas are *connected* if each receives the other's messages.
//!
//! The election timer starts a campaign only on a replica that is connected to a quorum, and only
//! if, for a randomised timeout, neither that replica nor any reachable peer has had contact with a
//! leader that is itself connected to a quorum. As a result, one replica with working links to a
//! quorum is enough for progress, whichever other links are down, and a replica that sees the
//! leader only through its peers does not disrupt that leader. Safety depends on nothing in this
//! module.
//!
//! The *members* are the replicas in the current configuration of a server's *group*, its set of
//! replicas. To *campaign* is to start a ballot.

mod permission;
#[cfg(test)]
mod tests;
mod timers;

use std::time::Duration;

use super::command::Ballot;
use super::config::Config;
use super::configuration::{Configuration, ReplicaSet};
use super::handover::Handover;
use super::heartbeat::Candidacy;
use super::links::Link;
use super::pre_vote::PreVote;
use super::stale_recovery::Answered;
use crate::{LogIndex, Reason, ReplicaId};
use cmsl_base::clock::Time;

/// A replica's view of its peers and of the leadership.
#[derive(Debug, Clone)]
pub(super) struct Election {
    configuration: Configuration,
    me: ReplicaId,
    /// One entry per member, including this replica, in the order of the configuration.
    peers: Vec<Peer>,
    heartbeat_at: Time,
    /// The time at which to campaign, or to abandon the current ballot.
    election_at: Time,
    /// The last time at which a leader or candidate was known to be active.
    evidence: Time,
    /// The time of the last direct contact with a leader.
    direct: Option<Time>,
    /// The time at which the leader was reported unreachable. Any `evidence` up to this time is
    /// disregarded.
    suspected: Time,
    leader: Option<(ReplicaId, Ballot)>,
    last_leader: Option<ReplicaId>,
    leader_changes: u64,
    highest_seen: Ballot,
    /// The time of this replica's first heartbeat.
    began: Time,
    /// Number of this replica's ballots that have failed since there was last a leader.
    failures: u32,
    /// The reason for the last campaign.
    pub(super) stood_for: Option<Reason>,
    /// The last measured round-trip time to a quorum.
    pub(super) round_trip: Option<Duration>,
    pub(super) pre_vote: PreVote,
    pub(super) handover: Handover,
}

/// A replica's view of one peer.
#[derive(Debug, Clone)]
struct Peer {
    heard: Option<Time>,
    /// Whether the host's failure detector has reported the peer as unreachable.
    is_down: bool,
    hears_me: bool,
    votes: bool,
    stands: Candidacy,
    promised: Ballot,
    answered: Answered,
    /// Whether the peer has granted this replica's current pre-vote request.
    pre_votes: bool,
    link: Link,
}

impl Peer {
    /// Whether a message from the peer has arrived within the timeout, which is `least`, or longer
    /// on a high-latency link.
    fn is_reachable(&self, least: Duration, now: Time) -> bool {
        let silence = self.link.silence(least);
        self.heard.is_some_and(|heard| now.since(heard) < silence)
    }

    /// The state of a peer from which nothing has been received.
    const UNKNOWN: Peer = Peer {
        heard: None,
        is_down: false,
        hears_me: false,
        votes: false,
        stands: Candidacy::No,
        promised: Ballot::ZERO,
        answered: Answered::NOTHING,
        pre_votes: false,
        link: Link::NEW,
    };
}

/// Whether a replica is able to campaign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Eligibility {
    Can,
    /// The replica is not connected to a quorum, or is not a voter.
    Cannot,
}

impl Election {
    pub(super) fn new(config: &Config) -> Election {
        Election {
            configuration: config.configuration.clone(),
            me: config.replica_id,
            peers: vec![Peer::UNKNOWN; config.configuration.replica_ids().len()],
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

    /// Switches to a new configuration, keeping the state of the peers that remain.
    pub(super) fn follow(&mut self, configuration: &Configuration) {
        let known = |replica_id: &ReplicaId| {
            let position = self.configuration.position(*replica_id);
            let peer = position.and_then(|position| self.peers.get(position));
            peer.cloned().unwrap_or(Peer::UNKNOWN)
        };
        self.peers = configuration.replica_ids().iter().map(known).collect();
        self.configuration = configuration.clone();
    }

    fn peer(&mut self, replica_id: ReplicaId) -> Option<&mut Peer> {
        let position = self.configuration.position(replica_id)?;
        self.peers.get_mut(position)
    }

    pub(super) fn link(&self, replica_id: ReplicaId) -> Option<&Link> {
        let position = self.configuration.position(replica_id)?;
        self.peers.get(position).map(|peer| &peer.link)
    }

    /// Whether a member has been silent for the timeout, which is `least`, or longer on a
    /// high-latency link.
    pub(super) fn is_unreachable(&self, replica_id: ReplicaId, least: Duration, now: Time) -> bool {
        let position = self.configuration.position(replica_id);
        let peer = position.and_then(|position| self.peers.get(position));
        peer.is_some_and(|peer| !peer.is_reachable(least, now))
    }

    /// Records a retransmission to a replica.
    pub(super) fn note_retransmission(&mut self, replica_id: ReplicaId, now: Time) {
        if let Some(peer) = self.peer(replica_id) {
            peer.link.note_retransmission(now);
        }
    }

    /// Starts a pre-vote that expires at `until`.
    pub(super) fn ask(&mut self, now: Time, until: Time) {
        self.pre_vote.begin(now);
        self.election_at = until;
        for peer in &mut self.peers {
            peer.pre_votes = false;
        }
    }

    /// Postpones the election timeout by `more`.
    pub(super) fn postpone(&mut self, more: Duration) {
        self.election_at = self.election_at + more;
    }

    /// Records a granted pre-vote. Returns all replicas that have granted one, including this
    /// replica.
    pub(super) fn granted(&mut self, replica_id: ReplicaId) -> ReplicaSet {
        if let Some(peer) = self.peer(replica_id) {
            peer.pre_votes = true;
        }
        self.replica_ids(|peer| peer.pre_votes)
    }

    /// Records that this replica has become a candidate.
    pub(super) fn stands(&mut self, reason: Reason) {
        self.stood_for = Some(reason);
        self.pre_vote.stop();
    }

    /// Returns the reason for a campaign that this replica starts on its own initiative.
    pub(super) fn reason(&self) -> Reason {
        if self.suspected > Time::ZERO && self.evidence <= self.suspected {
            Reason::LeaderGone
        } else {
            Reason::Silence
        }
    }

    /// Whether a leader or candidate was known to be active within the last `patience`.
    pub(super) fn knows_a_leader(&self, patience: Duration, now: Time) -> bool {
        self.evidence > self.suspected && now.since(self.evidence) < patience
    }

    pub(super) fn failures(&self) -> u32 {
        self.failures
    }

    /// Records that a message from a peer has arrived.
    pub(super) fn heard(&mut self, replica_id: ReplicaId, now: Time) {
        if let Some(peer) = self.peer(replica_id) {
            peer.heard = Some(now);
        }
    }

    /// Records a promise or vote received from a peer. The peer made it durable before sending it.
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

    /// Returns the highest ballot and index that a peer has promised or voted for in its messages
    /// to this replica.
    pub(super) fn answered_by(&self, replica_id: ReplicaId) -> Answered {
        let position = self.configuration.position(replica_id);
        let peer = position.and_then(|position| self.peers.get(position));
        peer.map_or(Answered::NOTHING, |peer| peer.answered)
    }

    /// Records a ballot that a peer has reported.
    pub(super) fn saw(&mut self, ballot: Ballot) {
        self.highest_seen = self.highest_seen.max(ballot);
    }

    pub(super) fn highest_seen(&self) -> Ballot {
        self.highest_seen
    }

    /// Records that a candidate has requested a promise.
    pub(super) fn candidate_heard(&mut self, replica_id: ReplicaId, now: Time) {
        self.evidence = now;
        if let Some(peer) = self.peer(replica_id) {
            peer.stands = Candidacy::Tries;
        }
    }

    /// Records direct contact with the leader of `ballot`.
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
            // The first leader does not count as a change.
            self.leader_changes += u64::from(self.last_leader.is_some());
            self.last_leader = Some(leader);
        }
    }

    /// Records that this replica has become leader or, with `None`, that no leader is known.
    pub(super) fn leader_is(&mut self, leader: Option<ReplicaId>) {
        self.leader = leader.map(|replica_id| (replica_id, self.highest_seen));
        if let Some(replica_id) = leader {
            self.count_leader(replica_id);
            self.election_at = Time::NEVER;
        }
    }

    /// Returns the number of leader changes, not counting the first election.
    pub(super) fn leader_changes(&self) -> u64 {
        self.leader_changes
    }

    /// Returns the time of the next heartbeat or election timeout, whichever is earlier.
    pub(super) fn deadline(&self) -> Time {
        self.heartbeat_at.min(self.election_at)
    }

    /// Returns the reachable replicas, including this one.
    pub(super) fn hears(&self, silence: Duration, now: Time) -> ReplicaSet {
        self.replica_ids(|peer| peer.is_reachable(silence, now))
    }

    /// Returns this replica and the voters with which it has two-way contact.
    pub(super) fn connected(&self, config: &Config, now: Time) -> ReplicaSet {
        self.replica_ids(|peer| {
            peer.hears_me && peer.votes && peer.is_reachable(config.election_min, now)
        })
    }

    /// Whether a voter lacks two-way contact with this replica, although its host is reachable.
    pub(super) fn misses_voter(&self, config: &Config, now: Time) -> bool {
        let expected = self.replica_ids(|peer| peer.votes && !peer.is_down);
        expected.0 & !self.connected(config, now).0 != 0
    }

    /// Returns the members that the host's failure detector has not reported as unreachable.
    pub(super) fn reachable(&self) -> ReplicaSet {
        self.replica_ids(|peer| !peer.is_down)
    }

    /// Returns the ballot of the leader, if it has been heard within the minimum election timeout.
    pub(super) fn recent_leader(&self, config: &Config, now: Time) -> Option<Ballot> {
        let (_, ballot) = self.leader?;
        (self.leader_age(now)? < config.election_min).then_some(ballot)
    }

    pub(super) fn forget_echoes(&mut self) {
        self.peers.iter_mut().for_each(|it| it.link.forget_echo());
    }

    /// Returns the links to all other members.
    pub(super) fn links(&self) -> impl Iterator<Item = (ReplicaId, &Link)> {
        let all = self.configuration.replica_ids().iter().copied();
        let others = all
            .zip(&self.peers)
            .filter(|(replica_id, _)| *replica_id != self.me);
        others.map(|(replica_id, peer)| (replica_id, &peer.link))
    }

    /// Returns the time since the last direct contact with a leader.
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
