//! Atomic blocks and functions, at their caller.
//!
//! A block runs in *attempts*. During an attempt, each call to a server is noted, and is *tried* if the
//! block needs its reply. Nothing changes until the home has certified all calls. If a reply has changed
//! since its trial, that is a conflict, and another attempt follows.

mod attempt;
mod function;
mod retries;

pub use function::{AtomicFunction, Invocation, Planned, RequestId, inquire, plan};
pub(crate) use retries::derived;
pub use retries::{CONFLICTS, Retries};

use crate::call::{Arguments, decode_reply};
use crate::class::Class;
use crate::control::Flow;
use crate::exception::{Cause, Outcome, Predefined, Raised};
use crate::reference::{Callee, Ref};
use crate::remote::{Keyed, encode_call, raise_call_error};
use crate::store::AnyStore;
use crate::value::Value;
use crate::{Context, observe, sleep};
use attempt::{Attempt, End};
use cmsl_base::identity::ServerId;
use cmsl_client::CallError;
use cmsl_client::call::RESULT;
use cmsl_client::call::atomic::{BEGIN, Begin, NEEDS_REFRESH, arguments_of};
use cmsl_client::call::keyed::Partitions;
use cmsl_client::call::queued::Standing;
use cmsl_client::world::BlockAttempt;
use std::sync::Arc;

/// The state of the block that a context is running.
#[derive(Default)]
pub(crate) struct Running {
    attempt: Option<Box<Attempt>>,
    /// Set if an atomic function runs for a Rust or HTTP caller.
    function: Option<Box<function::Planning>>,
    /// The attempt so far, if a simulation observes it.
    pub(crate) observed: Option<Box<BlockAttempt>>,
}

impl Running {
    #[inline]
    pub(crate) fn is_active(&self) -> bool {
        self.attempt.is_some()
    }
}

/// The use that a block makes of the reply to a call.
#[derive(Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    Used,
    /// It ignores the result, and cannot catch an exception.
    Ignored,
    /// It ignores the result, but may catch an exception.
    IgnoredInTry,
    /// It returns the result unchanged, and cannot catch an exception.
    Returned,
}

/// The first server parameter of an atomic function.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum Home {
    Any,
    Server(ServerId),
    Among(Partitions),
}

impl Home {
    pub fn of<C>(server: &Ref<C>) -> Self {
        let server = server.one().ok();
        let id = server.as_ref().and_then(|it| Some(it.server().ok()??.id));
        id.map_or(Self::Any, Self::Server)
    }

    pub fn among<C: Class>(server: &Keyed<C>) -> Self {
        server.partition_ids().map_or(Self::Any, Self::Among)
    }
}

/// Makes a call of a block whose result is not needed before the commit. Returns a placeholder if the call
/// has had no trial.
///
/// # Errors
/// The exception of the trial, or `bad_cast` for a local object.
#[track_caller]
pub fn call<T: Value, A: Arguments>(
    object: &Ref<impl Class>,
    number: u64,
    arguments: A,
    reply: Reply,
    cx: &mut Context,
) -> Outcome<T> {
    match object.server()? {
        Some(server) => call_server(server, number, &arguments, reply, cx),
        None => Err(local_object()),
    }
}

#[track_caller]
pub(crate) fn call_server<T: Value>(
    server: Callee<'_>,
    number: u64,
    arguments: &impl Arguments,
    reply: Reply,
    cx: &mut Context,
) -> Outcome<T> {
    let class = cx.heap().class_at(server.class);
    let (encoded, _) = encode_call(class, number, server.key, arguments, cx)?;
    let call = [&number.to_le_bytes()[..], &encoded].concat();
    let outcome = match note_call(server.id, call, reply, cx) {
        Ok(Some(reply)) => Some(decode_reply(&reply, cx)),
        Ok(None) => None,
        Err(ended) => {
            observe::block_called::<T>(server, number, arguments, None, cx);
            return Err(ended);
        }
    };
    observe::block_called(server, number, arguments, outcome.as_ref(), cx);
    outcome.unwrap_or_else(|| Ok(T::default()))
}

