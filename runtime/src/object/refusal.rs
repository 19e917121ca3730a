//! The messages of calls that exceed a limit. They name the method, the size and the limit.
//!
//! A call that all replicas execute keeps the shorter messages of release 0.2.0. Its reply can
//! become part of the state, and must come out the same when the call is executed again from a log.

use super::call::described;
use super::exception::{Cause, Position, Predefined, Raised};
use super::{ARGUMENT_BYTES_MAX, EFFECT_BYTES_MAX, Environment};
use crate::limits::Exceeded;

/// Beginnings of the messages that are raised where the running method is not known.
const UNNAMED: [&str; 3] = [
    "a message of more than",
    "the changes of one command",
    "a method that calls servers may learn",
];

/// The name of the method with this number.
pub(crate) fn method_name(calls: &[(&'static str, u64)], number: u64) -> &'static str {
    let (number, _) = crate::call::with_names(number);
    let known = calls.iter().find(|(_, known)| *known == number);
    known.map_or("a method", |(name, _)| name)
}

fn called(call: &[u8], environment: &Environment) -> &'static str {
    let number = call
        .first_chunk()
        .map_or(0, |bytes| u64::from_le_bytes(*bytes));
    method_name(environment.calls, number)
}

/// The message for a call whose arguments have this size.
pub(crate) fn arguments_too_large(class: &str, method: &str, bytes: usize) -> String {
    format!(
        "{class}: {method} was called with {bytes} bytes of arguments; the limit of one call is {} MiB",
        ARGUMENT_BYTES_MAX >> 20
    )
}

/// The message for a method whose result and changes have this size together.
pub(crate) fn effects_too_large(method: &str, bytes: usize) -> String {
    format!(
        "{method} returned and changed {bytes} bytes; the limit of one call is {} MiB",
        EFFECT_BYTES_MAX >> 20
    )
}

/// The reply of a call whose result and changes have this size together.
pub(crate) fn too_large(call: &[u8], bytes: usize, environment: &Environment) -> Vec<u8> {
    let why = if environment.limits.is_counted {
        "the method changes, or returns, more than one command may hold".to_owned()
    } else {
        effects_too_large(called(call, environment), bytes)
    };
    described(Predefined::ResourceExhausted, &why)
}

/// The exception of a call that was stopped at a limit.
pub(super) fn stopped(
    class: &str,
    exceeded: Exceeded,
    call: &[u8],
    environment: &Environment,
) -> Raised {
    let method = called(call, environment);
    nowhere(match exceeded {
        Exceeded::Changes(bytes) if !environment.limits.is_counted => format!(
            "{class}: {method} changed more than {} MiB; the limit of one call is {} MiB",
            bytes >> 20,
            EFFECT_BYTES_MAX >> 20
        ),
        _ => format!("{class}: {method} {exceeded}"),
    })
}

/// Adds the method to an exception that leaves it, if that is about a limit and does not name it.
pub(super) fn named(class: &str, raised: Raised, call: &[u8], environment: &Environment) -> Raised {
    match raised.cause() {
        Cause::Predefined(kind @ Predefined::ResourceExhausted, why)
            if !environment.limits.is_counted
                && UNNAMED.iter().any(|start| why.starts_with(start)) =>
        {
            let why = format!("{class}: {}: {why}", called(call, environment));
            Raised::at(Cause::Predefined(*kind, why), raised.position().clone())
        }
        Cause::Predefined(..) | Cause::Object(_) | Cause::Stopped => raised,
    }
}

/// `resource_exhausted` of no line of the program: of the method as a whole.
pub(super) fn nowhere(why: String) -> Raised {
    let cause = Cause::Predefined(Predefined::ResourceExhausted, why);
    Raised::at(cause, Position::Source(String::new()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::CallLimits;

    const CALL: [u8; 8] = crate::call::method("void fill()").to_le_bytes();

    fn environment(limits: CallLimits) -> Environment {
        Environment {
            limits,
            calls: const { &[("fill", u64::from_le_bytes(CALL))] },
            ..Environment::isolated(0, 0)
        }
    }

    fn messages(limits: CallLimits) -> [String; 3] {
        let environment = environment(limits);
        let message = |raised: Raised| match raised.cause() {
            Cause::Predefined(_, why) => why.clone(),
            Cause::Object(_) | Cause::Stopped => panic!("it is predefined"),
        };
        let reply = too_large(&CALL, 5_000_000, &environment);
        let journal = nowhere(UNNAMED[2].to_owned());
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
        assert_eq!(messages(CallLimits::default()), expected);
    }

    #[test]
    fn a_call_that_all_replicas_execute_keeps_the_messages_of_earlier_releases() {
        let expected = [
            "the method changes, or returns, more than one command may hold",
            "store: fill changed more than 15 MiB, the limit of one command",
            "a method that calls servers may learn",
        ];
        assert_eq!(messages(CallLimits::EVERYWHERE), expected);
    }
}
