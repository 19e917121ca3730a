//! The two versions of the suite's program, `servers.cmsl`.

use cmsl_runtime::object::Program;
use std::sync::LazyLock;

/// The second version under the name of the first, because a program cannot be renamed.
static SECOND: LazyLock<Program> = LazyLock::new(|| Program {
    name: crate::first::program::client::PROGRAM.name,
    ..*crate::second::program::client::PROGRAM
});

/// A version of the suite's program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// The version with which every run begins.
    First,
    /// Stores an attribute that the first version cannot read, and has other code in every method
    /// that appends.
    Second,
}

impl Version {
    pub(crate) fn program(self) -> &'static Program {
        match self {
            Self::First => crate::first::program::client::PROGRAM,
            Self::Second => &SECOND,
        }
    }
}
