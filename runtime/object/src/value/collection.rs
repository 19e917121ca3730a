//! The traits of collections and their keys.

use super::order::{Ascending, Insertion, Order};
use super::{List, Value};
use crate::{Class, Encoder, Future, Outcome, Ref};
use std::cmp::Ordering;

/// One operation on a collection that is an attribute.
pub trait Edit<T>: Clone {
    /// Applies the edit. If it fails, the value is unchanged.
    ///
    /// # Errors
    /// `index_out_of_range` if the edit has an invalid index.
    #[track_caller]
    fn perform(self, value: &mut T) -> Outcome<()>;

    /// Encodes the edit for [`Value::perform_logged`].
    fn log(&self, out: &mut Encoder);
}

/// A collection whose elements can be changed in place.
pub trait Parts: Value {
    /// The index or key that selects an element.
    type Key;
    /// The type of the elements.
    type Part;

    /// Borrows an element for writing.
    ///
    /// # Errors
    /// `index_out_of_range` or `no_such_element`
    #[track_caller]
    fn part_mut(&mut self, key: &Self::Key) -> Outcome<&mut Self::Part>;

    /// Encodes an edit that replaces an element with its present value.
    fn log_part(&self, key: &Self::Key, out: &mut Encoder);
}

/// A type that can be an element of a set or bag, or a key of a map.
pub trait Key: Value {
    /// Whether keys of this type are iterated in insertion order, instead of ascending order.
    const PLACED: bool = Self::Order::IS_INSERTION;

    /// Selects the representation of a map with such keys.
    #[doc(hidden)]
    type Order: Order;

    /// The total order used for lookups. Two keys compare as equal if they are equal by `==`, or if
    /// neither is equal to itself (NaN).
    fn order(&self, other: &Self) -> Ordering;
}

/// Clones an element, or raises `no_such_element` with this message if there is none.
#[track_caller]
pub(super) fn present<T: Clone>(element: Option<&T>, message: &str) -> Outcome<T> {
    match element {
        Some(element) => Ok(element.clone()),
        None => Err(crate::Raised::no_such_element(message)),
    }
}

/// Compares two sequences lexicographically.
pub(crate) fn lexicographic<'a, T: 'a>(
    one: impl IntoIterator<Item = &'a T>,
    other: impl IntoIterator<Item = &'a T>,
    order: impl Fn(&T, &T) -> Ordering,
) -> Ordering {
    let mut others = other.into_iter();
    for item in one {
        let found = others
            .next()
            .map_or(Ordering::Greater, |other| order(item, other));
        if found.is_ne() {
            return found;
        }
    }
    others.next().map_or(Ordering::Equal, |_| Ordering::Less)
}

macro_rules! ordered_keys {
    ($($ty:ty),*) => {$(
        impl Key for $ty {
            type Order = Ascending;

            #[inline]
            fn order(&self, other: &Self) -> Ordering {
                self.cmp(other)
            }
        }
    )*};
}

ordered_keys!(
    super::Bytes,
    u8,
    i16,
    i32,
    i64,
    u16,
    u32,
    u64,
    bool,
    char,
    super::Text,
    super::Decimal,
    super::Timer,
    super::Date,
    super::Time,
    super::Timestamp,
    super::Interval,
    crate::Host
);

impl<T: super::Enumeration> Key for T {
    type Order = Ascending;

    fn order(&self, other: &Self) -> Ordering {
        self.cmp(other)
    }
}

/// Positive and negative zero are equal, and NaN sorts last.
macro_rules! floating_keys {
    ($($ty:ty),*) => {$(
        impl Key for $ty {
            type Order = Ascending;

            fn order(&self, other: &Self) -> Ordering {
                let by_nan = || self.is_nan().cmp(&other.is_nan());
                self.partial_cmp(other).unwrap_or_else(by_nan)
            }
        }
    )*};
}

floating_keys!(f32, f64);

/// Keys that have no order in CMSL. Their Rust order is used only for lookups.
macro_rules! placed_keys {
    ($($ty:ty),*) => {$(
        impl Key for $ty {
            type Order = Insertion;

            #[inline]
            fn order(&self, other: &Self) -> Ordering {
                self.cmp(other)
            }
        }
    )*};
}

placed_keys!((), super::Error, super::Blob);

impl<T: Class> Key for Ref<T> {
    type Order = Insertion;

    fn order(&self, other: &Self) -> Ordering {
        self.cmp(other)
    }
}

impl<T: Class> Key for crate::Keyed<T> {
    type Order = Insertion;

    fn order(&self, other: &Self) -> Ordering {
        self.cmp(other)
    }
}

impl<T: Value> Key for Future<T> {
    type Order = Insertion;

    fn order(&self, other: &Self) -> Ordering {
        self.identity().cmp(&other.identity())
    }
}

impl<T: Key> Key for List<T> {
    type Order = Insertion;

    fn order(&self, other: &Self) -> Ordering {
        lexicographic(self.iter(), other.iter(), T::order)
    }
}
