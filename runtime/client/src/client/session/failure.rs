//! Errors for requests that get no reply.
//!
//! A request that may have been executed fails with `OutcomeUnknown`, and any other with
//! `ServerFailed`. Its [stream](super::stream), which holds the session's requests to one server,
//! tracks which case applies. The caller can later *settle* an unknown outcome by sending a no-op
//! under the request's sequence number.

use super::stream::{GivenUp, Numbering};
use super::{Outgoing, Session, find};
use crate::client::{CallError, Reply, UnknownCall};
use crate::message::{Refusal, ServerRequest};
use cmsl_base::clock::Time;
use cmsl_base::identity::ServerId;

/// The explanation for a server whose hosts run an older version of the program.
pub(super) const UNREADABLE: &str = "hosts run a program that cannot read the server's state; \
                                     start the program that wrote it, or roll back with `kernel \
                                     rollback` (on one machine, `cmsl run --rollback`). If the \
                                     state is damaged instead, `kernel status` says so";

impl Session {
    /// Handles a server's rejection of a request.
    pub(super) fn refuse(
        &mut self,
        request: ServerRequest,
        why: Refusal,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        if let Some((key, stream)) = find(&mut self.common.streams, request) {
            if why == Refusal::Unreadable {
                stream.is_unreadable = true;
                return;
            }
            let unknown = stream.is_unknown(request.id.sequence, why);
            // A request that settles a call fails with `ServerFailed` instead, which
            // `Client::settle` turns into `Settled::Forgotten`.
            let unknown = unknown.filter(|_| !matches!(key.numbers, Numbering::Of(_)));
            self.take_answer(request, Err(refused(request, why, unknown)), now, out);
        }
    }

    /// Handles a server's rejection of a request's session. Later requests use a new session.
    /// Pending requests move to it too, if none of them can have been executed.
    pub(super) fn expire(
        &mut self,
        request: ServerRequest,
        generation: u64,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        let Some((key, stream)) = find(&mut self.common.streams, request) else {
            return;
        };
        match key.numbers {
            // An earlier request may be about to commit, so wait for the response to that one.
            Numbering::Own if !stream.is_first(request.id.sequence) => {
                return stream.was_not_taken(request.id.sequence);
            }
            Numbering::Own => {
                let generation = generation.max(self.common.generation);
                if stream.move_to_new_session(generation) {
                    return stream.send_all(key.server, now, out);
                }
                for given_up in stream.fail_all(generation) {
                    let why = format!("{} has forgotten this session", name_of(key.server));
                    self.common
                        .tickets
                        .answer(given_up.ticket, Err(failed(key.server, given_up, why)));
                }
                return;
            }
            Numbering::Journal(session) => {
                self.expired.insert(key.server, (session, generation));
            }
            Numbering::Construction | Numbering::Of(_) | Numbering::Waits | Numbering::Direct => {}
        }
        self.refuse(request, Refusal::Forgotten, now, out);
    }
}

/// Returns the name of a server in an error. Programs call the directory without knowing its id.
pub(super) fn name_of(server: ServerId) -> String {
    if server == ServerId::DIRECTORY {
        "the directory of servers".to_owned()
    } else {
        server.to_string()
    }
}

/// Returns the error for a request that the client has given up on.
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

/// Decodes a reply. Its first byte is 0 for a result, 1 for an exception, and any other value for a
/// call that was settled without being executed.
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
    let server = name_of(request.server);
    let why = match why {
        Refusal::Deleted | Refusal::Interrupted => format!("{server} was deleted"),
        Refusal::StateLost => {
            format!(
                "{server} lost its state when its host restarted or was replaced: it was not durable, or its files are missing"
            )
        }
        Refusal::Reentrant => return CallError::Reentrant(request.server),
        Refusal::Unreadable => UNREADABLE.to_owned(),
        Refusal::Forgotten => format!("{server} has forgotten this call"),
        Refusal::ReadOnly => {
            let why = format!("the key is read-only, and this call to {server} may change data");
            return CallError::Invalid(why);
        }
        Refusal::NotAllowed => {
            let why = "a program's key is not enough for this operation; run it on a host";
            return CallError::Invalid(why.to_owned());
        }
        Refusal::TooLarge | Refusal::NeedsCommand => {
            return CallError::Invalid(format!(
                "the arguments, reply or state changes of a call to {server} exceed the maximum \
                 message size"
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
