//! Calls with an unknown outcome, and how the client settles (resolves) them.
//!
//! A server executes at most one request for each sequence number of a session. To settle a call,
//! the client sends a no-op under the call's sequence number. If the call was executed, the server
//! returns its stored reply. Otherwise the no-op uses up the number, and the call can never be
//! executed. A session's requests are executed in order, so earlier unanswered requests are settled
//! along with the call.

use super::nested::Nested;
use super::session::Outgoing;
use super::{CallError, Client, Reply};
use crate::call::queued::Standing;
use crate::call::{Call, SETTLE};
use crate::message::ServerRequest;
use cmsl_base::identity::{RequestId, ServerId};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use std::fmt;

/// A call with an unknown outcome.
///
/// Its `Display` output appears in exception messages, and [`UnknownCall::named_in`] parses it
/// back, so the format must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownCall {
    pub request: ServerRequest,
    /// Sequence number of the session's oldest unanswered request to this server when the call
    /// failed.
    pub since: u64,
}

/// Maximum number of earlier requests that are settled along with a call.
const SETTLED_MAX: u64 = 1 << 16;

/// The result of settling a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Settled {
    /// The call was executed and produced this reply.
    Executed(Reply),
    /// The call was not executed and never will be.
    Never,
    /// The outcome cannot be determined yet.
    UnderWay,
    /// The server has forgotten the session, or no longer exists.
    Forgotten,
}

impl fmt::Display for UnknownCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ServerRequest { server, id } = self.request;
        write!(f, "call {:x}/{}", id.session, id.sequence)?;
        if self.since < id.sequence {
            write!(f, "-{}", id.sequence - self.since)?;
        }
        write!(f, " to {server}")
    }
}

/// In place of a session: the sequence number is that of a queued call. No server has the id that this
/// session would belong to.
const QUEUED: u128 = 1 << 64;

impl UnknownCall {
    pub fn queued((server, sequence): super::Place) -> Self {
        let id = cmsl_protocol::RequestId {
            session: QUEUED,
            sequence,
        };
        Self {
            request: ServerRequest { server, id },
            since: sequence,
        }
    }

    /// Parses the last call that is mentioned in `text`, in the format of `Display`.
    #[must_use]
    pub fn named_in(text: &str) -> Option<Self> {
        let (_, call) = text.rsplit_once("call ")?;
        let (session, rest) = call.split_once('/')?;
        let (numbers, server) = rest.split_once(" to server ")?;
        let (sequence, before) = numbers.split_once('-').unwrap_or((numbers, "0"));
        let digits = |text: &str| text.find(|c: char| !c.is_ascii_digit());
        let server = server.get(..digits(server).unwrap_or(server.len()))?;
        let sequence: u64 = sequence.parse().ok()?;
        let request = ServerRequest {
            server: ServerId(server.parse().ok()?),
            id: RequestId {
                session: u128::from_str_radix(session, 16).ok()?,
                sequence,
            },
        };
        // Reads use a separate range of numbers, and never have an unknown outcome.
        let is_call = (1..RequestId::READS).contains(&sequence);
        let since = sequence.checked_sub(before.parse().ok()?)?;
        (is_call && since > 0).then_some(Self { request, since })
    }

    /// Returns `text` with the call's identifier replaced by "a call".
    #[must_use]
    pub fn left_out_of(text: &str) -> String {
        match Self::named_in(text) {
            Some(call) => text.replace(&call.to_string(), "a call"),
            None => text.to_owned(),
        }
    }
}

impl Client {
    /// Resolves the outcome of a call. Blocks like an ordinary call.
    ///
    /// # Errors
    /// Fails only if the client is calling on behalf of a server's method:
    /// - `Stopped` if the method was cancelled, because its server was stopped or the leader
    ///   changed.
    /// - `Diverged` if the method is being replayed, and the next value in its journal is not the
    ///   result of a `settle`.
    /// - `ResourceExhausted` if the method's recorded values exceed the size limit of its journal.
    pub fn settle(&mut self, call: UnknownCall) -> Result<Settled, CallError> {
        let replayed = self.nested.as_mut().map_or(Ok(None), Nested::replayed)?;
        let settled = match replayed {
            Some(settled) => settled,
            None => {
                self.flush_calls()?;
                let settled = self.send_settle_requests(call)?;
                self.keep_or(settled, &Settled::UnderWay)?
            }
        };
        if let (Some(nested), Settled::Executed(reply)) = (self.nested.as_mut(), &settled) {
            nested.mark_settled(call.request, reply);
        }
        Ok(settled)
    }

