//! A copy-on-write vector that counts its memory against the running call.
//!
//! All elements of lists and maps are stored in buffers. Copies of a collection share its buffers,
//! and a write copies a buffer only if it is shared.

use crate::{disposal, limits};
use ecow::EcoVec;
use std::mem::needs_drop;
use std::ops::Deref;

/// Approximate size of a buffer's header, its spare capacity and the allocator's overhead.
const OVERHEAD_BYTES: usize = 64;
/// The number of bytes that the system unmaps in the time of dropping one element.
const BYTES_PER_DROP: usize = 1024;

/// The bounds of anything that a buffer holds.
pub trait Element: Clone + Send + Sync + 'static {}

impl<T: Clone + Send + Sync + 'static> Element for T {}

pub struct Buffer<T: Element>(EcoVec<T>);

impl<T: Element> Buffer<T> {
    /// Whether no other collection shares the buffer.
    #[inline]
    pub fn is_unique(&mut self) -> bool {
        self.0.is_unique()
    }

    /// Whether both are the same allocation.
    pub fn is(&self, other: &Self) -> bool {
        std::ptr::eq(&**self, &**other)
    }

    pub fn with_capacity(capacity: usize) -> Self {
        limits::hold(OVERHEAD_BYTES);
        Self(EcoVec::with_capacity(capacity.max(1)))
    }

    pub fn of(items: &[T], capacity: usize) -> Self {
        let mut buffer = Self::with_capacity(capacity.max(items.len()));
        buffer.extend(items);
        buffer
    }

    pub fn filled(item: T, length: usize) -> Self {
        if length == 0 {
            return Self::default();
        }
        limits::hold(OVERHEAD_BYTES + length * size_of::<T>());
        Self(EcoVec::from_elem(item, length))
    }

    /// Gives the buffer an allocation of its own, with room for `additional` elements if it is new.
    #[inline]
    fn unshare(&mut self, additional: usize) {
        if !self.0.is_unique() || (additional > 0 && self.0.capacity() == 0) {
            self.reallocate(additional);
        }
    }

    #[cold]
    fn reallocate(&mut self, additional: usize) {
        *self = Self::of(self, self.len() + additional);
    }

    #[inline]
    pub fn as_mut(&mut self) -> &mut [T] {
        self.unshare(0);
        self.0.make_mut()
    }

    /// Like `as_mut`, for a buffer that is known to be unique.
    #[inline]
    pub fn unique_mut(&mut self) -> &mut [T] {
        self.0.make_mut()
    }

    #[inline]
    pub fn push(&mut self, item: T) {
        self.unshare(1);
        limits::hold(size_of::<T>());
        self.0.push(item);
    }

    pub fn insert(&mut self, index: usize, item: T) {
        self.unshare(1);
        limits::hold(size_of::<T>());
        self.0.insert(index, item);
    }

    /// Makes room for one more element, without doubling the capacity as `insert` would.
    pub fn grow_slowly(&mut self) {
        if self.len() == self.0.capacity() && self.0.is_unique() {
            self.reallocate(self.len() / 4 + 1);
        }
    }

    pub fn remove(&mut self, index: usize) -> T {
        self.unshare(0);
        limits::release(size_of::<T>());
        self.0.remove(index)
    }

    /// The buffer must be unique.
    pub fn truncate(&mut self, length: usize) {
        if let Some(dropped @ [_, ..]) = self.get(length..) {
            limits::release(size_of_val(dropped));
            self.0.truncate(length);
        }
    }

    pub fn extend(&mut self, items: &[T]) {
        self.unshare(items.len());
        limits::hold(size_of_val(items));
        self.0.extend_from_slice(items);
    }

    /// Moves the elements from `at` on into a new buffer.
    pub fn split_off(&mut self, at: usize) -> Self {
        let (left, right) = self.split_at(at);
        let right = Self::of(right, 0);
        *self = Self::of(left, 0);
        right
    }
}

impl<T: Element> Default for Buffer<T> {
    #[inline]
    fn default() -> Self {
        Self(EcoVec::new())
    }
}

impl<T: Element> Clone for Buffer<T> {
    #[inline]
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T: Element> Deref for Buffer<T> {
    type Target = [T];

    #[inline]
    fn deref(&self) -> &[T] {
        &self.0
    }
}

impl<T: Element> Drop for Buffer<T> {
    fn drop(&mut self) {
        if self.0.capacity() > 0 && self.0.is_unique() {
            limits::release(OVERHEAD_BYTES + size_of_val::<[T]>(self));
            let cost = match needs_drop::<T>() {
                true => self.len(),
                false => size_of_val::<[T]>(self) / BYTES_PER_DROP,
            };
            disposal::limit(&mut self.0, cost);
        }
    }
}
