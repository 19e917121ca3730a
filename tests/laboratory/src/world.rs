//! The event loop of one simulated run of Executive Paxos.

mod clients;
mod effects;
mod event;
mod fault_injection;
mod members;
mod outside;
mod scripted;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use event::Event;

use super::check::{self, Property, Violation, observe};
use super::client::{Action, Client};
use super::event_queue::EventQueue;
use super::faults::{self, Copies, Counts, Fault, Plan, Swarm};
use super::history::{History, Observation};
use super::host::Host;
use super::network::{Network, Traffic};
use super::payout::NestedCall;
use super::replica::Done;
use super::scenario::{Moment, is_effect};
use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::executive::{Config, Configuration, Executive, Message};
use cmsl_runtime::protocol::{
    Bytes, Input, LogIndex, Output, Protocol, Refusal, ReplicaId, Request, RequestId,
};
use cmsl_runtime::random::Random;
use cmsl_runtime::wire::Wire;

/// Maximum duration of the fault injection phase.
const FAULT_PHASE_MAX: Duration = Duration::from_secs(150);

/// Within this time after the last fault, all requests must be answered and all replicas must be
/// equal.
const RECOVERY_MAX: Duration = Duration::from_secs(6);

/// Number of requests that each client makes after the faults have ended.
const REQUESTS_AFTER: u32 = 2;

/// The result of a run.
#[derive(Debug, Clone)]
pub struct Report {
    /// The seed of the run.
    pub seed: u64,
    /// Faults that had an effect.
    pub faults: Counts,
    /// The network's message counters.
    pub traffic: Traffic,
    /// Number of sequenced requests answered.
    pub commands: u64,
    /// Number of reads answered.
    pub reads: u64,
    /// The highest committed log index.
    pub committed: u64,
    /// The time of the first request.
    pub asked: Option<Duration>,
    /// The simulated duration of the run.
    pub lasted: Duration,
    /// A hash of the trace, to check that runs are deterministic.
    pub trace: u64,
    /// Number of effects of each replica: its messages other than heartbeats, writes, service
    /// operations, commits and replies.
    pub effects: Vec<u64>,
    /// Whether the crash planned for an effect occurred.
    pub crashed_as_planned: bool,
    /// The first violation found.
    pub violation: Option<Violation>,
}

/// Events that arrive during a pause are handled within this time after it ends.
const RESUME_JITTER: Duration = Duration::from_millis(1);

/// Number of recent messages to each replica that are kept for replay.
const PAST_MAX: usize = 48;

struct World {
    plan: Plan,
    swarm: Swarm,
    random: Random,
    now: Time,
    events: EventQueue<Event>,
    hosts: Vec<Host>,
    network: Network,
    /// The time at which the current link cuts are repaired.
    repair_at: Time,
    clients: Vec<Client>,
    faults: Counts,
    /// Decides when disks revert to older copies. It has its own random generator, so that it does
    /// not affect a run before the first such fault.
    copies: Copies,
    members: members::Members,
    commands: u64,
    reads: u64,
    history: History,
    properties: Vec<Box<dyn Property>>,
    violation: Option<Violation>,
    trace: u64,
    healed: Option<Time>,
    out: Vec<Output>,
    /// Actions of resumed methods, deferred until the current outputs have been performed.
    soon: VecDeque<(usize, Done)>,
    /// `committed` has the sequenced requests that were seen committed. `owed` has those that were
    /// answered but not yet seen committed, because the replica that committed them crashed.
    committed: BTreeSet<RequestId>,
    owed: BTreeSet<RequestId>,
    /// The script that replaces random faults, if any.
    scripted: Option<scripted::Scripted>,
    crashed_as_planned: bool,
}

pub use scripted::play;

/// Runs the simulation for one seed with all checkers.
#[must_use]
pub fn run(seed: u64, plan: &Plan) -> Report {
    record(seed, plan, check::all()).0
}

/// Runs the simulation for one seed with the given checkers, and also returns the history.
#[must_use]
pub fn record(seed: u64, plan: &Plan, judges: Vec<Box<dyn Property>>) -> (Report, History) {
    let mut world = World::with(seed, plan, Swarm::generate);
    world.properties = judges;
    world.clients = (0..world.swarm.clients)
        .map(|index| Client::new(index, plan.replica_count, &world.swarm, &mut world.random))
        .collect();
    world.play();
    world.report(seed)
}

