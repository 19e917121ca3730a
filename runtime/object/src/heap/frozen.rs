//! A point-in-time view of a heap's committed state.
//!
//! The view shares all objects with the heap, which copies an object before changing it. Creating a
//! view is therefore cheap, and it can be encoded or hashed on another thread while the heap
//! changes.

use super::images::AllImages;
use super::{DEFINED, Heap, Outdated};
use crate::class::Object;
use crate::definition::{Classes, Definitions};
use crate::graph::{Encoder, OldForms};
use crate::reference::{Handle, Ref};
use crate::table::AnyTable;
use cmsl_base::wire::{Writer, checksum_from};
use cmsl_base::{large, thread};
use cmsl_client::message::Digest;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Number of objects encoded between two yields of the thread. They take about 0.1 ms.
const OBJECTS_PER_YIELD: u32 = 128;
/// Number of bytes hashed between two yields of the thread. They take less than 0.1 ms.
const HASHED_BYTES: usize = 256 << 10;
/// A background thread encodes a state of more than this size into [large buffers](large::growable).
const SMALL_BYTES_MAX: usize = 1 << 20;

/// Hashes a possibly large buffer, yielding the thread at intervals.
fn hash(bytes: &[u8]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    for piece in bytes.chunks(HASHED_BYTES) {
        hasher.update(piece);
        thread::yield_if_low_priority();
    }
    hasher.finalize().into()
}

/// The committed state, not yet encoded.
pub(crate) struct Committed {
    /// By table number.
    pub(super) tables: Vec<Box<dyn AnyTable>>,
    /// The committed values of the objects that uncommitted commands have changed, by id.
    before: BTreeMap<u64, Box<dyn Object>>,
    pub(super) root: Option<Handle>,
    pub(super) images: AllImages,
    /// One more than the highest id in the state.
    next_id: u64,
    /// The class definitions (stored attribute names and types) that later deltas refer to by
    /// index. Only the first `defined` of them are committed.
    definitions: Definitions,
    defined: usize,
    /// The classes that another program has stored.
    outdated: Outdated,
    classes: Arc<Classes>,
}

impl Heap {
    /// Captures the state without the uncommitted commands.
    pub(crate) fn committed(&self) -> Committed {
        self.without_newest(self.undo.len())
    }

    /// Captures the state without the changes of the newest `count` undo records.
    pub(crate) fn without_newest(&self, count: usize) -> Committed {
        let mut records = self.undo.range(self.undo.len().saturating_sub(count)..);
        let mut before = BTreeMap::new();
        for (handle, object) in records.clone().flat_map(|record| &record.saved) {
            before.entry(handle.id).or_insert_with(|| object.copied());
        }
        let images = records.clone().find_map(|record| record.images.as_ref());
        let oldest = records.next();
        let tables = (0..).zip(&self.allocator.slots);
        let defined = oldest.map_or(self.definitions.count(), |oldest| oldest.defined);
        Committed {
            tables: tables
                .map(|(number, _)| self.table(number).frozen())
                .collect(),
            before,
            images: images.unwrap_or(&self.images).clone(),
            root: oldest.map_or(self.root, |oldest| oldest.root),
            next_id: oldest.map_or(self.allocator.next_id, |oldest| oldest.first_new),
            definitions: self.definitions.clone(),
            defined,
            outdated: self.outdated_at(defined),
            classes: Arc::clone(&self.classes),
        }
    }
}

impl Committed {
    /// Appends a complete snapshot, for [`Heap::load_snapshot`].
    pub(crate) fn snapshot(&self, mut out: Writer) -> Vec<u8> {
        out.u8(DEFINED);
        out.varint(self.next_id);
        self.definitions.write_first(self.defined, &mut out);
        self.write(out, true).0
    }

    /// Encodes only the objects. The bytes are the same on every replica.
    pub(crate) fn objects(&self) -> Vec<u8> {
        self.write(Writer::new(), false).0
    }

