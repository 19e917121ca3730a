//! The plain servers of a Byzantine cluster, each of which runs on one host that its callers trust.
//!
//! Other hosts have no say about such a server, and no server may call it. Its own calls need
//! [grants](Grant), which its creator sends to this host.

use super::Byzantine;
use crate::directory::{Catalogue, Entry};
use crate::effect::{Effect, to_client};
use crate::host::Host;
use crate::replica::ClientId;
use cmsl_base::identity::{
    Caller, MIXED_MODELS_VERSION, PublicKey, ServerId, generation_of, holder_of,
};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use cmsl_client::message::{ServerRequest, ToClient};
use cmsl_client::{Connector, Grants};
use cmsl_protocol::{Grant, HOLDER_LEAD_MAX, Holders};
use std::sync::Arc;

/// A host's knowledge of the plain servers.
#[derive(Default)]
pub(in crate::host) struct PlainServers {
    /// All of them, for the replicas that check grants.
    pub holders: Arc<Holders>,
    /// The grants of those on this host, which can arrive before the server.
    grants: SortedMap<ServerId, Grants>,
}

impl PlainServers {
    fn grants_of(&mut self, holder: ServerId) -> &Grants {
        self.grants
            .entry(holder)
            .or_insert_with(|| Grants::new(holder))
    }
}

impl Byzantine {
    /// Follows a change of the committed catalogue. `changed` has the entries that may be new.
    pub(in crate::host) fn follow_plain_servers<'e>(
        &mut self,
        catalogue: &Catalogue,
        changed: impl Iterator<Item = &'e Entry>,
    ) {
        let holders = Arc::make_mut(&mut self.plain.holders);
        holders.next = ServerId(catalogue.next());
        holders
            .creators
            .retain(|id, _| catalogue.entry(*id).is_some());
        holders
            .creators
            .extend(changed.filter_map(|it| Some((it.id, it.creator()?))));
        let operator = self.options.operator;
        let is_listed = |key: &PublicKey| {
            *key == operator || catalogue.roster.clients.values().any(|it| it == key)
        };
        self.plain.grants.retain(|id, _| !catalogue.is_gone(*id));
        for (holder, grants) in &self.plain.grants {
            grants.set_creator_revoked(
                holders
                    .creators
                    .get(holder)
                    .is_some_and(|it| !is_listed(it)),
            );
        }
    }
}

impl Host {
    /// Returns the connector with which the methods of a server call others.
    pub(in crate::host) fn connector_of(&mut self, entry: &Entry) -> Connector {
        let connector = self.connector().on_host(self.method_links.clone());
        if let Some(byzantine) = self
            .byzantine
            .as_mut()
            .filter(|_| entry.creator().is_some())
        {
            connector.hold(byzantine.plain.grants_of(entry.id).clone());
        }
        connector
    }

    /// Stores a grant if its holder's creator has sent it.
    pub(in crate::host) fn take_grant(&mut self, from: ClientId, grant: &Arc<Grant>) {
        let Some(byzantine) = &mut self.byzantine else {
            return;
        };
        let is_from_creator = byzantine.keys.get(&from) == Some(&grant.creator)
            && byzantine.plain.holders.admit(grant);
        if is_from_creator && grant.terms.host == byzantine.signer.key() {
            let catalogue = &self.shared.lock().committed;
            let grants = byzantine.plain.grants_of(grant.terms.holder);
            grants.add(grant, &|server| catalogue.is_gone(server));
        }
    }

    /// Tells a program that is about to create a plain server the incarnation of this host.
    pub(in crate::host) fn offer_place(&self, to: ClientId, request: ServerRequest) -> Effect {
        let answer = self.options.incarnation.to_bytes();
        let message = match self.cluster_version() >= MIXED_MODELS_VERSION {
            true => ToClient::Answer { request, answer },
            false => ToClient::Unknown { request },
        };
        to_client(to, message)
    }

    /// Returns the response to a signed request that the kind of its server rules out. A program is sent to
    /// the host of a plain server.
    pub(super) fn divert(
        &self,
        request: ServerRequest,
        is_of_server: bool,
        is_granted: bool,
    ) -> Option<ToClient> {
        let entry = self.shared().committed.entry(request.server).cloned()?;
        let (server, class) = (entry.id, &entry.class);
        let why = match entry.creator() {
            Some(_) if is_of_server => format!(
                "{server} ({class}) is a plain server in a Byzantine cluster, which only programs can call"
            ),
            Some(_) => return Some(ToClient::plain_location(request, *entry.hosts.first()?)),
            None if is_granted && entry.protocol.is_run_by_callers() => {
                format!("{server} ({class}) has protocol backoff, so only programs can call it")
            }
            None => return None,
        };
        Some(ToClient::Forbidden { request, why })
    }

    /// Whether the host with this key runs the plain server in whose session the request is.
    pub(super) fn speaks_for_holder(&self, key: PublicKey, request: ServerRequest) -> bool {
        let session = request.id.session;
        let entry = holder_of(session).and_then(|it| self.shared().committed.entry(it).cloned());
        let host = entry
            .filter(|it| it.creator().is_some())
            .and_then(|it| it.hosts.first().copied());
        let known = self
            .replicas
            .get(&request.server)
            .map(|it| it.next_generation(Caller::Program));
        host.and_then(|host| self.peers.get(&host)?.key) == Some(key)
            && generation_of(session) <= known.unwrap_or(0) + HOLDER_LEAD_MAX
    }
}
