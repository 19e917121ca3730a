//! The system clocks of the simulated machines, which may be wrong, drift and step.
//!
//! A process measures timeouts on a monotonic clock, which starts at the system time and ignores
//! later steps. To model this, every setting of a clock is kept under a number, and a kernel or a
//! thread keeps the setting with which it started. A kernel also reads the current setting.

use super::BEGIN;
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::sorted::SortedMap;
use std::time::Duration;

const MILLION: i128 = 1_000_000;

/// The error of a clock.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Skew {
    /// Nanoseconds by which the clock is ahead at the beginning of the run.
    offset: i64,
    /// The rate at which the clock gains time, in parts per million.
    drift: i32,
}

impl Skew {
    /// Returns the skew of a clock that is `ahead` nanoseconds ahead at the true time `now`.
    pub(crate) fn at(now: Time, ahead: i64, drift: i32) -> Self {
        let gained = Self { offset: 0, drift }.local(now).nanos() - now.nanos();
        Self {
            offset: ahead - gained,
            drift,
        }
    }

    fn stepped(self, time: Duration) -> Self {
        let offset = self.offset + i64::try_from(time.as_nanos()).unwrap_or_default();
        Self { offset, ..self }
    }

    fn rate(self) -> i128 {
        MILLION + i128::from(self.drift)
    }

    /// Converts true time to the machine's time.
    pub(crate) fn local(self, time: Time) -> Time {
        let mut elapsed = i128::from(time.nanos()) - i128::from(BEGIN.nanos());
        if self.drift != 0 {
            elapsed = (elapsed * self.rate()).div_euclid(MILLION);
        }
        after_begin(elapsed + i128::from(self.offset))
    }

    /// Returns the first true time at which the clock shows `shown` or more.
    pub(crate) fn true_time(self, shown: Time) -> Time {
        if shown == Time::NEVER {
            return shown;
        }
        let start = i128::from(BEGIN.nanos()) + i128::from(self.offset);
        let mut elapsed = i128::from(shown.nanos()) - start;
        if self.drift != 0 {
            elapsed = (elapsed * MILLION + self.rate() - 1).div_euclid(self.rate());
        }
        after_begin(elapsed)
    }
}

fn after_begin(nanos: i128) -> Time {
    i64::try_from(i128::from(BEGIN.nanos()) + nanos).map_or(Time::NEVER, Time::from_nanos)
}

/// All settings that the clocks have had. Number 0 is the true time.
#[derive(Default)]
pub(crate) struct Clocks {
    settings: SortedMap<u64, Skew>,
    current: SortedMap<HostId, u64>,
    /// The idle time that has been skipped, by which all correct clocks are ahead of the true time.
    skipped: Duration,
}

impl Clocks {
    /// Gives a machine's clock this error against the correct clocks.
    pub(crate) fn set(&mut self, machine: HostId, skew: Skew) {
        self.add(machine, skew.stepped(self.skipped));
    }

    /// Steps the clocks of these machines, and that of `main`.
    pub(crate) fn skip(&mut self, machines: impl Iterator<Item = HostId>, time: Duration) {
        self.skipped += time;
        for machine in machines {
            self.add(machine, self.setting(self.current(machine)).stepped(time));
        }
    }

    pub(crate) fn skipped(&self) -> Duration {
        self.skipped
    }

    pub(crate) fn of_main(&self) -> Skew {
        Skew::default().stepped(self.skipped)
    }

    fn add(&mut self, machine: HostId, skew: Skew) {
        let number = self.settings.len() as u64 + 1;
        self.settings.insert(number, skew);
        self.current.insert(machine, number);
    }

    /// Returns the number of a machine's current setting.
    pub(crate) fn current(&self, machine: HostId) -> u64 {
        self.current.get(&machine).copied().unwrap_or(0)
    }

    pub(crate) fn setting(&self, number: u64) -> Skew {
        self.settings.get(&number).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timer_of_a_drifting_clock_never_fires_early() {
        let now = BEGIN + Duration::from_secs(7);
        for drift in [-999, 0, 1, 500] {
            let skew = Skew::at(now, -3_000, drift);
            assert_eq!(skew.local(now).nanos(), now.nanos() - 3_000);
            for nanos in (0..5_000_000).step_by(9_973) {
                let due = now + Duration::from_nanos(nanos);
                let fires = skew.true_time(due);
                assert!(skew.local(fires) >= due);
                assert!(skew.local(Time::from_nanos(fires.nanos() - 1)) < due);
            }
        }
    }
}
