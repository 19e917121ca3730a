//! Garbage collection of a server's state, without pausing the server.
//!
//! Another thread marks the objects that are reachable in a [frozen](super::frozen) copy of the
//! committed state. No later command can reach the others, so they are removed from the live heap in
//! short steps, and freed on another thread again.

use super::Heap;
use super::collector::BYTES_PER_VISIT;
use super::frozen::Committed;
use super::slots::Marks;
use crate::reference::Handle;
use crate::table::BLOCK_SLOTS;
use crate::tracer::trace_object;
use cmsl_base::{large, thread};
use std::sync::{Arc, Weak};

/// Minimum number of new objects between two collections.
const OBJECTS_MIN: usize = 4096;
/// Minimum size of the deltas between two collections, if there are fewer new objects.
const CHANGED_BYTES_MIN: usize = 16 << 20;
/// The size with which a command counts in addition to its delta.
const COMMAND_BYTES: usize = 64;
/// Number of objects and references visited between two yields of the thread.
const VISITS_PER_YIELD: usize = 4096;
/// With more objects than this, marking uses a [large buffer](large::growable).
const SMALL_OBJECTS_MAX: usize = 64 << 10;
/// Maximum number of objects that one step removes.
const STEP_OBJECTS_MAX: usize = 4096;
/// Maximum number of blocks that one step copies.
const STEP_BLOCKS_MAX: usize = 64;

/// A closure that finds the garbage of a state on any thread.
pub type Marking = Box<dyn FnOnce() -> Garbage + Send>;

/// The unreachable objects that a heap has yet to remove.
pub struct Garbage {
    /// Identifies the collection. While this exists, the heap starts no other.
    collection: Arc<()>,
    /// Sorted by table and slot.
    handles: Vec<Handle>,
    live_objects: usize,
    /// The cost of marking, as a number of bytes.
    cost: usize,
}

impl Garbage {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.handles.is_empty()
    }
}

impl Drop for Garbage {
    fn drop(&mut self) {
        large::free(std::mem::take(&mut self.handles));
    }
}

#[derive(Default)]
pub(super) struct Schedule {
    running: Weak<()>,
    /// The number of objects after the last collection.
    live_objects: usize,
    /// The cost of the last collection, as a number of bytes.
    cost: usize,
    /// The size of the commands since then.
    changed_bytes: usize,
}

impl Schedule {
    pub(super) fn count_command(&mut self, delta_bytes: usize) {
        self.changed_bytes = self
            .changed_bytes
            .saturating_add(COMMAND_BYTES + delta_bytes);
    }

    pub(super) fn restart(&mut self, live_objects: usize, cost: usize) {
        (self.live_objects, self.cost) = (live_objects, cost);
    }

    /// A collection is due when the heap has doubled, or when the changes have paid for one. Changes
    /// can turn objects into garbage without creating any, and a few objects can be large.
    fn is_due(&self, objects: usize) -> bool {
        let has_doubled = objects >= self.live_objects + self.live_objects.max(OBJECTS_MIN);
        let is_paid = objects > 1 && self.changed_bytes >= self.cost.max(CHANGED_BYTES_MIN);
        (has_doubled || is_paid) && self.running.strong_count() == 0
    }
}

impl Heap {
    /// Starts a collection if one is due.
    pub(crate) fn marking(&mut self) -> Option<Marking> {
        // Do not collect while stored attributes that this program does not declare are being
        // skipped. Objects that only those attributes refer to look like garbage, but later
        // commands may still edit them.
        if !self.markings.is_due(self.count()) || self.surplus().is_some() {
            return None;
        }
        let collection = Arc::new(());
        self.markings.running = Arc::downgrade(&collection);
        self.markings.changed_bytes = 0;
        self.markings.live_objects = self.count();
        let state = self.committed();
        let is_large = self.count() > SMALL_OBJECTS_MAX;
        Some(Box::new(move || {
            let open = if is_large {
                large::growable()
            } else {
                Vec::new()
            };
            state.garbage(open, collection)
        }))
    }

    /// Removes some of the garbage, and returns its memory so that another thread can free it.
    pub(crate) fn sweep(&mut self, garbage: &mut Garbage) -> Vec<Box<dyn Send>> {
        let mut removed = Vec::new();
        if !self
            .markings
            .running
            .ptr_eq(&Arc::downgrade(&garbage.collection))
        {
            // A snapshot has replaced the heap.
            garbage.handles.clear();
            return removed;
        }
        self.markings.restart(garbage.live_objects, garbage.cost);
        let block_of = |handle: &Handle| (handle.table, handle.slot as usize / BLOCK_SLOTS);
        let mut objects = 0;
        while removed.len() < STEP_BLOCKS_MAX
            && objects < STEP_OBJECTS_MAX
            && let Some(handles) = (garbage.handles)
                .chunk_by(|one, other| block_of(one) == block_of(other))
                .next_back()
        {
            for handle in handles {
                self.ids.remove(handle.id);
                self.allocator.release(*handle);
            }
            let ((table, block), count) = (block_of(&handles[0]), handles.len());
            let is_emptied = self.allocator.slots[usize::from(table)].is_block_empty(block);
            removed.push(self.table_mut(table).detach(handles, is_emptied));
            garbage.handles.truncate(garbage.handles.len() - count);
            objects += count;
        }
        removed
    }
}

impl Committed {
    fn garbage(self, mut open: Vec<Handle>, collection: Arc<()>) -> Garbage {
        let (mut marks, mut visits) = (Marks::default(), 0_usize);
        open.extend(self.root.into_iter().chain(self.images.handles()));
        open.retain(|handle| marks.insert(*handle));
        while let Some(handle) = open.pop() {
            let mut visit = |handle| {
                visits += 1;
                if visits.is_multiple_of(VISITS_PER_YIELD) {
                    thread::yield_if_low_priority();
                }
                if marks.insert(handle) {
                    open.push(handle);
                }
            };
            if let Some(object) = self.object(handle) {
                trace_object(object, &mut visit);
            }
        }
        // The stack is empty now, and the garbage reuses its buffer.
        let (mut handles, mut live_objects) = (open, 0);
        for (objects, table) in self.tables.iter().zip(0..) {
            objects.each(&mut |id, slot| {
                let handle = Handle { id, slot, table };
                match marks.remove(handle) || id >= self.next_id() {
                    true => live_objects += 1,
                    false => handles.push(handle),
                }
            });
        }
        large::shrink(&mut handles);
        Garbage {
            collection,
            handles,
            live_objects,
            cost: (visits + live_objects) * BYTES_PER_VISIT,
        }
    }
}
