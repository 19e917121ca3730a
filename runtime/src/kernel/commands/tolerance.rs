//! `kernel tolerance`, which changes the tolerance and the number of replicas of a running server.

use super::CommandError;
use crate::call::directory::{DirectoryCall, DirectoryReply};
use crate::contact::Contact;
use crate::identity::ServerId;
use crate::kernel::remedies::{named, status_of, wait_for};
use crate::status::{Availability, ServerView};

/// The arguments of the command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tolerance {
    /// The name, class or id of the server.
    pub server: String,
    pub tolerance: u32,
    pub replicas: Option<u32>,
}

/// Records the tolerance, and waits some time for the replicas to be added or removed.
///
/// # Errors
/// Fails if the server cannot have this tolerance, or the directory is unavailable.
pub fn set_tolerance(cluster: &Contact, wanted: &Tolerance) -> Result<String, CommandError> {
    let access = cluster.access();
    let status = status_of(cluster, &access)?;
    let view = named(&status, &wanted.server)?;
    let (server, title, tolerance) = (view.about.server, view.title(), wanted.tolerance);
    if server == ServerId::DIRECTORY {
        let why = "the tolerance of the directory follows from the number of hosts";
        return Err(CommandError::Refused(why.to_owned()));
    }
    let call = DirectoryCall::SetTolerance {
        server,
        tolerance,
        replicas: wanted.replicas,
    };
    let replicas = cluster.connector().with(|client| {
        client.ask_directory_for(&call, |reply| match reply {
            DirectoryReply::Replicas(count) => Some(usize::from(*count)),
            _ => None,
        })
    });
    let replicas = replicas.map_err(CommandError::Call)?;
    let is_done = |view: &ServerView| {
        let about = &view.about;
        (about.server, about.tolerance, about.hosts.len()) == (server, tolerance, replicas)
            && view.availability == Availability::Available
            && view.effective_tolerance >= tolerance
    };
    let plural = if replicas == 1 { "" } else { "s" };
    let target = format!("tolerance {tolerance} and {replicas} replica{plural}");
    Ok(
        match wait_for(|| Ok(status_of(cluster, &access)?.servers.iter().any(is_done)))? {
            true => format!("{title} has {target}"),
            false => format!(
                "{title} is to have {target}, but does not yet. The cluster continues by itself once \
             enough hosts are up and have copied the state; see `kernel status`."
            ),
        },
    )
}
