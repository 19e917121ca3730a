//! An ordered map and a sort that are quick to compile.
//!
//! Generic code is compiled once for each type that it is used with. The runtime has more than a hundred
//! kinds of maps, and with `BTreeMap` they would take a third of every user's first build.
//!
//! [`SortedMap`] has the interface and the order of `BTreeMap`. It stores its entries in a vector of short
//! vectors, the *chunks*. Adding or removing a chunk moves all later ones, which is negligible up to
//! about a million entries. Tables that grow with a user's data therefore use `BTreeMap`.

mod entry;
mod iter;
mod sort;
#[cfg(test)]
mod tests;

pub use entry::{Entry, OccupiedEntry, VacantEntry};
pub use iter::{IntoIter, Iter, IterMut, Keys, Range, Values};
pub use sort::Sort;

use std::borrow::Borrow;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::{Bound, Index, RangeBounds};

/// Maximum number of entries in a chunk.
const CHUNK_MAX: usize = 64;

/// The index of a chunk, and an index within it. Only the last chunk has a position after its entries.
type Position = (usize, usize);

#[derive(Clone)]
pub struct SortedMap<K, V> {
    /// The keys ascend through all chunks. A chunk is empty only if there is no other.
    chunks: Vec<Vec<(K, V)>>,
    len: usize,
}

impl<K, V> SortedMap<K, V> {
    #[must_use]
    pub const fn new() -> Self {
        Self {
            chunks: Vec::new(),
            len: 0,
        }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn clear(&mut self) {
        *self = Self::new();
    }

    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next_back()
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        if self.len == 0 {
            return None;
        }
        Some(self.remove_at((0, 0)))
    }

    pub fn pop_last(&mut self) -> Option<(K, V)> {
        let (chunk, index) = self.end();
        Some(self.remove_at((chunk, index.checked_sub(1)?)))
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.retain_with(&mut keep);
    }

    /// Removes and returns the entries whose values `select` accepts.
    pub fn extract(&mut self, select: &dyn Fn(&V) -> bool) -> std::vec::IntoIter<(K, V)> {
        let mut removed = Vec::new();
        for entries in &mut self.chunks {
            removed.extend(entries.extract_if(.., |(_, value)| select(value)));
        }
        self.len -= removed.len();
        // This drops the chunks that have become empty.
        self.retain(|_, _| true);
        removed.into_iter()
    }

    fn retain_with(&mut self, keep: &mut dyn FnMut(&K, &mut V) -> bool) {
        let mut kept = 0;
        for chunk in 0..self.chunks.len() {
            let entries = &mut self.chunks[chunk];
            let before = entries.len();
            entries.retain_mut(|(key, value)| keep(key, value));
            self.len -= before - entries.len();
            shrink(entries);
            if !entries.is_empty() {
                self.chunks.swap(kept, chunk);
                kept += 1;
            }
        }
        self.chunks.truncate(kept.max(1));
    }

    fn end(&self) -> Position {
        match &*self.chunks {
            [] => (0, 0),
            [before @ .., last] => (before.len(), last.len()),
        }
    }

    fn insert_at(&mut self, position: Position, key: K, value: V) -> &mut V {
        let (mut chunk, mut index) = position;
        if self.chunks.is_empty() {
            self.chunks.insert(0, Vec::new());
        } else if self.chunks[chunk].len() == CHUNK_MAX {
            // Ascending keys are common, and should leave full chunks behind.
            let kept = if index == CHUNK_MAX {
                index
            } else {
                CHUNK_MAX / 2
            };
            let upper = self.chunks[chunk].split_off(kept);
            self.chunks.insert(chunk + 1, upper);
            if index >= kept {
                (chunk, index) = (chunk + 1, index - kept);
            }
        }
        self.len += 1;
        &mut self.chunks[chunk].insert_mut(index, (key, value)).1
    }

