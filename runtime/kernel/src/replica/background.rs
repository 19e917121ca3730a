//! Work on a server's state that is too slow for the core (the `Host` state machine), and so runs
//! on another thread: serialising a snapshot, loading a snapshot with the commands that follow it,
//! applying or undoing a large delta, collecting garbage, and freeing large values.
//!
//! Serialising blocks nothing, because the state is [frozen](Service::freeze) first. Loading and
//! applying take the *service*, the object that holds the state, out of the replica until the task is
//! done, so the server executes nothing in that time.

use super::show::{SerializeState, Shown};
use super::unreadable::load;
use super::work::Work;
use super::{ClientId, HostContext, InternalInput, Replica};
use crate::effect::Effect;
use crate::fatal::Fatal;
use crate::job::Incarnation;
use cmsl_base::identity::ServerId;
use cmsl_base::thread::contain;
use cmsl_base::wire::Part;
use cmsl_object::{Damaged, Frozen, Garbage, Marking, Service, disposal};
use cmsl_protocol::{Bytes, LogIndex};
use std::any::Any;
use std::collections::VecDeque;

/// Snapshots and deltas that together exceed this size are loaded in the background.
const BYTES_MAX: usize = 1 << 20;
/// A delta that exceeds this size can take more than a millisecond, and is applied in the background.
const DELTA_BYTES_MAX: usize = 16 << 10;
/// The same for the number of objects that an undo restores or drops.
const UNDONE_OBJECTS_MAX: usize = 16 << 10;
/// If more than this is waiting to be applied, the core applies it. That stops the host from accepting
/// commands faster than it can apply them.
const BACKLOG_BYTES_MAX: usize = 64 << 20;

/// Work to run outside the core.
pub struct BackgroundTask {
    server: ServerId,
    incarnation: Incarnation,
    what: TaskKind,
}

enum TaskKind {
    Write(LogIndex, Frozen),
    Measure(Frozen),
    /// Encodes a backup's image, and delivers the result itself.
    Encode(Box<dyn FnOnce() + Send>),
    Show(ClientId, SerializeState),
    Read(Reading),
    Apply(Box<dyn Service>, Bytes),
    Undo(Box<dyn Service>),
    Mark(Marking),
    /// Frees the objects that one step has removed, before the next step for the rest of the garbage.
    Free(Box<dyn Send>, Garbage),
    /// Drops a value, because freeing a large amount of memory is slow too.
    Drop(Box<dyn Any + Send>),
}

/// A service, with the snapshot and deltas to load into it.
struct Reading {
    service: Box<dyn Service>,
    work: VecDeque<Work>,
    result: Result<(), Damaged>,
    /// Whether this is the data stored before the replica started.
    is_loading: bool,
}

/// The result of a [`BackgroundTask`].
pub struct Done {
    server: ServerId,
    incarnation: Incarnation,
    what: TaskResult,
}

enum TaskResult {
    Written(LogIndex, Vec<u8>),
    /// The serialised size of the state, in bytes.
    Measured(usize),
    Shown(ClientId, Shown),
    Read(Reading),
    Applied(Box<dyn Service>, Result<(), Damaged>),
    Found(Garbage),
    Dropped,
    Panicked(String),
}

impl BackgroundTask {
    /// Returns an effect that drops a potentially large value in the background.
    pub(crate) fn drop(server: ServerId, what: impl Any + Send) -> Effect {
        Self::detached(server, TaskKind::Drop(Box::new(what)))
    }

    pub(super) fn encode(server: ServerId, encode: Box<dyn FnOnce() + Send>) -> Effect {
        Self::detached(server, TaskKind::Encode(encode))
    }

    /// Returns an effect for a task whose result concerns no replica.
    fn detached(server: ServerId, what: TaskKind) -> Effect {
        let incarnation = Incarnation::default();
        Effect::BackgroundTask(Box::new(BackgroundTask {
            server,
            incarnation,
            what,
        }))
    }

    /// Whether the task may run at low priority, because no client is waiting for it.
    #[must_use]
    pub fn can_wait(&self) -> bool {
        !matches!(
            self.what,
            TaskKind::Read(_) | TaskKind::Apply(..) | TaskKind::Undo(_) | TaskKind::Show(..)
        )
    }

    /// Whether the task holds an encoding of the whole state.
    pub(crate) fn encodes(&self) -> bool {
        matches!(
            self.what,
            TaskKind::Write(..) | TaskKind::Measure(_) | TaskKind::Encode(_) | TaskKind::Show(..)
        )
    }

    /// Runs the task. May be called on any thread.
    #[must_use]
    pub fn run(self) -> Done {
        Done {
            server: self.server,
            incarnation: self.incarnation,
            what: contain(|| self.what.run()).unwrap_or_else(TaskResult::Panicked),
        }
    }
}

