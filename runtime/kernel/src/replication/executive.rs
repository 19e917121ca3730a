//! The kernel's side of `protocol executive`, which the directory uses too.
//!
//! The replicas change their membership with commands of their own. To move a replica, the
//! directory records the move, the server's leader carries it out, and that leader then reports the
//! new membership to the directory.

use super::{
    ClusterView, Disks, Policy, Properties, ProtocolRecord, Requirements, ShortDisk, Start,
    hosts_of,
};
use crate::directory::{Catalogue, Entry, PendingMove};
use crate::fatal::Fatal;
use cmsl_base::identity::{HostId, PublicKey, ServerId};
use cmsl_base::sorted::Sort;
use cmsl_base::wire::{Part, Reader, Wire, WireError, Writer};
use cmsl_client::call::directory::{DirectoryCall, ServerSpec};
use cmsl_net::status::ReplicaStatus;
use cmsl_object::ServerClass;
use cmsl_protocol::executive::{Announce, Backup, Config, Configuration, Executive};
use cmsl_protocol::{EndedSessions, Output, Protocol, REPLICAS_MAX, ReplicaId, Status};
use cmsl_storage::Kept;
use std::time::Duration;

/// The directory's part of a backup.
pub(crate) type DirectoryBackup = Backup;

/// After a leader change, `now ()` jumps ahead by up to this much.
const CLOCK_LEAD: Duration = Duration::from_secs(1);

const PROPERTIES: Properties = Properties {
    needs_comparison: true,
    yields_on_full_disk: true,
    clock_lead: CLOCK_LEAD,
    caller_clock_lead: CLOCK_LEAD,
    after_copy: "it does not vote until it has caught up with all other replicas",
    after_data_loss: "it does not vote until it has caught up with all other replicas",
    votes_once_caught_up: true,
    has_log: true,
    service: |class, _| (class.blank)(),
};

/// The directory's data for one server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// For a server that is not durable, the incarnation of each of its hosts.
    incarnations: Vec<u64>,
    /// For a plain server in a Byzantine cluster, the key that may sign its grants.
    pub(super) creator: Option<PublicKey>,
}

impl ProtocolRecord {
    /// Returns the record of a plain server in a Byzantine cluster, whose host has this incarnation.
    pub(crate) fn plain(incarnation: u64, creator: PublicKey) -> Self {
        Self::Executive(Record {
            incarnations: vec![incarnation],
            creator: Some(creator),
        })
    }
}

impl Record {
    pub(super) fn first(spec: &ServerSpec, hosts: &[(HostId, u64)]) -> Self {
        let bound = hosts.iter().filter(|_| !spec.durable);
        let incarnations = bound.map(|(_, incarnation)| *incarnation).collect();
        Self::of(incarnations)
    }

    fn of(incarnations: Vec<u64>) -> Self {
        Self {
            incarnations,
            creator: None,
        }
    }

    pub(super) fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        from.value().map(Self::of)
    }

    pub(super) fn after_move(&self, before: &Entry, ended: &PendingMove, hosts: &[HostId]) -> Self {
        let incarnation = |host: &HostId| {
            let old = before.hosts.iter().zip(&self.incarnations);
            let mut all = old.chain(ended.hosts.iter().zip(&ended.incarnations));
            all.find(|(it, _)| *it == host).map_or(0, |(_, it)| *it)
        };
        let bound = hosts.iter().filter(|_| !before.durable);
        Self::of(bound.map(incarnation).collect())
    }
}

/// Whether a host has lost its replica of a server in memory by a restart.
fn has_forgotten(host: HostId, entry: &Entry, cluster: &ClusterView<'_>) -> bool {
    let incarnation = cluster.detector.incarnation(host);
    cluster.is_reachable(host)
        && incarnation != 0
        && !entry.policy().has_replica(entry, host, incarnation)
}

