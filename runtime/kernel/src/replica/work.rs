//! The queue of operations on the *service*, the object that holds a server's state and runs its
//! methods. The operations run in order, one at a time.

use super::unreadable::load;
use super::{HostContext, InternalInput, Replica};
use crate::fatal::Fatal;
use crate::job::not_run;
use cmsl_base::wire::Part;
use cmsl_client::blob::Census;
use cmsl_object::{Frozen, Garbage, Service};
use cmsl_protocol::{Bytes, Execute, LogIndex, Output};
use std::collections::VecDeque;
use std::sync::mpsc::SyncSender;

/// The service of a replica, and the operations that wait for it.
pub(super) struct State {
    /// `None` while a method runs, or while a snapshot or a delta is loaded in the background.
    pub service: Option<Box<dyn Service>>,
    /// Whether a delta is being applied or undone in the background.
    pub is_applying: bool,
    pub work: VecDeque<Work>,
    /// The log index of the last committed command that the service has applied.
    pub committed: u64,
    /// Whether the data stored before this start is still being loaded.
    pub is_loading: bool,
    /// The latest census of a blob store, which is needed even while the service is away.
    pub census: Option<Census>,
}

impl State {
    pub fn new(service: Box<dyn Service>) -> Self {
        Self {
            service: Some(service),
            is_applying: false,
            work: VecDeque::new(),
            committed: 0,
            is_loading: true,
            census: None,
        }
    }

    pub fn assert_invariants(&self) {
        if self.service.is_some() {
            assert!(self.work.is_empty(), "no work waits for an idle service");
            assert!(
                !self.is_applying,
                "a delta in the background has the service"
            );
        }
    }
}

/// A queued operation on the service.
pub(super) enum Work {
    Execute(Execute),
    Apply(Bytes),
    Undo,
    DiscardUndo,
    Committed(LogIndex),
    Install {
        log_index: LogIndex,
        state: Part,
    },
    TakeSnapshot(LogIndex),
    /// Freezes the committed state for a backup's image.
    Freeze(SyncSender<Frozen>),
    /// One step of removing garbage.
    Sweep(Garbage),
}

impl Work {
    /// Converts a protocol output into work. Returns `None` if the output does not involve the
    /// service.
    pub(super) fn of(output: Output) -> Option<Work> {
        Some(match output {
            Output::Execute(execute) => Work::Execute(execute),
            Output::Apply { delta, .. } => Work::Apply(delta),
            Output::Undo => Work::Undo,
            Output::DiscardUndo => Work::DiscardUndo,
            Output::Committed { log_index } => Work::Committed(log_index),
            Output::Install { log_index, state } => Work::Install { log_index, state },
            Output::TakeSnapshot { log_index } => Work::TakeSnapshot(log_index),
            Output::Send { .. }
            | Output::Multicast { .. }
            | Output::Directory(_)
            | Output::Differs { .. }
            | Output::Wrong { .. }
            | Output::Repaired { .. }
            | Output::ValueRecorded { .. }
            | Output::Persist { .. }
            | Output::SaveSnapshot { .. }
            | Output::Journaled { .. }
            | Output::Cancel { .. }
            | Output::Reply { .. }
            | Output::Refused { .. }
            | Output::Votes { .. }
            | Output::Wake { .. } => return None,
        })
    }
}

impl Replica {
    /// Performs queued work until the queue is empty or the service is in use on another thread.
    pub(super) fn perform(
        &mut self,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) -> Result<(), Fatal> {
        if self.state.is_loading {
            self.versions.reviews_at = Some(self.machine.status().voted.0);
            self.read_in_background(cx);
        }
        while !self.state.work.is_empty() {
            self.prepare(cx, inner)?;
            let Some(mut service) = self.state.service.take() else {
                self.note_commits_ahead(cx);
                return Ok(());
            };
            let Some(work) = self.state.work.pop_front() else {
                break;
            };
            match work {
                Work::Execute(Execute { ticket, .. }) if self.versions.fit.is_unfit() => {
                    // The replica has stepped down, so the protocol discards this result.
                    inner.push_back(InternalInput::Executed(ticket, not_run(&[])));
                }
                Work::TakeSnapshot(_) if self.versions.is_outdated() => {
                    inner.push_back(InternalInput::SnapshotSkipped);
                }
                Work::Apply(_) | Work::Undo | Work::DiscardUndo | Work::Sweep(_)
                    if self.versions.fit.is_unfit() => {}
                Work::Execute(execute) => {
                    // The queue of a busy leader may never be empty while it has the service.
                    self.mark_in_background(service.as_mut(), cx);
                    self.attendant.uncommitted = service.uncommitted_agendas();
                    self.execute(execute, service, cx, inner);
                    continue;
                }
                Work::Apply(delta) if self.is_applied_in_background(&delta) => {
                    self.apply_in_background(delta, service, cx);
                    continue;
                }
                Work::Apply(delta) => self.reads(load(|| service.apply(&delta)), cx, inner)?,
                Work::Undo => {
                    self.versions.fit.undoes(self.state.committed);
                    if self.is_undone_in_background(service.as_ref()) {
                        self.undo_in_background(service, cx);
                        continue;
                    }
                    self.freeing(|| service.undo(), cx);
                }
                Work::DiscardUndo => {
                    // Without a log, the state can change while the index stays the same.
                    if !self.entry.protocol.policy().properties().has_log {
                        self.hashes.forget();
                    }
                    self.hashes.changed_after = Some(self.state.committed);
                    self.freeing(|| service.discard_undo(), cx);
                }
                Work::Committed(log_index) => {
                    self.state.committed = log_index.0;
                    self.update_may_serve(inner);
                    self.compare_if_due(service.as_ref(), cx);
                }
                Work::Install { log_index, state } => {
                    self.restores(load(|| service.restore(&state)), cx, inner)?;
                    self.state.committed = log_index.0;
                }
                Work::TakeSnapshot(log_index) => {
                    self.write_in_background(log_index, service.as_ref(), cx)
                }
                Work::Freeze(image) => self.freeze_for(&image, service.as_ref()),
                Work::Sweep(garbage) => self.sweep(garbage, service.as_mut(), cx),
            }
            self.put_back(service, cx, inner);
        }
        if let Some(mut service) = self.state.service.take() {
            self.mark_in_background(service.as_mut(), cx);
            self.note_incumbent(service.as_ref(), cx.program, inner);
            self.state.census = service.census();
            self.note_service(service.as_ref(), cx);
            self.state.service = Some(service);
        }
        self.watch_time(cx);
        self.after_work(cx, inner)
    }

    /// Returns the service to the replica after an operation.
    pub(super) fn put_back(
        &mut self,
        service: Box<dyn Service>,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) {
        self.note_surplus(service.as_ref(), cx, inner);
        self.time.follow(service.as_ref());
        self.note_service(service.as_ref(), cx);
        self.state.census = service.census();
        self.state.service = Some(service);
    }

    /// Prepares for the operation at the front of the queue.
    fn prepare(
        &mut self,
        cx: &mut HostContext<'_>,
        inner: &mut VecDeque<InternalInput>,
    ) -> Result<(), Fatal> {
        match self.state.work.front() {
            Some(Work::Install { .. }) => {
                self.hashes.forget();
                self.read_in_background(cx);
                Ok(())
            }
            Some(Work::Execute { .. }) => self.review(cx, inner),
            _ => Ok(()),
        }
    }
}
