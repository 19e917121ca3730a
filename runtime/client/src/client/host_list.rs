//! A client's list of the cluster's hosts.
//!
//! Each host sends its own list when a client connects, and whenever that list changes. The client
//! *follows* its home host, so that it sees one consistent view. But that host may be frozen or cut off
//! while the cluster grows. Host ids count up, so the client adds the later hosts that any other one lists.

use super::Client;
use super::host_links::Caller;
use cmsl_base::identity::{HostId, HostInfo};
use cmsl_base::sorted::{Sort, SortedMap};
use cmsl_net::transport::Listed;

/// The lists from which `Client::hosts` is built.
#[derive(Default)]
pub(super) struct HostLists {
    /// The number of leading entries of `Client::hosts` that come from the followed list.
    followed: usize,
    /// The latest list of each connected host. That includes the followed one, because the next list to be
    /// followed may be older: it may come from a host that is cut off from the others.
    others: SortedMap<HostId, Vec<HostInfo>>,
}

impl HostLists {
    pub(super) fn forget(&mut self, host: HostId) {
        self.others.remove(&host);
    }

    /// Returns the hosts in the other lists whose ids exceed all ids in `hosts`.
    fn later_than(&self, hosts: &[HostInfo]) -> Vec<HostInfo> {
        let last = hosts.iter().map(|it| it.id).max();
        let mut later = Vec::new();
        for (sender, list) in &self.others {
            // A host that was removed may still list itself.
            let is_later = |it: &&HostInfo| Some(it.id) > last && it.id != *sender;
            later.extend(list.iter().filter(is_later).cloned());
        }
        later.order_by_key(|it| it.id);
        later.dedup_by_key(|it| it.id);
        later
    }
}

impl Client {
    /// Whether the client takes its list of hosts from this host.
    pub(super) fn follows(&self, host: HostId) -> bool {
        let is_home_up = self.by_host.contains_key(&self.home)
            && self.hosts.iter().any(|it| it.id == self.home && it.alive);
        host == self.home || !is_home_up
    }

    /// Handles the list that a connected host has sent.
    pub(super) fn hear_of_hosts(&mut self, from: HostId, hosts: Vec<HostInfo>) {
        self.lists.others.insert(from, hosts.clone());
        if self.follows(from) {
            return self.set_hosts(hosts);
        }
        let (followed, known) =
            (self.hosts.split_at_checked(self.lists.followed)).unwrap_or_default();
        if self.lists.later_than(followed) != known {
            self.set_hosts(followed.to_vec());
        }
    }

    /// Replaces the followed list.
    pub(super) fn set_hosts(&mut self, mut hosts: Vec<HostInfo>) {
        self.lists.followed = hosts.len();
        hosts.extend(self.lists.later_than(&hosts));
        self.links.update_hosts(&hosts);
        if self.caller.as_ref().is_some_and(Caller::is_sharing) {
            // The next connection of this client may be its own.
            self.access.list(Listed::of(&hosts));
        }
        self.has_new_hosts = true;
        self.use_hosts(hosts);
    }

    /// Gives a new client the list of another. That list may be outdated, so the keys that the
    /// connections accept stay as they are.
    pub(super) fn start_with_hosts(&mut self, hosts: Vec<HostInfo>) {
        self.lists.followed = hosts.len();
        self.use_hosts(hosts);
    }

    fn use_hosts(&mut self, hosts: Vec<HostInfo>) {
        let ids = hosts.iter().map(|host| host.id).collect();
        // A call that began at a removed home could only time out there.
        let first = hosts
            .iter()
            .min_by_key(|it| (it.id != self.home, !it.alive));
        self.session
            .set_hosts(first.map_or(self.home, |it| it.id), ids);
        self.session.update_hosts(&hosts);
        self.hosts = hosts;
    }
}
