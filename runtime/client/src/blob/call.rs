//! The calls that clients make to the map of a store, and their replies.

use super::{Census, Condition, Entry, Id, Layout, Name, Stripe, StripeKey, Tag};
use crate::call::{method, read_only};
use cmsl_base::identity::HostId;
use cmsl_base::wire::{Wire, WireError};
use cmsl_base::{wire_enum, wire_struct};
use std::ops::Range;

/// The method number of a [`Command`].
pub const COMMAND: u64 = method("blob_store::command");
/// The method number of a [`Query`].
pub const QUERY: u64 = read_only(method("blob_store::query"));
/// The number of a constructor that takes an encoded [`Layout`], with which tests choose small fragments and short
/// periods.
pub const TUNED: u64 = method("blob_store::tuned");

/// The first byte of a [`Reply`]. No reply of a program's method begins with it.
const REPLY_MARK: u8 = 0xb1;

/// A call that may change the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Creates an empty blob with an unused name, and returns its number.
    Create(String),
    /// Returns the number of the blob with this name, which is created if necessary.
    FindOrCreate(String),
    Remove(String),
    /// Renames a blob, and removes any other blob that has the new name.
    Rename {
        from: String,
        to: String,
    },
    /// Opens an epoch, and returns its number. While a *pin* is open, no fragment is deleted.
    OpenEpoch {
        is_pin: bool,
    },
    /// Keeps an epoch open. It fails with `Conflict` if the epoch is closed.
    RenewEpoch(u64),
    /// Closes an epoch. It fails with `Conflict` if the epoch is already closed.
    CloseEpoch {
        epoch: u64,
        is_pin: bool,
    },
    /// Creates a *draft*: a blob without a name, which is removed when this epoch is closed.
    Draft(u64),
    /// Gives a draft a name, and removes any other blob that has it.
    Publish {
        blob: u64,
        name: String,
    },
    Commit(Commit),
    /// Closes the epochs whose time has run out.
    Expire,
    /// Reports that these fragments are missing or corrupt on a host.
    Damaged(HostId, Vec<Name>),
    /// Forbids new fragments on a host that is leaving the cluster.
    Drain(HostId),
    /// Publishes a draft, or removes the blob if there is no draft. It fails with `Conflict` unless the condition
    /// holds for the blob that has the name.
    Conditional {
        name: String,
        condition: Condition,
        draft: Option<u64>,
    },
}

/// The atomic step that makes new fragments part of a blob.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    pub blob: u64,
    /// The id of all new fragments.
    pub id: Id,
    pub changes: Vec<Change>,
    pub size: SizeChange,
}

/// The part of a commit that concerns one stripe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub stripe: u64,
    /// The stamp that the entry must still have.
    pub expected: Id,
    /// The new entry, or `None` if the stripe must only be unchanged.
    pub entry: Option<Entry>,
}

/// The effect of a commit on the size of the blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SizeChange {
    /// The commit is a repair, which changes no content.
    None,
    /// The size grows to this value if it is smaller.
    AtLeast(u64),
    /// The size must still be `from`.
    Exactly { from: u64, to: u64 },
}

/// A call that reads the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// Returns the number of the blob with this name.
    Find(String),
    /// Returns the names and sizes of up to `count` blobs whose names follow `after`.
    List {
        after: String,
        count: usize,
    },
    /// Returns a [`View`] of `length` bytes, and tells whether `epoch` is open.
    Look {
        blob: u64,
        start: Start,
        length: usize,
        epoch: u64,
    },
    /// Returns a [`Page`] of the stripes that have a fragment on `host`, or of all stripes.
    Page {
        host: Option<HostId>,
        from: StripeKey,
    },
    /// Returns those of the blobs that have been removed. It returns none while the store is pinned.
    Removed(Vec<u64>),
    Census,
    /// Returns the names and sizes of those of the blobs that have a name.
    Names(Vec<u64>),
    /// Returns the size and the tag of a blob.
    Tag(u64),
}

/// The offset at which a range of a blob begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    At(u64),
    End,
}

/// The reply to a command or a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command was applied. If the store is pinned, the caller must not free the fragments that it replaced.
    Done {
        is_pinned: bool,
    },
    /// The command was not applied, because the state is not the one that the caller expected.
    Conflict,
    /// The call had no effect.
    Failed(Failure),
    Number(u64),
    Numbers(Vec<u64>),
    Listing(Vec<(String, u64)>),
    View(View),
    Page(Page),
    /// The census, and whether an `Expire` is due.
    Census(Box<Census>, bool),
    Tagged {
        size: u64,
        tag: Tag,
    },
}

/// The reason why an operation had no effect. Each variant corresponds to an exception and holds its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// `server_failed`
    Unavailable(String),
    /// `resource_exhausted`
    Exhausted(String),
    /// `no_such_element`
    Missing(String),
    /// `precondition_failed`
    Precondition(String),
    /// The encoded exception with which a host has refused a call.
    Raised(Vec<u8>),
}

