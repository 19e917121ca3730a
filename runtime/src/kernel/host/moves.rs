//! Moving replicas between hosts.
//!
//! The host that leads the directory moves replicas off hosts that were replaced, have been
//! unreachable for a long time, or are leaving. It moves one replica per server at a time. It also
//! adds replicas to servers that have too few. The leader of each server admits the new replicas
//! once they have caught up, and reports the resulting membership to the directory.

use super::{Effect, Host};
use crate::call::directory::DirectoryCall;
use crate::clock::Time;
use crate::identity::{HostId, ServerId};
use crate::kernel::directory::{Catalogue, Entry, PendingMove};
use crate::kernel::replica::Replica;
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
    ) -> Result<(), String> {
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

    /// Passes the target membership to each local leader whose set of replicas has to change.
    fn change_groups(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), String> {
        let mut wanted: BTreeMap<ServerId, BTreeSet<ReplicaId>> = BTreeMap::new();
        {
            let shared = self.shared();
            let moving = shared.committed.moving().chain([ServerId::DIRECTORY]);
            for id in moving {
                let Some(replica) = self.replicas.get(&id) else {
                    continue;
                };
                let group = if !self.leads(id) {
                    None
                } else if id == ServerId::DIRECTORY {
                    let lost = |host| self.lost(host, now);
                    directory_group(&shared.committed, &replica.group(), lost)
                } else {
                    changed_group(&shared.committed, id, &replica.group())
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
        let shared = self.shared();
        let catalogue = &shared.committed;
        for server in catalogue.moving().filter(|server| self.leads(*server)) {
            let known = catalogue
                .entry(server)
                .filter(|entry| entry.group.is_none());
            let known = known.map(|entry| entry.hosts.clone());
            let group = self.replicas.get(&server).map(Replica::group);
            if let (Some(mut known), Some(hosts)) = (known, group) {
                known.sort_unstable();
                if known != hosts {
                    calls.push(DirectoryCall::Moved { server, hosts });
                }
            }
        }
        if !self.leads(ServerId::DIRECTORY) {
            return calls;
        }
        for entry in catalogue.entries() {
            calls.extend(self.change_to_make(catalogue, entry, now));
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
            if member.leaves && !is_used && !self.directory_hosts().contains(&host) {
                calls.push(DirectoryCall::Left(host));
            }
        }
        calls
    }

    fn change_to_make(
        &self,
        catalogue: &Catalogue,
        entry: &Entry,
        now: Time,
    ) -> Option<DirectoryCall> {
        match entry.group {
            Some(_) => self.target_hosts_change(catalogue, entry, now),
            None => self.move_to_make(catalogue, entry, now),
        }
    }

    /// Returns whether `host` has been unreachable for longer than `replace_after`, and whether it
    /// is unreachable now.
    fn lost(&self, host: HostId, now: Time) -> (bool, bool) {
        (self.is_silent(host, now), !self.membership.is_alive(host))
    }

    /// Whether `host` has been unreachable for so long that its replicas move to other hosts.
    fn is_silent(&self, host: HostId, now: Time) -> bool {
        self.membership.silent_for(host, now) > self.options.replace_after
    }

    /// Returns the directory call that moves one replica of a server to another host, or adds
    /// missing replicas, if either is needed and possible.
    fn move_to_make(
        &self,
        catalogue: &Catalogue,
        entry: &Entry,
        now: Time,
    ) -> Option<DirectoryCall> {
        let is_gone = |host: &HostId| {
            let member = catalogue.members().get(*host);
            let leaves = member.is_some_and(|member| member.leaves);
            leaves || !self.peers.contains_key(host) || self.is_silent(*host, now)
        };
        let instead_of = entry.hosts.iter().copied().find(is_gone);
        let wanted = match instead_of {
            Some(_) => 1,
            None => usize::from(catalogue.replicas(entry)) - entry.hosts.len(),
        };
        if wanted == 0 {
            return None;
        }
        let coming = catalogue.coming(entry.id);
        let mut classes = self.options.classes.iter();
        let class = classes.find(|class| class.is_called(&entry.class));
        let is_bound = !entry.durable || class.is_none_or(|class| class.unreplicable);
        let comes = |coming: &PendingMove| !coming.hosts.iter().any(is_gone);
        if is_bound || coming.is_some_and(comes) {
            return None;
        }
        let hears = |host: &HostId| self.membership.is_alive(*host);
        let heard = entry.hosts.iter().filter(|host| hears(host)).count();
        if heard <= entry.hosts.len() / 2 {
            // Without a quorum the membership change could not commit.
            return None;
        }
        let spare = |host: &HostId| hears(host) && !is_gone(host) && !entry.hosts.contains(host);
        let mut hosts: Vec<HostId> = self.peers.keys().copied().filter(spare).collect();
        hosts.sort_by_key(|host| (catalogue.load(*host), *host));
        if instead_of.is_none() && hosts.len() < wanted {
            // There are too few hosts to add all missing replicas, so keep the total odd. An even
            // total, such as 4, tolerates no more failures than 3, but has more hosts that can
            // fail.
            let count = entry.hosts.len() + hosts.len();
            if count.is_multiple_of(2) {
                hosts.pop();
            }
        }
        hosts.truncate(wanted);
        (!hosts.is_empty()).then_some(DirectoryCall::Move {
            server: entry.id,
            hosts,
            instead_of,
        })
    }

    /// Returns the hosts that are due to receive a replica of a server, even if the directory has
    /// not recorded that yet.
    pub(super) fn coming(&self, catalogue: &Catalogue, entry: &Entry, now: Time) -> Vec<HostId> {
        let wanted = if entry.id == ServerId::DIRECTORY {
            directory_group(catalogue, &entry.hosts, |host| self.lost(host, now))
        } else {
            match self.change_to_make(catalogue, entry, now) {
                Some(DirectoryCall::Move { hosts, .. } | DirectoryCall::Place(_, hosts)) => {
                    Some(hosts)
                }
                _ => changed_group(catalogue, entry.id, &entry.hosts),
            }
        };
        let is_new = |host: &HostId| !entry.hosts.contains(host);
        wanted.into_iter().flatten().filter(is_new).collect()
    }
}

/// Returns the target hosts of a server's replicas if a move is pending.
fn changed_group(catalogue: &Catalogue, server: ServerId, group: &[HostId]) -> Option<Vec<HostId>> {
    let coming = catalogue.coming(server)?;
    let stays = group
        .iter()
        .filter(|host| Some(**host) != coming.instead_of);
    let new = coming.hosts.iter().filter(|host| !group.contains(host));
    Some(stays.chain(new).copied().collect())
}

/// Returns the target voters of the directory, or `None` if the cluster still has its initial
/// hosts.
///
/// The number of voters is odd, so that in a cluster of two hosts the loss of the second does not
/// stop the first. `lost` returns whether a host has been unreachable for a long time, and whether
/// it is unreachable now.
fn directory_group(
    catalogue: &Catalogue,
    group: &[HostId],
    lost: impl Fn(HostId) -> (bool, bool),
) -> Option<Vec<HostId>> {
    let members = catalogue.members();
    if members.has_initial_members() {
        return None;
    }
    let hosts = members.joined().filter(|(_, member)| !member.leaves);
    let mut hosts: Vec<HostId> = hosts.map(|(id, _)| id).collect();
    hosts.sort_by_key(|host| {
        let (is_silent, is_unreachable) = lost(*host);
        (is_silent, !group.contains(host), is_unreachable, *host)
    });
    let count = hosts.len() - usize::from(hosts.len().is_multiple_of(2));
    hosts.truncate(count);
    (!hosts.is_empty()).then_some(hosts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_voters_are_unchanged_with_the_initial_hosts() {
        let bootstrapped = Catalogue::default();
        let heard = |_| (false, false);
        assert_eq!(directory_group(&bootstrapped, &[HostId(0)], heard), None);
    }
}
