//! The options of a host that `init`, `run`, `join` or `restore` starts, from the command line and from its
//! data folder or invitation.

use super::{byzantine, owner, owner_here, positional};
use crate::commands::static_host::memory_bytes;
use crate::gateway::GatewayOptions;
use crate::host::Peer;
use crate::monitoring::options::Watching;
use crate::options::arguments::{is_set, required, value, values};
use crate::options::{KernelOptions, REPLACE_AFTER};
use clap::ArgMatches;
use cmsl_base::identity::{HostId, JoinState, Secret};
use cmsl_base::sorted::SortedMap;
use cmsl_client::contact::{address, is_address};
use cmsl_storage::{NodeIdentity, read_invitation};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Returns the address to listen on, and the address at which other hosts reach this one. `stored`
/// is the listen address in the data folder.
pub(crate) fn addresses(
    matches: &ArgMatches,
    stored: Option<&str>,
) -> Result<(String, String), String> {
    let listen = value(matches, "listen")
        .or(stored)
        .ok_or("--listen is missing")?;
    let resolved = address(listen).map_err(|why| format!("--listen {listen}: {why}"))?;
    let advertised = value(matches, "address");
    if advertised.is_none() && resolved.ip().is_unspecified() {
        return Err(format!(
            "--listen {listen} is a wildcard address: use --address to say where the other hosts \
             reach this one"
        ));
    }
    let advertised = advertised.unwrap_or(listen);
    if !is_address(advertised) {
        return Err(format!(
            "--address {advertised}: not an address (HOST:PORT)"
        ));
    }
    Ok((listen.to_owned(), advertised.to_owned()))
}

pub(crate) fn replace_after(matches: &ArgMatches) -> Result<Duration, String> {
    let Some(text) = value(matches, "replace-after") else {
        return Ok(REPLACE_AFTER);
    };
    let seconds = text.parse().ok();
    let duration = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    duration.ok_or_else(|| format!("--replace-after {text}: not a number of seconds"))
}

/// Returns the options of the host that bootstraps a cluster.
pub(super) fn first_host(matches: &ArgMatches) -> Result<KernelOptions, String> {
    let data = PathBuf::from(required(matches, "data")?);
    if owner(&data)?.is_some() {
        let data = data.display();
        return Err(format!(
            "{data} is already a host's data folder; use an empty folder, or start that host with \
             `run`"
        ));
    }
    let (listen, at) = addresses(matches, None)?;
    let name = value(matches, "name").map_or_else(machine_name, str::to_owned);
    let (shared, byzantine) = (shared_key(matches)?, byzantine::new_trust(matches)?);
    if shared.is_some() && byzantine.is_some() {
        return Err("the hosts of a Byzantine cluster must not share a secret".to_owned());
    }
    let (has_secret, key) = (shared.is_some(), shared.map_or_else(new_key, Ok)?);
    let is_separator = |c: char| c.is_whitespace() || ",=".contains(c);
    if byzantine.is_some() && (name.is_empty() || name.contains(is_separator)) {
        return Err(format!(
            "--name \"{name}\": a name cannot be empty, or contain spaces, commas or `=`"
        ));
    }
    let own = Peer::new(&name, &at).with_key(Some(key.public()));
    Ok(KernelOptions {
        me: HostId(0),
        peers: SortedMap::from([(HostId(0), own)]),
        initial_hosts: Vec::from_iter(byzantine.is_none().then(|| name.clone())),
        key: Some(key),
        has_secret,
        name,
        listen,
        data: Some(data),
        byzantine,
        ..common_options(matches)?
    })
}

/// Returns the key that is derived from `--secret-file`, if that is given.
pub(crate) fn shared_key(matches: &ArgMatches) -> Result<Option<Secret>, String> {
    let file = value(matches, "secret-file").map(Path::new);
    let key = file.map(Secret::from_shared_file).transpose();
    key.map_err(|why| format!("--secret-file: {why}"))
}

fn new_key() -> Result<Secret, String> {
    Secret::generate().map_err(|why| why.to_string())
}

fn machine_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let name = name.trim();
    if name.is_empty() { "host1" } else { name }.to_owned()
}

pub(super) fn run(matches: &ArgMatches) -> Result<KernelOptions, String> {
    let data = PathBuf::from(required(matches, "data")?);
    let (node_identity, _) = owner_here(&data).map_err(|why| why.to_string())?;
    host(matches, data, &node_identity, None)
}

