//! The command line of a host that is started without a subcommand: alone, or with a fixed list of
//! `--peers`.

use crate::commands::{addresses, parse_static_host, shared_key};
use crate::host::Peer;
use crate::options::arguments::{NotRun, is_set, required, value};
use crate::options::{Discovery, KernelOptions};
use clap::ArgMatches;
use cmsl_base::identity::{HostId, Secret};
use cmsl_base::sorted::SortedMap;
use cmsl_client::contact::{address, is_address};
use cmsl_protocol::REPLICAS_MAX;
use std::path::PathBuf;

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
            None => SortedMap::from([(name.clone(), listen.clone())]),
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
            has_secret: key.is_some(),
            key,
            name,
            listen,
            data,
            written_by,
            is_temporary: is_set(matches, "temporary") || is_set(matches, "volatile"),
            ..super::hosts::common_options(matches)?
        };
        options.with_stored_identity()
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

fn peers(list: &str) -> Result<SortedMap<String, String>, String> {
    let mut peers = SortedMap::new();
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
    let count = peers.len();
    if count > REPLICAS_MAX {
        return Err(format!(
            "--peers: a cluster starts with at most {REPLICAS_MAX} hosts, not {count}"
        ));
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
        let many = String::from_iter((2..=64).map(|it| format!(",h{it}=127.0.0.1:{it}")));
        assert!(wrong(&format!("{bad}a=127.0.0.1:1{many}")).contains("at most 63 hosts, not 64"));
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
