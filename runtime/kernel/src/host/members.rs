//! The set of hosts in the cluster, with their addresses and keys.
//!
//! The startup configuration defines the set until it first changes. From then on the committed
//! directory does.

use super::Host;
use crate::directory::Member;
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::replica::Replica;
use cmsl_base::clock::Time;
use cmsl_base::identity::{Caller, HostId, HostInfo, Known, PublicKey, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::Connector;
use cmsl_client::call::Call;
use cmsl_client::call::directory::Admission;
use cmsl_client::message::{ToClient, ToPeer};
use cmsl_net::transport::{Access, Endpoint, Invited, Listed, Seeds};
use cmsl_protocol::{Input, Request, RequestId};
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// Placeholder address of a host whose DNS name has not been resolved yet.
const NOWHERE: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

/// Classification of a connecting host that is not a known peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stranger {
    /// It may have joined without this host knowing yet.
    New,
    /// It was replaced or removed.
    Gone,
    /// It is neither new nor removed, so it is probably misconfigured.
    Other,
}

/// A host of the cluster, possibly this one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    pub name: String,
    /// The listening address as configured, in the form HOST:PORT.
    pub at: String,
    /// The resolved form of `at`. Its port is 0 until it is resolved.
    pub address: SocketAddr,
    /// Whether the host itself announced `at` in its current incarnation.
    pub is_announced: bool,
    /// The host's key, or `None` if it uses plaintext connections or its key is not known yet.
    pub key: Option<PublicKey>,
    /// The key that is registered to replace `key`.
    pub next_key: Option<PublicKey>,
}

impl Peer {
    /// Creates a peer. `at` may contain a DNS name, which is resolved later.
    #[must_use]
    pub fn new(name: &str, at: &str) -> Self {
        Self {
            name: name.to_owned(),
            at: at.to_owned(),
            address: at.parse().unwrap_or(NOWHERE),
            is_announced: false,
            key: None,
            next_key: None,
        }
    }

    #[must_use]
    pub fn with_key(self, key: Option<PublicKey>) -> Self {
        Self { key, ..self }
    }

    #[must_use]
    pub fn endpoint(&self) -> Endpoint {
        Endpoint::known(Endpoint::parse(&self.at).name(), self.address).of(&self.name)
    }

    /// Returns a host that a file lists, at the address `at`.
    #[must_use]
    pub fn listed(host: &Known, at: &str) -> Self {
        Self {
            key: host.key,
            next_key: host.next_key,
            ..Self::new(&host.name, at)
        }
    }

    /// Returns the keys that the host may present.
    pub fn keys(&self) -> impl Iterator<Item = PublicKey> + use<> {
        self.key.into_iter().chain(self.next_key)
    }

    /// Returns a host as the directory has it, unless `known` is more recent. That is so if the host has
    /// announced its address, or if the local directory replica is still catching up with its keys.
    fn of(member: &Member, known: Option<&Self>) -> Self {
        let announced = known.filter(|peer| peer.is_announced).cloned();
        let peer = announced.unwrap_or_else(|| Self::new(&member.name, &member.address));
        let (key, next_key) = match known.and_then(|it| Some((it.key?, it.next_key))) {
            Some((key, next)) if member.key == Some(key) => (member.key, member.next_key.or(next)),
            Some((key, next)) if member.key.is_some() && !member.former_keys.contains(&key) => {
                (Some(key), next)
            }
            Some(_) | None => (member.key, member.next_key),
        };
        Self {
            key,
            next_key,
            ..peer
        }
    }
}

/// The keys and addresses that the transport currently accepts.
#[derive(Default)]
pub(super) struct Accepted {
    listed: Listed,
    is_stale: bool,
}

impl Accepted {
    /// Records that the address or the key of a host has changed.
    pub(super) fn invalidate(&mut self) {
        self.is_stale = true;
    }

    pub(super) fn is_stale(&self) -> bool {
        self.is_stale
    }

