//! Tests of disk failures and power failures.

use super::*;

/// Writes until the disk fails. Returns the last record and the last snapshot that were reported
/// durable.
fn work(disk: &Simulated, from: u64) -> (u64, Option<u8>) {
    let Ok((mut log, found)) = open(disk) else {
        return (0, None);
    };
    assert!(found.is_empty());
    let (mut durable, mut snapshot) = (0, None);
    for number in from..from + 40 {
        if log.append(&payload(number)).is_err() {
            break;
        }
        let result = if number % 16 == 0 {
            log.save_snapshot(&[number as u8])
                .map(|()| snapshot = Some(number as u8))
        } else if number % 3 == 0 {
            log.sync()
        } else {
            continue;
        };
        match result {
            Ok(()) => durable = number,
            Err(_) => break,
        }
    }
    (durable, snapshot)
}

/// Fails the disk at each operation in turn, simulates a power failure, and reopens the log.
#[test]
fn durable_records_survive_power_failure_after_any_operation() {
    let mut random = 0x2545_f491_4f6c_dd1d_u64;
    let mut keep = move |max: usize| {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        (random % (max as u64 + 1)) as usize
    };
    let mut completed = false;
    for operations in 0..1000 {
        for _ in 0..8 {
            let disk = Simulated::new();
            disk.fail_after(Some(operations));
            let (durable, promised) = work(&disk, 1);
            completed = durable == 39 || durable == 40;
            disk.power_cut(&mut keep);
            let (_, found) = open(&disk).unwrap();
            let base = found
                .snapshot
                .as_ref()
                .map_or(0, |snapshot| u64::from(snapshot[0]));
            assert!(
                base >= u64::from(promised.unwrap_or(0)),
                "after {operations}"
            );
            let last = base + found.records.len() as u64;
            assert!(last >= durable, "after {operations}: {last} of {durable}");
            assert_eq!(
                found.records,
                payloads(base + 1..=last),
                "after {operations}"
            );
        }
        if completed {
            return;
        }
    }
    panic!("the workload never completed");
}

#[test]
fn full_disk_is_reported_and_loses_nothing() {
    let disk = Simulated::new();
    let (mut log, _) = open(&disk).unwrap();
    disk.limit(Some(300));
    let mut durable = 0;
    let error = loop {
        log.append(&payload(durable + 1)).unwrap();
        match log.sync() {
            Ok(()) => durable += 1,
            Err(error) => break error,
        }
    };
    assert!(
        error.to_string().starts_with("the disk is full: "),
        "{error}"
    );
    assert!(matches!(log.sync(), Err(StorageError::Failed(_))));
    assert!(matches!(log.append(b""), Err(StorageError::Failed(_))));
    disk.limit(None);
    let (_, found) = open(&disk).unwrap();
    assert!(durable > 0 && found.records == payloads(1..=durable));
}

#[test]
fn a_failed_sync_is_final() {
    let disk = Simulated::new();
    let (mut log, _) = open(&disk).unwrap();
    log.append(b"x").unwrap();
    disk.fail_after(Some(1));
    assert!(log.sync().is_err());
    disk.fail_after(None);
    assert!(matches!(log.sync(), Err(StorageError::Failed(_))));
    assert!(matches!(
        log.save_snapshot(b""),
        Err(StorageError::Failed(_))
    ));
}

/// After a failed sync, the operating system treats the cached data as written. The data stays
/// readable, but no later sync writes it.
#[test]
fn records_of_failed_sync_are_rewritten() {
    let disk = written(5);
    let (mut log, _) = open(&disk).unwrap();
    log.append(&payload(6)).unwrap();
    disk.fail_after(Some(1));
    log.sync().unwrap_err();
    // The process restarts, but the machine does not.
    disk.fail_after(None);
    let (mut log, found) = open(&disk).unwrap();
    assert_eq!(found.records, payloads(1..=6));
    log.append(&payload(7)).unwrap();
    log.sync().unwrap();
    disk.power_cut(|_| 0);
    let (_, found) = open(&disk).unwrap();
    assert_eq!(found.records, payloads(1..=7));
}

/// All durable records survive a power failure at any point of the rewrite.
#[test]
fn power_failure_during_rewrite_loses_nothing() {
    for operations in 0..20 {
        for keep in [0, 1] {
            let disk = written(8);
            mark_as_with(3, &disk);
            disk.fail_after(Some(operations));
            let _ = open(&disk);
            disk.power_cut(|_| keep);
            let (mut log, found) = open(&disk).unwrap();
            assert_eq!(found.records, payloads(1..=8), "{operations} {keep}");
            log.append(&payload(9)).unwrap();
            log.sync().unwrap();
            let (_, found) = open(&disk).unwrap();
            assert_eq!(found.records, payloads(1..=9), "{operations} {keep}");
        }
    }
}

/// The header of a new log may be readable although it never reached the disk.
#[test]
fn header_of_failed_sync_is_rewritten() {
    let disk = Simulated::new();
    disk.fail_after(Some(2));
    assert!(open(&disk).is_err());
    disk.fail_after(None);
    let (mut log, _) = open(&disk).unwrap();
    log.append(&payload(1)).unwrap();
    log.sync().unwrap();
    disk.power_cut(|_| 0);
    assert_eq!(open(&disk).unwrap().1.records, payloads(1..=1));
}
