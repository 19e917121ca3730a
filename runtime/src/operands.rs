//! Lets generated code show the operands of a check to the simulator.
//!
//! This is part of the facade because it depends on the feature `sim`, without which it compiles to
//! nothing. A lower crate with that feature would be compiled again for `cmsl sim`.

use cmsl_object::value::Value;
use cmsl_object::{Context, note_operand};

/// Extends `Context`.
pub trait Operands {
    /// Whether this build can report the operands of a failed check.
    const SHOWS_OPERANDS: bool = cfg!(feature = "sim");

    /// Returns `value`, an operand of a check that is written as `text` in the source.
    #[inline]
    fn operand<T: Value>(text: &'static str, value: T) -> T {
        Self::operand_at(text, &value);
        value
    }

    /// Like `operand`, for a variable that the check only borrows.
    #[inline]
    fn operand_at<T: Value>(text: &'static str, value: &T) {
        if Self::SHOWS_OPERANDS {
            note_operand(text, &std::fmt::from_fn(|f| value.describe(f)));
        }
    }
}

impl<S: ?Sized> Operands for Context<S> {}
