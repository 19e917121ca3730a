//! Asynchronous calls: `invoke`, `future<T>`, `result` and `accept`.
//!
//! A future in the state of a server is not stored, so other replicas read it as *expired*. The objects
//! in its result are unknown to them as well, and must therefore not outlast the call that decoded them.

use super::{encode_call, raise_call_error};
use crate::call::{Arguments, decode_reply};
use crate::context::Context;
use crate::exception::{Cause, Outcome, Predefined, Raised};
use crate::graph::Encoder;
use crate::heap::{Pending, Retention};
use crate::reference::{Callee, Handle, Ref};
use crate::store::AnyStore;
use crate::tracer::trace_value;
use crate::value::{Array, List, Value};
use crate::{Damaged, Decoder, observe};
use cmsl_base::mutex::Mutex;
use cmsl_client::world::{self, CallId, Observation, Target};
use cmsl_client::{CallError, Ticket};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// `invoke object->method (arguments)`: sends a call of method `number` to a server and returns
/// immediately. For a local object, `locally` runs the method to completion instead.
///
/// # Errors
/// `null_reference`, `server_failed`, `reentrant_call`.
#[track_caller]
pub fn invoke<C, A: Arguments, T: Value, S: AnyStore + ?Sized>(
    object: &Ref<C>,
    number: u64,
    arguments: A,
    locally: impl FnOnce(&Ref<C>, A, &mut Context<S>) -> Outcome<T>,
    cx: &mut Context<S>,
) -> Outcome<Future<T>> {
    let Some(server) = object.server()? else {
        let outcome = locally(object, arguments, cx);
        let future = Future::default();
        future.complete(&mut future.shared.lock(), outcome, None, S::erased_mut(cx));
        return Ok(future);
    };
    invoke_server(server, number, &arguments, S::erased_mut(cx))
}

#[track_caller]
pub(super) fn invoke_server<T: Value>(
    server: Callee<'_>,
    number: u64,
    arguments: &impl Arguments,
    cx: &mut Context,
) -> Outcome<Future<T>> {
    if cx.atomic.is_active() {
        let why = "an atomic block cannot use `invoke`";
        return Err(Raised::predefined(Predefined::BadCast, why));
    }
    let class = cx.heap().class_at(server.class);
    let (mut encoded, passed) = encode_call(class, number, server.key, arguments, cx)?;
    let target = Target::Invoke(server.id);
    let call = observe::send(target, class, number, arguments, &mut encoded, cx);
    let waits = class.is_some_and(|class| class.waiting.contains(&number));
    let ticket = cx.connector()?.with(|client| {
        client.pass(server.id, &passed);
        if waits {
            client.expect_waiting_call();
        }
        let ticket = client.invoke(server.id, number, &encoded)?;
        if waits {
            client.expect_waiting(ticket);
        }
        Ok(ticket)
    });
    let ticket = ticket.inspect_err(|error| observe::failed(call, error));
    let future = Future::with(State::Sent(raise_call_error(ticket)?, call));
    future.shared.lock().waits_at = waits.then_some(server.id);
    Ok(future)
}

/// `future<T>`: a handle to the reply of one call. Clones share the reply.
pub struct Future<T> {
    shared: Arc<Mutex<Shared<T>>>,
}

impl<T> Clone for Future<T> {
    fn clone(&self) -> Future<T> {
        Future {
            shared: Arc::clone(&self.shared),
        }
    }
}

struct Shared<T> {
    state: State<T>,
    accepted: bool,
    /// The server, if the call is to a waiting method.
    waits_at: Option<cmsl_base::identity::ServerId>,
}

enum State<T> {
    Empty,
    /// The call has an id only if it is observed.
    Sent(Ticket, Option<CallId>),
    /// A reply that has yet to be decoded.
    Received(Arc<[u8]>),
    /// In a server, the reply is kept for a later call to decode again.
    Done(Outcome<T>, Option<Arc<[u8]>>),
    Expired,
}

impl<T> Future<T> {
    /// Returns a key that identifies the future within this process.
    pub(crate) fn identity(&self) -> usize {
        Arc::as_ptr(&self.shared).addr()
    }

    fn with(state: State<T>) -> Future<T> {
        Future {
            shared: Arc::new(Mutex::new(Shared {
                state,
                accepted: false,
                waits_at: None,
            })),
        }
    }
}

impl<T: Value> Pending for Mutex<Shared<T>> {
    fn drop_result(&self) {
        let state = &mut self.lock().state;
        if let State::Done(_, reply) = state {
            *state = reply.take().map_or(State::Expired, State::Received);
        }
    }

