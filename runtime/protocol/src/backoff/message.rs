//! The messages between a client and the replicas. The transport authenticates both, so nothing is
//! signed.

use super::{Stamp, State};
use crate::Request;
use cmsl_base::clock::Time;
use cmsl_base::{wire_enum, wire_struct};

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

wire_struct!(Rank, 24, { number, client });
wire_struct!(Holdings, 90, { committed, proposed, proposer });

wire_enum!(Question, 33, "backoff question" {
    0 => Get(epoch, rank),
    1 => Propose(term, rank, state),
    2 => Commit(term, rank, state),
});

wire_enum!(Answer, 1, "backoff answer" {
    0 => Got { term, holdings, states, pending, time },
    1 => Accepted,
    2 => Outranked(rank),
    3 => Unavailable,
});
