//! What the directory decides for servers of the protocol `logical`: who their members are, and
//! where they are to be.

use super::{Change, Directory, Entry};
use crate::call::directory::{DirectoryReply, ServerSpec};
use crate::identity::{HostId, ServerId};
use crate::program::ServerClass;
use crate::protocol::ReplicaId;
use crate::protocol::executive::REPLICAS_MAX;
use crate::protocol::multicast::{Group, Member, Proposal};
use crate::wire::Wire;
use std::sync::Arc;

/// The group of a new server on these hosts, in these incarnations.
pub(super) fn first_group(hosts: &[HostId], incarnations: &[u64]) -> Group {
    let member = |(host, incarnation): (&HostId, &u64)| Member {
        replica_id: ReplicaId(host.0),
        incarnation: *incarnation,
    };
    Group::new(hosts.iter().zip(incarnations).map(member).collect())
}

impl Change {
    /// The same server, as this entry says.
    pub(super) fn of_entry(entry: Entry) -> Self {
        Self {
            end: vec![entry.id],
            begin: vec![Arc::new(entry)],
            ..Self::default()
        }
    }
}

impl Directory {
    /// How many replicas such a server needs, if it can be made.
    pub(super) fn logical_replicas(
        &self,
        spec: &ServerSpec,
        about: &ServerClass,
    ) -> Result<u32, DirectoryReply> {
        let (class, tolerance) = (&spec.class, spec.tolerance);
        if about.calls_rust || about.unreplicable {
            return Err(DirectoryReply::Invalid(format!(
                "server {class}: protocol logical runs methods at every replica, so they cannot call `extern` code"
            )));
        }
        let (needed, hosts) = (2 * u64::from(tolerance) + 1, self.shared().hosts.len());
        if (hosts as u64) < needed {
            return Err(DirectoryReply::Exhausted(format!(
                "server {class}: {needed} hosts are needed, {hosts} available"
            )));
        }
        let replicas = spec.replicas.max(tolerance + 1);
        // One more is a member while a replica moves.
        if (REPLICAS_MAX..=hosts).contains(&(replicas as usize)) {
            return Err(DirectoryReply::Invalid(format!(
                "server {class}: protocol logical has fewer than {REPLICAS_MAX} replicas"
            )));
        }
        Ok(replicas)
    }

    /// A replica makes a proposal about its group.
    pub(super) fn regroup(&self, server: ServerId, proposal: &[u8]) -> Option<Change> {
        let entry = self.live.entry(server)?;
        let group = entry
            .group
            .as_ref()?
            .after(&Proposal::from_bytes(proposal).ok()?)?;
        Some(Change::of_entry(Entry {
            group: Some(group),
            ..Entry::clone(entry)
        }))
    }

    /// The members are to be on these hosts. Until they are, the others keep their replicas.
    pub(super) fn place_group(&self, server: ServerId, hosts: &[HostId]) -> Option<Change> {
        let entry = self
            .live
            .entry(server)
            .filter(|entry| entry.group.is_some())?;
        let is_other = entry.hosts != hosts && (1..REPLICAS_MAX).contains(&hosts.len());
        is_other.then(|| {
            Change::of_entry(Entry {
                hosts: hosts.to_vec(),
                ..Entry::clone(entry)
            })
        })
    }
}
