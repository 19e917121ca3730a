//! The messages between replicas, and the contents of clients' requests and their replies.

use super::cell::Cell;
use super::group::Epoch;
use cmsl_base::wire::{Wire, Writer, checksum};
use cmsl_base::{wire_enum, wire_struct};

/// A message from one replica to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    Hello(Hello),
    Pull(Pull),
    Page(Page),
}

/// The incarnation of a replica's storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    pub incarnation: u64,
    /// The incarnation of which this storage is a possibly older copy.
    pub copy_of: Option<u64>,
}

/// The state that a replica periodically sends to the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hello {
    pub identity: Identity,
    /// The epoch in which the sender answers clients.
    pub serves: Option<u64>,
    /// The sender's latest change.
    pub latest: Cursor,
    /// Whether the sender has copied the cells of all replicas that it can reach.
    pub has_copied: bool,
}

/// A position in the changes of one replica.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Cursor {
    /// Change numbers start again with each run of the replica.
    pub run: u64,
    pub change: u64,
}

/// Requests the cells that have changed since a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pull {
    pub since: Cursor,
    /// The receiver must first seal this epoch. 0 seals nothing.
    pub seal: u64,
    /// The sender's latest round of a backup.
    pub round: u64,
}

/// The response to a [`Pull`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    pub pull: Pull,
    pub cells: Vec<Cell>,
    /// The position up to which the receiver now has the sender's changes.
    pub until: Cursor,
    /// The state of the sender at the time at which it had these cells.
    pub sender: Hello,
    /// The highest epoch that the sender has sealed.
    pub sealed: u64,
}

/// The first bytes of the call that stores a cell: an empty call chain, and a reserved method number.
pub const STORE_PREFIX: [u8; 9] = [0, 0xf7, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];

/// Like [`STORE_PREFIX`], for a store that only succeeds if the replica has the cell already.
const CHECK_PREFIX: [u8; 9] = [0, 0xf6, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];

/// A client's request to store a cell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Store {
    /// The [`Response::base`] to which the value belongs. After a restore, the server's id may belong
    /// to another server.
    pub base: u32,
    pub cell: Cell,
    /// Whether a write quorum already has the tag. The value is then omitted, and nothing is stored.
    pub is_complete: bool,
}

/// The result of running a query, as the service returns it in place of a delta.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Evaluation {
    /// The cell that the call uses, with its stored tag. For a write, the value is the new one.
    pub cell: Cell,
    /// Whether the method has overwritten the cell, as opposed to reading it or raising an exception.
    pub is_write: bool,
    /// Whether the reply, and a new value, may be used. Otherwise another version of the program must
    /// run the method, and the value is the stored one.
    pub is_usable: bool,
}

/// A member's reply to a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    /// The epoch in which the member has answered.
    pub epoch: Epoch,
    /// The declared tolerance.
    pub tolerance: u32,
    /// The checksum of the constructor's delta.
    pub base: u32,
    pub answer: Answer,
}

/// The part of a [`Response`] that depends on the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// The request was meant for an ordinary server, and has not been executed.
    IsRegister,
    /// The answer to a query.
    Value {
        /// The cell and its tag.
        evaluation: Evaluation,
        /// Whether a write quorum is known to have the stored tag.
        is_complete: bool,
        /// The reply of the method.
        reply: Vec<u8>,
    },
    /// The member durably has the tag of a [`Store`], or a higher one.
    Stored,
}

impl Store {
    #[must_use]
    pub fn to_call(&self) -> Vec<u8> {
        [&STORE_PREFIX[..], &self.to_bytes()].concat()
    }

    /// Returns the call that replaces this store for a client that may only read. The client waits until
    /// the replicas have copied the cell from each other.
    #[must_use]
    pub fn to_check(&self) -> Vec<u8> {
        [&CHECK_PREFIX[..], &self.to_bytes()].concat()
    }

    pub(super) fn in_check(call: &[u8]) -> Option<Self> {
        Self::from_bytes(call.strip_prefix(&CHECK_PREFIX)?).ok()
    }

    /// Returns `None` if the call is not a store.
    #[must_use]
    pub fn in_call(call: &[u8]) -> Option<Self> {
        Self::from_bytes(call.strip_prefix(&STORE_PREFIX)?).ok()
    }
}

impl Response {
    /// The first byte of an encoded response. The replies of methods begin with lower ones.
    const MARK: u8 = 3;

    pub(super) fn checksum_of(base: &[u8]) -> u32 {
        checksum(&[base])
    }

    #[must_use]
    pub fn to_reply(&self) -> Vec<u8> {
        let mut to = Writer::new();
        to.u8(Self::MARK);
        self.write(&mut to);
        to.into_bytes()
    }

    /// Returns `None` if the reply is that of a method.
    #[must_use]
    pub fn in_reply(reply: &[u8]) -> Option<Self> {
        Self::from_bytes(reply.strip_prefix(&[Self::MARK])?).ok()
    }
}

wire_struct!(Identity, 9, { incarnation, copy_of });
wire_struct!(Cursor, 16, { run, change });
wire_struct!(Hello, 27, { identity, serves, latest, has_copied });
wire_struct!(Pull, 32, { since, seal, round });
wire_struct!(Page, 84, { pull, cells, until, sender, sealed });
wire_struct!(Store, 25, { base, cell, is_complete });
wire_struct!(Evaluation, 22, { cell, is_write, is_usable });
wire_struct!(Response, 27, { epoch, tolerance, base, answer });

wire_enum!(Message, 28, "message" {
    0xd0 => Hello(hello),
    0xd1 => Pull(pull),
    0xd2 => Page(page),
});

wire_enum!(Answer, 1, "answer" {
    0 => IsRegister,
    1 => Value { evaluation, is_complete, reply },
    2 => Stored,
});
