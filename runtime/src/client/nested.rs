//! Calls of a method that may be executed again: by another leader, or after a restart.
//!
//! Everything that the method learns is a *draw*, kept in order. Before calls leave, a step is
//! issued with them and with the draws so far; an execution of the same request by another leader
//! takes its draws from those steps, and so comes to the same calls under the same numbers.
//! Invocations leave together: when the method waits for something, or ends.

mod numbers;
mod ordered;
mod recorded_value;
mod replies;

use super::session::{Kind, Numbered, Session};
use super::{CallError, Client, Reply, Ticket};
use crate::clock::Time;
use crate::identity::ServerId;
use crate::message::ServerRequest;
use crate::protocol::{Journaled, Step};
use crate::wire::{Reader, Wire, checksum};
use numbers::{Number, Numbers};
use ordered::Ordered;
use recorded_value::RecordedValue;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The tickets of nested calls; those of the session are below.
const FIRST_TICKET: u64 = 1 << 63;
/// So many calls are held back at most, and so many bytes of them.
const UNSENT_MAX: usize = 256;
const UNSENT_BYTES_MAX: usize = 256 << 10;
/// The draws of one method may have so many bytes: they are part of the replicated state until it
/// ends.
const RECORDED_BYTES_MAX: usize = 32 << 20;
/// One draw is no larger, so that a step fits a message.
const VALUE_BYTES_MAX: usize = 8 << 20;
/// Draws of this size do not wait for the next call.
const STEP_BYTES: usize = 1 << 20;
/// How long a look after requests that nobody waits for takes.
const LOOK_AFTER: Duration = Duration::from_millis(3);

/// Lets the steps of one execution be issued.
pub trait Gate: Send + Sync {
    /// Returns when the step is issued, with true; false if the execution is of no use any more.
    fn commit(&self, step: Step) -> bool;

    /// Whether the execution is of no use any more.
    fn is_closed(&self) -> bool;

    /// Where all replicas execute: the draw that counts after so many, if it is known.
    fn drawn(&self, _index: usize) -> Option<Step> {
        None
    }

    /// Hands in the own draw for that place; returns when one counts, or the gate is closed.
    fn order(&self, _step: Step, _index: usize) {}
}

impl Nested {
    /// Whether the execution is of no use any more.
    pub(super) fn is_closed(&self) -> bool {
        self.has_diverged || self.gate.is_closed()
    }

    /// Notes the result of an operation: after a divergence, the method must call nothing more.
    pub(super) fn note<T>(&mut self, result: &Result<T, CallError>) {
        self.has_diverged |= matches!(result, Err(CallError::Diverged));
    }

    /// Whether the journal has draws that the method has not asked for.
    pub(super) fn has_unused_values(&self) -> bool {
        !self.replay.is_empty() || self.has_ordered_value()
    }

    pub(super) fn has_diverged(&self) -> bool {
        self.has_diverged
    }
}

/// What one execution has called and learnt.
pub struct Nested {
    numbers: Numbers,
    replay: VecDeque<RecordedValue>,
    /// What was drawn since the last step.
    fresh: Vec<RecordedValue>,
    fresh_bytes: usize,
    recorded_bytes: usize,
    calls: Vec<Call>,
    /// The first of them that has not left.
    unsent: usize,
    unsent_bytes: usize,
    gate: Arc<dyn Gate>,
    /// The first release began it: what it sent looks otherwise now.
    is_of_first_release: bool,
    /// None unless all replicas execute it.
    ordered: Option<Ordered>,
    /// It has done something else than its journal says.
    has_diverged: bool,
}

struct Call {
    server: u64,
    /// Its number; none for the one request that a new server also sends to itself.
    number: Option<Number>,
    bytes: Vec<u8>,
    sent: Option<Ticket>,
    outcome: Option<Result<Reply, CallError>>,
}

/// A call on its way.
struct Leaving {
    index: usize,
    server: ServerId,
    /// None for a construction.
    number: Option<Numbered>,
    bytes: Vec<u8>,
}

