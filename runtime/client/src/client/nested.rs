//! Nested calls: the calls that a method makes to other servers. A new leader, or a restarted one,
//! may have to replay the method, and must not cause those calls to be executed twice.
//!
//! Every nondeterministic input of the method is kept, in order, as a *recorded value*. Before
//! calls are sent, a *step* that holds their sequence numbers and the values recorded so far is
//! committed to the journal. A replay takes its values from these steps, so it makes the same calls
//! under the same numbers. Invoked calls are buffered, and sent together when the method waits or
//! returns. Calls of read-only methods usually need no step; see `reads`.
//!
//! Under `protocol logical`, all replicas execute the method and commit no steps. Each replica
//! proposes every value that it observes, and all of them use the proposal that is *ordered* first,
//! meaning first in the total order of their messages.
//!
//! Errors that are created here are not recorded, and a method can catch them. Changing their
//! messages can therefore make a replay diverge.

mod methods;
mod numbers;
mod ordered;
mod reads;
mod recorded_value;
mod replies;
mod voted;

use super::session::{Kind, Numbered, Session};
use super::{CallError, Client, Reply, Ticket, UnknownCall};
use crate::message::ServerRequest;
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::{Reader, Wire, checksum};
use cmsl_protocol::{Journaled, Step};
use numbers::{CallNumber, Numbers};
use ordered::Ordered;
pub(super) use reads::Completed;
use reads::Reads;
use recorded_value::RecordedValue;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// Tickets (request handles) of nested calls start here. Lower tickets are those of `Session`.
const FIRST_TICKET: u64 = 1 << 63;
/// Number of buffered calls above which they are sent without waiting.
const UNSENT_MAX: usize = 256;
/// Total size of the buffered calls above which they are sent without waiting.
const UNSENT_BYTES_MAX: usize = 256 << 10;
/// Maximum total size of one method's recorded values, which are part of the replicated state until
/// the method returns.
const RECORDED_BYTES_MAX: usize = 32 << 20;
/// Maximum size of one recorded value, so that a step fits in a message.
const VALUE_BYTES_MAX: usize = 8 << 20;
/// Size of uncommitted values at which a step is committed without waiting for the next call.
const STEP_BYTES: usize = 1 << 20;
/// Duration of one background poll for the requests that no method waits for.
const BACKGROUND_POLL: Duration = Duration::from_millis(3);

/// The interface through which a method execution commits its steps.
pub trait Gate: Send + Sync {
    /// Blocks until the step is committed. Returns false if the execution was cancelled.
    fn commit(&self, step: Step) -> bool;

    /// Whether the execution was cancelled.
    fn is_closed(&self) -> bool;

    /// Under `protocol logical`, returns the agreed value at `index`, if it has been ordered.
    fn drawn(&self, _index: usize) -> Option<Step> {
        None
    }

    /// Returns all values that have been ordered.
    fn all_drawn(&self) -> Vec<Step> {
        Vec::new()
    }

    /// Proposes this replica's value for `index`. Blocks until the replicas have agreed on a value
    /// or the execution is cancelled.
    fn order(&self, _step: Step, _index: usize) {}
    /// Like `order`, but blocks only for a limited time. Without a step it only waits.
    fn order_within(&self, _step: Option<Step>, _index: usize, _most: Duration) {}
}

impl Nested {
    /// Whether the execution was cancelled or has diverged.
    pub(super) fn is_closed(&self) -> bool {
        self.has_diverged || self.gate.is_closed()
    }

    /// Remembers whether an operation diverged. After that the method must make no more calls.
    pub(super) fn note<T>(&mut self, result: &Result<T, CallError>) {
        self.has_diverged |= matches!(result, Err(CallError::Diverged));
    }

    /// Whether the journal holds recorded values that the method has not consumed.
    pub(super) fn has_unused_values(&self) -> bool {
        !self.replay.is_empty() || self.has_ordered_value()
    }

    pub(super) fn is_voted(&self) -> bool {
        self.is_voted
    }

