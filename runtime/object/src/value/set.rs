//! `set<T>` and `bag<T>`, both implemented as maps whose keys are the elements.

use super::collection::present;
use super::edit::{self, SET, keyed as tag};
use super::map::{Difference, Entries, is_findable, write_key};
use super::order::Insertion;
use super::{Described, Edit, Key, List, Map, Show, Text, Value, listed};
use crate::{Damaged, Decoder, Encoder, Outcome, Tracer, limits};
use std::cmp::Ordering;
use std::fmt;
use std::iter::repeat_n;

/// A CMSL `set`. It orders its elements as a [`Map`] orders its keys.
#[derive(Clone)]
pub struct Set<T: Key> {
    items: Map<T, ()>,
}

/// A CMSL `bag`: a multiset, which counts the occurrences of each element.
#[derive(Clone)]
pub struct Bag<T: Key> {
    counts: Map<T, u32>,
    length: i32,
}

impl<T: Key> Set<T> {
    /// Creates an empty set.
    #[must_use]
    pub fn new() -> Set<T> {
        Set::default()
    }

    /// Returns the number of elements.
    #[must_use]
    pub fn length(&self) -> i32 {
        self.items.length()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// # Errors
    /// `no_such_element` if the set is empty.
    #[track_caller]
    pub fn first(&self) -> Outcome<T> {
        present(self.iter().next(), "first () of an empty set")
    }

    /// # Errors
    /// `no_such_element` if the set is empty.
    #[track_caller]
    pub fn last(&self) -> Outcome<T> {
        present(self.items.entries.last_key(), "last () of an empty set")
    }

    /// Formats the elements with a separator between them.
    ///
    /// # Errors
    /// `resource_exhausted` if the result exceeds 64 MiB.
    #[track_caller]
    pub fn join(&self, separator: &Text) -> Outcome<Text>
    where
        T: Show,
    {
        Text::joined(self.iter(), separator)
    }

    /// Whether the set contains `item`.
    #[must_use]
    pub fn contains(&self, item: &T) -> bool {
        self.items.contains(item)
    }

    /// Adds an element. An element that is already present keeps its position.
    pub fn insert(&mut self, item: T) {
        if !self.contains(&item) {
            self.items.set(item, ());
        }
    }

    /// Removes an element, if it is present.
    pub fn remove(&mut self, item: &T) {
        self.items.remove(item);
    }

    /// Removes all elements.
    pub fn clear(&mut self) {
        self.items.clear();
    }

    /// Adds the elements of another set.
    pub fn insert_all(&mut self, more: &Set<T>) {
        more.iter().for_each(|item| self.insert(item.clone()));
    }

    /// Removes the elements of another set.
    pub fn remove_all(&mut self, others: &Set<T>) {
        others.iter().for_each(|item| self.remove(item));
    }

    /// Returns the elements that are in either set.
    #[must_use]
    pub fn union(&self, other: &Set<T>) -> Set<T> {
        let mut union = self.clone();
        union.insert_all(other);
        union
    }

    /// Returns the elements of this set that are also in the other.
    #[must_use]
    pub fn intersection(&self, other: &Set<T>) -> Set<T> {
        if other.length() < self.length() && !T::PLACED {
            // Equal elements can differ, as 2.5 and 2.50 do.
            let own = |item| Some(self.items.entries.entry(item)?.0.clone());
            return other.iter().filter_map(own).collect();
        }
        let common = self.iter().filter(|item| other.contains(item));
        common.cloned().collect()
    }

    /// Returns the elements of this set that are not in the other.
    #[must_use]
    pub fn difference(&self, other: &Set<T>) -> Set<T> {
        self.missing_from(other).cloned().collect()
    }

    /// Whether the other set contains every element of this one.
    #[must_use]
    pub fn is_subset_of(&self, other: &Set<T>) -> bool {
        self.missing_from(other).next().is_none()
    }

    /// Iterates over the elements that the other set does not contain.
    fn missing_from<'a>(&'a self, other: &'a Set<T>) -> impl Iterator<Item = &'a T> {
        /// From this ratio of the sizes on, lookups are faster than a walk through both sets.
        const LOOKUP_RATIO: i32 = 8;
        let looks_up = T::PLACED || other.length() / LOOKUP_RATIO > self.length();
        let mut rest = other.iter().peekable();
        self.iter().filter(move |item| {
            if looks_up {
                return !other.contains(item);
            }
            while rest.next_if(|it| it.order(item).is_lt()).is_some() {}
            rest.peek().is_none_or(|it| it.order(item).is_ne())
        })
    }

    /// Returns the elements in order.
    #[must_use]
    pub fn elements(&self) -> List<T> {
        self.items.keys()
    }

    pub(super) fn into_elements(self) -> impl Iterator<Item = T> {
        self.items.into_keys()
    }

    fn iter(&self) -> impl Iterator<Item = &T> {
        self.items.iter().map(|(item, ())| item)
    }
}

impl<T: Key> Bag<T> {
    /// Creates an empty bag.
    #[must_use]
    pub fn new() -> Bag<T> {
        Bag::default()
    }