    fn send_settle_requests(&mut self, call: UnknownCall) -> Result<Settled, CallError> {
        let (server, last) = (call.request.server, call.request.id.sequence);
        if call.request.id.session == QUEUED {
            return self.settle_queued(call, last);
        }
        let since = call.since.max(last.saturating_sub(SETTLED_MAX)).max(1);
        let nothing = Call::encode(&[], &[&SETTLE.to_le_bytes()]);
        let (mut out, now): (Vec<Outgoing>, _) = (Vec::new(), self.clock.now());
        let mut ticket = None;
        for sequence in since..=last {
            if let Some(before) = ticket.take() {
                self.session.forget(before);
            }
            let mut request = call.request;
            request.id.sequence = sequence;
            let call = nothing.clone();
            ticket = Some(self.session.settle(request, since - 1, call, now, &mut out));
        }
        self.send(&out);
        let Some(ticket) = ticket else {
            return Ok(Settled::Forgotten);
        };
        let outcome = self.session_reply(ticket);
        self.session.forget(ticket);
        self.session.end_settling();
        if let Some(Standing::Queued(number)) =
            outcome.as_ref().ok().and_then(|it| Standing::of(&it.body))
            && server != cmsl_base::identity::ServerId::DIRECTORY
        {
            return self.settle_queued(call, number);
        }
        Ok(match outcome {
            // The commit of a write to a blob was executed, but the write did not take effect.
            Ok(reply) if !reply.raised && crate::blob::is_rejection(&reply.body) => Settled::Never,
            Ok(reply) if Standing::of(&reply.body) == Some(Standing::Conflict) => Settled::Never,
            Ok(reply) => {
                self.session
                    .common
                    .tickets
                    .mark_settled(call.request, &reply);
                Settled::Executed(reply)
            }
            Err(CallError::Never) => Settled::Never,
            Err(CallError::OutcomeUnknown { .. }) => Settled::UnderWay,
            Err(CallError::Stopped) => return Err(CallError::Stopped),
            Err(_) => Settled::Forgotten,
        })
    }
}

impl Wire for Settled {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        match self {
            Self::Executed(reply) => {
                to.u8(u8::from(reply.raised));
                to.bytes(&reply.body);
            }
            Self::Never => to.u8(2),
            Self::UnderWay => to.u8(3),
            Self::Forgotten => to.u8(4),
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(match from.u8()? {
            tag @ (0 | 1) => Self::Executed(Reply {
                raised: tag == 1,
                body: from.bytes()?.into(),
            }),
            2 => Self::Never,
            3 => Self::UnderWay,
            4 => Self::Forgotten,
            _ => return Err(WireError::BadTag("settled call")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_is_parsed_from_message() {
        for since in [17, 12] {
            let call = UnknownCall {
                request: ServerRequest {
                    server: ServerId(3),
                    id: RequestId {
                        session: 0xabc << 64,
                        sequence: 17,
                    },
                },
                since,
            };
            let text = format!("server 9 is away: the outcome of {call} is unknown");
            assert_eq!(UnknownCall::named_in(&text), Some(call), "{text}");
        }
        let text = "server 3 is away: the outcome of call abc/7 to server 3 is unknown";
        let left = "server 3 is away: the outcome of a call is unknown";
        assert_eq!(UnknownCall::left_out_of(text), left);
        for text in [
            "",
            "call",
            "call 0/18446744073709551615 to server 1",
            "call 0/9223372036854775809 to server 1",
            "call 1/0 to server 1",
            "call 1/3-3 to server 1",
            "call me/1 to server 1",
            "call 1/2 to server ",
            "call 1/1-2 to server 1",
        ] {
            assert_eq!(UnknownCall::named_in(text), None, "{text}");
        }
    }
}
