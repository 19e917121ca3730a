//! Whether a host does its part: what a service manager waits for before it goes on to the next.

use super::{Availability, ClusterStatus, ServerStatus, ServerView};
use crate::identity::{HostId, Replication, ServerId};

impl ClusterStatus {
    /// What is missing until this host serves.
    #[must_use]
    pub fn lacks(&self, host: HostId) -> Option<String> {
        self.lacks_at_present(host).or_else(|| self.awaits(host))
    }

    /// A replica that is to come to this host, unless that move cannot go on.
    fn awaits(&self, host: HostId) -> Option<String> {
        let is_down = |server: &ServerView| server.availability == Availability::Unavailable;
        let takes_part = |one: &HostId| self.answer(*one).is_some() && self.absence(*one).is_none();
        let servers = || self.servers.iter();
        if servers().any(|server| server.about.server == ServerId::DIRECTORY && is_down(server)) {
            return None;
        }
        let server = servers().find(|server| {
            let coming = &server.about.coming;
            coming.contains(&host) && coming.iter().all(takes_part) && !is_down(server)
        })?;
        Some(format!(
            "its replica of {} is still to come",
            server.title()
        ))
    }

    /// What is missing until this host serves with the replicas that it has.
    pub(crate) fn lacks_at_present(&self, host: HostId) -> Option<String> {
        let name = self.host_name(host);
        if let Some(why) = self.absence(host) {
            return Some(why.to_owned());
        }
        let Some(answer) = self.answer(host) else {
            return Some(format!("{name} does not answer"));
        };
        if answer.disk.is_some_and(|disk| disk.is_full) {
            return Some("its disk is full".to_owned());
        }
        // What is on other hosts alone is their business, and what a restart has ended does not
        // come back.
        let is_here = |server: &&ServerView| {
            let ServerStatus { hosts, durable, .. } = &server.about;
            hosts.contains(&host) && (*durable || hosts.len() > 1)
        };
        self.servers.iter().filter(is_here).find_map(|server| {
            if server.availability != Availability::Available {
                return Some(format!("{} is not available", server.title()));
            }
            // It waits for the other hosts to get its build, so these must not wait for it.
            let is_outdated = server.replica(host).is_some_and(|replica| replica.outdated);
            if is_outdated && server.about.protocol == Replication::Logical {
                return None;
            }
            let is_missing = server.missing.contains(&host);
            is_missing.then(|| format!("its replica of {} is not level yet", server.title()))
        })
    }
}
