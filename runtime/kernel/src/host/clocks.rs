//! The *cluster clock*, which supplies the time for methods and is nearly the same on all hosts.
//!
//! Each host keeps it as an offset from its own monotonic time. Heartbeats carry that offset and the one
//! of the host's system clock, and `peer` relates the monotonic clocks to each other.
//!
//! - Once per period, a host moves its clock by the mean of its differences to all hosts. A difference
//!   beyond a cutoff counts as 0. This is the Interactive Convergence of Lamport and Melliar-Smith.
//! - Convergence alone would drift from UTC, and would not reunite distant clocks. A host therefore also
//!   slews towards a *reference*, and steps to it if it is far away. The reference is the median of the
//!   cluster clocks, limited to the range that a majority of the system clocks allows.
//!
//! A difference within the error of its reading counts as 0. Hosts on one machine therefore use exactly
//! its system clock, as `main` does.
//!
//! Until a host has echoed a heartbeat, its clocks may only seem early because its own heartbeats were
//! delayed. Such a *doubtful* reading never moves the cluster clock. A starting host, whose system clock
//! may be far ahead, holds calls back and uses the earlier time for as long as the doubt lasts.
//!
//! All offsets and differences are in nanoseconds.

mod peer;
#[cfg(test)]
mod tests;

use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::sorted::{Sort, SortedMap};
use cmsl_client::message::ClockReport;
use cmsl_net::status::ClockStatus;
use peer::{Peer, Reading};
use std::time::Duration;

const MILLISECOND: i64 = 1_000_000;
/// Clocks that are further apart do not converge, and are not synchronised.
const CUTOFF: i64 = 50 * MILLISECOND;
/// A clock that is further from the reference steps to it.
const STEP_MIN: i64 = CUTOFF / 2;
/// Interval between corrections, and the time over which each is spread.
const PERIOD: Duration = Duration::from_secs(1);
/// Maximum movement towards the reference in one period.
const SLEW_MAX: i64 = MILLISECOND / 5;
/// The skew never counts as larger, because calls wait for it.
const SKEW_MAX: i64 = 250 * MILLISECOND;
/// Changes of the system clock's offset up to this size are ignored as measurement noise.
const NOISE: u64 = 1_000_000;
/// A time that is further ahead of the cluster clock cannot have come from a correct host.
const AHEAD_MAX: Duration = Duration::from_secs(6);
/// Maximum time that a starting host waits for the clocks of the other hosts.
const START: Duration = Duration::from_millis(500);
/// Maximum time that a starting host waits for the echo that decides a doubtful reading.
const DOUBT_MAX: Duration = Duration::from_secs(5);
/// Time after its start at which the clock of a host outweighs those of hosts that are starting.
const SETTLED_AFTER: Duration = Duration::from_secs(2);
/// Maximum number of hosts whose readings one heartbeat returns.
const ECHOES_MAX: usize = 8;

/// The cluster clock of one host.
#[derive(Debug, Default)]
pub struct Clocks {
    /// The incarnation of this host. Its monotonic time is valid only within one.
    incarnation: u64,
    /// The offset of the system clock.
    system: i64,
    /// The offset of the cluster clock.
    offset: i64,
    /// The part of the current correction that has not been applied, and the time until which it is spread.
    slew: (i64, Option<Time>),
    /// The time of the last tick.
    ticked: Option<Time>,
    peers: SortedMap<HostId, Peer>,
    /// Number of hosts in the cluster.
    hosts: usize,
    /// Number of hosts that may lie about their clocks.
    liars: usize,
    /// Number of ticks, by which the echoes take turns.
    ticks: usize,
    are_known: bool,
    doubt: Option<Doubt>,
    is_settled: bool,
    skew: i64,
    is_synchronised: bool,
}

/// The state of a starting host whose clock may be ahead: its doubtful readings say so, or no majority
/// of the system clocks has reached its time.
#[derive(Clone, Copy, Debug)]
struct Doubt {
    /// The offset that the host uses meanwhile. Other hosts are not told.
    offset: i64,
    since: Time,
}

/// Returns the median. `picks_later` chooses between two middle values.
fn median(mut offsets: Vec<i64>, picks_later: bool) -> Option<i64> {
    offsets.order();
    let last = offsets.len().checked_sub(1)?;
    offsets.get((last + usize::from(picks_later)) / 2).copied()
}

fn shifted(now: Time, offset: i64) -> Time {
    Time::from_nanos(now.nanos().saturating_add(offset))
}

impl Clocks {
    /// `liars` is the number of hosts that may lie about their clocks.
    #[must_use]
    pub fn new(incarnation: u64, liars: u16) -> Self {
        Self {
            incarnation,
            liars: liars.into(),
            ..Self::default()
        }
    }

