//! Chooses the time that methods on this host see, by comparing the system clocks of all hosts.
//!
//! Each heartbeat carries the system clock of its sender. Clocks are stored as offsets from this
//! host's monotonic time. A server's time never goes back, so a single call on a host whose clock
//! is far ahead would freeze the server's time until real time caught up. Such a host therefore
//! uses the median of all clocks instead of its own.
//!
//! In a Byzantine cluster, replicas reject a log entry whose time is far from their own. There every
//! host uses the median, once it knows so many clocks that liars cannot control it.

use crate::clock::Time;
use crate::identity::HostId;
use std::collections::BTreeMap;
use std::time::Duration;

/// A clock that is more than this far ahead of the median is not used. In nanoseconds.
const AHEAD_MAX: i64 = 5_000_000_000;
/// In a Byzantine cluster, the same limit in both directions.
const APART_MAX: u64 = 250_000_000;
/// Changes of an offset up to this size are ignored as measurement noise. In nanoseconds.
const NOISE: u64 = 1_000_000;
/// Time for which the clock of an unreachable host is still taken into account.
const MEMORY: Duration = Duration::from_secs(60);
/// A heartbeat that was delayed, as by a partition, makes its sender's clock seem to have gone back.
/// A clock that goes back by more than this is believed only after it has stayed back for as long.
const DELAY_MAX: Duration = Duration::from_secs(1);
/// Maximum time that a starting host waits for the clocks of the other hosts.
const START: Duration = Duration::from_millis(500);

/// The clock of another host.
#[derive(Clone, Copy, Debug)]
struct Reading {
    offset: i64,
    /// The time of the host's last heartbeat.
    heard: Time,
    /// The time since which all heartbeats have shown a much earlier clock than `offset`.
    behind_since: Option<Time>,
}

/// The clock offsets, in nanoseconds.
#[derive(Debug, Default)]
pub struct Clocks {
    own: i64,
    others: BTreeMap<HostId, Reading>,
    /// The offset that methods use.
    used: i64,
    are_known: bool,
    /// Number of hosts that may lie about their clocks.
    liars: usize,
}

impl Clocks {
    /// Sets the number of hosts that may lie about their clocks.
    pub fn expect_liars(&mut self, count: u16) {
        self.liars = count.into();
    }

    /// Records that the system clock reads `system` at the monotonic time `now`. Returns whether
    /// the offset for methods has changed.
    pub fn set_own(&mut self, system: Time, now: Time) -> bool {
        let offset = system.nanos().saturating_sub(now.nanos());
        if offset.abs_diff(self.own) <= NOISE {
            return false;
        }
        self.own = offset;
        self.choose()
    }

    /// Records the clock of another host. Returns whether the offset for methods has changed.
    pub fn heard(&mut self, host: HostId, clock: Time, now: Time) -> bool {
        let offset = clock.nanos().saturating_sub(now.nanos());
        let fresh = Reading {
            offset,
            heard: now,
            behind_since: None,
        };
        let known = self.others.entry(host).or_insert(fresh);
        let expected = Time::from_nanos(now.nanos().saturating_add(known.offset));
        let since = known.behind_since.unwrap_or(now);
        if expected.since(clock) > DELAY_MAX && now.since(since) < DELAY_MAX {
            (known.heard, known.behind_since) = (now, Some(since));
        } else {
            *known = fresh;
        }
        self.choose()
    }

    /// Expires old clocks, and updates `are_known` from the cluster size and this host's uptime.
    /// Returns whether the offset for methods has changed.
    pub fn tick(&mut self, hosts: usize, uptime: Duration, now: Time) -> bool {
        self.others
            .retain(|_, other| now.since(other.heard) < MEMORY);
        self.are_known |= uptime >= START || 2 * (self.others.len() + 1) > hosts;
        self.choose()
    }

