//! Reads the data folder of a stopped host. Nothing in it is created, changed or removed, so it may be on a
//! read-only file system.

use super::damaged::DAMAGED;
use super::missing::{MISSING, REPLACEMENT, SCRATCH};
use super::progress::{PROGRESS, Progress};
use super::{BETWEEN_CLASSES, CLASSES, SHARED, fingerprint};
use crate::disk::RealDisk;
use crate::log::read_prefix;
use crate::replicas::incomplete_logs;
use crate::shared::{self, Records};
use crate::{FRAGMENTS, FragmentFiles, LOG_PREFIX, Owner, Recovered, StorageError, log_name};
use cmsl_base::sorted::SortedMap;
use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

/// A data folder in which no host can start while this value exists.
pub struct StoppedFolder {
    path: PathBuf,
    cluster: u128,
    /// The folders of each replica: its log, and the files that were set aside before repairs.
    logs: SortedMap<u128, Vec<PathBuf>>,
    incomplete: BTreeSet<String>,
    progress: Progress,
    shared: SortedMap<u128, Records>,
    /// The reason why the shared log could not be read to its end.
    pub shared_damage: Option<StorageError>,
    _lock: Option<File>,
}

/// The readable part of a log.
pub struct LogCopy {
    pub path: PathBuf,
    pub recovered: Recovered,
    /// The reason why the rest is unreadable.
    pub damage: Option<StorageError>,
    /// Whether it has everything that the replica had acknowledged when the host stopped.
    pub is_whole: bool,
    /// Whether its state was found to differ from that of the majority.
    pub has_diverged: bool,
}

impl StoppedFolder {
    /// Fails with [`StorageError::InUse`] if a host is running.
    pub fn open(path: &Path, cluster: u128) -> Result<Self, StorageError> {
        let shown = || path.display().to_string();
        let lock = match File::open(path.join("lock")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            lock => Some(lock.map_err(|error| StorageError::io("lock", shown(), &error))?),
        };
        match lock.as_ref().map_or(Ok(()), File::try_lock_shared) {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(StorageError::InUse { path: shown() }),
            Err(TryLockError::Error(error)) => {
                return Err(StorageError::io("lock", shown(), &error));
            }
        }
        let mut logs: SortedMap<u128, Vec<PathBuf>> = SortedMap::new();
        for folder in [path.to_owned(), path.join(DAMAGED)]
            .iter()
            .filter(|it| it.is_dir())
        {
            let failed =
                |error| StorageError::io("read the folder", folder.display().to_string(), &error);
            for entry in fs::read_dir(folder).map_err(failed)? {
                let log = entry.map_err(failed)?.path();
                let number = log
                    .file_stem()
                    .and_then(|it| it.to_str()?.strip_prefix(LOG_PREFIX));
                if let Some(replica) = number.and_then(|it| it.parse().ok()) {
                    let scratch = Some(log.join(SCRATCH)).filter(|it| it.is_dir());
                    logs.entry(replica)
                        .or_default()
                        .extend([log].into_iter().chain(scratch));
                }
            }
        }
        let progress =
            Progress::new(fs::metadata(path.join("lock")).map_or(0, |it| fingerprint(&it)));
        // The logs are worth reading without this file too.
        let _ = File::open(path.join(PROGRESS)).and_then(|file| progress.attach(file));
        let (shared, shared_damage) = read_shared(path.join(SHARED), cluster);
        let incomplete = incomplete_logs(path);
        Ok(Self {
            path: path.to_owned(),
            cluster,
            logs,
            incomplete,
            progress,
            shared,
            shared_damage,
            _lock: lock,
        })
    }

    pub fn replicas(&self) -> impl Iterator<Item = u128> {
        self.logs.keys().copied()
    }

