//! The requests of clients: the constructor call, queries and stores.

use std::collections::VecDeque;

use super::cell::Cell;
use super::group::Base;
use super::message::{Answer, Evaluation, Response, Store};
use super::storage::Record;
use super::{Pending, Register};
use crate::{Execution, Output, Refusal, Request, RequestId, Ticket};
use cmsl_base::clock::Time;
use cmsl_base::wire::Wire;

/// The requests that wait for the service.
#[derive(Debug, Clone, Default)]
pub(super) struct Queries {
    waiting: VecDeque<Request>,
    /// Total size of the calls in `waiting`.
    bytes: usize,
    running: Option<RequestId>,
    /// The epoch in which the running query began. Its result says nothing about a later one.
    epoch: u64,
    tickets: u64,
    /// Whether the constructor call has arrived, and has not been answered.
    is_constructing: bool,
    /// This replica's result of the constructor, until the directory has chosen one.
    pub own_base: Option<Base>,
    /// The checksum of the base that the directory has chosen.
    base: u32,
}

impl Queries {
    pub fn len(&self) -> usize {
        self.waiting.len() + usize::from(self.running.is_some())
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn push(&mut self, request: Request) {
        self.bytes += request.call.len();
        self.waiting.push_back(request);
    }
}

impl Register {
    pub(super) fn handle_request(&mut self, request: Request, out: &mut Vec<Output>) {
        let (id, limits, bytes) = (request.id, &self.config.settings, request.call.len());
        if id == self.config.construction {
            return self.handle_construction(request, out);
        }
        let is_full = self.queries.len() + self.stable.held() >= limits.waiting_max
            || self.queries.bytes + bytes > limits.waiting_bytes_max;
        let store = Store::in_call(&request.call);
        if !id.is_read() || self.serving().is_none() || self.config.group.base.is_none() {
            out.push(self.respond(id, Answer::IsRegister));
        } else if is_full {
            out.push(refused(id, Refusal::Busy));
        } else if let Some(store) = store {
            self.handle_store(id, &store, out);
        } else if let Some(store) = Store::in_check(&request.call) {
            self.handle_check(id, store, out);
        } else if bytes > limits.command_bytes_max {
            out.push(refused(id, Refusal::TooLarge));
        } else {
            self.queries.push(request);
        }
    }

    fn handle_construction(&mut self, request: Request, out: &mut Vec<Output>) {
        let is_first = !std::mem::replace(&mut self.queries.is_constructing, true);
        if self.config.group.base.is_some() {
            self.note_base(out);
        } else if is_first {
            self.queries.push(request);
        }
    }

    /// Answers the constructor call, if it has arrived, now that the directory has its result.
    pub(super) fn note_base(&mut self, out: &mut Vec<Output>) {
        let Some(base) = &self.config.group.base else {
            return;
        };
        (self.queries.own_base, self.queries.base) = (None, Response::checksum_of(&base.delta));
        if std::mem::take(&mut self.queries.is_constructing) {
            let (id, reply) = (self.config.construction, base.reply[..].into());
            out.push(Output::Reply { id, reply });
        }
    }

    fn handle_store(&mut self, id: RequestId, store: &Store, out: &mut Vec<Output>) {
        let Store { cell, .. } = store;
        if store.base != self.queries.base {
            return out.push(refused(id, Refusal::Trimmed));
        }
        if store.is_complete {
            self.table.complete(&cell.name, cell.tag);
        } else {
            self.merge(cell);
        }
        // Even an outdated store must wait, because the higher tag may not be durable yet.
        let stored = self.respond(id, Answer::Stored);
        self.stable.hold(Pending::Emit(stored));
    }

    /// Acknowledges a store only if it would change nothing.
    fn handle_check(&mut self, id: RequestId, mut store: Store, out: &mut Vec<Output>) {
        store.is_complete = false;
        match store.cell.tag <= self.table.tag(&store.cell.name) {
            true => self.handle_store(id, &store, out),
            false => out.push(refused(id, Refusal::Busy)),
        }
    }

    /// Stores a cell if its tag is higher than the known one.
    pub(super) fn merge(&mut self, cell: &Cell) {
        if let Some(rise) = self.table.merge(cell) {
            self.stable.write(&Record::Cell(cell.clone()));
            self.snapshots.log_bytes += cell.size();
            let change = (self.table.changes(), rise);
            self.stable.hold(Pending::Apply(cell.clone(), change));
        }
    }

    /// Returns the output that gives a client this answer, or a refusal unless the replica serves.
    fn respond(&self, id: RequestId, answer: Answer) -> Output {
        let is_usable =
            self.config.group.base.is_some() && (self.removed.is_empty() || !self.is_state_lost());
        let Some(epoch) = self.serving().filter(|_| is_usable) else {
            return refused(id, self.refusal());
        };
        let response = Response {
            epoch: epoch.clone(),
            tolerance: self.config.group.tolerance,
            base: self.queries.base,
            answer,
        };
        let reply = response.to_reply().into();
        Output::Reply { id, reply }
    }

    fn refusal(&self) -> Refusal {
        match self.is_state_lost() {
            true => Refusal::StateLost,
            false => Refusal::Redirect { hint: None },
        }
    }

    /// Starts the next query, unless one is running.
    pub(super) fn run_query(&mut self, out: &mut Vec<Output>) {
        let queries = &mut self.queries;
        while queries.running.is_none()
            && let Some(Request { id, call, .. }) = queries.waiting.pop_front()
        {
            queries.bytes -= call.len();
            queries.epoch = self.config.group.active.number;
            (queries.running, queries.tickets) = (Some(id), queries.tickets + 1);
            out.extend(Output::read(Ticket(queries.tickets), id, call, Time::ZERO));
        }
    }

    pub(super) fn handle_executed(
        &mut self,
        ticket: Ticket,
        execution: Execution,
        out: &mut Vec<Output>,
    ) {
        let is_running = ticket == Ticket(self.queries.tickets);
        let Some(id) = self.queries.running.take_if(|_| is_running) else {
            return;
        };
        let Execution { delta, reply, .. } = execution;
        if id == self.config.construction {
            let (delta, reply) = (delta.to_vec(), reply.to_vec());
            let is_wanted = self.config.group.base.is_none();
            // An empty reply means that the driver has skipped the execution.
            self.queries.is_constructing &= !reply.is_empty();
            self.queries.own_base =
                (is_wanted && !reply.is_empty()).then_some(Base { delta, reply });
            self.next_proposal = self.now;
            return;
        }
        let is_current = self.is_current;
        out.push(match Evaluation::from_bytes(&delta) {
            _ if delta.len() + reply.len() > self.config.settings.answer_bytes_max() => {
                refused(id, Refusal::TooLarge)
            }
            _ if self.queries.epoch != self.config.group.active.number => {
                refused(id, self.refusal())
            }
            Ok(mut evaluation) => {
                evaluation.is_usable &= is_current;
                let is_complete =
                    (self.table).is_complete(&evaluation.cell.name, evaluation.cell.tag);
                let reply = reply.to_vec();
                self.respond(
                    id,
                    Answer::Value {
                        evaluation,
                        is_complete,
                        reply,
                    },
                )
            }
            // The call has not reached a cell: its method is unknown, or a host has rejected it.
            Err(_) if is_current && !reply.is_empty() => Output::Reply { id, reply },
            Err(_) => refused(id, self.refusal()),
        });
    }
}

fn refused(id: RequestId, why: Refusal) -> Output {
    Output::Refused { id, why }
}
