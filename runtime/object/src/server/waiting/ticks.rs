//! Runs the timers that are due, and records those that fail or cannot run.
//!
//! A tick is short, so that other calls get their turn during a backlog of timers. A leader ends it by
//! its own clock. If all replicas execute it, it runs a fixed number of timers. The host sends several
//! ticks at once if calls would otherwise crowd out the timers.

use super::{Caller, Command, METHODS_MAX, RETRY_DELAY, Replica};
use crate::agenda::{Change, Entry, Queue, TimerState};
use crate::context::monotonic_time;
use crate::limits::ABANDONED;
use crate::{Environment, Execution, Executors, Verdict};
use cmsl_client::message::blocked::is_repeatable_timer;
use std::sync::Arc;

/// Time after which a leader starts no further timer. All times are in nanoseconds.
const LEADER_SLICE: i64 = 20_000_000;
/// Maximum number of timers in a tick that all replicas execute.
const AGREED_TIMERS_MAX: usize = 4;
/// Time after an abandoned tick in which others do nothing, because they were queued behind it. The hosts
/// pause for longer.
const QUEUED_TICKS_WITHIN: u64 = 240_000_000_000;
/// Maximum number of warnings that wait for the host, which takes them after each command.
const WARNINGS_MAX: usize = 4096;

/// Returns the maximum number of timers that one tick runs under cluster version 4.
#[must_use]
pub const fn timers_per_tick(all_execute: bool) -> usize {
    if all_execute {
        AGREED_TIMERS_MAX
    } else {
        METHODS_MAX
    }
}

fn all_execute(environment: &Environment) -> bool {
    matches!(environment.timing.executors, Executors::All { .. })
}

fn has_changed_others(environment: &Environment) -> bool {
    let progress = environment.connector.as_ref().and_then(|it| it.progress());
    progress.is_none_or(|it| it.has_changed_others())
}

impl Replica {
    pub(super) fn tick(&mut self, command: &mut Command<'_>) {
        let (environment, began) = (command.environment, monotonic_time());
        self.agendas.change(Change::Tick);
        if let Some(at) = self.agendas.live().and_then(|it| it.notes.paused_at) {
            if environment.now.abs_diff(at) < QUEUED_TICKS_WITHIN {
                return;
            }
            self.agendas.change_notes(|notes| notes.paused_at = None);
        }
        let backlogs = self.agendas.live().map_or(Vec::new(), |it| it.backlogs());
        if !backlogs.is_empty() && !self.is_turn_of_timers() {
            for queue in backlogs {
                self.wake(queue, command);
            }
        }
        let now = self.dispatch.context().now().0;
        let is_agreed = self.is_current() && all_execute(environment);
        let count_max = if is_agreed {
            AGREED_TIMERS_MAX
        } else {
            usize::MAX
        };
        let mut count = 0;
        while !command.is_full()
            && count < count_max
            && let Some(timer) = self.due_timer(now)
            && (count == 0 || !self.must_give_way(began, environment))
            && !self.postpones(&timer, command)
        {
            self.run_timer(&timer, now, command);
            count += 1;
        }
    }

    /// Whether this tick leaves the backlog of waiting calls for later. One such call can end a tick, so
    /// they take turns with the timers.
    fn is_turn_of_timers(&self) -> bool {
        let is_odd = self.agendas.live().is_some_and(|it| it.ticks() % 2 == 1);
        self.is_current() && is_odd && self.due_timer(self.dispatch.context().now().0).is_some()
    }

    fn due_timer(&self, now: i64) -> Option<Arc<Entry>> {
        self.agendas
            .live()?
            .first_timer()
            .filter(|timer| timer.due <= now)
            .cloned()
    }

    /// Whether the tick must end before another timer. A timer that has changed other servers is
    /// committed first, so that abandoning a later one cannot roll it back.
    fn must_give_way(&self, began: i64, environment: &Environment) -> bool {
        let is_leader = environment.timing.executors == Executors::One;
        let is_late = || monotonic_time().saturating_sub(began) >= LEADER_SLICE;
        match &environment.connector {
            None => is_leader && is_late(),
            Some(_) if !self.is_current() => false,
            Some(connector) => {
                connector.has_marked_method()
                    || (is_leader && connector.drawn(is_late).unwrap_or(true))
            }
        }
    }

    /// Removes a timer that is about to run, or sets it to its next period.
    fn advance_timer(&mut self, timer: &Entry, now: i64) {
        let missed = now
            .saturating_sub(timer.due)
            .max(0)
            .checked_div(timer.period);
        self.agendas.change(match missed {
            Some(missed) => Change::Set(Arc::new(Entry {
                due: timer
                    .due
                    .saturating_add(timer.period.saturating_mul(missed + 1)),
                state: TimerState::Set,
                ..timer.clone()
            })),
            None => Change::Cancel(timer.number),
        });
    }

