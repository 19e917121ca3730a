//! The status of a cluster, for `cmsl status`, dashboards and tests.
//!
//! [`ask`] queries the hosts over blocking sockets and needs no async runtime. Each host reports
//! its own view. [`ClusterStatus`] merges the views of all reachable hosts, and renders them as
//! text or as JSON with a fixed key order.
//!
//! ```no_run
//! # use cmsl_net as cmsl_runtime;
//! let status = cmsl_runtime::status::ask(&["10.0.0.1:4000".parse()?])?;
//! for server in &status.servers {
//!     println!("{}: {:?}", server.title(), server.availability);
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod ask;
mod blocks;
mod gather;
mod health;
mod json;
mod keyed;
mod memory;
mod merge;
mod serving;
mod stopping;
mod stores;
mod text;
mod voted;
mod wire;

use crate::transport::Carrier;
use cmsl_base::finding::Finding;
use cmsl_base::identity::{
    HostId, HostInfo, Reads, Replication, RequestId, ServerId, SignedConfiguration,
};
use cmsl_base::json::{Json, Layout};
use cmsl_base::replication::Quorum;
use std::collections::BTreeSet;
use std::time::Duration;

pub use ask::{NoAnswer, ask, ask_with};
#[cfg(feature = "host")]
#[doc(hidden)]
pub use ask::{ask_one, ask_rounds};
pub use cmsl_base::wire::hex;
pub use health::{BLOCKED_AFTER, Health};
pub use keyed::Partition;
#[cfg(feature = "host")]
#[doc(hidden)]
pub use memory::MEMORY_VERSION;
pub use memory::{MemoryPressure, MemorySource, MemorySpace, MemoryStatus};
pub use stopping::StopPhase;
#[doc(hidden)]
pub use stopping::StopWait;
pub use stores::{Care, StoreReport, StoreStatus};

/// The status of one replica, as reported by its own host.
///
/// `protocol logical` has no leader, so some fields have another meaning there. `votes` is true for
/// every member of an epoch, and `leads` while the member is active in that epoch. `ballot` is the
/// epoch, and `hears` lists the reachable members. `has_quorum` means that all members are
/// reachable and the replica may answer calls. `outdated` means that the replica waits because it
/// runs a different build.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct ReplicaStatus {
    /// The server that the replica belongs to.
    pub server: ServerId,
    /// Whether this replica is the leader.
    pub leads: bool,
    /// Whether the replica may vote. A replica that lost its data may not.
    pub votes: bool,
    /// Whether the replica's program cannot read the state. Such a replica votes and stores
    /// commands, but cannot lead.
    pub outdated: bool,
    /// The reason why the replica is `outdated`.
    pub unreadable: Option<Unreadable>,
    /// The number of the highest ballot that the replica has promised to follow (Raft's term).
    pub ballot: u64,
    /// The log index of the replica's last committed command.
    pub issued: u64,
    /// The number of leader changes since this replica started, not counting the first election.
    pub leader_changes: u64,
    /// The number of log syncs since this replica started. One sync can cover many commands.
    pub syncs: u64,
    /// The canonical hash of the committed state, or `None` while a command is executed or applied.
    pub state_hash: Option<[u8; 32]>,
    /// The hosts whose replicas have two-way contact with this one, including its own host.
    pub hears: Vec<HostId>,
    /// Whether the replicas in `hears` are enough to commit commands.
    pub has_quorum: bool,
    /// The number of requests queued for execution on this replica.
    pub waiting: u64,
    /// The method that is running on this replica.
    pub running: Option<Running>,
    /// A method that another build of the program started and that was interrupted. This replica's
    /// build cannot finish it.
    pub interrupted: Option<Running>,
    /// The time, in RFC 3339 format, until which `now ()` is frozen. `now ()` never goes backwards,
    /// so if it has returned a time that is ahead of the system clock, it waits for the clock to
    /// catch up.
    pub stands_still_until: Option<String>,
    /// Whether the replica has stopped its heartbeats, because its server is idle.
    pub is_quiet: bool,
    /// The number of calls that wait for their `when` condition.
    pub waiting_calls: u64,
    /// The number of timers that are set.
    pub timers: u64,
    /// The request ids that the replica remembers.
    pub request_ids: RequestIds,
    /// `None` unless the cluster is Byzantine.
    pub audit: Option<AuditStatus>,
}

