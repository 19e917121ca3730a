//! Group commit: one thread per host makes the writes of all its replicas durable.
//!
//! A *store* is the log and snapshot of one replica. The thread works in *rounds*, and write
//! requests accumulate while a round is being written. The next round writes all of them, and then
//! reports their write sequence numbers as durable. A round that touches a single store syncs that
//! store. A round that touches several stores writes their records to a shared log, which needs
//! only one sync. Many small writes thus share a few syncs.
//!
//! Order is preserved for each store: a write is reported only after all earlier writes to the same
//! store.

mod emptying;
mod saving;

use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

use super::shared::{Records, SharedLog};
use super::{StorageError, Store, Tail};
use cmsl_base::wire::Part;
use emptying::Emptying;
use saving::{Purpose, Saving, Written};

/// Identifies a store that is managed by a [`GroupCommit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoreId(pub u64);

/// The id used for the shared log.
const SHARED: StoreId = StoreId(u64::MAX);

/// The results of one round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Completed {
    /// For each store that made progress, the latest durable write sequence number. All earlier
    /// writes to that store are durable too.
    pub durable: Vec<(StoreId, u64)>,
    /// Stores that failed. They accept no more writes, and their replicas must stop sending
    /// messages.
    pub failed: Vec<(StoreId, StorageError)>,
    /// Stores whose snapshot does not fit on the disk, with its size in bytes. Their logs are
    /// intact.
    pub without_room: Vec<(StoreId, u64)>,
}

/// A handle to the commit thread and its request queue.
pub struct GroupCommit {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    filled: Condvar,
    syncs: AtomicU64,
}

#[derive(Default)]
struct Queue {
    requests: Vec<(StoreId, Request)>,
    next_store: u64,
    /// The tails of the stores that have failed.
    tails: SortedMap<StoreId, Tail>,
    /// Whether the thread may be waiting for a request. Waking it takes a system call.
    is_waiting: bool,
    stopping: bool,
}

enum Request {
    Share(Box<dyn Store>),
    Add {
        replica: u128,
        store: Box<dyn Store>,
    },
    Append {
        write_sequence: u64,
        records: Vec<Arc<[u8]>>,
    },
    Snapshot {
        write_sequence: Option<u64>,
        parts: Vec<Part>,
        purpose: Purpose,
    },
    AfterCompactions(Box<dyn FnOnce() + Send>),
    Run(Box<dyn FnOnce() + Send>),
    CloseFiles,
    IfLacksFiles(Box<dyn FnOnce() + Send>),
    /// Work on the current snapshot has finished.
    Saved(Result<Written, StorageError>),
    /// The current snapshot does not fit on the disk. Holds its size in bytes.
    NoRoom(u64),
    Remove(Box<dyn FnOnce() + Send>),
    Release,
}

impl Request {
    fn snapshot(write_sequence: Option<u64>, parts: Vec<Part>, purpose: Purpose) -> Self {
        Self::Snapshot {
            write_sequence,
            parts,
            purpose,
        }
    }
}

