//! Random fault injection, and the end of the faults.
//!
//! Faults stay within what the protocol tolerates: a host loses data only while another member
//! still has that data. Any other fault may affect any number of hosts at once.

use std::collections::BTreeSet;
use std::time::Duration;

use cmsl_conformance::{OFFICE, Step, Storage};
use cmsl_runtime::clock::Time;
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::protocol::ReplicaId;
use cmsl_runtime::random::Random;
use cmsl_runtime::sim::{self, FolderCopy, Kind};

use super::Experiment;
use super::seeds::pick;
use crate::faults::{self, Cut, Fault};
use crate::network::NetworkConditions;

/// Maximum duration of the occasional long fault. It exceeds the members' timeouts.
const LONG: Duration = Duration::from_secs(5);
/// Time that a change of epoch takes if the network adds no delay.
const CHANGE: Duration = Duration::from_millis(30);

/// Maximum size of a group, except during a membership change.
pub(super) const MEMBERS_MAX: u16 = 4;

/// The random faults of one run.
pub(super) struct Faults<'a, 'b> {
    pub experiment: &'a mut Experiment<'b>,
    random: Random,
    /// The time at which the current link cuts are repaired.
    repair_at: Time,
    /// An older copy of one host's data folder. The directory tolerates only one such host.
    copy: Option<(HostId, FolderCopy)>,
    has_copied: bool,
}

impl<'a, 'b> Faults<'a, 'b> {
    /// Makes the network unreliable.
    pub(super) fn begin(experiment: &'a mut Experiment<'b>) -> Self {
        let swarm = &experiment.setup.swarm;
        experiment.probe(|probe| {
            probe.network.conditions = swarm.conditions;
            probe.replay_one_in = swarm.replay_one_in;
        });
        Faults {
            random: Random::new(experiment.operator.random.bits()),
            experiment,
            repair_at: Time::NEVER,
            copy: None,
            has_copied: false,
        }
    }

    /// Waits for a random time up to `most`, and injects a random fault.
    pub(super) fn inject_within(&mut self, most: Duration) -> Step {
        // Some faults start while the group is still recovering from the previous one.
        let most = match self.random.one_in(3) {
            true => CHANGE + 4 * self.experiment.setup.swarm.conditions.delay,
            false => most,
        };
        let pause = self.random.between(Duration::ZERO, most);
        self.pass(pause)?;
        self.experiment.operator.cluster.compare_states();
        if !self.has_copied && self.random.one_in(8) {
            let (_, host) = self.victim();
            self.copy = Some((host, self.experiment.operator.cluster.copy_folder(host)));
            self.has_copied = true;
        }
        self.inject()
    }

    /// Lets time pass, and repairs the links when that is due.
    fn pass(&mut self, time: Duration) -> Step {
        let end = self.experiment.now() + time;
        if self.repair_at < end {
            let (repair_at, now) = (self.repair_at, self.experiment.now());
            self.experiment.pass(repair_at.since(now))?;
            self.experiment.probe(|probe| probe.network.repair());
            self.repair_at = Time::NEVER;
        }
        self.experiment.pass(end.since(self.experiment.now()))
    }

    fn inject(&mut self) -> Step {
        let ((server, victim), lasts) = (self.victim(), self.lasting());
        let hosts = self.experiment.setup.hosts;
        let is_durable = self.experiment.setup.storage == Storage::Durable;
        match self.random.below(12) {
            0..3 => {
                let other = self.member_of(server);
                if other != victim {
                    self.note("wrong suspicions", format!("{victim:?} suspects {other:?}"));
                    self.experiment.suspect(victim, other, lasts);
                }
            }
            3 => self.place(server),
            // By the time that the host exits, it might be the last one that has the state.
            4 if is_durable && self.random.one_in(2) => self.disturb(victim, Kind::Stop, lasts),
            _ => match self.experiment.setup.swarm.fault(&mut self.random) {
                Fault::Crash { .. } => return self.crash(victim, lasts),
                Fault::CrashAll => {
                    return (0..hosts).try_for_each(|host| self.crash(HostId(host), lasts));
                }
                Fault::Cut(kind) if self.random.one_in(6) => self.cut(kind, hosts, lasts),
                Fault::Cut(kind) => self.cut(kind, victim.0, lasts),
                Fault::Depose if self.random.one_in(2) => self.disturb(victim, Kind::Cut, lasts),
                Fault::Depose => self.cut(Cut::Isolated, victim.0, lasts),
                Fault::Pause => self.disturb(victim, Kind::Pause, lasts),
                Fault::Stall => self.disturb(victim, Kind::SlowDisk, lasts),
            },
        }
        Ok(())
    }

    /// Counts and logs a fault.
    fn note(&self, kind: &'static str, what: String) {
        self.experiment.probe(|probe| probe.counters.count(kind, 1));
        self.experiment.operator.note(format!("{kind}: {what}"));
    }