/// The table in which a server remembers request ids and their replies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestIds {
    /// The number of ids.
    pub count: u64,
    /// The memory that they take.
    pub bytes: u64,
    /// The size beyond which the oldest ids are forgotten.
    pub budget_bytes: u64,
    /// The time after which an id is forgotten, at the recent rate of calls. `None` if the replica
    /// has stored none since it started.
    pub window_seconds: Option<u64>,
}

/// The findings of one replica in a Byzantine cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditStatus {
    /// The epoch of the replica's configuration, or 0 if it has no state yet.
    pub epoch: u64,
    /// The hosts whose replicas have had a wrong state since this replica started.
    pub findings: Vec<(HostId, Finding)>,
    /// Number of signatures that the replica has verified since it started.
    pub verifications: u64,
}

/// The facts about a server in a Byzantine cluster that t + 1 hosts confirm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The epoch of the server's configuration.
    pub epoch: u64,
    /// The hosts whose replicas have had a wrong state.
    pub findings: Vec<(HostId, Finding)>,
}

/// The configuration of a Byzantine cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ByzantineStatus {
    /// Number of hosts that may be faulty.
    pub tolerance: u16,
    /// The number of the configuration.
    pub epoch: u64,
    /// The hosts that answered and do not run the configured build.
    pub other_build: Vec<HostId>,
}

/// The reason why a replica's program cannot read the state of its server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    /// A message for the operator.
    pub reason: String,
    /// The attributes in the stored state that this program does not declare. Empty unless they are
    /// the only reason why it cannot read the state.
    pub surplus: Vec<String>,
    /// The log index of the last command that the replica stores.
    pub stored: u64,
}

impl Unreadable {
    /// The `reason` of a replica under `protocol logical` that waits for a snapshot, because
    /// another build of the program executed calls that the replica's own snapshot does not
    /// include.
    pub const OTHER_BUILD: &str =
        "another program text has executed calls that no snapshot here covers";

    const DAMAGED: &str = "damaged state: ";

    /// Whether the replica is damaged or has stopped, whichever program runs it.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        self.reason.starts_with(Self::DAMAGED)
    }

    /// Returns the `reason` of a replica that is damaged in this way.
    #[cfg(feature = "host")]
    #[doc(hidden)]
    pub fn damage(why: &str) -> String {
        format!("{}{}", Self::DAMAGED, why.trim_start_matches(Self::DAMAGED))
    }
}

impl ReplicaStatus {
    /// Returns the reason why the replica is damaged or has stopped, if it is.
    #[must_use]
    pub fn damage(&self) -> Option<&str> {
        self.unreadable
            .as_ref()?
            .reason
            .strip_prefix(Unreadable::DAMAGED)
    }
}

/// A method call in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Running {
    /// The name of the method.
    pub method: String,
    /// The request that started the call.
    pub request: RequestId,
    /// The time since the call started.
    pub age: Duration,
    /// The servers that the method called most recently, and may be waiting for.
    pub calls: Vec<ServerId>,
}

/// The latency of a host's disk writes, measured until they are durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct WriteTimes {
    /// The moving average of recent writes.
    pub usual: Duration,
    /// The slowest write of the last minute or two.
    pub slowest: Duration,
    /// The age of the oldest write that is not durable yet.
    pub waiting: Duration,
}

/// Space on the file system that holds a host's data folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Bytes available to the user that the host runs as.
    pub free_bytes: u64,
    /// Size of the file system.
    pub total_bytes: u64,
    /// Free space that the host keeps for its own records. Below this amount, it refuses calls that
    /// change data.
    pub reserve_bytes: u64,
    /// Whether a write is waiting for space. This also happens with free space, if a quota is
    /// exhausted.
    pub is_full: bool,
}

