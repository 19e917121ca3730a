//! A host's data folder.
//!
//! | entry | content |
//! | --- | --- |
//! | `lock` | locked by the running kernel |
//! | `cluster` | the [identity](NodeIdentity) of the host that owns the folder |
//! | `replicas` | the replicas that have voted |
//! | `progress` | how far each log has come |
//! | `programs` | the programs that have run here |
//! | `exposed` | the methods that gateways have exposed here |
//! | `removed` | present if the cluster has removed the host |
//! | `next-key` | a new private key, until the host's next start |
//! | `serving` | used by the readiness probe of an orchestrator |
//! | `shared` | the [log that the replicas share](super::shared) |
//! | `server-N` | the log of one replica |
//! | `damaged` | the files of replicas before their repair |
//! | `missing` | the last records of replicas whose files have vanished |
//!
//! Other processes are kept out by an operating system lock, not by the existence of the file, so a
//! killed kernel leaves no stale lock behind.
//!
//! The `cluster` file also holds the host's *join state*: whether it is new, is bootstrapping a
//! cluster, or has joined one. The *first release* is 0.1.0, whose stored data is still accepted. A
//! folder converted from that release also has a `classes` file.

mod damaged;
mod identity_files;
mod logs;
mod missing;
mod next_key;
mod progress;
mod removed;
mod stopped;
mod tail;

use cmsl_base::mutex::Mutex;
use std::collections::BTreeSet;
use std::fs::{self, File, Metadata, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use super::descriptors::Descriptors;
use super::disk::{Disk, RealDisk};
use super::log::UNFINISHED_SNAPSHOT;
use super::owner::{NodeIdentity, Stored};
use super::replicas::Replicas;
use super::{Room, StorageError, private};
use cmsl_base::identity::{JoinState, Known, VERSION_MIN};
pub use damaged::SetAside;
pub use identity_files::{invitation, owner_file, read_invitation};
use identity_files::{read_owner, stored_format};
use logs::{has_log, logs};
use progress::Progress;
pub use stopped::StoppedFolder;

/// A data folder that this process has locked for exclusive use.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    node_identity: Mutex<NodeIdentity>,
    /// Fingerprint that distinguishes this folder from its copies.
    fingerprint: u64,
    /// The `fingerprint` that the folder had originally. Copies keep this value.
    began: u64,
    replicas: Mutex<Replicas>,
    progress: Arc<Progress>,
    /// The logs that this process does not open, because files of theirs have vanished.
    missing: Mutex<BTreeSet<String>>,
    descriptors: Arc<Descriptors>,
    room: Arc<Room>,
    _lock: File,
}

impl Folder {
    /// Opens a host's data folder, creating it if necessary, and returns it with the host's join
    /// state. A folder written by the first release is converted.
    ///
    /// # Errors
    /// Fails if the folder is inaccessible, is in use by another process, or belongs to another
    /// cluster or host.
    pub fn open(
        path: &Path,
        mut node_identity: NodeIdentity,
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
        let (lock, fingerprint) = lock(path)?;
        let descriptors =
            Descriptors::reserve().map_err(failed("reserve descriptors for", path))?;
        let logs = logs(path, &descriptors)?;
        let found = read_owner(path, &node_identity, !logs.is_empty())?;
        let format = stored_format(path);
        node_identity.version = node_identity.version.max(format);
        for log in &logs {
            // An unfinished snapshot is useless, and may occupy disk space that startup needs.
            let _ = fs::remove_file(path.join(log).join(UNFINISHED_SNAPSHOT));
        }
        sync_up_to(known, path).map_err(failed("sync the folder of", path))?;
        private::restrict_folder(path, is_ours);
        let converts = found.is_some_and(|stored| stored.fingerprint.is_none());
        // A replica folder without log files belongs to a replica that never started.
        let mut begun = Vec::new();
        for name in logs.into_iter().filter(|_| converts) {
            begun.extend(has_log(&path.join(&name), &descriptors)?.then_some(name));
        }
        let room = Arc::<Room>::default();
        let folder = Self {
            // Use an absolute path, because the process may change its working directory.
            path: std::path::absolute(path).map_err(failed("find", path))?,
            node_identity: Mutex::new(node_identity),
            fingerprint,
            began: found
                .and_then(|stored| stored.began.or(stored.fingerprint))
                .unwrap_or(fingerprint),
            replicas: Mutex::new(Replicas::open(
                path,
                fingerprint,
                &begun,
                Arc::clone(&room),
            )?),
            progress: Arc::new(Progress::new(fingerprint)),
            missing: Mutex::default(),
            descriptors: Arc::new(descriptors),
            room,
            _lock: lock,
        };
        folder.open_progress(format)?;
        let join_state = found.map_or(JoinState::New, |stored| stored.join_state_in(fingerprint));
        // The first release did not store its classes, so the conversion stores those of the
        // program that is running. They are wrong if that program was edited after it wrote the
        // data. The operator can correct them on a later start, by naming the right program.
        let node_identity = folder.node_identity.lock().clone();
        let renames = || Ok(node_identity.is_named && !folder.first_classes()?.is_empty());
        if converts || renames()? {
            folder.write(CLASSES, &node_identity.classes.join(BETWEEN_CLASSES))?;
        }
        // Upgrade the format version, so that earlier releases reject the data that this one is
        // about to store.
        if converts || (join_state != JoinState::New && format < VERSION_MIN) {
            folder.store(join_state)?;
        }
        Ok((folder, join_state))
    }

