//! Support for the model checker: elections without a clock, and normalisation of replicas that
//! behave identically.
//!
//! If the clock is frozen and every duration in the [`Config`](super::Config) is zero, every
//! timeout expires immediately and no peer counts as reachable. Each time-dependent decision then
//! has a fixed outcome, and no random number is generated. The timestamps and counters that remain
//! in a replica have no effect on its behaviour.

use super::election::Election;
use super::{Ballot, Executive, RoleState};
use crate::{Output, Reason};
use cmsl_base::clock::Time;

impl Executive {
    /// Starts a ballot immediately, regardless of the clock and of any current leader.
    pub fn stand_now(&mut self, out: &mut Vec<Output>) {
        self.campaign(Reason::Silence, out);
        self.end_step(false, out);
    }

    /// Returns the highest ballot promised.
    #[must_use]
    pub fn promise(&self) -> Ballot {
        self.next_ballot
    }

    /// Writes the records that were deferred until the next write, and resets the state that has no
    /// effect while the clock is frozen: peer contact times, event counters, and the numbers of
    /// completed writes and executions.
    pub fn forget_incidentals(&mut self, out: &mut Vec<Output>) {
        self.stable.flush_lazy();
        self.stable.end_step(self.now, out);
        self.stable.forget_write_sequences();
        let highest_seen = self.election.highest_seen();
        self.election = Election::new(&self.config);
        self.election.saw(highest_seen);
        self.executor.forget_times();
        self.reset_catch_up_backoff();
        (self.wake, self.garbage) = (Time::NEVER, 0);
        if let RoleState::Leading(leader) = &mut self.role {
            leader.forget_times();
        }
    }
}
