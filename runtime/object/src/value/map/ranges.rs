//! The first key, the last key and ranges of a map. A range shares the memory of its map.

use super::sorted::Bound;
use super::{Entries, Map, Sorted};
use crate::value::collection::present;
use crate::value::{Key, Text, Value};
use crate::{Outcome, limits};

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

impl<K: Key<Entries<V> = Sorted<K, V>>, V: Value> Map<K, V> {
    /// Returns the entries with `from <= key < before`.
    #[must_use]
    pub fn range(&self, from: &K, before: &K) -> Self {
        self.between(Some(&below(from)), Some(&below(before)))
    }

    #[must_use]
    pub fn range_from(&self, from: &K) -> Self {
        self.between(Some(&below(from)), None)
    }

    #[must_use]
    pub fn range_before(&self, before: &K) -> Self {
        self.between(None, Some(&below(before)))
    }

    fn between(&self, start: Bound<'_, K>, end: Bound<'_, K>) -> Self {
        let entries = self.entries.between(start, end);
        if limits::copies_parts() {
            (0..entries.len()).for_each(|_| limits::make(Self::ENTRY_BYTES));
        }
        // Only the creation of a value checks the limits.
        limits::make(0);
        Self { entries }
    }
}

fn below<K: Key>(bound: &K) -> impl Fn(&K) -> bool {
    |key| key.order(bound).is_lt()
}

impl<V: Value> Map<Text, V> {
    #[must_use]
    pub fn with_prefix(&self, prefix: &Text) -> Self {
        let is_below_the_end = |key: &Text| key < prefix || key.begins_with(prefix);
        self.between(Some(&below(prefix)), Some(&is_below_the_end))
    }
}