impl Nested {
    /// The beginning of an execution that was told this. `fresh` is the session if this server has
    /// none yet, or needs a new one.
    ///
    /// # Errors
    /// If the journal's bytes are not draws.
    pub fn begin(
        journaled: Option<Journaled>,
        fresh: u128,
        gate: Arc<dyn Gate>,
    ) -> Result<Nested, String> {
        let told = journaled.unwrap_or_default();
        let mut replay = VecDeque::new();
        for recorded_values in &told.recorded_values {
            let mut reader = Reader::new(recorded_values);
            while reader.remaining() > 0 {
                let recorded_value = RecordedValue::read(&mut reader);
                replay.push_back(recorded_value.map_err(|error| format!("the journal: {error}"))?);
            }
        }
        Ok(Nested {
            numbers: Numbers::begin(&told, fresh),
            replay,
            fresh: Vec::new(),
            fresh_bytes: 0,
            recorded_bytes: told
                .recorded_values
                .iter()
                .map(|recorded_values| recorded_values.len())
                .sum(),
            calls: Vec::new(),

            unsent: 0,
            unsent_bytes: 0,
            gate,
            is_of_first_release: false,
            ordered: None,
            has_diverged: false,
        })
    }

    /// The same, for a method that the first release left open.
    #[must_use]
    pub fn of_first_release(self, is_of_first_release: bool) -> Nested {
        Nested {
            is_of_first_release,
            ..self
        }
    }

    /// The value that an earlier execution drew here; none if none did.
    ///
    /// # Errors
    /// If the execution before drew something else here.
    pub fn repeated<T: Wire>(&mut self) -> Result<Option<T>, CallError> {
        match self.known()? {
            Some(RecordedValue::Value(bytes)) => {
                T::from_bytes(&bytes).map(Some).map_err(|_| diverged())
            }
            Some(_) => Err(diverged()),
            None => Ok(None),
        }
    }

    /// Keeps a value that could be another one in another execution; gives the one that counts.
    ///
    /// # Errors
    /// If it is too large.
    pub fn keep<T: Wire>(&mut self, value: T) -> Result<T, CallError> {
        let bytes = value.to_bytes();
        if bytes.len() > VALUE_BYTES_MAX {
            let why = format!(
                "a method that calls servers may learn {} MiB at once, not more",
                VALUE_BYTES_MAX >> 20
            );
            return Err(self.exhausted(why, bytes.len()));
        }
        match self.agree(RecordedValue::Value(bytes))? {
            None => Ok(value),
            Some(RecordedValue::Value(bytes)) => T::from_bytes(&bytes).map_err(|_| diverged()),
            Some(_) => Err(diverged()),
        }
    }

    fn drew(&mut self, recorded_value: RecordedValue) {
        let size = recorded_value.size();
        self.recorded_bytes += size;
        self.fresh_bytes += size;
        self.fresh.push(recorded_value);
    }

    /// Takes a call; it leaves later.
    fn call(
        &mut self,
        server: u64,
        construction: bool,
        bytes: Vec<u8>,
    ) -> Result<Ticket, CallError> {
        if self.ordered.is_some() {
            // No step stands between this call and its leaving.
            self.check_size()?;
        }
        let number = if construction {
            None
        } else {
            Some(self.number(server, &bytes)?)
        };
        if self.replay.is_empty() {
            self.unsent_bytes += bytes.len();
        }
        self.calls.push(Call {
            server,
            number,
            bytes,
            sent: None,
            outcome: None,
        });
        Ok(Ticket(FIRST_TICKET + self.calls.len() as u64 - 1))
    }

    fn number(&mut self, server: u64, bytes: &[u8]) -> Result<Number, CallError> {
        let digest = checksum(&[bytes]);
        let number = match self.replay.pop_front() {
            Some(RecordedValue::Called {
                server: known,
                number: sequence,
                digest: same,
                generation,
            }) if known == server && (same == digest || self.is_of_first_release) => Number {
                sequence,
                generation,
                is_shared: true,
            },
            Some(_) => return Err(diverged()),
            None => {
                let (sequence, generation) = self.numbers.next(server);
                self.drew(RecordedValue::Called {
                    server,
                    number: sequence,
                    digest,
                    generation,
                });
                Number {
                    sequence,
                    generation,
                    is_shared: self.ordered.is_some(),
                }
            }
        };
        self.numbers.take(server, number);
        Ok(number)
    }

    /// Takes note of the servers that have refused the session. Where all replicas execute, that
    /// counts once a draw has carried it to them.
    fn renew_expired(&mut self, session: &mut Session) {
        self.numbers.propose_renewals(&mut session.expired);
        if self.ordered.is_none() {
            self.numbers.renew(&self.numbers.renewals.clone());
        }
    }

    fn check_size(&self) -> Result<(), CallError> {
        if self.recorded_bytes > RECORDED_BYTES_MAX {
            let why = format!(
                "a method that calls servers may learn {} MiB from them, not more",
                RECORDED_BYTES_MAX >> 20
            );
            return Err(self.exhausted(why, self.recorded_bytes));
        }
        Ok(())
    }

