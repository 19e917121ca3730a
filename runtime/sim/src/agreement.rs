//! Checks that the replicas of each server agree.

use super::Simulation;
use super::kernel::SimulatedHost;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::replication::Quorum;
use cmsl_base::sorted::SortedMap;
use cmsl_kernel::host::Host;
use std::collections::BTreeSet;
use std::time::Duration;

/// Time that a replica gets to catch up after a fault.
const CATCHING_UP: Duration = Duration::from_secs(5);
/// Time that all moves together get at the end of a run.
const MOVES_MAX: Duration = Duration::from_secs(60);

impl Simulation {
    /// Checks that replicas at the same log index have the same state, across all checks of the
    /// run. With `in_the_end`, also checks that all replicas have reached the same index, provided
    /// that they have had time to catch up since the last fault.
    pub(crate) fn check_agreement(&mut self, in_the_end: bool) -> Result<(), String> {
        let quiet = self.shared.inner().now.since(self.mended);
        let in_the_end = in_the_end && self.failing.is_empty() && quiet >= CATCHING_UP;
        let liars = self.shared.inner().liars.machines();
        if in_the_end && !liars.is_empty() {
            return self.check_catching_up();
        }
        if in_the_end {
            self.await_moves()?;
            self.await_transfers()?;
        }
        let mut last: SortedMap<ServerId, (HostId, u64)> = SortedMap::new();
        let mut correct: Vec<&mut SimulatedHost> = self.hosts.iter_mut().collect();
        correct.retain(|host| !liars.contains(&host.machine));
        let running = correct.iter().filter(|host| host.core.is_some());
        let machines: SortedMap<HostId, HostId> =
            running.map(|host| (host.id, host.machine)).collect();
        for host in correct {
            let machine = host.machine;
            let Some(status) = host.core.as_mut().map(Host::status) else {
                continue;
            };
            for replica in &status.replicas {
                let (server, committed) = (replica.server, replica.issued);
                let mut accused = replica.audit.iter().flat_map(|audit| &audit.findings);
                if let Some(wrong) = accused.find_map(|(id, _)| machines.get(id)) {
                    return Err(format!(
                        "agreement: the state of {server} on host{} differs from a certified checkpoint",
                        wrong.0 + 1
                    ));
                }
                let other = last.entry(server).or_insert((machine, committed));
                if in_the_end && other.1 != committed {
                    return Err(format!(
                        "agreement: {server} has committed {} commands on host{} but {committed} \
                         on host{}",
                        other.1,
                        other.0.0 + 1,
                        machine.0 + 1
                    ));
                }
                // Until writes end, members of a register can have different cells at the same count.
                let has_log = status.servers.iter().all(|about| {
                    about.server != server || about.protocol.quorum() != Quorum::Overlapping
                });
                let Some(hash) = replica.state_hash.filter(|_| has_log || in_the_end) else {
                    continue;
                };
                let (other, known) = self
                    .seen
                    .entry((server, committed, status.program.clone()))
                    .or_insert((machine, hash));
                if *known != hash {
                    return Err(format!(
                        "agreement: after command {committed}, the state of {server} differs \
                         between host{} and host{}",
                        other.0 + 1,
                        machine.0 + 1
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns the time that a replica may need to fetch the server's snapshot. Some runs send a few
    /// hundred bytes per round trip. The transfer may happen twice, if the sender has meanwhile
    /// dropped the commands that follow the first snapshot.
    fn transfer_time(&mut self, server: ServerId) -> Duration {
        let hosts = self.hosts.iter_mut();
        let sizes =
            hosts.filter_map(|it| it.core.as_mut()?.status().memory?.state_bytes_of(server));
        let bytes = sizes.max().unwrap_or(0);
        let inner = self.shared.inner();
        let pieces = u32::try_from(bytes / inner.piece_bytes as u64).unwrap_or(u32::MAX);
        inner.network.round_trip_max() * pieces * 2
    }

    /// Runs while a replica lags, but only for as long as the transfer of its snapshot may take.
    fn await_transfers(&mut self) -> Result<(), String> {
        let began = self.shared.inner().now;
        loop {
            let mut indexes = BTreeSet::new();
            for host in self.hosts.iter_mut().filter_map(|it| it.core.as_mut()) {
                indexes.extend(
                    host.status()
                        .replicas
                        .iter()
                        .map(|it| (it.server, it.issued)),
                );
            }
            let pairs = indexes.iter().zip(indexes.iter().skip(1));
            let mut lagging = pairs.filter(|(one, next)| one.0 == next.0);
            let now = self.shared.inner().now;
            if !lagging.any(|((server, _), _)| now.since(began) < self.transfer_time(*server)) {
                return Ok(());
            }
            self.run_until(now + CATCHING_UP / 50, || false)?;
        }
    }

    /// Balancing moves replicas at any time, also long after the last fault. Runs until no replica is
    /// joining or leaving a server and the commits of a move have reached all replicas, or until the
    /// unsettled replicas have stopped making progress.
    fn await_moves(&mut self) -> Result<(), String> {
        let began = self.shared.inner().now;
        let (mut before, mut since) = (Vec::new(), began);
        let mut moved = BTreeSet::new();
        loop {
            let unsettled = self.unsettled_replicas(&mut moved);
            let now = self.shared.inner().now;
            // Hosts send commands to the directory by themselves, so it gets one step in any case.
            let patience = if moved.is_empty() {
                Duration::ZERO
            } else {
                CATCHING_UP
            };
            if unsettled.is_empty() || now.since(since) > patience || now.since(began) > MOVES_MAX {
                return Ok(());
            }
            if unsettled != before {
                (before, since) = (unsettled, now);
            }
            self.run_until(now + CATCHING_UP / 50, || false)?;
        }
    }

    /// Returns the server and the log index of each replica that is moving, or is behind another because
    /// of a move. `moved` collects the servers that a move has affected. The directory counts as affected,
    /// and so does a blob store, whose upload epochs the hosts end by themselves.
    fn unsettled_replicas(&mut self, moved: &mut BTreeSet<ServerId>) -> Vec<(ServerId, u64)> {
        let hosts = self.hosts.iter_mut();
        let statuses: Vec<_> = hosts
            .filter_map(|it| Some(it.core.as_mut()?.status()))
            .collect();
        let mut highest = SortedMap::new();
        for replica in statuses.iter().flat_map(|it| &it.replicas) {
            let index = highest.entry(replica.server).or_insert(0);
            *index = replica.issued.max(*index);
        }
        let (mut moving, mut placed) = (BTreeSet::new(), SortedMap::new());
        for about in statuses.iter().flat_map(|it| &it.servers) {
            // The hosts disagree while the directory's last commit of a move is on its way.
            let is_agreed = *placed.entry(about.server).or_insert(&about.hosts) == &about.hosts;
            if !about.coming.is_empty() || !is_agreed {
                moving.insert(about.server);
            }
            if about.class == cmsl_object::BLOB_STORE.name {
                moved.insert(about.server);
            }
        }
        let replicas = statuses.iter().flat_map(|it| &it.replicas);
        // Only the directory has permanent replicas that do not vote.
        let joining = replicas
            .clone()
            .filter(|it| !it.votes && it.server != ServerId::DIRECTORY);
        moving.extend(joining.map(|it| it.server));
        moved.extend(&moving);
        let is_unsettled = |(server, index): &(ServerId, u64)| {
            let is_affected = moved.contains(server) || *server == ServerId::DIRECTORY;
            moving.contains(server) || (is_affected && highest.get(server) != Some(index))
        };
        replicas
            .map(|it| (it.server, it.issued))
            .filter(is_unsettled)
            .collect()
    }

    /// A liar can keep adding entries, so the correct replicas need never be level. Checks instead
    /// that they all reach the highest log index that one of them has now.
    fn check_catching_up(&mut self) -> Result<(), String> {
        let committed = |simulation: &mut Self| -> Vec<(ServerId, HostId, u64)> {
            let liars = simulation.shared.inner().liars.machines();
            let correct = simulation
                .hosts
                .iter_mut()
                .filter(|it| !liars.contains(&it.machine));
            let running =
                correct.filter_map(|host| Some((host.machine, host.core.as_mut()?.status())));
            let replicas = running.flat_map(|(at, status)| {
                status
                    .replicas
                    .into_iter()
                    .map(move |it| (it.server, at, it.issued))
            });
            replicas.collect()
        };
        let before = committed(self);
        let until = self.shared.inner().now + CATCHING_UP;
        loop {
            let is_behind = |(server, _, index): &(ServerId, HostId, u64)| {
                before
                    .iter()
                    .any(|(other, _, reached)| other == server && reached > index)
            };
            let now = self.shared.inner().now;
            match committed(self).into_iter().find(is_behind) {
                None => return self.check_agreement(false),
                Some((server, ..)) if now < until + self.transfer_time(server) => {
                    self.run_until(now + CATCHING_UP / 50, || false)?;
                }
                Some((server, machine, index)) => {
                    return Err(format!(
                        "agreement: {server} stays at command {index} on host{}",
                        machine.0 + 1
                    ));
                }
            }
        }
    }
}
