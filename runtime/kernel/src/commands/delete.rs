//! `kernel delete`, which deletes a server that is no longer wanted.

use crate::commands::CommandError;
use crate::commands::rollback::Confirmation;
use cmsl_base::identity::ServerId;
use cmsl_client::contact::Contact;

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
    Ok(format!("deleted {title} ({servers})"))
}
