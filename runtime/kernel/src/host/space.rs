//! Host-wide memory limits, and compaction on request.
//!
//! Each replica bounds its own queues, but a host can have any number of replicas. At each
//! heartbeat the host adds up their memory use and acts on the totals.

use super::Host;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::monitoring::log::Level;
use crate::replica::{ClientId, Replica};
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::{Sort, SortedMap};
use cmsl_protocol::Footprint;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

/// Memory budget for *history*, the past commands that replicas keep in memory. Only the amount by
/// which a server's history exceeds the size of its snapshot counts, because replacing a smaller
/// history with a snapshot would write more than it frees.
const HISTORY_BYTES_MAX: usize = 64 << 20;
/// Maximum number of replicas that release their history in one heartbeat.
const RELEASES_MAX: usize = 16;
/// Memory budget for requests that are waiting to execute.
const WAITING_BYTES_MAX: usize = 256 << 20;
/// A replica whose waiting requests total less than this accepts a new request even if the host's
/// budget is used up. The requests that fill the budget may be waiting for the new request.
const WAITING_BYTES_MIN: usize = 64 << 10;
/// Memory budget for records that are waiting to be written.
const UNWRITTEN_BYTES_MAX: usize = 256 << 20;
/// Delay before a requested compaction starts, so that followers receive the leader's commit index.
const COMPACTION_DELAY: Duration = Duration::from_millis(200);
/// A compaction skips replicas that have not taken their snapshot within this time. The timeout
/// grows by one second for every [`SNAPSHOT_BYTES_PER_SECOND`] bytes of snapshots and logs on the
/// host, and does not expire while quiet replicas wait for their turn.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(20);
const SNAPSHOT_BYTES_PER_SECOND: usize = 4 << 20;

/// The totals at the last heartbeat, and the compaction in progress.
#[derive(Debug, Default)]
pub(super) struct Space {
    waiting_bytes: usize,
    unwritten_bytes: usize,
    /// The history of each replica in excess of its snapshot, when it was last visited, and the sum.
    excesses: SortedMap<ServerId, usize>,
    excess_bytes: usize,
    /// Clients that wait for the compaction.
    clients: BTreeSet<ClientId>,
    compaction: Option<Compaction>,
}

#[derive(Clone, Copy, Debug)]
enum Compaction {
    Requested { asked: Time, start: Time },
    Running { deadline: Time },
}

impl Compaction {
    fn requested(asked: Time, now: Time) -> Self {
        let start = now + COMPACTION_DELAY;
        Self::Requested { asked, start }
    }
}

impl Space {
    /// Whether the write backlog is so large that replicas must stop accepting messages.
    pub(super) fn is_disk_behind(&self) -> bool {
        self.unwritten_bytes > UNWRITTEN_BYTES_MAX
    }

    pub(super) fn forget(&mut self, server: ServerId) {
        self.excess_bytes -= self.excesses.remove(&server).unwrap_or(0);
    }

    fn record(&mut self, server: ServerId, footprint: &Footprint) {
        self.excess_bytes += excess(footprint);
        self.excess_bytes -= self.excesses.insert(server, excess(footprint)).unwrap_or(0);
    }

    /// Schedules a compaction of all replicas. A compaction in progress restarts.
    pub(super) fn request_compaction(&mut self, client: ClientId, now: Time) {
        self.clients.insert(client);
        self.compaction = Some(Compaction::requested(now, now));
    }
}

fn excess(footprint: &Footprint) -> usize {
    footprint
        .history_bytes
        .saturating_sub(footprint.state_bytes)
}

/// Returns the replicas that must release their history, largest first.
fn over_budget(footprints: &[(ServerId, Footprint)]) -> Vec<ServerId> {
    let mut total: usize = footprints.iter().map(|(_, of)| excess(of)).sum();
    if total <= HISTORY_BYTES_MAX {
        return Vec::new();
    }
    let mut sorted = footprints.to_vec();
    sorted.order_by_key(|(_, footprint)| Reverse(excess(footprint)));
    let mut chosen = Vec::new();
    for (server, footprint) in sorted.into_iter().take(RELEASES_MAX) {
        if total > HISTORY_BYTES_MAX / 2 {
            total -= excess(&footprint);
            chosen.push(server);
        }
    }
    chosen
}

impl Host {
    /// Enforces the limits of the host, and advances compactions. Called at each heartbeat, with the
    /// replicas that it attends to.
    pub(super) fn tend_space(
        &mut self,
        servers: &[ServerId],
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        self.space.waiting_bytes = (self.replicas.awake())
            .map(|replica| replica.footprint().waiting_bytes)
            .sum();
        for replica in servers.iter().filter_map(|it| self.replicas.get(it)) {
            self.space.record(replica.entry.id, &replica.footprint());
        }
        self.watch_disk(effects);
        if self.space.excess_bytes > HISTORY_BYTES_MAX {
            let footprints = self.replicas.iter().map(|(id, it)| (*id, it.footprint()));
            for server in over_budget(&Vec::from_iter(footprints)) {
                self.with_replica(server, now, effects, Replica::release_history)?;
            }
        }
        self.advance_compaction(now, effects)?;
        let mut servers = servers.iter();
        servers.try_for_each(|server| self.visit(*server, now, effects, Replica::tend_space))
    }

