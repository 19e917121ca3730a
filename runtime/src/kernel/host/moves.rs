//! Moving replicas between hosts.
//!
//! The host that leads the directory moves replicas off hosts that were replaced, have been
//! unreachable for a long time, or are leaving. It moves one replica per server at a time. It also
//! adds replicas to servers that have too few, and removes surplus ones. The policy of the server's protocol chooses the
//! hosts, and determines how the replicas learn of the move.

use super::{Effect, Host};
use crate::call::directory::DirectoryCall;
use crate::clock::Time;
use crate::identity::{HostId, ServerId};
use crate::kernel::directory::{Catalogue, Entry};
use crate::kernel::fatal::Fatal;
use crate::kernel::replication::{ClusterView, directory_voters};
use crate::protocol::{Input, ReplicaId};
use crate::wire::Wire;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Retry interval for placement requests to the directory.
const TEND_AGAIN: Duration = Duration::from_millis(500);

impl Host {
    /// Drives the replicas toward their target placement. Called at each heartbeat.
    pub(super) fn tend_placement(
        &mut self,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        self.change_groups(now, effects)?;
        if now.since(self.tended) < TEND_AGAIN {
            return Ok(());
        }
        let calls = self.directory_calls_due(now);
        if !calls.is_empty() {
            self.tended = now;
        }
        for call in calls {
            self.ask_directory(call.to_bytes(), now, effects)?;
        }
        Ok(())
    }

    /// Passes the target membership to each local replica whose set of replicas has to change.
    fn change_groups(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), Fatal> {
        let mut wanted: BTreeMap<ServerId, BTreeSet<ReplicaId>> = BTreeMap::new();
        {
            let shared = self.shared();
            let moving = shared.committed.moving().chain([ServerId::DIRECTORY]);
            for id in moving {
                let Some(replica) = self.replicas.get(&id) else {
                    continue;
                };
                let (entry, catalogue) = (&replica.entry, &shared.committed);
                let group = if id != ServerId::DIRECTORY {
                    entry
                        .policy()
                        .target(entry, catalogue, &replica.protocol_status())
                } else if self.leads_directory() {
                    directory_voters(&replica.group(), &self.cluster_view(catalogue, now))
                } else {
                    None
                };
                if let Some(group) = group {
                    wanted.insert(
                        id,
                        group.into_iter().map(|host| ReplicaId(host.0)).collect(),
                    );
                }
            }
        }
        // An empty set cancels a target that was given earlier and no longer applies.
        for server in std::mem::take(&mut self.servers_changing_members) {
            wanted.entry(server).or_default();
        }
        for (server, replica_ids) in wanted {
            if !replica_ids.is_empty() {
                self.servers_changing_members.insert(server);
            }
            self.with_replica(server, now, effects, |replica, cx| {
                replica.step(Input::Members { replica_ids }, cx)
            })?;
        }
        Ok(())
    }

    /// Returns the reports and requests that this host needs to send to the directory.
    fn directory_calls_due(&self, now: Time) -> Vec<DirectoryCall> {
        let mut calls = Vec::new();
        if self.leads_directory() {
            calls.extend(self.next_version_call());
        }
        let shared = self.shared();
        let catalogue = &shared.committed;
        for entry in catalogue.moving().filter_map(|id| catalogue.entry(id)) {
            if let Some(replica) = self.replicas.get(&entry.id) {
                calls.extend(entry.policy().report(entry, &replica.protocol_status()));
            }
        }
        if !self.leads_directory() {
            return calls;
        }
        let cluster = self.cluster_view(catalogue, now);
        for entry in catalogue.entries() {
            calls.extend(entry.policy().next_move(entry, &cluster));
        }
        for (host, member) in catalogue.members().joined() {
            let peer = self.peers.get(&host).filter(|peer| peer.is_announced);
            if let Some(peer) = peer.filter(|peer| peer.at != member.address) {
                calls.push(DirectoryCall::Join {
                    host,
                    folder: member.folder,
                    address: peer.at.clone(),
                    key: None,
                });
            }
            let is_used = catalogue
                .entries()
                .any(|entry| entry.all_hosts().contains(&host));
            let is_free = || !is_used && !self.may_have_fragments(catalogue, host);
            if member.leaves && is_free() && !self.directory_hosts().contains(&host) {
                calls.push(DirectoryCall::Left(host));
            }
            let permanent = self.options.permanent_hosts.as_ref();
            let may_go = permanent.is_some_and(|names| !names.contains(&member.name));
            let is_spare = || {
                catalogue
                    .check_stores_without(host, &member.name, catalogue.members())
                    .is_ok()
            };
            if may_go && !member.leaves && !is_used && cluster.is_lost(host) && is_spare() {
                calls.push(DirectoryCall::Remove(member.name.clone()));
            }
        }
        calls
    }

    fn cluster_view<'a>(&'a self, catalogue: &'a Catalogue, now: Time) -> ClusterView<'a> {
        ClusterView {
            catalogue,
            hosts: self.peers.keys().copied().collect(),
            detector: &self.membership,
            classes: self.options.classes,
            replace_after: self.options.replace_after,
            now,
        }
    }

    /// Returns the hosts that are due to receive a replica of a server, even if the directory has
    /// not recorded that yet.
    pub(super) fn coming(&self, catalogue: &Catalogue, entry: &Entry, now: Time) -> Vec<HostId> {
        let cluster = self.cluster_view(catalogue, now);
        let wanted = if entry.id == ServerId::DIRECTORY && !entry.is_voted() {
            directory_voters(&entry.hosts, &cluster)
        } else {
            match entry.policy().next_move(entry, &cluster) {
                Some(DirectoryCall::Move { hosts, .. } | DirectoryCall::Place(_, hosts)) => {
                    Some(hosts)
                }
                _ => catalogue
                    .coming(entry.id)
                    .map(|coming| coming.hosts.clone()),
            }
        };
        let is_new = |host: &HostId| !entry.hosts.contains(host);
        wanted.into_iter().flatten().filter(is_new).collect()
    }
}
