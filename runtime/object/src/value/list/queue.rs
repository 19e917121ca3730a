//! A borrow of a list for the duration of a loop that uses it as a queue or a stack.
//!
//! Once the loop has made enough changes to pay for a copy, the view moves the elements into a ring
//! buffer. It writes them back when the loop ends. Its methods have the names of the list's, and give the
//! same count and the same delta.

use super::{List, ListEdit, SHORT_MAX, position, records_shifts};
use crate::value::buffer::Buffer;
use crate::value::{Edit, Value};
use crate::{Outcome, Raised, limits};
use std::collections::VecDeque;
use std::mem::take;

pub struct QueueView<'a, T: Value> {
    /// While this has any capacity, it holds the elements, and those of `list` are out of date.
    ring: VecDeque<T>,
    /// The removals from the front of `ring` that are to be recorded as shifts.
    shifts: usize,
    /// The changes that have gone to `list` since it was last written back.
    changes: usize,
    list: &'a mut List<T>,
    /// Set if each change must be logged.
    pub(crate) log: Option<Log<'a, T>>,
}

pub(crate) struct Log<'a, T> {
    /// The change that is yet to be logged.
    pub edit: Option<ListEdit<T>>,
    pub has_failed: &'a mut bool,
}

impl<T: Value> List<T> {
    #[doc(hidden)]
    #[inline]
    pub fn queue_view(&mut self) -> QueueView<'_, T> {
        QueueView {
            ring: VecDeque::new(),
            shifts: 0,
            changes: 0,
            list: self,
            log: None,
        }
    }
}

impl<T: Value> QueueView<'_, T> {
    /// A `VecDeque` of elements without a size always has capacity, so these get no ring.
    const MAY_HAVE_RING: bool = size_of::<T>() > 0;

    #[inline]
    fn has_ring(&self) -> bool {
        Self::MAY_HAVE_RING && self.ring.capacity() > 0
    }

    #[inline]
    #[must_use]
    pub fn length(&self) -> i32 {
        match self.has_ring() {
            true => i32::try_from(self.ring.len()).unwrap_or(i32::MAX),
            false => self.list.length(),
        }
    }

    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.length() == 0
    }

    #[inline]
    #[track_caller]
    pub fn at_ref(&self, index: i64) -> Outcome<&T> {
        match self.ring.get(position(index)) {
            Some(item) => Ok(item),
            None if self.has_ring() => Err(Raised::index(index, self.length().into())),
            None => self.list.at_ref(index),
        }
    }

    #[inline]
    #[track_caller]
    pub fn at(&self, index: i64) -> Outcome<T> {
        Ok(self.at_ref(index)?.clone())
    }

    #[inline]
    #[track_caller]
    pub fn first(&self) -> Outcome<T> {
        match self.ring.front() {
            Some(item) => Ok(item.clone()),
            None if self.has_ring() => List::new().first(),
            None => self.list.first(),
        }
    }

    #[inline]
    #[track_caller]
    pub fn last(&self) -> Outcome<T> {
        match self.ring.back() {
            Some(item) => Ok(item.clone()),
            None if self.has_ring() => List::new().last(),
            None => self.list.last(),
        }
    }

    #[inline]
    pub fn append(&mut self, item: T) {
        if Self::MAY_HAVE_RING && self.ring.len() < self.ring.capacity() {
            limits::make(T::NOMINAL_BYTES);
            return self.ring.push_back(item);
        }
        self.append_slowly(item);
    }

    #[inline(never)]
    fn append_slowly(&mut self, item: T) {
        if self.has_ring() && self.reserve(self.ring.len() * 2) {
            limits::make(T::NOMINAL_BYTES);
            return self.ring.push_back(item);
        }
        // Appending cannot fail.
        let _ = self.edit_list(ListEdit::Append(item));
    }

    #[inline]
    #[track_caller]
    pub fn remove(&mut self, index: i64) -> Outcome<()> {
        let length = self.ring.len();
        if index == 0 && length > 1 {
            self.shifts += usize::from(records_shifts::<T>(length));
            self.ring.pop_front();
        } else if length.checked_sub(1) == Some(position(index)) {
            self.ring.pop_back();
        } else {
            return self.edit_list(ListEdit::Remove(index));
        }
        Ok(())
    }

    #[inline(never)]
    #[track_caller]
    fn edit_list(&mut self, edit: ListEdit<T>) -> Outcome<()> {
        self.write_back();
        if let Some(log) = &mut self.log {
            let outcome = edit.clone().perform(self.list);
            log.edit = outcome.is_ok().then_some(edit);
            *log.has_failed |= outcome.is_err();
            return outcome;
        }
        edit.perform(self.list)?;
        self.changes += 1;
        let length = self.list.len();
        if self.changes > length.max(SHORT_MAX) && self.reserve(length * 2 + SHORT_MAX) {
            self.ring.extend(self.list.iter().cloned());
        }
        Ok(())
    }

    /// Enlarges the ring, unless that and its later copy would bring the call close to its memory limit.
    fn reserve(&mut self, capacity: usize) -> bool {
        let has_room = Self::MAY_HAVE_RING && capacity * size_of::<T>() <= limits::room().0 / 8;
        if has_room {
            limits::release(self.ring.capacity() * size_of::<T>());
            self.ring.reserve_exact(capacity - self.ring.len());
            limits::hold(self.ring.capacity() * size_of::<T>());
        }
        has_room
    }

    fn write_back(&mut self) {
        if !self.has_ring() {
            return;
        }
        let mut ring = take(&mut self.ring);
        self.list.flat = match &*ring.make_contiguous() {
            [] => Buffer::default(),
            items => Buffer::of(items, 0),
        };
        limits::release(ring.capacity() * size_of::<T>());
        self.changes = 0;
        if self.list.tree.is_some() || self.shifts > 0 {
            let tree = self.list.tree_mut();
            take(&mut tree.rope);
            tree.search.drop_index();
            if self.shifts > 0 {
                tree.shifts.record_removal_of_first(take(&mut self.shifts));
            }
        }
    }
}

impl<T: Value> Drop for QueueView<'_, T> {
    #[inline]
    fn drop(&mut self) {
        self.write_back();
    }
}
