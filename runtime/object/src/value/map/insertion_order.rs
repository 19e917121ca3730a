//! The entries of a map whose keys have no order in CMSL, and are visited in insertion order.

use super::{Difference, Entries, Sorted};
use crate::value::buffer::Element;
use crate::value::{Key, Value};

#[derive(Clone)]
pub struct InInsertionOrder<K: Element, V: Element> {
    /// The entries by their *place*, which grows with each new key. Replicas that hold the same map
    /// can have different places.
    entries: Sorted<u64, (K, V)>,
    places: Sorted<K, u64>,
    next_place: u64,
}

impl<K: Element, V: Element> Default for InInsertionOrder<K, V> {
    fn default() -> Self {
        Self {
            entries: Sorted::default(),
            places: Sorted::default(),
            next_place: 0,
        }
    }
}

impl<K: Key, V: Value> Entries<K, V> for InInsertionOrder<K, V> {
    fn len(&self) -> usize {
        self.entries.len()
    }

    fn is(&self, other: &Self) -> bool {
        self.entries.is(&other.entries)
    }

    fn entry(&self, key: &K) -> Option<(&K, &V)> {
        let (_, (key, value)) = self.entries.entry(self.places.entry(key)?.1)?;
        Some((key, value))
    }

    fn value_mut(&mut self, key: &K) -> Option<&mut V> {
        Some(&mut self.entries.value_mut(self.places.entry(key)?.1)?.1)
    }

    fn insert(&mut self, key: K, value: V) -> bool {
        if let Some((_, place)) = self.places.entry(&key) {
            return self.entries.insert(*place, (key, value));
        }
        // A key that is not equal to itself can never be looked up, so it is not indexed.
        if super::is_findable(&key) {
            self.places.insert(key.clone(), self.next_place);
        }
        self.entries.insert(self.next_place, (key, value));
        self.next_place += 1;
        true
    }

    fn remove(&mut self, key: &K) -> Option<V> {
        let (_, value) = self.entries.remove(&self.places.remove(key)?)?;
        Some(value)
    }

    fn iter<'a>(&'a self) -> impl Iterator<Item = (&'a K, &'a V)>
    where
        V: 'a,
    {
        self.entries.iter().map(|(_, (key, value))| (key, value))
    }

    fn last_key(&self) -> Option<&K> {
        let (_, (key, _)) = self.entries.entry(self.entries.last_key()?)?;
        Some(key)
    }

    fn into_mapped<R>(self, map: impl Fn(&K, &V) -> R) -> impl Iterator<Item = R> {
        self.entries
            .into_mapped(move |_, (key, value)| map(key, value))
    }

    /// Keeps the longest prefix of this map that is a subsequence of the old one. The other old
    /// entries are removed, and the other new ones are then added at the end.
    fn compare(&self, old: &Self, report: &mut dyn FnMut(&K, Difference<'_, V>) -> bool) {
        let (mut before, mut after) = (old.entries.cursor(), self.entries.cursor());
        loop {
            before.skip_shared(&mut after, usize::MAX);
            let goes_on = match (before.next(), after.peek().first()) {
                (None, None) => false,
                (None, Some((_, (key, new)))) => {
                    after.next();
                    report(key, Difference::Added(new))
                }
                (Some((_, (key, old))), Some((_, (same, new)))) if key.is_identical(same) => {
                    after.next();
                    report(key, Difference::Kept(old, new))
                }
                (Some((_, (key, old))), _) => report(key, Difference::Removed(old)),
            };
            if !goes_on {
                return;
            }
        }
    }
}
