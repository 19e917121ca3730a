//! The subcommands of `BIN kernel` (`init`, `run`, `join`, `invite`, ...), with which an operator
//! bootstraps a cluster, changes its hosts and backs it up. `BIN` is the program's executable.
//!
//! `syntax` defines the command line for clap. This module validates the parsed arguments and
//! converts them to a [`Command`]. `running` implements the commands that send a request to a
//! running cluster.

pub(crate) mod arguments;
mod byzantine;
mod configure;
mod error;
mod finalize;
mod keys;
mod operator;
mod running;
mod syntax;
mod tolerance;

use super::host::Peer;
use super::options::{KernelOptions, REPLACE_AFTER};
use super::rollback::Confirmation;
use super::watching::Watching;
use crate::contact::{Contact, address, is_address};
use crate::identity::{HostId, JoinState, Secret};
use crate::storage::{Folder, NodeIdentity, read_invitation};
use arguments::{NotRun, is_set, required, value, values};
use clap::ArgMatches;
pub use configure::{Configure, Introduced, configure, first_configuration};
pub use error::CommandError;
pub use finalize::finalize;
pub use keys::{ClientKey, admit, list as list_keys, rotate};
pub use operator::{Operator, keygen, renew};
use running::contact;
pub(crate) use running::register;
pub use running::{introduce, invite, own_contact, remove, require_keys, status, status_with};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::time::Duration;
pub use tolerance::{Tolerance, set_tolerance};

/// The output of `kernel status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown {
    /// The full status as text.
    Text,
    /// The full status as JSON.
    Json,
    /// No output (`--ready`). The command fails unless this host is ready.
    Ready,
}

/// A validated `kernel` command.
#[derive(Debug, PartialEq, Eq)]
pub enum Command {
    /// Run a host: `init`, `run`, `join`, or no subcommand.
    Host(Box<KernelOptions>),
    /// Create an invitation for a new host.
    Invite {
        /// The name of the new host.
        name: String,
        /// The lost host that the new one replaces.
        replaces: Option<String>,
        /// The data folder of a running host on this machine.
        data: PathBuf,
    },
    /// Create a key for a client on another machine.
    Admit {
        /// The name of the client.
        name: String,
        /// Whether the client is new, and may change data.
        change: ClientKey,
        /// The data folder of a running host on this machine.
        data: PathBuf,
    },
    /// Reject unencrypted connections from now on.
    RequireKeys {
        /// The data folder of a running host on this machine.
        data: PathBuf,
    },
    /// Remove a host or a client.
    Remove {
        /// The name of the host or client.
        name: String,
        /// The data folder of a running host on this machine.
        data: PathBuf,
    },
    /// Show the status of the cluster.
    Status {
        /// The data folder of one of the cluster's hosts.
        data: PathBuf,
        /// The output format.
        shown: Shown,
    },
    /// Write a backup.
    Backup {
        /// The file to write.
        file: PathBuf,
        /// The cluster to back up.
        cluster: Box<Contact>,
        /// The servers to back up. Empty means all.
        servers: Vec<String>,
    },
    /// Add a backup to this folder, and keep only so many.
    BackupInto(PathBuf, NonZero<usize>, Box<Contact>),
    /// Bootstrap a cluster from a backup.
    Restore {
        /// The backup file.
        file: PathBuf,
        /// The options of the first host.
        host: Box<KernelOptions>,
    },
    /// Check that this program can restore a backup.
    VerifyFile(PathBuf),
    /// Check that this program can read the data of a running cluster.
    VerifyCluster(Box<Contact>),
    /// Delete the server with this name, class or id.
    Delete(String, Box<Contact>, Confirmation),
    /// Change the tolerance of a server.
    Tolerance(Tolerance, Box<Contact>),
    /// List the keys of hosts and clients.
    Keys(Box<Contact>, Shown),
    /// Register the next key of the host with this data folder: the given one, or a generated one.
    Rotate(PathBuf, Option<Secret>),
    /// Raise the cluster version to the latest that all hosts support.
    Finalize(Box<Contact>),
    /// Hold this address open, for `ProbeConnect` on another machine.
    ProbeListen(String),
    /// Check that these addresses can be reached.
    ProbeConnect(Vec<String>),
    /// Compact the data folders of a cluster.
    Compact(Box<Contact>),
    /// Abort the method that blocks a server, and roll back its changes to that server.
    Abandon {
        /// The name, class or id of the server.
        server: String,
        /// The cluster of the server.
        cluster: Box<Contact>,
    },
    /// Set the time of servers back to the system clock. A server's `now ()` never goes backwards,
    /// so it stands still after clocks that were ahead have been corrected.
    ResetClock(Box<Contact>),
    /// Roll back an upgrade: drop the data that a newer version of the program has added.
    Rollback(Box<Contact>, Confirmation),
    /// Create the operator key of a Byzantine cluster in this file.
    Keygen(PathBuf),
    /// Sign a configuration of a Byzantine cluster.
    Configure(Box<Configure>),
    /// Update the hosts in this key file.
    Renew(PathBuf),
    /// Print the name, the address and the key of the host with this data folder.
    Introduce(PathBuf),
    /// Print the id of this build.
    BuildId,
    /// Create a key for the client of this name in a Byzantine cluster.
    AdmitSigned(String, Box<Operator>),
    /// Revoke the key of the client of this name in a Byzantine cluster.
    RemoveSigned(String, Box<Operator>),
    /// Show the status of a Byzantine cluster.
    StatusSigned(Box<Operator>, Shown),
}

