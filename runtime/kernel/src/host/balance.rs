//! Chooses the replica moves that even out the number of replicas on the hosts.
//!
//! While two hosts differ by more than one replica, one moves from the fuller to the emptier. A
//! host takes part in one move at a time. Every move respects the server's [affinity](Affinity):
//!
//! - A replica never leaves a preferred host, and returns to one that has become available.
//! - The servers of an array follow the first, which moves only if moving all reduces the difference.
//! - Those of a `disjoint` array move as [`partition`] says, even from a preferred host. If the array
//!   is from an earlier release, they move only to a host that has fewer of them.
//! - The partitions of a keyed server are [evened out](keyed) first, and then move in the same way.
//!
//! A server without an affinity is from an earlier release, and stays where it is.

mod keyed;
mod partition;
#[cfg(test)]
mod tests;

#[cfg(doc)]
use crate::directory::Affinity;
use crate::directory::{Array, Catalogue, Entry, Layout};
use crate::replication::ClusterView;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::{Sort, SortedMap};
use cmsl_client::call::directory::DirectoryCall;
pub(crate) use keyed::partition_leaders;
use partition::Partition;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// Returns the calls that begin the next moves. All hosts must be reachable.
pub(crate) fn next_moves(cluster: &ClusterView<'_>) -> Vec<DirectoryCall> {
    let mut planner = Planner {
        cluster,
        busy: BTreeSet::new(),
        movable: Vec::new(),
        arrays: SortedMap::new(),
        partitioned: Vec::new(),
        fixed: BTreeSet::new(),
        partitions: SortedMap::new(),
        calls: Vec::new(),
    };
    for entry in cluster.catalogue.entries() {
        planner.survey(entry);
    }
    // The loads are misleading while an array is split between its old and its new hosts.
    let is_split = planner.restore_affinities();
    let is_split = planner.restore_partitions() | is_split;
    if !planner.even_out_partitions() && !is_split {
        planner.even_out();
    }
    planner.calls
}

struct Planner<'a> {
    cluster: &'a ClusterView<'a>,
    /// The hosts that take part in a move.
    busy: BTreeSet<HostId>,
    /// The servers that may move, and are not moving.
    movable: Vec<&'a Entry>,
    /// For the first server of each array, the number of the array's replicas on each host.
    arrays: SortedMap<ServerId, SortedMap<HostId, usize>>,
    partitioned: Vec<Array>,
    /// The first servers of the arrays of which a server is not in `movable`.
    fixed: BTreeSet<ServerId>,
    /// For the first server of each of the other `partitioned` arrays, its groups.
    partitions: SortedMap<ServerId, Partition<'a>>,
    calls: Vec<DirectoryCall>,
}

impl<'a> Planner<'a> {
    fn survey(&mut self, entry: &'a Entry) {
        let catalogue = self.cluster.catalogue;
        if let Some(array) = entry.array() {
            if array.layout == Layout::Partitioned && self.partitioned.last() != Some(&array) {
                self.partitioned.push(array);
            }
            let counts = self.arrays.entry(array.first).or_default();
            (entry.hosts.iter()).for_each(|host| *counts.entry(*host).or_default() += 1);
        }
        let moving = entry.policy().moving_hosts(entry, catalogue);
        let has_all_replicas = entry.hosts.len() == usize::from(catalogue.replicas(entry));
        let may_move = entry.affinity.is_some() && !self.cluster.is_bound(entry);
        if moving.is_empty() && has_all_replicas && may_move {
            self.movable.push(entry);
        } else {
            self.fixed.extend(entry.array().map(|array| array.first));
        }
        self.busy.extend(moving);
    }

    fn relocation(&self, entry: &Entry, from: HostId, to: HostId) -> Option<DirectoryCall> {
        let call = entry.policy().relocation(entry, from, to);
        call.filter(|_| self.cluster.room.fits_easily(entry.id, to))
    }

    /// Plans a move unless one of the hosts is busy. Returns whether the server can make it at all.
    fn plan(&mut self, entry: &Entry, from: HostId, to: HostId) -> bool {
        let Some(call) = self.relocation(entry, from, to) else {
            return false;
        };
        if !self.busy.contains(&from) && !self.busy.contains(&to) {
            self.busy.extend([from, to]);
            self.movable.retain(|other| other.id != entry.id);
            self.calls.push(call);
        }
        true
    }

