//! A simulated disk that loses any data that POSIX allows it to lose, and fails on request.

use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::{Disk, DiskFile};

/// A simulated folder. Clones share their contents, so a clone can model a restarted process.
#[derive(Clone, Debug, Default)]
pub struct Simulated {
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// The folder entries that the process sees.
    names: SortedMap<String, u64>,
    /// The folder entries that are certain to survive a power failure.
    durable_names: SortedMap<String, u64>,
    files: SortedMap<u64, Content>,
    next_file: u64,
    /// Number of operations left before the disk starts failing.
    operations_left: Option<u64>,
    bytes_max: Option<usize>,
    syncs: u64,
}

#[derive(Debug, Default)]
struct Content {
    bytes: Vec<u8>,
    /// Length of the durable prefix of `bytes`.
    synced: usize,
    /// Durable bytes that followed that prefix and were removed by an unsynced truncation.
    cut_off: Vec<u8>,
    /// The durable version of the first bytes, if they have been overwritten since the last sync.
    replaced: Vec<u8>,
    /// Ranges whose sync failed. They stay readable until a power failure, but no later sync writes
    /// them.
    dropped: Vec<Range<usize>>,
}

impl Content {
    fn durable(bytes: Vec<u8>) -> Self {
        Self {
            synced: bytes.len(),
            bytes,
            ..Self::default()
        }
    }

    /// Returns the contents after a power failure. `keep` chooses how many unsynced bytes survive.
    fn left(&self, mut keep: impl FnMut(usize) -> usize) -> Vec<u8> {
        let (synced, unsynced) = self.bytes.split_at(self.synced.min(self.bytes.len()));
        let survive = if self.cut_off.is_empty() {
            let kept = keep(unsynced.len());
            unsynced.get(..kept).unwrap_or(unsynced)
        } else {
            &self.cut_off
        };
        let mut left = [synced, survive].concat();
        for range in &self.dropped {
            if keep(1) == 0 {
                let bytes = left.iter_mut().take(range.end).skip(range.start);
                bytes.for_each(|byte| *byte = 0);
            }
        }
        if !self.replaced.is_empty() && keep(1) == 0 {
            let places = left.iter_mut().zip(&self.replaced);
            places.for_each(|(byte, before)| *byte = *before);
        }
        left
    }
}

impl State {
    /// Counts one operation that modifies the disk, and fails if none are left.
    fn operate(&mut self) -> io::Result<()> {
        match &mut self.operations_left {
            None => Ok(()),
            Some(0) => Err(io::Error::other("the simulated disk has failed")),
            Some(left) => {
                *left -= 1;
                Ok(())
            }
        }
    }

    fn file(&self, name: &str) -> io::Result<u64> {
        self.names
            .get(name)
            .copied()
            .ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl Simulated {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Lets this many more modifying operations succeed, and fails all later ones. `None` repairs
    /// the disk.
    pub fn fail_after(&self, operations: Option<u64>) {
        self.state.lock().operations_left = operations;
    }

    /// Sets the capacity of the disk, in bytes.
    pub fn limit(&self, bytes: Option<usize>) {
        self.state.lock().bytes_max = bytes;
    }

    /// Whether the count set by `fail_after` has run out.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.state.lock().operations_left == Some(0)
    }

    /// Returns the number of successful file syncs.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        self.state.lock().syncs
    }

    /// Simulates a power failure. The synced bytes of every file survive. `keep` receives the
    /// number of unsynced bytes and returns how many of them survive. An unsynced change to a name
    /// survives if `keep(1)` returns 1.
    pub fn power_cut(&self, mut keep: impl FnMut(usize) -> usize) {
        let mut state = self.state.lock();
        let state = &mut *state;
        for content in state.files.values_mut() {
            let bytes = content.left(&mut keep);
            *content = Content::durable(bytes);
        }
        let mut names = state.durable_names.clone();
        for (name, file) in &state.names {
            if names.get(name) != Some(file) && keep(1) == 1 {
                names.insert(name.clone(), *file);
            }
        }
        for name in state.durable_names.keys() {
            if !state.names.contains_key(name) && keep(1) == 1 {
                names.remove(name);
            }
        }
        (state.names, state.durable_names) = (names.clone(), names);
        state.operations_left = None;
    }

    /// Returns the contents of a file, for inspection.
    #[must_use]
    pub fn bytes(&self, name: &str) -> Option<Vec<u8>> {
        self.read(name).ok()
    }

    /// Returns a reader that starts at the beginning of a file and also sees later writes.
    ///
    /// # Errors
    /// Fails if the file does not exist.
    pub fn reader(&self, name: &str) -> io::Result<SimulatedReader> {
        Ok(SimulatedReader {
            file: self.state.lock().file(name)?,
            state: Arc::clone(&self.state),
            position: 0,
        })
    }

    /// Returns a new folder with durable copies of all files.
    #[must_use]
    pub fn copy(&self) -> Self {
        let copy = Self::new();
        for name in self.list().unwrap_or_default() {
            copy.put(&name, self.bytes(&name).unwrap_or_default());
        }
        copy
    }

    /// Creates a file whose name and contents are already durable.
    pub fn put(&self, name: &str, bytes: Vec<u8>) {
        let mut state = self.state.lock();
        let file = state.next_file;
        state.next_file += 1;
        state.names.insert(name.to_owned(), file);
        state.durable_names.insert(name.to_owned(), file);
        state.files.insert(file, Content::durable(bytes));
    }

