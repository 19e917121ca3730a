//! `map<K, V>`. Keys are iterated in ascending order. Keys that have no order in CMSL, such as
//! references and collections, are iterated in insertion order. A map is stored in a tree, and its
//! copies share the tree's nodes until one of the copies is changed.

use super::collection::lexicographic;
use super::{Edit, Key, Lineage, List, SET, Value, listed};
use crate::limits::Held;
use crate::object::{Damaged, Decoder, Encoder, Outcome, Raised, Tracer};
use imbl::OrdMap;
use std::cmp::Ordering;
use std::fmt;

/// Wraps a key so that it is compared by `Key::order`, for lookups.
#[derive(Debug, Clone)]
struct LookupKey<K>(K);

/// Wraps a key so that it sorts in iteration order: by `place`, then by key. `place` is the key's
/// position in insertion order, or 0 for keys that are iterated in ascending order.
#[derive(Debug, Clone)]
struct IterationKey<K> {
    place: u64,
    key: LookupKey<K>,
}

impl<K: Key> Ord for LookupKey<K> {
    fn cmp(&self, other: &LookupKey<K>) -> Ordering {
        self.0.order(&other.0)
    }
}

impl<K: Key> Ord for IterationKey<K> {
    fn cmp(&self, other: &IterationKey<K>) -> Ordering {
        let places = self.place.cmp(&other.place);
        places.then_with(|| self.key.cmp(&other.key))
    }
}

macro_rules! compared_by_order {
    ($($name:ident),*) => {$(
        impl<K: Key> PartialEq for $name<K> {
            fn eq(&self, other: &$name<K>) -> bool {
                self.cmp(other).is_eq()
            }
        }

        impl<K: Key> Eq for $name<K> {}

        impl<K: Key> PartialOrd for $name<K> {
            fn partial_cmp(&self, other: &$name<K>) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }
    )*};
}

compared_by_order!(LookupKey, IterationKey);

/// Capacity of an [`OrdMap`] node, in entries.
const NODE_LENGTH: usize = 16;

/// The value of an entry. It counts against the call's memory limit with the size of two entries,
/// because tree nodes are about half full.
type Entry<K, V> = Held<V, [(IterationKey<K>, V); 2]>;

/// A CMSL `map`. Keys are iterated in ascending order, or in insertion order if their type has no
/// order in CMSL. Cloning is cheap.
#[derive(Clone)]
pub struct Map<K: Clone, V: Clone> {
    entries: OrdMap<IterationKey<K>, Entry<K, V>>,
    /// The position of each key, if keys are iterated in insertion order.
    places: OrdMap<LookupKey<K>, u64>,
    next_place: u64,
    lineage: Lineage,
}

impl<K: Key, V: Value> Map<K, V> {
    /// Creates an empty map.
    #[must_use]
    pub fn new() -> Map<K, V> {
        Map::default()
    }

    /// Returns the number of entries.
    #[must_use]
    pub fn length(&self) -> i32 {
        i32::try_from(self.entries.len()).unwrap_or(i32::MAX)
    }

    fn placed(&self, key: &K) -> Option<IterationKey<K>> {
        let key = LookupKey(key.clone());
        let place = if K::PLACED {
            *self.places.get(&key)?
        } else {
            0
        };
        Some(IterationKey { place, key })
    }

    /// Returns the stored key that matches `key`, and its value.
    #[must_use]
    pub(super) fn entry(&self, key: &K) -> Option<(&K, &V)> {
        let (placed, value) = self.entries.get_key_value(&self.placed(key)?)?;
        Some((&placed.key.0, &value.value))
    }

    /// Returns the value for `key`, or `None` if the key is absent.
    #[must_use]
    pub fn value(&self, key: &K) -> Option<&V> {
        Some(self.entry(key)?.1)
    }

    /// Returns a clone of the value for `key`.
    ///
    /// # Errors
    /// `no_such_element` if the key is absent.
    #[track_caller]
    pub fn get(&self, key: &K) -> Outcome<V> {
        match self.value(key) {
            Some(value) => Ok(value.clone()),
            None => Err(Raised::no_such_element("a key that is not in the map")),
        }
    }

    /// Whether the map contains `key`.
    #[must_use]
    pub fn contains(&self, key: &K) -> bool {
        self.value(key).is_some()
    }

    /// Inserts an entry, or replaces the value of an existing key.
    pub fn set(&mut self, key: K, value: V) {
        let bytes = size_of::<(IterationKey<K>, V)>();
        let value = Held::new(value, bytes);
        let has_references = K::REFERENCES || V::REFERENCES;
        self.lineage.change(has_references, NODE_LENGTH * bytes);
        let key = LookupKey(key);
        let place = if K::PLACED {
            self.assign_position(&key)
        } else {
            0
        };
        self.entries.insert(IterationKey { place, key }, value);
    }

    fn assign_position(&mut self, key: &LookupKey<K>) -> u64 {
        let next_place = self.next_place + 1;
        if !equal(&key.0, &key.0) {
            // A key that is not equal to itself can never be looked up, so it is not indexed.
            self.next_place = next_place;
            return next_place;
        }
        let place = *self.places.entry(key.clone()).or_insert(next_place);
        self.next_place = self.next_place.max(place);
        place
    }

