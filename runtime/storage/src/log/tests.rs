//! Tests of log recovery after truncation, corruption and failures.
//!
//! The *mark* is a small file that holds the number of the last record known to be durable.

mod failures;

use std::sync::Arc;

use super::record::{HEADER_BYTES, segment_name, snapshot_name};
use super::*;
use crate::disk::Simulated;
use cmsl_base::wire::checksum;

const OWNER: Owner = Owner {
    cluster: 0xc1,
    replica: 0x5e,
};

fn open(disk: &Simulated) -> Result<(Log, Recovered), StorageError> {
    Log::open_with(Box::new(disk.clone()), OWNER, 400)
}

/// Returns a payload whose length and content depend on the record number.
fn payload(number: u64) -> Vec<u8> {
    vec![number as u8; (number as usize * 7) % 40]
}

fn payloads(numbers: std::ops::RangeInclusive<u64>) -> Vec<Arc<[u8]>> {
    numbers.map(|number| payload(number).into()).collect()
}

/// Returns a disk with a log of `count` records, each synced separately, with the default segment
/// size.
fn written(count: u64) -> Simulated {
    let disk = Simulated::new();
    let (mut log, _) = Log::open(Box::new(disk.clone()), OWNER).unwrap();
    for number in 1..=count {
        log.append(&payload(number)).unwrap();
        log.sync().unwrap();
    }
    disk
}

/// Resets the mark to its value after `count` records.
fn mark_as_with(count: u64, disk: &Simulated) {
    disk.overwrite(mark::NAME, written(count).bytes(mark::NAME).unwrap());
}

#[test]
fn records_are_recovered_across_segments() {
    let disk = Simulated::new();
    let mut count = 0;
    for _ in 0..20 {
        let (mut log, found) = open(&disk).unwrap();
        assert_eq!(found.records, payloads(1..=count));
        for _ in 0..5 {
            count += 1;
            log.append(&payload(count)).unwrap();
        }
        log.sync().unwrap();
    }
    assert!(disk.list().unwrap().len() > 5);
}

#[test]
fn truncation_at_any_byte_of_unsynced_tail_keeps_earlier_records() {
    let whole = written(12).bytes(&segment_name(1)).unwrap();
    let ends: Vec<usize> = (9..=12)
        .map(|n| written(n).bytes(&segment_name(1)).unwrap().len())
        .collect();
    for cut in ends[0]..=whole.len() {
        let disk = written(12);
        disk.overwrite(&segment_name(1), whole[..cut].to_vec());
        // As if the last three had never been synced.
        mark_as_with(9, &disk);
        let survive = 8 + ends.iter().filter(|&&end| end <= cut).count() as u64;
        let (mut log, found) = open(&disk).unwrap();
        assert_eq!(found.records, payloads(1..=survive), "truncated at {cut}");
        // Appending must not resurrect the discarded records.
        log.append(b"new").unwrap();
        log.sync().unwrap();
        let (_, found) = open(&disk).unwrap();
        assert_eq!(
            found.records.len() as u64,
            survive + 1,
            "truncated at {cut}"
        );
    }
}

#[test]
fn every_flipped_bit_of_a_middle_record_is_reported_and_nothing_is_changed() {
    let good = written(12).bytes(&segment_name(1)).unwrap();
    let start = written(5).bytes(&segment_name(1)).unwrap().len();
    let end = written(6).bytes(&segment_name(1)).unwrap().len();
    for bit in start * 8..end * 8 {
        let disk = written(12);
        let mut bad = good.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        disk.overwrite(&segment_name(1), bad.clone());
        let Err(StorageError::Damaged { offset, .. }) = open(&disk) else {
            panic!("flipped bit {bit} in {start}..{end} was not detected");
        };
        assert_eq!(offset, start as u64);
        assert_eq!(disk.bytes(&segment_name(1)), Some(bad));
    }
}

