//! A group of replicas with instantaneous disks and services. The test controls when time passes
//! and which messages arrive.

use std::time::Duration;

use cmsl_runtime::clock::Time;
use cmsl_runtime::object::{Damaged, Environment, Execution, Service, Verdict};
use cmsl_runtime::protocol::executive::{Command, Config, Configuration};
use cmsl_runtime::protocol::{
    Bytes, Input, Output, Protocol, Refusal, ReplicaId, Request, RequestId, Status,
};

use crate::replica::Replica;

/// The replicas and the messages in flight between them.
#[derive(Debug)]
pub struct Group<S> {
    /// The replicas, indexed by id.
    pub replicas: Vec<Replica<S>>,
    /// The messages in flight, in the order sent.
    pub wires: Vec<InFlight>,
    /// The clock, shared by all replicas.
    pub now: Time,
    /// The replies and refusals sent to clients, in order.
    pub answers: Vec<(RequestId, Result<Bytes, Refusal>)>,
    /// The commands that each replica has committed since its last start.
    pub committed: Vec<Vec<Command>>,
    configs: Vec<Config>,
    wakes: Vec<Time>,
    seed: u64,
}

/// A message in flight.
#[derive(Debug, Clone)]
pub struct InFlight {
    /// The index of the sender.
    pub from: usize,
    /// The index of the receiver.
    pub to: usize,
    /// The encoded message.
    pub message: Bytes,
}

impl<S: Service + Default> Group<S> {
    /// Creates a group of `replica_count` replicas without starting them.
    ///
    /// # Panics
    /// Panics if the number of replicas is zero or exceeds the protocol's limit.
    #[must_use]
    pub fn new(replica_count: usize, seed: u64, settings: impl Fn(usize, &mut Config)) -> Group<S> {
        let all: Vec<ReplicaId> = (0..replica_count)
            .map(|replica_id| ReplicaId(replica_id as u16))
            .collect();
        let configuration = Configuration::new(all.clone()).expect("the group size is valid");
        let config = |replica_id: &ReplicaId| {
            let mut config = Config::new(*replica_id, configuration.clone());
            settings(usize::from(replica_id.0), &mut config);
            config
        };
        Group {
            replicas: all.iter().map(|_| Replica::default()).collect(),
            wires: Vec::new(),
            now: Time::from_nanos(1),
            answers: Vec::new(),
            committed: vec![Vec::new(); replica_count],
            configs: all.iter().map(config).collect(),
            wakes: vec![Time::NEVER; replica_count],
            seed,
        }
    }

    /// Starts all replicas.
    #[must_use]
    pub fn started(mut self) -> Group<S> {
        (0..self.replicas.len()).for_each(|index| self.start(index));
        self
    }

    /// Starts or restarts a replica from its disk.
    pub fn start(&mut self, index: usize) {
        self.committed[index].clear();
        let config = self.configs[index].clone();
        let seed = self.seed ^ (index as u64) << 32;
        let given = self.replicas[index].start(config, seed, self.now);
        self.take(index, given);
        self.step(index, Input::Tick);
    }

    /// Passes an input to a replica.
    pub fn step(&mut self, index: usize, input: Input<'_>) {
        let given = self.replicas[index].step(input, self.now, self.seed);
        self.take(index, given);
    }

    fn take(&mut self, index: usize, given: Vec<Output>) {
        for output in given {
            match output {
                Output::Send { to, message } => self.wires.push(InFlight {
                    from: index,
                    to: usize::from(to.0),
                    message,
                }),
                Output::Committed { log_index: number } => {
                    let protocol = self.replicas[index].protocol.as_ref();
                    let command = protocol.and_then(|protocol| protocol.committed(number));
                    self.committed[index].extend(command.map(|command| Command::clone(&command)));
                }
                Output::Reply { id, reply } => self.answers.push((id, Ok(reply))),
                Output::Refused { id, why } => self.answers.push((id, Err(why))),
                Output::Wake { at } => self.wakes[index] = at,
                _ => {}
            }
        }
    }

    /// Delivers a message.
    pub fn deliver(&mut self, wired: &InFlight) {
        let from = ReplicaId(wired.from as u16);
        let message = &wired.message;
        self.step(wired.to, Input::Message { from, message });
    }

    /// Advances the clock, and ticks the replicas whose timers have expired.
    pub fn pass(&mut self, time: Duration) {
        self.now = self.now + time;
        for index in 0..self.replicas.len() {
            if self.wakes[index] <= self.now {
                self.step(index, Input::Tick);
            }
        }
    }

    /// Delivers a client's request, which acknowledges all earlier replies of its session.
    pub fn request(&mut self, index: usize, session: u128, sequence: u64, call: &[u8]) {
        let request = Request {
            id: RequestId { session, sequence },
            acknowledged: sequence - 1,
            call: Bytes::from(call),
        };
        self.step(index, Input::Request(request));
    }

    /// Returns the status of a replica, or `None` if it is down.
    #[must_use]
    pub fn status(&self, index: usize) -> Option<Status> {
        let protocol = self.replicas[index].protocol.as_ref();
        protocol.map(Protocol::status)
    }
}

/// A stateless service that replies with the call it received.
#[derive(Debug, Clone, Copy, Default)]
pub struct Echo;

impl Service for Echo {
    fn execute(&mut self, call: &[u8], _: &Environment) -> Execution {
        Execution {
            delta: vec![1],
            reply: call.to_vec(),
            verdict: Verdict::Completed,
        }
    }

    fn apply(&mut self, _: &[u8]) -> Result<(), Damaged> {
        Ok(())
    }

    fn undo(&mut self) {}

    fn discard_undo(&mut self) {}

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8]) -> Result<(), Damaged> {
        Ok(())
    }

    fn hash(&self) -> [u8; 32] {
        [0; 32]
    }
}
