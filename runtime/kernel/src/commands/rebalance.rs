//! `kernel rebalance`: lets the servers of release 0.2.0 or earlier move for balance.

use super::CommandError;
use crate::commands::polling::{named, status_of};
use cmsl_base::identity::ServerId;
use cmsl_client::call::directory::{DirectoryCall, DirectoryReply};
use cmsl_client::contact::Contact;

/// Number of servers per directory call, whose command repeats their constructor arguments.
const SERVERS_PER_CALL: usize = 16;

/// Allows the moves of the servers with these names, classes or ids, or of all if none is given.
///
/// # Errors
/// Fails if a server does not exist, or the directory is unavailable.
pub fn rebalance(cluster: &Contact, names: &[String]) -> Result<String, CommandError> {
    let status = status_of(cluster, &cluster.access())?;
    let views = match names {
        [] => status.servers.iter().collect(),
        _ => (names.iter().map(|name| named(&status, name))).collect::<Result<Vec<_>, _>>()?,
    };
    let servers: Vec<ServerId> = views.iter().map(|view| view.about.server).collect();
    let count = cluster.connector().with(|client| {
        servers
            .chunks(SERVERS_PER_CALL)
            .try_fold(0, |count, servers| {
                let call = DirectoryCall::AllowMoves(servers.to_vec());
                client.ask_directory_for(&call, |reply| match reply {
                    DirectoryReply::Movable(servers) => Some(count + servers.len()),
                    _ => None,
                })
            })
    });
    let then = "The cluster moves replicas by itself, one per host at a time.";
    Ok(match count.map_err(CommandError::Call)? {
        0 => format!(
            "No server needed permission to move; only those of 0.2.0 or earlier do. {then}"
        ),
        1 => format!("1 server of an earlier release may now move. {then}"),
        count => format!("{count} servers of earlier releases may now move. {then}"),
    })
}
