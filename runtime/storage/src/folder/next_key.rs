//! The file `next-key`, in which `kernel rotate` leaves a host's new private key until its next start.
//!
//! The host uses the key only if its own `cluster` file shows that the directory has registered it. An
//! interrupted `kernel rotate` therefore cannot lock the host out.

use super::{Folder, OWNER_FILE, sync};
use crate::{NodeIdentity, StorageError, private};
use cmsl_base::identity::Secret;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::Path;

pub(super) const NEXT_KEY: &str = "next-key";

fn read(folder: &Path) -> Option<Secret> {
    let text = fs::read_to_string(folder.join(NEXT_KEY)).ok()?;
    text.trim().parse().ok()
}

impl Folder {
    /// Durably leaves a private key in the folder of a host, which may be running.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn leave_next_key(folder: &Path, key: &Secret) -> Result<(), StorageError> {
        let path = folder.join(NEXT_KEY);
        let write = || -> io::Result<()> {
            let owner = fs::metadata(folder.join(OWNER_FILE))?;
            let _ = fs::remove_file(&path);
            let mut file = private::file().create_new(true).open(&path)?;
            if file.metadata()?.uid() != owner.uid() {
                // The command runs as root, and the host as another user.
                fchown(&file, Some(owner.uid()), Some(owner.gid()))?;
            }
            writeln!(file, "{}", key.reveal())?;
            file.sync_all()?;
            sync(folder)
        };
        write().map_err(|error| StorageError::io("write", path.display().to_string(), &error))
    }

    /// Removes the file once the `cluster` file has its key.
    pub(super) fn remove_used_key(&self) {
        if read(&self.path).is_some_and(|key| Some(key) == self.node_identity.lock().key) {
            let _ = fs::remove_file(self.path.join(NEXT_KEY));
        }
    }
}

impl NodeIdentity {
    /// Whether the directory has registered `key` as this host's next key.
    #[must_use]
    pub fn awaits(&self, key: &Secret) -> bool {
        let own = self.known.iter().find(|host| host.number == self.number);
        own.is_some_and(|own| own.next_key == Some(key.public()))
    }

    /// Returns the private key with which the host in `folder` starts.
    #[must_use]
    pub fn key_at_start(&self, folder: &Path) -> Option<Secret> {
        let next = read(folder).filter(|key| self.awaits(key));
        next.or_else(|| self.key.clone())
    }
}