impl GroupCommit {
    /// Starts the commit thread, which calls `completed` after every round that has results.
    ///
    /// # Errors
    /// Fails if the thread cannot be started.
    pub fn start(completed: impl FnMut(Completed) + Send + 'static) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let mut writer = Writer {
            shared: Arc::clone(&shared),
            stores: SortedMap::new(),
            failed: SortedMap::new(),
            saving: SortedMap::new(),
            shared_log: None,
            emptying: None,
            after_compactions: Vec::new(),
            completed,
        };
        let thread = cmsl_base::thread::spawn("commit", move || writer.run())?;
        Ok(Self {
            shared,
            thread: Some(thread),
        })
    }

    /// Sets the shared log, which must be empty. Concurrent appends to several stores then become
    /// durable with one sync. Without a shared log, each store is synced separately.
    pub fn share(&self, shared: Box<dyn Store>) {
        let shared = Request::Share(shared);
        self.shared.push(SHARED, shared);
    }

    /// Takes ownership of a replica's store.
    pub fn add(&self, replica: u128, store: Box<dyn Store>) -> StoreId {
        let mut queue = self.shared.queue.lock();
        let id = StoreId(queue.next_store);
        queue.next_store += 1;
        queue.requests.push((id, Request::Add { replica, store }));
        id
    }

    /// Appends records, and reports `write_sequence` once they are durable. The write sequence
    /// numbers of a store must increase.
    pub fn append(&self, store: StoreId, write_sequence: u64, records: Vec<Arc<[u8]>>) {
        self.append_later(store, write_sequence, records);
        self.flush();
    }

    /// Like [`GroupCommit::append`], but an idle commit thread does not begin before [`GroupCommit::flush`].
    pub fn append_later(&self, store: StoreId, write_sequence: u64, records: Vec<Arc<[u8]>>) {
        let request = Request::Append {
            write_sequence,
            records,
        };
        self.shared.queue.lock().requests.push((store, request));
    }

    /// Wakes the commit thread if it has work.
    pub fn flush(&self) {
        self.shared.wake(self.shared.queue.lock());
    }

    /// Replaces the contents of a store with a snapshot, given as consecutive parts. If
    /// `write_sequence` is set, later requests wait until the snapshot is durable, and the number
    /// is reported at that point.
    pub fn save_snapshot(&self, store: StoreId, write_sequence: Option<u64>, parts: Vec<Part>) {
        let request = Request::snapshot(write_sequence, parts, Purpose::Routine);
        self.shared.push(store, request);
    }

    /// Like [`GroupCommit::save_snapshot`], but for a *compaction*: a snapshot whose purpose is to
    /// remove old data from the disk. It is not skipped if an earlier snapshot is still in
    /// progress.
    pub fn compact(&self, store: StoreId, write_sequence: Option<u64>, parts: Vec<Part>) {
        let request = Request::snapshot(write_sequence, parts, Purpose::Compaction);
        self.shared.push(store, request);
    }

    /// Waits for all [compactions](GroupCommit::compact), empties the shared log, and calls `done`
    /// on the commit thread.
    pub fn after_compactions(&self, done: impl FnOnce() + Send + 'static) {
        let request = Request::AfterCompactions(Box::new(done));
        self.shared.push(SHARED, request);
    }

    /// Runs `write` on the commit thread, before any later request is reported as durable.
    pub fn before_later_writes(&self, write: impl FnOnce() + Send + 'static) {
        self.shared.push(SHARED, Request::Run(Box::new(write)));
    }

    /// Runs `write` on the commit thread once the earlier snapshots of a store are durable, if they ever are.
    pub fn after_snapshots(&self, store: StoreId, write: impl FnOnce() + Send + 'static) {
        self.shared.push(store, Request::Run(Box::new(write)));
    }

    /// Closes the files of an idle store. They are reopened on demand.
    pub fn close_files(&self, store: StoreId) {
        self.shared.push(store, Request::CloseFiles);
    }

    /// Calls `lacks` on the commit thread if a store [lacks files](Store::lacks_files), and is not writing a snapshot.
    pub fn if_lacks_files(&self, store: StoreId, lacks: impl FnOnce() + Send + 'static) {
        self.shared
            .push(store, Request::IfLacksFiles(Box::new(lacks)));
    }

    /// Closes a store after its earlier requests, and calls `closed` once nothing writes to it any
    /// more.
    pub fn remove(&self, store: StoreId, closed: impl FnOnce() + Send + 'static) {
        self.shared.push(store, Request::Remove(Box::new(closed)));
    }

    /// Lets the shared log drop the records of a failed store if `save` can store them elsewhere. Returns
    /// whether it could, now or after an earlier failure.
    pub fn release(&self, store: StoreId, save: impl FnOnce(&Tail) -> bool) -> bool {
        let Some(tail) = self.shared.queue.lock().tails.remove(&store) else {
            return true;
        };
        save(&tail)
            .then(|| self.shared.push(store, Request::Release))
            .is_some()
    }

    /// Returns the number of syncs of the stores and the shared log so far.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        self.shared.syncs.load(Ordering::Relaxed)
    }
}

