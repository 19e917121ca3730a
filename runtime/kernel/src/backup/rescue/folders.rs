//! The data folders of a rescue, which must belong to stopped hosts of one cluster.

use crate::backup::Failed;
use crate::directory::Entry;
use crate::replication::ProtocolRecord;
use cmsl_base::identity::{
    HostId, JoinState, PublicKey, Reads, Replication, Secret, ServerId, SignedConfiguration,
};
use cmsl_base::sorted::{Sort, SortedMap};
use cmsl_net::transport::Access;
use cmsl_object::Program;
use cmsl_protocol::salvage::Remnant;
use cmsl_protocol::{Authority, Recovered, ReplicaId};
use cmsl_storage::{Folder, FragmentFiles, NodeIdentity, StoppedFolder, StorageError};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

pub(super) struct Folders {
    pub cluster: u128,
    /// `None` unless the cluster is Byzantine.
    operator: Option<PublicKey>,
    hosts: Vec<(NodeIdentity, StoppedFolder)>,
}

/// The data of one server in all folders.
#[derive(Default)]
pub(super) struct Found {
    /// Whole logs come first.
    pub remnants: Vec<Remnant>,
    /// The hosts whose logs are whole.
    pub whole: BTreeSet<HostId>,
    pub damage: Vec<String>,
}

impl Folders {
    pub fn open(program: &Program, paths: &[PathBuf]) -> Result<Self, Failed> {
        let (mut hosts, mut first) = (Vec::new(), None);
        for path in paths {
            let refused = |why: &str| Failed::new(format_args!("{} {why}", path.display()));
            let Some((identity, JoinState::Member(cluster))) =
                Folder::owner(path).map_err(Failed::new)?
            else {
                return Err(refused("is not the data folder of a host in a cluster"));
            };
            if identity.program != program.name {
                return Err(refused(&format!(
                    "belongs to program {}, but this program is {}",
                    identity.program, program.name
                )));
            }
            let own = (cluster, identity.byzantine.as_ref().map(|it| it.operator));
            let (expected, other) = *first.get_or_insert((own, path));
            if own != expected {
                return Err(refused(&format!(
                    "and {} belong to different clusters",
                    other.display()
                )));
            }
            match StoppedFolder::open(path, cluster) {
                Err(StorageError::InUse { .. }) => {
                    return Err(refused(
                        "belongs to a running host; stop it first, or use `kernel backup` if the cluster still works",
                    ));
                }
                folder => hosts.push((identity, folder.map_err(Failed::new)?)),
            }
        }
        let ((cluster, operator), _) = first.ok_or_else(|| Failed::new("--data is missing"))?;
        Ok(Self {
            cluster,
            operator,
            hosts,
        })
    }

    /// Describes the damage that may affect every server.
    pub fn damage(&self) -> Vec<String> {
        let errors = self
            .hosts
            .iter()
            .filter_map(|(_, it)| it.shared_damage.as_ref());
        errors.map(ToString::to_string).collect()
    }

    pub fn version(&self) -> u16 {
        self.hosts
            .iter()
            .map(|(it, _)| it.version)
            .fold(cmsl_base::identity::VERSION_MIN, u16::max)
    }

    pub fn servers(&self) -> BTreeSet<ServerId> {
        let replicas = self.hosts.iter().flat_map(|(_, it)| it.replicas());
        replicas.flat_map(u64::try_from).map(ServerId).collect()
    }

