//! Tests of the commit thread.
//!
//! A *store* is the log and snapshot of one replica. A *round* is one batch of requests that the
//! thread writes together.

use std::sync::atomic::AtomicBool;
use std::sync::mpsc::channel;
use std::time::Duration;

use super::*;
use crate::disk::{Disk, DiskFile, Simulated};
use crate::{Log, Owner, Recovered, Snapshot, log_name, shared};
use std::io;

const OWNER: Owner = Owner {
    cluster: 1,
    replica: 2,
};
const TIMEOUT: Duration = Duration::from_secs(60);

fn record(text: &str) -> Arc<[u8]> {
    Arc::from(text.as_bytes())
}

fn part(text: &str) -> Part {
    text.as_bytes().to_vec().into()
}

/// A store that waits for permission before each sync.
struct Gated {
    log: Log,
    gate: std::sync::mpsc::Receiver<()>,
}

impl Store for Gated {
    fn next(&self) -> u64 {
        self.log.next()
    }
    fn append(&mut self, record: &[u8]) -> Result<(), StorageError> {
        self.log.append(record)
    }
    fn sync(&mut self) -> Result<(), StorageError> {
        self.gate.recv_timeout(TIMEOUT).unwrap();
        self.log.sync()
    }
    fn begin_snapshot(&mut self) -> Result<Box<dyn Snapshot>, StorageError> {
        self.log.begin_snapshot()
    }
    fn reserve_snapshot(&mut self) -> Result<(), StorageError> {
        self.log.reserve_snapshot()
    }
}

#[test]
fn requests_queued_during_a_sync_share_the_next_sync() {
    let disk = Simulated::new();
    let (log, _) = Log::open(Box::new(disk.clone()), OWNER).unwrap();
    let (open, gate) = channel();
    let (done, rounds) = channel();
    let commit = GroupCommit::start(move |completed| done.send(completed).unwrap()).unwrap();
    let id = commit.add(2, Box::new(Gated { log, gate }));
    commit.append(id, 1, vec![record("first")]);
    // The thread takes the first request, perhaps together with some of these.
    for write_sequence in 2..=50 {
        commit.append(id, write_sequence, vec![record("more")]);
    }
    let mut last = 0;
    let mut count = 0;
    while last < 50 {
        open.send(()).unwrap();
        let round = rounds.recv_timeout(TIMEOUT).unwrap();
        assert_eq!(round.failed, []);
        let [(store, write_sequence)] = round.durable[..] else {
            panic!("{round:?}")
        };
        assert!(store == id && write_sequence > last);
        last = write_sequence;
        count += 1;
    }
    assert!(count <= 50 && commit.syncs() == count);
    drop(commit);
    let (_, found) = Log::open(Box::new(disk), OWNER).unwrap();
    assert_eq!(found.records.len(), 50);
}

#[test]
fn appends_and_snapshots_of_several_stores_become_durable() {
    let disks = [Simulated::new(), Simulated::new()];
    let (done, rounds) = channel();
    let commit = GroupCommit::start(move |completed| done.send(completed).unwrap()).unwrap();
    let ids = disks
        .clone()
        .map(|disk| commit.add(2, Box::new(Log::open(Box::new(disk), OWNER).unwrap().0)));
    commit.append(ids[0], 1, vec![record("a")]);
    commit.append(ids[1], 1, vec![record("b")]);
    commit.save_snapshot(ids[0], Some(2), vec![part("all")]);
    commit.append(ids[0], 3, vec![record("c")]);
    let mut durable = SortedMap::new();
    while durable.get(&ids[0]) != Some(&3) || durable.get(&ids[1]) != Some(&1) {
        durable.extend(rounds.recv_timeout(TIMEOUT).unwrap().durable);
    }
    drop(commit);
    let (_, found) = Log::open(Box::new(disks[0].clone()), OWNER).unwrap();
    assert_eq!(found.snapshot, Some(part("all")));
    assert_eq!(found.records, [record("c")]);
}

