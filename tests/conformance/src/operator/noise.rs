//! Random transient faults, which accompany the episodes. They may exceed the servers' tolerances,
//! but destroy no durable data.

use super::{OFFICE, Operator, Step};
use cmsl_runtime::identity::HostId;
use cmsl_runtime::random::Random;
use cmsl_runtime::sim::{Cluster, Fault, Kind};
use cmsl_runtime::world;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Maximum number of simultaneous faults.
const ACTIVE_MAX: usize = 2;
/// Maximum interval between two faults.
const QUIET: Duration = Duration::from_millis(1200);
/// Maximum duration of a fault.
const LASTS: Duration = Duration::from_millis(2500);

#[derive(Clone, Debug, Default)]
pub(super) struct Noise {
    /// Set to stop the thread that injects the faults.
    is_over: Arc<AtomicBool>,
    /// Whether there have been faults since the volatile server was created.
    pub was_heard: bool,
    is_muted: bool,
}

impl Operator {
    /// Starts injecting faults into the current members, until `calm` is called.
    pub(crate) fn start_noise(&mut self) {
        self.noise.is_over.store(true, Ordering::Relaxed);
        (self.noise.is_over, self.noise.was_heard) = (Arc::default(), true);
        if self.noise.is_muted {
            return;
        }
        let is_over = Arc::clone(&self.noise.is_over);
        let (cluster, members) = (self.cluster.clone(), self.shuffled());
        let mut random = Random::new(self.random.bits());
        self.cluster.spawn(OFFICE, move || {
            while !is_over.load(Ordering::Relaxed) {
                inject_any(&cluster, &members, &mut random);
                world::sleep(random.between(Duration::ZERO, QUIET));
            }
        });
    }

    /// Keeps `start_noise` from injecting faults for the rest of the run. Assistants may still do so.
    pub(crate) fn mute_noise(&mut self) {
        (self.noise.is_muted, self.noise.was_heard) = (true, true);
    }

    /// Calls `start_noise` in two of three cases.
    pub(crate) fn maybe_start_noise(&mut self) {
        if !self.random.one_in(3) {
            self.start_noise();
        }
    }

    /// Whether a fault has been injected during the current episode.
    pub(crate) fn had_faults(&self) -> bool {
        self.noise.was_heard
    }

    /// Injects one fault.
    pub(crate) fn inject(&mut self, host: HostId, kind: Kind, lasts: Duration) {
        self.noise.was_heard = true;
        self.cluster.inject(Fault { host, kind, lasts });
    }

    /// Stops the noise, and waits until all faults have ended.
    pub fn calm(&self) -> Step {
        self.noise.is_over.store(true, Ordering::Relaxed);
        self.insist("waiting for the end of the faults", || {
            match self.cluster.active_faults() {
                0 => Ok(()),
                active => Err(format!("{active} are left")),
            }
        })
    }
}

fn inject_any(cluster: &Cluster, machines: &[HostId], random: &mut Random) {
    let mut any = || machines[random.below(machines.len() as u64) as usize];
    let (host, other) = (any(), any());
    let kinds = [
        Kind::Crash,
        Kind::Power,
        Kind::Stop,
        Kind::Cut,
        Kind::Deaf,
        Kind::Mute,
        if host == other {
            Kind::Cut
        } else {
            Kind::Apart(other)
        },
        Kind::Reset,
        Kind::Lossy,
        Kind::Pause,
        Kind::Slow,
        Kind::SlowDisk,
        Kind::BadDisk,
        Kind::FullDisk,
    ];
    let kind = kinds[random.below(kinds.len() as u64) as usize];
    let lasts = random.between(Duration::from_millis(20), LASTS);
    if cluster.active_faults() < ACTIVE_MAX {
        cluster.inject(Fault { host, kind, lasts });
    }
}
