//! The folder of one `cmsl run`, which holds the executable and each host's log file and data
//! folder.

use crate::failure::Failure;
use crate::say;
use std::fs::{self, File, TryLockError};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

/// The folder of a run. A temporary folder is removed on drop, unless the run failed or `--keep`
/// was given.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    fate: Retention,
    failed: bool,
}

#[derive(Debug)]
enum Retention {
    /// Given with `--data`. The lock excludes other runs.
    User { _lock: File },
    /// Temporary, but kept because of `--keep`.
    Keep,
    /// Temporary.
    Remove,
}

impl Folder {
    /// Creates and locks the folder given with `--data`. Only one run at a time may use it.
    pub fn of_user(path: &Path) -> Result<Self, Failure> {
        let cannot = |why: std::io::Error| {
            Failure::world_with_help(
                format!("cannot use the data folder {}: {why}", path.display()),
                "pass a writable folder with `--data DIR`",
            )
        };
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).map_err(cannot)?;
        }
        let created = fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path);
        created.map_err(cannot)?;
        let path = fs::canonicalize(path).map_err(cannot)?;
        let lock = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(path.join("lock"))
            .map_err(cannot)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(Failure::world_with_help(
                    format!(
                        "the data folder {} is in use by another run",
                        path.display()
                    ),
                    "stop that run, or pass another folder with `--data DIR`",
                ));
            }
            Err(TryLockError::Error(why)) => return Err(cannot(why)),
        }
        let fate = Retention::User { _lock: lock };
        Ok(Self {
            path,
            fate,
            failed: false,
        })
    }

    /// Takes ownership of a temporary folder that was created for this run.
    pub fn of_run(path: PathBuf, keep: bool) -> Self {
        let fate = if keep {
            Retention::Keep
        } else {
            Retention::Remove
        };
        Self {
            path,
            fate,
            failed: false,
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Marks the run as failed, so that the folder is kept for inspection and its path is printed.
    pub fn keep_after_failure(&mut self) {
        self.failed = true;
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let stays = match self.fate {
            Retention::Remove => self.failed,
            Retention::Keep | Retention::User { .. } => true,
        };
        if !stays {
            // `cmsl clean` removes anything that is left.
            let _ = fs::remove_dir_all(&self.path);
            return;
        }
        // These files were only inputs for the run's processes.
        for file in ["program", super::WRITTEN_BY] {
            let _ = fs::remove_file(self.path.join(file));
        }
        if self.failed || matches!(self.fate, Retention::Keep) {
            say::note("logs and data", self.path.display());
        }
    }
}
