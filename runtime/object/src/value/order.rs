//! The order in which a map visits its keys, as a type. It selects the storage of the map.

use super::map::{Entries, InInsertionOrder, Sorted};
use super::{Key, Value};

pub trait Order: Clone {
    const IS_INSERTION: bool;

    type Entries<K: Key, V: Value>: Entries<K, V>;

    /// The order of a key that has a part with this order, and a part with the order `O`.
    type With<O: Order>: Order;
}

#[derive(Clone)]
pub struct Ascending;

impl Order for Ascending {
    const IS_INSERTION: bool = false;
    type Entries<K: Key, V: Value> = Sorted<K, V>;
    type With<O: Order> = O;
}

#[derive(Clone)]
pub struct Insertion;

impl Order for Insertion {
    const IS_INSERTION: bool = true;
    type Entries<K: Key, V: Value> = InInsertionOrder<K, V>;
    type With<O: Order> = Self;
}
