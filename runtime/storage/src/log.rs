//! The on-disk log of one replica: a folder with segment files of records, a snapshot file and a
//! mark.
//!
//! - A **segment** `log-N` holds a short header followed by records N, N+1, … When it reaches its
//!   size limit, a new segment is started. The old segment is synced before the new one is created,
//!   so only the last segment can have a torn tail.
//!   A busy log writes zeros ahead of its records, which recovery treats like a torn tail.
//! - A **snapshot** `snapshot-N` replaces all records below N. It is written to a temporary file,
//!   synced and renamed, and the folder is synced, before any older file is removed.
//! - When the log is opened, records that are not marked as durable are rewritten into a segment of
//!   their own before anything relies on them. A segment logically ends where the next one starts,
//!   even if its file contains more records.
//! - The CRC-32C of each record covers the log's owner and the record's number, so stale or
//!   misplaced blocks are not accepted as records. Each record also stores the number up to which
//!   the log was durable when the record was written. This distinguishes a torn tail from damage.
//!   An invalid record is *damage* if a later valid record shows that it was durable; the log is
//!   then rejected, never truncated. If nothing shows that it was durable, it is a torn tail.
//! - No later record vouches for the records of the last sync. The **mark** does: it stores the
//!   number up to which the log was durable. It is a separate file, and hence in different disk
//!   blocks. It is written after each sync, but is not synced itself. A log that ends before its
//!   mark is damaged, which also detects a file that is missing or was replaced by an older one.
//!
//! One case remains undetected: the records of the last sync before a power failure are damaged,
//! and the operating system had not yet written the mark. The replica has then lost data that it
//! acknowledged, and this module cannot notice. Alagappan et al. ("Protocol-Aware Recovery for
//! Consensus-Based Storage", FAST 2018) call this the entanglement of crash and corruption. If the
//! whole folder is missing or is an older copy, the [data folder](super::Folder) detects it.

mod mark;
mod record;
mod recovery;
mod snapshot;
#[cfg(test)]
mod tests;

pub(crate) use mark::NAME as MARK;
pub(crate) use recovery::{falls_short, read_prefix};
pub(crate) use snapshot::UNFINISHED as UNFINISHED_SNAPSHOT;

use super::disk::{Disk, DiskFile};
use super::shared::Records;
use super::{Owner, RECORD_BYTES_MAX, Recovered, Snapshot, StorageError, Store, Tail};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Segment size at which a new segment is started.
const SEGMENT_BYTES: usize = 64 << 20;

/// Maximum capacity that the write buffer keeps between syncs. It is small because a host may have
/// thousands of logs.
const BUFFER_BYTES_MAX: usize = 64 << 10;

/// A log starts to write zeros ahead after this many syncs of its segment, so rarely used logs stay small.
const PREWRITE_AFTER_SYNCS: usize = 32;
/// It then writes enough for this many syncs like the last, within the range [`PREWRITE_BYTES`].
const PREWRITE_SYNCS: usize = 64;
/// Larger writes get no zeros, because writing everything twice would cost more than it saves.
const PREWRITE_BYTES: std::ops::RangeInclusive<usize> = 32 << 10..=1 << 20;

/// What a log has made durable.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Extent {
    /// The number of the last record.
    pub record: u64,
    /// If a log begins with a snapshot, as a restored one does, no other file shows that.
    pub has_snapshot: bool,
}

/// One replica's durable log.
pub struct Log {
    disk: Box<dyn Disk>,
    owner: Owner,
    file: Box<dyn DiskFile>,
    mark: Box<dyn DiskFile>,
    /// The number of the current segment's first record.
    segment: u64,
    /// All segments since the newest snapshot that [`Store::lacks_files`] has seen.
    segments: BTreeSet<u64>,
    /// Size of the current segment, in bytes.
    length: usize,
    /// The offset up to which the current segment has been filled with zeros.
    prewritten: usize,
    /// Number of syncs of the current segment.
    syncs: usize,
    /// The number of the next record.
    next: u64,
    /// Every record up to this number is durable.
    durable: u64,
    has_snapshot: Arc<AtomicBool>,
    observer: Box<dyn FnMut(Extent) + Send>,
    /// Encoded records that have not been written yet.
    pending: Vec<u8>,

