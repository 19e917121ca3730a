//! Abandoning a method that does not end.
//!
//! All replicas must agree whether a method has run, so it is abandoned by a draw in the total
//! order. A member that had ended the method by then might have answered its caller. So each member
//! first *suspends* the execution: it stops the method, and says so in its heartbeats. The draw is
//! stamped when all members have suspended it. If one has ended it instead, the others resume.

use super::Logical;
use super::batch::RecordedValue;
use super::epoch::Heartbeat;
use crate::protocol::{Output, RequestId};

impl Logical {
    /// An operator abandons the method of this request.
    pub(super) fn handle_abandon(&mut self, id: RequestId, out: &mut Vec<Output>) {
        if self.member.is_some() && self.vote.running_command() == Some(id) {
            self.vote.suspend(out);
            self.send_heartbeat(out);
        }
    }

    /// Suspends, resumes or abandons the current execution, as the other members' heartbeats say.
    pub(super) fn follow_abandonment(&mut self, out: &mut Vec<Output>) {
        let Some(member) = &self.member else {
            // The members have decided without it. If they abandoned the method, it learns the
            // draw.
            let execution = self.vote.execution();
            if self.vote.is_suspended
                && self
                    .epochs
                    .others()
                    .any(|other| other.execution > execution)
            {
                (self.vote.is_suspended, self.vote.drawn) = (false, None);
            }
            return;
        };
        let (execution, delivered) = (self.vote.execution(), self.store.delivered());
        let others = member
            .epoch
            .members
            .iter()
            .filter(|other| **other != self.me);
        let heard = others.map(|member| {
            self.epochs
                .other(member.replica_id)
                .filter(|other| other.member == *member)
        });
        let has_suspended = |other: Option<&Heartbeat>| {
            other.is_some_and(|other| other.is_suspended && other.execution == execution)
        };
        // One that has delivered more may have passed the execution because it is abandoned.
        let has_ended = |other: Option<&Heartbeat>| {
            other.is_some_and(|other| other.execution > execution && other.delivered <= delivered)
        };
        if heard.clone().any(has_ended) {
            self.vote.is_suspended = false;
        } else if self.vote.is_suspended {
            if heard.clone().all(has_suspended) {
                self.vote.drawn = Some(RecordedValue::abandonment(execution));
            }
        } else if heard.clone().any(has_suspended)
            && self.vote.running_command().is_some()
            && !self.vote.is_abandoned()
        {
            self.vote.suspend(out);
        }
    }
}
