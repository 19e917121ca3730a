//! The table of replies to calls with a *request id*, an idempotency key chosen by the caller. A
//! retry with the same id gets the stored reply, whichever client sends it.
//!
//! The table is part of the replicated state: each reply travels in the delta of its call, and
//! snapshots contain the whole table. Like the heap, the table keeps one undo record for each
//! uncommitted command. It takes no space in the state of a server that never received a request
//! id.
//!
//! The oldest replies are evicted when the table exceeds its *budget*. Each replica evicts
//! independently and must evict the same replies, so the budget is replicated too, and the constants
//! of this module are part of the state format.

mod ring;

use super::call::described;
use super::exception::Predefined;
use super::heap::DEFINED;
use super::{Damaged, Execution, Verdict};
use cmsl_base::wire::{Reader, WireError, Writer};
use cmsl_client::call::REQUEST_ID_MIB_MAX;
use ring::{Entries, Ring};
use std::collections::{BTreeMap, VecDeque};

/// The budget that the first reply sets. It holds whatever the limits of release 0.2.0 allow.
const DEFAULT_MIB: u64 = 80;
/// The limits of release 0.2.0, which apply while a table has only replies of that release.
const LEGACY_REPLIES_MAX: usize = 250_000;
const LEGACY_BYTES_MAX: usize = 64 << 20;

/// Size of an encoded entry without its body, if that is shorter than 128 bytes.
const HEADER_BYTES: usize = 26;
/// The bytes of the budget that a reply takes in addition to its body: the header, and the index.
const OVERHEAD_BYTES: usize = HEADER_BYTES + 20;

/// Marks a delta or snapshot that contains replies. The marker is unambiguous, because `DEFINED` is
/// otherwise followed by the heap's next object id, which is never 0.
const WITH_REPLIES: [u8; 2] = [DEFINED, 0];

/// The flags of an entry. Release 0.2.0 wrote only the first.
const RAISED: u8 = 1;
const BUDGETED: u8 = 2;
/// The entry is no reply, and has a budget in MiB in place of the hash of a call.
const SETS_BUDGET: u8 = 4;

/// The stored reply to a call with a request id, or a new budget.
#[derive(Clone, Copy)]
struct Entry<'a> {
    id: u128,
    /// The fingerprint of the call.
    call: u64,
    flags: u8,
    body: &'a [u8],
}

impl<'a> Entry<'a> {
    fn of_budget(mebibytes: u64) -> Self {
        Self {
            id: 0,
            call: mebibytes,
            flags: SETS_BUDGET,
            body: &[],
        }
    }

    fn write(self, to: &mut Writer) {
        to.u128(self.id);
        to.u64(self.call);
        to.u8(self.flags);
        to.bytes(self.body);
    }

    fn read(from: &mut Reader<'a>) -> Result<Self, WireError> {
        let (id, call, flags, body) = (from.u128()?, from.u64()?, from.u8()?, from.bytes()?);
        if flags > SETS_BUDGET || (flags == SETS_BUDGET && !is_budget(call)) {
            return Err(WireError::BadValue("a stored reply"));
        }
        Ok(Self {
            id,
            call,
            flags,
            body,
        })
    }
}

/// Returns the budget of each partition, in MiB, if together they are to have `mebibytes`.
#[must_use]
pub fn share_of(mebibytes: u64, partitions: u32) -> u64 {
    mebibytes.div_ceil(partitions.max(1).into())
}

fn is_budget(mebibytes: u64) -> bool {
    (1..=REQUEST_ID_MIB_MAX).contains(&mebibytes)
}

/// Hashes a method number and its arguments.
pub(crate) fn identify(call: &[u8]) -> u64 {
    let mut bytes = [0; 8];
    blake3::Hasher::new()
        .update(call)
        .finalize_xof()
        .fill(&mut bytes);
    u64::from_le_bytes(bytes)
}

/// A reply together with the result type of its method.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Typed<'a> {
    /// The type as in a signature, where an enumeration has only its name.
    pub ty: &'a str,
    pub reply: &'a [u8],
}

impl<'a> Typed<'a> {
    /// No other reply starts with this byte.
    const TAG: u8 = 0x74;
    /// The type of a result that was stored under cluster version 3.
    pub const UNKNOWN: &'static str = "";

    #[must_use]
    pub fn of(reply: &'a [u8]) -> Option<Self> {
        let mut from = Reader::new(reply.strip_prefix(&[Self::TAG])?);
        Some(Self {
            ty: from.str().ok()?,
            reply: from.rest(),
        })
    }

    pub(crate) fn to_reply(self) -> Vec<u8> {
        let mut to = Writer::new();
        to.u8(Self::TAG);
        to.str(self.ty);
        to.raw(self.reply);
        to.into_bytes()
    }
}

/// The request id and the fingerprint of a call.
type Identified = (u128, u64);

/// The encoded entry that a command adds to the table.
pub(crate) struct Reply(Vec<u8>);

impl Reply {
    /// Builds the entry for `execution`, and prefixes it to the execution's delta.
    pub(crate) fn add_to(execution: &mut Execution, call: Identified) -> Self {
        Self::with_flags(BUDGETED, execution, call)
    }