    /// The first record that the next snapshot will not cover, if that has already been fixed.
    reserved: Option<u64>,
    segment_bytes: usize,
    failed: Option<String>,
}

impl Log {
    /// Opens the log in this folder, or creates one if the folder is empty.
    ///
    /// # Errors
    /// Fails if the folder is inaccessible, belongs to another owner, or is damaged.
    pub fn open(disk: Box<dyn Disk>, owner: Owner) -> Result<(Self, Recovered), StorageError> {
        Self::open_with(disk, owner, SEGMENT_BYTES)
    }

    /// Adds to the log in this folder the records that it lacks and that the host's shared log
    /// holds.
    ///
    /// # Errors
    /// Fails like [`Log::open`], and also if there is a gap between the log and the shared records.
    pub(crate) fn complete(
        disk: Box<dyn Disk>,
        owner: Owner,
        shared: &Records,
    ) -> Result<(), StorageError> {
        Self::open_completed(disk, owner, SEGMENT_BYTES, shared).map(drop)
    }

    /// Like [`Log::open`], but with a custom segment size.
    pub fn open_with(
        disk: Box<dyn Disk>,
        owner: Owner,
        segment_bytes: usize,
    ) -> Result<(Self, Recovered), StorageError> {
        Self::open_completed(disk, owner, segment_bytes, &Records::new())
    }

    fn open_completed(
        mut disk: Box<dyn Disk>,
        owner: Owner,
        segment_bytes: usize,
        shared: &Records,
    ) -> Result<(Self, Recovered), StorageError> {
        let found = recovery::recover(disk.as_mut(), owner, shared)?;
        let (segment, (file, length)) = match (found.last_segment_bytes, found.tail) {
            (_, Some((first, offset))) => {
                let again = rewrite_tail(disk.as_mut(), owner, &found, first)?;
                if first > found.segment {
                    reopen(disk.as_mut(), found.segment, offset)?;
                }
                (first, again)
            }
            (Some(length), None) if found.next > found.segment => {
                let file = reopen(disk.as_mut(), found.segment, length)?;
                (found.segment, (file, length))
            }
            // Recreate an empty segment even if its header is readable, because the sync of the
            // header may have failed.
            _ => {
                let created = create_segment(disk.as_mut(), owner, found.segment)?;
                (found.segment, created)
            }
        };
        // All recovered records are durable now.
        let mark = mark::create(disk.as_mut(), owner, found.next - 1)?;
        let log = Self {
            disk,
            owner,
            file,
            mark,
            segment,
            segments: found.segments.into_iter().chain([segment]).collect(),
            length,
            prewritten: 0,
            syncs: 0,
            next: found.next,
            durable: found.next - 1,
            has_snapshot: Arc::new(found.recovered.snapshot.is_some().into()),
            observer: Box::new(|_| ()),
            pending: Vec::new(),

            reserved: None,
            segment_bytes,
            failed: None,
        };
        Ok((log, found.recovered))
    }

    /// Tells `observer` how far the log has come, now and after each sync.
    pub(crate) fn report_to(&mut self, observer: impl FnMut(Extent) + Send + 'static) {
        self.observer = Box::new(observer);
        self.report();
    }

    fn report(&mut self) {
        (self.observer)(Extent {
            record: self.durable,
            has_snapshot: self.has_snapshot.load(Ordering::Relaxed),
        });
    }

    /// Runs an operation. After a failure, all later operations fail without being attempted.
    fn guarded<T>(
        &mut self,
        operation: impl FnOnce(&mut Self) -> Result<T, StorageError>,
    ) -> Result<T, StorageError> {
        if let Some(why) = &self.failed {
            return Err(StorageError::Failed(why.clone()));
        }
        let result = operation(self);
        if let Err(error) = &result {
            self.failed = Some(error.to_string());
        }
        result
    }

