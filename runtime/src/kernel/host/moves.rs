//! Replicas that go from one host to another.
//!
//! The host that leads the directory sees to it that replicas on hosts that are lost, were silent
//! for long or are to go come to others, one for each server at a time, and that a server which has
//! too few gets more. The leader of a server's replicas lets the new ones in when they have caught
//! up, and tells the directory where they are.

use super::{Effect, Host};
use crate::call::directory::DirectoryCall;
use crate::clock::Time;
use crate::identity::{HostId, ServerId};
use crate::kernel::directory::{Catalogue, Coming, Entry};
use crate::kernel::replica::Replica;
use crate::protocol::{Input, ReplicaId};
use crate::wire::Wire;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What cannot be done at once is tried again after this.
const TEND_AGAIN: Duration = Duration::from_millis(500);

impl Host {
    /// Sees to it that replicas are where they are to be.
    pub(super) fn tend(&mut self, now: Time, effects: &mut Vec<Effect>) -> Result<(), String> {
        self.change_groups(now, effects)?;
        if now.since(self.tended) < TEND_AGAIN {
            return Ok(());
        }
        let calls = self.changes_to_ask_for(now);
        if !calls.is_empty() {
            self.tended = now;
        }
        for call in calls {
            self.ask_directory(call.to_bytes(), now, effects)?;
        }
        Ok(())
    }

    /// Tells the groups whose leaders are here who is to be in them.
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
        // Whoever was told once, and is not any more, is told that it is over.
        for server in std::mem::take(&mut self.told_members) {
            wanted.entry(server).or_default();
        }
        for (server, replica_ids) in wanted {
            if !replica_ids.is_empty() {
                self.told_members.insert(server);
            }
            self.with_replica(server, now, effects, |replica, cx| {
                replica.step(Input::Members { replica_ids }, cx)
            })?;
        }
        Ok(())
    }

    /// What the directory has to be told or asked for from here.
    fn changes_to_ask_for(&self, now: Time) -> Vec<DirectoryCall> {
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
            let peer = self.peers.get(&host).filter(|peer| peer.said);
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
            Some(_) => self.place_to_ask_for(catalogue, entry, now),
            None => self.move_to_make(catalogue, entry, now),
        }
    }

    /// Whether a host was silent for long, and whether it is not heard.
    fn lost(&self, host: HostId, now: Time) -> (bool, bool) {
        (self.is_silent(host, now), !self.membership.is_alive(host))
    }

    /// Whether a host has been silent for so long that others take its place.
    fn is_silent(&self, host: HostId, now: Time) -> bool {
        self.membership.silent_for(host, now) > self.options.replace_after
    }

    /// The replica of a server that is to go to another host, and that host; or the hosts to which
    /// further replicas are to come.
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
        let comes = |coming: &Coming| !coming.hosts.iter().any(is_gone);
        if is_bound || coming.is_some_and(comes) {
            return None;
        }
        let hears = |host: &HostId| self.membership.is_alive(*host);
        let heard = entry.hosts.iter().filter(|host| hears(host)).count();
        if heard <= entry.hosts.len() / 2 {
            // Nobody could agree to it.
            return None;
        }
        let spare = |host: &HostId| hears(host) && !is_gone(host) && !entry.hosts.contains(host);
        let mut hosts: Vec<HostId> = self.peers.keys().copied().filter(spare).collect();
        hosts.sort_by_key(|host| (catalogue.load(*host), *host));
        if instead_of.is_none() && hosts.len() < wanted {
            // An even number would stop with more hosts and tolerate no more of them.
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

    /// The hosts that are to get a replica of a server, whether or not the directory says so yet.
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

/// The hosts that a server's replicas are to be on, if they are to change.
fn changed_group(catalogue: &Catalogue, server: ServerId, group: &[HostId]) -> Option<Vec<HostId>> {
    let coming = catalogue.coming(server)?;
    let stays = group
        .iter()
        .filter(|host| Some(**host) != coming.instead_of);
    let new = coming.hosts.iter().filter(|host| !group.contains(host));
    Some(stays.chain(new).copied().collect())
}

/// The hosts whose replicas of the directory are to have a vote, if the hosts have ever changed: an
/// odd number of them, so that the second of two does not stop the first by its loss. `lost` says
/// whether a host was silent for long, and whether it is not heard.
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
    fn an_odd_number_of_hosts_votes_on_the_directory() {
        let bootstrapped = Catalogue::default();
        let heard = |_| (false, false);
        assert_eq!(directory_group(&bootstrapped, &[HostId(0)], heard), None);
    }
}
