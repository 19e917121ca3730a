//! The operating system's clock. Only the code that performs I/O reads it. The state machines
//! receive the time as an argument, so that they can be simulated.

use crate::clock::Time;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// A clock that starts at the system time and advances with the monotonic clock, so it never runs
/// backwards.
#[derive(Clone, Copy, Debug)]
pub struct WallClock {
    start: Instant,
    origin: Time,
}

impl WallClock {
    #[must_use]
    pub fn new() -> Self {
        Self {
            start: Instant::now(),
            origin: system_time(),
        }
    }

    #[must_use]
    pub fn now(&self) -> Time {
        self.origin + self.start.elapsed()
    }

    /// Converts a time of this clock to an instant of the monotonic clock.
    #[must_use]
    pub fn instant(&self, time: Time) -> Instant {
        self.start + time.since(self.origin)
    }
}

impl Default for WallClock {
    fn default() -> Self {
        Self::new()
    }
}

/// Reads the system clock, which jumps when it is set and when the machine resumes from suspend.
#[must_use]
pub fn system_time() -> Time {
    Time::ZERO
        + SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
}

/// Returns the time that an environment variable gives in seconds, unless it is missing or invalid.
pub fn seconds_variable(name: &str) -> Option<Duration> {
    Duration::try_from_secs_f64(std::env::var(name).ok()?.parse().ok()?).ok()
}

/// Returns random bits seeded by the operating system.
#[must_use]
pub fn random_bits() -> u64 {
    use std::hash::{BuildHasher, Hasher};
    // `RandomState` takes its key from the operating system and changes it on every call.
    std::collections::hash_map::RandomState::new()
        .build_hasher()
        .finish()
}