impl World {
    /// Creates a simulation without clients.
    fn with(seed: u64, plan: &Plan, swarm: impl FnOnce(&mut Random) -> Swarm) -> World {
        let mut random = Random::new(seed ^ 0x5eed_0000_0000_0000);
        let swarm = swarm(&mut random);
        let mut network = Network::new(plan.replica_count);
        network.conditions = swarm.conditions;
        let hosts = (0..plan.replica_count)
            .map(|_| Host::new(Duration::from_millis(random.below(3_600_000))))
            .collect();
        let history = History {
            first: members::first(plan),
            window: swarm.window as u64,
            ..History::default()
        };
        World {
            plan: plan.clone(),
            swarm,
            random,
            now: Time::ZERO,
            events: EventQueue::default(),
            hosts,
            network,
            repair_at: Time::ZERO,
            clients: Vec::new(),
            faults: Counts::default(),
            copies: Copies::generate(seed),
            members: members::Members::new(seed, plan),
            commands: 0,
            reads: 0,
            history,
            properties: check::all(),
            violation: None,
            trace: 0xcbf2_9ce4_8422_2325,
            healed: None,
            out: Vec::new(),
            soon: VecDeque::new(),
            committed: BTreeSet::new(),
            owed: BTreeSet::new(),
            scripted: None,
            crashed_as_planned: false,
        }
    }

    fn report(self, seed: u64) -> (Report, History) {
        let asked = self.history.operations.values();
        let asked = asked.map(|operation| operation.invoked).min();
        let report = Report {
            seed,
            faults: self.faults,
            traffic: self.network.traffic,
            commands: self.commands,
            reads: self.reads,
            committed: self.history.committed.len() as u64,
            asked: asked.map(|first| first.since(Time::ZERO)),
            lasted: self.now.since(Time::ZERO),
            trace: self.trace,
            effects: self.hosts.iter().map(|host| host.effects).collect(),
            crashed_as_planned: self.crashed_as_planned,
            violation: self.violation,
        };
        (report, self.history)
    }

    fn play(&mut self) {
        for host in 0..self.hosts.len() {
            self.restart(host);
        }
        for client in 0..self.clients.len() {
            self.client_event(client);
        }
        let first = if self.scripted.is_some() {
            Duration::ZERO
        } else {
            Duration::from_millis(300)
        };
        self.at(self.now + first, Event::Fault);
        while self.violation.is_none() && !self.is_over() {
            let Some((time, event)) = self.events.pop() else {
                break;
            };
            self.now = self.now.max(time);
            self.mark(self.now.nanos() as u64);
            self.handle(event);
        }
        if self.violation.is_none() {
            let committed: Vec<(ReplicaId, LogIndex)> = (0..self.hosts.len())
                .filter_map(|host| {
                    self.hosts
                        .get(host)?
                        .replica
                        .protocol
                        .as_ref()
                        .map(|protocol| protocol.status())
                })
                .map(|status| (status.replica_id, status.committed))
                .collect();
            self.observe(&Observation::Ended {
                committed: &committed,
            });
        }
    }

    fn at(&mut self, time: Time, event: Event) {
        self.events.push(time, event);
    }

    fn mark(&mut self, bits: u64) {
        self.trace = (self.trace ^ bits)
            .wrapping_mul(0x0000_0100_0000_01b3)
            .rotate_left(17);
    }

    fn observe(&mut self, observation: &Observation<'_>) {
        observe(
            &mut self.properties,
            &self.history,
            observation,
            &mut self.violation,
        );
    }

    /// Whether the run is over: the faults have ended, and either all requests are answered and all
    /// replicas have caught up, or `RECOVERY_MAX` has passed.
    fn is_over(&self) -> bool {
        let Some(healed) = self.healed else {
            return false;
        };
        if self.now.since(healed) > RECOVERY_MAX {
            return true;
        }
        if !self.owed.is_empty() || !self.clients.iter().all(Client::is_done) {
            return false;
        }
        let last = self
            .history
            .committed
            .keys()
            .next_back()
            .copied()
            .unwrap_or_default();
        self.hosts.iter().all(|host| {
            host.replica
                .protocol
                .as_ref()
                .is_some_and(|protocol| protocol.last_committed() == last)
                && host.busy(self.now).is_none()
        })
    }

