//! `T name[n]`: an array of fixed length. Assignment copies the elements.

use super::{Edit, List, ListEdit, Value};
use crate::object::{Damaged, Decoder, Encoder, Item, Outcome, Raised, Ref, Tracer};
use std::fmt;

/// Maximum length of an array. A longer one raises `resource_exhausted` rather than exhausting the
/// memory of the process.
pub const ARRAY_LENGTH_MAX: i64 = 1 << 26;

/// A CMSL array. Its length never changes.
#[derive(Debug, Clone, PartialEq)]
pub struct Array<T: Value> {
    items: List<T>,
}

impl<T: Value> Array<T> {
    /// Creates an array of `length` default values (zero, empty or null).
    ///
    /// # Errors
    /// `index_out_of_range` if `length` is negative, or `resource_exhausted` if it exceeds 2^26.
    #[track_caller]
    pub fn new(length: i64) -> Outcome<Array<T>> {
        if length < 0 {
            return Err(Raised::index(length, 0));
        }
        if length > ARRAY_LENGTH_MAX {
            return Err(Raised::resource_exhausted(format!(
                "an array of {length} elements; at most {ARRAY_LENGTH_MAX}"
            )));
        }
        Ok(Array {
            items: (0..length).map(|_| T::default()).collect(),
        })
    }

    /// Returns the number of elements.
    #[must_use]
    pub fn length(&self) -> i32 {
        self.items.length()
    }

    /// Returns the element at `index`.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[track_caller]
    pub fn at(&self, index: i64) -> Outcome<T> {
        self.items.at(index)
    }

    /// Replaces the element at `index`.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[track_caller]
    pub fn put(&mut self, index: i64, item: T) -> Outcome<()> {
        self.items.put(index, item)
    }

    /// Iterates over the elements in order.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.items.iter()
    }

    /// Returns the elements as a list.
    #[must_use]
    pub fn elements(&self) -> List<T> {
        self.items.clone()
    }

    /// Checks that `other` can be assigned to this array, and returns `other`.
    ///
    /// # Errors
    /// `index_out_of_range` if the lengths differ.
    #[track_caller]
    pub fn assigned(&self, other: Array<T>) -> Outcome<Array<T>> {
        if self.length() == other.length() {
            Ok(other)
        } else {
            Err(Raised::index(other.length().into(), self.length().into()))
        }
    }
}

impl<T: 'static> Array<Ref<T>> {
    /// Combines the elements, including nulls, into one reference. In CMSL, a reference can denote
    /// several objects, which `x[i]` selects, much as a C++ pointer can point to an array.
    #[must_use]
    pub fn group(&self) -> Ref<T> {
        Ref::group(self.items.iter().map(|item| item.first().clone()).collect())
    }

    /// Splits a reference to several objects into an array with one element per object.
    #[must_use]
    pub fn of_group(group: &Ref<T>) -> Array<Ref<T>> {
        let single = |item: &Item| Ref::group(vec![item.clone()]);
        Array {
            items: group.items().iter().map(single).collect(),
        }
    }

    /// Converts the elements to references to the base class `B`.
    #[must_use]
    pub fn upcast<B: crate::object::Class>(&self) -> Array<Ref<B>> {
        Array {
            items: self.items.iter().map(Ref::upcast).collect(),
        }
    }
}

impl<T: Value> Default for Array<T> {
    fn default() -> Array<T> {
        Array { items: List::new() }
    }
}

impl<T: Value> Value for Array<T> {
    const REFERENCES: bool = T::REFERENCES;

    fn write(&self, out: &mut Encoder) {
        self.items.write(out);
    }

    fn read(from: &mut Decoder<'_>) -> Result<Array<T>, Damaged> {
        Ok(Array {
            items: List::read(from)?,
        })
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.items.describe(f)
    }

    fn trace(&self, tracer: &mut Tracer<'_>) {
        self.items.trace(tracer);
    }

    fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        self.items.perform_logged(from)
    }
}

impl<T: Value> Edit<Array<T>> for ListEdit<T> {
    #[track_caller]
    fn perform(&self, array: &mut Array<T>) -> Outcome<()> {
        self.perform(&mut array.items)
    }

    fn log(&self, out: &mut Encoder) {
        Edit::<List<T>>::log(self, out);
    }
}