    pub fn find(&self, server: ServerId) -> Found {
        let (mut found, mut copies) = (Found::default(), Vec::new());
        for (identity, folder) in &self.hosts {
            copies.extend(
                folder
                    .copies(server.0.into())
                    .map(|it| (identity.number, it)),
            );
        }
        copies.order_by_key(|(_, copy)| !copy.is_whole);
        let has_healthy = copies.iter().any(|(_, it)| it.is_whole && !it.has_diverged);
        for (host, mut copy) in copies {
            let what = format!(
                "the state in {} had diverged from the majority",
                copy.path.display()
            );
            if copy.has_diverged && !has_healthy {
                found.damage.push(format!("may be wrong: {what}"));
            } else if copy.has_diverged && copy.recovered.snapshot.take().is_some() && copy.is_whole
            {
                // The commands are right, and may be the only trace of an answered call.
                found.damage.push(format!(
                    "{what}, so only the log after its snapshot was used"
                ));
                copy.is_whole = false;
            }
            found.whole.extend(copy.is_whole.then_some(HostId(host)));
            found.damage.extend(copy.damage.map(|why| why.to_string()));
            found.remnants.push(Remnant {
                replica_id: ReplicaId(host),
                name: copy.path.display().to_string(),
                stored: Recovered {
                    snapshot: copy.recovered.snapshot,
                    records: copy.recovered.records,
                },
            });
        }
        found
    }

    pub fn fragments(&self) -> Vec<FragmentFiles> {
        self.hosts.iter().map(|(_, it)| it.fragments()).collect()
    }

    pub fn first_classes(&self) -> Vec<String> {
        let mut lists = self.hosts.iter().map(|(_, it)| it.first_classes());
        lists
            .find(|it| !it.is_empty() && self.operator.is_none())
            .unwrap_or_default()
    }

    pub fn host_name(&self, host: HostId) -> String {
        let mut known = self.hosts.iter().flat_map(|(it, _)| &it.known);
        known
            .find(|it| it.number == host.0)
            .map_or_else(|| format!("host {}", host.0), |it| it.name.clone())
    }

    /// Returns the configurations with which the hosts joined a Byzantine cluster.
    fn joined(&self) -> impl Iterator<Item = SignedConfiguration> {
        let all = self
            .hosts
            .iter()
            .filter_map(|(it, _)| it.byzantine.as_ref()?.configuration.clone());
        all.filter(|it| it.configuration.cluster == self.cluster)
    }

    /// Returns credentials of the cluster's kind, which grant nothing.
    pub fn access(&self) -> Arc<Access> {
        let byzantine = |joined| Arc::new(Access::byzantine(Secret::of([0; 32]), joined));
        self.joined().next().map(byzantine).unwrap_or_default()
    }

    /// Returns the authority of a Byzantine cluster, with those of `offered` that the operator has signed.
    pub fn authority(
        &self,
        offered: impl Iterator<Item = SignedConfiguration>,
    ) -> Option<Arc<Authority>> {
        let operator = self.operator?;
        let signed = offered
            .filter(|it| it.configuration.cluster == self.cluster && it.is_signed_by(operator));
        let all = self
            .joined()
            .chain(signed)
            .map(|it| (it.configuration.epoch, it.configuration));
        let configurations = Vec::from_iter(SortedMap::from_iter(all).into_values());
        let newest = Arc::clone(configurations.last()?);
        Some(Arc::new(Authority {
            operator,
            clients: BTreeSet::new(),
            configurations,
            newest,
        }))
    }

    /// Returns an entry for the directory on the initial hosts. The catalogue has none.
    pub fn directory_entry(&self) -> Entry {
        let is_restored = self.joined().any(|it| it.configuration.backup.is_some());
        let initial = self.hosts.first().map_or(0, |(it, _)| it.hosts.len());
        Entry {
            id: ServerId::DIRECTORY,
            class: String::new(),
            args: Vec::new(),
            name: None,
            owner: None,
            tolerance: 0,
            priority: 0,
            durable: true,
            hosts: (0..).take(initial).map(HostId).collect(),
            protocol: match self.operator {
                Some(_) => {
                    ProtocolRecord::byzantine(Replication::default(), u64::from(!is_restored))
                }
                None => ProtocolRecord::default(),
            },
            reads: Reads::Latest,
            affinity: None,
            coordination: None,
        }
    }
}