    /// The error for a journal limit. Where all replicas execute, the message must stay as it is in
    /// the logs of earlier releases, without the size.
    fn exhausted(&self, limit: String, bytes: usize) -> CallError {
        CallError::ResourceExhausted(match self.ordered {
            Some(_) => limit,
            None => format!("{limit}; this one has learnt {bytes} bytes"),
        })
    }

    fn fresh_calls(&self) -> Vec<(u64, u64)> {
        let called = self
            .fresh
            .iter()
            .filter_map(|recorded_value| match recorded_value {
                RecordedValue::Called { server, number, .. } => Some((*server, *number)),
                RecordedValue::Value(_)
                | RecordedValue::Replied { .. }
                | RecordedValue::Ready(_) => None,
            });
        called.collect()
    }

    /// The calls that no step holds yet, and everything drawn since the last one; none if there is
    /// no such call, and not much was drawn.
    fn step(&mut self) -> Result<Option<Step>, CallError> {
        if self.ordered.is_some() {
            return Ok(None);
        }
        self.check_size()?;
        let mut calls = self.fresh_calls();
        calls.append(&mut self.numbers.renewals);
        if calls.is_empty() && self.fresh_bytes < STEP_BYTES {
            return Ok(None);
        }
        self.fresh_bytes = 0;
        let mut recorded_values = crate::wire::Writer::new();
        self.fresh
            .drain(..)
            .for_each(|recorded_value| recorded_value.write(&mut recorded_values));
        Ok(Some(Step {
            session: self.numbers.session,
            calls,
            recorded_values: recorded_values.into_bytes().into(),
        }))
    }

    /// Whether there are calls that have not left.
    pub(super) fn has_left_calls(&self) -> bool {
        let repeats = !self.replay.is_empty();
        !repeats
            && self
                .calls
                .get(self.unsent..)
                .unwrap_or_default()
                .iter()
                .any(|call| call.outcome.is_none())
    }

    /// A call has its reply.
    fn replied(&mut self, ticket: Ticket, outcome: &Result<Reply, CallError>) {
        let Some((_, call)) = self.call_of(ticket) else {
            return;
        };
        call.outcome = Some(outcome.clone());
        let (server, number) = (call.server, call.number);
        if let Some(number) = number {
            self.numbers.replied(server, number);
        }
    }

    /// A call whose outcome was unknown has this reply.
    pub(super) fn is_settled(&mut self, request: ServerRequest, reply: &Reply) {
        for call in &mut self.calls {
            if matches!(&call.outcome, Some(Err(CallError::OutcomeUnknown { call, .. })) if call.request == request)
            {
                call.outcome = Some(Ok(reply.clone()));
            }
        }
    }

    /// The calls that are to leave now.
    fn leaving(&mut self) -> Vec<Leaving> {
        let first = std::mem::replace(&mut self.unsent, self.calls.len());
        self.unsent_bytes = 0;
        let mut leaving = Vec::new();
        for index in first..self.calls.len() {
            let Some(call) = self.calls.get_mut(index) else {
                continue;
            };
            if call.outcome.is_some() {
                continue;
            }
            let bytes = std::mem::take(&mut call.bytes);
            let (server, number) = (call.server, call.number);
            let number = number.map(|number| self.numbers.numbered(server, number));
            leaving.push(Leaving {
                index,
                server: ServerId(server),
                number,
                bytes,
            });
        }
        leaving
    }

    fn call_of(&mut self, ticket: Ticket) -> Option<(u32, &mut Call)> {
        let index = ticket.0.checked_sub(FIRST_TICKET)?;
        let call = self.calls.get_mut(usize::try_from(index).ok()?)?;
        Some((u32::try_from(index).ok()?, call))
    }
}

/// Whether a ticket is one of a nested call.
pub(super) fn is_nested(ticket: Ticket) -> bool {
    ticket.0 >= FIRST_TICKET
}

/// The error of a method that takes another way than the execution before it did.
fn diverged() -> CallError {
    CallError::Diverged
}

fn unknown<T>(found: Option<T>) -> Result<T, CallError> {
    found.ok_or(CallError::UnknownTicket)
}

