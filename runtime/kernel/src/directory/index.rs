//! Data that is derived from the catalogue, so that frequent questions need no pass over all servers.

use super::Entry;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Index {
    /// Number of replicas on each host that has any.
    pub loads: SortedMap<HostId, usize>,
    /// The servers of each session that owns any.
    pub owned: SortedMap<u128, BTreeSet<ServerId>>,
    pub blob_stores: BTreeSet<ServerId>,
    /// The first partition of each keyed server.
    pub keyed: BTreeSet<ServerId>,
    /// The servers that have a pending move.
    pub moving: BTreeSet<ServerId>,
}

impl Index {
    pub(super) fn add(&mut self, entry: &Entry) {
        for host in &entry.hosts {
            *self.loads.entry(*host).or_default() += 1;
        }
        if let Some(owner) = entry.owner {
            self.owned.entry(owner).or_default().insert(entry.id);
        }
        self.blob_stores.extend(entry.layout().map(|_| entry.id));
        let first = entry.partitions().map(|it| it.first());
        self.keyed.extend(first.filter(|it| *it == entry.id));
    }

    pub(super) fn remove(&mut self, entry: &Entry) {
        for host in &entry.hosts {
            self.loads.entry(*host).and_modify(|load| *load -= 1);
        }
        self.loads.retain(|_, load| *load > 0);
        if let Some(owner) = entry.owner
            && let Some(owned) = self.owned.get_mut(&owner)
            && owned.remove(&entry.id)
            && owned.is_empty()
        {
            self.owned.remove(&owner);
        }
        self.blob_stores.remove(&entry.id);
        self.keyed.remove(&entry.id);
    }
}
