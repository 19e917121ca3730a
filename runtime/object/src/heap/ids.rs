//! The map from object ids, which are the same on all replicas, to their tables and slots in the local
//! heap. Ids are allocated sequentially, so the map stores them in blocks of consecutive ids.

use crate::reference::Handle;
use std::collections::BTreeMap;

/// Number of ids per block.
const BLOCK: u64 = 16;
/// The table number of an unused id.
const NOWHERE: u16 = u16::MAX;

struct Block {
    tables: [u16; BLOCK as usize],
    slots: [u32; BLOCK as usize],
}

#[derive(Default)]
pub(super) struct Ids {
    blocks: BTreeMap<u64, Box<Block>>,
}

impl Ids {
    pub(super) fn at(&self, id: u64) -> Option<Handle> {
        let (block, place) = (self.blocks.get(&(id / BLOCK))?, (id % BLOCK) as usize);
        let (table, slot) = (block.tables[place], block.slots[place]);
        (table != NOWHERE).then_some(Handle { id, slot, table })
    }

    pub(super) fn insert(&mut self, Handle { id, slot, table }: Handle) {
        let block = match self.blocks.last_entry() {
            // Most ids follow the previous one.
            Some(last) if *last.key() == id / BLOCK => last.into_mut(),
            _ => self.blocks.entry(id / BLOCK).or_insert_with(|| {
                Box::new(Block {
                    tables: [NOWHERE; BLOCK as usize],
                    slots: [0; BLOCK as usize],
                })
            }),
        };
        let place = (id % BLOCK) as usize;
        (block.tables[place], block.slots[place]) = (table, slot);
    }

    pub(super) fn remove(&mut self, id: u64) {
        let Some(block) = self.blocks.get_mut(&(id / BLOCK)) else {
            return;
        };
        block.tables[(id % BLOCK) as usize] = NOWHERE;
        if block.tables == [NOWHERE; BLOCK as usize] {
            self.blocks.remove(&(id / BLOCK));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_found_until_they_are_removed() {
        let all = [1, 63, 64, 65, 127, 128, 1000];
        let mut ids = Ids::default();
        for (id, slot) in all.into_iter().zip(0..) {
            ids.insert(Handle { id, slot, table: 3 });
        }
        ids.remove(64);
        ids.remove(5000);
        for id in 0..=1001 {
            let slot = all.iter().position(|known| *known == id && id != 64);
            let found = ids
                .at(id)
                .map(|handle| (handle.slot as usize, handle.table));
            assert_eq!(found, slot.map(|slot| (slot, 3)));
        }
        all.into_iter().for_each(|id| ids.remove(id));
        assert!(ids.blocks.is_empty());
    }
}
