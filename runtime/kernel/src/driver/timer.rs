//! Delivers ticks to the core, limits their share of the time on a crowded host, and watches the runners.

use super::Driver;
use super::event_queue::ThreadKind;
use super::runners::METHOD_MAX;
use crate::host::Event;
use crate::host::failure_detector::HEARTBEAT;
use cmsl_base::clock::Time;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

/// On a crowded host, a round of ticks is followed by a rest of this multiple of its duration. That
/// leaves time for the heartbeats of the other hosts, and for calls.
const REST_FACTOR: u32 = 3;
/// A round may have been long only because the process was paused.
const REST_MAX: Duration = Duration::from_secs(2);

/// The end of the current rest, before which a tick serves only the host itself and the directory.
#[derive(Default)]
pub(super) struct Rest(AtomicI64);

impl Rest {
    fn left(&self, now: Time) -> Duration {
        Time::from_nanos(self.0.load(Ordering::Relaxed)).since(now)
    }
}

impl Driver {
    /// Runs a round with one tick. See `handle`.
    pub(super) fn tick(self: &Arc<Self>) {
        let mut crowded_since = None;
        self.handle(&mut ThreadKind::Other, |host, now, effects| {
            let is_resting = !self.rest.left(now).is_zero();
            crowded_since = (host.is_crowded() && !is_resting).then_some(now);
            host.set_lag(self.event_queue.lag(), now);
            host.handle(
                if is_resting {
                    Event::BriefTick
                } else {
                    Event::Tick
                },
                now,
                effects,
            );
        });
        if let Some(began) = crowded_since {
            let now = self.clock.now();
            let end = now + (now.since(began) * REST_FACTOR).min(REST_MAX);
            self.rest.0.store(end.nanos(), Ordering::Relaxed);
        }
    }

    /// Replaces the runners whose methods hang, and flushes the buffers that have waited for them.
    fn check_runners(self: &Arc<Self>) {
        let (has_dismissed, runner) = self.runners.dismiss_overdue(Instant::now());
        self.start_runner(runner);
        if has_dismissed {
            self.handle(&mut ThreadKind::Other, |_, _, _| {});
            self.flush_writes();
        }
    }

    /// Runs on a dedicated thread, so that a hung method cannot delay heartbeats.
    pub(super) fn run_timer(self: &Arc<Self>) {
        loop {
            self.check_runners();
            let mut core = self.core.lock();
            if self.ending.is_over() {
                return;
            }
            let wake = core.host.wake();
            let now = self.clock.now();
            if now < wake {
                let check = self.runners.needs_check().then(|| now + METHOD_MAX);
                let wake = check.map_or(wake, |check| check.min(wake));
                core.scheduled = wake;
                let pause = wake.since(now);
                // The loop recomputes the deadline, so spurious wakeups are harmless.
                drop(self.timer.wait_timeout(core, pause));
                continue;
            }
            drop(core);
            self.tick();
            self.flush_writes();
            if self.worker_runs_methods.load(Ordering::Relaxed) {
                // The worker that runs a method may be the one that was polling the network for all
                // tasks. Spawning a task wakes another worker, which takes over the polling.
                self.runtime.spawn(std::future::ready(()));
            }
            std::thread::sleep(self.rest.left(self.clock.now()).min(HEARTBEAT));
        }
    }
}
