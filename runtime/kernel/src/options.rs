//! The startup options of a kernel.

pub mod arguments;

use super::gateway::GatewayOptions;
use super::host::{ByzantineOptions, Peer};
use crate::monitoring::options::Watching;
use cmsl_base::identity::{ConfiguredHost, HostId, JoinState, Known, Secret, Trust};
use cmsl_base::sorted::SortedMap;
use cmsl_storage::Folder;
use std::path::PathBuf;
use std::time::Duration;

/// The default of `--replace-after`.
pub const REPLACE_AFTER: Duration = Duration::from_secs(600);

/// The settings of a cluster whose hosts an orchestrator adds and removes (`--discover`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Discovery {
    /// A `NAME:PORT` that resolves to all running hosts.
    pub address: String,
    /// The hosts in `--peers`, which stay members however long they are down.
    pub permanent: Vec<String>,
}

/// The startup options of a kernel.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KernelOptions {
    /// The host's name.
    pub name: String,
    /// The address to listen on. Port 0 picks a free port.
    pub listen: String,
    /// The id of this host.
    pub me: HostId,
    /// All known hosts, including this one.
    pub peers: SortedMap<HostId, Peer>,
    /// The names of the hosts that bootstrapped the cluster, ordered by id.
    pub initial_hosts: Vec<String>,
    /// The id of the cluster to join, if the data folder does not record it yet.
    pub joins: Option<u128>,
    /// The host's private key. Without one, its connections are unencrypted.
    pub key: Option<Secret>,
    /// Whether `key` is derived from a secret that all hosts share. Such a host can admit itself to
    /// its cluster.
    pub has_secret: bool,
    pub discovery: Option<Discovery>,
    /// The one-time secret that admits a joining host.
    pub invitation: Option<Secret>,
    /// Whether the host registers its address in the directory. If not, addresses come from
    /// `--peers`.
    pub announces: bool,
    /// The time for which a host must be unreachable before its replicas move to other hosts.
    pub replace_after: Duration,
    /// The value of `--memory-mib`, in bytes.
    pub memory_bytes: Option<u64>,
    /// The data folder, or `None` to store nothing, which is allowed only for a host that runs
    /// alone.
    pub data: Option<PathBuf>,
    /// The schema file of the program version that wrote the data folder under release 0.1.0
    /// (`--written-by`). `None` if the program has not been edited since.
    pub written_by: Option<PathBuf>,
    /// The arguments of `main`, if `main` should run on the host that leads the directory.
    pub main: Option<Vec<String>>,
    /// Whether to stop when standard input closes.
    pub with_parent: bool,
    /// Whether the host's data is discarded when it stops. It then has no reason to let running
    /// methods finish, or to save snapshots.
    pub is_temporary: bool,
    /// The logging and metrics settings.
    pub watching: Watching,
    pub gateway: Option<GatewayOptions>,
    /// `None` unless the host belongs to a Byzantine cluster.
    pub byzantine: Option<Trust>,
    /// Whether the operator has declared that a copied data folder is complete (`--trust-copy`).
    pub trusts_copy: bool,
}

impl KernelOptions {
    /// Makes this host a member of a Byzantine cluster, under the id that its configuration gives it.
    pub(crate) fn configure(&mut self, me: HostId, trust: Trust) {
        let hosts = trust
            .configuration
            .iter()
            .flat_map(|it| &it.configuration.hosts);
        let peer =
            |host: &ConfiguredHost| Peer::new(&host.name, &host.address).with_key(Some(host.key));
        self.peers = hosts.map(|host| (host.id, peer(host))).collect();
        (self.me, self.byzantine) = (me, Some(trust));
    }

    /// Returns the options of the `Host` state machine for a configured host of a Byzantine cluster.
    pub(crate) fn configured(&self) -> Option<ByzantineOptions> {
        let trust = self.byzantine.as_ref()?;
        Some(ByzantineOptions {
            operator: trust.operator,
            joined: trust.configuration.clone()?,
            key: self.key.clone()?,
            trusts_copy: self.trusts_copy,
        })
    }

    /// Whether the data folder is that of a removed host, which is to join again as a new member.
    pub(crate) fn must_start_over(&self) -> bool {
        self.discovery.is_some() && self.data.as_deref().is_some_and(Folder::is_removed)
    }

    /// Applies what the data folder says about this host, if it has run before.
    pub(crate) fn with_stored_identity(mut self) -> Result<Self, String> {
        let data = self.data.as_deref().filter(|_| !self.must_start_over());
        // An unreadable folder is reported when it is opened.
        let Some((owner, join_state)) = data.and_then(|data| Folder::owner(data).ok()?) else {
            return Ok(self);
        };
        let is_member = matches!(join_state, JoinState::Member(_));
        let has_joined = usize::from(owner.number) >= owner.hosts.len();
        let is_next = self.key.as_ref().is_some_and(|key| owner.awaits(key));
        if let Some(data) = data.filter(|_| !self.has_secret && has_joined) {
            self.key = owner.key_at_start(data);
        } else if !self.has_secret {
            self.key.clone_from(&owner.key);
        } else if !is_member {
            return Ok(self);
        } else if owner.key.is_some() && owner.key != self.key && !is_next {
            return Err(format!(
                "the secret differs from the one that host {} last used; use that one, or none if the \
                 host got its key from `init` or `join`. To change the secret, run `kernel rotate` first",
                owner.host
            ));
        }
        if is_member && (self.has_secret || has_joined) {
            let me = HostId(owner.number);
            let mut member = self.into_member(me, owner.hosts, &owner.known);
            if let Some(own) = member.peers.get_mut(&me) {
                // A first key takes effect once the directory has recorded it.
                own.key = owner.key.and(member.key.as_ref().map(Secret::public));
                let stored = owner.known.iter().find(|host| host.number == me.0);
                own.next_key = stored
                    .and_then(|it| it.next_key)
                    .filter(|it| Some(*it) != own.key);
            }
            return Ok(member);
        }
        for host in owner.known {
            if let Some(peer) = self.peers.get_mut(&HostId(host.number)) {
                (peer.key, peer.next_key) = (host.key, host.next_key);
            }
        }
        Ok(self)
    }

    /// Makes this the host `me` of an existing cluster. Of `--peers`, only the addresses still count.
    pub(crate) fn into_member(
        self,
        me: HostId,
        initial_hosts: Vec<String>,
        known: &[Known],
    ) -> Self {
        let listed = |name: &str| self.peers.values().find(|peer| peer.name == name);
        let peer = |host: &Known| {
            let at = listed(&host.name).map_or(&host.address, |peer| &peer.at);
            (HostId(host.number), Peer::listed(host, at))
        };
        let own = listed(&self.name).map(|own| (me, own.clone()));
        Self {
            me,
            peers: known.iter().map(peer).chain(own).collect(),
            initial_hosts,
            announces: true,
            ..self
        }
    }
}
