//! The log index that a backup must reach.

use super::LogIndex;

/// What a serving replica knows about the changes that were answered before a backup began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackupPoint {
    /// The last of these changes has at most this index, provided that the replica still serves.
    pub log_index: LogIndex,
    /// Whether the other replicas have confirmed, since the backup began, that it still serves.
    pub is_confirmed: bool,
}
