//! The interface through which the kernel executes, undoes and replicates calls.

use crate::agenda::{Activity, Agenda};
use crate::call::decode_reply;
use crate::cells;
use crate::cells::{CellAccess, CellAttributes};
use crate::context::{Code, Context};
use crate::header::Timing;
use crate::heap::{Garbage, Marking};
use crate::limits::ABANDONED;
use crate::limits::CallLimits;
use crate::program::ServerClass;
use crate::replies::ReplyUsage;
use crate::surplus::Surplus;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_client::Connector;
use cmsl_client::blob::{Census, Coder};
use cmsl_client::message::Digest;
use cmsl_protocol::Settings;
pub use cmsl_protocol::Verdict;
use std::collections::BTreeSet;
use std::fmt;

/// Maximum size of a call with its arguments.
pub const ARGUMENT_BYTES_MAX: usize = 1 << 20;

/// Maximum combined size of the delta and the reply of a method that called other servers. Those
/// calls have taken effect, so the method's result must always fit into a command (a log entry).
pub const EFFECT_BYTES_MAX: usize = Settings::SIZE_FACTOR * ARGUMENT_BYTES_MAX;

/// The result of executing one call. It becomes part of the command that the replicas vote on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Execution {
    /// The state change, for [`Service::apply`] on the other replicas. Empty if nothing changed.
    pub delta: Vec<u8>,
    /// The encoded result or exception for the caller. Its first byte distinguishes the two.
    pub reply: Vec<u8>,
    pub verdict: Verdict,
}

impl Execution {
    /// The result of a call that has returned.
    pub fn completed(delta: Vec<u8>, reply: Vec<u8>) -> Self {
        Self {
            delta,
            reply,
            verdict: Verdict::Completed,
        }
    }

    /// The result of a call that has raised an exception, and therefore changed nothing.
    pub fn raised(reply: Vec<u8>) -> Self {
        Self {
            delta: Vec::new(),
            reply,
            verdict: Verdict::Raised,
        }
    }
}

/// The inputs of an execution other than the state and the call.
///
/// It holds everything that can vary between executions, so the same call on the same state in the
/// same environment gives the same result.
#[derive(Clone, Default)]
pub struct Environment {
    /// The clock for `now()`: nanoseconds since 1970 in UTC.
    pub now: i64,
    /// Settings that keep `now()` monotonic.
    pub timing: Timing,
    /// The id of the executing program, if it is to be recorded in the state.
    pub program: Option<u64>,
    /// The seed of `random()`.
    pub seed: u64,
    /// The executing host, returned by `my_host()`.
    pub host: HostId,
    /// The id of this server.
    pub server: ServerId,
    /// The plain server that has made the call under a grant, if one has.
    pub holder: Option<ServerId>,
    /// Whether atomic blocks may call the server, as far as its protocol is concerned.
    pub takes_blocks: bool,
    /// Whether the server has other replicas.
    pub is_replicated: bool,
    /// If all replicas execute the call, the cluster version under which it entered the log.
    pub logged_version: Option<u16>,
    /// The cluster version whose formats the execution may write. It is the same in every replay.
    pub format_version: u16,
    /// Whether methods give the results of cluster version 4 regardless of `format_version`, because no
    /// earlier release can execute the same call.
    pub has_current_results: bool,
    /// The fingerprint of the code of the server's class.
    pub code: u64,
    /// Receives the timer or the waiting call that is running.
    pub activity: Option<Activity>,
    /// The connector for calls to other servers. It already holds the call chain: the servers that
    /// are waiting for this call to return. `None` if the method may not call other servers.
    pub connector: Option<Connector>,
    pub limits: CallLimits,
    /// The names and numbers of the server's constructors and methods.
    pub calls: &'static [(&'static str, u64)],
    /// The hash of the call's request id, if it has one.
    pub request_id: Option<u128>,
}