    fn remove_at(&mut self, position: Position) -> (K, V) {
        let entries = &mut self.chunks[position.0];
        let entry = entries.remove(position.1);
        shrink(entries);
        self.len -= 1;
        if entries.is_empty() && self.len > 0 {
            self.chunks.remove(position.0);
        }
        entry
    }
}

/// Frees the room of removed entries, because sparse chunks are never merged.
fn shrink<T>(entries: &mut Vec<T>) {
    if entries.capacity() > 8 + 4 * entries.len() {
        *entries = entries.split_off(0);
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    /// Returns the position of the key, or else the one at which it would be inserted.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        if self.len == 0 {
            return Err((0, 0));
        }
        let chunks = self.chunks.as_slice();
        let (mut chunk, mut last) = (0, chunks.len() - 1);
        while chunk < last {
            let middle = chunk.midpoint(last);
            match chunks[middle].as_slice() {
                [.., (highest, _)] if highest.borrow().cmp(key).is_lt() => chunk = middle + 1,
                _ => last = middle,
            }
        }
        let entries = chunks[chunk].as_slice();
        let (mut index, mut end) = (0, entries.len());
        while index < end {
            let middle = index.midpoint(end);
            match entries[middle].0.borrow().cmp(key) {
                std::cmp::Ordering::Less => index = middle + 1,
                std::cmp::Ordering::Equal => return Ok((chunk, middle)),
                std::cmp::Ordering::Greater => end = middle,
            }
        }
        Err((chunk, index))
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let Ok((chunk, index)) = self.find(key) else {
            return None;
        };
        Some(&self.chunks.as_slice()[chunk].as_slice()[index].1)
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let Ok((chunk, index)) = self.find(key) else {
            return None;
        };
        Some(&mut self.chunks[chunk].as_mut_slice()[index].1)
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok((chunk, index)) => Some(std::mem::replace(
                &mut self.chunks[chunk].as_mut_slice()[index].1,
                value,
            )),
            Err(position) => {
                self.insert_at(position, key, value);
                None
            }
        }
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let Ok(position) = self.find(key) else {
            return None;
        };
        Some(self.remove_at(position).1)
    }

    /// Removes and returns the entries from `key` on.
    #[must_use]
    pub fn split_off(&mut self, key: &K) -> Self {
        let (Ok((chunk, index)) | Err((chunk, index))) = self.find(key);
        if (chunk, index) == self.end() {
            return Self::new();
        }
        let mut chunks = self.chunks.split_off(chunk);
        if index > 0 {
            let upper = chunks[0].split_off(index);
            self.chunks.push(std::mem::replace(&mut chunks[0], upper));
        }
        let kept: usize = self.chunks.iter().map(Vec::len).sum();
        let len = std::mem::replace(&mut self.len, kept) - kept;
        Self { chunks, len }
    }

    /// A range that ends before it starts is empty.
    pub fn range(&self, range: impl RangeBounds<K>) -> Range<'_, K, V> {
        let before = |key: &K| {
            let (Ok(position) | Err(position)) = self.find(key);
            position
        };
        let after = |key: &K| match self.find(key) {
            Ok(position) => iter::successor(&self.chunks, position),
            Err(position) => position,
        };
        let front = match range.start_bound() {
            Bound::Included(key) => before(key),
            Bound::Excluded(key) => after(key),
            Bound::Unbounded => (0, 0),
        };
        let back = match range.end_bound() {
            Bound::Included(key) => after(key),
            Bound::Excluded(key) => before(key),
            Bound::Unbounded => self.end(),
        };
        self.between(front, back.max(front))
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        let mut others = other.iter();
        self.len == other.len && self.iter().all(|entry| others.next() == Some(entry))
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: Hash, V: Hash> Hash for SortedMap<K, V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.len.hash(state);
        self.iter().for_each(|entry| entry.hash(state));
    }
}

impl<K: Ord + Borrow<Q>, Q: Ord + ?Sized, V> Index<&Q> for SortedMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the map should have the key")
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SortedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        Self::from_iter(entries)
    }
}
