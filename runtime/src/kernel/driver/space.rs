//! The disk space of a host: measuring it, and giving it back after a compaction.

use super::replies::send_client;
use super::{Core, Driver};
use crate::identity::ServerId;
use crate::kernel::replica::ClientId;
use crate::message::ToClient;
use crate::protocol::Token;
use crate::status::DiskSpace;
use crate::wire::Part;
use std::path::Path;
use std::sync::Arc;

impl Driver {
    /// Space on the file system of the data folder; none without a folder, or on an error.
    pub(super) fn disk_space(&self) -> Option<DiskSpace> {
        let system = rustix::fs::statvfs(self.folder.as_ref()?.path()).ok()?;
        Some(DiskSpace {
            free_bytes: system.f_bavail.saturating_mul(system.f_frsize),
            total_bytes: system.f_blocks.saturating_mul(system.f_frsize),
        })
    }

    /// Size of the data folder, if there is one.
    pub(super) fn data_bytes(&self) -> Option<u64> {
        Some(bytes_below(self.folder.as_ref()?.path()))
    }

    /// Saves a snapshot that is meant to free disk space, and then empties the shared log.
    pub(super) fn compact(
        &self,
        core: &Core,
        server: ServerId,
        token: Option<Token>,
        snapshot: Vec<Part>,
    ) {
        if let Some((commit, store)) = self.store_of(core, server) {
            commit.compact(store, token.map(|token| token.0), snapshot);
            commit.after_compactions(|| ());
        }
    }

    /// Answers a request for a compaction when its snapshots have replaced the old files.
    pub(super) fn answer_compaction(self: &Arc<Self>, to: ClientId, skipped: Vec<ServerId>) {
        let Some(commit) = self.commit.get() else {
            return;
        };
        let (driver, runtime) = (Arc::downgrade(self), self.runtime.clone());
        commit.after_compactions(move || {
            runtime.spawn_blocking(move || {
                let Some(driver) = driver.upgrade() else {
                    return;
                };
                let data_bytes = driver.data_bytes().unwrap_or(0);
                let client = driver.core().clients.get(&to).cloned();
                if let Some(client) = client {
                    let message = ToClient::Compacted {
                        data_bytes,
                        skipped,
                    };
                    send_client(&client, &message);
                }
            });
        });
    }
}

/// How many bytes the files in a folder have; what vanishes meanwhile has none.
fn bytes_below(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(about) if about.is_dir() => bytes_below(&entry.path()),
        Ok(about) => about.len(),
        Err(_) => 0,
    });
    sizes.sum()
}
