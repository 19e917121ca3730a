//! A simulated machine and the kernel that runs on it. It passes events to the kernel's state
//! machine (the *core*), which does no I/O itself but returns *effects*, such as messages to send
//! and records to write. This module performs those effects on the simulated disks and network.
//!
//! Faults, addresses and diagrams refer to *machines*, which are numbered from 0. A host that
//! bootstraps a cluster has the number of its machine as its id. An invited host takes the name and
//! address of its machine, but gets its id from the directory.

mod deliver;
mod effects;
mod keeper;
mod methods;
mod process;
mod send;

pub(crate) use process::Command;

use super::clocks::Skew;
use super::drives::Drives;
use super::events::ForKernel;
use super::folder::Folder;
use super::shared::{Inner, Shared};
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::sorted::SortedMap;
use cmsl_client::LinkId;
use cmsl_kernel::blobs::fragment_server::Keeper;
use cmsl_kernel::driver::Shutdown;
use cmsl_kernel::effect::Effect;
use cmsl_kernel::host::Host;
use cmsl_kernel::replica::ClientId;
use cmsl_object::Program;
use cmsl_storage::StorageError;
use std::sync::Arc;
use std::time::Duration;

/// Time that opening a store takes.
const OPENING: Duration = Duration::from_millis(1);
/// Range of the time that a slow host takes for each event.
const SLOW: (Duration, Duration) = (Duration::from_micros(100), Duration::from_millis(4));
/// Delay before redialing an unreachable kernel.
const DIAL_AGAIN: Duration = Duration::from_millis(50);

/// The reason why a kernel stops.
pub(crate) enum Stop {
    /// The disk has failed, or its data is corrupt.
    Disk(StorageError),
    /// An error that indicates a bug.
    Fault(String),
    /// A graceful shutdown is complete.
    Requested,
}

impl Stop {
    fn fault(why: &str) -> Self {
        Self::Fault(why.to_owned())
    }
}

/// A connection to another kernel.
#[derive(Clone, Copy)]
pub(crate) struct Connection {
    pub machine: HostId,
    pub number: u64,
}

pub(crate) struct SimulatedHost {
    pub machine: HostId,
    /// The host's id in its cluster, as of its last start.
    pub id: HostId,
    pub core: Option<Host>,
    pub incarnation: u64,
    /// The program that the next start runs.
    pub program: &'static Program,
    pub command: Command,
    /// Whether the end of a fault leaves the host down, because only an operator may start it.
    pub stays_down: bool,
    pub folder: Folder,
    /// The monotonic clock of the kernel's process.
    clock: Skew,
    shutdown: Option<Shutdown>,
    keeper: Option<Arc<Keeper>>,
    /// The time at which the keeper finishes the last request of each busy connection.
    keeper_until: SortedMap<ClientId, Time>,
    pub clients: SortedMap<ClientId, (u64, LinkId)>,
    /// The connections to other kernels, by their ids in the cluster.
    pub peers: SortedMap<HostId, Connection>,
    scheduled: Time,
    /// The host processes no events before this time.
    pub paused_until: Time,
    /// The end of a slow-disk fault, and the delay that it adds to each write.
    pub slow_disk: (Time, Duration),
    /// Until this time, each event keeps the host busy for a while and delays the next one.
    pub slow_until: Time,
    pub busy_until: Time,
    /// Number of operations that the host's current fault has affected.
    pub injected: u64,
    /// Index of the fault that damaged or destroyed this host's disk.
    pub damaged_by_fault: Option<usize>,
    /// Whether the host is permanently lost.
    pub is_gone: bool,
}

impl SimulatedHost {
    /// Creates a machine with an empty data folder, on which no kernel runs yet.
    pub(crate) fn new(machine: HostId, program: &'static Program, inner: &mut Inner) -> Self {
        Self {
            machine,
            id: machine,
            core: None,
            incarnation: 0,
            program,
            command: Command::Run,
            stays_down: true,
            folder: Folder::new(Drives::new(&mut inner.random), inner.number()),
            clock: Skew::default(),
            shutdown: None,
            keeper: None,
            keeper_until: SortedMap::new(),
            clients: SortedMap::new(),
            peers: SortedMap::new(),
            scheduled: Time::NEVER,
            paused_until: Time::ZERO,
            slow_disk: (Time::ZERO, Duration::ZERO),
            slow_until: Time::ZERO,
            busy_until: Time::ZERO,
            injected: 0,
            damaged_by_fault: None,
            is_gone: false,
        }
    }

    /// Replaces the data folder with an empty one. The kernel must not be running.
    pub(crate) fn erase(&mut self, inner: &mut Inner) {
        self.folder = Folder::new(Drives::new(&mut inner.random), inner.number());
        self.damaged_by_fault = None;
        inner.files_are_lost(self.machine);
        // The key of a liar is lost with its folder.
        inner.liars.remove(self.machine, inner.now);
    }

    /// Lets the kernel handle an event, and performs the resulting effects.
    ///
    /// # Errors
    /// Returns the reason if the kernel stops.
    pub(crate) fn handle(&mut self, what: ForKernel, shared: &Arc<Shared>) -> Result<(), Stop> {
        if self.core.is_none() {
            return Ok(());
        }
        let now = {
            let mut inner = shared.inner();
            let now = inner.now;
            if now < self.slow_until {
                self.injected += 1;
                self.busy_until = now + inner.random.between(SLOW.0, SLOW.1);
            }
            now
        };
        if let ForKernel::Run(job) = what {
            return self.run(*job, shared);
        }
        let Some(what) = self.offer_to_keeper(what, shared) else {
            return Ok(());
        };
        let mut effects = Vec::new();
        let delivered = self.deliver_event(what, now, &mut effects, shared);
        self.record(&effects, now, shared);
        for effect in effects {
            self.perform(effect, shared)?;
        }
        self.schedule(shared);
        delivered
    }

    /// Records the kernel's writes and its replicas' commits, if recording is on.
    fn record(&self, effects: &[Effect], now: Time, shared: &Arc<Shared>) {
        let Some(core) = &self.core else { return };
        if !shared.inner().record.on {
            return;
        }
        let replicas = core.list_replicas();
        let mut inner = shared.inner();
        for effect in effects {
            if let Effect::Persist {
                server, records, ..
            } = effect
            {
                inner.record.writes(*server, records);
            }
        }
        // A client calls the constructor before any replica has started.
        if let Some((server, class)) = core.newest_server() {
            inner.record.names.learn(server, &class);
        }
        inner.record.look(self.machine, now, &replicas);
    }

    /// Schedules a tick for the kernel's next deadline.
    fn schedule(&mut self, shared: &Arc<Shared>) {
        let Some(core) = &self.core else { return };
        let place = (self.machine, self.incarnation);
        let mut inner = shared.inner();
        let wake = self.clock.true_time(core.wake());
        if wake < self.scheduled {
            self.scheduled = wake;
            inner.for_kernel(wake, place, ForKernel::Tick);
        }
    }
}

/// Returns the time at which two kernels that could not connect try again.
pub(crate) fn dial_again(now: Time) -> Time {
    now + DIAL_AGAIN
}
