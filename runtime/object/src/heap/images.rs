//! The *before-images* of prepared atomic blocks.
//!
//! A participant applies the changes of a block before it knows the decision. Its delta begins with an
//! instruction to keep a copy of each object that it changes. The copies are ordinary objects, so garbage
//! collection, snapshots and changes of classes treat them like the others. A later instruction drops them,
//! and for an abort first copies them back. The root of a partition is never copied, because other keys
//! change it too: an abort removes the keys that the block has created.

use super::Heap;
use super::command::{DEFINED, Undo};
use crate::Damaged;
use crate::graph::{Decoder, END_OF_VALUES, Encoder};
use crate::reference::{Handle, Ref};
use crate::value::Text;
use cmsl_base::wire::{Wire, Writer};
use cmsl_client::call::atomic::BlockId;
use imbl::OrdMap;
use std::sync::Arc;

/// Tags in a delta. The first also precedes the images in a snapshot.
pub(super) const KEEP: u8 = 4;
pub(super) const RELEASE: u8 = 5;

/// The before-images and the new keys of one prepared block.
#[derive(Clone, Default)]
struct Images {
    /// Each changed object and its copy, oldest first.
    pairs: Vec<(Handle, Handle)>,
    new_keys: Vec<String>,
}

/// The images of all prepared blocks. Cloning takes constant time.
#[derive(Clone, Default)]
pub(super) struct AllImages(Option<OrdMap<BlockId, Arc<Images>>>);

/// The images in a snapshot, whose objects follow later.
pub(super) type Unresolved = Vec<(BlockId, Vec<String>, Vec<Option<u64>>)>;

/// An instruction to copy the objects with these ids to consecutive new ones.
pub(super) struct Keep {
    block: BlockId,
    new_key: Option<String>,
    first_copy: u64,
    originals: Vec<u64>,
}

cmsl_base::wire_struct!(Keep, 4, { block, new_key, first_copy, originals });

impl AllImages {
    fn iter(&self) -> impl Iterator<Item = (&BlockId, &Arc<Images>)> {
        self.0.iter().flatten()
    }

    fn of(&self, block: BlockId) -> Option<&Arc<Images>> {
        self.0.as_ref()?.get(&block)
    }

    /// Returns the objects that garbage collection must keep.
    pub(super) fn handles(&self) -> impl Iterator<Item = Handle> {
        let pairs = self.iter().flat_map(|(_, images)| &images.pairs);
        pairs.flat_map(|&pair| <[Handle; 2]>::from(pair))
    }

    /// Appends the images to a snapshot, if there are any.
    pub(super) fn write(&self, to: &mut Encoder) {
        for (block, images) in self.iter() {
            to.out().u8(KEEP);
            block.write(to.out());
            images.new_keys.write(to.out());
            to.out().length(2 * images.pairs.len());
            for handle in images.pairs.iter().flat_map(|&it| <[Handle; 2]>::from(it)) {
                to.reference::<()>(&Ref::local(handle));
            }
        }
    }

    /// Reads the images of a snapshot, and the end of its values.
    pub(super) fn read(from: &mut Decoder<'_>) -> Result<Unresolved, Damaged> {
        let mut all = Vec::new();
        loop {
            match from.reader().u8()? {
                END_OF_VALUES => return Ok(all),
                KEEP => {
                    let (block, new_keys) = from.reader().value()?;
                    let ids = (0..from.reader().count(1)?).map(|_| from.root());
                    all.push((block, new_keys, ids.collect::<Result<_, _>>()?));
                }
                _ => {
                    return Err(Damaged::new(
                        "a snapshot does not start with its root object",
                    ));
                }
            }
        }
    }
}

fn missing() -> Damaged {
    Damaged::new("an object of a prepared block does not exist")
}

impl Heap {
    /// Makes the following transactions keep images for this block, or ends that.
    pub(crate) fn keep_images(&mut self, block: Option<BlockId>) {
        self.preparing = block;
    }

    /// Returns the keys that prepared blocks have created.
    pub(crate) fn tentative_keys(&self) -> impl Iterator<Item = &str> {
        let keys = self.images.iter().flat_map(|(_, images)| &images.new_keys);
        keys.map(String::as_str)
    }

    /// Returns the copy that an abort would restore, for the id of each object that a block has changed.
    pub(crate) fn before_images(&self) -> std::collections::BTreeMap<u64, Handle> {
        let pairs = self.images.iter().flat_map(|(_, images)| &images.pairs);
        pairs.map(|&(original, copy)| (original.id, copy)).collect()
    }

