//! `list<T>`: a sequence of elements.
//!
//! A list is *flat*, with all elements in one buffer, as long as that is cheap. A long list becomes a
//! [rope] when it is changed while a copy shares it, or when an insertion or removal would move many
//! elements. It becomes flat again once the slower accesses to the rope have cost as much as copying
//! it. Nothing that a program can observe depends on the representation.

mod edits;
mod encoding;
mod into_iter;
mod methods;
mod queue;
mod rope;
mod search;
mod shifts;
mod sum;
mod view;

pub use edits::ListEdit;
pub(crate) use queue::Log;
pub use queue::QueueView;
pub(crate) use shifts::Command;
pub use view::{View, ViewMut};

use super::Value;
use super::buffer::{Buffer, Element};
use super::tree::{Cursor, Leaf};
use crate::{Outcome, Raised, limits};
use rope::{Piece, Rope};
use search::Search;
use shifts::Shifts;
use std::fmt;
use std::mem::{needs_drop, take};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use triomphe::Arc;

/// A list of at most this many elements is always edited as a flat one. If the elements have a fixed
/// size, it also records no shifts, because all of it is cheap to log.
const SHORT_MAX: usize = 64;
/// Maximum number of bytes that an insertion or removal moves in a flat list.
const MOVED_BYTES_MAX: usize = 16 << 10;
/// The number of bytes that can be copied in the time of one access to a rope.
const BYTES_PER_ACCESS: usize = 512;
/// The same, as a number of elements that have reference counts.
const CLONES_PER_ACCESS: usize = 4;

/// A CMSL `list`. Cloning is cheap, because clones share their elements until they are changed.
#[derive(Clone)]
pub struct List<T: Element> {
    /// Empty if the rope is not.
    flat: Buffer<T>,
    tree: Option<Arc<Tree<T>>>,
}

#[derive(Default)]
struct Tree<T: Element> {
    rope: Rope<T>,
    /// The accesses to the rope since it was last copied or had elements moved.
    accesses: AtomicUsize,
    shifts: Shifts,
    search: Search,
}

impl<T: Element> Clone for Tree<T> {
    fn clone(&self) -> Self {
        Self {
            rope: self.rope.clone(),
            accesses: AtomicUsize::new(0),
            shifts: self.shifts.clone(),
            search: self.search.clone(),
        }
    }
}

/// Converts an index. A negative one becomes too large for any list.
#[inline]
pub(super) fn position(index: i64) -> usize {
    usize::try_from(index.cast_unsigned()).unwrap_or(usize::MAX)
}

#[inline]
fn records_shifts<T: Value>(length: usize) -> bool {
    let has_fixed_size = !T::HAS_PARTS && T::NOMINAL_BYTES <= size_of::<u64>();
    Command::is_running() && (!has_fixed_size || length > SHORT_MAX)
}

impl<T: Value> List<T> {
    /// Creates an empty list.
    #[inline]
    #[must_use]
    pub fn new() -> List<T> {
        List::default()
    }

    pub(super) fn of_defaults(length: usize) -> List<T> {
        // Every future is a new object, and release 0.2.0 counted every string.
        if needs_drop::<T>() || limits::is_legacy() {
            return (0..length).map(|_| T::default()).collect();
        }
        limits::make(length * T::NOMINAL_BYTES);
        limits::reserve(length * size_of::<T>());
        let flat = Buffer::filled(T::default(), length);
        List { flat, tree: None }
    }

    #[inline]
    fn len(&self) -> usize {
        match (self.flat.len(), &self.tree) {
            (0, Some(tree)) => tree.rope.len(),
            (length, _) => length,
        }
    }

    /// Returns the number of elements.
    #[inline]
    #[must_use]
    pub fn length(&self) -> i32 {
        i32::try_from(self.len()).unwrap_or(i32::MAX)
    }

    fn rope(&self) -> Option<&Rope<T>> {
        let tree = self.tree.as_ref();
        tree.map(|tree| &tree.rope).filter(|rope| rope.len() > 0)
    }