    /// Returns the number of elements, including duplicates.
    #[must_use]
    pub fn length(&self) -> i32 {
        self.length
    }

    /// Returns the stored element that equals `item`, and its count. A NaN equals nothing, so it is
    /// never found.
    fn entry(&self, item: &T) -> Option<(&T, u32)> {
        let (known, count) = self.counts.entries.entry(item)?;
        (known == item).then_some((known, *count))
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Returns the number of occurrences of `item`.
    #[must_use]
    pub fn count(&self, item: &T) -> i32 {
        self.entry(item)
            .map_or(0, |(_, count)| i32::try_from(count).unwrap_or(i32::MAX))
    }

    /// Whether the bag contains `item`.
    #[must_use]
    pub fn contains(&self, item: &T) -> bool {
        self.entry(item).is_some()
    }

    /// Adds an element. If an equal element is present, keeps that one and increments its count.
    pub fn insert(&mut self, item: T) {
        let (item, count) = match self.counts.entries.entry(&item) {
            Some((known, count)) => (known.clone(), *count),
            None => (item, 0),
        };
        self.counts.set(item, count.saturating_add(1));
        self.length = self.length.saturating_add(1);
    }

    /// Removes one occurrence of an element, if it is present.
    pub fn remove(&mut self, item: &T) {
        match self.entry(item) {
            None => return,
            Some((_, 1)) => self.counts.remove(item),
            Some((known, count)) => self.counts.set(known.clone(), count - 1),
        }
        self.length -= 1;
    }

    /// Removes all elements.
    pub fn clear(&mut self) {
        *self = Bag::new();
    }

    /// Returns the elements in order, including duplicates.
    #[must_use]
    pub fn elements(&self) -> List<T> {
        self.iter().cloned().collect()
    }

    pub(super) fn into_elements(self) -> impl Iterator<Item = T> {
        limits::make_if_legacy(self.length as usize, T::NOMINAL_BYTES);
        let runs = self.counts.entries;
        runs.into_mapped(|item, count| repeat_n(item.clone(), *count as usize))
            .flatten()
    }

    fn iter(&self) -> impl Iterator<Item = &T> {
        let runs = self.counts.iter();
        runs.flat_map(|(item, count)| repeat_n(item, *count as usize))
    }
}

/// Appends the edits that turn the `old` elements into the `new` ones, each of which occurs `count`
/// times. Returns false if edits cannot do that, or if nothing remains.
fn write_differences<T: Key, C: Value>(
    old: &Map<T, C>,
    new: &Map<T, C>,
    count: fn(&C) -> u32,
    out: &mut Encoder,
) -> bool {
    if new.length() == 0 {
        return old.length() == 0;
    }
    let (mut is_expressible, futures) = (true, out.futures.len());
    new.entries.compare(&old.entries, &mut |item, difference| {
        let (before, after) = match difference {
            Difference::Removed(old) => (count(old), 0),
            Difference::Added(new) => (0, count(new)),
            Difference::Kept(old, new) => (count(old), count(new)),
        };
        is_expressible = before <= after || is_findable(item);
        let tag = if before < after {
            tag::INSERT
        } else {
            tag::REMOVE
        };
        for _ in 0..before.abs_diff(after) {
            if out.is_full() {
                return false;
            }
            write_key(tag, item, out);
        }
        is_expressible
    });
    // The reader of an edit cannot tell which of its elements has the same future.
    is_expressible && out.futures.len() == futures
}

impl<T: Key> Default for Set<T> {
    fn default() -> Set<T> {
        Set {
            items: Map::default(),
        }
    }
}

impl<T: Key> Default for Bag<T> {
    fn default() -> Bag<T> {
        Bag {
            counts: Map::default(),
            length: 0,
        }
    }
}

impl<T: Key> PartialEq for Set<T> {
    fn eq(&self, other: &Set<T>) -> bool {
        self.items == other.items
    }
}

impl<T: Key> PartialEq for Bag<T> {
    fn eq(&self, other: &Bag<T>) -> bool {
        self.counts == other.counts
    }
}

impl<T: Key> Key for Set<T> {
    type Order = Insertion;