    /// Returns the classes of the program that wrote this folder under the first release. The list
    /// is empty if the folder has no data from that release.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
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

    /// Returns the ids of the programs that have run on this folder, oldest first.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn programs(&self) -> Result<Vec<u64>, StorageError> {
        let text = self.read(PROGRAMS)?;
        let ids = text.lines().map(|line| u64::from_str_radix(line, 16));
        Ok(ids.flatten().collect())
    }

    /// Durably records that a program has run on this folder.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn record_program(&self, id: u64) -> Result<(), StorageError> {
        let ids = self.programs()?;
        let forgotten = (ids.len() + 1).saturating_sub(PROGRAMS_MAX);
        let lines = ids.into_iter().chain([id]).skip(forgotten);
        let text: String = lines.map(|id| format!("{id:016x}\n")).collect();
        self.write(PROGRAMS, &text)
    }

    /// Returns the gateway's record of its methods.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub fn exposed_methods(&self) -> Result<String, StorageError> {
        self.read(EXPOSED)
    }

    /// Durably replaces the gateway's record of its methods.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn record_exposed_methods(&self, text: &str) -> Result<(), StorageError> {
        self.write(EXPOSED, text)
    }

    /// Returns the contents of a file, or an empty string if it does not exist.
    fn read(&self, name: &str) -> Result<String, StorageError> {
        let path = self.path.join(name);
        match self.descriptors.run(|| fs::read(&path)) {
            Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
            Err(error) => Err(StorageError::io("read", path.display().to_string(), &error)),
        }
    }

    /// Durably stores the host's identity and join state.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn store(&self, join_state: JoinState) -> Result<(), StorageError> {
        // The lock is held during the write, so that an older text cannot replace a newer one.
        let node_identity = self.node_identity.lock();
        let text = node_identity.text(Stored {
            join_state,
            fingerprint: Some(self.fingerprint),
            began: Some(self.began),
        });
        self.write(OWNER_FILE, &text)?;
        self.open_progress(node_identity.version)
    }

    /// Returns the finalized cluster version.
    #[must_use]
    pub fn version(&self) -> u16 {
        self.node_identity.lock().version
    }

    /// Durably raises the finalized cluster version.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn store_version(&self, cluster: u128, version: u16) -> Result<(), StorageError> {
        {
            let mut node_identity = self.node_identity.lock();
            node_identity.version = node_identity.version.max(version);
        }
        self.store(JoinState::Member(cluster))
    }

    /// Durably stores the identity that a host of a Byzantine cluster gets with its configuration.
    /// The backup from which it was restored is no longer needed then.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn replace_identity(
        &self,
        identity: NodeIdentity,
        join_state: JoinState,
    ) -> Result<(), StorageError> {
        *self.node_identity.lock() = identity;
        self.store(join_state)?;
        // A leftover file only takes space.
        let _ = fs::remove_file(self.path.join(BACKUP_FILE));
        Ok(())
    }

    /// Durably stores the host's listen address and key, if they differ from the stored ones.
    /// Called once the host is listening.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn listens(&self, join_state: JoinState) -> Result<(), StorageError> {
        let Some((before, _)) = Self::owner(&self.path)? else {
            return Ok(());
        };
        let now = self.node_identity.lock().clone();
        if (before.listen, before.key, before.has_secret) != (now.listen, now.key, now.has_secret) {
            self.store(join_state)?;
        }
        self.remove_used_key();
        Ok(())
    }

    /// Durably stores the list of known hosts, if it has changed.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn knows(&self, join_state: JoinState, hosts: Vec<Known>) -> Result<(), StorageError> {
        if self.node_identity.lock().known == hosts {
            return Ok(());
        }
        self.node_identity.lock().known = hosts;
        self.store(join_state)
    }

    /// Returns an id that distinguishes this folder from unrelated folders, but not from its
    /// copies.
    #[must_use]
    pub fn began(&self) -> u64 {
        self.began
    }

    /// Returns the identity and join state of the host that owns the folder at `path`, or `None` if
    /// no host owns it.
    ///
    /// # Errors
    /// Fails if the `cluster` file cannot be read or parsed.
    pub fn owner(path: &Path) -> Result<Option<(NodeIdentity, JoinState)>, StorageError> {
        owner_file(&path.join(OWNER_FILE))
    }

    /// Replaces a file durably and atomically: after a power failure it has either its old or its
    /// new contents.
    fn write(&self, name: &str, text: &str) -> Result<(), StorageError> {
        let path = self.path.join(name);
        let failed = |action: &'static str| {
            let shown = path.display().to_string();
            move |error: io::Error| StorageError::io(action, shown, &error)
        };
        let temporary = self.path.join(format!("{name}.new"));
        // A leftover temporary file may be readable by other users.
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

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the tracker of operations that are waiting for disk space.
    #[must_use]
    pub fn room(&self) -> &Room {
        &self.room
    }
}

