//! Work on a state that takes longer than the core can wait: writing a snapshot down, and reading
//! one with all that came after it.
//!
//! To write a state down nobody has to wait: it is [frozen](Service::freeze) first. While a state
//! is read, the service is away, as it is while a method runs.

use super::show::{Shown, ToShow};
use super::work::Work;
use super::{ClientId, HostContext, Inner, Replica};
use crate::identity::ServerId;
use crate::kernel::host::Effect;
use crate::kernel::job::Incarnation;
use crate::object::{Damaged, Frozen, Service};
use crate::protocol::LogIndex;
use std::any::Any;
use std::collections::VecDeque;

/// What has more bytes is read aside.
const BYTES_MAX: usize = 1 << 20;

/// Work to be done away from the core.
pub struct BackgroundTask {
    server: ServerId,
    incarnation: Incarnation,
    what: What,
}

enum What {
    Write(LogIndex, Frozen),
    Measure(Frozen),
    Show(ClientId, ToShow),
    Read(Reading),
    /// To give back much memory takes long too.
    Drop(Box<dyn Any + Send>),
}

/// A service that is being brought to a state.
struct Reading {
    service: Box<dyn Service>,
    work: VecDeque<Work>,
    result: Result<(), Damaged>,
    /// It is what was stored here before.
    begins: bool,
}

/// Work that was done.
pub struct Done {
    server: ServerId,
    incarnation: Incarnation,
    what: Came,
}

enum Came {
    Written(LogIndex, Vec<u8>),
    /// The size of the state in a snapshot.
    Measured(usize),
    Shown(ClientId, Shown),
    Read(Reading),
    Dropped,
}

impl BackgroundTask {
    /// Drops what may be large.
    pub(super) fn drop(server: ServerId, what: impl Any + Send) -> Effect {
        let (what, incarnation) = (What::Drop(Box::new(what)), Incarnation::default());
        Effect::BackgroundTask(Box::new(BackgroundTask {
            server,
            incarnation,
            what,
        }))
    }

    /// Whether nobody waits for it.
    #[must_use]
    pub fn can_wait(&self) -> bool {
        !matches!(self.what, What::Read(_) | What::Show(..))
    }

    /// Does it, on any thread.
    #[must_use]
    pub fn run(self) -> Done {
        let what = match self.what {
            What::Write(log_index, frozen) => Came::Written(log_index, frozen()),
            What::Measure(frozen) => Came::Measured(frozen().len()),
            What::Show(client, state) => Came::Shown(client, state()),
            What::Read(mut reading) => {
                reading.run();
                Came::Read(reading)
            }
            What::Drop(what) => {
                drop(what);
                Came::Dropped
            }
        };
        Done {
            server: self.server,
            incarnation: self.incarnation,
            what,
        }
    }
}

impl Done {
    /// Whose work it was.
    pub(in crate::kernel) fn server(&self) -> ServerId {
        self.server
    }

    /// The replica for which it was done is gone.
    pub(in crate::kernel) fn forget(self, effects: &mut Vec<Effect>) {
        if !matches!(self.what, Came::Dropped) {
            effects.push(BackgroundTask::drop(self.server, self.what));
        }
    }
}

impl Reading {
    /// Up to the end, or to what does not fit.
    fn run(&mut self) {
        while self.result.is_ok()
            && let Some(work) = self.work.pop_front()
        {
            match work {
                Work::Install { state, .. } => self.result = self.service.restore(&state),
                Work::Apply(delta) => self.result = self.service.apply(&delta),
                Work::Undo => self.service.undo(),
                Work::DiscardUndo => self.service.discard_undo(),
                Work::Committed(_) => {}
                Work::Execute { .. } | Work::TakeSnapshot(_) => {
                    unreachable!("only what is read is handed over")
                }
            }
        }
    }
}