    fn store(&self, retention: Retention) {
        let state = &mut self.lock().state;
        if let (Retention::Nothing, _) | (Retention::Results, State::Sent(..)) = (retention, &state)
        {
            *state = State::Expired;
        }
    }

    fn trace(&self, visit: &mut dyn FnMut(Handle)) {
        match &self.lock().state {
            State::Done(Ok(value), _) => trace_value(value, visit),
            State::Done(Err(raised), _) => {
                if let Cause::Object(object) = raised.cause() {
                    trace_value(object, visit);
                }
            }
            State::Empty | State::Sent(..) | State::Received(_) | State::Expired => {}
        }
    }
}

impl<T: Value> Future<T> {
    fn complete(
        &self,
        shared: &mut Shared<T>,
        outcome: Outcome<T>,
        reply: Option<Arc<[u8]>>,
        cx: &mut Context,
    ) {
        let has_objects = T::REFERENCES || outcome.is_err();
        if has_objects {
            let future = Arc::downgrade(&self.shared);
            cx.heap.watch(future);
        }
        shared.state = State::Done(
            outcome,
            reply.filter(|_| has_objects && cx.heap.keeps_results()),
        );
    }

    /// Returns the reply, waiting for it if necessary. Later calls return the same reply.
    ///
    /// # Errors
    /// The exception that the method raised, or `null_reference` if the future is unassigned.
    #[track_caller]
    pub fn result(&self, cx: &mut Context) -> Outcome<T> {
        let mut shared = self.shared.lock();
        if let State::Sent(ticket, call) = shared.state {
            let reply = cx.connector()?.with(|client| {
                let reply = client.reply(ticket);
                if !matches!(reply, Err(CallError::OutcomeUnknown { .. })) {
                    client.forget(ticket);
                }
                reply
            });
            observe::answered(call, &reply);
            if let Err(CallError::OutcomeUnknown { .. }) = &reply {
                // Keep the request's ticket, so that the reply can still be read if `settle ()`
                // finds that the call was executed.
                return raise_call_error(reply.map(|_| T::default()));
            }
            shared.state = match raise_call_error(reply) {
                Ok(reply) => State::Received(reply.body),
                Err(raised) => State::Done(Err(raised), None),
            };
        }
        if let State::Received(reply) = &shared.state {
            let (outcome, reply) = (decode_reply(reply, cx), Arc::clone(reply));
            self.complete(&mut shared, outcome, Some(reply), cx);
        }
        match &shared.state {
            State::Done(outcome, _) => outcome.clone(),
            State::Expired => Err(Raised::predefined(
                Predefined::NullReference,
                "the call that stored this future has ended; store its result instead",
            )),
            State::Sent(..) | State::Received(_) | State::Empty => Err(Raised::predefined(
                Predefined::NullReference,
                "a future of no invocation",
            )),
        }
    }
}

impl<T> Default for Future<T> {
    fn default() -> Future<T> {
        Future::with(State::Empty)
    }
}

/// Expired futures are all equal, because a replica that has read them cannot tell them apart.
impl<T: Clone> PartialEq for Future<T> {
    fn eq(&self, other: &Future<T>) -> bool {
        let is_expired = |future: &Future<T>| matches!(future.shared.lock().state, State::Expired);
        Arc::ptr_eq(&self.shared, &other.shared) || (is_expired(self) && is_expired(other))
    }
}

/// Futures cannot be copied to another process.
impl<T: Value> Value for Future<T> {
    const IS_OMITTED: bool = true;

    fn write(&self, out: &mut Encoder) {
        out.future(Arc::<Mutex<Shared<T>>>::clone(&self.shared));
    }

    fn read(_: &mut Decoder<'_>) -> Result<Future<T>, Damaged> {
        Ok(Future::with(State::Expired))
    }

    /// A bag can tell expired futures apart, so replacing one with another is a change.
    fn is_identical(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a future")
    }
}

/// `f->result`: returns the reply, waiting for it if necessary. Later calls return the same reply.
///
/// # Errors
/// The exception that the method raised, or `null_reference` if the future is unassigned.
#[track_caller]
pub fn result<T: Value>(future: &Future<T>, cx: &mut Context) -> Outcome<T> {
    future.result(cx)
}

/// The argument of `accept`: a future, or an array or list of futures.
pub trait Futures<T: Value> {
    fn all(&self) -> List<Future<T>>;
}

