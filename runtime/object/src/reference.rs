//! CMSL references. A reference is null, or points to one or more local objects or running servers.
//!
//! References compare by identity. Only the [`Heap`](super::heap::Heap) accesses the objects
//! themselves.

use super::class::Class;
use cmsl_base::identity::ServerId;
use std::any::type_name;
use std::cmp::Ordering;
use std::fmt;
use std::marker::PhantomData;
use std::num::NonZeroU64;
use std::sync::Arc;

/// A local object: its id, which is the same on all replicas, and its place in the local heap.
#[derive(Debug, Clone, Copy)]
pub struct Handle {
    pub(crate) id: u64,
    pub(crate) slot: u32,
    pub(crate) table: u16,
}

/// A running server.
#[derive(Debug, Clone, Copy)]
pub struct Server {
    pub id: ServerId,
    /// The index of the server's class in the running program's table of classes.
    pub class: u32,
}

/// One element of a reference.
#[derive(Debug, Clone, Copy, Default)]
pub enum Item {
    #[default]
    Null,
    /// An object of this heap.
    Local(Handle),
    Server(Server),
}

/// A key that is equal for two items exactly if they refer to the same object or server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Identity {
    Null,
    /// The id of a local object.
    Local(u64),
    Server(ServerId),
}

impl Item {
    #[inline]
    #[must_use]
    pub fn identity(&self) -> Identity {
        match self {
            Item::Null => Identity::Null,
            Item::Local(handle) => Identity::Local(handle.id),
            Item::Server(server) => Identity::Server(server.id),
        }
    }
}

impl PartialEq for Item {
    #[inline]
    fn eq(&self, other: &Item) -> bool {
        self.identity() == other.identity()
    }
}

/// The slot of a reference whose first item is not a local object. No table has it.
const NO_SLOT: u32 = u32::MAX;

/// The item or items that a reference points to, in two words.
#[derive(Debug, Clone)]
pub(crate) enum Target {
    One(Packed),
    Many(Arc<Vec<Item>>),
}

const _: () = assert!(size_of::<Target>() == 16);

/// An [`Item`] in two whole words. Smaller fields would be written one by one, and the processor would
/// stall when it then copies the reference.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Packed {
    id: u64,
    /// From the top: 8 bits of kind, 24 bits of table or class number, and 32 bits of slot.
    rest: NonZeroU64,
}

const NULL: u8 = 1;
const LOCAL: u8 = 2;
const SERVER: u8 = 3;

impl Packed {
    #[inline]
    const fn of(item: Item) -> Packed {
        let (kind, id, slot, number) = match item {
            Item::Null => (NULL, 0, NO_SLOT, 0),
            Item::Local(Handle { id, slot, table }) => (LOCAL, id, slot, table as u32),
            Item::Server(Server { id, class }) => (SERVER, id.0, NO_SLOT, class),
        };
        let rest = (kind as u64) << 56 | (number as u64 & 0xff_ffff) << 32 | slot as u64;
        let rest = NonZeroU64::new(rest).expect("no kind is zero");
        Packed { id, rest }
    }

    #[inline]
    fn kind(self) -> u8 {
        (self.rest.get() >> 56) as u8
    }

    #[inline]
    fn slot(self) -> u32 {
        self.rest.get() as u32
    }

    #[inline]
    fn item(self) -> Item {
        let number = (self.rest.get() >> 32) as u32 & 0xff_ffff;
        match self.kind() {
            LOCAL => Item::Local(Handle {
                id: self.id,
                slot: self.slot(),
                table: number as u16,
            }),
            SERVER => Item::Server(Server {
                id: ServerId(self.id),
                class: number,
            }),
            _ => Item::Null,
        }
    }
}

impl Target {
    pub(crate) fn many(items: Vec<Item>) -> Target {
        Target::Many(Arc::new(items))
    }

    /// Returns the slot of the first object in the table of the reference's class.
    #[inline]
    pub(crate) fn slot(&self) -> u32 {
        match self {
            Target::One(packed) => packed.slot(),
            Target::Many(items) => {
                std::hint::cold_path();
                match items.first() {
                    Some(Item::Local(handle)) => handle.slot,
                    _ => NO_SLOT,
                }
            }
        }
    }

    /// Like `slot`, without a branch, for a fast path that may fail if there are several objects.
    #[inline]
    pub(crate) fn only_slot(&self) -> u32 {
        match self {
            Target::One(packed) => packed.slot(),
            Target::Many(_) => NO_SLOT,
        }
    }

    #[inline]
    pub(crate) fn first(&self) -> Item {
        match self {
            Target::One(packed) => packed.item(),
            Target::Many(items) => items.first().copied().unwrap_or_default(),
        }
    }

