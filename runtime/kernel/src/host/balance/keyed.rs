//! Evens out the replicas and the leaders of each keyed server, whatever else the hosts run.

use super::Planner;
use crate::directory::{Catalogue, Entry};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::{Sort, SortedMap};
use std::cmp::Reverse;

impl Planner<'_> {
    /// Moves partitions to preferred hosts, and to hosts that have at least two fewer of the same server.
    /// Returns whether there is such a move.
    pub(super) fn even_out_partitions(&mut self) -> bool {
        let mut is_uneven = false;
        for partitions in self.cluster.catalogue.keyed_servers() {
            let Some(first) = partitions.first() else {
                continue;
            };
            let counts = self.arrays.get(&first.id).cloned().unwrap_or_default();
            let count_on = |host: HostId| counts.get(&host).copied().unwrap_or(0);
            let is_other = |host: HostId| !first.preferred().contains(&host);
            let mut hosts = self.cluster.hosts.clone();
            hosts.retain(|host| self.cluster.stays(*host));
            let load = |host| self.cluster.catalogue.load(host);
            hosts.order_by_key(|&it| Reverse((is_other(it), count_on(it), load(it), it)));
            for &from in &hosts {
                for &to in hosts.iter().rev() {
                    let is_better = match is_other(from) == is_other(to) {
                        true => count_on(from) > count_on(to) + 1,
                        false => is_other(from),
                    };
                    let may_move = |entry: &&Entry| {
                        entry.array() == first.array()
                            && entry.hosts.contains(&from)
                            && !entry.hosts.contains(&to)
                            && self.relocation(entry, from, to).is_some()
                    };
                    let mut movable = self.movable.iter().copied();
                    if is_better && let Some(entry) = movable.find(may_move) {
                        is_uneven |= self.plan(entry, from, to);
                    }
                }
            }
        }
        is_uneven
    }
}

/// Returns the host that should lead each partition. All hosts compute the same result from the catalogue,
/// so they need not know each other's leaders.
pub(crate) fn partition_leaders(catalogue: &Catalogue) -> SortedMap<ServerId, HostId> {
    let (mut leaders, mut totals) = (SortedMap::new(), SortedMap::<HostId, usize>::new());
    for partitions in catalogue.keyed_servers() {
        let mut counts = SortedMap::<HostId, usize>::new();
        let mut chosen: Vec<Option<HostId>> = vec![None; partitions.len()];
        // Each change lowers the sum of the squares of the counts, so the passes end.
        let mut has_changed = true;
        while std::mem::take(&mut has_changed) {
            for (entry, leader) in partitions.iter().zip(&mut chosen) {
                let of =
                    |counts: &SortedMap<HostId, usize>, host| counts.get(&host).map_or(0, |it| *it);
                let hosts = entry.hosts.iter().copied();
                let best = hosts.min_by_key(|&host| (of(&counts, host), of(&totals, host)));
                let is_better = |best: &HostId| {
                    leader.is_none_or(|old| of(&counts, old) > of(&counts, *best) + 1)
                };
                if let Some(best) = best.filter(is_better) {
                    *counts.entry(best).or_default() += 1;
                    if let Some(old) = leader.replace(best) {
                        *counts.entry(old).or_default() -= 1;
                    }
                    has_changed = true;
                }
            }
        }
        while let Some(chain) = find_chain(&partitions, &chosen, &counts) {
            for (place, host) in chain {
                *counts.entry(host).or_default() += 1;
                if let Some(old) = chosen[place].replace(host) {
                    *counts.entry(old).or_default() -= 1;
                }
            }
        }
        for (entry, leader) in partitions.iter().zip(chosen) {
            if let Some(leader) = leader {
                *totals.entry(leader).or_default() += 1;
                leaders.insert(entry.id, leader);
            }
        }
    }
    leaders
}

/// Finds handovers that together move one leader to a host with at least two fewer, through other hosts.
/// Each has the place of a partition and its new leader.
fn find_chain(
    partitions: &[&std::sync::Arc<Entry>],
    leaders: &[Option<HostId>],
    counts: &SortedMap<HostId, usize>,
) -> Option<Vec<(usize, HostId)>> {
    let count = |host: HostId| counts.get(&host).copied().unwrap_or(0);
    let mut starts = Vec::from_iter(counts.keys().copied());
    starts.order_by_key(|&it| (Reverse(count(it)), it));
    // The handover through which each host was reached. One that a fuller host reaches needs no new search.
    let mut reached = SortedMap::<HostId, Option<usize>>::new();
    for start in starts {
        let mut open = Vec::from_iter((!reached.contains_key(&start)).then_some(start));
        reached.entry(start).or_default();
        while let Some(mut host) = open.pop() {
            if count(host) + 1 < count(start) {
                let mut chain = Vec::new();
                while let Some(place) = reached.get(&host).copied().flatten() {
                    chain.push((place, host));
                    host = leaders[place]?;
                }
                return Some(chain);
            }
            for place in (0..leaders.len()).filter(|it| leaders[*it] == Some(host)) {
                for &next in &partitions[place].hosts {
                    if !reached.contains_key(&next) {
                        reached.insert(next, Some(place));
                        open.push(next);
                    }
                }
            }
        }
    }
    None
}
