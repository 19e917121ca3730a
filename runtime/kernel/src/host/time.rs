//! Drives the cluster clock, and logs when the system clock is far from it.

use super::Host;
use super::clocks::Clocks;
use crate::effect::Effect;
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;

/// A system clock that is this far from the cluster clock is logged, in nanoseconds.
const LOGGED_MIN: u64 = 250_000_000;

/// Once corrections have advanced the cluster clock by this much, all replicas check their timers.
const ADVANCE_MAX_NANOS: i64 = 10_000_000;

/// The cluster clock, and what the host has done about its corrections.
pub(super) struct ClockState {
    pub clocks: Clocks,
    /// Whether the log has said that the system clock is far from the cluster clock.
    has_wrong_clock: bool,
    /// The lowest offset of the cluster clock since all replicas last checked their timers.
    followed_offset: i64,
}

impl ClockState {
    pub fn new(clocks: Clocks) -> Self {
        Self {
            clocks,
            has_wrong_clock: false,
            followed_offset: i64::MAX,
        }
    }

    /// Whether all replicas must check their timers now.
    fn has_advanced(&mut self) -> bool {
        let offset = self.clocks.offset();
        let has_advanced = offset.saturating_sub(self.followed_offset) > ADVANCE_MAX_NANOS;
        if has_advanced || offset < self.followed_offset {
            self.followed_offset = offset;
        }
        has_advanced
    }

    /// Returns the log line for a system clock that has become wrong, or right again.
    fn clock_note(&mut self) -> Option<String> {
        let correction = self.clocks.correction();
        let limit = if self.has_wrong_clock {
            LOGGED_MIN / 2
        } else {
            LOGGED_MIN
        };
        let is_wrong = correction.unsigned_abs() >= limit;
        match (
            std::mem::replace(&mut self.has_wrong_clock, is_wrong),
            is_wrong,
        ) {
            (false, true) => Some(format!(
                "the clock of this host is {:.1} s {} most hosts, so now () uses their time; \
                 check the clock synchronisation",
                correction.unsigned_abs() as f64 / 1e9,
                if correction < 0 { "ahead of" } else { "behind" }
            )),
            (true, false) => Some("the clock of this host agrees with most hosts again".to_owned()),
            (false, false) | (true, true) => None,
        }
    }
}

impl Host {
    /// Sets the host's system time. If this is never called, the `now` of events is used instead.
    pub fn set_system_time(&mut self, system: Time, now: Time) {
        self.time.clocks.set_own(system, now);
    }

    /// Corrects the cluster clock, and lets these replicas check their timers and whether their
    /// `now ()` is frozen. Called at each heartbeat.
    pub(super) fn tend_clocks(
        &mut self,
        servers: &[ServerId],
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        self.time
            .clocks
            .tick(self.peers.len(), now.since(self.started), now);
        effects.extend(self.time.clock_note().map(Effect::Note));
        if self.time.has_advanced() {
            self.visit_all(now, effects, |replica, cx| {
                replica.follow_clock(cx);
                Ok(())
            })?;
        }
        servers.iter().try_for_each(|server| {
            self.visit(*server, now, effects, |replica, cx| {
                replica.follow_clock(cx);
                replica.watch_time(cx);
                replica.watch_method(cx);
                replica.abandon_if_reached(cx);
                replica.repeat_cancellations(cx)
            })
        })
    }
}
