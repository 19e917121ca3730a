//! Persistent storage: the log of records and the snapshot of each replica.
//!
//! A [`Store`] holds one replica's records in order, and one snapshot that replaces all records
//! before it. A store has no threads, so a simulated one can substitute for the real [`Log`];
//! [`Volatile`] stores nothing. The stores of a host live in its data [`Folder`], which only one
//! process may use at a time. A [`GroupCommit`] thread makes the writes of several replicas durable
//! together.
//!
//! Invariants:
//!
//! - Once [`Store::sync`] has returned, the next open either finds all earlier records, in order
//!   and unchanged, or fails and reports where the damage is.
//! - A record that was never synced is either found intact, and is durable from then on, or is
//!   silently discarded. [`log`] describes the one kind of damage that can be mistaken for such an
//!   unsynced tail.
//! - After any failed write or sync, a store rejects all further operations, because the operating
//!   system may have dropped the data and would report the next sync as successful.
//!
//! This crate does not interpret the contents of records.

#![expect(
    missing_docs,
    reason = "internal items have no comments that only repeat their names"
)]

pub mod commit;
mod descriptors;
pub mod disk;
mod error;
mod folder;
mod fragments;
pub mod log;
mod owner;
pub mod private;
mod replicas;
mod room;
mod shared;
mod store;

pub use commit::{Completed, GroupCommit, StoreId};
pub use error::StorageError;
pub use folder::StoppedFolder;
pub use folder::{BACKUP_FILE, Folder, SetAside, invitation, owner_file, read_invitation};
pub use fragments::{FRAGMENTS, FragmentFiles};
pub use log::Log;
pub use owner::NodeIdentity;
pub use replicas::Kept;
pub use room::Room;
pub use store::{
    LOG_PREFIX, Owner, RECORD_BYTES_MAX, Recovered, Snapshot, Store, Tail, Volatile, log_name,
};
pub use {owner::Stored, replicas::Replicas};
