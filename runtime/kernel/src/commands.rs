//! The subcommands of `BIN kernel` (`init`, `run`, `join`, `invite`, ...), with which an operator
//! bootstraps a cluster, changes its hosts and backs it up. `BIN` is the program's executable.
//!
//! `syntax` defines the command line for clap. This module validates the parsed arguments and
//! converts them to a [`Command`]. `running` implements the commands that send a request to a
//! running cluster.

mod abandon;
mod blob;
mod byzantine;
pub mod compact;
mod configure;
mod decide;
mod delete;
mod discard;
mod error;
mod finalize;
mod hosts;
mod keys;
mod load;
mod operator;
mod polling;
pub mod probe;
mod probes;
mod rebalance;
mod request_ids;
mod reset_clock;
pub mod rollback;
mod running;
mod static_host;
mod syntax;
mod tokens;
mod tolerance;

use super::backup::{BackupOptions, DumpSource, OldTokens, Rescue, Selection};
use super::options::KernelOptions;
use crate::commands::rollback::Confirmation;
use crate::options::arguments::{self, NotRun, is_set, required, value, values};
pub use abandon::{AbandonMode, abandon, abandon_timers};
pub use blob::{BlobAction, BlobCommand, blob};
use clap::ArgMatches;
use cmsl_base::identity::{JoinState, Secret};
use cmsl_client::contact::Contact;
use cmsl_storage::{Folder, NodeIdentity};
pub use configure::{Configure, Introduced, configure, first_configuration};
pub use decide::{Decision, decide, readmit};
pub use delete::delete;
pub use discard::obstacles_to_removal;
pub use discard::{Discard, discard};
pub use error::CommandError;
pub use finalize::{finalize, finalize_new};
pub(crate) use hosts::{addresses, shared_key};
use hosts::{first_host, join, run};
pub use keys::{ClientKey, admit, list as list_keys, rotate};
pub use load::{Load, load};
pub use operator::{Operator, keygen, renew};
pub use probes::Prestop;
pub use rebalance::rebalance;
pub use request_ids::set_request_ids;
pub use reset_clock::reset_clock;
use running::contact;
pub use running::{introduce, invite, own_contact, remove, require_keys, status, status_with};
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::time::Duration;
pub use tokens::{TokenCommand, token};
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

/// A check of one host, by an orchestrator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// `status --alive`
    Alive,
    /// `status --serving`
    Serving,
}

