//! Postpones the record that a replica's new files have replaced its lost ones.
//!
//! Some protocols declare their storage complete as soon as it names a new incarnation. But that record
//! makes the loss final, and the lost files may still turn up. So it waits while the replica is *blank*:
//! it is not a member, and has stored nothing since its start.

use super::{HostContext, Replica};
use crate::effect::Effect;
use cmsl_protocol::Output;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blank {
    No,
    Yes,
    /// The replica is blank, and the record is waiting.
    Postponed,
}

impl Replica {
    /// Records that the replica has just started without the data that it once had.
    pub(crate) fn note_lost_data(&mut self) {
        if !self.volatile && !self.entry.properties().votes_once_caught_up {
            self.blank = Blank::Yes;
        }
    }

    /// Returns whether the record must wait.
    pub(super) fn postpones_vote(&mut self) -> bool {
        if self.blank == Blank::Yes {
            self.blank = Blank::Postponed;
        }
        self.blank == Blank::Postponed
    }

    /// Must be called before the outputs of a step take effect.
    pub(super) fn end_blank_period(&mut self, cx: &mut HostContext<'_>) {
        let stores = |output: &Output| {
            matches!(
                output,
                Output::Persist { .. }
                    | Output::SaveSnapshot {
                        write_sequence: Some(_),
                        ..
                    }
            )
        };
        let is_over = self.blank != Blank::No
            && (self.machine.outputs.iter().any(stores) || self.machine.status().votes);
        if is_over && std::mem::replace(&mut self.blank, Blank::No) == Blank::Postponed {
            let server = self.entry.id;
            cx.effects.push(Effect::Votes {
                server,
                again: true,
            });
        }
    }
}
