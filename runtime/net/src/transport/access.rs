//! Authentication and authorization: this process's key, and the keys that it accepts (the *listed*
//! keys).
//!
//! A process without a key uses only unencrypted connections, as under `cmsl run` and in clusters
//! bootstrapped with `--peers`. A process with a key encrypts its network traffic, except to hosts
//! that are listed as having no key. It accepts unencrypted connections only if its cluster began
//! without keys, and only until an operator requires keys.
//!
//! A new host's key is not listed yet, so the host presents an *invitation*: a single-use secret
//! that `kernel invite` created.

use super::tls::{Keys, Tls};
use super::{Closed, Endpoint, Identity, Role, Seeds};
use cmsl_base::identity::{HostId, HostInfo, PublicKey, Secret, SignedConfiguration};
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, MutexGuard};
use std::time::{SystemTime, UNIX_EPOCH};

/// Start of the refusal for an invalid invitation. The joining host matches on this text, so it is
/// part of the protocol.
pub const NOT_INVITED: &str = "this invitation is not valid";

/// The requests that the peer of a connection may make.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Rights {
    /// All requests.
    #[default]
    All,
    /// The requests that client programs make, but none that changes the set of hosts.
    Calls,
    /// Only those of `Calls` that change nothing.
    Reads,
    /// Only the request to join as this host.
    Joins(HostId),
}

/// An unused invitation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Invited {
    /// The id assigned to the new host.
    pub host: HostId,
    /// Expiry time, in seconds since the Unix epoch.
    pub until: u64,
}

/// The authorized keys.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Listed {
    /// Keys of hosts.
    pub hosts: BTreeSet<PublicKey>,
    /// Keys of programs on other machines.
    pub programs: BTreeSet<PublicKey>,
    /// The keys among `programs` that may only read.
    pub readers: BTreeSet<PublicKey>,
    /// Unused invitations, by the digest of their secret.
    pub invited: SortedMap<[u8; 32], Invited>,
    /// Addresses (HOST:PORT) of the hosts that have no key.
    pub plain: BTreeSet<String>,
    /// Whether peers without a listed key are accepted, with all rights.
    pub open: bool,
    /// In a Byzantine cluster, the only key with which each host may connect.
    pub pinned: Option<SortedMap<HostId, PublicKey>>,
}

impl Listed {
    /// Lists the hosts and the clients of a Byzantine cluster.
    #[must_use]
    pub fn pinned(hosts: SortedMap<HostId, PublicKey>, programs: BTreeSet<PublicKey>) -> Self {
        Self {
            hosts: hosts.values().copied().collect(),
            programs,
            pinned: Some(hosts),
            ..Self::default()
        }
    }

    /// Lists only these hosts. For a process that dials but does not accept connections.
    #[must_use]
    pub fn of(hosts: &[HostInfo]) -> Self {
        let is_plain = |host: &&HostInfo| host.key.is_none();
        let plain = hosts.iter().filter(is_plain);
        Self {
            hosts: hosts
                .iter()
                .flat_map(|host| [host.key, host.next_key])
                .flatten()
                .collect(),
            plain: plain
                .flat_map(|host| {
                    host.dns_name
                        .clone()
                        .into_iter()
                        .chain([host.address.to_string()])
                })
                .collect(),
            ..Self::default()
        }
    }
}

/// The key of a process.
#[derive(Clone, Debug)]
struct Own {
    secret: Secret,
    keys: Keys,
    /// Whether the key came from a host on this machine. If that host is replaced, its successor
    /// provides a new key.
    is_given: bool,
}

/// A process's credentials, and the peers that it accepts.
///
/// Clones share the keys that any of them learns.
#[derive(Clone, Debug, Default)]
pub struct Access {
    own: Arc<Mutex<Option<Own>>>,
    /// Presented to a host that does not list this process's key yet.
    invitation: Option<Secret>,
    listed: Arc<Mutex<Listed>>,
    /// Addresses of hosts that are listed without a key, but refused an unencrypted connection.
    has_key_now: Arc<Mutex<BTreeSet<String>>>,
    /// For a client of a Byzantine cluster, the latest configuration that it trusts.
    configuration: Arc<Mutex<Option<SignedConfiguration>>>,
    seeds: Seeds,
    /// The only cluster whose hosts this client accepts, or 0 for any.
    cluster: u128,
    /// Whether the key is meant to have fewer rights than the local socket would give.
    is_read_only: bool,
}

impl Access {
    #[must_use]
    pub fn new(own: Option<Secret>, listed: Listed, invitation: Option<Secret>) -> Self {
        let listed = Arc::new(Mutex::new(listed));
        let own = own.map(|secret| Own {
            keys: Keys::new(&secret, Arc::clone(&listed)),
            secret,
            is_given: false,
        });
        Self {
            own: Arc::new(Mutex::new(own)),
            invitation,
            listed,
            has_key_now: Arc::default(),
            configuration: Arc::default(),
            seeds: Seeds::default(),
            cluster: 0,
            is_read_only: false,
        }
    }