pub(super) fn requirements(spec: &ServerSpec) -> Requirements {
    let least = spec.tolerance.saturating_mul(2).saturating_add(1);
    Requirements {
        replicas: spec.replicas.max(least),
        needs_incarnations: !spec.durable,
    }
}

impl Policy for Record {
    fn properties(&self) -> &'static Properties {
        &PROPERTIES
    }

    fn write(&self, to: &mut Writer) {
        self.incarnations.write(to);
        self.creator.iter().for_each(|key| key.write(to));
    }

    fn start(&self, start: Start, out: &mut Vec<Output>) -> Result<Box<dyn Protocol>, Fatal> {
        let first = Configuration::new(start.first).ok_or(Fatal::InvalidGroup(start.server))?;
        // Consecutive servers get different leaders. The directory starts with the first host.
        let members = first.replica_ids().len() as u64;
        let first_leader = start.server.0.saturating_sub(1) % members;
        let config = Config {
            first_leader: usize::try_from(first_leader).unwrap_or(0),
            // The hosts act on the directory's commits, for example by starting replicas.
            announce: match start.server {
                ServerId::DIRECTORY => Announce::Promptly,
                _ => Announce::Piggybacked,
            },
            contacts: start.contacts,
            voter: start.kept == Kept::All,
            has_lost_data: start.kept == Kept::Lost,
            is_recovering: start.kept == Kept::Copy,
            settings: start.settings,
            has_all_contacts: false,
            ..Config::new(start.me, first)
        };
        match Executive::recover(config, start.seed, start.now, &start.stored, out) {
            Ok(machine) => Ok(Box::new(machine)),
            Err(why) => Err(Fatal::DamagedLog(start.server, why)),
        }
    }

    fn members(&self) -> Vec<HostId> {
        Vec::new()
    }

    fn takes_blocks(&self) -> bool {
        true
    }

    fn has_replica(&self, entry: &Entry, host: HostId, incarnation: u64) -> bool {
        let position = entry.hosts.iter().position(|listed| *listed == host);
        // In-memory state is lost with the incarnation that held it.
        position.is_some_and(|at| entry.durable || self.incarnations.get(at) == Some(&incarnation))
    }

    fn is_lost(&self, entry: &Entry, has_ended: &dyn Fn(HostId, u64) -> bool) -> bool {
        let replicas = entry.hosts.iter().zip(&self.incarnations);
        let lost = replicas.filter(|(host, incarnation)| has_ended(**host, **incarnation));
        2 * lost.count() >= entry.hosts.len()
    }

    fn with_tolerance(&self, entry: &Entry, _tolerance: u32) -> Result<ProtocolRecord, String> {
        match entry.durable {
            true => Ok(ProtocolRecord::Executive(self.clone())),
            false => Err("it is not durable, so its number of replicas is fixed".to_owned()),
        }
    }

    fn next_move(&self, entry: &Entry, cluster: &ClusterView<'_>) -> Option<DirectoryCall> {
        let catalogue = cluster.catalogue;
        let is_gone = |host: &HostId| is_gone(*host, cluster);
        let comes =
            |coming: &PendingMove| !coming.hosts.is_empty() && !coming.hosts.iter().any(is_gone);
        let pending = catalogue.coming(entry.id);
        if let Some(pending) = pending.filter(|_| catalogue.numbers_moves()) {
            let number = catalogue.moves(entry.id)?.number;
            let is_due = !pending.is_cancelled && is_futile(pending, entry, cluster);
            return is_due.then_some(DirectoryCall::CancelMove(entry.id, number));
        }
        if pending.is_some_and(comes) || catalogue.must_await_move(entry) {
            return None;
        }
        if let Some(surplus) = cluster.surplus(entry) {
            let (hosts, instead_of) = (Vec::new(), Some(surplus));
            let is_pending =
                pending.is_some_and(|it| it.hosts == hosts && it.instead_of == instead_of);
            return (!is_pending).then_some(DirectoryCall::Move {
                server: entry.id,
                hosts,
                instead_of,
            });
        }
        let hosts = entry.hosts.iter().copied();
        let mut movable = hosts.filter(|_| entry.durable || catalogue.numbers_moves());
        let forgotten = movable
            .clone()
            .find(|it| has_forgotten(*it, entry, cluster));
        let instead_of = forgotten.or_else(|| movable.find(is_gone));
        let wanted = match instead_of {
            Some(_) => 1,
            None => usize::from(catalogue.replicas(entry)) - entry.hosts.len(),
        };
        if wanted == 0 || cluster.is_bound(entry) {
            return None;
        }
        let runs = |host: &&HostId| {
            cluster.is_reachable(**host)
                && self.has_replica(entry, **host, cluster.detector.incarnation(**host))
        };
        if entry.hosts.iter().filter(runs).count() <= entry.hosts.len() / 2 {
            // Without a quorum the membership change could not commit.
            return None;
        }
        let hosts = match forgotten {
            // A forgotten replica is removed, and the next move adds it to the same host. That host is thus
            // not ready until the server can survive the restart of another.
            Some(_) => Vec::new(),
            None => choose_targets(entry, cluster, wanted, instead_of),
        };
        (!hosts.is_empty() || forgotten.is_some()).then_some(DirectoryCall::Move {
            server: entry.id,
            hosts,
            instead_of,
        })
    }

    fn relocation(&self, entry: &Entry, from: HostId, to: HostId) -> Option<DirectoryCall> {
        entry.durable.then(|| DirectoryCall::Move {
            server: entry.id,
            hosts: vec![to],
            instead_of: Some(from),
        })
    }

    fn moving_hosts(&self, entry: &Entry, catalogue: &Catalogue) -> Vec<HostId> {
        let coming = catalogue.coming(entry.id).into_iter();
        coming
            .flat_map(|it| it.hosts.iter().copied().chain(it.instead_of))
            .collect()
    }

    fn target(&self, entry: &Entry, catalogue: &Catalogue, status: &Status) -> Option<Vec<HostId>> {
        let coming = catalogue.coming(entry.id).filter(|_| status.serves)?;
        Some(coming.applied_to(&hosts_of(status.replica_ids.iter().copied())))
    }

    fn report(&self, entry: &Entry, status: &Status) -> Option<DirectoryCall> {
        let (server, hosts) = (entry.id, hosts_of(status.replica_ids.iter().copied()));
        let mut known = entry.hosts.clone();
        known.order();
        let is_current = status.serves && !status.changes_members && status.last_move.number == 0;
        (is_current && known != hosts).then_some(DirectoryCall::Moved { server, hosts })
    }

    fn decision(&self) -> Option<Vec<u8>> {
        None
    }

    fn after(&self, _proposal: &[u8]) -> Option<ProtocolRecord> {
        None
    }

    fn blocking_disk(&self, entry: &Entry, disks: &Disks<'_>) -> Option<ShortDisk> {
        disks.blocking_majority_of(&entry.hosts)
    }

    fn describe(&self, _replica: &ReplicaStatus, _members: &[&str]) -> Option<String> {
        None
    }

    fn complete(&self, part: Part, class: &ServerClass, _: u64) -> Result<Part, String> {
        let read = Backup::read_with_deltas(&part).map_err(|why| why.to_string())?;
        let (backup, Some(deltas)) = read else {
            return Ok(part);
        };
        let mut service = (class.blank)();
        // The log may hold attributes that a later command has rolled back.
        service.skip_surplus();
        if !backup.state().is_empty() {
            service
                .restore(backup.state())
                .map_err(|why| why.to_string())?;
        }
        for delta in deltas {
            service.apply(&delta).map_err(|why| why.to_string())?;
            service.discard_undo();
        }
        if service.surplus().is_some() {
            return Err("the stored data has attributes that this program lacks".to_owned());
        }
        service.review().map_err(|why| why.to_string())?;
        Ok(backup
            .with_state(service.snapshot().into())
            .to_bytes()
            .into())
    }

    fn state_in(&self, backup: &Part) -> Result<Part, WireError> {
        Ok(Backup::read(backup)?.state().clone())
    }

    fn alone(&self, _host: HostId) -> ProtocolRecord {
        ProtocolRecord::Executive(self.clone())
    }

    fn restore(
        &self,
        backup: &Part,
        host: HostId,
        ended: EndedSessions,
    ) -> Result<Vec<Part>, WireError> {
        Ok(Backup::read(backup)?.bootstraps(ReplicaId(host.0), ended))
    }
}

