//! The edits of lists: finding them by comparing two versions, and applying them.

use super::rope::Piece;
use super::shifts::{Kept, Shifts};
use super::{List, position};
use crate::value::edit::{self, SET, list as tag};
use crate::value::tree::Cursor;
use crate::value::{Edit, Parts, Value};
use crate::{Damaged, Decoder, Encoder, Outcome};
use std::ops::Range;

/// Unchanged elements between two changed ones are written too if they take at most this many
/// bytes, which is about the size of the header of another run.
const GAP_BYTES_MAX: usize = 4;

/// An edit of at most this size is not worth a second attempt.
const SMALL_BYTES: usize = 256;

type Position<'a, T> = Cursor<'a, Piece<T>, usize>;

impl<T: Value> List<T> {
    /// Appends the edits that turn `old` into this list.
    pub(super) fn write_differences(&self, old: &Self, out: &mut Encoder) {
        let (start, shifts) = (
            out.checkpoint(),
            self.tree.as_ref().map(|tree| &tree.shifts),
        );
        self.write_aligned(old, shifts, usize::MAX, out);
        let (bytes, end) = (out.bytes_since(start), out.out().len());
        if bytes <= SMALL_BYTES || !shifts.is_some_and(|it| it.are_current() && it.is_of_slice) {
            return;
        }
        // If `old` is an earlier slice of the same list, its elements have not moved.
        out.roll_back(start);
        if !out.fits_before(end, |out| self.write_aligned(old, None, bytes, out)) {
            out.roll_back(start);
            self.write_aligned(old, shifts, usize::MAX, out);
        }
    }

    /// Makes `out` full at a run of more than `run_max` changed elements.
    fn write_aligned(
        &self,
        old: &Self,
        shifts: Option<&Shifts>,
        run_max: usize,
        out: &mut Encoder,
    ) {
        let (mut before, mut after) = (old.cursor(), self.cursor());
        let (mut old_index, mut index) = (0, 0);
        let ends = Kept {
            old: old.len(),
            new: self.len(),
            length: 0,
        };
        let runs = Shifts::alignment(shifts).into_iter();
        let runs = runs.take_while(|kept| kept.old < ends.old && kept.new < ends.new);
        for kept in runs.chain([ends]) {
            if kept.old > old_index {
                out.out().u8(tag::REMOVE_RUN);
                out.out().length(index);
                out.out().length(kept.old - old_index);
            }
            self.write_run(tag::INSERT_RUN, index..kept.new, out);
            let length = (kept.length)
                .min(ends.old - kept.old)
                .min(ends.new - kept.new);
            before.advance(kept.old - old_index);
            after.advance(kept.new - index);
            (old_index, index) = (kept.old + length, kept.new + length);
            self.compare(&mut before, &mut after, kept.new..index, run_max, out);
        }
    }

