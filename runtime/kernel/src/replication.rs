//! Everything that the kernel does differently for each replication protocol.
//!
//! A server's directory entry holds a [`ProtocolRecord`], which names its protocol. The rest of the
//! kernel never looks at that name. It asks the record's `Policy`, which one submodule implements
//! for each protocol. The trait has no default methods and the matches below have no wildcards, so
//! a new protocol does not compile until it has answered every question.

mod bft;
mod executive;
mod logical;
mod register;
mod salvage;
#[cfg(test)]
mod tests;

pub(crate) use bft::{CertifiedBackup, byzantine_obstacle, is_byzantine_protocol};
pub(crate) use executive::{DirectoryBackup, directory_voters};
pub(crate) use salvage::Salvager;

use super::directory::{Catalogue, Entry, Layout, PendingMove};
use super::fatal::Fatal;
use super::memory::Room;
use crate::host::failure_detector::FailureDetector;
use cmsl_base::clock::Time;
use cmsl_base::identity::{Configuration, HostId, PublicKey, Replication, ServerId, Signer};
use cmsl_base::replication::Quorum;
use cmsl_base::wire::{Part, Reader, WireError, Writer};
use cmsl_client::call::directory::{DirectoryCall, DirectoryReply, Model, ServerSpec};
use cmsl_net::status::{DiskSpace, ReplicaStatus, ServerView};
use cmsl_object::{Arrival, ServerClass, Service};
use cmsl_protocol::{
    Authority, EndedSessions, Output, Protocol, REPLICAS_MAX, Recovered, ReplicaId, Request,
    Settings, Status,
};
use cmsl_storage::Kept;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// A server's protocol, with the data that the directory stores for that protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProtocolRecord {
    Executive(executive::Record),
    Logical(logical::Record),
    /// `protocol bft`, and `protocol backoff`, which builds on it.
    Bft(bft::Record),
    Register(register::Record),
}

/// The record of the directory itself, and of a durable server with the default protocol.
impl Default for ProtocolRecord {
    fn default() -> Self {
        Self::Executive(executive::Record::default())
    }
}

impl ProtocolRecord {
    /// Returns the record of a new server on `hosts`, each given with its incarnation.
    #[must_use]
    pub fn first(spec: &ServerSpec, hosts: &[(HostId, u64)]) -> Self {
        match spec.protocol {
            Replication::Executive => Self::Executive(executive::Record::first(spec, hosts)),
            Replication::Logical => Self::Logical(logical::Record::first(hosts, false)),
            Replication::Timed => Self::Logical(logical::Record::first(hosts, true)),
            Replication::Bft | Replication::Backoff => Self::byzantine(spec.protocol, 0),
            Replication::Register => Self::Register(register::Record::first(spec, hosts)),
        }
    }

    #[must_use]
    pub fn kind(&self) -> Replication {
        match self {
            Self::Executive(_) => Replication::Executive,
            Self::Logical(record) if record.is_timed => Replication::Timed,
            Self::Logical(_) => Replication::Logical,
            Self::Bft(record) if record.has_terms => Replication::Backoff,
            Self::Bft(_) => Replication::Bft,
            Self::Register(_) => Replication::Register,
        }
    }

    /// Recovers the state machine of a replica, and appends its first outputs to `out`.
    ///
    /// # Errors
    /// Fails if the stored data is damaged.
    pub fn start(&self, start: Start, out: &mut Vec<Output>) -> Result<Box<dyn Protocol>, Fatal> {
        self.policy().start(start, out)
    }

    /// Returns the payload of [`Input::Directory`](cmsl_protocol::Input::Directory) if the
    /// directory decides the membership.
    #[must_use]
    pub fn decision(&self) -> Option<Vec<u8>> {
        self.policy().decision()
    }

    /// Returns the record of a server whose replicas have ended a move, and are now on `hosts`.
    pub(crate) fn after_move(&self, before: &Entry, ended: &PendingMove, hosts: &[HostId]) -> Self {
        match self {
            Self::Executive(record) => Self::Executive(record.after_move(before, ended, hosts)),
            Self::Logical(_) | Self::Bft(_) | Self::Register(_) => self.clone(),
        }
    }

    pub(crate) fn policy(&self) -> &dyn Policy {
        match self {
            Self::Executive(record) => record,
            Self::Logical(record) => record,
            Self::Bft(record) => record,
            Self::Register(record) => record,
        }
    }

