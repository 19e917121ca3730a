//! Keyed servers in the status. Each partition is listed as a server of its own.

use super::{ClusterStatus, ServerView};
use cmsl_base::identity::ServerId;
use cmsl_base::wire_struct;

/// The place of a partition in its keyed server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Partition {
    /// The first partition. The others have the following ids.
    pub first: ServerId,
    /// The number of partitions.
    pub count: u32,
}

wire_struct!(Partition, 12, { first, count });

impl ClusterStatus {
    /// Returns the keyed server that a server is a partition of, if it is one.
    #[must_use]
    pub fn partition(&self, view: &ServerView) -> Option<Partition> {
        let mut hosts = self.answered.iter().filter(|_| self.byzantine.is_none());
        hosts.find_map(|(host, _)| self.health(*host, view.about.server)?.partition)
    }

    /// Returns all partitions of the keyed server that `view` belongs to, or else only `view`.
    #[must_use]
    pub fn with_all_partitions<'a>(&'a self, view: &'a ServerView) -> Vec<&'a ServerView> {
        let Some(Partition { first, count }) = self.partition(view) else {
            return vec![view];
        };
        let ids = first.0..first.0.saturating_add(count.into());
        let all = self.servers.iter();
        all.filter(|it| ids.contains(&it.about.server.0)).collect()
    }

    /// Returns the number of keys in a partition, according to its most advanced replica.
    #[must_use]
    pub fn key_count(&self, view: &ServerView) -> Option<u64> {
        let replicas = view.replicas.iter();
        let (host, _) = replicas.max_by_key(|(_, it)| (it.unreadable.is_none(), it.issued))?;
        let health = self.health(*host, view.about.server)?;
        health.partition.map(|_| health.keys)
    }
}
