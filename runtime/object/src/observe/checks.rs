//! Remembers the last check that failed on this thread, so that a simulation notices it even if the
//! program catches its exception. A check is an `assert`, an invariant or a postcondition.

use crate::context::Context;
use crate::exception::{Predefined, Raised};
use cmsl_client::world::{self, Failure, Observation};
use std::cell::RefCell;
use std::panic::Location;

struct FailedCheck {
    kind: Predefined,
    message: String,
    location: &'static Location<'static>,
    operands: Vec<(&'static str, String)>,
}

thread_local! {
    static FAILED: RefCell<Option<FailedCheck>> = const { RefCell::new(None) };
}

#[track_caller]
pub(crate) fn check_failed(kind: Predefined, message: &str, operands: &[(&'static str, String)]) {
    // A failed precondition is the caller's mistake, and the caller may expect it.
    if world::observer().is_some() && kind != Predefined::PreconditionFailed {
        FAILED.set(Some(FailedCheck {
            kind,
            message: message.to_owned(),
            location: Location::caller(),
            operands: operands.to_vec(),
        }));
    }
}

/// Returns the last failed check, and forgets it.
pub(super) fn take_failed(cx: &Context) -> Option<Failure> {
    let check = FAILED.take()?;
    let operands = check.operands.iter();
    let details = operands.map(|(text, value)| format!("where {text} is {value}"));
    Some(Failure {
        class: check.kind.name().to_owned(),
        message: check.message,
        position: cx.position_of(check.location).to_owned(),
        details: details.collect(),
        operands: check.operands,
    })
}

pub(super) fn failure_of(raised: &Raised, cx: &Context) -> Failure {
    let (class, message) = raised.describe(cx);
    Failure {
        class,
        message,
        position: cx.position_text(raised),
        details: raised.details(cx),
        operands: Vec::new(),
    }
}

/// Reports the exception that ends `main`.
pub(crate) fn uncaught(raised: &Raised, cx: &Context) {
    world::observe(|| {
        let mut failure = failure_of(raised, cx);
        if let Some(check) = take_failed(cx).filter(|check| check.is_same_exception(&failure)) {
            failure.operands = check.operands;
        }
        Observation::Uncaught(failure)
    });
}
