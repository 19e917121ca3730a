//! The command line of a kernel, and what is wrong with it in one line.

use super::host::Peer;
use super::watching::{LOG, METRICS, Watching};
use crate::contact::{address, is_address};
use crate::identity::{HostId, Secret};
use crate::storage::Folder;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// The replicas of a host go to others when it was silent for so long.
pub const REPLACE_AFTER: Duration = Duration::from_secs(600);

/// What a kernel is started with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KernelOptions {
    /// The host's name.
    pub name: String,
    /// Where it listens; port 0 takes any.
    pub listen: String,
    /// The number of this host.
    pub me: HostId,
    /// All hosts that are known, this one included.
    pub peers: BTreeMap<HostId, Peer>,
    /// The names of those that founded the cluster, in the order of their numbers.
    pub initial_hosts: Vec<String>,
    /// The cluster that it joins, if its data folder does not say that yet.
    pub joins: Option<u128>,
    /// Its key; without one it speaks plainly.
    pub key: Option<Secret>,
    /// What admits it once, if it joins.
    pub invitation: Option<Secret>,
    /// Whether it tells the directory where it listens, rather than that `--peers` says it.
    pub announces: bool,
    /// The replicas of a host go to others when it was silent for so long.
    pub replace_after: Duration,
    /// Where its state lies; none if nothing is kept, which only a host that is alone may do.
    pub data: Option<PathBuf>,
    /// The schema of the program that wrote what the first release left; none if it was this one.
    pub written_by: Option<PathBuf>,
    /// The arguments of `main`, if it is to run on the host that leads the directory.
    pub main: Option<Vec<String>>,
    /// End when standard input ends.
    pub with_parent: bool,
    /// What is seen of it.
    pub watching: Watching,
}

/// How a kernel is started; `BIN` stands for the executable.
pub const USAGE: &str = "\
Usage: BIN kernel --name NAME --listen ADDRESS --data FOLDER [--peers NAME=ADDRESS,…]
                  [--written-by SCHEMA] [--log HOW] [--metrics PORT]
       BIN kernel --name NAME --listen ADDRESS --volatile
";

/// What each option means, and how several hosts become a cluster.
pub const HELP: &str = "
  --name NAME              What this host is called.
  --listen ADDRESS         Where it listens, HOST:PORT; port 0 takes any that is free.
  --peers NAME=ADDRESS,…   All hosts of the cluster, this one included, the same list for each of
                           them. Without it, this host is alone.
  --data FOLDER            Where it keeps its state, in a folder of its own.
  --written-by SCHEMA      The schema.json of the program that wrote the data, if release 0.1.0 did and
                           this program was edited since. Give it to all hosts.
  --volatile               Keep nothing on disk: only for a host that is alone.
  --with-parent            End when standard input ends.
  -h, --help               Print this.

A call that takes more than 256 MiB of memory ends with the exception `resource_exhausted`. In the
environment, CMSL_CALL_MIB sets another limit, and CMSL_CALL_SECONDS one for the time of a call.

Servers on `protocol logical` also use UDP at the same port, and IP multicast, where these work.
CMSL_CARRIERS=udp,tcp or CMSL_CARRIERS=tcp limits that.

It prints `listening ADDRESS` as soon as it answers, and ends in order at SIGTERM or Ctrl-C.

Example, the first of three hosts:
  BIN kernel --name a --listen 10.0.0.1:4000 --data /var/lib/a \\
      --peers a=10.0.0.1:4000,b=10.0.0.2:4000,c=10.0.0.3:4000

The program itself, BIN without `kernel`, uses the hosts that CMSL_CLUSTER names:
  CMSL_CLUSTER=10.0.0.1:4000,10.0.0.2:4000,10.0.0.3:4000 BIN
";

