//! The responses of a host that has no replica of the server that a client asks for.

use super::Host;
use crate::directory::{Catalogue, Entry};
use cmsl_base::identity::{HostId, ServerId};
use cmsl_client::message::{Refusal, ServerRequest, ToClient};
use cmsl_protocol::ReplicaId;
use std::collections::BTreeSet;

/// The kind of a client's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Asked {
    Request,
    /// A query about an earlier request.
    Probe,
}

impl Host {
    /// Returns the response for a server that has no local replica, or `None` if it has one.
    pub(super) fn elsewhere(&self, request: ServerRequest, asked: Asked) -> Option<ToClient> {
        let server = request.server;
        if self.replicas.contains_key(&server) {
            return None;
        }
        let shared = self.shared();
        let entry = shared.committed.entry(server);
        let refusal = match entry {
            Some(entry) => self
                .is_lost(entry, &shared.committed)
                .then_some(Refusal::StateLost),
            None => shared.committed.is_gone(server).then_some(Refusal::Deleted),
        };
        Some(match (refusal, asked) {
            (Some(why), Asked::Request) => ToClient::Refused { request, why },
            // A client counts a refusal as the return of one copy of its request. After a refused
            // probe, it could conclude that no copy was executed.
            (Some(_), Asked::Probe) | (None, _) => ToClient::Redirect {
                request,
                leader: None,
                hosts: entry.map(|entry| entry.hosts.clone()).unwrap_or_default(),
                is_untaken: asked == Asked::Request,
            },
        })
    }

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

    /// Whether too many of a server's hosts have been removed, or run in another incarnation. That is a
    /// later one only if this host has heard from them since the server was placed.
    pub(super) fn has_lost_majority(&self, entry: &Entry, catalogue: &Catalogue) -> bool {
        entry.policy().is_lost(entry, &|host, incarnation| {
            catalogue.members().is_removed(host)
                || ![0, incarnation].contains(&self.known_incarnation(host))
        })
    }

    /// Whether this host knows that the server has lost its state.
    fn is_lost(&self, entry: &Entry, catalogue: &Catalogue) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::Change;
    use crate::host::failure_detector::ProgramId;
    use crate::host::testing::first_of_four;
    use crate::replication::ProtocolRecord;
    use cmsl_base::clock::Time;
    use cmsl_base::identity::RequestId;
    use cmsl_client::call::directory::ServerSpec;
    use std::sync::Arc;

    /// Returns the refusal of a restarted host, which hears that a second host has this incarnation.
    /// The server was created in memory on three hosts, each in incarnation 7.
    fn refusal(second: u64, asked: Asked) -> Option<Refusal> {
        let mut host = first_of_four();
        let (server, hosts) = (ServerId(1), [0, 1, 2].map(HostId));
        let spec = ServerSpec {
            durable: false,
            ..ServerSpec::default()
        };
        let entry = Entry {
            id: server,
            hosts: hosts.to_vec(),
            durable: false,
            protocol: ProtocolRecord::first(&spec, &hosts.map(|host| (host, 7))),
            ..host.directory_entry()
        };
        host.shared().committed.apply(&Change {
            begin: vec![Arc::new(entry)],
            ..Change::default()
        });
        host.detector.heard(hosts[1], Time::ZERO);
        host.detector
            .record_incarnation(hosts[1], second, ProgramId::default());
        let id = RequestId {
            session: 1,
            sequence: 1,
        };
        match host.elsewhere(ServerRequest { server, id }, asked).unwrap() {
            ToClient::Refused { why, .. } => Some(why),
            _ => None,
        }
    }

    #[test]
    fn state_is_lost_once_a_majority_is_known_to_have_restarted() {
        let refusals = [0, 7, 11].map(|second| refusal(second, Asked::Request));
        assert_eq!(refusals, [None, None, Some(Refusal::StateLost)]);
    }

    #[test]
    fn probe_is_never_refused() {
        assert_eq!(refusal(11, Asked::Probe), None);
    }
}
