//! `list<T>`: a sequence of elements, stored in a tree. Copies of a list share the tree's nodes
//! until one of the copies is changed.

use super::{Described, Edit, Lineage, SET, Value, listed};
use crate::limits::Held;
use crate::object::{Damaged, Decoder, Encoder, Outcome, Raised, Tracer};
use imbl::Vector;
use imbl::shared_ptr::DefaultSharedPtr;
use imbl::vector::ConsumingIter;
use std::fmt;

/// Capacity of a [`Vector`] node, in elements.
const NODE_LENGTH: usize = 64;
/// Approximate size of the branch node that a list needs once it outgrows one node.
const BRANCH_BYTES: usize = 1536;
/// Maximum total size of the elements that a [`Vector`] stores inline, without a node.
const INLINE_BYTES: usize = 56;

/// A CMSL `list`. Cloning is cheap, because clones share their elements until they are changed.
#[derive(Debug, Clone)]
pub struct List<T: Clone> {
    items: Vector<Held<T>>,
    lineage: Lineage,
}

impl<T: Value> List<T> {
    /// Creates an empty list.
    #[must_use]
    pub fn new() -> List<T> {
        List::default()
    }

    /// Returns the number of elements.
    #[must_use]
    pub fn length(&self) -> i32 {
        i32::try_from(self.items.len()).unwrap_or(i32::MAX)
    }

    #[track_caller]
    fn position(&self, index: i64, limit: usize) -> Outcome<usize> {
        match usize::try_from(index) {
            Ok(position) if position < limit => Ok(position),
            _ => Err(Raised::index(index, self.items.len() as i64)),
        }
    }

    /// Returns the element at `index`, counting from 0.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[track_caller]
    pub fn at(&self, index: i64) -> Outcome<T> {
        match usize::try_from(index)
            .ok()
            .and_then(|position| self.items.get(position))
        {
            Some(item) => Ok(item.value.clone()),
            None => Err(Raised::index(index, self.items.len() as i64)),
        }
    }

    /// Returns the first element.
    ///
    /// # Errors
    /// `no_such_element` if the list is empty.
    #[track_caller]
    pub fn first(&self) -> Outcome<T> {
        match self.items.front() {
            Some(item) => Ok(item.value.clone()),
            None => Err(Raised::no_such_element("first () of an empty list")),
        }
    }

    /// Returns the last element.
    ///
    /// # Errors
    /// `no_such_element` if the list is empty.
    #[track_caller]
    pub fn last(&self) -> Outcome<T> {
        match self.items.back() {
            Some(item) => Ok(item.value.clone()),
            None => Err(Raised::no_such_element("last () of an empty list")),
        }
    }

    /// Whether an element equals `item`.
    #[must_use]
    pub fn contains(&self, item: &T) -> bool {
        self.iter().any(|other| other == item)
    }

    /// Counts a new element against the running call's memory limit, and aborts the call if the
    /// limit is exceeded.
    #[inline]
    fn element(&mut self, item: T) -> Held<T> {
        let element = Held::new(item, size_of::<T>());
        let slack_bytes = match self.items.len() + 1 {
            length if length * size_of::<T>() <= INLINE_BYTES => 0,
            length if length <= NODE_LENGTH => NODE_LENGTH * size_of::<T>(),
            _ => NODE_LENGTH * size_of::<T>() + BRANCH_BYTES,
        };
        self.lineage.change(T::REFERENCES, slack_bytes);
        element
    }

    /// Adds an element at the end.
    pub fn append(&mut self, item: T) {
        let element = self.element(item);
        self.items.push_back(element);
    }

    /// Inserts an element before `index`. An index equal to the length appends.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[track_caller]
    pub fn insert(&mut self, index: i64, item: T) -> Outcome<()> {
        let position = self.position(index, self.items.len() + 1)?;
        let element = self.element(item);
        self.items.insert(position, element);
        Ok(())
    }

    /// Removes the element at `index`.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[track_caller]
    pub fn remove(&mut self, index: i64) -> Outcome<()> {
        let position = self.position(index, self.items.len())?;
        self.items.remove(position);
        Ok(())
    }

    /// Replaces the element at `index`.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[track_caller]
    pub fn put(&mut self, index: i64, item: T) -> Outcome<()> {
        let position = self.position(index, self.items.len())?;
        let element = self.element(item);
        self.items.set(position, element);
        Ok(())
    }

    /// Removes all elements.
    pub fn clear(&mut self) {
        *self = List::new();
    }

