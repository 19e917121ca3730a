//! Founding a cluster among crashes, cuts and lost data folders: hosts agree on one cluster, and
//! one that lost its data never comes back as if it had not.

use std::collections::BTreeSet;

use cmsl_runtime::identity::{HostId, JoinState};
use cmsl_runtime::kernel::bootstrap::Bootstrap;
use cmsl_runtime::protocol::executive::Random;

/// Steps with faults, and then without.
const FAULTY: u64 = 400;
const HEALTHY: u64 = 400;

struct Host {
    /// What its data folder says.
    disk: JoinState,
    /// The clusters that it was a member of with a folder that it lost.
    forgotten: BTreeSet<u128>,
    running: Option<Bootstrap>,
    /// What is on its way to the disk.
    storing: Option<JoinState>,
}

struct World {
    hosts: Vec<Host>,
    /// Pairs that do not hear each other.
    cut: BTreeSet<(usize, usize)>,
    /// Heartbeats under way.
    wires: Vec<(usize, usize, JoinState)>,
    random: Random,
    /// How many members lost their data.
    lost: u32,
    /// Whether anybody lost what it had stored.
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

    /// Something fails, or is whole again.
    fn fail(&mut self) {
        let (one, other) = (self.any(), self.any());
        match self.random.below(8) {
            0 | 1 => self.crash(one),
            2 => {
                self.crash(one);
                // More than a minority may lose its data only before there is any.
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
        // What was being written is there or not.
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

    /// A host starts, beats, hears or has written something.
    fn go_on(&mut self) {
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

    /// Two hosts never vote in different clusters, and none votes again where it has forgotten that
    /// it did.
    fn check(&self) {
        let members: BTreeSet<u128> = self.hosts.iter().filter_map(cluster).collect();
        assert!(members.len() < 2, "two clusters");
        for host in &self.hosts {
            let again = cluster(host).is_some_and(|id| host.forgotten.contains(&id));
            assert!(!again, "a host without its data votes");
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
fn hosts_found_one_cluster_whatever_fails_meanwhile() {
    let (mut bootstrapped, mut excluded) = (0, 0);
    for seed in 0..3_000 {
        let mut world = World::new(seed);
        for step in 0..FAULTY + HEALTHY * world.hosts.len() as u64 {
            if step < FAULTY && world.random.one_in(12) {
                world.fail();
            } else if step == FAULTY {
                world.cut.clear();
            }
            world.go_on();
            world.check();
        }
        for host in &world.hosts {
            let running = host.running.as_ref().unwrap();
            let is_out = running.excluded().is_some();
            bootstrapped += u32::from(cluster(host).is_some());
            excluded += u32::from(is_out);
            assert!(
                is_out || cluster(host).is_some(),
                "seed {seed}: a host is neither in nor out"
            );
            assert!(world.is_damaged || !is_out, "seed {seed}: nothing was lost");
        }
    }
    assert!(
        bootstrapped > 5_000 && excluded > 100,
        "{bootstrapped} {excluded}"
    );
}