    /// Like a sync of the folder, but only for the file names that `which` accepts: their creation
    /// or removal becomes durable.
    ///
    /// # Errors
    /// Fails if the disk has failed.
    pub fn sync_names(&self, mut which: impl FnMut(&str) -> bool) -> io::Result<()> {
        let mut state = self.state.lock();
        state.operate()?;
        let state = &mut *state;
        state.durable_names.retain(|name, _| !which(name));
        let names = state.names.iter().filter(|(name, _)| which(name));
        let names = names.map(|(name, file)| (name.clone(), *file));
        state.durable_names.extend(names);
        Ok(())
    }

    /// Replaces the contents of a file, as faulty hardware would.
    pub fn overwrite(&self, name: &str, bytes: Vec<u8>) {
        let mut state = self.state.lock();
        if let Ok(file) = state.file(name) {
            state.files.insert(file, Content::durable(bytes));
        }
    }
}

impl Disk for Simulated {
    fn duplicate(&self) -> Box<dyn Disk> {
        Box::new(self.clone())
    }

    fn describe(&self, name: &str) -> String {
        format!("simulated/{name}")
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.state.lock().names.keys().cloned().collect())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let state = self.state.lock();
        let file = state.file(name)?;
        Ok(state
            .files
            .get(&file)
            .map(|content| content.bytes.clone())
            .unwrap_or_default())
    }

    fn create(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let mut state = self.state.lock();
        state.operate()?;
        let file = state.next_file;
        state.next_file += 1;
        state.names.insert(name.to_owned(), file);
        state.files.insert(file, Content::default());
        Ok(Box::new(SimulatedFile {
            state: Arc::clone(&self.state),
            file,
        }))
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let file = self.state.lock().file(name)?;
        Ok(Box::new(SimulatedFile {
            state: Arc::clone(&self.state),
            file,
        }))
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.state.lock();
        state.operate()?;
        let file = state.file(from)?;
        state.names.remove(from);
        state.names.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        let mut state = self.state.lock();
        state.operate()?;
        state.file(name)?;
        state.names.remove(name);
        Ok(())
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        let mut state = self.state.lock();
        state.operate()?;
        let state = &mut *state;
        state.durable_names = state.names.clone();
        let kept: BTreeSet<u64> = state.names.values().copied().collect();
        state.files.retain(|file, _| kept.contains(file));
        Ok(())
    }
}

/// A sequential reader of a simulated file.
#[derive(Debug)]
pub struct SimulatedReader {
    state: Arc<Mutex<State>>,
    file: u64,
    position: usize,
}

impl io::Read for SimulatedReader {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let state = self.state.lock();
        let content = state.files.get(&self.file);
        let rest = content.and_then(|content| content.bytes.get(self.position..));
        let read = io::Read::read(&mut rest.unwrap_or(&[]), bytes)?;
        self.position += read;
        Ok(read)
    }
}

struct SimulatedFile {
    state: Arc<Mutex<State>>,
    file: u64,
}

impl SimulatedFile {
    fn change(&self, change: impl FnOnce(&mut Content)) -> io::Result<()> {
        let mut state = self.state.lock();
        state.operate()?;
        change(state.files.entry(self.file).or_default());
        Ok(())
    }
}

impl DiskFile for SimulatedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let mut state = self.state.lock();
        state.operate()?;
        let room = state.bytes_max.map_or(usize::MAX, |max| {
            let held: usize = state.files.values().map(|file| file.bytes.len()).sum();
            max.saturating_sub(held)
        });
        let content = state.files.entry(self.file).or_default();
        content
            .bytes
            .extend_from_slice(bytes.get(..room).unwrap_or(bytes));
        if room < bytes.len() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn replace(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.change(|content| {
            let durable = content.bytes.len().min(content.synced).min(bytes.len());
            if content.replaced.len() < durable {
                let before = content.bytes.get(content.replaced.len()..durable);
                content.replaced.extend_from_slice(before.unwrap_or(&[]));
            }
            let rest = content.bytes.get(bytes.len()..).unwrap_or(&[]);
            content.bytes = [bytes, rest].concat();
        })
    }

    fn truncate(&mut self, bytes: u64) -> io::Result<()> {
        self.change(|content| {
            let length = usize::try_from(bytes).unwrap_or(usize::MAX);
            if length < content.synced {
                let mut cut_off = content.bytes.split_off(length);
                cut_off.truncate(content.synced - length);
                cut_off.append(&mut content.cut_off);
                (content.synced, content.cut_off) = (length, cut_off);
            }
            content.bytes.truncate(length);
            for range in &mut content.dropped {
                range.end = range.end.min(length);
            }
            content.dropped.retain(|range| !range.is_empty());
        })
    }

    fn sync(&mut self) -> io::Result<()> {
        let synced = self.change(|content| {
            content.synced = content.bytes.len();
            content.cut_off.clear();
            content.replaced.clear();
        });
        if synced.is_err() {
            let mut state = self.state.lock();
            let content = state.files.entry(self.file).or_default();
            let unsynced = content.synced..content.bytes.len();
            content.dropped.push(unsynced);
        }
        synced?;
        self.state.lock().syncs += 1;
        Ok(())
    }
}
