//! The first key, the last key and ranges of a map.

use super::{Entries, Map, Sorted};
use crate::Outcome;
use crate::value::collection::present;
use crate::value::{Key, Text, Value};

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
        let entries = self.entries.iter_from(from);
        entries
            .take_while(|(key, _)| key.order(before).is_lt())
            .cloned()
            .collect()
    }

    #[must_use]
    pub fn range_from(&self, from: &K) -> Self {
        self.entries.iter_from(from).cloned().collect()
    }

    #[must_use]
    pub fn range_before(&self, before: &K) -> Self {
        let entries = self.entries.cursor();
        entries
            .take_while(|(key, _)| key.order(before).is_lt())
            .cloned()
            .collect()
    }
}

impl<V: Value> Map<Text, V> {
    #[must_use]
    pub fn with_prefix(&self, prefix: &Text) -> Self {
        let entries = self.entries.iter_from(prefix);
        entries
            .take_while(|(key, _)| key.begins_with(prefix))
            .cloned()
            .collect()
    }
}
