//! Tells a simulation how long a host has nothing to do.

use super::Host;
use cmsl_base::clock::Time;

/// The work that lies ahead of a host on which no method runs.
pub struct Idle {
    /// The time of the first timer on the cluster clock, or [`Time::NEVER`].
    pub next_timer: Time,
    pub has_waiting_calls: bool,
}

impl Host {
    /// Returns `None` if a method is running, or if a server measures time in another way than by the
    /// cluster clock.
    #[must_use]
    pub fn idle(&self) -> Option<Idle> {
        let mut idle = Idle {
            next_timer: Time::NEVER,
            has_waiting_calls: false,
        };
        for replica in self.replicas.values() {
            let (next_timer, has_waiting_calls) = replica.idle_until()?;
            idle.next_timer = idle.next_timer.min(next_timer);
            idle.has_waiting_calls |= has_waiting_calls;
        }
        Some(idle)
    }
}
