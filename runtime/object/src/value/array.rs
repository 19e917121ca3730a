//! `T name[n]`: an array of fixed length. Assignment copies the elements.

use super::{Edit, List, ListEdit, Parts, Value, View, ViewMut};
use crate::{Class, Damaged, Decoder, Encoder, Outcome, Raised, Ref, Tracer};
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
            items: List::of_defaults(length as usize),
        })
    }

    /// Returns the number of elements.
    #[inline]
    #[must_use]
    pub fn length(&self) -> i32 {
        self.items.length()
    }

    /// Returns the element at `index`.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[inline]
    #[track_caller]
    pub fn at(&self, index: i64) -> Outcome<T> {
        self.items.at(index)
    }

    /// Borrows the element at `index`.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[inline]
    #[track_caller]
    pub fn at_ref(&self, index: i64) -> Outcome<&T> {
        self.items.at_ref(index)
    }

    /// Borrows the element at `index` for writing.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[inline]
    #[track_caller]
    pub fn at_mut(&mut self, index: i64) -> Outcome<&mut T> {
        self.items.at_mut(index)
    }

    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn view(&self) -> View<'_, T> {
        self.items.view()
    }

    #[doc(hidden)]
    #[inline]
    pub fn view_mut(&mut self) -> ViewMut<'_, T> {
        self.items.view_mut()
    }

    pub(crate) fn as_list(&mut self) -> &mut List<T> {
        &mut self.items
    }

    pub(super) fn into_elements(self) -> impl Iterator<Item = T> {
        self.items.into_iter()
    }

    /// Replaces the element at `index`.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[inline]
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

impl<T: Class> Array<Ref<T>> {
    /// Combines the elements, including nulls, into one reference. In CMSL, a reference can denote
    /// several objects, which `x[i]` selects, much as a C++ pointer can point to an array.
    #[must_use]
    pub fn group(&self) -> Ref<T> {
        Ref::joined(self.items.iter().cloned())
    }

    /// Splits a reference to several objects into an array with one element per object.
    #[must_use]
    pub fn of_group(group: &Ref<T>) -> Array<Ref<T>> {
        Array {
            items: group.elements().collect(),
        }
    }

    /// Converts the elements to references to the base class `B`.
    #[must_use]
    pub fn upcast<B: Class>(&self) -> Array<Ref<B>> {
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
    const HAS_PARTS: bool = true;
    const NOMINAL_BYTES: usize = 72;

    fn is_identical(&self, other: &Self) -> bool {
        self.items.is_identical(&other.items)
    }

    fn encoded_bytes(&self, budget: usize) -> usize {
        self.items.encoded_bytes(budget)
    }

    fn write_edit(&self, old: &Self, out: &mut Encoder) -> bool {
        self.items.write_edit(&old.items, out)
    }

    fn write(&self, out: &mut Encoder) {
        self.items.write(out);
    }

    fn read(from: &mut Decoder<'_>) -> Result<Array<T>, Damaged> {
        Ok(Array {
            items: List::read(from)?,
        })
    }

    fn print(&self, out: &mut super::Printer<'_>) {
        self.items.print(out);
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

impl<T: Value> FromIterator<T> for Array<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Array<T> {
        Array {
            items: List::from_iter(items),
        }
    }
}

impl<T: Value> Edit<Array<T>> for ListEdit<T> {
    #[inline(always)]
    #[track_caller]
    fn perform(self, array: &mut Array<T>) -> Outcome<()> {
        self.perform(&mut array.items)
    }

    fn log(&self, out: &mut Encoder) {
        Edit::<List<T>>::log(self, out);
    }
}

impl<T: Value> Parts for Array<T> {
    type Key = i64;
    type Part = T;

    #[inline]
    #[track_caller]
    fn part_mut(&mut self, index: &i64) -> Outcome<&mut T> {
        self.items.at_mut(*index)
    }

    fn log_part(&self, index: &i64, out: &mut Encoder) {
        self.items.log_part(index, out);
    }
}
