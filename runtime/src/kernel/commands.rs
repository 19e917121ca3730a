//! `kernel init`, `run`, `join`, `invite` and their like: what an operator types to found a cluster
//! on one host, to change its hosts, and to back it up.

mod arguments;
mod running;

use super::host::Peer;
use super::options::KernelOptions;
use super::rollback::Confirmation;
use super::watching::{LOG, METRICS, Watching};
use crate::contact::Contact;
use crate::identity::{HostId, JoinState, Secret};
use crate::storage::{Folder, NodeIdentity, read_invitation};
use arguments::Arguments;
use running::contact;
pub use running::{admit, invite, remove, require_keys, status};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A cluster of one host begins within this time.
const BEGINNING: Duration = Duration::from_secs(5);
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// How these are used; `BIN` stands for the executable.
pub const USAGE: &str = "\
Usage: BIN kernel init --data FOLDER --listen ADDRESS [--name NAME]
       BIN kernel run --data FOLDER [--main [-- ARGUMENTS]]
       BIN kernel invite NAME --data FOLDER [--replaces NAME] > FILE
       BIN kernel invite --client NAME --data FOLDER > FILE
       BIN kernel join FILE --data FOLDER --listen ADDRESS
       BIN kernel remove NAME --data FOLDER
       BIN kernel remove --plain --data FOLDER
       BIN kernel status --data FOLDER [--json | --ready]
       BIN kernel backup FILE --data FOLDER [--servers NAME,…]
       BIN kernel restore FILE --data FOLDER --listen ADDRESS [--name NAME]
       BIN kernel compact --data FOLDER
       BIN kernel abandon SERVER --data FOLDER
       BIN kernel reset-clock --data FOLDER
       BIN kernel rollback --data FOLDER [--yes]
";

/// What each of them does.
pub const HELP: &str = "
  init      Found a cluster on this host.
  run       Start a host that has a data folder: what a service manager does.
  invite    On a host that runs: make a place for another, and write what it needs into a file.
            With --client, let in a program on another machine, which has CMSL_CLUSTER=FILE.
  join      Make this machine that host. The file counts once, for 24 hours; later, `run` starts it.
  remove    On a host that runs: let another go, after its replicas have gone to others; or a program,
            at once. With --plain, where hosts were started with --peers and all of them have keys by
            now: take encrypted connections only.
  status    Show the hosts, servers and replicas of the cluster.
  backup    Write all servers to a file, while the cluster runs.
  restore   Found a new cluster on this host, with the servers of a backup. Then `run` starts it.
  compact   Replace the logs on all hosts by snapshots: frees disk space, and erases removed data.
  abandon   Give up the method that blocks a server: an endless one, or an interrupted one that this
            program cannot finish. SERVER is a name, a class or a number.
  reset-clock
            Let now () follow the clock again, in the servers where it stands still.
  rollback  Go back to this program after a later one has added attributes or server classes. All hosts
            must run this program again. Lists the data that it drops, and does so only with --yes.

  --data FOLDER            The data folder of this host.
  --listen ADDRESS         Where it listens, HOST:PORT.
  --address ADDRESS        Where the others reach it, if that is not where it listens.
  --name NAME              What the first host is called; else as the machine is.
  --replaces NAME          The host that is lost, and whose place the new one takes.
  --replace-after SECONDS  When a host was silent for so long, its replicas go to others, if there
                           are any; 600 unless you say otherwise.
  --main [-- ARGUMENTS]    For `init`, `run` and `join`: keep `main` running, on one host at a time. Say
                           so on each.
  --json                   For programs, not for people.
  --ready                  Say nothing if this host serves; else end with status 125 and why.
  --cluster FILE           In place of --data, for `backup` or `compact` on another machine: the file
                           that `invite --client` wrote. Or where hosts listen, ADDRESS,…; if they
                           need no keys, that also serves `abandon`, `reset-clock` and `rollback`.
  --yes                    For `rollback`: drop the data that it lists.
  --servers NAME,…         Back up only these, by the names of servers, or else of classes.
";

