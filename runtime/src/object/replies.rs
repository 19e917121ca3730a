//! The table of replies to calls with a *request id*, an idempotency key chosen by the caller. A
//! retry with the same id gets the stored reply, whichever client sends it.
//!
//! The table is part of the replicated state: each reply travels in the delta of its call, and
//! snapshots contain the whole table. Like the heap, the table keeps one undo record for each
//! uncommitted command. It takes no space in the state of a server that never received a request
//! id.

use super::call::described;
use super::exception::Predefined;
use super::heap::DEFINED;
use super::{Damaged, Execution, Verdict};
use crate::wire::{Reader, Wire, WireError, Writer};
use imbl::Vector;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Maximum number of stored replies. The oldest replies are evicted first. Each replica evicts
/// independently and must evict the same replies, so this limit is part of the state format.
const REPLIES_MAX: usize = 250_000;
/// Maximum total size of the stored replies. Like `REPLIES_MAX`, it is part of the state format.
const BYTES_MAX: usize = 64 << 20;

/// Marks a delta or snapshot that contains replies. The marker is unambiguous, because `DEFINED` is
/// otherwise followed by the heap's next object id, which is never 0.
const WITH_REPLIES: [u8; 2] = [DEFINED, 0];

/// The stored reply to a call with a request id.
pub(super) struct Reply {
    id: u128,
    /// The hash of the method and its arguments.
    call: u64,
    raised: bool,
    body: Vec<u8>,
}

/// Hashes a method number and its arguments.
pub(super) fn identify(call: &[u8]) -> u64 {
    let mut bytes = [0; 8];
    blake3::Hasher::new()
        .update(call)
        .finalize_xof()
        .fill(&mut bytes);
    u64::from_le_bytes(bytes)
}

impl Reply {
    /// Builds the table entry for `execution`, and prefixes it to the execution's delta.
    pub(super) fn add_to(execution: &mut Execution, id: u128, call: &[u8]) -> Self {
        let reply = Self {
            id,
            call: identify(call),
            raised: execution.verdict != Verdict::Completed,
            body: execution.reply.clone(),
        };
        execution.delta = [&WITH_REPLIES, reply.to_bytes().as_slice(), &execution.delta].concat();
        reply
    }

    /// Splits a delta into its reply, if any, and the changes to the objects.
    pub(super) fn in_delta(delta: &[u8]) -> Result<(Option<Self>, &[u8]), Damaged> {
        let Some(rest) = delta.strip_prefix(&WITH_REPLIES) else {
            return Ok((None, delta));
        };
        let mut reader = Reader::new(rest);
        Ok((Some(Self::read(&mut reader)?), reader.rest()))
    }
}

impl Wire for Reply {
    const BYTES_MIN: usize = 26;

    fn write(&self, to: &mut Writer) {
        to.u128(self.id);
        to.u64(self.call);
        to.bool(self.raised);
        to.bytes(&self.body);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            id: from.u128()?,
            call: from.u64()?,
            raised: from.bool()?,
            body: from.bytes()?.to_vec(),
        })
    }
}

/// The reply table of one replica.
#[derive(Default)]
pub(super) struct Replies {
    /// Both committed and uncommitted replies.
    by_id: BTreeMap<u128, Arc<Reply>>,
    committed: Committed,
    committed_bytes: usize,
    uncommitted: VecDeque<Option<Arc<Reply>>>,
}

/// The replies of committed commands, oldest first. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Committed(Vector<Arc<Reply>>);

/// The message for a request id that an earlier call has used. Clients recognise it by this text.
pub(crate) const REUSED: &str = "a call with this request id was executed, with another method or other \
                       arguments: give each request an id of its own";

impl Replies {
    /// Returns the stored reply for a request id, if any. `call` computes the [hash](identify) of
    /// the method and its arguments.
    pub(super) fn repeated(&self, id: u128, call: impl FnOnce() -> u64) -> Option<Execution> {
        let known = self.by_id.get(&id)?;
        let (reply, raised) = if known.call == call() {
            (known.body.clone(), known.raised)
        } else {
            (described(Predefined::PreconditionFailed, REUSED), true)
        };
        Some(Execution {
            delta: Vec::new(),
            reply,
            verdict: if raised {
                Verdict::Raised
            } else {
                Verdict::Completed
            },
        })
    }

