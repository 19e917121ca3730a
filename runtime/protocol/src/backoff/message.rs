//! The messages between a client and the replicas. The transport authenticates both, so nothing is
//! signed.

use super::{Stamp, State};
use crate::Request;
use cmsl_base::clock::Time;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};

/// The priority of a round. No two rounds have the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Rank {
    /// Rises with each round of a client.
    pub number: u64,
    /// The id of the client's session.
    pub client: u128,
}

/// The states that a replica holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Holdings {
    /// The latest state that was committed at the replica.
    pub committed: Stamp,
    /// The latest state that was proposed to it.
    pub proposed: Stamp,
    /// The rank of that proposal.
    pub proposer: Rank,
}

/// A message of a client. The number is the epoch for `Get`, and otherwise the term.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Question {
    /// Begins a round.
    Get(u64, Rank),
    /// Proposes a state.
    Propose(u64, Rank, State),
    /// Commits a state that a quorum has accepted in this round.
    Commit(u64, Rank, State),
}

/// The response of a replica, which it sends once its promise is durable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// The response to [`Question::Get`].
    Got {
        /// The replica's term.
        term: u64,
        /// The stamps of its states.
        holdings: Holdings,
        /// Those states, without repetitions.
        states: Vec<State>,
        /// The calls that it has not seen in a committed state.
        pending: Vec<Request>,
        /// Its cluster clock.
        time: Time,
    },
    /// The replica has stored the state.
    Accepted,
    /// The replica has seen this higher rank.
    Outranked(Rank),
    /// The replica is in another epoch or term, or between two.
    Unavailable,
}

fields!(Rank, 24, { number, client });
fields!(Holdings, 90, { committed, proposed, proposer });

impl Wire for Question {
    const BYTES_MIN: usize = 33;

    fn write(&self, to: &mut Writer) {
        match self {
            Self::Get(epoch, rank) => tagged!(to, 0, epoch, rank),
            Self::Propose(term, rank, state) => tagged!(to, 1, term, rank, state),
            Self::Commit(term, rank, state) => tagged!(to, 2, term, rank, state),
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match from.u8()? {
            0 => Self::Get(from.value()?, from.value()?),
            1 => Self::Propose(from.value()?, from.value()?, from.value()?),
            2 => Self::Commit(from.value()?, from.value()?, from.value()?),
            _ => return Err(WireError::BadTag("backoff question")),
        })
    }
}

impl Wire for Answer {
    const BYTES_MIN: usize = 1;

    fn write(&self, to: &mut Writer) {
        match self {
            Self::Got {
                term,
                holdings,
                states,
                pending,
                time,
            } => tagged!(to, 0, term, holdings, states, pending, time),
            Self::Accepted => to.u8(1),
            Self::Outranked(rank) => tagged!(to, 2, rank),
            Self::Unavailable => to.u8(3),
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match from.u8()? {
            0 => Self::Got {
                term: from.value()?,
                holdings: from.value()?,
                states: from.value()?,
                pending: from.value()?,
                time: from.value()?,
            },
            1 => Self::Accepted,
            2 => Self::Outranked(from.value()?),
            3 => Self::Unavailable,
            _ => return Err(WireError::BadTag("backoff answer")),
        })
    }
}
