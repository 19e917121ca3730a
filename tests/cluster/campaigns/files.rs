//! F3 and F4: the logs of a stopped host are truncated or corrupted.
//!
//! All replicas have caught up before the host stops, so the others have whatever it loses.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::super::load::LIGHT;
use super::{CampaignResults, Scene, pick};

const HOSTS: usize = 3;
/// The sizes of a segment header and of a record header, in bytes.
const SEGMENT_HEADER: usize = 56;
const RECORD_HEADER: usize = 24;
/// The file next to a log that holds the number of the last synced record, and the offset of that
/// number in the file.
const MARK: &str = "durable";
const MARKED: usize = 40;
/// A log is truncated within this many records of its end.
const CUT_IN_LAST: usize = 3;

/// The position and header of a record in a log file.
#[derive(Clone, Copy, Debug)]
struct Record {
    from: usize,
    to: usize,
    number: u64,
    /// The number of the last synced record when this one was written.
    durable: u64,
}

/// Parses the records of an intact log. Zeros may follow them.
fn records(bytes: &[u8]) -> Vec<Record> {
    let u64_at = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().unwrap());
    let mut records = Vec::new();
    let mut from = SEGMENT_HEADER;
    while bytes[from..].iter().any(|byte| *byte != 0) {
        let payload = u32::from_le_bytes(bytes[from + 4..from + 8].try_into().unwrap());
        let to = from + RECORD_HEADER + (payload as usize).next_multiple_of(8);
        records.push(Record {
            from,
            to,
            number: u64_at(from + 8),
            durable: u64_at(from + 16),
        });
        from = to;
    }
    records
}

/// Returns the offset at which the last record ends.
fn end_of_records(bytes: &[u8]) -> usize {
    records(bytes).last().map_or(SEGMENT_HEADER, |last| last.to)
}

/// Returns the sorted entries of a folder whose names start with `begin`. A missing folder has
/// none.
fn named(folder: &Path, begin: &str) -> Vec<PathBuf> {
    let all = fs::read_dir(folder).into_iter().flatten();
    let all = all.map(|file| file.unwrap());
    let all = all.filter(|file| file.file_name().to_str().unwrap().starts_with(begin));
    let mut all: Vec<PathBuf> = all.map(|file| file.path()).collect();
    all.sort();
    all
}

/// Returns the last log segment of each server on a host: the directory and the ledger.
fn logs(data: &Path) -> Vec<PathBuf> {
    let servers = named(data, "server-").into_iter();
    servers
        .filter_map(|folder| named(&folder, "log-").pop())
        .collect()
}

/// Replicates a few commands to all hosts, kills one host, and returns the log to damage in this
/// round.
fn take_down(scene: &mut Scene, round: u32) -> PathBuf {
    let host = round as usize % HOSTS;
    (0..3).for_each(|_| scene.probe.append_and_count());
    scene.wait_until_caught_up();
    scene.cluster.kill(host);
    let mut logs = logs(&scene.cluster.data(host));
    let turn = round as usize / HOSTS % logs.len();
    logs.swap_remove(turn)
}

/// F3: truncates a log at an arbitrary byte of its last records. The host must start without
/// reporting damage, and fetch the missing commands from the others.
#[must_use]
pub fn cut(rounds: u32) -> CampaignResults {
    let mut scene = Scene::on_loopback(HOSTS);
    let mut reached = CampaignResults::new("F3 truncated log", rounds, "bytes removed");
    for round in 0..rounds {
        let host = round as usize % HOSTS;
        let log = take_down(&mut scene, round);
        let bytes = fs::read(&log).unwrap();
        let records = records(&bytes);
        let first = records[records.len().saturating_sub(CUT_IN_LAST)].from;
        let length = first + pick(round, end_of_records(&bytes) - first);
        let file = File::options().write(true).open(&log).unwrap();
        file.set_len(length as u64).unwrap();
        // Pretend that the records were never synced: remove the evidence in the mark file, in
        // `progress`, and in the log that the replicas share.
        fs::remove_file(log.with_file_name(MARK)).unwrap();
        fs::write(scene.cluster.data(host).join("progress"), "").unwrap();
        let shared = scene.cluster.data(host).join("shared");
        if let Some(log) = named(&shared, "log-").pop() {
            let file = File::options().write(true).open(log).unwrap();
            file.set_len(SEGMENT_HEADER as u64).unwrap();
            fs::remove_file(shared.join(MARK)).unwrap();
        }
        reached.effective.0 += (end_of_records(&bytes) - length) as u64;
        reached.away.push(scene.time_to_answer());
        let said = scene.cluster.log(host);
        scene.cluster.restart(host);
        scene.assert_recovered();
        scene.wait_until_caught_up();
        let says = scene.cluster.log(host);
        assert!(!says[said.len()..].contains("damaged"), "{says}");
    }
    reached.answered = scene.end();
    reached
}

