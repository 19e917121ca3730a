//! `kernel delete`, which deletes a server that is no longer wanted.

use crate::commands::CommandError;
use crate::commands::rollback::Confirmation;
use cmsl_base::identity::{KEYED_VERSION, ServerId};
use cmsl_client::call::directory::DirectoryCall;
use cmsl_client::contact::Contact;
use cmsl_client::world;
use cmsl_net::status::{Availability, ClusterStatus, ServerView};
use std::time::Duration;

use crate::commands::polling::{named, status_of};

/// Time after which the status names the home of each lock that has not been released.
const LOCKS_SHOW_THEIR_HOMES: Duration = Duration::from_secs(6);

/// Deletes a server, even if its replicas are lost.
///
/// # Errors
/// Fails if there is no such server, the directory is unavailable, or the confirmation is missing.
pub fn delete(
    cluster: &Contact,
    name: &str,
    confirmation: Confirmation,
) -> Result<String, CommandError> {
    let status = status_of(cluster, &cluster.access())?;
    let view = whole_server(&status, name)?;
    let (server, title) = (view.about.server, view.title());
    if server == ServerId::DIRECTORY {
        return Err(CommandError::Refused(
            "the directory cannot be deleted".to_owned(),
        ));
    }
    let servers = match status.partition(view) {
        Some(keyed) => format!("all {} partitions", keyed.count),
        None => server.to_string(),
    };
    if confirmation == Confirmation::Missing {
        return Err(CommandError::Refused(format!(
            "this would delete {title} ({servers}) with all its data. Nothing was changed. Repeat the \
             command with --yes to delete it."
        )));
    }
    let lost = lost_partitions(cluster, &status, view)?;
    let deleted = cluster.connector().with(|client| client.delete(&[server]));
    deleted.map_err(CommandError::Call)?;
    // The home of atomic blocks normally finishes them first.
    for lost in lost {
        let call = DirectoryCall::Drained(lost);
        let told = cluster
            .connector()
            .with(|client| client.tell_directory(&call));
        told.map_err(CommandError::Call)?;
    }
    Ok(format!("deleted {title} ({servers})"))
}

/// Finds a server by its name, class or number, or a keyed server by the range of its partitions' numbers.
/// Refuses the number of one partition, because the operator may expect the others to survive.
fn whole_server<'a>(status: &'a ClusterStatus, name: &str) -> Result<&'a ServerView, CommandError> {
    let range = |view: &ServerView| {
        let keyed = status.partition(view).filter(|it| it.count > 1)?;
        let last = keyed.first.0 + u64::from(keyed.count) - 1;
        Some(format!("{}-{last}", keyed.first.0))
    };
    let view = match named(status, name) {
        Err(missing @ CommandError::NoSuchServer(_)) => {
            let mut all = status.servers.iter();
            return (all.find(|it| range(it).as_deref() == Some(name))).ok_or(missing);
        }
        found => found?,
    };
    let is_number = view.about.name.as_deref() != Some(name) && view.about.class != name;
    match range(view) {
        Some(range) if is_number => Err(CommandError::Refused(format!(
            "{} is a partition of {}, and cannot be deleted alone. Nothing was changed. To delete all \
             partitions with their data, run `kernel delete {range}`.",
            view.about.server,
            view.title()
        ))),
        _ => Ok(view),
    }
}

/// Returns the server or its partitions if they are unavailable, and so cannot finish their atomic blocks.
/// Fails if one of those blocks holds a lock.
fn lost_partitions(
    cluster: &Contact,
    status: &ClusterStatus,
    view: &ServerView,
) -> Result<Vec<ServerId>, CommandError> {
    if status.byzantine.is_some() || status.cluster_version() < Some(KEYED_VERSION) {
        return Ok(Vec::new());
    }
    let is_unavailable = |it: &ServerView| it.availability == Availability::Unavailable;
    let partitions = status.with_all_partitions(view).into_iter();
    let mut lost = Vec::from_iter(
        partitions
            .filter(|it| is_unavailable(it))
            .map(|it| it.about.server),
    );
    let has_locks = |it| status.block_health(it).prepared_blocks > 0;
    if lost.is_empty() || !status.servers.iter().any(has_locks) {
        return Ok(lost);
    }
    world::sleep(LOCKS_SHOW_THEIR_HOMES);
    let status = status_of(cluster, &cluster.access())?;
    lost.retain(|it| status.server(*it).is_some_and(is_unavailable));
    let mut homes = status
        .servers
        .iter()
        .flat_map(|it| status.block_health(it).overdue_homes);
    match homes.find(|it| lost.contains(it)) {
        None => Ok(lost),
        Some(home) => Err(CommandError::Refused(format!(
            "{home} is unavailable, and only it knows whether the atomic blocks that hold locks in other \
             servers have committed. Nothing was changed. Bring it back, or run `kernel decide` first."
        ))),
    }
}
