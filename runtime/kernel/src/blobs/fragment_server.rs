//! The keeper: stores and serves the fragments of blobs on one host.
//!
//! It works on the thread of the connection that brought the request, and takes no lock of the kernel, so bulk data
//! never delays a vote. A disk error fails the request, but does not stop the host.

use crate::monitoring::log::Level;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::Sort;
use cmsl_base::wire::{Part, checksum};
use cmsl_client::blob::{Answer, FRAGMENT_BYTES, Id, Name, Request, add};
use cmsl_storage::FragmentFiles;
use cmsl_storage::disk::Disk;
use std::collections::{BTreeSet, VecDeque};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::time::Duration;

/// A freed fragment is kept for this long, for readers that have just looked it up.
const HOLD: Duration = Duration::from_secs(2);
/// Maximum number of freed fragments that are kept.
const HELD_MAX: usize = 128;
/// Maximum number of damaged fragments that wait to be reported.
const DAMAGED_MAX: usize = 4096;
/// Maximum number of log lines that wait to be written. Later ones are dropped.
const LINES_MAX: usize = 8;

/// Prepares the folder for a new file, and returns whether the disk has room for it.
pub type Prepare = Box<dyn Fn() -> io::Result<bool> + Send + Sync>;

/// The keeper of one host.
pub struct Keeper {
    me: HostId,
    prepare: Prepare,
    state: Mutex<State>,
    /// A `Put` holds one of these, chosen by the name. A client that has reconnected may repeat a request while the
    /// first copy is still being handled.
    writing: [Mutex<()>; 64],
}

struct State {
    disk: Box<dyn Disk>,
    held: VecDeque<(Time, Name)>,
    damaged: BTreeSet<Name>,
    /// The stores that have written a fragment since the caretaker last asked.
    written: BTreeSet<ServerId>,
    lines: Vec<(Level, String)>,
    is_full: bool,
    traffic: Traffic,
}

/// The work of a keeper since the host started.
#[derive(Clone, Copy, Debug, Default)]
pub struct Traffic {
    pub received_bytes: u64,
    pub sent_bytes: u64,
    /// Number of reads that found a corrupt fragment.
    pub corruptions: u64,
}

impl Keeper {
    #[must_use]
    pub fn new(me: HostId, disk: Box<dyn Disk>, prepare: Prepare) -> Self {
        let state = State {
            disk,
            held: VecDeque::new(),
            damaged: BTreeSet::new(),
            written: BTreeSet::new(),
            lines: Vec::new(),
            is_full: false,
            traffic: Traffic::default(),
        };
        Self {
            me,
            prepare,
            state: Mutex::new(state),
            writing: [const { Mutex::new(()) }; 64],
        }
    }

    /// Handles a request that is addressed to host `to`. Blocks until the disk has done the work.
    pub fn handle(&self, to: HostId, request: Request, now: Time) -> Option<Answer> {
        let is_within = |offset: usize, length| offset.saturating_add(length) <= FRAGMENT_BYTES;
        let answer = match request {
            // A host that has replaced another one may have the same address.
            Request::Free(_) if to != self.me => return None,
            _ if to != self.me => Err(Answer::Failed),
            Request::Free(names) => {
                let held = names.into_iter().map(|name| (now + HOLD, name));
                self.state.lock().held.extend(held);
                self.release(now);
                return None;
            }
            Request::Put {
                name,
                base,
                offset,
                delta,
            } if is_within(offset, delta.len()) => {
                self.state.lock().traffic.received_bytes += delta.len() as u64;
                self.put(name, base, offset, delta)
            }
            Request::Get {
                name,
                offset,
                length,
            } if is_within(offset, length) => {
                let bytes = self.get(name, offset..offset + length);
                self.state.lock().traffic.sent_bytes +=
                    bytes.as_ref().map_or(0, |it| it.len() as u64);
                bytes.map(Answer::Bytes)
            }
            Request::Put { .. } | Request::Get { .. } => Err(Answer::Failed),
        };
        Some(answer.unwrap_or_else(|failure| failure))
    }