impl Client {
    /// Takes a nested call.
    pub(super) fn nested_call(
        &mut self,
        server: u64,
        construction: bool,
        bytes: Vec<u8>,
    ) -> Result<Ticket, CallError> {
        let nested = unknown(self.nested.as_mut())?;
        nested.renew_expired(&mut self.session);
        let ticket = nested.call(server, construction, bytes)?;
        let waiting = nested.calls.len() - nested.unsent;
        if nested.replay.is_empty()
            && (waiting > UNSENT_MAX || nested.unsent_bytes > UNSENT_BYTES_MAX)
        {
            self.let_leave()?;
        }
        Ok(ticket)
    }

    /// Lets the nested calls leave that have not: first a step with them is issued.
    ///
    /// # Errors
    /// `Stopped` if the execution is of no use any more.
    pub(super) fn let_leave(&mut self) -> Result<(), CallError> {
        let Some(nested) = self.nested.as_mut() else {
            return Ok(());
        };
        if nested.is_closed() {
            return Err(CallError::Stopped);
        }
        if nested.replay.is_empty() {
            nested.renew_expired(&mut self.session);
        }
        if let Some(step) = nested.step()?
            && !nested.gate.commit(step)
        {
            return Err(CallError::Stopped);
        }

        let (mut out, now) = (Vec::new(), self.clock.now());
        for call in nested.leaving() {
            let Leaving { index, server, .. } = call;
            let sent = match call.number {
                Some(numbered) => self
                    .session
                    .invoke_as(server, numbered, call.bytes, now, &mut out),
                None => self
                    .session
                    .invoke(server, Kind::Construction, call.bytes, now, &mut out),
            };
            if let Some(call) = nested.calls.get_mut(index) {
                call.sent = Some(sent);
            }
        }
        self.send(&out);
        Ok(())
    }

    /// Drops what a nested call's reply is kept in.
    pub(super) fn nested_forget(&mut self, ticket: Ticket) {
        let nested = self.nested.as_mut();
        if let Some(Ok(reply)) = nested
            .and_then(|nested| nested.call_of(ticket))
            .and_then(|(_, call)| call.outcome.as_mut())
        {
            reply.body = Arc::default();
        }
    }

    /// A value that could be another one in another execution.
    pub(super) fn drawn<T: Wire>(&mut self, live: impl FnOnce(&Self) -> T) -> Result<T, CallError> {
        let Some(mut nested) = self.nested.take() else {
            return Ok(live(self));
        };
        let value = match nested.repeated() {
            Ok(None) => {
                let value = live(self);
                nested.keep(value)
            }
            Ok(Some(value)) => Ok(value),
            Err(error) => Err(error),
        };
        self.nested = Some(nested);
        value
    }

    /// The execution ends: what it invoked and did not wait for is nobody's business any more.
    pub(super) fn let_go(&mut self) -> Result<(), CallError> {
        let left = self.let_leave();
        let left = left.and_then(|()| self.nested.as_mut().map_or(Ok(()), Nested::end));
        let calls = self.nested.iter().flat_map(|nested| &nested.calls);
        let unanswered = calls.filter(|call| call.outcome.is_none());
        for ticket in unanswered.filter_map(|call| call.sent).collect::<Vec<_>>() {
            self.session.forget(ticket);
        }
        left
    }

    /// Whether there are requests without an answer.
    pub(super) fn has_unanswered(&self) -> bool {
        self.session.due().is_some()
    }

    /// Sends requests again that nobody waits for, for a moment; false if there are none.
    pub(super) fn look_after(&mut self) -> bool {
        if !self.has_unanswered() {
            return false;
        }
        let pause = self.clock.now() + LOOK_AFTER;
        self.links.wait(Some(pause));
        self.drive();
        self.has_unanswered()
    }

    /// Works for an execution that may be repeated.
    pub(super) fn within<T>(
        &mut self,
        nested: &mut Option<Nested>,
        operation: impl FnOnce(&mut Client) -> Result<T, CallError>,
    ) -> Result<T, CallError> {
        self.nested = nested.take();
        let result = operation(self);
        *nested = self.nested.take();
        nested.iter_mut().for_each(|nested| nested.note(&result));
        result
    }

    /// Whether the execution that this client works for is of no use any more, or waits for what
    /// another replica has learnt.
    pub(super) fn is_stopped(&self) -> bool {
        self.nested
            .as_ref()
            .is_some_and(|nested| nested.is_closed() || nested.is_overtaken())
    }

    /// The time of now, as the method sees it.
    pub(super) fn recorded_now(&mut self) -> Result<Time, CallError> {
        let nanos = self.drawn(|client| client.clock.now().nanos())?;
        Ok(Time::from_nanos(nanos))
    }
}

#[cfg(test)]
mod tests;