    /// Decodes the output of `Policy::write`.
    pub(crate) fn read(kind: Replication, from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match kind {
            Replication::Executive => Self::Executive(executive::Record::read(from)?),
            Replication::Logical => Self::Logical(logical::Record::read(from, false)?),
            Replication::Timed => Self::Logical(logical::Record::read(from, true)?),
            Replication::Bft | Replication::Backoff => Self::read_byzantine(kind, from.varint()?),
            Replication::Register => Self::Register(register::Record::read(from)?),
        })
    }

    /// Like `read`, for a promoted or plain server of a Byzantine cluster.
    pub(crate) fn read_other_model(
        kind: Replication,
        from: &mut Reader<'_>,
    ) -> Result<Self, WireError> {
        match Self::read(kind, from)? {
            Self::Executive(mut record) => {
                record.creator = Some(from.value()?);
                Ok(Self::Executive(record))
            }
            record @ Self::Bft(_) => Ok(record.promoted()),
            Self::Logical(_) | Self::Register(_) => Err(WireError::BadValue("a server's flags")),
        }
    }

    /// Returns the key of the creator of a plain server in a Byzantine cluster.
    pub(crate) fn creator(&self) -> Option<PublicKey> {
        match self {
            Self::Executive(record) => record.creator,
            Self::Logical(_) | Self::Bft(_) | Self::Register(_) => None,
        }
    }
}

const TURNS_PROTOCOL: &str =
    "server turns: it has a protocol of its own, so it takes no `protocol`";

/// The requirements of a new server on its hosts.
pub(crate) struct Requirements {
    pub replicas: u32,
    /// Whether the record names the incarnation of each host, which must then be known.
    pub needs_incarnations: bool,
}

/// Checks that the protocol can run the server in a cluster of `hosts` hosts.
pub(crate) fn requirements(
    spec: &ServerSpec,
    class: &ServerClass,
    hosts: usize,
) -> Result<Requirements, DirectoryReply> {
    match spec.protocol {
        _ if spec.model == Model::Byzantine => Err(bft::needs_byzantine_cluster(spec)),
        Replication::Bft | Replication::Backoff => Err(bft::needs_byzantine_cluster(spec)),
        Replication::Executive => Ok(executive::requirements(spec)),
        _ if class.is_turns() => Err(DirectoryReply::Invalid(TURNS_PROTOCOL.to_owned())),
        Replication::Logical | Replication::Timed => logical::requirements(spec, class, hosts),
        Replication::Register => register::requirements(spec, class),
    }
}

/// Returns the reason why `kernel load` cannot create a server with this protocol.
pub(crate) fn obstacle_to_load(protocol: Replication, is_byzantine: bool) -> Option<String> {
    let why = match protocol {
        Replication::Register => "it has no log in which to send a state; add --protocol executive",
        Replication::Backoff => "its callers execute its calls; add --protocol bft",
        Replication::Bft if !is_byzantine => {
            "that needs a Byzantine cluster; add --protocol executive"
        }
        Replication::Executive | Replication::Logical | Replication::Timed | Replication::Bft => {
            return None;
        }
    };
    Some(format!(
        "a server with protocol {} cannot be loaded, because {why}",
        protocol.name()
    ))
}

/// Returns the model with which `kernel load` creates a server. The directory does not store the declared one.
pub(crate) fn load_model(protocol: Replication) -> Model {
    match protocol.quorum() == Quorum::Byzantine {
        true => Model::Byzantine,
        false => Model::Crash,
    }
}

/// Returns the replicas whose data a server keeps if it is rolled back to an earlier program.
pub(crate) fn kept_in_rollback(view: &ServerView) -> Vec<&ReplicaStatus> {
    let replicas = view.replicas.iter().map(|(_, replica)| replica);
    match view.about.protocol {
        Replication::Executive
        | Replication::Bft
        | Replication::Backoff
        | Replication::Register => replicas.collect(),
        Replication::Logical | Replication::Timed => {
            Vec::from_iter(logical::donor_of_rollback(replicas))
        }
    }
}

/// The kernel's side of a protocol, for one server.
pub(crate) trait Policy {
    fn properties(&self) -> &'static Properties;

    /// Encodes the record, without the name of its protocol.
    fn write(&self, to: &mut Writer);

