//! Finding an object in a long list of references, as each change of a relation must.
//!
//! A rope that has often been scanned gets an *index*. Each element has a *label*, and the labels ascend
//! with the positions, so an insertion or removal changes no other label. The index is only a cache: any
//! change that it cannot follow drops it.

use super::rope::Rope;
use super::{List, Tree};
use crate::limits;
use crate::value::Value;
use imbl::OrdSet;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// A shorter list is always scanned.
const INDEXED_MIN: usize = 512;
/// The number of scans of a list that take as long as building its index.
const SCANS_PER_INDEX: usize = 32;
/// Approximate size of the index for each element.
const ELEMENT_BYTES: usize = 48;
const FIRST_LABEL: u64 = 1 << 62;
/// The distance between the labels of elements that were appended.
const LABEL_STEP: u64 = 1 << 28;

#[derive(Default)]
pub(super) struct Search {
    /// The number of elements that searches have visited.
    scanned: AtomicUsize,
    /// `None` inside if some element is not a single local object.
    index: OnceLock<Option<Box<Index>>>,
}

#[derive(Clone, Default)]
struct Index {
    labels: Rope<u64>,
    /// The object id and the label of each element.
    elements: OrdSet<(u64, u64)>,
}

impl Clone for Search {
    fn clone(&self) -> Self {
        Self {
            scanned: AtomicUsize::new(self.scanned.load(Relaxed)),
            index: self.index.clone(),
        }
    }
}

impl Search {
    #[inline]
    pub fn has_index(&self) -> bool {
        self.index.get().is_some()
    }

    pub fn drop_index(&mut self) {
        if self.has_index() {
            *self = Self::default();
        }
    }

    pub fn note_insertion(&mut self, at: usize, id: Option<u64>) {
        self.update(&|index| index.insert(at, id?));
    }

    pub fn note_removal(&mut self, at: usize, id: Option<u64>) {
        self.update(&|index| index.remove(at, id?));
    }

    fn update(&mut self, change: &dyn Fn(&mut Index) -> Option<()>) {
        let index = self.index.get_mut().and_then(Option::as_deref_mut);
        if index.and_then(change).is_none() {
            self.drop_index();
        }
    }

    /// Returns the index of a list with these ids, if it has one or deserves one.
    fn index(&self, length: usize, ids: &mut dyn Iterator<Item = Option<u64>>) -> Option<&Index> {
        let is_due = length >= INDEXED_MIN
            && self.scanned.load(Relaxed) / SCANS_PER_INDEX >= length
            && length * ELEMENT_BYTES <= limits::room().0 / 4;
        if !is_due {
            return self.index.get()?.as_deref();
        }
        let build = || {
            let mut index = Index::default();
            for (at, id) in ids.enumerate() {
                index.insert(at, id?)?;
            }
            Some(Box::new(index))
        };
        self.index.get_or_init(build).as_deref()
    }
}

impl Index {
    fn label(&self, at: usize) -> Option<u64> {
        let (piece, offset) = self.labels.piece(at)?;
        piece.get(offset).copied()
    }

    /// Returns `None` if no label is free at that position.
    fn insert(&mut self, at: usize, id: u64) -> Option<()> {
        let before = at.checked_sub(1).and_then(|at| self.label(at));
        let label = match (before, self.label(at)) {
            (None, None) => FIRST_LABEL,
            (Some(before), None) => before.checked_add(LABEL_STEP)?,
            (None, Some(after)) => after.checked_sub(LABEL_STEP)?,
            (Some(before), Some(after)) => {
                Some(before.midpoint(after)).filter(|it| *it > before)?
            }
        };
        self.labels.insert(at, label);
        self.elements.insert((id, label));
        Some(())
    }

    fn remove(&mut self, at: usize, id: u64) -> Option<()> {
        self.elements.remove(&(id, self.label(at)?))?;
        self.labels.remove(at);
        Some(())
    }

    fn position(&self, id: u64) -> Option<usize> {
        let (_, label) = self.elements.get_next(&(id, 0)).filter(|it| it.0 == id)?;
        let (mut low, mut high) = (0, self.labels.len());
        while low < high {
            let middle = low.midpoint(high);
            match self.label(middle) < Some(*label) {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        Some(low)
    }
}

impl<T: Value> List<T> {
    /// Returns the index of the first element that `matches`. If `item` and all elements are single local
    /// objects, that must mean that the element equals `item`.
    pub(crate) fn find(&self, item: &T, matches: impl Fn(&T) -> bool) -> Option<usize> {
        if self.rope().is_none() {
            return self.flat.iter().position(matches);
        }
        let tree = self.tree.as_deref().zip(item.object_id());
        let Some((Tree { search, .. }, id)) = tree else {
            return self.iter().position(matches);
        };
        if let Some(index) = search.index(self.len(), &mut self.iter().map(T::object_id)) {
            return index.position(id);
        }
        let found = self.iter().position(matches);
        search
            .scanned
            .fetch_add(found.unwrap_or(self.len()), Relaxed);
        found
    }

    /// Lets the list get an index, if it is long.
    pub(crate) fn expect_searches(&mut self) {
        if self.flat.len() >= INDEXED_MIN {
            self.as_rope();
        }
    }
}