impl KernelOptions {
    /// Reads the arguments after `kernel`.
    ///
    /// # Errors
    /// One line that says what is wrong.
    pub fn parse(arguments: &[String]) -> Result<Self, String> {
        let mut values: BTreeMap<&str, &str> = BTreeMap::new();
        let (mut volatile, mut with_parent) = (false, false);
        let mut rest = arguments.iter();
        while let Some(argument) = rest.next() {
            match argument.as_str() {
                "--volatile" => volatile = true,
                "--with-parent" => with_parent = true,
                flag @ ("--name" | "--listen" | "--peers" | "--data" | "--written-by" | LOG
                | METRICS) => {
                    let value = rest.next().ok_or_else(|| format!("{flag} needs a value"))?;
                    if values.insert(flag, value).is_some() {
                        return Err(format!("{flag} is given twice"));
                    }
                }
                other => return Err(format!("unknown argument {other}")),
            }
        }
        let needed = |flag: &str| {
            let value = values.get(flag).copied();
            value.ok_or_else(|| format!("{flag} is missing"))
        };
        let name = needed("--name")?.to_owned();
        let listen = needed("--listen")?.to_owned();
        address(&listen).map_err(|why| format!("--listen {listen}: {why}"))?;
        let data = match (values.get("--data"), volatile) {
            (Some(folder), false) => Some(PathBuf::from(folder)),
            (None, true) => None,
            (Some(_), true) => return Err("--data and --volatile exclude each other".to_owned()),
            (None, false) => return Err("--data is missing".to_owned()),
        };
        let written_by = values.get("--written-by").map(PathBuf::from);
        if written_by.is_some() && data.is_none() {
            return Err("--written-by is for a host with --data".to_owned());
        }
        let peers = match values.get("--peers") {
            Some(list) => peers(list, &name)?,
            None => BTreeMap::from([(name.clone(), listen.clone())]),
        };
        if data.is_none() && peers.len() > 1 {
            return Err(
                "--volatile is for a host that is alone: one that comes back without what it \
                 promised the others could break it; give --data"
                    .to_owned(),
            );
        }
        let me = peers.keys().position(|peer| *peer == name).unwrap_or(0);
        let options = Self {
            me: HostId(u16::try_from(me).unwrap_or(0)),
            initial_hosts: peers.keys().cloned().collect(),
            peers: (0..)
                .map(HostId)
                .zip(&peers)
                .map(|(id, (name, at))| (id, Peer::new(name, at)))
                .collect(),
            joins: None,
            key: None,
            invitation: None,
            announces: false,
            replace_after: REPLACE_AFTER,
            name,
            listen,
            data,
            written_by,
            main: None,
            with_parent,
            watching: Watching::parse(&values)?,
        };
        Ok(options.with_known_keys())
    }

    /// With the keys that the data folder has, if the host was given one.
    fn with_known_keys(mut self) -> Self {
        let data = self.data.as_deref();
        let before = data.and_then(|data| Folder::owner(data).ok()?);
        if let Some((owner, _)) = before {
            self.key = owner.key;
            for host in owner.known {
                if let Some(peer) = self.peers.get_mut(&HostId(host.number)) {
                    peer.key = host.key;
                }
            }
        }
        self
    }
}

fn peers(list: &str, name: &str) -> Result<BTreeMap<String, String>, String> {
    let mut peers = BTreeMap::new();
    for item in list.split(',') {
        let Some((peer, at)) = item.split_once('=').filter(|(peer, _)| !peer.is_empty()) else {
            return Err(format!("--peers: \"{item}\" is not NAME=ADDRESS"));
        };
        // A name is looked up again and again: the machine may not be there yet.
        if !is_address(at) {
            return Err(format!("--peers {item}: not an address (HOST:PORT)"));
        }
        if peers.insert(peer.to_owned(), at.to_owned()).is_some() {
            return Err(format!("--peers: {peer} is named twice"));
        }
    }
    if !peers.contains_key(name) {
        return Err(format!("--peers does not contain {name}, the host itself"));
    }
    if peers.len() > usize::from(u16::MAX) {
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
    fn what_is_wrong_is_one_line() {
        let wrong = |line: &str| parse(line).unwrap_err();
        assert!(wrong("--name a").starts_with("--listen is missing"));
        assert!(wrong("--name a --listen here --volatile").contains("not an address"));
        let bad = "--name a --listen 127.0.0.1:1 --volatile --peers ";
        assert!(wrong(&format!("{bad}a")).contains("is not NAME=ADDRESS"));
        assert!(wrong(&format!("{bad}b=127.0.0.1:1")).contains("the host itself"));
        assert!(wrong(&format!("{bad}a=127.0.0.1:1,a=127.0.0.1:2")).contains("named twice"));
        assert!(wrong("--name a --listen 127.0.0.1:1").starts_with("--data is missing"));
        assert!(wrong("--name a --listen 127.0.0.1:1 --volatile --log xml").contains("--log xml"));
        let forgetful = wrong("--name a --listen 127.0.0.1:1 --volatile --written-by s.json");
        assert!(forgetful.contains("--written-by is for a host with --data"));
        let forgetful = format!("{bad}a=127.0.0.1:1,b=127.0.0.1:2");
        assert!(wrong(&forgetful).contains("alone"));
    }
}