/// A range of a blob in one state of the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    pub layout: Layout,
    pub size: u64,
    /// All stripes that the range touches, including those that were never written.
    pub stripes: Vec<Stripe>,
    pub is_epoch_open: bool,
    /// The hosts that must not receive fragments.
    pub draining: Vec<HostId>,
}

/// A range of entries, together with the open epochs of the same state of the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    pub stripes: Vec<Stripe>,
    /// The key at which the next page begins, or `None` if this is the last one.
    pub next: Option<StripeKey>,
    /// The epochs of writers, sorted by number.
    pub epochs: Vec<u64>,
    pub is_pinned: bool,
}

impl Start {
    /// Returns the range of `length` bytes in a blob of this size. It may extend past the end.
    #[must_use]
    pub fn range(self, length: usize, size: u64) -> Range<u64> {
        let start = match self {
            Self::At(offset) => offset,
            Self::End => size,
        };
        start..start.saturating_add(length as u64)
    }
}

impl Command {
    /// Whether a client with a read-only key may send it, as a backup does.
    #[must_use]
    pub fn is_for_readers(&self) -> bool {
        matches!(
            self,
            Self::OpenEpoch { is_pin: true }
                | Self::RenewEpoch(_)
                | Self::CloseEpoch { is_pin: true, .. }
        )
    }
}

impl Reply {
    #[must_use]
    pub fn number(self) -> Option<u64> {
        let Self::Number(number) = self else {
            return None;
        };
        Some(number)
    }

    #[must_use]
    pub fn listing(self) -> Option<Vec<(String, u64)>> {
        let Self::Listing(blobs) = self else {
            return None;
        };
        Some(blobs)
    }

    #[must_use]
    pub fn census(self) -> Option<Census> {
        let Self::Census(census, _) = self else {
            return None;
        };
        Some(*census)
    }

    /// Returns the body of the reply message.
    #[must_use]
    pub fn to_body(&self) -> Vec<u8> {
        let mut body = cmsl_base::wire::Writer::append_to(vec![REPLY_MARK]);
        body.value(self);
        body.into_bytes()
    }

    /// # Errors
    /// Fails if the body is not a reply of a blob store.
    pub fn from_body(body: &[u8]) -> Result<Self, WireError> {
        let rest = body.strip_prefix(&[REPLY_MARK]);
        Self::from_bytes(rest.ok_or(WireError::BadTag("reply of a blob store"))?)
    }
}

/// Whether a reply of any server says that a blob store did not apply a command.
#[must_use]
pub fn is_rejection(body: &[u8]) -> bool {
    matches!(
        Reply::from_body(body),
        Ok(Reply::Conflict | Reply::Failed(_))
    )
}

wire_enum!(Command, 1, "blob command" {
    0 => Create(name),
    1 => FindOrCreate(name),
    2 => Remove(name),
    3 => Rename { from, to },
    4 => OpenEpoch { is_pin },
    5 => RenewEpoch(epoch),
    6 => CloseEpoch { epoch, is_pin },
    7 => Draft(epoch),
    8 => Publish { blob, name },
    9 => Commit(commit),
    10 => Expire,
    11 => Damaged(host, names),
    12 => Drain(host),
    13 => Conditional { name, condition, draft },
});

wire_enum!(SizeChange, 1, "size change" {
    0 => None,
    1 => AtLeast(size),
    2 => Exactly { from, to },
});

wire_enum!(Query, 1, "blob query" {
    0 => Find(name),
    1 => List { after, count },
    2 => Look { blob, start, length, epoch },
    3 => Page { host, from },
    4 => Removed(blobs),
    5 => Census,
    6 => Names(blobs),
    7 => Tag(blob),
});

wire_enum!(Start, 1, "start of a range" {
    0 => At(offset),
    1 => End,
});

wire_enum!(Reply, 1, "reply of a blob store" {
    0 => Done { is_pinned },
    1 => Conflict,
    2 => Failed(failure),
    3 => Number(number),
    4 => Numbers(numbers),
    5 => Listing(blobs),
    6 => View(view),
    7 => Page(page),
    8 => Census(census, is_expiry_due),
    9 => Tagged { size, tag },
});

wire_enum!(Failure, 1, "blob failure" {
    0 => Unavailable(why),
    1 => Exhausted(why),
    2 => Missing(why),
    3 => Precondition(why),
    4 => Raised(exception),
});

wire_struct!(Commit, 4, { blob, id, changes, size });
wire_struct!(Change, 3, { stripe, expected, entry });
wire_struct!(View, 5, { layout, size, stripes, is_epoch_open, draining });
wire_struct!(Page, 4, { stripes, next, epochs, is_pinned });
