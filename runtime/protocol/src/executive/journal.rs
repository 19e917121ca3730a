//! The journal of nested calls, which lets a method that calls other servers survive the loss of
//! the leader.
//!
//! A rollback cannot undo what another server has done, and a second execution of the method could
//! take a different path. A method therefore submits a *step* before its calls are sent. The step
//! lists the calls, their sequence numbers, and every nondeterministic value observed so far
//! (times, random numbers and replies). It is committed in a command, and only then are the calls
//! sent. The client may send a read-only call without a step.
//!
//! A request with steps but no final result is *open*. A leader that finds an open request executes
//! it again *before* anything else. Given the same state and the same recorded values, the method
//! repeats the same calls with the same sequence numbers, and the called servers reply from their
//! session tables.
//!
//! Only one method runs at a time, so at most one request is open, and no other execution enters
//! the log between its first step and its result. The command with the result removes the steps
//! from the journal. The journal then keeps only the session under which this server calls other
//! servers, and the last sequence number used for each of them.

#[cfg(test)]
mod tests;

use super::command::{Command, Entry, EntryKind};
use super::{Executive, RoleState};
use crate::journal::{Journal, Open};
use crate::{Bytes, Journaled, Output, Request, RequestId, Step, Ticket};

impl Journal {
    /// Whether `entry` may come next. While a request is open, no other request's execution may.
    pub(super) fn accepts(&self, entry: &Entry) -> bool {
        let open = self.open.as_ref();
        let is_execution = !matches!(
            entry.what,
            EntryKind::Members(_) | EntryKind::Declined { .. }
        );
        !is_execution || open.is_none_or(|open| open.request.id == entry.id)
    }

    /// Whether `entries` may be entered in this order.
    pub(super) fn accepts_all(&self, entries: &[Entry]) -> bool {
        let mut journal = self.clone();
        entries.iter().all(|entry| {
            let accepts = journal.accepts(entry);
            journal.enter(entry);
            accepts
        })
    }

    /// Updates the journal with one entry.
    pub(super) fn enter(&mut self, entry: &Entry) {
        let EntryKind::Journal { call, step } = &entry.what else {
            self.open.take_if(|open| open.request.id == entry.id);
            return;
        };
        self.count(step);
        let open = self.open.get_or_insert_with(|| Open {
            request: Request {
                id: entry.id,
                acknowledged: entry.acknowledged,
                call: Bytes::clone(call),
            },
            recorded_values: Vec::new(),
        });
        open.recorded_values
            .push(Bytes::clone(&step.recorded_values));
    }
}

impl Executive {
    /// Handles the step of a method that is about to call other servers.
    pub(super) fn handle_journal(&mut self, ticket: Ticket, step: Step, out: &mut Vec<Output>) {
        // Cancel an execution that has already been rolled back.
        let Some(executing) = self.executor.executing_as(ticket) else {
            out.push(Output::Cancel { ticket });
            return;
        };
        executing.step = Some(step);
        self.propose_step(out);
    }

    /// Proposes the pending step of the execution in progress, in one command with the finished
    /// executions that precede it. Does nothing if the leader has reached its limit of uncommitted
    /// proposals.
    pub(super) fn propose_step(&mut self, out: &mut Vec<Output>) {
        let RoleState::Leading(leader) = &self.role else {
            return;
        };
        if !leader.has_room(&self.config) {
            return;
        }
        let Some((entry, time)) = self.executor.take_step() else {
            return;
        };
        let (mut entries, before) = self.executor.take_batch();
        entries.push(entry);
        self.propose(entries, time.max(before), out);
    }

    /// Lets the execution in progress send its calls, if it is waiting for the step that has just
    /// been committed.
    pub(super) fn step_is_committed(&mut self, id: RequestId, out: &mut Vec<Output>) {
        if let Some(ticket) = self.executor.step_is_committed(id) {
            out.push(Output::Journaled { ticket });
        }
    }

    /// Executes the request that an earlier leader left open, once its steps are committed. Returns
    /// whether a request is open, in which case nothing else may be executed.
    pub(super) fn resume_open(&mut self, out: &mut Vec<Output>) -> bool {
        let RoleState::Leading(leader) = &self.role else {
            return false;
        };
        let Some(request) = leader.journal.open() else {
            return false;
        };
        // The request's steps must be committed before its calls are sent again.
        if !leader.has_proposals() {
            let request = request.clone();
            self.execute(request, out);
        }
        true
    }

    /// Returns the journal state to pass to an execution of request `id`.
    pub(super) fn journaled_for(&self, id: RequestId) -> Option<Box<Journaled>> {
        let RoleState::Leading(leader) = &self.role else {
            return None;
        };
        leader.journal.tell(id)
    }

    /// Updates the journal with a committed command.
    pub(super) fn journal_committed(&mut self, command: &Command) {
        for entry in &command.entries {
            self.check(
                self.journal.accepts(entry),
                "an open request finishes before any other execution",
            );
            self.journal.enter(entry);
        }
    }
}
