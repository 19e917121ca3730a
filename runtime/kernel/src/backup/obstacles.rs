//! Finds out from the cluster's status that a backup cannot succeed, and what the operator can do instead.

use super::Failed;
use super::selection::title;
use crate::admin::wait::Stalled;
use crate::directory::Entry;
use cmsl_base::identity::ServerId;
use cmsl_client::contact::Contact;
use cmsl_client::world;
use cmsl_net::status::{self, Availability, ClusterStatus};
use std::sync::Arc;

pub(super) const RESCUE_ADVICE: &str = "Start the missing hosts. If they are lost for good, stop the others \
                                        and make a backup from their data folders with `kernel rescue`";

/// The faults of a simulation pass, so a simulated backup just waits.
fn status_of(cluster: &Contact) -> Option<ClusterStatus> {
    let ask = || status::ask_with(&cluster.addresses, &cluster.access()).ok();
    world::here().is_none().then(ask).flatten()
}

pub(super) fn check_majority(cluster: &Contact) -> Result<(), Failed> {
    let status = status_of(cluster).unwrap_or_default();
    let directory = status.server(ServerId::DIRECTORY);
    let Some(directory) = directory.filter(|it| it.availability == Availability::Unavailable)
    else {
        return Ok(());
    };
    let missing = status.names(&directory.missing);
    Err(Failed::new(format_args!(
        "the directory has no majority without {missing}. {RESCUE_ADVICE}"
    )))
}

/// Fails if all reachable replicas of a selected server are damaged.
pub(super) fn check_health(cluster: &Contact, selected: &[Arc<Entry>]) -> Result<(), Failed> {
    let (mut lines, mut broken) = (String::new(), Vec::new());
    for view in status_of(cluster).unwrap_or_default().servers {
        let reasons: Option<Vec<&str>> = view.replicas.iter().map(|(_, it)| it.damage()).collect();
        if let Some([why, ..]) = reasons.as_deref()
            && let Some(entry) = selected.iter().find(|it| it.id == view.about.server)
        {
            lines += &format!("{} has no healthy replica: {why}\n", title(entry));
            broken.push(entry.id);
        }
    }
    if broken.is_empty() {
        return Ok(());
    }
    let advice = except_advice(&broken, selected);
    Err(Failed::new(format_args!(
        "{lines}`kernel rescue` exports the last readable state from a stopped host{advice}"
    )))
}

/// Returns the error for a server that has not answered in time.
pub(super) fn unavailable(server: ServerId, selected: &[Arc<Entry>]) -> Failed {
    match selected.iter().find(|it| it.id == server) {
        Some(entry) => {
            let (title, advice) = (title(entry), except_advice(&[server], selected));
            Failed::new(format_args!(
                "{title} is not available; check `kernel status`{advice}"
            ))
        }
        None => Failed::new(format_args!(
            "the directory is not available. {RESCUE_ADVICE}"
        )),
    }
}

/// Returns the error for a server that has not delivered its snapshot in time.
pub(super) fn stalled(why: &Stalled, selected: &[Arc<Entry>]) -> Failed {
    let advice = match why.server {
        ServerId::DIRECTORY => String::new(),
        server => except_advice(&[server], selected),
    };
    Failed::new(format_args!(
        "{why}. To wait longer, use --wait SECONDS{advice}"
    ))
}

/// The advice has numbers, because servers of several classes can have the same name.
fn except_advice(failed: &[ServerId], selected: &[Arc<Entry>]) -> String {
    let numbers = Vec::from_iter(failed.iter().map(|it| it.0.to_string())).join(",");
    match failed.len() < selected.len() {
        true => format!(". `kernel backup FILE --except {numbers}` copies the other servers"),
        false => String::new(),
    }
}
