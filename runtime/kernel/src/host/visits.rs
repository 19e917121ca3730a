//! The ways in which the host runs an operation on a replica. They keep its
//! [schedule](super::schedule) up to date, and stop a replica whose operation fails.

use super::Host;
use super::schedule::{Slot, TICKS_MAX};
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::replica::{HostContext, Replica};
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::thread;

/// Number of replicas that each heartbeat visits in addition to those that are awake.
const ROTATED: usize = 8;

impl Host {
    /// Wakes the local replica of `server`, and runs `operation` on it. Does nothing if there is none.
    pub(super) fn with_replica(
        &mut self,
        server: ServerId,
        now: Time,
        effects: &mut Vec<Effect>,
        operation: impl FnOnce(&mut Replica, &mut HostContext<'_>) -> Result<(), Fatal>,
    ) -> Result<(), Fatal> {
        self.visit(server, now, effects, |replica, cx| {
            replica.wake_up(cx);
            operation(replica, cx)
        })
    }

    /// Like `with_replica`, but a quiet replica stays quiet. If `operation` passes an input to its
    /// state machine, it wakes when its turn comes.
    pub(super) fn visit(
        &mut self,
        server: ServerId,
        now: Time,
        effects: &mut Vec<Effect>,
        operation: impl FnOnce(&mut Replica, &mut HostContext<'_>) -> Result<(), Fatal>,
    ) -> Result<(), Fatal> {
        let sender = self.sender();
        let Some(replica) = self.replicas.get_mut(&server) else {
            return Ok(());
        };
        let mut cx = HostContext {
            me: self.options.me,
            sender,
            now,
            seeds: &mut self.seeds,
            effects,
            for_host: &mut self.for_host,
            counters: &mut self.seen.counters,
            memory: &mut self.memory,
            logs_calls: self.options.logs_calls,
            clocks: &self.clocks,
            detector: &self.detector,
            program: self.program,
            assumes_unchanged: self.options.assumes_unchanged,
            cluster_version: self.upgrade.active,
            is_crowded: self.schedule.is_crowded(),
            is_behind: self.schedule.is_behind(now),
            has_run: self.record.has_run(),
            is_disk_full: self.disks.is_full(),
        };
        let result =
            thread::contain(|| operation(replica, &mut cx).map(|()| replica.current_slot()));
        match result.unwrap_or_else(|why| Err(Fatal::Panicked(server, why))) {
            Ok(slot) => {
                let before = std::mem::replace(&mut replica.slot, slot);
                self.schedule.update(server, before, slot);
                Ok(())
            }
            Err(error) => self.contain(error, effects),
        }
    }

    /// Visits every replica.
    pub(super) fn visit_all(
        &mut self,
        now: Time,
        effects: &mut Vec<Effect>,
        operation: impl Fn(&mut Replica, &mut HostContext<'_>) -> Result<(), Fatal>,
    ) -> Result<(), Fatal> {
        let mut servers = Vec::from_iter(self.replicas.keys().copied()).into_iter();
        servers.try_for_each(|server| self.visit(server, now, effects, &operation))
    }

    /// Wakes the disturbed replicas whose turn has come.
    pub(super) fn give_turns(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        while let Some(server) = self.schedule.next_turn(now) {
            self.with_replica(server, now, effects, |_, _| Ok(()))?;
        }
        Ok(())
    }

    pub(super) fn remove_replica(&mut self, server: ServerId) -> Option<Replica> {
        let replica = self.replicas.remove(&server)?;
        self.schedule.update(server, replica.slot, Slot::NONE);
        self.space.forget(server);
        self.memory.forget(server);
        self.seen.forget(server);
        self.balancing.forget(server);
        Some(replica)
    }

    pub(super) fn awake_replicas(&self) -> impl Iterator<Item = &Replica> + Clone {
        self.schedule
            .awake()
            .filter_map(|it| self.replicas.get(&it))
    }

    /// Returns the replicas that this heartbeat attends to: those that are awake, and a few quiet
    /// ones in rotation. A host that is behind attends to all of them in rotation.
    pub(super) fn next_attended(&mut self, now: Time) -> Vec<ServerId> {
        // The directory is always awake, and has the lowest id.
        let (rotated, awake) = match self.schedule.is_behind(now) {
            true => (TICKS_MAX, 1),
            false => (ROTATED, usize::MAX),
        };
        let rotation = self.replicas.range(self.rotated..).chain(&self.replicas);
        let mut servers = Vec::from_iter(rotation.map(|(id, _)| *id).take(rotated + 1));
        self.rotated = servers.pop().unwrap_or(ServerId::DIRECTORY);
        servers.extend(self.schedule.awake().take(awake));
        servers.sort_unstable();
        servers.dedup();
        servers
    }
}
