//! Decides whether a server has lost its state, because its hosts have restarted or were replaced.
//!
//! An unreachable host may still have the state, so it never counts as lost.

use super::Host;
use crate::directory::{Catalogue, Entry};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_protocol::ReplicaId;
use std::collections::BTreeSet;

impl Host {
    /// Returns the servers in memory that have no replica here, and are known to have lost their state.
    pub(super) fn lost_servers(&self) -> Vec<ServerId> {
        let catalogue = &self.shared().committed;
        let entries = catalogue.entries();
        let absent = entries.filter(|it| !it.durable && !self.replicas.contains_key(&it.id));
        let lost = absent.filter(|it| self.is_lost(it, catalogue));
        lost.map(|it| it.id).collect()
    }

    /// Returns the incarnation of a reachable host, and otherwise 0.
    pub(super) fn known_incarnation(&self, host: HostId) -> u64 {
        match host {
            _ if host == self.options.me => self.options.incarnation,
            _ if self.detector.is_alive(host) => self.detector.incarnation(host),
            _ => 0,
        }
    }

    /// Returns the replicas of a server in memory whose hosts have left the cluster for good.
    pub(super) fn removed_members(&self, entry: &Entry) -> BTreeSet<ReplicaId> {
        if entry.durable {
            return BTreeSet::new();
        }
        let (shared, members) = (self.shared(), entry.policy().members().into_iter());
        let removed = members.filter(|host| shared.committed.members().is_removed(*host));
        removed.map(|host| ReplicaId(host.0)).collect()
    }

    /// Whether too many of a server's hosts have been removed or have restarted. The caller must know that
    /// its view of their incarnations is newer than the server's placement.
    pub(super) fn has_lost_majority(&self, entry: &Entry, catalogue: &Catalogue) -> bool {
        entry.policy().is_lost(entry, &|host, incarnation| {
            catalogue.members().is_removed(host)
                || ![0, incarnation].contains(&self.known_incarnation(host))
        })
    }

    /// Whether this host knows that the server has lost its state.
    pub(super) fn is_lost(&self, entry: &Entry, catalogue: &Catalogue) -> bool {
        let me = self.options.me;
        // A replica that is being added may already have the state.
        if entry.hosts != [me] && self.may_survive_move(entry, catalogue, None) {
            return false;
        }
        let is_removed = |host, _| catalogue.members().is_removed(host);
        if entry.policy().is_lost(entry, &is_removed) {
            return true;
        }
        // A restart since the server was placed proves that the known incarnations are recent.
        let has_restarted = entry.hosts.contains(&me) && !self.has_replica(entry);
        // An outdated entry may list replicas that have been replaced since.
        let is_current = self
            .replicas
            .get(&ServerId::DIRECTORY)
            .is_none_or(|directory| {
                directory.serving_host().is_some() && directory.protocol_status().behind == 0
            });
        match entry.hosts == [me] {
            true => has_restarted || self.replicas.is_lost(entry.id),
            false => has_restarted && is_current && self.has_lost_majority(entry, catalogue),
        }
    }
}
