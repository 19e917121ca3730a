//! `kernel request-ids`: sets the memory in which a server remembers request ids.

use super::CommandError;
use crate::commands::polling::{call_server, named, status_of};
use cmsl_base::identity::ServerId;
use cmsl_client::call::SET_REQUEST_IDS;
use cmsl_client::contact::Contact;
use cmsl_object::replies::share_of;

/// Sets the budget of the server with this name, class or id. The partitions of a keyed server share it.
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
    let (partitions, connector) = (status.with_all_partitions(view), cluster.connector());
    let count = u32::try_from(partitions.len()).unwrap_or(u32::MAX);
    let share = share_of(mebibytes, count);
    for partition in partitions {
        let (server, budget) = (partition.about.server, share.to_le_bytes());
        call_server(cluster, &connector, server, SET_REQUEST_IDS, &budget)?.ok_or_else(has_none)?;
    }
    if count > 1 {
        return Ok(format!(
            "{title} keeps {share} MiB of request ids in each of its {count} partitions"
        ));
    }
    Ok(format!("{title} keeps {mebibytes} MiB of request ids"))
}
