//! The work on the files of damaged replicas.

use super::effects::log_name;
use super::{Core, Driver};
use crate::host::Event;
use cmsl_base::identity::ServerId;
use cmsl_storage::{Folder, GroupCommit, SetAside, StorageError, StoreId};
use std::sync::Arc;
use std::time::Duration;

/// The folders of this many replicas are listed in each interval. The commit thread does that between two rounds.
const CHECKED_MAX: usize = 100;
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

impl Driver {
    /// Starts looking for snapshots and segments that have been removed. Their state is still in memory, but
    /// would be lost at the next start.
    pub(super) fn watch_files(self: &Arc<Self>) {
        let driver = Arc::downgrade(self);
        self.runtime.spawn(async move {
            let mut next = None;
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                let Some(driver) = driver.upgrade() else {
                    return;
                };
                let check = move || driver.check_files(next.unwrap_or(ServerId::DIRECTORY));
                next = tokio::task::spawn_blocking(check).await.ok().flatten();
            }
        });
    }

    /// Checks some stores, beginning with that of `first`. Returns the server that follows them.
    fn check_files(self: &Arc<Self>, first: ServerId) -> Option<ServerId> {
        let (commit, core) = (self.commit.get()?, self.core.lock());
        let mut stores = core.stores.range(first..);
        for (&server, &store) in stores.by_ref().take(CHECKED_MAX) {
            let driver = Arc::downgrade(self);
            commit.if_lacks_files(store, move || {
                if let Some(driver) = driver.upgrade() {
                    driver.dispatch(move |host, now, effects| {
                        host.rewrite_files(server, now, effects)
                    });
                }
            });
        }
        stores.next().map(|(server, _)| *server)
    }

    pub(super) fn reopen(self: &Arc<Self>, core: &Core, server: ServerId, how: SetAside) {
        let in_memory = core.host.keeps_in_memory(server);
        let driver = Arc::clone(self);
        self.in_background(move || {
            driver.await_closed(server);
            if let Some(folder) = driver.folder.as_ref().filter(|_| !in_memory) {
                let space = driver.disk_space();
                let room = space.map_or(u64::MAX, |it| {
                    it.free_bytes.saturating_sub(it.reserve_bytes)
                });
                match folder.keep_files(&log_name(server), how, room) {
                    Ok(Some(path)) => driver.note(format_args!(
                        "{server}: the files of the damaged replica are kept in {}",
                        path.display()
                    )),
                    Ok(None) => {}
                    Err(why) => return driver.not_opened(server, why),
                }
            }
            driver.open(server, in_memory);
        });
    }

    pub(super) fn not_opened(self: &Arc<Self>, server: ServerId, why: StorageError) {
        self.dispatch(move |host, now, effects| {
            host.handle(Event::NotOpened { server, why }, now, effects)
        });
    }

    pub(super) fn mark_diverged(self: &Arc<Self>, core: &Core, server: ServerId) {
        if let Some((commit, _)) = self.store_of(core, server) {
            commit.before_later_writes(self.on_log(server, Folder::mark_diverged));
        }
    }

    pub(super) fn unmark_diverged(self: &Arc<Self>, core: &Core, server: ServerId) {
        if let Some((commit, store)) = self.store_of(core, server) {
            commit.after_snapshots(store, self.on_log(server, Folder::unmark_diverged));
        }
    }

    /// Removes the files of a deleted server whose replica was not running, if it has any.
    pub(super) fn remove_closed(self: &Arc<Self>, server: ServerId) {
        let has_files = |folder: &Folder| folder.has_files(&log_name(server));
        if self.folder.as_ref().is_some_and(has_files) {
            let (driver, remove) = (Arc::clone(self), self.on_log(server, Folder::remove_log));
            self.in_background(move || {
                driver.await_closed(server);
                remove();
            });
        }
    }

    /// Stops the replica of a store that has lost one of its files. Returns any other error, which must stop
    /// the host.
    pub(super) fn contain_failure(
        self: &Arc<Self>,
        store: StoreId,
        error: StorageError,
    ) -> Result<(), StorageError> {
        let record = |(folder, commit): (&Folder, &GroupCommit)| {
            let server = ServerId(folder.replica_with_missing_file(&error)?);
            let save = |tail: &_| folder.record_missing(tail);
            (server != ServerId::DIRECTORY && commit.release(store, save)).then_some(server)
        };
        let Some(server) = self.folder.as_ref().zip(self.commit.get()).and_then(record) else {
            return Err(error);
        };
        if self.core.lock().store_owners.contains_key(&store) {
            self.dispatch(move |host, _, effects| host.lost_files(server, &error, effects));
        }
        Ok(())
    }

    /// Returns a task that changes the folder of a replica, and logs a failure.
    fn on_log(
        self: &Arc<Self>,
        server: ServerId,
        change: fn(&Folder, &str) -> Result<(), StorageError>,
    ) -> impl FnOnce() + Send + use<> {
        let driver = Arc::clone(self);
        move || {
            if let Some(Err(error)) = driver
                .folder
                .as_ref()
                .map(|it| change(it, &log_name(server)))
            {
                driver.note(error);
            }
        }
    }
}