    fn order(&self, other: &Set<T>) -> Ordering {
        self.items.order(&other.items)
    }
}

impl<T: Key> Key for Bag<T> {
    type Order = Insertion;

    fn order(&self, other: &Bag<T>) -> Ordering {
        self.counts.order(&other.counts)
    }
}

impl<T: Key> FromIterator<T> for Set<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Set<T> {
        let mut set = Set::new();
        for item in items {
            set.insert(item);
        }
        set
    }
}

impl<T: Key> FromIterator<T> for Bag<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Bag<T> {
        let mut bag = Bag::new();
        for item in items {
            bag.insert(item);
        }
        bag
    }
}

macro_rules! collection_of_elements {
    ($name:ident, $edit:ident, $field:ident, $what:literal, $bytes:literal, $count:expr) => {
        impl<T: Key> Value for $name<T> {
            const REFERENCES: bool = T::REFERENCES;
            const HAS_PARTS: bool = true;
            const NOMINAL_BYTES: usize = $bytes;

            fn write(&self, out: &mut Encoder) {
                let length = self.length() as usize;
                limits::make_if_legacy(length, T::NOMINAL_BYTES);
                out.out().length(length);
                if T::IS_OMITTED && !out.admits_omitted(length, length) {
                    return;
                }
                for item in self.iter() {
                    if out.is_full() {
                        return;
                    }
                    item.write(out);
                }
            }

            fn read(from: &mut Decoder<'_>) -> Result<$name<T>, Damaged> {
                Ok(List::read(from)?.into_iter().collect())
            }

            fn print(&self, out: &mut super::Printer<'_>) {
                out.sequence(['{', '}'], self.iter(), Value::print);
            }

            fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                listed(
                    f,
                    ['[', ']'],
                    self.length() as usize,
                    self.iter().map(Described),
                )
            }

            fn trace(&self, tracer: &mut Tracer<'_>) {
                self.$field.trace(tracer);
            }

            fn is_identical(&self, other: &Self) -> bool {
                self.$field.is_identical(&other.$field)
            }

            fn encoded_bytes(&self, budget: usize) -> usize {
                edit::total_bytes(self.iter(), budget, T::encoded_bytes)
            }

            fn write_edit(&self, old: &Self, out: &mut Encoder) -> bool {
                !self.$field.entries.is(&old.$field.entries)
                    && edit::write_several(self, out, |out| {
                        write_differences(&old.$field, &self.$field, $count, out)
                    })
            }

            fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
                edit::read_each(from, &mut |tag, from| {
                    match tag {
                        SET => *self = $name::read(from)?,
                        tag::INSERT => self.insert(T::read(from)?),
                        tag::REMOVE => self.remove(&T::read(from)?),
                        tag::CLEAR => self.clear(),
                        _ => return Err(edit::unknown()),
                    }
                    Ok(())
                })
            }
        }

        #[doc = concat!("An in-place edit of a ", $what, ".")]
        #[derive(Debug, Clone, PartialEq)]
        pub enum $edit<T> {
            /// Adds an element.
            Insert(T),
            /// Removes an element.
            Remove(T),
            /// Removes all elements.
            Clear,
        }

        impl<T: Key> Edit<$name<T>> for $edit<T> {
            #[inline(always)]
            fn perform(self, value: &mut $name<T>) -> Outcome<()> {
                match self {
                    $edit::Insert(item) => value.insert(item),
                    $edit::Remove(item) => value.remove(&item),
                    $edit::Clear => value.clear(),
                }
                Ok(())
            }

            fn log(&self, out: &mut Encoder) {
                match self {
                    $edit::Insert(item) => write_key(tag::INSERT, item, out),
                    $edit::Remove(item) => write_key(tag::REMOVE, item, out),
                    $edit::Clear => out.out().u8(tag::CLEAR),
                }
            }
        }
    };
}

collection_of_elements!(Set, SetEdit, items, "set", 64, |()| 1);
collection_of_elements!(Bag, BagEdit, counts, "bag", 72, |count| *count);
