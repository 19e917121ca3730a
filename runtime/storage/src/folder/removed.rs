//! The data folder of a host that its cluster has removed, and that will join again as a new member.

use super::{Folder, StorageError, lock};
use std::fs;
use std::path::{Path, PathBuf};

/// The file that marks such a folder, and the extension that the folder gets when it is renamed.
pub(super) const REMOVED: &str = "removed";

impl Folder {
    /// Durably records that the cluster has removed this host.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn mark_removed(&self) -> Result<(), StorageError> {
        self.write(REMOVED, "")
    }

    #[must_use]
    pub fn is_removed(path: &Path) -> bool {
        path.join(REMOVED).exists()
    }

    /// Renames the folder of a removed host to `PATH.removed`, in place of an earlier one of that name.
    ///
    /// # Errors
    /// Fails if the folder is in use, or on an I/O error.
    pub fn set_aside(path: &Path) -> Result<PathBuf, StorageError> {
        let (_lock, aside) = (lock(path)?, path.with_added_extension(REMOVED));
        if Self::is_removed(&aside) {
            // The mark goes last, so that an interrupted deletion is resumed.
            let files = fs::read_dir(&aside).into_iter().flatten().flatten();
            for file in files.filter(|file| file.file_name() != REMOVED) {
                let _ = fs::remove_file(file.path()).or_else(|_| fs::remove_dir_all(file.path()));
            }
            let _ = fs::remove_file(aside.join(REMOVED));
        }
        let renamed = fs::rename(path, &aside);
        renamed.map_err(|error| StorageError::io("rename", path.display().to_string(), &error))?;
        Ok(aside)
    }
}