    fn write_and_sync(&mut self) -> Result<(), StorageError> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let path = || self.disk.describe(&record::segment_name(self.segment));
        let failed = |action, error| StorageError::io(action, path(), &error);
        self.file
            .write(&self.pending)
            .map_err(|error| failed("write", error))?;
        self.length += self.pending.len();
        self.syncs += 1;
        let ahead = (self.pending.len() * PREWRITE_SYNCS).max(*PREWRITE_BYTES.start());
        let is_worthwhile = self.syncs > PREWRITE_AFTER_SYNCS && PREWRITE_BYTES.contains(&ahead);
        if is_worthwhile && self.length > self.prewritten {
            self.file.prewrite(ahead);
            self.prewritten = self.length + ahead;
        }
        self.file.sync().map_err(|error| failed("sync", error))?;
        self.file
            .check_name()
            .map_err(|error| failed("write", error))?;
        self.pending.clear();
        self.durable = self.next - 1;
        self.pending.shrink_to(BUFFER_BYTES_MAX);
        mark::write(
            self.mark.as_mut(),
            self.disk.as_ref(),
            self.owner,
            self.durable,
        )?;
        self.report();
        if self.length >= self.segment_bytes {
            self.begin_segment()?;
        }
        Ok(())
    }

    /// Starts a new segment. All records must be durable.
    fn begin_segment(&mut self) -> Result<(), StorageError> {
        assert!(self.pending.is_empty() && self.durable == self.next - 1);
        if self.segment == self.next {
            return Ok(());
        }
        let (file, length) = create_segment(self.disk.as_mut(), self.owner, self.next)?;
        (self.file, self.length, self.segment) = (file, length, self.next);
        self.segments.insert(self.segment);
        (self.prewritten, self.syncs) = (0, 0);
        Ok(())
    }

    /// Reserves all records so far for a snapshot. Later records go into new segments.
    fn reserve(&mut self) -> Result<(), StorageError> {
        self.write_and_sync()?;
        self.begin_segment()?;
        self.reserved = Some(self.next);
        Ok(())
    }

    /// Starts a snapshot of the reserved records, or of all records so far if none are reserved.
    fn begin(&mut self) -> Result<snapshot::Unfinished, StorageError> {
        match self.reserved {
            Some(_) => self.write_and_sync()?,
            None => self.reserve()?,
        }
        let first = self.reserved.take().unwrap_or(self.next);
        snapshot::begin(
            self.disk.duplicate(),
            self.owner,
            first,
            Arc::clone(&self.has_snapshot),
        )
    }
}

impl Store for Log {
    fn next(&self) -> u64 {
        self.next
    }

    fn append(&mut self, record: &[u8]) -> Result<(), StorageError> {
        if let Some(why) = &self.failed {
            return Err(StorageError::Failed(why.clone()));
        }
        // Nothing has been written yet, so the log remains usable after this error.
        if record.len() > RECORD_BYTES_MAX {
            return Err(StorageError::TooLong);
        }
        record::encode(
            &mut self.pending,
            self.owner,
            self.next,
            self.durable,
            record,
        );
        self.next += 1;
        Ok(())
    }

    fn sync(&mut self) -> Result<(), StorageError> {
        self.guarded(Self::write_and_sync)
    }

    fn tail(&self) -> Option<Tail> {
        let (mut records, mut rest) = (Records::new(), self.pending.as_slice());
        for number in self.durable + 1..self.next {
            let record = record::decode(rest, self.owner, |it| it == number)?;
            records.insert(number, record.payload.into());
            rest = rest.get(record.length..)?;
        }
        Some(Tail {
            owner: self.owner,
            synced: self.durable,
            records,
        })
    }

