//! The simulated network. Any message may be lost, duplicated, reordered, or blocked by a cut link.

use std::time::Duration;

use cmsl_runtime::clock::Time;
use cmsl_runtime::random::Random;

/// Network conditions. Rates are per thousand messages.
#[derive(Debug, Clone, Copy, Default)]
pub struct NetworkConditions {
    /// Rate of lost messages.
    pub lost: u64,
    /// Rate of duplicated messages.
    pub doubled: u64,
    /// Rate of messages that are delayed by up to 1.5 seconds.
    pub late: u64,
    /// Maximum random delay of other messages. Messages are reordered if it exceeds the interval
    /// between them.
    pub delay: Duration,
}

/// Message counters.
#[derive(Debug, Clone, Copy, Default)]
pub struct Traffic {
    /// Messages passed to the network.
    pub sent: u64,
    /// Messages lost at random.
    pub lost: u64,
    /// Messages duplicated.
    pub doubled: u64,
    /// Messages delivered with a long delay.
    pub late: u64,
    /// Old messages delivered again.
    pub replayed: u64,
    /// Messages blocked by cut links.
    pub cut: u64,
}

/// A network with a directed link between each pair of nodes.
#[derive(Debug)]
pub struct Network {
    replica_count: usize,
    /// The current conditions.
    pub conditions: NetworkConditions,
    /// Whether each link is cut, as a row-major matrix with a row for each sender.
    cut: Vec<bool>,
    /// The counters so far.
    pub traffic: Traffic,
    /// Number of messages blocked since the links were last repaired.
    pub cut_now: u64,
}

impl Network {
    /// Creates a reliable network of `replica_count` nodes.
    #[must_use]
    pub fn new(replica_count: usize) -> Network {
        Network {
            replica_count,
            conditions: NetworkConditions::default(),
            cut: vec![false; replica_count * replica_count],
            traffic: Traffic::default(),
            cut_now: 0,
        }
    }

    /// Cuts a link in one direction.
    pub fn cut(&mut self, from: usize, to: usize) {
        if let Some(link) = self.cut.get_mut(from * self.replica_count + to) {
            *link = true;
        }
    }

    /// Cuts a link in both directions.
    pub fn cut_both(&mut self, one: usize, other: usize) {
        self.cut(one, other);
        self.cut(other, one);
    }

    /// Whether the link is intact in this direction.
    #[must_use]
    pub fn is_intact(&self, from: usize, to: usize) -> bool {
        self.cut.get(from * self.replica_count + to) != Some(&true)
    }

    /// Repairs all links.
    pub fn repair(&mut self) {
        self.cut.fill(false);
        self.cut_now = 0;
    }

    /// Returns the zero, one or two arrival times of a message that is sent at `now`.
    pub fn route(
        &mut self,
        from: usize,
        to: usize,
        now: Time,
        random: &mut Random,
    ) -> [Option<Time>; 2] {
        self.traffic.sent += 1;
        if !self.is_intact(from, to) {
            self.traffic.cut += 1;
            self.cut_now += 1;
            return [None, None];
        }
        self.pass(now, random)
    }

    /// Like [`Network::route`], but for traffic to and from external servers, which link cuts do
    /// not affect.
    pub fn pass(&mut self, now: Time, random: &mut Random) -> [Option<Time>; 2] {
        let chance = random.below(1_000);
        if chance < self.conditions.lost {
            self.traffic.lost += 1;
            return [None, None];
        }
        let first = Some(now + self.delay(random));
        if chance >= 1_000 - self.conditions.doubled {
            self.traffic.doubled += 1;
            return [first, Some(now + self.delay(random) * 4)];
        }
        [first, None]
    }

    fn delay(&mut self, random: &mut Random) -> Duration {
        let least = Duration::from_micros(50);
        if self.conditions.late > 0 && random.below(1_000) < self.conditions.late {
            self.traffic.late += 1;
            return random.between(Duration::from_millis(20), Duration::from_millis(1_500));
        }
        random.between(least, least + self.conditions.delay)
    }
}
