//! Scripted runs. A scenario lists the clients' requests and the faults, and a run of it may also
//! crash one replica at one of its effects.
//!
//! A fixed seed determines the remaining randomness (delays and the random values of methods), so
//! all runs of a scenario are identical up to the crash. A run without a crash can therefore count
//! a replica's effects, and later runs can crash it before and after each one.

use std::time::Duration;

use super::bank::Call;
use super::faults::Swarm;
use super::network::NetworkConditions;
use cmsl_runtime::protocol::Output;
use cmsl_runtime::protocol::executive::Message;

/// The requests and faults of a scripted run. Replica 0 is the first leader, unless a fault
/// prevents that.
#[derive(Debug, Clone)]
pub struct Scenario {
    /// A short description.
    pub name: &'static str,
    /// Number of replicas.
    pub replica_count: usize,
    /// The script of each client.
    pub clients: Vec<Script>,
    /// The scripted events, sorted by time.
    pub scripted_events: Vec<(Duration, ScriptedEvent)>,
    /// The time at which all faults end.
    pub lasts: Duration,
    /// Maximum duration of a disk sync.
    pub sync: Duration,
    /// Whether every execution is slow.
    pub slow_methods: bool,
    /// Maximum number of uncommitted commands.
    pub window: usize,
    /// Maximum number of executions in a command.
    pub batch_max: usize,
    /// A snapshot is taken after this many bytes of commands.
    pub snapshot_bytes: usize,
    /// Number of commands kept in memory after a snapshot covers them.
    pub log_keep: usize,
}

/// The requests of one client.
#[derive(Debug, Clone)]
pub struct Script {
    /// The index of the host on which the client runs, and whose links it uses.
    pub home: usize,
    /// The time of the first request.
    pub begins: Duration,
    /// The delay between two requests.
    pub pace: Duration,
    /// Maximum number of requests in flight.
    pub depth: usize,
    /// The calls to make, and how to send each.
    pub calls: Vec<(Call, Asked)>,
}

/// The way in which a client sends a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asked {
    /// As a sequenced request, which is committed to the log.
    InSequence,
    /// As a read, which bypasses the log.
    AsRead,
}

/// A scripted fault or repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScriptedEvent {
    /// Cuts the link from the first replica to the second, in that direction only.
    Cut(usize, usize),
    /// Cuts all links of a replica.
    Isolate(usize),
    /// Repairs all links.
    Repair,
    /// Suspends a replica for this duration.
    Pause(usize, Duration),
    /// Stops a replica's disk from syncing for this duration.
    Stall(usize, Duration),
    /// Crashes a replica, which restarts after this duration.
    Crash(usize, Duration),
}

/// A crash planned for a specific effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CrashAt {
    /// The index of the replica to crash.
    pub replica_id: usize,
    /// The index of the effect among that replica's effects, from 0.
    pub effect: u64,
    /// Whether the crash comes before or after the effect.
    pub moment: Moment,
    /// The fate of unsynced writes.
    pub unsynced: Unsynced,
    /// The time until the replica restarts.
    pub down: Duration,
}

/// The timing of a crash relative to an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// Just before the effect, which then does not happen.
    Before,
    /// Just after the effect.
    After,
}

/// The fate of unsynced writes in a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unsynced {
    /// All are lost.
    Lost,
    /// All survive.
    Kept,
    /// A random prefix of the records survives.
    Chance,
}

impl Scenario {
    /// Returns a scenario with three replicas, a reliable network, fast disks and no clients.
    #[must_use]
    pub fn calm(name: &'static str) -> Scenario {
        Scenario {
            name,
            replica_count: 3,
            clients: Vec::new(),
            scripted_events: Vec::new(),
            lasts: Duration::from_millis(400),
            sync: Duration::from_micros(200),
            slow_methods: false,
            window: 8,
            batch_max: 64,
            snapshot_bytes: 1 << 30,
            log_keep: 1_000,
        }
    }

    /// Converts the scenario's settings to a `Swarm` without random faults.
    pub(super) fn swarm(&self) -> Swarm {
        Swarm {
            conditions: NetworkConditions {
                delay: Duration::from_micros(200),
                ..NetworkConditions::default()
            },
            lasting: Duration::from_millis(100),
            sync: self.sync,
            slow_one_in: if self.slow_methods { 1 } else { u64::MAX },
            snapshot_bytes: self.snapshot_bytes,
            log_keep: self.log_keep,
            window: self.window,
            batch_max: self.batch_max,
            ..Swarm::calm()
        }
    }
}

/// Whether an output counts as an effect. Timers and heartbeats do not, because they depend on no
/// write and change no state.
pub(super) fn is_effect(output: &Output) -> bool {
    match output {
        Output::Wake { .. } => false,
        Output::Send { message, .. } => message.first() != Some(&Message::HEARTBEAT),
        _ => true,
    }
}
