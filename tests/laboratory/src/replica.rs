//! A replica with its service and disk. It performs the protocol's outputs in order, as a kernel
//! does.
//!
//! All protocol tests drive their replicas through this module. [`Replica::take`] and
//! [`Replica::perform`] let the caller decide when each operation runs, which the simulator needs.
//! [`Replica::step`] performs everything immediately.

use std::collections::VecDeque;

use cmsl_runtime::clock::Time;
use cmsl_runtime::object::{self, Environment, Service};
use cmsl_runtime::protocol::executive::{Config, Executive};
use cmsl_runtime::protocol::{
    Bytes, Execute, Execution, Input, Journaled, LogIndex, Output, Protocol, RequestId, Ticket,
};

use cmsl_runtime::wire::Part;

use crate::disk::Disk;
use crate::payout::NestedCall;

/// A protocol state machine with its service and disk.
#[derive(Debug, Clone)]
pub struct Replica<S> {
    /// The protocol state machine, or `None` while the replica is down.
    pub protocol: Option<Executive>,
    /// The disk, which survives a crash.
    pub disk: Disk,
    /// The replicated service.
    pub service: S,
    operations: VecDeque<Operation>,
}

/// A queued operation on the service. Operations are performed in order.
#[derive(Debug, Clone)]
pub enum Operation {
    /// Executes a call.
    Execute {
        /// The protocol's id for this execution.
        ticket: Ticket,
        /// The id of the request.
        id: RequestId,
        /// The encoded call.
        call: Bytes,
        /// The journal of nested calls, if the server has made any.
        journaled: Option<Box<Journaled>>,
        /// The current time for the method.
        time: Time,
    },
    /// Applies a delta.
    Apply(Bytes),
    /// Rolls back the newest change.
    Undo,
    /// Commits the oldest change by discarding its undo record.
    DiscardUndo,
    /// Marks that all commands up to this log index are committed.
    Committed(LogIndex),
    /// Replaces the state with this snapshot.
    Install(Part),
    /// Takes a snapshot of the committed state.
    TakeSnapshot(LogIndex),
}

/// The result of an operation.
#[derive(Debug)]
pub enum Done {
    /// An input to pass to the protocol.
    Input(Input<'static>),
    /// A nested call to another server. Only a `Payout` makes these.
    Call(NestedCall),
    /// The hash of the committed state at a log index.
    StateHashed(LogIndex, [u8; 32]),
    /// The service rejected a delta or a snapshot.
    Damaged(String),
}

impl<S: Default> Default for Replica<S> {
    fn default() -> Self {
        Replica {
            protocol: None,
            disk: Disk::default(),
            service: S::default(),
            operations: VecDeque::new(),
        }
    }
}

impl<S: Service + Default> Replica<S> {
    /// Starts the replica from its disk, and returns its initial outputs as `step` does.
    ///
    /// # Panics
    /// Panics if the replica cannot recover from its own records.
    #[must_use]
    pub fn start(&mut self, config: Config, seed: u64, now: Time) -> Vec<Output> {
        let (recovered, mut out) = (self.disk.recovered(), Vec::new());
        self.service = S::default();
        self.operations.clear();
        let protocol = Executive::recover(config, seed, now, &recovered, &mut out);
        self.protocol = Some(protocol.expect("cannot recover from the disk"));
        self.perform_all(out, now, seed)
    }

    /// Handles an input, and immediately performs all resulting disk and service operations.
    /// Returns the other outputs, such as messages, replies and commit notifications. `seed` is the
    /// random seed for methods.
    #[must_use]
    pub fn step(&mut self, input: Input<'_>, now: Time, seed: u64) -> Vec<Output> {
        let mut out = Vec::new();
        if let Some(protocol) = &mut self.protocol {
            protocol.step(input, now, &mut out);
        }
        self.perform_all(out, now, seed)
    }

    /// Performs these outputs and any that they cause. Returns those that the caller must handle.
    ///
    /// # Panics
    /// Panics if the service rejects a delta or a snapshot.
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
            if let Some((input, protocol)) = input.zip(self.protocol.as_mut()) {
                let mut out = Vec::new();
                protocol.step(input, now, &mut out);
                queue.extend(out);
            }
        }
        given
    }

    /// Performs the next queued operation, if any.
    fn work(&mut self, now: Time, seed: u64) -> Option<Input<'static>> {
        let operation = self.next_operation()?;
        let environment = Environment::isolated(now.nanos(), seed);
        match self.perform(operation, &environment)? {
            Done::Input(input) => Some(input),
            Done::Call(_) | Done::StateHashed(..) => None,
            Done::Damaged(what) => panic!("{what}"),
        }
    }

    /// Stops the process, which loses everything that is not on the disk.
    pub fn stop(&mut self) {
        self.protocol = None;
        self.service = S::default();
        self.operations.clear();
    }

    /// Queues an output for the service, or returns it if it is not a service operation.
    pub fn take(&mut self, output: Output) -> Option<Output> {
        let operation = match output {
            Output::Execute(Execute {
                ticket,
                id,
                call,
                journaled,
                time,
                stamped: None,
            }) => Operation::Execute {
                time,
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

    /// Whether any operations are queued.
    #[must_use]
    pub fn has_operations(&self) -> bool {
        !self.operations.is_empty()
    }

    /// Removes and returns the next queued operation.
    pub fn next_operation(&mut self) -> Option<Operation> {
        self.operations.pop_front()
    }

    /// Puts an operation back at the front of the queue.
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
            Operation::Committed(number) => return Some(Done::StateHashed(number, service.hash())),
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

/// Converts the result of an execution to an input for the protocol.
#[must_use]
pub fn executed(ticket: Ticket, execution: object::Execution) -> Input<'static> {
    Input::Executed {
        ticket,
        execution: Execution {
            delta: Bytes::from(execution.delta),
            reply: Bytes::from(execution.reply),
            verdict: execution.verdict,
        },
    }
}