impl Drop for GroupCommit {
    /// Stops the thread after it has finished all queued requests.
    fn drop(&mut self) {
        self.shared.queue.lock().stopping = true;
        self.shared.filled.notify_one();
        if let Some(thread) = self.thread.take()
            && thread.thread().id() != thread::current().id()
        {
            // If the thread panicked, the panic has already been reported.
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn push(&self, store: StoreId, request: Request) {
        let mut queue = self.queue.lock();
        queue.requests.push((store, request));
        self.wake(queue);
    }

    fn wake(&self, mut queue: MutexGuard<'_, Queue>) {
        let is_waiting = !queue.requests.is_empty() && std::mem::take(&mut queue.is_waiting);
        drop(queue);
        if is_waiting {
            self.filled.notify_one();
        }
    }

    fn take_without_waiting(&self) -> Vec<(StoreId, Request)> {
        std::mem::take(&mut self.queue.lock().requests)
    }

    /// Waits for requests. Returns `None` at shutdown, once all snapshots have finished.
    fn take(&self, is_saving: bool) -> Option<Vec<(StoreId, Request)>> {
        let mut queue = self.queue.lock();
        while queue.requests.is_empty() {
            if queue.stopping && !is_saving {
                return None;
            }
            queue.is_waiting = true;
            queue = self
                .filled
                .wait(queue)
                .unwrap_or_else(PoisonError::into_inner);
        }
        Some(std::mem::take(&mut queue.requests))
    }
}

/// Maximum size of a round that goes through the shared log, in bytes. A larger round syncs each
/// store instead, because records in the shared log must later be written to their own stores too,
/// and writing that much twice would take longer.
const SHARED_BYTES_MAX: usize = 1 << 20;

struct Writer<F> {
    shared: Arc<Shared>,
    /// Each store, with the replica that it belongs to.
    stores: SortedMap<StoreId, (u128, Box<dyn Store>)>,
    /// The replica of each store that has failed. The shared log keeps its records until it is released.
    failed: SortedMap<StoreId, u128>,
    /// The stores that have a snapshot in progress.
    saving: SortedMap<StoreId, Saving>,
    shared_log: Option<SharedLog>,
    emptying: Option<Emptying>,
    /// Callbacks that wait for the compactions in progress.
    after_compactions: Vec<Box<dyn FnOnce() + Send>>,
    completed: F,
}

/// The changes that a round has made to one store.
#[derive(Default)]
struct Touched {
    write_sequence: u64,
    /// Records that are not durable yet.
    records: Records,
}

impl<F: FnMut(Completed)> Writer<F> {
    fn run(&mut self) {
        while let Some(requests) = match self.has_emptying_to_do() {
            true => Some(self.shared.take_without_waiting()),
            false => self.shared.take(!self.saving.is_empty()),
        } {
            let completed = self.round(requests);
            self.report(completed);
            if self.has_emptying_to_do() {
                self.continue_emptying();
            }
        }
        self.empty_shared();
    }

    fn report(&mut self, completed: Completed) {
        if completed != Completed::default() {
            (self.completed)(completed);
        }
    }

    fn round(&mut self, requests: Vec<(StoreId, Request)>) -> Completed {
        let mut completed = Completed::default();
        let mut touched: SortedMap<StoreId, Touched> = SortedMap::new();
        let mut requests = VecDeque::from(requests);
        while let Some((id, request)) = requests.pop_front() {
            let Some(request) = self.run_or_defer(id, request) else {
                continue;
            };
            let result = match request {
                Request::Share(store) => {
                    self.shared_log = Some(SharedLog::new(store));
                    continue;
                }
                Request::Add { replica, store } => {
                    self.stores.insert(id, (replica, store));
                    continue;
                }
                Request::AfterCompactions(done) => {
                    self.after_compactions.push(done);
                    continue;
                }
                Request::Run(write) => {
                    if id == SHARED || self.stores.contains_key(&id) {
                        write();
                    }
                    continue;
                }
                Request::CloseFiles => self.store(id, |store| {
                    store.close_files();
                    Ok(())
                }),
                Request::IfLacksFiles(lacks) => self.check_files(id, lacks),
                Request::NoRoom(bytes) => {
                    completed
                        .without_room
                        .extend(self.lacks_room(id).zip(Some(bytes)));
                    continue;
                }
                Request::Remove(closed) => {
                    self.close(id, touched.remove(&id), &mut completed);
                    closed();
                    continue;
                }
                Request::Release => {
                    let replica = self.failed.remove(&id);
                    self.forget(replica)
                }
                Request::Append {
                    write_sequence,
                    records,
                } => self.store(id, |store| {
                    let touched = touched.entry(id).or_default();
                    touched.write_sequence = write_sequence;
                    records.into_iter().try_for_each(|record| {
                        let number = store.next();
                        store.append(&record)?;
                        touched.records.insert(number, record);
                        Ok(())
                    })
                }),
                Request::Snapshot {
                    write_sequence,
                    parts,
                    purpose,
                } => {
                    let begun = self.begin_snapshot(id, write_sequence, purpose, parts);
                    begun.map(|is_durable| {
                        if is_durable && let Some(touched) = touched.get_mut(&id) {
                            touched.records.clear();
                        }
                    })
                }
                Request::Saved(written) => {
                    let touched = touched.entry(id).or_default();
                    self.end_snapshot(id, written, touched, &mut requests)
                }
            };
            if let Err(error) = result {
                touched.remove(&id);
                self.fail(id, error, &mut completed);
            }
        }
        self.make_durable(&touched, &mut completed);
        completed
    }

    /// Runs an operation on a store. Does nothing if the store has failed or was removed.
    fn store(
        &mut self,
        id: StoreId,
        operation: impl FnOnce(&mut dyn Store) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        self.stores
            .get_mut(&id)
            .map_or(Ok(()), |(_, store)| operation(store.as_mut()))
    }

    fn check_files(&mut self, id: StoreId, lacks: impl FnOnce()) -> Result<(), StorageError> {
        let is_saving = self.saving.contains_key(&id);
        self.store(id, |store| {
            if !is_saving && store.lacks_files()? {
                lacks();
            }
            Ok(())
        })
    }

    fn make_durable(&mut self, touched: &SortedMap<StoreId, Touched>, completed: &mut Completed) {
        let written = touched
            .iter()
            .filter(|(_, store)| !store.records.is_empty());
        let lengths = written
            .clone()
            .flat_map(|(_, store)| store.records.values());
        let bytes: usize = lengths.map(|record| record.len()).sum();
        let parts: Vec<(u128, &Records)> = written
            .filter_map(|(id, touched)| Some((self.stores.get(id)?.0, &touched.records)))
            .collect();
        let written_once = match &mut self.shared_log {
            Some(shared) if parts.len() > 1 && bytes <= SHARED_BYTES_MAX => {
                self.shared.syncs.fetch_add(1, Ordering::Relaxed);
                Some(shared.write(&parts))
            }
            _ => None,
        };
        for (id, touched) in touched {
            let result = match &written_once {
                Some(result) if !touched.records.is_empty() => result.clone(),
                _ => self.sync(*id, touched),
            };
            match result {
                Ok(()) if touched.write_sequence == 0 => {}
                Ok(()) => completed.durable.push((*id, touched.write_sequence)),
                Err(error) => self.fail(*id, error, completed),
            }
        }
    }

    fn sync(&mut self, id: StoreId, touched: &Touched) -> Result<(), StorageError> {
        if touched.records.is_empty() {
            return Ok(());
        }
        self.shared.syncs.fetch_add(1, Ordering::Relaxed);
        self.store(id, |store| store.sync())
    }

    /// Removes a store, and reports any failure at once, before its log can be opened again.
    fn close(&mut self, id: StoreId, touched: Option<Touched>, completed: &mut Completed) {
        if let Err(error) = self.remove(id, touched, completed) {
            self.fail(id, error, completed);
        }
        let failed = std::mem::take(&mut completed.failed);
        self.report(Completed {
            failed,
            ..Completed::default()
        });
    }

    /// Syncs and closes a store.
    fn remove(
        &mut self,
        id: StoreId,
        touched: Option<Touched>,
        completed: &mut Completed,
    ) -> Result<(), StorageError> {
        self.store(id, |store| store.sync())?;
        if let Some(touched) = touched {
            completed.durable.push((id, touched.write_sequence));
        }
        let replica = self.stores.remove(&id).map(|(replica, _)| replica);
        self.forget(replica)
    }

    fn forget(&mut self, replica: Option<u128>) -> Result<(), StorageError> {
        match (replica, &mut self.shared_log) {
            (Some(replica), Some(shared)) => shared.forget(replica),
            _ => Ok(()),
        }
    }

    fn fail(&mut self, id: StoreId, error: StorageError, completed: &mut Completed) {
        if let Some((replica, store)) = self.stores.remove(&id) {
            self.failed.insert(id, replica);
            let tail = store.tail().map(|it| (id, it));
            self.shared.queue.lock().tails.extend(tail);
        }
        completed.failed.push((id, error));
    }
}

#[cfg(test)]
mod tests;
