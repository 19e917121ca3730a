//! The records that a replica writes to stable storage.
//!
//! Replaying the records in the order of writing restores the persistent state. Replaying a record
//! twice, or replaying one that a later snapshot covers, has no effect.

use cmsl_base::wire_enum;
use std::sync::Arc;

use super::command::{Ballot, Command, CommandId, Vote};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// The replica started a ballot of its own, and promised it.
    Tried(Ballot),
    /// The replica promised a ballot.
    Promised(Ballot),
    /// The replica voted, which also promises the vote's ballot.
    Voted(Vote),
    /// All commands up to this one are committed. Their contents are in the replica's votes.
    Committed(CommandId),
    /// This command is committed, and the replica has no vote for it.
    Learnt(Arc<Command>),
    /// Recovery from stale storage is complete: the replica has adopted the state of all its peers,
    /// none of which had promised a ballot above this one.
    PeerState(Ballot),
}

wire_enum!(Record, 1 + Ballot::BYTES_MIN, "record" {
    1 => Tried(ballot),
    2 => Promised(ballot),
    3 => Voted(vote),
    4 => Committed(id),
    5 => Learnt(command),
    6 => PeerState(ballot),
});
