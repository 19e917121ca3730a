//! The methods of `list` that work on many elements.

use super::{List, SHORT_MAX, position, records_shifts};
use crate::value::collection::present;
use crate::value::{Key, Show, Text, Value};
use crate::{Outcome, limits};

/// Minimum length of a slice that shares the memory of its list. It affects the count of a call that all
/// replicas execute, so it must never change.
const SHARED_MIN: usize = 256;

impl<T: Value> List<T> {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the index of the first element that equals `item`, or -1.
    #[must_use]
    pub fn index_of(&self, item: &T) -> i32 {
        let index = self.find(item, |other| other == item);
        index.map_or(-1, |index| i32::try_from(index).unwrap_or(i32::MAX))
    }

    /// Removes the first element that equals `item`, if there is one.
    pub fn remove_value(&mut self, item: &T) {
        // An index of -1 removes nothing.
        let _ = self.remove(self.index_of(item).into());
    }

    pub fn append_all(&mut self, more: List<T>) {
        more.into_iter().for_each(|item| self.append(item));
    }

    /// Returns `self + more`.
    #[must_use]
    pub fn plus(mut self, more: List<T>) -> List<T> {
        self.append_all(more);
        self
    }

    /// Returns the index and the element that `pop ()` removes.
    ///
    /// # Errors
    /// `no_such_element` if the list is empty.
    #[track_caller]
    pub fn to_pop(&self) -> Outcome<(i64, T)> {
        let last = present(
            self.at_ref(i64::from(self.length()) - 1).ok(),
            "pop () of an empty list",
        )?;
        Ok((i64::from(self.length()) - 1, last))
    }

    /// Like [`List::to_pop`], for `pop_first ()`.
    ///
    /// # Errors
    /// `no_such_element` if the list is empty.
    #[track_caller]
    pub fn to_pop_first(&self) -> Outcome<(i64, T)> {
        Ok((
            0,
            present(self.at_ref(0).ok(), "pop_first () of an empty list")?,
        ))
    }

    pub fn reverse(&mut self) {
        *self = std::mem::take(self).into_iter().rev().collect();
    }

    /// Returns `count` elements, starting at index `from`.
    ///
    /// # Errors
    /// `index_out_of_range` if the range is not within the list.
    #[track_caller]
    pub fn slice(&self, from: i64, count: i64) -> Outcome<List<T>> {
        let Some(available) = self.len().checked_sub(position(from)) else {
            return Err(self.out_of_range(from));
        };
        if position(count) > available {
            return Err(self.out_of_range(from.saturating_add(count)));
        }
        let (from, count) = (position(from), position(count));
        let (may_share, is_most) = (!limits::copies_parts(), count >= self.len() / 2);
        let mut part = if may_share && is_most && count >= SHARED_MIN {
            let mut part = self.clone();
            part.remove_range(from + count..self.len());
            part.remove_range(0..from);
            part
        } else {
            let mut cursor = self.cursor();
            cursor.advance(from);
            cursor.take(count).cloned().collect()
        };
        // The slice may replace its list, and is then compared with the list's old value.
        if may_share
            && (is_most || count > SHORT_MAX)
            && count > 0
            && records_shifts::<T>(self.len())
        {
            let shifts = self.tree.as_ref().map(|tree| &tree.shifts);
            if from > 0 || shifts.is_some_and(|it| it.are_current()) {
                let mut shifts = shifts.cloned().unwrap_or_default();
                shifts.record_removal_of_first(from);
                shifts.is_of_slice = true;
                part.tree_mut().shifts = shifts;
            }
        }
        Ok(part)
    }

    /// Returns the elements from index `from` on.
    ///
    /// # Errors
    /// `index_out_of_range`
    #[track_caller]
    pub fn slice_from(&self, from: i64) -> Outcome<List<T>> {
        self.slice(from, i64::from(self.length()).saturating_sub(from))
    }

    /// Returns the first `count` elements, or all if there are fewer.
    ///
    /// # Errors
    /// `index_out_of_range` if `count` is negative.
    #[track_caller]
    pub fn take(&self, count: i64) -> Outcome<List<T>> {
        self.slice(0, count.min(self.length().into()))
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

    /// Sorts the elements in ascending order. The sort is stable, and a NaN comes last.
    pub fn sort(&mut self)
    where
        T: Key,
    {
        *self = self.sorted_by(self);
    }

    /// Returns the elements in the stable ascending order of `keys`, which has one key for each.
    #[must_use]
    pub fn sorted_by<K: Key>(&self, keys: &List<K>) -> List<T> {
        limits::reserve(self.len() * 2 * size_of::<(&K, &T)>());
        let mut pairs: Vec<(&K, &T)> = keys.iter().zip(self.iter()).collect();
        pairs.sort_by(|(one, _), (other, _)| one.order(other));
        pairs.into_iter().map(|(_, item)| item.clone()).collect()
    }
}
