//! The kernel's side of `protocol register`.
//!
//! The directory stores each server's epochs and the result of its constructor. The `hosts` of the entry
//! are the target hosts, which the replicas make the members of the next epoch.

use super::{
    ClusterView, Disks, Policy, Properties, ProtocolRecord, Requirements, ShortDisk, Start,
    hosts_of,
};
use crate::directory::{Catalogue, Entry};
use crate::fatal::Fatal;
use cmsl_base::identity::{HostId, Reads, RequestId};
use cmsl_base::sorted::Sort;
use cmsl_base::wire::{Part, Reader, Wire, WireError, Writer};
use cmsl_client::call::directory::{DirectoryCall, DirectoryReply, ServerSpec};
use cmsl_net::status::ReplicaStatus;
use cmsl_object::{Cells, ServerClass};
use cmsl_protocol::register::{self, Config, Group, Member, Origin, Proposal, Register, Store};
use cmsl_protocol::{EndedSessions, Output, Protocol, ReplicaId};
use cmsl_storage::Kept;
use std::time::Duration;

const PROPERTIES: Properties = Properties {
    // Replicas may differ while writes are in flight, and they repair each other.
    needs_comparison: false,
    yields_on_full_disk: true,
    clock_lead: Duration::ZERO,
    caller_clock_lead: Duration::ZERO,
    after_copy: "it answers no calls until it has joined a new epoch",
    after_data_loss: "it copies the cells from the members, and then joins a new epoch",
    votes_once_caught_up: false,
    has_log: false,
    service: Cells::boxed,
};

/// The directory's data for one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record(pub(super) Group);

impl Record {
    /// A durable member begins as incarnation 0. A member in memory has that of its host.
    pub(super) fn first(spec: &ServerSpec, hosts: &[(HostId, u64)]) -> Self {
        let member = |&(host, incarnation): &(HostId, u64)| Member {
            replica_id: ReplicaId(host.0),
            incarnation: if spec.durable { 0 } else { incarnation },
        };
        Self(Group::new(
            spec.tolerance,
            hosts.iter().map(member).collect(),
        ))
    }

    pub(super) fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        from.value().map(Self)
    }
}

pub(super) fn requirements(
    spec: &ServerSpec,
    about: &ServerClass,
) -> Result<Requirements, DirectoryReply> {
    let replicas = spec
        .replicas
        .max(spec.tolerance.saturating_mul(2).saturating_add(1));
    let why = match (about.blank)().cell_attributes() {
        Err(why) => format!("protocol register cannot run this class: {why}"),
        Ok(_) if spec.reads == Reads::Any => "protocol register cannot have reads any".to_owned(),
        Ok(_) => {
            let needs_incarnations = !spec.durable;
            return Ok(Requirements {
                replicas,
                needs_incarnations,
            });
        }
    };
    Err(DirectoryReply::Invalid(format!(
        "server {}: {why}",
        spec.class
    )))
}