/// The copy of a backup that a new host of a Byzantine cluster keeps until it is configured.
pub const BACKUP_FILE: &str = "backup";
/// The folder of the shared log.
const SHARED: &str = "shared";

/// The file that lists the classes of the program that wrote this folder under the first release.
const CLASSES: &str = "classes";
/// The separator between the entries of the `CLASSES` file.
const BETWEEN_CLASSES: &str = "\n\n";

/// The file that lists the ids of the programs that have run here, one per line.
const PROGRAMS: &str = "programs";
/// Maximum number of ids in the `PROGRAMS` file. The oldest are dropped first.
const PROGRAMS_MAX: usize = 1000;

/// The file in which the gateway lists the methods that it has exposed.
const EXPOSED: &str = "exposed";

/// The file that identifies the owner of the folder.
const OWNER_FILE: &str = "cluster";

/// Whether an entry of a data folder has a name that a host uses.
fn is_ours(name: &str) -> bool {
    let name = name.strip_suffix(".new").unwrap_or(name);
    let replica = name.strip_prefix(super::LOG_PREFIX);
    replica.is_some_and(|number| number.parse::<u128>().is_ok())
        || [
            "lock",
            "replicas",
            SHARED,
            CLASSES,
            PROGRAMS,
            EXPOSED,
            damaged::DAMAGED,
            missing::MISSING,
            progress::PROGRESS,
            removed::REMOVED,
            next_key::NEXT_KEY,
            OWNER_FILE,
            BACKUP_FILE,
            super::FRAGMENTS,
        ]
        .contains(&name)
}

/// Locks a data folder. Returns the lock file and the folder's [`fingerprint`].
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
    let about = lock
        .metadata()
        .map_err(|error| failed("read the metadata of", error))?;
    Ok((lock, fingerprint(&about)))
}

/// Returns a fingerprint that distinguishes a folder from its copies. It hashes the inode and
/// creation time of the lock file, which is created only once; a copy is a different file, created
/// at a different time. The mount point and the machine do not affect the result.
fn fingerprint(lock: &Metadata) -> u64 {
    let made = lock.created().ok();
    let made = made.and_then(|made| made.duration_since(UNIX_EPOCH).ok());
    let mut hasher = blake3::Hasher::new();
    hasher.update(&lock.ino().to_le_bytes());
    hasher.update(&made.unwrap_or_default().as_nanos().to_le_bytes());
    let hash = hasher.finalize();
    let fingerprint = hash.as_bytes().first_chunk();
    fingerprint.map_or(1, |bytes| u64::from_le_bytes(*bytes))
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Makes the existence of `folder` durable by syncing its ancestors up to `known`, which existed
/// before. The parent is always synced, because an earlier start may have crashed before doing so.
fn sync_up_to(known: &Path, folder: &Path) -> io::Result<()> {
    let folder = folder.canonicalize()?;
    let known = known.canonicalize()?;
    for above in folder.ancestors().skip(1) {
        match sync(above) {
            // The owner of a folder that this user cannot read is assumed to have made it durable.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            // Some file systems, such as those that only expose other file systems, cannot be
            // synced.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {}
            synced => synced?,
        }
        if known.starts_with(above) {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