    fn handle(&mut self, event: Event) {
        if let Some(event) = self.defer_or_drop(event) {
            match event {
                Event::Message { to, from, message } => {
                    self.mark(digest(&message));
                    self.drive(
                        to,
                        Input::Message {
                            from: ReplicaId(from),
                            message: &message,
                        },
                    );
                }
                Event::Request {
                    to,
                    id,
                    acknowledged,
                    call,
                } => {
                    let id = RequestId {
                        session: id.0,
                        sequence: id.1,
                    };
                    self.drive(
                        to,
                        Input::Request(Request {
                            id,
                            acknowledged,
                            call,
                        }),
                    );
                }
                Event::Decline { to, id } => {
                    let reply = Bytes::from(&b"declined"[..]);
                    let awaited = None;
                    self.drive(
                        to,
                        Input::Decline {
                            ids: vec![id],
                            reply,
                            awaited,
                        },
                    );
                }
                Event::Reply {
                    client,
                    sequence,
                    reply,
                } => self.answer(client, sequence, &reply),
                Event::Refused {
                    client,
                    sequence,
                    hint,
                    bad,
                } => self.refuse(client, sequence, hint, bad),
                Event::Wake { host, .. } => self.drive(host, Input::Tick),
                Event::Disk { host, .. } => self.sync(host),
                Event::Service { host, .. } => self.work(host),
                Event::Call {
                    host,
                    incarnation,
                    post,
                } => self.outside_is_called(host, incarnation, post),
                Event::CallAgain { host, post, .. } => self.call_again(host, post),
                Event::Called {
                    host, id, receipt, ..
                } => self.outside_answered(host, id, receipt),
                Event::Restart { host } => self.restart(host),
                Event::Client { client } => self.client_turn(client),
                Event::Fault if self.scripted.is_some() => self.next_scripted_event(),
                Event::Fault => self.next_fault(),
                Event::Repair => self.repair(),
            }
        }
    }

    /// Returns the event if it can be handled now. Drops stale events and events for a host that is
    /// down, and postpones events for a paused host.
    fn defer_or_drop(&mut self, event: Event) -> Option<Event> {
        let (host, incarnation) = match &event {
            Event::Message { to, .. } | Event::Request { to, .. } | Event::Decline { to, .. } => {
                (*to, None)
            }
            Event::Wake { host, incarnation }
            | Event::Disk { host, incarnation }
            | Event::CallAgain {
                host, incarnation, ..
            }
            | Event::Called {
                host, incarnation, ..
            }
            | Event::Service { host, incarnation } => (*host, Some(*incarnation)),
            _ => return Some(event),
        };
        let now = self.now;
        let host = self.hosts.get_mut(host)?;
        host.replica.protocol.as_ref()?;
        if incarnation.is_some_and(|incarnation| incarnation != host.incarnation) {
            return None;
        }
        if matches!(event, Event::Wake { .. }) && now < host.wake {
            return None;
        }
        if host.paused_until > now {
            if !host.pause_noticed {
                host.pause_noticed = true;
                self.faults.pauses += 1;
            }
            // Events that arrived over different links during the pause are handled in random
            // order.
            let late = self.random.between(Duration::ZERO, RESUME_JITTER);
            let until = host.paused_until + late;
            self.at(until, event);
            return None;
        }
        Some(event)
    }

    /// Passes an input to a replica and performs its outputs.
    fn drive(&mut self, index: usize, input: Input<'_>) {
        let mut out = std::mem::take(&mut self.out);
        let now = self.now;
        if let Some(host) = self.hosts.get_mut(index)
            && let Some(protocol) = &mut host.replica.protocol
        {
            protocol.step(input, now + host.offset, &mut out);
            self.perform(index, &mut out);
            self.out = out;
            self.work(index);
            while let Some((index, done)) = self.soon.pop_front() {
                self.resume_method(index, Some(done));
            }
        }
    }

    /// Performs outputs in order. A crash may occur between any two.
    fn perform(&mut self, index: usize, out: &mut Vec<Output>) {
        for output in out.drain(..) {
            let counts = is_effect(&output);
            if counts && self.crashes_as_planned(index, Moment::Before) {
                return;
            }
            let Some(host) = self.hosts.get_mut(index) else {
                return;
            };
            if let Some(left) = &mut host.crash_in {
                if *left == 0 {
                    self.crash(index);
                    return;
                }
                *left -= 1;
            }
            let committed = match &output {
                Output::Committed { log_index: number } => Some(*number),
                _ => None,
            };
            let installed = match &output {
                Output::Install {
                    log_index: number, ..
                } => Some(*number),
                _ => None,
            };
            let replica_id = ReplicaId(index as u16);
            if let Some(number) = installed {
                self.observe(&Observation::Installed { replica_id, number });
            }
            if let Some(number) = committed {
                self.note_committed(index, number);
            }
            let Some(host) = self.hosts.get_mut(index) else {
                return;
            };
            if let Some(output) = host.replica.take(output) {
                self.effect(index, output);
            }
            if self.violation.is_some() || counts && self.effect_is_done(index) {
                return;
            }
        }
    }
}

/// Returns a cheap hash of all the bytes, for the trace.
fn digest(bytes: &[u8]) -> u64 {
    const PRIME: u64 = 1_000_003;
    let add = |sum: u64, byte: &u8| sum * 31 + u64::from(*byte);
    let Some((last, rest)) = bytes.split_last() else {
        return 0;
    };
    // Eight bytes cannot overflow the sum, so one modulo per chunk is enough.
    let eight = |sum, eight: &[u8]| eight.iter().fold(sum, add) % PRIME;
    rest.chunks(8).fold(0, eight) * 31 % PRIME + u64::from(*last)
}
