//! Garbage collection of young objects, by the code that creates them.
//!
//! References are not counted, so the collector must be told the variables that hold any. A generated
//! function that can create many objects has a [`Collector`], and passes it its own variables at certain
//! *sites*, such as the start of a loop's body. Only the objects created since the collector are
//! candidates. The variables of the callers cannot refer to those, so they need not be known.
//!
//! The other roots are older objects and the results of futures. Of a server's state, only the changes
//! of the running command are examined, so the cost does not depend on the size of the state. Whether a
//! site collects depends only on the running call.

use super::slots::Marks;
use super::{Heap, Retention};
use crate::class::Attribute;
use crate::context::Context;
use crate::definition::Definitions;
use crate::graph::{Encoder, MESSAGE_BYTES_MAX};
use crate::limits;
use crate::reference::Handle;
use crate::store::AnyStore;
use crate::tracer::{trace_object, trace_value};
use std::mem::take;
use std::sync::Weak;
use std::sync::atomic::{AtomicU64, Ordering};

/// Minimum number of bytes that a function allocates between two collections at the same site. So
/// little garbage is still in the processor's cache when it is freed.
static INTERVAL_BYTES_MIN: AtomicU64 = AtomicU64::new(256 << 10);
/// The number of allocated bytes that pays for visiting one object or reference.
pub(super) const BYTES_PER_VISIT: usize = 24;
/// Near its memory limit, a call collects at most this often per limit that it allocates.
const COLLECTIONS_PER_LIMIT_MAX: usize = 64;

/// Makes all heaps collect at almost every site, so that tests notice a variable that is not a root.
#[doc(hidden)]
pub fn collect_eagerly() {
    INTERVAL_BYTES_MIN.store(0, Ordering::Relaxed);
}

/// A future, whose result may refer to objects.
pub(crate) trait Pending: Send + Sync {
    fn trace(&self, visit: &mut dyn FnMut(Handle));
    /// Drops the decoded result. The future expires unless it can decode its reply again.
    fn drop_result(&self);
    /// Ends the command that has put the future into the state.
    fn store(&self, retention: Retention);
}

#[derive(Default)]
pub(super) struct Schedule {
    /// A site collects once this many bytes were allocated since it last did.
    interval: u64,
    /// The cost of the last collection, as a number of allocated bytes.
    cost: usize,
    /// The value of [`limits::allocated`] at the last collection.
    collected_at: u64,
    /// Empty between collections.
    marks: Marks,
    futures: Vec<Weak<dyn Pending>>,
}

impl Schedule {
    pub(super) fn restart(&mut self) {
        (self.cost, self.collected_at) = (0, limits::allocated());
        self.plan();
    }

    fn plan(&mut self) {
        let (room, limit) = limits::room();
        let affordable = (room / 2).max(limit / COLLECTIONS_PER_LIMIT_MAX) as u64;
        self.interval = match INTERVAL_BYTES_MIN.load(Ordering::Relaxed) {
            0 => (self.cost >> 12 << 10) as u64,
            least => least.max(self.cost as u64).min(affordable),
        };
    }
}

/// Collects the garbage among the objects that were created after it. It has `SITES` sites.
pub struct Collector<const SITES: usize> {
    first_id: u64,
    /// For each site, the value of [`limits::allocated`] when it last collected.
    collected_at: [u64; SITES],
}

impl<S: AnyStore + ?Sized> Context<S> {
    #[inline]
    #[must_use]
    pub fn collector<const SITES: usize>(&self) -> Collector<SITES> {
        Collector {
            first_id: self.heap.allocator.next_id,
            collected_at: [limits::allocated(); SITES],
        }
    }
}

impl<const SITES: usize> Collector<SITES> {
    /// Collects garbage if that is due. `roots` are all variables in scope that can hold references.
    #[inline]
    pub fn run<S: AnyStore + ?Sized>(
        &mut self,
        site: usize,
        roots: &[&dyn Attribute],
        cx: &mut Context<S>,
    ) {
        let allocated = limits::allocated();
        if allocated - self.collected_at[site] >= cx.heap.collections.interval {
            self.collected_at[site] = allocated;
            S::erased_mut(cx).heap.collect(self.first_id, roots);
        }
    }

    /// Like `run`, in a recursive function. All its active calls would otherwise collect in turn as
    /// they return.
    #[inline]
    pub fn run_in_recursion<S: AnyStore + ?Sized>(
        &mut self,
        site: usize,
        roots: &[&dyn Attribute],
        cx: &mut Context<S>,
    ) {
        let schedule = &cx.heap.collections;
        if limits::allocated().wrapping_sub(schedule.collected_at) >= schedule.interval / 4 {
            self.run(site, roots, cx);
        }
    }
}

/// The state of marking the objects from `first_id` on.
struct Marker {
    first_id: u64,
    marks: Marks,
    /// The objects that are marked but not yet traced.
    open: Vec<Handle>,
    visits: usize,
}