/// The later records prove that the damaged record was durable, with or without a mark.
#[test]
fn corrupt_middle_record_is_reported_without_a_mark() {
    let (start, end) = [5, 6]
        .map(|count| written(count).bytes(&segment_name(1)).unwrap().len())
        .into();
    let unmarked = |bytes: Vec<u8>| {
        let disk = written(12);
        disk.overwrite(&segment_name(1), bytes);
        disk.clone().remove(mark::NAME).unwrap();
        assert!(matches!(open(&disk), Err(StorageError::Damaged { .. })));
    };
    let good = written(12).bytes(&segment_name(1)).unwrap();
    let mut flipped = good.clone();
    flipped[start + 30] ^= 1;
    unmarked(flipped);
    // A valid record at the position of another one.
    let mut misplaced = good.clone();
    misplaced.splice(start..end, good[end..].to_vec());
    unmarked(misplaced);
}

/// Only the mark shows that the last record was durable.
#[test]
fn any_bit_flip_or_truncation_of_last_synced_record_is_reported() {
    let good = written(12).bytes(&segment_name(1)).unwrap();
    let start = written(11).bytes(&segment_name(1)).unwrap().len();
    let refused = |bad: Vec<u8>, what: String| {
        let disk = written(12);
        disk.overwrite(&segment_name(1), bad.clone());
        let Err(StorageError::Damaged { offset, .. }) = open(&disk) else {
            panic!("{what} was not detected");
        };
        assert_eq!(offset, start as u64);
        assert_eq!(disk.bytes(&segment_name(1)), Some(bad));
    };
    for bit in start * 8..good.len() * 8 {
        let mut bad = good.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        refused(bad, format!("bit {bit}"));
    }
    for cut in start..good.len() {
        refused(good[..cut].to_vec(), format!("truncation at {cut}"));
    }
}

#[test]
fn log_with_missing_or_empty_segment_is_not_treated_as_new() {
    for records in 1..4 {
        let disk = written(records);
        disk.overwrite(&segment_name(1), Vec::new());
        assert!(matches!(open(&disk), Err(StorageError::Damaged { .. })));
        disk.clone().remove(&segment_name(1)).unwrap();
        let Err(error) = open(&disk) else {
            panic!("a new log was created")
        };
        assert!(
            error
                .to_string()
                .contains("durable record 1 is missing or corrupt"),
            "{error}"
        );
    }
}

/// An intact log is accepted whatever the state of its mark. Logs written before the mark was
/// introduced have none.
#[test]
fn invalid_or_missing_mark_is_ignored() {
    let good = written(3).bytes(mark::NAME).unwrap();
    for bit in 0..good.len() * 8 {
        let disk = written(3);
        let mut bad = good.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        disk.overwrite(mark::NAME, bad);
        assert_eq!(open(&disk).unwrap().1.records, payloads(1..=3), "bit {bit}");
    }
    for cut in 0..good.len() {
        let disk = written(3);
        disk.overwrite(mark::NAME, good[..cut].to_vec());
        assert_eq!(
            open(&disk).unwrap().1.records,
            payloads(1..=3),
            "truncated at {cut}"
        );
    }
    let disk = written(3);
    disk.clone().remove(mark::NAME).unwrap();
    assert_eq!(open(&disk).unwrap().1.records, payloads(1..=3));
    // Opening the log recreates the mark.
    assert_eq!(disk.bytes(mark::NAME), Some(good));
}

#[test]
fn truncated_header_is_rewritten_before_records_are_appended() {
    let header = written(0).bytes(&segment_name(1)).unwrap();
    assert_eq!(header.len(), HEADER_BYTES);
    for cut in 0..=header.len() {
        let disk = written(0);
        disk.overwrite(&segment_name(1), header[..cut].to_vec());
        let (mut log, found) = open(&disk).unwrap();
        assert!(found.is_empty());
        log.append(b"first").unwrap();
        log.sync().unwrap();
        let (_, found) = open(&disk).unwrap();
        assert_eq!(found.records.len(), 1, "truncated at {cut}");
    }
}

/// Stale blocks of another file that end up in a new segment are not accepted as its records.
#[test]
fn stale_records_after_unsynced_header_are_ignored() {
    let old = written(1).bytes(&segment_name(1)).unwrap();
    let disk = Simulated::new();
    let (mut log, _) = open(&disk).unwrap();
    log.save_snapshot(b"").unwrap();
    log.append(b"").unwrap();
    log.save_snapshot(b"").unwrap();
    assert_eq!(log.next, 2);
    let torn = [&[0; HEADER_BYTES], &old[HEADER_BYTES..]].concat();
    disk.overwrite(&segment_name(2), torn);
    disk.clone().remove(mark::NAME).unwrap();
    let (_, found) = open(&disk).unwrap();
    assert!(found.records.is_empty());
}