impl<T: Value> Futures<T> for Future<T> {
    fn all(&self) -> List<Future<T>> {
        List::from_iter([self.clone()])
    }
}

impl<T: Value> Futures<T> for List<Future<T>> {
    fn all(&self) -> List<Future<T>> {
        self.clone()
    }
}

impl<T: Value> Futures<T> for Array<Future<T>> {
    fn all(&self) -> List<Future<T>> {
        self.elements()
    }
}

/// `accept (futures, count)`: waits for the next reply among the first `count` futures, and returns
/// its index.
///
/// # Errors
/// `no_such_element` if all were already accepted, or `index_out_of_range` if there are fewer than
/// `count` futures.
#[track_caller]
pub fn accept<T: Value>(futures: &impl Futures<T>, count: i64, cx: &mut Context) -> Outcome<i32> {
    or_timeout(next_reply(&futures.all(), count, None, cx))
}

/// `accept (futures, count) timeout (seconds)`: returns `None` on timeout.
///
/// # Errors
/// As [`accept`].
#[track_caller]
pub fn accept_within<T: Value>(
    futures: &impl Futures<T>,
    count: i64,
    seconds: f64,
    cx: &mut Context,
) -> Outcome<Option<i32>> {
    next_reply(&futures.all(), count, Some(seconds), cx)
}

/// Converts a timeout into an exception.
///
/// # Errors
/// `timeout_expired` for `None`.
#[track_caller]
pub fn or_timeout(reply: Outcome<Option<i32>>) -> Outcome<i32> {
    match reply? {
        Some(place) => Ok(place),
        None => Err(Raised::predefined(
            Predefined::TimeoutExpired,
            "no reply within the time given",
        )),
    }
}

#[track_caller]
fn next_reply<T: Value>(
    futures: &List<Future<T>>,
    count: i64,
    timeout: Option<f64>,
    cx: &mut Context,
) -> Outcome<Option<i32>> {
    if count < 0 || count > i64::from(futures.length()) {
        return Err(Raised::index(count, futures.length().into()));
    }
    let mut tickets = Vec::new();
    let mut waiting = Vec::new();
    let mut calls = Vec::new();
    for (place, future) in (0i32..).zip(futures.iter()) {
        if i64::from(place) >= count {
            break;
        }
        let mut shared = future.shared.lock();
        match shared.state {
            State::Done(..) | State::Received(_) if !shared.accepted => {
                shared.accepted = true;
                return Ok(Some(place));
            }
            State::Sent(ticket, call) if !shared.accepted => {
                calls.extend(call);
                tickets.push(ticket);
                waiting.push((place, future));
            }
            State::Empty
            | State::Done(..)
            | State::Sent(..)
            | State::Received(_)
            | State::Expired => {}
        }
    }
    if tickets.is_empty() {
        return Err(Raised::no_such_element("no future is left to accept"));
    }
    let limit =
        timeout.map(|seconds| Duration::try_from_secs_f64(seconds).unwrap_or(Duration::ZERO));
    let connector = cx.connector()?;
    let wait = || connector.with(|client| client.wait_any(&tickets, limit));
    let ready = raise_call_error(world::waiting_at_most(limit, wait))?;
    let ready = match ready {
        None => withdraw(&tickets, &waiting, cx)?,
        ready => ready,
    };
    let Some((place, future)) = ready.and_then(|ready| waiting.get(ready)) else {
        let seconds = timeout.unwrap_or_default();
        world::observe(|| Observation::TimedOut { calls, seconds });
        return Ok(None);
    };
    future.shared.lock().accepted = true;
    Ok(Some(*place))
}

/// Withdraws those calls that are to waiting methods. Returns the index of one that has run nevertheless.
#[track_caller]
fn withdraw<T: Value>(
    tickets: &[Ticket],
    futures: &[(i32, &Future<T>)],
    cx: &Context,
) -> Outcome<Option<usize>> {
    let calls = tickets.iter().zip(futures).enumerate();
    let calls = calls.filter_map(|(index, (ticket, (_, future)))| {
        Some((index, (future.shared.lock().waits_at?, *ticket)))
    });
    let (indices, calls): (Vec<usize>, Vec<_>) = calls.unzip();
    if calls.is_empty() {
        return Ok(None);
    }
    let has_run = raise_call_error(cx.connector()?.with(|client| client.withdraw(&calls)))?;
    Ok(has_run.and_then(|at| indices.get(at).copied()))
}