    /// Returns whether the list differs from the previous one.
    pub(super) fn update(&mut self, listed: &Listed) -> bool {
        self.is_stale = false;
        std::mem::replace(&mut self.listed, listed.clone()) != *listed
    }
}

impl Host {
    /// Whether a host with this id, name and key belongs to the cluster. The keys are compared only
    /// if both are known.
    #[must_use]
    pub fn knows(&self, host: HostId, name: &str, key: Option<PublicKey>) -> bool {
        let Some(peer) = self.peers.get(&host) else {
            return false;
        };
        let shown = key.filter(|_| peer.key.is_some());
        let has_its_key = shown.is_none_or(|shown| peer.keys().any(|known| known == shown));
        peer.name == name && has_its_key
    }

    /// Returns the keys that this host currently accepts.
    #[must_use]
    pub fn keys(&self) -> Listed {
        if let Some(byzantine) = &self.byzantine {
            return byzantine.listed(&self.peers);
        }
        let shared = self.shared();
        let members = shared.committed.members();
        let plain = self.peers.values().filter(|peer| peer.key.is_none());
        let invited = members.invited();
        Listed {
            hosts: self.peers.values().flat_map(Peer::keys).collect(),
            programs: members.programs().collect(),
            readers: members.readers().collect(),
            invited: invited
                .map(|(host, Admission { digest, until })| (digest, Invited { host, until }))
                .collect(),
            open: if members.has_initial_members() {
                plain.clone().next().is_some()
            } else {
                members.is_open()
            },
            plain: plain
                .flat_map(|peer| [peer.at.clone(), peer.address.to_string()])
                .collect(),
            pinned: None,
        }
    }

    /// Emits [`Effect::Access`] if the accepted keys have changed.
    pub(super) fn follow_keys(&mut self, effects: &mut Vec<Effect>) {
        let is_news = self.shared().generation != self.generation;
        if !self.accepted.is_stale && !is_news {
            return;
        }
        let keys = self.keys();
        if self.accepted.update(&keys) {
            self.stores.iter_mut().for_each(|it| it.is_outdated = true);
            effects.push(Effect::Access(Box::new(keys)));
        }
    }

    /// Classifies a host by the committed directory, usually one for which [`Host::knows`] is false.
    #[must_use]
    pub fn stranger(&self, host: HostId) -> Stranger {
        let shared = self.shared();
        let members = shared.committed.members();
        if members.has_initial_members() {
            let bootstrapped = self.options.me.0 < self.options.initial_hosts;
            return if bootstrapped {
                Stranger::Other
            } else {
                Stranger::New
            };
        }
        match members.get(host) {
            None if members.is_removed(host) => Stranger::Gone,
            Some(member) if !member.address.is_empty() => Stranger::Other,
            None | Some(_) => Stranger::New,
        }
    }

    /// Returns the connector with which local methods call other servers. It tries this host first,
    /// which avoids the network.
    pub(super) fn connector(&self) -> Connector {
        if let Some(byzantine) = &self.byzantine {
            return Connector::with_access(Vec::new(), Arc::clone(&byzantine.access));
        }
        let me = self.options.me;
        let peers = self.peers.range(me..).chain(self.peers.range(..me));
        let seeds = Seeds::new(peers.map(|(_, peer)| peer.endpoint()).collect());
        let access = Access::new(self.options.key.clone(), self.keys(), None);
        Connector::with_access(seeds.addresses(), Arc::new(access.with_seeds(seeds)))
    }

    /// Returns the hosts of the cluster, including this one.
    #[must_use]
    pub fn peers(&self) -> &SortedMap<HostId, Peer> {
        &self.peers
    }

    pub(super) fn peer_text(&self, host: HostId, text: impl Fn(&Peer) -> &String) -> String {
        self.peers.get(&host).map(text).cloned().unwrap_or_default()
    }

    /// Whether the local directory replica believes that it is the leader.
    pub(super) fn leads_directory(&self) -> bool {
        let replica = self.replicas.get(&ServerId::DIRECTORY);
        replica.is_some_and(|replica| replica.protocol_status().serves)
    }

