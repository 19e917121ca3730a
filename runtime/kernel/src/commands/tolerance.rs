//! `kernel tolerance`, which changes the tolerance and the number of replicas of a running server.

use super::CommandError;
use crate::commands::polling::{named, status_of, wait_for};
use cmsl_base::identity::ServerId;
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::directory::{DirectoryCall, DirectoryReply};
use cmsl_client::contact::Contact;
use cmsl_net::status::{Availability, ServerView};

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
/// Fails if the server cannot have this tolerance, is unavailable, or has not reached it in time.
pub fn set_tolerance(cluster: &Contact, wanted: &Tolerance) -> Result<String, CommandError> {
    let access = cluster.access();
    let status = status_of(cluster, &access)?;
    let view = named(&status, &wanted.server)?;
    let (server, title, tolerance) = (view.about.server, view.title(), wanted.tolerance);
    if server == ServerId::DIRECTORY {
        let why = "the tolerance of the directory follows from the number of hosts";
        return Err(CommandError::Refused(why.to_owned()));
    }
    let servers = status.with_all_partitions(view);
    if servers
        .iter()
        .any(|it| it.availability == Availability::Unavailable)
    {
        let why =
            format!("{title} is unavailable, so its replicas cannot change; check `kernel status`");
        return Err(CommandError::Refused(why));
    }
    let (mut targets, mut replicas) = (SortedMap::new(), 0);
    let connector = cluster.connector();
    for server in servers.iter().map(|it| it.about.server) {
        let call = DirectoryCall::SetTolerance {
            server,
            tolerance,
            replicas: wanted.replicas,
        };
        let target = connector.with(|client| {
            client.ask_directory_for(&call, |reply| match reply {
                DirectoryReply::Replicas(count) => Some(usize::from(*count)),
                _ => None,
            })
        });
        replicas = target.map_err(CommandError::Call)?;
        targets.insert(server, replicas);
    }
    let is_done = |view: &&ServerView| {
        let about = &view.about;
        (about.tolerance, Some(&about.hosts.len())) == (tolerance, targets.get(&about.server))
            && about.coming.is_empty()
            && view.availability == Availability::Available
            && view.effective_tolerance >= tolerance
    };
    let plural = if replicas == 1 { "" } else { "s" };
    let target = format!("tolerance {tolerance} and {replicas} replica{plural}");
    let mut latest = status.clone();
    let has_finished = wait_for(|| {
        latest = status_of(cluster, &access)?;
        Ok(latest.servers.iter().filter(is_done).count() == targets.len())
    })?;
    if has_finished {
        return Ok(format!("{title} has {target}"));
    }
    let down = Vec::from_iter(latest.hosts.iter().filter(|it| !it.alive).map(|it| it.id));
    let cause = match down[..] {
        [] => "the state is still being copied".to_owned(),
        _ => format!(
            "it may be waiting for {}, which must be up",
            latest.names(&down)
        ),
    };
    let report = format!(
        "{title} does not have {target} yet: {cause}. The cluster continues by itself; repeat this \
         command to wait for it."
    );
    Err(CommandError::Incomplete { report })
}
