//! The errors of requests that get no reply.
//!
//! A request that may have been executed fails with `OutcomeUnknown`, any other with
//! `ServerFailed`. Its [stream](super::stream) knows which of the two it is.

use super::stream::GivenUp;
use crate::client::{CallError, Reply, UnknownCall};
use crate::identity::ServerId;
use crate::message::{Refusal, ServerRequest};

/// What a request that was given up is told.
pub(super) fn failed(server: ServerId, given_up: GivenUp, why: String) -> CallError {
    match given_up.unknown {
        None => CallError::ServerFailed(why),
        Some((id, since)) => {
            let request = ServerRequest { server, id };
            let call = UnknownCall { request, since };
            CallError::OutcomeUnknown { call, why }
        }
    }
}

/// Decodes a reply, whose first byte says how the call ended.
pub(super) fn outcome_of(mut reply: Vec<u8>) -> Option<Result<Reply, CallError>> {
    let how = *reply.first()?;
    reply.drain(..1);
    Some(match how {
        0 | 1 => Ok(Reply {
            raised: how == 1,
            body: reply.into(),
        }),
        _ => Err(CallError::Never),
    })
}

pub(super) fn refused(request: ServerRequest, why: Refusal, unknown: Option<u64>) -> CallError {
    let server = request.server;
    let why = match why {
        Refusal::Deleted | Refusal::Interrupted => format!("{server} was deleted"),
        Refusal::StateLost => {
            format!("{server} lost its state, which was not durable, when its host restarted")
        }
        Refusal::Reentrant => return CallError::Reentrant(server),
        Refusal::Forgotten => format!("{server} has forgotten this call"),
        Refusal::NotAllowed => {
            let why = "a program's key is not enough for this: do it on a host";
            return CallError::Invalid(why.to_owned());
        }
        Refusal::TooLarge | Refusal::NeedsCommand => {
            return CallError::Invalid(format!(
                "a call to {server} has larger arguments, a larger reply or larger effects than a \
                 message holds"
            ));
        }
    };
    match unknown {
        None => CallError::ServerFailed(why),
        Some(since) => {
            let call = UnknownCall { request, since };
            CallError::OutcomeUnknown { call, why }
        }
    }
}
