//! What a device begins with.

use std::fmt;

use super::Bytes;
use crate::wire::{Part, WireError};

/// What stable storage gave back.
#[derive(Debug, Clone, Default)]
pub struct Recovered {
    /// The latest durable snapshot, as an [`SaveSnapshot`](super::Output::SaveSnapshot) held it.
    pub snapshot: Option<Part>,
    /// The records persisted since, in order; more of them, from before, do no harm.
    pub records: Vec<Bytes>,
}

/// Stable storage holds something that this device cannot have written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damaged {
    /// What does not fit.
    pub(super) what: String,
}

impl fmt::Display for Damaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "damaged replica log: {}", self.what)
    }
}

impl std::error::Error for Damaged {}

impl Damaged {
    pub(super) fn new(what: &str, error: WireError) -> Damaged {
        Damaged {
            what: format!("{what}: {error}"),
        }
    }
}