/// What of a status is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shown {
    /// All of it, for people.
    Text,
    /// All of it, for programs.
    Json,
    /// Whether this host serves.
    Ready,
}

/// What was asked for.
#[derive(Debug, PartialEq, Eq)]
pub enum Command {
    /// To run a host.
    Host(Box<KernelOptions>),
    /// To make a place for one.
    Invite {
        /// Its name.
        name: String,
        /// Instead of which.
        replaces: Option<String>,
        /// The data folder of a host that runs here.
        data: PathBuf,
    },
    /// To let in a program on another machine.
    Admit {
        /// What it is called.
        name: String,
        /// The data folder of a host that runs here.
        data: PathBuf,
    },
    /// To let nobody in any more who has no key.
    RequireKeys {
        /// The data folder of a host that runs here.
        data: PathBuf,
    },
    /// To let one go.
    Remove {
        /// Its name.
        name: String,
        /// The data folder of a host that runs here.
        data: PathBuf,
    },
    /// To show the cluster.
    Status {
        /// The data folder of one of its hosts.
        data: PathBuf,
        /// How.
        shown: Shown,
    },
    /// To write a backup.
    Backup {
        /// Where to.
        file: PathBuf,
        /// Of which cluster.
        cluster: Box<Contact>,
        /// Of which servers; of all if there are none.
        servers: Vec<String>,
    },
    /// To found a cluster with one.
    Restore {
        /// Where it is.
        file: PathBuf,
        /// The first host.
        host: Box<KernelOptions>,
    },
    /// To compact the data folders of this cluster.
    Compact(Box<Contact>),
    /// To abandon the method that blocks a server.
    Abandon {
        /// Its name, class or number.
        server: String,
        /// Its cluster.
        cluster: Box<Contact>,
    },
    /// To reset `now ()` where it stands still.
    ResetClock(Box<Contact>),
    /// To drop the data that a later program has added.
    Rollback(Box<Contact>, Confirmation),
}

/// Stands for all that have no key.
const PLAIN: &str = "--plain";

/// Confirms that data may be dropped.
const YES: &str = "--yes";

/// Lets `main` run, with the arguments behind `--`.
const MAIN: &str = "--main";

const FLAGS: [&str; 8] = [
    MAIN,
    "--data",
    "--listen",
    "--address",
    "--name",
    "--replace-after",
    LOG,
    METRICS,
];

/// Reads the arguments after `kernel`; none if they are not those of one of these commands.
///
/// # Errors
/// One line that says what is wrong.
pub fn parse(program: &str, arguments: &[String]) -> Option<Result<Command, String>> {
    let (command, rest) = arguments.split_first()?;
    let host = |options: KernelOptions| Command::Host(Box::new(options));
    Some(match command.as_str() {
        "init" => init(rest).map(host),
        "run" => run(rest).map(host),
        "join" => join(program, rest).map(host),
        "invite" => place(rest),
        "remove" => Arguments::parse(rest, &["--data", PLAIN]).and_then(|arguments| {
            if arguments.plain {
                arguments.no_words()?;
                let data = arguments.needed("--data")?.into();
                return Ok(Command::RequireKeys { data });
            }
            Ok(Command::Remove {
                name: arguments.word("the name of the host")?.to_owned(),
                data: arguments.needed("--data")?.into(),
            })
        }),
        "status" => {
            Arguments::parse(rest, &["--data", "--json", "--ready"]).and_then(|arguments| {
                arguments.no_words()?;
                Ok(Command::Status {
                    data: arguments.needed("--data")?.into(),
                    shown: arguments.shown,
                })
            })
        }
        "backup" => backup(rest),
        "restore" => restore(rest),
        "compact" => compact(rest),
        "abandon" => abandon(rest),
        "reset-clock" => reset_clock(rest),
        "rollback" => rollback(rest),
        _ => return None,
    })
}