    /// Returns the median of all offsets. Of two middle values it picks the earlier clock, because
    /// only a clock that is ahead does lasting harm.
    fn median(&self) -> i64 {
        let others = self.others.values().map(|other| other.offset);
        let mut all: Vec<i64> = others.chain([self.own]).collect();
        all.sort_unstable();
        all.get((all.len() - 1) / 2).copied().unwrap_or(self.own)
    }

    fn choose(&mut self) -> bool {
        let median = self.median();
        let uses_median = match self.liars {
            0 => self.own.saturating_sub(median) > AHEAD_MAX,
            liars => self.others.len() >= 2 * liars && self.own.abs_diff(median) > APART_MAX,
        };
        let chosen = if uses_median { median } else { self.own };
        let has_changed = chosen.abs_diff(self.used) > if uses_median { NOISE } else { 0 };
        if has_changed {
            self.used = chosen;
        }
        has_changed
    }

    /// Whether the clocks of a majority of the hosts have been known at some point since startup,
    /// or the wait for them has timed out.
    #[must_use]
    pub fn are_known(&self) -> bool {
        self.are_known
    }

    /// The offset of the time that methods use.
    #[must_use]
    pub fn offset(&self) -> i64 {
        self.used
    }

    /// The time for methods at the monotonic time `now`.
    #[must_use]
    pub fn time(&self, now: Time) -> Time {
        Time::from_nanos(now.nanos().saturating_add(self.used))
    }

    /// The latest time that a method on any host should see at the monotonic time `now`.
    #[must_use]
    pub fn latest_plausible(&self, now: Time) -> Time {
        let ahead = self.used.max(self.median()).saturating_add(AHEAD_MAX);
        Time::from_nanos(now.nanos().saturating_add(ahead)) + DELAY_MAX
    }

    /// The system clock at the monotonic time `now`.
    #[must_use]
    pub fn system_time(&self, now: Time) -> Time {
        Time::from_nanos(now.nanos().saturating_add(self.own))
    }

    /// The nanoseconds to add to the system clock to get the time for methods. It is 0 unless the
    /// host uses the median.
    #[must_use]
    pub fn correction(&self) -> i64 {
        self.used.saturating_sub(self.own)
    }

    /// The distance by which the system clock is ahead of the median of all clocks.
    #[must_use]
    pub fn difference(&self) -> i64 {
        self.own.saturating_sub(self.median())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Time {
        Time::from_nanos(seconds * 1_000_000_000)
    }

    /// Returns the time that methods use on the host that has the first of these clocks.
    fn used(seconds: &[i64]) -> Time {
        let mut clocks = Clocks::default();
        clocks.set_own(at(seconds[0]), at(0));
        for (host, clock) in (1..).zip(&seconds[1..]) {
            clocks.heard(HostId(host), at(*clock), at(0));
        }
        clocks.time(at(0))
    }

    #[test]
    fn only_a_clock_far_ahead_of_most_is_replaced() {
        assert_eq!(used(&[105, 100, 100]), at(105));
        assert_eq!(used(&[106, 100, 99]), at(100));
        assert_eq!(used(&[106, 100]), at(100));
        assert_eq!(used(&[106, 104, 7]), at(106));
        assert_eq!(used(&[7, 100, 100]), at(7));
    }

    #[test]
    fn delayed_heartbeats_do_not_set_the_time_back() {
        let mut clocks = Clocks::default();
        clocks.heard(HostId(1), at(0), at(0));
        // A partition ends, and the heartbeats of ten seconds arrive at once.
        for sent in 1..=10 {
            clocks.heard(HostId(1), at(sent), at(10));
            assert_eq!(clocks.time(at(10)), at(10));
        }
        // The other clock is really set back.
        clocks.heard(HostId(1), at(2), at(11));
        clocks.heard(HostId(1), at(3), at(12));
        assert_eq!(clocks.time(at(12)), at(3));
    }

    #[test]
    fn system_clock_step_takes_effect_immediately() {
        let mut clocks = Clocks::default();
        assert!(clocks.set_own(at(3600), at(1)));
        assert!(!clocks.set_own(at(3601), at(2)));
        assert_eq!(clocks.time(at(2)), at(3601));
    }
}
