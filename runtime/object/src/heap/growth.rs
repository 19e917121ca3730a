//! The amount by which a command has enlarged the state.
//!
//! The size of a delta does not tell, because an edit may replace a larger value. So the old and the
//! new value of each changed attribute are measured. That takes time in proportion to their sizes,
//! and is done only while memory is short.

use super::command::Undo;
use super::slots::Marks;
use super::{Heap, OVERHEAD_BYTES};
use crate::class::{Attribute, Object};
use crate::reference::Handle;
use crate::tracer::trace_object;

impl Heap {
    /// Whether the command with the newest undo record has added more than `allowance` bytes to the
    /// state. A negative allowance demands that the state has shrunk.
    pub(crate) fn has_grown_beyond(&self, allowance: i64) -> bool {
        let Some(undo) = self.undo.back() else {
            return false;
        };
        let changed = (undo.saved.iter())
            .filter_map(|(handle, old)| Some(growth(self.object(*handle)?, Some(&**old))));
        let created = undo.created.iter().rev().skip(undo.copies);
        let created = created.filter_map(|it| self.object(*it));
        let excess = changed.chain(created.map(size)).sum::<i64>() - allowance;
        excess > 0 && excess > self.unreachable_bytes(undo)
    }

    /// Makes a garbage collection due.
    pub(crate) fn collect_soon(&mut self) {
        self.markings.count_command(usize::MAX / 2);
    }

    /// Returns the size of the objects that a command has turned into garbage.
    fn unreachable_bytes(&self, undo: &Undo) -> i64 {
        let (mut kept, mut dropped) = (Marks::default(), Vec::new());
        let written = undo.saved.iter().map(|it| &it.0).chain(&undo.created);
        for object in written.filter_map(|it| self.object(*it)) {
            trace_object(object, &mut |handle| _ = kept.insert(handle));
        }
        for (_, old) in &undo.saved {
            trace_object(&**old, &mut |handle| {
                dropped.extend(kept.insert(handle).then_some(handle));
            });
        }
        if dropped.is_empty() {
            return 0;
        }
        let (mut marks, mut bytes) = (Marks::default(), 0);
        self.visit_unmarked(Vec::from_iter(self.root), &mut marks, &mut |_| ());
        self.visit_unmarked(dropped, &mut marks, &mut |object| bytes += size(object));
        bytes
    }

    /// Marks and visits the unmarked objects that are reachable from `open`.
    fn visit_unmarked(
        &self,
        mut open: Vec<Handle>,
        marks: &mut Marks,
        visit: &mut dyn FnMut(&dyn Object),
    ) {
        open.retain(|handle| marks.insert(*handle));
        while let Some(handle) = open.pop() {
            if let Some(object) = self.object(handle) {
                visit(object);
                trace_object(object, &mut |it| {
                    open.extend(marks.insert(it).then_some(it))
                });
            }
        }
    }
}

fn size(object: &dyn Object) -> i64 {
    OVERHEAD_BYTES as i64 + growth(object, None)
}

fn growth(new: &dyn Object, old: Option<&dyn Object>) -> i64 {
    let mut olds: Vec<&dyn Attribute> = Vec::new();
    if let Some(old) = old {
        old.all(&mut |attribute| olds.push(attribute));
    }
    let (mut olds, mut bytes) = (olds.into_iter(), 0);
    new.all(&mut |attribute| bytes += attribute.growth(olds.next()));
    bytes
}