    /// Recovers the local state machine, and appends its first outputs to `out`.
    fn start(&self, start: Start, out: &mut Vec<Output>) -> Result<Box<dyn Protocol>, Fatal>;

    /// Returns the hosts that must keep a replica even if the entry's `hosts` omits them.
    fn members(&self) -> Vec<HostId>;

    /// Whether this incarnation of a host has a replica.
    fn has_replica(&self, entry: &Entry, host: HostId, incarnation: u64) -> bool;

    /// Whether a host without a replica can tell that the server will never be available again.
    /// `has_ended` says whether an incarnation of a host is known to have ended. By default, new replicas
    /// start and declare the loss themselves.
    fn is_lost(&self, _entry: &Entry, _has_ended: &dyn Fn(HostId, u64) -> bool) -> bool {
        false
    }

    /// Whether atomic blocks can call the server. Its leader must be able to park a request at a lock.
    fn takes_blocks(&self) -> bool {
        false
    }

    /// Whether a replica has learnt of a later record from its peers. Its host must not close it on
    /// the evidence of this one.
    fn is_outdated(&self, _status: &Status) -> bool {
        false
    }

    /// Returns the record of the server with another tolerance, or the reason why it cannot change.
    fn with_tolerance(&self, entry: &Entry, tolerance: u32) -> Result<ProtocolRecord, String>;

    /// Returns a substitute for a request of the protocol itself, with which a read-only client can
    /// complete a read although it may store nothing.
    fn for_reader(&self, _call: &[u8]) -> Option<Vec<u8>> {
        None
    }

