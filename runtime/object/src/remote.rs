//! Calls from generated code to servers.
//!
//! Arguments and replies are copied. A client error becomes an exception at the caller's source
//! location.

mod future;
pub(crate) mod keyed;
mod servers;

use future::invoke_server;
pub use future::{Future, Futures, accept, accept_within, invoke, or_timeout, result};
pub use keyed::Keyed;
pub use servers::{Keys, running_server, start_encoded};
pub use servers::{ServerOptions, delete, find_keyed, find_server, start_keyed, start_server};

use super::call::{Arguments, decode_reply};
use super::class::{Class, ClassInfo};
use super::context::Context;
use super::exception::{Outcome, Predefined, Raised};
use super::parameters::append_trailer;
use super::reference::{Callee, Ref};
use super::value::{Text, Value};
use super::{atomic, checked_arguments, observe};
use crate::graph::Encoder;
use cmsl_client::world::Target;
use cmsl_client::{CallError, Passed};

/// Converts a client error into an exception.
#[track_caller]
pub fn raise_call_error<T>(result: Result<T, CallError>) -> Outcome<T> {
    match result {
        Ok(value) => Ok(value),
        Err(error) => Err(match exception_for(&error) {
            Some(kind) => Raised::predefined(kind, error.to_string()),
            None => Raised::stopped(),
        }),
    }
}

/// Returns the exception that a client error raises, or `None` if it aborts the method.
pub(crate) fn exception_for(error: &CallError) -> Option<Predefined> {
    Some(match error {
        CallError::Stopped | CallError::Diverged => return None,
        CallError::ResourceExhausted(_) | CallError::Invalid(_) => Predefined::ResourceExhausted,
        CallError::Reentrant(_) => Predefined::ReentrantCall,
        CallError::OutcomeUnknown { .. } => Predefined::OutcomeUnknown,
        _ => Predefined::ServerFailed,
    })
}

/// Encodes the arguments of a call to a server of this class, followed by the trailer.
/// Also returns the servers among them.
#[track_caller]
pub(crate) fn encode_call(
    class: Option<&ClassInfo>,
    number: u64,
    key: Option<&Text>,
    arguments: &impl Arguments,
    cx: &Context,
) -> Outcome<(Vec<u8>, Passed)> {
    let key = key.map(|key| &**key);
    if let Some(key) = key {
        keyed::checked(key)?;
    }
    let class = class.filter(|_| !cx.is_legacy_call);
    let mut encoder = Encoder::copy(cx.heap());
    arguments.write_all(&mut encoder);
    let (encoded, passed) = cx.heap().encode_arguments(encoder, class);
    let mut encoded = checked_arguments(class, number, encoded);
    if !cx.is_legacy_call
        && let Ok(bytes) = &mut encoded
    {
        append_trailer(bytes, class, number, None, key);
    }
    // Not `map_err`: a closure would lose the caller's location.
    match encoded {
        Ok(bytes) => Ok((bytes, passed)),
        Err(why) => Err(Raised::resource_exhausted(why)),
    }
}

/// Calls method `number` of a server and waits for the reply.
///
/// # Errors
/// The exception that the method raised, `server_failed` or `reentrant_call`.
#[track_caller]
pub fn call<T: Value>(
    server: Callee<'_>,
    number: u64,
    arguments: impl Arguments,
    cx: &mut Context,
) -> Outcome<T> {
    if cx.atomic.is_active() {
        return atomic::call_server(server, number, &arguments, atomic::Reply::Used, cx);
    }
    let class = cx.heap().class_at(server.class);
    let (mut encoded, passed) = encode_call(class, number, server.key, &arguments, cx)?;
    let target = Target::Call(server.id);
    let call = observe::send(target, class, number, &arguments, &mut encoded, cx);
    let reply = cx.connector()?.with(|client| {
        client.pass(server.id, &passed);
        if class.is_some_and(|class| class.waiting.contains(&number)) {
            client.expect_waiting_call();
        }
        let ticket = client.invoke(server.id, number, &encoded)?;
        let reply = client.reply(ticket);
        client.forget(ticket);
        reply
    });
    observe::answered(call, &reply);
    let reply = raise_call_error(reply)?;
    decode_reply(&reply.body, cx)
}

/// Like [`call`], for a reference that Rust code holds.
///
/// # Errors
/// As [`call`], or `null_reference` if the reference is not one to a server.
#[track_caller]
pub fn call_at<T: Value>(
    server: &Ref<impl Class>,
    number: u64,
    arguments: impl Arguments,
    cx: &mut Context,
) -> Outcome<T> {
    match server.server()? {
        Some(server) => call(server, number, arguments, cx),
        None => Err(Raised::null()),
    }
}
