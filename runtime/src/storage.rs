//! What outlives a process: each replica's log of records and its snapshot.
//!
//! A [`Store`] keeps one replica's records in order, and one snapshot that
//! stands for all records before it. It has no threads, so a simulated one is
//! as good as the real [`Log`]; [`Volatile`] keeps nothing. A host's stores lie in
//! a [`Folder`], which one process at a time may use, and a [`GroupCommit`]
//! thread makes what several replicas write durable together.
//!
//! Invariants: what [`Store::sync`] has returned for is found again by the next opening, in order
//! and unchanged, or the opening fails and says where the damage is; what was never synced is found
//! whole, and is durable from then on, or disappears without a word. [`log`] says what little
//! damage can pass for such a tail. After any failed write or sync a store accepts nothing more,
//! because the operating system may have dropped the data and would call the next sync a success.
//! This module knows nothing of what the records say.

pub mod commit;
mod descriptors;
pub mod disk;
mod error;
mod folder;
pub mod log;
mod owner;
pub(crate) mod private;
mod replicas;
mod room;
mod shared;

use crate::wire::Part;
use disk::DiskFile;
use std::sync::Arc;

pub use commit::{Completed, GroupCommit, StoreId};
pub use error::StorageError;
pub use folder::{Folder, invitation, owner_file, read_invitation};
pub use log::Log;
pub use owner::{FORMAT, NodeIdentity};
pub use replicas::Kept;
pub use room::Room;

/// What the folders of replicas are called: this, and a number.
pub const LOG_PREFIX: &str = "server-";

/// No record or snapshot piece handed to a store is longer.
pub const RECORD_BYTES_MAX: usize = 64 << 20;

/// What the folder of a replica's log is called.
#[must_use]
pub fn log_name(replica: u128) -> String {
    format!("{LOG_PREFIX}{replica}")
}

/// Stable storage of one replica.
pub trait Store: Send {
    /// The number that the next record gets; they are numbered from 1 on.
    fn next(&self) -> u64;

    /// Adds a record at the end. It is durable after the next [`Store::sync`] only.
    ///
    /// # Errors
    /// If it is too long, or the store has failed before.
    fn append(&mut self, record: &[u8]) -> Result<(), StorageError>;

    /// Makes every record so far durable.
    ///
    /// # Errors
    /// If the disk fails; then the store takes nothing more.
    fn sync(&mut self) -> Result<(), StorageError>;

    /// Makes every record so far durable, and begins a snapshot that is to stand for them. It is
    /// written by itself, on any thread, while records may follow. One at a time.
    ///
    /// # Errors
    /// If the disk fails; then the store takes nothing more.
    fn begin_snapshot(&mut self) -> Result<Box<dyn Snapshot>, StorageError>;

    /// Makes every record so far durable, and fixes them as those that the next snapshot stands
    /// for. Records that follow are kept, even if they precede [`Store::begin_snapshot`]. This may
    /// be called while an earlier snapshot is being written.
    ///
    /// # Errors
    /// If the disk fails; then the store takes nothing more.
    fn reserve_snapshot(&mut self) -> Result<(), StorageError>;

    /// Makes the snapshot durable, and with it every record so far, which may be dropped then.
    ///
    /// # Errors
    /// If the disk fails; then the store takes nothing more.
    fn save_snapshot(&mut self, snapshot: &[u8]) -> Result<(), StorageError> {
        let mut begun = self.begin_snapshot()?;
        begun.write(&[snapshot.to_vec().into()], &mut || ())?;
        begun.end().map(drop)
    }
}

/// A snapshot that was begun.
pub trait Snapshot: Send {
    /// Sets aside the disk space for these parts; returns whether there is enough. Without this,
    /// writing may fill the disk and then wait for room.
    fn allocate(&mut self, parts: &[Part]) -> bool {
        let _ = parts;
        true
    }

    /// Writes it, in parts that follow one another, and makes that durable, in steps between which
    /// `pause` is called.
    ///
    /// # Errors
    /// If the disk fails; then the snapshot must not be ended.
    fn write(&mut self, parts: &[Part], pause: &mut dyn FnMut()) -> Result<(), StorageError>;

    /// Puts the written snapshot in the place of what it stands for, and returns the files that are
    /// gone. They take room until they are closed; [`DiskFile::free`] does it without delaying
    /// others. This does not need the store, whose next write may be waiting for that room.
    ///
    /// # Errors
    /// If the disk fails; then the store must not be used any more.
    fn end(&mut self) -> Result<Vec<Box<dyn DiskFile>>, StorageError>;
}

/// What a store held when it was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The newest snapshot.
    pub snapshot: Option<Part>,
    /// The records since, oldest first.
    pub records: Vec<Arc<[u8]>>,
}

impl Recovered {
    /// Whether the store was new.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.snapshot.is_none() && self.records.is_empty()
    }
}

/// Whose records a store holds; part of every checksum, so that
/// bytes of another cluster or replica are never taken for one's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Owner {
    /// The cluster.
    pub cluster: u128,
    /// The replica within it, as the caller numbers them.
    pub replica: u128,
}

/// The store of a server that is not durable: it remembers nothing.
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
