//! Executes the service's methods. Every replica executes every call, at its own pace.
//!
//! A payout calls another server several times. Each replica receives a different reply to each
//! call, and the next amount depends on that reply. The replicas stay equal only because the
//! protocol orders these recorded values and all replicas use the first.
//!
//! The checkers receive a replica's executions in the form of the command that an Executive Paxos
//! leader would have proposed.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use cmsl_runtime::clock::Time;
use cmsl_runtime::object::{Environment, Execution, Service};
use cmsl_runtime::protocol::executive::{Ballot, Command, CommandId, Entry, EntryKind};
use cmsl_runtime::protocol::{Bytes, Input, LogIndex, RequestId, Step, Ticket};
use cmsl_runtime::wire::{Reader, Wire, Writer};

use super::{Cluster, Event, Local, replica_id};
use crate::payout::{NestedCall, OUTSIDE};
use crate::replica::{Done, Operation, executed};
use crate::{Call, Observation};

/// The number of nested calls in a payout, and the session in which they are made.
const CALLS: u8 = 3;
const SESSION: u128 = 7;

/// Maximum durations of a nested call and of a slow operation.
const CALL_MAX: Duration = Duration::from_millis(4);
const SLOW_MAX: Duration = Duration::from_millis(120);

/// The execution state of one replica's service.
#[derive(Debug, Default)]
pub(super) struct Methods {
    /// Recorded values that the protocol has ordered and the method has not yet consumed.
    pub ordered: VecDeque<(Ticket, Bytes)>,
    /// All executions up to this ticket are cancelled.
    pub cancelled: Option<Ticket>,
    /// The log index of the last executed command.
    pub number: LogIndex,
    busy_until: Time,
    payout: Option<Payout>,
    /// The executions of the current command, with their timestamps.
    entries: Vec<(Entry, Time)>,
}

#[derive(Debug)]
struct Payout {
    ticket: Ticket,
    time: Time,
    account: u8,
    /// `post` is the latest nested call, and `recorded_values` the number of values consumed so
    /// far.
    post: NestedCall,
    recorded_values: u8,
    has_recorded_value: bool,
    total: i64,
}

impl Cluster {
    /// Runs a host's service until it has to wait.
    pub(super) fn work(&mut self, index: usize) {
        while self.hosts[index].methods.busy_until <= self.now {
            let host = &mut self.hosts[index];
            if let Some(payout) = host.methods.payout.take() {
                if !self.advance_payout(index, payout) {
                    return;
                }
            } else if let Some(operation) = host.replica.next_operation() {
                self.operate(index, operation);
                if self
                    .random
                    .one_in(self.setup.swarm.slow_one_in.saturating_mul(3))
                {
                    self.take_time(index, SLOW_MAX);
                }
            } else {
                return;
            }
        }
    }

    fn take_time(&mut self, index: usize, most: Duration) {
        let until = self.now + self.random.between(Duration::ZERO, most);
        self.hosts[index].methods.busy_until = until;
        self.events.push(until, Event::At(index, Local::Work));
    }

    fn operate(&mut self, index: usize, operation: Operation) {
        let host = &mut self.hosts[index];
        match &operation {
            Operation::Execute {
                ticket,
                id,
                call,
                journaled,
                time,
                stamped,
            } => {
                let seed = stamped.map_or(0, |stamped| stamped.seed);
                let last = journaled.as_ref().and_then(|told| told.last.get(&OUTSIDE));
                let call: Call = Reader::new(call)
                    .value()
                    .expect("the client's call is valid");
                if let Call::Payout(account) = call {
                    let post = NestedCall {
                        id: RequestId {
                            session: SESSION,
                            sequence: last.copied().unwrap_or(0),
                        },
                        request: *id,
                        amount: (seed % 40) as i64,
                    };
                    let (ticket, time) = (*ticket, *time);
                    let payout = Payout {
                        ticket,
                        time,
                        account,
                        post,
                        recorded_values: 0,
                        has_recorded_value: false,
                        total: 0,
                    };
                    return self.call_outside(index, payout);
                }
                let environment =
                    Environment::isolated(time.nanos(), seed ^ u64::from(host.diverges));
                let execution = host.replica.service.execute(&call.to_bytes(), &environment);
                return self.end(index, (*ticket, *id, *time), execution);
            }
            Operation::Undo => drop(host.methods.entries.pop()),
            Operation::Install(_) => {
                host.methods.entries.clear();
                host.diverges = false;
                self.counters.count("snapshots installed", 1);
            }
            _ => {}
        }
        match host
            .replica
            .perform(operation, &Environment::isolated(0, 0))
        {
            Some(Done::Input(input)) => self.step(index, input),
            Some(Done::StateHashed(number, hash)) => self.settled(index, number, hash),
            Some(Done::Damaged(what)) => self.checkers.judge("service", Err(what)),
            Some(Done::Call(_)) | None => {}
        }
    }

