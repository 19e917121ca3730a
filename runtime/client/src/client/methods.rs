//! The programs whose methods this process can execute, as the client of a server with
//! `protocol backoff` must.
//!
//! A client looks a program up by the build that the cluster's configuration names, so it never
//! executes another version.

use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::mutex::Mutex;
use cmsl_base::wire::Part;
use cmsl_protocol::Bytes;

static KNOWN: Mutex<Vec<&'static dyn Methods>> = Mutex::new(Vec::new());

/// Calls to execute on a copy of a server's state.
pub struct Batch {
    pub server: ServerId,
    pub class: String,
    /// The snapshot of the service.
    pub state: Part,
    pub calls: Vec<Bytes>,
    /// The inputs of `now ()` and `random ()`.
    pub now: Time,
    pub seed: u64,
}

/// The result of a [`Batch`].
pub struct Executed {
    pub state: Part,
    /// The replies to the first calls. The other calls have not been executed.
    pub replies: Vec<Bytes>,
}

/// The server classes of a program.
pub trait Methods: Sync {
    /// Returns the id of the build.
    fn build(&self) -> u64;

    /// Executes at least one call, or returns the reason why that is impossible.
    fn execute(&self, batch: Batch) -> Result<Executed, String>;
}

/// Makes a program available to all clients in this process.
pub fn offer_methods(program: &'static dyn Methods) {
    let mut known = KNOWN.lock();
    known.push(program);
}

pub(super) fn methods_of(build: u64) -> Option<&'static dyn Methods> {
    let known = KNOWN.lock().clone();
    known.into_iter().find(|it| it.build() == build)
}
