//! The startup options of a kernel, and their validation for a host that is started without a
//! subcommand: alone, or with a fixed list of `--peers`.

use super::commands::arguments::{NotRun, is_set, required, value, values};
use super::commands::{addresses, parse_static_host, replace_after, shared_key};
use super::gateway::GatewayOptions;
use super::host::{ByzantineOptions, Peer};
use super::watching::Watching;
use clap::ArgMatches;
use cmsl_base::identity::{ConfiguredHost, HostId, JoinState, Known, Secret, Trust};
use cmsl_client::contact::{address, is_address};
use cmsl_storage::Folder;
use std::collections::BTreeMap;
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
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KernelOptions {
    /// The host's name.
    pub name: String,
    /// The address to listen on. Port 0 picks a free port.
    pub listen: String,
    /// The id of this host.
    pub me: HostId,
    /// All known hosts, including this one.
    pub peers: BTreeMap<HostId, Peer>,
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
    /// Parses the arguments after `kernel`, without a subcommand.
    ///
    /// # Errors
    /// A one-line message if the arguments are invalid, or the help text if they ask for it.
    pub fn parse(arguments: &[String]) -> Result<Self, String> {
        Self::parse_with(arguments, None)
    }

    /// Like `parse`, with the key from a shared secret in place of `--secret-file`.
    pub fn parse_with(arguments: &[String], key: Option<Secret>) -> Result<Self, String> {
        parse_static_host(arguments, key).map_err(NotRun::into_message)
    }

    /// Validates the options of `BIN kernel` without a subcommand.
    pub(crate) fn from_matches(matches: &ArgMatches, key: Option<Secret>) -> Result<Self, String> {
        let key = key.map_or_else(|| shared_key(matches), |key| Ok(Some(key)))?;
        let name = required(matches, "name")?.to_owned();
        let listen = required(matches, "listen")?.to_owned();
        address(&listen).map_err(|why| format!("--listen {listen}: {why}"))?;
        let data = match (value(matches, "data"), is_set(matches, "volatile")) {
            (Some(folder), false) => Some(PathBuf::from(folder)),
            (None, true) => None,
            (Some(_), true) => return Err("--data and --volatile exclude each other".to_owned()),
            (None, false) => return Err("--data is missing".to_owned()),
        };
        let written_by = value(matches, "written-by").map(PathBuf::from);
        if written_by.is_some() && data.is_none() {
            return Err("--written-by is for a host with --data".to_owned());
        }
        let peers = match value(matches, "peers") {
            Some(list) => peers(list)?,
            None => BTreeMap::from([(name.clone(), listen.clone())]),
        };
        if data.is_none() && peers.len() > 1 {
            return Err(
                "--volatile is for a host that runs alone: after a restart it would have forgotten \
                 its votes, which could corrupt the cluster; use --data"
                    .to_owned(),
            );
        }
        let position = peers.keys().position(|peer| *peer == name);
        let unlisted = match position {
            Some(_) => None,
            None if key.is_some() => Some((name.clone(), addresses(matches, None)?.1)),
            None => return Err(format!("--peers does not contain {name}, the host itself")),
        };
        let (me, public) = (
            position.unwrap_or(peers.len()),
            key.as_ref().map(Secret::public),
        );
        let discovery = match value(matches, "discover") {
            Some(at) if !is_address(at) => {
                return Err(format!("--discover {at}: not an address (HOST:PORT)"));
            }
            at => at.map(|at| Discovery {
                address: at.to_owned(),
                permanent: peers.keys().cloned().collect(),
            }),
        };
        let options = Self {
            discovery,
            me: HostId(u16::try_from(me).unwrap_or(0)),
            initial_hosts: peers.keys().cloned().collect(),
            peers: (0..)
                .map(HostId)
                .zip(peers.into_iter().chain(unlisted))
                .map(|(id, (name, at))| (id, Peer::new(&name, &at).with_key(public)))
                .collect(),
            joins: None,
            has_secret: key.is_some(),
            key,
            invitation: None,
            announces: false,
            replace_after: replace_after(matches)?,
            memory_bytes: memory_bytes(matches)?,
            name,
            listen,
            data,
            written_by,
            main: is_set(matches, "main").then(|| values(matches, "ARGUMENTS")),
            with_parent: is_set(matches, "with-parent"),
            is_temporary: is_set(matches, "temporary") || is_set(matches, "volatile"),
            watching: Watching::parse(value(matches, "log"), value(matches, "metrics"))?,
            gateway: GatewayOptions::from_matches(matches)?,
            byzantine: None,
            trusts_copy: false,
        };
        options.with_stored_identity()
    }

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
    fn with_stored_identity(mut self) -> Result<Self, String> {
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

/// Parses `--memory-mib`.
pub(crate) fn memory_bytes(matches: &ArgMatches) -> Result<Option<u64>, String> {
    let parse = |text: &str| match text.parse::<u32>() {
        Ok(mib @ 1..) => Ok(u64::from(mib) << 20),
        _ => Err(format!("--memory-mib {text}: not a number of MiB above 0")),
    };
    value(matches, "memory-mib").map(parse).transpose()
}

fn peers(list: &str) -> Result<BTreeMap<String, String>, String> {
    let mut peers = BTreeMap::new();
    for item in list.split(',') {
        let Some((peer, at)) = item.split_once('=').filter(|(peer, _)| !peer.is_empty()) else {
            return Err(format!("--peers: \"{item}\" is not NAME=ADDRESS"));
        };
        // Check only the syntax. Names are resolved repeatedly later, because the machine may not
        // exist yet.
        if !is_address(at) {
            return Err(format!("--peers {item}: not an address (HOST:PORT)"));
        }
        if peers.insert(peer.to_owned(), at.to_owned()).is_some() {
            return Err(format!("--peers: {peer} is named twice"));
        }
    }
    if peers.len() >= usize::from(u16::MAX) {
        return Err("--peers: too many hosts".to_owned());
    }
    Ok(peers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<KernelOptions, String> {
        let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
        KernelOptions::parse(&arguments)
    }

    #[test]
    fn hosts_are_numbered_in_order_of_their_names() {
        let options =
            parse("--name b --listen 127.0.0.1:2 --peers c=127.0.0.1:3,b=127.0.0.1:2,a=127.0.0.1:1 --data d")
                .unwrap();
        assert_eq!(options.me, HostId(1));
        assert_eq!(options.peers[&HostId(2)].name, "c");
    }

    #[test]
    fn invalid_options_are_reported() {
        let wrong = |line: &str| parse(line).unwrap_err();
        assert!(wrong("--name a").starts_with("--listen is missing"));
        assert!(wrong("--name a --listen here --volatile").contains("not an address"));
        let bad = "--name a --listen 127.0.0.1:1 --volatile --peers ";
        assert!(wrong(&format!("{bad}a")).contains("is not NAME=ADDRESS"));
        assert!(wrong(&format!("{bad}b=127.0.0.1:1")).contains("the host itself"));
        assert!(wrong(&format!("{bad}a=127.0.0.1:1,a=127.0.0.1:2")).contains("named twice"));
        assert!(wrong("--name a --listen 127.0.0.1:1").starts_with("--data is missing"));
        assert!(wrong("--name a --listen 127.0.0.1:1 --volatile --log xml").contains("--log xml"));
        for mib in ["0", "1G"] {
            let line = format!("--name a --listen 127.0.0.1:1 --volatile --memory-mib {mib}");
            assert!(wrong(&line).contains("not a number of MiB above 0"));
        }
        let forgetful = wrong("--name a --listen 127.0.0.1:1 --volatile --written-by s.json");
        assert!(forgetful.contains("--written-by is for a host with --data"));
        let forgetful = format!("{bad}a=127.0.0.1:1,b=127.0.0.1:2");
        assert!(wrong(&forgetful).contains("alone"));
    }
}
