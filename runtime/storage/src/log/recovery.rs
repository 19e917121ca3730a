//! Recovers a log from the files in its folder.
//!
//! A *segment* is a file of consecutive records. Segments and snapshots are named after a record
//! number: the first in the segment, or the first after the snapshot. The *mark* is a small file
//! that holds the number of the last record known to be durable.

use cmsl_base::sorted::Sort;
use std::sync::Arc;

use super::record::{self, ALIGNMENT, HEADER_BYTES};
use super::{Extent, mark, snapshot};
use crate::disk::{Disk, DiskFile};
use crate::shared::Records;
use crate::{Owner, Recovered, StorageError};

/// The result of recovery.
#[derive(Default)]
pub(super) struct Found {
    pub(super) recovered: Recovered,
    /// The segments after the snapshot.
    pub(super) segments: Vec<u64>,
    /// The segment in which to continue, identified by its first record number.
    pub(super) segment: u64,
    /// Length of the valid part of that segment, or `None` if the segment must be created.
    pub(super) last_segment_bytes: Option<usize>,
    /// The number of the next record.
    pub(super) next: u64,
    /// The number and the segment offset of the first record that the mark does not cover, if there
    /// is one.
    pub(super) tail: Option<(u64, usize)>,
}

/// Reads the snapshot and the segments, and then appends the missing records from the shared log.
/// Removes only files that the newest snapshot has made obsolete.
pub(super) fn recover(
    disk: &mut dyn Disk,
    owner: Owner,
    shared: &Records,
) -> Result<Found, StorageError> {
    let mut found = Found::default();
    let newest_snapshot = read_files(disk, owner, &mut found)?;
    add_shared(disk, &mut found, shared)?;
    if let Some(first) = newest_snapshot {
        // The snapshot's name may not be durable yet.
        disk.sync_folder()
            .map_err(|error| StorageError::io("sync the folder of", disk.describe(""), &error))?;
        remove_older(disk, first)?;
    }
    Ok(found)
}

/// Like [`recover`], but changes nothing, and returns what precedes an error along with the error.
pub(crate) fn read_prefix(
    disk: &dyn Disk,
    owner: Owner,
    shared: &Records,
) -> (Recovered, Option<StorageError>) {
    let mut found = Found::default();
    let read = read_files(disk, owner, &mut found);
    // Records mean nothing without the snapshot before them.
    if read.is_err() && found.recovered.is_empty() {
        return (found.recovered, read.err());
    }
    let completed = add_shared(disk, &mut found, shared);
    (found.recovered, read.and(completed).err())
}

/// Whether a log is intact, but has less than `extent`.
pub(crate) fn falls_short(disk: &dyn Disk, owner: Owner, extent: Extent) -> bool {
    let names = list(disk).unwrap_or_default();
    let lacks_snapshot = extent.has_snapshot && numbers(&names, "snapshot-").is_empty();
    if !lacks_snapshot && mark::read(disk, &names, owner).is_ok_and(|it| it >= Some(extent.record))
    {
        return false;
    }
    let mut found = Found::default();
    read_files(disk, owner, &mut found).is_ok() && (lacks_snapshot || found.next <= extent.record)
}

/// Returns the numbers of the segments or snapshots among these files, in order.
pub(super) fn numbers(names: &[String], prefix: &str) -> Vec<u64> {
    let mut numbers = Vec::from_iter(
        names
            .iter()
            .filter_map(|name| record::number_in(name, prefix)),
    );
    numbers.order();
    numbers
}

/// Reads the newest snapshot and the segments after it, and returns the snapshot's number.
fn read_files(
    disk: &dyn Disk,
    owner: Owner,
    found: &mut Found,
) -> Result<Option<u64>, StorageError> {
    let names = list(disk)?;
    let newest_snapshot = numbers(&names, "snapshot-").last().copied();
    let first = newest_snapshot.unwrap_or(1);
    (found.segment, found.next) = (first, first);
    let durable = mark::read(disk, &names, owner)?;
    if let Some(number) = newest_snapshot {
        found.recovered.snapshot = Some(snapshot::load(disk, owner, number)?);
    }
    let segments: Vec<u64> = numbers(&names, "log-")
        .into_iter()
        .filter(|&n| n >= first)
        .collect();
    if newest_snapshot.is_some() && segments.is_empty() {
        // A snapshot gets its final name only after the segment that follows it is durable.
        return Err(missing(disk, first));
    }
    for (index, &segment) in segments.iter().enumerate() {
        if segment != found.next {
            return Err(missing(disk, found.next));
        }
        let range = Range {
            first: segment,
            end: segments.get(index + 1).copied(),
            durable: durable.unwrap_or(0),
        };
        read_segment(disk, owner, found, range)?;
    }
    if durable.is_some_and(|durable| durable >= found.next) {
        let path = disk.describe(&record::segment_name(found.segment));
        let end = found.last_segment_bytes.unwrap_or(0);
        let why = format!("durable record {} is missing or corrupt", found.next);
        return Err(StorageError::damaged(path, end, why));
    }
    found.segments = segments;
    Ok(newest_snapshot)
}