    /// Returns the call with which the directory's leader replaces a lost or leaving host, or adds or
    /// removes replicas, if that is needed and possible.
    fn next_move(&self, entry: &Entry, cluster: &ClusterView<'_>) -> Option<DirectoryCall>;

    /// Returns the call that moves a replica from one host to another, unless the protocol cannot.
    fn relocation(&self, entry: &Entry, from: HostId, to: HostId) -> Option<DirectoryCall>;

    /// Returns the hosts that are receiving or giving up a replica.
    fn moving_hosts(&self, entry: &Entry, catalogue: &Catalogue) -> Vec<HostId>;

    /// Returns the membership that the local replica should establish for a move without a number.
    fn target(
        &self,
        _entry: &Entry,
        _catalogue: &Catalogue,
        _status: &Status,
    ) -> Option<Vec<HostId>> {
        None
    }

    /// Returns the call that reports a membership that the replicas have committed without a number.
    fn report(&self, _entry: &Entry, _status: &Status) -> Option<DirectoryCall> {
        None
    }

    /// Returns the payload of [`Input::Directory`](cmsl_protocol::Input::Directory) if the
    /// directory decides the membership. The entry's `hosts` is then the target membership.
    fn decision(&self) -> Option<Vec<u8>>;

    /// Applies a replica's proposal to the record. Returns `None` if it is rejected.
    fn after(&self, proposal: &[u8]) -> Option<ProtocolRecord>;

    /// Returns a host that is short of disk space and without which the server cannot commit.
    fn blocking_disk(&self, entry: &Entry, disks: &Disks<'_>) -> Option<ShortDisk>;

    /// Describes the membership of a server without a leader for the host's log, which gets a line
    /// whenever this text changes.
    fn describe(&self, replica: &ReplicaStatus, members: &[&str]) -> Option<String>;

    /// Prepares a server's part of a backup for `state_in` and `restore`. Only a part with commands after
    /// its snapshot changes. `build` is as in [`Start`].
    fn complete(&self, backup: Part, _class: &ServerClass, _build: u64) -> Result<Part, String> {
        Ok(backup)
    }

    /// Whether a server's part of a backup has calls that the result of `state_in` lacks.
    fn has_calls_after_state(&self, _backup: &Part) -> bool {
        false
    }

    /// Extracts the service's state from a server's part of a backup.
    fn state_in(&self, backup: &Part) -> Result<Part, WireError>;

    /// Returns the record of the server after it has been restored on `host` alone.
    fn alone(&self, host: HostId) -> ProtocolRecord;

    /// Converts a server's part of a backup into the first snapshot of its only replica.
    fn restore(
        &self,
        backup: &Part,
        host: HostId,
        ended: EndedSessions,
    ) -> Result<Vec<Part>, WireError>;
}

/// The properties of a protocol that affect how the kernel runs a replica.
#[derive(Debug)]
pub(crate) struct Properties {
    /// Whether the kernel compares hashes of the replicas' states, because the protocol does not
    /// detect divergence itself.
    pub needs_comparison: bool,
    /// Whether a replica must stop serving while its disk is full, because its peers do not exclude
    /// it.
    pub yields_on_full_disk: bool,
    /// Distance by which a read-only call moves the upper bound of `now ()` ahead of the clock.
    pub clock_lead: Duration,
    /// Replaces `clock_lead` for a class whose methods call other servers.
    pub caller_clock_lead: Duration,
    /// How a replica whose data is missing recovers, for the host's log.
    pub after_data_loss: &'static str,
    /// How a replica whose data folder was copied recovers, for the host's log.
    pub after_copy: &'static str,
    /// Whether a replica regains its vote only once it has caught up. The host logs only such votes.
    pub votes_once_caught_up: bool,
    /// Whether calls that change the state are entered in a log. Otherwise the protocol gets every call
    /// as a read, because running it changes nothing.
    pub has_log: bool,
    /// Creates the empty object that holds a replica's state and runs its methods.
    pub service: fn(&ServerClass, Arrival) -> Box<dyn Service>,
}

/// [`ProtocolRecord::start`], or a simulation's replacement for it, which can change the settings and
/// wrap the state machine.
pub type Starter = Arc<
    dyn Fn(&ProtocolRecord, Start, &mut Vec<Output>) -> Result<Box<dyn Protocol>, Fatal>
        + Send
        + Sync,
>;

/// The inputs for starting a state machine.
pub struct Start {
    pub server: ServerId,
    pub me: ReplicaId,
    /// The incarnation of this host.
    pub incarnation: u64,
    /// The replicas with which the server was created.
    pub first: Vec<ReplicaId>,
    /// The replicas to ask for the current membership.
    pub contacts: Vec<ReplicaId>,
    /// A hash of the code that the server's methods can run.
    pub build: u64,
    pub stored: Recovered,
    pub kept: Kept,
    pub is_volatile: bool,
    /// Capacity of the host's receive buffer, in packets.
    pub receive_packets: usize,
    pub settings: Settings,
    pub seed: u64,
    pub now: Time,
    /// `None` unless the cluster is Byzantine.
    pub credentials: Option<Credentials>,
}

/// The inputs that a replica in a Byzantine cluster needs in addition to [`Start`].
pub struct Credentials {
    /// The key of this host.
    pub signer: Signer,
    /// The id of the build that this host runs.
    pub build: u64,
    /// The keys and configurations that the host knows.
    pub authority: Arc<Authority>,
    /// The committed configurations, among which is that of the server's creation.
    pub history: Vec<Arc<Configuration>>,
    /// The server's first request. `None` for the directory.
    pub constructor: Option<Request>,
    /// Whether the operator has declared that a copied data folder is complete.
    pub trusts_copy: bool,
}

/// A host's view of the cluster, from which it decides where replicas move.
pub(crate) struct ClusterView<'a> {
    pub catalogue: &'a Catalogue,
    /// The hosts of the cluster, ordered by id.
    pub hosts: Vec<HostId>,
    pub detector: &'a FailureDetector,
    pub classes: &'static [ServerClass],
    pub room: &'a Room,
    pub replace_after: Duration,
    pub now: Time,
}

impl ClusterView<'_> {
    fn is_reachable(&self, host: HostId) -> bool {
        self.detector.is_alive(host)
    }

    /// Whether `host` can take a new replica of a server.
    fn is_spare(&self, entry: &Entry, host: HostId) -> bool {
        self.stays(host) && self.is_reachable(host) && !entry.hosts.contains(&host)
            // A replica that is on its way out needs no more memory to stay.
            && (self.room.fits(entry.id, host) || entry.all_hosts().contains(&host))
    }

    fn silent_for(&self, host: HostId) -> Duration {
        self.detector.silent_for(host, self.now)
    }

    /// Whether `host` has been unreachable for so long that it counts as lost.
    pub(crate) fn is_lost(&self, host: HostId) -> bool {
        self.silent_for(host) > self.replace_after
    }

    /// Returns the host that should give up its replica, if a server has more than its target number.
    fn surplus(&self, entry: &Entry) -> Option<HostId> {
        let has_surplus = entry.hosts.len() > self.catalogue.replicas(entry).into();
        // Among equals, `max_by_key` takes the last, which is the least preferred.
        let hosts = entry.hosts.iter().copied().filter(|_| has_surplus);
        hosts.max_by_key(|host| (!self.is_reachable(*host), !self.stays(*host)))
    }

