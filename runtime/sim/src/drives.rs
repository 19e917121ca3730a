//! The disks of a simulated host. They run the production log code on simulated files.

mod damage;

use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::random::Random;
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Part;
use cmsl_protocol::{Bytes, WriteSequence};
use cmsl_storage::disk::{Disk, Simulated};
use cmsl_storage::{Log, Owner, Recovered, Snapshot, StorageError, Store};
use std::collections::VecDeque;

/// When a host crashes, each log still completes a random number of its pending disk operations.
/// That number is below one of these two bounds, picked at random. With the lower bound, the first
/// pending write is often not synced.
const OPERATIONS: [u64; 2] = [3, 12];
/// Bound for the number of operations that a failing disk still completes.
pub(crate) const LAST_OPERATIONS: u64 = 6;

/// The storage of all replicas on a host.
#[derive(Default)]
pub(crate) struct Drives {
    drives: SortedMap<ServerId, Drive>,
    /// The folder for fragments of blobs, once it has been used.
    fragments: Option<Simulated>,
    /// Size of a log segment.
    segment_bytes: usize,
}

/// The storage of one replica.
#[derive(Default)]
struct Drive {
    disk: Simulated,
    log: Option<Log>,
    /// A snapshot that is being saved in the background, and whose completion the replica does not
    /// wait for. It is completed during the next write, after that write's records are appended.
    snapshot: Option<(Box<dyn Snapshot>, Vec<Part>)>,
    waiting: VecDeque<Write>,
}

struct Write {
    write_sequence: Option<WriteSequence>,
    content: Content,
    done: Time,
}

/// The data of one write.
pub(crate) enum Content {
    /// Records to append, in order.
    Records(Vec<Bytes>),
    /// A snapshot that replaces all earlier data.
    Snapshot(Vec<Part>),
}

impl Drive {
    fn finish_snapshot(&mut self) -> Result<(), StorageError> {
        if let Some((mut snapshot, parts)) = self.snapshot.take() {
            snapshot.write(&parts, &mut || ())?;
            snapshot.end()?;
        }
        Ok(())
    }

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
        self.finish_snapshot()?;
        if let (Some(log), Content::Snapshot(parts)) = (&mut self.log, &write.content) {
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
    /// Creates empty disks with a random segment size.
    pub(crate) fn new(random: &mut Random) -> Self {
        let segment_bytes = match random.below(3) {
            0 => 4 << 10,
            1 => 64 << 10,
            _ => 64 << 20,
        };
        Self {
            drives: SortedMap::new(),
            fragments: None,
            segment_bytes,
        }
    }

    /// Returns a copy of all files, without the writes that are still pending.
    pub(crate) fn copy(&self) -> Self {
        let copy = |(server, drive): (&ServerId, &Drive)| {
            let disk = drive.disk.copy();
            (
                *server,
                Drive {
                    disk,
                    ..Drive::default()
                },
            )
        };
        Self {
            drives: self.drives.iter().map(copy).collect(),
            fragments: self.fragments.as_ref().map(Simulated::copy),
            segment_bytes: self.segment_bytes,
        }
    }

    pub(crate) fn fragments(&mut self) -> Simulated {
        self.fragments.get_or_insert_default().clone()
    }

    /// Returns the folders of the replicas, and that of the fragments.
    fn disks(&self) -> impl Iterator<Item = &Simulated> {
        let logs = self.drives.values().map(|drive| &drive.disk);
        logs.chain(&self.fragments)
    }

    /// Returns the total size of all files.
    pub(crate) fn bytes(&self) -> u64 {
        let files = self.disks().flat_map(|disk| {
            let names = disk.list().unwrap_or_default();
            names.into_iter().filter_map(|name| disk.bytes(&name))
        });
        files.map(|file| file.len() as u64).sum()
    }

    /// Whether a replica's log has been created and not removed since.
    pub(crate) fn has_log(&self, server: ServerId) -> bool {
        self.drives.contains_key(&server)
    }

    /// Opens a replica's log, or creates it.
    ///
    /// # Errors
    /// Fails if the stored data is corrupt or the disk fails.
    pub(crate) fn open(
        &mut self,
        cluster: u128,
        server: ServerId,
    ) -> Result<Recovered, StorageError> {
        let drive = self.drives.entry(server).or_default();
        let owner = Owner {
            cluster,
            replica: u128::from(server.0),
        };
        let disk = Box::new(drive.disk.clone());
        let (log, recovered) = Log::open_with(disk, owner, self.segment_bytes)?;
        drive.log = Some(log);
        Ok(recovered)
    }

    /// Writes the first snapshot of a log that has just been created, and closes the log.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub(crate) fn restore(
        &mut self,
        server: ServerId,
        parts: Vec<Part>,
    ) -> Result<(), StorageError> {
        self.write(server, None, Content::Snapshot(parts), Time::ZERO);
        self.close(server)
    }