/// Adds the records from the shared log that had not yet been written to this log.
fn add_shared(disk: &dyn Disk, found: &mut Found, shared: &Records) -> Result<(), StorageError> {
    for (number, payload) in shared.range(found.next..) {
        let end = found.last_segment_bytes.unwrap_or(HEADER_BYTES);
        if *number != found.next {
            let path = disk.describe(&record::segment_name(found.segment));
            let why = format!("durable record {} is missing or corrupt", found.next);
            return Err(StorageError::damaged(path, end, why));
        }
        found.tail.get_or_insert((*number, end));
        found.recovered.records.push(Arc::clone(payload));
        found.next += 1;
    }
    Ok(())
}

/// Removes every file that the snapshot of all records below `first` makes obsolete. Returns open
/// handles to the removed files, so that the caller can choose when to close them. Closing frees
/// their space, which is slow.
pub(super) fn remove_older(
    disk: &mut dyn Disk,
    first: u64,
) -> Result<Vec<Box<dyn DiskFile>>, StorageError> {
    let mut removed = Vec::new();
    for name in list(disk)? {
        let older = ["log-", "snapshot-"]
            .iter()
            .filter_map(|prefix| record::number_in(&name, prefix))
            .any(|number| number < first);
        if older || name == snapshot::UNFINISHED || name == record::UNFINISHED {
            let path = disk.describe(&name);
            // If the file cannot be opened, removing it frees its space immediately.
            removed.extend(disk.open(&name));
            disk.remove(&name)
                .map_err(|error| StorageError::io("remove", path, &error))?;
        }
    }
    Ok(removed)
}

/// Returns an error unless `found` is the expected owner.
pub(super) fn check_owner(path: String, found: Owner, expected: Owner) -> Result<(), StorageError> {
    let name = |what: &str, id: u128| format!("{what} {id:x}");
    let (found, expected) = if found.cluster != expected.cluster {
        (
            name("cluster", found.cluster),
            name("cluster", expected.cluster),
        )
    } else if found.replica != expected.replica {
        (
            name("replica", found.replica),
            name("replica", expected.replica),
        )
    } else {
        return Ok(());
    };
    Err(StorageError::WrongOwner {
        path,
        found,
        expected,
    })
}

fn list(disk: &dyn Disk) -> Result<Vec<String>, StorageError> {
    disk.list()
        .map_err(|error| StorageError::io("read the folder", disk.describe(""), &error))
}

fn missing(disk: &dyn Disk, segment: u64) -> StorageError {
    let path = disk.describe(&record::segment_name(segment));
    StorageError::damaged(path, 0, "the file is missing")
}

/// The range of records to read from a segment.
struct Range {
    /// The number of the first record, which is also in the file name.
    first: u64,
    /// The first record of the next segment, or `None` for the last segment. Any records from that
    /// number onwards in this segment have been rewritten, and are ignored.
    end: Option<u64>,
    /// The last durable record according to the mark.
    durable: u64,
}

/// Adds the records of one segment to `found`.
fn read_segment(
    disk: &dyn Disk,
    owner: Owner,
    found: &mut Found,
    range: Range,
) -> Result<(), StorageError> {
    let (segment, is_last) = (range.first, range.end.is_none());
    let name = record::segment_name(segment);
    let path = disk.describe(&name);
    let bytes = disk
        .read(&name)
        .map_err(|error| StorageError::io("read", path.clone(), &error))?;
    record::check_header(&path, record::SEGMENT, &bytes)?;
    found.segment = segment;
    let Some((header_owner, first)) = record::read_header(record::SEGMENT, &bytes) else {
        // A header is durable before the first record is written, so an invalid header followed by
        // a valid record is damage.
        let unfinished = is_last && !later_record_proves_durable(&bytes, owner, segment, 0);
        let damaged = || StorageError::damaged(path, 0, "the file header is invalid");
        return if unfinished { Ok(()) } else { Err(damaged()) };
    };
    check_owner(path.clone(), header_owner, owner)?;
    if first != segment {
        return Err(StorageError::damaged(
            path,
            0,
            "the record number in the header does not match the file name",
        ));
    }
    let mut offset = HEADER_BYTES;
    while let Some(rest) = bytes.get(offset..).filter(|rest| !rest.is_empty()) {
        let next = found.next;
        if range.end == Some(next) {
            break;
        }
        let Some(record) = record::decode(rest, owner, |number| number == next) else {
            if is_last && !later_record_proves_durable(rest, owner, next, next) {
                break;
            }
            let why = format!("record {next} is corrupt");
            return Err(StorageError::damaged(path, offset, why));
        };
        if is_last && next > range.durable {
            found.tail.get_or_insert((next, offset));
        }
        found.recovered.records.push(Arc::from(record.payload));
        found.next = record.number + 1;
        offset += record.length;
    }
    if is_last {
        found.last_segment_bytes = Some(offset.min(bytes.len()));
    }
    Ok(())
}

/// Whether `bytes` contain a valid record, numbered `number` or higher, that was written when
/// record `durable` was already durable. If `durable` is 0, any valid record from `number` onwards
/// qualifies.
fn later_record_proves_durable(bytes: &[u8], owner: Owner, number: u64, durable: u64) -> bool {
    let numbers_max = number.saturating_add((bytes.len() / ALIGNMENT) as u64);
    let mut offset = 0;
    while let Some(rest) = bytes.get(offset..).filter(|rest| !rest.is_empty()) {
        let later = |found| found >= number && found <= numbers_max;
        if record::decode(rest, owner, later).is_some_and(|record| record.durable >= durable) {
            return true;
        }
        offset += ALIGNMENT;
    }
    false
}