    /// Removes the entry for `key`, if there is one.
    pub fn remove(&mut self, key: &K) {
        if let Some(placed) = self.placed(key) {
            self.entries.remove(&placed);
            self.places.remove(&placed.key);
        }
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        *self = Map::new();
    }

    /// Returns the keys in order.
    #[must_use]
    pub fn keys(&self) -> List<K> {
        self.entries
            .keys()
            .map(|placed| placed.key.0.clone())
            .collect()
    }

    /// Returns the values in the order of their keys.
    #[must_use]
    pub fn values(&self) -> List<V> {
        self.iter().map(|(_, value)| value.clone()).collect()
    }

    /// Iterates over the entries in order.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.entries
            .iter()
            .map(|(placed, value)| (&placed.key.0, &value.value))
    }
}

impl<K: Clone, V: Clone> Default for Map<K, V> {
    fn default() -> Map<K, V> {
        Map {
            entries: OrdMap::new(),
            places: OrdMap::new(),
            next_place: 0,
            lineage: Lineage::default(),
        }
    }
}

/// Maps are equal if they have the same keys with equal values, regardless of insertion order.
impl<K: Key, V: Value> PartialEq for Map<K, V> {
    fn eq(&self, other: &Map<K, V>) -> bool {
        self.entries.len() == other.entries.len()
            && self
                .iter()
                .all(|(key, value)| other.entry(key).is_some_and(|found| found == (key, value)))
    }
}

fn equal<K: Key>(key: &K, other: &K) -> bool {
    key == other
}

/// Compares the entries in lookup order, because equal maps may differ in insertion order.
impl<K: Key, V: Key> Key for Map<K, V> {
    const PLACED: bool = true;

    fn order(&self, other: &Map<K, V>) -> Ordering {
        let sorted = |map: &Map<K, V>| {
            let mut all: Vec<(K, V)> = map
                .iter()
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect();
            if K::PLACED {
                all.sort_by(|(one, _), (other, _)| one.order(other));
            }
            all
        };
        lexicographic(
            &sorted(self),
            &sorted(other),
            |(key, value), (other_key, other_value)| {
                key.order(other_key).then_with(|| value.order(other_value))
            },
        )
    }
}

impl<K: Key, V: Value> Value for Map<K, V> {
    const REFERENCES: bool = K::REFERENCES || V::REFERENCES;

    fn write(&self, out: &mut Encoder) {
        out.out().length(self.entries.len());
        for (key, value) in self.iter() {
            key.write(out);
            value.write(out);
        }
    }

    fn read(from: &mut Decoder<'_>) -> Result<Map<K, V>, Damaged> {
        let count = from.reader().count(1)?;
        let mut map = Map::new();
        for _ in 0..count {
            let key = K::read(from)?;
            map.set(key, V::read(from)?);
        }
        Ok(map)
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entry = |(key, value)| {
            fmt::from_fn(move |f| {
                Value::describe(key, f)?;
                f.write_str(": ")?;
                Value::describe(value, f)
            })
        };
        listed(f, ['{', '}'], self.entries.len(), self.iter().map(entry))
    }

    fn trace(&self, tracer: &mut Tracer<'_>) {
        if Self::REFERENCES {
            tracer.collection(&self.lineage, |tracer| {
                for (key, value) in self.iter() {
                    key.trace(tracer);
                    value.trace(tracer);
                }
                for key in self.places.keys() {
                    key.0.trace(tracer);
                }
            });
        }
    }

    fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        match from.reader().u8()? {
            SET => *self = Map::read(from)?,
            1 => {
                let key = K::read(from)?;
                self.set(key, V::read(from)?);
            }
            2 => self.remove(&K::read(from)?),
            3 => self.clear(),
            _ => return Err(Damaged::new("unknown edit of a map")),
        }
        Ok(())
    }
}

/// An in-place edit of a map.
#[derive(Debug, Clone, PartialEq)]
pub enum MapEdit<K, V> {
    /// Inserts an entry, or replaces the value of an existing key.
    Set(K, V),
    /// Removes an entry.
    Remove(K),
    /// Removes all entries.
    Clear,
}

impl<K: Key, V: Value> Edit<Map<K, V>> for MapEdit<K, V> {
    fn perform(&self, map: &mut Map<K, V>) -> Outcome<()> {
        match self {
            MapEdit::Set(key, value) => map.set(key.clone(), value.clone()),
            MapEdit::Remove(key) => map.remove(key),
            MapEdit::Clear => map.clear(),
        }
        Ok(())
    }

    fn log(&self, out: &mut Encoder) {
        match self {
            MapEdit::Set(key, value) => {
                out.out().u8(1);
                key.write(out);
                value.write(out);
            }
            MapEdit::Remove(key) => {
                out.out().u8(2);
                key.write(out);
            }
            MapEdit::Clear => out.out().u8(3),
        }
    }
}
