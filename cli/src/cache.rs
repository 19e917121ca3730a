//! The cache folder, which holds the runtime's sources, generated crates, cargo's build output and
//! the temporary folders of runs.
//!
//! Every command that uses the cache holds a shared lock on it; `cmsl clean` needs an exclusive
//! one. Only the subfolders named here are ever removed, so a wrong `CMSL_HOME` cannot destroy the
//! user's files.

use crate::failure::Failure;
use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

/// The environment variable that overrides the location of the cache.
pub const HOME_VARIABLE: &str = "CMSL_HOME";

const RUNTIMES: &str = "runtime";
const PROGRAMS: &str = "programs";
const TARGET: &str = "target";
const RUNS: &str = "runs";
const FOLDERS: [&str; 4] = [RUNTIMES, PROGRAMS, TARGET, RUNS];

mod packed {
    //! Files embedded by `build.rs`: the runtime's sources and the workspace's lock file.
    include!(concat!(env!("OUT_DIR"), "/packed.rs"));
}

pub use packed::CRATES;

/// An open cache. Holds the shared lock until dropped.
#[derive(Debug)]
pub struct Cache {
    root: PathBuf,
    lock: File,
}

impl Cache {
    /// Opens the cache, creating it if necessary, and takes the shared lock.
    pub fn open() -> Result<Self, Failure> {
        let root = locate()?;
        let cannot = |why: &std::io::Error| {
            Failure::world_with_help(
                format!("cannot use the cache {}: {why}", root.display()),
                format!("set {HOME_VARIABLE} to a writable folder"),
            )
        };
        fs::create_dir_all(&root).map_err(|why| cannot(&why))?;
        let lock = lock_file(&root.join("lock")).map_err(|why| cannot(&why))?;
        lock.lock_shared().map_err(|why| cannot(&why))?;
        let tag = root.join("CACHEDIR.TAG");
        if !tag.exists() {
            // Backup programs recognise this signature and skip the folder.
            let signature = "Signature: 8a477f597d28d172789f06886806bc55\n";
            fs::write(&tag, signature).map_err(|why| cannot(&why))?;
        }
        Ok(Self { root, lock })
    }

    /// Empties the cache and returns its path. Fails if another command is using it.
    pub fn empty() -> Result<PathBuf, Failure> {
        let cache = Self::open()?;
        let busy = || {
            Failure::world_with_help(
                format!("the cache {} is in use", cache.root.display()),
                "stop the other `cmsl` commands first",
            )
        };
        // Release the shared lock first, or two concurrent `clean`s would exclude each other.
        cache
            .lock
            .unlock()
            .map_err(|why| Failure::file("unlock", &cache.root, &why))?;
        match cache.lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(busy()),
            Err(TryLockError::Error(why)) => {
                return Err(Failure::file("lock", &cache.root, &why));
            }
        }
        for folder in FOLDERS {
            let folder = cache.root.join(folder);
            match fs::remove_dir_all(&folder) {
                Ok(()) => {}
                Err(why) if why.kind() == std::io::ErrorKind::NotFound => {}
                Err(why) => return Err(Failure::file("remove", &folder, &why)),
            }
        }
        Ok(cache.root)
    }

    /// Returns cargo's target folder, which all generated programs share.
    pub fn target(&self) -> PathBuf {
        self.root.join(TARGET)
    }

    /// Whether `file`, with symlinks resolved, is inside the cache and was thus written by `cmsl`.
    pub fn holds(&self, file: &Path) -> bool {
        let real = fs::canonicalize(file)
            .ok()
            .zip(fs::canonicalize(&self.root).ok());
        real.is_some_and(|(file, root)| file.starts_with(root))
    }

    /// Returns the folder for a program's generated crate and executables.
    pub fn program(&self, name: &str, source: &Path) -> PathBuf {
        self.root
            .join(PROGRAMS)
            .join(format!("{name}-{}", identity(source)))
    }

    /// Creates a fresh folder for a run.
    pub fn new_run(&self, name: &str) -> Result<PathBuf, Failure> {
        let runs = self.root.join(RUNS);
        fs::create_dir_all(&runs).map_err(|why| Failure::file("create", &runs, &why))?;
        let mut count = 0_u32;
        loop {
            let folder = runs.join(format!("{name}-{}-{count}", std::process::id()));
            match fs::create_dir(&folder) {
                Ok(()) => return Ok(folder),
                // Left over from an earlier process with the same pid.
                Err(why) if why.kind() == std::io::ErrorKind::AlreadyExists && count < 1000 => {
                    count += 1;
                }
                Err(why) => return Err(Failure::file("create", &folder, &why)),
            }
        }
    }

    /// Unpacks the runtime crate if necessary and returns its folder. The folder's name includes
    /// the version and a content hash, so different runtimes never share files.
    pub fn runtime(&self) -> Result<PathBuf, Failure> {
        let folder = self.root.join(RUNTIMES).join(runtime_name());
        if folder.exists() {
            return Ok(folder);
        }
        let beside = self
            .root
            .join(RUNTIMES)
            .join(format!(".new-{}", std::process::id()));
        for (name, text) in packed::FILES {
            write(&beside.join(name), text)?;
        }
        match fs::rename(&beside, &folder) {
            Ok(()) => Ok(folder),
            Err(_) if folder.exists() => {
                // Another process won the race and unpacked the same files.
                let _ = fs::remove_dir_all(&beside);
                Ok(folder)
            }
            Err(why) => Err(Failure::file("create", &folder, &why)),
        }
    }

    /// Takes the build lock, which gives exclusive use of the shared target folder. Returns `None`
    /// if another process holds it. Dropping the returned file releases it.
    pub fn try_build_lock(&self) -> Result<Option<File>, Failure> {
        let path = self.root.join("build.lock");
        let cannot = |why: std::io::Error| Failure::file("lock", &path, &why);
        let lock = lock_file(&path).map_err(cannot)?;
        match lock.try_lock() {
            Ok(()) => Ok(Some(lock)),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(why)) => Err(cannot(why)),
        }
    }
}

