//! Abandoning a method that does not terminate, and storing the end of a slow one so that its replay is spared.
//!
//! All replicas must agree on whether a method has run, so a method is abandoned by committing a
//! special recorded value to the log. However, a member that has finished the method by then might
//! already have replied to the caller. So each member first *suspends* the execution: it stops the
//! method and reports this in its heartbeats. The recorded value is stamped only when all members
//! have suspended the execution. If any member has finished the method instead, the others resume
//! it.

use super::batch::RecordedValue;
use super::epoch::Heartbeat;
use super::store::Record;
use super::{Logical, Pending};
use crate::{Execution, Output, RequestId, Ticket};

impl Logical {
    /// Handles an operator's order to abandon the method of request `id`.
    pub(super) fn handle_abandon(&mut self, id: RequestId, out: &mut Vec<Output>) {
        let is_running = self.executor.running_command() == Some(id);
        if self.member.is_some() && is_running && self.may_suspend() {
            self.executor.suspend(out);
            self.send_heartbeat(out);
        }
    }

    fn may_suspend(&self) -> bool {
        let (executor, stored) = (&self.executor, self.store.finished);
        executor.running_command().is_some()
            && !executor.is_abandoned()
            && self.replays.may_abandon(
                stored,
                executor.execution(),
                executor.has_successor(),
                self.now,
            )
    }

    /// Ends an execution, at once or when it is stored as finished.
    pub(super) fn handle_executed(
        &mut self,
        ticket: Ticket,
        execution: Execution,
        out: &mut Vec<Output>,
    ) {
        let executor = &self.executor;
        let is_command = executor.running_command().is_some() && ticket == executor.ticket;
        let record = self.replays.record(
            self.store.finished,
            executor.execution(),
            self.version,
            self.now,
        );
        match record.filter(|_| is_command) {
            Some(finished) => {
                self.write(Record::Finished(finished));
                self.replays.hold(ticket, execution);
                self.stable.hold(Pending::Executed(ticket));
            }
            None => self
                .executor
                .end(ticket, execution, &self.config.settings, out),
        }
    }

    /// Suspends, resumes or abandons the current execution, based on the other members' heartbeats.
    pub(super) fn follow_abandonment(&mut self, out: &mut Vec<Output>) {
        let Some(member) = &self.member else {
            // This replica is not a member. If another replica has moved on to a later execution,
            // the members have decided without this replica, which therefore stops waiting. If they
            // abandoned the method, the recorded value arrives during catch-up.
            let execution = self.executor.execution();
            if self.executor.is_suspended
                && self
                    .epochs
                    .others()
                    .any(|other| other.execution > execution)
            {
                (self.executor.is_suspended, self.executor.local_value) = (false, None);
            }
            return;
        };
        let (execution, delivered) = (self.executor.execution(), self.store.delivered());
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
        // A member that has committed more commands than this one may have moved on because the
        // method was abandoned, so its progress does not prove that the method finished.
        let has_ended = |other: Option<&Heartbeat>| {
            other.is_some_and(|other| other.execution > execution && other.delivered <= delivered)
        };
        if heard.clone().any(has_ended) {
            self.executor.is_suspended = false;
        } else if self.executor.is_suspended {
            if heard.clone().all(has_suspended) {
                self.executor.local_value = Some(RecordedValue::abandonment(execution));
            }
        } else if heard.clone().any(has_suspended) && self.may_suspend() {
            self.executor.suspend(out);
        }
    }
}
