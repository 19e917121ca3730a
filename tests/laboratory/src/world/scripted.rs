//! Runs a scripted scenario instead of random faults.

use super::*;
use crate::scenario::{CrashAt, Scenario, ScriptedEvent, Unsynced};

/// The seed for the remaining randomness in a scenario.
const SEED: u64 = 0xca1f;

/// The remaining events of a scenario, and the planned crash.
#[derive(Debug, Default)]
pub(super) struct Scripted {
    scripted_events: VecDeque<(Duration, ScriptedEvent)>,
    lasts: Duration,
    crash: Option<CrashAt>,
}

/// Runs a scenario, optionally with a crash at one effect. The values in `plan` do not affect the
/// run.
#[must_use]
pub fn play(scenario: &Scenario, plan: &Plan, crash: Option<CrashAt>) -> Report {
    let plan = Plan {
        changing: None,
        declines: false,
        replica_count: scenario.replica_count,
        ..plan.clone()
    };
    let mut world = World::with(SEED, &plan, |_| scenario.swarm());
    world.clients = (0..)
        .zip(&scenario.clients)
        .map(|(index, script)| {
            Client::scripted(index, scenario.replica_count, script, &mut world.random)
        })
        .collect();
    world.scripted = Some(Scripted {
        scripted_events: scenario.scripted_events.iter().copied().collect(),
        lasts: scenario.lasts,
        crash,
    });
    world.play();
    world.report(SEED).0
}

impl World {
    /// Crashes the replica if a crash is planned at this `moment` of its current effect. Returns
    /// whether it crashed.
    pub(super) fn crashes_as_planned(&mut self, index: usize, moment: Moment) -> bool {
        let Some(host) = self.hosts.get(index) else {
            return false;
        };
        let scripted = self.scripted.as_mut();
        let effect = host.effects;
        let crash = scripted.and_then(|scripted| {
            scripted.crash.take_if(|crash| {
                (crash.replica_id, crash.effect, crash.moment) == (index, effect, moment)
            })
        });
        let Some(crash) = crash else {
            return false;
        };
        self.crashed_as_planned = true;
        self.crash_for(index, crash.unsynced, crash.down);
        true
    }

    /// Counts a completed effect. Returns whether the replica crashed after it.
    pub(super) fn effect_is_done(&mut self, index: usize) -> bool {
        let crashed = self.crashes_as_planned(index, Moment::After);
        if let Some(host) = self.hosts.get_mut(index) {
            host.effects += 1;
        }
        crashed
    }

    /// Performs the next scripted event if it is due. Ends all faults at the end of the scenario.
    pub(super) fn next_scripted_event(&mut self) {
        let Some(scripted) = &mut self.scripted else {
            return;
        };
        let now = self.now.since(Time::ZERO);
        let due = scripted.scripted_events.pop_front_if(|(at, _)| *at <= now);
        let next = scripted.scripted_events.front().map(|(at, _)| *at);
        let lasts = scripted.lasts;
        match due {
            Some((_, happening)) => self.happen(happening),
            None if next.is_none() && now >= lasts => {
                self.heal();
                return;
            }
            None => {}
        }
        let at = Time::ZERO + next.unwrap_or(lasts);
        self.at(at.max(self.now), Event::Fault);
    }

    fn happen(&mut self, happening: ScriptedEvent) {
        match happening {
            ScriptedEvent::Cut(from, to) => self.network.cut(from, to),
            ScriptedEvent::Isolate(replica_id) => (0..self.hosts.len())
                .filter(|other| *other != replica_id)
                .for_each(|other| self.network.cut_both(replica_id, other)),
            ScriptedEvent::Repair => self.network.repair(),
            ScriptedEvent::Pause(replica_id, lasting) => {
                if let Some(host) = self.hosts.get_mut(replica_id) {
                    host.paused_until = self.now + lasting;
                    host.pause_noticed = false;
                }
            }
            ScriptedEvent::Stall(replica_id, lasting) => {
                if let Some(host) = self.hosts.get_mut(replica_id) {
                    host.stalled_until = self.now + lasting;
                    host.stall_noticed = false;
                }
            }
            ScriptedEvent::Crash(replica_id, down) => {
                self.crash_for(replica_id, Unsynced::Chance, down);
            }
        }
    }
}
