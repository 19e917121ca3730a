//! The kernel's side of `protocol bft`, which every replicated server of a Byzantine cluster uses, including
//! the directory. Under `protocol backoff` it orders only the constructor and the ends of terms.
//!
//! Each server has a replica on every host of the current configuration. Nothing moves unless the
//! operator signs a new configuration, so this policy makes no decisions about placement.

use std::sync::Arc;
use std::time::Duration;

use super::{ClusterView, Disks, Policy, Properties, ProtocolRecord, ShortDisk, Start};
use crate::directory::{Catalogue, Entry};
use crate::fatal::Fatal;
use cmsl_base::identity::{Configuration, HostId, RESULTS_VERSION, Replication};
use cmsl_base::wire::{Part, WireError, Writer};
use cmsl_client::call::directory::{DirectoryCall, DirectoryReply, ServerSpec};
use cmsl_object::ServerClass;
use cmsl_protocol::bft::{Bft, Config};
use cmsl_protocol::{EndedSessions, Output, Protocol};
use cmsl_storage::Kept;

/// A server's part of a backup of a Byzantine cluster.
pub(crate) type CertifiedBackup = cmsl_protocol::bft::Snapshot;

const PROPERTIES: Properties = Properties {
    // The replicas compare their checkpoints.
    needs_comparison: false,
    // A leader that cannot write commits nothing, and is replaced for that reason.
    yields_on_full_disk: false,
    // Reads are ordered like writes.
    clock_lead: Duration::ZERO,
    caller_clock_lead: Duration::ZERO,
    after_data_loss: "it copies the state from the other replicas, and does not vote until this \
                      host is replaced with `kernel configure --replace`",
    after_copy: "it does not vote until this host is replaced with `kernel configure --replace`. \
                 If the copy is complete and the original will never run again, start this host \
                 once with --trust-copy",
    votes_once_caught_up: false,
    has_log: true,
    service: |class, _| (class.blank)(),
};

/// The directory's data for one server.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(test, derive(Default))]
pub struct Record {
    /// The epoch in which the server was created, or 0 if it was restored from a backup.
    pub(super) epoch: u64,
    /// Whether the server has `protocol backoff`.
    pub(super) has_terms: bool,
    /// Whether the server was declared with a weaker model.
    is_promoted: bool,
    /// Whether the server was created under [`RESULTS_VERSION`]. Its log does not record the cluster
    /// version, so an older server learns that from a tick.
    has_current_results: bool,
}

/// Set in the encoded epoch for `has_current_results`.
const CURRENT_RESULTS: u64 = 1 << 63;

/// Returns the refusal of an ordinary cluster to create a Byzantine server.
pub(super) fn needs_byzantine_cluster(spec: &ServerSpec) -> DirectoryReply {
    let (class, tolerance) = (&spec.class, spec.tolerance.max(1));
    DirectoryReply::Exhausted(format!(
        "server {class}: model byzantine needs a cluster that was started with --byzantine \
         {tolerance}"
    ))
}

/// Whether a Byzantine cluster can run a server with this `protocol` property.
pub(crate) fn is_byzantine_protocol(protocol: Replication) -> bool {
    // The default cannot be told from a missing property.
    matches!(
        protocol,
        Replication::Bft | Replication::Backoff | Replication::Executive
    )
}

/// Returns the reason why `turns` or `protocol backoff` cannot run under this configuration.
pub(crate) fn byzantine_obstacle(
    protocol: Replication,
    class: &ServerClass,
    configuration: &Configuration,
) -> Option<String> {
    let (what, factor) = match (protocol == Replication::Backoff, class.is_turns()) {
        (false, false) => return None,
        (true, true) => {
            return Some("it has a protocol of its own, so it takes no `protocol`".to_owned());
        }
        (true, false) if class.calls_servers => {
            return Some("under protocol backoff, methods cannot use other servers".to_owned());
        }
        (true, false) => ("protocol backoff", 6),
        (false, true) => ("model byzantine", 5),
    };
    let (tolerance, hosts) = (configuration.tolerance, configuration.hosts.len());
    let needed = factor * usize::from(tolerance) + 1;
    (hosts < needed).then(|| {
        format!(
            "{what} needs {factor}t + 1 = {needed} hosts in a cluster that was started with \
             --byzantine {tolerance}, but there are {hosts}"
        )
    })
}

