//! Relates the clocks of another host to the monotonic clock of this one.
//!
//! A heartbeat cannot arrive before it was sent. Each one therefore gives a lower bound on the *lead* of
//! the sender's monotonic clock, and the fastest gives the best. The other host *echoes* its own such
//! bound, which is an upper bound here. The two bounds are one round trip apart, and widen with time
//! because clocks drift. A delayed heartbeat makes no bound wrong.

use super::{CUTOFF, MILLISECOND};
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_client::message::ClockReport;
use std::time::Duration;

/// The greatest difference between the rates of two clocks is one part in this many.
const DRIFT_DIVISOR: u128 = 2_000;
/// The error that reading the clocks adds.
const READING_ERROR: i64 = MILLISECOND / 100;
/// The error that is assumed until an echo has arrived.
const FIRST_ERROR: i64 = 1_000 * MILLISECOND;
/// Offsets are limited to this size, about 70 years, so that sums of them cannot overflow.
const OFFSET_MAX: i64 = i64::MAX / 4;
/// Time without a heartbeat after which a host's clocks do not count.
const STALE_AFTER: Duration = Duration::from_secs(2);
/// Time without a heartbeat after which the bounds are dropped too.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);

/// The state of another host's clocks at its last heartbeat.
#[derive(Clone, Copy, Debug)]
pub(super) struct Peer {
    incarnation: u64,
    heard: Time,
    lead_min: i64,
    /// `None` until an echo has arrived.
    lead_max: Option<i64>,
    /// The offsets from the host's own monotonic clock.
    system: i64,
    cluster: i64,
    is_settled: bool,
}

/// Another host's clocks, as offsets from the monotonic clock of this host.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub system: i64,
    pub cluster: i64,
    pub error: i64,
    pub is_settled: bool,
}

fn limited(offset: i64) -> i64 {
    offset.clamp(-OFFSET_MAX, OFFSET_MAX)
}

/// Returns the distance by which two clocks can drift apart in this time.
fn drift(time: Duration) -> i64 {
    (time.as_nanos() / DRIFT_DIVISOR) as i64
}

impl Peer {
    /// Returns the state after a heartbeat. `incarnation` is that of its sender, and `own` names this host.
    pub fn after(
        known: Option<Self>,
        incarnation: u64,
        own: (HostId, u64),
        report: &ClockReport,
        now: Time,
    ) -> Self {
        let one_way = limited(report.sent.nanos().saturating_sub(now.nanos()));
        // A machine that was suspended looks as if its system clock had stepped and its heartbeat were
        // late, both by the same time. The old bound would then put its system clock in the future.
        let has_resumed = |it: &Self| {
            limited(report.system) - it.system > CUTOFF && it.lead_min - one_way > CUTOFF
        };
        let known = known.filter(|it| it.incarnation == incarnation && !has_resumed(it));
        let (earlier_min, earlier_max) = known.map_or((one_way, None), |it| it.bounds(now));
        let lead_min = earlier_min.max(one_way);
        // The echo has aged for as long as the heartbeat was delayed.
        let aged = drift(Duration::from_nanos(lead_min.abs_diff(one_way)));
        let echo = report.echoes.iter().find(|(of, _)| *of == own);
        let echoed = echo.map(|(_, lead)| limited(aged - limited(*lead)));
        let lead_max = earlier_max.into_iter().chain(echoed).min();
        // The bounds cross if a machine was suspended, because its monotonic clock then stood still.
        let (lead_min, lead_max) = match lead_max {
            Some(max) if max + READING_ERROR < lead_min => {
                (one_way, echoed.filter(|max| *max >= one_way))
            }
            _ => (lead_min, lead_max),
        };
        Self {
            incarnation,
            heard: now,
            lead_min,
            lead_max,
            system: limited(report.system),
            cluster: limited(report.cluster),
            is_settled: report.is_settled,
        }
    }

    fn bounds(&self, now: Time) -> (i64, Option<i64>) {
        let drift = drift(now.since(self.heard));
        (self.lead_min - drift, self.lead_max.map(|max| max + drift))
    }

    /// Returns the host with its incarnation, and the lower bound of its lead.
    pub fn echo(&self, host: HostId, now: Time) -> ((HostId, u64), i64) {
        ((host, self.incarnation), self.bounds(now).0)
    }

    pub fn is_forgotten(&self, now: Time) -> bool {
        now.since(self.heard) > FORGOTTEN_AFTER
    }

    /// Returns `None` if the host is not reachable.
    pub fn reading(&self, now: Time) -> Option<Reading> {
        let (lead, error) = match self.bounds(now) {
            (min, Some(max)) => (min.midpoint(max), (max - min).abs() / 2 + READING_ERROR),
            (min, None) => (min, FIRST_ERROR),
        };
        (now.since(self.heard) < STALE_AFTER).then(|| Reading {
            system: limited(lead + self.system),
            cluster: limited(lead + self.cluster),
            error,
            is_settled: self.is_settled,
        })
    }
}

impl Reading {
    /// Whether a clock of the host seems to be behind this offset, but no echo has ruled out a delay.
    pub fn is_doubtful(&self, offset: i64) -> bool {
        self.error == FIRST_ERROR && self.cluster.min(self.system) + self.error < offset
    }

    /// Whether the host's cluster clock has been measured, and is within the cutoff of this offset.
    pub fn is_near(&self, offset: i64) -> bool {
        self.error < FIRST_ERROR
            && self.cluster.abs_diff(offset) <= (CUTOFF + self.error).unsigned_abs()
    }

    /// Returns the value of `read` that is closest to `own` within the error. If the two are far apart
    /// anyway, returns `read` itself.
    pub fn judged(&self, read: i64, own: i64) -> i64 {
        // The middle between loose bounds could be far ahead of the truth, unlike a first reading.
        let is_usable = self.error <= CUTOFF || self.error == FIRST_ERROR;
        match is_usable && read.abs_diff(own) > (CUTOFF + self.error).unsigned_abs() {
            true => read,
            false => own.clamp(read - self.error, read + self.error),
        }
    }
}
