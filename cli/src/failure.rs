//! The error type of all commands, and its mapping to exit statuses.

use std::fmt;
use std::path::Path;
use std::process::ExitCode;

/// Exit status when the source code has errors.
pub const STATUS_SOURCE_ERRORS: u8 = 1;
/// Exit status for invalid usage, the same as clap's.
pub const STATUS_USAGE: u8 = 2;
/// Exit status for a failure outside the program, such as in the build or the cluster.
pub const STATUS_ENVIRONMENT: u8 = 125;

/// Advice for a full disk.
pub const DISK_FULL_HELP: &str =
    "free some disk space: `cmsl clean` empties the cache, and CMSL_HOME moves it to another disk";

/// The reason why a command failed, classified by cause.
#[derive(Debug)]
pub enum Failure {
    /// The arguments are inconsistent or refer to something that does not exist.
    Usage(String),
    /// The errors have already been printed. Holds the exit status for [`Failure::status`].
    Reported(u8),
    /// An error in the program that has no source location and has not been printed yet.
    ProgramError(String),
    /// A failure of the environment: a file, a process or the network.
    World {
        /// The error message.
        what: String,
        /// Advice for the user.
        help: Option<String>,
    },
    /// A bug in `cmsl`, such as generated code that rustc rejects.
    Internal(String),
}

impl Failure {
    /// Returns the failure for source errors that have already been printed.
    pub fn text() -> Self {
        Self::Reported(STATUS_SOURCE_ERRORS)
    }

    /// Returns an environment failure without advice.
    pub fn world(what: impl Into<String>) -> Self {
        Self::World {
            what: what.into(),
            help: None,
        }
    }

    /// Returns an environment failure with advice.
    pub fn world_with_help(what: impl Into<String>, help: impl Into<String>) -> Self {
        Self::World {
            what: what.into(),
            help: Some(help.into()),
        }
    }

    /// Returns the failure of a file operation. `doing` is a verb such as "read".
    pub fn file(doing: &str, path: &Path, why: &std::io::Error) -> Self {
        let what = format!("cannot {doing} {}: {why}", path.display());
        match why.kind() {
            std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded => {
                Self::world_with_help(what, DISK_FULL_HELP)
            }
            _ => Self::world(what),
        }
    }

    /// Returns the exit status for commands that do not run the program.
    pub fn status(&self) -> u8 {
        match self {
            Self::Reported(status) => *status,
            Self::ProgramError(_) => STATUS_SOURCE_ERRORS,
            Self::Usage(_) => STATUS_USAGE,
            Self::World { .. } | Self::Internal(_) => STATUS_ENVIRONMENT,
        }
    }

    /// Reports the failure, and returns the exit status for `cmsl run` and `cmsl sim`. It is never 1,
    /// which could be mistaken for the exit status of the program's own `main`.
    pub fn end_run(self) -> u8 {
        self.report();
        match self {
            Self::Usage(_) => STATUS_USAGE,
            Self::Reported(_) | Self::ProgramError(_) | Self::World { .. } | Self::Internal(_) => {
                STATUS_ENVIRONMENT
            }
        }
    }

    /// Prints the failure to stderr, unless it has already been reported.
    pub fn report(&self) {
        let text = self.to_string();
        match self {
            Self::Reported(_) => {}
            Self::Internal(_) => crate::say::internal_error(&text),
            Self::Usage(_) | Self::ProgramError(_) | Self::World { .. } => crate::say::error(&text),
        }
        if let Self::World {
            help: Some(help), ..
        } = self
        {
            crate::say::help(help);
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reported(_) => f.write_str("the program has errors"),
            Self::Usage(what)
            | Self::ProgramError(what)
            | Self::World { what, .. }
            | Self::Internal(what) => f.write_str(what),
        }
    }
}

impl std::error::Error for Failure {}

pub fn exit(status: u8) -> ExitCode {
    ExitCode::from(status)
}
