//! A host's data folder.
//!
//! It holds `lock`, which the running kernel has locked; `cluster`, which says [whose](Tenant) it
//! is; `replicas`, which says which replicas have voted; `programs`, which lists those that have
//! run here; `shared`, the [log that the replicas share](super::shared); and one folder a replica.
//! A lock of the operating system, not the file's existence, keeps others out, so nothing is left
//! over when a kernel is killed.

use std::fs::{self, File, Metadata, TryLockError};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

use super::descriptors::Descriptors;
use super::disk::{Disk, RealDisk};
use super::log::UNFINISHED_SNAPSHOT;
use super::owner::{self, NodeIdentity, Stored};
use super::replicas::{Kept, Replicas};
use super::{Log, Owner, Recovered, Room, StorageError, log_name};
use super::{private, shared};
use crate::identity::{Facts, JoinState, Known, read_key_file};

/// A data folder that this process alone uses.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    node_identity: Mutex<NodeIdentity>,
    /// Tells this folder from a copy of it.
    place: u64,
    /// Where it was at first.
    began: u64,
    replicas: Mutex<Replicas>,
    descriptors: Arc<Descriptors>,
    room: Arc<Room>,
    _lock: File,
}

impl Folder {
    /// Opens a host's data folder, which it makes if it is not there, and says how far the host has
    /// come in belonging to a cluster. What the first release left is converted.
    ///
    /// # Errors
    /// If it cannot be used, another process uses it, or it is another cluster's or host's.
    pub fn open(
        path: &Path,
        node_identity: NodeIdentity,
    ) -> Result<(Self, JoinState), StorageError> {
        let failed = |action, at: &Path| {
            let at = at.display().to_string();
            move |error: io::Error| StorageError::io(action, at, &error)
        };
        let mut above = path.ancestors();
        let known = above
            .find(|folder| folder.is_dir())
            .unwrap_or(Path::new("."));
        private::create_folder(path).map_err(failed("create", path))?;
        let (lock, place) = lock(path)?;
        let descriptors =
            Descriptors::reserve().map_err(failed("reserve descriptors for", path))?;
        let logs = logs(path, &descriptors)?;
        let found = read_owner(path, &node_identity, !logs.is_empty())?;
        for log in &logs {
            // It is of no use, and may take the room that a start needs.
            let _ = fs::remove_file(path.join(log).join(UNFINISHED_SNAPSHOT));
        }
        sync_up_to(known, path).map_err(failed("sync the folder of", path))?;
        private::restrict_folder(path, is_ours);
        let converts = found.is_some_and(|stored| stored.place.is_none());
        // A folder without a log is one of a replica that has not begun.
        let mut begun = Vec::new();
        for name in logs.into_iter().filter(|_| converts) {
            begun.extend(has_log(&path.join(&name), &descriptors)?.then_some(name));
        }
        let room = Arc::<Room>::default();
        let folder = Self {
            // The process may change its working directory.
            path: std::path::absolute(path).map_err(failed("find", path))?,
            node_identity: Mutex::new(node_identity),
            place,
            began: found
                .and_then(|stored| stored.began.or(stored.place))
                .unwrap_or(place),
            replicas: Mutex::new(Replicas::open(path, place, &begun, Arc::clone(&room))?),
            descriptors: Arc::new(descriptors),
            room,
            _lock: lock,
        };
        let join_state = match found {
            None => JoinState::New,
            // A copy of a folder that was not finished may be older than its host's votes.
            Some(stored)
                if matches!(stored.join_state, JoinState::Bootstrap(_))
                    && stored.place != Some(place) =>
            {
                JoinState::New
            }
            Some(stored) => stored.join_state,
        };
        // An edited program may have been taken for the one that wrote this, before it was named.
        let node_identity = folder.node_identity().clone();
        let renames = || Ok(node_identity.is_named && !folder.first_classes()?.is_empty());
        if converts || renames()? {
            folder.write(CLASSES, &node_identity.classes.join(BETWEEN_CLASSES))?;
        }
        // Earlier releases must refuse what this one is about to store.
        if converts || (join_state != JoinState::New && has_earlier_format(path)) {
            folder.store(join_state)?;
        }
        Ok((folder, join_state))
    }

