//! Skips the time in which a test only waits, so that a timer of an hour costs no hour of heartbeats.
//!
//! A skip steps the clock of `main` and the system clocks of all hosts, which the cluster clock follows.
//! The kernels measure their timeouts on monotonic clocks, and notice no gap. A skip ends shortly before
//! the next timer or the end of `main`'s wait, so nothing happens late or out of order.

use super::super::Simulation;
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use std::time::Duration;

/// Time without calls, faults or skips after which a cluster counts as idle.
const IDLE: Duration = Duration::from_millis(100);
/// Time after a fault in which replicas may still be loading their timers.
const RECOVERY: Duration = Duration::from_secs(3);
/// Time that the hosts get to agree on the stepped clock.
const MARGIN: Duration = Duration::from_millis(250);
const SKIP_MIN: Duration = Duration::from_millis(500);
/// Limits all skips together, so that timestamps stay in their range.
const SKIPPED_MAX: Duration = Duration::from_secs(200 * 365 * 86_400);

/// Decides when to skip.
pub(super) struct Skips {
    next_check: Time,
}

impl Skips {
    pub(super) fn new() -> Self {
        let next_check = Time::ZERO;
        Self { next_check }
    }

    /// Skips time if nothing but heartbeats would happen in it. `active` and `faulty` are the times of
    /// the last call and of the last fault.
    pub(super) fn consider(
        &mut self,
        simulation: &mut Simulation,
        active: Time,
        faulty: Option<Time>,
    ) {
        let now = simulation.shared.inner().now;
        if now < self.next_check.max(active + IDLE) || faulty.is_some_and(|at| now < at + RECOVERY)
        {
            return;
        }
        self.next_check = now + IDLE;
        let Some(time) = skippable(simulation).filter(|time| *time >= SKIP_MIN) else {
            return;
        };
        let mut inner = simulation.shared.inner();
        inner
            .clocks
            .skip((0..simulation.options.hosts).map(HostId), time);
        let threads: Vec<_> = inner.threads.keys().copied().collect();
        threads.into_iter().for_each(|main| inner.wake(main));
    }
}

fn skippable(simulation: &Simulation) -> Option<Duration> {
    let (mut next_timer, mut has_waiting_calls) = (Time::NEVER, false);
    for core in simulation
        .hosts
        .iter()
        .filter_map(|host| host.core.as_ref())
    {
        let idle = core.idle()?;
        next_timer = next_timer.min(idle.next_timer);
        has_waiting_calls |= idle.has_waiting_calls;
    }
    let inner = simulation.shared.inner();
    let main = inner.threads.keys().next()?;
    let main_wakes = inner.wakes.get(main).copied().flatten();
    let end = next_timer.min(main_wakes.unwrap_or(Time::NEVER));
    let only_waits = inner.threads.len() == 1 && (main_wakes.is_some() || has_waiting_calls);
    let time = end
        .since(inner.clocks.of_main().local(inner.now))
        .saturating_sub(MARGIN);
    (only_waits && end != Time::NEVER).then(|| time.min(SKIPPED_MAX - inner.clocks.skipped()))
}
