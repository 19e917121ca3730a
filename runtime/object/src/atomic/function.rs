//! Runs one attempt of an atomic function for a Rust or HTTP caller, who sends the `Begin` itself.

use super::attempt::{Attempt, End};
use super::{Home, Retries};
use crate::call::{Answer, Call, encode_raised, misread};
use crate::exception::{Cause, Outcome, Predefined, Raised};
use crate::limits::{self, CallLimits};
use crate::store::{AnyStore, Store};
use crate::value::Text;
use crate::{Context, append_trailer, exhausted};
use cmsl_base::identity::ServerId;
use cmsl_client::CallError;
use cmsl_client::call::atomic::{NOT_STORED, arguments_of};
use cmsl_client::call::method;

/// An atomic function, as the compiler describes it.
#[derive(Clone, Copy, Debug)]
pub struct AtomicFunction {
    pub name: &'static str,
    /// The result type, as in a signature.
    pub result: &'static str,
    /// Calls [`plan`].
    pub plan: fn(&Invocation, &Context) -> Planned,
}

/// The request id of a call, and the hash of its function and arguments.
pub type RequestId = ([u8; 16], u64);

/// A call of an atomic function.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Invocation {
    pub function: &'static AtomicFunction,
    pub arguments: std::sync::Arc<[u8]>,
    pub request: Option<RequestId>,
    pub retries: Retries,
}

impl Invocation {
    #[must_use]
    pub fn new(
        function: &'static AtomicFunction,
        arguments: std::sync::Arc<[u8]>,
        request: Option<RequestId>,
        retries: Retries,
    ) -> Self {
        Self {
            function,
            arguments,
            request,
            retries,
        }
    }
}

/// The result of an attempt.
#[derive(Debug)]
pub enum Planned {
    /// The arguments of the `Begin` for this home.
    Begin {
        home: ServerId,
        arguments: Vec<u8>,
        participants: Vec<ServerId>,
        /// The key of the home's first call.
        key: Option<Text>,
    },
    /// The function has ended with this reply, and needs no certification.
    Reply(Vec<u8>),
    Conflict,
    Failed(CallError),
    /// The attempt has ended as `otherwise` says, but an earlier one with its request id may have committed.
    /// These are the arguments of a `Begin` that asks the home.
    Repeated {
        home: ServerId,
        arguments: Vec<u8>,
        otherwise: Box<Planned>,
    },
}

pub(super) struct Planning {
    invocation: Invocation,
    home: Home,
    planned: Option<Planned>,
}

/// Runs an attempt in a new context. `serve` decodes the arguments and calls the function.
pub fn plan<S: Store + Default>(
    invocation: &Invocation,
    cx: &Context,
    serve: fn(&Call<'_>, &mut Context<S>) -> Outcome<()>,
) -> Planned {
    let cx = &mut cx.with_store::<S>();
    let erased = S::erased_mut(cx);
    erased.seed_random(super::retries::derived(invocation.retries.seed(), u64::MAX) as u64);
    erased.atomic.function = Some(Box::new(Planning {
        invocation: invocation.clone(),
        home: Home::Any,
        planned: None,
    }));
    let call = [&method("").to_le_bytes()[..], &invocation.arguments].concat();
    let served = limits::within(CallLimits::OF_FUNCTIONS, || {
        let call = Call::parse(crate::parameters::split(&call).0);
        serve(&call.ok_or_else(|| misread("the call is empty"))?, cx)
    });
    let cx = S::erased_mut(cx);
    let function = cx.atomic.function.take();
    let (home, planned) = function.map_or((Home::Any, None), |it| (it.home, it.planned));
    let planned = planned.unwrap_or_else(|| match served {
        Ok(outcome) => {
            let raised = outcome.err().unwrap_or_else(Raised::unreachable);
            Planned::Reply(encode_raised(&raised, cx))
        }
        Err(_) => Planned::Reply(exhausted(&format!(
            "the atomic function `{}` has exceeded its limit of time or memory, and has changed nothing",
            invocation.function.name
        ))),
    });
    if invocation.request.is_none() || matches!(planned, Planned::Begin { .. } | Planned::Conflict)
    {
        return planned;
    }
    inquire(invocation, home, planned)
}

/// Plans to ask the home for the reply under the request id, and to do `otherwise` if there is none.
#[must_use]
pub fn inquire(invocation: &Invocation, home: Home, otherwise: Planned) -> Planned {
    let empty = *Attempt::new(&invocation.retries);
    match planned(empty, home, true, NOT_STORED.to_vec(), invocation) {
        Ok(Planned::Begin {
            home, arguments, ..
        }) => Planned::Repeated {
            home,
            arguments,
            otherwise: Box::new(otherwise),
        },
        _ => otherwise,
    }
}

#[track_caller]
pub(super) fn begin_attempt(home: Home, cx: &mut Context) -> Outcome<()> {
    super::check_start(cx)?;
    if let Some(function) = &mut cx.atomic.function {
        function.home = home;
        cx.atomic.attempt = Some(Attempt::new(&function.invocation.retries));
    }
    Ok(())
}

pub(super) fn end_attempt(reply: Outcome<Answer>, cx: &mut Context) {
    let discards = reply.is_err();
    // This exception invites a retry, so it must not be stored under the request id.
    if let (Err(raised), Some(attempt)) = (&reply, &mut cx.atomic.attempt)
        && let Cause::Predefined(Predefined::ServerFailed, why) = raised.cause()
    {
        (attempt.end).get_or_insert_with(|| End::Failed(CallError::ServerFailed(why.clone())));
    }
    let reply = reply.map_or_else(|raised| encode_raised(&raised, cx), |answer| answer.0);
    if let Some((attempt, function)) = cx.atomic.attempt.take().zip(cx.atomic.function.as_mut()) {
        let planned = planned(
            *attempt,
            function.home,
            discards,
            reply,
            &function.invocation,
        );
        function.planned = Some(planned.unwrap_or_else(Planned::Failed));
    }
}

fn planned(
    mut attempt: Attempt,
    home: Home,
    discards: bool,
    reply: Vec<u8>,
    invocation: &Invocation,
) -> Result<Planned, CallError> {
    match attempt.end.take() {
        Some(End::Conflict) => return Ok(Planned::Conflict),
        Some(End::Failed(error)) => return Err(error),
        Some(End::Refused(reply)) => return Ok(Planned::Reply(reply)),
        None => {}
    }
    let request =
        (invocation.request).map(|(id, _)| (u128::from_le_bytes(id), invocation.function.result));
    // Without a home, the id cannot be stored. A call that has changed nothing needs none.
    let request = request.filter(|_| !(discards && matches!(home, Home::Any)));
    let Some(begin) = attempt.into_begin(home, request, discards, reply.clone())? else {
        return Ok(Planned::Reply(reply));
    };
    let mut arguments = arguments_of(&begin);
    if let Some((_, fingerprint)) = invocation.request {
        append_trailer(&mut arguments, None, 0, Some(fingerprint), None);
    }
    Ok(Planned::Begin {
        home: begin.home.server,
        arguments,
        participants: begin.participants.iter().map(|it| it.server).collect(),
        key: (begin.home.calls.first())
            .and_then(|it| Some(crate::parameters::key_of(&it.bytes)?.into())),
    })
}
