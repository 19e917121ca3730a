//! How long things take: classes for `/metrics`, and what `status` shows of the last ones.

use crate::clock::Time;
use std::time::Duration;

/// The longest time of each class, in microseconds; what takes longer has a class of its own.
pub const CLASSES: [u64; 11] = [
    100, 300, 1_000, 3_000, 10_000, 30_000, 100_000, 300_000, 1_000_000, 3_000_000, 10_000_000,
];
/// Slow ones are remembered for one to two of these.
const SPAN: Duration = Duration::from_secs(60);
/// How much the last one counts in the mean.
const WEIGHT: u32 = 8;

/// How long one kind of work took.
#[derive(Clone, Debug, Default)]
pub struct Times {
    /// How many fell into each class; the last one has no bound.
    pub classes: [u64; CLASSES.len() + 1],
    /// All of them together.
    pub total: Duration,
    usual: Duration,
    /// The slowest of this span, and of the one before.
    slowest: [Duration; 2],
    began: Time,
}

impl Times {
    /// One took so long, and is over now.
    pub fn note(&mut self, took: Duration, now: Time) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        let class = CLASSES.partition_point(|longest| *longest < micros);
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

    /// How many there were.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.classes.iter().sum()
    }

    /// A mean in which the last ones count most.
    #[must_use]
    pub fn usual(&self) -> Duration {
        self.usual
    }

    /// The slowest of the last one to two minutes.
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

/// What a host has counted since it started.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    /// From a write to the moment when it is durable.
    pub writes: Times,
    /// Methods, as long as they ran here.
    pub methods: Times,
    /// Calls, from the request's arrival here to its answer.
    pub calls: Times,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_falls_into_the_first_class_that_holds_it() {
        let mut times = Times::default();
        for micros in [1, 100, 101, 11_000_000] {
            times.note(Duration::from_micros(micros), Time::ZERO);
        }
        assert_eq!((times.classes[0], times.classes[1]), (2, 1));
        assert_eq!(times.classes[CLASSES.len()], 1);
        assert_eq!((times.count(), times.total.as_micros()), (4, 11_000_202));
    }

    #[test]
    fn a_slow_one_is_remembered_for_a_minute_or_two() {
        let mut times = Times::default();
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        times.note(Duration::from_secs(3), at(50));
        times.note(Duration::from_millis(1), at(70));
        assert_eq!(times.slowest(at(100)), Duration::from_secs(3));
        assert_eq!(times.slowest(at(131)), Duration::from_millis(1));
        assert_eq!(times.slowest(at(200)), Duration::ZERO);
    }
}