    pub(super) fn resolve_images(&mut self, all: Unresolved) -> Result<(), Damaged> {
        for (block, new_keys, ids) in all {
            let handle = |id: Option<u64>| self.ids.at(id?);
            let pairs = ids.as_chunks().0.iter().map(|&[original, copy]| {
                let pair = handle(original).zip(handle(copy));
                pair.filter(|(one, other)| one.table == other.table)
            });
            let pairs = pairs.collect::<Option<_>>().ok_or_else(missing)?;
            let images = Arc::new(Images { pairs, new_keys });
            self.images.0.get_or_insert_default().insert(block, images);
        }
        Ok(())
    }

    /// Writes the instruction for the running transaction, if it belongs to a block that is being prepared.
    pub(super) fn plan_images(&mut self, undo: &Undo, edits: &mut Encoder) -> Option<Keep> {
        let block = self.preparing?;
        let root = self.partition().and(self.root).map(|it| it.id);
        let kept = self.images.of(block).map_or(&[][..], |it| &it.pairs);
        let kept = std::collections::BTreeSet::from_iter(kept.iter().map(|it| it.0.id));
        let saved = undo.saved.iter().map(|(handle, _)| *handle);
        let is_new_key = saved.clone().any(|it| Some(it.id) == root);
        let originals = saved.filter(|it| Some(it.id) != root && !kept.contains(&it.id));
        let keep = Keep {
            block,
            new_key: self.key().filter(|_| is_new_key).map(ToString::to_string),
            first_copy: self.allocator.next_id,
            originals: originals.map(|it| it.id).collect(),
        };
        self.allocator.next_id += keep.originals.len() as u64;
        edits.out().u8(KEEP);
        keep.write(edits.out());
        Some(keep)
    }

    /// Performs an instruction. The objects are copied as `undo` has saved them, or else as they are. The
    /// copies are left among the young objects.
    pub(super) fn copy_images(&mut self, keep: Keep, undo: Option<&Undo>) -> Result<(), Damaged> {
        let mut images = self
            .images
            .of(keep.block)
            .map(|it| Images::clone(it))
            .unwrap_or_default();
        images.new_keys.extend(keep.new_key);
        for (id, place) in keep.originals.into_iter().zip(0..) {
            let original = self.ids.at(id).ok_or_else(missing)?;
            let saved = undo.and_then(|undo| {
                let found = undo.saved.binary_search_by_key(&id, |it| it.0.id);
                Some(&*undo.saved[found.ok()?].1)
            });
            let object = saved
                .or_else(|| self.object(original))
                .ok_or_else(missing)?
                .copied();
            let id = keep.first_copy.saturating_add(place);
            if self.ids.at(id).is_some() {
                return Err(Damaged::new("a copy has the id of another object"));
            }
            let copy = self.reserve(id, original.table)?;
            self.fill_slot(copy, object);
            images.pairs.push((original, copy));
        }
        self.change_images().insert(keep.block, Arc::new(images));
        Ok(())
    }

    fn change_images(&mut self) -> &mut OrdMap<BlockId, Arc<Images>> {
        if let Some(recording) = &mut self.recording {
            let before = &mut recording.undo.images;
            before.get_or_insert_with(|| self.images.clone());
        }
        self.images.0.get_or_insert_default()
    }

    /// Drops the images of a block, after restoring them if `restores`. Pushes an undo record, and returns
    /// the delta.
    pub(crate) fn release_images(&mut self, block: BlockId, restores: bool) -> Vec<u8> {
        let mut delta = Writer::new();
        if self.images.of(block).is_some() {
            delta.u8(DEFINED);
            delta.varint(self.allocator.next_id);
            cmsl_base::tagged!(delta, RELEASE, &block, &restores);
            delta.u8(END_OF_VALUES);
        }
        let applied = self.apply(delta.as_slice());
        assert_eq!(applied, Ok(()), "the images of a block should be intact");
        delta.into_bytes()
    }

    /// Reads the rest of a `RELEASE` instruction, and performs it.
    pub(super) fn perform_release(decoder: &mut Decoder<'_>) -> Result<(), Damaged> {
        let (block, restores): (BlockId, bool) = decoder.reader().value()?;
        let heap = decoder.heap();
        let images = heap.change_images().remove(&block).ok_or_else(missing)?;
        if !restores {
            return Ok(());
        }
        for &(original, copy) in &images.pairs {
            let object = heap.object(copy).ok_or_else(missing)?.copied();
            heap.change(original).ok_or_else(missing)?;
            heap.fill_slot(original, object);
        }
        for key in &images.new_keys {
            heap.store_key(Text::from(key.as_str()), None);
        }
        Ok(())
    }
}
