//! The kernel's side of `protocol logical` and `protocol timed`.
//!
//! The directory stores each server's *group*, which is the record of its epochs and their members.
//! The `hosts` of the entry are the *target hosts*, on which the members should eventually run.
//! Replicas propose changes of the group to the directory, and receive the group once the change is
//! committed. The host that leads the directory assigns a *spare* in place of a target host that is
//! unreachable or leaving.

use super::{
    ClusterView, Disks, Policy, Properties, ProtocolRecord, Requirements, ShortDisk, Start,
    hosts_of,
};
use crate::directory::{Catalogue, Entry};
use crate::fatal::Fatal;
use cmsl_base::identity::HostId;
use cmsl_base::wire::{Part, Reader, Wire, WireError, Writer};
use cmsl_client::call::directory::{DirectoryCall, DirectoryReply, ServerSpec};
use cmsl_net::status::{ReplicaStatus, Unreadable};
use cmsl_object::ServerClass;
use cmsl_protocol::logical::{Backup, Config, Group, Logical, Member, Proposal, Storage};
use cmsl_protocol::{EndedSessions, Output, Protocol, REPLICAS_MAX, ReplicaId, Status};
use cmsl_storage::Kept;
use std::time::Duration;

/// A host that is no longer a member and has been unreachable for this long is replaced by a spare.
const SPARE_AFTER: Duration = Duration::from_millis(500);

const PROPERTIES: Properties = Properties {
    // The members compare their results themselves.
    needs_comparison: false,
    // The other members exclude a replica whose writes take too long.
    yields_on_full_disk: false,
    // Short, because `now ()` jumps to the bound in every modifying call.
    clock_lead: Duration::from_millis(250),
    // Every `now ()` of such a class is a recorded value, so reads would gain nothing.
    caller_clock_lead: Duration::ZERO,
    after_copy: "it does not vote until it has caught up with all other replicas",
    after_data_loss: "it copies the state from a member",
    // A replica that regains its vote may not have the state yet, and the log line for each epoch
    // names the members anyway.
    votes_once_caught_up: false,
    has_log: true,
    service: |class, _| (class.blank)(),
};

/// A change would jump to a bound ahead of the clock, and no wait covers that time.
const TIMED: Properties = Properties {
    clock_lead: Duration::ZERO,
    ..PROPERTIES
};

const OTHER_BUILD_ADVICE: &str = "; this replica is waiting, because a different version of the \
                                  program stored calls that only that version can execute. If no \
                                  host runs that version any more, start it once and stop it with \
                                  SIGTERM while the disk has space for a snapshot, after \
                                  `kernel abandon` if a method or a migration is endless. If \
                                  release 0.2.0 stored the calls and the source code is unchanged, \
                                  start with CMSL_ASSUME_UNCHANGED=1";

/// The directory's data for one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub(super) group: Group,
    /// Whether the protocol is `timed`. It is stored as the name of the protocol.
    pub(super) is_timed: bool,
}

impl Record {
    pub(super) fn first(hosts: &[(HostId, u64)], is_timed: bool) -> Self {
        let member = |&(host, incarnation): &(HostId, u64)| Member {
            replica_id: ReplicaId(host.0),
            incarnation,
        };
        let group = Group::new(hosts.iter().map(member).collect());
        Self { group, is_timed }
    }

    pub(super) fn read(from: &mut Reader<'_>, is_timed: bool) -> Result<Self, WireError> {
        if !from.value::<Vec<u64>>()?.is_empty() {
            return Err(WireError::BadValue("the incarnations of a server"));
        }
        from.value().map(|group| Self { group, is_timed })
    }
}