/// F4: flips a bit in a log. If a later record or the mark file shows that the bit was synced, the
/// host must name the file and keep it unchanged, while the others continue. It must repair a server's
/// replica by itself. For any other log, it must refuse to start until the bit is restored.
#[must_use]
pub fn changed(rounds: u32) -> CampaignResults {
    let mut scene = Scene::on_loopback(HOSTS);
    let mut reached = CampaignResults::new("F4 bit flipped in a log", rounds, "flips detected");
    for round in 0..rounds {
        let host = round as usize % HOSTS;
        let log = take_down(&mut scene, round);
        scene.load(LIGHT);
        let good = fs::read(&log).unwrap();
        let at = pick(round, end_of_records(&good));
        let mut bad = good.clone();
        bad[at] ^= 1 << (round % 8);
        fs::write(&log, &bad).unwrap();
        let mark = fs::read(log.with_file_name(MARK)).unwrap();
        let marked = u64::from_le_bytes(mark[MARKED..MARKED + 8].try_into().unwrap());
        let folder = log.parent().unwrap();
        let is_essential = folder.ends_with("server-0") || folder.ends_with("shared");
        let (is_durable, before) = (
            is_known_durable(&good, at, marked),
            scene.cluster.log(host).len(),
        );
        let damaged = format!("{} is damaged at byte", log.display());
        reached.effective.0 += u64::from(is_durable);
        if is_durable && is_essential {
            assert!(!scene.cluster.restart_and_wait(host).success());
            let said = scene.cluster.log(host);
            assert!(said[before..].contains(&damaged), "{said}");
            assert!(fs::read(&log).unwrap() == bad, "{log:?} was changed");
            fs::write(&log, &good).unwrap();
        }
        reached.away.push(scene.time_to_answer());
        scene.cluster.restart(host);
        if is_durable && !is_essential {
            let said = cmsl_harness::until("a repaired replica", || {
                let said = scene.cluster.log(host).split_off(before);
                said.contains("votes again").then_some(said)
            });
            assert!(said.contains(&damaged), "{said}");
            let kept = said.lines().find_map(|it| it.split_once("are kept in "));
            let kept = Path::new(kept.unwrap().1).join(log.file_name().unwrap());
            assert!(fs::read(&kept).unwrap() == bad, "{kept:?} was changed");
        }
        scene.assert_recovered();
        scene.wait_until_caught_up();
    }
    assert!(reached.effective.0 > 0, "no flipped bit was detected");
    reached.answered = scene.end();
    reached
}

/// Whether a later record or the mark file shows that the byte at `at` was synced. `marked` is the
/// record number in the mark file.
fn is_known_durable(bytes: &[u8], at: usize, marked: u64) -> bool {
    let records = records(bytes);
    let Some(changed) = records.iter().find(|one| (one.from..one.to).contains(&at)) else {
        // The segment header is synced before any record is written.
        return !records.is_empty();
    };
    if changed.number <= marked {
        return true;
    }
    let mut behind = records.iter().filter(|one| one.from > changed.from);
    behind.any(|one| one.durable >= changed.number)
}
