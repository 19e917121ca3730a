//! The configuration of a Byzantine cluster: its hosts and their keys, the number of them that may
//! be faulty, and the build of the program that they run.
//!
//! The *operator key*, which no host has, signs each configuration. Configurations are numbered by
//! *epoch*, from 1. Each differs from the previous one in at most one host.

use crate::wire_struct;
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use ring::digest::{SHA256, digest};

use super::{HostId, Known, PublicKey, ServerId, Signature, Signer};
use crate::wire::{Wire, WireError};

/// Maximum number of hosts in a Byzantine cluster.
pub const CONFIGURED_HOSTS_MAX: usize = 31;

/// A host of a Byzantine cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfiguredHost {
    /// Never reused: a replacement gets a new id.
    pub id: HostId,
    /// The name that the host was started with.
    pub name: String,
    /// The address to connect to, as HOST:PORT.
    pub address: String,
    /// The key with which the host connects and signs.
    pub key: PublicKey,
}

/// One configuration of a Byzantine cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Configuration {
    /// The id of the cluster, which is derived from its first configuration.
    pub cluster: u128,
    /// The number of this configuration.
    pub epoch: u64,
    /// Number of hosts that may be faulty, usually called t.
    pub tolerance: u16,
    /// At least 3t + 1 hosts, ordered by id.
    pub hosts: Vec<ConfiguredHost>,
    /// The id of the only build that may execute calls.
    pub build: u64,
    /// The hash of the backup file from which the cluster was restored, if it was.
    pub backup: Option<[u8; 32]>,
}

/// A configuration with the operator's signature. Its text form is hexadecimal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedConfiguration {
    /// Not to be trusted before [`SignedConfiguration::is_signed_by`] has confirmed it.
    pub configuration: Arc<Configuration>,
    signature: Signature,
}

impl Configuration {
    /// Returns the first configuration of a cluster. The same arguments give the same cluster id,
    /// so an interrupted command can be repeated.
    ///
    /// # Errors
    /// Returns the reason if the hosts cannot form a cluster with this tolerance.
    pub fn first(
        tolerance: u16,
        hosts: Vec<ConfiguredHost>,
        build: u64,
        backup: Option<[u8; 32]>,
    ) -> Result<Self, String> {
        let mut first = Self {
            cluster: 0,
            epoch: 1,
            tolerance,
            hosts,
            build,
            backup,
        };
        first.check()?;
        let hash = digest(&SHA256, &first.to_bytes());
        let id = hash
            .as_ref()
            .first_chunk()
            .map(|id| u128::from_le_bytes(*id));
        // 0 stands for "no cluster".
        first.cluster = id.unwrap_or_default().max(1);
        Ok(first)
    }

    /// Returns the number of hosts that a cluster with this tolerance needs.
    #[must_use]
    pub fn hosts_min(tolerance: u16) -> usize {
        3 * usize::from(tolerance) + 1
    }

    /// Checks the number of hosts, and that no two share an id, a name, an address or a key.
    ///
    /// # Errors
    /// Returns a one-line description of the first problem.
    pub fn check(&self) -> Result<(), String> {
        let (tolerance, count) = (self.tolerance, self.hosts.len());
        let needed = Self::hosts_min(tolerance);
        if tolerance == 0 {
            return Err("a Byzantine cluster must tolerate at least one faulty host".to_owned());
        }
        if count < needed {
            return Err(format!(
                "--byzantine {tolerance} needs at least {needed} hosts, not {count}"
            ));
        }
        if count > CONFIGURED_HOSTS_MAX {
            return Err(format!(
                "a Byzantine cluster has at most {CONFIGURED_HOSTS_MAX} hosts, not {count}"
            ));
        }
        if !self.hosts.is_sorted_by(|one, next| one.id < next.id) {
            return Err("the hosts are not ordered by id".to_owned());
        }
        let mut seen = BTreeSet::new();
        for host in &self.hosts {
            let (name, address, key) = (host.name.clone(), host.address.clone(), host.key);
            for (what, value) in [
                ("name", name),
                ("address", address),
                ("key", key.to_string()),
            ] {
                if !seen.insert((what, value.clone())) {
                    return Err(format!("two hosts have the {what} {value}"));
                }
            }
        }
        Ok(())
    }

    /// Whether this configuration may be the next one after `previous`.
    #[must_use]
    pub fn follows(&self, previous: &Self) -> bool {
        let last_id = previous.hosts.last().map(|host| host.id);
        let is_kept = |host: &&ConfiguredHost| previous.key(host.id) == Some(host.key);
        let new: Vec<_> = self.hosts.iter().filter(|host| !is_kept(host)).collect();
        (self.cluster, self.tolerance) == (previous.cluster, previous.tolerance)
            && previous.epoch.checked_add(1) == Some(self.epoch)
            && self.hosts.len() == previous.hosts.len()
            && new.len() <= 1
            && new.iter().all(|host| Some(host.id) > last_id)
    }

    /// Returns t + 1: any set of this many hosts includes a correct one.
    #[must_use]
    pub fn witnesses(&self) -> usize {
        usize::from(self.tolerance) + 1
    }

    /// Returns the size of a quorum. Any two quorums have a correct host in common.
    #[must_use]
    pub fn quorum(&self) -> usize {
        (self.hosts.len() + usize::from(self.tolerance)) / 2 + 1
    }

    /// Returns the host that leads a server in a view. Different servers start with different hosts.
    #[must_use]
    pub fn leader(&self, server: ServerId, view: u64) -> HostId {
        let place = view
            .wrapping_add(server.0)
            .checked_rem(self.hosts.len() as u64);
        let leader = place.and_then(|place| self.hosts.get(usize::try_from(place).ok()?));
        leader.map_or(HostId(0), |host| host.id)
    }

