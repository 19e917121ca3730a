//! The first key, the last key and ranges of a map. A range shares the memory of its map, and a loop over
//! a range reads the map itself.

use super::{Entries, Map, Sorted};
use crate::value::collection::present;
use crate::value::order::Ascending;
use crate::value::{Each, Key, Text, Value};
use crate::{Outcome, limits};
use std::ops::Range;

impl<K: Key, V: Value> Map<K, V> {
    /// # Errors
    /// `no_such_element` if the map is empty.
    #[track_caller]
    pub fn first_key(&self) -> Outcome<K> {
        present(
            self.iter().next().map(|(key, _)| key),
            "first_key () of an empty map",
        )
    }

    /// # Errors
    /// `no_such_element` if the map is empty.
    #[track_caller]
    pub fn last_key(&self) -> Outcome<K> {
        present(self.entries.last_key(), "last_key () of an empty map")
    }
}

/// Consecutive entries of a map.
pub struct RangeView<K: Key, V: Value> {
    entries: Sorted<K, V>,
    positions: Range<usize>,
}

impl<K: Key<Order = Ascending>, V: Value> Map<K, V> {
    /// Returns the entries with `from <= key < before`.
    #[must_use]
    pub fn range(&self, from: &K, before: &K) -> Self {
        self.view_range(from, before).into_map()
    }

    #[must_use]
    pub fn range_from(&self, from: &K) -> Self {
        self.view_range_from(from).into_map()
    }

    #[must_use]
    pub fn range_before(&self, before: &K) -> Self {
        self.view_range_before(before).into_map()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn view_range(&self, from: &K, before: &K) -> RangeView<K, V> {
        self.view(self.rank(from)..self.rank(before))
    }

    #[doc(hidden)]
    #[must_use]
    pub fn view_range_from(&self, from: &K) -> RangeView<K, V> {
        self.view(self.rank(from)..self.entries.len())
    }

    #[doc(hidden)]
    #[must_use]
    pub fn view_range_before(&self, before: &K) -> RangeView<K, V> {
        self.view(0..self.rank(before))
    }

    /// Returns the number of keys below `bound`.
    fn rank(&self, bound: &K) -> usize {
        self.entries.rank(&|key| key.order(bound).is_lt())
    }

    fn view(&self, positions: Range<usize>) -> RangeView<K, V> {
        if limits::copies_parts() {
            (0..positions.len()).for_each(|_| limits::make(Self::ENTRY_BYTES));
        }
        let entries = self.entries.clone();
        RangeView { entries, positions }
    }
}

impl<V: Value> Map<Text, V> {
    #[must_use]
    pub fn with_prefix(&self, prefix: &Text) -> Self {
        self.view_with_prefix(prefix).into_map()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn view_with_prefix(&self, prefix: &Text) -> RangeView<Text, V> {
        let is_below_the_end = |key: &Text| key < prefix || key.begins_with(prefix);
        self.view(self.rank(prefix)..self.entries.rank(&is_below_the_end))
    }
}

impl<K: Key<Order = Ascending>, V: Value> RangeView<K, V> {
    fn into_map(self) -> Map<K, V> {
        let entries = self.entries.slice(self.positions);
        // Only the creation of a value checks the limits.
        limits::make(0);
        Map { entries, _last: () }
    }

    /// Iterates over copies of the entries, for `for (K key, V value : range)`.
    pub fn into_entries(self) -> impl Iterator<Item = (K, V)> {
        self.into_mapped(|key, value| (key.clone(), value.clone()))
    }

    fn into_mapped<R>(self, map: impl Fn(&K, &V) -> R) -> impl Iterator<Item = R> {
        let rest = self.entries.into_mapped_from(self.positions.start, map);
        rest.take(self.positions.len())
    }
}

impl<K: Key<Order = Ascending>, V: Value> Each for RangeView<K, V> {
    type Item = K;

    fn elements_in_order(self) -> impl Iterator<Item = K> {
        limits::make_if_legacy(self.positions.len(), K::NOMINAL_BYTES);
        self.into_mapped(|key, _| key.clone())
    }
}
