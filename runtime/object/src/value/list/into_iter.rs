//! The iterator that owns a list, for `for (T each : list)`.

use super::List;
use super::rope::Piece;
use crate::value::Value;
use crate::value::buffer::Element;
use std::mem::take;
use std::ops::Range;

impl<T: Value> IntoIterator for List<T> {
    type Item = T;
    type IntoIter = IntoIter<T>;

    fn into_iter(mut self) -> IntoIter<T> {
        let buffer = take(&mut self.flat);
        let range = 0..buffer.len();
        IntoIter {
            current: Piece { buffer, range },
            later: 0..self.len(),
            list: self,
        }
    }
}

/// An owning iterator over the elements of a list.
pub struct IntoIter<T: Element> {
    current: Piece<T>,
    /// The indices in `list` of the elements that follow `current`.
    later: Range<usize>,
    list: List<T>,
}

impl<T: Value> IntoIter<T> {
    #[cold]
    fn next_piece(&mut self) -> Option<usize> {
        let (piece, offset) = self.list.rope()?.piece(self.later.start)?;
        let count = (piece.len() - offset).min(self.later.len());
        let start = piece.range.start + offset;
        self.current = Piece {
            buffer: piece.buffer.clone(),
            range: start..start + count,
        };
        self.later.start += count;
        self.current.range.next()
    }
}

impl<T: Value> Iterator for IntoIter<T> {
    type Item = T;

    #[inline]
    fn next(&mut self) -> Option<T> {
        let index = self.current.range.next().or_else(|| self.next_piece())?;
        self.current.buffer.get(index).cloned()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let count = self.current.range.len() + self.later.len();
        (count, Some(count))
    }
}

impl<T: Value> DoubleEndedIterator for IntoIter<T> {
    fn next_back(&mut self) -> Option<T> {
        match self.later.next_back() {
            Some(index) => self.list.run(index).first().cloned(),
            None => self
                .current
                .buffer
                .get(self.current.range.next_back()?)
                .cloned(),
        }
    }
}

impl<T: Value> ExactSizeIterator for IntoIter<T> {}

impl<T: Value> std::iter::FusedIterator for IntoIter<T> {}
