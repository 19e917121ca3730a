//! Garbage collection by trial deletion. It is exact, collects cycles, and needs no list of the
//! Rust locals that hold references.
//!
//! A reference to an object is a reference-counted *handle*. An object is referenced from outside
//! the heap if the reference count of its handle exceeds the number of references inside the heap.
//! Those objects are the roots, and every object that is unreachable from them is dropped.
//!
//! A list, map or set in the heap may share its tree nodes with a copy outside the heap, which the
//! handle counts do not reveal. All copies of a collection therefore share a reference-counted
//! marker, their [`Lineage`](crate::object::value::Lineage). While any copy is outside the heap, all
//! elements are treated as roots.

use super::heap::Heap;
use super::reference::Handle;
use super::tracer::{TraceEvent, Tracer};
use std::sync::Arc;

/// Minimum number of new objects between two regular collections.
pub(crate) const OBJECTS_MIN: usize = 4096;

/// Counts of the references that are stored inside the heap.
struct InternalCounts {
    /// Number of handles to each object, by slot.
    handles: Vec<usize>,
    /// For each lineage, sorted by address: the address, the number of copies inside the heap, and
    /// the total number of copies.
    lineages: Vec<(usize, usize, usize)>,
}

impl InternalCounts {
    /// Whether a copy with this lineage exists outside the heap.
    fn is_held(&self, lineage: usize) -> bool {
        let found = self
            .lineages
            .binary_search_by_key(&lineage, |known| known.0);
        let found = found.ok().and_then(|place| self.lineages.get(place));
        found.is_none_or(|(_, inside, holders)| holders > inside)
    }
}

impl Heap {
    /// Collects garbage if enough objects were created since the last collection.
    pub(crate) fn collect_if_due(&mut self) {
        // Do not collect while stored attributes that this program does not declare are being
        // skipped. Objects that only those attributes refer to look like garbage, but later
        // commands may still edit them.
        if self.made >= self.collect_at && self.surplus().is_none() {
            self.collect();
        }
    }

    /// Drops every object that is reachable neither from the server's root object nor from outside
    /// the heap.
    pub fn collect(&mut self) {
        let reached = self.reached(self.roots(&self.inside()));
        for (slot, is_reached) in (0..).zip(reached) {
            if !is_reached {
                drop(self.release(slot));
            }
        }
        self.collected();
    }

    /// Records that the heap has no garbage. The next collection is due when the heap has doubled.
    pub(super) fn collected(&mut self) {
        self.made = 0;
        self.collect_at = OBJECTS_MIN.max(self.count());
    }

    fn walk(&self, visit: &mut dyn FnMut(TraceEvent<'_>)) {
        for slot in 0..self.handles.len() {
            self.walk_one(slot, visit);
        }
    }

    fn walk_one(&self, slot: usize, visit: &mut dyn FnMut(TraceEvent<'_>)) {
        let slot = u32::try_from(slot).unwrap_or(u32::MAX);
        if let Some(object) = self.objects.at(slot) {
            let mut tracer = Tracer::new(visit);
            object.all(&mut |attribute| attribute.trace(&mut tracer));
        }
    }

    fn inside(&self) -> InternalCounts {
        // The contents of shared nodes are reported several times, so deduplicate them by address.
        let (mut handles, mut collections) = (Vec::new(), Vec::new());
        self.walk(&mut |met| match met {
            TraceEvent::Handle { handle, stored_at } => handles.push((stored_at, handle.slot)),
            TraceEvent::Enter {
                lineage,
                holders,
                stored_at,
            } => collections.push((stored_at, lineage, holders)),
            TraceEvent::Leave => {}
        });
        handles.sort_unstable();
        handles.dedup_by_key(|(stored_at, _)| *stored_at);
        let mut counts = vec![0; self.handles.len()];
        for (_, slot) in handles {
            if let Some(count) = counts.get_mut(slot as usize) {
                *count += 1;
            }
        }
        collections.sort_unstable();
        collections.dedup_by_key(|(stored_at, ..)| *stored_at);
        let lineages = collections.into_iter();
        let mut lineages: Vec<_> = lineages
            .map(|(_, one, holders)| (one, 1, holders))
            .collect();
        lineages.sort_unstable();
        lineages.dedup_by(|next, first| {
            let is_same = next.0 == first.0;
            first.1 += usize::from(is_same);
            is_same
        });
        InternalCounts {
            handles: counts,
            lineages,
        }
    }

    /// Returns, by slot, whether each object is referenced from outside the heap.
    fn roots(&self, inside: &InternalCounts) -> Vec<bool> {
        let handles = self.handles.iter().zip(&inside.handles);
        // One of the references is the heap's own table of handles.
        let is_held = |(handle, inside): (&Option<Handle>, &usize)| {
            let handle = handle.as_ref();
            handle.is_some_and(|handle| Arc::strong_count(handle) > 1 + inside)
        };
        let mut roots: Vec<bool> = handles.map(is_held).collect();
        let mut open: Vec<bool> = Vec::new();
        self.walk(&mut |met| match met {
            TraceEvent::Handle { handle, .. } => {
                if open.contains(&true)
                    && let Some(root) = roots.get_mut(handle.slot as usize)
                {
                    *root = true;
                }
            }
            TraceEvent::Enter { lineage, .. } => open.push(inside.is_held(lineage)),
            TraceEvent::Leave => {
                open.pop();
            }
        });
        roots
    }

    /// Extends the set `reached` with all objects reachable from it.
    fn reached(&self, mut reached: Vec<bool>) -> Vec<bool> {
        let roots = (0_usize..).zip(&reached);
        let mut waiting: Vec<usize> = roots.filter_map(|(slot, is)| is.then_some(slot)).collect();
        while let Some(slot) = waiting.pop() {
            self.walk_one(slot, &mut |met| {
                if let TraceEvent::Handle { handle, .. } = met
                    && let Some(is_reached) = reached.get_mut(handle.slot as usize)
                    && !std::mem::replace(is_reached, true)
                {
                    waiting.push(handle.slot as usize);
                }
            });
        }
        reached
    }
}