    /// Returns the host with this id, if it belongs to this configuration.
    #[must_use]
    pub fn host(&self, id: HostId) -> Option<&ConfiguredHost> {
        self.hosts.iter().find(|host| host.id == id)
    }

    /// Returns the key of a host, if it belongs to this configuration.
    #[must_use]
    pub fn key(&self, id: HostId) -> Option<PublicKey> {
        self.host(id).map(|host| host.key)
    }

    /// Returns the host that has this key.
    #[must_use]
    pub fn owner(&self, key: PublicKey) -> Option<&ConfiguredHost> {
        self.hosts.iter().find(|host| host.key == key)
    }

    /// Returns the hosts in the form in which files list them.
    #[must_use]
    pub fn known(&self) -> Vec<Known> {
        let known = |host: &ConfiguredHost| Known {
            number: host.id.0,
            name: host.name.clone(),
            address: host.address.clone(),
            key: Some(host.key),
            next_key: None,
        };
        self.hosts.iter().map(known).collect()
    }

    /// Signs the configuration with the operator key.
    #[must_use]
    pub fn signed(self, operator: &Signer) -> SignedConfiguration {
        SignedConfiguration {
            signature: operator.sign(&self.signed_text()),
            configuration: Arc::new(self),
        }
    }

    fn signed_text(&self) -> Vec<u8> {
        [b"cmsl configuration".as_slice(), &self.to_bytes()].concat()
    }
}

impl SignedConfiguration {
    /// Replaces the hosts with those that a host's data folder lists, which may be more recent. The
    /// result serves to find the hosts, and its signature is void.
    #[must_use]
    pub fn with_hosts(mut self, known: &[Known]) -> Self {
        let hosts = known.iter().filter_map(|host| {
            Some(ConfiguredHost {
                id: HostId(host.number),
                name: host.name.clone(),
                address: host.address.clone(),
                key: host.key?,
            })
        });
        Arc::make_mut(&mut self.configuration).hosts = hosts.collect();
        self
    }

    /// Whether the signature is that of this operator key.
    #[must_use]
    pub fn is_signed_by(&self, operator: PublicKey) -> bool {
        operator.has_signed(&self.configuration.signed_text(), &self.signature)
    }
}

wire_struct!(ConfiguredHost, 36, { id, name, address, key });

wire_struct!(Configuration, 36, { cluster, epoch, tolerance, hosts, build, backup }, check "a configuration": |it| {
    it.check().is_ok() && (1..1 << 62).contains(&it.epoch)
});

wire_struct!(SignedConfiguration, Configuration::BYTES_MIN + Signature::BYTES_MIN, {
    configuration, signature,
});

impl fmt::Display for SignedConfiguration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&crate::wire::hex(&self.to_bytes()))
    }
}

impl FromStr for SignedConfiguration {
    type Err = WireError;

    fn from_str(text: &str) -> Result<Self, WireError> {
        let byte = |pair: &[u8]| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
        let bytes: Option<Vec<u8>> = text.as_bytes().chunks(2).map(byte).collect();
        Self::from_bytes(&bytes.ok_or(WireError::BadValue("a configuration"))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::Secret;

    fn host(id: u8) -> ConfiguredHost {
        ConfiguredHost {
            id: HostId(id.into()),
            name: format!("h{id}"),
            address: format!("127.0.0.1:{id}"),
            key: Secret::of([id; 32]).public(),
        }
    }

    fn first(tolerance: u16, hosts: u8) -> Result<Configuration, String> {
        Configuration::first(tolerance, (0..hosts).map(host).collect(), 7, None)
    }

    #[test]
    fn two_quorums_share_a_correct_host_and_the_correct_hosts_are_a_quorum() {
        for (tolerance, hosts) in (1..=3).flat_map(|t| (3 * t + 1..20).map(move |n| (t, n))) {
            let quorum = first(tolerance.into(), hosts).unwrap().quorum();
            assert!(2 * quorum > usize::from(hosts + tolerance));
            assert!(quorum <= usize::from(hosts - tolerance));
        }
    }

    #[test]
    fn too_few_hosts_and_shared_keys_are_refused() {
        let few = "--byzantine 1 needs at least 4 hosts, not 3";
        assert_eq!(first(1, 3).unwrap_err(), few);
        let mut twins = first(1, 4).unwrap();
        twins.hosts[3].key = twins.hosts[0].key;
        assert!(twins.check().unwrap_err().contains("have the key"));
        assert!(Configuration::from_bytes(&twins.to_bytes()).is_err());
    }

    #[test]
    fn signature_covers_the_configuration_and_survives_the_text_form() {
        let operator = Signer::new(&Secret::of([99; 32]));
        let signed = first(1, 4).unwrap().signed(&operator);
        let mut read: SignedConfiguration = signed.to_string().parse().unwrap();
        assert!(read.is_signed_by(operator.key()));
        assert!(!read.is_signed_by(host(0).key));
        Arc::make_mut(&mut read.configuration).build += 1;
        assert!(!read.is_signed_by(operator.key()));
    }

    #[test]
    fn next_configuration_replaces_at_most_one_host_under_a_new_id() {
        let first = first(1, 4).unwrap();
        let next = |ids: [u8; 4]| Configuration {
            epoch: 2,
            hosts: ids.map(host).into(),
            ..first.clone()
        };
        assert!(next([0, 1, 3, 4]).follows(&first));
        assert!(!next([0, 1, 4, 5]).follows(&first));
        let mut reused = next([0, 1, 2, 3]);
        reused.hosts[2].key = host(9).key;
        assert!(!reused.follows(&first));
        assert!(!first.follows(&first));
    }
}