impl Check {
    /// # Errors
    /// The reason why the host with this data folder fails the check.
    pub fn run(self, data: &Path) -> Result<(), CommandError> {
        match self {
            Self::Alive => probes::alive(data),
            Self::Serving => probes::serving(data),
        }
    }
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
    /// `remove` with an option that deletes data, and the data folder of a running host.
    Discard(Discard, PathBuf),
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
    /// Check the host with this data folder.
    Check(Check, PathBuf),
    /// Wait until the host with this data folder can be stopped without harm.
    Prestop(Prestop, PathBuf),
    /// Write a backup.
    Backup {
        /// The file to write.
        file: PathBuf,
        /// The cluster to back up.
        cluster: Box<Contact>,
        options: BackupOptions,
    },
    /// Write a backup from the data folders of stopped hosts.
    Rescue(Rescue),
    /// Add a backup to this folder, and keep only so many.
    BackupInto(PathBuf, NonZero<usize>, Box<Contact>, BackupOptions),
    /// Bootstrap a cluster from a backup.
    Restore {
        /// The backup file.
        file: PathBuf,
        /// The options of the first host.
        host: Box<KernelOptions>,
        tokens: OldTokens,
    },
    /// Check that this program can restore a backup.
    VerifyFile(PathBuf),
    /// Check that this program can read the data of a running cluster.
    VerifyCluster(Box<Contact>, Option<Duration>),
    /// Write the servers with these names, classes or ids as JSON Lines.
    Dump(Vec<String>, DumpSource),
    /// Create the servers of a dump.
    Load(Load, Box<Contact>),
    /// Delete the server with this name, class or id.
    Delete(String, Box<Contact>, Confirmation),
    /// Change the tolerance of a server.
    Tolerance(Tolerance, Box<Contact>),
    /// Let these servers of release 0.2.0 or earlier move for balance, or all if there are none.
    Rebalance(Vec<String>, Box<Contact>),
    /// Set the budget for request ids of the server with this name, class or id, in MiB.
    RequestIds(String, u64, Box<Contact>),
    /// Commit or abort the prepared blocks of a home that is lost.
    Decide(Decision, Box<Contact>),
    /// Let the fenced server with this name, class or id serve again.
    Readmit(String, Box<Contact>, Confirmation),
    /// List or change the tokens of the HTTP gateway.
    Token(TokenCommand, Box<Contact>),
    /// Store, fetch, list or remove blobs.
    Blob(BlobCommand, Box<Contact>),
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
        /// The policy for a method that cannot be abandoned safely.
        mode: AbandonMode,
    },
    /// Remove the timers that the program cannot run, from the server with this name, class or id.
    AbandonTimers(String, Box<Contact>),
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
pub fn parse(program: &str, arguments: &[String]) -> Result<Command, NotRun> {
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
pub(crate) fn parse_static_host(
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

/// Returns the data folder, if these arguments of a program start a host. Reads no files.
fn data_of_host(arguments: &[String]) -> Option<String> {
    let (_, arguments) = arguments.split_first().filter(|it| it.0 == "kernel")?;
    let matches = arguments::matches(&syntax::kernel(), arguments).ok()?;
    let host = match matches.subcommand() {
        None => &matches,
        Some(("init" | "run" | "join" | "restore", matches)) => matches,
        Some(_) => return None,
    };
    value(host, "data").map(str::to_owned)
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
                backup_options(matches)?,
            )
        }
        "backup" => Command::Backup {
            file: positional(matches, "FILE")?.into(),
            cluster: cluster_to_read(matches)?,
            options: backup_options(matches)?,
        },
        "rescue" => Command::Rescue(Rescue {
            file: positional(matches, "FILE")?.into(),
            folders: values(matches, "data").iter().map(PathBuf::from).collect(),
            servers: selection(matches),
        }),
        "restore" => Command::Restore {
            file: positional(matches, "FILE")?.into(),
            host: Box::new(first_host(matches)?),
            tokens: match is_set(matches, "keep-tokens") {
                true => OldTokens::Keep,
                false => OldTokens::Drop,
            },
        },
        "compact" => Command::Compact(cluster(matches)?),
        "abandon" if is_set(matches, "timers") => {
            Command::AbandonTimers(positional(matches, "SERVER")?.to_owned(), cluster(matches)?)
        }
        "abandon" => Command::Abandon {
            server: positional(matches, "SERVER")?.to_owned(),
            cluster: cluster(matches)?,
            mode: match is_set(matches, "force") {
                true => AbandonMode::Force,
                false => AbandonMode::Safe,
            },
        },
        "reset-clock" => Command::ResetClock(cluster(matches)?),
        "rollback" => Command::Rollback(cluster(matches)?, confirmation(matches)),
        "verify" => match value(matches, "FILE") {
            Some(file) => Command::VerifyFile(file.into()),
            None => Command::VerifyCluster(cluster_to_read(matches)?, wait(matches)?),
        },
        "dump" => Command::Dump(
            values(matches, "SERVER"),
            match value(matches, "backup") {
                Some(file) => DumpSource::Backup(file.into()),
                None => DumpSource::Cluster(cluster_to_read(matches)?, wait(matches)?),
            },
        ),
        "load" => Command::Load(Load::from_matches(matches)?, cluster(matches)?),
        "delete" => {
            let server = positional(matches, "SERVER")?.to_owned();
            Command::Delete(server, cluster(matches)?, confirmation(matches))
        }
        "readmit" => {
            let server = positional(matches, "SERVER")?.to_owned();
            Command::Readmit(server, cluster(matches)?, confirmation(matches))
        }
        "decide" => {
            let text = positional(matches, "HOME")?;
            let home = text
                .parse()
                .map_err(|_| format!("{text}: not the number of a server"))?;
            let decision = Decision {
                home: cmsl_base::identity::ServerId(home),
                commits: positional(matches, "DECISION")? == "commit",
                confirmation: confirmation(matches),
            };
            Command::Decide(decision, cluster(matches)?)
        }
        "tolerance" => Command::Tolerance(tolerance_options(matches)?, cluster(matches)?),
        "rebalance" => {
            let servers = matches.get_many("SERVER").into_iter().flatten();
            Command::Rebalance(servers.cloned().collect(), cluster(matches)?)
        }
        "request-ids" => {
            let (text, most) = (
                positional(matches, "MIB")?,
                cmsl_client::call::REQUEST_ID_MIB_MAX,
            );
            let mebibytes = text.parse().ok().filter(|it| (1..=most).contains(it));
            let mebibytes =
                mebibytes.ok_or(format!("{text}: not a number of MiB from 1 to {most}"))?;
            let server = positional(matches, "SERVER")?.to_owned();
            Command::RequestIds(server, mebibytes, cluster(matches)?)
        }
        "prestop" => Command::Prestop(prestop(matches)?, required(matches, "data")?.into()),
        "token" => Command::Token(tokens::convert(matches)?, cluster(matches)?),
        "keys" if is_set(matches, "json") => Command::Keys(cluster(matches)?, Shown::Json),
        "keys" => Command::Keys(cluster(matches)?, Shown::Text),
        "blob" => blob::convert(matches)?,
        "rotate" => rotate_command(matches)?,
        "finalize" => Command::Finalize(cluster(matches)?),
        "probe" => match value(matches, "listen") {
            Some(address) => Command::ProbeListen(address.to_owned()),
            None => Command::ProbeConnect(values(matches, "ADDRESS")),
        },
        other => byzantine::convert(other, matches)?,
    })
}