pub(super) fn requirements(
    spec: &ServerSpec,
    about: &ServerClass,
    hosts: usize,
) -> Result<Requirements, DirectoryReply> {
    let (class, tolerance) = (&spec.class, spec.tolerance);
    let protocol = spec.protocol.name();
    if about.calls_rust || about.unreplicable {
        return Err(DirectoryReply::Invalid(format!(
            "server {class}: protocol {protocol} runs methods at every replica, so they cannot call `extern` code"
        )));
    }
    // A new epoch needs a majority of the directory.
    let needed = 2 * u64::from(tolerance) + 1;
    if (hosts as u64) < needed {
        return Err(DirectoryReply::Exhausted(format!(
            "server {class}: {needed} hosts are needed, {hosts} available"
        )));
    }
    let replicas = spec.replicas.max(tolerance + 1);
    // Stay below the maximum, because a move temporarily adds one member.
    if (REPLICAS_MAX..=hosts).contains(&(replicas as usize)) {
        return Err(DirectoryReply::Invalid(format!(
            "server {class}: protocol {protocol} has fewer than {REPLICAS_MAX} replicas"
        )));
    }
    Ok(Requirements {
        replicas,
        needs_incarnations: true,
    })
}

/// Returns the replica whose state the others copy after a rollback: the one that loses least among
/// those with the longest history.
pub(super) fn donor_of_rollback<'a>(
    replicas: impl Iterator<Item = &'a ReplicaStatus>,
) -> Option<&'a ReplicaStatus> {
    replicas.max_by_key(|replica| match &replica.unreadable {
        None => (replica.issued, 3),
        // Such a replica cannot tell what its calls have stored.
        Some(report) if report.reason == Unreadable::OTHER_BUILD => (report.stored, 0),
        Some(report) => (report.stored, 1 + u8::from(!report.surplus.is_empty())),
    })
}