fn is_gone(host: HostId, cluster: &ClusterView<'_>) -> bool {
    !cluster.stays(host) || cluster.is_lost(host)
}

/// Returns the hosts for up to `wanted` new replicas.
fn choose_targets(
    entry: &Entry,
    cluster: &ClusterView<'_>,
    wanted: usize,
    instead_of: Option<HostId>,
) -> Vec<HostId> {
    let spares = cluster
        .hosts
        .iter()
        .filter(|host| !is_gone(**host, cluster) && cluster.is_spare(entry, **host));
    let mut hosts: Vec<HostId> = spares.copied().collect();
    let returns = |host| !entry.durable && cluster.catalogue.is_former(entry.id, host);
    let returning = cluster
        .hosts
        .iter()
        .filter(|it| cluster.is_reachable(**it) && cluster.room.may_fit(entry.id, **it));
    let returning = returning
        .filter(|it| returns(**it) && !is_gone(**it, cluster) && !entry.hosts.contains(it));
    if instead_of.is_none() && returning.count() >= wanted {
        // Such a host is no spare until it has reported its memory.
        hosts.retain(|host| returns(*host));
    }
    hosts.order_by_key(|host| (!returns(*host), cluster.rank(entry, *host)));
    if instead_of.is_none() && hosts.len() < wanted {
        // There are too few hosts to add all missing replicas, so keep the total odd. An even
        // total, such as 4, tolerates no more failures than 3, but has more hosts that can
        // fail.
        let count = entry.hosts.len() + hosts.len();
        if count.is_multiple_of(2) {
            hosts.pop();
        }
    }
    hosts.truncate(wanted);
    hosts
}

