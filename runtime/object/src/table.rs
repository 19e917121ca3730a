//! Copy-on-write storage for the objects of one class, or of one class hierarchy.
//!
//! An object's index in its table is its *slot*. Slots are grouped in blocks, which a clone of the
//! table shares, so cloning a table for a snapshot is cheap. The first write to an object after a clone
//! copies one block, regardless of the size of the table.
//!
//! An object is *writable* if the running command has created it or saved its old value. Only then can
//! generated code write to it without asking the heap.

use super::class::{Class, Object};
use super::reference::Handle;
use std::any::Any;
use std::num::NonZeroU64;
use triomphe::Arc;

/// Number of slots per block. Larger blocks make clones cheaper and first writes more expensive.
pub(crate) const BLOCK_SLOTS: usize = 256;

/// The type of a table's objects: a class, or an enum of the classes of a hierarchy.
pub trait Row: Clone + Send + Sync + 'static {
    /// Whether the table keeps its first block apart. A virtual call finds its object several times, and
    /// LLVM merges those lookups only if there is one kind of block.
    const HAS_NEAR_BLOCK: bool = false;

    fn object(&self) -> &dyn Object;
    fn object_mut(&mut self) -> &mut dyn Object;
    fn boxed(self) -> Box<dyn Object>;

    /// # Errors
    /// Returns the object if its class does not belong in this table.
    fn unboxed(object: Box<dyn Object>) -> Result<Self, Box<dyn Any>>;
}

impl<T: Class> Row for T {
    const HAS_NEAR_BLOCK: bool = true;

    fn object(&self) -> &dyn Object {
        self
    }

    fn object_mut(&mut self) -> &mut dyn Object {
        self
    }

    fn boxed(self) -> Box<dyn Object> {
        Box::new(self)
    }

    fn unboxed(object: Box<dyn Object>) -> Result<Self, Box<dyn Any>> {
        (object as Box<dyn Any>).downcast().map(|object| *object)
    }
}

/// The row of the table for all classes that have no table of their own.
pub(crate) struct Boxed(pub Box<dyn Object>);

impl Clone for Boxed {
    fn clone(&self) -> Self {
        Self(self.0.copied())
    }
}

impl Row for Boxed {
    const HAS_NEAR_BLOCK: bool = true;

    fn object(&self) -> &dyn Object {
        &*self.0
    }

    fn object_mut(&mut self) -> &mut dyn Object {
        &mut *self.0
    }

    fn boxed(self) -> Box<dyn Object> {
        self.0
    }

    fn unboxed(object: Box<dyn Object>) -> Result<Self, Box<dyn Any>> {
        Ok(Self(object))
    }
}

#[derive(Clone)]
struct Entry<R> {
    /// The object's id, followed by a bit that is set while it is writable.
    tag: NonZeroU64,
    row: R,
}

#[inline]
fn tag(handle: Handle, is_writable: bool) -> NonZeroU64 {
    NonZeroU64::new(handle.id << 1 | u64::from(is_writable)).unwrap_or(NonZeroU64::MAX)
}

type Block<R> = Arc<[Option<Entry<R>>]>;

/// Returns a block of `length` slots that starts with copies of `entries`.
fn block_of<R: Clone>(entries: &[Option<Entry<R>>], length: usize) -> Block<R> {
    let slots = (0..length).map(|slot| match slot < entries.len() {
        true => entries[slot].clone(),
        false => None,
    });
    Arc::from_header_and_iter((), slots).into()
}

/// The methods are compiled once for each class of a program, so they avoid iterator adapters.
#[derive(Clone)]
pub struct Table<R> {
    /// The first block, if it is kept apart. Most tables have no other, and reach it without a lookup.
    near: Block<R>,
    /// By block number. An empty block takes the place of `near`.
    blocks: Vec<Block<R>>,
}

impl<R: Clone> Default for Table<R> {
    fn default() -> Self {
        Self {
            near: block_of(&[], 0),
            blocks: Vec::new(),
        }
    }
}

impl<R: Row> Table<R> {
    #[inline]
    fn in_slot(&self, slot: u32) -> Option<&Entry<R>> {
        if R::HAS_NEAR_BLOCK
            && let Some(entry) = self.near.get(slot as usize)
        {
            return entry.as_ref();
        }
        let block = self.blocks.get(slot as usize / BLOCK_SLOTS)?;
        block.get(slot as usize % BLOCK_SLOTS)?.as_ref()
    }

    /// Returns a slot for writing, unless it does not exist or is shared.
    #[inline]
    fn own_slot(&mut self, slot: u32) -> Option<&mut Option<Entry<R>>> {
        if R::HAS_NEAR_BLOCK && (slot as usize) < self.near.len() {
            return Arc::get_mut(&mut self.near)?.get_mut(slot as usize);
        }
        let block = self.blocks.get_mut(slot as usize / BLOCK_SLOTS)?;
        Arc::get_mut(block)?.get_mut(slot as usize % BLOCK_SLOTS)
    }

    /// Finds nothing if the object has been removed, even if another has its slot.
    fn entry(&self, handle: Handle) -> Option<&Entry<R>> {
        match self.in_slot(handle.slot) {
            Some(entry) if entry.tag.get() >> 1 == handle.id => Some(entry),
            _ => None,
        }
    }