/// A block that was written to the wrong file is rejected, even if its record number fits.
#[test]
fn records_of_another_log_are_ignored() {
    let other = Simulated::new();
    let owner = Owner {
        replica: 0x5f,
        ..OWNER
    };
    let (mut log, _) = Log::open(Box::new(other.clone()), owner).unwrap();
    log.append(&payload(1)).unwrap();
    log.sync().unwrap();
    let record = other.bytes(&segment_name(1)).unwrap();
    let disk = written(0);
    let header = disk.bytes(&segment_name(1)).unwrap();
    let misplaced = [&header, &record[HEADER_BYTES..]].concat();
    disk.overwrite(&segment_name(1), misplaced);
    let (_, found) = open(&disk).unwrap();
    assert!(found.records.is_empty());
}

#[test]
fn every_flipped_bit_of_the_header_is_reported_once_there_are_records() {
    let good = written(3).bytes(&segment_name(1)).unwrap();
    for bit in 0..HEADER_BYTES * 8 {
        let disk = written(3);
        let mut bad = good.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        disk.overwrite(&segment_name(1), bad);
        assert!(open(&disk).is_err(), "bit {bit}");
    }
}

#[test]
fn a_zeroed_or_missing_middle_is_reported() {
    let disk = Simulated::new();
    let (mut log, _) = open(&disk).unwrap();
    for number in 1..=60 {
        log.append(&payload(number)).unwrap();
        log.sync().unwrap();
    }
    let names = disk.list().unwrap();
    let middle = &names[names.len() / 2];
    let good = disk.bytes(middle).unwrap();
    for bad in [vec![0; good.len()], Vec::new()] {
        disk.overwrite(middle, bad);
        let error = open(&disk).map(|_| ()).unwrap_err().to_string();
        assert!(error.contains("the file header is invalid"), "{error}");
    }
    disk.overwrite(middle, good[..good.len() - 8].to_vec());
    assert!(open(&disk).is_err());
    disk.clone().remove(middle).unwrap();
    assert!(matches!(open(&disk), Err(StorageError::Damaged { .. })));
}

#[test]
fn batch_with_hole_before_its_sync_is_a_torn_tail() {
    let disk = Simulated::new();
    let (mut log, _) = Log::open(Box::new(disk.clone()), OWNER).unwrap();
    log.append(&payload(1)).unwrap();
    log.sync().unwrap();
    let synced = disk.bytes(&segment_name(1)).unwrap().len();
    for number in 2..=6 {
        log.append(&payload(number)).unwrap();
    }
    log.sync().unwrap();
    let mut bytes = disk.bytes(&segment_name(1)).unwrap();
    // As if the power had failed during the sync: later blocks were written, but an earlier one was
    // not.
    bytes[synced..synced + 50].fill(0);
    disk.overwrite(&segment_name(1), bytes);
    mark_as_with(1, &disk);
    let (_, found) = Log::open(Box::new(disk), OWNER).unwrap();
    assert_eq!(found.records, payloads(1..=1));
}

#[test]
fn snapshot_replaces_earlier_records() {
    let disk = Simulated::new();
    let (mut log, _) = open(&disk).unwrap();
    for number in 1..=30 {
        log.append(&payload(number)).unwrap();
        if number % 10 == 0 {
            log.save_snapshot(&[number as u8; 100]).unwrap();
        }
    }
    log.append(&payload(31)).unwrap();
    log.sync().unwrap();
    let names = disk.list().unwrap();
    assert_eq!(names, [mark::NAME, &segment_name(31), &snapshot_name(31)]);
    let (_, found) = open(&disk).unwrap();
    assert_eq!(found.snapshot.as_deref(), Some(&[30; 100][..]));
    assert_eq!(found.records, payloads(31..=31));
}

