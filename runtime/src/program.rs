//! What a compiled program registers with the runtime: its name, its server classes and its main.
//!
//! Generated code has one `static PROGRAM: Program` and hands it to the runtime in `fn main`.

mod help;
mod inspect;
mod lifeline;
mod local;
mod run;
#[cfg(feature = "sim")]
mod simulate;

pub(crate) use lifeline::LIFELINE_VARIABLE;
pub(crate) use local::Local;
pub use run::{CLUSTER_VARIABLE, run};

use crate::client::Connector;
use crate::object::Service;
use std::fmt;

/// One compiled program.
pub struct Program {
    /// Its name, for logs and the status display.
    pub name: &'static str,
    /// Stands for its classes with their attributes and calls: texts that have the same are one
    /// program.
    pub fingerprint: &'static str,
    /// The server classes, each under its CMSL name.
    pub classes: &'static [ServerClass],
    /// Runs `main` and gives the exit status; reports an uncaught exception itself (status 101).
    pub main: fn(Start) -> i32,
}

/// A class whose objects may run as servers.
pub struct ServerClass {
    /// Its CMSL name, with its module path (`airspace::database`).
    pub name: &'static str,
    /// Its former names, under which the directory may list its servers.
    pub was: &'static [&'static str],
    /// Its methods may call, create or delete other servers: then they run on threads of their own,
    /// and keep a journal.
    pub calls_servers: bool,
    /// Its methods may wait in embedding Rust code: in a simulation they run on threads of their
    /// own too.
    pub calls_rust: bool,
    /// Stands for what its methods do, and all that they use: one that was interrupted is ended
    /// only by the same code.
    pub code: u64,
    /// Holds resources that no replica could copy (extern objects): then it has one replica only.
    pub unreplicable: bool,
    /// A replica without state: the constructor arrives as the first command.
    pub blank: fn() -> Box<dyn Service>,
    /// The numbers of the parameterless methods that return a string, by name: for looking into a
    /// replica's state from outside with [`inspect`](crate::object::inspect).
    pub queries: &'static [(&'static str, u64)],
    /// The names of its constructors and public methods, with the numbers under which they are
    /// called.
    pub calls: &'static [(&'static str, u64)],
    /// The methods that may call servers, with the numbers that they had in the first release.
    pub first_calls: &'static [(u32, u64)],
}

impl ServerClass {
    /// Its present name and its former ones.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.was.iter().copied().chain([self.name])
    }

    /// Whether this is its present name or a former one.
    #[must_use]
    pub fn is_called(&self, name: &str) -> bool {
        self.names().any(|known| known == name)
    }
}

impl fmt::Debug for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.name, self.fingerprint)
    }
}

impl Program {
    /// The class with this name.
    #[must_use]
    pub fn class(&self, name: &str) -> Option<&'static ServerClass> {
        self.classes.iter().find(|class| class.is_called(name))
    }
}

/// What main starts with.
pub struct Start {
    /// The program's own arguments: what `args()` and main's parameter give.
    pub arguments: Vec<String>,
    /// Reaches the cluster, once a server is needed.
    pub connector: Connector,
    /// The seed of `random()`.
    pub seed: u64,
}