    #[inline]
    fn slot_mut(&mut self, slot: u32) -> &mut Option<Entry<R>> {
        if self.own_slot(slot).is_none() {
            self.make_own(slot as usize);
        }
        self.own_slot(slot).expect("the slot should have been made")
    }

    /// Replaces the block of a slot with one that is unique and long enough. Only the first block
    /// starts short, so that a table with few objects is small.
    #[cold]
    fn make_own(&mut self, slot: usize) {
        let block = self.block_mut(slot);
        let length = (slot + 1).next_power_of_two().min(BLOCK_SLOTS);
        *block = block_of(block, length.max(block.len()));
    }

    fn block_mut(&mut self, slot: usize) -> &mut Block<R> {
        let index = slot / BLOCK_SLOTS;
        if R::HAS_NEAR_BLOCK && index == 0 {
            return &mut self.near;
        }
        while self.blocks.len() <= index {
            self.blocks.push(block_of(&[], 0));
        }
        &mut self.blocks[index]
    }

    #[inline]
    #[must_use]
    pub fn at(&self, slot: u32) -> Option<&R> {
        Some(&self.in_slot(slot)?.row)
    }

    /// Returns the object only if it is writable.
    #[inline]
    pub fn at_mut(&mut self, slot: u32) -> Option<&mut R> {
        let entry = self.own_slot(slot)?.as_mut()?;
        (entry.tag.get() & 1 == 1).then_some(&mut entry.row)
    }

    /// Stores a writable object.
    #[inline(always)]
    pub fn insert(&mut self, handle: Handle, row: R) {
        let tag = tag(handle, true);
        match self.slot_mut(handle.slot) {
            // With nothing to drop first, the row is built in place.
            free @ None => *free = Some(Entry { tag, row }),
            Some(entry) => *entry = Entry { tag, row },
        }
    }
}

/// A table, regardless of the type of its objects.
pub trait AnyTable: Send + Sync {
    fn object(&self, handle: Handle) -> Option<&dyn Object>;
    fn is_writable(&self, handle: Handle) -> bool;
    /// Sets whether an object is writable, and returns it.
    fn set_writable(&mut self, handle: Handle, is_writable: bool) -> Option<&mut dyn Object>;
    /// Stores a writable object. Returns false if its class does not belong in this table.
    fn put(&mut self, handle: Handle, object: Box<dyn Object>) -> bool;
    fn take(&mut self, handle: Handle) -> Option<Box<dyn Object>>;
    /// Drops an object, and returns its size.
    fn remove(&mut self, handle: Handle) -> Option<usize>;
    /// Removes some objects of one block, and returns their memory so that another thread can free it.
    /// `is_emptied` says that the block has no others.
    fn detach(&mut self, handles: &[Handle], is_emptied: bool) -> Box<dyn Send>;
    /// Visits the id and the slot of each object.
    fn each(&self, visit: &mut dyn FnMut(u64, u32));
    fn frozen(&self) -> Box<dyn AnyTable>;
}

impl<R: Row> AnyTable for Table<R> {
    #[inline]
    fn object(&self, handle: Handle) -> Option<&dyn Object> {
        Some(self.entry(handle)?.row.object())
    }

    #[inline]
    fn is_writable(&self, handle: Handle) -> bool {
        matches!(self.entry(handle), Some(entry) if entry.tag.get() & 1 == 1)
    }

    fn set_writable(&mut self, handle: Handle, is_writable: bool) -> Option<&mut dyn Object> {
        self.entry(handle)?;
        let entry = self.slot_mut(handle.slot).as_mut()?;
        entry.tag = tag(handle, is_writable);
        Some(entry.row.object_mut())
    }

    fn put(&mut self, handle: Handle, object: Box<dyn Object>) -> bool {
        R::unboxed(object)
            .map(|row| self.insert(handle, row))
            .is_ok()
    }

    fn take(&mut self, handle: Handle) -> Option<Box<dyn Object>> {
        self.entry(handle)?;
        Some(self.slot_mut(handle.slot).take()?.row.boxed())
    }

    fn remove(&mut self, handle: Handle) -> Option<usize> {
        let bytes = size_of_val(self.entry(handle)?.row.object());
        match self.own_slot(handle.slot) {
            Some(slot) => *slot = None,
            None => *self.slot_mut(handle.slot) = None,
        }
        Some(bytes)
    }

    fn detach(&mut self, handles: &[Handle], is_emptied: bool) -> Box<dyn Send> {
        let block = self.block_mut(handles[0].slot as usize);
        let copy = block_of(block, if is_emptied { 0 } else { block.len() });
        let old = std::mem::replace(block, copy);
        if !is_emptied {
            for handle in handles {
                *self.slot_mut(handle.slot) = None;
            }
        }
        Box::new(old)
    }

    fn each(&self, visit: &mut dyn FnMut(u64, u32)) {
        for slot in 0..self.blocks.len().max(1) * BLOCK_SLOTS {
            if let Some(entry) = self.in_slot(slot as u32) {
                visit(entry.tag.get() >> 1, slot as u32);
            }
        }
    }

    fn frozen(&self) -> Box<dyn AnyTable> {
        Box::new(self.clone())
    }
}