impl DiskSpace {
    /// Whether the disk is full, or has less free space than its reserve.
    #[must_use]
    pub fn is_short(self) -> bool {
        self.is_full || self.free_bytes < self.reserve_bytes
    }
}

/// The directory's entry for a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerStatus {
    /// The id of the server.
    pub server: ServerId,
    /// The name of the server's class.
    pub class: String,
    /// The name of the server, if it has one.
    pub name: Option<String>,
    /// The declared tolerance: the number of host failures that the server should survive.
    pub tolerance: u32,
    /// The replication protocol.
    pub protocol: Replication,
    /// The replicas that answer read-only methods.
    pub reads: Reads,
    /// Whether the class is the predefined `turns`.
    pub is_turns: bool,
    /// Whether the state survives restarts.
    pub durable: bool,
    /// The hosts that hold a replica.
    pub hosts: Vec<HostId>,
    /// The hosts that are about to receive a replica.
    pub coming: Vec<HostId>,
}

/// The report of one host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostStatus {
    /// The reporting host.
    pub me: HostId,
    /// The reason why the host is excluded from the cluster, or `None` if it participates.
    pub absence: Option<String>,
    /// The fingerprint of the host's program, which covers its classes, attributes and methods.
    pub program: String,
    /// The CMSL release that the program was built with.
    pub version: String,
    /// The write latency of the host's disk.
    pub writes: WriteTimes,
    /// The host's cluster clock.
    pub clock: ClockStatus,
    /// Disk space, or `None` if the host has no data folder.
    pub disk: Option<DiskSpace>,
    /// `None` if the host runs release 0.3.0.
    pub memory: Option<MemoryStatus>,
    /// The hosts of the cluster, and whether each is reachable from `me`.
    pub hosts: Vec<HostInfo>,
    /// The running servers according to `me`, ordered by id.
    pub servers: Vec<ServerStatus>,
    /// The replicas on `me`, including the directory's, ordered by server id.
    pub replicas: Vec<ReplicaStatus>,
    /// The carrier (multicast, UDP or TCP) that `me` uses for packets to each other host. Empty
    /// until a server needs one.
    pub carriers: Vec<(HostId, Carrier)>,
    /// In a Byzantine cluster, the latest configuration and the id of the build that `me` runs.
    pub byzantine: Option<(SignedConfiguration, u64)>,
    /// The id of the cluster, or 0 if `me` is not a member of one yet.
    pub cluster: u128,
    /// The names of the hosts that bootstrapped the cluster.
    pub initial_hosts: Vec<String>,
    /// `None` unless the host was started with `--main`.
    pub main: Option<MainStatus>,
    /// The host's cluster versions.
    pub versions: Versions,
    /// The blob stores. Empty if the host's program uses no blobs.
    pub stores: Vec<StoreReport>,
    /// The replicas that know of failures, ordered by server id. `None` if the host runs release 0.3.0.
    pub health: Option<Vec<(ServerId, Health)>>,
    /// `None` while the host starts, and if it runs release 0.3.0.
    pub process: Option<ProcessStatus>,
}

/// The facts about the process that runs a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProcessStatus {
    /// A random number that differs at each start.
    pub incarnation: u64,
    /// The reason why the gateway does not listen, although the host has `--gateway`.
    pub gateway_failure: Option<String>,
    /// The progress of a planned stop.
    pub stop: StopPhase,
}

/// A host's progress in an upgrade to a later release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Versions {
    /// The latest cluster version that the host's release supports.
    pub supported: u16,
    /// The finalized version in its data folder. Only a release that supports it can run the host.
    pub stored: u16,
    /// The version whose messages and formats the host uses.
    pub active: u16,
    /// Whether the host has run long enough to let `supported` be finalized automatically.
    pub may_finalize: bool,
}

/// The state of `main` on a host that keeps it running.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MainStatus {
    /// The time since `main` was started, if it runs on this host now.
    pub running: Option<Duration>,
    /// The number of times that `main` has ended by itself, or could not be started, since the host
    /// started.
    pub exits: u64,
}