    /// Adds the names of the hosts that a client connects to first.
    #[must_use]
    pub fn with_seeds(self, seeds: Seeds) -> Self {
        Self { seeds, ..self }
    }

    /// Makes a client refuse the hosts of other clusters, which may have the same key or none.
    #[must_use]
    pub fn only_in(self, cluster: u128) -> Self {
        Self { cluster, ..self }
    }

    /// Marks the key as one that may only read.
    #[must_use]
    pub fn read_only(self) -> Self {
        Self {
            is_read_only: true,
            ..self
        }
    }

    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    /// Whether to avoid the local socket, on which a host does not check keys.
    pub(super) fn must_show_key(&self) -> bool {
        self.is_read_only || self.is_byzantine()
    }

    pub(super) fn check_cluster(&self, peer: &Identity) -> Result<(), Closed> {
        match self.cluster == 0 || self.cluster == peer.cluster {
            true => Ok(()),
            false => Err(Closed::Refused(format!(
                "host {} is not a member of this cluster",
                peer.host
            ))),
        }
    }

    /// Returns the hosts at `addresses`, with their names if they were given by name.
    #[must_use]
    pub fn endpoints(&self, addresses: &[SocketAddr]) -> Vec<Endpoint> {
        self.seeds.behind(addresses)
    }

    /// Returns the credentials of a client of a Byzantine cluster.
    #[must_use]
    pub fn byzantine(own: Secret, configuration: SignedConfiguration) -> Self {
        let access = Self::new(Some(own), Listed::default(), None);
        access.adopt(configuration);
        access
    }

    /// Returns the trusted configuration, or `None` unless this is a client of a Byzantine cluster.
    #[must_use]
    pub fn configuration(&self) -> Option<SignedConfiguration> {
        self.configuration.lock().clone()
    }

    /// Trusts the hosts of this configuration from now on, unless a later one is known.
    pub fn adopt(&self, signed: SignedConfiguration) {
        let mut known = self.configuration.lock();
        let new = &signed.configuration;
        if known
            .as_ref()
            .is_none_or(|known| known.configuration.epoch < new.epoch)
        {
            let hosts = new.hosts.iter().map(|host| (host.id, host.key));
            self.list(Listed::pinned(hosts.collect(), BTreeSet::new()));
            *known = Some(signed);
        }
    }

    /// Whether every peer must prove its key. The local socket is not used then, because it has no
    /// such proof and hands out the host's own key.
    #[must_use]
    pub fn is_byzantine(&self) -> bool {
        self.listed.lock().pinned.is_some()
    }

