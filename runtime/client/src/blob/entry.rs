//! The names of fragments, and the map's entry for a stripe.

use super::Layout;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::wire_struct;
use std::fmt;

/// Identifies one attempt to write. The map gives each writer a random epoch, within which the writer counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id {
    pub epoch: u64,
    pub count: u32,
}

/// Identifies a stripe within a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct StripeKey {
    /// The number of the blob. A store never reuses a number.
    pub blob: u64,
    pub stripe: u64,
}

/// The name of a fragment. It is used once, and always means the same bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name {
    pub store: ServerId,
    pub key: StripeKey,
    /// The position in the stripe. Data fragments come first.
    pub index: usize,
    pub id: Id,
}

/// The state of one position in a stripe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fragment {
    /// It contains only zeros, and is not stored.
    Zero,
    /// It is not stored, and must be computed from the other fragments.
    Lost,
    At(HostId, Id),
    /// Its host has found it missing or corrupt. It counts as lost, but its intact blocks can still be read.
    Damaged(HostId, Id),
}

/// The current fragments of a stripe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The id of the last commit to this stripe, or the default if there was none.
    pub stamp: Id,
    pub fragments: Vec<Fragment>,
}

/// A stripe as it was in one state of the map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stripe {
    pub key: StripeKey,
    pub entry: Entry,
    /// The number of bytes after which the stripe contains only zeros.
    pub length: usize,
}

impl Fragment {
    /// Returns the host and id of a stored fragment, even if it is damaged.
    #[must_use]
    pub fn location(self) -> Option<(HostId, Id)> {
        match self {
            Self::At(host, id) | Self::Damaged(host, id) => Some((host, id)),
            Self::Zero | Self::Lost => None,
        }
    }

    /// Returns the host of an intact fragment.
    #[must_use]
    pub fn holder(self) -> Option<HostId> {
        match self {
            Self::At(host, _) => Some(host),
            Self::Zero | Self::Lost | Self::Damaged(..) => None,
        }
    }

    #[must_use]
    pub fn is_missing(self) -> bool {
        matches!(self, Self::Lost | Self::Damaged(..))
    }
}

impl Entry {
    /// Returns the entry of a stripe that was never written.
    #[must_use]
    pub fn empty(layout: &Layout) -> Self {
        Self {
            stamp: Id::default(),
            fragments: vec![Fragment::Zero; layout.width()],
        }
    }

    #[must_use]
    pub fn fragment(&self, index: usize) -> Fragment {
        self.fragments.get(index).copied().unwrap_or(Fragment::Lost)
    }

    /// Returns the hosts of the intact fragments.
    pub fn holders(&self) -> impl Iterator<Item = HostId> {
        self.fragments.iter().filter_map(|it| it.holder())
    }
}

impl Stripe {
    /// Returns the host and name of a stored fragment.
    #[must_use]
    pub fn locate(&self, store: ServerId, index: usize) -> Option<(HostId, Name)> {
        let ((host, id), key) = (self.entry.fragment(index).location()?, self.key);
        let name = Name {
            store,
            key,
            index,
            id,
        };
        Some((host, name))
    }

    /// Returns the hosts and names of all stored fragments.
    pub fn stored(&self, store: ServerId) -> impl Iterator<Item = (HostId, Name)> {
        (0..self.entry.fragments.len()).filter_map(move |index| self.locate(store, index))
    }
}

/// The name of the fragment's file: `STORE-BLOB-STRIPE-INDEX-EPOCH-COUNT`, with the epoch in hexadecimal.
impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (StripeKey { blob, stripe }, Id { epoch, count }) = (self.key, self.id);
        let (store, index) = (self.store.0, self.index);
        write!(f, "{store}-{blob}-{stripe}-{index}-{epoch:016x}-{count}")
    }
}

impl Name {
    /// The inverse of `Display`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('-');
        let name = Self {
            store: ServerId(parts.next()?.parse().ok()?),
            key: StripeKey {
                blob: parts.next()?.parse().ok()?,
                stripe: parts.next()?.parse().ok()?,
            },
            index: parts.next()?.parse().ok()?,
            id: Id {
                epoch: u64::from_str_radix(parts.next()?, 16).ok()?,
                count: parts.next()?.parse().ok()?,
            },
        };
        parts.next().is_none().then_some(name)
    }
}

wire_struct!(Id, 2, { epoch, count });
wire_struct!(Name, 4, { store, key, index, id });
wire_struct!(Stripe, 3, { key, entry, length });

wire_struct!(StripeKey, 2, { blob as Varint, stripe as Varint });

/// Most fragments have the stamp as their id, which is then omitted.
impl Wire for Entry {
    const BYTES_MIN: usize = 13;
    fn write(&self, to: &mut Writer) {
        to.value(&self.stamp);
        to.sequence(&self.fragments, |to, fragment| match *fragment {
            Fragment::Zero => to.u8(0),
            Fragment::Lost => to.u8(1),
            Fragment::At(host, id) if id == self.stamp => to.value(&(2_u8, host)),
            Fragment::At(host, id) => to.value(&(3_u8, (host, id))),
            Fragment::Damaged(host, id) => to.value(&(4_u8, (host, id))),
        });
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let stamp = from.value()?;
        let fragments = from.sequence(1, |from| match from.u8()? {
            0 => Ok(Fragment::Zero),
            1 => Ok(Fragment::Lost),
            2 => Ok(Fragment::At(from.value()?, stamp)),
            3 => Ok(Fragment::At(from.value()?, from.value()?)),
            4 => Ok(Fragment::Damaged(from.value()?, from.value()?)),
            _ => Err(WireError::BadTag("fragment")),
        })?;
        Ok(Self { stamp, fragments })
    }
}
