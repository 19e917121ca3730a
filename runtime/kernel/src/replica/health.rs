//! Reports a blocked method and failing timers in the log, the status and the metrics.

use super::{HostContext, Replica};
use crate::effect::Effect;
use crate::monitoring::log::Level;
use cmsl_base::clock::Time;
use cmsl_base::identity::RequestId;
use cmsl_base::sorted::SortedMap;
use cmsl_net::status::{BLOCKED_AFTER, Health, Running};
use std::time::Duration;

/// A replica logs this many warnings at once, and then one in each `WARNING_INTERVAL`.
const WARNING_BURST: u32 = 100;
const WARNING_INTERVAL: Duration = Duration::from_secs(1);
/// Time before the same warning is logged again.
const REPEATED_AFTER: Duration = Duration::from_secs(60);
/// Delay from which a timer counts as overdue.
const OVERDUE_AFTER: Duration = Duration::from_secs(60);
const PAUSED: &str =
    "timers and woken calls are paused for up to 5 minutes, because one of them was abandoned";

#[derive(Default)]
pub(super) struct Alarms {
    /// The number of calls that this replica has refused to break deadlocks.
    pub deadlocks: u64,
    /// The latest of those calls.
    pub refused: Option<RequestId>,
    /// The call whose refusal is not committed yet, and the message of its deadlock.
    pub victim: Option<(RequestId, String)>,
    /// Whether the running method has been logged as blocking the server.
    is_blocked: bool,
    /// The recent warnings, with their times.
    logged: SortedMap<String, Time>,
    /// Each warning advances this time by `WARNING_INTERVAL`.
    spent_until: Time,
    omitted: u64,
}

impl Alarms {
    /// Returns the line for a warning, unless there have been too many.
    fn admit(&mut self, warning: String, now: Time) -> Option<String> {
        self.logged.retain(|_, at| now.since(*at) < REPEATED_AFTER);
        if self.logged.contains_key(&warning)
            || self.spent_until.since(now) >= WARNING_INTERVAL * WARNING_BURST
        {
            self.omitted += 1;
            return None;
        }
        self.spent_until = self.spent_until.max(now) + WARNING_INTERVAL;
        self.logged.insert(warning.clone(), now);
        Some(match std::mem::take(&mut self.omitted) {
            0 => warning,
            count => format!("{warning} (earlier warnings omitted: {count})"),
        })
    }
}

impl Replica {
    /// Logs a warning that may occur very often.
    pub(crate) fn warn(&mut self, warning: String, cx: &mut HostContext<'_>) {
        let (server, class) = (self.entry.id, &self.entry.class);
        let line = self.alarms.admit(warning, cx.now);
        cx.effects
            .extend(line.map(|line| Effect::Note(format!("{server} ({class}): {line}"))));
    }

    pub(super) fn log_timer_warnings(&mut self, cx: &mut HostContext<'_>) {
        let service = self.state.service.as_mut();
        for warning in service.map_or_else(Vec::new, |it| it.take_timer_warnings()) {
            self.warn(warning, cx);
        }
    }

    /// Logs a method once it has run for long. Called at each heartbeat.
    pub(crate) fn watch_method(&mut self, cx: &mut HostContext<'_>) {
        let Some(running) = self.running(cx.now).filter(|it| it.age >= BLOCKED_AFTER) else {
            return;
        };
        if std::mem::replace(&mut self.alarms.is_blocked, true) {
            return;
        }
        let callees = Vec::from_iter(running.calls.iter().map(ToString::to_string));
        let calls = match callees.join(", ") {
            none if none.is_empty() => none,
            callees => format!(", and calls {callees}"),
        };
        cx.effects.push(Effect::Note(format!(
            "{} ({}) is blocked: {} has run for {} s{calls}. If it will not end, run `kernel abandon`",
            self.entry.id, self.entry.class, running.method, running.age.as_secs()
        )));
    }

    pub(super) fn note_unblocked(&mut self, ended: Option<&Running>, cx: &mut HostContext<'_>) {
        if let Some(Running { method, age, .. }) =
            ended.filter(|_| std::mem::take(&mut self.alarms.is_blocked))
        {
            let (server, class, seconds) = (self.entry.id, &self.entry.class, age.as_secs());
            let line = format!(
                "{server} ({class}) is no longer blocked: {method} ended after {seconds} s"
            );
            cx.effects.push(Effect::Log(Level::Info, line));
        }
    }

    /// `clock` is the time of the cluster clock.
    pub(crate) fn health(&self, clock: Time) -> Health {
        let mut health = Health::default();
        health.deadlocks = self.alarms.deadlocks;
        (health.calls, health.call_time) = self.requests.answered;
        health.is_promoted = self.entry.protocol.is_promoted();
        (health.partition, health.keys) = (self.entry.partition_status(), self.attendant.keys);
        health.woken_call = self.watched.activity.woken_call();
        health.is_state_lost = !self.entry.durable && self.machine.status().is_state_lost;
        if self.executions.interrupts.running_ticket().is_some() {
            health.called = self.executions.progress.called_servers();
            health.is_cancelling = self.executions.progress.is_cancelling();
            health.uncancellable_callers = self.uncancellable_callers();
        }
        health.may_have_finished = self.machine.may_have_finished();
        health.needs_migration = self.attendant.needs_migration;
        health.migration_failure = self.migration_failure().map(|it| it.message.clone());
        let Some(agenda) = &self.attendant.agenda else {
            return health;
        };
        health.open_blocks = agenda.record_count() as u64;
        for lock in agenda.locks() {
            let age = clock.since(Time::from_nanos(lock.since));
            health.note_lock(lock.block.0, age);
        }
        health.timer_failures = agenda.failure_count();
        health.suspended_timers = agenda.suspended_count() as u64;
        let suspended = agenda.suspended_method().map(|method| {
            format!("timer {method} cannot run, because no method of the program fits it")
        });
        let failing = agenda
            .failing_method(clock.nanos())
            .map(|method| format!("timer {method} has failed; the log has the exception"));
        let overdue = agenda.next_timer().and_then(|(due, method)| {
            let delay = clock.since(Time::from_nanos(due));
            (delay >= OVERDUE_AFTER)
                .then(|| format!("timer {method} is {} s overdue", delay.as_secs()))
        });
        let is_due = agenda.due().is_some_and(|(due, _)| due <= clock.nanos());
        let paused = (agenda.is_paused() && is_due).then(|| PAUSED.to_owned());
        health.timer_problems = [suspended, failing, paused.or(overdue)]
            .into_iter()
            .flatten()
            .collect();
        health
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_thinned_out_but_never_stop() {
        let mut alarms = Alarms::default();
        let mut admit = |number: u32, seconds| {
            alarms.admit(
                number.to_string(),
                Time::ZERO + Duration::from_secs(seconds),
            )
        };
        assert_eq!((0..150).filter_map(|it| admit(it, 0)).count(), 100);
        assert_eq!(
            admit(5000, 1).unwrap(),
            "5000 (earlier warnings omitted: 50)"
        );
        assert_eq!(admit(5000, 60), None);
        assert_eq!(
            admit(5000, 61).unwrap(),
            "5000 (earlier warnings omitted: 1)"
        );
    }
}
