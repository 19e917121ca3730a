//! The interface of the stable storage of one replica.

use crate::disk::DiskFile;
use crate::error::StorageError;
use crate::shared;
use cmsl_base::wire::Part;
use std::sync::Arc;

/// Prefix of the name of a replica's folder. A number follows it.
pub const LOG_PREFIX: &str = "server-";

/// Maximum size of a record passed to a store, in bytes.
pub const RECORD_BYTES_MAX: usize = 64 << 20;

/// Returns the name of the folder that holds a replica's log.
#[must_use]
pub fn log_name(replica: u128) -> String {
    format!("{LOG_PREFIX}{replica}")
}

/// Stable storage of one replica.
pub trait Store: Send {
    /// Returns the number that the next record will get. Numbering starts at 1.
    fn next(&self) -> u64;

    /// Appends a record. It is not durable until the next [`Store::sync`].
    ///
    /// # Errors
    /// Fails if the record is too long, or if the store has failed earlier.
    fn append(&mut self, record: &[u8]) -> Result<(), StorageError>;

    /// Makes all appended records durable.
    ///
    /// # Errors
    /// Fails on an I/O error, after which the store rejects all operations.
    fn sync(&mut self) -> Result<(), StorageError>;

    /// Closes the files and frees the buffers that have nothing unsynced, until they are needed again.
    fn close_files(&mut self) {}

    /// Whether files have been removed that a new snapshot would replace. No snapshot may be in progress.
    ///
    /// # Errors
    /// Fails if the file for the next record has been removed or replaced.
    fn lacks_files(&mut self) -> Result<bool, StorageError> {
        Ok(false)
    }

    /// Returns what the files may lack. This works even after a failure.
    fn tail(&self) -> Option<Tail> {
        None
    }

    /// Makes all appended records durable, and starts a snapshot that will replace them. The
    /// snapshot is written separately, on any thread, while more records may be appended. Only one
    /// snapshot may be in progress at a time.
    ///
    /// # Errors
    /// Fails on an I/O error, after which the store rejects all operations.
    fn begin_snapshot(&mut self) -> Result<Box<dyn Snapshot>, StorageError>;

    /// Makes all appended records durable, and fixes them as the records that the next snapshot
    /// will replace. Later records are kept, even if they are appended before
    /// [`Store::begin_snapshot`]. This may be called while an earlier snapshot is being written.
    ///
    /// # Errors
    /// Fails on an I/O error, after which the store rejects all operations.
    fn reserve_snapshot(&mut self) -> Result<(), StorageError>;

    /// Durably saves a snapshot that covers all appended records. Those records may then be
    /// dropped.
    ///
    /// # Errors
    /// Fails on an I/O error, after which the store rejects all operations.
    fn save_snapshot(&mut self, snapshot: &[u8]) -> Result<(), StorageError> {
        let mut begun = self.begin_snapshot()?;
        begun.write(&[snapshot.to_vec().into()], &mut || ())?;
        begun.end().map(drop)
    }
}

/// The records of a log that may not be in its own files.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Tail {
    pub(crate) owner: Owner,
    /// The last record that the files are known to have had.
    pub(crate) synced: u64,
    pub(crate) records: shared::Records,
}

/// A snapshot in progress.
pub trait Snapshot: Send {
    /// Preallocates disk space for these parts, and returns whether there is enough. Without this
    /// call, writing may fill the disk and then block until space is freed.
    fn allocate(&mut self, parts: &[Part]) -> bool {
        let _ = parts;
        true
    }

    /// Writes the concatenated parts and makes them durable. The work is done in steps, with a call
    /// to `pause` between them.
    ///
    /// # Errors
    /// Fails on an I/O error, after which [`Snapshot::end`] must not be called.
    fn write(&mut self, parts: &[Part], pause: &mut dyn FnMut()) -> Result<(), StorageError>;

    /// Installs the written snapshot in place of the records that it covers, and returns the
    /// removed files. They occupy disk space until they are closed; [`DiskFile::free`] releases it
    /// without delaying other writes. This method does not need the store, whose next write may be
    /// blocked waiting for that space.
    ///
    /// # Errors
    /// Fails on an I/O error, after which the store must not be used.
    fn end(&mut self) -> Result<Vec<Box<dyn DiskFile>>, StorageError>;
}

/// The contents of a store when it was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The newest snapshot.
    pub snapshot: Option<Part>,
    /// The records after the snapshot, oldest first.
    pub records: Vec<Arc<[u8]>>,
}

impl Recovered {
    /// Whether the store was new.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.snapshot.is_none() && self.records.is_empty()
    }
}

/// Identifies the replica to which a store belongs. It is included in every checksum, so that data
/// of another cluster or replica is never accepted by mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Owner {
    pub cluster: u128,
    /// The replica within the cluster, in the caller's numbering.
    pub replica: u128,
}

/// The store of a server that is not durable. It discards everything.
#[derive(Clone, Copy, Debug, Default)]
pub struct Volatile;

impl Store for Volatile {
    fn next(&self) -> u64 {
        1
    }
    fn append(&mut self, _record: &[u8]) -> Result<(), StorageError> {
        Ok(())
    }
    fn sync(&mut self) -> Result<(), StorageError> {
        Ok(())
    }
    fn begin_snapshot(&mut self) -> Result<Box<dyn Snapshot>, StorageError> {
        Ok(Box::new(Self))
    }
    fn reserve_snapshot(&mut self) -> Result<(), StorageError> {
        Ok(())
    }
}

impl Snapshot for Volatile {
    fn write(&mut self, _parts: &[Part], _pause: &mut dyn FnMut()) -> Result<(), StorageError> {
        Ok(())
    }
    fn end(&mut self) -> Result<Vec<Box<dyn DiskFile>>, StorageError> {
        Ok(Vec::new())
    }
}
