//! The settled state of a heap at one moment, while the heap goes on.
//!
//! It shares all objects with the heap, which copies those that it changes from then on. So it is
//! taken in next to no time, and written down or hashed on another thread.

use super::arena::{Arena, Shared};
use super::class::Object;
use super::definition::{Classes, Definitions};
use super::graph::Encoder;
use super::heap::{DEFINED, Heap};
use super::reference::{Handle, Ref};
use crate::message::Digest;
use crate::thread;
use crate::wire::{Writer, checksum_from};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

/// To write so many down takes about a tenth of a millisecond.
const OBJECTS_EACH: u32 = 128;
/// To hash so many bytes takes less.
const HASHED_BYTES: usize = 256 << 10;

/// The hash of what may be much.
fn hash(bytes: &[u8]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    for piece in bytes.chunks(HASHED_BYTES) {
        hasher.update(piece);
        thread::let_others_go_first();
    }
    hasher.finalize().into()
}

/// The state, not yet as bytes.
pub(crate) struct Committed {
    objects: Arena,
    /// The objects that unsettled commands changed, as they were.
    before: BTreeMap<u32, Shared>,
    root: Option<Handle>,
    /// One past the highest id in it.
    next_id: u64,
    /// The definitions to which later deltas refer; more may have come since.
    definitions: Definitions,
    defined: usize,
    classes: Arc<Classes>,
}

impl Heap {
    /// The state without the commands that are not settled.
    pub(crate) fn committed(&self) -> Committed {
        let mut before = BTreeMap::new();
        for record in self.undo.iter().rev() {
            let saved = record.saved.iter();
            before.extend(saved.map(|(slot, (_, object))| (*slot, Arc::clone(object))));
        }
        let oldest = self.undo.front();
        Committed {
            objects: self.objects.clone(),
            before,
            root: oldest
                .map_or(self.root(), |oldest| oldest.root.as_ref())
                .cloned(),
            next_id: oldest.map_or(self.next_id, |oldest| oldest.first_new),
            definitions: self.definitions.clone(),
            defined: oldest.map_or(self.definitions.count(), |oldest| oldest.defined),
            classes: Arc::clone(&self.classes),
        }
    }
}

impl Committed {
    /// Appends all of it, for [`Heap::with_snapshot`].
    pub(crate) fn snapshot(&self, mut out: Writer) -> Vec<u8> {
        out.u8(DEFINED);
        out.varint(self.next_id);
        self.definitions.write_first(self.defined, &mut out);
        self.write(out).0
    }

    /// The objects alone: the same bytes on every replica.
    pub(crate) fn objects(&self) -> Vec<u8> {
        self.write(Writer::new()).0
    }

    /// What identifies the objects.
    pub(crate) fn digest(&self) -> Digest {
        let (objects, parts) = self.write(Writer::new());
        Digest {
            hash: hash(&objects),
            bytes: objects.len() as u64,
            parts: parts.named(&self.classes),
        }
    }

    /// Appends the objects. State that cannot be encoded (a class with Rust objects is never
    /// replicated) has no bytes.
    fn write(&self, out: Writer) -> (Vec<u8>, Parts) {
        let mut encoder = Encoder::state(0, Definitions::none(&self.classes));
        *encoder.out() = out;
        encoder.parts = Some(Parts::default());
        encoder.reference::<()>(&match &self.root {
            Some(root) => Ref::local(Arc::clone(root)),
            None => Ref::null(),
        });
        let count = Cell::new(0_u32);
        let objects = encoder.finish(
            |handle| {
                count.set(count.get().wrapping_add(1));
                if count.get().is_multiple_of(OBJECTS_EACH) {
                    thread::let_others_go_first();
                }
                self.object(handle)
            },
            |name| self.classes.number(name),
        );
        let parts = encoder.parts.unwrap_or_default();
        (objects.unwrap_or_default(), parts)
    }

    fn object(&self, handle: &Handle) -> Option<&dyn Object> {
        let object = self.before.get(&handle.slot);
        let object = object.or_else(|| self.objects.at(handle.slot));
        object.map(AsRef::as_ref)
    }

    /// One past the highest id in it.
    pub(crate) fn next_id(&self) -> u64 {
        self.next_id
    }
}

/// Checksums of each attribute over all objects of its class, to find the one that differs where
/// two states do.
#[derive(Default)]
pub(super) struct Parts(BTreeMap<u32, Vec<u32>>);

impl Parts {
    /// Encodes the attributes of one more object.
    pub(super) fn with(mut self, class: u32, object: &dyn Object, out: &mut Encoder) -> Self {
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

    /// With the names of the attributes, and of their classes.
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
