//! How a replica follows `MayServe`, the host's instruction on whether it should lead.

use crate::executive::{Executive, RoleState};
use crate::{MayServe, Output};

/// A replica that `MayServe` asks to leave leadership to others campaigns anyway after this many
/// maximum election timeouts without a leader.
const LEADERLESS_TIMEOUTS: u32 = 10;

impl Executive {
    /// Returns whether this replica may lead. The host's request to leave leadership to others
    /// (`NotAgain`) is ignored until `leads_until`, which is set if no other replica becomes leader
    /// for a long time.
    pub(in crate::executive) fn may_lead(&self) -> MayServe {
        match self.may_lead {
            MayServe::NotAgain if self.now < self.leads_until => MayServe::Yes,
            may_lead => may_lead,
        }
    }

    /// Whether `MayServe` permits a campaign. A replica that should leave leadership to others
    /// campaigns only after a long time without a leader.
    pub(super) fn may_campaign(&mut self) -> bool {
        let patience = self.config.election_max * LEADERLESS_TIMEOUTS;
        let since = self.election.evidence.max(self.leads_until);
        if self.may_lead() == MayServe::NotAgain && self.now.since(since) > patience {
            self.leads_until = self.now + patience;
        }
        let is_needed = self.journal.open().is_some() && self.now.since(since) > patience;
        self.may_lead() == MayServe::Yes || (self.may_lead() == MayServe::NotYet && is_needed)
    }

    /// Whether this replica is the leader, and everything that it has begun is committed.
    pub(in crate::executive) fn has_finished_work(&self) -> bool {
        let RoleState::Leading(leader) = &self.role else {
            return false;
        };
        let is_busy = leader.has_proposals()
            || leader.reads.is_executing()
            || leader.journal.open().is_some();
        !is_busy && self.executor.unproposed() == 0
    }

    /// Makes a leader that may no longer lead step down as soon as it can.
    pub(in crate::executive) fn step_down_if_required(&mut self, out: &mut Vec<Output>) {
        let is_done = self.has_finished_work();
        let gives_way = match self.may_lead() {
            MayServe::Yes => false,
            MayServe::NotAgain | MayServe::NotYet => is_done,
            MayServe::HandOver => is_done && !self.hand_over(out),
            MayServe::No => true,
        };
        if gives_way {
            self.step_down(out);
        }
    }
}