    /// Iterates over the elements in order.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.items.iter().map(|item| &item.value)
    }
}

impl<T: Clone> Default for List<T> {
    fn default() -> List<T> {
        List {
            items: Vector::new(),
            lineage: Lineage::default(),
        }
    }
}

impl<T: Value> PartialEq for List<T> {
    fn eq(&self, other: &List<T>) -> bool {
        self.items == other.items
    }
}

impl<T: Value> FromIterator<T> for List<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> List<T> {
        let mut list = List::new();
        for item in items {
            list.append(item);
        }
        list
    }
}

impl<T: Value> IntoIterator for List<T> {
    type Item = T;
    type IntoIter = IntoIter<T>;

    fn into_iter(self) -> IntoIter<T> {
        IntoIter(self.items.into_iter())
    }
}

/// An owning iterator over the elements of a list.
pub struct IntoIter<T>(ConsumingIter<Held<T>, DefaultSharedPtr>);

impl<T: Clone> Iterator for IntoIter<T> {
    type Item = T;

    #[inline]
    fn next(&mut self) -> Option<T> {
        self.0.next().map(|item| item.value)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl<T: Clone> DoubleEndedIterator for IntoIter<T> {
    fn next_back(&mut self) -> Option<T> {
        self.0.next_back().map(|item| item.value)
    }
}

impl<T: Clone> ExactSizeIterator for IntoIter<T> {}

impl<T: Clone> std::iter::FusedIterator for IntoIter<T> {}

impl<T: Value> Value for List<T> {
    const REFERENCES: bool = T::REFERENCES;

    fn write(&self, out: &mut Encoder) {
        out.out().length(self.items.len());
        for item in self.iter() {
            item.write(out);
        }
    }

    fn read(from: &mut Decoder<'_>) -> Result<List<T>, Damaged> {
        let count = from.reader().count(1)?;
        let mut list = List::new();
        for _ in 0..count {
            list.append(T::read(from)?);
        }
        Ok(list)
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        listed(f, ['[', ']'], self.items.len(), self.iter().map(Described))
    }

    fn trace(&self, tracer: &mut Tracer<'_>) {
        if T::REFERENCES {
            tracer.collection(&self.lineage, |tracer| {
                for item in self.iter() {
                    item.trace(tracer);
                }
            });
        }
    }

    fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        let edit = match from.reader().u8()? {
            SET => {
                *self = List::read(from)?;
                return Ok(());
            }
            1 => ListEdit::Append(T::read(from)?),
            2 => ListEdit::Insert(from.reader().i64()?, T::read(from)?),
            3 => ListEdit::Remove(from.reader().i64()?),
            4 => ListEdit::Put(from.reader().i64()?, T::read(from)?),
            5 => ListEdit::Clear,
            _ => return Err(Damaged::new("unknown edit of a list")),
        };
        edit.perform(self)
            .map_err(|_| Damaged::new("the index of a list edit is out of range"))
    }
}

/// An in-place edit of a list.
#[derive(Debug, Clone, PartialEq)]
pub enum ListEdit<T> {
    /// Adds an element at the end.
    Append(T),
    /// Inserts an element before an index.
    Insert(i64, T),
    /// Removes the element at an index.
    Remove(i64),
    /// Replaces the element at an index.
    Put(i64, T),
    /// Removes all elements.
    Clear,
}

impl<T: Value> Edit<List<T>> for ListEdit<T> {
    #[track_caller]
    fn perform(&self, list: &mut List<T>) -> Outcome<()> {
        match self {
            ListEdit::Append(item) => list.append(item.clone()),
            ListEdit::Insert(index, item) => list.insert(*index, item.clone())?,
            ListEdit::Remove(index) => list.remove(*index)?,
            ListEdit::Put(index, item) => list.put(*index, item.clone())?,
            ListEdit::Clear => list.clear(),
        }
        Ok(())
    }

    fn log(&self, out: &mut Encoder) {
        match self {
            ListEdit::Append(item) => {
                out.out().u8(1);
                item.write(out);
            }
            ListEdit::Insert(index, item) => {
                out.out().u8(2);
                out.out().i64(*index);
                item.write(out);
            }
            ListEdit::Remove(index) => {
                out.out().u8(3);
                out.out().i64(*index);
            }
            ListEdit::Put(index, item) => {
                out.out().u8(4);
                out.out().i64(*index);
                item.write(out);
            }
            ListEdit::Clear => out.out().u8(5),
        }
    }
}
