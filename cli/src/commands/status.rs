//! `cmsl status`: shows the state of a running cluster.

use super::print;
use crate::args::Status;
use crate::failure::Failure;
use cmsl_runtime::contact::Contact;
use cmsl_runtime::status::ask_with;

/// Prints the hosts, servers and replicas.
pub fn status(arguments: &Status) -> Result<(), Failure> {
    let cluster = arguments.cluster.join(",");
    let contact = Contact::named(&cluster).map_err(Failure::Usage)?;
    let status = ask_with(&contact.addresses, &contact.access()).map_err(|why| {
        Failure::world_with_help(
            format!("cannot reach any host of the cluster {cluster}: {why}"),
            "`cmsl run` prints the address of its cluster on stderr when it starts",
        )
    })?;
    if arguments.json {
        print(&format!("{}\n", status.to_json()))
    } else {
        print(&status.to_text())
    }
}
