//! The protocol `logical` among simulated faults.
//!
//! A [`Cluster`] has hosts that do for one server what kernels do, and the directory as one atomic
//! object behind the same network. [`run`] lets a seed choose its clients and faults; a test may
//! choose them itself. The checkers watch either way.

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
use cmsl_runtime::protocol::executive::Random;
use cmsl_runtime::protocol::multicast::Proposal;
use cmsl_runtime::protocol::{Bytes, Input, LogIndex, Refusal, ReplicaId, Request, RequestId};

pub use host::Host;
pub use seeds::{Figures, Report, Setup, run};

use crate::agenda::Agenda;
use crate::client::Client;
use crate::network::Network;
use check::Checkers;
use directory::Entry;

/// What came during a pause is handled within this time after it, in any order.
const RESUMING: Duration = Duration::from_millis(1);

/// Hosts, their directory and their clients, on virtual time.
pub struct Cluster {
    /// The hosts; the place of each is its device.
    pub hosts: Vec<Host>,
    /// The links. The directory has the place after the last host.
    pub network: Network,
    /// Which host reported other results of which, after which command, and the calls it named.
    pub differences: Vec<(usize, ReplicaId, LogIndex, Vec<Bytes>)>,
    setup: Setup,
    random: Random,
    now: Time,
    events: Agenda<Event>,
    /// All that the directory has ever said of the server, the latest last.
    directory: Vec<Entry>,
    clients: Vec<Client>,
    /// What became of the requests that a test made itself.
    outcomes: Vec<(RequestId, Result<Bytes, Refusal>)>,
    checkers: Checkers,
    /// When the links that a fault has cut are whole again.
    mend_at: Time,
    figures: Figures,
    log: Vec<String>,
}

#[derive(Debug, Clone)]
enum Event {
    /// For a host, if it is up by then.
    At(usize, Local),
    Proposal(Proposal),
    Outcome(usize, RequestId, Result<Bytes, Refusal>),
    Turn(usize),
    Start(usize),
    Mend,
}

#[derive(Debug, Clone)]
enum Local {
    Message(ReplicaId, Bytes),
    Request(Request),
    /// The entry of the directory with this index.
    Entry(usize),
    Wake,
    Disk,
    Work,
    /// The host, in this incarnation, looks who is alive and what the directory says.
    Probe(u64),
}

impl Cluster {
    /// A new server, with all hosts up.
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
            events: Agenda::default(),
            checkers: Checkers::new(&first.group, setup.storage),
            directory: vec![first],
            clients: Vec::new(),
            outcomes: Vec::new(),
            mend_at: Time::ZERO,
            figures: Figures::default(),
            log: vec![format!("{setup:?}")],
            setup,
        };
        cluster.network.weather = cluster.setup.swarm.weather;
        (0..cluster.hosts.len()).for_each(|index| cluster.start(index));
        cluster
    }

    /// Lets so many milliseconds pass.
    ///
    /// # Panics
    /// If a checker finds something.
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
            let (at, event) = self.events.pop().expect("it has a time");
            self.now = self.now.max(at);
            match event {
                Event::At(index, local) => self.handle(index, local),
                Event::Proposal(proposal) => self.decide(&proposal),
                Event::Outcome(client, id, outcome) => self.tell_client(client, id, outcome),
                Event::Turn(client) => self.turn(client),
                Event::Start(index) => self.start(index),
                Event::Mend if self.now >= self.mend_at => self.network.mend(),
                Event::Mend => {}
            }
        }
    }

    fn handle(&mut self, index: usize, local: Local) {
        let host = &mut self.hosts[index];
        if !host.is_up {
            return;
        }
        if host.paused_until > self.now {
            let at = host.paused_until + self.random.between(Duration::ZERO, RESUMING);
            return self.events.push(at, Event::At(index, local));
        }
        match local {
            Local::Message(from, ref message) => {
                self.drive(index, Input::Message { from, message })
            }
            Local::Request(request) if host.replica.replica_id.is_none() => {
                self.answer(index, request.id, Err(Refusal::NotLeader { hint: None }));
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

    /// Hands something to the network: it arrives never, once or twice.
    fn send(&mut self, from: usize, to: usize, event: &Event) {
        let before = self.network.cut_now;
        let arrivals = self.network.route(from, to, self.now, &mut self.random);
        if before == 0 && self.network.cut_now > 0 {
            self.figures.count("cuts", 1);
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
