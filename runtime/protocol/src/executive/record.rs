//! The records that a replica writes to stable storage.
//!
//! Replaying the records in the order of writing restores the persistent state. Replaying a record
//! twice, or replaying one that a later snapshot covers, has no effect.

use std::sync::Arc;

use super::command::{Ballot, Command, CommandId, Vote};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};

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

impl Wire for Record {
    const BYTES_MIN: usize = 1 + Ballot::BYTES_MIN;

    fn write(&self, to: &mut Writer) {
        match self {
            Record::Tried(ballot) => {
                to.u8(1);
                ballot.write(to);
            }
            Record::Promised(ballot) => {
                to.u8(2);
                ballot.write(to);
            }
            Record::Voted(vote) => {
                to.u8(3);
                vote.write(to);
            }
            Record::Committed(id) => {
                to.u8(4);
                id.write(to);
            }
            Record::Learnt(command) => {
                to.u8(5);
                command.write(to);
            }
            Record::PeerState(ballot) => {
                to.u8(6);
                ballot.write(to);
            }
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match from.u8()? {
            1 => Record::Tried(Ballot::read(from)?),
            2 => Record::Promised(Ballot::read(from)?),
            3 => Record::Voted(Vote::read(from)?),
            4 => Record::Committed(CommandId::read(from)?),
            5 => Record::Learnt(Arc::new(Command::read(from)?)),
            6 => Record::PeerState(Ballot::read(from)?),
            _ => return Err(WireError::BadTag("record")),
        })
    }
}
