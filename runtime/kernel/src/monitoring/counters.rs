//! Latency statistics: histograms for `/metrics`, and the recent values that `status` shows.

use cmsl_base::clock::Time;
use cmsl_base::sorted::SortedMap;
use std::time::Duration;

/// Inclusive upper bounds of the histogram buckets, in microseconds. One more bucket holds longer
/// durations.
pub const BUCKET_BOUNDS: [u64; 11] = [
    100, 300, 1_000, 3_000, 10_000, 30_000, 100_000, 300_000, 1_000_000, 3_000_000, 10_000_000,
];
/// Length of the time windows in which the slowest sample is tracked. The reported maximum covers
/// the current and the previous window.
const SPAN: Duration = Duration::from_secs(60);
/// The newest sample has a weight of 1/`WEIGHT` in the moving average.
const WEIGHT: u32 = 8;

/// Latency statistics for one kind of operation.
#[derive(Clone, Debug, Default)]
pub struct Times {
    /// Number of samples in each bucket. The last bucket has no upper bound.
    pub classes: [u64; BUCKET_BOUNDS.len() + 1],
    /// Sum of all samples.
    pub total: Duration,
    usual: Duration,
    /// The maximum of the current window, and of the previous one.
    slowest: [Duration; 2],
    began: Time,
}

impl Times {
    /// Records an operation that took `took` and finished at `now`.
    pub fn note(&mut self, took: Duration, now: Time) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let class = BUCKET_BOUNDS.partition_point(|longest| *longest < micros);
        if let Some(count) = self.classes.get_mut(class) {
            *count += 1;
        }
        self.total = self.total.saturating_add(took);
        self.usual = if self.count() == 1 {
            took
        } else {
            self.usual - self.usual / WEIGHT + took / WEIGHT
        };
        self.slowest = self.slowest_by(now);
        if now.since(self.began) >= SPAN {
            self.began = now;
        }
        self.slowest[0] = self.slowest[0].max(took);
    }

    /// Returns the number of samples.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.classes.iter().sum()
    }

    /// Returns the exponentially weighted moving average.
    #[must_use]
    pub fn usual(&self) -> Duration {
        self.usual
    }

    /// Returns the maximum over the last one to two minutes.
    #[must_use]
    pub fn slowest(&self, now: Time) -> Duration {
        let [this, before] = self.slowest_by(now);
        this.max(before)
    }

    fn slowest_by(&self, now: Time) -> [Duration; 2] {
        match now.since(self.began) {
            passed if passed >= 2 * SPAN => [Duration::ZERO; 2],
            passed if passed >= SPAN => [Duration::ZERO, self.slowest[0]],
            _ => self.slowest,
        }
    }
}

/// A host's latency statistics since it started.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    /// Time from submitting a write until it is durable.
    pub writes: Times,
    /// Execution time of methods on this host.
    pub methods: Times,
    /// Time from the arrival of a request at this host until its response.
    pub calls: Times,
    /// For the name of each host, the number of its checkpoints that were wrong.
    pub wrong_checkpoints: SortedMap<String, u64>,
    /// Number of times that a local replica has replaced a wrong state.
    pub repairs: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_falls_into_the_first_bucket_that_holds_it() {
        let mut times = Times::default();
        for micros in [1, 100, 101, 11_000_000] {
            times.note(Duration::from_micros(micros), Time::ZERO);
        }
        assert_eq!((times.classes[0], times.classes[1]), (2, 1));
        assert_eq!(times.classes[BUCKET_BOUNDS.len()], 1);
        assert_eq!((times.count(), times.total.as_micros()), (4, 11_000_202));
    }

    #[test]
    fn maximum_is_kept_for_one_to_two_minutes() {
        let mut times = Times::default();
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        times.note(Duration::from_secs(3), at(50));
        times.note(Duration::from_millis(1), at(70));
        assert_eq!(times.slowest(at(100)), Duration::from_secs(3));
        assert_eq!(times.slowest(at(131)), Duration::from_millis(1));
        assert_eq!(times.slowest(at(200)), Duration::ZERO);
    }
}