/// Parses the arguments after `kernel`. `program` is the name of the program.
///
/// Also reads the data folder and the files that the arguments name, but changes nothing.
pub(crate) fn parse(program: &str, arguments: &[String]) -> Result<Command, NotRun> {
    let kernel = syntax::kernel();
    let subcommand = arguments
        .first()
        .and_then(|word| kernel.find_subcommand(word));
    // An error shows the usage of the subcommand, if there is one.
    let (name, command) = match subcommand {
        Some(command) => (format!("kernel {}", command.get_name()), command),
        None => ("kernel".to_owned(), &kernel),
    };
    let is_word = |first: &&String| !first.starts_with('-') && *first != "help";
    if let Some(word) = arguments
        .first()
        .filter(is_word)
        .filter(|_| subcommand.is_none())
    {
        return Err(NotRun::Invalid {
            command: name,
            message: format!("unknown command {word}"),
            usage: syntax::synopsis(&kernel),
        });
    }
    let matches = arguments::matches(&kernel, arguments);
    let matches = matches.map_err(|error| NotRun::from_clap(&name, command, &error))?;
    convert(program, &matches).map_err(|message| NotRun::invalid(&name, command, message))
}

/// Parses the arguments after `kernel`, and accepts no subcommand.
pub(super) fn parse_static_host(
    arguments: &[String],
    key: Option<Secret>,
) -> Result<KernelOptions, NotRun> {
    arguments::parse(&syntax::kernel(), arguments, |matches| {
        match matches.subcommand_name() {
            Some(name) => Err(format!("unknown argument {name}")),
            None => KernelOptions::from_matches(matches, key),
        }
    })
}

fn convert(program: &str, matches: &ArgMatches) -> Result<Command, String> {
    let host = |options: KernelOptions| Command::Host(Box::new(options));
    let Some((name, matches)) = matches.subcommand() else {
        return KernelOptions::from_matches(matches, None).map(host);
    };
    Ok(match name {
        "init" => host(first_host(matches)?),
        "run" => host(run(matches)?),
        "join" => host(join(program, matches)?),
        "invite" => invite_command(matches)?,
        "remove" => remove_command(matches)?,
        "status" => status_command(matches)?,
        "backup" if let Some(keep) = value(matches, "keep") => {
            let keep = keep
                .parse()
                .map_err(|_| format!("--keep {keep}: not a number above 0"))?;
            Command::BackupInto(
                positional(matches, "FILE")?.into(),
                keep,
                cluster_to_read(matches)?,
            )
        }
        "backup" => {
            let servers = value(matches, "servers").into_iter();
            let servers = servers.flat_map(|list| list.split(','));
            Command::Backup {
                file: positional(matches, "FILE")?.into(),
                cluster: cluster_to_read(matches)?,
                servers: servers.map(str::to_owned).collect(),
            }
        }
        "restore" => Command::Restore {
            file: positional(matches, "FILE")?.into(),
            host: Box::new(first_host(matches)?),
        },
        "compact" => Command::Compact(cluster(matches)?),
        "abandon" => Command::Abandon {
            server: positional(matches, "SERVER")?.to_owned(),
            cluster: cluster(matches)?,
        },
        "reset-clock" => Command::ResetClock(cluster(matches)?),
        "rollback" => Command::Rollback(cluster(matches)?, confirmation(matches)),
        "verify" => match value(matches, "FILE") {
            Some(file) => Command::VerifyFile(file.into()),
            None => Command::VerifyCluster(cluster_to_read(matches)?),
        },
        "delete" => {
            let server = positional(matches, "SERVER")?.to_owned();
            Command::Delete(server, cluster(matches)?, confirmation(matches))
        }
        "tolerance" => Command::Tolerance(tolerance_options(matches)?, cluster(matches)?),
        "keys" if is_set(matches, "json") => Command::Keys(cluster(matches)?, Shown::Json),
        "keys" => Command::Keys(cluster(matches)?, Shown::Text),
        "rotate" => rotate_command(matches)?,
        "finalize" => Command::Finalize(cluster(matches)?),
        "probe" => match value(matches, "listen") {
            Some(address) => Command::ProbeListen(address.to_owned()),
            None => Command::ProbeConnect(values(matches, "ADDRESS")),
        },
        other => byzantine::convert(other, matches)?,
    })
}