    /// Compares the elements at both cursors, which have the indices `range` in this list.
    fn compare<'a>(
        &self,
        before: &mut Position<'a, T>,
        after: &mut Position<'a, T>,
        mut range: Range<usize>,
        run_max: usize,
        out: &mut Encoder,
    ) {
        let mut changed = 0..0;
        while !out.is_full() {
            range.start += before.skip_shared(after, range.len());
            let (olds, news) = (before.peek(), after.peek());
            let count = olds.len().min(news.len()).min(range.len());
            if count == 0 {
                break;
            }
            for (index, (old, new)) in range.clone().zip(olds.iter().zip(news)) {
                if T::HAS_PARTS {
                    if out.is_full() {
                        return;
                    }
                    edit::write_within(old, new, out, |out| {
                        out.out().u8(tag::WITHIN);
                        out.out().length(index);
                    });
                } else if !new.is_identical(old) {
                    if changed.is_empty()
                        || (index - changed.end) * T::NOMINAL_BYTES > GAP_BYTES_MAX
                    {
                        self.write_run(tag::PUT_RUN, changed, out);
                        changed = index..index;
                    }
                    changed.end = index + 1;
                    if changed.len() > run_max || (run_max < usize::MAX && out.is_full()) {
                        return out.stop_at(0);
                    }
                }
            }
            before.advance(count);
            after.advance(count);
            range.start += count;
        }
        self.write_run(tag::PUT_RUN, changed, out);
    }

    fn write_run(&self, tag: u8, range: Range<usize>, out: &mut Encoder) {
        if !range.is_empty() {
            out.out().u8(tag);
            out.out().length(range.start);
            self.write_range(range, out);
        }
    }

    /// Encodes the length of a range, followed by its elements.
    pub(super) fn write_range(&self, mut range: Range<usize>, out: &mut Encoder) {
        out.out().length(range.len());
        if T::IS_OMITTED && !out.admits_omitted(range.len(), self.len()) {
            return;
        }
        while !range.is_empty() {
            let run = self.run(range.start);
            for item in run.iter().take(range.len()) {
                if out.is_full() {
                    return;
                }
                item.write(out);
            }
            range.start += run.len().max(1);
        }
    }

    /// Decodes and applies the edit with this tag.
    pub(super) fn perform_tagged(
        &mut self,
        tag: u8,
        from: &mut Decoder<'_>,
    ) -> Result<(), Damaged> {
        let index = match tag {
            SET => return Self::read(from).map(|whole| *self = whole),
            tag::CLEAR => {
                self.clear();
                return Ok(());
            }
            tag::APPEND => self.len(),
            tag::INSERT | tag::REMOVE | tag::PUT => position(from.reader().i64()?),
            _ => read_number(from)?,
        };
        let count = match tag {
            tag::PUT_RUN | tag::INSERT_RUN => from.count_of::<T>()?,
            tag::REMOVE_RUN => read_number(from)?,
            _ => 1,
        };
        let is_insertion = matches!(tag, tag::APPEND | tag::INSERT | tag::INSERT_RUN);
        let out_of_range = || Damaged::new("the index of a list edit is out of range");
        let end = index.saturating_add(count);
        if (if is_insertion { index } else { end }) > self.len() {
            return Err(out_of_range());
        }
        match tag {
            _ if is_insertion => {
                for index in index..end {
                    self.insert_at(index, T::read(from)?);
                }
            }
            tag::REMOVE | tag::REMOVE_RUN => self.remove_range(index..end),
            tag::WITHIN => {
                let item = self.run_mut(index).first_mut().ok_or_else(out_of_range)?;
                item.perform_logged(from)?;
            }
            tag::PUT | tag::PUT_RUN => {
                let mut index = index;
                while index < end {
                    for item in self.run_mut(index).iter_mut().take(end - index) {
                        *item = T::read(from)?;
                        index += 1;
                    }
                }
            }
            _ => return Err(edit::unknown()),
        }
        Ok(())
    }
}

fn read_number(from: &mut Decoder<'_>) -> Result<usize, Damaged> {
    Ok(usize::try_from(from.reader().varint()?).unwrap_or(usize::MAX))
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
    #[inline(always)]
    #[track_caller]
    fn perform(self, list: &mut List<T>) -> Outcome<()> {
        match self {
            ListEdit::Append(item) => list.append(item),
            ListEdit::Insert(index, item) => list.insert(index, item)?,
            ListEdit::Remove(index) => list.remove(index)?,
            ListEdit::Put(index, item) => list.put(index, item)?,
            ListEdit::Clear => list.clear(),
        }
        Ok(())
    }

    fn log(&self, out: &mut Encoder) {
        let (tag, index, item) = match self {
            ListEdit::Append(item) => (tag::APPEND, None, Some(item)),
            ListEdit::Insert(index, item) => (tag::INSERT, Some(index), Some(item)),
            ListEdit::Remove(index) => (tag::REMOVE, Some(index), None),
            ListEdit::Put(index, item) => (tag::PUT, Some(index), Some(item)),
            ListEdit::Clear => (tag::CLEAR, None, None),
        };
        out.out().u8(tag);
        if let Some(index) = index {
            out.out().i64(*index);
        }
        if let Some(item) = item {
            item.write(out);
        }
    }
}

impl<T: Value> Parts for List<T> {
    type Key = i64;
    type Part = T;

    #[inline]
    #[track_caller]
    fn part_mut(&mut self, index: &i64) -> Outcome<&mut T> {
        self.at_mut(*index)
    }

    fn log_part(&self, index: &i64, out: &mut Encoder) {
        if let Ok(item) = self.at(*index) {
            Edit::<Self>::log(&ListEdit::Put(*index, item), out);
        }
    }
}
