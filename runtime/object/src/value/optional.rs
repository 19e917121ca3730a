//! `optional<T>`, which is Rust's `Option`. It is encoded as a boolean, followed by the value if there is one.

use super::edit::{self, SET, content::WITHIN};
use super::{Key, Printer, Value};
use crate::{Damaged, Decoder, Encoder, Outcome, Raised, Tracer};
use std::cmp::Ordering;
use std::fmt;

/// Returns the value of an optional.
///
/// # Errors
/// `no_such_element` if it has none.
#[track_caller]
pub fn value<T>(optional: Option<T>) -> Outcome<T> {
    match optional {
        Some(value) => Ok(value),
        None => Err(Raised::no_such_element("the optional has no value")),
    }
}

impl<T: Value> Value for Option<T> {
    const REFERENCES: bool = T::REFERENCES;
    const HAS_PARTS: bool = T::HAS_PARTS;
    const NOMINAL_BYTES: usize = 8 + T::NOMINAL_BYTES;

    fn write(&self, out: &mut Encoder) {
        out.out().bool(self.is_some());
        if let Some(value) = self {
            value.write(out);
        }
    }

    fn read(from: &mut Decoder<'_>) -> Result<Self, Damaged> {
        from.reader().bool()?.then(|| T::read(from)).transpose()
    }

    fn trace(&self, tracer: &mut Tracer<'_>) {
        if let Some(value) = self {
            value.trace(tracer);
        }
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Some(value) => value.describe(f),
            None => f.write_str("null"),
        }
    }

    fn print(&self, out: &mut Printer<'_>) {
        match self {
            Some(value) => value.print(out),
            None => out.write("null"),
        }
    }

    fn is_identical(&self, other: &Self) -> bool {
        match (self, other) {
            (Some(one), Some(other)) => one.is_identical(other),
            _ => self.is_none() && other.is_none(),
        }
    }

    fn encoded_bytes(&self, budget: usize) -> usize {
        let content = self.as_ref().map_or(0, |it| it.encoded_bytes(budget));
        content.saturating_add(1)
    }

    fn write_edit(&self, old: &Self, out: &mut Encoder) -> bool {
        let (Some(new), Some(old), true) = (self, old, T::HAS_PARTS) else {
            return edit::write_if_changed(self, old, out);
        };
        let start = out.checkpoint();
        out.out().u8(WITHIN);
        let differs = new.write_edit(old, out);
        if !differs {
            out.roll_back(start);
        }
        differs
    }

    fn perform_logged(&mut self, from: &mut Decoder<'_>) -> Result<(), Damaged> {
        match (from.reader().u8()?, &mut *self) {
            (SET, _) => *self = Self::read(from)?,
            (WITHIN, Some(value)) => value.perform_logged(from)?,
            _ => return Err(edit::unknown()),
        }
        Ok(())
    }
}

/// An optional without a value comes first.
impl<T: Key> Key for Option<T> {
    type Order = T::Order;

    fn order(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Some(one), Some(other)) => one.order(other),
            _ => self.is_some().cmp(&other.is_some()),
        }
    }
}
