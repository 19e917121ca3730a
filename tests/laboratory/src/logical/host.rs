//! A host, and the beginnings and ends of its process and of its replica.

use std::collections::BTreeSet;
use std::time::Duration;

use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::executive::{self, Configuration, Random};
use cmsl_runtime::protocol::multicast::{Config, Group, Logical, Member, Storage};
use cmsl_runtime::protocol::{Input, MayLead, Protocol, ReplicaId, Status};

use super::method::Methods;
use super::{Cluster, Event, Local, Setup, replica_id};
use crate::replica::Replica;
use crate::{Bank, Disk, Unsynced};

/// A host that is to stop waits no longer for its replica.
const STOPPING_MAX: Duration = Duration::from_secs(2);

/// One host.
#[derive(Debug)]
pub struct Host {
    /// The device, unless it is closed, with its service and its disk.
    pub replica: Replica<Bank, Logical>,
    /// The build of its program.
    pub build: u64,
    /// Whether its lotteries give other amounts than those of other hosts. It does so until it gets
    /// a snapshot, and its results are not checked meanwhile.
    pub miscounts: bool,
    /// Whether its process runs.
    pub is_up: bool,
    pub(super) incarnation: u64,
    pub(super) storage: Storage,
    pub(super) methods: Methods,
    /// Its clock is ahead by so much.
    pub(super) offset: Duration,
    /// The index of the last entry of the directory that it knows.
    pub(super) known: usize,
    /// The latest epoch when it last lost data.
    pub(super) forgot: u64,
    /// When it last heard each host, and until when it suspects each all the same.
    pub(super) heard: Vec<Time>,
    pub(super) suspects_until: Vec<Time>,
    /// What its replica was last told of that.
    pub(super) reachable: Option<BTreeSet<ReplicaId>>,
    pub(super) wake: Time,
    pub(super) paused_until: Time,
    pub(super) stalled_until: Time,
    /// It crashes after so many more outputs.
    pub(super) crash_in: Option<u64>,
    /// When it was told to stop.
    pub(super) stopping: Option<Time>,
    /// Its disk at an earlier time.
    pub(super) copy: Option<Disk>,
}

impl Host {
    pub(super) fn new(setup: &Setup, random: &mut Random) -> Host {
        Host {
            replica: Replica::default(),
            build: 1,
            miscounts: false,
            is_up: false,
            incarnation: 0,
            storage: setup.storage,
            methods: Methods::default(),
            offset: Duration::from_millis(random.below(3_600_000)),
            known: 0,
            forgot: 0,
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

    /// A look at its replica, if that is open.
    #[must_use]
    pub fn status(&self) -> Option<Status> {
        self.replica.replica_id.as_ref().map(Protocol::status)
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

    /// Ends the process of a host at once.
    pub fn kill(&mut self, index: usize, unsynced: Unsynced) {
        self.close(index, unsynced);
        let host = &mut self.hosts[index];
        (host.is_up, host.paused_until) = (false, Time::ZERO);
        (host.crash_in, host.stopping) = (None, None);
    }

    /// Tells a host to stop; it does when its replica is at rest.
    pub fn stop(&mut self, index: usize) {
        self.hosts[index].stopping = Some(self.now);
        self.drive(index, Input::MayLead(MayLead::HandOver));
    }

    pub(super) fn end_if_at_rest(&mut self, index: usize) {
        let host = &self.hosts[index];
        let Some(since) = host.stopping else {
            return;
        };
        let is_needed = host
            .status()
            .is_some_and(|status| status.leader == Some(status.replica_id));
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
        let alone = Configuration::new(vec![me.replica_id]).expect("one device is a group");
        let config = Config {
            me,
            group: group.clone(),
            build: host.build,
            storage: host.storage,
            receive_packets: setup.receive_packets,
            limits: executive::Config {
                batch_max: setup.swarm.batch_max,
                snapshot_bytes: setup.swarm.snapshot_bytes,
                piece_bytes: setup.piece_bytes,
                ..executive::Config::new(me.replica_id, alone)
            },
        };
        let (seed, now) = (self.random.bits(), self.now + host.offset);
        let mut out = Vec::new();
        match Logical::recover(config, seed, now, &host.replica.disk.recovered(), &mut out) {
            Ok(logical) => host.replica.replica_id = Some(logical),
            Err(damaged) => return self.checkers.judge("recovery", Err(damaged.to_string())),
        }
        host.reachable = None;
        self.perform(index, out);
        self.drive(index, Input::Tick);
        self.tell_reachable(index);
    }

    pub(super) fn close(&mut self, index: usize, unsynced: Unsynced) {
        if self.setup.storage == Storage::Volatile {
            self.hosts[index].forgot = self.group().latest().number;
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
