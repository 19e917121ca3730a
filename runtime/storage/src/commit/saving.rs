//! Writes snapshots on background threads while other writes continue. A *store* is the log and
//! snapshot of one replica. A *compaction* is a snapshot whose purpose is to remove old data from
//! the disk.
//!
//! If later writes depend on a snapshot (it has a write sequence number), all later requests for
//! that store wait for it. Otherwise records can be appended immediately, and may become durable
//! before the snapshot. A store writes one snapshot at a time. A second snapshot that nothing
//! depends on is skipped, unless it is a compaction. A compaction reserves its position in the log
//! and is written next, so records need not wait for it.
//!
//! A snapshot is written only when the disk has room for all of it; otherwise it would use up the
//! space that the logs need. Without room, a snapshot that nothing depends on is skipped. Any other
//! snapshot waits until there is room, or until its store is closed.

use super::{Completed, Request, Shared, StoreId, Touched, Writer};

use crate::{Snapshot, StorageError};
use cmsl_base::thread;
use cmsl_base::wire::Part;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Pause between attempts to allocate disk space for a snapshot.
const RETRY: Duration = Duration::from_millis(200);

/// The reason for a snapshot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The snapshot shortens the log. A later one would serve equally well.
    Routine,
    /// The snapshot removes data from the disk, so it must be written.
    Compaction,
}

/// The outcome of an attempt to write a snapshot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Written {
    All,
    /// The disk has no room for the snapshot.
    Nothing,
}

/// A snapshot that is being written.
pub(super) struct Saving {
    purpose: Purpose,
    /// The write sequence number to report once the snapshot is durable, if later writes depend on
    /// it.
    write_sequence: Option<u64>,
    /// The compaction to write next. The store has already reserved its position in the log.
    compaction: Option<Vec<Part>>,
    /// Later requests for the store that are waiting for the snapshot, in order.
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

    /// Whether `request` must wait for this snapshot.
    fn holds(&self, request: &Request) -> bool {
        let is_free = match request {
            Request::Append { .. } => self.write_sequence.is_none(),
            Request::Snapshot { write_sequence, .. } => write_sequence.is_none(),
            Request::Saved(_)
            | Request::NoRoom(_)
            | Request::AfterCompactions(_)
            | Request::Release
            | Request::IfLacksFiles(_)
            | Request::CloseFiles => true,
            Request::Add { .. } | Request::Remove(_) | Request::Share(_) | Request::Run(_) => false,
        };
        !is_free
            || (!self.held.is_empty() && !matches!(request, Request::Saved(_) | Request::NoRoom(_)))
    }
}

impl<F: FnMut(Completed)> Writer<F> {
    /// Returns the request if it can run now. Otherwise queues it behind its store's snapshot.
    pub(super) fn run_or_defer(&mut self, id: StoreId, request: Request) -> Option<Request> {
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

    /// Starts a snapshot of a store. If another one is in progress, skips or defers the new one.
    /// Returns whether all earlier records are durable now.
    pub(super) fn begin_snapshot(
        &mut self,
        id: StoreId,
        write_sequence: Option<u64>,
        purpose: Purpose,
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

    /// Returns `id` if the caller should report that this store's snapshot does not fit on the
    /// disk. Returns `None` if a compaction is queued behind the snapshot, because the compaction
    /// may fit.
    pub(super) fn lacks_room(&self, id: StoreId) -> Option<StoreId> {
        self.saving.get(&id)?.compaction.is_none().then_some(id)
    }

    /// Finishes a snapshot, whether or not it was written. The requests that waited for it move to
    /// the front of the queue.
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
            // The store is being closed without the snapshot, so writes that depend on the snapshot
            // must not be stored.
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

/// The task of writing one snapshot, which runs on its own thread.
struct Job {
    id: StoreId,
    snapshot: Box<dyn Snapshot>,
    parts: Vec<Part>,
    /// Whether to wait for disk space, because later writes depend on the snapshot.
    must_wait: bool,
    is_removed: Arc<AtomicBool>,
    shared: Arc<Shared>,
}

impl Job {
    /// Writes the snapshot, notifies the commit thread, and frees the space of the obsolete files.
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
        let written = thread::at_low_priority(move || {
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

    /// Allocates disk space for the snapshot, waiting if `must_wait` is set. Returns whether it
    /// succeeded.
    fn allocate(&mut self) -> bool {
        if self.snapshot.allocate(&self.parts) {
            return true;
        }
        let bytes = self.parts.iter().map(|part| part.len() as u64).sum();
        self.shared.push(self.id, Request::NoRoom(bytes));
        while self.must_wait {
            let is_last =
                self.is_removed.load(Ordering::Relaxed) || self.shared.queue.lock().stopping;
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
