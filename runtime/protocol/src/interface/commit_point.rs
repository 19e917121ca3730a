//! The position in the log up to which a client has seen a server's state.

use super::LogIndex;
use cmsl_base::random::Random;
use cmsl_base::wire_struct;

/// A committed command, as a client reports it with a
/// [local read](super::Input::LocalRead).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CommitPoint {
    pub log_index: LogIndex,
    /// Distinguishes the command from all others that were proposed for its index, also in a history
    /// that a restore has abandoned. A replica that has stored a command with this fingerprint may
    /// commit it. `None` if the replica that issued the commit point could not vouch for that.
    pub fingerprint: Option<u64>,
}

impl CommitPoint {
    /// Combines the values that identify a command into a fingerprint.
    pub(crate) fn fingerprint(words: impl IntoIterator<Item = u64>) -> u64 {
        let mix = |hash: u64, word: u64| Random::new(hash ^ word).bits();
        words.into_iter().fold(0, mix)
    }
}

wire_struct!(CommitPoint, 2, { log_index, fingerprint });