    /// Whether there is memory to queue a request for `server`. If not, the client retries.
    pub(super) fn has_room_for_request(&self, server: ServerId) -> bool {
        let has_few = |replica: &Replica| replica.footprint().waiting_bytes < WAITING_BYTES_MIN;
        self.space.waiting_bytes <= WAITING_BYTES_MAX
            || self.replicas.get(&server).is_none_or(has_few)
    }

    fn watch_disk(&mut self, effects: &mut Vec<Effect>) {
        let was_behind = self.space.is_disk_behind();
        self.space.unwritten_bytes = self.replicas.awake().map(Replica::unwritten_bytes).sum();
        if self.space.is_disk_behind() && !was_behind {
            let line = format!(
                "more than {} MiB of writes are waiting for the disk; replication pauses until the \
                 disk catches up",
                UNWRITTEN_BYTES_MAX >> 20
            );
            effects.push(Effect::Log(Level::Warning, line));
        }
    }

    /// Makes a replica write a snapshot in place of files that have been removed.
    pub(crate) fn rewrite_files(&mut self, server: ServerId, now: Time, effects: &mut Vec<Effect>) {
        if self
            .replicas
            .get(&server)
            .is_none_or(Replica::is_compacting)
        {
            return;
        }
        let title = self.title_of(server);
        let line = format!(
            "{title}: a file has been removed from the replica's folder; writing a new snapshot"
        );
        effects.push(Effect::Log(Level::Warning, line));
        let begun = self.visit(server, now, effects, |replica, _| {
            replica.begin_compaction();
            Ok(())
        });
        effects.extend(begun.err().map(Effect::Fail));
    }

    fn advance_compaction(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        match self.space.compaction {
            // Until the directory can execute its log, the host does not know all of its replicas.
            Some(Compaction::Requested { asked, .. })
                if now < asked + COMPACTION_TIMEOUT
                    && (self.replicas.get(&ServerId::DIRECTORY))
                        .is_some_and(Replica::may_be_switching_builds) =>
            {
                self.space.compaction = Some(Compaction::requested(asked, now));
            }
            Some(Compaction::Requested { asked, start }) if now >= start => {
                let footprints = self.replicas.values().map(Replica::footprint);
                let sizes = footprints.map(|of| of.state_bytes + of.log_bytes);
                let seconds = sizes.sum::<usize>() / SNAPSHOT_BYTES_PER_SECOND;
                let deadline = asked + COMPACTION_TIMEOUT + Duration::from_secs(seconds as u64);
                self.space.compaction = Some(Compaction::Running { deadline });
                self.visit_all(now, effects, |replica, _| {
                    replica.begin_compaction();
                    Ok(())
                })?;
            }
            Some(Compaction::Running { deadline }) => {
                let replicas = self.replicas.iter();
                let pending = replicas.filter(|(_, replica)| replica.is_compacting());
                let is_over = !pending
                    .clone()
                    .any(|(_, replica)| replica.can_take_snapshot());
                let stopped = self
                    .incidents
                    .servers()
                    .filter(|it| !self.replicas.contains_key(it));
                let skipped = Vec::from_iter(pending.map(|(server, _)| *server).chain(stopped));
                if is_over || (now >= deadline && self.replicas.schedule().is_calm()) {
                    self.space.compaction = None;
                    for to in std::mem::take(&mut self.space.clients) {
                        let skipped = skipped.clone();
                        effects.push(Effect::Compacted { to, skipped });
                    }
                }
            }
            Some(Compaction::Requested { .. }) | None => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the servers that `over_budget` picks. Each size is (history, state) in MiB.
    fn chosen(sizes: &[(usize, usize)]) -> Vec<u64> {
        let footprint = |&(history, state): &(usize, usize)| Footprint {
            history_bytes: history << 20,
            state_bytes: state << 20,
            ..Footprint::default()
        };
        let footprints: Vec<_> = (0..)
            .map(ServerId)
            .zip(sizes.iter().map(footprint))
            .collect();
        over_budget(&footprints).iter().map(|id| id.0).collect()
    }

    #[test]
    fn the_largest_histories_are_released_until_half_of_the_budget_is_free() {
        assert_eq!(chosen(&[(16, 0); 4]), [] as [u64; 0]);
        let sizes = [(10, 0), (20, 0), (5, 0), (24, 0), (15, 0)];
        assert_eq!(chosen(&sizes), [3, 1]);
    }

    #[test]
    fn a_history_that_is_smaller_than_its_state_is_kept() {
        assert_eq!(chosen(&[(900, 1000), (20, 0)]), [] as [u64; 0]);
    }
}