    /// Like `add_to`, but stores a [`Typed`] reply.
    pub(crate) fn add_typed(execution: &mut Execution, call: Identified, ty: &str) -> Self {
        let reply = std::mem::take(&mut execution.reply);
        execution.reply = Typed { ty, reply: &reply }.to_reply();
        let stored = Self::add_to(execution, call);
        execution.reply = reply;
        stored
    }

    /// Like `add_to`, for a call that is replayed from a log of release 0.2.0.
    pub(crate) fn add_legacy(execution: &mut Execution, call: Identified) -> Self {
        Self::with_flags(0, execution, call)
    }

    /// Gives a new partition its share of the default budget.
    pub(crate) fn add_budget(execution: &mut Execution, partitions: u32) -> Self {
        let reply = Self::of(Entry::of_budget(share_of(DEFAULT_MIB, partitions)));
        execution.delta = [&WITH_REPLIES, &*reply.0, &execution.delta].concat();
        reply
    }

    fn with_flags(flags: u8, execution: &mut Execution, (id, call): Identified) -> Self {
        let reply = Self::of(Entry {
            id,
            call,
            flags: flags | (RAISED * u8::from(execution.verdict != Verdict::Completed)),
            body: &execution.reply,
        });
        execution.delta = [&WITH_REPLIES, &*reply.0, &execution.delta].concat();
        reply
    }

    fn of(entry: Entry<'_>) -> Self {
        let mut bytes = Writer::with_capacity(HEADER_BYTES + entry.body.len());
        entry.write(&mut bytes);
        Self(bytes.into_bytes())
    }

    fn entry(&self) -> Entry<'_> {
        Entry::read(&mut Reader::new(&self.0)).expect("`of` has encoded the entry")
    }

    /// Splits a delta into its reply, if any, and the changes to the objects.
    pub(crate) fn in_delta(delta: &[u8]) -> Result<(Option<Self>, &[u8]), Damaged> {
        let Some(rest) = delta.strip_prefix(&WITH_REPLIES) else {
            return Ok((None, delta));
        };
        let mut reader = Reader::new(rest);
        Ok((Some(Self::of(Entry::read(&mut reader)?)), reader.rest()))
    }
}

/// The size of a table. All sizes are in bytes of the budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplyUsage {
    pub count: u64,
    pub bytes: u64,
    pub budget: u64,
    /// The total size of the replies that were committed since the table was created or restored.
    pub added: u64,
}

/// The reply table of one replica.
#[derive(Default)]
pub(crate) struct Replies {
    committed: Ring,
    /// In MiB. `None` while the limits of release 0.2.0 apply.
    budget: Option<u64>,
    added: u64,
    uncommitted: VecDeque<Option<Reply>>,
    /// The number of the command that stored each uncommitted reply.
    commands: BTreeMap<u128, u64>,
    /// The number of the oldest uncommitted command.
    first_command: u64,
}

/// The committed part of a table. Cheap to create.
pub(crate) struct Committed {
    entries: Entries,
    budget: Option<u64>,
}

/// The message for a request id that an earlier call has used. Clients recognise it by this text.
pub const REUSED: &str = "a call with this request id was executed, with another method or other \
                       arguments: give each request an id of its own";