    fn cursor(&self) -> Cursor<'_, Piece<T>, usize> {
        Rope::cursor(self.rope(), &self.flat)
    }

    /// Returns some of the elements from `index` on: at least one, unless there are none.
    fn run(&self, index: usize) -> &[T] {
        let (items, offset) = match self.rope().and_then(|rope| rope.piece(index)) {
            Some((piece, offset)) => (&**piece, offset),
            None => (&*self.flat, index),
        };
        items.get(offset..).unwrap_or_default()
    }

    /// Like `run`, for writing. `index` must be in range.
    fn run_mut(&mut self, index: usize) -> &mut [T] {
        let run = match self.stays_flat(0) {
            true => self.flat.as_mut().get_mut(index..),
            false => self.as_unindexed_rope().run_mut(index),
        };
        run.expect("the index should be in range")
    }

    /// Whether the list is flat, and cheap to edit if that moves this many elements.
    fn stays_flat(&mut self, moved: usize) -> bool {
        self.rope().is_none()
            && (self.flat.len() <= Piece::<T>::WIDTH
                || (self.flat.is_unique() && moved * size_of::<T>() <= MOVED_BYTES_MAX))
    }

    fn tree_mut(&mut self) -> &mut Tree<T> {
        Arc::make_mut(self.tree.get_or_insert_with(|| Arc::new(Tree::default())))
    }

    fn as_rope(&mut self) -> &mut Tree<T> {
        if !self.flat.is_empty() {
            self.tree_mut().rope = Rope::of(take(&mut self.flat));
        }
        self.tree_mut()
    }

    fn as_unindexed_rope(&mut self) -> &mut Rope<T> {
        let tree = self.as_rope();
        tree.search.drop_index();
        &mut tree.rope
    }

    fn flatten(&mut self) {
        let tree = self.tree_mut();
        tree.search.drop_index();
        *tree.accesses.get_mut() = 0;
        self.flat = take(&mut tree.rope).into_flat();
        self.tree.take_if(|tree| !tree.shifts.are_current());
    }

    /// Counts a write to a rope, and flattens the rope if that has become worthwhile.
    fn count_write(&mut self) {
        let Some(length) = self.rope().map(Rope::len) else {
            return;
        };
        let bytes = length * size_of::<T>();
        let worthwhile = match needs_drop::<T>() {
            true => length / CLONES_PER_ACCESS,
            false => bytes / BYTES_PER_ACCESS,
        };
        let tree = self.tree_mut();
        if tree.search.has_index() {
            return;
        }
        let accesses = tree.accesses.get_mut();
        *accesses += 1;
        // The copy must not bring the call close to its memory limit.
        if *accesses > worthwhile.max(SHORT_MAX / 4) && bytes <= limits::room().0 / 4 {
            self.flatten();
        }
    }

    #[cold]
    #[track_caller]
    fn out_of_range(&self, index: i64) -> Raised {
        Raised::index(index, self.len() as i64)
    }

    /// Borrows the element at `index`, counting from 0.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[inline]
    #[track_caller]
    pub fn at_ref(&self, index: i64) -> Outcome<&T> {
        if let Some(item) = self.flat.get(position(index)) {
            return Ok(item);
        }
        match self.at_slowly(position(index)) {
            Some(item) => Ok(item),
            None => Err(self.out_of_range(index)),
        }
    }

    #[cold]
    fn at_slowly(&self, index: usize) -> Option<&T> {
        self.count_read();
        self.run(index).first()
    }

    fn count_read(&self) {
        if let Some(Tree { accesses, .. }) = self.tree.as_deref() {
            accesses.store(accesses.load(Relaxed).wrapping_add(1), Relaxed);
        }
    }

    /// Returns the element at `index`, counting from 0.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[inline]
    #[track_caller]
    pub fn at(&self, index: i64) -> Outcome<T> {
        Ok(self.at_ref(index)?.clone())
    }

    /// Borrows the element at `index` for writing.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[inline]
    #[track_caller]
    pub fn at_mut(&mut self, index: i64) -> Outcome<&mut T> {
        if position(index) < self.flat.len() && !limits::is_legacy() && self.flat.is_unique() {
            return Ok(&mut self.flat.unique_mut()[position(index)]);
        }
        if position(index) >= self.len() {
            return Err(self.out_of_range(index));
        }
        Ok(self.at_mut_in_shared(position(index)))
    }

    #[cold]
    fn at_mut_in_shared(&mut self, index: usize) -> &mut T {
        limits::make_or_check(T::NOMINAL_BYTES);
        self.count_write();
        &mut self.run_mut(index)[0]
    }

    /// Returns the first element.
    ///
    /// # Errors
    /// `no_such_element` if the list is empty.
    #[inline]
    #[track_caller]
    pub fn first(&self) -> Outcome<T> {
        let first = match (self.flat.first(), &self.tree) {
            (None, Some(tree)) => tree.rope.first(),
            (first, _) => first,
        };
        match first {
            Some(item) => Ok(item.clone()),
            None => Err(Raised::no_such_element("first () of an empty list")),
        }
    }

    /// Returns the last element.
    ///
    /// # Errors
    /// `no_such_element` if the list is empty.
    #[track_caller]
    pub fn last(&self) -> Outcome<T> {
        match self.run(self.len().saturating_sub(1)).first() {
            Some(item) => Ok(item.clone()),
            None => Err(Raised::no_such_element("last () of an empty list")),
        }
    }

    /// Whether an element equals `item`.
    #[must_use]
    pub fn contains(&self, item: &T) -> bool {
        self.find(item, |other| other == item).is_some()
    }

    /// Adds an element at the end.
    #[inline]
    pub fn append(&mut self, item: T) {
        limits::make(T::NOMINAL_BYTES);
        if !self.flat.is_empty() && self.flat.is_unique() {
            return self.flat.push(item);
        }
        self.append_to_shared(item);
    }

    #[inline]
    fn append_to_shared(&mut self, item: T) {
        if let Some(tree) = self.tree.as_mut().and_then(Arc::get_mut)
            && *tree.accesses.get_mut() < SHORT_MAX / 4
            && !(T::REFERENCES && tree.search.has_index())
            && let Some(mut queue) = tree.rope.as_queue()
        {
            *tree.accesses.get_mut() += 1;
            return queue.push(item);
        }
        self.append_slowly(item);
    }

    #[inline(never)]
    fn append_slowly(&mut self, item: T) {
        self.count_write();
        self.insert_at(self.len(), item);
    }

    /// Inserts an element before `index`. An index equal to the length appends.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[track_caller]
    pub fn insert(&mut self, index: i64, item: T) -> Outcome<()> {
        if position(index) > self.len() {
            return Err(self.out_of_range(index));
        }
        limits::make(T::NOMINAL_BYTES);
        if position(index) < self.len() {
            self.record_shift(position(index), true);
        }
        self.insert_at(position(index), item);
        Ok(())
    }

    fn insert_at(&mut self, index: usize, item: T) {
        if self.stays_flat(self.len() - index) {
            return self.flat.insert(index, item);
        }
        let tree = self.as_rope();
        if T::REFERENCES {
            tree.search.note_insertion(index, item.object_id());
        }
        tree.rope.insert(index, item);
    }

    /// Removes the element at `index`.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[inline]
    #[track_caller]
    pub fn remove(&mut self, index: i64) -> Outcome<()> {
        if index == 0
            && let Some(tree) = self.tree.as_mut().and_then(Arc::get_mut)
            && tree.rope.len() > SHORT_MAX
            && !(T::REFERENCES && tree.search.has_index())
            && let Some(mut queue) = tree.rope.as_queue()
        {
            *tree.accesses.get_mut() = 0;
            if Command::is_running() {
                tree.shifts.record(0, false);
            }
            queue.pop();
            return Ok(());
        }
        self.remove_anywhere(index)
    }

    #[track_caller]
    fn remove_anywhere(&mut self, index: i64) -> Outcome<()> {
        if position(index) >= self.len() {
            return Err(self.out_of_range(index));
        }
        if position(index) + 1 < self.len() {
            self.record_shift(position(index), false);
        }
        self.remove_at(position(index));
        Ok(())
    }

    fn remove_at(&mut self, index: usize) {
        // A rope removes its first element without moving the others.
        let is_queue = index == 0 && self.len() > SHORT_MAX;
        if !is_queue && self.stays_flat(self.len() - index) {
            self.flat.remove(index);
            return;
        }
        let id = T::REFERENCES.then(|| self.run(index).first()?.object_id());
        let Tree { rope, search, .. } = self.as_rope();
        if let Some(id) = id {
            search.note_removal(index, id);
        }
        rope.remove(index);
        if rope.len() <= SHORT_MAX / 4 {
            self.flatten();
        }
    }

    fn remove_range(&mut self, range: Range<usize>) {
        if range.len() <= SHORT_MAX {
            return range.clone().for_each(|_| self.remove_at(range.start));
        }
        let rope = self.as_unindexed_rope();
        rope.remove_range(range);
        if rope.len() <= SHORT_MAX / 4 {
            self.flatten();
        }
    }

    /// Notes that an insertion or removal is about to move the elements behind it.
    fn record_shift(&mut self, index: usize, is_insertion: bool) {
        if self.tree.is_some() {
            *self.tree_mut().accesses.get_mut() = 0;
        }
        if records_shifts::<T>(self.len()) {
            self.tree_mut().shifts.record(index, is_insertion);
        }
    }

    /// Replaces the element at `index`.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[inline]
    #[track_caller]
    pub fn put(&mut self, index: i64, item: T) -> Outcome<()> {
        *self.at_mut(index)? = item;
        Ok(())
    }

    /// Removes all elements.
    pub fn clear(&mut self) {
        *self = List::new();
    }

    /// Iterates over the elements in order.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.cursor()
    }

    /// Whether both lists have the same representation in memory.
    fn is(&self, other: &Self) -> bool {
        let address = |list: &Self| list.rope().map(std::ptr::from_ref);
        self.flat.is(&other.flat) && address(self) == address(other)
    }
}

impl<T: Element> Default for List<T> {
    #[inline]
    fn default() -> List<T> {
        List {
            flat: Buffer::default(),
            tree: None,
        }
    }
}

impl<T: Value> PartialEq for List<T> {
    fn eq(&self, other: &List<T>) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl<T: Value + fmt::Debug> fmt::Debug for List<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<T: Value> FromIterator<T> for List<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> List<T> {
        let mut flat = Buffer::default();
        for item in items {
            limits::make(T::NOMINAL_BYTES);
            flat.push(item);
        }
        List { flat, tree: None }
    }
}
