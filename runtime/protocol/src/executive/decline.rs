//! Answers a request without executing it, even while a method is running. That breaks a deadlock, or
//! cancels the call of an abandoned method.
//!
//! The refusal is a log entry, and its reply is sent once it is committed, so no later leader executes the
//! request. It affects no other sequence number: earlier requests of the session still run, and later ones
//! wait for those.

#[cfg(test)]
mod tests;

use super::command::{Entry, EntryKind};
use super::execution::Decision;
use super::{Executive, RoleState};
use crate::{Bytes, Output, Refusal, RequestId};

impl Executive {
    pub(super) fn handle_decline(&mut self, id: RequestId, reply: Bytes, out: &mut Vec<Output>) {
        let why = match (self.turn(id, 0), &self.role) {
            (Decision::Answer(reply), _) => return out.push(Output::Reply { id, reply }),
            (_, RoleState::Following | RoleState::Trying(_)) => Refusal::Redirect {
                hint: self.leader_hint(),
            },
            (Decision::Refuse(why), _) => why,
            (Decision::Pending, _) => return,
            (_, RoleState::Leading(leader)) if !leader.has_room(&self.config) => Refusal::Busy,
            (Decision::Early | Decision::Run, RoleState::Leading(leader)) => {
                let (time, what) = (leader.tail_time(), EntryKind::Declined { reply });
                return self.propose(
                    vec![Entry {
                        id,
                        acknowledged: 0,
                        what,
                    }],
                    time,
                    out,
                );
            }
        };
        out.push(Output::Refused { id, why });
    }
}
