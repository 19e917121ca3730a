//! Garbage collection by trial deletion: exact, cycles included, whatever Rust locals hold.
//!
//! An object is held from outside the heap if its handle is counted more often than the heap's own
//! objects account for. Those objects are the roots; what they do not reach is dropped. Collections
//! may share nodes with copies that are not in the heap; a [`Lineage`](crate::value::Lineage) tells
//! how many copies there are, and as long as some are outside, what the collection holds counts as
//! held.

use super::heap::Heap;
use super::reference::Handle;
use super::tracer::{Met, Tracer};
use std::sync::Arc;

/// Fewer new objects than this never cause a collection.
pub(crate) const OBJECTS_MIN: usize = 4096;

/// What is inside the heap.
struct Inside {
    /// How many handles there are of each object, by slot.
    handles: Vec<usize>,
    /// Each lineage of collections, in order, with how many of them are inside and how many there
    /// are at all.
    lineages: Vec<(usize, usize, usize)>,
}

impl Inside {
    /// Whether somebody outside has a collection of this lineage.
    fn is_held(&self, lineage: usize) -> bool {
        let found = self
            .lineages
            .binary_search_by_key(&lineage, |known| known.0);
        let found = found.ok().and_then(|place| self.lineages.get(place));
        found.is_none_or(|(_, inside, holders)| holders > inside)
    }
}

impl Heap {
    /// Collects if enough objects were made since the last time.
    pub(crate) fn collect_if_due(&mut self) {
        // Later commands may edit objects that only skipped values refer to.
        if self.made >= self.collect_at && self.surplus().is_none() {
            self.collect();
        }
    }

    /// Drops every object that neither the outside nor the root reaches.
    pub fn collect(&mut self) {
        let reached = self.reached(self.roots(&self.inside()));
        for (slot, is_reached) in (0..).zip(reached) {
            if !is_reached {
                drop(self.release(slot));
            }
        }
        self.collected();
    }

    /// There is no garbage: the next collection is worth its time when as much was made again.
    pub(super) fn collected(&mut self) {
        self.made = 0;
        self.collect_at = OBJECTS_MIN.max(self.count());
    }

    fn walk(&self, visit: &mut dyn FnMut(Met<'_>)) {
        for slot in 0..self.handles.len() {
            self.walk_one(slot, visit);
        }
    }

    fn walk_one(&self, slot: usize, visit: &mut dyn FnMut(Met<'_>)) {
        let slot = u32::try_from(slot).unwrap_or(u32::MAX);
        if let Some(object) = self.objects.at(slot) {
            let mut tracer = Tracer::new(visit);
            object.all(&mut |attribute| attribute.trace(&mut tracer));
        }
    }

    fn inside(&self) -> Inside {
        // Shared nodes show the same ones several times: they count once, by where they are stored.
        let (mut handles, mut collections) = (Vec::new(), Vec::new());
        self.walk(&mut |met| match met {
            Met::Handle { handle, stored_at } => handles.push((stored_at, handle.slot)),
            Met::Enter {
                lineage,
                holders,
                stored_at,
            } => collections.push((stored_at, lineage, holders)),
            Met::Leave => {}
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
        Inside {
            handles: counts,
            lineages,
        }
    }

    /// Which objects are held from outside, by slot.
    fn roots(&self, inside: &Inside) -> Vec<bool> {
        let handles = self.handles.iter().zip(&inside.handles);
        // The heap's table holds one of the counted handles.
        let is_held = |(handle, inside): (&Option<Handle>, &usize)| {
            let handle = handle.as_ref();
            handle.is_some_and(|handle| Arc::strong_count(handle) > 1 + inside)
        };
        let mut roots: Vec<bool> = handles.map(is_held).collect();
        let mut open: Vec<bool> = Vec::new();
        self.walk(&mut |met| match met {
            Met::Handle { handle, .. } => {
                if open.contains(&true)
                    && let Some(root) = roots.get_mut(handle.slot as usize)
                {
                    *root = true;
                }
            }
            Met::Enter { lineage, .. } => open.push(inside.is_held(lineage)),
            Met::Leave => {
                open.pop();
            }
        });
        roots
    }

    /// The same with all that they lead to.
    fn reached(&self, mut reached: Vec<bool>) -> Vec<bool> {
        let roots = (0_usize..).zip(&reached);
        let mut waiting: Vec<usize> = roots.filter_map(|(slot, is)| is.then_some(slot)).collect();
        while let Some(slot) = waiting.pop() {
            self.walk_one(slot, &mut |met| {
                if let Met::Handle { handle, .. } = met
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
