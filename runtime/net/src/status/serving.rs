//! The readiness check of a host. In a rolling restart, a service manager such as systemd waits for
//! the restarted host to be ready before it stops the next one.

use super::{Availability, ClusterStatus, HostView, ServerStatus, ServerView};
use cmsl_base::identity::{CONTAINMENT_VERSION, HostId, ServerId};
use cmsl_base::replication::Quorum;

impl HostView {
    /// Returns the reason why the host's gateway does not listen, although it has `--gateway`.
    #[must_use]
    pub fn gateway_failure(&self) -> Option<&str> {
        self.process.as_ref()?.gateway_failure.as_deref()
    }
}

impl ClusterStatus {
    /// Returns the reason why `host` is not ready, or `None` if it is. A host is ready when its
    /// servers are available and its replicas have caught up, including those that are moving to
    /// it, and when it has the fragments of blobs that it missed.
    #[must_use]
    pub fn lacks(&self, host: HostId) -> Option<String> {
        let lacks = self.lacks_at_present(host).or_else(|| self.awaits(host));
        lacks.or_else(|| self.awaits_fragments(host))
    }

    /// Describes a replica that is still moving to `host`. Moves that cannot make progress are
    /// ignored.
    fn awaits(&self, host: HostId) -> Option<String> {
        let is_down = |server: &ServerView| server.availability == Availability::Unavailable;
        let takes_part = |one: &HostId| self.answer(*one).is_some() && self.absence(*one).is_none();
        let servers = || self.servers.iter();
        if servers().any(|server| server.about.server == ServerId::DIRECTORY && is_down(server)) {
            return None;
        }
        let server = servers().find(|server| {
            let coming = &server.about.coming;
            coming.contains(&host)
                && coming.iter().all(takes_part)
                && (!is_down(server) || self.may_recover_in_memory(server))
        })?;
        Some(format!(
            "its replica of {} has not arrived yet",
            server.title()
        ))
    }

    /// Whether most replicas of a server in memory may still have its state, if only on hosts that are silent.
    fn may_recover_in_memory(&self, server: &ServerView) -> bool {
        let ServerStatus { hosts, durable, .. } = &server.about;
        let has_forgotten =
            |it: &&HostId| self.answer(**it).is_some() && server.replica(**it).is_none();
        let may_have_majority = 2 * hosts.iter().filter(has_forgotten).count() < hosts.len();
        !durable && may_have_majority && !self.is_state_lost(server)
    }

    /// Like `lacks`, but ignores replicas that are still moving to `host`.
    #[doc(hidden)]
    pub fn lacks_at_present(&self, host: HostId) -> Option<String> {
        let name = self.host_name(host);
        if let Some(why) = self.absence(host) {
            return Some(why.to_owned());
        }
        if !self.hosts.iter().any(|it| it.id == host) {
            return Some("it is not listed as a member: it is joining, or was removed".to_owned());
        }
        let Some(answer) = self.answer(host) else {
            return Some(format!("{name} does not answer"));
        };
        if answer.disk.is_some_and(|disk| disk.is_full) {
            return Some("its disk is full".to_owned());
        }
        // Ignore servers without a replica here, and volatile servers that have lost their state, or whose
        // replica cannot rejoin or was the only one: a restart has lost those for good.
        let is_here = |server: &&ServerView| {
            let ServerStatus { hosts, durable, .. } = &server.about;
            let is_replaced = (server.availability != Availability::Unavailable
                || (server.replica(host).is_none() && self.may_recover_in_memory(server)))
                && self
                    .answered
                    .iter()
                    .any(|(_, it)| it.versions.active >= CONTAINMENT_VERSION);
            let rejoins = hosts.len() > 1
                && (server.about.protocol.quorum() != Quorum::Majority || is_replaced);
            hosts.contains(&host)
                && (*durable || (rejoins && !self.is_state_lost(server)))
                && !self.is_fenced(server)
        };
        if self.byzantine.is_some() && self.servers.is_empty() {
            return Some("too few hosts answer".to_owned());
        }
        self.servers.iter().filter(is_here).find_map(|server| {
            if server.availability != Availability::Available {
                // Waiting would not repair it, and the other servers of the host must stay in service.
                let damaged = server.replicas.iter().filter_map(|(_, it)| it.damage());
                let is_broken =
                    damaged.count() > self.byzantine.as_ref().map_or(0, |it| it.tolerance.into());
                return (!is_broken).then(|| format!("{} is not available", server.title()));
            }
            if server.replica(host).is_some_and(|it| it.damage().is_some()) {
                return Some(format!(
                    "its replica of {} has not been repaired yet",
                    server.title()
                ));
            }
            // If all replicas execute, an outdated replica waits until the other hosts run the
            // same build. Report it as ready, or the rolling upgrade would never reach those hosts.
            let is_outdated = server.replica(host).is_some_and(|replica| replica.outdated);
            if is_outdated && server.about.protocol.all_execute() {
                return None;
            }
            let is_missing = server.missing.contains(&host);
            is_missing.then(|| format!("its replica of {} has not caught up yet", server.title()))
        })
    }
}
