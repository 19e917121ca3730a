//! The state that the interceptors of a run share with its script.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cmsl_runtime::clock::Time;
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::kernel::replication::ProtocolRecord;
use cmsl_runtime::protocol::logical::Group;
use cmsl_runtime::protocol::{Bytes, ReplicaId, Status};
use cmsl_runtime::random::Random;

use super::check::Checkers;
use crate::Violation;
use crate::event_queue::EventQueue;
use crate::network::Network;

/// The faults that the interceptors inject, and what they have observed.
pub struct Probe {
    /// The links between the replicas. A host's node is its id, and the last node is the directory.
    pub network: Network,
    /// The hosts whose replicas get other random numbers than their peers, until they install a
    /// snapshot.
    pub diverging: BTreeSet<HostId>,
    /// The reports of divergence.
    pub differences: Vec<Difference>,
    /// The event counters.
    pub counters: Counters,
    /// The directory's node in `network`.
    pub directory: usize,
    /// The time until which the first host wrongly suspects the second.
    pub(super) suspicions: BTreeMap<(HostId, HostId), Time>,
    /// One in this many messages arrives again much later.
    pub(super) replay_one_in: u64,
    pub(super) random: Random,
    pub(super) servers: BTreeMap<ServerId, Checkers>,
    pub(super) replicas: BTreeMap<(ServerId, HostId), Replica>,
}

/// A replica's report that its results differ from those of another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The reporting host.
    pub host: HostId,
    /// The host with other results.
    pub other: HostId,
    /// The number of calls that may be the cause.
    pub calls: usize,
}

/// The data about one replica that outlives its restarts.
#[derive(Default)]
pub(super) struct Replica {
    pub delayed: EventQueue<Delayed>,
    /// The host's incarnation and the directory's record when the replica last started.
    pub record: Option<(u64, ProtocolRecord)>,
    /// The target membership, as the kernel last reported it.
    pub wanted: BTreeSet<ReplicaId>,
    /// The status at the latest tick, or `None` while the replica is closed.
    pub status: Option<Status>,
}

/// A message that the network has yet to deliver.
#[derive(Clone)]
pub(super) enum Delayed {
    FromPeer(ReplicaId, Bytes),
    FromDirectory(Bytes),
    ToDirectory(Bytes),
}

#[derive(Clone)]
pub(super) struct SharedProbe(Arc<Mutex<Probe>>);

impl SharedProbe {
    pub(super) fn new(hosts: u16, seed: u64) -> SharedProbe {
        SharedProbe(Arc::new(Mutex::new(Probe {
            network: Network::new(usize::from(hosts) + 1),
            diverging: BTreeSet::new(),
            differences: Vec::new(),
            counters: Counters::default(),
            directory: hosts.into(),
            suspicions: BTreeMap::new(),
            replay_one_in: u64::MAX,
            random: Random::new(seed),
            servers: BTreeMap::new(),
            replicas: BTreeMap::new(),
        })))
    }

    /// A simulated thread must release the lock before it waits.
    pub(super) fn lock(&self) -> MutexGuard<'_, Probe> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Probe {
    pub(super) fn checkers(&mut self, server: ServerId) -> &mut Checkers {
        let checkers = self.servers.get_mut(&server);
        checkers.expect("a replica of the server has started")
    }

    pub(super) fn violation(&self) -> Option<Violation> {
        self.servers.values().find_map(|it| it.violation.clone())
    }

    /// Checks that the members of each server are its target hosts, and serve requests.
    ///
    /// # Errors
    /// Describes the first server for which that does not hold.
    pub fn check_members(&self) -> Result<(), String> {
        if self.servers.is_empty() {
            return Err("no replica has started".to_owned());
        }
        for (server, checkers) in &self.servers {
            let group @ Group { active, next } = checkers.group();
            let members: BTreeSet<ReplicaId> = active.replica_ids().collect();
            for member in &members {
                let replica = self.replicas.get(&(*server, HostId(member.0)));
                let status = replica.and_then(|it| it.status.as_ref());
                let wanted = replica.map(|it| &it.wanted);
                let serves = status
                    .is_some_and(|it| it.serves && it.round == active.number && it.garbage == 0);
                if !serves || wanted != Some(&members) || next.is_some() {
                    return Err(format!(
                        "{server} has {group:?}; replica {member} has the target membership \
                         {wanted:?} and {status:?}"
                    ));
                }
            }
        }
        Ok(())
    }

    pub(super) fn count_traffic(&mut self) {
        let traffic = self.network.traffic;
        let counters = &mut self.counters;
        counters.count("messages blocked by cuts", traffic.cut);
        counters.count("messages lost", traffic.lost);
        counters.count("messages duplicated", traffic.doubled + traffic.replayed);
        counters.count("messages late", traffic.late);
        for checkers in self.servers.values() {
            counters.count("epochs begun", checkers.group().latest().number - 1);
        }
    }
}

/// Event counters, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counters(BTreeMap<&'static str, u64>);

impl Counters {
    /// Returns the value of a counter.
    #[must_use]
    pub fn of(&self, kind: &str) -> u64 {
        self.0.get(kind).copied().unwrap_or(0)
    }

    /// Adds the counters of another run.
    pub fn add(&mut self, other: &Counters) {
        other
            .0
            .iter()
            .for_each(|(kind, count)| self.count(kind, *count));
    }

    pub(super) fn count(&mut self, kind: &'static str, count: u64) {
        *self.0.entry(kind).or_default() += count;
    }
}

impl fmt::Display for Counters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0
            .iter()
            .try_for_each(|(kind, count)| writeln!(f, "{kind}: {count}"))
    }
}