    fn call_outside(&mut self, index: usize, mut payout: Payout) {
        payout.post.id.sequence += 1;
        payout.total += payout.post.amount;
        self.checkers.record_nested_call(payout.post);
        // The protocol may already have ordered another replica's reply to this call. The method
        // then either uses that reply at once, or first waits for its own call to finish.
        let methods = &mut self.hosts[index].methods;
        let is_ordered = methods.ordered.iter().any(|(of, _)| *of == payout.ticket);
        payout.has_recorded_value = is_ordered && !self.random.one_in(4);
        if !methods.payout.insert(payout).has_recorded_value {
            self.take_time(index, CALL_MAX);
        }
    }

    /// Performs the next step of a payout. Returns `false` if the payout has to wait.
    fn advance_payout(&mut self, index: usize, mut payout: Payout) -> bool {
        let (host, ticket) = (&mut self.hosts[index], payout.ticket);
        host.methods.ordered.retain(|(of, _)| *of >= ticket);
        if payout.recorded_values == CALLS || host.methods.cancelled >= Some(ticket) {
            let execution = host.replica.service.pay(payout.account, payout.total);
            self.end(index, (ticket, payout.post.request, payout.time), execution);
        } else if !std::mem::replace(&mut payout.has_recorded_value, true) {
            let mut recorded_value = Writer::new();
            recorded_value.varint(payout.recorded_values.into());
            recorded_value.varint(self.random.below(40));
            let step = Step {
                session: SESSION,
                calls: vec![(OUTSIDE, payout.post.id.sequence)],
                recorded_values: recorded_value.into_bytes().into(),
            };
            host.methods.payout = Some(payout);
            self.counters.count("draws", 1);
            self.step(index, Input::Journal { ticket, step });
        } else if let Some((_, recorded_value)) = host.methods.ordered.pop_front() {
            payout.recorded_values += 1;
            payout.post.amount = recorded_value[1].into();
            if payout.recorded_values < CALLS {
                self.call_outside(index, payout);
            } else {
                host.methods.payout = Some(payout);
            }
        } else {
            host.methods.payout = Some(payout);
            return false;
        }
        true
    }

    fn end(
        &mut self,
        index: usize,
        (ticket, id, time): (Ticket, RequestId, Time),
        execution: Execution,
    ) {
        let what = EntryKind::Done {
            reply: execution.reply.as_slice().into(),
            delta: execution.delta.as_slice().into(),
        };
        let entry = Entry {
            id,
            acknowledged: 0,
            what,
        };
        self.hosts[index].methods.entries.push((entry, time));
        self.step(index, executed(ticket, execution));
    }

    fn settled(&mut self, index: usize, number: LogIndex, hash: [u8; 32]) {
        let (host, checkers) = (&mut self.hosts[index], &mut self.checkers);
        let (entries, times): (Vec<Entry>, Vec<Time>) = host.methods.entries.drain(..).unzip();
        checkers.judge(
            "one history",
            checkers.deliveries.executed(number, host.build),
        );
        if host.diverges {
            return;
        }
        let id = |number| CommandId {
            ballot: Ballot::ZERO,
            log_index: number,
        };
        let precedent = id(LogIndex(number.0 - 1));
        let before = checkers.history.committed.get(&precedent.log_index);
        let time = times.last().copied().or(before.map(|command| command.time));
        let command = Arc::new(Command {
            id: id(number),
            precedent,
            time: time.unwrap_or(Time::ZERO),
            entries,
        });
        let replica_id = replica_id(index);
        checkers.observe(&Observation::StateHashed {
            replica_id,
            number,
            hash,
        });
        checkers.observe(&Observation::Committed {
            replica_id,
            command: &command,
        });
        checkers.history.committed.entry(number).or_insert(command);
    }
}
