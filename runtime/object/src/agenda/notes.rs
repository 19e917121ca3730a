//! An agenda's metadata: its program, a pause of its ticks, and the failures of its timers.

use super::{Agenda, Entries};
use cmsl_base::wire_struct;

/// Time for which the failure of a timer is reported, in nanoseconds.
const REPORTED_FOR: i64 = 300_000_000_000;

/// All fields have their default values under cluster version 3. Times are nanoseconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Notes {
    /// The fingerprint of the code that has tested the conditions and suspended the timers.
    pub program: Option<u64>,
    /// The time of a tick that was abandoned, if the next one would block the server again.
    pub paused_at: Option<i64>,
    /// The number of runs of timers that have raised an exception.
    pub failures: u64,
    /// The time and the method of the latest such run of a timer that runs only once.
    pub last_failure: Option<(i64, String)>,
}

wire_struct!(Notes, 4, { program, paused_at, failures as Varint, last_failure });

impl Notes {
    pub(super) fn rewind(&mut self, now: i64) {
        self.paused_at = self.paused_at.map(|at| at.min(now));
        if let Some((at, _)) = &mut self.last_failure {
            *at = now.min(*at);
        }
    }
}

fn first_method(timers: &Entries) -> Option<&str> {
    timers.get_min().map(|(_, timer)| timer.method_name())
}

impl Agenda {
    /// Returns the fingerprint of the code that last worked on the agenda, from cluster version 4.
    pub fn program(&self) -> Option<u64> {
        self.notes.program
    }

    /// Whether another version of the program might run something that this one does not.
    pub fn depends_on_program(&self) -> bool {
        !self.waiting.is_empty() || !self.suspended.is_empty() || self.is_paused()
    }

    /// Whether the hosts should send no tick for a while.
    pub fn is_paused(&self) -> bool {
        self.notes.paused_at.is_some()
    }

    /// Returns the number of runs of timers that have raised an exception.
    pub fn failure_count(&self) -> u64 {
        self.notes.failures
    }

    pub fn suspended_count(&self) -> usize {
        self.suspended.len()
    }

    pub fn suspended_method(&self) -> Option<&str> {
        first_method(&self.suspended)
    }

    /// Returns the method of a periodic timer whose latest run failed, or of another that failed recently.
    pub fn failing_method(&self, now: i64) -> Option<&str> {
        let last = self.notes.last_failure.as_ref();
        let recent = last.filter(|(at, _)| now.saturating_sub(*at) < REPORTED_FOR);
        first_method(&self.failing).or(recent.map(|(_, method)| method.as_str()))
    }

    /// Returns the time, the number and the signature of each timer that is due at `now`, in order.
    pub fn due_timers(&self, now: i64) -> impl Iterator<Item = ((i64, u64), &str)> {
        let timers = self.timers_by_due.iter().map(|(key, it)| (*key, &*it.name));
        timers.take_while(move |((due, _), _)| *due <= now)
    }

    /// Returns the time and the method of the next timer.
    pub fn next_timer(&self) -> Option<(i64, &str)> {
        self.first_timer()
            .map(|timer| (timer.due, timer.method_name()))
    }
}