/// How many bytes there are to read, and the last command in them; none if it is something else.
fn reads(work: &Work) -> Option<(usize, Option<LogIndex>)> {
    match work {
        Work::Install { log_index, state } => Some((state.len(), Some(*log_index))),
        Work::Apply(delta) => Some((delta.len(), None)),
        Work::Committed(log_index) => Some((0, Some(*log_index))),
        Work::Undo | Work::DiscardUndo => Some((0, None)),
        Work::Execute { .. } | Work::TakeSnapshot(_) => None,
    }
}

impl Replica {
    /// Has the state of this moment written down.
    pub(super) fn write_in_background(
        &self,
        log_index: LogIndex,
        service: &dyn Service,
        cx: &mut HostContext<'_>,
    ) {
        self.run_task(What::Write(log_index, service.freeze()), cx);
    }

    /// Finds out how large a snapshot of the current state would be.
    pub(super) fn measure_in_background(&self, service: &dyn Service, cx: &mut HostContext<'_>) {
        self.run_task(What::Measure(service.freeze()), cx);
    }

    /// Has the state written down for a client.
    pub(super) fn show_in_background(
        &self,
        client: ClientId,
        state: ToShow,
        cx: &mut HostContext<'_>,
    ) {
        self.run_task(What::Show(client, state), cx);
    }

    fn run_task(&self, what: What, cx: &mut HostContext<'_>) {
        let (server, incarnation) = (self.entry.id, self.incarnation.clone());
        let background = Box::new(BackgroundTask {
            server,
            incarnation,
            what,
        });
        cx.effects.push(Effect::BackgroundTask(background));
    }

    /// Has what is to be read next read aside, if it is much.
    pub(super) fn read_in_background(&mut self, cx: &mut HostContext<'_>) {
        let server = self.entry.id;
        let next = || self.work.iter().map_while(reads);
        let bytes: usize = next().map(|(bytes, _)| bytes).sum();
        if server == ServerId::DIRECTORY || bytes <= BYTES_MAX {
            return;
        }
        let count = next().count();
        let last = next().filter_map(|(_, log_index)| log_index).last();
        let Some(service) = self.service.take() else {
            return;
        };
        if let Some(LogIndex(last)) = last {
            self.committed = last;
        }
        let rest = self.work.split_off(count);
        let reading = Reading {
            service,
            work: std::mem::replace(&mut self.work, rest),
            result: Ok(()),
            begins: self.begins,
        };
        self.versions.fit.is_reading = true;
        self.run_task(What::Read(reading), cx);
    }

    /// What was done aside is of use now.
    pub(in crate::kernel) fn task_done(
        &mut self,
        done: Done,
        cx: &mut HostContext<'_>,
    ) -> Result<(), String> {
        if done.incarnation != self.incarnation {
            done.forget(cx.effects);
            return Ok(());
        }
        let mut inner = VecDeque::new();
        match done.what {
            Came::Written(log_index, state) => {
                let former = self.machine.snapshot();
                let taken = Inner::SnapshotTaken(log_index, state.into());
                self.drain(VecDeque::from([taken]), cx)?;
                self.has_snapshot = true;
                cx.effects.push(BackgroundTask::drop(self.entry.id, former));
            }
            Came::Measured(bytes) => self.measured(bytes, cx)?,
            Came::Shown(client, shown) => self.begin_to_show(client, shown, cx),
            Came::Dropped => {}
            Came::Read(mut reading) => {
                reading.work.append(&mut self.work);
                self.work = reading.work;
                self.begins = reading.begins;
                self.versions.fit.is_reading = false;
                self.restores(reading.result, cx, &mut inner)?;
                self.note_surplus(reading.service.as_ref(), cx, &mut inner);
                self.service = Some(reading.service);
                if self.begins {
                    self.has_begun(cx)?;
                }
                self.tell_whether_it_may_lead(&mut inner);
                self.perform(cx, &mut inner)?;
            }
        }
        self.drain(inner, cx)
    }
}
