//! Copy-on-write storage for the objects of a heap. An object's index in the arena is its *slot*.
//!
//! Objects are grouped in blocks, and a clone of the arena shares both blocks and objects with the
//! original, so cloning the arena for a snapshot is cheap. The first write to an object after a
//! clone copies one block of pointers and that object, regardless of the size of the heap.

use super::class::Object;
use std::sync::Arc;

/// Number of objects per block. Larger blocks make clones cheaper and first writes more expensive.
const BLOCK: usize = 256;

/// An object that may be shared with clones of the arena and with undo records.
pub(crate) type Shared = Arc<dyn Object>;

#[derive(Clone, Default)]
pub(crate) struct Arena {
    blocks: Vec<Arc<Vec<Option<Shared>>>>,
}

/// Returns the object for writing, after replacing it with a private copy if it is shared.
pub(crate) fn own(object: &mut Shared) -> Option<&mut (dyn Object + 'static)> {
    if Arc::get_mut(object).is_none() {
        *object = object.copied();
    }
    Arc::get_mut(object)
}

impl Arena {
    pub(crate) fn at(&self, place: u32) -> Option<&Shared> {
        let place = place as usize;
        self.blocks.get(place / BLOCK)?.get(place % BLOCK)?.as_ref()
    }

    /// Returns the object in this slot for writing, copying it first if it is shared.
    pub(crate) fn change(&mut self, place: u32) -> Option<&mut dyn Object> {
        let object = own(self.place(place)?.as_mut()?)?;
        Some(object)
    }

    /// Replaces the content of a slot, and returns the previous content.
    pub(crate) fn put(&mut self, place: u32, object: Option<Shared>) -> Option<Shared> {
        let blocks = self.blocks.len().max(place as usize / BLOCK + 1);
        self.blocks.resize_with(blocks, Arc::default);
        std::mem::replace(self.place(place)?, object)
    }

    fn place(&mut self, place: u32) -> Option<&mut Option<Shared>> {
        let place = place as usize;
        let block = Arc::make_mut(self.blocks.get_mut(place / BLOCK)?);
        if block.len() <= place % BLOCK {
            block.resize(place % BLOCK + 1, None);
        }
        block.get_mut(place % BLOCK)
    }
}
