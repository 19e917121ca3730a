//! The `backoff` protocol of Chockler, Malkhi and Reiter: the clients order the calls of a server
//! with n ≥ 6t + 1 replicas, t of which may lie.
//!
//! A client submits its call to all replicas, where it is *pending*, and contends for a
//! [turn](super::turns). The winner runs *rounds*. It gets the state and the pending calls from a
//! quorum, executes the calls, proposes the next version of the state, and commits it. The replicas
//! then reply to the callers. Each round has a *rank*, and a replica refuses ranks below the highest
//! that it has seen.
//!
//! | module | subject |
//! | --- | --- |
//! | `acceptor` | a replica's promises |
//! | `proposer` | a client's rounds |
//! | `state`, `message` | the formats |
//!
//! Versions and ranks are counted within a *term*. `bft` begins and ends the terms, so that the
//! constructor, backups and membership changes work as for other servers; see `bft::terms`.
//!
//! Invariant: the states that correct replicas commit form a single sequence, in which each is derived
//! from its predecessor. It depends neither on the turns nor on timing.

mod acceptor;
mod message;
mod proposer;
mod state;
#[cfg(test)]
mod tests;

pub use acceptor::Acceptor;
pub use message::{Answer, Holdings, Question, Rank};
pub use proposer::{Proposer, Step};
pub use state::{Stamp, State};

use cmsl_base::sorted::{Sort, SortedMap};
use std::cmp::Reverse;
use std::time::Duration;

use super::turns::Timing;
use cmsl_base::replication::backoff_quorum;

/// Maximum size of a server's objects, of a call, and of a reply.
pub const BYTES_MAX: usize = 64 << 10;

/// The turns of the clients. They only keep rounds from aborting each other, so a late answer is
/// harmless, and the delay may be an underestimate.
pub const TIMING: Timing = Timing {
    length: Duration::from_millis(50),
    delay: Duration::from_millis(5),
};

/// The size of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sizes {
    /// n
    pub replicas: usize,
    /// t
    pub liars: usize,
}

impl Sizes {
    /// Returns the size of a quorum.
    #[must_use]
    pub fn quorum(self) -> usize {
        backoff_quorum(self.replicas, self.liars)
    }

    /// Returns the number of replicas that must report something before it is believed.
    #[must_use]
    pub fn witnesses(self) -> usize {
        self.liars + 1
    }

    /// Returns the highest of the values that a correct replica has reached.
    fn vouched<T: Ord>(self, values: impl Iterator<Item = T>) -> Option<T> {
        let mut values: Vec<T> = values.collect();
        values.order_by(|one, other| other.cmp(one));
        values.into_iter().nth(self.witnesses() - 1)
    }

    /// Returns the first stamp that enough replicas have reported.
    fn first_confirmed(self, mut stamps: impl Iterator<Item = Stamp>) -> Option<Stamp> {
        let mut counts: SortedMap<Stamp, usize> = SortedMap::new();
        stamps.find(|stamp| {
            let count = counts.entry(*stamp).or_default();
            *count += 1;
            *count >= self.witnesses()
        })
    }
}

/// The state from which a term continues. It includes every call that has been answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Choice {
    /// Identifies the state.
    pub stamp: Stamp,
    /// Whether a quorum has committed it. Otherwise that must happen before it gets a successor.
    pub is_complete: bool,
}

/// Chooses a state from the holdings of at least a quorum. `completed` is a version that a quorum is
/// known to have committed. Returns `None` only if more than t replicas lie.
#[must_use]
pub fn choose(all: &[Holdings], completed: u64, sizes: Sizes) -> Option<Choice> {
    let mut all = all.to_vec();
    all.order_by_key(|it| Reverse(it.committed.version));
    let committed = sizes.first_confirmed(all.iter().map(|it| it.committed));
    all.order_by_key(|it| Reverse((it.proposed.version, it.proposer)));
    let proposed = sizes.first_confirmed(all.iter().map(|it| it.proposed));
    // A version is proposed only when its predecessor is complete.
    let highest = sizes.vouched(all.iter().map(|it| it.proposed.version))?;
    let completed = completed.max(highest.saturating_sub(1));
    let unfinished = [committed, proposed].into_iter().flatten();
    let (stamp, is_complete) = match unfinished.into_iter().find(|it| it.version > completed) {
        Some(stamp) => (stamp, false),
        None => (committed?, true),
    };
    Some(Choice { stamp, is_complete })
}
