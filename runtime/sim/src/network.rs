//! The simulated network: message delays, partitions (called cuts here) and lossy links.

use super::shared::Place;
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::random::Random;
use cmsl_base::sorted::SortedMap;
use std::time::Duration;

/// One end of a link: a host, or `None` for the machine that runs `main`.
pub(crate) type End = Option<HostId>;

/// The links that a partition blocks.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CutLinks {
    /// To and from a host.
    All(HostId),
    /// To a host.
    To(HostId),
    /// From a host.
    From(HostId),
    /// Between two hosts, in both directions.
    Between(HostId, HostId),
}

impl CutLinks {
    fn concern(self, from: End, to: End) -> bool {
        match self {
            CutLinks::All(host) => from == Some(host) || to == Some(host),
            CutLinks::To(host) => to == Some(host),
            CutLinks::From(host) => from == Some(host),
            CutLinks::Between(one, other) => [(one, other), (other, one)]
                .iter()
                .any(|(a, b)| from == Some(*a) && to == Some(*b)),
        }
    }
}

/// A network partition.
struct Cut {
    ways: CutLinks,
    until: Time,
    /// Index of the fault within the run.
    injection: usize,
}

/// The arrival time of a message.
#[derive(Clone, Copy)]
pub(crate) struct Arrival {
    pub at: Time,
    /// Whether a fault affected the message.
    pub injected: bool,
}

/// The arrival times of a message that may be lost or duplicated.
pub(crate) struct Copies {
    pub at: [Option<Time>; 2],
    /// Whether a fault affected the message.
    pub injected: bool,
}

/// The links between all machines.
pub(crate) struct Network {
    least: Duration,
    most: Duration,
    /// Arrival time of the latest message on each link, used to keep messages in order.
    last: SortedMap<(End, End), Time>,
    cuts: Vec<Cut>,
    /// Hosts with lossy links, each with the fault's end time and index.
    bad: SortedMap<HostId, (Time, usize)>,
    /// Number of messages and connection attempts that each fault has affected.
    injected: SortedMap<usize, u64>,
}

/// Returns the machine on which a thread at `place` runs.
pub(crate) fn end(place: Place) -> End {
    place.map(|(host, _)| host)
}

impl Network {
    /// Picks the range of delays for the whole run.
    pub(crate) fn new(random: &mut Random) -> Self {
        let least = random.between(Duration::from_micros(20), Duration::from_micros(500));
        let width = random.between(Duration::from_micros(10), Duration::from_millis(4));
        Self {
            least,
            most: least + width,
            last: SortedMap::new(),
            cuts: Vec::new(),
            bad: SortedMap::new(),
            injected: SortedMap::new(),
        }
    }

    /// If the link is partitioned now, counts an effect of the fault and returns the time when the
    /// partition ends.
    fn meet_cut(&mut self, from: End, to: End, now: Time) -> Option<Time> {
        let cuts = self.cuts.iter().filter(|cut| cut.ways.concern(from, to));
        let last = cuts.max_by_key(|cut| cut.until)?;
        if from == to || last.until <= now {
            return None;
        }
        *self.injected.entry(last.injection).or_default() += 1;
        Some(last.until)
    }

    /// Whether a partition in either direction blocks a connection attempt.
    pub(crate) fn is_cut(&mut self, one: End, other: End, now: Time) -> bool {
        self.meet_cut(one, other, now).is_some() || self.meet_cut(other, one, now).is_some()
    }

    /// Returns the number of messages and connection attempts that a fault has affected so far.
    pub(crate) fn injected(&self, injection: usize) -> u64 {
        self.injected.get(&injection).copied().unwrap_or(0)
    }

    /// Returns the arrival time of a message sent now. A partition delays the message until it
    /// ends.
    pub(crate) fn arrival(
        &mut self,
        from: End,
        to: End,
        now: Time,
        random: &mut Random,
    ) -> Arrival {
        let delay = if from == to {
            Duration::from_micros(5)
        } else {
            random.between(self.least, self.most)
        };
        let cut = self.meet_cut(from, to, now);
        let last = self.last.entry((from, to)).or_insert(Time::ZERO);
        let arrival = (cut.unwrap_or(now) + delay).max(*last + Duration::from_nanos(1));
        *last = arrival;
        Arrival {
            at: arrival,
            injected: cut.is_some(),
        }
    }

    /// Returns the arrival times of a message between two kernels. Exactly one copy arrives unless
    /// the link is lossy.
    pub(crate) fn arrivals(
        &mut self,
        from: HostId,
        to: HostId,
        now: Time,
        random: &mut Random,
    ) -> Copies {
        let Arrival { at, injected } = self.arrival(Some(from), Some(to), now, random);
        let one = Copies {
            at: [Some(at), None],
            injected,
        };
        let ends = [from, to];
        let mut bad = ends.iter().filter_map(|host| self.bad.get(host));
        let Some((_, injection)) = bad.find(|(until, _)| *until > now).copied() else {
            return one;
        };
        let late = at + random.between(Duration::ZERO, self.most * 20);
        let copies = match random.below(8) {
            0 => [None, None],
            1 => [Some(at), Some(late)],
            2 => [Some(late), None],
            _ => return one,
        };
        *self.injected.entry(injection).or_default() += 1;
        Copies {
            at: copies,
            injected: true,
        }
    }

    /// Returns the longest time that a message and its answer take without a fault.
    pub(crate) fn round_trip_max(&self) -> Duration {
        self.most * 2
    }

    /// Blocks these links until the given time.
    pub(crate) fn cut(&mut self, ways: CutLinks, until: Time, injection: usize, now: Time) {
        self.cuts.retain(|cut| cut.until > now);
        self.cuts.push(Cut {
            ways,
            until,
            injection,
        });
    }

    /// Ends, at `now`, all partitions that were due to last until `until` or later.
    pub(crate) fn heal(&mut self, until: Time, now: Time) {
        self.cuts.retain(|cut| cut.until < until);
        for last in self.last.values_mut().filter(|last| **last >= until) {
            *last = now + last.since(until);
        }
    }

    /// Makes the links between this host and other hosts lossy until the given time.
    pub(crate) fn make_lossy(&mut self, host: HostId, until: Time, injection: usize) {
        self.bad.insert(host, (until, injection));
    }
}
