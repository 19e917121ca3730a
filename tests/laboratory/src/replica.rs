//! One device of a group with its service and its disk: it performs the protocol's outputs in
//! order, as a kernel does.
//!
//! Every test of the protocol drives its devices through this. [`Replica::take`] and
//! [`Replica::perform`] leave the moment of each operation to the caller, as the simulated world
//! wants it; [`Replica::step`] does everything at once.

use std::collections::VecDeque;

use cmsl_runtime::clock::Time;
use cmsl_runtime::object::{self, Environment, Service, Verdict};
use cmsl_runtime::protocol::executive::{Config, Executive};
use cmsl_runtime::protocol::{
    self, Bytes, Execution, Input, Journaled, LogIndex, Output, Protocol, RequestId, Stamped,
    Ticket,
};

use cmsl_runtime::wire::Part;

use crate::disk::Disk;
use crate::payout::Post;

/// One device, its service and its disk.
#[derive(Debug, Clone)]
pub struct Replica<S, P = Executive> {
    /// The running device; none while it is down.
    pub replica_id: Option<P>,
    /// The disk, which survives a crash.
    pub disk: Disk,
    /// The replicated service.
    pub service: S,
    operations: VecDeque<Operation>,
}

/// Something that the service does, in order.
#[derive(Debug, Clone)]
pub enum Operation {
    /// Run a call.
    Execute {
        /// What the protocol calls this execution.
        ticket: Ticket,
        /// Whose call it is.
        id: RequestId,
        /// The call.
        call: Bytes,
        /// What the journal says.
        journaled: Option<Box<Journaled>>,
        /// The time for the method.
        time: Time,
        /// What is fixed for it, if all replicas execute it.
        stamped: Option<Stamped>,
    },
    /// Apply a delta.
    Apply(Bytes),
    /// Take the newest change back.
    Undo,
    /// The oldest change is final.
    DiscardUndo,
    /// Everything up to this number is settled.
    Committed(LogIndex),
    /// Become this state.
    Install(Part),
    /// Say what the settled state is.
    TakeSnapshot(LogIndex),
}

/// What an operation gave.
#[derive(Debug)]
pub enum Done {
    /// Something for the protocol.
    Input(Input<'static>),
    /// A method calls another server, as only a `Payout` does.
    Call(Post),
    /// The hash of the settled state after a number.
    Settled(LogIndex, [u8; 32]),
    /// A delta or snapshot did not fit.
    Damaged(String),
}

impl<S: Default, P> Default for Replica<S, P> {
    fn default() -> Self {
        Replica {
            replica_id: None,
            disk: Disk::default(),
            service: S::default(),
            operations: VecDeque::new(),
        }
    }
}

impl<S: Service + Default> Replica<S> {
    /// Starts the device with what its disk holds; gives what it asks for at once.
    ///
    /// # Panics
    /// If it cannot read what it wrote.
    #[must_use]
    pub fn start(&mut self, config: Config, seed: u64, now: Time) -> Vec<Output> {
        let (recovered, mut out) = (self.disk.recovered(), Vec::new());
        self.service = S::default();
        self.operations.clear();
        let replica_id = Executive::recover(config, seed, now, &recovered, &mut out);
        self.replica_id = Some(replica_id.expect("it reads what it wrote"));
        self.perform_all(out, now, seed)
    }

    /// Hands in an event, and does at once all that follows from it on the disk and in the service.
    /// Gives what is for others: messages, answers, what was issued. `seed` is what methods draw
    /// from.
    #[must_use]
    pub fn step(&mut self, input: Input<'_>, now: Time, seed: u64) -> Vec<Output> {
        let mut out = Vec::new();
        if let Some(replica_id) = &mut self.replica_id {
            replica_id.step(input, now, &mut out);
        }
        self.perform_all(out, now, seed)
    }