fn confirmation(matches: &ArgMatches) -> Confirmation {
    match is_set(matches, "yes") {
        true => Confirmation::Given,
        false => Confirmation::Missing,
    }
}

fn positional<'a>(matches: &'a ArgMatches, name: &str) -> Result<&'a str, String> {
    value(matches, name).ok_or_else(|| format!("{name} is missing"))
}

fn tolerance_options(matches: &ArgMatches) -> Result<Tolerance, String> {
    let number = |what: &str, text: &str| {
        let why = |_| format!("{what} {text}: not a whole number of 0 or more");
        text.parse().map_err(why)
    };
    let replicas = value(matches, "replicas").map(|text| number("--replicas", text));
    Ok(Tolerance {
        server: positional(matches, "SERVER")?.to_owned(),
        tolerance: number("tolerance", positional(matches, "T")?)?,
        replicas: replicas.transpose()?,
    })
}

fn rotate_command(matches: &ArgMatches) -> Result<Command, String> {
    if value(matches, "key").is_some() {
        return Err(
            "in a Byzantine cluster, replace a host with `configure --replace`, and a client with \
                    `invite --client` and `remove`"
                .to_owned(),
        );
    }
    let data = required(matches, "data")?.into();
    Ok(match value(matches, "client") {
        Some(name) => Command::Admit {
            name: name.to_owned(),
            change: ClientKey::Rotated,
            data,
        },
        None => Command::Rotate(data, shared_key(matches)?),
    })
}

fn status_command(matches: &ArgMatches) -> Result<Command, String> {
    let shown = match (is_set(matches, "json"), is_set(matches, "ready")) {
        (true, _) => Shown::Json,
        (_, true) => Shown::Ready,
        _ => Shown::Text,
    };
    match byzantine::operator(matches)? {
        Some(_) if shown == Shown::Ready => Err("--ready needs the --data of a host".to_owned()),
        Some(operator) => Ok(Command::StatusSigned(operator, shown)),
        None => Ok(Command::Status {
            data: required(matches, "data")?.into(),
            shown,
        }),
    }
}

fn invite_command(matches: &ArgMatches) -> Result<Command, String> {
    let is_read_only = is_set(matches, "read-only");
    if let Some(operator) = byzantine::operator(matches)? {
        if is_read_only {
            return Err("a Byzantine cluster has no read-only keys".to_owned());
        }
        let host = value(matches, "NAME").or(value(matches, "replaces"));
        let name = value(matches, "client").filter(|_| host.is_none()).ok_or(
            "--key needs --client NAME; a host joins a Byzantine cluster with `kernel configure`",
        )?;
        return Ok(Command::AdmitSigned(name.to_owned(), operator));
    }
    let data = required(matches, "data")?.into();
    let replaces = value(matches, "replaces").map(str::to_owned);
    match (value(matches, "client"), value(matches, "NAME")) {
        (None, _) if is_read_only => Err("--read-only needs --client NAME".to_owned()),
        (None, _) => Ok(Command::Invite {
            name: positional(matches, "NAME")?.to_owned(),
            replaces,
            data,
        }),
        _ if replaces.is_some() => Err("--replaces and --client exclude each other".to_owned()),
        (Some(_), Some(name)) => Err(format!("unknown argument {name}")),
        (Some(name), None) => Ok(Command::Admit {
            name: name.to_owned(),
            change: match is_read_only {
                true => ClientKey::NewReadOnly,
                false => ClientKey::New,
            },
            data,
        }),
    }
}

fn remove_command(matches: &ArgMatches) -> Result<Command, String> {
    if let Some(operator) = byzantine::operator(matches)? {
        return Ok(Command::RemoveSigned(
            positional(matches, "NAME")?.to_owned(),
            operator,
        ));
    }
    let data = required(matches, "data")?.into();
    match (is_set(matches, "plain"), value(matches, "NAME")) {
        (true, None) => Ok(Command::RequireKeys { data }),
        (true, Some(name)) => Err(format!("unknown argument {name}")),
        (false, _) => Ok(Command::Remove {
            name: positional(matches, "NAME")?.to_owned(),
            data,
        }),
    }
}

/// Reads the identity of the host that owns a data folder. Returns `None` for a new folder.
fn owner(data: &Path) -> Result<Option<(NodeIdentity, JoinState)>, String> {
    Folder::owner(data).map_err(|error| error.to_string())
}

