//! `map<K, V>`. Keys are iterated in ascending order. Keys that have no order in CMSL, such as
//! references and collections, are iterated in insertion order. A map is stored in a tree, and its
//! copies share the tree's nodes until one of the copies is changed.

mod insertion_order;
mod ranges;
mod sorted;

pub use insertion_order::InInsertionOrder;
pub use sorted::Sorted;

use super::collection::lexicographic;
use super::edit::{self, SET, keyed as tag};
use super::order::{Insertion, Order};
use super::{Edit, Key, List, Parts, Value, listed};
use crate::{Damaged, Decoder, Encoder, Outcome, Raised, Tracer, limits};
use std::cmp::Ordering;
use std::fmt;

/// The storage of a map. The type of the keys selects the implementation.
pub trait Entries<K: 'static, V>: Clone + Default + Send + Sync + 'static {
    fn len(&self) -> usize;
    /// Whether both share all their memory.
    fn is(&self, other: &Self) -> bool;
    /// Returns the stored key that matches `key`, and its value.
    fn entry(&self, key: &K) -> Option<(&K, &V)>;
    fn value_mut(&mut self, key: &K) -> Option<&mut V>;
    /// Returns whether the key is new. An equal key that was present is replaced, and keeps its position.
    fn insert(&mut self, key: K, value: V) -> bool;
    fn remove(&mut self, key: &K) -> Option<V>;
    fn iter<'a>(&'a self) -> impl Iterator<Item = (&'a K, &'a V)>
    where
        V: 'a;
    fn last_key(&self) -> Option<&K>;
    fn into_mapped<R>(self, map: impl Fn(&K, &V) -> R) -> impl Iterator<Item = R>;
    /// Reports the steps that turn `old` into these entries, until `report` returns false. Entries
    /// in shared memory are left out.
    fn compare(&self, old: &Self, report: &mut dyn FnMut(&K, Difference<'_, V>) -> bool);
}

/// The fate of one key between two versions of a map.
pub enum Difference<'a, V> {
    Removed(&'a V),
    Added(&'a V),
    /// The old and the new value, which may be equal.
    Kept(&'a V, &'a V),
}

/// Whether a key is equal to itself, which one that contains a NaN is not.
#[expect(clippy::eq_op, reason = "that is the test")]
pub(super) fn is_findable<K: Key>(key: &K) -> bool {
    key == key
}

/// A CMSL `map`. Keys are iterated in ascending order, or in insertion order if their type has no
/// order in CMSL. Cloning is cheap.
#[derive(Clone)]
pub struct Map<K: Key, V: Value> {
    pub(super) entries: <K::Order as Order>::Entries<K, V>,
    /// Rust inspects the last field to prove that a struct is `Sized`. For `entries`, that needs `V: Value`,
    /// which is circular if `V` refers to a class whose last attribute is this map.
    _last: (),
}

impl<K: Key, V: Value> Map<K, V> {
    const ENTRY_BYTES: usize =
        ((8 + K::NOMINAL_BYTES).next_multiple_of(8) + V::NOMINAL_BYTES).next_multiple_of(8);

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

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.len() == 0
    }

    /// Returns the value for `key`, or `None` if the key is absent.
    #[must_use]
    pub fn value(&self, key: &K) -> Option<&V> {
        Some(self.entries.entry(key)?.1)
    }

    /// Returns a clone of the value for `key`.
    ///
    /// # Errors
    /// `no_such_element` if the key is absent.
    #[track_caller]
    pub fn get(&self, key: &K) -> Outcome<V> {
        Ok(self.at_ref(key)?.clone())
    }

    /// Returns a clone of the value for `key`, or of `otherwise` if the key is absent.
    #[must_use]
    pub fn get_or(&self, key: &K, otherwise: &V) -> V {
        self.value(key).unwrap_or(otherwise).clone()
    }

    /// Borrows the value for `key`.
    ///
    /// # Errors
    /// `no_such_element` if the key is absent.
    #[track_caller]
    pub fn at_ref(&self, key: &K) -> Outcome<&V> {
        match self.value(key) {
            Some(value) => Ok(value),
            None => Err(Raised::missing_key(key)),
        }
    }

    /// Borrows the value for `key` for writing.
    ///
    /// # Errors
    /// `no_such_element` if the key is absent.
    #[track_caller]
    pub fn at_mut(&mut self, key: &K) -> Outcome<&mut V> {
        let Some(value) = self.entries.value_mut(key) else {
            return Err(Raised::missing_key(key));
        };
        limits::make_or_check(Self::ENTRY_BYTES);
        Ok(value)
    }

    /// Whether the map contains `key`.
    #[must_use]
    pub fn contains(&self, key: &K) -> bool {
        self.value(key).is_some()
    }

    /// Inserts an entry, or replaces the value of an existing key.
    pub fn set(&mut self, key: K, value: V) {
        let is_counted = self.entries.insert(key, value) || limits::is_legacy();
        limits::make(if is_counted { Self::ENTRY_BYTES } else { 0 });
    }

    /// Removes the entry for `key`, if there is one.
    pub fn remove(&mut self, key: &K) {
        self.entries.remove(key);
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        *self = Map::new();
    }

    /// Returns the keys in order.
    #[must_use]
    pub fn keys(&self) -> List<K> {
        self.iter().map(|(key, _)| key.clone()).collect()
    }

    pub(super) fn into_keys(self) -> impl Iterator<Item = K> {
        limits::make_if_legacy(self.entries.len(), K::NOMINAL_BYTES);
        self.entries.into_mapped(|key, _| key.clone())
    }

    /// Iterates over copies of the entries, for `for (K key, V value : map)`.
    pub fn into_entries(self) -> impl Iterator<Item = (K, V)> {
        self.entries
            .into_mapped(|key, value| (key.clone(), value.clone()))
    }

    /// Returns the values in the order of their keys.
    #[must_use]
    pub fn values(&self) -> List<V> {
        self.iter().map(|(_, value)| value.clone()).collect()
    }

    /// Iterates over the entries in order.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.entries.iter()
    }

    /// Appends the edits that turn `old` into this map. Returns false if edits cannot do that.
    fn write_differences(&self, old: &Self, out: &mut Encoder) -> bool {
        let mut is_expressible = true;
        self.entries.compare(&old.entries, &mut |key, difference| {
            match difference {
                Difference::Kept(old, new) if !is_findable(key) => {
                    is_expressible = new.is_identical(old);
                }
                Difference::Removed(_) => {
                    is_expressible = is_findable(key);
                    write_key(tag::REMOVE, key, out);
                }
                Difference::Kept(old, new) if V::HAS_PARTS => {
                    edit::write_within(old, new, out, |out| write_key(tag::WITHIN, key, out));
                }
                Difference::Kept(old, new) if new.is_identical(old) => {}
                Difference::Added(new) | Difference::Kept(_, new) => {
                    write_key(tag::INSERT, key, out);
                    new.write(out);
                }
            }
            is_expressible && !out.is_full()
        });
        is_expressible
    }
}