#[test]
fn write_to_the_folder_precedes_the_completion_of_later_appends() {
    let (events, order) = channel();
    let done = events.clone();
    let commit = GroupCommit::start(move |completed| {
        completed
            .durable
            .iter()
            .for_each(|_| done.send("append").unwrap());
    })
    .unwrap();
    let (log, _) = Log::open(Box::new(Simulated::new()), OWNER).unwrap();
    let id = commit.add(2, Box::new(log));
    commit.before_later_writes(move || events.send("folder").unwrap());
    commit.append(id, 1, vec![record("vote")]);
    assert_eq!(
        [(); 2].map(|()| order.recv_timeout(TIMEOUT).unwrap()),
        ["folder", "append"]
    );
}

/// A store whose first snapshot waits for permission to be written.
struct GatedSnapshots {
    log: Log,
    gate: Option<std::sync::mpsc::Receiver<()>>,
}

struct Waiting(Box<dyn Snapshot>, std::sync::mpsc::Receiver<()>);

impl Store for GatedSnapshots {
    fn next(&self) -> u64 {
        self.log.next()
    }
    fn append(&mut self, record: &[u8]) -> Result<(), StorageError> {
        self.log.append(record)
    }
    fn sync(&mut self) -> Result<(), StorageError> {
        self.log.sync()
    }
    fn begin_snapshot(&mut self) -> Result<Box<dyn Snapshot>, StorageError> {
        let begun = self.log.begin_snapshot()?;
        Ok(match self.gate.take() {
            Some(gate) => Box::new(Waiting(begun, gate)),
            None => begun,
        })
    }
    fn reserve_snapshot(&mut self) -> Result<(), StorageError> {
        self.log.reserve_snapshot()
    }
}

impl Snapshot for Waiting {
    fn write(&mut self, parts: &[Part], pause: &mut dyn FnMut()) -> Result<(), StorageError> {
        self.1.recv_timeout(TIMEOUT).unwrap();
        self.0.write(parts, pause)
    }
    fn end(&mut self) -> Result<Vec<Box<dyn DiskFile>>, StorageError> {
        self.0.end()
    }
}

/// Other stores continue while a snapshot is written. Later writes to the snapshot's own store
/// wait for the snapshot only if it was requested with a `write_sequence`.
#[test]
fn snapshot_delays_only_dependent_writes() {
    for write_sequence in [None, Some(2)] {
        let disks = [Simulated::new(), Simulated::new()];
        let (done, rounds) = channel();
        let (open, gate) = channel();
        let commit = GroupCommit::start(move |completed| done.send(completed).unwrap()).unwrap();
        let open_log = |disk: &Simulated| Log::open(Box::new(disk.clone()), OWNER).unwrap().0;
        let (log, gate) = (open_log(&disks[0]), Some(gate));
        let slow = commit.add(2, Box::new(GatedSnapshots { log, gate }));
        let other = commit.add(3, Box::new(open_log(&disks[1])));
        commit.append(slow, 1, vec![record("before")]);
        commit.save_snapshot(slow, write_sequence, vec![part("a"), part("ll")]);
        commit.append(slow, 3, vec![record("after")]);
        commit.append(other, 1, vec![record("other")]);
        let mut durable = SortedMap::new();
        let expected = if write_sequence.is_none() { 3 } else { 1 };
        while durable != SortedMap::from([(slow, expected), (other, 1)]) {
            durable.extend(rounds.recv_timeout(TIMEOUT).unwrap().durable);
        }
        open.send(()).unwrap();
        drop(commit);
        durable.extend(rounds.iter().flat_map(|round| round.durable));
        assert_eq!(durable[&slow], 3);
        let (_, found) = Log::open(Box::new(disks[0].clone()), OWNER).unwrap();
        assert_eq!(found.snapshot, Some(part("all")));
        assert_eq!(found.records, [record("after")]);
    }
}

#[test]
fn compaction_waits_for_earlier_snapshot_and_is_not_skipped() {
    let disk = Simulated::new();
    let ((open, gate), (done, compacted)) = (channel(), channel());
    let commit = GroupCommit::start(|_| ()).unwrap();
    let (log, _) = Log::open(Box::new(disk.clone()), OWNER).unwrap();
    let gate = Some(gate);
    let id = commit.add(2, Box::new(GatedSnapshots { log, gate }));
    commit.save_snapshot(id, None, vec![part("large")]);
    commit.append(id, 1, vec![record("clear")]);
    commit.compact(id, None, vec![part("small")]);
    let seen = disk.clone();
    commit.after_compactions(move || done.send(seen.list().unwrap()).unwrap());
    commit.append(id, 2, vec![record("after")]);
    open.send(()).unwrap();
    let files = compacted.recv_timeout(TIMEOUT).unwrap();
    assert_eq!(
        files.iter().filter(|name| name.starts_with("log-")).count(),
        1
    );
    drop(commit);
    let (_, found) = Log::open(Box::new(disk), OWNER).unwrap();
    assert_eq!(found.snapshot, Some(part("small")));
    assert_eq!(found.records, [record("after")]);
}

