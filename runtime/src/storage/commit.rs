//! One thread a host that makes what its replicas write durable.
//!
//! While one round is on its way to the disk, requests gather; the next round takes them all and
//! then tells all of its tokens. A round that touches one store syncs that; what goes to several
//! becomes durable in a log that they share, with one sync. So many small writes share few syncs.
//! Order holds for each store: a token is told after all earlier ones of the same store.

mod saving;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

use super::shared::{Records, SharedLog};
use super::{StorageError, Store};
use crate::wire::Part;
use saving::{Purpose, Saving, Written};

/// Names a store that a [`GroupCommit`] writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoreId(pub u64);

/// The shared log among the stores.
const SHARED: StoreId = StoreId(u64::MAX);

/// What a round has done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Completed {
    /// Of each store that got something durable, the latest token: the earlier ones are durable
    /// too.
    pub durable: Vec<(StoreId, u64)>,
    /// Stores that failed. They take nothing more, and their replicas must fall silent.
    pub failed: Vec<(StoreId, StorageError)>,
    /// Stores for whose snapshot the disk has no room, with its size. Their logs are whole.
    pub without_room: Vec<(StoreId, u64)>,
}

/// The thread, and the queue before it.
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
    /// The work on the snapshot that was begun is over.
    Saved(Result<Written, StorageError>),
    /// The snapshot that was begun does not fit on the disk. Holds its size in bytes.
    NoRoom(u64),
    Remove(Box<dyn FnOnce() + Send>),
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
    /// Starts the thread; it calls `completed` after every round that finished or failed something.
    ///
    /// # Errors
    /// If the thread cannot be started.
    pub fn start(completed: impl FnMut(Completed) + Send + 'static) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let mut writer = Writer {
            shared: Arc::clone(&shared),
            stores: BTreeMap::new(),
            saving: BTreeMap::new(),
            shared_log: None,
            after_compactions: Vec::new(),
            completed,
        };
        let thread = crate::thread::spawn("commit", move || writer.run())?;
        Ok(Self {
            shared,
            thread: Some(thread),
        })
    }

    /// Gives the stores an empty log that they share: what several append at a time is then durable
    /// with one sync. Without it, each store is synced by itself.
    pub fn share(&self, shared: Box<dyn Store>) {
        let shared = Request::Share(shared);
        self.shared.push(SHARED, shared);
    }

    /// Takes over the store of a replica.
    pub fn add(&self, replica: u128, store: Box<dyn Store>) -> StoreId {
        let mut queue = self.shared.queue();
        let id = StoreId(queue.next_store);
        queue.next_store += 1;
        queue.requests.push((id, Request::Add { replica, store }));
        id
    }

    /// Appends records, and tells the token when they are durable. A store's tokens grow.
    pub fn append(&self, store: StoreId, write_sequence: u64, records: Vec<Arc<[u8]>>) {
        self.shared.push(
            store,
            Request::Append {
                write_sequence,
                records,
            },
        );
    }

    /// Replaces what the store holds by a snapshot, whose parts follow one another. With a token,
    /// what comes later waits until it is durable, and then the token is told.
    pub fn save_snapshot(&self, store: StoreId, write_sequence: Option<u64>, parts: Vec<Part>) {
        let request = Request::snapshot(write_sequence, parts, Purpose::Routine);
        self.shared.push(store, request);
    }

    /// Like [`GroupCommit::save_snapshot`], but the snapshot is also written if an earlier one is
    /// still in progress.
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

    /// Closes a store, after what was asked of it before, and calls `closed` when nothing is
    /// written there any more.
    pub fn remove(&self, store: StoreId, closed: impl FnOnce() + Send + 'static) {
        self.shared.push(store, Request::Remove(Box::new(closed)));
    }

    /// How often a store or the shared log was synced so far.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        self.shared.syncs.load(Ordering::Relaxed)
    }
}