    /// Records that the system clock reads `system` at the monotonic time `now`.
    pub fn set_own(&mut self, system: Time, now: Time) {
        let offset = system.nanos().saturating_sub(now.nanos());
        if offset.abs_diff(self.system) > NOISE {
            self.system = offset;
            self.review(now);
        }
    }

    /// Returns this host's part of a heartbeat.
    #[must_use]
    pub fn report(&self, now: Time) -> ClockReport {
        let first = self.ticks.wrapping_mul(ECHOES_MAX) % self.peers.len().max(1);
        let peers = self.peers.iter().cycle().skip(first);
        let peers = peers.take(ECHOES_MAX.min(self.peers.len()));
        ClockReport {
            sent: now,
            system: self.system,
            cluster: self.offset,
            is_settled: self.is_settled,
            echoes: peers.map(|(host, peer)| peer.echo(*host, now)).collect(),
        }
    }

    /// Records the heartbeat that another host, in the given incarnation, has sent to the host `me`.
    pub fn heard(
        &mut self,
        host: HostId,
        incarnation: u64,
        me: HostId,
        report: &ClockReport,
        now: Time,
    ) {
        let known = self.peers.remove(&host);
        let peer = Peer::after(known, incarnation, (me, self.incarnation), report, now);
        self.peers.insert(host, peer);
        self.are_known |= 2 * (self.peers.len() + 1) > self.hosts;
        self.review(now);
    }

    /// Applies a part of the current correction, and computes the next one when it is due. Call this at
    /// every heartbeat, with the number of hosts in the cluster and the uptime of this one.
    pub fn tick(&mut self, hosts: usize, uptime: Duration, now: Time) {
        (self.hosts, self.ticks) = (hosts, self.ticks.wrapping_add(1));
        self.peers.retain(|_, peer| !peer.is_forgotten(now));
        self.are_known |= uptime >= START || hosts <= 1;
        self.is_settled |=
            uptime >= SETTLED_AFTER && 2 * (self.reliable_readings(now).len() + 1) > hosts;
        let ticked = self.ticked.replace(now).unwrap_or(now);
        match self.slew {
            (left, Some(until)) if now < until => {
                let share = now.since(ticked).div_duration_f64(until.since(ticked));
                let part = (left as f64 * share) as i64;
                (self.offset, self.slew.0) = (self.offset.saturating_add(part), left - part);
            }
            (left, _) => {
                self.offset = self.offset.saturating_add(left);
                self.slew = (self.next_correction(now), Some(now + PERIOD));
            }
        }
        self.review(now);
    }