#[test]
fn appends_continue_during_queued_compaction_and_survive_it() {
    let disk = Simulated::new();
    let ((open, gate), (done, rounds)) = (channel(), channel());
    let commit = GroupCommit::start(move |completed| done.send(completed).unwrap()).unwrap();
    let (log, _) = Log::open(Box::new(disk.clone()), OWNER).unwrap();
    let gate = Some(gate);
    let id = commit.add(2, Box::new(GatedSnapshots { log, gate }));
    commit.save_snapshot(id, None, vec![part("large")]);
    commit.append(id, 1, vec![record("shrink")]);
    commit.compact(id, None, vec![part("smaller")]);
    commit.append(id, 2, vec![record("clear")]);
    commit.compact(id, None, vec![part("small")]);
    commit.append(id, 3, vec![record("after")]);
    while rounds.recv_timeout(TIMEOUT).unwrap().durable != [(id, 3)] {}
    open.send(()).unwrap();
    drop(commit);
    let (_, found) = Log::open(Box::new(disk), OWNER).unwrap();
    assert_eq!(found.snapshot, Some(part("small")));
    assert_eq!(found.records, [record("after")]);
}

#[test]
fn appends_after_removal_are_not_written() {
    let disk = Simulated::new();
    let (done, rounds) = channel();
    let commit = GroupCommit::start(move |completed| done.send(completed).unwrap()).unwrap();
    let (log, _) = Log::open(Box::new(disk.clone()), OWNER).unwrap();
    let id = commit.add(2, Box::new(log));
    for write_sequence in 1..=3 {
        commit.append(id, write_sequence, vec![record("before")]);
        let round = rounds.recv_timeout(TIMEOUT).unwrap();
        assert_eq!(round.durable, [(id, write_sequence)]);
        assert_eq!(commit.syncs(), write_sequence);
    }
    commit.append(id, 4, vec![record("before")]);
    commit.remove(id, || ());
    commit.append(id, 5, vec![record("after")]);
    drop(commit);
    let (_, found) = Log::open(Box::new(disk), OWNER).unwrap();
    assert_eq!(found.records, vec![record("before"); 4]);
}

#[test]
fn failed_sync_is_reported_and_never_followed_by_success() {
    let disk = Simulated::new();
    let (done, rounds) = channel();
    let commit = GroupCommit::start(move |completed| done.send(completed).unwrap()).unwrap();
    let id = commit.add(
        2,
        Box::new(Log::open(Box::new(disk.clone()), OWNER).unwrap().0),
    );
    disk.fail_after(Some(1));
    commit.append(id, 1, vec![record("written, not synced")]);
    let round = rounds.recv_timeout(TIMEOUT).unwrap();
    assert_eq!(round.durable, []);
    assert!(matches!(round.failed[..], [(failed, StorageError::Io { .. })] if failed == id));
    disk.fail_after(None);
    commit.append(id, 2, vec![record("too late")]);
    drop(commit);
    assert!(rounds.recv().is_err());
}

/// A subfolder of a simulated disk.
#[derive(Clone)]
struct Subfolder {
    disk: Simulated,
    folder: String,
}

impl Subfolder {
    fn new(disk: &Simulated, folder: &str) -> Self {
        Self {
            disk: disk.clone(),
            folder: format!("{folder}/"),
        }
    }

    fn path(&self, name: &str) -> String {
        format!("{}{name}", self.folder)
    }
}

impl Disk for Subfolder {
    fn duplicate(&self) -> Box<dyn Disk> {
        Box::new(self.clone())
    }

