//! Delivers ticks to the core, and limits their share of the time on a crowded host.

use super::Driver;
use crate::host::Event;
use crate::host::failure_detector::HEARTBEAT;
use crate::job::Job;
use cmsl_base::clock::Time;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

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
    pub(super) fn tick(self: &Arc<Self>) -> Option<Job> {
        let mut crowded_since = None;
        let ready = self.handle(|host, now, effects| {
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
        ready
    }

    /// Runs on a dedicated thread, so that a hung method cannot delay heartbeats.
    pub(super) fn run_timer(self: &Arc<Self>) {
        loop {
            let mut core = self.core.lock();
            if self.ending.is_over() {
                return;
            }
            let wake = core.host.wake();
            let now = self.clock.now();
            if now < wake {
                core.scheduled = wake;
                let pause = wake.since(now);
                // The loop recomputes the deadline, so spurious wakeups are harmless.
                drop(self.timer.wait_timeout(core, pause));
                continue;
            }
            drop(core);
            self.run_in_background(self.tick());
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
