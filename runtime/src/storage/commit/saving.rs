//! Snapshots of stores, written by threads of their own while other writes go on.
//!
//! If something depends on the snapshot, all that is asked of the same store later waits for it.
//! Otherwise records may follow at once, and become durable first. A store writes one snapshot at a
//! time: one more, on which nothing depends, is left out unless it is a compaction. That one
//! reserves its place in the log and is written next, so records need not wait for it.
//!
//! A snapshot on which nothing depends is also left out if the disk has no room for it. Otherwise
//! it would take the space that the logs need.

use super::{Completed, Request, StoreId, Touched, Writer};
use crate::storage::disk::DiskFile;
use crate::storage::{Snapshot, StorageError};
use crate::thread;
use crate::wire::Part;
use std::collections::VecDeque;
use std::sync::Arc;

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
    token: Option<u64>,
    /// The compaction that is written next. The store has reserved its place.
    compaction: Option<Vec<Part>>,
    /// What was asked of the store since and has to wait, in order.
    held: Vec<Request>,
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
            Request::Append { .. } => self.token.is_none(),
            Request::Snapshot { token, .. } => token.is_none(),
            Request::Saved(_) | Request::AfterCompactions(_) => true,
            Request::Add { .. } | Request::Remove(_) | Request::Share(_) => false,
        };
        !is_free || (!self.held.is_empty() && !matches!(request, Request::Saved(_)))
    }
}

impl<F: FnMut(Completed)> Writer<F> {
    /// Gives the request back, unless it has to wait for a snapshot of its store.
    pub(super) fn now_or_later(&mut self, id: StoreId, request: Request) -> Option<Request> {
        match self.saving.get_mut(&id) {
            Some(saving) if saving.holds(&request) => {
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
        (token, purpose): (Option<u64>, Purpose),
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
        let saving = Saving {
            purpose,
            token,
            compaction: None,
            held: Vec::new(),
        };
        self.saving.insert(id, saving);
        let shared = Arc::clone(&self.shared);
        thread::spawn_or_run("snapshot", move || {
            shared.push(id, Request::Saved(write(begun, parts, token)))
        });
        Ok(true)
    }

    /// A snapshot is written, or could not be: what waited for it comes before everything else.
    pub(super) fn end_snapshot(
        &mut self,
        id: StoreId,
        written: Result<Written, StorageError>,
        touched: &mut Touched,
        next: &mut VecDeque<(StoreId, Request)>,
    ) -> Result<(), StorageError> {
        let Some(saving) = self.saving.remove(&id) else {
            return Ok(());
        };
        for request in saving.held.into_iter().rev() {
            next.push_front((id, request));
        }
        if let Some(parts) = saving.compaction {
            next.push_front((id, Request::snapshot(None, parts, Purpose::Compaction)));
        }
        if written? == Written::All
            && let Some((_, store)) = self.stores.get_mut(&id)
        {
            let gone = store.end_snapshot()?;
            // Without a thread, they are closed here.
            let _ = thread::spawn("free", move || free(gone));
        }
        touched.token = touched.token.max(saving.token.unwrap_or(0));
        Ok(())
    }
}

/// Writes a snapshot. One with a token waits for room, if it must.
fn write(
    mut begun: Box<dyn Snapshot>,
    parts: Vec<Part>,
    token: Option<u64>,
) -> Result<Written, StorageError> {
    thread::at_leisure(move || {
        if token.is_none() && !begun.allocate(&parts) {
            return Ok(Written::Nothing);
        }
        let mut steps = thread::Steps::begin();
        begun.write(&parts, &mut || steps.pause())?;
        Ok(Written::All)
    })
}

/// Gives back the room of files that are gone.
fn free(gone: Vec<Box<dyn DiskFile>>) {
    let mut steps = thread::Steps::begin();
    for mut file in gone {
        file.free(&mut || steps.pause());
    }
}
