//! `kernel request-ids`: sets the memory in which a server remembers request ids.

use super::CommandError;
use crate::commands::polling::{named, status_of};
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
    let reply = cluster.connector().with(|client| {
        let ticket = client.invoke(server, SET_REQUEST_IDS, &mebibytes.to_le_bytes())?;
        client.reply(ticket)
    });
    if reply.map_err(CommandError::Call)?.raised {
        return Err(has_none());
    }
    Ok(format!("{title} keeps {mebibytes} MiB of request ids"))
}