    fn describe(&self, name: &str) -> String {
        self.path(name)
    }
    fn list(&self) -> io::Result<Vec<String>> {
        let names = self.disk.list()?.into_iter();
        Ok(names
            .filter_map(|name| name.strip_prefix(&self.folder).map(str::to_owned))
            .collect())
    }
    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.disk.read(&self.path(name))
    }
    fn create(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.disk.create(&self.path(name))
    }
    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.disk.open(&self.path(name))
    }
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(&self.path(from), &self.path(to))
    }
    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.disk.remove(&self.path(name))
    }
    fn sync_folder(&mut self) -> io::Result<()> {
        self.disk.sync_names(|name| name.starts_with(&self.folder))
    }
}

const REPLICAS: u128 = 4;

fn owner(replica: u128) -> Owner {
    Owner {
        cluster: 1,
        replica,
    }
}

/// Opens the shared log and the replica logs, as a host does at startup.
fn open_all(disk: &Simulated) -> Result<(Log, Vec<(Log, Recovered)>), StorageError> {
    let folder = |replica| Subfolder::new(disk, &log_name(replica));
    let place = Box::new(Subfolder::new(disk, "shared"));
    let (mut shared, found) = Log::open(place, owner(u128::MAX))?;
    shared::replay(&mut shared, "shared", &found, |replica, records| {
        Log::complete(Box::new(folder(replica)), owner(replica), records)
    })?;
    let logs = (0..REPLICAS).map(|replica| Log::open(Box::new(folder(replica)), owner(replica)));
    Ok((shared, logs.collect::<Result<_, _>>()?))
}

/// The records that one replica wrote, and the number of them that are known to be durable.
#[derive(Default)]
struct Written {
    records: Vec<Arc<[u8]>>,
    durable: usize,
}

/// A xorshift pseudorandom number generator.
struct Xorshift(u64);

impl Xorshift {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % bound as u64) as usize
    }
}

/// Checks the recovered records against the written ones, and resets `written` to the recovered
/// state.
fn check(written: &mut Written, found: &Recovered) {
    let base = found.snapshot.as_ref().map_or(0, |snapshot| {
        u64::from_le_bytes(*snapshot.first_chunk().unwrap()) as usize
    });
    let end = base + found.records.len();
    assert!(end >= written.durable, "{end} of {}", written.durable);
    assert_eq!(found.records, written.records[base..end]);
    written.records.truncate(end);
    written.durable = end;
}

/// Writes rounds until the disk fails. Returns true if all rounds succeeded.
fn write_rounds(
    disk: &Simulated,
    all: &mut [Written],
    random: &mut Xorshift,
    incarnation: usize,
) -> bool {
    let Ok((shared, logs)) = open_all(disk) else {
        return false;
    };
    let mut writer = Writer {
        shared: Arc::default(),
        stores: SortedMap::new(),
        saving: SortedMap::new(),
        failed: SortedMap::new(),
        emptying: None,
        after_compactions: Vec::new(),
        shared_log: Some(SharedLog::new(Box::new(shared))),
        completed: |_| (),
    };
    for (replica, (log, found)) in (0..).zip(logs) {
        check(&mut all[replica as usize], &found);
        let store: Box<dyn Store> = Box::new(log);
        writer
            .stores
            .insert(StoreId(replica), (u128::from(replica), store));
    }
    let is_whole = write_all(&mut writer, all, random, incarnation);
    // Wait for the snapshot threads, which must not touch the disk after the power failure.
    let mut running = writer.saving.len();
    while running > 0 {
        running -= writer.shared.take(true).unwrap().len();
    }
    is_whole
}

