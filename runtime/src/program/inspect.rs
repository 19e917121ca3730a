//! `BIN inspect`, where `BIN` is the program's executable: evaluates a method on the committed
//! state of each replica of a server.
//!
//! The command fetches the states from the kernels and runs the method on copies in this process.
//! It does not call the server, whose answer could hide that a replica has lost data.

use cmsl_base::identity::ServerId;
use cmsl_base::json::{Json, Layout};
use cmsl_client::Client;
use cmsl_client::contact::Contact;
use cmsl_kernel::options::arguments::{self, NotRun, command, option, required};

use cmsl_net::status::{self, ClusterStatus, hex};
use cmsl_object::Program;
use std::sync::Arc;

fn syntax() -> clap::Command {
    let about = "Print the result of a method for each replica of a server, one JSON object per line.\n\
                 The method runs in this process, on a copy of the replica's state.";
    let form = "BIN inspect --cluster ADDRESS[,ADDRESS…] --server NAME --method METHOD";
    let method = "A method that takes no parameters and returns a string";
    command("inspect", about, &[form])
        .args_override_self(true)
        .arg(option("cluster", "ADDRESS,…", "The addresses of the hosts").required(true))
        .arg(
            option(
                "server",
                "NAME",
                "The name of the server, or else its class",
            )
            .required(true),
        )
        .arg(option("method", "METHOD", method).required(true))
}

/// The arguments of `BIN inspect`.
pub(super) struct Inspection {
    cluster: Contact,
    server: String,
    method: String,
}

impl Inspection {
    /// Parses the arguments after `inspect`.
    pub(super) fn parse(arguments: &[String]) -> Result<Self, NotRun> {
        arguments::parse(&syntax(), arguments, |matches| {
            Ok(Self {
                cluster: Contact::named(required(matches, "cluster")?)?,
                server: required(matches, "server")?.to_owned(),
                method: required(matches, "method")?.to_owned(),
            })
        })
    }
}

/// Prints one line for each reachable replica.
pub(super) fn run(program: &Program, inspection: &Inspection) -> Result<(), String> {
    let Inspection {
        cluster,
        server,
        method,
    } = inspection;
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
        let result = cmsl_object::inspect(class, &state.snapshot, method)?;
        let line = Json::object([
            ("host", state.host.name.into()),
            ("issued", state.committed.into()),
            ("state_hash", hex(&state.state_hash).into()),
            ("leader_changes", leader_changes.into()),
            ("result", result.into()),
        ]);
        println!("{}", line.render(Layout::Compact));
    }
    Ok(())
}

/// Finds the server with this name, or else the first server of this class. Returns its id and its
/// number of leader changes.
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
