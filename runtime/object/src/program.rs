//! The description of a compiled program: its name, server classes and `main`.

use super::Service;
use cmsl_client::Connector;
use cmsl_client::blob::{COMMAND, Coder};
use cmsl_client::call::CONTEND;
use std::fmt;

/// A compiled program.
pub struct Program {
    /// The name shown in logs and in the status.
    pub name: &'static str,
    /// A hash of the classes with their attributes and method signatures. Builds with the same
    /// fingerprint count as the same program.
    pub fingerprint: &'static str,
    /// The server classes.
    pub classes: &'static [ServerClass],
    /// Runs `main` and returns the exit status. It reports an uncaught exception itself (status
    /// 101).
    pub main: fn(Start) -> i32,
}

/// A class whose objects may run as servers.
pub struct ServerClass {
    /// The CMSL name with its module path, such as `airspace::database`.
    pub name: &'static str,
    /// Former names, under which the directory may still list servers of this class.
    pub was: &'static [&'static str],
    /// Whether its methods may call, create or delete other servers. Such methods run on their own
    /// threads and keep a journal.
    pub calls_servers: bool,
    /// Whether its methods may block in extern Rust code. In a simulation, such methods also run on
    /// their own threads.
    pub calls_rust: bool,
    /// A hash of the methods and all code that they use. A method that a failure interrupted is
    /// resumed from its journal only by a build with the same hash.
    pub code: u64,
    /// Whether the class holds resources that cannot be copied (extern objects). Its servers then
    /// have only one replica.
    pub unreplicable: bool,
    /// Creates a replica without state. The constructor call arrives as the first command.
    pub blank: fn() -> Box<dyn Service>,
    /// The names and ids of the parameterless methods that return a string, which
    /// [`inspect`](crate::inspect) can run on a copy of the state.
    pub queries: &'static [(&'static str, u64)],
    /// The names and ids of the constructors and public methods.
    pub calls: &'static [(&'static str, u64)],
    /// Pairs of a method's id in release 0.1.0 and its current id, for the methods that may call
    /// servers. They are used to translate calls that release 0.1.0 stored.
    pub first_calls: &'static [(u32, u64)],
}

impl ServerClass {
    /// Returns the former names, followed by the current one.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.was.iter().copied().chain([self.name])
    }

    /// Whether this is the predefined class `turns`.
    pub fn is_turns(&self) -> bool {
        self.calls.iter().any(|(_, number)| *number == CONTEND)
    }

    /// Returns the erasure code if this is the predefined class `blob_store`.
    #[must_use]
    pub fn coder(&self) -> Option<&'static Coder> {
        let is_store = self.calls.iter().any(|(_, number)| *number == COMMAND);
        is_store.then(|| (self.blank)().coder()).flatten()
    }

    /// Whether `name` is the current name or a former one.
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
    /// Returns the erasure code if the program uses blobs.
    #[must_use]
    pub fn coder(&self) -> Option<&'static Coder> {
        self.classes.iter().find_map(ServerClass::coder)
    }

    /// Returns the server class with this current or former name.
    #[must_use]
    pub fn class(&self, name: &str) -> Option<&'static ServerClass> {
        self.classes.iter().find(|class| class.is_called(name))
    }
}

/// The inputs of `main`.
pub struct Start {
    /// The program's own arguments, which `args ()` and the parameter of `main` provide.
    pub arguments: Vec<String>,
    /// Connects to the cluster when the program first needs a server.
    pub connector: Connector,
    /// The seed of `random()`.
    pub seed: u64,
}