/// Returns the `Cargo.lock` that pins the dependencies of generated programs.
pub fn packed_lock() -> &'static str {
    packed::LOCK
}

fn runtime_name() -> String {
    let mut hasher = blake3::Hasher::new();
    for (name, text) in packed::FILES {
        // Length prefixes make the boundary between name and contents unambiguous.
        hasher
            .update(&(name.len() as u64).to_le_bytes())
            .update(name.as_bytes());
        hasher
            .update(&(text.len() as u64).to_le_bytes())
            .update(text.as_bytes());
    }
    format!(
        "{}-{}",
        env!("CARGO_PKG_VERSION"),
        short(&hasher.finalize().to_hex())
    )
}

/// Returns a hash of the source path, which distinguishes programs with the same name.
pub fn identity(source: &Path) -> String {
    let place = source.as_os_str().as_encoded_bytes();
    short(&blake3::hash(place).to_hex()).to_owned()
}

fn short(hash: &str) -> &str {
    hash.get(..16).unwrap_or(hash)
}

fn locate() -> Result<PathBuf, Failure> {
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    if let Some(home) = set(HOME_VARIABLE) {
        let home = PathBuf::from(home);
        return std::path::absolute(&home).map_err(|why| Failure::file("find", &home, &why));
    }
    if let Some(cache) = set("XDG_CACHE_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute())
    {
        return Ok(cache.join("cmsl"));
    }
    match set("HOME") {
        Some(home) => Ok(PathBuf::from(home).join(".cache").join("cmsl")),
        None => Err(Failure::world_with_help(
            "cannot locate the cache: HOME is not set",
            format!("set {HOME_VARIABLE} to a writable folder"),
        )),
    }
}

fn lock_file(path: &Path) -> std::io::Result<File> {
    File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(path)
}

/// Writes a file, creating its parent folders.
pub fn write(path: &Path, text: &str) -> Result<(), Failure> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent).map_err(|why| Failure::file("create", parent, &why))?;
    }
    fs::write(path, text).map_err(|why| Failure::file("write", path, &why))
}

pub fn write_if_absent(path: &Path, text: &str) -> Result<(), Failure> {
    if path.exists() {
        Ok(())
    } else {
        write(path, text)
    }
}