impl Drop for GroupCommit {
    /// Ends the thread after everything that was asked for.
    fn drop(&mut self) {
        self.shared.queue().stopping = true;
        self.shared.filled.notify_one();
        if let Some(thread) = self.thread.take()
            && thread.thread().id() != thread::current().id()
        {
            // A panic of the thread was reported by itself.
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, store: StoreId, request: Request) {
        self.queue().requests.push((store, request));
        self.filled.notify_one();
    }

    /// Waits for requests; none at the end, which comes after all snapshots.
    fn take(&self, is_saving: bool) -> Option<Vec<(StoreId, Request)>> {
        let mut queue = self.queue();
        while queue.requests.is_empty() {
            if queue.stopping && !is_saving {
                return None;
            }
            queue = self
                .filled
                .wait(queue)
                .unwrap_or_else(PoisonError::into_inner);
        }
        Some(std::mem::take(&mut queue.requests))
    }
}

/// A round that writes more than this to several stores syncs each of them: writing it twice would
/// take longer.
const SHARED_BYTES_MAX: usize = 1 << 20;

struct Writer<F> {
    shared: Arc<Shared>,
    /// With the replicas that they belong to.
    stores: BTreeMap<StoreId, (u128, Box<dyn Store>)>,
    /// Those of which a snapshot is being written.
    saving: BTreeMap<StoreId, Saving>,
    shared_log: Option<SharedLog>,
    /// Callbacks that wait for the compactions in progress.
    after_compactions: Vec<Box<dyn FnOnce() + Send>>,
    completed: F,
}

/// What a round did to a store.
#[derive(Default)]
struct Touched {
    write_sequence: u64,
    /// What must still become durable.
    records: Records,
}

impl<F: FnMut(Completed)> Writer<F> {
    fn run(&mut self) {
        while let Some(requests) = self.shared.take(!self.saving.is_empty()) {
            let completed = self.round(requests);
            self.tell(completed);
            if self.shared_log.as_ref().is_some_and(SharedLog::is_full) {
                self.empty_shared();
            }
            if !self.after_compactions.is_empty() && !self.saving.values().any(Saving::compacts) {
                self.empty_shared();
                self.after_compactions.drain(..).for_each(|done| done());
            }
        }
        self.empty_shared();
    }

    fn tell(&mut self, completed: Completed) {
        if completed != Completed::default() {
            (self.completed)(completed);
        }
    }

    fn round(&mut self, requests: Vec<(StoreId, Request)>) -> Completed {
        let mut completed = Completed::default();
        let mut touched: BTreeMap<StoreId, Touched> = BTreeMap::new();
        let mut requests = VecDeque::from(requests);
        while let Some((id, request)) = requests.pop_front() {
            let Some(request) = self.now_or_later(id, request) else {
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
                Request::NoRoom(bytes) => {
                    completed
                        .without_room
                        .extend(self.lacks_room(id).zip(Some(bytes)));
                    continue;
                }
                Request::Remove(closed) => {
                    let result = self.remove(id, touched.remove(&id), &mut completed);
                    closed();
                    result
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
                    let begun = self.begin_snapshot(id, (write_sequence, purpose), parts);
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

    /// Runs an operation on a store that is still there; later requests for a failed one vanish.
    fn store(
        &mut self,
        id: StoreId,
        operation: impl FnOnce(&mut dyn Store) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        self.stores
            .get_mut(&id)
            .map_or(Ok(()), |(_, store)| operation(store.as_mut()))
    }

    fn make_durable(&mut self, touched: &BTreeMap<StoreId, Touched>, completed: &mut Completed) {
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

    /// Closes a store, with all that was written to it.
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
        match (self.stores.remove(&id), &mut self.shared_log) {
            (Some((replica, _)), Some(shared)) => shared.forget(replica),
            _ => Ok(()),
        }
    }

    /// Syncs all stores, after which nothing needs the shared log.
    fn empty_shared(&mut self) {
        let Some(mut shared) = self.shared_log.take() else {
            return;
        };
        let mut completed = Completed::default();
        let ids: Vec<StoreId> = self.stores.keys().copied().collect();
        for id in ids {
            if let Err(error) = self.store(id, |store| store.sync()) {
                self.fail(id, error, &mut completed);
            }
        }
        if completed.failed.is_empty() {
            if let Err(error) = shared.empty() {
                completed.failed.push((SHARED, error));
            } else {
                self.shared_log = Some(shared);
            }
        }
        self.tell(completed);
    }

    fn fail(&mut self, id: StoreId, error: StorageError, completed: &mut Completed) {
        self.stores.remove(&id);
        completed.failed.push((id, error));
    }
}

#[cfg(test)]
mod tests;