fn place(arguments: &[String]) -> Result<Command, String> {
    let arguments = Arguments::parse(arguments, &["--client", "--data", "--replaces"])?;
    let data = arguments.needed("--data")?.into();
    let replaces = arguments.text("--replaces");
    match arguments.text("--client") {
        None => Ok(Command::Invite {
            name: arguments.word("the name of the new host")?.to_owned(),
            replaces,
            data,
        }),
        Some(_) if replaces.is_some() => Err("--replaces is for hosts".to_owned()),
        Some(name) => {
            arguments.no_words()?;
            Ok(Command::Admit { name, data })
        }
    }
}

/// Whose a data folder is.
fn owner(data: &Path) -> Result<Option<(NodeIdentity, JoinState)>, String> {
    Folder::owner(data).map_err(|error| error.to_string())
}

/// The same of a folder that must be a host's.
fn owner_here(data: &Path) -> Result<(NodeIdentity, JoinState), String> {
    owner(data)?.ok_or_else(|| {
        format!(
            "{} has no data of a host. Is its disk mounted? If the data is lost, replace the host: \
             `invite NAME --replaces NAME` on another one, then `join` here",
            data.display()
        )
    })
}

/// The cluster that `--data` or `--cluster` names.
fn cluster(arguments: &Arguments<'_>) -> Result<Contact, String> {
    match (arguments.text("--cluster"), arguments.text("--data")) {
        (Some(named), None) => Contact::named(&named),
        (None, Some(data)) => Ok(contact(&owner_here(Path::new(&data))?.0)),
        (None, None) => Err("--data or --cluster is missing".to_owned()),
        (Some(_), Some(_)) => Err("--data and --cluster exclude each other".to_owned()),
    }
}

fn abandon(arguments: &[String]) -> Result<Command, String> {
    let arguments = Arguments::parse(arguments, &["--data", "--cluster"])?;
    Ok(Command::Abandon {
        server: arguments.word("the name of the server")?.to_owned(),
        cluster: Box::new(cluster(&arguments)?),
    })
}

fn reset_clock(arguments: &[String]) -> Result<Command, String> {
    let arguments = Arguments::parse(arguments, &["--data", "--cluster"])?;
    arguments.no_words()?;
    Ok(Command::ResetClock(Box::new(cluster(&arguments)?)))
}

fn rollback(arguments: &[String]) -> Result<Command, String> {
    let arguments = Arguments::parse(arguments, &["--data", "--cluster", YES])?;
    arguments.no_words()?;
    Ok(Command::Rollback(
        Box::new(cluster(&arguments)?),
        arguments.confirmation,
    ))
}

fn compact(arguments: &[String]) -> Result<Command, String> {
    let arguments = Arguments::parse(arguments, &["--data", "--cluster"])?;
    arguments.no_words()?;
    Ok(Command::Compact(Box::new(cluster(&arguments)?)))
}

fn backup(arguments: &[String]) -> Result<Command, String> {
    let arguments = Arguments::parse(arguments, &["--data", "--cluster", "--servers"])?;
    let file = arguments.word("the file")?.into();
    let cluster = cluster(&arguments)?;
    let servers = arguments.text("--servers");
    let servers = servers.iter().flat_map(|list| list.split(','));
    Ok(Command::Backup {
        file,
        cluster: Box::new(cluster),
        servers: servers.map(str::to_owned).collect(),
    })
}

fn restore(arguments: &[String]) -> Result<Command, String> {
    let arguments = Arguments::parse(arguments, &["--data", "--listen", "--address", "--name"])?;
    Ok(Command::Restore {
        file: arguments.word("the file")?.into(),
        host: Box::new(first(&arguments)?),
    })
}

fn init(arguments: &[String]) -> Result<KernelOptions, String> {
    let arguments = Arguments::parse(arguments, &FLAGS)?;
    arguments.no_words()?;
    first(&arguments)
}

