//! What a kernel says about itself: for `cmsl status`, displays and tests.
//!
//! [`ask`] asks for it, on plain sockets and the thread of the caller.
//!
//! Each host reports its own view; [`ClusterStatus`] puts the views of all reachable hosts together
//! and renders them as JSON with a fixed order of keys.

mod ask;
mod json;
mod merge;
mod serving;
mod text;
mod wire;

use crate::identity::{HostId, HostInfo, Replication, RequestId, ServerId};
use crate::transport::Carrier;
use std::fmt::Write as _;
use std::time::Duration;

pub use ask::{NoAnswer, ask, ask_with};

/// One replica as its own host sees it.
///
/// On `protocol logical` there is no leader: every member of an epoch `votes`, and `leads` while it
/// takes part in it. `ballot` is the epoch, `hears` names members, `has_quorum` says that it hears
/// all of them and may answer, and `outdated` that it waits because it runs another build.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct ReplicaStatus {
    /// The server it belongs to.
    pub server: ServerId,
    /// Whether this replica leads.
    pub leads: bool,
    /// Whether it has a vote: one that lost its data has none.
    pub votes: bool,
    /// Whether its program cannot read the state: then it votes and stores, and cannot lead.
    pub outdated: bool,
    /// The reason for that.
    pub unreadable: Option<Unreadable>,
    /// The round of the highest ballot that it promised.
    pub ballot: u64,
    /// The number of its last issued command.
    pub issued: u64,
    /// How often the leader changed since this replica started, the first election left out.
    pub leader_changes: u64,
    /// How often its log was made durable since this replica started: one sync can cover many
    /// commands.
    pub syncs: u64,
    /// The canonical hash of its issued state; none while a method runs there.
    pub state_hash: Option<[u8; 32]>,
    /// The hosts of the replicas that it hears and that hear it, its own among them.
    pub hears: Vec<HostId>,
    /// Whether those are enough to issue commands.
    pub has_quorum: bool,
    /// How many requests wait for their execution here.
    pub waiting: u64,
    /// The method that runs here.
    pub running: Option<Running>,
    /// The interrupted method that this replica's program cannot finish.
    pub interrupted: Option<Running>,
    /// The time, in RFC 3339, until which `now ()` stands still because it is ahead of the clock.
    pub stands_still_until: Option<String>,
}

/// The reason why the program of a replica cannot go on with its server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    /// A message for the operator.
    pub reason: String,
    /// The stored attributes that the program lacks, if nothing else is in the way.
    pub surplus: Vec<String>,
    /// The number of the last command that the replica stores.
    pub stored: u64,
}

impl Unreadable {
    /// The reason of a replica under `protocol logical` that waits for a snapshot.
    pub const OTHER_BUILD: &str =
        "another program text has executed calls that no snapshot here covers";
}

/// A method that runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Running {
    /// Its name.
    pub method: String,
    /// Who called it.
    pub request: RequestId,
    /// For how long.
    pub age: Duration,
    /// The servers that it has called last, and may wait for.
    pub calls: Vec<ServerId>,
}

/// How long what a host writes takes until it is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct WriteTimes {
    /// A mean of the last writes.
    pub usual: Duration,
    /// The slowest of the last minute or two.
    pub slowest: Duration,
    /// For how long the oldest has been under way that is not durable yet.
    pub waiting: Duration,
}

/// Space on the file system that holds a host's data folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Bytes available to the user that the host runs as.
    pub free_bytes: u64,
    /// Size of the file system.
    pub total_bytes: u64,
    /// Free space that the host keeps for its own records, by refusing calls that change data.
    pub reserve_bytes: u64,
    /// A write is waiting for room. That also happens with free space, if a quota is used up.
    pub is_full: bool,
}

impl DiskSpace {
    /// Whether the disk is full, or has less free space than its reserve.
    #[must_use]
    pub fn is_short(self) -> bool {
        self.is_full || self.free_bytes < self.reserve_bytes
    }
}

/// A server as the directory knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerStatus {
    /// Its identity.
    pub server: ServerId,
    /// Its class.
    pub class: String,
    /// Its name, if it has one.
    pub name: Option<String>,
    /// The declared tolerance.
    pub tolerance: u32,
    /// How its replicas are kept in step.
    pub protocol: Replication,
    /// Whether its state survives restarts.
    pub durable: bool,
    /// Where its replicas are.
    pub hosts: Vec<HostId>,
    /// The hosts that are about to get one.
    pub coming: Vec<HostId>,
}

/// What one host says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostStatus {
    /// Who says it.
    pub me: HostId,
    /// Why it takes no part in the cluster; none if it does.
    pub absence: Option<String>,
    /// The fingerprint of its program: of its classes, attributes and methods.
    pub program: String,
    /// The release of CMSL that this was built with.
    pub version: String,
    /// How long its disk takes.
    pub writes: WriteTimes,
    /// Nanoseconds by which its system clock is ahead of the median of the clocks that it hears.
    pub clock_difference: i64,
    /// Space on its disk; none if it has no data folder.
    pub disk: Option<DiskSpace>,
    /// The hosts of the cluster and whether `me` hears them.
    pub hosts: Vec<HostInfo>,
    /// The servers that `me` knows to be running, in order.
    pub servers: Vec<ServerStatus>,
    /// The replicas on `me`, the directory's included, in order of servers.
    pub replicas: Vec<ReplicaStatus>,
    /// How `me` sends packets to each other host; empty until a server needs that.
    pub carriers: Vec<(HostId, Carrier)>,
}

