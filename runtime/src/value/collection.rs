//! What the collections share: edits, keys, and the lineage that tells the collector who shares
//! nodes.

use super::{List, Value};
use crate::limits;
use crate::object::{Encoder, Future, Outcome, Ref};
use std::cmp::Ordering;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// A change of a collection in place, as it is performed and logged.
pub trait Edit<T> {
    /// Performs it; an edit that raises has changed nothing.
    ///
    /// # Errors
    /// `index_out_of_range` for an index that is not there.
    #[track_caller]
    fn perform(&self, value: &mut T) -> Outcome<()>;

    /// Appends it for [`Value::perform_logged`].
    fn log(&self, out: &mut Encoder);
}

/// Marks collections that may share nodes: all copies of one collection have its lineage, and its
/// count says how many of them there are. The collector relies on that for collections of
/// references. Other collections need a lineage only to account for their nodes.
#[derive(Debug, Clone, Default)]
pub struct Lineage(pub(crate) Option<Arc<Slack>>);

/// The bytes that count as held for the unused part of a collection's nodes. A node has room for
/// many elements, so this is most of what a short collection takes.
#[derive(Debug, Default)]
pub(crate) struct Slack(AtomicUsize);

impl Lineage {
    /// Called before a change, after which the nodes have about `slack_bytes` of unused room.
    #[inline]
    pub(crate) fn change(&mut self, has_references: bool, slack_bytes: usize) {
        if !has_references {
            // A copy that is changed gets nodes of its own.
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

/// What a set or bag can contain and a map can have as keys.
pub trait Key: Value {
    /// Whether they come in the order of insertion; others come in their own ascending order.
    const PLACED: bool = false;

    /// An order that finds them: two are equal in it if they are by `==`, or if neither of them is
    /// equal to itself.
    fn order(&self, other: &Self) -> Ordering;
}

/// The order of two sequences by that of their elements.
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

/// Both zeros are one; a NaN comes last.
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

/// Found by their own order, which the language does not have.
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

placed_keys!((), super::Error);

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
