//! The promises of one replica in one term. They must be durable before the replica answers.

use super::{Answer, Holdings, Question, Rank, Stamp, State};
use crate::Request;
use cmsl_base::clock::Time;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};

/// The durable state of a replica.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Acceptor {
    /// The term to which the other fields belong.
    pub term: u64,
    /// The number of changes in this term, which orders stored copies.
    changes: u64,
    /// Whether the replica has promised to accept nothing more in this term.
    is_sealed: bool,
    /// The highest rank seen.
    rank: Rank,
    proposer: Rank,
    /// `None` stands for version 0.
    proposed: Option<State>,
    committed: Option<State>,
}

impl Acceptor {
    /// Returns the state at the start of a term.
    #[must_use]
    pub fn first(term: u64) -> Self {
        Self {
            term,
            ..Self::default()
        }
    }

    /// Whether these promises were made after `other`.
    #[must_use]
    pub fn is_after(&self, other: &Self) -> bool {
        (self.term, self.changes) > (other.term, other.changes)
    }

    /// Whether the replica has promised to accept nothing more in this term.
    #[must_use]
    pub fn is_sealed(&self) -> bool {
        self.is_sealed
    }

    /// Makes that promise.
    pub fn seal(&mut self) {
        (self.is_sealed, self.changes) = (true, self.changes + 1);
    }

    /// Returns the latest committed state, unless that is version 0.
    #[must_use]
    pub fn committed(&self) -> Option<&State> {
        self.committed.as_ref()
    }

    /// Returns the committed and the proposed state, without repetitions and without version 0.
    #[must_use]
    pub fn states(&self) -> Vec<State> {
        let all = self.committed.iter().chain(&self.proposed);
        let mut states: Vec<State> = all.cloned().collect();
        states.dedup_by_key(|state| state.stamp());
        states
    }

    /// Returns the stamps of the states. `first` is that of version 0.
    #[must_use]
    pub fn holdings(&self, first: Stamp) -> Holdings {
        Holdings {
            committed: self.committed.as_ref().map_or(first, State::stamp),
            proposed: self.proposed.as_ref().map_or(first, State::stamp),
            proposer: self.proposer,
        }
    }

    /// Answers a client. `first` is version 0 of the term, and `time` the cluster clock.
    pub fn answer(
        &mut self,
        question: Question,
        first: &State,
        time: Time,
        pending: impl FnOnce() -> Vec<Request>,
    ) -> Answer {
        let answer = match question {
            _ if self.is_sealed => return Answer::Unavailable,
            Question::Propose(term, ..) | Question::Commit(term, ..) if term != self.term => {
                return Answer::Unavailable;
            }
            Question::Get(_, rank) if rank > self.rank => {
                self.rank = rank;
                let mut states = self.states();
                states.extend(self.committed.is_none().then(|| first.clone()));
                Answer::Got {
                    term: self.term,
                    holdings: self.holdings(first.stamp()),
                    states,
                    pending: pending(),
                    time,
                }
            }
            Question::Propose(_, rank, state) if rank >= self.rank => {
                (self.rank, self.proposer, self.proposed) = (rank, rank, Some(state));
                Answer::Accepted
            }
            Question::Commit(_, rank, state) if rank >= self.rank => {
                (self.rank, self.committed) = (rank, Some(state));
                Answer::Accepted
            }
            Question::Get(..) | Question::Propose(..) | Question::Commit(..) => {
                return Answer::Outranked(self.rank);
            }
        };
        self.changes += 1;
        answer
    }
}

/// The proposed state is stored only if it differs from the committed one.
impl Wire for Acceptor {
    const BYTES_MIN: usize = 53;

    fn write(&self, to: &mut Writer) {
        to.varint(self.term);
        to.varint(self.changes);
        to.bool(self.is_sealed);
        (self.rank, self.proposer).write(to);
        self.committed.write(to);
        let stamps = self.holdings(Stamp::default());
        let differs = stamps.proposed != stamps.committed;
        differs.then(|| self.proposed.clone()).write(to);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let (term, changes, is_sealed) = (from.varint()?, from.varint()?, from.bool()?);
        let (rank, proposer) = from.value()?;
        let (committed, proposed): (Option<State>, Option<Option<State>>) = from.value()?;
        Ok(Self {
            term,
            changes,
            is_sealed,
            rank,
            proposer,
            proposed: proposed.unwrap_or_else(|| committed.clone()),
            committed,
        })
    }
}
