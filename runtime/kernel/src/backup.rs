//! `BIN kernel backup` and `BIN kernel restore`: saves the state of the servers to one file, and
//! restores it.
//!
//! A backup is taken while the cluster runs, and includes every call that was acknowledged before it
//! began. It shows the servers at [one instant](crate::capture), as a power failure would leave them. A
//! server for which that is impossible is copied at its own time, and is named. A restore creates a new
//! cluster: an ordinary one with one host, or a Byzantine one. `BIN kernel rescue` makes the same
//! kind of file from the data folders of stopped hosts.

mod attempts;
mod blobs;
mod byzantine;
mod dump;
mod fetch;
mod file;
mod hosts;
mod instant;
mod manifest;
mod memory;
mod obstacles;
mod rehearsal;
mod report;
mod rescue;
mod restore;
mod selection;
mod series;
mod tokens;
mod verify;

pub(crate) use byzantine::{hash_of_backup, restore_configured, stored_backup};
pub use dump::{DumpSource, dump};
pub(crate) use dump::{contents_text, listed};
pub(crate) use fetch::directory_of;
pub use fetch::{BackupOptions, backup};
pub use memory::MemoryBackup;
pub use report::reported;
pub use rescue::{Rescue, rescue};
pub use restore::restore;
pub use selection::Selection;
pub(crate) use selection::title;
pub use series::backup_into;
pub use tokens::OldTokens;
pub use verify::{verify_cluster, verify_file};

use super::driver::StartError;
use crate::directory::Catalogue;
use crate::replication::CertifiedBackup;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Part;
use std::fmt;
use std::ops::Range;

/// A part with this bit in its id supplements the part of a server: it is the content of a blob store, or
/// the manifest in the case of the directory.
const SUPPLEMENT: u64 = 1 << 62;

fn is_server(part: ServerId) -> bool {
    part.0 & SUPPLEMENT == 0
}

/// A backup that is being written. It has one *part* for each server, the directory first, and the
/// supplements.
trait Sink {
    /// Whether it may be restored, and so needs one instant and the content of blob stores.
    const IS_RESTORABLE: bool = true;

    /// Starts the part of `server`, which is `bytes` long.
    fn begin(&mut self, server: ServerId, bytes: u64) -> Result<(), Failed>;
    fn append(&mut self, bytes: &[u8]) -> Result<(), Failed>;

    /// Writes a whole part.
    fn put(&mut self, server: ServerId, part: &[u8]) -> Result<(), Failed> {
        self.begin(server, part.len() as u64)?;
        self.append(part)
    }
}

/// Collects a single part.
impl Sink for Vec<u8> {
    fn begin(&mut self, _: ServerId, _: u64) -> Result<(), Failed> {
        Ok(())
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), Failed> {
        self.extend_from_slice(bytes);
        Ok(())
    }
}

/// A complete backup.
trait Source {
    /// Returns the servers that have a part, including the directory.
    fn servers(&self) -> Vec<ServerId>;
    /// Returns the length of a part, or `None` if the backup lacks it.
    fn length(&self, part: ServerId) -> Option<u64>;
    /// Reads a range of a part.
    fn read_range(&self, part: ServerId, range: Range<u64>) -> Result<Part, Failed>;

    fn read(&self, server: ServerId) -> Result<Part, Failed> {
        self.read_range(server, 0..self.length(server).unwrap_or(0))
    }
}

/// Decodes the directory in a backup of either kind of cluster.
fn catalogue_in(whole: &dyn Source) -> Result<Catalogue, Failed> {
    let directory = whole.read(ServerId::DIRECTORY)?;
    match CertifiedBackup::read(&directory) {
        Ok(certified) => byzantine::catalogue(&certified),
        Err(_) => hosts::catalogue(&directory),
    }
}

/// The error of a failed backup or restore.
#[derive(Debug)]
pub struct Failed(String);

impl Failed {
    fn new(what: impl fmt::Display) -> Self {
        Self(what.to_string())
    }
}

impl fmt::Display for Failed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Failed {}

impl From<StartError> for Failed {
    fn from(error: StartError) -> Self {
        Self::new(error)
    }
}

/// Formats a count as `1 server` or `2 servers`.
fn counted(servers: usize) -> String {
    format!("{servers} server{}", if servers == 1 { "" } else { "s" })
}

/// Prints warnings and notes to standard error, because scripts read the summary on standard output.
fn print_remarks(remarks: &[String]) {
    for remark in remarks {
        cmsl_object::output::log_line(format_args!("{remark}"));
    }
}
