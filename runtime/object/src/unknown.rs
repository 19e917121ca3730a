//! `outcome_unknown`: the exception for a call that may or may not have been executed.
//!
//! Release 0.1.0 lacks this class, so two rules keep its programs and states working. The class
//! number lies outside the class table, so that a program's own classes keep their stored numbers.
//! And a program that declares its own class of this name keeps that class, and gets
//! `server_failed` for unknown outcomes.
//!
//! The exception's message contains the id of the call, which `settle ()` parses.

use super::call::decode_reply;
use super::class::{Attribute, Class, ClassInfo, Object};
use super::context::Context;
use super::exception::{
    Cause, Exception, Outcome, Predefined, Raised, ServerFailed, predefined_class,
};
use super::reference::Ref;
use super::remote::raise_call_error;
use super::value::Text;
use cmsl_client::world::{self, Observation};
use cmsl_client::{CallError, Settled, UnknownCall};

/// The class number of `outcome_unknown`.
pub(crate) const NUMBER: u32 = 1 << 20;

predefined_class! {
    /// `outcome_unknown`: the call may have been executed, or may be executed later.
    OutcomeUnknown: ServerFailed = "outcome_unknown"
}

impl OutcomeUnknown {
    /// `settle ()`: returns whether the call was executed. If it was not, it never will be.
    ///
    /// # Errors
    /// The exception that the call raised, `outcome_unknown` if the outcome cannot be determined
    /// yet, or `no_such_element` if the server no longer has a record of the call.
    #[track_caller]
    pub fn settle(this: &Ref<OutcomeUnknown>, cx: &mut Context) -> Outcome<bool> {
        let message = this.read(cx)?.base.base.message.clone();
        let settled = settle(&message, cx)?;
        world::observe(|| {
            Observation::Settled(match &settled {
                Settled::Executed(reply) if reply.raised => "raises the exception of the call",
                Settled::Executed(_) => "returns true",
                Settled::Never => "returns false",
                Settled::UnderWay => "raises outcome_unknown",
                Settled::Forgotten => "raises no_such_element",
            })
        });
        match settled {
            Settled::Executed(reply) if reply.raised => decode_reply(&reply.body, cx),
            Settled::Executed(_) => Ok(true),
            Settled::Never => Ok(false),
            Settled::UnderWay => Err(Raised::predefined(
                Predefined::OutcomeUnknown,
                message.to_string(),
            )),
            Settled::Forgotten => Err(Raised::no_such_element(
                "the server has forgotten the call, or is gone: nobody knows its outcome",
            )),
        }
    }
}

/// Converts an exception that escapes from a server's method.
///
/// An inner call's `outcome_unknown` must not reach the method's caller, whose own call has a known
/// outcome: it was executed and changed nothing. The exception therefore becomes `server_failed`,
/// and the call id is removed from its message.
pub(crate) fn convert_escaping(raised: Raised, cx: &Context) -> Raised {
    let message = match raised.cause() {
        Cause::Predefined(Predefined::OutcomeUnknown | Predefined::ServerFailed, message) => {
            Some(message.clone())
        }
        Cause::Object(object) => message_of(object, cx),
        _ => None,
    };
    let Some(message) = message else {
        return raised;
    };
    let message = UnknownCall::left_out_of(&message);
    raised.with_cause(Cause::Predefined(Predefined::ServerFailed, message))
}

/// Returns the message of `object` if its class is exactly `outcome_unknown` or `server_failed`,
/// not a subclass.
fn message_of<T>(object: &Ref<T>, cx: &Context) -> Option<String> {
    let object: Ref<ServerFailed> = object.retyped();
    let class = cx.heap().class_of(object.first())?;
    let is_one = [OutcomeUnknown::INFO.name, ServerFailed::INFO.name].contains(&class);
    let object = object.read(cx).ok().filter(|_| is_one)?;
    Some(object.base.message.to_string())
}

/// Determines the outcome of the call whose id appears in `message`.
#[track_caller]
pub fn settle(message: &str, cx: &mut Context) -> Outcome<Settled> {
    let Some(call) = UnknownCall::named_in(message) else {
        return Err(Raised::no_such_element("the message names no call"));
    };
    let connector = cx.connector()?;
    match connector.with(|client| client.settle(call)) {
        // The server is unreachable, so the outcome stays unknown. A journaled method raises the
        // error instead.
        Err(CallError::ServerFailed(_)) if !connector.is_journaled() => Ok(Settled::UnderWay),
        settled => raise_call_error(settled),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Code;

    /// The method's caller must not mistake the inner call for its own.
    #[test]
    fn unknown_outcome_escapes_a_method_as_server_failed() {
        static CODE: Code = Code {
            classes: &[],
            positions: &[],
        };
        let mut cx = Context::of_replica(&CODE);
        let text = "server 3 is away: the outcome of call abc/7 to server 3 is unknown";
        let message = Text::from(text);
        let thrown = OutcomeUnknown::new_with_message(&message, &mut cx).unwrap();
        let met = Raised::predefined(Predefined::OutcomeUnknown, text);
        let other = Raised::predefined(Predefined::ServerFailed, text);
        for raised in [met, Raised::object(&thrown), other] {
            let (class, message) = convert_escaping(raised, &cx).describe(&cx);
            assert_eq!(class, "server_failed");
            assert_eq!(UnknownCall::named_in(&message), None, "{message}");
        }
    }
}
