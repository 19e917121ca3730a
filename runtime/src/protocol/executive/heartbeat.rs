//! What every device tells all others all the time: who is there, who leads or would, and how long
//! answers take.
//!
//! Nothing in a heartbeat is a promise or a vote. One that is lost, late or doubled changes who
//! leads at most, and never what is issued.

use std::time::Duration;

use super::command::Ballot;
use super::message::{Frontier, Message};
use super::{Executive, RoleState};
use crate::clock::Time;
use crate::protocol::{LogIndex, Output, ReplicaId};
use crate::wire::{Reader, Wire, WireError, Writer};

/// What every device tells all others all the time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Heartbeat {
    /// The ballot that the sender promised.
    pub promised: Ballot,
    /// Whether it has lately heard of that ballot's owner as one who leads or tries.
    pub alive: bool,
    /// The sender leads, or tries to, in a ballot of its own.
    pub stands: Stands,
    /// Whether it is connected, both ways, to a quorum.
    pub connected: bool,
    /// The devices it hears, as bits in the order of the configuration.
    pub hears: u64,
    /// How long ago it last had word of a quorum-connected leader.
    pub leader_age: Option<Duration>,
    /// The last issued command that it knows.
    pub frontier: Frontier,
    /// The highest number that it voted for or knows issued.
    pub voted: LogIndex,
    /// Whether it has a vote.
    pub votes: bool,
    /// What it tells of time, to this receiver alone.
    pub timing: Timing,
    /// What it would have this receiver do.
    pub advice: Advice,
}

/// What a heartbeat tells of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Timing {
    /// When it was sent, by the sender's clock.
    pub sent: Time,
    /// The same of the receiver's last one, and how long ago that came.
    pub answers: Option<(Time, Duration)>,
    /// How long the sender's writes take.
    pub writes: Duration,
    /// The round trip between the sender and a quorum, if it may lead.
    pub quorum: Option<Duration>,
}

/// What a device would have another do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Advice {
    /// Nothing.
    #[default]
    None,
    /// It asked whether it may stand: it may.
    MayStand,
    /// Lead in place of the sender, which does so and has the slower links.
    Lead,
}

/// Whether a device claims the leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stands {
    /// It does not.
    No,
    /// It asks whether it may, before it begins a ballot.
    Asks,
    /// It has begun a ballot.
    Tries,
    /// It has its quorum.
    Leads,
}

impl Executive {
    /// What this device says to all.
    fn heartbeat(&self) -> Heartbeat {
        let connected = self.election.connected(&self.config, self.now);
        let connected = self.configuration().is_quorum(connected);
        let stands = match self.role {
            RoleState::Following if self.election.pre_vote.is_asking() => Stands::Asks,
            RoleState::Following => Stands::No,
            RoleState::Trying(_) => Stands::Tries,
            RoleState::Leading(_) => Stands::Leads,
        };
        let leader_age = match self.role {
            RoleState::Leading(_) => connected.then_some(Duration::ZERO),
            RoleState::Following | RoleState::Trying(_) => self.election.leader_age(self.now),
        };
        Heartbeat {
            promised: self.next_ballot,
            alive: self.owner_is_alive(),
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
                writes: self.own_writes(),
                quorum: self.round_trip_as_leader(),
            },
            advice: Advice::None,
        }
    }

    /// Says that this device is there: to the group, or, if it is to join it, to whoever may know.
    pub(super) fn beat(&mut self, out: &mut Vec<Output>) {
        if self.is_member() {
            self.tell_all(out);
            if matches!(self.role, RoleState::Leading(_)) {
                // So they know who leads.
                for replica_id in self.learners() {
                    self.tell(replica_id, Advice::None, out);
                }
            }
        } else {
            for replica_id in self.others_to_ask() {
                self.tell(replica_id, Advice::None, out);
            }
        }
    }

    /// Sends a heartbeat to all others; the successor of a leader that gives way is told so.
    pub(super) fn tell_all(&mut self, out: &mut Vec<Output>) {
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

    /// Sends a heartbeat to one.
    pub(super) fn tell(&self, replica_id: ReplicaId, advice: Advice, out: &mut Vec<Output>) {
        let mut heartbeat = self.heartbeat();
        let link = self.election.link(replica_id);
        heartbeat.timing.answers = link.and_then(|link| link.answers(self.now));
        heartbeat.advice = advice;
        self.send(replica_id, &Message::Heartbeat(heartbeat), out);
    }
}

impl Wire for Heartbeat {
    const BYTES_MIN: usize = 30;

    fn write(&self, to: &mut Writer) {
        self.promised.write(to);
        to.bool(self.alive);
        to.u8(match self.stands {
            Stands::No => 0,
            Stands::Tries => 1,
            Stands::Leads => 2,
            Stands::Asks => 3,
        });
        to.bool(self.connected);
        to.u64(self.hears);
        to.option(self.leader_age, |to, age| {
            to.u64(u64::try_from(age.as_nanos()).unwrap_or(u64::MAX));
        });
        self.frontier.write(to);
        to.varint(self.voted.0);
        to.bool(self.votes);
        self.timing.write(to);
        to.u8(match self.advice {
            Advice::None => 0,
            Advice::MayStand => 1,
            Advice::Lead => 2,
        });
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Heartbeat {
            promised: Ballot::read(from)?,
            alive: from.bool()?,
            stands: match from.u8()? {
                0 => Stands::No,
                1 => Stands::Tries,
                2 => Stands::Leads,
                3 => Stands::Asks,
                _ => return Err(WireError::BadTag("heartbeat")),
            },
            connected: from.bool()?,
            hears: from.u64()?,
            leader_age: from.option(|from| Ok(Duration::from_nanos(from.u64()?)))?,
            frontier: Frontier::read(from)?,
            voted: LogIndex(from.varint()?),
            votes: from.bool()?,
            timing: Timing::read(from)?,
            advice: match from.u8()? {
                0 => Advice::None,
                1 => Advice::MayStand,
                2 => Advice::Lead,
                _ => return Err(WireError::BadTag("advice")),
            },
        })
    }
}

/// Durations in heartbeats are told in microseconds: on a slow link, bytes count.
fn write_duration(to: &mut Writer, duration: Duration) {
    to.varint(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX));
}

fn read_duration(from: &mut Reader<'_>) -> Result<Duration, WireError> {
    Ok(Duration::from_micros(from.varint()?))
}

impl Wire for Timing {
    const BYTES_MIN: usize = 11;

    fn write(&self, to: &mut Writer) {
        to.i64(self.sent.nanos());
        to.option(self.answers, |to, (sent, held)| {
            to.i64(sent.nanos());
            write_duration(to, held);
        });
        write_duration(to, self.writes);
        to.option(self.quorum, write_duration);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Timing {
            sent: Time::from_nanos(from.i64()?),
            answers: from
                .option(|from| Ok((Time::from_nanos(from.i64()?), read_duration(from)?)))?,
            writes: read_duration(from)?,
            quorum: from.option(read_duration)?,
        })
    }
}
