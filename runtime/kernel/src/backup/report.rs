//! Tells a cluster that it has been backed up, so that its hosts can export the age of the latest backup.

use super::BackupOptions;
use cmsl_base::identity::CAPTURE_VERSION;
use cmsl_client::call::directory::{DirectoryCall, DirectoryReply};
use cmsl_client::contact::Contact;
use cmsl_net::status;
use std::time::{SystemTime, UNIX_EPOCH};

/// Runs a backup, and reports it unless it has only chosen servers. The backup is good even if the report fails.
///
/// # Errors
/// The error of `backup`.
pub fn reported<T, E>(
    cluster: &Contact,
    options: &BackupOptions,
    backup: impl FnOnce() -> Result<T, E>,
) -> Result<T, E> {
    let began = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs();
    let summary = backup()?;
    let is_recorded = || {
        let status = status::ask_with(&cluster.addresses, &cluster.access());
        status.is_ok_and(|it| {
            it.answered
                .iter()
                .any(|(_, host)| host.versions.active >= CAPTURE_VERSION)
        })
    };
    if options.servers.only.is_empty() && cluster.configuration.is_none() && is_recorded() {
        let is_done = |reply: &DirectoryReply| (*reply == DirectoryReply::Done).then_some(());
        let call = DirectoryCall::BackedUp(began);
        if let Err(why) = cluster
            .connector()
            .with(|client| client.ask_directory_for(&call, is_done))
        {
            eprintln!(
                "warning: the backup is complete, but the cluster has not recorded its time: {why}"
            );
        }
    }
    Ok(summary)
}