    /// Completes pending writes and closes the log. The files are kept in case the replica returns.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub(crate) fn close(&mut self, server: ServerId) -> Result<(), StorageError> {
        self.sync(server, Time::NEVER)?;
        if let Some(drive) = self.drives.get_mut(&server) {
            drive.finish_snapshot()?;
            drive.log = None;
        }
        Ok(())
    }

    /// Queues a write that completes at `done`, or with the previous write if that is later.
    /// Returns the completion time, or `None` if the log is not open.
    pub(crate) fn write(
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

    /// Performs the writes that are due, and returns the highest write sequence number that became
    /// durable.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub(crate) fn sync(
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

    /// Deletes all data of a replica.
    pub(crate) fn remove(&mut self, server: ServerId) {
        self.drives.remove(&server);
    }

    /// Simulates a crash in the middle of the pending writes. With `power`, also discards unsynced
    /// data, except for a random part.
    pub(crate) fn crash(&mut self, power: bool, random: &mut Random) {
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
        if let Some(disk) = self.fragments.as_ref().filter(|_| power) {
            disk.power_cut(|bytes| random.below(bytes as u64 + 1) as usize);
        }
    }

    /// Destroys all data.
    pub(crate) fn lose(&mut self) {
        self.fragments = None;
        self.drives.clear();
    }

    /// Makes each disk fail after a few more operations, until it is repaired.
    pub(crate) fn begin_to_fail(&mut self, random: &mut Random) {
        for disk in self.disks() {
            disk.fail_after(Some(random.below(LAST_OPERATIONS)));
        }
    }

    /// Makes each disk full, until it is repaired.
    pub(crate) fn fill(&mut self) {
        for disk in self.disks() {
            disk.limit(Some(0));
        }
    }

    /// Repairs the disks and removes the space limit. A disk that has failed may lose a random part
    /// of its unsynced data, unless its log is still open because the kernel never saw the failure.
    pub(crate) fn mend(&mut self, random: &mut Random) {
        for drive in self.drives.values() {
            // Half of the time, skip the power cut: only the process restarts, and it reads the
            // unsynced data from the page cache.
            if drive.log.is_none() && drive.disk.has_failed() && random.one_in(2) {
                let left = |bytes: usize| random.below(bytes as u64 + 1) as usize;
                drive.disk.power_cut(left);
            }
        }
        for disk in self.disks() {
            disk.fail_after(None);
            disk.limit(None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_failure_that_the_kernel_never_saw_loses_nothing() {
        let server = ServerId(1);
        for seed in 0..32 {
            let mut random = Random::new(seed);
            let mut drives = Drives::new(&mut random);
            drives.open(1, server).unwrap();
            let snapshot = Content::Snapshot(vec![vec![7].into()]);
            drives.write(server, None, snapshot, Time::ZERO);
            drives.sync(server, Time::ZERO).unwrap();

            drives.drives[&server].disk.fail_after(Some(0));
            drives.mend(&mut random);
            drives.close(server).unwrap();
            assert!(drives.open(1, server).unwrap().snapshot.is_some());
        }
    }
}