pub(super) fn join(program: &str, matches: &ArgMatches) -> Result<KernelOptions, String> {
    let file = positional(matches, "FILE")?;
    if !Path::new(file).exists() {
        return Err(format!("there is no file {file}"));
    }
    let (invited, cluster) = read_invitation(Path::new(file))?;
    if invited.program != program {
        let other = &invited.program;
        return Err(format!(
            "{file} is for hosts of the program {other}, not {program}"
        ));
    }
    let data = PathBuf::from(required(matches, "data")?);
    match owner(&data)? {
        None => host(matches, data, &invited, Some(cluster)),
        // A repeated `join`: this host has already joined, or has started to.
        Some((node_identity, JoinState::Member(of)))
            if (of, node_identity.number) == (cluster, invited.number) =>
        {
            host(matches, data, &node_identity, None)
        }
        Some((node_identity, _)) => Err(format!(
            "{} is already the data folder of host {}: start that host with `run`, or remove the \
             folder first",
            data.display(),
            node_identity.host
        )),
    }
}

/// Returns the options of a host whose identity comes from its data folder or its invitation.
pub(super) fn host(
    matches: &ArgMatches,
    data: PathBuf,
    node_identity: &NodeIdentity,
    joins: Option<u128>,
) -> Result<KernelOptions, String> {
    let before = Some(node_identity.listen.as_str()).filter(|listen| !listen.is_empty());
    let me = HostId(node_identity.number);
    let known = node_identity.known.iter();
    let mut peers: SortedMap<HostId, Peer> = known
        .map(|host| (HostId(host.number), Peer::listed(host, &host.address)))
        .collect();
    let moves = value(matches, "listen")
        .or(value(matches, "address"))
        .is_some();
    let (listen, at) = match peers.get(&me) {
        Some(own) if !moves => (before.unwrap_or(&own.at).to_owned(), own.at.clone()),
        _ => addresses(matches, before)?,
    };
    let configured = node_identity
        .byzantine
        .as_ref()
        .map(|it| it.configuration.is_some());
    if configured.is_some() {
        byzantine::refuse_ordinary_options(matches)?;
    }
    // The other hosts of a Byzantine cluster use the address in the configuration.
    let at = peers
        .get(&me)
        .filter(|_| configured == Some(true))
        .map_or(at, |own| own.at.clone());
    if is_loopback(&at) && peers.values().any(|peer| !is_loopback(&peer.at)) {
        return Err(format!(
            "{at} is a loopback address: use --address to say where the other hosts reach this one"
        ));
    }
    // A host of an unencrypted cluster has no key yet, so generate one. The key takes effect once
    // the directory has recorded it.
    let key = node_identity.key_at_start(&data).map_or_else(new_key, Ok)?;
    let is_known = node_identity.key.is_some() || joins.is_some();
    let known = is_known.then(|| key.public());
    peers.insert(me, Peer::new(&node_identity.host, &at).with_key(known));
    Ok(KernelOptions {
        key: Some(key),
        invitation: node_identity.invitation.clone(),
        me,
        peers,
        initial_hosts: node_identity.hosts.clone(),
        joins,
        announces: node_identity.byzantine.is_none(),
        name: node_identity.host.clone(),
        listen,
        data: Some(data),
        byzantine: node_identity.byzantine.clone(),
        trusts_copy: is_set(matches, "trust-copy"),
        ..common_options(matches)?
    })
}

/// Whether `at` is a loopback address. A host name never counts as one.
fn is_loopback(at: &str) -> bool {
    let address = at.parse::<SocketAddr>();
    address.is_ok_and(|address| address.ip().is_loopback())
}

/// Parses the flags that all ways of starting a host share.
pub(super) fn common_options(matches: &ArgMatches) -> Result<KernelOptions, String> {
    Ok(KernelOptions {
        replace_after: replace_after(matches)?,
        memory_bytes: memory_bytes(matches)?,
        main: is_set(matches, "main").then(|| values(matches, "ARGUMENTS")),
        with_parent: is_set(matches, "with-parent"),
        is_temporary: is_set(matches, "temporary"),
        watching: Watching::parse(value(matches, "log"), value(matches, "metrics"))?,
        gateway: GatewayOptions::from_matches(matches)?,
        ..KernelOptions::default()
    })
}