    /// Moves replicas to their preferred hosts, and to the hosts of their arrays. Returns whether an
    /// array is split.
    fn restore_affinities(&mut self) -> bool {
        let mut is_split = false;
        for entry in self.movable.clone() {
            let home = home_of(self.cluster.catalogue, entry);
            let is_away =
                |host: &&HostId| !home.contains(host) && !entry.preferred().contains(host);
            let from = entry.hosts.iter().rev().find(is_away);
            let is_free =
                |host: &&HostId| self.cluster.stays(**host) && !entry.hosts.contains(host);
            if let Some((from, to)) = from.zip(home.iter().find(is_free)) {
                is_split |= self.plan(entry, *from, *to) && entry.array().is_some();
            }
        }
        is_split
    }

    /// Moves a server of each `disjoint` array towards its group. Returns whether one is on its way.
    fn restore_partitions(&mut self) -> bool {
        let mut is_split = false;
        for array in std::mem::take(&mut self.partitioned) {
            let partition = Partition::of(self.cluster, array);
            let Some(partition) = partition.filter(|_| !self.fixed.contains(&array.first)) else {
                continue;
            };
            if let Some((entry, mut new)) = partition.goal() {
                let from = entry
                    .hosts
                    .iter()
                    .rev()
                    .find(|host| !new.contains(host))
                    .copied();
                new.retain(|host| !entry.hosts.contains(host));
                // A server that stopped halfway would overlap two groups.
                let fits = (new.iter()).all(|host| self.cluster.room.fits_easily(entry.id, *host));
                if let Some((from, to)) = from.zip(new.first()).filter(|_| fits) {
                    is_split |= self.plan(entry, from, *to);
                }
            }
            self.partitions.insert(array.first, partition);
        }
        is_split
    }

    fn even_out(&mut self) {
        let catalogue = self.cluster.catalogue;
        let mut hosts = self.cluster.hosts.clone();
        hosts.order_by_key(|host| (Reverse(catalogue.load(*host)), *host));
        for &from in &hosts {
            for &to in hosts.iter().rev() {
                let difference = catalogue.load(from).saturating_sub(catalogue.load(to));
                if difference <= 1 || self.busy.contains(&from) || self.busy.contains(&to) {
                    continue;
                }
                let mut candidates = self.movable.iter().copied();
                let found = candidates.find(|it| self.may_move(it, from, to, difference));
                if let Some(entry) = found {
                    self.plan(entry, from, to);
                    // Two groups of an array must not move at once.
                    entry.array().map(|it| self.partitions.remove(&it.first));
                }
            }
        }
    }

    /// Whether a server may move a replica between two hosts whose loads differ by `difference`.
    fn may_move(&self, entry: &Entry, from: HostId, to: HostId, difference: usize) -> bool {
        let is_possible = entry.hosts.contains(&from)
            && !entry.hosts.contains(&to)
            && !entry.preferred().contains(&from)
            && self.relocation(entry, from, to).is_some();
        let Some(array) = entry.array().filter(|_| is_possible) else {
            return is_possible;
        };
        let count_on = |host| {
            let counts = self.arrays.get(&array.first);
            counts.and_then(|it| it.get(&host)).copied().unwrap_or(0)
        };
        match array.layout {
            Layout::Together => {
                let first = self.cluster.catalogue.elements(array).next();
                first.is_some_and(|first| first.id == entry.id) && count_on(from) < difference
            }
            Layout::Spread | Layout::Keyed => count_on(to) < count_on(from),
            Layout::Partitioned => {
                let partition = self.partitions.get(&array.first);
                partition.is_some_and(|it| it.may_take(entry, to, difference))
            }
        }
    }
}

/// Returns the hosts that a server should have. A server of an array should have those of the first
/// server, unless the array is `disjoint` or the first has another number of replicas.
fn home_of<'a>(catalogue: &'a Catalogue, entry: &'a Entry) -> &'a [HostId] {
    let Some(array) = entry.array() else {
        return entry.preferred();
    };
    let first = catalogue.elements(array).next();
    match first.filter(|_| array.layout == Layout::Together) {
        Some(first) if first.id == entry.id => entry.preferred(),
        Some(first) if first.hosts.len() == entry.hosts.len() => &first.hosts,
        _ => &[],
    }
}
