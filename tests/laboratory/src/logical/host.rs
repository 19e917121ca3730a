//! A simulated host: starting and stopping its process, and opening and closing its replica.

use std::collections::BTreeSet;
use std::time::Duration;

use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::Settings;
use cmsl_runtime::protocol::multicast::{Config, Group, Logical, Member, Storage};
use cmsl_runtime::protocol::{Input, MayServe, Protocol, ReplicaId, Status};
use cmsl_runtime::random::Random;

use super::method::Methods;
use super::{Cluster, Event, Local, Setup, replica_id};
use crate::replica::Replica;
use crate::{Bank, Disk, Unsynced};

/// Maximum time that a graceful shutdown waits for the replica.
const STOPPING_MAX: Duration = Duration::from_secs(2);

/// A simulated host.
#[derive(Debug)]
pub struct Host {
    /// The replica with its service and disk. Its state machine is absent while it is closed.
    pub replica: Replica<Bank, Logical>,
    /// The build id of the host's program.
    pub build: u64,
    /// Whether this host's lotteries give different amounts than those of other hosts. The
    /// divergence lasts until the host installs a snapshot, and its results are not checked until
    /// then.
    pub diverges: bool,
    /// Whether the host's process is running.
    pub is_up: bool,
    pub(super) incarnation: u64,
    pub(super) storage: Storage,
    pub(super) methods: Methods,
    /// The amount by which this host's clock is ahead of simulated time.
    pub(super) offset: Duration,
    /// The index of the latest directory entry that the host has received.
    pub(super) known: usize,
    /// The number of the latest epoch at the time when the host last lost data.
    pub(super) data_lost_in_epoch: u64,
    /// `heard` is the time of the last probe from each host, and `suspects_until` the end of an
    /// injected suspicion of it.
    pub(super) heard: Vec<Time>,
    pub(super) suspects_until: Vec<Time>,
    /// The set of reachable replicas that was last reported to the replica.
    pub(super) reachable: Option<BTreeSet<ReplicaId>>,
    pub(super) wake: Time,
    pub(super) paused_until: Time,
    pub(super) stalled_until: Time,
    /// Number of outputs left before a planned crash.
    pub(super) crash_in: Option<u64>,
    /// The time at which a graceful shutdown began.
    pub(super) stopping: Option<Time>,
    /// An older copy of the disk.
    pub(super) copy: Option<Disk>,
}

impl Host {
    pub(super) fn new(setup: &Setup, random: &mut Random) -> Host {
        Host {
            replica: Replica::default(),
            build: 1,
            diverges: false,
            is_up: false,
            incarnation: 0,
            storage: setup.storage,
            methods: Methods::default(),
            offset: Duration::from_millis(random.below(3_600_000)),
            known: 0,
            data_lost_in_epoch: 0,
            heard: vec![Time::ZERO; setup.hosts],
            suspects_until: vec![Time::ZERO; setup.hosts],
            reachable: None,
            wake: Time::NEVER,
            paused_until: Time::ZERO,
            stalled_until: Time::ZERO,
            crash_in: None,
            stopping: None,
            copy: None,
        }
    }

    /// Returns the status of the replica, or `None` if it is closed.
    #[must_use]
    pub fn status(&self) -> Option<Status> {
        self.replica.protocol.as_ref().map(Protocol::status)
    }
}

impl Cluster {
    /// Starts a host that is down.
    pub fn start(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        if std::mem::replace(&mut host.is_up, true) {
            return;
        }
        host.incarnation += 1;
        let probe = Local::Probe(host.incarnation);
        self.events.push(self.now, Event::At(index, probe));
        self.note(format_args!("host {index} starts"));
        self.reconcile(index);
    }

    /// Kills a host's process immediately.
    pub fn kill(&mut self, index: usize, unsynced: Unsynced) {
        self.close(index, unsynced);
        let host = &mut self.hosts[index];
        (host.is_up, host.paused_until) = (false, Time::ZERO);
        (host.crash_in, host.stopping) = (None, None);
    }

    /// Begins a graceful shutdown. The host stops once its replica is no longer needed.
    pub fn stop(&mut self, index: usize) {
        self.hosts[index].stopping = Some(self.now);
        self.drive(index, Input::MayServe(MayServe::HandOver));
    }

    pub(super) fn stop_if_idle(&mut self, index: usize) {
        let host = &self.hosts[index];
        let Some(since) = host.stopping else {
            return;
        };
        let is_needed = host.status().is_some_and(|status| status.is_needed);
        if !is_needed || self.now.since(since) > STOPPING_MAX {
            self.kill(index, Unsynced::Lost);
            self.start_later(index);
        }
    }

    pub(super) fn open(&mut self, index: usize, group: &Group) {
        let (host, setup) = (&mut self.hosts[index], &self.setup);
        let me = Member {
            replica_id: replica_id(index),
            incarnation: host.incarnation,
        };
        let config = Config {
            me,
            group: group.clone(),
            build: host.build,
            storage: host.storage,
            receive_packets: setup.receive_packets,
            settings: Settings {
                batch_max: setup.swarm.batch_max,
                snapshot_bytes: setup.swarm.snapshot_bytes,
                piece_bytes: setup.piece_bytes,
                ..Settings::default()
            },
        };
        let (seed, now) = (self.random.bits(), self.now + host.offset);
        let mut out = Vec::new();
        match Logical::recover(config, seed, now, &host.replica.disk.recovered(), &mut out) {
            Ok(logical) => host.replica.protocol = Some(logical),
            Err(damaged) => return self.checkers.judge("recovery", Err(damaged.to_string())),
        }
        host.reachable = None;
        self.perform(index, out);
        self.drive(index, Input::Tick);
        self.tell_reachable(index);
    }

    pub(super) fn close(&mut self, index: usize, unsynced: Unsynced) {
        if self.setup.storage == Storage::Volatile {
            self.hosts[index].data_lost_in_epoch = self.group().latest().number;
        }
        self.checkers.closed(replica_id(index));
        let host = &mut self.hosts[index];
        host.replica.stop();
        (host.methods, host.wake) = (Methods::default(), Time::NEVER);
        if host.replica.disk.crash(unsynced, &mut self.random) {
            self.count("ends with lost writes", index);
        }
    }
}
