//! Exception messages for calls that exceed a limit. They name the method, the size and the limit.
//!
//! Under `protocol logical`, a restarted replica executes the calls in its log again. A call that
//! release 0.2.0 logged then gets the shorter messages of that release, because its reply can be
//! part of the state and must be identical on every replica.

use super::call::described;
use super::class::ClassInfo;
use super::exception::{Cause, Position, Predefined, Raised};
use super::graph::MESSAGE_BYTES_MAX;
use super::{
    ARGUMENT_BYTES_MAX, EFFECT_BYTES_MAX, Environment, Execution, Executors, Service, parameters,
};
use crate::EncodeError;
use crate::limits::Exceeded;
use cmsl_client::call::keyed::{CREATE_KEY, DELETE_KEY, HAS_KEY, LIST_KEYS};
use cmsl_client::call::{Call, REFUSE, WITH_REQUEST_ID};
use std::fmt::Display;

/// Prefix of the error for arguments or a reply whose encoding is too large.
const TOO_LONG: &str = "a message of more than";

/// Prefix of the error for a delta that does not fit into a message.
const CHANGES: &str = "the changes of one command";

/// Prefixes of the errors that are raised by code without access to the method's name.
const UNNAMED: [&str; 3] = [TOO_LONG, CHANGES, "a method that calls servers may learn"];