    pub(super) fn has_diverged(&self) -> bool {
        self.has_diverged
    }
}

/// The calls and recorded values of one method execution.
pub struct Nested {
    numbers: Numbers,
    replay: VecDeque<RecordedValue>,
    /// Values recorded since the last step.
    fresh: Vec<RecordedValue>,
    fresh_bytes: usize,
    recorded_bytes: usize,
    calls: Vec<Call>,
    /// Index in `calls` of the first call that is still buffered.
    unsent: usize,
    unsent_bytes: usize,
    reads: Reads,
    methods: methods::Methods,
    gate: Arc<dyn Gate>,
    /// Whether release 0.1.0 began this method. That release encoded calls differently, so a replay
    /// does not compare their digests with those in the journal.
    is_of_first_release: bool,
    /// Present only if all replicas execute the method.
    ordered: Option<Ordered>,
    /// Whether a value needs the proposals of several replicas.
    is_voted: bool,
    /// If so, the time at which the latest value was ordered.
    time: Time,
    has_diverged: bool,
}

struct Call {
    server: u64,
    /// `None` for a constructor call, which has a fixed request id because the new server also
    /// sends it to itself.
    number: Option<CallNumber>,
    /// The call as an exception names it if its outcome is unknown.
    identity: UnknownCall,
    bytes: Vec<u8>,
    /// Whether the call is a read that is in no step, and that has not been sent under its number.
    is_direct: bool,
    sent: Option<Ticket>,
    outcome: Option<Result<Reply, CallError>>,
}

/// A call that is ready to be sent.
struct OutgoingCall {
    index: usize,
    server: ServerId,
    /// `None` for a constructor call.
    number: Option<Numbered>,
    bytes: Vec<u8>,
}