    /// The classes of the program that wrote what the first release left; none if there is nothing
    /// of it.
    ///
    /// # Errors
    /// If they cannot be read.
    pub fn first_classes(&self) -> Result<Vec<String>, StorageError> {
        let path = self.path.join(CLASSES);
        match self.descriptors.run(|| fs::read_to_string(&path)) {
            Ok(text) => {
                let classes = text
                    .split(BETWEEN_CLASSES)
                    .filter(|class| !class.is_empty());
                Ok(classes.map(str::to_owned).collect())
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(StorageError::io("read", path.display().to_string(), &error)),
        }
    }

    /// The ids of the programs that have run on this folder, the oldest first.
    ///
    /// # Errors
    /// If they cannot be read.
    pub fn programs(&self) -> Result<Vec<u64>, StorageError> {
        let text = self.read(PROGRAMS)?;
        let ids = text.lines().map(|line| u64::from_str_radix(line, 16));
        Ok(ids.flatten().collect())
    }

    /// Makes it durable that a program has run on this folder.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn record_program(&self, id: u64) -> Result<(), StorageError> {
        let ids = self.programs()?;
        let forgotten = (ids.len() + 1).saturating_sub(PROGRAMS_MAX);
        let lines = ids.into_iter().chain([id]).skip(forgotten);
        let text: String = lines.map(|id| format!("{id:016x}\n")).collect();
        self.write(PROGRAMS, &text)
    }

    /// The text of a file; empty if there is none.
    fn read(&self, name: &str) -> Result<String, StorageError> {
        let path = self.path.join(name);
        match self.descriptors.run(|| fs::read(&path)) {
            Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
            Err(error) => Err(StorageError::io("read", path.display().to_string(), &error)),
        }
    }

