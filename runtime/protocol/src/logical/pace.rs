//! Slows the members down while a spare cannot catch up with them.
//!
//! A spare executes the same methods as the members. If those are always busy, it stays equally far behind
//! and never joins. So while a spare makes progress but stays behind, each member pauses for a fifth of the
//! time in which it would execute methods. The time is sampled at the heartbeats.

use std::time::Duration;

use crate::LogIndex;
use cmsl_base::clock::Time;

/// Interval at which a member checks the progress of the spares.
const WINDOW: Duration = Duration::from_secs(2);
/// Number of busy heartbeat intervals for each one that is paused.
const BUSY_PER_PAUSE: u32 = 4;
/// Maximum number of paused intervals after one long method.
const PAUSES_MAX: u32 = 20;

#[derive(Debug, Clone, Default)]
pub(super) struct Pace {
    /// The start of the current window, and the position of the spare then. `None` while no spare is behind.
    window: Option<(Time, LogIndex)>,
    /// Whether the spare has advanced in the last window. One that is stuck gains nothing from a pause.
    has_advanced: bool,
    /// Number of busy intervals for which the member has not paused yet.
    busy: u32,
}

impl Pace {
    /// Called at each heartbeat. `behind` is the last executed command of the best spare that is behind.
    pub(super) fn beat(&mut self, behind: Option<LogIndex>, is_executing: bool, now: Time) {
        let Some(position) = behind else {
            return *self = Self::default();
        };
        let (since, before) = *self.window.get_or_insert((now, position));
        if now.since(since) >= WINDOW {
            (self.window, self.has_advanced) = (Some((now, position)), position > before);
        }
        if is_executing {
            self.busy = (self.busy + u32::from(self.has_advanced)).min(BUSY_PER_PAUSE * PAUSES_MAX);
        } else if self.is_pausing() {
            self.busy -= BUSY_PER_PAUSE;
        }
    }

    /// Whether the member must not begin to execute a request.
    pub(super) fn is_pausing(&self) -> bool {
        self.busy >= BUSY_PER_PAUSE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of 1,000 intervals a saturated member pauses for.
    fn pauses(spare: impl Fn(u32) -> Option<u32>) -> usize {
        let mut pace = Pace::default();
        let is_paused = |beat: &u32| {
            let position = spare(*beat).map(|it| LogIndex(it.into()));
            let now = Time::ZERO + Duration::from_millis(50) * *beat;
            pace.beat(position, !pace.is_pausing(), now);
            pace.is_pausing()
        };
        (0..1000).filter(is_paused).count()
    }

    #[test]
    fn member_pauses_only_for_a_spare_that_advances_but_stays_behind() {
        assert_eq!(pauses(Some), (1000 - 40) / 5);
        assert_eq!(pauses(|_| None), 0);
        assert_eq!(pauses(|_| Some(7)), 0);
        assert_eq!(pauses(|beat| (beat % 30 > 0).then_some(beat)), 0);
    }
}