impl Marker {
    fn visit(&mut self, handle: Handle) {
        self.visits += 1;
        if handle.id >= self.first_id && self.marks.insert(handle) {
            self.open.push(handle);
        }
    }

    fn trace(&mut self, handle: Handle, heap: &Heap) {
        self.visits += 1;
        // A reply that could not be decoded leaves slots without objects.
        if let Some(object) = heap.object(handle) {
            trace_object(object, &mut |handle| self.visit(handle));
        }
    }

    fn finish(&mut self, heap: &Heap) {
        while let Some(handle) = self.open.pop() {
            self.trace(handle, heap);
        }
    }
}

impl Heap {
    /// Keeps the objects that the result of a future refers to, for as long as the future exists.
    pub(crate) fn watch(&mut self, future: Weak<dyn Pending>) {
        let futures = &mut self.collections.futures;
        if futures.len() == futures.capacity() {
            futures.retain(|future| future.strong_count() > 0);
            futures.reserve(futures.len());
        }
        futures.push(future);
    }

    fn held_by_futures(&mut self) -> Vec<Handle> {
        let mut handles = Vec::new();
        self.collections.futures.retain(|future| {
            let future = future.upgrade();
            future
                .inspect(|future| future.trace(&mut |handle| handles.push(handle)))
                .is_some()
        });
        handles
    }

    /// Drops the results that refer to objects, at the end of a command. A later command could otherwise
    /// store or change an object that the other replicas lack.
    pub(super) fn drop_results(&mut self) {
        for future in self
            .collections
            .futures
            .drain(..)
            .filter_map(|it| it.upgrade())
        {
            let mut has_objects = false;
            future.trace(&mut |_| has_objects = true);
            if has_objects {
                future.drop_result();
            }
        }
    }

    fn marker(&mut self, first_id: u64) -> Marker {
        let mut marker = Marker {
            first_id,
            marks: take(&mut self.collections.marks),
            open: Vec::new(),
            visits: self.collections.futures.len(),
        };
        for handle in self.held_by_futures() {
            marker.visit(handle);
        }
        marker
    }

    #[cold]
    fn collect(&mut self, first_id: u64, roots: &[&dyn Attribute]) {
        let young = &self.allocator.young;
        let older = young.partition_point(|handle| handle.id < first_id);
        if older < young.len() {
            let mut marker = self.marker(first_id);
            for root in roots {
                trace_value(*root, &mut |handle| marker.visit(handle));
            }
            for handle in [self.root, self.own(), self.globals].into_iter().flatten() {
                marker.visit(handle);
            }
            for handle in self.allocator.young.iter().take(older) {
                marker.trace(*handle, self);
            }
            let compared = limits::unmetered(|| self.mark_from_state(&mut marker));
            marker.finish(self);
            self.sweep_young(older, |handle| marker.marks.remove(handle));
            self.collections.marks = marker.marks;
            self.collections.cost = marker.visits * BYTES_PER_VISIT + compared;
            self.collections.collected_at = limits::allocated();
        }
        self.collections.plan();
    }

    /// Marks the young objects that the running command has stored in old ones. Returns the size of
    /// the changes that it has examined.
    fn mark_from_state(&self, marker: &mut Marker) -> usize {
        let Some(recording) = &self.recording else {
            return 0;
        };
        if self.logs_writes {
            recording
                .edits
                .referenced()
                .for_each(|handle| marker.visit(handle));
            return 0;
        }
        let mut edits = Encoder::state(marker.first_id, Definitions::none(&self.classes));
        edits.stop_at(MESSAGE_BYTES_MAX);
        self.write_changes(&recording.undo, &mut edits);
        marker.visits += recording.undo.saved.len();
        // A migration can also store objects in the old attributes of a later one.
        if edits.is_full() || recording.is_migration {
            for (handle, _) in &recording.undo.saved {
                marker.trace(*handle, self);
            }
        }
        edits.referenced().for_each(|handle| marker.visit(handle));
        edits.out().len()
    }

    /// Drops the young objects after the first `older` ones, unless `is_live` accepts them.
    fn sweep_young(&mut self, older: usize, mut is_live: impl FnMut(Handle) -> bool) {
        let mut young = take(&mut self.allocator.young);
        for handle in young.extract_if(older.., |handle| !is_live(*handle)) {
            self.release(handle);
        }
        self.allocator.young = young;
    }

    /// Ends a command: drops the young objects that its delta lacks, and returns the others, which
    /// become old.
    pub(super) fn promote(&mut self, delta: &Encoder) -> Vec<Handle> {
        if self.allocator.young.is_empty() {
            return Vec::new();
        }
        self.sweep_young(0, |handle| delta.has_written(handle));
        let mut kept = take(&mut self.allocator.young);
        kept.shrink_to_fit();
        kept.iter().for_each(|handle| self.ids.insert(*handle));
        kept
    }
}