/// Returns the reply if the call has had a trial.
#[track_caller]
fn note_call(
    server: ServerId,
    call: Vec<u8>,
    reply: Reply,
    cx: &mut Context,
) -> Outcome<Option<Vec<u8>>> {
    let connector = cx.connector()?.clone();
    let attempt = cx.atomic.attempt.as_mut().ok_or_else(Raised::unreachable)?;
    // No `catch` may continue an attempt that has ended.
    attempt
        .call(server, call, reply, &connector)
        .ok_or_else(Raised::stopped)
}

#[track_caller]
fn local_object() -> Raised {
    let why = "an atomic block cannot call an object of a server class that was created with `new`";
    Raised::predefined(Predefined::BadCast, why)
}

/// Precedes a method that runs on a local object, whose changes a block could not undo.
///
/// # Errors
/// `bad_cast` if a block is running.
#[track_caller]
#[inline]
pub fn refuse_local_object(cx: &Context) -> Outcome<()> {
    match cx.atomic.is_active() {
        true => Err(local_object()),
        false => Ok(()),
    }
}

/// Follows the restoring of the variables at the start of an attempt.
///
/// # Errors
/// Ends an attempt that only had to restore them, because the block has failed.
pub fn proceed(cx: &Context) -> Outcome<()> {
    match cx.atomic.attempt {
        Some(_) => Ok(()),
        None => Err(Raised::stopped()),
    }
}

/// Runs an atomic block. `body` must begin by restoring the variables, if it changes any, and call
/// [`proceed`].
///
/// # Errors
/// The exception that leaves the block, `timeout_expired`, or the errors of a call.
#[track_caller]
pub fn block<T: Value, S: AnyStore + ?Sized>(
    cx: &mut Context<S>,
    restores: bool,
    mut body: impl FnMut(&mut Context<S>) -> Outcome<Flow<T>>,
) -> Outcome<Flow<T>> {
    match run(Home::Any, cx, &mut body) {
        Ok((_, Some(reply))) => decode_reply(&reply, S::erased_mut(cx)).map(Flow::Return),
        Ok((outcome, None)) => outcome,
        Err(failure) => {
            if restores {
                let _ = body(cx);
            }
            Err(failure)
        }
    }
}

/// Runs the body of an atomic function.
///
/// # Errors
/// As [`block`].
#[track_caller]
pub fn function<T: Value, S: AnyStore + ?Sized>(
    home: Home,
    cx: &mut Context<S>,
    mut body: impl FnMut(&mut Context<S>) -> Outcome<T>,
) -> Outcome<T> {
    if S::erased(cx).atomic.function.is_some() {
        function::begin_attempt(home, S::erased_mut(cx))?;
        let outcome = body(cx);
        let cx = S::erased_mut(cx);
        let reply = outcome.and_then(|value| crate::answer(&value, cx));
        function::end_attempt(reply, cx);
        return Err(Raised::stopped());
    }
    match run(home, cx, &mut body)? {
        (_, Some(reply)) => decode_reply(&reply, S::erased_mut(cx)),
        (outcome, None) => outcome,
    }
}

/// The outcome of the certified attempt, and the reply that replaces its result, if any.
type Certified<T> = (Outcome<T>, Option<Arc<[u8]>>);

#[track_caller]
fn run<T, S: AnyStore + ?Sized>(
    home: Home,
    cx: &mut Context<S>,
    body: &mut dyn FnMut(&mut Context<S>) -> Outcome<T>,
) -> Outcome<Certified<T>> {
    let mut retries = start(S::erased_mut(cx))?;
    loop {
        S::erased_mut(cx).atomic.attempt = Some(Attempt::new(&retries));
        let outcome = body(cx);
        let cx = S::erased_mut(cx);
        let certified = commit(home, outcome.as_ref().err(), cx);
        observe::block_ended(
            outcome.as_ref().err(),
            certified.as_ref().map(Option::is_some),
            cx,
        );
        if let Some(reply) = certified? {
            return Ok((outcome, reply));
        }
        let Some(pause) = retries.after_conflict(cx.now().0) else {
            return Err(Retries::timeout());
        };
        sleep(pause.as_secs_f64(), cx);
    }
}