impl Environment {
    /// Returns an environment with a fixed clock and no other servers, for tests, restores and
    /// inspection.
    #[must_use]
    pub fn isolated(now: i64, seed: u64) -> Environment {
        Environment {
            now,
            seed,
            has_current_results: true,
            ..Environment::default()
        }
    }
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Environment")
            .field("now", &self.now)
            .field("seed", &self.seed)
            .field("host", &self.host)
            .field("server", &self.server)
            .finish_non_exhaustive()
    }
}

/// An error in decoding a delta, a snapshot or a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damaged {
    /// A description of the problem.
    pub what: String,
    /// Whether the bytes are intact, but were written by a program with incompatible classes.
    pub is_unfit: bool,
}

impl Damaged {
    /// Returns the error for corrupt bytes.
    pub fn new(what: impl fmt::Display) -> Damaged {
        Damaged {
            what: format!("damaged state: {what}"),
            is_unfit: false,
        }
    }

    /// Returns the error for intact bytes that are incompatible with this program.
    pub fn unfit(what: impl Into<String>) -> Damaged {
        Damaged {
            what: what.into(),
            is_unfit: true,
        }
    }
}

impl fmt::Display for Damaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
    }
}

impl std::error::Error for Damaged {}

/// A closure that encodes the committed state as it was when the closure was created.
pub type Frozen = Box<dyn FnOnce() -> Vec<u8> + Send>;

/// A closure that computes the digest of the committed state as it was when the closure was
/// created.
pub type Summary = Box<dyn FnOnce() -> Digest + Send>;

/// Returns the summary of a state whose hash is that of its whole snapshot.
pub(crate) fn summary_of(frozen: Frozen) -> Summary {
    Box::new(move || {
        let snapshot = frozen();
        Digest {
            hash: blake3::hash(&snapshot).into(),
            bytes: snapshot.len() as u64,
            parts: Vec::new(),
        }
    })
}

/// One server's state and its methods.
///
/// `execute` and `apply` each push exactly one undo record. The records form a queue:
/// `discard_undo` drops the oldest, and `undo` rolls back the newest.
pub trait Service: Send {
    /// Returns the definitions of the program's classes, indexed by the class numbers that states
    /// of release 0.1.0 use.
    fn classes(&self) -> Vec<String> {
        Vec::new()
    }

    /// Sets the classes of the program that wrote the data left by release 0.1.0. That release
    /// stored class numbers without definitions.
    fn set_legacy_classes(&mut self, classes: &[String]) {
        let _ = classes;
    }

    /// Tells the service the tolerance of its server, before any call.
    fn set_tolerance(&mut self, _tolerance: u32) {}

