//! `kernel request-ids`: sets the memory in which a server remembers request ids.

use super::CommandError;
use crate::commands::polling::{call_server, named, status_of};
use cmsl_base::identity::ServerId;
use cmsl_client::call::SET_REQUEST_IDS;
use cmsl_client::contact::Contact;

/// Sets the budget of the server with this name, class or id.
///
/// # Errors
/// Fails if the server is unavailable, or stores no request ids.
pub fn set_request_ids(
    cluster: &Contact,
    server: &str,
    mebibytes: u64,
) -> Result<String, CommandError> {
    let status = status_of(cluster, &cluster.access())?;
    let view = named(&status, server)?;
    let (server, title) = (view.about.server, view.title());
    let has_none = || CommandError::Refused(format!("{title} stores no request ids"));
    if server == ServerId::DIRECTORY {
        return Err(has_none());
    }
    let budget = mebibytes.to_le_bytes();
    if call_server(
        cluster,
        &cluster.connector(),
        server,
        SET_REQUEST_IDS,
        &budget,
    )?
    .is_none()
    {
        return Err(has_none());
    }
    Ok(format!("{title} keeps {mebibytes} MiB of request ids"))
}
