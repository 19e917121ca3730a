//! Numbered moves, whose outcome the log decides.
//!
//! The driver numbers its requests for other members, and each [configuration](super::members) names
//! its move and a [stage](MoveStage). These pairs only increase along the log. So if one leader is told
//! to make a move and another to cancel it, the first command wins, and a leader that acts on an old
//! request changes nothing.
//!
//! The last command of a move keeps the members. They commit it themselves, and a replica votes only
//! if it has stored all earlier commands, so the former members are no longer needed after it. To
//! cancel a move is to propose that command at once.
//!
//! An only replica first adds its successor, whose vote it then needs to remove itself. It therefore
//! never hands the group to a replica that has not stored the state.

use std::collections::BTreeSet;

use super::Executive;
use super::configuration::Configuration;
use crate::{MoveProgress, MoveStage, Output, ReplicaId};

/// The driver's latest request.
#[derive(Debug, Clone, Default)]
pub(super) struct RequestedMove {
    number: u64,
    /// `None` if the move is to be cancelled.
    target: Option<Configuration>,
}

impl Executive {
    pub(super) fn handle_move(
        &mut self,
        number: u64,
        replica_ids: BTreeSet<ReplicaId>,
        out: &mut Vec<Output>,
    ) {
        let target = Configuration::new(replica_ids.into_iter().collect());
        self.members.requested = RequestedMove { number, target };
        self.retry_membership_change(out);
    }

    /// Whether the group's moves are numbered, so that a target without a number is out of date.
    pub(super) fn has_numbered_moves(&self) -> bool {
        self.members.requested.number > 0 || self.configuration().last_move().number > 0
    }

    /// Returns the configuration that takes a move to its next stage, unless all moves have ended.
    pub(super) fn next_stage(&self) -> Option<Configuration> {
        let (current, requested) = (self.configuration(), &self.members.requested);
        let (last, number, stage) = (current.last_move(), requested.number, MoveStage::Ended);
        let next = match (&requested.target, current.replica_ids()) {
            _ if last.stage == MoveStage::Switched => current.at(last.number, stage),
            _ if last >= (MoveProgress { number, stage }) => return None,
            (None, _) => current.at(number, stage),
            (Some(target), [only]) if last.number < number && target.position(*only).is_none() => {
                let both = [target.replica_ids(), &[*only]].concat();
                Configuration::new(both)?.at(number, MoveStage::Joint)
            }
            (Some(target), _) => target.at(number, MoveStage::Switched),
        };
        self.check(next.last_move() > last, "moves only advance");
        Some(next)
    }
}
