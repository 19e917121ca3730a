//! The second layer: one total order of all messages of an epoch, by Lamport timestamps.
//!
//! A message is delivered when every member holds it, and nothing with a smaller stamp can still
//! come. So whatever any member delivers is a prefix of what each member holds, in the order of
//! stamps. Members are named by their places in the epoch.

use std::collections::VecDeque;

use super::batch::Stamp;
use crate::protocol::ReplicaId;

/// What a member says of itself. No number ever falls.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ack {
    /// How many messages it has stamped.
    pub sent: u64,
    /// How many of each source it holds without a gap; on stable storage, if it has any.
    pub holds: Vec<u64>,
    /// The last round in which each member has asked for a confirmation of the epoch.
    pub asked: Vec<u64>,
}

/// The layer at one member, for one epoch.
#[derive(Debug, Clone)]
pub(super) struct Order {
    me: usize,
    clock: u64,
    sources: Vec<Source>,
    /// That of the last delivery.
    last: Stamp,
    /// The own acknowledgement has changed since it was sent.
    is_news: bool,
}

#[derive(Debug, Clone)]
struct Source {
    replica_id: ReplicaId,
    ack: Ack,
    delivered: u64,
    undelivered: VecDeque<Stamp>,
    /// The time of its last message here.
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

/// Whether that was news.
fn raise(counts: &mut [u64], place: usize, count: u64) -> bool {
    let lower = counts.get_mut(place).filter(|known| **known < count);
    lower.map(|known| *known = count).is_some()
}

impl Order {
    /// An epoch of these devices, whose history ends with `last`.
    pub(super) fn new(me: usize, replica_ids: &[ReplicaId], last: Stamp) -> Self {
        assert!(me < replica_ids.len(), "a member has a place");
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
            is_news: true,
        }
    }

    fn own(&mut self) -> &mut Source {
        self.sources.get_mut(self.me).expect("a member has a place")
    }

    /// The stamp of the next own message, which is then [received](Order::receive) like any other.
    pub(super) fn stamp(&mut self) -> Stamp {
        self.clock += 1;
        self.own().ack.sent += 1;
        self.is_news = true;
        Stamp {
            time: self.clock,
            replica_id: self.own().replica_id,
        }
    }

    /// The next message of a source is here; gives how many are. None if it cannot have that stamp.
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

    /// So many messages of a source are on stable storage.
    pub(super) fn hold(&mut self, place: usize, count: u64) {
        let received = self.sources.get(place).map_or(0, Source::received);
        assert!(count <= received, "only what came is held");
        let rises = raise(&mut self.own().ack.holds, place, count);
        assert!(rises, "writes end in order");
        self.is_news = true;
    }

    /// Whether the others should get an acknowledgement.
    pub(super) fn is_ack_due(&self) -> bool {
        self.is_news
    }

    /// The own acknowledgement, to be sent.
    pub(super) fn ack(&mut self) -> Ack {
        self.is_news = false;
        self.own().ack.clone()
    }

    /// That of another member came, perhaps after a later one.
    pub(super) fn acknowledged(&mut self, from: usize, ack: &Ack) {
        assert_ne!(from, self.me, "nobody sends to itself");
        let Some(Source { ack: known, .. }) = self.sources.get_mut(from) else {
            return;
        };
        known.sent = known.sent.max(ack.sent);
        for place in 0..known.holds.len() {
            raise(&mut known.holds, place, at(&ack.holds, place));
            raise(&mut known.asked, place, at(&ack.asked, place));
        }
        self.is_news |= raise(&mut self.own().ack.asked, from, at(&ack.asked, from));
    }

    /// The smallest undelivered stamp, its source, and which message of that source it is.
    fn first(&self) -> Option<(Stamp, usize, u64)> {
        let first = |(place, source): (usize, &Source)| {
            Some((*source.undelivered.front()?, place, source.delivered + 1))
        };
        self.sources.iter().enumerate().filter_map(first).min()
    }

    /// Whether a message need not wait for this member.
    fn allows(member: &Source, (stamp, place, count): (Stamp, usize, u64)) -> bool {
        let holds = at(&member.ack.holds, place) >= count;
        // What it stamps once it holds the message has a greater time.
        let is_complete = member.received() >= member.ack.sent || member.time >= stamp.time;
        holds && is_complete
    }

    /// The next message in the order, if it may be delivered.
    pub(super) fn deliver(&mut self) -> Option<Stamp> {
        let first @ (stamp, place, _) = self.first()?;
        if !self
            .sources
            .iter()
            .all(|member| Self::allows(member, first))
        {
            return None;
        }
        assert!(stamp > self.last, "delivered stamps rise");
        assert!(
            stamp.time <= self.clock,
            "the clock is not behind what is held"
        );
        let source = self.sources.get_mut(place)?;
        source.undelivered.pop_front();
        source.delivered += 1;
        self.last = stamp;
        Some(stamp)
    }

    /// The last round of confirmations that this member has begun.
    pub(super) fn round(&self) -> u64 {
        self.sources
            .get(self.me)
            .map_or(0, |own| at(&own.ack.asked, self.me))
    }

    /// Asks all members to confirm that they are still in this epoch.
    pub(super) fn ask(&mut self) {
        let (me, round) = (self.me, self.round() + 1);
        self.is_news |= raise(&mut self.own().ack.asked, me, round);
    }

    /// The last round that all have confirmed.
    pub(super) fn confirmed(&self) -> u64 {
        let rounds = self
            .sources
            .iter()
            .map(|member| at(&member.ack.asked, self.me));
        rounds.min().unwrap_or(0)
    }

    /// The members for which the next delivery or confirmation waits; this one may be among them.
    pub(super) fn awaited(&self) -> impl Iterator<Item = ReplicaId> + '_ {
        let (first, round) = (self.first(), self.round());
        let is_awaited = move |member: &&Source| {
            first.is_some_and(|first| !Self::allows(member, first))
                || at(&member.ack.asked, self.me) < round
        };
        self.sources
            .iter()
            .filter(is_awaited)
            .map(|member| member.replica_id)
    }
}