    fn put(
        &self,
        name: Name,
        base: Option<Id>,
        offset: usize,
        delta: Part,
    ) -> Result<Answer, Answer> {
        let (file, mut files) = (name.to_string(), self.files());
        let lock = self
            .writing
            .get(checksum(&[file.as_bytes()]) as usize % self.writing.len());
        let _writing = lock.map(Mutex::lock);
        let failed = |error| self.write_failed(&file, &error);
        // An intact file must not be truncated, because an entry may already name it.
        match files.read(&file, 0..FRAGMENT_BYTES) {
            Ok(_) => return files.sync(&file).map(|()| Answer::Durable).map_err(failed),
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidData) => {}
            Err(error) => return Err(failed(error)),
        }
        if !self.has_room().map_err(failed)? {
            return Err(Answer::Full);
        }
        let content = match base {
            None if offset == 0 => delta,
            None => Part::from([&vec![0; offset], &*delta].concat()),
            Some(id) => {
                let mut content = self.get(Name { id, ..name }, 0..FRAGMENT_BYTES)?.to_vec();
                content.resize(content.len().max(offset + delta.len()), 0);
                add(content.get_mut(offset..).unwrap_or_default(), &delta);
                content.into()
            }
        };
        files.write(&file, &content).map_err(failed)?;
        self.state.lock().written.insert(name.store);
        Ok(Answer::Durable)
    }

    fn get(&self, name: Name, range: Range<usize>) -> Result<Part, Answer> {
        let (file, files) = (name.to_string(), self.files());
        files.read(&file, range).map_err(|error| {
            let mut state = self.state.lock();
            if error.kind() != ErrorKind::NotFound {
                state.warn(format!("cannot read {}: {error}", files.0.describe(&file)));
            }
            let is_corrupt = error.kind() == ErrorKind::InvalidData
                || error.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error());
            if !is_corrupt && error.kind() != ErrorKind::NotFound {
                return Answer::Failed;
            }
            state.traffic.corruptions += u64::from(is_corrupt);
            if state.damaged.len() < DAMAGED_MAX {
                state.damaged.insert(name);
            }
            Answer::Gone
        })
    }

    fn write_failed(&self, file: &str, error: &io::Error) -> Answer {
        let mut state = self.state.lock();
        let path = state.disk.describe(file);
        state.warn(format!("cannot write {path}: {error}"));
        match error.kind() {
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Answer::Full,
            _ => Answer::Failed,
        }
    }

    /// Whether the disk has room for more fragments.
    ///
    /// # Errors
    /// Fails if the folder cannot be created.
    pub fn has_room(&self) -> io::Result<bool> {
        let has_room = (self.prepare)()?;
        let mut state = self.state.lock();
        if !std::mem::replace(&mut state.is_full, !has_room) && !has_room {
            let line = "the disk is too full for more fragments of blobs; free some space or inodes, or remove blobs";
            state.warn(line.to_owned());
        }
        Ok(has_room)
    }

    /// Deletes the freed fragments that have been held long enough.
    pub fn release(&self, now: Time) {
        let mut state = self.state.lock();
        let due = state.held.partition_point(|(until, _)| *until <= now);
        let count = due.max(state.held.len().saturating_sub(HELD_MAX));
        let names = Vec::from_iter(state.held.drain(..count).map(|(_, name)| name));
        drop(state);
        self.delete(&names);
    }

    /// Deletes fragments. This need not be durable, because a file that reappears is deleted again.
    pub fn delete(&self, names: &[Name]) {
        let mut files = self.files();
        for name in names {
            let file = name.to_string();
            match files.0.remove(&file) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    let path = files.0.describe(&file);
                    self.state
                        .lock()
                        .warn(format!("cannot remove {path}: {error}"));
                }
                Ok(()) | Err(_) => {}
            }
        }
    }

    /// Returns the sorted names of the fragments of the stores that `is_wanted` selects.
    ///
    /// # Errors
    /// Fails if the folder cannot be read.
    pub fn list(&self, is_wanted: impl Fn(ServerId) -> bool) -> io::Result<Vec<Name>> {
        let files = match self.files().0.list() {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            files => files?,
        };
        let names = files.iter().filter_map(|file| Name::parse(file));
        let mut names = Vec::from_iter(names.filter(|name| is_wanted(name.store)));
        names.order();
        Ok(names)
    }

    /// Whether a fragment's file is missing, or has a corrupt header.
    pub fn lacks(&self, name: Name) -> bool {
        let read = self.files().read(&name.to_string(), 0..0);
        read.is_err_and(|error| {
            matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidData)
        })
    }

    /// Returns the fragments of a store that requests have found missing or corrupt.
    pub fn damaged(&self, store: ServerId) -> Vec<Name> {
        let state = self.state.lock();
        Vec::from_iter(state.damaged.iter().copied().filter(|it| it.store == store))
    }

    /// Returns the stores that have damaged fragments, or have written one since the last call.
    pub(crate) fn take_used(&self) -> BTreeSet<ServerId> {
        let mut state = self.state.lock();
        let mut stores = std::mem::take(&mut state.written);
        stores.extend(state.damaged.iter().map(|name| name.store));
        stores
    }

    /// Forgets the damaged fragments that `is_reported` selects.
    pub fn forget_damaged(&self, is_reported: impl Fn(&Name) -> bool) {
        self.state.lock().damaged.retain(|name| !is_reported(name));
    }

    /// Returns the lines for the host's log.
    pub fn take_lines(&self) -> Vec<(Level, String)> {
        std::mem::take(&mut self.state.lock().lines)
    }

    pub fn traffic(&self) -> Traffic {
        self.state.lock().traffic
    }

    fn files(&self) -> FragmentFiles {
        FragmentFiles(self.state.lock().disk.duplicate())
    }
}

impl State {
    fn warn(&mut self, line: String) {
        if self.lines.len() < LINES_MAX {
            self.lines.push((Level::Warning, line));
        }
    }
}
