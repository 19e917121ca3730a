//! Decides whether a host may be stopped now, or whether a server needs it until other hosts have recovered.

use super::{Availability, Care, ClusterStatus, ServerView};
use cmsl_base::identity::{CONTAINMENT_VERSION, HostId};
use cmsl_base::replication::Quorum;

impl ClusterStatus {
    /// Returns the reason why `host` must keep running, if there is one.
    #[doc(hidden)]
    #[must_use]
    pub fn need_for(&self, host: HostId) -> Option<String> {
        // A frozen host is of no use, and would wait for its own return.
        self.answer(host)?;
        // If the whole cluster is being stopped, its missing hosts will not return.
        if self.answered.iter().all(|(id, _)| self.is_stopping(*id)) {
            return None;
        }
        let mut servers = self.servers.iter().filter(|it| self.can_recover(it));
        servers.find_map(|server| {
            let until = self.awaited_replicas(server, host);
            let until = until.or_else(|| self.awaited_fragments(server, host))?;
            Some(format!("{} needs this host until {until}", server.title()))
        })
    }

    fn is_stopping(&self, host: HostId) -> bool {
        let process = self.answer(host).and_then(|it| it.process.as_ref());
        process.is_some_and(|it| it.is_stopping)
    }

    /// Of several hosts that are stopped at once, those with lower numbers go first.
    fn stopping_before(&self, host: HostId, among: &[HostId]) -> Vec<HostId> {
        let hosts = among.iter().copied();
        hosts
            .filter(|it| *it < host && self.is_stopping(*it))
            .collect()
    }

    fn are_back(&self, hosts: &[HostId]) -> String {
        let names = Vec::from_iter(hosts.iter().map(|it| self.host_name(*it)));
        format!("{} is back", names.join(" or "))
    }

    /// Whether the server has something to lose, and can regain its replicas while this host keeps running.
    fn can_recover(&self, server: &ServerView) -> bool {
        // The upgraded replicas of such a server rejoin only when all have the new build.
        let awaits_upgrade =
            server.about.protocol.all_execute() && server.replicas.iter().any(|it| it.1.outdated);
        let is_old = (self.answered.iter()).all(|(_, it)| it.versions.active < CONTAINMENT_VERSION);
        server.availability != Availability::Unavailable
            && !awaits_upgrade
            && !(is_old && drops_lost_replicas(server))
    }

    fn awaited_replicas(&self, server: &ServerView, host: HostId) -> Option<String> {
        let about = &server.about;
        let mut counting = about.hosts.clone();
        counting.retain(|it| !server.missing.contains(it));
        let mut absent = self.stopping_before(host, &counting);
        if !counting.contains(&host) || server.effective_tolerance as usize > absent.len() {
            return None;
        }
        // Such a server is lost with the first of its hosts, whatever the order.
        if about.tolerance == 0 {
            absent.clear();
        }
        absent.extend(&server.missing);
        if !absent.is_empty() {
            return Some(self.are_back(&absent));
        }
        let will_grow = drops_lost_replicas(server)
            && about.hosts.len() <= 2 * about.tolerance as usize
            && about.hosts.len() < self.hosts.len();
        (about.tolerance > 0 && (will_grow || !about.coming.is_empty()))
            .then(|| "its state has been copied to another host".to_owned())
    }

    fn awaited_fragments(&self, server: &ServerView, host: HostId) -> Option<String> {
        let store = server.store.as_ref()?;
        let mut absent = self.stopping_before(host, &store.holders);
        let is_needed = store.check_fragments > 0 && store.survives as usize <= absent.len();
        if !is_needed || !store.holders.contains(&host) {
            return None;
        }
        absent.extend(self.hosts.iter().filter(|it| !it.alive).map(|it| it.id));
        if !absent.is_empty() {
            return Some(self.are_back(&absent));
        }
        let mut reports = self.answered.iter().flat_map(|(_, it)| &it.stores);
        let is_catching_up =
            reports.any(|(id, care)| *id == server.about.server && *care != Care::Done);
        // The fragments of a lost stripe stay pending for good.
        (is_catching_up || (store.pending_fragments > 0 && store.unreadable_stripes == 0))
            .then(|| "its missing fragments have been rebuilt".to_owned())
    }
}

/// Whether a restarted host leaves the server's list of hosts, until it has a new copy of the state.
fn drops_lost_replicas(server: &ServerView) -> bool {
    !server.about.durable && server.about.protocol.quorum() == Quorum::Majority
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::merge::tests::report;
    use crate::status::{ProcessStatus, StoreStatus};

    fn healthy(stopping: &[u16]) -> ClusterStatus {
        let mut reports = [
            report(0, &[1, 2], true),
            report(1, &[0, 2], false),
            report(2, &[0, 1], false),
        ];
        for it in &mut reports {
            it.versions.active = CONTAINMENT_VERSION;
            let is_stopping = stopping.contains(&it.me.0);
            it.process = Some(ProcessStatus {
                is_stopping,
                ..ProcessStatus::default()
            });
        }
        ClusterStatus::merge(&reports)
    }

    fn needed(status: &ClusterStatus) -> Vec<u16> {
        (0..3)
            .filter(|it| status.need_for(HostId(*it)).is_some())
            .collect()
    }

    #[test]
    fn hosts_that_are_stopped_together_take_turns_unless_all_are() {
        assert_eq!(needed(&healthy(&[])), [0; 0]);
        assert_eq!(needed(&healthy(&[1, 2])), [2]);
        assert_eq!(needed(&healthy(&[0, 1, 2])), [0; 0]);
    }

    #[test]
    fn state_in_memory_must_be_copied_before_the_next_stop() {
        let mut status = healthy(&[]);
        let server = &mut status.servers[0];
        (server.about.durable, server.effective_tolerance) = (false, 0);
        server.about.hosts.pop();
        assert_eq!(needed(&status), [0, 1]);
        // No host is left for a third replica.
        status.hosts.pop();
        assert_eq!(needed(&status), [0; 0]);
    }

    #[test]
    fn fragments_must_be_rebuilt_before_the_next_stop() {
        for (pending_fragments, unreadable_stripes, expected) in
            [(5, 0, &[0, 1][..]), (0, 0, &[]), (5, 1, &[])]
        {
            let mut status = healthy(&[]);
            status.servers[0].store = Some(StoreStatus {
                check_fragments: 1,
                holders: vec![HostId(0), HostId(1)],
                pending_fragments,
                unreadable_stripes,
                data_fragments: 1,
                blobs: 1,
                bytes: 1,
                survives: 0,
                rebuilt_fragments: 0,
            });
            assert_eq!(needed(&status), expected);
            status.answered.remove(0);
            status.hosts[0].alive = false;
            assert_eq!(status.need_for(HostId(0)), None);
        }
    }
}
