//! `BIN inspect`: what the issued state of each replica of a server says, computed here.
//!
//! It reads the state through the kernels and runs a method on a copy in this process: the server
//! itself is not asked, and cannot gloss over what it lost.

use super::Program;
use crate::client::Client;
use crate::contact::Contact;
use crate::identity::ServerId;
use crate::object;
use crate::status::{self, ClusterStatus, hex, quoted};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How it is started; `BIN` stands for the executable.
pub(super) const USAGE: &str = "\
Usage: BIN inspect --cluster ADDRESS[,ADDRESS…] --server NAME --method METHOD
";

/// What it does.
pub(super) const HELP: &str = "
Prints what a method says of the state of each replica of a server, one JSON object a line. The method
takes no parameters and returns a string; it runs here, on a copy of the state.

  --cluster ADDRESS,…      Where hosts listen.
  --server NAME            The server's name, else its class.
  --method METHOD          The method.
  -h, --help               Print this.
";

/// Whose state is to be looked at, and how.
pub(super) struct Look {
    cluster: Contact,
    server: String,
    method: String,
}

impl Look {
    /// Reads the arguments after `inspect`.
    pub(super) fn parse(arguments: &[String]) -> Result<Self, String> {
        let mut values: BTreeMap<&str, &str> = BTreeMap::new();
        let mut rest = arguments.iter();
        while let Some(flag) = rest.next() {
            if !["--cluster", "--server", "--method"].contains(&flag.as_str()) {
                return Err(format!("unknown argument {flag}"));
            }
            let value = rest.next().ok_or_else(|| format!("{flag} needs a value"))?;
            values.insert(flag, value);
        }
        let needed = |flag: &str| {
            let value = values.get(flag).copied();
            value.ok_or_else(|| format!("{flag} is missing"))
        };
        Ok(Self {
            cluster: Contact::named(needed("--cluster")?)?,
            server: needed("--server")?.to_owned(),
            method: needed("--method")?.to_owned(),
        })
    }
}

/// Prints one line for each reachable replica.
pub(super) fn run(program: &Program, look: &Look) -> Result<(), String> {
    let Look {
        cluster,
        server,
        method,
    } = look;
    let access = Arc::new(cluster.access());
    let status =
        status::ask_with(&cluster.addresses, &access).map_err(|error| error.to_string())?;
    let (id, leader_changes) =
        find(&status, server).ok_or_else(|| format!("no server {server} runs"))?;
    let mut client =
        Client::connect_with(&cluster.addresses, access).map_err(|error| error.to_string())?;
    for state in client
        .replica_states(id)
        .map_err(|error| error.to_string())?
    {
        let class = program
            .class(&state.class)
            .ok_or_else(|| format!("this program has no server class {}", state.class))?;
        let result = object::inspect(class, &state.snapshot, method)?;
        println!(
            "{{\"host\":{},\"issued\":{},\"state_hash\":\"{}\",\"leader_changes\":{leader_changes},\"result\":{}}}",
            quoted(&state.host.name),
            state.committed,
            hex(&state.state_hash),
            quoted(&result),
        );
    }
    Ok(())
}

/// The server of that name, else the first of that class, and how often its leader changed.
fn find(status: &ClusterStatus, name: &str) -> Option<(ServerId, u64)> {
    let servers = || status.servers.iter();
    let named = servers().find(|server| server.about.name.as_deref() == Some(name));
    named
        .or_else(|| {
            servers().find(|server| {
                server.about.class == name && server.about.server != ServerId::DIRECTORY
            })
        })
        .map(|server| (server.about.server, server.leader_changes))
}
