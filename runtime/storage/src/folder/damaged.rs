//! Keeps the files of a damaged replica, which a repair would otherwise replace. Only the operator
//! deletes them.

use super::{Folder, SHARED, sync};
use crate::log::MARK;
use crate::{StorageError, private};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The folder of the files that have been set aside. Each set is named `server-N.K`, with K from 1.
pub(super) const DAMAGED: &str = "damaged";

/// An empty file in the folder of a replica whose state differs from that of the majority.
pub(super) const DIVERGED: &str = "diverged";

/// How the files of a damaged replica are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SetAside {
    /// The replica goes on using its log.
    Copy,
    /// The replica starts again without data.
    Move,
}

impl Folder {
    /// Keeps the files of a closed log, and returns their folder unless there are none. A copy may take
    /// up to `room_bytes`.
    ///
    /// # Errors
    /// Fails on an I/O error, or for lack of room. The log is then unchanged.
    pub fn keep_files(
        &self,
        name: &str,
        how: SetAside,
        room_bytes: u64,
    ) -> Result<Option<PathBuf>, StorageError> {
        let (log, damaged) = (self.path.join(name), self.path.join(DAMAGED));
        let numbered = |number: u32| damaged.join(format!("{name}.{number}"));
        let number = (1..u32::MAX)
            .find(|it| !numbered(*it).exists())
            .unwrap_or(0);
        let keep = || {
            private::create_folder(&damaged)?;
            self.sync()?;
            // A replica that cannot be repaired gets here at every start of its host.
            let previous = numbered(number.saturating_sub(1));
            match how {
                SetAside::Copy if begins_with(&log, &previous) => {
                    for file in files(&log)? {
                        copy_file(&file, &previous, room_bytes)?;
                    }
                    return sync(&previous).map(|()| previous);
                }
                SetAside::Copy => copy_files(&log, &numbered(number), room_bytes)?,
                SetAside::Move => {
                    let (saved, copy) = (self.saved_tail(name), log.join(SHARED));
                    if saved.is_dir()
                        && log.is_dir()
                        && !copy.exists()
                        && !self.is_replacement(name)
                    {
                        copy_files(&saved, &copy, room_bytes)?;
                    }
                    fs::rename(&log, numbered(number))?;
                }
            }
            sync(&damaged)?;
            self.sync().map(|()| numbered(number))
        };
        let failed = |error| StorageError::io("set aside", log.display().to_string(), &error);
        let kept = log.exists().then(keep).transpose().map_err(failed)?;
        if how == SetAside::Move {
            self.begin_replacement(name).map_err(failed)?;
        }
        Ok(kept)
    }

    pub fn has_diverged(&self, name: &str) -> bool {
        self.path.join(name).join(DIVERGED).exists()
    }

    pub fn mark_diverged(&self, name: &str) -> Result<(), StorageError> {
        let mut disk = self.disk(self.path.join(name));
        let created = disk.create(DIVERGED).and_then(|_| disk.sync_folder());
        created.map_err(|error| StorageError::io("create", disk.describe(DIVERGED), &error))
    }

    pub fn unmark_diverged(&self, name: &str) -> Result<(), StorageError> {
        let mut disk = self.disk(self.path.join(name));
        let removed = disk.remove(DIVERGED).and_then(|()| disk.sync_folder());
        removed.map_err(|error| StorageError::io("remove", disk.describe(DIVERGED), &error))
    }
}

fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths: Vec<PathBuf> = fs::read_dir(folder)?
        .map(|it| Ok(it?.path()))
        .collect::<io::Result<_>>()?;
    paths.retain(|path| path.is_file());
    Ok(paths)
}

/// Whether a log has only grown since an earlier copy of it was made.
fn begins_with(log: &Path, copy: &Path) -> bool {
    let is_prefix = |file: &PathBuf| -> io::Result<bool> {
        let (name, length) = (file.file_name().unwrap_or_default(), file.metadata()?.len());
        let hash = |path: &Path| -> io::Result<_> {
            Ok(blake3::Hasher::new()
                .update_reader(io::Read::take(File::open(path)?, length))?
                .finalize())
        };
        Ok(name == MARK || hash(file)? == hash(&log.join(name))?)
    };
    files(copy).is_ok_and(|files| files.iter().all(|it| is_prefix(it).unwrap_or(false)))
}

/// Copies a file into a folder, where it atomically replaces any file of the same name.
fn copy_file(file: &Path, folder: &Path, room_bytes: u64) -> io::Result<u64> {
    if file.metadata()?.len() > room_bytes {
        return Err(io::ErrorKind::StorageFull.into());
    }
    let temporary = folder.join("copy.new");
    let bytes = fs::copy(file, &temporary)?;
    File::open(&temporary)?.sync_all()?;
    fs::rename(temporary, folder.join(file.file_name().unwrap_or_default()))?;
    Ok(bytes)
}

/// Copies the files of a folder to a new folder, which appears complete or not at all.
fn copy_files(from: &Path, to: &Path, mut room_bytes: u64) -> io::Result<()> {
    let temporary = to.with_added_extension("new");
    let _ = fs::remove_dir_all(&temporary);
    let mut copy = || {
        private::create_folder(&temporary)?;
        for file in files(from)? {
            room_bytes = room_bytes.saturating_sub(copy_file(&file, &temporary, room_bytes)?);
        }
        sync(&temporary)?;
        fs::rename(&temporary, to)
    };
    copy().inspect_err(|_| drop(fs::remove_dir_all(&temporary)))
}
