//! Looks up the unanswered calls of a session by their tickets.

use super::Session;
use super::stream::Numbering;
use crate::call::{Call, is_read_only};
use crate::client::{Ticket, UnknownCall};
use crate::message::{Awaited, ServerRequest};
use cmsl_base::identity::{RequestId, ServerId};

pub(in crate::client) struct PendingCall {
    pub server: ServerId,
    /// The identity under which the call can be settled.
    pub request: ServerRequest,
    /// The call itself, or an earlier one that holds it back in this client.
    pub obstacle: Awaited,
    pub is_change: bool,
}

impl Session {
    pub(in crate::client) fn last_ticket(&self) -> Ticket {
        self.common.tickets.last()
    }

    pub(in crate::client) fn pending_calls(
        &self,
        is_wanted: &dyn Fn(Ticket) -> bool,
    ) -> Vec<PendingCall> {
        let mut found = Vec::new();
        for key in &self.common.busy {
            let Some(stream) = self.common.streams.get(key) else {
                continue;
            };
            let (server, session) = (key.server, stream.session);
            let id = |sequence| RequestId { session, sequence };
            let first = stream.requests().next().map(|(sequence, ..)| id(sequence));
            for (sequence, ticket, call) in stream.requests().filter(|(_, it, _)| is_wanted(*it)) {
                let id = id(sequence);
                let (request, obstacle) = match self.common.tickets.place_of(ticket) {
                    Some(place) => (UnknownCall::queued(place).request, Awaited::Queued(place.1)),
                    None => (
                        ServerRequest { server, id },
                        match first {
                            Some(first) if first.is_read() => Awaited::Request(first),
                            Some(first) if first != id && !stream.is_sent(sequence) => {
                                Awaited::Behind(first, sequence)
                            }
                            Some(_) | None => Awaited::Request(id),
                        },
                    ),
                };
                let is_change = Call::decode(call).is_ok_and(|it| !is_read_only(it.method()));
                found.push(PendingCall {
                    server,
                    request,
                    obstacle,
                    is_change,
                });
            }
        }
        found
    }

    /// Whether a nested call with a lower number is unanswered. Only a refusal can overtake one.
    pub(in crate::client) fn has_call_before(
        &self,
        ServerRequest { server, id }: ServerRequest,
    ) -> bool {
        let numbers = Numbering::Journal(id.session);
        let stream = self
            .common
            .streams
            .get(&super::StreamKey { server, numbers });
        stream
            .and_then(|it| it.requests().next())
            .is_some_and(|(first, ..)| first < id.sequence)
    }
}