impl Policy for Record {
    fn properties(&self) -> &'static Properties {
        if self.is_timed { &TIMED } else { &PROPERTIES }
    }

    fn write(&self, to: &mut Writer) {
        // The stored format has an empty list of incarnations here.
        Vec::<u64>::new().write(to);
        self.group.write(to);
    }

    fn start(&self, start: Start, out: &mut Vec<Output>) -> Result<Box<dyn Protocol>, Fatal> {
        let config = Config {
            me: Member {
                replica_id: start.me,
                incarnation: start.incarnation,
            },
            group: self.group.clone(),
            build: start.build,
            storage: match start.kept {
                _ if start.is_volatile => Storage::Volatile,
                Kept::All => Storage::Whole,
                Kept::Copy => Storage::Copied,
                Kept::Lost => Storage::Lost,
            },
            is_timed: self.is_timed,
            receive_packets: start.receive_packets,
            settings: start.settings,
        };
        match Logical::recover(config, start.seed, start.now, &start.stored, out) {
            Ok(machine) => Ok(Box::new(machine)),
            Err(why) => Err(Fatal::DamagedLog(start.server, why)),
        }
    }

    fn members(&self) -> Vec<HostId> {
        hosts_of(self.group.replica_ids())
    }

    fn has_replica(&self, entry: &Entry, host: HostId, _incarnation: u64) -> bool {
        entry.all_hosts().contains(&host)
    }

    fn is_outdated(&self, status: &Status) -> bool {
        status.round > self.group.active.number
    }

    fn with_tolerance(&self, _entry: &Entry, _tolerance: u32) -> Result<ProtocolRecord, String> {
        Ok(ProtocolRecord::Logical(self.clone()))
    }

    fn next_move(&self, entry: &Entry, cluster: &ClusterView<'_>) -> Option<DirectoryCall> {
        if let Some(call) = cluster.place_without_surplus(entry) {
            return Some(call);
        }
        let (catalogue, members) = (cluster.catalogue, self.members());
        let is_gone = |&host: &HostId| {
            !cluster.stays(host)
                || (!members.contains(&host) && cluster.silent_for(host) > SPARE_AFTER)
        };
        let mut hosts = entry.hosts.clone();
        if hosts.len() >= usize::from(catalogue.replicas(entry)) {
            hosts.remove(hosts.iter().position(is_gone)?);
        }
        let spares = cluster
            .hosts
            .iter()
            .copied()
            .filter(|&host| cluster.is_spare(entry, host));
        hosts
            .push(spares.min_by_key(|host| (!members.contains(host), cluster.rank(entry, *host)))?);
        Some(DirectoryCall::Place(entry.id, hosts))
    }

    fn relocation(&self, entry: &Entry, from: HostId, to: HostId) -> Option<DirectoryCall> {
        (!self.group.is_lost()).then(|| super::place_instead(entry, from, to))
    }

    fn moving_hosts(&self, entry: &Entry, _: &Catalogue) -> Vec<HostId> {
        // A server whose state is lost never completes a move, and must not hold up its hosts.
        match self.group.is_lost() {
            true => Vec::new(),
            false => super::differing_hosts(entry, self.group.active.replica_ids()),
        }
    }

    fn decision(&self) -> Option<Vec<u8>> {
        Some(self.group.to_bytes())
    }

    fn after(&self, proposal: &[u8]) -> Option<ProtocolRecord> {
        let group = self.group.after(&Proposal::from_bytes(proposal).ok()?)?;
        Some(ProtocolRecord::Logical(Self { group, ..*self }))
    }

    fn blocking_disk(&self, entry: &Entry, disks: &Disks<'_>) -> Option<ShortDisk> {
        let (hosts, short_among) = (&entry.hosts, disks.short_among);
        short_among(hosts, hosts.len())?;
        // One member with space is enough. But the others must then be excluded, which needs a
        // majority of the directory.
        short_among(hosts, 1).or_else(|| disks.blocking_majority_of(disks.directory))
    }

    fn describe(&self, replica: &ReplicaStatus, members: &[&str]) -> Option<String> {
        let (epoch, members) = (replica.ballot, members.join(", "));
        let advice = match &replica.unreadable {
            Some(report) if report.reason == Unreadable::OTHER_BUILD => OTHER_BUILD_ADVICE,
            Some(_) | None => "",
        };
        Some(format!(
            "is in epoch {epoch} with members {members}{advice}"
        ))
    }

    fn complete(&self, part: Part, class: &ServerClass, build: u64) -> Result<Part, String> {
        let mut backup = Backup::read(&part).map_err(|why| why.to_string())?;
        if !backup.suits(build) {
            let why = "it was in the middle of a method, and the code has changed since; restore with the \
                       program that the hosts ran, and then upgrade";
            return Err(why.to_owned());
        }
        if !backup.snapshot.state.is_empty() {
            return Ok(part);
        }
        backup.snapshot.state = (class.blank)().snapshot().into();
        Ok(backup.to_bytes().into())
    }

    fn has_calls_after_state(&self, backup: &Part) -> bool {
        Backup::read(backup).is_ok_and(|it| it.has_calls())
    }

    fn state_in(&self, backup: &Part) -> Result<Part, WireError> {
        Ok(Backup::read(backup)?.snapshot.state)
    }

    fn alone(&self, host: HostId) -> ProtocolRecord {
        ProtocolRecord::Logical(Self::first(&[(host, 0)], self.is_timed))
    }

    fn restore(
        &self,
        backup: &Part,
        _: HostId,
        ended: EndedSessions,
    ) -> Result<Vec<Part>, WireError> {
        Ok(Backup::read(backup)?.bootstraps(ended))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rollback_reports_the_reason_of_the_replica_that_has_read_the_state() {
        let [read, waiting] = ["a class is missing", Unreadable::OTHER_BUILD].map(|reason| {
            let unreadable = Unreadable {
                reason: reason.to_owned(),
                surplus: Vec::new(),
                stored: 7,
            };
            ReplicaStatus {
                unreadable: Some(unreadable),
                ..ReplicaStatus::default()
            }
        });
        for replicas in [[&read, &waiting], [&waiting, &read]] {
            assert_eq!(donor_of_rollback(replicas.into_iter()), Some(&read));
        }
    }
}
