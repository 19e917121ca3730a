//! A random run: derives a setup from a seed, injects faults until there have been enough, and
//! reports the result.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::ReplicaId;
use cmsl_runtime::protocol::multicast::Storage;
use cmsl_runtime::random::Random;

use super::Cluster;
use super::fault_injection::MEMBERS_MAX;
use crate::client::Client;
use crate::faults::Swarm;
use crate::{Observation, Violation};

/// Faults continue until the run has reached all these counts, or until `FAULT_PHASE_MAX` has passed.
const ENOUGH: [(&str, u64); 3] = [
    ("requests answered", 150),
    ("cuts", 4),
    ("wrong suspicions", 2),
];
const FAULT_PHASE_MAX: Duration = Duration::from_secs(150);

/// Within this time after the last fault, all requests must be answered and the group must have its
/// target membership.
const RECOVERY_MAX: Duration = Duration::from_secs(15);

/// Number of requests that each client makes after the faults have ended.
const REQUESTS_AFTER: u32 = 2;

/// The configuration of a cluster.
#[derive(Debug, Clone)]
pub struct Setup {
    pub(super) hosts: usize,
    pub(super) members: usize,
    pub(super) storage: Storage,
    pub(super) swarm: Swarm,
    pub(super) receive_packets: usize,
    pub(super) piece_bytes: usize,
    /// Maximum padding of a call, in bytes.
    pub(super) padding_max: u64,
    /// One in this many crashes also erases the disk or reverts it to an older copy.
    pub(super) disks_one_in: u64,
}

/// Event counters, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counters(BTreeMap<&'static str, u64>);

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The event counters.
    pub counters: Counters,
    /// A log of the setup, the faults, the epochs and the final status of each replica.
    pub log: Vec<String>,
    /// The first violation found.
    pub violation: Option<Violation>,
}

impl Setup {
    /// Returns a fault-free setup in which the first `members` of `hosts` hosts are members.
    /// Messages take 50 µs; writes and methods take no time.
    #[must_use]
    pub fn calm(hosts: usize, members: usize, storage: Storage) -> Setup {
        Setup {
            hosts,
            members,
            storage,
            swarm: Swarm::calm(),
            receive_packets: 1_024,
            piece_bytes: 1 << 20,
            padding_max: 0,
            disks_one_in: u64::MAX,
        }
    }

    fn generate(random: &mut Random) -> Setup {
        let swarm = Swarm::generate(random);
        let mut pick = |values: &[usize]| values[random.below(values.len() as u64) as usize];
        let members = pick(&[1, 2, 2, 2, 3, 3, MEMBERS_MAX]);
        // A spare must be able to copy commands faster than the clients create them.
        let piece_bytes = (swarm.snapshot_bytes / pick(&[2, 16])).min(pick(&[8_000, 1 << 20]));
        Setup {
            hosts: (members + pick(&[0, 1, 1, 2])).max(2),
            members,
            storage: [Storage::Volatile, Storage::Whole][pick(&[0, 1, 1])],
            receive_packets: pick(&[0, 128, 4_096]),
            piece_bytes,
            padding_max: pick(&[0, 0, 4_000, 60_000]) as u64,
            disks_one_in: pick(&[usize::MAX, 6, 2]) as u64,
            swarm,
        }
    }
}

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

/// Runs the simulation for one seed.
#[must_use]
pub fn run(seed: u64) -> Report {
    let mut random = Random::new(seed);
    let mut cluster = Cluster::new(Setup::generate(&mut random), random.bits());
    let played = catch_unwind(AssertUnwindSafe(|| {
        cluster.run_with_faults();
        cluster.recover();
    }));
    cluster.checkers.judge(
        "assertion",
        played.map_err(|_| "see the panic above".to_owned()),
    );
    for index in 0..cluster.hosts.len() {
        cluster.note(format!("{:?}", cluster.hosts[index].status()));
    }
    let (mut counters, traffic) = (cluster.counters, cluster.network.traffic);
    counters.count("seeds", 1);
    counters.count("simulated seconds", cluster.now.since(Time::ZERO).as_secs());
    counters.count("messages lost", traffic.lost);
    counters.count("messages duplicated", traffic.doubled + traffic.replayed);
    counters.count("messages late", traffic.late);
    Report {
        counters,
        log: cluster.log,
        violation: cluster.checkers.violation,
    }
}

impl Cluster {
    fn run_with_faults(&mut self) {
        for index in 0..self.setup.swarm.clients {
            let client = Client::new(index, self.hosts.len(), &self.setup.swarm, &mut self.random);
            self.clients.push(client);
            self.plan_turn(index as usize);
        }
        while self.checkers.violation.is_none()
            && self.now < Time::ZERO + FAULT_PHASE_MAX
            && ENOUGH
                .iter()
                .any(|(kind, least)| self.counters.of(kind) < *least)
        {
            // Faults become rarer over time, so that requests succeed even under a dense schedule.
            let backoff = 2 + self.now.since(Time::ZERO).as_secs() as u32 / 4;
            // Some faults start while the group is still recovering from the previous one.
            let most = match self.random.one_in(4) {
                true => 4 * (self.setup.swarm.conditions.delay + self.setup.swarm.sync),
                false => self.setup.swarm.pause * backoff,
            };
            let pause = self.random.between(Duration::ZERO, most);
            self.copy_disk();
            self.advance(pause);
            self.inject();
        }
    }

    fn recover(&mut self) {
        self.heal();
        for client in 0..self.clients.len() {
            self.clients[client].limit(REQUESTS_AFTER);
            self.plan_turn(client);
        }
        let end = self.now + RECOVERY_MAX;
        while self.checkers.violation.is_none() && self.now < end && self.check_recovered().is_err()
        {
            self.advance(Duration::from_millis(50));
        }
        self.checkers.judge("liveness", self.check_recovered());
        self.checkers
            .observe(&Observation::Ended { committed: &[] });
        if let Some((index, replica_id, number, _)) = self.differences.first() {
            let what = format!(
                "replica {index} reports that replica {replica_id} diverged at index {number}"
            );
            self.checkers.judge("equal hashes", Err(what));
        }
    }

    /// Checks that the group has its target membership, and has executed and answered all requests.
    fn check_recovered(&self) -> Result<(), String> {
        let (group, wanted) = (self.group(), &self.entry().wanted);
        let members: BTreeSet<ReplicaId> = group.active.replica_ids().collect();
        if members != *wanted || group.next.is_some() {
            return Err(format!(
                "the target membership is {wanted:?}, but the directory has {group:?}"
            ));
        }
        let last = self.checkers.deliveries.last();
        for member in members {
            let host = &self.hosts[usize::from(member.0)];
            let answers = host.status().is_some_and(|status| {
                (status.serves, status.round, status.garbage) == (true, group.active.number, 0)
            });
            if !answers || host.methods.number != last || host.replica.has_operations() {
                let (number, status) = (host.methods.number, host.status());
                return Err(format!(
                    "replica {member} is stuck at index {number} of {last}: {status:?}"
                ));
            }
        }
        match self.clients.iter().position(|client| !client.is_done()) {
            Some(client) => Err(format!("client {client} is still waiting")),
            None => Ok(()),
        }
    }
}
