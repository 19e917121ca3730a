//! The operator of a simulated cluster, who follows the procedures of the manual and knows nothing
//! about any protocol.

mod custom;
mod health;
mod noise;
mod servers;

use crate::check::Violation;
use crate::clients::{Clients, Habit, Request};
use crate::protocols::Protocol;
use crate::versions::{Source, Version};
use cmsl_runtime::identity::HostId;
use cmsl_runtime::random::Random;
use cmsl_runtime::sim::{Cluster, Invitation, Settings};
use cmsl_runtime::world;
use noise::Noise;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use servers::Storage;

/// Number of machines that can run hosts, unless a protocol needs more.
pub(crate) const MACHINES: u16 = 6;
/// The machine of the operator's helpers, and of the clients that live for the whole run.
pub const OFFICE: HostId = HostId(8);
/// The machine of short-lived clients, whose clock is often wrong.
pub(crate) const KIOSK: HostId = HostId(9);
pub(crate) const SECOND: Duration = Duration::from_secs(1);
/// Time after which the operator stops waiting or retrying.
const PATIENCE: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The result of a step of the operator.
pub type Step<T = ()> = Result<T, Violation>;

/// The operator's actions and their results.
#[derive(Debug, Default)]
pub(crate) struct Diary {
    pub lines: Vec<(Duration, String)>,
    /// The names of the completed episodes and procedures.
    pub events: Vec<&'static str>,
    pub violation: Option<Violation>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct SharedDiary(Arc<Mutex<Diary>>);

impl SharedDiary {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Diary> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The operator of one run.
#[derive(Clone)]
pub struct Operator {
    /// The machines.
    pub cluster: Cluster,
    pub(crate) clients: Clients,
    pub(crate) protocol: Protocol,
    pub(crate) source: Source,
    pub(crate) settings: Settings,
    /// The source of the operator's choices.
    pub random: Random,
    /// The machines whose hosts belong to the cluster.
    pub(crate) members: BTreeSet<HostId>,
    /// The version that the hosts run between episodes.
    pub(crate) version: Version,
    /// The members that have never run the first version.
    pub(crate) newcomers: BTreeSet<HostId>,
    /// The clients that live for the whole run and call the durable servers.
    pub(crate) old_clients: Vec<u64>,
    /// The client that lives for the whole run and calls the volatile server.
    pub(crate) volatile_client: u64,
    /// The number of replicas of new servers, if it is not the protocol's default.
    replicas: Option<u32>,
    diary: SharedDiary,
    noise: Noise,
    /// The number of kernel exits when the volatile server was created.
    exits: u64,
    /// Number of servers that have been named.
    named: u32,
}

impl Operator {
    pub(crate) fn new(
        cluster: Cluster,
        source: Source,
        (protocol, settings): (Protocol, Settings),
        clients: Clients,
        diary: SharedDiary,
    ) -> Self {
        Self {
            cluster,
            clients,
            protocol,
            source,
            settings,
            random: Random::new(world::random_bits()),
            members: BTreeSet::new(),
            version: Version::First,
            newcomers: BTreeSet::new(),
            old_clients: Vec::new(),
            volatile_client: 0,
            replicas: None,
            diary,
            noise: Noise::default(),
            exits: 0,
            named: 0,
        }
    }

    /// Returns an operator for another thread. It does not learn of later changes to the members.
    pub(crate) fn assistant(&mut self) -> Self {
        Self {
            random: Random::new(self.random.bits()),
            ..self.clone()
        }
    }

    /// Adds a line to the story that a failed run prints.
    pub fn note(&self, line: impl Into<String>) {
        let at = self.cluster.elapsed();
        self.diary.lock().lines.push((at, line.into()));
    }

    /// Counts an event for the coverage table.
    pub(crate) fn count(&self, event: &'static str) {
        self.diary.lock().events.push(event);
    }

    /// Returns the members in random order.
    pub(crate) fn shuffled(&mut self) -> Vec<HostId> {
        let mut members = Vec::from_iter(self.members.iter().copied());
        members.sort_by_cached_key(|_| self.random.bits());
        members
    }

    /// Chooses the host for a lasting fault. A host that lies has already used up the tolerance.
    pub(crate) fn victim(&mut self) -> HostId {
        let liar = self.cluster.liars().pop();
        liar.unwrap_or_else(|| self.shuffled()[0])
    }

    /// Sleeps for a random time up to `most`.
    pub(crate) fn pause(&mut self, most: Duration) {
        world::sleep(self.random.between(Duration::ZERO, most));
    }

    /// Repeats `attempt` until it succeeds. Returns its last error once `limit` has passed.
    pub(crate) fn within<T>(
        &self,
        limit: Duration,
        mut attempt: impl FnMut() -> Result<T, String>,
    ) -> Result<T, String> {
        let deadline = self.cluster.elapsed() + limit;
        loop {
            match attempt() {
                Err(_) if self.cluster.elapsed() < deadline => world::sleep(POLL_INTERVAL),
                result => return result,
            }
        }
    }

    /// Repeats `attempt`, which must succeed in the end.
    pub fn insist<T>(&self, what: &str, attempt: impl FnMut() -> Result<T, String>) -> Step<T> {
        let result = self.within(PATIENCE, attempt);
        result.map_err(|why| format!("liveness: {what}: {why}").into())
    }

    /// Cuts the power of a machine, whose host stays down.
    pub fn kill(&self, machine: HostId) {
        self.note(format!("{} loses power", Cluster::name(machine)));
        self.cluster.kill(machine);
    }

    /// Stops a host gracefully, and waits until it has exited.
    pub fn stop(&self, machine: HostId) {
        self.note(format!("{} gets SIGTERM", Cluster::name(machine)));
        self.cluster.stop(machine);
    }

    /// Starts a stopped host with this version of the program.
    pub fn start(&mut self, machine: HostId, version: Version) {
        let name = Cluster::name(machine);
        self.note(format!("{name} starts, with version {version:?}"));
        self.cluster.install(machine, self.source.program(version));
        match version == Version::First && self.newcomers.remove(&machine) {
            true => self.cluster.start_as_previous(machine),
            false => self.cluster.start(machine),
        }
    }

    /// Invites a host, and starts it with an empty data folder.
    pub(crate) fn invite(&mut self, machine: HostId, invitation: Invitation) -> Step {
        self.cluster
            .install(machine, self.source.program(self.version));
        self.insist("kernel invite", || self.cluster.invite(machine, invitation))?;
        self.note(format!("{} joins: {invitation:?}", Cluster::name(machine)));
        self.add_member(machine);
        Ok(())
    }

    /// Records that a host with a new data folder belongs to the cluster.
    pub(crate) fn add_member(&mut self, machine: HostId) {
        self.members.insert(machine);
        match self.version {
            Version::First => self.newcomers.remove(&machine),
            Version::Second => self.newcomers.insert(machine),
        };
    }

    /// Starts a new client program that makes these calls and exits.
    pub(crate) fn visit(&self, requests: Vec<Request>) -> u64 {
        self.clients
            .start(&self.cluster, OFFICE, Habit::Visit(0), requests)
    }
}