/// Like `owner`, but fails for a new folder.
fn owner_here(data: &Path) -> Result<(NodeIdentity, JoinState), CommandError> {
    let owner = Folder::owner(data).map_err(CommandError::Storage)?;
    owner.ok_or_else(|| CommandError::NoHostData(data.to_owned()))
}

/// Returns the cluster that `--data` or `--cluster` names.
fn cluster(matches: &ArgMatches) -> Result<Box<Contact>, String> {
    match cluster_to_read(matches)? {
        cluster if cluster.is_read_only => {
            Err("--cluster: a read-only key permits only `backup` and `verify`".to_owned())
        }
        cluster => Ok(cluster),
    }
}

/// Like `cluster`, but accepts a read-only key.
fn cluster_to_read(matches: &ArgMatches) -> Result<Box<Contact>, String> {
    if let Some(operator) = byzantine::operator(matches)? {
        return operator
            .contact()
            .map(Box::new)
            .map_err(|why| why.to_string());
    }
    let cluster = match (value(matches, "cluster"), value(matches, "data")) {
        (Some(named), None) => match shared_key(matches)? {
            Some(key) => Contact::named(named).map(|contact| contact.with_key(key)),
            None => Contact::named(named),
        },
        (None, Some(data)) => owner_here(Path::new(data))
            .and_then(|(owner, _)| contact(&owner))
            .map_err(|why| why.to_string()),
        (None, None) => Err("--data or --cluster is missing".to_owned()),
        (Some(_), Some(_)) => Err("--data and --cluster exclude each other".to_owned()),
    };
    cluster.map(Box::new)
}

/// Returns the address to listen on, and the address at which other hosts reach this one. `stored`
/// is the listen address in the data folder.
pub(super) fn addresses(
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

pub(super) fn replace_after(matches: &ArgMatches) -> Result<Duration, String> {
    let Some(text) = value(matches, "replace-after") else {
        return Ok(REPLACE_AFTER);
    };
    let seconds = text.parse().ok();
    let duration = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    duration.ok_or_else(|| format!("--replace-after {text}: not a number of seconds"))
}

/// Returns the options of the host that bootstraps a cluster.
fn first_host(matches: &ArgMatches) -> Result<KernelOptions, String> {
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
        peers: BTreeMap::from([(HostId(0), own)]),
        initial_hosts: Vec::from_iter(byzantine.is_none().then(|| name.clone())),
        joins: None,
        key: Some(key),
        has_secret,
        discovery: None,
        invitation: None,
        announces: false,
        replace_after: replace_after(matches)?,
        name,
        listen,
        data: Some(data),
        written_by: None,
        main: is_set(matches, "main").then(|| values(matches, "ARGUMENTS")),
        with_parent: is_set(matches, "with-parent"),
        is_temporary: is_set(matches, "temporary"),
        watching: Watching::parse(value(matches, "log"), value(matches, "metrics"))?,
        byzantine,
        trusts_copy: false,
    })
}

/// Returns the key that is derived from `--secret-file`, if that is given.
pub(super) fn shared_key(matches: &ArgMatches) -> Result<Option<Secret>, String> {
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

fn run(matches: &ArgMatches) -> Result<KernelOptions, String> {
    let data = PathBuf::from(required(matches, "data")?);
    let (node_identity, _) = owner_here(&data).map_err(|why| why.to_string())?;
    host(matches, data, &node_identity, None)
}

fn join(program: &str, matches: &ArgMatches) -> Result<KernelOptions, String> {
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
fn host(
    matches: &ArgMatches,
    data: PathBuf,
    node_identity: &NodeIdentity,
    joins: Option<u128>,
) -> Result<KernelOptions, String> {
    let before = Some(node_identity.listen.as_str()).filter(|listen| !listen.is_empty());
    let me = HostId(node_identity.number);
    let known = node_identity.known.iter();
    let mut peers: BTreeMap<HostId, Peer> = known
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
        has_secret: false,
        discovery: None,
        invitation: node_identity.invitation.clone(),
        me,
        peers,
        initial_hosts: node_identity.hosts.clone(),
        joins,
        announces: node_identity.byzantine.is_none(),
        replace_after: replace_after(matches)?,
        name: node_identity.host.clone(),
        listen,
        data: Some(data),
        written_by: None,
        main: is_set(matches, "main").then(|| values(matches, "ARGUMENTS")),
        with_parent: is_set(matches, "with-parent"),
        is_temporary: is_set(matches, "temporary"),
        watching: Watching::parse(value(matches, "log"), value(matches, "metrics"))?,
        byzantine: node_identity.byzantine.clone(),
        trusts_copy: is_set(matches, "trust-copy"),
    })
}

/// Whether `at` is a loopback address. A host name never counts as one.
fn is_loopback(at: &str) -> bool {
    let address = at.parse::<SocketAddr>();
    address.is_ok_and(|address| address.ip().is_loopback())
}

#[cfg(test)]
mod tests;
