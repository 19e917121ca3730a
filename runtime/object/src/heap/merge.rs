//! Applies several deltas that were all made on one *base* state, like those of the cells of a register.
//!
//! Each of them numbers its new objects and definitions from those of the base on.

use super::Heap;

/// The extent of a base state.
#[derive(Clone, Copy)]
pub(crate) struct Base {
    next_id: u64,
    definitions: usize,
}

/// Moves the ids of a delta's new objects behind those of earlier deltas.
#[derive(Clone, Copy)]
pub(crate) struct Renumbering {
    first: u64,
    distance: u64,
}

impl Heap {
    pub(crate) fn base(&self) -> Base {
        Base {
            next_id: self.allocator.next_id,
            definitions: self.definitions.count(),
        }
    }

    /// Prepares for a delta that was made on `base`.
    pub(crate) fn merge_onto(&mut self, base: Base) {
        self.definitions.truncate(base.definitions);
        self.renumbering = Some(Renumbering {
            first: base.next_id,
            distance: self.allocator.next_id - base.next_id,
        });
    }

    /// Returns the id here of an object in a delta or a snapshot.
    #[inline]
    pub(crate) fn renumbered(&self, id: u64) -> u64 {
        match self.renumbering {
            Some(Renumbering { first, distance }) if id >= first => id.saturating_add(distance),
            Some(_) | None => id,
        }
    }
}