    /// Reads every copy of a replica's log, with the records that only a shared log has.
    pub fn copies(&self, replica: u128) -> impl Iterator<Item = LogCopy> {
        let (name, cluster) = (log_name(replica), self.cluster);
        self.logs
            .get(&replica)
            .into_iter()
            .flatten()
            .map(move |path| {
                // A log that has replaced another one uses the same record numbers.
                let is_current = *path == self.path.join(&name) && !path.join(REPLACEMENT).exists();
                let (disk, owner) = (RealDisk::new(path.clone()), Owner { cluster, replica });
                let is_current =
                    is_current && self.progress.is_ahead_of(&name, &disk, owner) != Ok(true);
                let saved = is_current.then(|| self.path.join(MISSING).join(&name));
                let copy = saved
                    .into_iter()
                    .chain([path.join(SHARED)])
                    .find(|it| it.is_dir());
                let (mut postponed, postponed_damage) =
                    copy.map(|it| read_shared(it, cluster)).unwrap_or_default();
                let mut shared = postponed.remove(&replica).unwrap_or_default();
                // Files that were put back may be an older copy, and the shared log may have the records of
                // a replacement.
                let is_current = is_current && !self.path.join(MISSING).join(&name).is_dir();
                if is_current {
                    shared.extend(self.shared.get(&replica).cloned().unwrap_or_default());
                }
                let (recovered, damage) = read_prefix(&disk, owner, &shared);
                let damage = damage.or(postponed_damage);
                let is_intact =
                    damage.is_none() && self.shared_damage.is_none() && !recovered.is_empty();
                let is_whole = is_current && is_intact && !self.incomplete.contains(&name);
                LogCopy {
                    path: path.clone(),
                    recovered,
                    damage,
                    is_whole,
                    has_diverged: path.join(super::damaged::DIVERGED).exists(),
                }
            })
    }

    pub fn fragments(&self) -> FragmentFiles {
        FragmentFiles(Box::new(RealDisk::new(self.path.join(FRAGMENTS))))
    }

    /// See [`Folder::first_classes`](super::Folder::first_classes).
    pub fn first_classes(&self) -> Vec<String> {
        let text = fs::read_to_string(self.path.join(CLASSES)).unwrap_or_default();
        text.split(BETWEEN_CLASSES)
            .filter(|it| !it.is_empty())
            .map(str::to_owned)
            .collect()
    }
}

/// Reads the shared log or a copy of it, as far as it is intact.
fn read_shared(path: PathBuf, cluster: u128) -> (SortedMap<u128, Records>, Option<StorageError>) {
    let replica = u128::MAX;
    let shown = path.display().to_string();
    let (found, damage) = read_prefix(
        &RealDisk::new(path),
        Owner { cluster, replica },
        &Records::new(),
    );
    match shared::read(&found.records) {
        Ok(logs) => (logs, damage),
        Err(why) => (
            SortedMap::new(),
            Some(StorageError::damaged(shown, 0, why.to_string())),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::SharedLog;
    use crate::{Log, Store};

    fn log(path: PathBuf, replica: u128) -> Log {
        fs::create_dir_all(&path).unwrap();
        Log::open(
            Box::new(RealDisk::new(path)),
            Owner {
                cluster: 7,
                replica,
            },
        )
        .unwrap()
        .0
    }

    /// Writes `one` and `two` to the log of replica 1, and `three` only to the shared log.
    fn written() -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        let mut own = log(folder.path().join("server-1"), 1);
        for record in [b"one", b"two"] {
            own.append(record).unwrap();
            own.sync().unwrap();
        }
        let mut shared = SharedLog::new(Box::new(log(folder.path().join(SHARED), u128::MAX)));
        shared
            .write(&[(1, &Records::from([(3, b"three"[..].into())]))])
            .unwrap();
        folder
    }

    #[track_caller]
    fn check(folder: &Path, records: &str, is_whole: bool) {
        let copy = StoppedFolder::open(folder, 7)
            .unwrap()
            .copies(1)
            .next()
            .unwrap();
        assert_eq!(copy.recovered.records.concat(), records.as_bytes());
        assert_eq!(copy.is_whole, is_whole);
    }

    #[test]
    fn shared_log_completes_only_the_log_that_it_was_written_for() {
        let folder = written();
        let at = |name| folder.path().join(name);
        check(folder.path(), "onetwothree", true);
        fs::create_dir(at(DAMAGED)).unwrap();
        fs::rename(at("server-1"), at("damaged/server-1.1")).unwrap();
        check(folder.path(), "onetwo", false);
        fs::rename(at(SHARED), at("damaged/server-1.1/shared")).unwrap();
        check(folder.path(), "onetwothree", false);
    }

    #[test]
    fn log_that_was_put_back_gets_its_saved_tail() {
        let folder = written();
        let at = |name| folder.path().join(name);
        fs::create_dir(at(MISSING)).unwrap();
        fs::rename(at(SHARED), at("missing/server-1")).unwrap();
        log(at(SHARED), u128::MAX);
        check(folder.path(), "onetwothree", false);
    }

    #[test]
    fn log_is_read_up_to_a_corrupt_record() {
        let folder = written();
        for file in fs::read_dir(folder.path().join("server-1")).unwrap() {
            let path = file.unwrap().path();
            let mut bytes = fs::read(&path).unwrap();
            if let Some(at) = bytes.windows(3).position(|it| it == b"two") {
                bytes[at] ^= 1;
                fs::write(path, bytes).unwrap();
            }
        }
        check(folder.path(), "one", false);
    }
}
