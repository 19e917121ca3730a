//! CMSL references. A reference is null, or points to one or more local objects, running servers or keys
//! of keyed servers.
//!
//! References compare by identity. Only the [`Heap`](super::heap::Heap) accesses the objects
//! themselves.

use super::class::Class;
use super::value::Text;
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

/// The receiver of a call: a server, or one key of a partition.
#[derive(Debug, Clone, Copy)]
pub struct Callee<'a> {
    pub id: ServerId,
    pub class: u32,
    pub key: Option<&'a Text>,
}

/// One element of a reference.
#[derive(Debug, Clone, Copy, Default)]
pub enum Item {
    #[default]
    Null,
    /// An object of this heap.
    Local(Handle),
    Server(Server),
    /// Some key of this partition. Only the reference knows which.
    Key(Server),
}

/// A value that is equal for two items exactly if they refer to the same object, server or partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Identity {
    Null,
    /// The id of a local object.
    Local(u64),
    Server(ServerId),
    Key(ServerId),
}

impl Item {
    #[inline]
    #[must_use]
    pub fn identity(&self) -> Identity {
        match self {
            Item::Null => Identity::Null,
            Item::Local(handle) => Identity::Local(handle.id),
            Item::Server(server) => Identity::Server(server.id),
            Item::Key(partition) => Identity::Key(partition.id),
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
    Wide(Arc<Wide>),
}

/// A target that does not fit into two words.
#[derive(Debug)]
pub(crate) struct Wide {
    /// The first item, or null if there is none.
    first: Packed,
    rest: Rest,
}

#[derive(Debug)]
enum Rest {
    Key(Text),
    /// All elements, including the first. None of them is a group.
    Group(Vec<Target>),
}

/// The nominal size of a reference to a key.
const KEY_BYTES: usize = 96;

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
const KEY: u8 = 4;

impl Packed {
    #[inline]
    const fn of(item: Item) -> Packed {
        let (kind, id, slot, number) = match item {
            Item::Null => (NULL, 0, NO_SLOT, 0),
            Item::Local(Handle { id, slot, table }) => (LOCAL, id, slot, table as u32),
            Item::Server(Server { id, class }) => (SERVER, id.0, NO_SLOT, class),
            Item::Key(Server { id, class }) => (KEY, id.0, NO_SLOT, class),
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
            KEY => Item::Key(Server {
                id: ServerId(self.id),
                class: number,
            }),
            _ => Item::Null,
        }
    }
}

impl Target {
    /// Returns a group of targets, none of which may be a group itself.
    pub(crate) fn many(elements: Vec<Target>) -> Target {
        let first = elements.first().map_or(Item::Null, Target::first);
        let (first, rest) = (Packed::of(first), Rest::Group(elements));
        Target::Wide(Arc::new(Wide { first, rest }))
    }

    /// Returns the slot of the first object in the table of the reference's class.
    #[inline]
    pub(crate) fn slot(&self) -> u32 {
        match self {
            Target::One(packed) => packed.slot(),
            Target::Wide(wide) => {
                std::hint::cold_path();
                wide.first.slot()
            }
        }
    }

    /// Like `slot`, without a branch, for a fast path that may fail if there are several objects.
    #[inline]
    pub(crate) fn only_slot(&self) -> u32 {
        match self {
            Target::One(packed) => packed.slot(),
            Target::Wide(_) => NO_SLOT,
        }
    }

    #[inline]
    pub(crate) fn first(&self) -> Item {
        match self {
            Target::One(packed) => packed.item(),
            Target::Wide(wide) => wide.first.item(),
        }
    }

    /// Returns the elements, if this is a group.
    #[inline]
    pub(crate) fn group(&self) -> Option<&[Target]> {
        match self {
            Target::Wide(wide) if let Rest::Group(elements) = &wide.rest => Some(elements),
            _ => None,
        }
    }

    /// Returns the elements of a group, or else this target alone.
    #[inline]
    pub(crate) fn elements(&self) -> &[Target] {
        self.group().unwrap_or(std::slice::from_ref(self))
    }

    /// Returns the key that the first element refers to, if it refers to one.
    #[inline]
    pub(crate) fn key(&self) -> Option<&Text> {
        match self.elements().first()? {
            Target::Wide(wide) if let Rest::Key(key) = &wide.rest => Some(key),
            _ => None,
        }
    }

    #[inline]
    pub(crate) fn items(&self) -> impl ExactSizeIterator<Item = Item> {
        self.elements().iter().map(Target::first)
    }

    /// Formats the targets of the reference. Local objects are shown by id.
    pub(crate) fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.elements()
            .iter()
            .zip(0..)
            .try_for_each(|(element, place)| {
                if place > 0 {
                    f.write_str(" and ")?;
                }
                match element.first() {
                    Item::Null => f.write_str("null"),
                    Item::Local(handle) => write!(f, "#{}", handle.id),
                    Item::Server(server) => write!(f, "{}", server.id),
                    Item::Key(partition) => {
                        let key = element.key().map_or("", |key| key);
                        write!(f, "key {key:?} of {}", partition.id)
                    }
                }
            })
    }

    #[inline]
    fn order(&self, other: &Target) -> Ordering {
        match (self, other) {
            (Target::One(one), Target::One(other)) => {
                (one.kind(), one.id).cmp(&(other.kind(), other.id))
            }
            _ => self.order_of_elements(other),
        }
    }

    fn order_of_elements(&self, other: &Target) -> Ordering {
        self.identities().cmp(other.identities())
    }

    fn identities(&self) -> impl Iterator<Item = (Identity, Option<&Text>)> {
        let elements = self.elements().iter();
        elements.map(|element| (element.first().identity(), element.key()))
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

    pub(crate) fn key(partition: Server, key: Text) -> Ref<T> {
        crate::limits::make(KEY_BYTES);
        let (first, rest) = (Packed::of(Item::Key(partition)), Rest::Key(key));
        Ref::of(Target::Wide(Arc::new(Wide { first, rest })))
    }

    /// Returns a reference to all of `items`, in order. A single item gives a plain reference.
    #[must_use]
    pub fn group(items: Vec<Item>) -> Ref<T> {
        Ref::joined(items.into_iter().map(Ref::to))
    }

    /// Returns a reference to the first element of each of `references`.
    pub(crate) fn joined(references: impl Iterator<Item = Ref<T>>) -> Ref<T> {
        let mut elements = Vec::from_iter(references.map(|it| it.first_element().target));
        match elements.len() {
            1 => Ref::of(elements.swap_remove(0)),
            _ => Ref::of(Target::many(elements)),
        }
    }

    /// Returns a reference to only the first element, which may be null.
    pub(crate) fn first_element(&self) -> Ref<T> {
        let first = self.target.elements().first();
        first.cloned().map_or_else(Ref::null, Ref::of)
    }

    /// Returns a separate reference to each element.
    pub(crate) fn elements(&self) -> impl Iterator<Item = Ref<T>> {
        self.target.elements().iter().cloned().map(Ref::of)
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

    /// Returns a reference to only the first item, through which attributes can be accessed.
    #[inline(always)]
    #[must_use]
    pub fn narrowed(self) -> Ref<T> {
        Ref::of(Target::One(match self.target {
            Target::One(packed) => packed,
            Target::Wide(wide) => {
                std::hint::cold_path();
                wide.first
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
        let mut list = f.debug_list();
        for (identity, key) in self.target.identities() {
            list.entry(&identity).entries(key);
        }
        list.finish()
    }
}
