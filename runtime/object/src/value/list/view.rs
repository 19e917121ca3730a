//! Borrows of a list for the duration of a loop that only indexes it.
//!
//! A view finds the slice of a flat list once, so that each access costs only a bounds check. Its methods
//! have the names of the list's. Their slow paths never take the view's address, so that it can stay in
//! registers.

use super::{List, position};
use crate::value::Value;
use crate::value::buffer::Element;
use crate::{Outcome, Raised, limits};
use std::cell::Cell;

/// A shared borrow of a list.
pub struct View<'a, T: Element> {
    /// The elements that were accessed last, and the index of the first of them.
    window: Cell<(&'a [T], usize)>,
    length: i32,
    list: &'a List<T>,
}

/// A mutable borrow of a list.
pub struct ViewMut<'a, T: Element> {
    /// All elements, or none if `list` is present.
    flat: &'a mut [T],
    length: i32,
    list: Option<&'a mut List<T>>,
    /// The last write that went through `list`.
    pub(crate) written: Option<usize>,
    /// Set if a `put` fails.
    pub(crate) has_failed: Option<&'a mut bool>,
}

impl<T: Value> List<T> {
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn view(&self) -> View<'_, T> {
        View {
            window: Cell::new((&self.flat, 0)),
            length: self.length(),
            list: self,
        }
    }

    #[doc(hidden)]
    #[inline]
    pub fn view_mut(&mut self) -> ViewMut<'_, T> {
        let length = self.length();
        let (flat, list) = self.slice_or_self();
        ViewMut {
            flat,
            length,
            list,
            written: None,
            has_failed: None,
        }
    }

    #[inline]
    fn slice_or_self(&mut self) -> (&mut [T], Option<&mut Self>) {
        match !self.flat.is_empty() && !limits::is_legacy() && self.flat.is_unique() {
            true => (self.flat.unique_mut(), None),
            false => (&mut [], Some(self)),
        }
    }

    /// This must not be able to panic. A call that can unwind makes LLVM keep the loop's floating-point
    /// variables in memory.
    #[cold]
    fn window(&self, index: usize) -> (&[T], usize) {
        self.count_read();
        let piece = self.rope().and_then(|rope| rope.piece(index));
        piece.map_or((&self.flat, 0), |(piece, offset)| {
            (piece, index.wrapping_sub(offset))
        })
    }
}

#[cold]
#[track_caller]
fn out_of_range(index: i64, length: i32) -> Raised {
    Raised::index(index, length.into())
}

impl<'a, T: Value> View<'a, T> {
    #[inline]
    #[must_use]
    pub fn length(&self) -> i32 {
        self.length
    }

    #[inline(always)]
    #[track_caller]
    pub fn at_ref(&self, index: i64) -> Outcome<&'a T> {
        let (at, (items, first)) = (position(index), self.window.get());
        if let Some(item) = items.get(at.wrapping_sub(first)) {
            return Ok(item);
        }
        let (items, first) = self.list.window(at);
        self.window.set((items, first));
        match items.get(at.wrapping_sub(first)) {
            Some(item) => Ok(item),
            None => Err(out_of_range(index, self.length)),
        }
    }

    #[inline(always)]
    #[track_caller]
    pub fn at(&self, index: i64) -> Outcome<T> {
        Ok(self.at_ref(index)?.clone())
    }
}

impl<T: Value> ViewMut<'_, T> {
    #[inline]
    #[must_use]
    pub fn length(&self) -> i32 {
        self.length
    }

    #[inline(always)]
    #[track_caller]
    pub fn at_ref(&self, index: i64) -> Outcome<&T> {
        if let Some(item) = self.flat.get(position(index)) {
            return Ok(item);
        }
        if let Some(list) = &self.list
            && let Some(item) = list.at_slowly(position(index))
        {
            return Ok(item);
        }
        Err(out_of_range(index, self.length))
    }

    #[inline(always)]
    #[track_caller]
    pub fn at(&self, index: i64) -> Outcome<T> {
        Ok(self.at_ref(index)?.clone())
    }

    #[inline(always)]
    #[track_caller]
    pub fn at_mut(&mut self, index: i64) -> Outcome<&mut T> {
        let at = position(index);
        if at < self.flat.len() {
            return Ok(&mut self.flat[at]);
        }
        let Some(list) = self
            .list
            .take_if(|_| (0..i64::from(self.length)).contains(&index))
        else {
            return Err(out_of_range(index, self.length));
        };
        // An earlier write may have made the list flat.
        (self.flat, self.list) = reborrow(list);
        self.written = Some(at);
        Ok(match &mut self.list {
            Some(list) => list.at_mut_in_shared(at),
            None => &mut self.flat[at],
        })
    }

    #[inline(always)]
    #[track_caller]
    pub fn put(&mut self, index: i64, item: T) -> Outcome<()> {
        match self.at_mut(index) {
            Ok(place) => *place = item,
            Err(raised) => {
                if let Some(has_failed) = &mut self.has_failed {
                    **has_failed = true;
                }
                return Err(raised);
            }
        }
        Ok(())
    }

    pub(crate) fn list(&self) -> Option<&List<T>> {
        self.list.as_deref()
    }
}

#[cold]
fn reborrow<T: Value>(list: &mut List<T>) -> (&mut [T], Option<&mut List<T>>) {
    list.slice_or_self()
}