impl TaskKind {
    fn run(self) -> TaskResult {
        match self {
            TaskKind::Write(log_index, frozen) => TaskResult::Written(log_index, frozen()),
            // A `Part` frees a large buffer in steps, which a `Vec` would not.
            TaskKind::Measure(frozen) => TaskResult::Measured(Part::from(frozen()).len()),
            TaskKind::Show(client, state) => TaskResult::Shown(client, state()),
            TaskKind::Read(mut reading) => {
                reading.run();
                TaskResult::Read(reading)
            }
            TaskKind::Apply(mut service, delta) => {
                let result = load(|| service.apply(&delta));
                TaskResult::Applied(service, result)
            }
            TaskKind::Undo(mut service) => {
                service.undo();
                TaskResult::Applied(service, Ok(()))
            }
            TaskKind::Mark(marking) => TaskResult::Found(marking()),
            TaskKind::Free(objects, garbage) => {
                drop(objects);
                match garbage.is_empty() {
                    true => TaskResult::Dropped,
                    false => TaskResult::Found(garbage),
                }
            }
            TaskKind::Encode(encode) => {
                encode();
                TaskResult::Dropped
            }
            TaskKind::Drop(what) => {
                drop(what);
                TaskResult::Dropped
            }
        }
    }
}

impl Done {
    pub(crate) fn server(&self) -> ServerId {
        self.server
    }

    /// Drops the result in the background, because its replica no longer exists.
    pub(crate) fn forget(self, effects: &mut Vec<Effect>) {
        if !matches!(self.what, TaskResult::Dropped) {
            effects.push(BackgroundTask::drop(self.server, self.what));
        }
    }
}

impl Reading {
    /// Performs the queued work, stopping at the first error.
    fn run(&mut self) {
        while self.result.is_ok()
            && let Some(work) = self.work.pop_front()
        {
            match work {
                Work::Install { state, .. } => self.result = load(|| self.service.restore(&state)),
                Work::Apply(delta) => self.result = load(|| self.service.apply(&delta)),
                Work::Undo => self.service.undo(),
                Work::DiscardUndo => self.service.discard_undo(),
                Work::Committed(_) => {}
                Work::Execute { .. } | Work::Freeze(_) | Work::TakeSnapshot(_) | Work::Sweep(_) => {
                    unreachable!("only loading work is passed to the background")
                }
            }
        }
    }
}

/// Returns the number of bytes that `work` loads and the log index that it reaches, if any. Returns
/// `None` if `work` is not part of loading.
fn reads(work: &Work) -> Option<(usize, Option<LogIndex>)> {
    match work {
        Work::Install { log_index, state } => Some((state.len(), Some(*log_index))),
        Work::Apply(delta) => Some((delta.len(), None)),
        Work::Committed(log_index) => Some((0, Some(*log_index))),
        Work::Undo | Work::DiscardUndo => Some((0, None)),
        Work::Execute { .. } | Work::Freeze(_) | Work::TakeSnapshot(_) | Work::Sweep(_) => None,
    }
}

impl Replica {
    /// Serialises the current state in the background.
    pub(super) fn write_in_background(
        &self,
        log_index: LogIndex,
        service: &dyn Service,
        cx: &mut HostContext<'_>,
    ) {
        self.run_task(TaskKind::Write(log_index, service.freeze()), cx);
    }

    /// Measures the serialised size of the current state in the background.
    pub(super) fn measure_in_background(&self, service: &dyn Service, cx: &mut HostContext<'_>) {
        self.run_task(TaskKind::Measure(service.freeze()), cx);
    }

    /// Serialises the state for an inspecting client in the background.
    pub(super) fn show_in_background(
        &self,
        client: ClientId,
        state: SerializeState,
        cx: &mut HostContext<'_>,
    ) {
        self.run_task(TaskKind::Show(client, state), cx);
    }

    /// Starts looking for garbage in the background, if a collection is due.
    pub(super) fn mark_in_background(&self, service: &mut dyn Service, cx: &mut HostContext<'_>) {
        if !self.versions.fit.is_unfit()
            && let Some(marking) = service.marking()
        {
            self.run_task(TaskKind::Mark(marking), cx);
        }
    }

    /// Removes some garbage from the state, and frees it in the background.
    pub(super) fn sweep(
        &self,
        mut garbage: Garbage,
        service: &mut dyn Service,
        cx: &mut HostContext<'_>,
    ) {
        let objects = service.sweep(&mut garbage);
        self.run_task(TaskKind::Free(objects, garbage), cx);
    }

    /// Runs an operation that drops values, and leaves it to the background to free the large ones.
    pub(super) fn freeing(&self, operation: impl FnOnce(), cx: &mut HostContext<'_>) {
        let postponed = disposal::within_budget(operation);
        if !postponed.is_empty() {
            cx.effects
                .push(BackgroundTask::drop(self.entry.id, postponed));
        }
    }