    /// Returns the call that removes a surplus replica, if the directory decides the membership.
    fn place_without_surplus(&self, entry: &Entry) -> Option<DirectoryCall> {
        let (surplus, mut hosts) = (self.surplus(entry)?, entry.hosts.clone());
        hosts.retain(|host| *host != surplus);
        Some(DirectoryCall::Place(entry.id, hosts))
    }

    /// Whether a server cannot leave its hosts, because it holds `extern` objects or its class is unknown.
    pub(crate) fn is_bound(&self, entry: &Entry) -> bool {
        let class = self.classes.iter().find(|it| it.is_called(&entry.class));
        class.is_none_or(|class| class.unreplicable)
    }

    /// Ranks a host for a new replica of a server, best first: by the server's affinity, then by load.
    fn rank(&self, entry: &Entry, host: HostId) -> impl Ord + use<> {
        let preference = entry.preferred().iter().position(|it| *it == host);
        let array = entry.array().map(|array| {
            if array.layout == Layout::Keyed {
                let partitions = self.catalogue.elements(array);
                return partitions.filter(|it| self.is_on(it, host)).count();
            }
            // The hosts of a longer array repeat.
            let elements = self.catalogue.elements(array).take(REPLICAS_MAX);
            let is_of_its_group = |it: &Arc<Entry>| match array.layout {
                Layout::Together => true,
                Layout::Spread | Layout::Keyed => false,
                Layout::Partitioned => it.hosts.iter().any(|host| entry.hosts.contains(host)),
            };
            // A host of the server's group is best, and one of another group is worst.
            let ranks = elements
                .filter(|it| self.is_on(it, host))
                .map(|it| if is_of_its_group(it) { 0 } else { 2 });
            ranks.min().unwrap_or(1)
        });
        // Partitions use all preferred hosts before any other.
        let is_last_resort = entry.partitions().is_some() && preference.is_none();
        let preference = preference.unwrap_or(usize::MAX);
        (
            is_last_resort,
            array,
            preference,
            self.catalogue.load(host),
            host,
        )
    }

    /// Whether a server has a replica on `host`, or is about to get one there.
    fn is_on(&self, entry: &Entry, host: HostId) -> bool {
        let coming = self.catalogue.coming(entry.id);
        entry.hosts.contains(&host) || coming.is_some_and(|it| it.hosts.contains(&host))
    }

    /// Whether `host` belongs to the cluster and is not leaving.
    pub(crate) fn stays(&self, host: HostId) -> bool {
        let member = self.catalogue.members().get(host);
        self.hosts.contains(&host) && !member.is_some_and(|member| member.leaves)
    }
}

/// A host that is short of disk space.
pub(crate) type ShortDisk = (HostId, DiskSpace);

/// A host's view of the free disk space in the cluster.
pub(crate) struct Disks<'a> {
    /// Returns a short host among the given ones if fewer than the given number are up and have
    /// space.
    pub short_among: &'a dyn Fn(&[HostId], usize) -> Option<ShortDisk>,
    /// The voters of the directory.
    pub directory: &'a [HostId],
}

impl Disks<'_> {
    fn blocking_majority_of(&self, hosts: &[HostId]) -> Option<ShortDisk> {
        (self.short_among)(hosts, hosts.len() / 2 + 1)
    }
}

/// Implements [`Policy::relocation`] for a protocol whose membership the directory decides.
fn place_instead(entry: &Entry, from: HostId, to: HostId) -> DirectoryCall {
    let others = entry.hosts.iter().copied().filter(|host| *host != from);
    DirectoryCall::Place(entry.id, others.chain([to]).collect())
}

/// Returns the hosts that are in only one of the entry's target membership and `members`.
fn differing_hosts(entry: &Entry, members: impl IntoIterator<Item = ReplicaId>) -> Vec<HostId> {
    let members = BTreeSet::from_iter(hosts_of(members));
    let target = BTreeSet::from_iter(entry.hosts.iter().copied());
    target.symmetric_difference(&members).copied().collect()
}

fn hosts_of(replica_ids: impl IntoIterator<Item = ReplicaId>) -> Vec<HostId> {
    replica_ids.into_iter().map(|id| HostId(id.0)).collect()
}
