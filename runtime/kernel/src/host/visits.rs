//! The ways in which the host runs an operation on a replica. They keep its
//! [schedule](super::schedule) up to date, and stop a replica whose operation fails.

use super::Host;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::replica::{HostContext, Replica};
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;

type Operation<'a> = dyn FnMut(&mut Replica, &mut HostContext<'_>) -> Result<(), Fatal> + 'a;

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
        let mut operation = Some(operation);
        self.visit_with(server, now, effects, &mut |replica, cx| {
            operation
                .take()
                .map_or(Ok(()), |operation| operation(replica, cx))
        })
    }

    /// The part of `visit` that need not be compiled again for each operation.
    fn visit_with(
        &mut self,
        server: ServerId,
        now: Time,
        effects: &mut Vec<Effect>,
        operation: &mut Operation<'_>,
    ) -> Result<(), Fatal> {
        let (sender, lacks_disk_space) = (self.sender(), self.lacks_disk_space(server));
        let may_miss_fences = self.may_miss_fences();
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
            clocks: &self.time.clocks,
            detector: &self.detector,
            program: self.program,
            assumes_unchanged: self.options.assumes_unchanged,
            cluster_version: self.upgrade.active,
            is_crowded: self.replicas.schedule().is_crowded(),
            is_behind: self.replicas.schedule().is_behind(now),
            has_run: self.record.has_run(),
            is_disk_full: self.disks.is_full(),
            lacks_disk_space,
            may_miss_fences,
            are_fences_overdue: self.outdated.are_fences_overdue,
            is_upgrading: self.byzantine.as_ref().is_some_and(|it| it.is_upgrading),
            stopping: &self.stopping,
            pause: self.backups.pause(),
        };
        let holders = self.byzantine.as_ref().map(|it| &it.plain.holders);
        let result = self.replicas.run(server, |replica| {
            holders.into_iter().for_each(|it| replica.set_holders(it));
            operation(replica, &mut cx)?;
            (replica.coordinate(&mut cx)).map(|()| replica.rest_if_idle(&mut cx))
        });
        result.or_else(|error| self.contain(error, effects))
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
        while let Some(server) = self.replicas.next_turn(now) {
            self.with_replica(server, now, effects, |_, _| Ok(()))?;
        }
        Ok(())
    }

    pub(super) fn remove_replica(&mut self, server: ServerId) -> Option<Replica> {
        let replica = self.replicas.remove(server)?;
        self.space.forget(server);
        self.memory.forget(server);
        self.seen.forget(server);
        self.balancing.forget(server);
        Some(replica)
    }
}
