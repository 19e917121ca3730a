//! The runner for `main`, and control-flow helpers for generated code.

use super::context::{Code, Context};
use super::definition::Classes;
use super::exception::{Outcome, Raised};
use super::reference::Ref;
use super::store::{AnyStore, Store};
use super::{Start, observe};
use std::io::Write as _;

/// The exit status after an uncaught exception in `main`.
pub const STATUS_UNCAUGHT: i32 = 101;

/// Runs `main` and returns the exit status. Reports an uncaught exception on standard error.
pub fn run_main<S: Store + Default>(
    code: &'static Code,
    start: Start,
    main: impl FnOnce(&mut Context<S>) -> Outcome<i32>,
) -> i32 {
    let mut cx = Context::new(code, Classes::of(code.classes));
    S::erased_mut(&mut cx).start_main(&start.arguments, start.connector, start.seed);
    let outcome = main(&mut cx);
    exit_status(outcome, &cx)
}

fn exit_status(outcome: Outcome<i32>, cx: &Context) -> i32 {
    match outcome {
        Ok(status) => status,
        Err(raised) => {
            let (class, message) = raised.describe(cx);
            observe::uncaught(&raised, cx);
            let position = cx.position_text(&raised);
            // Ignore write errors: the exit status still reports the failure.
            let mut stderr = std::io::stderr().lock();
            let _ = writeln!(stderr, "uncaught {class}: {message}");
            if !position.is_empty() {
                let _ = writeln!(stderr, "  raised at {position}");
            }
            for line in raised.details(cx) {
                let _ = writeln!(stderr, "  {line}");
            }
            STATUS_UNCAUGHT
        }
    }
}

/// The way in which control left a block that was compiled to a closure, other than by an
/// exception.
pub enum Flow<T> {
    /// By reaching the end of the block.
    Next,
    /// By `return`.
    Return(T),
    /// By `break` out of the loop or `switch` with this number.
    Break(u32),
    /// By `continue` of the loop with this number.
    Continue(u32),
}

/// Runs the body of a `try` as a closure, so that `?` leaves only the body.
///
/// # Errors
/// The exception that the body raises.
#[inline]
pub fn attempt<T>(body: impl FnOnce() -> Outcome<T>) -> Outcome<T> {
    body()
}

/// Maximum `n` in `new C[n]`.
const OBJECTS_MAX: i64 = 1 << 24;

/// `new C[n]`: returns a reference to `size` objects, each created by `new`.
///
/// # Errors
/// The exception that `new` raises, `index_out_of_range` if `size` is below 1, or
/// `resource_exhausted` if it exceeds `OBJECTS_MAX`.
#[track_caller]
pub fn several<T, S: ?Sized>(
    size: i64,
    mut new: impl FnMut(&mut Context<S>) -> Outcome<Ref<T>>,
    cx: &mut Context<S>,
) -> Outcome<Ref<T>> {
    if size < 1 {
        return Err(Raised::no_objects(size));
    }
    if size > OBJECTS_MAX {
        return Err(Raised::resource_exhausted(format!(
            "{size} objects at once; at most {OBJECTS_MAX}"
        )));
    }
    let mut items = Vec::new();
    for _ in 0..size {
        crate::limits::in_time();
        items.push(new(cx)?.first());
    }
    Ok(Ref::group(items))
}
