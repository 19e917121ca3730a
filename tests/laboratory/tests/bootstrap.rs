//! Tests cluster bootstrap under crashes, link cuts and lost data folders. Hosts must agree on one
//! cluster, and a host that lost its data must never rejoin as if it still had it.

use std::collections::BTreeSet;

use cmsl_runtime::identity::{HostId, JoinState};
use cmsl_runtime::kernel::host::bootstrap::Bootstrap;
use cmsl_runtime::random::Random;

/// Number of steps with faults, and then number of steps per host without faults.
const FAULTY: u64 = 400;
const HEALTHY: u64 = 400;

struct Host {
    /// The join state stored in the data folder.
    disk: JoinState,
    /// The clusters of which the host was a member when it lost its data folder.
    forgotten: BTreeSet<u128>,
    running: Option<Bootstrap>,
    /// The write in progress.
    storing: Option<JoinState>,
}

struct World {
    hosts: Vec<Host>,
    /// Pairs of hosts that cannot reach each other.
    cut: BTreeSet<(usize, usize)>,
    /// Heartbeats in flight.
    wires: Vec<(usize, usize, JoinState)>,
    random: Random,
    /// Number of members that lost their data.
    lost: u32,
    /// Whether any host has lost a stored join state.
    is_damaged: bool,
}

impl World {
    fn new(seed: u64) -> World {
        let mut random = Random::new(seed);
        let count = 1 + random.below(5) as usize;
        let host = |_| Host {
            disk: JoinState::New,
            forgotten: BTreeSet::new(),
            running: None,
            storing: None,
        };
        World {
            hosts: (0..count).map(host).collect(),
            cut: BTreeSet::new(),
            wires: Vec::new(),
            random,
            lost: 0,
            is_damaged: false,
        }
    }

    fn any(&mut self) -> usize {
        self.random.below(self.hosts.len() as u64) as usize
    }

    /// Injects a random fault, or repairs all links.
    fn fail(&mut self) {
        let (one, other) = (self.any(), self.any());
        match self.random.below(8) {
            0 | 1 => self.crash(one),
            2 => {
                self.crash(one);
                // Only a minority of members may lose their data. Non-members have no such limit.
                let is_member = matches!(self.hosts[one].disk, JoinState::Member(_));
                let may = (self.hosts.len() as u32 - 1) / 2;
                if !is_member || self.lost < may {
                    self.lost += u32::from(is_member);
                    self.is_damaged |= self.hosts[one].disk != JoinState::New;
                    let host = &mut self.hosts[one];
                    if let JoinState::Member(cluster) = host.disk {
                        host.forgotten.insert(cluster);
                    }
                    host.disk = JoinState::New;
                }
            }
            3 => {
                self.cut.insert((one.min(other), one.max(other)));
                for (host, lost) in [(one, other), (other, one)] {
                    if let Some(running) = &mut self.hosts[host].running {
                        running.lost(HostId(lost as u16));
                    }
                }
            }
            _ => self.cut.clear(),
        }
    }

    fn crash(&mut self, at: usize) {
        self.wires.retain(|(from, to, _)| *from != at && *to != at);
        let host = &mut self.hosts[at];
        host.running = None;
        // The write in progress is atomic: it either completes or is lost.
        if let Some(join_state) = host.storing.take()
            && self.random.one_in(2)
        {
            host.disk = join_state;
        }
        for other in &mut self.hosts {
            if let Some(running) = &mut other.running {
                running.lost(HostId(at as u16));
            }
        }
    }

    /// Advances a random host: it starts, sends heartbeats, receives one, or completes a write.
    fn random_step(&mut self) {
        let (at, count) = (self.any(), self.hosts.len());
        let host = &mut self.hosts[at];
        let Some(running) = &mut host.running else {
            host.running = Some(Bootstrap::new(HostId(at as u16), count, host.disk));
            return;
        };
        match self.random.below(4) {
            0 => {
                let join_state = running.join_state();
                let others = (0..count).filter(|to| *to != at);
                self.wires.extend(others.map(|to| (at, to, join_state)));
            }
            1 if host.storing.is_some() => {
                host.disk = host.storing.take().unwrap();
                running.stored();
            }
            _ => {
                let place = self.wires.iter().position(|(_, to, _)| *to == at);
                let arrived = place.map(|place| self.wires.remove(place));
                if let Some((from, to, join_state)) = arrived
                    && !self.cut.contains(&(from.min(to), from.max(to)))
                {
                    running.heard(HostId(from as u16), join_state);
                }
            }
        }
        let random = &mut self.random;
        if let Some(join_state) = running.store(|| u128::from(random.bits())) {
            assert!(host.storing.replace(join_state).is_none());
        }
    }

    /// Asserts that all members belong to the same cluster, and that no host has rejoined a cluster
    /// whose data it lost.
    fn check(&self) {
        let members: BTreeSet<u128> = self.hosts.iter().filter_map(cluster).collect();
        assert!(members.len() < 2, "hosts are members of different clusters");
        for host in &self.hosts {
            let again = cluster(host).is_some_and(|id| host.forgotten.contains(&id));
            assert!(!again, "a host rejoined after losing its data");
        }
    }
}

fn cluster(host: &Host) -> Option<u128> {
    match host.disk {
        JoinState::Member(cluster) => Some(cluster),
        JoinState::New | JoinState::Bootstrap(_) => None,
    }
}

#[test]
fn hosts_bootstrap_one_cluster_despite_faults() {
    let (mut bootstrapped, mut excluded) = (0, 0);
    for seed in 0..3_000 {
        let mut world = World::new(seed);
        for step in 0..FAULTY + HEALTHY * world.hosts.len() as u64 {
            if step < FAULTY && world.random.one_in(12) {
                world.fail();
            } else if step == FAULTY {
                world.cut.clear();
            }
            world.random_step();
            world.check();
        }
        for host in &world.hosts {
            let running = host.running.as_ref().unwrap();
            let is_out = running.excluded().is_some();
            bootstrapped += u32::from(cluster(host).is_some());
            excluded += u32::from(is_out);
            assert!(
                is_out || cluster(host).is_some(),
                "seed {seed}: a host is neither a member nor excluded"
            );
            assert!(
                world.is_damaged || !is_out,
                "seed {seed}: a host is excluded although no data was lost"
            );
        }
    }
    assert!(
        bootstrapped > 5_000 && excluded > 100,
        "too little coverage: {bootstrapped} hosts joined, {excluded} excluded"
    );
}