    pub(super) fn is_applied_in_background(&self, delta: &[u8]) -> bool {
        let waiting = self.state.work.iter().filter_map(reads);
        let is_staged =
            delta == cmsl_object::dump::INSTALLATION || delta.ends_with(cmsl_object::SWITCH);
        (delta.len() > DELTA_BYTES_MAX || is_staged)
            && !self.state.is_loading
            && self.entry.id != ServerId::DIRECTORY
            && waiting.map(|(bytes, _)| bytes).sum::<usize>() <= BACKLOG_BYTES_MAX
    }

    pub(super) fn apply_in_background(
        &mut self,
        delta: Bytes,
        service: Box<dyn Service>,
        cx: &mut HostContext<'_>,
    ) {
        self.state.is_applying = true;
        self.run_task(TaskKind::Apply(service, delta), cx);
    }

    pub(super) fn is_undone_in_background(&self, service: &dyn Service) -> bool {
        service.undo_size() > UNDONE_OBJECTS_MAX && !self.state.is_loading
    }

    pub(super) fn undo_in_background(
        &mut self,
        service: Box<dyn Service>,
        cx: &mut HostContext<'_>,
    ) {
        self.attendant.uncommitted.clear();
        self.state.is_applying = true;
        self.run_task(TaskKind::Undo(service), cx);
    }

    fn run_task(&self, what: TaskKind, cx: &mut HostContext<'_>) {
        let (server, incarnation) = (self.entry.id, self.incarnation.clone());
        let background = Box::new(BackgroundTask {
            server,
            incarnation,
            what,
        });
        cx.effects.push(Effect::BackgroundTask(background));
    }

    /// Moves the loading work at the front of the queue to the background if it exceeds
    /// [`BYTES_MAX`].
    pub(super) fn read_in_background(&mut self, cx: &mut HostContext<'_>) {
        let server = self.entry.id;
        let next = || self.state.work.iter().map_while(reads);
        let bytes: usize = next().map(|(bytes, _)| bytes).sum();
        if server == ServerId::DIRECTORY || bytes <= BYTES_MAX {
            return;
        }
        let count = next().count();
        let last = next().filter_map(|(_, log_index)| log_index).last();
        let Some(service) = self.state.service.take() else {
            return;
        };
        if let Some(LogIndex(last)) = last {
            self.state.committed = last;
        }
        let rest = self.state.work.split_off(count);
        let reading = Reading {
            service,
            work: std::mem::replace(&mut self.state.work, rest),
            result: Ok(()),
            is_loading: self.state.is_loading,
        };
        self.versions.fit.is_reading = true;
        self.run_task(TaskKind::Read(reading), cx);
    }

    /// Handles the result of a background task.
    pub(crate) fn task_done(&mut self, done: Done, cx: &mut HostContext<'_>) -> Result<(), Fatal> {
        if done.incarnation != self.incarnation {
            done.forget(cx.effects);
            return Ok(());
        }
        let mut inner = VecDeque::new();
        match done.what {
            TaskResult::Written(log_index, state) => {
                let former = self.machine.snapshot();
                let taken = InternalInput::SnapshotTaken(log_index, state.into());
                self.drain(VecDeque::from([taken]), cx)?;
                self.backups.has_snapshot = true;
                cx.effects.push(BackgroundTask::drop(self.entry.id, former));
            }
            TaskResult::Measured(bytes) => self.measured(bytes, cx)?,
            TaskResult::Shown(client, shown) => self.begin_to_show(client, shown, cx),
            TaskResult::Found(garbage) => {
                self.state.work.push_back(Work::Sweep(garbage));
                self.perform(cx, &mut inner)?;
            }
            TaskResult::Dropped => {}
            TaskResult::Panicked(why) => return Err(Fatal::Panicked(self.entry.id, why)),
            TaskResult::Applied(service, result) => {
                self.state.is_applying = false;
                self.reads(result, cx, &mut inner)?;
                self.put_back(service, cx, &mut inner);
                self.show_postponed(cx);
                self.perform(cx, &mut inner)?;
            }
            TaskResult::Read(mut reading) => {
                reading.work.append(&mut self.state.work);
                self.state.work = reading.work;
                self.state.is_loading = reading.is_loading;
                self.versions.fit.is_reading = false;
                self.restores(reading.result, cx, &mut inner)?;
                self.note_surplus(reading.service.as_ref(), cx, &mut inner);
                self.state.service = Some(reading.service);
                if self.state.is_loading {
                    self.finish_loading(cx)?;
                }
                self.update_may_serve(&mut inner);
                self.perform(cx, &mut inner)?;
            }
        }
        self.drain(inner, cx)
    }
}