impl Policy for Record {
    fn properties(&self) -> &'static Properties {
        &PROPERTIES
    }

    fn write(&self, to: &mut Writer) {
        self.0.write(to);
    }

    fn start(&self, start: Start, out: &mut Vec<Output>) -> Result<Box<dyn Protocol>, Fatal> {
        let config = Config {
            me: start.me,
            group: self.0.clone(),
            origin: match start.kept {
                Kept::All => Origin::Whole,
                Kept::Copy => Origin::Copied,
                Kept::Lost => Origin::Lost,
            },
            host_incarnation: start.incarnation,
            construction: RequestId::construction(start.server),
            settings: start.settings,
        };
        match Register::recover(config, start.seed, start.now, &start.stored, out) {
            Ok(machine) => Ok(Box::new(machine)),
            Err(why) => Err(Fatal::DamagedLog(start.server, why)),
        }
    }

    fn members(&self) -> Vec<HostId> {
        hosts_of(self.0.replica_ids())
    }

    fn has_replica(&self, entry: &Entry, host: HostId, _incarnation: u64) -> bool {
        entry.all_hosts().contains(&host)
    }

    fn with_tolerance(&self, _entry: &Entry, tolerance: u32) -> Result<ProtocolRecord, String> {
        self.0.with_tolerance(tolerance).map(Self).map(ProtocolRecord::Register).ok_or_else(|| {
            let before = self.0.tolerance;
            format!(
                "a higher tolerance would change the quorums of its current replicas; first set tolerance \
                 {before} with --replicas {}",
                2 * u64::from(before) + 1
            )
        })
    }

    fn for_reader(&self, call: &[u8]) -> Option<Vec<u8>> {
        Store::in_call(call).map(|store| store.to_check())
    }

    fn next_move(&self, entry: &Entry, cluster: &ClusterView<'_>) -> Option<DirectoryCall> {
        if let Some(call) = cluster.place_without_surplus(entry) {
            return Some(call);
        }
        let catalogue = cluster.catalogue;
        let is_gone = |host: &HostId| !cluster.stays(*host) || cluster.is_lost(*host);
        let is_spare = |host: &HostId| !is_gone(host) && cluster.is_spare(entry, *host);
        let mut spares: Vec<HostId> = cluster.hosts.iter().copied().filter(is_spare).collect();
        let (mut hosts, wanted) = (entry.hosts.clone(), usize::from(catalogue.replicas(entry)));
        if hosts.len() == wanted && !hosts.iter().any(is_gone) {
            return None;
        }
        spares.order_by_key(|host| cluster.rank(entry, *host));
        if let Some(gone) = hosts.iter_mut().find(|host| is_gone(host)) {
            *gone = *spares.first()?;
        } else {
            hosts.extend(spares);
            hosts.truncate(wanted);
            // Until all replicas fit, keep their number odd. An even number tolerates no more failures.
            if hosts.len() < wanted && hosts.len() > entry.hosts.len() && hosts.len() % 2 == 0 {
                hosts.pop();
            }
        }
        (hosts != entry.hosts).then_some(DirectoryCall::Place(entry.id, hosts))
    }

    fn relocation(&self, entry: &Entry, from: HostId, to: HostId) -> Option<DirectoryCall> {
        Some(super::place_instead(entry, from, to))
    }

    fn moving_hosts(&self, entry: &Entry, _: &Catalogue) -> Vec<HostId> {
        super::differing_hosts(entry, self.0.active.replica_ids())
    }

    fn decision(&self) -> Option<Vec<u8>> {
        Some(self.0.to_bytes())
    }

    fn after(&self, proposal: &[u8]) -> Option<ProtocolRecord> {
        let group = self.0.after(Proposal::from_bytes(proposal).ok()?)?;
        Some(ProtocolRecord::Register(Self(group)))
    }

    fn blocking_disk(&self, _entry: &Entry, disks: &Disks<'_>) -> Option<ShortDisk> {
        let members = hosts_of(self.0.active.replica_ids());
        (disks.short_among)(&members, self.0.quorums().write)
    }

    fn describe(&self, replica: &ReplicaStatus, members: &[&str]) -> Option<String> {
        let (epoch, members) = (replica.ballot, members.join(", "));
        Some(format!("is in epoch {epoch} with members {members}"))
    }

    fn state_in(&self, backup: &Part) -> Result<Part, WireError> {
        register::state_in(backup)
    }

    fn alone(&self, host: HostId) -> ProtocolRecord {
        let member = Member {
            replica_id: ReplicaId(host.0),
            incarnation: 0,
        };
        ProtocolRecord::Register(Self(Group {
            base: self.0.base.clone(),
            ..Group::new(self.0.tolerance, vec![member])
        }))
    }

    fn restore(&self, backup: &Part, _: HostId, _: EndedSessions) -> Result<Vec<Part>, WireError> {
        Ok(register::first_snapshot(backup))
    }
}