    /// Returns the hash, the size and the per-attribute checksums of the encoded objects.
    pub(crate) fn digest(&self) -> Digest {
        let (objects, parts) = self.write(Writer::new(), false);
        let (hash, bytes) = (hash(&objects), objects.len() as u64);
        large::free(objects);
        Digest {
            hash,
            bytes,
            parts: parts.named(&self.classes),
        }
    }

    /// Appends the objects to `out`. Returns no bytes if the state cannot be encoded.
    fn write(&self, out: Writer, is_snapshot: bool) -> (Vec<u8>, AttributeChecksums) {
        let new_encoder = || {
            let mut encoder = Encoder::state(0, Definitions::none(&self.classes));
            encoder.old_forms = OldForms::new(&self.outdated, is_snapshot);
            encoder
        };
        let (mut encoder, prefix_bytes) = (new_encoder(), out.len());
        *encoder.out() = out;
        if !thread::is_low_priority() {
            return self.encode(&mut encoder);
        }
        // The size of the state is unknown, so start again if it turns out to need large buffers.
        encoder.stop_at(SMALL_BYTES_MAX);
        let (begun, parts) = self.encode(&mut encoder);
        if begun.len() <= SMALL_BYTES_MAX {
            return (begun, parts);
        }
        let mut encoder = new_encoder();
        encoder.enlarge();
        encoder.out().raw(&begun[..prefix_bytes]);
        let (mut objects, parts) = self.encode(&mut encoder);
        large::shrink(&mut objects);
        encoder.free();
        (objects, parts)
    }

    fn encode(&self, encoder: &mut Encoder) -> (Vec<u8>, AttributeChecksums) {
        encoder.parts = Some(AttributeChecksums::default());
        encoder.reference::<()>(&self.root.map_or_else(Ref::null, Ref::local));
        self.images.write(encoder);
        let count = Cell::new(0_u32);
        let objects = encoder.finish(
            &|handle| {
                count.set(count.get().wrapping_add(1));
                if count.get().is_multiple_of(OBJECTS_PER_YIELD) {
                    thread::yield_if_low_priority();
                }
                self.object(handle)
            },
            &self.classes,
        );
        let parts = encoder.parts.take().unwrap_or_default();
        (objects.unwrap_or_default(), parts)
    }

    pub(super) fn object(&self, handle: Handle) -> Option<&dyn Object> {
        let saved = self.before.get(&handle.id).map(AsRef::as_ref);
        saved.or_else(|| self.tables.get(usize::from(handle.table))?.object(handle))
    }

    /// Returns one more than the highest id in the state.
    pub(crate) fn next_id(&self) -> u64 {
        self.next_id
    }
}

/// A checksum of each attribute over all objects of its class. If two states diverge, these
/// identify the attribute that differs.
#[derive(Default)]
pub(crate) struct AttributeChecksums(BTreeMap<u32, Vec<u32>>);

impl AttributeChecksums {
    /// Encodes the attributes of `object`, and adds them to the checksums.
    pub(crate) fn with(mut self, class: u32, object: &dyn Object, out: &mut Encoder) -> Self {
        let sums = self.0.entry(class).or_default();
        let mut number = 0;
        object.all(&mut |attribute| {
            let begin = out.out().len();
            attribute.encode(out);
            if sums.len() <= number {
                sums.push(0);
            }
            if let Some(sum) = sums.get_mut(number) {
                let value = out.out().as_slice().get(begin..);
                *sum = checksum_from(*sum, value.unwrap_or_default());
            }
            number += 1;
        });
        self
    }

    /// Returns the checksums, labelled as `class.attribute`.
    fn named(self, classes: &Classes) -> Vec<(String, u64)> {
        let mut named = Vec::new();
        for (class, sums) in self.0 {
            let Some(info) = classes.at(class) else {
                continue;
            };
            let names = info.attributes.iter().map(|(name, _)| name);
            let all = names.zip(sums);
            named.extend(all.map(|(name, sum)| (format!("{}.{name}", info.name), sum.into())));
        }
        named
    }
}