#[track_caller]
fn start(cx: &mut Context) -> Outcome<Retries> {
    check_start(cx)?;
    Ok(Retries::new(cx.now().0, crate::token::drawn_bits(cx)?))
}

#[track_caller]
fn check_start(cx: &Context) -> Outcome<()> {
    if cx.connector()?.is_byzantine() {
        let why = "a Byzantine cluster has no atomic blocks";
        return Err(Raised::predefined(Predefined::BadCast, why));
    }
    if cx.atomic.is_active() {
        let why = "an atomic block cannot contain another one";
        return Err(Raised::predefined(Predefined::BadCast, why));
    }
    Ok(())
}

/// Ends the attempt. Returns `None` after a conflict, and otherwise the reply that the block returns, if any.
#[track_caller]
fn commit(
    home: Home,
    raised: Option<&Raised>,
    cx: &mut Context,
) -> Outcome<Option<Option<Arc<[u8]>>>> {
    let attempt = cx.atomic.attempt.take().ok_or_else(Raised::unreachable)?;
    let returns = attempt.returns() && raised.is_none();
    match &attempt.end {
        Some(End::Conflict) => return Ok(None),
        Some(End::Failed(error)) => return raise_call_error(Err(error.clone())),
        Some(End::Refused(reply)) => return decode_reply::<()>(reply, cx).map(|()| None),
        None if raised.is_some_and(|it| matches!(it.cause(), Cause::Stopped)) => {
            return Err(Raised::stopped());
        }
        None => {}
    }
    let untried = attempt.untried_servers();
    let begin = raise_call_error(attempt.into_begin(home, None, raised.is_some(), vec![RESULT]))?;
    let Some(begin) = begin else {
        return Ok(Some(None));
    };
    let reply = cx.connector()?.with(|client| send(&begin, untried, client));
    let reply = raise_call_error(reply)?;
    match reply.first() {
        Some(&RESULT) => Ok(Some(returns.then_some(reply))),
        _ if Standing::of(&reply).is_some() => Ok(None),
        _ => decode_reply::<()>(&reply, cx).map(|()| None),
    }
}

/// Sends a `Begin`, and returns the outcome. `untried` are the servers that the caller's earlier calls
/// and deletions may have yet to reach.
fn send(
    begin: &Begin,
    mut untried: Vec<ServerId>,
    client: &mut cmsl_client::Client,
) -> Result<Arc<[u8]>, CallError> {
    untried.retain(|it| *it != begin.home.server && client.may_be_ahead_of(*it));
    client.refresh(&untried)?;
    if !begin.participants.is_empty() {
        client.expect_waiting_call();
    }
    let ticket = client.invoke(begin.home.server, BEGIN, &arguments_of(begin))?;
    let reply = client.reply(ticket);
    client.forget(ticket);
    let reply = reply.map_err(|error| match error {
        CallError::OutcomeUnknown { why, .. } if begin.discards => CallError::ServerFailed(why),
        error => error,
    })?;
    let Some(outcome) = reply.body.strip_prefix(&[NEEDS_REFRESH]) else {
        return Ok(reply.body);
    };
    let participants = Vec::from_iter(begin.participants.iter().map(|it| it.server));
    match client.refresh(&participants) {
        Err(error @ (CallError::Stopped | CallError::Diverged)) => Err(error),
        // The block has committed, so the failure of a participant must not be reported as its own.
        Ok(()) | Err(_) => Ok(outcome.into()),
    }
}
