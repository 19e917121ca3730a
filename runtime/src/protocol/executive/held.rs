//! What a device puts off until its records are durable.

use super::command::Ballot;
use crate::protocol::{Bytes, LogIndex, ReplicaId};

/// Something that may happen only after what it depends on is durable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Held {
    /// A message.
    Send {
        /// To whom.
        to: ReplicaId,
        /// The message.
        message: Bytes,
    },
    /// Step 1's message to all, and the device's own promise.
    Begin(Ballot),
    /// The device's own vote for its own proposal.
    OwnVote {
        /// In which ballot.
        ballot: Ballot,
        /// For which number.
        log_index: LogIndex,
    },
    /// The device holds what all others hold, and votes again.
    Remembers,
}
