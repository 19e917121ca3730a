//! Nested calls of read-only methods, which need no step before they are sent.
//!
//! A read changes nothing, so it does no harm if a replay repeats it or makes another call instead. It
//! is numbered and buffered like any nested call, but when the method waits for its reply, a copy is
//! sent *directly*: as a read outside the journal's session. If the method takes that reply, the call's
//! number is never sent, and the called server skips it once a later call acknowledges it. The reply is
//! a recorded value, so it enters the journal with the next step, if there is one.
//!
//! Until then the read stays in the buffer. If the buffer is flushed, the read is sent again under its
//! number, and the direct copy is ignored. That also happens if the direct copy fails or needs a
//! command, so the method gets the same errors as for any nested call. Waiting for the first of several
//! calls flushes the buffer, because a call that was reported as complete must not be executed again.
//!
//! These rules keep the calls to one server in order:
//! - Reads are sent directly only if the buffer holds nothing else, and if the server has answered the
//!   last call that the journal holds for it. An earlier leader may have sent that call.
//! - A direct reply is taken only after the outcomes of the method's earlier calls to that server.
//!   Otherwise a later call could not acknowledge the skipped number, and would wait for it forever.

use super::numbers::SERVERS_MAX;
use super::{Call, Nested, STEP_BYTES, unknown};
use crate::client::{CallError, Client, Ticket};
use cmsl_base::identity::{RequestId, ServerId};
use cmsl_base::sorted::SortedMap;

/// For each called server, the latest number in the caller's journal that the server is known to have
/// executed, or that is never sent. No earlier call can be executed any more.
#[derive(Default)]
pub(in crate::client) struct Completed(SortedMap<u64, RequestId>);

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
    pub predecessors: SortedMap<u64, u64>,
    /// The reads whose direct replies the method has taken.
    pub answered: Vec<(u64, RequestId)>,
}

impl Nested {
    /// Returns the buffered calls that have no outcome yet.
    pub(super) fn buffered(&self) -> impl Iterator<Item = &Call> {
        let calls = self.calls.iter().skip(self.unsent);
        calls.filter(|call| call.outcome.is_none())
    }

    /// Whether the method can take the reply to the call at index `awaited` without flushing the buffer.
    pub(super) fn may_read_directly(&self, awaited: usize, completed: &Completed) -> bool {
        let is_direct = |call: &Call| {
            let predecessor = self.reads.predecessors.get(&call.server);
            let session = call.identity.request.id.session;
            let predecessor = predecessor.map(|&sequence| RequestId { session, sequence });
            call.is_direct && predecessor.is_some_and(|id| completed.contains(call.server, id))
        };
        let is_next = |call: &Call| {
            let numbered = call.number.map(|it| self.numbers.numbered(call.server, it));
            numbered.is_some_and(|it| it.sequence == it.acknowledged + 1)
        };
        let awaited = self.calls.get(awaited);
        awaited.is_some_and(|call| call.is_direct && is_next(call))
            && self.buffered().all(is_direct)
            && self.fresh_bytes < STEP_BYTES
            && !self.is_closed()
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
    /// Sends the buffered calls before the method waits for the reply to `awaited`.
    pub(super) fn send_for_reply(&mut self, awaited: Ticket) -> Result<(), CallError> {
        let Some(nested) = self.nested.as_mut() else {
            return Ok(());
        };
        let (index, _) = unknown(nested.call_of(awaited))?;
        if !nested.may_read_directly(index as usize, &self.session.completed) {
            return self.flush_calls();
        }
        let (mut out, now) = (Vec::new(), self.clock.now());
        let buffered = nested.calls.iter_mut().skip(nested.unsent);
        for call in buffered.filter(|call| call.outcome.is_none() && call.sent.is_none()) {
            let (server, bytes) = (ServerId(call.server), call.bytes.clone());
            call.sent = Some(self.session.read_directly(server, bytes, now, &mut out));
        }
        self.send(&out);
        Ok(())
    }
}