fn write_all(
    writer: &mut Writer<impl FnMut(Completed)>,
    all: &mut [Written],
    random: &mut Xorshift,
    incarnation: usize,
) -> bool {
    for round in 0..12 {
        let mut requests = Vec::new();
        for (id, written) in (0..).map(StoreId).zip(&mut *all) {
            if random.below(3) == 0 {
                continue;
            }
            let records: Vec<Arc<[u8]>> = (0..=random.below(2))
                .map(|more| Arc::from(format!("{incarnation} {round} {more} {}", id.0).as_bytes()))
                .collect();
            written.records.extend(records.iter().cloned());
            let write_sequence = written.records.len() as u64;
            requests.push((
                id,
                Request::Append {
                    write_sequence,
                    records,
                },
            ));
            if random.below(8) == 0 {
                let parts = vec![write_sequence.to_le_bytes().to_vec().into()];
                let write_sequence = (random.below(2) == 0).then_some(write_sequence);
                let purpose = [Purpose::Routine, Purpose::Compaction][random.below(2)];
                requests.push((id, Request::snapshot(write_sequence, parts, purpose)));
            }
        }
        let mut completed = writer.round(requests);
        // Leave some snapshots in progress when the next records arrive.
        while completed.failed.is_empty() && !writer.saving.is_empty() && random.below(4) > 0 {
            let next = writer.shared.take(true).unwrap();
            let more = writer.round(next);
            completed.durable.extend(more.durable);
            completed.failed.extend(more.failed);
        }
        for (id, write_sequence) in completed.durable {
            all[id.0 as usize].durable = write_sequence as usize;
        }
        if random.below(12) == 0 {
            writer.empty_shared();
        }
        for _ in 0..random.below(4) {
            writer.take_emptying_step();
        }
        if !writer.failed.is_empty() || writer.shared_log.is_none() {
            return false;
        }
    }
    true
}

/// Cuts the power after 0 disk operations, then after 1, and so on, until the workload completes.
/// Each run then restarts twice, with another power cut at a random point each time. Finally, it
/// reopens all logs and checks them against what was written.
#[test]
fn group_commits_survive_power_failure_after_any_operation() {
    let mut random = Xorshift(0x2545_f491_4f6c_dd1d);
    for operations in 0.. {
        let mut completed = true;
        for _ in 0..4 {
            let disk = Simulated::new();
            let mut all: [Written; REPLICAS as usize] = Default::default();
            disk.fail_after(Some(operations));
            completed &= write_rounds(&disk, &mut all, &mut random, 0);
            disk.power_cut(|bytes| random.below(bytes + 1));
            for incarnation in 1..3 {
                disk.fail_after(Some(random.below(60) as u64));
                write_rounds(&disk, &mut all, &mut random, incarnation);
                disk.power_cut(|bytes| random.below(bytes + 1));
            }
            let (_, logs) = open_all(&disk).unwrap();
            for (written, (_, found)) in all.iter_mut().zip(&logs) {
                check(written, found);
            }
        }
        if completed {
            return;
        }
    }
}

#[test]
fn concurrent_writes_to_several_stores_need_one_sync() {
    let disk = Simulated::new();
    let (shared, logs) = open_all(&disk).unwrap();
    let mut writer = Writer {
        shared: Arc::default(),
        stores: SortedMap::new(),
        saving: SortedMap::new(),
        failed: SortedMap::new(),
        emptying: None,
        after_compactions: Vec::new(),
        shared_log: Some(SharedLog::new(Box::new(shared))),
        completed: |_| (),
    };
    for (id, (log, _)) in (0..).zip(logs) {
        let store: Box<dyn Store> = Box::new(log);
        writer.stores.insert(StoreId(id), (u128::from(id), store));
    }
    let syncs = disk.syncs();
    for write_sequence in 1..=10 {
        let append = |id| {
            let records = vec![record("x")];
            (
                StoreId(id),
                Request::Append {
                    write_sequence,
                    records,
                },
            )
        };
        let completed = writer.round((0..4).map(append).collect());
        assert_eq!(completed.durable.len(), 4);
    }
    assert_eq!(disk.syncs() - syncs, 10);
}

#[test]
fn commits_continue_while_the_shared_log_is_emptied() {
    let disk = Simulated::new();
    let (shared, logs) = open_all(&disk).unwrap();
    let (tell, events) = channel();
    let durable = tell.clone();
    let commit = GroupCommit::start(move |it| {
        (it.durable.iter()).for_each(|(_, write)| durable.send(Some(*write)).unwrap());
    });
    let commit = Arc::new(commit.unwrap());
    commit.share(Box::new(shared));
    let stores = (0..)
        .zip(logs)
        .map(|(id, it)| commit.add(id, Box::new(it.0)));
    let stores = Vec::from_iter(stores);
    // The first round has all of these requests, and the second one the last append.
    let (own, first) = (Arc::clone(&commit), stores[0]);
    commit.before_later_writes(move || {
        for store in stores {
            own.append(store, 1, vec![record("sealed")]);
        }
        own.after_compactions(move || tell.send(None).unwrap());
        let later = Arc::clone(&own);
        own.before_later_writes(move || later.append(first, 2, vec![record("later")]));
    });
    let before_done = std::iter::from_fn(|| events.recv_timeout(TIMEOUT).unwrap());
    assert_eq!(before_done.last(), Some(2));
}

