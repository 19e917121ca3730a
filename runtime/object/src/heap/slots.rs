//! The allocation of a table's slots, and sets of slots for the garbage collector.

use crate::reference::Handle;
use crate::table::BLOCK_SLOTS;

const WORD_SLOTS: u32 = u64::BITS;

#[inline]
fn bit_of(slot: u32) -> (usize, u64) {
    ((slot / WORD_SLOTS) as usize, 1 << (slot % WORD_SLOTS))
}

#[derive(Default)]
pub(super) struct Slots {
    /// A bitmap of the slots in use.
    used: Vec<u64>,
    /// The indices of the words that have a free slot.
    open: Vec<u32>,
}

impl Slots {
    #[inline]
    pub(super) fn allocate(&mut self) -> u32 {
        let index = match self.open.last() {
            Some(index) => *index,
            None => self.grow(),
        };
        let word = &mut self.used[index as usize];
        let free = word.trailing_ones();
        *word |= 1 << free;
        if *word == u64::MAX {
            self.open.pop();
        }
        index * WORD_SLOTS + free
    }

    #[cold]
    fn grow(&mut self) -> u32 {
        let index = u32::try_from(self.used.len()).ok();
        let index = index.filter(|index| *index < u32::MAX / WORD_SLOTS);
        let index = index.expect("a table should have fewer than 2^32 objects");
        self.used.push(0);
        self.open.push(index);
        index
    }

    #[inline]
    pub(super) fn release(&mut self, slot: u32) {
        let (index, bit) = bit_of(slot);
        let word = &mut self.used[index];
        assert!(*word & bit != 0, "a slot should be released only once");
        if *word == u64::MAX {
            self.open.push(slot / WORD_SLOTS);
        }
        *word &= !bit;
    }

    pub(super) fn is_block_empty(&self, block: usize) -> bool {
        let words = BLOCK_SLOTS / WORD_SLOTS as usize;
        let mut words = self.used.iter().skip(block * words).take(words);
        words.all(|word| *word == 0)
    }
}

/// A set of objects.
#[derive(Default)]
pub(crate) struct Marks(Vec<Vec<u64>>);

impl Marks {
    /// Returns whether the object was not marked before.
    #[inline]
    pub(crate) fn insert(&mut self, handle: Handle) -> bool {
        let (table, (index, bit)) = (usize::from(handle.table), bit_of(handle.slot));
        if self.0.get(table).is_none_or(|words| words.len() <= index) {
            self.grow(table, index);
        }
        let word = &mut self.0[table][index];
        let is_new = *word & bit == 0;
        *word |= bit;
        is_new
    }

    #[cold]
    fn grow(&mut self, table: usize, index: usize) {
        if self.0.len() <= table {
            self.0.resize(table + 1, Vec::new());
        }
        self.0[table].resize(index + 1, 0);
    }

    /// Returns whether the object was marked.
    #[inline]
    pub(super) fn remove(&mut self, handle: Handle) -> bool {
        let (index, bit) = bit_of(handle.slot);
        let words = self.0.get_mut(usize::from(handle.table));
        words
            .and_then(|words| words.get_mut(index))
            .is_some_and(|word| {
                let was_marked = *word & bit != 0;
                *word &= !bit;
                was_marked
            })
    }
}
