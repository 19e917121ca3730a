//! A simulation that a *script* controls: a function that runs on a simulated thread, and does to
//! the machines whatever operators and accidents do. It begins with empty data folders and no
//! running host.

mod cluster;
mod commands;

pub use cluster::{Cluster, FolderCopy};

use super::shared::LogLine;
use super::{BEGIN, Faults, InjectedFault, Options, Recordings, Simulation};
use cmsl_base::clock::Time;
use cmsl_base::thread;
use cmsl_object::Program;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

/// The parameters of a scripted run.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The seed, which determines the whole run.
    pub seed: u64,
    /// Number of machines on which hosts can run. Machines with higher numbers can run clients.
    pub machines: u16,
    /// The value of `--replace-after` on all hosts.
    pub replace_after: Duration,
    /// The value of `CMSL_BALANCE_SECONDS` on all hosts.
    pub balance_after: Duration,
    /// The number of sessions that a server keeps, if it differs from the default.
    pub sessions: Option<usize>,
    /// The size of the replies that a server keeps, if it differs from the default.
    pub reply_bytes: Option<usize>,
    /// Time limit for the script, in virtual time.
    pub at_most: Duration,
}

/// The result of a scripted run.
#[derive(Clone, Debug)]
pub struct ScriptReport {
    /// The problem that the simulator found, such as a kernel that stopped.
    pub found: Option<String>,
    /// The faults that the script injected.
    pub injected: Vec<InjectedFault>,
    /// Number of messages that lying hosts altered or withheld.
    pub lies: u64,
    /// The logs of all kernels, in order of time.
    pub log: Vec<LogLine>,
    /// Duration of the run, in virtual time.
    pub lasted: Duration,
    /// A hash of the times of all events. Identical runs have the same trace.
    pub trace: u64,
}

/// Runs a script until it returns. The hosts run `program` unless the script starts them with
/// another version.
///
/// # Errors
/// Fails if the operating system cannot start a thread.
pub fn run_script(
    program: &'static Program,
    settings: Settings,
    script: impl FnOnce(Cluster) + Send + 'static,
) -> Result<ScriptReport, String> {
    // The director needs a thread of its own, because methods need a large stack.
    let director = thread::spawn("director", move || {
        let mut simulation = Simulation::scripted(program, settings);
        let played = AssertUnwindSafe(|| simulation.play(script));
        let broken = |_| Err("an assertion in the runtime failed".to_owned());
        let found = catch_unwind(played).unwrap_or_else(broken).err();
        simulation.count_effects();
        let (log, now, lies) = {
            let mut inner = simulation.shared.inner();
            (inner.log.take(), inner.now, inner.liars.lies)
        };
        simulation.end();
        ScriptReport {
            found,
            lies,
            injected: simulation.injected,
            log: log.unwrap_or_default(),
            lasted: now.since(BEGIN),
            trace: simulation.trace,
        }
    });
    let director = director.map_err(|error| format!("cannot start a thread: {error}"))?;
    director
        .join()
        .map_err(|_| "the simulator has panicked".to_owned())
}

impl Simulation {
    fn scripted(program: &'static Program, settings: Settings) -> Self {
        let options = Options {
            seed: settings.seed,
            hosts: settings.machines,
            faults: Faults::None,
            beyond: true,
            at_most: settings.at_most,
            arguments: Vec::new(),
            draws_picture: false,
            outside: Recordings::new(),
            next: None,
            byzantine: None,
        };
        let simulation = Self::without_cluster(program, &options, |_| {}, None);
        let mut inner = simulation.shared.inner();
        (inner.replace_after, inner.log) = (settings.replace_after, Some(Vec::new()));
        inner.balance_after = settings.balance_after;
        let starter = Arc::clone(&inner.starter);
        inner.starter = Arc::new(move |record, mut start, out| {
            let sessions = &mut start.settings.sessions;
            sessions.count = settings.sessions.unwrap_or(sessions.count);
            sessions.bytes = settings.reply_bytes.unwrap_or(sessions.bytes);
            starter(record, start, out)
        });
        drop(inner);
        simulation
    }

    fn play(&mut self, script: impl FnOnce(Cluster) + Send + 'static) -> Result<(), String> {
        let shared = Arc::clone(&self.shared);
        let started = self.shared.start(None, move || {
            script(Cluster::new(Arc::clone(&shared)));
            shared.inner().status = Some(0);
        });
        started.map_err(|error| format!("cannot start a thread for the script: {error}"))?;
        let shared = Arc::clone(&self.shared);
        self.run_until(BEGIN + self.options.at_most, || {
            let inner = shared.inner();
            inner.status.is_some() || inner.has_panicked
        })?;
        let inner = self.shared.inner();
        match inner.status {
            _ if inner.has_panicked => Err("a simulated thread has panicked".to_owned()),
            Some(_) => Ok(()),
            None => Err("the script did not finish in time".to_owned()),
        }
    }

    /// Unwinds the simulated threads, and frees the queued events.
    pub(crate) fn end(&self) {
        self.shared.scheduler.end();
        // Queued events refer to the shared state and take its lock when dropped, so drop them
        // outside the lock.
        let events = self.shared.inner().take_events_from(Time::ZERO);
        drop(events);
    }
}