    fn run_timer(&mut self, timer: &Arc<Entry>, now: i64, command: &mut Command<'_>) {
        self.advance_timer(timer, now);
        command.bytes += timer.bytes.len();
        let ((mut why, details), has_started) = match self.run_later(timer, Caller::Timer, command)
        {
            Some((_, true)) => return self.wake(Queue::of_call(&timer.bytes), command),
            Some((execution, _)) if execution.verdict == Verdict::Completed => return,
            Some((execution, _)) => (self.exception_in(&execution.reply), !self.has_refused),
            None => {
                let why = "its method has `when`, and the condition is false";
                ((why.to_owned(), String::new()), false)
            }
        };
        if has_started || !self.is_current() {
            if self.is_current()
                && why
                    .strip_prefix("reentrant_call: ")
                    .is_some_and(is_repeatable_timer)
                && !has_changed_others(command.environment)
            {
                // It has no caller who could try again.
                why += " (the timer will run again)";
                let delay = match timer.period {
                    0 => RETRY_DELAY,
                    period => RETRY_DELAY.min(period / 10 + 1),
                };
                let due = self.dispatch.context().now().0.saturating_add(delay);
                self.agendas.change(Change::Set(Arc::new(Entry {
                    due,
                    ..Entry::clone(timer)
                })));
            }
            return self.record_failure(timer, &(why + &details), now);
        }
        let state = TimerState::Suspended;
        self.agendas.change(Change::Set(Arc::new(Entry {
            state,
            ..Entry::clone(timer)
        })));
        command.bytes += timer.bytes.len() + 2 * timer.name.len();
        self.warn(format!(
            "the timer for `{}` cannot run, and is kept until the program changes: {why}",
            timer.name
        ));
    }

    /// Returns the class and the message of an exception, and its details.
    fn exception_in(&self, reply: &[u8]) -> (String, String) {
        // Decoding creates the exception's objects, which must not stay in the heap.
        let cx = &mut *crate::Context::of_replica(self.code);
        let raised = crate::decode_reply::<()>(reply, cx).err();
        let Some(raised) = raised else {
            return Default::default();
        };
        let (class, message) = raised.describe(cx);
        let details = raised.details(cx).into_iter();
        let details = details.map(|line| format!("; {line}"));
        (format!("{class}: {message}"), details.collect())
    }

    fn record_failure(&mut self, timer: &Entry, why: &str, now: i64) {
        self.warn(format!("the timer for `{}` failed: {why}", timer.name));
        if !self.is_current() {
            return;
        }
        let runs_again = self
            .agendas
            .live()
            .is_some_and(|it| it.timer(timer.number).is_some());
        if runs_again {
            self.agendas
                .change(Change::Mark(timer.number, TimerState::Failing));
        }
        self.agendas.change_notes(|notes| {
            notes.failures = notes.failures.saturating_add(1);
            if !runs_again {
                notes.last_failure = Some((now, timer.method_name().to_owned()));
            }
        });
    }

    pub(in crate::server) fn warn(&mut self, warning: String) {
        if self.timer_warnings.len() < WARNINGS_MAX {
            self.timer_warnings.push(warning);
        }
    }

    pub(super) fn abandon_timer(&mut self, number: u64, environment: &Environment) {
        if let Some(timer) = self.agendas.live().and_then(|it| it.timer(number)).cloned() {
            self.advance_timer(&timer, environment.now);
            self.record_failure(&timer, ABANDONED, environment.now);
        }
    }

    /// If the endless timer is unknown, it would block the server again at once. A pause leaves time for
    /// the upgrade to a corrected program.
    pub(super) fn abandon_tick(&mut self, is_culprit_unknown: bool, environment: &Environment) {
        self.agendas.change(Change::Tick);
        if is_culprit_unknown && all_execute(environment) {
            self.agendas
                .change_notes(|notes| notes.paused_at = Some(environment.now));
        }
    }

    /// Executes `DROP_TIMERS`, whose result is the number of timers that it removes.
    pub(super) fn drop_suspended(&mut self) -> Execution {
        let count = self.agendas.live().map_or(0, |it| it.suspended_count()) as u64;
        if count > 0 {
            self.agendas.change(Change::DropSuspended);
        }
        self.nothing([&[cmsl_client::call::RESULT][..], &count.to_le_bytes()].concat())
    }
}
