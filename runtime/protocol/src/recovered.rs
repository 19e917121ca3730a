//! The stored state from which a replica restarts.

use std::fmt;

use super::Bytes;
use cmsl_base::wire::{Part, WireError};

/// The contents read back from stable storage.
#[derive(Debug, Clone, Default)]
pub struct Recovered {
    /// The latest durable snapshot, as emitted in a [`SaveSnapshot`](super::Output::SaveSnapshot).
    pub snapshot: Option<Part>,
    /// The records persisted after the snapshot, in order. Additional records from before the
    /// snapshot are harmless.
    pub records: Vec<Bytes>,
}

/// Error: stable storage contains data that this replica cannot have written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damaged {
    /// Description of the inconsistency.
    pub(crate) what: String,
}

impl fmt::Display for Damaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "damaged replica log: {}", self.what)
    }
}

impl std::error::Error for Damaged {}

impl Damaged {
    pub(crate) fn new(what: &str, error: WireError) -> Damaged {
        Damaged {
            what: format!("{what}: {error}"),
        }
    }
}