    /// Makes it durable how far the host has come.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn store(&self, join_state: JoinState) -> Result<(), StorageError> {
        let text = self.node_identity().text(Stored {
            join_state,
            place: Some(self.place),
            began: Some(self.began),
        });
        self.write(OWNER_FILE, &text)
    }

    /// The host listens: makes it durable where, and with which key, if that was otherwise before.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn listens(&self, join_state: JoinState) -> Result<(), StorageError> {
        let before = Self::owner(&self.path)?;
        match before {
            Some((before, _)) => {
                let is_so = {
                    let node_identity = self.node_identity();
                    (&before.listen, &before.key) == (&node_identity.listen, &node_identity.key)
                };
                if is_so {
                    Ok(())
                } else {
                    self.store(join_state)
                }
            }
            None => Ok(()),
        }
    }

    /// Makes it durable which hosts there are.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn knows(&self, join_state: JoinState, hosts: Vec<Known>) -> Result<(), StorageError> {
        if self.node_identity().known == hosts {
            return Ok(());
        }
        self.node_identity().known = hosts;
        self.store(join_state)
    }

    /// Tells this folder from others, and not from copies of it.
    #[must_use]
    pub fn began(&self) -> u64 {
        self.began
    }

    /// Whose the folder at a path is, and how far its host has come; none if it is no host's.
    ///
    /// # Errors
    /// If that cannot be read.
    pub fn owner(path: &Path) -> Result<Option<(NodeIdentity, JoinState)>, StorageError> {
        owner_file(&path.join(OWNER_FILE))
    }

    fn node_identity(&self) -> MutexGuard<'_, NodeIdentity> {
        self.node_identity
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes a file durably: it is the former one or the new one, whenever the power is cut.
    fn write(&self, name: &str, text: &str) -> Result<(), StorageError> {
        let path = self.path.join(name);
        let failed = |action: &'static str| {
            let shown = path.display().to_string();
            move |error: io::Error| StorageError::io(action, shown, &error)
        };
        let temporary = self.path.join(format!("{name}.new"));
        // One that was left there may be open to others.
        let _ = fs::remove_file(&temporary);
        let create = || private::file().create_new(true).open(&temporary);
        let file = self.room.run(|| self.descriptors.run(create));
        let file = file.map_err(failed("create"))?;
        let written = self.room.write_all(&file, text.as_bytes());
        written.map_err(failed("write"))?;
        file.sync_all().map_err(failed("sync"))?;
        self.descriptors.close(file);
        let renamed = self.room.run(|| fs::rename(&temporary, &path));
        renamed.map_err(failed("rename"))?;
        self.sync().map_err(failed("sync the folder of"))
    }

    fn sync(&self) -> io::Result<()> {
        self.descriptors.run(|| sync(&self.path))
    }

    fn remove_all(&self, path: &Path) -> io::Result<()> {
        self.descriptors.run(|| fs::remove_dir_all(path))
    }

    fn disk(&self, path: PathBuf) -> Box<dyn Disk> {
        let (descriptors, room) = (Arc::clone(&self.descriptors), Arc::clone(&self.room));
        Box::new(RealDisk::sharing(path, descriptors, room))
    }

    fn replicas(&self) -> MutexGuard<'_, Replicas> {
        self.replicas.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes it durable whether a replica has a vote with what it has here.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn votes(&self, name: &str, again: bool) -> Result<(), StorageError> {
        self.replicas().votes(name, again)
    }

    /// The folder.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The operations that wait for space on its disk.
    #[must_use]
    pub fn room(&self) -> &Room {
        &self.room
    }

    /// Opens a replica's log, or begins one, and says what is kept there of what the replica
    /// answered.
    ///
    /// # Errors
    /// If the log cannot be used, is another owner's, or is damaged.
    pub fn open_log(
        &self,
        cluster: u128,
        name: &str,
        replica: u128,
    ) -> Result<(Log, Recovered, Kept), StorageError> {
        let path = self.path.join(name);
        let failed = |action| {
            let at = path.display().to_string();
            move |error: io::Error| StorageError::io(action, at, &error)
        };
        let has_log = has_log(&path, &self.descriptors)?;
        let kept = self.replicas().kept(name, has_log);
        if kept == Kept::Lost {
            // Before there is a folder that could be taken for the one that is lost.
            self.replicas().lost(name)?;
            if path.is_dir() {
                // What a removal left that was not finished, or a copy without a vote.
                self.remove_all(&path).map_err(failed("remove"))?;
            }
        }
        if !path.is_dir() {
            let created = self.room.run(|| private::create_folder(&path));
            created.map_err(failed("create"))?;
            self.sync().map_err(failed("sync the folder of"))?;
        }
        let owner = Owner { cluster, replica };
        let (log, recovered) = Log::open(self.disk(path), owner)?;
        if kept == Kept::All {
            self.votes(name, true)?;
        }
        Ok((log, recovered, kept))
    }

    /// Opens the log that all replicas share, before any of their own is opened. Gives those what
    /// they lack of it, and empties it.
    ///
    /// # Errors
    /// If it or a log cannot be used, is another owner's, or is damaged.
    pub fn open_shared_log(&self, cluster: u128) -> Result<Log, StorageError> {
        let (mut shared, found, kept) = self.open_log(cluster, SHARED, u128::MAX)?;
        if kept == Kept::Lost {
            self.replicas().all_are_old()?;
            self.votes(SHARED, true)?;
        }
        let shown = self.path.join(SHARED).display().to_string();
        shared::replay(&mut shared, &shown, &found, |replica| {
            let name = log_name(replica);
            let path = self.path.join(&name);
            // The folder of one that is gone may be half removed.
            let is_here = self.replicas().is_known(&name) && path.is_dir();
            is_here.then_some((self.disk(path), Owner { cluster, replica }))
        })?;
        Ok(shared)
    }

    /// The names of the replicas that have a log here.
    ///
    /// # Errors
    /// If the folder cannot be read.
    pub fn logs(&self) -> Result<Vec<String>, StorageError> {
        logs(&self.path, &self.descriptors)
    }

    /// Removes the log of a replica that is no more.
    ///
    /// # Errors
    /// If it cannot be removed.
    pub fn remove_log(&self, name: &str) -> Result<(), StorageError> {
        let path = self.path.join(name);
        // What is said first must hold when only half of the folder is there.
        self.replicas().lost(name)?;
        self.remove_all(&path)
            .and_then(|()| self.sync())
            .map_err(|error| StorageError::io("remove", path.display().to_string(), &error))?;
        self.replicas().gone(name)
    }
}

