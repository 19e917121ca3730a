//! Snapshots of stores, written by threads of their own while other writes go on.
//!
//! If something depends on the snapshot, all that is asked of the same store later waits for it.
//! Otherwise records may follow at once, and become durable first. A store writes one snapshot at a
//! time: one more, on which nothing depends, is left out unless it is a compaction. That one
//! reserves its place in the log and is written next, so records need not wait for it.
//!
//! No snapshot is written before the disk has room for all of it, or it would take the space that
//! the logs need. Without room, one on which nothing depends is left out. Any other waits until
//! there is room, or until its store is closed.

use super::{Completed, Request, Shared, StoreId, Touched, Writer};

use crate::storage::{Snapshot, StorageError};
use crate::thread;
use crate::wire::Part;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Pause between attempts to allocate a snapshot.
const RETRY: Duration = Duration::from_millis(200);

/// The reason for a snapshot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// It shortens the log. A later snapshot would do as well.
    Routine,
    /// It removes data from the disk, so it must be written.
    Compaction,
}

/// The result of the work on a snapshot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Written {
    All,
    /// The disk has no room for it.
    Nothing,
}

/// A snapshot that is being written.
pub(super) struct Saving {
    purpose: Purpose,
    /// What is to be told when it is durable, if something depends on it.
    write_sequence: Option<u64>,
    /// The compaction that is written next. The store has reserved its place.
    compaction: Option<Vec<Part>>,
    /// What was asked of the store since and has to wait, in order.
    held: Vec<Request>,
    /// Set when the removal of the store is among the held requests.
    is_removed: Arc<AtomicBool>,
}

impl Saving {
    /// Whether this snapshot, or one that waits for it, is a compaction.
    pub(super) fn compacts(&self) -> bool {
        let compacts = |request: &Request| matches!(request, Request::Snapshot { purpose, .. } if *purpose == Purpose::Compaction);
        self.purpose == Purpose::Compaction
            || self.compaction.is_some()
            || self.held.iter().any(compacts)
    }

    /// Whether this has to wait for the snapshot.
    fn holds(&self, request: &Request) -> bool {
        let is_free = match request {
            Request::Append { .. } => self.write_sequence.is_none(),
            Request::Snapshot { write_sequence, .. } => write_sequence.is_none(),
            Request::Saved(_) | Request::NoRoom(_) | Request::AfterCompactions(_) => true,
            Request::Add { .. } | Request::Remove(_) | Request::Share(_) => false,
        };
        !is_free
            || (!self.held.is_empty() && !matches!(request, Request::Saved(_) | Request::NoRoom(_)))
    }
}

impl<F: FnMut(Completed)> Writer<F> {
    /// Gives the request back, unless it has to wait for a snapshot of its store.
    pub(super) fn now_or_later(&mut self, id: StoreId, request: Request) -> Option<Request> {
        match self.saving.get_mut(&id) {
            Some(saving) if saving.holds(&request) => {
                if matches!(request, Request::Remove(_)) {
                    saving.is_removed.store(true, Ordering::Relaxed);
                }
                saving.held.push(request);
                None
            }
            Some(_) | None => Some(request),
        }
    }

    /// Begins a snapshot of a store, or leaves it out or defers it if one is being written.
    /// Returns whether everything before it is durable now.
    pub(super) fn begin_snapshot(
        &mut self,
        id: StoreId,
        (write_sequence, purpose): (Option<u64>, Purpose),
        parts: Vec<Part>,
    ) -> Result<bool, StorageError> {
        let Some((_, store)) = self.stores.get_mut(&id) else {
            return Ok(false);
        };
        if let Some(saving) = self.saving.get_mut(&id) {
            if purpose == Purpose::Routine {
                return Ok(false);
            }
            store.reserve_snapshot()?;
            saving.compaction = Some(parts);
            return Ok(true);
        }
        let begun = store.begin_snapshot()?;
        let job = Job {
            id,
            snapshot: begun,
            parts,
            must_wait: write_sequence.is_some(),
            is_removed: Arc::default(),
            shared: Arc::clone(&self.shared),
        };
        let saving = Saving {
            is_removed: Arc::clone(&job.is_removed),
            purpose,
            write_sequence,
            compaction: None,
            held: Vec::new(),
        };
        self.saving.insert(id, saving);
        thread::spawn_or_run("snapshot", move || job.run());
        Ok(true)
    }

    /// The store, unless a compaction follows the snapshot that lacks room: that one may fit.
    pub(super) fn lacks_room(&self, id: StoreId) -> Option<StoreId> {
        self.saving.get(&id)?.compaction.is_none().then_some(id)
    }

    /// A snapshot is written, or could not be: what waited for it comes before everything else.
    pub(super) fn end_snapshot(
        &mut self,
        id: StoreId,
        written: Result<Written, StorageError>,
        touched: &mut Touched,
        next: &mut VecDeque<(StoreId, Request)>,
    ) -> Result<(), StorageError> {
        let Some(mut saving) = self.saving.remove(&id) else {
            return Ok(());
        };
        if written == Ok(Written::Nothing) && saving.write_sequence.take().is_some() {
            // The store is being closed, and nothing that depends on the snapshot may be stored.
            saving
                .held
                .retain(|request| matches!(request, Request::Remove(_)));
            saving.compaction = None;
        }
        for request in saving.held.into_iter().rev() {
            next.push_front((id, request));
        }
        if let Some(parts) = saving.compaction {
            next.push_front((id, Request::snapshot(None, parts, Purpose::Compaction)));
        }
        written?;
        touched.write_sequence = touched
            .write_sequence
            .max(saving.write_sequence.unwrap_or(0));
        Ok(())
    }
}

/// The work on one snapshot, for a thread of its own.
struct Job {
    id: StoreId,
    snapshot: Box<dyn Snapshot>,
    parts: Vec<Part>,
    /// Something depends on it, so it waits for room.
    must_wait: bool,
    is_removed: Arc<AtomicBool>,
    shared: Arc<Shared>,
}

impl Job {
    /// Writes the snapshot, tells the commit thread, and gives back the room of the old files.
    fn run(mut self) {
        let (id, shared) = (self.id, Arc::clone(&self.shared));
        if !self.allocate() {
            return shared.push(id, Request::Saved(Ok(Written::Nothing)));
        }
        let Self {
            mut snapshot,
            parts,
            ..
        } = self;
        let written = thread::at_leisure(move || {
            let mut steps = thread::Steps::begin();
            snapshot
                .write(&parts, &mut || steps.pause())
                .map(|()| snapshot)
        });
        let (written, gone) = match written.and_then(|mut snapshot| snapshot.end()) {
            Ok(gone) => (Ok(Written::All), gone),
            Err(error) => (Err(error), Vec::new()),
        };
        shared.push(id, Request::Saved(written));
        let mut steps = thread::Steps::begin();
        for mut file in gone {
            file.free(&mut || steps.pause());
        }
    }

    /// Returns whether the snapshot has its room.
    fn allocate(&mut self) -> bool {
        if self.snapshot.allocate(&self.parts) {
            return true;
        }
        let bytes = self.parts.iter().map(|part| part.len() as u64).sum();
        self.shared.push(self.id, Request::NoRoom(bytes));
        while self.must_wait {
            let is_last = self.is_removed.load(Ordering::Relaxed) || self.shared.queue().stopping;
            if self.snapshot.allocate(&self.parts) {
                return true;
            }
            if is_last {
                break;
            }
            std::thread::sleep(RETRY);
        }
        false
    }
}
