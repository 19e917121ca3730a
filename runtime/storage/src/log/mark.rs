//! The mark: a small file that stores the number of the last record known to be durable.
//!
//! The mark is overwritten after each sync of the log, so after a crash it may lag behind the log
//! but is never ahead of it. The mark itself is not synced: an update costs only a write to the
//! page cache, and reaches the disk when the operating system writes it back. An invalid mark is
//! ignored.

use super::record::{self, MARK};
use crate::disk::{Disk, DiskFile};
use crate::{Owner, StorageError};
use std::io;

pub(crate) const NAME: &str = "durable";

/// Returns the record number in the mark, or `None` if the mark is missing or invalid.
///
/// # Errors
/// Fails if the file cannot be read, or has a newer format.
pub(super) fn read(
    disk: &dyn Disk,
    names: &[String],
    owner: Owner,
) -> Result<Option<u64>, StorageError> {
    if !names.iter().any(|name| name == NAME) {
        return Ok(None);
    }
    let failed = |error: io::Error| StorageError::io("read", disk.describe(NAME), &error);
    let bytes = disk.read(NAME).map_err(failed)?;
    record::check_header(&disk.describe(NAME), MARK, &bytes)?;
    let found = record::read_header(MARK, &bytes);
    Ok(found.and_then(|(found_owner, durable)| (found_owner == owner).then_some(durable)))
}

/// Creates the mark with the given record number. It is synced unless the log is empty, in which case
/// it says no more than a missing mark.
///
/// # Errors
/// Fails on an I/O error.
pub(super) fn create(
    disk: &mut dyn Disk,
    owner: Owner,
    durable: u64,
) -> Result<Box<dyn DiskFile>, StorageError> {
    let path = disk.describe(NAME);
    let failed = |action, error: io::Error| StorageError::io(action, path.clone(), &error);
    let mut file = disk.create(NAME).map_err(|error| failed("create", error))?;
    file.replace(&record::header(MARK, owner, durable))
        .map_err(|error| failed("write", error))?;
    if durable == 0 {
        return Ok(file);
    }
    file.sync().map_err(|error| failed("sync", error))?;
    disk.sync_folder()
        .map_err(|error| failed("sync the folder of", error))?;
    Ok(file)
}

/// Overwrites the record number in the mark, without syncing.
///
/// # Errors
/// Fails on an I/O error.
pub(super) fn write(
    file: &mut dyn DiskFile,
    disk: &dyn Disk,
    owner: Owner,
    durable: u64,
) -> Result<(), StorageError> {
    file.replace(&record::header(MARK, owner, durable))
        .map_err(|error| StorageError::io("write", disk.describe(NAME), &error))
}