impl Nested {
    /// Begins an execution that first replays the values in `journaled`. `fresh` is the session id
    /// to use if the server has no session yet or needs a new one.
    ///
    /// # Errors
    /// If the recorded values cannot be decoded.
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
            methods: methods::Methods::replaying(&replay),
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
            reads: Reads::default(),
            gate,
            is_of_first_release: false,
            ordered: None,
            is_voted: false,
            time: Time::ZERO,
            has_diverged: false,
        })
    }

    /// Sets whether the method was begun by release 0.1.0.
    #[must_use]
    pub fn of_first_release(self, is_of_first_release: bool) -> Nested {
        Nested {
            is_of_first_release,
            ..self
        }
    }

    /// Returns the value that was recorded at this point, or `None` if there is none yet.
    ///
    /// # Errors
    /// `Diverged` if a different kind of value was recorded.
    pub fn replayed<T: Wire>(&mut self) -> Result<Option<T>, CallError> {
        match self.known()? {
            Some(RecordedValue::Value(bytes)) => {
                T::from_bytes(&bytes).map(Some).map_err(|_| diverged())
            }
            Some(_) => Err(diverged()),
            None => Ok(None),
        }
    }

    /// Records a nondeterministic value and returns the value to use, which under `protocol
    /// logical` may be another replica's.
    ///
    /// # Errors
    /// `ResourceExhausted` if the value is too large.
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

    fn record_value(&mut self, recorded_value: RecordedValue) {
        let size = recorded_value.size();
        self.recorded_bytes += size;
        self.methods.consumed_bytes += size;
        self.fresh_bytes += size;
        self.fresh.push(recorded_value);
    }

    /// Numbers a call and buffers it.
    fn call(&mut self, server: u64, kind: Kind, bytes: Vec<u8>) -> Result<Ticket, CallError> {
        if self.ordered.is_some() {
            // When all replicas execute the method, no step is committed before a call is sent, so
            // the size limit of the recorded values must be checked here.
            self.check_size()?;
        }
        if kind != Kind::LatestRead {
            self.record_mark()?;
        }
        let number = if kind == Kind::Construction {
            None
        } else {
            Some(self.number(server, &bytes)?)
        };
        let direct = number.filter(|number| kind == Kind::LatestRead && !number.is_shared);
        if let Some(number) = direct {
            let predecessor = self.reads.predecessors.entry(server);
            predecessor.or_insert(number.sequence - 1);
        }
        if self.replay.is_empty() {
            self.unsent_bytes += bytes.len();
        }
        self.calls.push(Call {
            server,
            number,
            identity: self.numbers.identity(server, number),
            bytes,
            is_direct: direct.is_some(),
            sent: None,
            outcome: None,
        });
        Ok(Ticket(FIRST_TICKET + self.calls.len() as u64 - 1))
    }

    fn number(&mut self, server: u64, bytes: &[u8]) -> Result<CallNumber, CallError> {
        let digest = checksum(&[bytes]);
        let number = match self.next_replayed() {
            Some(RecordedValue::Called {
                server: known,
                number: sequence,
                digest: same,
                generation,
            }) if known == server && (same == digest || self.is_of_first_release) => CallNumber {
                sequence,
                generation,
                is_shared: true,
            },
            Some(_) => return Err(diverged()),
            None => {
                let (sequence, generation) = self.numbers.next(server);
                self.record_value(RecordedValue::Called {
                    server,
                    number: sequence,
                    digest,
                    generation,
                });
                CallNumber {
                    sequence,
                    generation,
                    is_shared: self.ordered.is_some(),
                }
            }
        };
        self.numbers.take(server, number);
        Ok(number)
    }

    /// Renews the session, by giving it a newer generation, for the servers that have rejected it
    /// as expired. If all replicas execute the method, a renewal takes effect only once it has been
    /// ordered along with a recorded value.
    fn renew_expired(&mut self, session: &mut Session) {
        self.numbers.propose_renewals(&mut session.expired);
        if self.ordered.is_none() {
            self.numbers.renew(&self.numbers.renewals.clone());
        }
    }

    fn check_size(&self) -> Result<(), CallError> {
        let bytes = self
            .recorded_bytes
            .saturating_sub(self.methods.earlier_bytes);
        if bytes > RECORDED_BYTES_MAX {
            let why = format!(
                "a method that calls servers may learn {} MiB from them, not more",
                RECORDED_BYTES_MAX >> 20
            );
            return Err(self.exhausted(why, bytes));
        }
        Ok(())
    }

    /// Returns the error for a journal limit. If all replicas execute the method, the message must
    /// match the logs of earlier releases, so it omits the size.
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
                | RecordedValue::Mark(_)
                | RecordedValue::Ready(_) => None,
            });
        called.collect()
    }

    /// Builds a step from the calls and values recorded since the last step. Returns `None` if
    /// there are no new calls to send and the values are smaller than `STEP_BYTES`.
    fn step(&mut self) -> Result<Option<Step>, CallError> {
        if self.ordered.is_some() {
            return Ok(None);
        }
        self.check_size()?;
        let mut calls = self.fresh_calls();
        calls.append(&mut self.numbers.renewals);
        if calls.len() == self.reads.answered.len() && self.fresh_bytes < STEP_BYTES {
            return Ok(None);
        }
        self.fresh_bytes = 0;
        let mut recorded_values = cmsl_base::wire::Writer::new();
        self.fresh
            .drain(..)
            .for_each(|recorded_value| recorded_value.write(&mut recorded_values));
        Ok(Some(Step {
            session: self.numbers.session,
            calls,
            recorded_values: recorded_values.into_bytes().into(),
        }))
    }

    /// Whether buffered calls are ready to be sent. Always false during replay.
    pub(super) fn has_buffered_calls(&self) -> bool {
        self.replay.is_empty() && self.has_unsent_calls()
    }

    pub(super) fn has_unsent_calls(&self) -> bool {
        self.buffered().next().is_some()
    }

    /// Stores the outcome of a call.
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

    /// Replaces the unknown outcome of a call with its reply.
    pub(super) fn mark_settled(&mut self, request: ServerRequest, reply: &Reply) {
        for call in &mut self.calls {
            if matches!(&call.outcome, Some(Err(CallError::OutcomeUnknown { call, .. })) if call.request == request)
            {
                call.outcome = Some(Ok(reply.clone()));
            }
        }
    }

    /// Takes the buffered calls that have no outcome yet, for sending.
    fn take_outgoing(&mut self) -> Vec<OutgoingCall> {
        let first = std::mem::replace(&mut self.unsent, self.calls.len());
        self.unsent_bytes = 0;
        let mut take_outgoing = Vec::new();
        for index in first..self.calls.len() {
            let Some(call) = self.calls.get_mut(index) else {
                continue;
            };
            if call.outcome.is_some() {
                continue;
            }
            let bytes = std::mem::take(&mut call.bytes);
            call.is_direct = false;
            let (server, number) = (call.server, call.number);
            let number = number.map(|number| self.numbers.numbered(server, number));
            take_outgoing.push(OutgoingCall {
                index,
                server: ServerId(server),
                number,
                bytes,
            });
        }
        take_outgoing
    }

    /// Returns the server of a call, and the earlier calls to it that have no outcome yet.
    fn open_before(&mut self, ticket: Ticket) -> Option<(u64, Vec<Ticket>)> {
        let server = self.call_of(ticket)?.1.server;
        let earlier = (FIRST_TICKET..ticket.0).map(Ticket).zip(&self.calls);
        let open = earlier.filter(|(_, call)| call.server == server && call.outcome.is_none());
        Some((server, open.map(|(ticket, _)| ticket).collect()))
    }

    /// Returns the session's ticket for a call that has been sent and has no outcome yet.
    pub(super) fn sent(&mut self, ticket: Ticket) -> Option<Ticket> {
        let (_, call) = self.call_of(ticket)?;
        call.sent.filter(|_| call.outcome.is_none())
    }

    fn call_of(&mut self, ticket: Ticket) -> Option<(u32, &mut Call)> {
        let index = ticket.0.checked_sub(FIRST_TICKET)?;
        let call = self.calls.get_mut(usize::try_from(index).ok()?)?;
        Some((u32::try_from(index).ok()?, call))
    }
}

