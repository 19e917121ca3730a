//! The responses of a host that has no replica of the server that a client asks for.

use super::Host;
use cmsl_client::message::{Refusal, ServerRequest, ToClient};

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
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::{Change, Entry};
    use crate::host::failure_detector::ProgramId;
    use crate::host::testing::first_of_four;
    use crate::replication::ProtocolRecord;
    use cmsl_base::clock::Time;
    use cmsl_base::identity::{HostId, RequestId, ServerId};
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
