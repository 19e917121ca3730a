//! The forms of `kernel remove` that delete data, and the advice to use them.

use super::running::{ask, contact};
use super::{CommandError, owner_here, positional};
use crate::commands::polling::status_of;
use crate::directory::NUMBERED_MOVES;
use crate::options::arguments::is_set;
use clap::ArgMatches;
use cmsl_client::call::directory::DirectoryCall;
use cmsl_net::status::Availability;
use std::path::Path;

/// The data to delete.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Discard {
    /// The in-memory servers of the host with this name, which is removed.
    InMemory(String),
    /// The folders that moved replicas have left behind before cluster version 4.
    MovedReplicas,
}

impl Discard {
    pub(super) fn from_matches(matches: &ArgMatches) -> Result<Option<Self>, String> {
        if is_set(matches, "discard-in-memory") {
            return Ok(Some(Self::InMemory(
                positional(matches, "NAME")?.to_owned(),
            )));
        }
        Ok(is_set(matches, "moved-replicas").then_some(Self::MovedReplicas))
    }
}

/// Runs the command on the cluster of the host with this data folder, and returns its report.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the request.
pub fn discard(data: &Path, what: &Discard) -> Result<String, CommandError> {
    let (node_identity, _) = owner_here(data)?;
    let cluster = contact(&node_identity)?;
    let status = status_of(&cluster, &cluster.access())?;
    match what {
        Discard::InMemory(name) => {
            let host = status.hosts.iter().find(|host| host.name == *name);
            let missing = || CommandError::Refused(format!("there is no host named {name}"));
            let host = host.ok_or_else(missing)?.id;
            // A server that is only moving to the host stays where it is.
            let views = status.servers.iter();
            let views = views.filter(|it| !it.about.durable && it.about.hosts.contains(&host));
            let servers = Vec::from_iter(views.clone().map(|it| it.about.server));
            ask(&node_identity, |client| {
                client.remove_host(name)?;
                client.delete(&servers)
            })?;
            let mut lines = Vec::from_iter(views.map(|it| format!("deleted {}", it.title())));
            lines.push(format!(
                "{name} leaves once its durable replicas have moved"
            ));
            Ok(lines.join("\n"))
        }
        Discard::MovedReplicas if status.cluster_version() < Some(NUMBERED_MOVES) => {
            Err(CommandError::Refused(format!(
                "this needs cluster version {NUMBERED_MOVES}; run `kernel finalize` first"
            )))
        }
        Discard::MovedReplicas => {
            ask(&node_identity, |it| {
                it.tell_directory(&DirectoryCall::DiscardMoved)
            })?;
            Ok(
                "each host deletes the folders of its moved replicas now, or when it next starts"
                    .to_owned(),
            )
        }
    }
}

/// Returns a line for each unavailable server that keeps this host from leaving.
pub fn obstacles_to_removal(data: &Path, name: &str) -> Option<String> {
    let cluster = contact(&owner_here(data).ok()?.0).ok()?;
    let status = status_of(&cluster, &cluster.access()).ok()?;
    let host = status.hosts.iter().find(|host| host.name == name)?.id;
    let views = status.servers.iter().filter(|it| {
        it.availability == Availability::Unavailable && it.about.hosts.contains(&host)
    });
    let lines = views.map(|view| {
        let advice = match view.about.durable {
            true => "start its hosts, or delete it",
            false => "if its state is lost, delete it or use --discard-in-memory",
        };
        format!(
            "{name} cannot leave while {} is unavailable; {advice}\n",
            view.title()
        )
    });
    Some(lines.collect())
}