pub(super) fn is_nested(ticket: Ticket) -> bool {
    ticket.0 >= FIRST_TICKET
}

/// Returns the error for a replay that deviates from its journal.
fn diverged() -> CallError {
    CallError::Diverged
}

fn unknown<T>(found: Option<T>) -> Result<T, CallError> {
    found.ok_or(CallError::UnknownTicket)
}

impl Client {
    /// Buffers a nested call, and flushes the buffer if it is full.
    pub(super) fn nested_call(
        &mut self,
        server: u64,
        kind: Kind,
        bytes: Vec<u8>,
    ) -> Result<Ticket, CallError> {
        let nested = unknown(self.nested.as_mut())?;
        if !nested.is_voted {
            nested.renew_expired(&mut self.session);
        }
        let ticket = nested.call(server, kind, bytes)?;
        if let Some(progress) = &self.progress {
            let call = nested
                .calls
                .last()
                .filter(|it| nested.ordered.is_some() && it.number.is_some());
            progress.note_call(call.map(|it| it.identity.request));
        }
        let waiting = nested.calls.len() - nested.unsent;
        if nested.replay.is_empty()
            && (waiting > UNSENT_MAX || nested.unsent_bytes > UNSENT_BYTES_MAX)
        {
            self.flush_calls()?;
        }
        Ok(ticket)
    }

