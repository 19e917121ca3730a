//! Nested calls of read-only methods, which need no step before they are sent.
//!
//! A read changes nothing, so it does no harm if a replay repeats it or makes another call instead. It
//! is numbered and buffered like any nested call, but when the method waits, a copy is sent *directly*:
//! as a read of the client's own session. If the method takes that reply, the call's number is never
//! sent, and the called server skips it once a later call acknowledges it. The reply is a recorded
//! value, so it enters the journal with the next step, if there is one.
//!
//! Until then the read stays in the buffer. If the buffer is flushed, the read is sent again under its
//! number, and the direct copy is ignored. That also happens if the direct copy fails, so the method
//! gets the same errors as for any nested call.
//!
//! These rules keep the calls to one server in order:
//! - Reads are sent directly only if the buffer holds nothing else, and if the server has answered the
//!   last call that the journal holds for it. An earlier leader may have sent that call.
//! - Direct replies of one server are taken in order, so no skipped number follows one that is sent.

use super::numbers::SERVERS_MAX;
use super::{Call, Nested, STEP_BYTES};
use crate::client::session::{Kind, Session};
use crate::client::{CallError, Client, Ticket};
use crate::identity::{RequestId, ServerId};
use std::collections::BTreeMap;

/// For each called server, the latest number in the caller's journal that the server is known to have
/// executed, or that is never sent. No earlier call can be executed any more.
#[derive(Default)]
pub(in crate::client) struct Completed(BTreeMap<u64, RequestId>);

impl Completed {
    pub(super) fn insert(&mut self, server: u64, id: RequestId) {
        if self.0.len() > SERVERS_MAX {
            self.0.clear();
        }
        let known = self.0.entry(server).or_insert(id);
        if known.session != id.session || known.sequence < id.sequence {
            *known = id;
        }
    }

    fn contains(&self, server: u64, id: RequestId) -> bool {
        id.sequence == 0 || self.0.get(&server) == Some(&id)
    }
}

/// The reads among the calls since the last step.
#[derive(Default)]
pub(super) struct Reads {
    /// For each server that has been read, the number of the call before the first read.
    pub predecessors: BTreeMap<u64, u64>,
    /// The reads whose direct replies the method has taken.
    pub answered: Vec<(u64, RequestId)>,
}

impl Nested {
    /// Returns the buffered calls that have no outcome yet.
    fn buffered(&self) -> impl Iterator<Item = &Call> {
        let calls = self.calls.iter().skip(self.unsent);
        calls.filter(|call| call.outcome.is_none())
    }

    /// Whether the method can wait without flushing the buffer. `awaited` is the call whose reply it
    /// takes, if any.
    pub(super) fn may_read_directly(&self, awaited: Option<usize>, session: &Session) -> bool {
        let is_in_order = |call: &Call| {
            let Some(&sequence) = self.reads.predecessors.get(&call.server) else {
                return false;
            };
            let id = RequestId {
                sequence,
                ..call.identity.request.id
            };
            session.completed.contains(call.server, id)
        };
        // The client runs the algorithm of a register, and orders its calls by their numbers.
        let is_direct = |call: &Call| {
            call.is_direct && is_in_order(call) && !session.is_register(ServerId(call.server))
        };
        let overtakes = |index: usize| {
            let server = self.calls.get(index).map(|call| call.server);
            let earlier = self.calls.get(self.unsent..index).unwrap_or_default();
            let mut open = earlier.iter().filter(|call| call.outcome.is_none());
            open.any(|call| Some(call.server) == server)
        };
        self.ordered.is_none()
            && !self.is_closed()
            && self.fresh_bytes < STEP_BYTES
            && self.buffered().all(is_direct)
            && !awaited.is_some_and(overtakes)
    }

    /// Notes that the method has taken a reply that is not an error.
    pub(super) fn note_completed(&mut self, ticket: Ticket, completed: &mut Completed) {
        let Some((_, call)) = self.call_of(ticket).filter(|(_, it)| it.number.is_some()) else {
            return;
        };
        let (server, id) = (call.server, call.identity.request.id);
        if !call.is_direct {
            return completed.insert(server, id);
        }
        let bytes = std::mem::take(&mut call.bytes).len();
        self.unsent_bytes = self.unsent_bytes.saturating_sub(bytes);
        // Until a step holds this number, a later method may use it for another call.
        self.reads.answered.push((server, id));
        let calls = self.calls.iter().skip(self.unsent);
        self.unsent += calls.take_while(|call| call.outcome.is_some()).count();
    }
}

impl Client {
    /// Sends the buffered calls before the method waits. `awaited` is the call whose reply it takes, if
    /// any.
    pub(super) fn send_before_waiting(&mut self, awaited: Option<Ticket>) -> Result<(), CallError> {
        let Some(nested) = self.nested.as_mut() else {
            return Ok(());
        };
        let awaited = awaited.and_then(|ticket| nested.call_of(ticket));
        let awaited = awaited.map(|(index, _)| index as usize);
        if !nested.may_read_directly(awaited, &self.session) {
            return self.flush_calls();
        }
        let (mut out, now) = (Vec::new(), self.clock.now());
        let buffered = nested.calls.iter_mut().skip(nested.unsent);
        for call in buffered.filter(|call| call.outcome.is_none() && call.sent.is_none()) {
            let (server, bytes) = (ServerId(call.server), call.bytes.clone());
            let session = &mut self.session;
            call.sent = Some(session.invoke(server, Kind::LatestRead, bytes, now, &mut out));
        }
        self.send(&out);
        Ok(())
    }
}
