//! The map from object ids, which are the same on all replicas, to slots, which are indices into
//! the local heap. Ids are allocated sequentially, so the map stores them in blocks of consecutive
//! ids.

use std::collections::BTreeMap;

/// Number of ids per block.
const BLOCK: u64 = 16;
/// The slot value for an unused id.
const NOWHERE: u32 = u32::MAX;

#[derive(Default)]
pub(super) struct Ids {
    blocks: BTreeMap<u64, [u32; BLOCK as usize]>,
}

impl Ids {
    pub(super) fn at(&self, id: u64) -> Option<u32> {
        let slot = *self.blocks.get(&(id / BLOCK))?.get((id % BLOCK) as usize)?;
        (slot != NOWHERE).then_some(slot)
    }

    /// Sets the slot of an id, or removes the id if `slot` is `None`.
    pub(super) fn put(&mut self, id: u64, slot: Option<u32>) {
        if slot.is_none() && !self.blocks.contains_key(&(id / BLOCK)) {
            return;
        }
        let block = self.blocks.entry(id / BLOCK);
        let block = block.or_insert([NOWHERE; BLOCK as usize]);
        if let Some(place) = block.get_mut((id % BLOCK) as usize) {
            *place = slot.unwrap_or(NOWHERE);
        }
        if slot.is_none() && block.iter().all(|slot| *slot == NOWHERE) {
            self.blocks.remove(&(id / BLOCK));
        }
    }

    /// Removes all ids from `first` upwards, and returns their slots in id order.
    pub(super) fn take_from(&mut self, first: u64) -> Vec<u32> {
        let later = self.blocks.split_off(&first.div_ceil(BLOCK));
        let mut taken = Vec::new();
        if let Some(block) = self.blocks.get_mut(&(first / BLOCK)) {
            for place in block.iter_mut().skip((first % BLOCK) as usize) {
                taken.push(std::mem::replace(place, NOWHERE));
            }
        }
        taken.extend(later.into_values().flatten());
        taken.retain(|slot| *slot != NOWHERE);
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_found_until_they_are_removed() {
        let all = [1, 63, 64, 65, 127, 128, 1000];
        for first in 0..=1001 {
            let mut ids = Ids::default();
            for (id, slot) in all.into_iter().zip(0..) {
                ids.put(id, Some(slot));
            }
            ids.put(64, None);
            ids.put(5000, None);
            let taken = ids.take_from(first);
            let slots = all.into_iter().zip(0_u32..).filter(|(id, _)| *id != 64);
            let (later, before): (Vec<_>, Vec<_>) = slots.partition(|(id, _)| *id >= first);
            let later: Vec<u32> = later.into_iter().map(|(_, slot)| slot).collect();
            assert_eq!(taken, later);
            for id in 0..=1001 {
                let expected = before.iter().find(|(known, _)| *known == id);
                assert_eq!(ids.at(id), expected.map(|(_, slot)| *slot));
            }
        }
    }
}
