//! Layer 2 of `protocol logical`: a total order of all messages of an epoch, by Lamport timestamp.
//!
//! A message is *delivered* (committed) once every member *holds* it (has stored it) and no message
//! with a smaller stamp can still arrive. Therefore the messages that any member has delivered are
//! a prefix of the messages that each member holds, sorted by stamp. Members are identified by
//! their index (`place`) in the epoch's member list.
//!
//! The *source* of a message is the member that stamped it. Before a member serves a read, it
//! starts a numbered *round*, in which all members confirm that they are still in this epoch.

use std::collections::VecDeque;

use super::batch::Stamp;
use crate::ReplicaId;

/// A member's cumulative acknowledgement. None of its counters ever decreases.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ack {
    /// Number of messages that the member has stamped.
    pub sent: u64,
    /// For each source, the number of messages that the member holds without a gap. They are
    /// durable, if the member has stable storage.
    pub holds: Vec<u64>,
    /// For each member, the latest round in which it has requested confirmation of the epoch.
    pub asked: Vec<u64>,
}

/// The ordering state of one member for one epoch.
#[derive(Debug, Clone)]
pub(super) struct Order {
    me: usize,
    clock: u64,
    sources: Vec<Source>,
    /// Stamp of the last delivered message.
    last: Stamp,
    /// Whether this member's acknowledgement has changed since it was last sent.
    is_ack_dirty: bool,
}

#[derive(Debug, Clone)]
struct Source {
    replica_id: ReplicaId,
    ack: Ack,
    delivered: u64,
    undelivered: VecDeque<Stamp>,
    /// Logical time of the last message received from this source.
    time: u64,
}

impl Source {
    fn received(&self) -> u64 {
        self.delivered + self.undelivered.len() as u64
    }
}

fn at(counts: &[u64], place: usize) -> u64 {
    counts.get(place).copied().unwrap_or(0)
}

/// Raises `counts[place]` to `count`. Returns whether it increased.
fn raise(counts: &mut [u64], place: usize, count: u64) -> bool {
    let lower = counts.get_mut(place).filter(|known| **known < count);
    lower.map(|known| *known = count).is_some()
}

impl Order {
    /// Starts an epoch with the given members, after a history that ends at stamp `last`.
    pub(super) fn new(me: usize, replica_ids: &[ReplicaId], last: Stamp) -> Self {
        assert!(
            me < replica_ids.len(),
            "own index must be in the member list"
        );
        let source = |replica_id: &ReplicaId| Source {
            replica_id: *replica_id,
            ack: Ack {
                sent: 0,
                holds: vec![0; replica_ids.len()],
                asked: vec![0; replica_ids.len()],
            },
            delivered: 0,
            undelivered: VecDeque::new(),
            time: last.time,
        };
        Self {
            me,
            clock: last.time,
            sources: replica_ids.iter().map(source).collect(),
            last,
            is_ack_dirty: true,
        }
    }

    fn own(&mut self) -> &mut Source {
        self.sources
            .get_mut(self.me)
            .expect("own index is in the member list")
    }

    /// Makes the next stamp at least `time`.
    pub(super) fn advance_to(&mut self, time: u64) {
        self.clock = self.clock.max(time.saturating_sub(1));
    }

    /// Returns the stamp of the next message in the order, whether or not it is ready.
    pub(super) fn next_stamp(&self) -> Option<Stamp> {
        self.first().map(|(stamp, ..)| stamp)
    }

    /// Returns the stamp for this member's next message. The caller must then pass it to
    /// [`Order::receive`], like the stamp of any other message.
    pub(super) fn stamp(&mut self) -> Stamp {
        self.clock += 1;
        self.own().ack.sent += 1;
        self.is_ack_dirty = true;
        Stamp {
            time: self.clock,
            replica_id: self.own().replica_id,
        }
    }

    /// Accepts the next message from a source, and returns the number of messages received from
    /// that source. Returns `None` if the stamp is not valid for that message.
    pub(super) fn receive(&mut self, place: usize, stamp: Stamp) -> Option<u64> {
        let source = self.sources.get_mut(place)?;
        if stamp.replica_id != source.replica_id || stamp.time <= source.time || stamp <= self.last
        {
            return None;
        }
        source.time = stamp.time;
        source.undelivered.push_back(stamp);
        self.clock = self.clock.max(stamp.time);
        Some(source.received())
    }

