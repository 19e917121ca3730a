//! Iteration for `for (T x : collection)`. An iterator owns a copy of the collection, and does no
//! work for the elements that the loop never reaches.

use super::{Array, Bag, Bytes, Key, List, Map, Set, Text, Value};

/// A value that a `for` loop can iterate over.
pub trait Each {
    /// The element type.
    type Item;

    /// Iterates over the elements in order.
    fn elements_in_order(self) -> impl Iterator<Item = Self::Item>;
}

/// Iterates over `collection` in order. A map yields its keys, and a string its chars.
pub fn each<C: Each>(collection: C) -> impl Iterator<Item = C::Item> {
    collection.elements_in_order()
}

impl<T: Value> Each for List<T> {
    type Item = T;

    fn elements_in_order(self) -> impl Iterator<Item = T> {
        self.into_iter()
    }
}

impl<T: Value> Each for Array<T> {
    type Item = T;

    fn elements_in_order(self) -> impl Iterator<Item = T> {
        self.into_elements()
    }
}

impl<T: Key> Each for Set<T> {
    type Item = T;

    fn elements_in_order(self) -> impl Iterator<Item = T> {
        self.into_elements()
    }
}

impl<T: Key> Each for Bag<T> {
    type Item = T;

    fn elements_in_order(self) -> impl Iterator<Item = T> {
        self.into_elements()
    }
}

impl<K: Key, V: Value> Each for Map<K, V> {
    type Item = K;

    fn elements_in_order(self) -> impl Iterator<Item = K> {
        self.into_keys()
    }
}

impl Each for Text {
    type Item = char;

    fn elements_in_order(self) -> impl Iterator<Item = char> {
        let mut offset = 0;
        std::iter::from_fn(move || {
            let char = self.get(offset..)?.chars().next()?;
            offset += char.len_utf8();
            Some(char)
        })
    }
}

impl Each for Bytes {
    type Item = u8;

    fn elements_in_order(self) -> impl Iterator<Item = u8> {
        (0..).map_while(move |index| self.get(index).copied())
    }
}
