//! Corrupts the data on simulated disks.

use super::Drives;
use crate::faults::Kind;
use cmsl_base::random::Random;
use cmsl_storage::disk::{Disk, Simulated};

/// Size of a disk sector.
const BLOCK: usize = 512;

/// The file to corrupt is picked at random, with a weight equal to its number of blocks. This caps
/// the weight, so that small files are picked too.
const WEIGHT_MAX: usize = 8;

/// One block of a file. The last block may be shorter than `BLOCK`.
struct Place {
    disk: Simulated,
    file: String,
    from: usize,
}

impl Place {
    fn block(&self) -> Vec<u8> {
        let bytes = self.disk.bytes(&self.file).unwrap_or_default();
        bytes.into_iter().skip(self.from).take(BLOCK).collect()
    }

    /// Overwrites the block, without extending the file.
    fn put(&self, block: &[u8]) {
        let mut bytes = self.disk.bytes(&self.file).unwrap_or_default();
        let room = bytes.iter_mut().skip(self.from).take(BLOCK);
        room.zip(block).for_each(|(old, new)| *old = *new);
        self.disk.overwrite(&self.file, bytes);
    }
}

impl Drives {
    /// Corrupts a random block, in any file on this host.
    pub(crate) fn damage(&mut self, kind: Kind, random: &mut Random) {
        let Some(place) = self.any_block(random) else {
            return;
        };
        let mut block = place.block();
        match kind {
            Kind::Flip => {
                let bit = random.below((block.len() as u64 * 8).max(1));
                let byte = usize::try_from(bit / 8).unwrap_or(0);
                if let Some(byte) = block.get_mut(byte) {
                    *byte ^= 1 << (bit % 8);
                }
            }
            Kind::Corrupt => block.fill_with(|| random.bits().to_le_bytes()[0]),
            Kind::Misdirected => {
                let other = self.any_block(random);
                place.put(&[0; BLOCK]);
                if let Some(other) = other {
                    other.put(&block);
                }
                return;
            }
            _ => block.fill(0),
        }
        place.put(&block);
    }

    pub(crate) fn flip_fragment_bit(&mut self, random: &mut Random) {
        let mut only = Self {
            fragments: Some(self.fragments()),
            ..Self::default()
        };
        only.damage(Kind::Flip, random);
    }

    fn any_block(&self, random: &mut Random) -> Option<Place> {
        let mut files = Vec::new();
        for disk in self.disks() {
            for file in disk.list().unwrap_or_default() {
                let length = disk.bytes(&file).map_or(0, |bytes| bytes.len());
                let blocks = length.div_ceil(BLOCK);
                let times = blocks.min(WEIGHT_MAX);
                files.extend(std::iter::repeat_n((disk, file, blocks), times));
            }
        }
        if files.is_empty() {
            return None;
        }
        let chosen = usize::try_from(random.below(files.len() as u64)).ok()?;
        let (disk, file, blocks) = files.swap_remove(chosen);
        Some(Place {
            disk: disk.clone(),
            file,
            from: usize::try_from(random.below(blocks as u64)).ok()? * BLOCK,
        })
    }
}