    /// Returns the erasure code, if this is a blob store.
    fn coder(&self) -> Option<&'static Coder> {
        None
    }

    /// Returns the census of the committed state, if this is a blob store that has been constructed.
    fn census(&self) -> Option<Census> {
        None
    }

    /// Returns the number of keys, if this is a partition of a keyed server.
    fn key_count(&self) -> u64 {
        0
    }

    /// Returns the committed timers and waiting calls, or `None` if the server has never had any.
    fn agenda(&self) -> Option<std::sync::Arc<Agenda>> {
        None
    }

    /// Returns the agenda after each uncommitted command, oldest first. Empty if there is no agenda.
    fn uncommitted_agendas(&self) -> Vec<Option<std::sync::Arc<Agenda>>> {
        Vec::new()
    }

    /// Whether the latest execution has dealt with its interrupt, by failing only the timer or the
    /// waiting call that was running.
    fn has_survived_interrupt(&self) -> bool {
        false
    }

    /// Runs one call on the live state. `call` is the method number (u64, little-endian) followed
    /// by the encoded arguments. The first call to a server without state is a constructor. If the
    /// method raises an exception, the state is unchanged and the undo record is empty.
    fn execute(&mut self, call: &[u8], environment: &Environment) -> Execution;

    /// Like `execute`, for a call that an operator has abandoned. No method runs. `begun` has the
    /// [marks](Connector::begin_method) of the timers and waiting calls that it had started, and that
    /// had called other servers.
    fn abandon(&mut self, _call: &[u8], _begun: &[u64], _: &Environment) -> Execution {
        // Applying an empty delta always succeeds, and pushes the undo record.
        let _ = self.apply(&[]);
        Execution::raised(crate::raised(ABANDONED))
    }

    /// Returns what the latest execution has had to do with the locks of atomic blocks.
    fn take_lock_events(&mut self) -> crate::LockEvents {
        crate::LockEvents::default()
    }

    /// Whether the committed state predates a migration of this program.
    fn needs_migration(&self) -> bool {
        false
    }

    /// Returns lines for the log about the progress of migrations in the latest execution.
    fn take_migration_notes(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// Runs the pending migrations on a restored copy of a state, and returns their names.
    ///
    /// # Errors
    /// The reason why a migration has failed.
    fn rehearse_migrations(&mut self) -> Result<BTreeSet<String>, String> {
        Ok(BTreeSet::new())
    }

    /// Whether the methods are CMSL code, as opposed to those of the directory or of a blob store.
    fn runs_program(&self) -> bool {
        false
    }

    /// Whether the class has a method with `when`.
    fn has_waiting_methods(&self) -> bool {
        false
    }

    /// Returns a line for each timer that has failed or was suspended since the last call.
    fn take_timer_warnings(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the reply stored under this request id, if any. `call` is the hash of the method and
    /// its arguments. Pushes no undo record.
    fn repeated(&self, request_id: u128, call: u64) -> Option<Execution> {
        let _ = (request_id, call);
        None
    }

    /// Returns the size of the table of replies to request ids.
    fn reply_usage(&self) -> ReplyUsage {
        ReplyUsage::default()
    }

    /// Commits all executions on a client's copy of the state, and drops the oldest replies to request
    /// ids beyond `replies_bytes_max`. Returns the snapshot, and its size without those replies.
    fn commit_copy(&mut self, replies_bytes_max: usize) -> (Vec<u8>, usize) {
        let _ = replies_bytes_max;
        let snapshot = self.snapshot();
        let size = snapshot.len();
        (snapshot, size)
    }

    /// Applies the delta of another replica's execution.
    ///
    /// # Errors
    /// [`Damaged`] if the bytes are not a valid delta for this state. The state is then unchanged,
    /// and no undo record is pushed.
    fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged>;

    /// Checks that the whole state is compatible with this program, if anything was applied or
    /// restored since the last check. The driver calls this after loading a state and before each
    /// execution.
    ///
    /// # Errors
    /// [`Damaged`] with `is_unfit` set if this program newly requires two attributes to refer to
    /// each other, and the stored objects do not.
    fn review(&mut self) -> Result<(), Damaged> {
        Ok(())
    }

    /// Makes the service skip *surplus* attributes, which a newer version of the program stored and
    /// this version does not declare, instead of rejecting the state. The caller must then check
    /// [`Service::surplus`].
    fn skip_surplus(&mut self) {}

    /// Returns the stored attributes that were skipped. While there are any, the local state is
    /// incomplete: it must not be snapshotted, and the service executes no method. It accepts the
    /// `ROLL_BACK` call, which drops those attributes.
    fn surplus(&self) -> Option<Surplus> {
        None
    }

    /// Makes the service skip surplus attributes and still execute methods. That is safe only if the
    /// result is never stored in place of the skipped values.
    fn ignore_surplus(&mut self) {}

    /// Returns the stored names of the attributes that can hold the cells of a register.
    ///
    /// # Errors
    /// The reason why the class cannot have `protocol register`.
    fn cell_attributes(&self) -> CellAttributes {
        Err(cells::NOT_ANALYSED)
    }

    /// Returns the cell of a register that a call uses. Pushes no undo record.
    ///
    /// # Errors
    /// The execution that refuses the call.
    fn cell_of(&mut self, _call: &[u8], _: &Environment) -> Result<CellAccess, Box<Execution>> {
        Ok(CellAccess::default())
    }

    /// Makes each delta include every write of its method, even one that changes nothing.
    fn log_every_write(&mut self) {}

    /// Starts a garbage collection if one is due. Its result must be passed to [`Service::sweep`] until
    /// it is empty. Later changes to the service do not affect the closure.
    fn marking(&mut self) -> Option<Marking> {
        None
    }

    /// Makes a garbage collection due, because memory is low.
    fn collect_soon(&mut self) {}

    /// Removes some of the garbage, in a short time however much there is. Dropping the result frees
    /// the memory, which can be slow.
    fn sweep(&mut self, _garbage: &mut Garbage) -> Box<dyn Send> {
        Box::new(())
    }

    /// Returns new warnings about data and calls from another version of the program, for the
    /// host's log. Each warning is returned once.
    fn take_warnings(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// Returns an upper bound on all times that `now ()` has returned, or `None` if it was never
    /// called.
    fn time_bound(&self) -> Option<i64> {
        None
    }

    /// Returns the last time that `now ()` returned in the latest execution, if that was a read under
    /// `reads any`.
    fn time_of_read(&self) -> Option<i64> {
        None
    }

    /// Returns the id of the program that last changed the state, if the state records it.
    fn last_program(&self) -> Option<u64> {
        None
    }

    /// Returns the source positions that the program's exceptions can name.
    fn source_positions(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// Whether every stored class has the same attributes in this program.
    fn has_same_classes(&self) -> bool {
        true
    }

    /// Returns the number of objects that `undo` would restore or drop.
    fn undo_size(&self) -> usize {
        0
    }

    /// Rolls back the newest undo record. Does nothing if there is none.
    fn undo(&mut self);

    /// Discards the oldest undo record, which commits its changes.
    fn discard_undo(&mut self);

    /// Encodes the whole committed state.
    fn snapshot(&self) -> Vec<u8>;

    /// Like `snapshot`, but defers the encoding to a closure that can run on any thread. Later
    /// changes to the service do not affect the result. This call must be fast however large the
    /// state is.
    fn freeze(&self) -> Frozen {
        let snapshot = self.snapshot();
        Box::new(move || snapshot)
    }

    /// Replaces the state with `snapshot` and drops all undo records.
    ///
    /// # Errors
    /// [`Damaged`] if the bytes are not a snapshot of this class. The state is then unchanged.
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Damaged>;

    /// Returns a hash of the committed state. It is equal on all replicas that have committed the
    /// same commands.
    fn hash(&self) -> [u8; 32] {
        blake3::hash(&self.snapshot()).into()
    }

    /// Returns a closure that computes the digest of the committed state on any thread. Later
    /// changes to the service do not affect the result. Returns `None` if the state cannot be
    /// captured cheaply.
    fn summary(&self) -> Option<Summary> {
        None
    }

    /// Returns the state for a dump, or `None` if it does not consist of objects.
    ///
    /// # Errors
    /// [`Damaged`] if this program cannot read a part of it.
    fn into_portable(self: Box<Self>) -> Result<Option<crate::dump::Portable>, Damaged> {
        Ok(None)
    }

    /// Returns the committed state in human-readable form, or an empty string if the service has no
    /// such form.
    fn describe(&self) -> String {
        String::new()
    }
}

/// Restores `snapshot` into a local object and calls `method`, which takes no parameters and
/// returns a string.
///
/// # Errors
/// A message for the user if the snapshot is damaged, the method is unknown or it raises an
/// exception.
pub fn inspect(class: &ServerClass, snapshot: &[u8], method: &str) -> Result<String, String> {
    let Some((_, number)) = class.queries.iter().find(|(name, _)| *name == method) else {
        return Err(format!(
            "class {} has no method `string {method} ()`",
            class.name
        ));
    };
    let mut service = class.blank_for(snapshot);
    service
        .restore(snapshot)
        .map_err(|damage| damage.to_string())?;
    let execution = service.execute(&number.to_le_bytes(), &Environment::isolated(0, 0));
    static NONE: Code = Code {
        classes: &[],
        positions: &[],
    };
    let mut cx = Context::of_replica(&NONE);
    match decode_reply::<crate::value::Text>(&execution.reply, &mut cx) {
        Ok(text) => Ok(text.to_string()),
        Err(raised) => Err(format!("{method} raised {raised}")),
    }
}
