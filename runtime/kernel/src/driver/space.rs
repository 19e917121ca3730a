//! Measuring a host's disk space, and reclaiming it through compaction.

use super::replies::send_client;
use super::{Core, Driver};
use crate::host::Event;
use crate::replica::ClientId;
use cmsl_base::identity::ServerId;
use cmsl_base::thread;
use cmsl_base::wire::Part;
use cmsl_client::message::ToClient;
use cmsl_net::status::{DiskSpace, size_text};
use cmsl_protocol::WriteSequence;
use cmsl_storage::StoreId;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Environment variable that sets the *reserve*: the free space, in MiB, below which calls that
/// change data are rejected.
pub(super) const RESERVE_VARIABLE: &str = "CMSL_DISK_RESERVE_MIB";
/// The default reserve. It is capped at 1/[`RESERVE_SHARE`] of the file system.
const RESERVE_BYTES: u64 = 64 << 20;
/// The reserve of inodes, with the same cap.
const RESERVE_INODES: u64 = 4096;
const RESERVE_SHARE: u64 = 8;
/// Pause between measurements of the free space.
const MEASUREMENT_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the size that an environment variable gives in MiB, in bytes.
pub(super) fn size_variable(name: &str) -> Result<Option<u64>, String> {
    let Some(text) = std::env::var_os(name) else {
        return Ok(None);
    };
    let text = text.to_string_lossy();
    let mib: Result<u64, _> = text.trim().parse();
    mib.map(|mib| Some(mib.min(u32::MAX.into()) << 20))
        .map_err(|_| format!("{name}: \"{text}\" is not a number of MiB"))
}

impl Driver {
    /// Measures the file system of the data folder. Returns `None` if there is no folder, or on an
    /// error.
    pub(super) fn disk_space(&self) -> Option<DiskSpace> {
        let folder = self.folder.as_ref()?;
        // Some file systems report no sizes. Then the reserve is 0, and only a full disk is
        // noticed.
        let system = rustix::fs::statvfs(folder.path()).ok()?;
        let total_bytes = system.f_blocks.saturating_mul(system.f_frsize);
        let default = RESERVE_BYTES.min(total_bytes / RESERVE_SHARE);
        let (free, reserve) = (
            system.f_favail,
            RESERVE_INODES.min(system.f_files / RESERVE_SHARE),
        );
        if folder.room().count_inodes(free, reserve) {
            self.note(format_args!(
                "the disk has {free} free inodes, and a reserve of {reserve}; it counts as having no \
                 free space until files are deleted"
            ));
        }
        let free_blocks = if folder.room().lacks_inodes() {
            0
        } else {
            system.f_bavail
        };
        Some(DiskSpace {
            free_bytes: free_blocks.saturating_mul(system.f_frsize),
            total_bytes,
            reserve_bytes: self.disk_reserve.unwrap_or(default),
            is_full: folder.room().is_awaited(),
        })
    }

    /// Starts reporting the free space to the `Host` state machine periodically. From now on, a
    /// write to a full disk waits for space instead of failing.
    pub(super) fn watch_disk(self: &Arc<Self>) {
        let Some(folder) = &self.folder else { return };
        folder.room().begin_waiting();
        let driver = Arc::downgrade(self);
        self.runtime.spawn(async move {
            loop {
                tokio::time::sleep(MEASUREMENT_INTERVAL).await;
                let Some(driver) = driver.upgrade() else {
                    return;
                };
                // Await each measurement, so that a hung file system blocks only one thread.
                let _ = tokio::task::spawn_blocking(move || driver.measure_disk()).await;
            }
        });
    }

    pub(super) fn measure_disk(self: &Arc<Self>) {
        let _guard = thread::PanicGuard;
        if let Some(disk) = self.disk_space() {
            self.dispatch(move |host, now, effects| host.handle(Event::Disk(disk), now, effects));
        }
    }

    /// Logs that these snapshots did not fit on the disk, and records that for the compaction
    /// report.
    pub(super) fn lacks_room(&self, snapshots: &[(StoreId, u64)]) {
        let mut core = self.core.lock();
        for (store, bytes) in snapshots {
            let Some((&server, _)) = core.stores.iter().find(|(_, open)| *open == store) else {
                continue;
            };
            core.without_room.insert(server, *bytes);
            let size = size_text(*bytes);
            self.note(format_args!(
                "{server}: not enough disk space for a snapshot of {size}; free some space"
            ));
        }
    }

    /// Size of the data folder, if there is one.
    pub(super) fn data_bytes(&self) -> Option<u64> {
        Some(bytes_below(self.folder.as_ref()?.path()))
    }

    /// Saves a snapshot that is meant to free disk space, and then empties the shared log.
    pub(super) fn compact(
        &self,
        core: &mut Core,
        server: ServerId,
        write_sequence: Option<WriteSequence>,
        snapshot: Vec<Part>,
    ) {
        core.without_room.remove(&server);
        if let Some((commit, store)) = self.store_of(core, server) {
            commit.compact(
                store,
                write_sequence.map(|write_sequence| write_sequence.0),
                snapshot,
            );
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
                let core = driver.core.lock();
                let without_room = core.without_room.clone().into_iter();
                let without_room = without_room
                    .filter(|(server, _)| core.stores.contains_key(server))
                    .collect();
                let client = core.clients.get(&to).cloned();
                drop(core);
                if let Some(client) = client {
                    let message = ToClient::Compacted {
                        data_bytes,
                        skipped,
                        without_room,
                    };
                    send_client(&client, &message);
                }
            });
        });
    }
}

/// Returns the total size of the files under `folder`. Files that are deleted during the scan count
/// as empty.
fn bytes_below(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(about) if about.is_dir() => bytes_below(&entry.path()),
        Ok(about) => about.len(),
        Err(_) => 0,
    });
    sizes.sum()
}
