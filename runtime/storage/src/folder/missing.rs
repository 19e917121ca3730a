//! Replicas whose files have vanished or have been replaced.
//!
//! The files may only have been moved, perhaps on all hosts. So they can be put back until the replica has
//! been repaired and votes again. Until then, the `replicas` file records no loss, and `missing/server-N`
//! holds the [records that the files lack](super::tail). A repair works in a *replacement*:
//! a folder that is marked, and so cannot be mistaken for the original.
//!
//! Files that are put back are opened only by the next process, because this one might find them half
//! copied, and take that for a torn write.

use super::{Folder, SHARED, SetAside, has_log, sync};
use crate::log::read_prefix;
use crate::shared::Records;
use crate::{Kept, LOG_PREFIX, Owner, StorageError, Tail, log_name, private};
use cmsl_base::identity::{CONTAINMENT_VERSION, ServerId};
use std::path::{Path, PathBuf};
use std::{fs, io};

pub(super) const MISSING: &str = "missing";
/// The empty file that marks a replacement.
pub(super) const REPLACEMENT: &str = "replacement";
/// The subfolder of a replacement that holds the log of a Byzantine replica.
pub(super) const SCRATCH: &str = "scratch";

impl Folder {
    /// Returns the replica that has lost a file, if that is the cause of the error.
    pub fn replica_with_missing_file(&self, error: &StorageError) -> Option<u64> {
        let StorageError::Io {
            path,
            kind: io::ErrorKind::NotFound | io::ErrorKind::NotADirectory,
            ..
        } = error
        else {
            return None;
        };
        let name = Path::new(path)
            .strip_prefix(&self.path)
            .ok()?
            .iter()
            .next()?;
        name.to_str()?.strip_prefix(LOG_PREFIX)?.parse().ok()
    }

    /// Saves the tail of such a replica. Returns whether that was possible.
    pub fn record_missing(&self, tail: &Tail) -> bool {
        let name = log_name(tail.owner.replica);
        let log = self.path.join(&name);
        self.missing.lock().insert(name.clone());
        if self.version() < CONTAINMENT_VERSION {
            // Release 0.3.0 would start a new log, and leave the tail of the old one in `missing`.
            return has_log(&log, &self.descriptors) == Ok(true)
                && self.save_tail(tail, &log.join(SHARED)).is_ok();
        }
        // If the whole data folder has vanished, it must not be created again.
        self.path.join(SHARED).is_dir() && self.save_tail(tail, &self.saved_tail(&name)).is_ok()
    }

    /// Saves the tail of a log that has vanished while it was closed. Also begins a replacement, unless an older
    /// copy has taken the log's place.
    pub(super) fn replace_if_missing(&self, tail: &Tail) -> Result<(), StorageError> {
        let name = log_name(tail.owner.replica);
        let is_exempt = self.version() < CONTAINMENT_VERSION
            || tail.owner.replica == ServerId::DIRECTORY.0.into()
            || !self.replicas.lock().is_known(&name)
            || self.saved_tail(&name).is_dir();
        if is_exempt {
            return Ok(());
        }
        if !has_log(&self.path.join(&name), &self.descriptors)? {
            self.save_tail(tail, &self.saved_tail(&name))?;
            self.keep_files(&name, SetAside::Move, u64::MAX)?;
        } else if self.is_older_copy(&name, tail.owner)? {
            self.save_tail(tail, &self.saved_tail(&name))?;
        }
        Ok(())
    }

    pub(super) fn saved_tail(&self, name: &str) -> PathBuf {
        self.path.join(MISSING).join(name)
    }

    /// Returns the names of the logs that have a saved tail.
    pub fn missing_logs(&self) -> Result<Vec<String>, StorageError> {
        super::logs(&self.path.join(MISSING), &self.descriptors)
    }

    /// Whether anything is stored for a replica.
    pub fn has_files(&self, name: &str) -> bool {
        self.path.join(name).is_dir() || self.saved_tail(name).is_dir()
    }

    pub(super) fn is_replacement(&self, name: &str) -> bool {
        self.path.join(name).join(REPLACEMENT).exists()
    }

