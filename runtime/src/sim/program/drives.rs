//! The disks of a host: the log of production, on simulated files.

mod damage;

use crate::clock::Time;
use crate::identity::ServerId;
use crate::protocol::executive::Random;
use crate::protocol::{Bytes, WriteSequence};
use crate::storage::disk::Simulated;
use crate::storage::{Log, Owner, Recovered, Snapshot, StorageError, Store};
use crate::wire::Part;
use std::collections::{BTreeMap, VecDeque};

/// Every simulated cluster is this one.
pub(super) const CLUSTER: u128 = 1;
/// A power cut or the end of a process finds less than so many operations of each log done of those
/// that were waiting: often so few that the first of these writes is not synced.
const OPERATIONS: [u64; 2] = [3, 12];
/// A disk that is about to fail does so many more operations at most.
pub(super) const LAST_OPERATIONS: u64 = 6;

/// What all replicas of a host have written.
#[derive(Default)]
pub(super) struct Drives {
    drives: BTreeMap<ServerId, Drive>,
    /// Segments have this length.
    segment_bytes: usize,
}

/// What one replica has written.
#[derive(Default)]
struct Drive {
    disk: Simulated,
    log: Option<Log>,
    /// A snapshot that was begun, and on which nothing depends: it is written after the records
    /// that follow next.
    snapshot: Option<(Box<dyn Snapshot>, Vec<Part>)>,
    waiting: VecDeque<Write>,
}

struct Write {
    write_sequence: Option<WriteSequence>,
    content: Content,
    done: Time,
}

/// What is to be durable.
pub(super) enum Content {
    /// These, one after the other.
    Records(Vec<Bytes>),
    /// This, in place of all before.
    Snapshot(Vec<Part>),
}

impl Drive {
    fn write(&mut self, write: &Write) -> Result<(), StorageError> {
        let Some(log) = &mut self.log else {
            return Ok(());
        };
        if let Content::Records(records) = &write.content {
            for record in records {
                log.append(record)?;
            }
            log.sync()?;
        }
        if let Some((mut snapshot, parts)) = self.snapshot.take() {
            snapshot.write(&parts, &mut || ())?;
            snapshot.end()?;
        }
        if let Content::Snapshot(parts) = &write.content {
            let mut snapshot = log.begin_snapshot()?;
            if write.write_sequence.is_none() {
                self.snapshot = Some((snapshot, parts.clone()));
                return Ok(());
            }
            snapshot.write(parts, &mut || ())?;
            snapshot.end()?;
        }
        Ok(())
    }
}

impl Drives {
    /// Empty disks; how long a log's files become is drawn.
    pub(super) fn new(random: &mut Random) -> Self {
        let segment_bytes = match random.below(3) {
            0 => 4 << 10,
            1 => 64 << 10,
            _ => 64 << 20,
        };
        Self {
            drives: BTreeMap::new(),
            segment_bytes,
        }
    }

    /// Opens a replica's log, or begins one.
    ///
    /// # Errors
    /// If what is found there cannot be relied upon.
    pub(super) fn open(&mut self, server: ServerId) -> Result<Recovered, StorageError> {
        let drive = self.drives.entry(server).or_default();
        let owner = Owner {
            cluster: CLUSTER,
            replica: u128::from(server.0),
        };
        let disk = Box::new(drive.disk.clone());
        let (log, recovered) = Log::open_with(disk, owner, self.segment_bytes)?;
        drive.log = Some(log);
        Ok(recovered)
    }

    /// Writes what waits, and keeps the log for a replica that may come back.
    ///
    /// # Errors
    /// If the disk fails.
    pub(super) fn close(&mut self, server: ServerId) -> Result<(), StorageError> {
        self.sync(server, Time::NEVER)?;
        if let Some(drive) = self.drives.get_mut(&server) {
            drive.log = None;
        }
        Ok(())
    }

    /// Something is to be durable at that time, or after what is before it; says when.
    pub(super) fn write(
        &mut self,
        server: ServerId,
        write_sequence: Option<WriteSequence>,
        content: Content,
        done: Time,
    ) -> Option<Time> {
        let drive = self.drives.get_mut(&server)?;
        drive.log.as_ref()?;
        let done = drive
            .waiting
            .back()
            .map_or(done, |last| last.done.max(done));
        drive.waiting.push_back(Write {
            write_sequence,
            content,
            done,
        });
        Some(done)
    }

    /// Does what is due by now; says up to which token all is durable.
    ///
    /// # Errors
    /// If the disk fails.
    pub(super) fn sync(
        &mut self,
        server: ServerId,
        now: Time,
    ) -> Result<Option<WriteSequence>, StorageError> {
        let Some(drive) = self.drives.get_mut(&server) else {
            return Ok(None);
        };
        let mut last = None;
        while let Some(write) = drive.waiting.pop_front_if(|write| write.done <= now) {
            drive.write(&write)?;
            last = last.max(write.write_sequence);
        }
        Ok(last)
    }

    /// A replica is gone, with all that it wrote.
    pub(super) fn remove(&mut self, server: ServerId) {
        self.drives.remove(&server);
    }

    /// The process is gone in the midst of what it was writing. If the power is gone too, so is
    /// what was not synced, but for a part that chance decides.
    pub(super) fn crash(&mut self, power: bool, random: &mut Random) {
        for drive in self.drives.values_mut() {
            let [few, many] = OPERATIONS;
            let bound = if random.one_in(2) { few } else { many };
            drive.disk.fail_after(Some(random.below(bound)));
            while let Some(write) = drive.waiting.pop_front() {
                if drive.write(&write).is_err() {
                    break;
                }
            }
            drive.waiting.clear();
            (drive.log, drive.snapshot) = (None, None);
            drive.disk.fail_after(None);
            if power {
                let left = |bytes: usize| random.below(bytes as u64 + 1) as usize;
                drive.disk.power_cut(left);
            }
        }
    }

    /// Nothing is left.
    pub(super) fn lose(&mut self) {
        self.drives.clear();
    }

    /// Soon each of these disks fails, until it is mended.
    pub(super) fn begin_to_fail(&mut self, random: &mut Random) {
        for drive in self.drives.values() {
            drive.disk.fail_after(Some(random.below(LAST_OPERATIONS)));
        }
    }

    /// There is no room for more than is there, until it is mended.
    pub(super) fn fill(&mut self) {
        for drive in self.drives.values() {
            drive.disk.limit(Some(0));
        }
    }

    /// The disks are sound and have room. Of what one that failed had not made durable, chance
    /// decides what is there.
    pub(super) fn mend(&mut self, random: &mut Random) {
        for drive in self.drives.values() {
            // Else only the process starts again, and reads what the system still has in memory.
            if drive.disk.has_failed() && random.one_in(2) {
                let left = |bytes: usize| random.below(bytes as u64 + 1) as usize;
                drive.disk.power_cut(left);
            }
            drive.disk.fail_after(None);
            drive.disk.limit(None);
        }
    }
}