    /// Pushes the undo record of a command, and stores its reply if it has one.
    pub(super) fn push(&mut self, reply: Option<Reply>) {
        let reply = reply.map(Arc::new);
        if let Some(reply) = &reply {
            self.by_id.insert(reply.id, Arc::clone(reply));
        }
        self.uncommitted.push_back(reply);
    }

    /// Rolls back the newest undo record.
    pub(super) fn undo(&mut self) {
        if let Some(reply) = self.uncommitted.pop_back().flatten() {
            self.forget(&reply);
        }
    }

    /// Commits the oldest undo record, and evicts replies that exceed the limits.
    pub(super) fn discard_undo(&mut self) {
        let Some(reply) = self.uncommitted.pop_front().flatten() else {
            return;
        };
        self.committed_bytes += reply.body.len();
        self.committed.0.push_back(reply);
        while (self.committed.0.len() > REPLIES_MAX || self.committed_bytes > BYTES_MAX)
            && let Some(oldest) = self.committed.0.pop_front()
        {
            self.committed_bytes -= oldest.body.len();
            self.forget(&oldest);
        }
    }

    pub(super) fn has_uncommitted(&self) -> bool {
        !self.uncommitted.is_empty()
    }

    /// Evicts the oldest replies, but not the newest, until the committed ones take at most about
    /// `bytes_max`. Returns their exact size in a snapshot.
    pub(super) fn trim(&mut self, bytes_max: usize) -> usize {
        while self.committed_bytes + self.committed.0.len() * Reply::BYTES_MIN > bytes_max
            && self.committed.0.len() > 1
            && let Some(oldest) = self.committed.0.pop_front()
        {
            self.committed_bytes -= oldest.body.len();
            self.forget(&oldest);
        }
        self.committed.append_to(Writer::new()).as_slice().len()
    }

    /// Removes `reply` from the index, unless a newer reply has the same id. That happens if the
    /// leader, which commits earlier, has already evicted the id and accepted it again.
    fn forget(&mut self, reply: &Arc<Reply>) {
        if self
            .by_id
            .get(&reply.id)
            .is_some_and(|known| Arc::ptr_eq(known, reply))
        {
            self.by_id.remove(&reply.id);
        }
    }

    pub(super) fn committed(&self) -> Committed {
        self.committed.clone()
    }

    /// Splits a snapshot into its reply table and the encoded objects.
    pub(super) fn in_snapshot(snapshot: &[u8]) -> Result<(Self, &[u8]), Damaged> {
        let mut replies = Self::default();
        let Some(rest) = snapshot.strip_prefix(&WITH_REPLIES) else {
            return Ok((replies, snapshot));
        };
        let mut reader = Reader::new(rest);
        for _ in 0..reader.count(Reply::BYTES_MIN)? {
            replies.push(Some(Reply::read(&mut reader)?));
            replies.discard_undo();
        }
        Ok((replies, reader.rest()))
    }
}

impl Committed {
    /// Appends the table as it precedes the objects in a snapshot.
    pub(super) fn append_to(&self, mut out: Writer) -> Writer {
        if !self.0.is_empty() {
            out.raw(&WITH_REPLIES);
            out.sequence(&self.0, |to, reply| reply.write(to));
        }
        out
    }

    /// Combines the hash of the objects with the table, giving the hash of the state.
    pub(super) fn hash_with(&self, objects: [u8; 32]) -> [u8; 32] {
        if self.0.is_empty() {
            return objects;
        }
        blake3::keyed_hash(&objects, self.append_to(Writer::new()).as_slice()).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_replies_are_evicted_at_either_limit() {
        for (kept, bytes) in [(REPLIES_MAX, 1), (64, BYTES_MAX / 64)] {
            let mut replies = Replies::default();
            for id in 0..=kept as u128 {
                let (call, raised, body) = (0, false, vec![0; bytes]);
                replies.push(Some(Reply {
                    id,
                    call,
                    raised,
                    body,
                }));
                replies.discard_undo();
            }
            assert!(replies.repeated(0, || 0).is_none());
            assert!(replies.repeated(1, || 0).is_some());
            assert_eq!(replies.by_id.len(), kept);
        }
    }
}