pub fn method_name(calls: &[(&'static str, u64)], number: u64) -> &'static str {
    let (number, _) = cmsl_client::call::with_names(number);
    let known = calls.iter().find(|(_, known)| *known == number);
    known.map_or_else(
        || match number {
            DELETE_KEY => "delete",
            HAS_KEY => "contains",
            LIST_KEYS => "keys",
            CREATE_KEY => "the constructor",
            _ => "a method",
        },
        |(name, _)| name,
    )
}

fn called(call: &[u8], environment: &Environment) -> &'static str {
    let number = call
        .first_chunk()
        .map_or(0, |bytes| u64::from_le_bytes(*bytes));
    method_name(environment.calls, number)
}

fn is_legacy(environment: &Environment) -> bool {
    environment.limits.is_counted && environment.timing.executors == Executors::Any
}

/// Checks that the encoded arguments of a call fit into a message. The server enforces its own,
/// lower limit.
///
/// # Errors
/// A message that names the method if the arguments are too large. Other errors in `encoded` are
/// passed on.
pub fn checked_arguments(
    class: Option<&ClassInfo>,
    number: u64,
    encoded: Result<Vec<u8>, EncodeError>,
) -> Result<Vec<u8>, String> {
    let Some(class) = class else {
        return Ok(encoded?);
    };
    let too_large = |size: &dyn Display| {
        arguments_too_large(class.name, method_name(class.calls, number), size)
    };
    match encoded {
        Ok(bytes) if bytes.len() > MESSAGE_BYTES_MAX => Err(too_large(&bytes.len())),
        Err(EncodeError::TooLarge) => {
            Err(too_large(&format_args!("more than {MESSAGE_BYTES_MAX}")))
        }
        other => Ok(other?),
    }
}

/// Returns the message for a call whose arguments are too large.
pub fn arguments_too_large(class: &str, method: &str, bytes: impl Display) -> String {
    format!(
        "{class}: {method} was called with {bytes} bytes of arguments; the limit of one call is {} MiB",
        ARGUMENT_BYTES_MAX >> 20
    )
}

/// Returns the message for a method whose result and delta are together too large.
pub fn effects_too_large(method: &str, bytes: usize) -> String {
    format!(
        "{method} returned and changed {bytes} bytes; the limit of one call is {} MiB",
        EFFECT_BYTES_MAX >> 20
    )
}

/// Returns the encoded reply for a call whose result and delta are together too large.
pub fn too_large(call: &[u8], bytes: usize, environment: &Environment) -> Vec<u8> {
    let why = if is_legacy(environment) {
        "the method changes, or returns, more than one command may hold".to_owned()
    } else {
        effects_too_large(called(call, environment), bytes)
    };
    described(Predefined::ResourceExhausted, &why)
}

/// Returns the exception for a call that was aborted at a limit.
pub(crate) fn stopped(
    class: &str,
    exceeded: Exceeded,
    call: &[u8],
    environment: &Environment,
) -> Raised {
    let method = called(call, environment);
    exhausted_without_position(match exceeded {
        Exceeded::Changes(bytes) if !is_legacy(environment) => format!(
            "{class}: {method} changed more than {} MiB; the limit of one call is {} MiB",
            bytes >> 20,
            EFFECT_BYTES_MAX >> 20
        ),
        _ => format!("{class}: {method} {exceeded}"),
    })
}

/// Prefixes the class and method to the message of an escaping exception, if the exception reports
/// a limit without naming the method.
pub(crate) fn named(class: &str, raised: Raised, call: &[u8], environment: &Environment) -> Raised {
    match raised.cause() {
        Cause::Predefined(kind @ Predefined::ResourceExhausted, why)
            if !is_legacy(environment) && UNNAMED.iter().any(|start| why.starts_with(start)) =>
        {
            let why = match why
                .split_once("; at most")
                .filter(|_| why.starts_with(CHANGES))
            {
                // Report the limit of a call, which is lower than the limit of a message.
                Some((size, _)) => format!(
                    "{size}; the limit of one call is {} MiB",
                    EFFECT_BYTES_MAX >> 20
                ),
                None => why.clone(),
            };
            let why = format!("{class}: {}: {why}", called(call, environment));
            let cause = Cause::Predefined(*kind, why);
            raised.with_cause(cause)
        }
        Cause::Predefined(..) | Cause::Object(_) | Cause::Stopped => raised,
    }
}

/// Encodes the call that is committed in place of a `call` that the host has refused. It consists
/// of [`REFUSE`], the hash of the original call, and the message.
pub fn encode_refusal(call: &Call<'_>, why: &str) -> Vec<u8> {
    let with_id = |id: u128| [&WITH_REQUEST_ID.to_le_bytes()[..], &id.to_le_bytes()].concat();
    let id = call.request_id.map(with_id).unwrap_or_default();
    let hash = parameters::fingerprint(call.body).to_le_bytes();
    Call::encode(&[], &[&id, &REFUSE.to_le_bytes(), &hash, why.as_bytes()])
}

/// Executes a call built by `encode_refusal`, which raises `resource_exhausted`. If the call's
/// request id (its idempotency key) already has a stored reply, returns that reply instead. The
/// refusal is not stored under the id, so the id can be used again.
pub fn refused(service: &mut dyn Service, call: &Call<'_>) -> Execution {
    let arguments = call.body.get(size_of::<u64>()..).unwrap_or_default();
    let (hash, why) = arguments.split_first_chunk().unwrap_or((&[0; 8], &[]));
    // Applying an empty delta always succeeds, and pushes the undo record for this execution.
    let _ = service.apply(&[]);
    let repeated = |id| service.repeated(id, u64::from_le_bytes(*hash));
    call.request_id.and_then(repeated).unwrap_or_else(|| {
        Execution::raised(described(
            Predefined::ResourceExhausted,
            &String::from_utf8_lossy(why),
        ))
    })
}

/// Returns a `resource_exhausted` without a source position, for the method as a whole.
pub(crate) fn exhausted_without_position(why: String) -> Raised {
    let cause = Cause::Predefined(Predefined::ResourceExhausted, why);
    Raised::at(cause, Position::Source(String::new()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timing;
    use crate::limits::CallLimits;

    const CALL: [u8; 8] = cmsl_client::call::method("void fill()").to_le_bytes();

    fn environment(limits: CallLimits, executors: Executors) -> Environment {
        Environment {
            limits,
            timing: Timing {
                executors,
                ..Timing::default()
            },
            calls: const { &[("fill", u64::from_le_bytes(CALL))] },
            ..Environment::isolated(0, 0)
        }
    }

    fn messages(limits: CallLimits, executors: Executors) -> [String; 3] {
        let environment = environment(limits, executors);
        let message = |raised: Raised| match raised.cause() {
            Cause::Predefined(_, why) => why.clone(),
            Cause::Object(_) | Cause::Stopped => panic!("expected a predefined exception"),
        };
        let reply = too_large(&CALL, 5_000_000, &environment);
        let journal = exhausted_without_position(UNNAMED[2].to_owned());
        [
            String::from_utf8_lossy(&reply[5..]).into_owned(),
            message(stopped(
                "store",
                Exceeded::Changes(15 << 20),
                &CALL,
                &environment,
            )),
            message(named("store", journal, &CALL, &environment)),
        ]
    }

    #[test]
    fn a_refusal_names_the_method_the_size_and_the_limit() {
        let expected = [
            "fill returned and changed 5000000 bytes; the limit of one call is 4 MiB",
            "store: fill changed more than 15 MiB; the limit of one call is 4 MiB",
            "store: fill: a method that calls servers may learn",
        ];
        assert_eq!(messages(CallLimits::default(), Executors::One), expected);
        let all = Executors::All { is_origin: false };
        assert_eq!(messages(CallLimits::DETERMINISTIC, all), expected);
    }

    #[test]
    fn changes_that_exceed_a_message_are_refused_with_the_limit_of_a_call() {
        let raised =
            exhausted_without_position(format!("{CHANGES} take 40000016 bytes; at most 15728640"));
        let environment = environment(CallLimits::default(), Executors::One);
        let why = named("store", raised, &CALL, &environment).to_string();
        assert!(why.contains("fill: the changes of one command take 40000016 bytes; the limit of one call is 4 MiB"), "{why}");
    }

    #[test]
    fn a_replayed_call_keeps_the_messages_of_its_release() {
        let expected = [
            "the method changes, or returns, more than one command may hold",
            "store: fill changed more than 15 MiB, the limit of one command",
            "a method that calls servers may learn",
        ];
        assert_eq!(
            messages(CallLimits::DETERMINISTIC, Executors::Any),
            expected
        );
    }
}
