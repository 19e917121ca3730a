//! Keeps an operator from abandoning a method that has already finished, where all replicas execute.
//!
//! A replica that restarts runs the logged methods again. Such a *replay* looks like a first execution, but
//! its caller may have a reply. So a replica stores the end of a slow method before it replies, and does not
//! let a quick one be abandoned in the time that its replay could take.
//!
//! The protection ends after a while, since `extern` code can make a replay endless.
//!
//! No ends were stored for commands from cluster version 3 or from a backup, and a replica that is replaced takes
//! its records with it. Only an operator can tell whether such commands had finished.

use crate::{Execution, ExecutionId, LogIndex, Ticket};
use cmsl_base::clock::Time;
use cmsl_base::identity::WAITING_VERSION;
use cmsl_base::wire_struct;
use std::time::Duration;

/// The end of a method is stored if it has taken this long.
const SLOW: Duration = Duration::from_millis(100);
/// A replay counts as endless once it has taken this many times as long as the first execution.
const SLOWDOWN_MAX: u32 = 10;
/// The time assumed for a method that has finished on another replica, or before a backup.
const ASSUMED: Duration = Duration::from_secs(60);

/// The last slow execution that a replica has finished, or else its first one. Stored from cluster version 4 on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finished {
    pub execution: ExecutionId,
    /// The longest time that this execution or an earlier one has taken.
    pub millis: u64,
    /// The last command that may have finished without a record that the server still has.
    pub untracked: LogIndex,
}

wire_struct!(Finished, 4, { execution, millis as Varint, untracked });

#[derive(Debug, Clone, Default)]
pub(crate) struct Replays {
    /// The last command that an earlier process, or a replica that has left, may have executed.
    pub recovered: LogIndex,
    /// When the replica last lacked recorded values that an earlier process may have used.
    pub recovering: Option<Time>,
    /// The latest execution, and when it began.
    running: Option<(Ticket, Time)>,
    /// A result that waits until the end of its execution is durable.
    held: Option<(Ticket, Execution)>,
}

impl Replays {
    /// Called at the end of each step, with the ticket of the latest execution.
    pub fn note_running(&mut self, ticket: Ticket, now: Time) {
        if self.running.is_none_or(|(known, _)| known != ticket) {
            self.running = Some((ticket, now));
        }
    }

    fn age(&self, now: Time) -> Duration {
        self.running
            .map_or(Duration::ZERO, |(_, began)| now.since(began))
    }

    /// Returns the record that must be durable before the running execution may end, if it needs one.
    pub fn record(
        &self,
        stored: Option<Finished>,
        execution: ExecutionId,
        version: u16,
        now: Time,
    ) -> Option<Finished> {
        let age = self.age(now);
        let millis = u64::try_from(age.max(SLOW).as_millis()).unwrap_or(u64::MAX);
        match stored {
            Some(stored) => (age >= SLOW && execution > stored.execution).then(|| Finished {
                execution,
                millis: millis.max(stored.millis),
                ..stored
            }),
            None => (version >= WAITING_VERSION).then(|| Finished {
                execution,
                millis,
                untracked: self.recovered.max(execution.0),
            }),
        }
    }

    /// Whether the replay of a quick method may still be running, because it had to wait for its recorded values.
    pub fn is_recovering(&self, now: Time) -> bool {
        (self.recovering).is_some_and(|it| now.since(it) < SLOW * SLOWDOWN_MAX)
    }

    pub fn hold(&mut self, ticket: Ticket, execution: Execution) {
        self.held = Some((ticket, execution));
    }

    pub fn release(&mut self, ticket: Ticket) -> Option<Execution> {
        let (_, execution) = self.held.take_if(|(held, _)| *held == ticket)?;
        Some(execution)
    }

    /// Whether the running execution may be abandoned. `has_successor` is whether the log has a recorded
    /// value of a later one.
    pub fn may_abandon(
        &self,
        stored: Option<Finished>,
        execution: ExecutionId,
        has_successor: bool,
        now: Time,
    ) -> bool {
        let first_run = match stored.filter(|it| it.execution >= execution) {
            Some(finished) => Duration::from_millis(finished.millis),
            None if has_successor => ASSUMED,
            None if execution.0 <= self.recovered => SLOW,
            None => Duration::ZERO,
        };
        self.age(now) >= first_run.saturating_mul(SLOWDOWN_MAX)
    }

    /// Whether the running execution is known to have finished before, or the replica cannot tell.
    pub fn may_have_finished(
        &self,
        stored: Option<Finished>,
        execution: ExecutionId,
        has_successor: bool,
    ) -> bool {
        let is_untracked = stored.is_none_or(|it| execution.0 <= it.untracked);
        has_successor
            || stored.is_some_and(|it| it.execution >= execution)
            || (is_untracked && execution.0 <= self.recovered)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replay_is_protected_for_ten_times_its_first_duration() {
        let at = |millis| Time::ZERO + Duration::from_millis(millis);
        let execution = |index| (LogIndex(index), 0);
        let mut replays = Replays::default();
        replays.note_running(Ticket(1), at(0));
        assert_eq!(replays.record(None, execution(5), 3, at(4000)), None);
        let first = replays.record(None, execution(1), 4, at(0));
        assert_eq!(replays.record(first, execution(5), 4, at(99)), None);
        let stored = replays.record(first, execution(5), 4, at(4000));
        assert_eq!(replays.record(stored, execution(5), 4, at(5000)), None);

        replays.recovered = LogIndex(6);
        for (index, has_successor, protected) in [
            (4, false, 40_000),
            (5, true, 40_000),
            (6, false, 1000),
            (7, true, 600_000),
        ] {
            let may = |now| replays.may_abandon(stored, execution(index), has_successor, at(now));
            assert_eq!([may(protected - 1), may(protected)], [false, true]);
        }
        assert!(replays.may_abandon(stored, execution(7), false, at(0)));
    }

    #[test]
    fn commands_from_before_the_first_record_may_have_finished() {
        let doubtful = |recovered, stored| {
            let replays = Replays {
                recovered: LogIndex(recovered),
                ..Replays::default()
            };
            let is_doubtful =
                |it: &u64| replays.may_have_finished(stored, (LogIndex(*it), 0), false);
            let record = replays.record(stored, (LogIndex(1), 0), 4, Time::ZERO);
            (Vec::from_iter((1..6).filter(is_doubtful)), record)
        };
        assert!(doubtful(0, None).0.is_empty());
        let (restored, first) = doubtful(3, None);
        assert_eq!(restored, [1, 2, 3]);
        assert_eq!(doubtful(5, first), (vec![1, 2, 3], None));
    }
}