impl Policy for Record {
    fn properties(&self) -> &'static Properties {
        &PROPERTIES
    }

    fn write(&self, to: &mut Writer) {
        to.varint(self.epoch | (u64::from(self.has_current_results) * CURRENT_RESULTS));
    }

    fn start(&self, start: Start, out: &mut Vec<Output>) -> Result<Box<dyn Protocol>, Fatal> {
        let credentials = start.credentials.ok_or(Fatal::InvalidGroup(start.server))?;
        let is_first = |it: &&Arc<Configuration>| {
            it.epoch == self.epoch && it.host(HostId(start.me.0)).is_some()
        };
        let is_trusted_copy = start.kept == Kept::Copy && credentials.trusts_copy;
        out.extend(is_trusted_copy.then_some(Output::Votes { again: true }));
        let config = Config {
            server: start.server,
            me: start.me,
            signer: credentials.signer,
            build: credentials.build,
            first: credentials.history.iter().find(is_first).cloned(),
            constructor: credentials.constructor,
            authority: credentials.authority,
            privilege: crate::directory::privilege,
            is_granted: cmsl_client::is_granted,
            votes: start.kept == Kept::All || is_trusted_copy,
            has_terms: self.has_terms,
            settings: start.settings,
        };
        match Bft::recover(config, start.now, &start.stored, out) {
            Ok(machine) => Ok(Box::new(machine)),
            Err(why) => Err(Fatal::DamagedLog(start.server, why)),
        }
    }

    fn members(&self) -> Vec<HostId> {
        Vec::new()
    }

    fn has_replica(&self, _entry: &Entry, _host: HostId, _incarnation: u64) -> bool {
        true
    }

    fn with_tolerance(&self, _entry: &Entry, _tolerance: u32) -> Result<ProtocolRecord, String> {
        Err("it has the tolerance of its Byzantine cluster".to_owned())
    }

    fn next_move(&self, _entry: &Entry, _cluster: &ClusterView<'_>) -> Option<DirectoryCall> {
        None
    }

    fn relocation(&self, _: &Entry, _: HostId, _: HostId) -> Option<DirectoryCall> {
        None
    }

    fn moving_hosts(&self, _: &Entry, _: &Catalogue) -> Vec<HostId> {
        Vec::new()
    }

    fn decision(&self) -> Option<Vec<u8>> {
        None
    }

    fn after(&self, _proposal: &[u8]) -> Option<ProtocolRecord> {
        None
    }

    fn blocking_disk(&self, _entry: &Entry, _disks: &Disks<'_>) -> Option<ShortDisk> {
        // A host cannot substitute a refusal for a signed call.
        None
    }

    fn describe(
        &self,
        _replica: &cmsl_net::status::ReplicaStatus,
        _members: &[&str],
    ) -> Option<String> {
        None
    }

    fn state_in(&self, backup: &Part) -> Result<Part, WireError> {
        Ok(CertifiedBackup::read(backup)?.state)
    }

    fn alone(&self, _host: HostId) -> ProtocolRecord {
        ProtocolRecord::Bft(Self { epoch: 0, ..*self })
    }

    fn restore(&self, _backup: &Part, _: HostId, _: EndedSessions) -> Result<Vec<Part>, WireError> {
        Err(WireError::BadValue(
            "a Byzantine server in an ordinary cluster",
        ))
    }
}

impl ProtocolRecord {
    /// Returns the record of a server that a Byzantine cluster creates in this epoch.
    pub(crate) fn byzantine(protocol: Replication, epoch: u64) -> Self {
        let has_terms = protocol == Replication::Backoff;
        Self::Bft(Record {
            epoch,
            has_terms,
            is_promoted: false,
            has_current_results: false,
        })
    }

    /// Decodes the number that the record of a Byzantine server is written as.
    pub(super) fn read_byzantine(protocol: Replication, number: u64) -> Self {
        let record = Self::byzantine(protocol, number & !CURRENT_RESULTS);
        match number & CURRENT_RESULTS {
            0 => record,
            _ => record.created_under(RESULTS_VERSION),
        }
    }

    /// Notes the cluster version under which a Byzantine server is created.
    pub(crate) fn created_under(mut self, version: u16) -> Self {
        if let Self::Bft(record) = &mut self {
            record.has_current_results = version >= RESULTS_VERSION;
        }
        self
    }

    /// Whether this is a Byzantine server that has never computed the results of release 0.3.0.
    pub(crate) fn has_current_results(&self) -> bool {
        matches!(self, Self::Bft(record) if record.has_current_results)
    }

    /// Marks the record of a Byzantine server as that of one which was declared with a weaker model.
    pub(crate) fn promoted(mut self) -> Self {
        if let Self::Bft(record) = &mut self {
            record.is_promoted = true;
        }
        self
    }

    /// Whether the server has `protocol backoff`.
    pub(crate) fn is_run_by_callers(&self) -> bool {
        matches!(self, Self::Bft(record) if record.has_terms)
    }

    pub(crate) fn is_promoted(&self) -> bool {
        matches!(self, Self::Bft(record) if record.is_promoted)
    }
}