    #[inline]
    pub(crate) fn at(&self, index: usize) -> Option<Item> {
        match self {
            Target::Many(items) => items.get(index).copied(),
            _ => (index == 0).then(|| self.first()),
        }
    }

    #[inline]
    pub(crate) fn items(&self) -> impl ExactSizeIterator<Item = Item> {
        let count = match self {
            Target::Many(items) => items.len(),
            _ => 1,
        };
        (0..count).map(|index| self.at(index).unwrap_or_default())
    }

    /// Formats the targets of the reference. Local objects are shown by id.
    pub(crate) fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.items().zip(0..).try_for_each(|(item, place)| {
            if place > 0 {
                f.write_str(" and ")?;
            }
            match item {
                Item::Null => f.write_str("null"),
                Item::Local(handle) => write!(f, "#{}", handle.id),
                Item::Server(server) => write!(f, "{}", server.id),
            }
        })
    }

    #[inline]
    fn order(&self, other: &Target) -> Ordering {
        match (self, other) {
            (Target::One(one), Target::One(other)) => {
                (one.kind(), one.id).cmp(&(other.kind(), other.id))
            }
            _ => self.order_of_items(other),
        }
    }

    fn order_of_items(&self, other: &Target) -> Ordering {
        let others = other.items().map(|item| item.identity());
        self.items().map(|item| item.identity()).cmp(others)
    }
}

/// A reference to one or more objects of class `T` or of classes derived from it, or null.
pub struct Ref<T> {
    pub(crate) target: Target,
    class: PhantomData<fn() -> T>,
}

impl<T> Ref<T> {
    #[inline]
    #[must_use]
    pub const fn null() -> Ref<T> {
        Ref::to(Item::Null)
    }

    #[inline]
    pub(crate) const fn of(target: Target) -> Ref<T> {
        Ref {
            target,
            class: PhantomData,
        }
    }

    #[inline]
    pub const fn to(item: Item) -> Ref<T> {
        Ref::of(Target::One(Packed::of(item)))
    }

    #[inline]
    pub(crate) fn local(handle: Handle) -> Ref<T> {
        Ref::to(Item::Local(handle))
    }

    pub(crate) fn running(server: Server) -> Ref<T> {
        Ref::to(Item::Server(server))
    }

    /// Returns a reference to all of `items`, in order. A single item gives a plain reference.
    #[must_use]
    pub fn group(items: Vec<Item>) -> Ref<T> {
        match *items {
            [item] => Ref::to(item),
            _ => Ref::of(Target::many(items)),
        }
    }

    /// Returns the targets of the reference. A null reference has one null item.
    #[inline]
    pub fn items(&self) -> impl ExactSizeIterator<Item = Item> {
        self.target.items()
    }

    /// Returns the first item, which is used wherever a single object is required.
    #[inline]
    #[must_use]
    pub fn first(&self) -> Item {
        self.target.first()
    }

    /// Returns a reference to only the first item.
    #[inline(always)]
    #[must_use]
    pub fn narrowed(self) -> Ref<T> {
        Ref::of(Target::One(match self.target {
            Target::One(packed) => packed,
            Target::Many(items) => {
                std::hint::cold_path();
                Packed::of(items.first().copied().unwrap_or_default())
            }
        }))
    }

    #[inline]
    #[must_use]
    pub fn is_null(&self) -> bool {
        matches!(self.target, Target::One(packed) if packed.kind() == NULL)
    }

    /// Converts to a reference to `B`, a base class of `T`.
    #[inline]
    #[must_use]
    pub fn upcast<B: Class>(&self) -> Ref<B> {
        Ref::of(self.target.clone())
    }

    #[inline]
    pub(crate) fn retyped<B>(&self) -> Ref<B> {
        Ref::of(self.target.clone())
    }
}

impl<T> Clone for Ref<T> {
    #[inline]
    fn clone(&self) -> Ref<T> {
        Ref::of(self.target.clone())
    }
}

impl<T> Default for Ref<T> {
    fn default() -> Ref<T> {
        Ref::null()
    }
}

impl<T> PartialEq for Ref<T> {
    #[inline]
    fn eq(&self, other: &Ref<T>) -> bool {
        self.cmp(other).is_eq()
    }
}

impl<T> Eq for Ref<T> {}

impl<T> PartialOrd for Ref<T> {
    fn partial_cmp(&self, other: &Ref<T>) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Orders by identity, for lookup tables. The language does not expose this order.
impl<T> Ord for Ref<T> {
    #[inline]
    fn cmp(&self, other: &Ref<T>) -> Ordering {
        self.target.order(&other.target)
    }
}

impl<T> fmt::Debug for Ref<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Ref<{}>", type_name::<T>())?;
        f.debug_list()
            .entries(self.items().map(|item| item.identity()))
            .finish()
    }
}
