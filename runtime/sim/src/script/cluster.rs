//! A script's operations on the processes, folders and clocks of the simulated machines.

use super::super::clocks::Skew;
use super::super::events::ForKernel;
use super::super::faults::{Fault, ScheduledFault};
use super::super::folder::{Folder, name};
use super::super::kernel::{Command, SimulatedHost};
use super::super::links::address;
use super::super::shared::Shared;
use super::super::{BEGIN, Simulation};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_client::world;
use cmsl_kernel::replication::Starter;
use cmsl_net::status::{ClusterStatus, DiskSpace};
use cmsl_object::Program;
use cmsl_storage::disk::Disk;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Interval at which `Cluster::stop` checks whether the kernel has exited.
const AWAIT_EXIT: Duration = Duration::from_millis(20);

/// A script's handle to the simulated machines. Only simulated threads may use it.
///
/// Every `machine` parameter is the number of a machine. It is not the id that the host on that
/// machine has in [`Cluster::status`].
#[derive(Clone)]
pub struct Cluster {
    pub(super) shared: Arc<Shared>,
}

/// A copy of a data folder.
pub struct FolderCopy(Folder);

impl Cluster {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }

    /// The true time at the beginning of every run.
    pub const BEGIN: Time = BEGIN;

    /// Returns the true time since the beginning of the run.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.shared.inner().now.since(BEGIN)
    }

    /// Returns the name of a machine, and of each host that runs on it.
    #[must_use]
    pub fn name(machine: HostId) -> String {
        name(machine)
    }

    #[must_use]
    pub fn address(machine: HostId) -> SocketAddr {
        address(machine)
    }

    pub(super) fn on<T: Send + 'static>(
        &self,
        machine: HostId,
        action: impl FnOnce(&mut SimulatedHost, &Arc<Shared>) -> T + Send + 'static,
    ) -> T {
        self.shared.order(move |simulation| {
            let shared = Arc::clone(&simulation.shared);
            let host = simulation.host(machine);
            let host = host.ok_or_else(|| format!("there is no {}", name(machine)))?;
            Ok(action(host, &shared))
        })
    }

    /// Sets the function with which hosts that start from now on start their replicas. It runs in the
    /// kernel, and must not use this handle.
    pub fn set_starter(&self, starter: Starter) {
        self.shared.inner().starter = starter;
    }

    /// Starts a thread on a machine.
    pub fn spawn(&self, machine: HostId, run: impl FnOnce() + Send + 'static) {
        let place = self.shared.inner().place(machine);
        if let Err(error) = self.shared.start(place, run) {
            let why = format!("cannot start a thread: {error}");
            self.shared.order(|_| Err::<(), _>(why));
        }
    }

    /// Steps a machine's clock to `ahead` nanoseconds after the true time. From then on it gains
    /// `drift` parts per million.
    pub fn set_clock(&self, machine: HostId, ahead: i64, drift: i32) {
        let mut inner = self.shared.inner();
        let skew = Skew::at(inner.now, ahead, drift);
        inner.clocks.set(machine, skew);
    }

    /// Makes a running host measure this disk space, which it assumes until it restarts. Writes still
    /// succeed.
    pub fn report_space(&self, machine: HostId, space: DiskSpace) {
        self.on(machine, move |host, shared| {
            let (place, event) = ((machine, host.incarnation), ForKernel::Space(space));
            shared.inner().for_kernel(Time::ZERO, place, event);
        });
    }

    /// Injects a fault regardless of the servers' tolerances, unless its machine already has one.
    pub fn inject(&self, fault: Fault) {
        self.shared.order(move |simulation| {
            let since = simulation.shared.inner().now.since(BEGIN);
            simulation.inject(ScheduledFault { since, fault })
        });
    }

    /// Returns the number of injected faults that have not ended yet.
    #[must_use]
    pub fn active_faults(&self) -> usize {
        self.shared.order(|simulation| Ok(simulation.failing.len()))
    }

    /// Returns the number of messages of the replication protocol that a server's replicas have sent.
    #[must_use]
    pub fn messages_of(&self, server: ServerId) -> u64 {
        let inner = self.shared.inner();
        inner.replica_messages.get(&server).copied().unwrap_or(0)
    }

    /// Returns the number of times that a kernel has stopped.
    #[must_use]
    pub fn exits(&self) -> u64 {
        let exits = |host: &SimulatedHost| host.incarnation - u64::from(host.core.is_some());
        self.shared
            .order(move |simulation| Ok(simulation.hosts.iter().map(exits).sum()))
    }

    /// Returns the merged status of all running kernels, including those that are unreachable.
    #[must_use]
    pub fn status(&self) -> ClusterStatus {
        let merged = |simulation: &mut Simulation| Ok(simulation.merged_status());
        self.shared.order(merged)
    }

    /// Returns the id of the host that last started on a machine.
    #[must_use]
    pub fn id(&self, machine: HostId) -> HostId {
        self.on(machine, |host, _| host.id)
    }

    /// Whether the host on a machine knows that it is no longer part of its cluster.
    #[must_use]
    pub fn has_left(&self, machine: HostId) -> bool {
        self.on(machine, |host, _| {
            let core = host.core.as_mut();
            core.is_none_or(|core| {
                !core.peers().contains_key(&host.id) || core.status().absence.is_some()
            })
        })
    }

    /// Whether the kernel on a machine is running, and counts the host with this id as a member.
    #[must_use]
    pub fn lists(&self, machine: HostId, id: HostId) -> bool {
        self.on(machine, move |host, _| {
            let core = host.core.as_ref();
            core.is_some_and(|core| core.peers().contains_key(&id))
        })
    }

    /// Ends the run with a failure if two replicas have different states at the same log index.
    pub fn compare_states(&self) {
        self.shared
            .order(|simulation| simulation.check_agreement(false));
    }

    /// Ends the run with a failure unless the replicas of each server are at the same log index and
    /// have the same state. No client may be active.
    pub fn check_agreement(&self) {
        self.shared
            .order(|simulation| simulation.check_agreement(true));
    }

    /// Starts a host with `--peers`, as one of the hosts on the first `hosts` machines. It keeps
    /// this command line until it is replaced.
    pub fn start_with_peers(&self, machine: HostId, hosts: u16) {
        self.on(machine, move |host, shared| {
            host.command = Command::Peers(hosts);
            host.start(None, shared);
        });
    }

    /// Starts a stopped host with its previous command line.
    pub fn start(&self, machine: HostId) {
        self.on(machine, |host, shared| host.start(None, shared));
    }

    /// Like `start`, with `CMSL_PREVIOUS_PROGRAM=1`.
    pub fn start_as_previous(&self, machine: HostId) {
        self.on(machine, |host, shared| {
            host.start(None, shared);
            let id = host.core.as_mut().and_then(|core| core.declare_previous());
            host.folder.programs.extend(id);
        });
    }

    /// Installs the version of the program that a machine runs from its next start.
    pub fn install(&self, machine: HostId, program: &'static Program) {
        self.on(machine, move |host, _| host.program = program);
    }

    /// Sends SIGTERM to a host, and waits until it has exited.
    pub fn stop(&self, machine: HostId) {
        self.on(machine, |host, shared| {
            host.stays_down = true;
            host.terminate(shared);
        });
        while self.on(machine, |host, _| host.core.is_some()) {
            world::sleep(AWAIT_EXIT);
        }
    }

    /// Cuts the power of a machine. Its host stays down until the script starts it.
    pub fn kill(&self, machine: HostId) {
        self.on(machine, |host, _| host.stays_down = true);
        self.shared.order(move |simulation| {
            simulation.end_kernel(machine, true);
            Ok(())
        });
    }

    /// Deletes everything in the data folder of a stopped host.
    pub fn erase_folder(&self, machine: HostId) {
        self.on(machine, |host, shared| host.erase(&mut shared.inner()));
    }

    /// Deletes the folder of one replica of a stopped host.
    pub fn erase_replica(&self, machine: HostId, server: ServerId) {
        self.on(machine, move |host, _| host.folder.drives.remove(server));
    }

    /// Makes one replica of a running host fail, so that the host restarts or repairs it.
    pub fn break_replica(&self, machine: HostId, server: ServerId) {
        self.on(machine, move |host, _| {
            host.core
                .iter_mut()
                .for_each(|core| core.break_replica(server))
        });
    }

    /// Whether the data folder on a machine has a folder for a replica of this server.
    #[must_use]
    pub fn has_folder_of(&self, machine: HostId, server: ServerId) -> bool {
        self.on(machine, move |host, _| host.folder.drives.has_log(server))
    }

    /// Returns the id of the host on a machine, and the names of its fragment files.
    #[must_use]
    pub fn fragments(&self, machine: HostId) -> (HostId, Vec<String>) {
        self.on(machine, |host, _| {
            (
                host.id,
                host.folder.drives.fragments().list().unwrap_or_default(),
            )
        })
    }

    /// Deletes all fragment files on a machine.
    pub fn erase_fragments(&self, machine: HostId) {
        self.on(machine, |host, _| {
            let mut disk = host.folder.drives.fragments();
            for file in disk.list().unwrap_or_default() {
                let _ = disk.remove(&file);
            }
        });
    }

    /// Flips a random bit in one of the fragment files on a machine.
    pub fn flip_fragment_bit(&self, machine: HostId) {
        self.on(machine, |host, shared| {
            host.folder
                .drives
                .flip_fragment_bit(&mut shared.inner().random)
        });
    }

    /// Copies a machine's data folder.
    #[must_use]
    pub fn copy_folder(&self, machine: HostId) -> FolderCopy {
        FolderCopy(self.on(machine, |host, shared| {
            host.folder.copy(shared.inner().number())
        }))
    }

    /// Replaces the data folder of a stopped host with a copy.
    pub fn use_copy(&self, machine: HostId, copy: FolderCopy) {
        self.on(machine, |host, _| host.folder = copy.0);
    }
}
