//! `kernel finalize`, which raises the cluster version without waiting for the hosts to do so.

use super::CommandError;
use crate::commands::polling::{status_of, wait_for};
use cmsl_client::call::directory::DirectoryCall;
use cmsl_client::contact::Contact;
use cmsl_net::status::{ClusterStatus, Versions};

/// Raises the cluster version to the latest that all hosts support.
///
/// # Errors
/// Fails if a host is down or runs an earlier release than others.
pub fn finalize(cluster: &Contact) -> Result<String, CommandError> {
    let access = cluster.access();
    let status = status_of(cluster, &access)?;
    let latest = status.answered.iter().map(|(_, it)| it.versions.supported);
    let version = latest.max().unwrap_or(0);
    if status.cluster_version() == Some(version) {
        return Ok(format!(
            "nothing to finalize: the cluster version is {version}, and no host supports a later one"
        ));
    }
    let behind = without(&status, |it| it.supported == version);
    if !behind.is_empty() {
        return Err(CommandError::Refused(format!(
            "cluster version {version} needs all hosts to be up and to run the new release, which is \
             not so for {behind}. Nothing was changed."
        )));
    }
    let connector = cluster.connector();
    let step = |call: DirectoryCall, has_effect: &dyn Fn(&Versions) -> bool| {
        let told = connector.with(|client| client.tell_directory(&call));
        told.map_err(CommandError::Call)?;
        let mut late = String::new();
        wait_for(|| {
            late = without(&status_of(cluster, &access)?, has_effect);
            Ok(late.is_empty())
        })?;
        late.is_empty().then_some(()).ok_or_else(|| {
            CommandError::Refused(format!(
                "cluster version {version} is finalized, but has not reached {late}; check `kernel \
                 status`, and run this command again"
            ))
        })
    };
    step(DirectoryCall::Finalize(version), &|it| it.stored >= version)?;
    step(DirectoryCall::Activate(version), &|it| it.active >= version)?;
    Ok(format!(
        "the cluster version is {version} now; no host can go back to an earlier release"
    ))
}

/// Raises the version of a Byzantine cluster that has just been configured, once all its hosts answer. If the
/// command `is_repeated`, a cluster that has servers may be in an upgrade, and is left alone.
///
/// # Errors
/// Fails if a host does not answer in time.
pub fn finalize_new(cluster: &Contact, is_repeated: bool) -> Result<(), CommandError> {
    let access = cluster.access();
    if is_repeated && status_of(cluster, &access)?.servers.len() > 1 {
        return Ok(());
    }
    wait_for(|| Ok(without(&status_of(cluster, &access)?, |_| true).is_empty()))?;
    finalize(cluster).map(drop)
}

/// Names the hosts that do not answer, or lack a property.
fn without(status: &ClusterStatus, property: impl Fn(&Versions) -> bool) -> String {
    let ids = status.hosts.iter().map(|host| host.id);
    let lacks = |id: &_| !status.answer(*id).is_some_and(|it| property(&it.versions));
    status.names(&Vec::from_iter(ids.filter(lacks)))
}