    /// Notes that the first `count` messages of a source are durable.
    pub(super) fn hold(&mut self, place: usize, count: u64) {
        let received = self.sources.get(place).map_or(0, Source::received);
        assert!(count <= received, "only received messages can be held");
        let rises = raise(&mut self.own().ack.holds, place, count);
        assert!(rises, "writes must complete in order");
        self.is_ack_dirty = true;
    }

    pub(super) fn is_ack_due(&self) -> bool {
        self.is_ack_dirty
    }

    /// Returns this member's acknowledgement and marks it as sent.
    pub(super) fn ack(&mut self) -> Ack {
        self.is_ack_dirty = false;
        self.own().ack.clone()
    }

    /// Merges another member's acknowledgement. Acknowledgements may arrive out of order.
    pub(super) fn acknowledged(&mut self, from: usize, ack: &Ack) {
        assert_ne!(
            from, self.me,
            "a member must not send acknowledgements to itself"
        );
        let Some(Source { ack: known, .. }) = self.sources.get_mut(from) else {
            return;
        };
        known.sent = known.sent.max(ack.sent);
        for place in 0..known.holds.len() {
            raise(&mut known.holds, place, at(&ack.holds, place));
            raise(&mut known.asked, place, at(&ack.asked, place));
        }
        self.is_ack_dirty |= raise(&mut self.own().ack.asked, from, at(&ack.asked, from));
    }

    /// Returns the smallest undelivered stamp, the index of its source, and the position of the
    /// message among that source's messages (from 1).
    fn first(&self) -> Option<(Stamp, usize, u64)> {
        let first = |(place, source): (usize, &Source)| {
            Some((*source.undelivered.front()?, place, source.delivered + 1))
        };
        self.sources.iter().enumerate().filter_map(first).min()
    }

    /// Whether the message can be delivered as far as `member` is concerned.
    fn allows(member: &Source, stamp: Stamp, place: usize, count: u64) -> bool {
        let holds = at(&member.ack.holds, place) >= count;
        // Once the member holds this message, all its new messages get greater stamps. So only its
        // earlier messages that are still in flight could precede this message.
        let is_complete = member.received() >= member.ack.sent || member.time >= stamp.time;
        holds && is_complete
    }

    /// Delivers the next message in the order, if it is ready, and returns its stamp.
    pub(super) fn deliver(&mut self) -> Option<Stamp> {
        let (stamp, place, count) = self.first()?;
        if !self
            .sources
            .iter()
            .all(|member| Self::allows(member, stamp, place, count))
        {
            return None;
        }
        assert!(stamp > self.last, "delivered stamps must increase");
        assert!(
            stamp.time <= self.clock,
            "the logical clock must not be behind a held message"
        );
        let source = self.sources.get_mut(place)?;
        source.undelivered.pop_front();
        source.delivered += 1;
        self.last = stamp;
        Some(stamp)
    }

    /// Delivers the messages up to `last`, which another member has delivered in this epoch.
    pub(super) fn deliver_up_to(&mut self, last: Stamp) {
        assert!(last > self.last, "delivered stamps must increase");
        for source in &mut self.sources {
            while source.undelivered.pop_front_if(|it| *it <= last).is_some() {
                source.delivered += 1;
            }
        }
        self.last = last;
    }

    /// Returns the latest confirmation round that this member has started.
    pub(super) fn round(&self) -> u64 {
        self.sources
            .get(self.me)
            .map_or(0, |own| at(&own.ack.asked, self.me))
    }

    /// Starts a round that asks all members to confirm that they are still in this epoch.
    pub(super) fn ask(&mut self) {
        let (me, round) = (self.me, self.round() + 1);
        self.is_ack_dirty |= raise(&mut self.own().ack.asked, me, round);
    }

    /// Returns the latest round that all members have confirmed.
    pub(super) fn confirmed(&self) -> u64 {
        let rounds = self
            .sources
            .iter()
            .map(|member| at(&member.ack.asked, self.me));
        rounds.min().unwrap_or(0)
    }

    /// Returns the members that block the next delivery or confirmation, possibly including this
    /// one.
    pub(super) fn awaited(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        let (first, round) = (self.first(), self.round());
        let is_awaited = move |member: &&Source| {
            first.is_some_and(|(stamp, place, count)| !Self::allows(member, stamp, place, count))
                || at(&member.ack.asked, self.me) < round
        };
        self.sources
            .iter()
            .filter(is_awaited)
            .map(|member| member.replica_id)
    }
}