    /// Rejects a kernel of a Byzantine cluster that claims the id of another host.
    pub(super) fn check_pin(&self, peer: &Identity, key: Option<PublicKey>) -> Result<(), Closed> {
        let listed = self.listed.lock();
        let pinned = listed.pinned.as_ref().filter(|_| peer.role == Role::Kernel);
        if pinned.is_some_and(SortedMap::is_empty) {
            let why = "a new host is still waiting for `kernel configure`";
            return Err(Closed::Refused(why.to_owned()));
        }
        match pinned.map(|pinned| pinned.get(&HostId(peer.number))) {
            Some(expected) if expected.is_none() || expected != key.as_ref() => Err(Closed::Refused(
                "the host's key is not in the configuration: the host was replaced, is new, or \
                 belongs to another cluster".to_owned(),
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the current key.
    fn current(&self) -> Option<Own> {
        let own = self.own.lock();
        own.clone()
    }

    /// Adopts the key that a host on this machine provided, unless the process has its own key.
    pub fn take_key(&self, secret: Secret) {
        let mut own = self.own.lock();
        if own
            .as_ref()
            .is_none_or(|own| own.is_given && own.secret != secret)
        {
            // The key is a host's key, so a peer that presents it is a host.
            self.listed.lock().hosts.insert(secret.public());
            *own = Some(Own {
                keys: Keys::new(&secret, Arc::clone(&self.listed)),
                secret,
                is_given: true,
            });
        }
    }

    /// Replaces the authorized keys.
    pub fn list(&self, listed: Listed) {
        *self.listed.lock() = listed;
    }

    /// Whether the key is still authorized, for a host or for a program.
    #[must_use]
    pub fn knows(&self, key: &PublicKey) -> bool {
        let listed = self.listed.lock();
        listed.hosts.contains(key) || listed.programs.contains(key)
    }

    /// Whether peers without a key may connect.
    #[must_use]
    pub fn is_open(&self) -> bool {
        !self.is_encrypted() || self.listed.lock().open
    }

    /// Whether this process has a key.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.current().is_some()
    }

    /// Returns this process's key, which a local program of the same user needs to reach the other
    /// hosts.
    pub fn own(&self) -> Option<Secret> {
        self.current().map(|own| own.secret)
    }

    pub(super) fn invitation(&self) -> Option<&Secret> {
        self.invitation.as_ref()
    }

    /// Returns the text under which a host may be listed as having no key: its address if that is
    /// listed, and otherwise its name.
    pub(super) fn listed_name(&self, endpoint: &Endpoint, address: SocketAddr) -> String {
        let address = address.to_string();
        let name = endpoint
            .name()
            .filter(|_| !self.listed.lock().plain.contains(&address));
        name.map_or(address, str::to_owned)
    }

    /// Returns the TLS state for dialing this address, or `None` for an unencrypted connection.
    pub(super) fn dial(&self, address: &str) -> Result<Option<Tls>, Closed> {
        let Some(Own { keys, .. }) = self.current() else {
            return Ok(None);
        };
        if !self.listed.lock().plain.contains(address) {
            return keys.dial().map(Some);
        }
        // An invitation may be sent only to hosts whose keys are listed.
        if self.invitation.is_none() && self.has_key_now().remove(address) {
            return keys.dial_any().map(Some);
        }
        Ok(None)
    }

    /// Records that a host refused an unencrypted connection. The host may have gained a key since
    /// it was listed, so the next attempt uses TLS and accepts any key. This is no weaker than the
    /// unencrypted connection, which would not have authenticated the host either.
    pub(super) fn was_refused(&self, address: &str) {
        if self.is_encrypted() {
            self.has_key_now().insert(address.to_owned());
        }
    }

    fn has_key_now(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.has_key_now.lock()
    }

    /// Returns the TLS state for an accepted connection that begins with a TLS record.
    pub(super) fn accept(&self) -> Result<Tls, Closed> {
        match self.current() {
            Some(own) => own.keys.accept(),
            None => Err(Closed::Refused(
                "the connection is encrypted, but the host has no key".to_owned(),
            )),
        }
    }

    /// Checks that unencrypted connections are allowed.
    pub(super) fn admit_plain(&self) -> Result<(), Closed> {
        if self.is_open() {
            return Ok(());
        }
        if self.is_byzantine() {
            return Err(Closed::Refused(
                "the cluster is Byzantine: every program needs the file that `kernel invite --client \
                 NAME --key FILE` writes, as CMSL_CLUSTER=FILE".to_owned(),
            ));
        }
        Err(Closed::Refused(
            "connections of this cluster are encrypted: a program on another machine needs the file \
             that `kernel invite --client NAME` writes, as CMSL_CLUSTER=FILE, or the hosts' shared \
             secret, as CMSL_SECRET_FILE=FILE"
                .to_owned(),
        ))
    }

    /// Returns the rights of a peer that connected over the network, or rejects it.
    pub(super) fn admit(
        &self,
        identity: &Identity,
        key: Option<PublicKey>,
        invitation: Option<&Secret>,
    ) -> Result<Rights, Closed> {
        let refused = |why: &str| Err(Closed::Refused(why.to_owned()));
        if self.is_open() {
            return Ok(Rights::All);
        }
        let Some(key) = key else {
            return self.admit_plain().map(|()| Rights::All);
        };
        let listed = self.listed.lock();
        let invited = invitation.and_then(|secret| listed.invited.get(&secret.digest()));
        if listed.hosts.contains(&key) || identity.role == Role::Kernel {
            // For a kernel, the caller checks against the cluster's hosts that the peer is the host
            // it claims to be.
            Ok(Rights::All)
        } else if listed.readers.contains(&key) {
            Ok(Rights::Reads)
        } else if listed.programs.contains(&key) {
            Ok(Rights::Calls)
        } else if let Some(invited) = invited {
            if invited.until < now() {
                return refused(&format!(
                    "{NOT_INVITED}: it expired after 24 hours; run `invite` again"
                ));
            }
            Ok(Rights::Joins(invited.host))
        } else if invitation.is_some() {
            refused(&format!(
                "{NOT_INVITED}: it was already used, or a newer one replaced it"
            ))
        } else {
            refused("the key is not authorized: it was removed, or belongs to another cluster")
        }
    }
}

/// Returns the seconds since the Unix epoch.
fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_from_a_host_is_replaced_by_the_next_hosts_key() {
        let [own, first, next] = [1, 2, 3].map(|byte| Secret::of([byte; 32]));
        let access = Access::default();
        for key in [&first, &next] {
            access.take_key(key.clone());
            assert_eq!(access.own().as_ref(), Some(key));
            assert!(access.knows(&key.public()), "the host's key is not listed");
        }
        let access = Access::new(Some(own.clone()), Listed::default(), None);
        access.take_key(first);
        assert_eq!(access.own(), Some(own));
    }
}
