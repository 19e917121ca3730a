//! Measures the *window* of a server's request ids: the time after which it forgets one.
//!
//! Replies carry no time, so each replica samples how fast its table fills. Once the table has turned
//! over, the samples cover one budget, and the window is their age. Until then it is extrapolated.

use super::{HostContext, Replica};
use crate::effect::Effect;
use cmsl_base::clock::Time;
use cmsl_net::status::RequestIds;
use cmsl_object::ReplyUsage;
use std::collections::VecDeque;
use std::time::Duration;

/// Number of samples for each turnover of the table.
const SAMPLES: u64 = 32;
/// The leader warns about a shorter window.
const WINDOW_MIN: Duration = Duration::from_secs(300);
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct Window {
    usage: ReplyUsage,
    /// Earlier values of `usage.added`, oldest first.
    samples: VecDeque<(Time, u64)>,
    warned: Option<Time>,
}

impl Window {
    /// Returns whether it took a sample.
    fn note(&mut self, usage: ReplyUsage, now: Time) -> bool {
        // A snapshot has replaced the table.
        if usage.added < self.usage.added {
            self.samples.clear();
        }
        self.usage = usage;
        let since = |sample: &(Time, u64)| usage.added - sample.1;
        let is_due = (self.samples.back()).is_none_or(|it| since(it) > usage.budget / SAMPLES);
        if is_due {
            self.samples.push_back((now, usage.added));
        }
        while (self.samples.get(1)).is_some_and(|it| since(it) >= usage.budget) {
            self.samples.pop_front();
        }
        is_due
    }

    /// Returns the age of the oldest sample, and the bytes that were added since.
    fn observed(&self, now: Time) -> Option<(Duration, u64)> {
        let (then, added) = self.samples.front()?;
        Some((now.since(*then), self.usage.added - added)).filter(|it| it.1 > 0)
    }

    pub fn status(&self, now: Time) -> RequestIds {
        let usage = self.usage;
        let seconds = |(age, bytes): (Duration, u64)| {
            (age.as_secs_f64() * usage.budget as f64 / bytes as f64) as u64
        };
        RequestIds {
            count: usage.count,
            bytes: usage.bytes,
            budget_bytes: usage.budget,
            window_seconds: self.observed(now).map(seconds),
        }
    }

    /// Returns the window if ids have been forgotten too early, and a warning is due.
    fn take_warning(&mut self, now: Time) -> Option<Duration> {
        let (age, bytes) = self.observed(now)?;
        let is_quiet = (self.warned).is_some_and(|then| now.since(then) < WARNING_INTERVAL);
        let is_due = bytes >= self.usage.budget && age < WINDOW_MIN && !is_quiet;
        is_due.then_some(age).inspect(|_| self.warned = Some(now))
    }
}

impl Replica {
    pub(super) fn note_replies(&mut self, usage: ReplyUsage, cx: &mut HostContext<'_>) {
        // Replaying the log says nothing about the rate of calls.
        if self.reads_stored_data() {
            self.window.samples.clear();
        }
        if self.window.note(usage, cx.now)
            && self.machine.status().serves
            && let Some(window) = self.window.take_warning(cx.now)
        {
            let (id, class, budget) = (self.entry.id, &self.entry.class, usage.budget >> 20);
            cx.effects.push(Effect::Note(format!(
                "{id} ({class}) forgets request ids after {} s, so a later retry runs again; raise \
                 its budget of {budget} MiB with `kernel request-ids`",
                window.as_secs()
            )));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_is_extrapolated_at_first_and_then_follows_the_rate() {
        let (mut window, mut now, mut added) = (Window::default(), Time::ZERO, 0);
        let mut run = |seconds: u32, rate: u64| {
            let mut warnings = 0;
            for _ in 0..seconds {
                (now, added) = (now + Duration::from_secs(1), added + rate);
                let usage = ReplyUsage {
                    budget: 100_000,
                    added,
                    ..ReplyUsage::default()
                };
                window.note(usage, now);
                warnings += window.take_warning(now).iter().count();
            }
            assert!(window.samples.len() as u64 <= SAMPLES + 2);
            (window.status(now).window_seconds, warnings)
        };
        assert_eq!(run(1, 0), (None, 0));
        assert_eq!(run(10, 1000), (Some(100), 0));
        assert_eq!(run(200, 1000), (Some(100), 1));
        assert_eq!(run(2000, 100), (Some(1000), 0));
    }
}