fn prestop(matches: &ArgMatches) -> Result<Prestop, String> {
    Ok(match seconds(matches, "kill-after")? {
        _ if is_set(matches, "cancel") => Prestop::Cancel,
        Some(limit) if is_set(matches, "watchdog") => Prestop::Watch(limit),
        limit => Prestop::Wait(limit),
    })
}

fn wait(matches: &ArgMatches) -> Result<Option<Duration>, String> {
    seconds(matches, "wait")
}

fn seconds(matches: &ArgMatches, name: &str) -> Result<Option<Duration>, String> {
    let parse = |text: &str| match text.parse::<NonZero<u32>>() {
        Ok(seconds) => Ok(Duration::from_secs(seconds.get().into())),
        Err(_) => Err(format!(
            "--{name} {text}: not a whole number of seconds from 1 to {}",
            u32::MAX
        )),
    };
    value(matches, name).map(parse).transpose()
}

fn backup_options(matches: &ArgMatches) -> Result<BackupOptions, String> {
    Ok(BackupOptions {
        servers: selection(matches),
        wait: wait(matches)?,
        must_be_consistent: is_set(matches, "consistent"),
    })
}

fn selection(matches: &ArgMatches) -> Selection {
    let words = |name| {
        let lists = values(matches, name);
        lists
            .iter()
            .flat_map(|list| list.split(','))
            .map(str::to_owned)
            .collect()
    };
    Selection {
        only: words("servers"),
        except: words("except"),
        is_for_dump: false,
    }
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
    for (flag, check) in [("alive", Check::Alive), ("serving", Check::Serving)] {
        if is_set(matches, flag) {
            return Ok(Command::Check(check, required(matches, "data")?.into()));
        }
    }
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
    if let Some(discard) = Discard::from_matches(matches)? {
        return Ok(Command::Discard(discard, data));
    }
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
            Err("--cluster: a read-only key permits only `backup`, `verify`, `dump`, `blob get` and `blob list`".to_owned())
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

#[cfg(test)]
mod tests;
