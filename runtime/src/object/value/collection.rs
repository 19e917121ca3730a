//! Parts common to all collections: edits, keys, and lineages.
//!
//! Collections are persistent trees, so copies of a collection share tree nodes. A *lineage* is a
//! marker through which the garbage collector detects that sharing.

use super::{List, Value};
use crate::limits;
use crate::object::{Encoder, Future, Outcome, Ref};
use std::cmp::Ordering;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// An in-place edit of a collection, which can be applied locally and logged for the other
/// replicas.
pub trait Edit<T> {
    /// Applies the edit. If it fails, the value is unchanged.
    ///
    /// # Errors
    /// `index_out_of_range` if the edit has an invalid index.
    #[track_caller]
    fn perform(&self, value: &mut T) -> Outcome<()>;

    /// Encodes the edit for [`Value::perform_logged`].
    fn log(&self, out: &mut Encoder);
}

/// A marker shared by all copies of a collection, which may therefore share nodes.
///
/// Its reference count is the number of copies. The garbage collector relies on that count for
/// collections of references. Other collections use a lineage only to account for the memory of
/// their nodes.
#[derive(Debug, Clone, Default)]
pub struct Lineage(pub(crate) Option<Arc<Slack>>);

/// The bytes of unused capacity in a collection's nodes that have been counted against a call's
/// memory limit. A node has room for many elements, so this is most of the size of a short
/// collection.
#[derive(Debug, Default)]
pub(crate) struct Slack(AtomicUsize);

impl Lineage {
    /// Updates the memory accounting before an edit that leaves about `slack_bytes` of unused
    /// capacity.
    #[inline]
    pub(crate) fn change(&mut self, has_references: bool, slack_bytes: usize) {
        if !has_references {
            // Editing a copy gives it its own nodes, so it needs its own lineage.
            self.0.take_if(|slack| Arc::strong_count(slack) > 1);
            if slack_bytes == 0 {
                return;
            }
        }
        let Slack(counted) = &**self.0.get_or_insert_default();
        if slack_bytes > counted.load(Relaxed) {
            limits::hold(slack_bytes.saturating_sub(counted.swap(slack_bytes, Relaxed)));
        }
    }
}

impl Drop for Slack {
    fn drop(&mut self) {
        limits::release(*self.0.get_mut());
    }
}

/// A type that can be an element of a set or bag, or a key of a map.
pub trait Key: Value {
    /// Whether keys of this type are iterated in insertion order, instead of ascending order.
    const PLACED: bool = false;

    /// The total order used for lookups. Two keys compare as equal if they are equal by `==`, or if
    /// neither is equal to itself (NaN).
    fn order(&self, other: &Self) -> Ordering;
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
    super::Date,
    super::Time,
    super::Timestamp,
    super::Interval,
    crate::object::Host
);

impl<T: super::Enumeration> Key for T {
    fn order(&self, other: &Self) -> Ordering {
        self.cmp(other)
    }
}

/// Positive and negative zero are equal, and NaN sorts last.
macro_rules! floating_keys {
    ($($ty:ty),*) => {$(
        impl Key for $ty {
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
            const PLACED: bool = true;

            fn order(&self, other: &Self) -> Ordering {
                self.cmp(other)
            }
        }
    )*};
}

placed_keys!((), super::Error, super::Blob);

impl<T: 'static> Key for Ref<T> {
    const PLACED: bool = true;

    fn order(&self, other: &Self) -> Ordering {
        self.cmp(other)
    }
}

impl<T: Clone + Send + 'static> Key for Future<T> {
    const PLACED: bool = true;

    fn order(&self, other: &Self) -> Ordering {
        self.identity().cmp(&other.identity())
    }
}

impl<T: Key> Key for List<T> {
    const PLACED: bool = true;

    fn order(&self, other: &Self) -> Ordering {
        lexicographic(self.iter(), other.iter(), T::order)
    }
}
