//! The directory's part of keyed servers.
//!
//! Each partition has an entry like any other server, so that it moves, fails over and is backed up in the
//! same way. The entries form an array of [`Layout::Keyed`], and all have the server's name. They are
//! created and deleted together.

use super::{Catalogue, Directory, Entry, HostLoad, Layout, invalid};
use cmsl_base::identity::{HostId, Replication, ServerId};
use cmsl_base::sorted::Sort;
use cmsl_client::call::directory::{DirectoryReply, ServerSpec};
use cmsl_client::call::keyed::Partitions;
use cmsl_net::status;
use cmsl_object::ServerClass;
use std::collections::BTreeSet;
use std::sync::Arc;

impl Entry {
    /// Returns all partitions of the keyed server, if this is one of them.
    #[must_use]
    pub fn partitions(&self) -> Option<Partitions> {
        let array = self.array().filter(|it| it.layout == Layout::Keyed)?;
        Partitions::new(array.first, array.count)
    }

    pub(crate) fn partition_status(&self) -> Option<status::Partition> {
        let (partitions, mut status) = (self.partitions()?, status::Partition::default());
        (status.first, status.count) = (partitions.first(), partitions.count());
        Some(status)
    }

    /// Returns the id of the first partition of its keyed server, or else its own.
    pub(super) fn group(&self) -> ServerId {
        self.partitions().map_or(self.id, |it| it.first())
    }
}

impl Catalogue {
    /// Adds the other partitions of the keyed servers among `servers`.
    pub(crate) fn with_all_partitions(&self, servers: &[ServerId]) -> Vec<ServerId> {
        let keyed = servers
            .iter()
            .filter_map(|id| self.entry(*id)?.partitions());
        let (keyed, listed) = (BTreeSet::from_iter(keyed), BTreeSet::from_iter(servers));
        let partitions = keyed.into_iter().flat_map(Partitions::ids);
        let others = partitions.filter(|id| !listed.contains(id));
        servers.iter().copied().chain(others).collect()
    }

    /// Iterates over the keyed servers, each with the entries of its partitions.
    pub(crate) fn keyed_servers(&self) -> impl Iterator<Item = Vec<&Arc<Entry>>> {
        let first = self.index.keyed.iter().filter_map(|id| self.entry(*id));
        first.filter_map(|entry| Some(self.elements(entry.array()?).collect()))
    }
}

impl Directory {
    /// Checks the properties that are special to a keyed server, if `spec` describes one.
    pub(super) fn check_keyed(
        &self,
        spec: &ServerSpec,
        class: &ServerClass,
    ) -> Result<(), DirectoryReply> {
        let Some(count) = spec.partitions() else {
            return Ok(());
        };
        let why = if self.shared().operator.is_some() {
            "a Byzantine cluster has no keyed servers"
        } else if spec.protocol != Replication::default() {
            "a keyed server needs protocol executive"
        } else if class.is_turns() || class.coder().is_some() {
            "this predefined class cannot have keys"
        } else if spec.disjoint || count == 0 || count != spec.count {
            "a keyed server cannot be an array"
        } else {
            return Ok(());
        };
        invalid(format!("server {}: {why}", spec.class))
    }
}

/// Replaces the hosts in `sets`, which are those of the partitions, so that the reachable hosts get equally
/// many replicas and first replicas. Preferred hosts are used before all others.
pub(super) fn spread(sets: &mut [Vec<HostId>], preferred: &[HostId], hosts: &[HostLoad]) {
    struct Share {
        host: HostLoad,
        replicas: usize,
        leads: usize,
    }
    // A host that is down or lacks memory is used only if every partition needs it.
    let is_usable = |host: &&HostLoad| {
        (host.alive && host.replicas != usize::MAX) || sets.iter().all(|set| set.contains(&host.id))
    };
    let mut shares = Vec::from_iter(hosts.iter().filter(is_usable).map(|&host| Share {
        host,
        replicas: 0,
        leads: 0,
    }));
    for set in sets {
        shares.order_by_key(
            |Share {
                 host,
                 replicas,
                 leads,
             }| {
                let is_other = !preferred.contains(&host.id);
                (
                    !host.alive,
                    is_other,
                    *replicas,
                    *leads,
                    host.replicas,
                    host.id,
                )
            },
        );
        let chosen = &mut shares[..set.len()];
        // The first host of a server is the first to campaign.
        chosen.order_by_key(|it| (!it.host.alive, !preferred.contains(&it.host.id), it.leads));
        chosen[0].leads += 1;
        for (share, host) in chosen.iter_mut().zip(set) {
            share.replicas += 1;
            *host = share.host.id;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of replicas and of first replicas on each host.
    fn shares(partitions: usize, preferred: &[u16], alive: &[bool]) -> Vec<(usize, usize)> {
        let host = |(&alive, id)| HostLoad {
            id: HostId(id),
            alive,
            replicas: 0,
        };
        let hosts = Vec::from_iter(alive.iter().zip(0..).map(host));
        let preferred = Vec::from_iter(preferred.iter().copied().map(HostId));
        let wanted = super::super::PlacementRequest {
            servers: partitions,
            replicas: 3,
            preferred: &preferred,
            disjoint: false,
            alive_only: false,
        };
        let mut sets = super::super::place(wanted, &hosts).unwrap();
        spread(&mut sets, &preferred, &hosts);
        assert!(sets.iter().all(|set| BTreeSet::from_iter(set).len() == 3));
        let count = |host: &HostLoad| {
            let with = sets.iter().filter(|set| set.contains(&host.id));
            (
                with.clone().count(),
                with.filter(|it| it[0] == host.id).count(),
            )
        };
        hosts.iter().map(count).collect()
    }

    #[test]
    fn partitions_and_their_first_replicas_are_spread_evenly() {
        for (partitions, hosts) in [(16, 3), (16, 5), (16, 6), (7, 4), (1, 9), (256, 7)] {
            let (replicas, leads): (Vec<_>, Vec<_>) = shares(partitions, &[], &vec![true; hosts])
                .into_iter()
                .unzip();
            for counts in [replicas, leads] {
                let difference = counts.iter().max().unwrap() - counts.iter().min().unwrap();
                assert!(difference <= 1, "{partitions} on {hosts}: {counts:?}");
            }
        }
    }

    #[test]
    fn preferred_hosts_are_used_first() {
        let all = [true; 5];
        assert_eq!(
            shares(4, &[1, 2, 3, 4], &all),
            [(0, 0), (3, 1), (3, 1), (3, 1), (3, 1)]
        );
        assert_eq!(
            shares(4, &[4], &all),
            [(2, 0), (2, 0), (2, 0), (2, 0), (4, 4)]
        );
    }

    #[test]
    fn a_host_that_is_down_is_used_only_if_it_is_needed() {
        assert_eq!(
            shares(3, &[], &[false, true, true, true]),
            [(0, 0), (3, 1), (3, 1), (3, 1)]
        );
        assert_eq!(
            shares(4, &[], &[false, true, true]),
            [(4, 0), (4, 2), (4, 2)]
        );
    }
}
