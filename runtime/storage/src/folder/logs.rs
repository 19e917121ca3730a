//! Opens and removes the logs in a data folder.

use super::{Folder, SHARED};
use crate::descriptors::Descriptors;
use crate::{
    Kept, LOG_PREFIX, Log, Owner, Recovered, StorageError, Tail, log_name, private, shared,
};
use cmsl_base::sorted::Sort;
use std::path::Path;
use std::{fs, io};

impl Folder {
    /// Opens or creates a replica's log. Also returns whether the log still holds everything that
    /// the replica has acknowledged.
    ///
    /// # Errors
    /// Fails if the log is inaccessible, belongs to another owner, or is damaged.
    pub fn open_log(
        &self,
        cluster: u128,
        name: &str,
        replica: u128,
    ) -> Result<(Log, Recovered, Kept), StorageError> {
        let path = self.path.join(name);
        let failed = |action| {
            let at = path.display().to_string();
            move |error: io::Error| StorageError::io(action, at, &error)
        };
        let owner = Owner { cluster, replica };
        let kept = self.prepare_log(name, owner)?;
        if !path.is_dir() {
            let created = self.room.run(|| private::create_folder(&path));
            created.map_err(failed("create"))?;
            self.sync().map_err(failed("sync the folder of"))?;
        }
        if kept != Kept::Lost {
            self.replay_tail(&path.join(SHARED), &path, owner)?;
            self.replay_tail(&self.saved_tail(name), &path, owner)?;
        }
        let generation = self.prepare_generation(name, kept)?;
        let (mut log, recovered) = Log::open(self.disk(self.prepare_scratch(name)?), owner)?;
        self.progress.follow(name, &mut log, generation, kept);
        self.replicas.lock().after_open(name, kept)?;
        Ok((log, recovered, kept))
    }

    /// Opens the shared log, replays its records into the replicas' logs that lack them, and
    /// empties it. Must be called before any replica's log is opened.
    ///
    /// # Errors
    /// Fails if a log is inaccessible or belongs to another owner, or if the shared log is damaged.
    pub fn open_shared_log(&self, cluster: u128) -> Result<Log, StorageError> {
        let (mut shared, found, kept) = self.open_log(cluster, SHARED, u128::MAX)?;
        if kept == Kept::Lost {
            self.replicas.lock().mark_all_stale()?;
            self.votes(SHARED, true)?;
        }
        let shown = self.path.join(SHARED).display().to_string();
        shared::replay(&mut shared, &shown, &found, |replica, records| {
            let name = log_name(replica);
            let path = self.path.join(&name);
            let owner = Owner { cluster, replica };
            let tail = Tail {
                owner,
                synced: 0,
                records: records.clone(),
            };
            self.replace_if_missing(&tail)?;
            // Skip a removed replica, even if part of its folder still exists.
            if !self.replicas.lock().is_known(&name) || !path.is_dir() {
                return Ok(());
            }
            // These records have been saved, or belong to a repair that will begin again.
            if self.saved_tail(&name).is_dir() {
                return Ok(());
            }
            self.refuse_older_copy(&name, owner)?;
            match Log::complete(self.disk(path.clone()), owner, records) {
                Err(StorageError::Damaged { .. }) => self.save_tail(&tail, &path.join(SHARED)),
                completed => completed,
            }
        })?;
        Ok(shared)
    }

    /// Returns the names of the replicas' log folders.
    ///
    /// # Errors
    /// Fails if the data folder cannot be read.
    pub fn logs(&self) -> Result<Vec<String>, StorageError> {
        logs(&self.path, &self.descriptors)
    }

    /// Removes the log of a replica that no longer exists.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn remove_log(&self, name: &str) -> Result<(), StorageError> {
        self.discard_log(name)?;
        self.forget_progress(name)?;
        self.replicas.lock().gone(name)
    }

    /// Removes a replica's log, if there is one. The replica stays marked as lost, so that it does not
    /// start as new if it returns.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn discard_log(&self, name: &str) -> Result<(), StorageError> {
        if !self.has_files(name) {
            return Ok(());
        }
        // Mark the replica as lost first, which stays true if a crash leaves the folder half
        // removed.
        self.replicas.lock().lost(name)?;
        self.remove_files(name)
    }

    /// Durably records whether a replica may vote with the data that it has in this folder.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn votes(&self, name: &str, again: bool) -> Result<(), StorageError> {
        if again {
            if self.missing.lock().contains(name) {
                // The replica has stopped, perhaps before its recovered state was stored.
                return Ok(());
            }
            let failed = |error| {
                StorageError::io("write", self.path.join(name).display().to_string(), &error)
            };
            self.store_generation(name)?;
            self.end_replacement(name).map_err(failed)?;
        }
        self.replicas.lock().votes(name, again)?;
        if again {
            self.progress.confirm(name);
        }
        Ok(())
    }
}

pub(super) fn logs(path: &Path, descriptors: &Descriptors) -> Result<Vec<String>, StorageError> {
    let failed = |error| StorageError::io("read the folder", path.display().to_string(), &error);
    let mut names = Vec::new();
    for entry in descriptors.run(|| fs::read_dir(path)).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        if entry.path().is_dir()
            && let Ok(name) = entry.file_name().into_string()
            && name.starts_with(LOG_PREFIX)
        {
            names.push(name);
        }
    }
    names.order();
    Ok(names)
}

/// Whether a replica's folder contains a log. An empty folder counts as no log. An unreadable
/// folder is an error, because a replica without a log is restarted from scratch.
pub(super) fn has_log(folder: &Path, descriptors: &Descriptors) -> Result<bool, StorageError> {
    if !folder.is_dir() {
        return Ok(false);
    }
    let search = || {
        for file in fs::read_dir(folder)? {
            let name = file?.file_name().into_string().unwrap_or_default();
            if name.starts_with("log-") || name.starts_with("snapshot-") {
                return Ok(true);
            }
        }
        Ok(false)
    };
    let failed = |error| StorageError::io("read the folder", folder.display().to_string(), &error);
    descriptors.run(search).map_err(failed)
}
