//! The log index that a backup must reach.

use super::LogIndex;

/// The read index of a backup, and the state of its confirmation round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackupPoint {
    /// Covers every call that was answered before the backup began, once it is confirmed.
    pub log_index: LogIndex,
    /// Whether the other replicas have confirmed, since the backup began, that this one is current.
    pub is_confirmed: bool,
}
