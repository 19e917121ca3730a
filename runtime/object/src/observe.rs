//! Describes what a program does to the [`Observer`](cmsl_client::world::Observer) of a simulation.
//!
//! Without the feature `sim` there is never an observer, and the compiler removes all of this.
//! Observing must not change what a program computes, nor the amounts that `limits` counts.

mod blocks;
mod checks;
mod executions;

pub(crate) use blocks::{block_called, block_ended};
pub(crate) use checks::{check_failed, uncaught};
pub use executions::{Executions, queued, raised, resume, returned, suspend};

use super::call::Arguments;
use super::class::ClassInfo;
use super::context::Context;
use super::exception::Raised;
use super::method_name;
use super::parameters::key_of;
use cmsl_base::wire::{Wire, checksum};
use cmsl_client::world::{self, CallId, Observation, SentCall, Target};
use cmsl_client::{CallError, Reply};
use std::panic::Location;

/// Ends the bytes of a call or a delta that carries an id for the observer.
const TAG_MARK: [u8; 8] = *b"\xffcmsl-id";

/// Reports a call, and appends its id to the `encoded` arguments for the server's observer.
#[track_caller]
pub(crate) fn send(
    target: Target,
    class: Option<&ClassInfo>,
    number: u64,
    arguments: &impl Arguments,
    encoded: &mut Vec<u8>,
    cx: &Context,
) -> Option<CallId> {
    let (observer, class) = (world::observer()?, class?);
    let position = cx.position_of(Location::caller());
    let (name, position) = match target {
        // Generated code sends such a call from the method's declaration, not from the call site.
        Target::Call(_) => (method_name(class.calls, number), ""),
        Target::Invoke(_) => (method_name(class.calls, number), position),
        Target::Creation => (class.name, position),
    };
    let call = observer.send(SentCall {
        target,
        class: class.name,
        text: call_text(name, arguments, key_of(encoded), cx),
        position,
    });
    tag(encoded, &call.0.to_le_bytes());
    Some(call)
}

fn call_text(name: &str, arguments: &impl Arguments, key: Option<&str>, cx: &Context) -> String {
    let mut values = Vec::new();
    arguments.each(&mut |argument| values.push(cx.heap().describe_value(argument)));
    let key = key.map_or(String::new(), |key| format!(" for key {key:?}"));
    format!("{name} ({}){key}", values.join(", "))
}

/// Reports the reply to a call, or the error that the caller got instead.
pub(crate) fn answered(call: Option<CallId>, reply: &Result<Reply, CallError>) {
    let Some(call) = call else { return };
    match reply {
        Ok(reply) => world::observe(|| Observation::Received {
            call,
            reply: checksum(&[&reply.body]),
        }),
        Err(error) => failed(Some(call), error),
    }
}

/// Reports that a call gets no reply.
pub(crate) fn failed(call: Option<CallId>, error: &CallError) {
    let Some((call, kind)) = call.zip(super::remote::exception_for(error)) else {
        return;
    };
    let exception = match error {
        // The full message also has the id of the request, which only `settle ()` needs.
        CallError::OutcomeUnknown { why, .. } => format!("{}: {why}", kind.name()),
        error => format!("{}: {error}", kind.name()),
    };
    world::observe(|| Observation::Failed { call, exception });
}

/// Reports the end of a `server` expression, with its exception if it failed.
pub(crate) fn created(call: Option<CallId>, raised: Option<&Raised>, cx: &Context) {
    let Some(call) = call else { return };
    world::observe(|| match raised.map(|raised| raised.describe(cx)) {
        Some((class, message)) => Observation::Failed {
            call,
            exception: format!("{class}: {message}"),
        },
        None => Observation::Created(call),
    });
}

/// Returns a call without the id that [`send`] has appended.
pub(crate) fn without_id(call: &[u8]) -> &[u8] {
    world::observer().map_or(call, |_| untag::<u64>(call, size_of::<u64>()).0)
}

/// Reports that a replica of a register has stored the delta of a write.
pub(crate) fn stored(delta: &[u8]) {
    if let (_, Some(id)) = Executions::split(delta) {
        world::observe(|| Observation::Committed(id));
    }
}

fn tag(bytes: &mut Vec<u8>, id: &[u8]) {
    bytes.extend_from_slice(id);
    bytes.extend_from_slice(&TAG_MARK);
}

/// Splits off the id of `length` bytes that [`tag`] has appended, if there is one.
fn untag<T: Wire>(bytes: &[u8], length: usize) -> (&[u8], Option<T>) {
    let tagged = bytes.strip_suffix(&TAG_MARK);
    let split = tagged.and_then(|rest| rest.split_at_checked(rest.len().checked_sub(length)?));
    split.map_or((bytes, None), |(rest, id)| (rest, T::from_bytes(id).ok()))
}