/// Whether a pending move has lost one of its targets, or no longer removes the right replica.
fn is_futile(pending: &PendingMove, entry: &Entry, cluster: &ClusterView<'_>) -> bool {
    let is_gone = |&host: &HostId| {
        let incarnation = cluster.detector.incarnation(host);
        let has_restarted = incarnation != 0 && !pending.is_for(host, incarnation);
        !cluster.stays(host) || cluster.is_lost(host) || has_restarted
    };
    match pending.hosts[..] {
        [] => entry.durable && cluster.surplus(entry) != pending.instead_of,
        _ => pending.hosts.iter().any(is_gone),
    }
}

/// Returns the target voters of the directory, given the current ones, or `None` if the cluster
/// still has its initial hosts.
///
/// The number of voters is odd, so that in a cluster of two hosts the loss of the second does not
/// stop the first.
pub(crate) fn directory_voters(
    voters: &[HostId],
    cluster: &ClusterView<'_>,
) -> Option<Vec<HostId>> {
    let members = cluster.catalogue.members();
    if members.has_initial_members() {
        return None;
    }
    let hosts = members.joined().filter(|(_, member)| !member.leaves);
    let mut hosts: Vec<HostId> = hosts.map(|(id, _)| id).collect();
    hosts.order_by_key(|&host| {
        let is_unreachable = !cluster.is_reachable(host);
        (
            cluster.is_lost(host),
            !voters.contains(&host),
            is_unreachable,
            host,
        )
    });
    hosts.truncate(REPLICAS_MAX);
    hosts.truncate(
        hosts
            .len()
            .checked_sub(usize::from(hosts.len().is_multiple_of(2)))?,
    );
    Some(hosts)
}