pub(super) fn write_key(tag: u8, key: &impl Key, out: &mut Encoder) {
    out.out().u8(tag);
    key.write(out);
}

impl<K: Key, V: Value> Default for Map<K, V> {
    fn default() -> Map<K, V> {
        let entries = Default::default();
        Map { entries, _last: () }
    }
}

/// A later entry replaces an earlier one with the same key.
impl<K: Key, V: Value> FromIterator<(K, V)> for Map<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Map<K, V> {
        let mut map = Map::new();
        for (key, value) in entries {
            map.set(key, value);
        }
        map
    }
}

/// Maps are equal if they have the same keys with equal values, regardless of insertion order.
impl<K: Key, V: Value> PartialEq for Map<K, V> {
    fn eq(&self, other: &Map<K, V>) -> bool {
        self.entries.len() == other.entries.len()
            && match K::PLACED {
                true => (self.iter()).all(|entry| other.entries.entry(entry.0) == Some(entry)),
                false => self.iter().eq(other.iter()),
            }
    }
}

/// Compares the entries in lookup order, because equal maps may differ in insertion order.
impl<K: Key, V: Key> Key for Map<K, V> {
    type Order = Insertion;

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
    const HAS_PARTS: bool = true;
    const NOMINAL_BYTES: usize = 64;

    fn write(&self, out: &mut Encoder) {
        out.out().length(self.entries.len());
        for (key, value) in self.iter() {
            if out.is_full() {
                return;
            }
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

    fn print(&self, out: &mut super::Printer<'_>) {
        out.sequence(['{', '}'], self.iter(), |(key, value), out| {
            key.print(out);
            out.write(": ");
            value.print(out);
        });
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
            for (key, value) in self.iter() {
                key.trace(tracer);
                value.trace(tracer);
            }
        }
    }

    fn is_identical(&self, other: &Self) -> bool {
        let mut pairs = self.iter().zip(other.iter());
        self.entries.is(&other.entries)
            || (self.entries.len() == other.entries.len()
                && pairs.all(|(a, b)| a.0.is_identical(b.0) && a.1.is_identical(b.1)))
    }

    fn encoded_bytes(&self, budget: usize) -> usize {
        if self.entries.len() > budget {
            return self.entries.len();
        }
        edit::total_bytes(self.iter(), budget, |(key, value), rest| {
            key.encoded_bytes(rest) + value.encoded_bytes(rest)
        })
    }

    fn write_edit(&self, old: &Self, out: &mut Encoder) -> bool {
        let is_cleared = self.entries.len() == 0 && old.entries.len() > 0;
        !self.entries.is(&old.entries)
            && edit::write_several(self, out, |out| {
                !is_cleared && self.write_differences(old, out)
            })
    }

    fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        edit::read_each(from, &mut |tag, from| {
            match tag {
                SET => *self = Map::read(from)?,
                tag::INSERT => {
                    let key = K::read(from)?;
                    self.set(key, V::read(from)?);
                }
                tag::REMOVE => self.remove(&K::read(from)?),
                tag::CLEAR => self.clear(),
                tag::WITHIN => match self.entries.value_mut(&K::read(from)?) {
                    Some(value) => value.perform_logged(from)?,
                    None => return Err(Damaged::new("an edit of a key that is not in its map")),
                },
                _ => return Err(edit::unknown()),
            }
            Ok(())
        })
    }
}

impl<K: Key, V: Value> Parts for Map<K, V> {
    type Key = K;
    type Part = V;

    #[track_caller]
    fn part_mut(&mut self, key: &K) -> Outcome<&mut V> {
        self.at_mut(key)
    }

    fn log_part(&self, key: &K, out: &mut Encoder) {
        if let Some(value) = self.value(key) {
            write_key(tag::INSERT, key, out);
            value.write(out);
        }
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
    #[inline(always)]
    fn perform(self, map: &mut Map<K, V>) -> Outcome<()> {
        match self {
            MapEdit::Set(key, value) => map.set(key, value),
            MapEdit::Remove(key) => map.remove(&key),
            MapEdit::Clear => map.clear(),
        }
        Ok(())
    }

    fn log(&self, out: &mut Encoder) {
        match self {
            MapEdit::Set(key, value) => {
                write_key(tag::INSERT, key, out);
                value.write(out);
            }
            MapEdit::Remove(key) => write_key(tag::REMOVE, key, out),
            MapEdit::Clear => out.out().u8(tag::CLEAR),
        }
    }
}
