//! Storage errors.

use rustix::io::Errno;
use std::{fmt, io};

/// The reason why stable storage cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StorageError {
    /// An operating system call failed.
    Io {
        /// The attempted operation, such as "write" or "create".
        action: &'static str,
        path: String,
        kind: io::ErrorKind,
        /// The operating system's error message.
        why: String,
    },
    /// Another process is using the data folder.
    InUse { path: String },
    /// The folder or file belongs to another cluster or replica.
    WrongOwner {
        path: String,
        /// The actual owner.
        found: String,
        /// The expected owner.
        expected: String,
    },
    /// The file was written by a later release.
    Newer {
        path: String,
        /// The format version of the file.
        found: u32,
        /// The latest format version that this program supports.
        known: u32,
    },
    /// Data that was durable has been corrupted or lost.
    Damaged {
        path: String,
        /// Position of the damage in the file, in bytes.
        offset: u64,
        /// Description of the damage.
        why: String,
    },
    /// A record is longer than [`RECORD_BYTES_MAX`](super::RECORD_BYTES_MAX).
    TooLong,
    /// The store failed earlier. Holds the message of the original error.
    Failed(String),
}

impl StorageError {
    /// Wraps an operating system error.
    #[must_use]
    pub fn io(action: &'static str, path: impl Into<String>, error: &io::Error) -> Self {
        let mut why = error.to_string();
        if error.raw_os_error() == Some(Errno::MFILE.raw_os_error()) {
            why.push_str(
                "; raise the limit (`ulimit -Hn`, or LimitNOFILE= in the service unit) and restart",
            );
        }
        Self::Io {
            action,
            path: path.into(),
            kind: error.kind(),
            why,
        }
    }

    /// Returns an error for damage at an offset in a file.
    pub(crate) fn damaged(path: String, offset: usize, why: impl Into<String>) -> Self {
        Self::Damaged {
            path,
            offset: offset as u64,
            why: why.into(),
        }
    }
}

impl fmt::Display for StorageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io {
                action,
                path,
                kind: io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded,
                ..
            } => {
                write!(
                    f,
                    "the disk is full: cannot {action} {path}; free some space and restart"
                )
            }
            Self::Io {
                action,
                path,
                kind: io::ErrorKind::ReadOnlyFilesystem,
                ..
            } => write!(
                f,
                "cannot {action} {path}: the file system is read-only; check `dmesg` for the \
                 cause, make it writable and restart"
            ),
            Self::Io {
                action,
                path,
                kind: io::ErrorKind::PermissionDenied,
                ..
            } => {
                write!(f, "cannot {action} {path}: permission denied")
            }
            Self::Io {
                action, path, why, ..
            } => write!(f, "cannot {action} {path}: {why}"),
            Self::InUse { path } => {
                write!(f, "the data folder {path} is in use by another kernel")
            }
            Self::WrongOwner {
                path,
                found,
                expected,
            } => {
                write!(f, "{path} belongs to {found}, not to {expected}")
            }
            // `cmsl deploy` recognises this error by its first words.
            Self::Newer { path, found, known } => write!(
                f,
                "{path} has format {found}, but this program supports formats up to {known}; use \
                 the release that wrote it, or a later one; the file was not modified"
            ),
            Self::Damaged { path, offset, why } => write!(
                f,
                "{path} is damaged at byte {offset}: {why}; the file was not modified"
            ),
            Self::TooLong => f.write_str("a record is too long for the log"),
            Self::Failed(why) => write!(f, "the store is unusable after an earlier error: {why}"),
        }
    }
}

impl std::error::Error for StorageError {}