    /// Whether this host leads the directory and can reach a majority of its voters.
    #[must_use]
    pub fn leads_directory_with_quorum(&self) -> bool {
        let hosts = self.directory_hosts();
        let heard = hosts.iter().filter(|host| self.detector.is_alive(**host));
        self.leads_directory() && heard.count() > hosts.len() / 2
    }

    /// Returns the hosts whose directory replicas are voters.
    pub(super) fn directory_hosts(&self) -> Vec<HostId> {
        match self.replicas.get(&ServerId::DIRECTORY) {
            Some(replica) => replica.group(),
            None => (0..self.options.initial_hosts).map(HostId).collect(),
        }
    }

    /// Encodes the notice that its recipient was replaced or removed.
    #[must_use]
    pub fn farewell(&self) -> Vec<u8> {
        ToPeer::Removed.sent_by(self.sender())
    }

    /// Handles a notice from host `at` that this host was replaced or removed.
    pub(super) fn is_removed(&mut self, at: HostId, effects: &mut Vec<Effect>) {
        if !std::mem::replace(&mut self.told.removed, true) {
            let why = self.absence().unwrap_or_default();
            effects.push(Effect::Note(format!(
                "host {} reports that this host {why}",
                self.name_of(at)
            )));
        }
    }

    /// Returns this host's address if it is configured to announce it.
    pub(super) fn announced_address(&self) -> Option<String> {
        let own = self
            .peers
            .get(&self.options.me)
            .filter(|own| own.is_announced);
        own.map(|own| own.at.clone())
    }

    /// Records the address that another host announces. Returns whether it has changed.
    pub(super) fn record_peer_address(
        &mut self,
        host: HostId,
        at: &str,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let Some(peer) = self.peers.get_mut(&host) else {
            return false;
        };
        let is_news = peer.at != at;
        if is_news {
            *peer = Peer {
                key: peer.key,
                next_key: peer.next_key,
                ..Peer::new(&peer.name, at)
            };
        }
        peer.is_announced = true;
        self.accepted.is_stale |= is_news;
        if is_news {
            effects.push(Effect::Peers(self.peers.clone()));
        }
        is_news
    }

    /// Stops trusting the announced addresses of unreachable hosts. Such a host may return at a
    /// different address, which it then reports to the directory.
    pub(super) fn forget_announced_addresses(&mut self) {
        for (host, peer) in &mut self.peers {
            peer.is_announced &= *host == self.options.me || self.detector.is_alive(*host);
        }
    }

    /// Records the resolved address of a host.
    pub(super) fn resolved(
        &mut self,
        host: HostId,
        address: SocketAddr,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        match self.peers.get_mut(&host) {
            Some(peer) if peer.address != address => peer.address = address,
            _ => return Ok(()),
        }
        self.hosts_changed(now, effects)
    }

    /// Updates the set of hosts from the committed directory. Returns whether it has changed.
    pub(super) fn follow_members(&mut self, now: Time, effects: &mut Vec<Effect>) -> bool {
        let joined: SortedMap<HostId, Peer> = {
            let shared = self.shared();
            if shared.generation == self.generation
                || shared.committed.members().has_initial_members()
            {
                return false;
            }
            let joined = shared.committed.members().joined();
            let peer = |(id, member)| (id, Peer::of(member, self.peers.get(&id)));
            joined.map(peer).collect()
        };
        let is_known = |(id, peer): (&HostId, &Peer)| {
            let known = self.peers.get(id);
            let of = |peer: &Peer| (peer.name.clone(), peer.at.clone(), peer.key, peer.next_key);
            known.is_some_and(|known| of(known) == of(peer))
        };
        if joined.len() == self.peers.len() && joined.iter().all(is_known) {
            return false;
        }
        let ids: BTreeSet<HostId> = joined.keys().copied().collect();
        for (id, peer) in &joined {
            if !self.peers.contains_key(id) && *id != self.options.me {
                let (name, at) = (&peer.name, &peer.at);
                effects.push(Effect::Note(format!("host {name} has joined, at {at}")));
            }
        }
        for (id, peer) in &self.peers {
            if !ids.contains(id) {
                // A removed host may not have learnt of this command, and will receive no further
                // ones. But a host may also be missing because this replica has yet to catch up.
                if self.stranger(*id) == Stranger::Gone {
                    let message = self.farewell();
                    effects.push(Effect::Tell { to: *id, message });
                }
                let name = &peer.name;
                let is_replaced = joined.values().any(|new| new.name == *name);
                effects.push(Effect::Note(if is_replaced {
                    format!("the previous host {name} was replaced by a new host of that name")
                } else {
                    format!("host {name} was removed from the cluster")
                }));
            }
        }
        self.detector.follow(&ids, now);
        self.peers = joined;
        effects.push(Effect::Peers(self.peers.clone()));
        true
    }

