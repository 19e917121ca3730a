//! Heartbeats, which every replica periodically sends to all others. They report reachability,
//! leadership or candidacy, and latencies.
//!
//! Nothing in a heartbeat is a promise or a vote. A lost, delayed or duplicated heartbeat can at
//! most affect the choice of leader, never what is committed.

use crate::encoding::Compact;
use cmsl_base::{wire_enum, wire_struct};
use std::time::Duration;

use super::command::Ballot;
use super::message::{Frontier, Message};
use super::{Executive, RoleState};
use crate::{LogIndex, Output, ReplicaId};
use cmsl_base::clock::Time;

/// The periodic status message of a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heartbeat {
    /// The highest ballot that the sender has promised.
    pub promised: Ballot,
    /// Whether the sender has recently seen the owner of that ballot act as leader or candidate.
    pub alive: bool,
    pub stands: Candidacy,
    /// Whether the sender has two-way contact with a quorum.
    pub connected: bool,
    /// The replicas from which the sender has recently received messages, as a bitmap in the order
    /// of the configuration.
    pub hears: u64,
    /// Time since the sender's last direct contact with a leader that was connected to a quorum.
    pub leader_age: Option<Duration>,
    pub frontier: Frontier,
    /// The highest index that the sender has voted for or knows to be committed.
    pub voted: LogIndex,
    /// Whether the sender is allowed to vote.
    pub votes: bool,
    /// The latency measurements. They echo the receiver's last heartbeat, so they differ for each
    /// receiver.
    pub timing: Timing,
    /// The request or permission for this particular receiver.
    pub advice: Advice,
}

/// The timestamps and latencies in a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Timing {
    /// The send time, by the sender's clock.
    pub sent: Time,
    /// Echo of the receiver's last heartbeat: its `sent` value, and the time elapsed since it
    /// arrived.
    pub answers: Option<(Time, Duration)>,
    /// The sender's write latency.
    pub writes: Duration,
    /// The round-trip time between the sender and a quorum, if the sender may lead.
    pub quorum: Option<Duration>,
}

/// A request or permission that a heartbeat carries to its receiver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Advice {
    #[default]
    None,
    /// Grants the receiver's pre-vote request.
    MayStand,
    /// The sender is the leader and asks the receiver to take over.
    Lead,
}

/// The sender's progress towards leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Candidacy {
    /// The sender is a follower.
    No,
    /// The sender is requesting pre-votes and has not started a ballot.
    Asks,
    /// The sender is a candidate.
    Tries,
    /// The sender is the leader.
    Leads,
}

impl Executive {
    /// Builds a heartbeat without the receiver-specific fields.
    fn heartbeat(&self) -> Heartbeat {
        let connected = self.election.connected(&self.config, self.now);
        let connected = self.configuration().is_quorum(connected);
        let stands = match self.role {
            RoleState::Following if self.election.pre_vote.is_asking() => Candidacy::Asks,
            RoleState::Following => Candidacy::No,
            RoleState::Trying(_) => Candidacy::Tries,
            RoleState::Leading(_) => Candidacy::Leads,
        };
        let leader_age = match self.role {
            RoleState::Leading(_) => connected.then_some(Duration::ZERO),
            RoleState::Following | RoleState::Trying(_) => self.election.leader_age(self.now),
        };
        Heartbeat {
            promised: self.next_ballot,
            alive: self.promised_ballot_is_active(),
            stands,
            connected,
            hears: self.election.hears(self.config.election_min, self.now).0,
            leader_age,
            frontier: self.log.frontier(),
            voted: self.holds().log_index,
            votes: self.votes(),
            timing: Timing {
                sent: self.now,
                answers: None,
                writes: self.write_latency(),
                quorum: self.round_trip_as_leader(),
            },
            advice: Advice::None,
        }
    }

    /// Sends the periodic heartbeats. A replica in the current configuration sends them to the
    /// other members, and any other replica sends them to every replica that it knows of.
    pub(super) fn beat(&mut self, out: &mut Vec<Output>) {
        if self.is_member() {
            self.broadcast_heartbeat(out);
            if matches!(self.role, RoleState::Leading(_)) {
                // Learners need to know the leader too.
                for replica_id in self.learners() {
                    self.tell(replica_id, Advice::None, out);
                }
            } else if self.lost_recovery.is_none() && self.leader_hint().is_none() {
                // A replica that returns to a host with old data may know none of today's members.
                let mut others = self.known_peers();
                others.retain(|it| self.configuration().position(*it).is_none());
                for replica_id in others {
                    self.tell(replica_id, Advice::None, out);
                }
            }
        } else if self.lost_recovery.is_none() {
            for replica_id in self.known_peers() {
                self.tell(replica_id, Advice::None, out);
            }
        }
    }

    /// Sends a heartbeat to all other members. If the leader has chosen a successor, the heartbeat
    /// to that replica asks it to take over.
    pub(super) fn broadcast_heartbeat(&mut self, out: &mut Vec<Output>) {
        let successor = self.successor();
        let mut heartbeat = self.heartbeat();
        for (replica_id, link) in self.election.links() {
            heartbeat.timing.answers = link.answers(self.now);
            heartbeat.advice = if successor == Some(replica_id) {
                Advice::Lead
            } else {
                Advice::None
            };
            self.send(replica_id, &Message::Heartbeat(heartbeat.clone()), out);
        }
    }

    /// Sends a heartbeat to one replica.
    pub(super) fn tell(&self, replica_id: ReplicaId, advice: Advice, out: &mut Vec<Output>) {
        let mut heartbeat = self.heartbeat();
        let link = self.election.link(replica_id);
        heartbeat.timing.answers = link.and_then(|link| link.answers(self.now));
        heartbeat.advice = advice;
        self.send(replica_id, &Message::Heartbeat(heartbeat), out);
    }
}

wire_struct!(Heartbeat, 30, {
    promised, alive, stands, connected, hears, leader_age, frontier, voted as Compact, votes, timing,
    advice,
});
wire_enum!(Candidacy, 1, "heartbeat" { 0 => No, 1 => Tries, 2 => Leads, 3 => Asks, });
wire_enum!(Advice, 1, "advice" { 0 => None, 1 => MayStand, 2 => Lead, });

wire_struct!(Timing, 11, {
    sent, answers as Option<(Plain, Micros)>, writes as Micros, quorum as Option<Micros>,
});