impl Replies {
    fn find(&self, id: u128) -> Option<Entry<'_>> {
        let command = self.commands.get(&id);
        let reply = command.and_then(|it| self.uncommitted.get((it - self.first_command) as usize));
        let known = reply.and_then(Option::as_ref).map(Reply::entry);
        known.or_else(|| self.committed.find(id))
    }

    /// Returns the reply to the call that has used a request id.
    pub(crate) fn first_reply(&self, id: u128) -> Option<&[u8]> {
        self.find(id).map(|entry| entry.body)
    }

    /// Returns the stored reply for a request id, if any. `call` is the fingerprint of the call.
    pub(crate) fn repeated(&self, id: u128, call: u64) -> Option<Execution> {
        let known = self.find(id)?;
        let (reply, raised) = if known.call == call {
            (known.body.to_vec(), known.flags & RAISED != 0)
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

    /// Executes a call of `SET_REQUEST_IDS`, and pushes its undo record.
    pub fn set_budget(&mut self, call: &[u8]) -> Execution {
        let mebibytes = cmsl_client::call::queued::number_in(call).filter(|it| is_budget(*it));
        let reply = mebibytes.map(|it| Reply::of(Entry::of_budget(it)));
        let execution = match &reply {
            Some(reply) => Execution::completed([&WITH_REPLIES, &*reply.0].concat(), Vec::new()),
            None => Execution::raised(super::raised("the budget for request ids is out of range")),
        };
        self.push(reply);
        execution
    }

    /// Pushes the undo record of a command, and stores its reply if it has one.
    pub(crate) fn push(&mut self, reply: Option<Reply>) {
        if let Some(id) = id_of(reply.as_ref()) {
            let command = self.first_command + self.uncommitted.len() as u64;
            self.commands.insert(id, command);
        }
        self.uncommitted.push_back(reply);
    }

    /// Rolls back the newest undo record.
    pub(crate) fn undo(&mut self) {
        let Some(id) = id_of(self.uncommitted.pop_back().flatten().as_ref()) else {
            return;
        };
        // An id is stored again after its waiting call was withdrawn, or after the leader has evicted it.
        let mut replies = self.uncommitted.iter();
        match replies.rposition(|it| id_of(it.as_ref()) == Some(id)) {
            Some(place) => self.commands.insert(id, self.first_command + place as u64),
            None => self.commands.remove(&id),
        };
    }

    /// Commits the oldest undo record, and evicts replies that exceed the budget.
    pub(crate) fn discard_undo(&mut self) {
        let Some(reply) = self.uncommitted.pop_front() else {
            return;
        };
        if let Some(id) = id_of(reply.as_ref())
            && self.commands.get(&id) == Some(&self.first_command)
        {
            self.commands.remove(&id);
        }
        self.first_command += 1;
        if let Some(reply) = reply {
            self.commit(reply.entry());
        }
    }

    fn commit(&mut self, entry: Entry<'_>) {
        if entry.flags == SETS_BUDGET {
            self.budget = Some(entry.call);
        } else {
            if entry.flags & BUDGETED != 0 {
                self.budget.get_or_insert(DEFAULT_MIB);
            }
            self.added += (entry.body.len() + OVERHEAD_BYTES) as u64;
            self.committed.push(entry);
        }
        while self.is_too_large() {
            self.committed.pop();
        }
    }

    /// The newest reply is kept even if it alone exceeds the budget.
    fn is_too_large(&self) -> bool {
        let (count, bodies) = (self.committed.len(), self.committed.body_bytes());
        match self.budget {
            Some(budget) => count > 1 && self.bytes() > budget << 20,
            None => count > LEGACY_REPLIES_MAX || bodies > LEGACY_BYTES_MAX,
        }
    }

    fn bytes(&self) -> u64 {
        (self.committed.body_bytes() + self.committed.len() * OVERHEAD_BYTES) as u64
    }

    pub(crate) fn usage(&self) -> ReplyUsage {
        ReplyUsage {
            count: self.committed.len() as u64,
            bytes: self.bytes(),
            budget: self.budget.unwrap_or(DEFAULT_MIB) << 20,
            added: self.added,
        }
    }

    pub(crate) fn has_uncommitted(&self) -> bool {
        !self.uncommitted.is_empty()
    }

    /// Evicts the oldest replies, but not the newest, until the committed ones take at most about
    /// `bytes_max`. Returns their exact size in a snapshot.
    pub(crate) fn trim(&mut self, bytes_max: usize) -> usize {
        let ring = &mut self.committed;
        while ring.body_bytes() + ring.len() * HEADER_BYTES > bytes_max && ring.len() > 1 {
            ring.pop();
        }
        self.committed().append_to(Writer::new()).len()
    }

    pub(crate) fn committed(&self) -> Committed {
        Committed {
            entries: self.committed.entries().clone(),
            budget: self.budget,
        }
    }

    /// Splits a snapshot into its reply table and the encoded objects.
    pub(crate) fn in_snapshot(snapshot: &[u8]) -> Result<(Self, &[u8]), Damaged> {
        let mut replies = Self::default();
        let Some(rest) = snapshot.strip_prefix(&WITH_REPLIES) else {
            return Ok((replies, snapshot));
        };
        let mut reader = Reader::new(rest);
        for _ in 0..reader.count(HEADER_BYTES)? {
            replies.commit(Entry::read(&mut reader)?);
        }
        replies.added = 0;
        Ok((replies, reader.rest()))
    }
}

fn id_of(reply: Option<&Reply>) -> Option<u128> {
    let entry = reply?.entry();
    (entry.flags != SETS_BUDGET).then_some(entry.id)
}

impl Committed {
    fn len(&self) -> usize {
        self.entries.len() + usize::from(self.budget.is_some())
    }

    /// Returns the bytes that precede the replies in a snapshot.
    fn head(&self) -> Writer {
        let mut out = Writer::new();
        if self.len() > 0 {
            out.raw(&WITH_REPLIES);
            out.length(self.len());
        }
        if let Some(budget) = self.budget {
            Entry::of_budget(budget).write(&mut out);
        }
        out
    }

    /// Appends the table as it precedes the objects in a snapshot.
    pub(crate) fn append_to(&self, mut out: Writer) -> Writer {
        out.raw(self.head().as_slice());
        self.entries.slices().for_each(|bytes| out.raw(bytes));
        out
    }

    /// Combines the hash of the objects with the table, giving the hash of the state.
    pub(crate) fn hash_with(&self, objects: [u8; 32]) -> [u8; 32] {
        if self.len() == 0 {
            return objects;
        }
        let mut hasher = blake3::Hasher::new_keyed(&objects);
        hasher.update(self.head().as_slice());
        for bytes in self.entries.slices() {
            hasher.update(bytes);
        }
        hasher.finalize().into()
    }
}

#[cfg(test)]
mod tests;
