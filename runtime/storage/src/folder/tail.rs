//! Saves the last records of a replica whose own log cannot take them, so that the shared log can be
//! emptied for the other replicas.
//!
//! A *saved tail* is a folder in the format of the shared log. Its file `synced` holds the number of the
//! last record that the replica's log is known to have had.

use super::{Folder, sync};
use crate::shared::{self, SharedLog};
use crate::{Log, Owner, StorageError, Store as _, Tail, private};
use std::path::Path;
use std::{fs, io};

const SYNCED: &str = "synced";

fn shared_owner(owner: Owner) -> Owner {
    Owner {
        replica: u128::MAX,
        ..owner
    }
}

impl Folder {
    /// A tail that exists at `path` is kept, because its replica has not voted since it was saved.
    pub(super) fn save_tail(&self, tail: &Tail, path: &Path) -> Result<(), StorageError> {
        let failed = |error| StorageError::io("create", path.display().to_string(), &error);
        if !path.exists() {
            let temporary = path.with_added_extension("new");
            let _ = self.remove_all(&temporary);
            self.room
                .run(|| private::create_folder(&temporary))
                .map_err(failed)?;
            let mut disk = self.disk(temporary.clone());
            let mut file = disk.create(SYNCED).map_err(failed)?;
            file.write(tail.synced.to_string().as_bytes())
                .and_then(|()| file.sync())
                .map_err(failed)?;
            let (log, _) = Log::open(disk, shared_owner(tail.owner))?;
            SharedLog::new(Box::new(log)).write(&[(tail.owner.replica, &tail.records)])?;
            self.room
                .run(|| fs::rename(&temporary, path))
                .map_err(failed)?;
        }
        self.sync_parent(path)
            .and_then(|()| self.sync())
            .map_err(failed)
    }

    /// Moves the tail at `path`, if there is one, into the replica's log.
    pub(super) fn replay_tail(
        &self,
        path: &Path,
        log: &Path,
        owner: Owner,
    ) -> Result<(), StorageError> {
        if !path.is_dir() {
            return Ok(());
        }
        let (disk, shown) = (self.disk(path.to_owned()), path.display().to_string());
        let synced = disk
            .read(SYNCED)
            .ok()
            .and_then(|it| String::from_utf8(it).ok()?.parse().ok());
        let synced: u64 = synced.ok_or_else(|| {
            StorageError::damaged(disk.describe(SYNCED), 0, "the file is missing or corrupt")
        })?;
        let (mut saved, found) = Log::open(disk, shared_owner(owner))?;
        if Log::open(self.disk(log.to_owned()), owner)?.0.next() <= synced {
            let why = format!("this is an older copy, which lacks record {synced}");
            return Err(StorageError::damaged(log.display().to_string(), 0, why));
        }
        shared::replay(&mut saved, &shown, &found, |_, records| {
            Log::complete(self.disk(log.to_owned()), owner, records)
        })?;
        self.remove_tail(path)
            .map_err(|error| StorageError::io("remove", shown, &error))
    }

    pub(super) fn remove_tail(&self, path: &Path) -> io::Result<()> {
        if !path.is_dir() {
            return Ok(());
        }
        // A half-removed tail must not be opened again.
        let removed = path.with_added_extension("new");
        fs::rename(path, &removed)?;
        self.sync_parent(path)?;
        self.remove_all(&removed)
    }

    fn sync_parent(&self, path: &Path) -> io::Result<()> {
        self.descriptors.run(|| path.parent().map_or(Ok(()), sync))
    }
}
