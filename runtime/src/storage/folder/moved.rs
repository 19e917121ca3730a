//! The folder of a replica that has moved to another host.

use super::{Folder, StorageError};

impl Folder {
    /// Removes a replica's log, if there is one. The replica stays marked as lost, so that it does not
    /// start as new if it returns.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn discard_log(&self, name: &str) -> Result<(), StorageError> {
        let path = self.path.join(name);
        if !path.is_dir() {
            return Ok(());
        }
        self.replicas().lost(name)?;
        self.remove_all(&path)
            .and_then(|()| self.sync())
            .map_err(|error| StorageError::io("remove", path.display().to_string(), &error))
    }
}
