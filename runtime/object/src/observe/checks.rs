//! Remembers the last check that failed on this thread, with the values of its operands.
//!
//! A check is an `assert`, an invariant or a postcondition. Its exception has only the text of the
//! condition, because programs can read that message and old logs must replay it.

use crate::context::Context;
use crate::describe::abridged;
use crate::exception::{Predefined, Raised};
use cmsl_client::world::{self, Failure, Observation};
use std::cell::RefCell;
use std::fmt;
use std::panic::Location;

type Operands = Vec<(&'static str, String)>;

struct FailedCheck {
    kind: Predefined,
    text: String,
    location: &'static Location<'static>,
    operands: Operands,
}

thread_local! {
    /// The operands of the conditions that are being evaluated. There can be several conditions,
    /// because one may call a function that has checks of its own.
    static OPERANDS: RefCell<Operands> = const { RefCell::new(Vec::new()) };
    static FAILED: RefCell<Option<FailedCheck>> = const { RefCell::new(None) };
}

/// Remembers the value of an operand that is written as `text` in the source.
pub fn note_operand(text: &'static str, value: &dyn fmt::Display) {
    if world::observer().is_none() {
        return;
    }
    let value = abridged(value.to_string());
    OPERANDS.with_borrow_mut(|operands| {
        operands.retain(|(known, _)| *known != text);
        operands.push((text, value));
    });
}

/// Ends the evaluation of the condition `text`. `failed` is the exception to raise, if any.
#[inline]
#[track_caller]
pub(crate) fn checked(text: &str, failed: Option<Predefined>) {
    if world::observer().is_some() {
        remember(text, failed);
    }
}

#[cold]
#[track_caller]
fn remember(text: &str, failed: Option<Predefined>) {
    let is_own = |(operand, _): &mut (&str, String)| mentions(text, operand);
    let operands = OPERANDS.with_borrow_mut(|all| all.extract_if(.., is_own).collect());
    // A failed precondition is the caller's mistake, and the caller may expect it.
    if let Some(kind) = failed.filter(|kind| *kind != Predefined::PreconditionFailed) {
        FAILED.set(Some(FailedCheck {
            kind,
            text: text.to_owned(),
            location: Location::caller(),
            operands,
        }));
    }
}

/// Whether `operand` occurs in a condition other than as part of a longer name.
fn mentions(condition: &str, operand: &str) -> bool {
    let is_in_name = |c: char| c.is_alphanumeric() || c == '_';
    condition.match_indices(operand).any(|(at, _)| {
        let (before, rest) = condition.split_at(at);
        !before.ends_with(is_in_name) && !rest.split_at(operand.len()).1.starts_with(is_in_name)
    })
}

/// Returns the last failed check, and forgets it.
pub(super) fn take_failed(cx: &Context) -> Option<Failure> {
    FAILED.take().map(|check| Failure {
        class: check.kind.name().to_owned(),
        message: check.text,
        position: cx.position_of(check.location).to_owned(),
        operands: check.operands,
    })
}

pub(super) fn failure_of(raised: &Raised, cx: &Context) -> Failure {
    let (class, message) = raised.describe(cx);
    Failure {
        class,
        message,
        position: cx.position_text(raised),
        operands: Vec::new(),
    }
}

/// Reports the exception that ends `main`.
pub(crate) fn uncaught(raised: &Raised, cx: &Context) {
    world::observe(|| {
        let failure = failure_of(raised, cx);
        let check = take_failed(cx).filter(|check| check.is_same_exception(&failure));
        Observation::Uncaught(check.unwrap_or(failure))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_of_a_called_function_does_not_take_the_callers_operand() {
        assert!(!mentions("function f: x > 0", "n"));
        assert!(mentions("n == f (x)", "n") && mentions("n == f (x)", "f (x)"));
    }
}