    /// Commits a step for the buffered calls, and then sends them.
    ///
    /// # Errors
    /// `Stopped` if the execution was cancelled.
    pub(super) fn flush_calls(&mut self) -> Result<(), CallError> {
        let Some(nested) = self.nested.as_mut() else {
            return Ok(());
        };
        if nested.is_closed() {
            return Err(CallError::Stopped);
        }
        if nested.replay.is_empty() && !nested.is_voted {
            nested.renew_expired(&mut self.session);
        }
        if let Some(step) = nested.step()? {
            if !nested.gate.commit(step) {
                return Err(CallError::Stopped);
            }
            for (server, id) in std::mem::take(&mut nested.reads).answered {
                self.session.completed.insert(server, id);
            }
        }

        let (mut out, now) = (Vec::new(), self.clock.now());
        for call in nested.take_outgoing() {
            let OutgoingCall { index, server, .. } = call;
            let sent = match call.number {
                Some(numbered) => self
                    .session
                    .invoke_as(server, numbered, call.bytes, now, &mut out),
                None => self
                    .session
                    .invoke(server, Kind::Construction, call.bytes, now, &mut out),
            };
            let buffered = nested.calls.get_mut(index);
            let direct = buffered.and_then(|call| call.sent.replace(sent));
            if let Some((direct, numbered)) = direct.zip(call.number) {
                self.session.replace_read(direct, server, numbered.session);
            }
        }
        self.send(&out);
        Ok(())
    }

    /// Frees the body of a nested call's reply.
    pub(super) fn nested_forget(&mut self, ticket: Ticket) {
        let nested = self.nested.as_mut();
        if let Some(Ok(reply)) = nested
            .and_then(|nested| nested.call_of(ticket))
            .and_then(|(_, call)| call.outcome.as_mut())
        {
            reply.body = Arc::default();
        }
    }

    /// Returns the recorded value during replay. Otherwise calls `live` and records its result.
    pub(super) fn drawn<T: Wire>(&mut self, live: impl FnOnce(&Self) -> T) -> Result<T, CallError> {
        if self.nested.as_ref().is_some_and(|nested| nested.is_voted) {
            let why = "a server with model byzantine cannot ask for hosts";
            return Err(CallError::Invalid(why.to_owned()));
        }
        let Some(mut nested) = self.nested.take() else {
            return Ok(live(self));
        };
        let value = match nested.replayed() {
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

    /// Ends the execution: sends the buffered calls and releases the tickets of unanswered ones.
    pub(super) fn end_execution(&mut self) -> Result<(), CallError> {
        let left = self.flush_calls();
        let left = left.and_then(|()| self.nested.as_mut().map_or(Ok(()), Nested::end));
        let calls = self.nested.iter().flat_map(|nested| &nested.calls);
        let unanswered = calls.filter(|call| call.outcome.is_none());
        for ticket in unanswered.filter_map(|call| call.sent).collect::<Vec<_>>() {
            self.session.forget(ticket);
        }
        self.forget_requests_if_idle();
        left
    }

    /// Frees the routes of a shared connection, which would otherwise grow with every server and session.
    fn forget_requests_if_idle(&mut self) {
        if !self.has_unanswered() {
            self.links.forget_requests();
        }
    }

    pub(super) fn has_unanswered(&self) -> bool {
        self.session.due().is_some()
    }

    /// Briefly drives the retries of unanswered requests. Returns whether any remain.
    pub(super) fn retry_in_background(&mut self) -> bool {
        if self.has_unanswered() {
            let pause = self.clock.now() + BACKGROUND_POLL;
            self.links.wait(Some(pause));
            self.drive();
        }
        self.forget_requests_if_idle();
        self.has_unanswered()
    }

    /// Runs `operation` on behalf of a journaled execution.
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

    /// Whether to stop waiting, because the execution was cancelled or because another replica's
    /// value for this wait has already been ordered.
    pub(super) fn is_stopped(&self) -> bool {
        match &self.nested {
            Some(nested) => nested.is_closed() || nested.is_overtaken(),
            None => self
                .progress
                .as_ref()
                .is_some_and(super::MethodProgress::is_interrupted),
        }
    }

    /// Returns the current time as a recorded value.
    pub(super) fn recorded_now(&mut self) -> Result<Time, CallError> {
        let nanos = self.drawn(|client| client.clock.now().nanos())?;
        Ok(Time::from_nanos(nanos))
    }
}

#[cfg(test)]
mod tests;