    fn servers(&self) -> Vec<ServerId> {
        self.experiment
            .probe(|probe| probe.servers.keys().copied().collect())
    }

    fn any_host(&mut self) -> HostId {
        HostId(self.random.below(self.experiment.setup.hosts.into()) as u16)
    }

    /// Picks the target of a fault: a server and one of its hosts.
    fn victim(&mut self) -> (ServerId, HostId) {
        let servers = self.servers();
        let server = pick(&mut self.random, &servers);
        (server, self.member_of(server))
    }

    /// Picks a host, usually a member of the server's latest epoch.
    fn member_of(&mut self, server: ServerId) -> HostId {
        let mut hosts: Vec<HostId> = self.experiment.probe(|probe| {
            let members = probe.servers[&server].group().latest().replica_ids();
            members.map(|it| HostId(it.0)).collect()
        });
        hosts.push(self.any_host());
        pick(&mut self.random, &hosts)
    }

    fn lasting(&mut self) -> Duration {
        let most = match self.random.one_in(16) {
            true => LONG,
            false => self.experiment.setup.swarm.lasting,
        };
        self.random.between(Duration::from_millis(5), most)
    }

    /// Injects a fault of the whole host, which affects the directory too.
    fn disturb(&self, host: HostId, kind: Kind, lasts: Duration) {
        let cluster = &self.experiment.operator.cluster;
        cluster.inject(sim::Fault { host, kind, lasts });
    }

    /// Gives a server new target hosts.
    fn place(&mut self, server: ServerId) {
        let count = 1 + self.random.below(MEMBERS_MAX.into());
        let count = count.max(self.experiment.setup.replicas.into());
        let hosts: BTreeSet<HostId> = (0..count).map(|_| self.any_host()).collect();
        self.note("moves", format!("{server} to {hosts:?}"));
        let cluster = self.experiment.operator.cluster.clone();

        // If the request fails, the server keeps its hosts.
        let place = move || drop(cluster.place(server, Vec::from_iter(hosts)));
        self.experiment.operator.cluster.spawn(OFFICE, place);
    }

    fn cut(&mut self, kind: Cut, center: u16, lasts: Duration) {
        self.note(
            "cuts",
            format!("{kind:?} around node {center} for {lasts:.0?}"),
        );
        self.experiment.probe(|probe| {
            let (nodes, network) = (probe.directory + 1, &mut probe.network);
            network.repair();
            faults::cut(kind, center.into(), nodes, network, &mut self.random);
        });
        self.repair_at = self.experiment.now() + lasts;
    }

    /// Crashes a host, unless that would lose the state. The host may also lose unsynced writes, or
    /// its replicas.
    fn crash(&mut self, host: HostId, lasts: Duration) -> Step {
        let may_lose_data = self.experiment.probe(|probe| {
            let mut servers = probe.servers.values();
            servers.all(|it| it.may_lose_data(ReplicaId(host.0)))
        });
        let setup = &self.experiment.setup;
        match setup.storage {
            Storage::Volatile if !may_lose_data => {}
            Storage::Durable if may_lose_data && self.random.one_in(setup.disks_one_in) => {
                return self.lose_data(host, lasts.min(setup.swarm.pause));
            }
            Storage::Volatile | Storage::Durable => {
                let kind = pick(&mut self.random, &[Kind::Crash, Kind::Power, Kind::Power]);
                self.disturb(host, kind, lasts);
            }
        }
        Ok(())
    }

    /// Restarts a host without its replicas, or on an older copy of its folder.
    fn lose_data(&mut self, host: HostId, lasts: Duration) -> Step {
        let cluster = self.experiment.operator.cluster.clone();
        cluster.kill(host);
        self.experiment.probe(|probe| {
            let servers = probe.servers.values_mut();
            servers.for_each(|it| it.lost_data(ReplicaId(host.0)));
        });
        if let Some((_, copy)) = self.copy.take_if(|(of, _)| *of == host) {
            self.note("folders replaced by copies", format!("{host:?}"));
            cluster.use_copy(host, copy);
        } else {
            self.note("replicas erased", format!("{host:?}"));
            for server in self.servers() {
                cluster.erase_replica(host, server);
            }
        }
        self.pass(lasts)?;
        cluster.start(host);
        Ok(())
    }

    /// Stops injecting faults, and waits until all current faults have ended.
    pub(super) fn end(self) -> Step {
        let experiment = self.experiment;
        experiment.probe(|probe| {
            probe.network.repair();
            probe.network.conditions = NetworkConditions::default();
            probe.replay_one_in = u64::MAX;
            probe.suspicions.clear();
        });
        experiment.operator.calm()?;
        experiment.operator.note("all faults have ended");
        Ok(())
    }
}
