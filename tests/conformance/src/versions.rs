//! The two versions of each of the suite's programs.

use cmsl_runtime::object::Program;
use std::sync::LazyLock;

/// The second version under the name of the first, because a program cannot be renamed.
static SECOND: LazyLock<Program> = LazyLock::new(|| Program {
    name: crate::first::program::client::PROGRAM.name,
    ..*crate::second::program::client::PROGRAM
});

static SECOND_BANK: LazyLock<Program> = LazyLock::new(|| Program {
    name: crate::first_bank::program::client::PROGRAM.name,
    ..*crate::second_bank::program::client::PROGRAM
});

/// The source file of a program that has two versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Servers,
    Bank,
}

impl Source {
    pub(crate) fn program(self, version: Version) -> &'static Program {
        match (self, version) {
            (Self::Servers, _) => version.program(),
            (Self::Bank, Version::First) => crate::first_bank::program::client::PROGRAM,
            (Self::Bank, Version::Second) => &SECOND_BANK,
        }
    }
}

/// A version of the suite's program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// The version with which every run begins.
    First,
    /// Has other code in every method that appends. In `servers.cmsl`, it also stores an attribute
    /// that the first version cannot read.
    Second,
}

impl Version {
    /// Returns this version of `servers.cmsl`.
    pub(crate) fn program(self) -> &'static Program {
        match self {
            Self::First => crate::first::program::client::PROGRAM,
            Self::Second => &SECOND,
        }
    }
}