/// The views of all reachable hosts, put together.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct ClusterStatus {
    /// All hosts; `alive` means that it answered.
    pub hosts: Vec<HostInfo>,
    /// All servers, the directory first.
    pub servers: Vec<ServerView>,
    /// The hosts that answered and take no part, with the reason.
    pub absent: Vec<(HostId, String)>,
    /// The hosts that answered, with the fingerprints of their programs.
    pub programs: Vec<(HostId, String)>,
    /// The hosts that answered, with what else is known of them.
    pub answered: Vec<(HostId, HostView)>,
}

/// What is known of a host that answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostView {
    /// The release of CMSL that its program was built with.
    pub version: String,
    /// How long its disk takes.
    pub writes: WriteTimes,
    /// Nanoseconds by which its system clock is ahead of the median of the clocks that it hears.
    pub clock_difference: i64,
    /// Space on its disk; none if it has no data folder.
    pub disk: Option<DiskSpace>,
    /// The hosts that answered as well, and do not hear it.
    pub unheard_by: Vec<HostId>,
    /// How it sends packets to each other host; empty until a server needs that.
    pub carriers: Vec<(HostId, Carrier)>,
}

/// Whether calls to a server are answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    /// It has a leader that hears enough of the others, or a member that hears all members.
    Available,
    /// Enough of its replicas answer, and none of them leads yet.
    NoLeader,
    /// Too few of its replicas answer.
    Unavailable,
}

/// A server with what its reachable replicas say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerView {
    /// What the directory says.
    pub about: ServerStatus,
    /// The replica that leads, if any is known to.
    pub leader: Option<HostId>,
    /// The highest issued number among the reachable replicas.
    pub issued: u64,
    /// Whether calls are answered.
    pub availability: Availability,
    /// How many more of its hosts may fail without interrupting it.
    pub effective_tolerance: u32,
    /// The hosts whose replicas are of no help now: they do not answer, have no vote, or the leader
    /// does not hear them.
    pub missing: Vec<HostId>,
    /// Leader changes after the first election, as the reachable replica that saw most counts them.
    pub leader_changes: u64,
    /// The reachable replicas with their hosts.
    pub replicas: Vec<(HostId, ReplicaStatus)>,
}

impl ServerView {
    /// The highest epoch that a member of a server on `protocol logical` is in.
    #[must_use]
    pub fn epoch(&self) -> Option<u64> {
        let members = self.replicas.iter().filter(|(_, replica)| replica.votes);
        let epoch = members.map(|(_, replica)| replica.ballot).max();
        epoch.filter(|_| self.about.protocol == Replication::Logical)
    }

    /// Whether that replica is a member of [this epoch](Self::epoch).
    #[must_use]
    pub fn is_member(&self, replica: &ReplicaStatus) -> bool {
        replica.votes && self.epoch() == Some(replica.ballot)
    }

    /// What the replica on a host says; none if it did not answer.
    #[must_use]
    pub fn replica(&self, host: HostId) -> Option<&ReplicaStatus> {
        found(&self.replicas, host)
    }
}

impl ClusterStatus {
    /// The name of a host.
    #[must_use]
    pub fn host_name(&self, id: HostId) -> &str {
        self.hosts
            .iter()
            .find(|host| host.id == id)
            .map_or("?", |host| &host.name)
    }

    /// The names of hosts, with commas between them.
    #[must_use]
    pub fn names(&self, hosts: &[HostId]) -> String {
        let names: Vec<&str> = hosts.iter().map(|id| self.host_name(*id)).collect();
        names.join(", ")
    }

    /// Why a host takes no part in the cluster; none if it does, or did not answer.
    #[must_use]
    pub fn absence(&self, id: HostId) -> Option<&str> {
        found(&self.absent, id).map(String::as_str)
    }

    /// The fingerprint of a host's program; none if it did not answer.
    #[must_use]
    pub fn program(&self, id: HostId) -> Option<&str> {
        found(&self.programs, id).map(String::as_str)
    }

    /// What else a host said of itself; none if it did not answer.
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

/// A size in the largest binary unit that it reaches, such as `1.5 GiB`.
#[must_use]
pub fn size_text(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(shift, _)| bytes >> shift > 0) {
        Some((shift, unit)) => format!("{:.1} {unit}", bytes as f64 / (1_u64 << shift) as f64),
        None => format!("{bytes} bytes"),
    }
}

/// Lower-case hexadecimal.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// The text as a JSON string.
#[must_use]
pub fn quoted(text: &str) -> String {
    let mut json = String::from("\"");
    for c in text.chars() {
        match c {
            '"' => json.push_str("\\\""),
            '\\' => json.push_str("\\\\"),
            '\n' => json.push_str("\\n"),
            c if u32::from(c) < 0x20 => {
                let _ = write!(json, "\\u{:04x}", u32::from(c));
            }
            c => json.push(c),
        }
    }
    json.push('"');
    json
}