    /// Performs these outputs and all that they lead to, and gives those that are for others.
    ///
    /// # Panics
    /// If a delta or a snapshot does not fit the service.
    #[must_use]
    pub fn perform_all(&mut self, out: Vec<Output>, now: Time, seed: u64) -> Vec<Output> {
        let mut given = Vec::new();
        let mut queue = VecDeque::from(out);
        while let Some(output) = queue.pop_front() {
            let input = match output {
                Output::Persist {
                    write_sequence,
                    records,
                } => {
                    self.disk.append(write_sequence, records, now);
                    self.disk
                        .sync(now)
                        .map(|write_sequence| Input::Durable { write_sequence })
                }
                Output::SaveSnapshot {
                    write_sequence,
                    snapshot,
                    ..
                } => {
                    self.disk.save(write_sequence, &snapshot, now);
                    self.disk
                        .sync(now)
                        .map(|write_sequence| Input::Durable { write_sequence })
                }
                other => {
                    if let Output::Committed { .. } = &other {
                        given.push(other.clone());
                    }
                    given.extend(self.take(other));
                    self.work(now, seed)
                }
            };
            if let Some((input, replica_id)) = input.zip(self.replica_id.as_mut()) {
                let mut out = Vec::new();
                replica_id.step(input, now, &mut out);
                queue.extend(out);
            }
        }
        given
    }

    /// Performs the operation that waits, if one does.
    fn work(&mut self, now: Time, seed: u64) -> Option<Input<'static>> {
        let operation = self.next_operation()?;
        let environment = Environment::isolated(now.nanos(), seed);
        match self.perform(operation, &environment)? {
            Done::Input(input) => Some(input),
            Done::Call(_) | Done::Settled(..) => None,
            Done::Damaged(what) => panic!("{what}"),
        }
    }
}

impl<S: Service + Default, P> Replica<S, P> {
    /// The process is gone, and with it everything that is not on the disk.
    pub fn stop(&mut self) {
        self.replica_id = None;
        self.service = S::default();
        self.operations.clear();
    }

    /// Takes what is for the service; gives back what is not.
    pub fn take(&mut self, output: Output) -> Option<Output> {
        let operation = match output {
            Output::Execute {
                ticket,
                id,
                call,
                journaled,
                time,
                stamped,
            } => Operation::Execute {
                time,
                stamped,
                ticket,
                id,
                call,
                journaled,
            },
            Output::Apply { delta, .. } => Operation::Apply(delta),
            Output::Undo => Operation::Undo,
            Output::DiscardUndo => Operation::DiscardUndo,
            Output::Committed { log_index: number } => Operation::Committed(number),
            Output::Install { state, .. } => Operation::Install(state),
            Output::TakeSnapshot { log_index: number } => Operation::TakeSnapshot(number),
            other => return Some(other),
        };
        self.operations.push_back(operation);
        None
    }

    /// Whether the service has something to do.
    #[must_use]
    pub fn has_operations(&self) -> bool {
        !self.operations.is_empty()
    }

    /// What the service has to do next.
    pub fn next_operation(&mut self) -> Option<Operation> {
        self.operations.pop_front()
    }

    /// It is to be done later, before all others.
    pub fn put_back(&mut self, operation: Operation) {
        self.operations.push_front(operation);
    }

    /// Performs an operation.
    pub fn perform(&mut self, operation: Operation, environment: &Environment) -> Option<Done> {
        let service = &mut self.service;
        let applied = match operation {
            Operation::Execute { ticket, call, .. } => {
                let execution = service.execute(&call, environment);
                return Some(Done::Input(executed(ticket, execution)));
            }
            Operation::Committed(number) => return Some(Done::Settled(number, service.hash())),
            Operation::TakeSnapshot(number) => {
                let state = service.snapshot().into();
                return Some(Done::Input(Input::SnapshotTaken {
                    log_index: number,
                    state,
                }));
            }
            Operation::Apply(delta) => service.apply(&delta),
            Operation::Install(state) => service.restore(&state),
            Operation::Undo => {
                service.undo();
                Ok(())
            }
            Operation::DiscardUndo => {
                service.discard_undo();
                Ok(())
            }
        };
        applied
            .err()
            .map(|damaged| Done::Damaged(damaged.to_string()))
    }
}

/// What the protocol is told of an execution.
#[must_use]
pub fn executed(ticket: Ticket, execution: object::Execution) -> Input<'static> {
    Input::Executed {
        ticket,
        execution: Execution {
            delta: Bytes::from(execution.delta),
            reply: Bytes::from(execution.reply),
            verdict: match execution.verdict {
                Verdict::Completed => protocol::Verdict::Completed,
                Verdict::Raised => protocol::Verdict::Raised,
                Verdict::PreconditionFailed => protocol::Verdict::PreconditionFailed,
            },
        },
    }
}