#[test]
fn every_flipped_bit_of_a_snapshot_is_reported() {
    let disk = Simulated::new();
    let (mut log, _) = open(&disk).unwrap();
    log.append(b"x").unwrap();
    log.save_snapshot(b"snapshot").unwrap();
    let good = disk.bytes(&snapshot_name(2)).unwrap();
    for bit in 0..good.len() * 8 {
        let mut bad = good.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        disk.overwrite(&snapshot_name(2), bad);
        assert!(
            matches!(open(&disk), Err(StorageError::Damaged { .. })),
            "bit {bit}"
        );
    }
    disk.overwrite(&snapshot_name(2), good);
    disk.clone().remove(&segment_name(2)).unwrap();
    assert!(
        open(&disk).is_err(),
        "the segment after a snapshot must exist"
    );
}

#[test]
fn wrong_owner_error_names_the_actual_owner() {
    let disk = written(2);
    let other = Owner {
        cluster: 0xc2,
        ..OWNER
    };
    let Err(error) = Log::open(Box::new(disk.clone()), other) else {
        panic!("opened")
    };
    assert!(
        error
            .to_string()
            .ends_with("belongs to cluster c1, not to cluster c2"),
        "{error}"
    );
    let other = Owner {
        replica: 1,
        ..OWNER
    };
    let Err(error) = Log::open(Box::new(disk), other) else {
        panic!("opened")
    };
    assert!(
        error
            .to_string()
            .ends_with("belongs to replica 5e, not to replica 1"),
        "{error}"
    );
}

#[test]
fn oversized_record_is_rejected_and_log_stays_usable() {
    let disk = Simulated::new();
    let (mut log, _) = open(&disk).unwrap();
    assert_eq!(
        log.append(&vec![0; RECORD_BYTES_MAX + 1]),
        Err(StorageError::TooLong)
    );
    let longest: Arc<[u8]> = vec![7; RECORD_BYTES_MAX].into();
    log.append(&longest).unwrap();
    log.sync().unwrap();
    assert!(open(&disk).unwrap().1.records == [longest]);
}

/// Even after a restart, a record never claims that an unsynced record is durable.
#[test]
fn unsynced_batch_after_restart_is_a_torn_tail() {
    let disk = written(3);
    let whole = disk.bytes(&segment_name(1)).unwrap().len();
    let (mut log, _) = Log::open(Box::new(disk.clone()), OWNER).unwrap();
    for number in 4..=8 {
        log.append(&payload(number)).unwrap();
    }
    log.sync().unwrap();
    let mut torn = disk.bytes(&segment_name(1)).unwrap();
    torn[whole + 8] ^= 1;
    disk.overwrite(&segment_name(1), torn);
    mark_as_with(3, &disk);
    assert_eq!(open(&disk).unwrap().1.records, payloads(1..=3));
}

#[test]
fn a_log_is_new_if_it_has_neither_snapshot_nor_records() {
    let disk = Simulated::new();
    let (mut log, found) = open(&disk).unwrap();
    assert!(found.is_empty());
    log.append(&payload(1)).unwrap();
    log.sync().unwrap();
    assert!(!open(&disk).unwrap().1.is_empty());
    log.save_snapshot(b"all").unwrap();
    let (_, found) = open(&disk).unwrap();
    assert!(found.records.is_empty() && !found.is_empty());
}

#[test]
fn files_of_newer_format_are_rejected_and_not_modified() {
    for name in [segment_name(13), snapshot_name(13), mark::NAME.to_owned()] {
        let disk = written(12);
        let (mut log, _) = open(&disk).unwrap();
        log.save_snapshot(b"all").unwrap();
        drop(log);
        let mut later = disk.bytes(&name).unwrap();
        assert_eq!(later[7], b'1', "{name}");
        later[7] = b'2';
        if name.starts_with("snapshot") {
            let (content, sum) = later.split_last_chunk_mut::<32>().unwrap();
            *sum = *blake3::hash(content).as_bytes();
        } else {
            let sum = checksum(&[&later[..48]]);
            later[48..52].copy_from_slice(&sum.to_le_bytes());
        }
        disk.overwrite(&name, later.clone());
        let error = open(&disk).map(|_| ()).unwrap_err();
        let expected = format!("{name} has format 2, but this program supports formats up to 1");
        assert!(error.to_string().contains(&expected), "{error}");
        assert_eq!(disk.bytes(&name), Some(later));
    }
}
