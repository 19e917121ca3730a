//! The type of time for the state machines (the replication protocols and the kernel). They do no
//! I/O, and receive the current time as an argument.
//!
//! Nothing here reads a clock. The *driver*, which is the code that runs a state machine and
//! performs its I/O, reads the system clock **once** at startup. It advances that value with the
//! monotonic clock, so time never runs backwards within a process. `now ()` in CMSL programs adds
//! the current difference between the system clock and this time. No safety property may depend on
//! either value.

use crate::wire_struct;
use std::ops::{Add, Sub};
use std::time::Duration;

/// A point in time, in nanoseconds since the Unix epoch. In the simulator it is virtual time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Time(i64);

impl Time {
    /// The origin, which is earlier than any time that a driver passes.
    pub const ZERO: Time = Time(0);
    /// A time that is never reached.
    pub const NEVER: Time = Time(i64::MAX);

    #[must_use]
    pub const fn from_nanos(nanos: i64) -> Time {
        Time(nanos)
    }

    /// Nanoseconds since [`Time::ZERO`].
    #[must_use]
    pub const fn nanos(self) -> i64 {
        self.0
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is in the future.
    #[must_use]
    pub fn since(self, earlier: Time) -> Duration {
        Duration::from_nanos(u64::try_from(self.0.saturating_sub(earlier.0)).unwrap_or(0))
    }
}

/// Converts a duration to nanoseconds, saturating at `i64::MAX` (292 years).
fn nanos(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}

impl Add<Duration> for Time {
    type Output = Time;

    fn add(self, duration: Duration) -> Time {
        Time(self.0.saturating_add(nanos(duration)))
    }
}

impl Sub<Duration> for Time {
    type Output = Time;

    fn sub(self, duration: Duration) -> Time {
        Time(self.0.saturating_sub(nanos(duration)))
    }
}

wire_struct!(Time, 8, { 0 });

#[cfg(test)]
mod tests {
    use super::Time;
    use std::time::Duration;

    #[test]
    fn time_arithmetic_saturates() {
        let second = Time::ZERO + Duration::from_secs(1);
        assert_eq!(second.nanos(), 1_000_000_000);
        assert_eq!(second.since(Time::ZERO), Duration::from_secs(1));
        assert_eq!(Time::ZERO.since(second), Duration::ZERO);
        assert_eq!(Time::NEVER + Duration::from_secs(1), Time::NEVER);
    }
}