    /// Returns how much of a replica's data is left, and removes the files that it must not use. Fails if the
    /// replica waits for its files.
    pub(super) fn prepare_log(&self, name: &str, owner: Owner) -> Result<Kept, StorageError> {
        let path = self.path.join(name);
        self.replace_if_missing(&Tail {
            owner,
            synced: 0,
            records: Records::new(),
        })?;
        let shown = || path.display().to_string();
        let (has_log, is_replacement) = (
            has_log(&path, &self.descriptors)?,
            self.is_replacement(name),
        );
        if self.replicas.lock().is_known(name) {
            let has_tail = self.saved_tail(name).is_dir();
            if has_tail && !has_log && !is_replacement {
                self.missing.lock().insert(name.to_owned());
            }
            if self.missing.lock().contains(name) {
                self.refuse_older_copy(name, owner)?;
                let why =
                    "files have been removed or replaced; stop the host before you put them back";
                return Err(StorageError::damaged(shown(), 0, why));
            }
            if has_tail && is_replacement {
                if has_log && !self.is_blank(&path, owner) {
                    // The operator may have put the original files in here.
                    self.keep_files(name, SetAside::Move, 0)?;
                }
                return Ok(Kept::Lost);
            }
            self.refuse_older_copy(name, owner)?;
        }
        let kept = self
            .replicas
            .lock()
            .before_open(name, has_log && !is_replacement)?;
        if kept == Kept::Lost {
            // Any folder found here is the remainder of an interrupted removal, or holds data
            // copied by a replica that had no vote yet.
            self.remove_files(name)?;
        }
        Ok(kept)
    }

    /// Returns the folder in which a replica's log is opened. A Byzantine replica never regains its vote, so its
    /// replacement never ends. It uses an empty subfolder, or else each start would set another log aside.
    pub(super) fn prepare_scratch(&self, name: &str) -> Result<PathBuf, StorageError> {
        if self.node_identity.lock().byzantine.is_none() || !self.is_replacement(name) {
            return Ok(self.path.join(name));
        }
        let path = self.path.join(name).join(SCRATCH);
        let failed = |error| StorageError::io("create", path.display().to_string(), &error);
        if path.is_dir() {
            self.remove_all(&path).map_err(failed)?;
        }
        self.room
            .run(|| private::create_folder(&path))
            .map_err(failed)?;
        Ok(path)
    }

    fn is_blank(&self, log: &Path, owner: Owner) -> bool {
        let (found, damage) = read_prefix(&*self.disk(log.to_owned()), owner, &Records::new());
        found.is_empty() && damage.is_none()
    }

    /// Lets a repair begin. The replica must have no folder.
    pub(super) fn begin_replacement(&self, name: &str) -> io::Result<()> {
        if self.saved_tail(name).is_dir() {
            self.room
                .run(|| private::create_folder(&self.path.join(name)))?;
            let mut disk = self.disk(self.path.join(name));
            disk.create(REPLACEMENT)?;
            disk.sync_folder()?;
            self.sync()?;
        }
        self.missing.lock().remove(name);
        Ok(())
    }

    /// Gives up the original files of a replica that has been repaired.
    pub(super) fn end_replacement(&self, name: &str) -> io::Result<()> {
        self.remove_tail(&self.saved_tail(name))?;
        if self.is_replacement(name) {
            fs::remove_file(self.path.join(name).join(REPLACEMENT))?;
            self.descriptors.run(|| sync(&self.path.join(name)))?;
        }
        Ok(())
    }

    /// Removes all that is stored for a replica whose loss has been recorded.
    pub(super) fn remove_files(&self, name: &str) -> Result<(), StorageError> {
        let path = self.path.join(name);
        self.missing.lock().remove(name);
        let remove = || {
            self.remove_tail(&self.saved_tail(name))?;
            if path.is_dir() {
                self.remove_all(&path)?;
            }
            self.sync()
        };
        remove().map_err(|error| StorageError::io("remove", path.display().to_string(), &error))
    }
}
