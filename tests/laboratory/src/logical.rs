//! Simulation of `protocol logical` with fault injection.
//!
//! A [`Cluster`] consists of hosts that act as kernels for a single server, and of the directory,
//! modelled as one atomic object on the same network. [`run`] derives clients and faults from a
//! seed; a test can also script them itself. The checkers run in both cases.

mod check;
mod clients;
mod directory;
mod effects;
mod fault_injection;
mod host;
mod method;
mod seeds;

use std::fmt::Display;
use std::time::Duration;

use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::multicast::Proposal;
use cmsl_runtime::protocol::{Bytes, Input, LogIndex, Refusal, ReplicaId, Request, RequestId};
use cmsl_runtime::random::Random;

pub use host::Host;
pub use seeds::{Counters, Report, Setup, run};

use crate::client::Client;
use crate::event_queue::EventQueue;
use crate::network::Network;
use check::Checkers;
use directory::Entry;

/// Events that arrive during a pause are handled in random order within this time after it ends.
const RESUME_JITTER: Duration = Duration::from_millis(1);

/// The hosts, the directory and the clients, on virtual time.
pub struct Cluster {
    /// The hosts, indexed by replica id.
    pub hosts: Vec<Host>,
    /// The network. The directory is the node after the last host.
    pub network: Network,
    /// Reports of divergence: the reporting host, the replica that differs from it, the log index,
    /// and the calls that may be the cause.
    pub differences: Vec<(usize, ReplicaId, LogIndex, Vec<Bytes>)>,
    setup: Setup,
    random: Random,
    now: Time,
    events: EventQueue<Event>,
    /// All versions of the server's directory entry, oldest first.
    directory: Vec<Entry>,
    clients: Vec<Client>,
    /// The outcomes of the requests that a test made directly.
    outcomes: Vec<(RequestId, Result<Bytes, Refusal>)>,
    checkers: Checkers,
    /// The time at which the current link cuts are repaired.
    repair_at: Time,
    counters: Counters,
    log: Vec<String>,
}

#[derive(Debug, Clone)]
enum Event {
    /// An event for a host. It is dropped if the host is down.
    At(usize, Local),
    Proposal(Proposal),
    Outcome(usize, RequestId, Result<Bytes, Refusal>),
    Turn(usize),
    Start(usize),
    Repair,
}

#[derive(Debug, Clone)]
enum Local {
    Message(ReplicaId, Bytes),
    Request(Request),
    /// The version of the directory entry with this index arrives.
    Entry(usize),
    Wake,
    Disk,
    Work,
    /// The periodic check of the other hosts and the directory, for this incarnation of the host.
    Probe(u64),
}

impl Cluster {
    /// Creates a cluster with a new server and starts all hosts.
    #[must_use]
    pub fn new(setup: Setup, seed: u64) -> Cluster {
        let mut random = Random::new(seed);
        let first = Entry::first(setup.members);
        let mut cluster = Cluster {
            hosts: (0..setup.hosts)
                .map(|_| Host::new(&setup, &mut random))
                .collect(),
            network: Network::new(setup.hosts + 1),
            differences: Vec::new(),
            random,
            now: Time::ZERO,
            events: EventQueue::default(),
            checkers: Checkers::new(&first.group, setup.storage),
            directory: vec![first],
            clients: Vec::new(),
            outcomes: Vec::new(),
            repair_at: Time::ZERO,
            counters: Counters::default(),
            log: vec![format!("{setup:?}")],
            setup,
        };
        cluster.network.conditions = cluster.setup.swarm.conditions;
        (0..cluster.hosts.len()).for_each(|index| cluster.start(index));
        cluster
    }

    /// Runs the simulation for the given time.
    ///
    /// # Panics
    /// Panics if a checker finds a violation.
    #[track_caller]
    pub fn pass(&mut self, milliseconds: u64) {
        self.advance(Duration::from_millis(milliseconds));
        assert_eq!(self.checkers.violation, None, "{:#?}", self.log);
    }

    fn advance(&mut self, time: Duration) {
        let end = self.now + time;
        while self.checkers.violation.is_none() {
            if self.events.next_time() > end {
                self.now = end;
                return;
            }
            let (at, event) = self.events.pop().expect("an event is due");
            self.now = self.now.max(at);
            match event {
                Event::At(index, local) => self.handle(index, local),
                Event::Proposal(proposal) => self.decide(&proposal),
                Event::Outcome(client, id, outcome) => self.tell_client(client, id, outcome),
                Event::Turn(client) => self.turn(client),
                Event::Start(index) => self.start(index),
                Event::Repair if self.now >= self.repair_at => self.network.repair(),
                Event::Repair => {}
            }
        }
    }

    fn handle(&mut self, index: usize, local: Local) {
        let host = &mut self.hosts[index];
        if !host.is_up {
            return;
        }
        if host.paused_until > self.now {
            let at = host.paused_until + self.random.between(Duration::ZERO, RESUME_JITTER);
            return self.events.push(at, Event::At(index, local));
        }
        match local {
            Local::Message(from, ref message) => {
                self.drive(index, Input::Message { from, message })
            }
            Local::Request(request) if host.replica.protocol.is_none() => {
                self.answer(index, request.id, Err(Refusal::Redirect { hint: None }));
            }
            Local::Request(request) => self.drive(index, Input::Request(request)),
            Local::Entry(known) if known > host.known => {
                host.known = known;
                self.reconcile(index);
            }
            Local::Wake if host.wake <= self.now => {
                host.wake = Time::NEVER;
                self.drive(index, Input::Tick);
            }
            Local::Disk => self.sync(index),
            Local::Work => self.work(index),
            Local::Probe(incarnation) if incarnation == host.incarnation => self.probe(index),
            Local::Entry(_) | Local::Wake | Local::Probe(_) => {}
        }
    }

    /// Sends an event over the network, which delivers it zero, one or two times.
    fn send(&mut self, from: usize, to: usize, event: &Event) {
        let before = self.network.cut_now;
        let arrivals = self.network.route(from, to, self.now, &mut self.random);
        if before == 0 && self.network.cut_now > 0 {
            self.counters.count("cuts", 1);
        }
        for at in arrivals.into_iter().flatten() {
            self.events.push(at, event.clone());
        }
    }

    fn note(&mut self, what: impl Display) {
        let seconds = self.now.since(Time::ZERO).as_secs_f64();
        self.log.push(format!("{seconds:8.3} {what}"));
    }
}

fn replica_id(index: usize) -> ReplicaId {
    ReplicaId(index as u16)
}