/// The merged reports of all reachable hosts.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct ClusterStatus {
    /// All hosts. Here `alive` means that the host answered.
    pub hosts: Vec<HostInfo>,
    /// All servers, the directory first.
    pub servers: Vec<ServerView>,
    /// The hosts that answered but are excluded from the cluster, each with the reason.
    pub absent: Vec<(HostId, String)>,
    /// The hosts that answered, with the fingerprints of their programs.
    pub programs: Vec<(HostId, String)>,
    /// The hosts that answered, with the rest of their reports.
    pub answered: Vec<(HostId, HostView)>,
    /// `None` unless the cluster is Byzantine.
    pub byzantine: Option<ByzantineStatus>,
}

/// Details of a host that answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostView {
    /// The CMSL release that the host's program was built with.
    pub version: String,
    /// The write latency of the host's disk.
    pub writes: WriteTimes,
    /// The host's cluster clock.
    pub clock: ClockStatus,
    /// Disk space, or `None` if the host has no data folder.
    pub disk: Option<DiskSpace>,
    /// `None` if the host runs release 0.3.0.
    pub memory: Option<MemoryStatus>,
    /// The other hosts that answered and cannot reach this one.
    pub unheard_by: Vec<HostId>,
    /// The carrier (multicast, UDP or TCP) that the host uses for packets to each other host. Empty
    /// until a server needs one.
    pub carriers: Vec<(HostId, Carrier)>,
    /// The id of the cluster, or 0 if the host is not a member of one yet.
    pub cluster: u128,
    /// The names of the hosts that bootstrapped the cluster.
    pub initial_hosts: Vec<String>,
    /// `None` unless the host was started with `--main`.
    pub main: Option<MainStatus>,
    /// `None` while the host starts, and if it runs release 0.3.0.
    pub process: Option<ProcessStatus>,
    /// The host's cluster versions.
    pub versions: Versions,
    /// The host's progress with its fragments of each blob store.
    pub stores: Vec<(ServerId, Care)>,
    /// The replicas that know of failures, ordered by server id.
    pub health: Vec<(ServerId, Health)>,
}

/// The state of a host's cluster clock, which supplies the time for methods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockStatus {
    /// Nanoseconds by which the host's system clock is ahead of it.
    pub difference: i64,
    /// An upper bound on its distance from the cluster clocks of the synchronised hosts.
    pub skew: Duration,
    /// Whether the host reaches a majority, and the cluster clocks of all reachable hosts are within 50 ms.
    pub is_synchronised: bool,
}

/// Whether a server answers calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    /// The leader can reach a quorum or, under `protocol logical`, a member can reach all members.
    Available,
    /// A quorum of replicas answers, but none of them is the leader yet.
    NoLeader,
    /// Too few replicas answer.
    Unavailable,
}

/// A server, with the merged reports of its reachable replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerView {
    /// The directory's entry for the server.
    pub about: ServerStatus,
    /// The host of the leader, if a replica reports that it leads.
    pub leader: Option<HostId>,
    /// The highest committed log index among the reachable replicas.
    pub issued: u64,
    /// Whether the server answers calls.
    pub availability: Availability,
    /// The number of further host failures that the server would survive now.
    pub effective_tolerance: u32,
    /// The hosts whose replicas do not count towards a quorum now: they do not answer, may not
    /// vote, have a full disk, or are unreachable from the leader.
    pub missing: Vec<HostId>,
    /// The number of leader changes after the first election: the maximum over the reachable
    /// replicas.
    pub leader_changes: u64,
    /// The reachable replicas with their hosts.
    pub replicas: Vec<(HostId, ReplicaStatus)>,
    /// `None` unless the cluster is Byzantine.
    pub verdict: Option<Verdict>,
    /// `None` unless the server is a blob store.
    pub store: Option<StoreStatus>,
}

impl ServerView {
    /// Returns the highest epoch among the members, or `None` unless the server uses `protocol
    /// logical` or `protocol register`.
    #[must_use]
    pub fn epoch(&self) -> Option<u64> {
        let members = self.replicas.iter().filter(|(_, replica)| replica.votes);
        let epoch = members.map(|(_, replica)| replica.ballot).max();
        epoch.filter(|_| {
            matches!(
                self.about.protocol.quorum(),
                Quorum::Members | Quorum::Overlapping
            )
        })
    }

