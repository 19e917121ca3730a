//! Mutual exclusion by backoff, after Chockler, Malkhi and Reiter.
//!
//! A client asks all replicas for a *turn*. A replica answers FREE unless it has done so recently,
//! and otherwise LOCKED. The client wins if enough answers are FREE, and otherwise tries again after
//! a random pause whose range doubles each time. The replicas exchange no messages and store nothing.
//!
//! Invariant: two clients win at least [`Timing::length`] apart, provided that all clocks run at the
//! same rate. Both have a FREE from the same correct replica, which gives them more than
//! `length + 2 × delay` apart, and each counts that answer only within `2 × delay` of asking.

mod contender;
#[cfg(test)]
mod tests;

pub use contender::{Attempt, Contender, Rule};

use cmsl_base::wire_struct;
use std::time::Duration;

use super::ReplicaId;
use cmsl_base::clock::Time;

/// The length of a turn, and the assumed upper bound on the delay of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The time for which a winner is alone.
    pub length: Duration,
    /// Answers that take more than twice this long are ignored.
    pub delay: Duration,
}

/// The replicas that grant turns together. A client counts only answers that name the same group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// The epoch of a Byzantine cluster, and otherwise 0.
    pub epoch: u64,
    /// The members, ordered by id.
    pub replica_ids: Vec<ReplicaId>,
    /// Fixed when the server is created.
    pub timing: Timing,
}

/// The answer of a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// The group as the replica knows it.
    pub group: Group,
    /// FREE or LOCKED. Always LOCKED if the client has only asked for the group.
    pub is_free: bool,
}

/// Numbers of answers since a replica started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Attempts that the replica has answered with FREE.
    pub free: u64,
    /// Attempts that it has answered with LOCKED.
    pub locked: u64,
}

/// One replica's side of the protocol.
#[derive(Debug, Clone)]
pub struct Gate {
    timing: Timing,
    /// The epoch and the members, once they are known.
    group: Option<(u64, Vec<ReplicaId>)>,
    /// Whether the server has been created since this replica started, so that nobody has a turn.
    is_new: bool,
    locked_until: Time,
    /// The answers so far.
    pub counts: Counts,
}

impl Timing {
    /// Returns the time for which a replica stays locked after it has answered FREE.
    #[must_use]
    pub fn lock(self) -> Duration {
        self.length.saturating_add(self.delay.saturating_mul(2))
    }

    /// Returns the shortest pause after a lost attempt.
    #[must_use]
    pub fn unit(self) -> Duration {
        self.length.saturating_add(self.delay.saturating_mul(4))
    }
}

impl Gate {
    /// `is_new` must be false if the replica may have answered before, or joins an existing group.
    #[must_use]
    pub fn new(timing: Timing, is_new: bool) -> Self {
        Self {
            timing,
            group: None,
            is_new,
            locked_until: Time::ZERO,
            counts: Counts::default(),
        }
    }

    /// Notes the committed membership. After a restart or a change, the replica stays locked until
    /// every turn that was granted without its knowledge has ended.
    pub fn follow(&mut self, epoch: u64, replica_ids: Vec<ReplicaId>, now: Time) {
        let group = Some((epoch, replica_ids));
        if self.group != group {
            if !std::mem::take(&mut self.is_new) {
                self.locked_until = now + self.timing.lock();
            }
            self.group = group;
        }
    }

    /// Answers a client. It must not be called while a membership change may have committed
    /// elsewhere. Returns `None` before the first [`Gate::follow`].
    pub fn answer(&mut self, attempt: Attempt, now: Time) -> Option<Verdict> {
        let (epoch, replica_ids) = self.group.clone()?;
        let is_free = attempt == Attempt::Contend && now > self.locked_until;
        if is_free {
            self.locked_until = now + self.timing.lock();
            self.counts.free += 1;
        } else if attempt == Attempt::Contend {
            self.counts.locked += 1;
        }
        let group = Group {
            epoch,
            replica_ids,
            timing: self.timing,
        };
        Some(Verdict { group, is_free })
    }
}

wire_struct!(Group, 11, { epoch, replica_ids, timing });
wire_struct!(Verdict, 12, { group, is_free });

wire_struct!(Timing, 2, { length as Nanos, delay as Nanos });
