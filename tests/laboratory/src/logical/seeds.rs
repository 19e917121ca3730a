//! A random run: derives a setup from a seed, injects faults while clients call, and checks that the
//! servers recover.

use std::time::Duration;

use cmsl_conformance::{Step, Storage, Workload};
use cmsl_runtime::kernel::replication::Start;
use cmsl_runtime::random::Random;

use super::fault_injection::{Faults, MEMBERS_MAX};
use super::{Experiment, Report, play};
use crate::faults::Swarm;

/// A run injects at least this many faults.
const FAULTS_MIN: u32 = 30;
/// Faults continue until this many calls have been answered, or until there have been `FAULTS_MAX`.
const CALLS_MIN: usize = 150;
const FAULTS_MAX: u32 = 100;

/// The configuration of a cluster.
#[derive(Debug, Clone)]
pub struct Setup {
    pub(super) hosts: u16,
    pub(super) replicas: u32,
    pub(super) storage: Storage,
    pub(super) swarm: Swarm,
    receive_packets: usize,
    piece_bytes: usize,
    /// One in this many crashes also erases the replicas or reverts the folder to an older copy.
    pub(super) disks_one_in: u64,
    /// One in this many replicas restarts with the directory's record of its previous start.
    pub(super) stale_one_in: u64,
}

impl Setup {
    /// Returns a setup without random faults.
    #[must_use]
    pub fn calm(hosts: u16, replicas: u32, storage: Storage) -> Setup {
        Setup {
            hosts,
            replicas,
            storage,
            swarm: Swarm::calm(),
            receive_packets: 1_024,
            piece_bytes: 1 << 20,
            disks_one_in: u64::MAX,
            stale_one_in: u64::MAX,
        }
    }

    fn generate(random: &mut Random) -> Setup {
        let swarm = Swarm::generate(random);
        let replicas = pick(random, &[1, 2, 2, 2, 3, 3, MEMBERS_MAX]);
        // A spare must be able to copy commands faster than the clients create them.
        let piece_bytes = swarm.snapshot_bytes / pick(random, &[2, 16]);
        Setup {
            hosts: (replicas + pick(random, &[0, 1])).max(3),
            replicas: replicas.into(),
            storage: pick(
                random,
                &[Storage::Volatile, Storage::Durable, Storage::Durable],
            ),
            receive_packets: pick(random, &[0, 128, 4_096]),
            piece_bytes: piece_bytes.min(pick(random, &[8_000, 1 << 20])),
            disks_one_in: pick(random, &[u64::MAX, 6, 2]),
            stale_one_in: 3,
            swarm,
        }
    }

    /// Overrides the settings of a replica that is about to start.
    pub(super) fn apply(&self, start: &mut Start) {
        start.receive_packets = self.receive_packets;
        start.settings.batch_max = self.swarm.batch_max;
        start.settings.snapshot_bytes = self.swarm.snapshot_bytes;
        start.settings.piece_bytes = self.piece_bytes;
    }
}

pub(super) fn pick<T: Copy>(random: &mut Random, values: &[T]) -> T {
    values[random.below(values.len() as u64) as usize]
}

/// Runs the simulation for one seed.
#[must_use]
pub fn run(seed: u64) -> Report {
    play(Setup::generate(&mut Random::new(seed)), seed, |it| it.run())
}

impl Experiment<'_> {
    fn run(&mut self) -> Step {
        let (swarm, random) = (self.setup.swarm.clone(), &mut self.operator.random);
        let workload = Workload {
            thinking: Duration::from_millis(pick(random, &[40, 100, 200])),
            padding_max: pick(random, &[0, 0, 4_000, 60_000]),
        };
        self.operator.start_clients(swarm.clients, workload);
        let mut faults = Faults::begin(self);
        for count in 0..FAULTS_MAX {
            if count >= FAULTS_MIN && faults.experiment.operator.answered() >= CALLS_MIN {
                break;
            }
            // Faults become rarer over time, so that calls succeed even under a dense schedule.
            faults.inject_within(swarm.pause * (2 + count / 16))?;
        }
        faults.end()?;
        self.finish()?;
        let answered = self.operator.answered() as u64;
        self.probe(|probe| probe.counters.count("calls answered", answered));
        match self.probe(|probe| probe.differences.pop()) {
            Some(difference) => Err(format!("equal hashes: {difference:?}").into()),
            None => Ok(()),
        }
    }
}
