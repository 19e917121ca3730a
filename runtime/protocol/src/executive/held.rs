//! The actions that a replica defers until its records are durable.

use super::command::Ballot;
use crate::{Bytes, LogIndex, ReplicaId};

/// An action that may be performed only after the writes that it depends on are durable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Held {
    Send {
        to: ReplicaId,
        message: Bytes,
    },
    /// Announce the candidate's new ballot with `NextBallot`, and count the candidate's own
    /// promise.
    Begin(Ballot),
    /// Count the leader's vote for its own proposal.
    OwnVote {
        ballot: Ballot,
        log_index: LogIndex,
    },
    /// Resume voting after recovery from stale or lost storage.
    ResumeVoting,
}