/// The options of the host that founds a cluster.
fn first(arguments: &Arguments<'_>) -> Result<KernelOptions, String> {
    let data = PathBuf::from(arguments.needed("--data")?);
    if owner(&data)?.is_some() {
        let data = data.display();
        return Err(format!(
            "{data} is a host's data folder already: `run` starts it"
        ));
    }
    let (listen, at) = arguments.addresses(None)?;
    let name = arguments.text("--name").unwrap_or_else(machine);
    let key = new_key()?;
    let own = Peer::new(&name, &at).with_key(Some(key.public()));
    Ok(KernelOptions {
        me: HostId(0),
        peers: BTreeMap::from([(HostId(0), own)]),
        initial_hosts: vec![name.clone()],
        joins: None,
        key: Some(key),
        invitation: None,
        announces: false,
        replace_after: arguments.replace_after()?,
        name,
        listen,
        data: Some(data),
        written_by: None,
        main: arguments.main.clone(),
        with_parent: arguments.with_parent,
        watching: Watching::parse(&arguments.values)?,
    })
}

fn new_key() -> Result<Secret, String> {
    Secret::generate().map_err(|why| why.to_string())
}

/// What this machine is called.
fn machine() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let name = name.trim();
    if name.is_empty() { "host1" } else { name }.to_owned()
}

fn run(arguments: &[String]) -> Result<KernelOptions, String> {
    let arguments = Arguments::parse(arguments, &FLAGS)?;
    arguments.no_words()?;
    let data = PathBuf::from(arguments.needed("--data")?);
    let (node_identity, _) = owner_here(&data)?;
    host(&arguments, data, &node_identity, None)
}

fn join(program: &str, arguments: &[String]) -> Result<KernelOptions, String> {
    let arguments = Arguments::parse(arguments, &FLAGS)?;
    let file = arguments.word("the file that `invite` wrote")?;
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
    let data = PathBuf::from(arguments.needed("--data")?);
    match owner(&data)? {
        None => host(&arguments, data, &invited, Some(cluster)),
        // Started again: it has joined, or had begun to.
        Some((node_identity, JoinState::Member(of)))
            if (of, node_identity.number) == (cluster, invited.number) =>
        {
            host(&arguments, data, &node_identity, None)
        }
        Some((node_identity, _)) => Err(format!(
            "{} is the data folder of host {} already: `run` starts it, or remove the folder first",
            data.display(),
            node_identity.host
        )),
    }
}

/// The options of a host whose data folder, or invitation, says who it is.
fn host(
    arguments: &Arguments<'_>,
    data: PathBuf,
    node_identity: &NodeIdentity,
    joins: Option<u128>,
) -> Result<KernelOptions, String> {
    let before = Some(node_identity.listen.as_str()).filter(|listen| !listen.is_empty());
    let me = HostId(node_identity.number);
    let known = node_identity.known.iter();
    let mut peers: BTreeMap<HostId, Peer> = known
        .map(|host| {
            let peer = Peer::new(&host.name, &host.address).with_key(host.key);
            (HostId(host.number), peer)
        })
        .collect();
    let moves = ["--listen", "--address"].iter();
    let moves = moves
        .filter(|flag| arguments.values.contains_key(**flag))
        .count()
        > 0;
    let (listen, at) = match peers.get(&me) {
        Some(own) if !moves => (before.unwrap_or(&own.at).to_owned(), own.at.clone()),
        _ => arguments.addresses(before)?,
    };
    if is_loopback(&at) && peers.values().any(|peer| !is_loopback(&peer.at)) {
        return Err(format!(
            "{at} is an address of this machine alone: say with --address where the other hosts reach it"
        ));
    }
    // One of a cluster whose hosts had no keys has one from now on, when the directory has heard
    // it.
    let key = node_identity.key.clone().map_or_else(new_key, Ok)?;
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
        announces: true,
        replace_after: arguments.replace_after()?,
        name: node_identity.host.clone(),
        listen,
        data: Some(data),
        written_by: None,
        main: arguments.main.clone(),
        with_parent: arguments.with_parent,
        watching: Watching::parse(&arguments.values)?,
    })
}

/// Whether only this machine can reach an address. A name may stand for any.
fn is_loopback(at: &str) -> bool {
    let address = at.parse::<SocketAddr>();
    address.is_ok_and(|address| address.ip().is_loopback())
}

#[cfg(test)]
mod tests;