    /// Returns the readings of the reachable hosts.
    fn readings(&self, now: Time) -> impl Iterator<Item = Reading> + '_ {
        self.peers
            .values()
            .filter_map(move |peer| peer.reading(now))
    }

    /// Like `readings`, without the doubtful ones.
    fn reliable_readings(&self, now: Time) -> Vec<Reading> {
        let latest = self.offset.max(self.expected_system());
        Vec::from_iter(self.readings(now).filter(|it| !it.is_doubtful(latest)))
    }

    /// The offset that a correct system clock should have.
    fn expected_system(&self) -> i64 {
        let is_right = self.system.abs_diff(self.offset) <= CUTOFF.unsigned_abs();
        if is_right { self.system } else { self.offset }
    }

    fn next_correction(&self, now: Time) -> i64 {
        let near = self.readings(now).filter(|it| it.is_near(self.offset));
        let sum: i64 = near
            .map(|it| it.judged(it.cluster, self.offset) - self.offset)
            .sum();
        let mean = sum / self.hosts.max(self.peers.len() + 1) as i64;
        let reference = self.reference(&self.reliable_readings(now));
        let distance = reference.saturating_sub(self.offset);
        mean + distance.clamp(-SLEW_MAX, SLEW_MAX)
    }

    /// Returns the offset that the cluster clock should have.
    fn reference(&self, readings: &[Reading]) -> i64 {
        if self.hosts <= 1 || (!self.is_settled && readings.is_empty()) {
            return self.system;
        } else if readings.len() < 2 * self.liars {
            return self.offset;
        }
        // A settled clock can fall behind while its machine is paused, but gets ahead only with a majority.
        // Of two starting clocks the earlier is safer, because a server's time never goes back.
        // A starting clock that has followed others forwards adds no weight to them.
        let vote = |is_settled, cluster: i64, system| match is_settled {
            true => cluster,
            false => cluster.min(system),
        };
        let clocks = |is_settled: bool| {
            let others = readings.iter().filter(|it| it.is_settled >= is_settled);
            let others =
                others.map(|it| it.judged(vote(it.is_settled, it.cluster, it.system), self.offset));
            let own = vote(self.is_settled, self.offset, self.system);
            let own = (self.is_settled >= is_settled).then_some(own);
            let all = Vec::from_iter(others.chain(own));
            (all.len() > 2 * self.liars).then(|| median(all, is_settled))?
        };
        let common = clocks(true)
            .or_else(|| clocks(false))
            .unwrap_or(self.offset);
        let expected = self.expected_system();
        let others = readings.iter().map(|it| it.judged(it.system, expected));
        let mut systems = Vec::from_iter(others.chain([self.system]));
        systems.order();
        // Liars must not move the clock beyond all honest system clocks.
        let common = match (systems.get(self.liars), systems.iter().nth_back(self.liars)) {
            (Some(earliest), Some(latest)) if self.liars > 0 => common.clamp(*earliest, *latest),
            _ => common,
        };
        // A majority of the system clocks is at or after `earliest`, and one at or before `latest`.
        let others = self.hosts.max(systems.len()) / 2;
        match (systems.iter().nth_back(others), systems.get(others)) {
            (Some(earliest), Some(latest)) => common.clamp(*earliest, *latest),
            _ => common,
        }
    }

    /// Steps the clock if it is far from the reference, and measures the skew.
    fn review(&mut self, now: Time) {
        let reference = self.reference(&self.reliable_readings(now));
        if reference.abs_diff(self.offset) > STEP_MIN.unsigned_abs() || self.peers.is_empty() {
            (self.offset, self.slew.0) = (reference, 0);
        }
        self.doubt = self.doubt_at(now);
        let near = self.readings(now).filter(|it| it.is_near(self.offset));
        let distances = near.map(|it| (it.cluster - self.offset).abs() + it.error);
        self.skew = distances
            .max()
            .map_or(0, |it| it + SLEW_MAX / 4)
            .min(SKEW_MAX);
        let is_synchronised =
            self.doubt.is_none() && self.readings(now).all(|it| it.is_near(self.offset));
        let has_majority = 2 * (self.readings(now).count() + 1) > self.hosts;
        self.is_synchronised = is_synchronised && has_majority && self.skew < SKEW_MAX;
    }

    fn doubt_at(&self, now: Time) -> Option<Doubt> {
        if self.is_settled {
            return None;
        }
        let readings = Vec::from_iter(self.readings(now));
        let mut offset = self.reference(&readings);
        if self.liars == 0 && !readings.iter().any(|it| it.is_settled) {
            // The hosts that start first may be those whose clocks are wrong.
            let others = readings.iter().map(|it| it.judged(it.system, offset));
            let mut systems = Vec::from_iter(others.chain([self.system]));
            systems.order();
            let of_majority = systems.into_iter().nth_back(self.hosts / 2);
            offset = of_majority.map_or(offset, |it| it.min(offset));
        }
        let since = self.doubt.map_or(now, |it| it.since);
        (self.offset.saturating_sub(offset) > STEP_MIN).then_some(Doubt { offset, since })
    }

    /// Whether the clocks of a majority of the hosts have been known at some point since startup and
    /// leave no doubt, or the wait for them has timed out.
    #[must_use]
    pub fn are_known(&self) -> bool {
        let has_timed_out = |it: Doubt| self.ticked >= Some(it.since + DOUBT_MAX);
        self.are_known && self.doubt.is_none_or(has_timed_out)
    }

    /// The offset of the cluster clock from the monotonic time.
    #[must_use]
    pub fn offset(&self) -> i64 {
        self.doubt.map_or(self.offset, |it| it.offset)
    }

    /// An upper bound on the distance to the cluster clock of any synchronised host.
    #[must_use]
    pub fn skew(&self) -> Duration {
        Duration::from_nanos(self.skew.unsigned_abs())
    }

    /// The cluster clock at the monotonic time `now`.
    #[must_use]
    pub fn time(&self, now: Time) -> Time {
        shifted(now, self.offset())
    }

    /// The latest time that a method on any host should see at the monotonic time `now`.
    #[must_use]
    pub fn latest_plausible(&self, now: Time) -> Time {
        self.time(now) + AHEAD_MAX
    }

    /// The nanoseconds to add to the system clock to get the cluster clock.
    #[must_use]
    pub fn correction(&self) -> i64 {
        let offset = if self.are_known() {
            self.offset()
        } else {
            self.offset
        };
        offset.saturating_sub(self.system)
    }

    #[must_use]
    pub fn status(&self) -> ClockStatus {
        ClockStatus {
            difference: self.correction().saturating_neg(),
            skew: self.skew(),
            is_synchronised: self.is_synchronised,
        }
    }
}