/// The folder of the shared log.
const SHARED: &str = "shared";

/// The file with the classes of the program that wrote what the first release left, and what stands
/// between them.
const CLASSES: &str = "classes";
const BETWEEN_CLASSES: &str = "\n\n";

/// The file with the ids of the programs that have run here, one a line, and their maximum number.
const PROGRAMS: &str = "programs";
const PROGRAMS_MAX: usize = 1000;

/// The file that says whose a folder is.
const OWNER_FILE: &str = "cluster";

/// Whether an entry of a data folder is one that a host writes.
fn is_ours(name: &str) -> bool {
    let name = name.strip_suffix(".new").unwrap_or(name);
    let replica = name.strip_prefix(super::LOG_PREFIX);
    replica.is_some_and(|number| number.parse::<u128>().is_ok())
        || ["lock", "replicas", SHARED, CLASSES, PROGRAMS, OWNER_FILE].contains(&name)
}

/// Locks a data folder. Returns the lock file and the folder's [`place`].
fn lock(folder: &Path) -> Result<(File, u64), StorageError> {
    let path = folder.join("lock");
    let failed = |action, error| StorageError::io(action, path.display().to_string(), &error);
    let lock = private::file().create(true).open(&path);
    let lock = lock.map_err(|error| failed("open", error))?;
    match lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let path = folder.display().to_string();
            return Err(StorageError::InUse { path });
        }
        Err(TryLockError::Error(error)) => return Err(failed("lock", error)),
    }
    let about = lock.metadata().map_err(|error| failed("look at", error))?;
    Ok((lock, place(&about)))
}

/// Reads an invitation. Returns the invited host and the id of its cluster.
///
/// # Errors
/// One line that says what is wrong with the file.
pub fn read_invitation(path: &Path) -> Result<(NodeIdentity, u128), String> {
    let shown = path.display().to_string();
    let text = read_key_file(path, "kernel invite NAME")?;
    if let Some(found) = Facts::of(&text).and_then(Facts::newer) {
        let (path, known) = (shown, owner::FORMAT);
        return Err(StorageError::Newer { path, found, known }.to_string());
    }
    match NodeIdentity::parse(&text)
        .map(|(node_identity, stored)| (node_identity, stored.join_state))
    {
        Some((node_identity, JoinState::Member(cluster))) => Ok((node_identity, cluster)),
        Some(_) | None => Err(format!("{shown} is no invitation")),
    }
}

/// Whose a folder is, as such a file or an invitation says; none if there is no file.
///
/// # Errors
/// If it cannot be read or says nothing of the kind.
pub fn owner_file(path: &Path) -> Result<Option<(NodeIdentity, JoinState)>, StorageError> {
    let shown = path.display().to_string();
    let text = match fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StorageError::io("read", shown, &error)),
    };
    if let Some(found) = Facts::of(&text).and_then(Facts::newer) {
        let (path, known) = (shown, owner::FORMAT);
        return Err(StorageError::Newer { path, found, known });
    }
    match NodeIdentity::parse(&text) {
        Some((node_identity, stored)) => Ok(Some((node_identity, stored.join_state))),
        None => Err(StorageError::damaged(
            shown,
            0,
            "it does not say whose it is",
        )),
    }
}

