//! Tracks the clocks of the hosts, and passes the time that methods see to the replicas.

use super::{Effect, Host};
use crate::clock::Time;
use crate::identity::{HostId, ServerId};
use crate::kernel::fatal::Fatal;
use crate::protocol::Input;

impl Host {
    /// Sets the host's system time. If this is never called, the `now` of events is used instead.
    pub fn set_system_time(&mut self, system: Time, now: Time, effects: &mut Vec<Effect>) {
        let correction = self.clocks.correction();
        if self.clocks.set_own(system, now)
            && let Err(why) = self.clock_changed(correction, now, effects)
        {
            effects.push(Effect::Fail(why));
        }
    }

    /// Records the system time from another host's heartbeat.
    pub(super) fn peer_clock(
        &mut self,
        host: HostId,
        clock: Time,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        let correction = self.clocks.correction();
        let has_changed = self.clocks.heard(host, clock, now);
        if has_changed | self.tick_clocks(now) {
            self.clock_changed(correction, now, effects)?;
        }
        Ok(())
    }

    /// Expires the clocks of unreachable hosts, and lets each replica check whether its `now ()` is
    /// frozen. Called at each heartbeat.
    pub(super) fn tend_clocks(
        &mut self,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        let correction = self.clocks.correction();
        if self.tick_clocks(now) {
            self.clock_changed(correction, now, effects)?;
        }
        let servers: Vec<ServerId> = self.replicas.keys().copied().collect();
        servers.into_iter().try_for_each(|server| {
            self.with_replica(server, now, effects, |replica, cx| {
                replica.watch_time(cx);
                Ok(())
            })
        })
    }

    fn tick_clocks(&mut self, now: Time) -> bool {
        self.clocks
            .tick(self.peers.len(), now.since(self.started), now)
    }

    fn clock_changed(
        &mut self,
        former_correction: i64,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        match (former_correction, self.clocks.correction()) {
            (0, correction) if correction != 0 => effects.push(Effect::Note(format!(
                "the clock of this host is {:.1} s {} most hosts, so now () uses their time; \
                 check the clock synchronisation",
                correction.unsigned_abs() as f64 / 1e9,
                if correction < 0 { "ahead of" } else { "behind" }
            ))),
            (former, 0) if former != 0 => effects.push(Effect::Note(
                "now () uses the clock of this host again".to_owned(),
            )),
            _ => {}
        }
        let offset = self.clocks.offset();
        let servers: Vec<ServerId> = self.replicas.keys().copied().collect();
        servers.into_iter().try_for_each(|server| {
            self.with_replica(server, now, effects, |replica, cx| {
                replica.step(Input::Clock(offset), cx)
            })
        })
    }
}