/// A store whose snapshots fit on the disk only while the flag is set.
struct Cramped(Log, Arc<AtomicBool>);

struct CrampedSnapshot(Box<dyn Snapshot>, Arc<AtomicBool>);

impl Store for Cramped {
    fn next(&self) -> u64 {
        self.0.next()
    }
    fn append(&mut self, record: &[u8]) -> Result<(), StorageError> {
        self.0.append(record)
    }
    fn sync(&mut self) -> Result<(), StorageError> {
        self.0.sync()
    }
    fn begin_snapshot(&mut self) -> Result<Box<dyn Snapshot>, StorageError> {
        Ok(Box::new(CrampedSnapshot(
            self.0.begin_snapshot()?,
            Arc::clone(&self.1),
        )))
    }
    fn reserve_snapshot(&mut self) -> Result<(), StorageError> {
        self.0.reserve_snapshot()
    }
}

impl Snapshot for CrampedSnapshot {
    fn allocate(&mut self, _: &[Part]) -> bool {
        self.1.load(Ordering::Relaxed)
    }
    fn write(&mut self, parts: &[Part], pause: &mut dyn FnMut()) -> Result<(), StorageError> {
        self.0.write(parts, pause)
    }
    fn end(&mut self) -> Result<Vec<Box<dyn DiskFile>>, StorageError> {
        self.0.end()
    }
}

/// Stores a record, a snapshot that does not fit, and another record, and then calls `next`.
/// Returns the contents of the disk, and the last write sequence number that was reported durable.
fn without_room(
    write_sequence: Option<u64>,
    next: fn(&GroupCommit, StoreId, &AtomicBool),
) -> (Recovered, u64) {
    let (disk, has_room) = (Simulated::new(), Arc::new(AtomicBool::new(false)));
    let (done, rounds) = channel();
    let commit = GroupCommit::start(move |completed| done.send(completed).unwrap()).unwrap();
    let open = || Log::open(Box::new(disk.clone()), OWNER).unwrap();
    let id = commit.add(2, Box::new(Cramped(open().0, Arc::clone(&has_room))));
    commit.append(id, 1, vec![record("before")]);
    commit.save_snapshot(id, write_sequence, vec![part("all")]);
    commit.append(id, 3, vec![record("after")]);
    let mut all: Vec<Completed> = Vec::new();
    while all.last().is_none_or(|last| last.without_room != [(id, 3)]) {
        all.push(rounds.recv_timeout(TIMEOUT).unwrap());
    }
    next(&commit, id, &has_room);
    drop(commit);
    all.extend(rounds);
    assert!(all.iter().all(|round| round.failed.is_empty()));
    let reported = all.iter().flat_map(|round| &round.durable);
    (
        open().1,
        reported
            .map(|(_, write_sequence)| *write_sequence)
            .max()
            .unwrap(),
    )
}

fn close(commit: &GroupCommit, id: StoreId) {
    let (done, closed) = channel();
    commit.remove(id, move || done.send(()).unwrap());
    closed.recv_timeout(TIMEOUT).unwrap();
}

#[test]
fn snapshot_without_room_is_skipped_if_nothing_depends_on_it() {
    let (found, reported) = without_room(None, |_, _, _| ());
    assert_eq!((found.snapshot, reported), (None, 3));
    assert_eq!(found.records, [record("before"), record("after")]);
}

#[test]
fn a_snapshot_on_which_records_depend_waits_for_room() {
    let (found, reported) = without_room(Some(2), |_, _, has_room| {
        has_room.store(true, Ordering::Relaxed);
    });
    assert_eq!((found.snapshot, reported), (Some(part("all")), 3));
    assert_eq!(found.records, [record("after")]);
}

#[test]
fn store_closed_while_waiting_for_room_drops_dependent_writes() {
    let removed = without_room(Some(2), |commit, id, _| close(commit, id));
    let stopped = without_room(Some(2), |_, _, _| ());
    for (found, reported) in [removed, stopped] {
        assert_eq!((found.snapshot, reported), (None, 1));
        assert_eq!(found.records, [record("before")]);
    }
}