/// What makes a data folder that of a new host of a cluster.
#[must_use]
pub fn invitation(node_identity: &NodeIdentity, cluster: u128) -> String {
    let join_state = JoinState::Member(cluster);
    node_identity.text(Stored {
        join_state,
        place: None,
        began: None,
    })
}

fn logs(path: &Path, descriptors: &Descriptors) -> Result<Vec<String>, StorageError> {
    let failed = |error| StorageError::io("read the folder", path.display().to_string(), &error);
    let mut names = Vec::new();
    for entry in descriptors.run(|| fs::read_dir(path)).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        if entry.path().is_dir()
            && let Ok(name) = entry.file_name().into_string()
            && name.starts_with(super::LOG_PREFIX)
        {
            names.push(name);
        }
    }
    names.sort();
    Ok(names)
}

/// Whether an earlier release wrote the file that says whose this folder is.
fn has_earlier_format(folder: &Path) -> bool {
    let text = fs::read_to_string(folder.join(OWNER_FILE)).unwrap_or_default();
    !text.starts_with(&format!("format {}\n", owner::FORMAT))
}

/// Whether a replica has a log in its folder: an empty one is as good as none. A folder that cannot
/// be read is an error, because a replica without a log is started anew.
fn has_log(folder: &Path, descriptors: &Descriptors) -> Result<bool, StorageError> {
    if !folder.is_dir() {
        return Ok(false);
    }
    let search = || {
        for file in fs::read_dir(folder)? {
            let name = file?.file_name().into_string().unwrap_or_default();
            if name.starts_with("log-") || name.starts_with("snapshot-") {
                return Ok(true);
            }
        }
        Ok(false)
    };
    let failed = |error| StorageError::io("read the folder", folder.display().to_string(), &error);
    descriptors.run(search).map_err(failed)
}

/// Tells a folder from its copies, by a file that is made once: a copy is another file, made at
/// another time. Where it is mounted, and on which machine, is of no matter.
fn place(lock: &Metadata) -> u64 {
    let made = lock.created().ok();
    let made = made.and_then(|made| made.duration_since(UNIX_EPOCH).ok());
    let mut hasher = blake3::Hasher::new();
    hasher.update(&lock.ino().to_le_bytes());
    hasher.update(&made.unwrap_or_default().as_nanos().to_le_bytes());
    let hash = hasher.finalize();
    let place = hash.as_bytes().first_chunk();
    place.map_or(1, |bytes| u64::from_le_bytes(*bytes))
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Makes it durable that a folder exists: each folder above it down from `known`, which was there
/// before, and at least the one that it is in. An earlier start may have ended before it did so.
fn sync_up_to(known: &Path, folder: &Path) -> io::Result<()> {
    let folder = folder.canonicalize()?;
    let known = known.canonicalize()?;
    for above in folder.ancestors().skip(1) {
        match sync(above) {
            // Whose folders this user may not read made them durable.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            // Some file systems, such as those that only show others, cannot be synced.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {}
            synced => synced?,
        }
        if known.starts_with(above) {
            break;
        }
    }
    Ok(())
}

/// What the folder says of whose it is; nothing in a new one.
fn read_owner(
    folder: &Path,
    node_identity: &NodeIdentity,
    has_logs: bool,
) -> Result<Option<Stored>, StorageError> {
    let path = folder.join(OWNER_FILE);
    let shown = path.display().to_string();
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound && !has_logs => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(StorageError::damaged(shown, 0, "the file is missing"));
        }
        Err(error) => return Err(StorageError::io("open", shown, &error)),
    };
    let mut text = String::new();
    match file.take(owner::BYTES_MAX).read_to_string(&mut text) {
        Ok(_) => node_identity.read(&text, &shown).map(Some),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            Err(StorageError::damaged(shown, 0, "it is no text"))
        }
        Err(error) => Err(StorageError::io("read", shown, &error)),
    }
}

#[cfg(test)]
mod tests;
