//! The journal of nested calls: what must survive the leader of a method that calls other servers.
//!
//! Undo cannot recall what another server did, and a second execution of a method could take
//! another path. So a method hands in a *step* before its calls leave: which calls, under which
//! numbers, and everything that it has drawn so far (times, random numbers, answers). The step is
//! issued like a command; only then do the calls leave. A leader that finds a request with steps
//! and no end executes it again *before* anything else: on the same state and with the same draws
//! it repeats the same calls under the same numbers, and the servers answer from their tables.
//!
//! One method runs at a time, so one request is open at most, and between its first step and its
//! end nothing else enters. The steps leave with the method's own command; what stays is the
//! session and the last number for each server.

#[cfg(test)]
mod tests;

use super::command::{Command, Entry, What};
use super::{Executive, RoleState};
use crate::protocol::journal::{Journal, Open};
use crate::protocol::{Bytes, Journaled, Output, Request, RequestId, Step, Ticket};

impl Journal {
    /// Whether an entry may come next: while a request is open, no execution but its own.
    pub(super) fn takes(&self, entry: &Entry) -> bool {
        let open = self.open.as_ref();
        let is_execution = !matches!(entry.what, What::Members(_));
        !is_execution || open.is_none_or(|open| open.request.id == entry.id)
    }

    /// Whether these may be entered one after another.
    pub(super) fn takes_all(&self, entries: &[Entry]) -> bool {
        let mut journal = self.clone();
        entries.iter().all(|entry| {
            let takes = journal.takes(entry);
            journal.enter(entry);
            takes
        })
    }

    /// Enters what an execution did.
    pub(super) fn enter(&mut self, entry: &Entry) {
        let What::Journal { call, step } = &entry.what else {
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
    /// A method is about to call other servers.
    pub(super) fn handle_journal(&mut self, ticket: Ticket, step: Step, out: &mut Vec<Output>) {
        // One that was undone meanwhile is of no interest, and is told so.
        let Some(executing) = self.executor.executing_as(ticket) else {
            out.push(Output::Cancel { ticket });
            return;
        };
        executing.step = Some(step);
        self.propose_step(out);
    }

    /// Proposes the step that the execution in progress waits for, behind what was executed before
    /// it, once there is room.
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

    /// A step is issued: if the execution in progress waits for it, its calls may leave.
    pub(super) fn step_is_committed(&mut self, id: RequestId, out: &mut Vec<Output>) {
        if let Some(ticket) = self.executor.step_is_committed(id) {
            out.push(Output::Journaled { ticket });
        }
    }

    /// Executes the request that an earlier leader left open; true while nothing else may be
    /// executed.
    pub(super) fn resume_open(&mut self, out: &mut Vec<Output>) -> bool {
        let RoleState::Leading(leader) = &self.role else {
            return false;
        };
        let Some(request) = leader.journal.open() else {
            return false;
        };
        // Its steps must be issued: only then do its calls leave again.
        if !leader.has_proposals() {
            let request = request.clone();
            self.execute(request, out);
        }
        true
    }

    /// What the journal says to an execution of this request.
    pub(super) fn told(&self, id: RequestId) -> Option<Box<Journaled>> {
        let RoleState::Leading(leader) = &self.role else {
            return None;
        };
        leader.journal.tell(id)
    }

    /// What the issued command does to the journal.
    pub(super) fn journal_committed(&mut self, command: &Command) {
        for entry in &command.entries {
            self.check(self.journal.takes(entry), "an open request ends first");
            self.journal.enter(entry);
        }
    }
}
