//! A list as a [`Value`]: its encoding, printing and comparison with an earlier version.

use super::List;
use super::rope::Piece;
use crate::value::buffer::Buffer;
use crate::value::tree::Leaf;
use crate::value::{Described, Printer, Value, edit, listed};
use crate::{Damaged, Decoder, Encoder, Tracer, limits};
use std::fmt;

impl<T: Value> Value for List<T> {
    const REFERENCES: bool = T::REFERENCES;
    const HAS_PARTS: bool = true;
    const NOMINAL_BYTES: usize = 72;

    fn write(&self, out: &mut Encoder) {
        self.write_range(0..self.len(), out);
    }

    fn read(from: &mut Decoder<'_>) -> Result<List<T>, Damaged> {
        let count = from.count_of::<T>()?;
        let mut list = List::new();
        if count > 0 {
            list.flat = Buffer::with_capacity(count.min(Piece::<T>::WIDTH));
        }
        for _ in 0..count {
            let item = T::read(from)?;
            limits::make(T::NOMINAL_BYTES);
            list.flat.push(item);
        }
        Ok(list)
    }

    fn print(&self, out: &mut Printer<'_>) {
        out.sequence(['[', ']'], self.iter(), Value::print);
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        listed(f, ['[', ']'], self.len(), self.iter().map(Described))
    }

    fn trace(&self, tracer: &mut Tracer<'_>) {
        if T::REFERENCES {
            self.iter().for_each(|item| item.trace(tracer));
        }
    }

    fn is_identical(&self, other: &Self) -> bool {
        let mut pairs = self.iter().zip(other.iter());
        self.is(other) || (self.len() == other.len() && pairs.all(|(a, b)| a.is_identical(b)))
    }

    fn encoded_bytes(&self, budget: usize) -> usize {
        match self.len() > budget {
            true => self.len(),
            false => edit::total_bytes(self.iter(), budget, T::encoded_bytes),
        }
    }

    fn write_edit(&self, old: &Self, out: &mut Encoder) -> bool {
        // The shifts may be wrong for `old`, so equal lists can yield an edit. Whether they share
        // their memory must not decide that.
        let has_shifts = self
            .tree
            .as_ref()
            .is_some_and(|tree| tree.shifts.are_current());
        (has_shifts || !self.is(old))
            && edit::write_several(self, out, |out| {
                self.write_differences(old, out);
                true
            })
    }

    fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        edit::read_each(from, &mut |tag, from| self.perform_tagged(tag, from))
    }
}
