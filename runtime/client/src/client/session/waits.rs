//! The calls that wait in their servers. When a reply says that a call was
//! [queued](crate::call::queued), its ticket stays open and moves to a second stream. That stream only
//! asks for outcomes, so the session's other calls to the server are not held up.

use super::local_reads::Queued;
use super::stream::{Numbering, Origin, Stream, StreamKey};
use super::{Kind, Outgoing, Session};
use crate::call::queued::{AWAIT, Standing, about};
use crate::client::{CallError, Reply, Ticket, UnknownCall};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use std::collections::BTreeSet;

/// The server of a queued call, and the number that the call has there.
pub type Place = (ServerId, u64);

#[derive(Default)]
pub(in crate::client) struct Waits {
    /// Whether the reply that a call was queued completes its ticket, because another session waits for
    /// the outcome.
    pub is_delegated: bool,
    /// The calls of waiting methods that have no reply yet.
    pub expected: BTreeSet<Ticket>,
    /// The queued calls that have completed, if the session's owner collects them.
    pub finished: Option<Vec<Ticket>>,
}

impl Session {
    /// Asks for the outcome of a queued call, and returns a new ticket for it.
    pub(in crate::client) fn await_queued(
        &mut self,
        place: Place,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let ticket = self.common.tickets.open();
        self.ask_for_outcome(ticket, self.common.home, place, now, out);
        ticket
    }

    pub(super) fn ask_for_outcome(
        &mut self,
        ticket: Ticket,
        host: HostId,
        (server, number): Place,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        self.common.tickets.set_place(ticket, (server, number));
        let key = StreamKey {
            server,
            numbers: Numbering::Waits,
        };
        let new = || {
            Stream::new(
                host,
                key.session(self.common.id),
                self.common.bookmarks.clone(),
                now,
            )
        };
        self.common.streams.entry(key).or_insert_with(new);
        let (kind, call) = (Kind::Change, about(AWAIT, number));
        self.common.push_to_stream(
            key,
            Origin::Own,
            None,
            Queued { ticket, kind, call },
            now,
            out,
        );
    }

    /// Whether a call to this server has had no reply, not even that it is queued, or this session has deleted
    /// the server, which its hosts learn only later.
    pub(in crate::client) fn is_ahead_of(&self, server: ServerId) -> bool {
        let numbers = Numbering::Own;
        let stream = self.common.streams.get(&StreamKey { server, numbers });
        stream.is_some_and(|it| !it.is_idle()) || self.common.deleted.contains(&server)
    }

    /// Whether a call is waiting or may start to. The session must then stay in touch with the server.
    pub(super) fn has_waits(&self) -> bool {
        let mut streams = self.common.streams.iter();
        !self.common.tickets.waits.expected.is_empty()
            || streams.any(|(key, stream)| key.numbers == Numbering::Waits && !stream.is_idle())
    }
}

/// Converts the answer to an `AWAIT` to the outcome of the queued call.
pub(super) fn outcome_at(
    place: Place,
    answer: Result<Reply, CallError>,
) -> Result<Reply, CallError> {
    let (server, call) = (place.0, UnknownCall::queued(place));
    match answer {
        Ok(reply) => match Standing::of(&reply.body) {
            Some(Standing::Orphaned) => Err(CallError::ServerFailed(format!(
                "{server} dropped the waiting call, because it had lost the connection to the caller, \
                 or an operator had abandoned that caller"
            ))),
            Some(Standing::Forgotten) => {
                let why = format!("{server} no longer has the result of the waiting call");
                Err(CallError::OutcomeUnknown { call, why })
            }
            _ => Ok(reply),
        },
        // The call may have run, whatever has happened to the question.
        Err(CallError::ServerFailed(why) | CallError::OutcomeUnknown { why, .. }) => {
            Err(CallError::OutcomeUnknown { call, why })
        }
        Err(error) => Err(error),
    }
}