    /// Submits a call to the directory, or forwards it to the directory's leader. The call may be
    /// lost, so callers must check for its effect and retry.
    pub(super) fn ask_directory(
        &mut self,
        call: Vec<u8>,
        now: Time,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Fatal> {
        if !self.leads_directory() {
            let directory = self.replicas.get(&ServerId::DIRECTORY);
            if let Some(to) = directory.and_then(Replica::serving_host) {
                let message = ToPeer::Directory(call).sent_by(self.sender());
                effects.push(Effect::Tell { to, message });
            }
            return Ok(());
        }
        // Each call uses a new session, whose id has the same form as that of a client program.
        let session = Caller::Program.session(self.next_generation(), self.seeds.bits());
        let request = Request {
            id: RequestId {
                session,
                sequence: 1,
            },
            acknowledged: 0,
            call: Call::encode(&[], &[&call]).into(),
        };
        self.with_replica(ServerId::DIRECTORY, now, effects, |replica, cx| {
            replica.step(Input::Request(request), cx)
        })
    }

    pub(super) fn hosts(&self) -> Vec<HostInfo> {
        let info = |(id, peer): (&HostId, &Peer)| HostInfo {
            id: *id,
            name: peer.name.clone(),
            address: peer.address,
            dns_name: peer.endpoint().name().map(str::to_owned),
            alive: self.detector.is_alive(*id),
            key: peer.key,
            next_key: peer.next_key,
        };
        self.peers.iter().map(info).collect()
    }

    pub(super) fn hosts_message(&self) -> ToClient {
        ToClient::Hosts {
            me: self.options.me,
            hosts: self.hosts(),
            generation: self.next_generation(),
        }
    }

    /// Returns the generation for new sessions. Nearly every client program asks the directory for
    /// a server, so the directory sees nearly all sessions, and its generation counter serves for
    /// the whole cluster.
    fn next_generation(&self) -> u64 {
        let directory = self.replicas.get(&ServerId::DIRECTORY);
        directory.map_or(0, |it| it.next_generation(Caller::Program))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::testing::first_of_four;
    use cmsl_base::wire::Wire;
    use cmsl_client::call::directory::DirectoryCall;
    use cmsl_object::{Environment, Service};

    #[test]
    fn only_a_removed_host_is_told_so() {
        let mut host = first_of_four();
        // The directory has caught up to the removal of c, but not yet to the invitation of d.
        host.shared().hosts.pop();
        let mut directory = host.directory();
        for call in [
            DirectoryCall::Remove("c".to_owned()),
            DirectoryCall::Left(HostId(2)),
        ] {
            directory.execute(&call.to_bytes(), &Environment::isolated(0, 0));
            directory.discard_undo();
        }
        let mut effects = Vec::new();
        assert!(host.follow_members(Time::ZERO, &mut effects));
        let told = effects.iter().filter_map(|effect| match effect {
            Effect::Tell { to, .. } => Some(*to),
            _ => None,
        });
        assert_eq!(told.collect::<Vec<_>>(), [HostId(2)]);
    }
}
