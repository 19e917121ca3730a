//! `kernel delete`, which deletes a server that is no longer wanted.

use crate::commands::CommandError;
use crate::commands::rollback::Confirmation;
use cmsl_base::identity::{KEYED_VERSION, ServerId};
use cmsl_client::call::directory::DirectoryCall;
use cmsl_client::contact::Contact;
use cmsl_net::status::Availability;

use crate::commands::polling::{named, status_of};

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
    let view = named(&status, name)?;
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
    let deleted = cluster.connector().with(|client| client.delete(&[server]));
    deleted.map_err(CommandError::Call)?;
    // The home of atomic blocks normally finishes them first.
    let partitions = status.with_all_partitions(view).into_iter();
    let lost = partitions.filter(|it| it.availability == Availability::Unavailable);
    for lost in lost
        .filter(|_| status.byzantine.is_none() && status.cluster_version() >= Some(KEYED_VERSION))
    {
        let call = DirectoryCall::Drained(lost.about.server);
        let told = cluster
            .connector()
            .with(|client| client.tell_directory(&call));
        told.map_err(CommandError::Call)?;
    }
    Ok(format!("deleted {title} ({servers})"))
}