    /// Whether `replica` is a member of the [highest epoch](Self::epoch).
    #[must_use]
    pub fn is_member(&self, replica: &ReplicaStatus) -> bool {
        replica.votes && self.epoch() == Some(replica.ballot)
    }

    /// Whether a replica with the server's whole history survives if the hosts in `away` fail. A
    /// replica that was excluded from an epoch counts as failed until it has rejoined. Always true if
    /// a majority commits, because there the declared tolerance alone decides.
    #[doc(hidden)]
    #[must_use]
    pub fn survives(&self, away: &BTreeSet<HostId>) -> bool {
        match self.about.protocol.quorum() {
            Quorum::Majority | Quorum::Byzantine => true,
            Quorum::Overlapping => {
                let members = self.replicas.iter().filter(|(host, replica)| {
                    self.is_member(replica) && replica.has_quorum && !away.contains(host)
                });
                let (hosts, tolerance) = (self.about.hosts.len(), self.about.tolerance);
                members.count() >= Quorum::Overlapping.survivors_min(hosts, tolerance)
            }
            Quorum::Members => self.replicas.iter().any(|(host, replica)| {
                self.is_member(replica) && replica.has_quorum && !away.contains(host)
            }),
        }
    }

    /// Returns the status of the replica on `host`, or `None` if that host did not report one.
    #[must_use]
    pub fn replica(&self, host: HostId) -> Option<&ReplicaStatus> {
        found(&self.replicas, host)
    }
}

impl ClusterStatus {
    #[doc(hidden)]
    pub fn server(&self, id: ServerId) -> Option<&ServerView> {
        self.servers.iter().find(|it| it.about.server == id)
    }

    /// Returns the cluster version that all answering hosts use, or `None` if no member answered.
    #[must_use]
    pub fn cluster_version(&self) -> Option<u16> {
        let members = self
            .answered
            .iter()
            .filter(|(id, _)| self.absence(*id).is_none());
        members.map(|(_, host)| host.versions.active).min()
    }

    /// Returns the name of a host, or `?` for an unknown id.
    #[must_use]
    pub fn host_name(&self, id: HostId) -> &str {
        self.hosts
            .iter()
            .find(|host| host.id == id)
            .map_or("?", |host| &host.name)
    }

    /// Returns the names of `hosts`, separated by commas.
    #[must_use]
    pub fn names(&self, hosts: &[HostId]) -> String {
        let names: Vec<&str> = hosts.iter().map(|id| self.host_name(*id)).collect();
        names.join(", ")
    }

    /// Returns the reason why a host is excluded from the cluster, or `None` if it participates or
    /// did not answer.
    #[must_use]
    pub fn absence(&self, id: HostId) -> Option<&str> {
        found(&self.absent, id).map(String::as_str)
    }

    /// Returns the fingerprint of a host's program, or `None` if the host did not answer.
    #[must_use]
    pub fn program(&self, id: HostId) -> Option<&str> {
        found(&self.programs, id).map(String::as_str)
    }

    /// Returns the details of a host, or `None` if it did not answer.
    #[must_use]
    pub fn answer(&self, id: HostId) -> Option<&HostView> {
        found(&self.answered, id)
    }
}

fn found<T>(all: &[(HostId, T)], id: HostId) -> Option<&T> {
    all.iter()
        .find(|(host, _)| *host == id)
        .map(|(_, what)| what)
}

/// Formats a size in the largest binary unit that it reaches, such as `1.5 GiB`.
#[must_use]
pub fn size_text(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(shift, _)| bytes >> shift > 0) {
        Some((shift, unit)) => format!("{:.1} {unit}", bytes as f64 / (1_u64 << shift) as f64),
        None => format!("{bytes} bytes"),
    }
}

/// Returns `text` as a JSON string literal.
#[must_use]
pub fn quoted(text: &str) -> String {
    Json::from(text).render(Layout::Compact)
}