    fn lacks_files(&mut self) -> Result<bool, StorageError> {
        let names = match self.file.check_name().and_then(|()| self.disk.list()) {
            Ok(names) => names,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let path = self.disk.describe(&record::segment_name(self.segment));
                return self.guarded(|_| Err(StorageError::io("find", path, &error)));
            }
            // A lasting error is reported by the next write.
            Err(_) => return Ok(false),
        };
        let first = recovery::numbers(&names, "snapshot-").pop();
        let first = first.or((!self.has_snapshot.load(Ordering::Relaxed)).then_some(1));
        let Some(first) = first.filter(|it| self.segments.contains(it)) else {
            return Ok(true);
        };
        self.segments.retain(|it| *it >= first);
        Ok(self
            .segments
            .iter()
            .any(|it| !names.contains(&record::segment_name(*it))))
    }

    fn close_files(&mut self) {
        self.pending.shrink_to_fit();
        self.file.close();
        self.mark.close();
    }

    fn begin_snapshot(&mut self) -> Result<Box<dyn Snapshot>, StorageError> {
        let begun = self.guarded(Self::begin)?;
        Ok(Box::new(begun))
    }

    fn reserve_snapshot(&mut self) -> Result<(), StorageError> {
        self.guarded(Self::reserve)
    }

    fn save_snapshot(&mut self, snapshot: &[u8]) -> Result<(), StorageError> {
        self.guarded(|log| {
            let mut begun = log.begin()?;
            begun.write(&[snapshot.to_vec().into()], &mut || ())?;
            begun.end().map(|_| log.report())
        })
    }
}

/// Creates a segment and makes its header and its name durable.
fn create_segment(
    disk: &mut dyn Disk,
    owner: Owner,
    first: u64,
) -> Result<(Box<dyn DiskFile>, usize), StorageError> {
    let name = record::segment_name(first);
    let path = disk.describe(&name);
    let failed = |action, error| StorageError::io(action, path.clone(), &error);
    let header = record::header(record::SEGMENT, owner, first);
    let mut file = disk
        .create(&name)
        .map_err(|error| failed("create", error))?;
    file.write(&header)
        .map_err(|error| failed("write", error))?;
    file.sync().map_err(|error| failed("sync", error))?;
    disk.sync_folder()
        .map_err(|error| failed("sync the folder of", error))?;
    Ok((file, header.len()))
}

/// Rewrites the records from `first` onwards into a segment of their own. After a failed sync, the
/// operating system may treat data as written although it never reached the disk. Reads then return
/// that data from the page cache, and no later sync writes it.
fn rewrite_tail(
    disk: &mut dyn Disk,
    owner: Owner,
    found: &recovery::Found,
    first: u64,
) -> Result<(Box<dyn DiskFile>, usize), StorageError> {
    let name = record::segment_name(first);
    let path = disk.describe(&name);
    let failed = |action, error| StorageError::io(action, path.clone(), &error);
    let mut bytes = record::header(record::SEGMENT, owner, first);
    let count = usize::try_from(found.next - first).unwrap_or(usize::MAX);
    let records = &found.recovered.records;
    let again = records.iter().skip(records.len().saturating_sub(count));
    for (number, payload) in (first..).zip(again) {
        record::encode(&mut bytes, owner, number, first - 1, payload);
    }
    let mut file = disk
        .create(record::UNFINISHED)
        .map_err(|error| failed("create", error))?;
    file.write(&bytes).map_err(|error| failed("write", error))?;
    file.sync().map_err(|error| failed("sync", error))?;
    disk.rename(record::UNFINISHED, &name)
        .map_err(|error| failed("rename", error))?;
    disk.sync_folder()
        .map_err(|error| failed("sync the folder of", error))?;
    let file = disk.open(&name).map_err(|error| failed("open", error))?;
    Ok((file, bytes.len()))
}

/// Opens a segment and truncates it after the records that are kept. Stale bytes left there could
/// otherwise line up with future records and be accepted as valid.
fn reopen(
    disk: &mut dyn Disk,
    first: u64,
    length: usize,
) -> Result<Box<dyn DiskFile>, StorageError> {
    let name = record::segment_name(first);
    let path = disk.describe(&name);
    let failed = |action, error| StorageError::io(action, path.clone(), &error);
    let mut file = disk.open(&name).map_err(|error| failed("open", error))?;
    file.truncate(length as u64)
        .map_err(|error| failed("truncate", error))?;
    // The recovered records may have existed only in the page cache.
    file.sync().map_err(|error| failed("sync", error))?;
    disk.sync_folder()
        .map_err(|error| failed("sync the folder of", error))?;
    Ok(file)
}
