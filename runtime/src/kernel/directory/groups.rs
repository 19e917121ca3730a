//! Directory operations for servers of `protocol logical`.
//!
//! For such a server the directory stores the *group*, which is the record of its epochs and their
//! members, and the *target hosts*, on which the members should eventually run.

use super::{Change, Directory, Entry};
use crate::call::directory::{DirectoryReply, ServerSpec};
use crate::identity::{HostId, ServerId};
use crate::object::ServerClass;
use crate::protocol::ReplicaId;
use crate::protocol::executive::REPLICAS_MAX;
use crate::protocol::multicast::{Group, Member, Proposal};
use crate::wire::Wire;
use std::sync::Arc;

/// Returns the initial group of a new server on `hosts`, with the given incarnations.
pub(super) fn first_group(hosts: &[HostId], incarnations: &[u64]) -> Group {
    let member = |(host, incarnation): (&HostId, &u64)| Member {
        replica_id: ReplicaId(host.0),
        incarnation: *incarnation,
    };
    Group::new(hosts.iter().zip(incarnations).map(member).collect())
}

impl Change {
    /// Returns the change that replaces a server's entry.
    pub(super) fn of_entry(entry: Entry) -> Self {
        Self {
            end: vec![entry.id],
            begin: vec![Arc::new(entry)],
            ..Self::default()
        }
    }
}

impl Directory {
    /// Validates a `protocol logical` server, and returns the number of replicas that it needs.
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
        // Stay below the maximum, because a move temporarily adds one member.
        if (REPLICAS_MAX..=hosts).contains(&(replicas as usize)) {
            return Err(DirectoryReply::Invalid(format!(
                "server {class}: protocol logical has fewer than {REPLICAS_MAX} replicas"
            )));
        }
        Ok(replicas)
    }

    /// Applies a membership change that a replica has proposed to the server's group. Returns
    /// `None` if nothing changes.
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

    /// Sets the target hosts of a group. Current members keep their replicas until the move is
    /// complete.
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
