//! Support for the user's Rust code that a CMSL program declares as `extern`: handles to its
//! objects, which cannot leave their process, and the conversion of its results, errors and panics.

use super::call::{answer, decode_reply, encode_raised};
use super::context::Context;
use super::exception::{Outcome, Predefined, Raised};
use super::remote::raise_call_error;
use super::value::{Enumeration, Value};
use super::{Damaged, Decoder, Encoder};
use crate::limits;
use cmsl_base::mutex::Mutex;
use cmsl_base::once::erasable;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::fmt::{self, Display};
use std::panic::{self, AssertUnwindSafe, Location};
use std::sync::{Arc, Once};

/// A reference to a Rust value, or null.
pub struct Extern<T>(Option<Arc<Mutex<T>>>);

impl<T> Extern<T> {
    #[must_use]
    pub fn new(object: T) -> Extern<T> {
        Extern(Some(Arc::new(Mutex::new(object))))
    }

    #[must_use]
    pub fn null() -> Extern<T> {
        Extern(None)
    }

    /// Runs `action` on the object while holding its lock.
    ///
    /// # Errors
    /// `null_reference`, or `exception` if `action` panics.
    #[track_caller]
    pub fn with<R>(&self, action: impl FnOnce(&mut T) -> R) -> Outcome<R> {
        match &self.0 {
            Some(object) => embedded(|| action(&mut object.lock())),
            None => Err(Raised::null()),
        }
    }

    #[must_use]
    pub fn is_null(&self) -> bool {
        self.0.is_none()
    }
}

impl<T> Clone for Extern<T> {
    fn clone(&self) -> Extern<T> {
        Extern(self.0.clone())
    }
}

impl<T> Default for Extern<T> {
    fn default() -> Extern<T> {
        Extern(None)
    }
}

impl<T> PartialEq for Extern<T> {
    fn eq(&self, other: &Extern<T>) -> bool {
        match (&self.0, &other.0) {
            (Some(a), Some(b)) => Arc::ptr_eq(a, b),
            (None, None) => true,
            _ => false,
        }
    }
}

/// A Rust object cannot be encoded. In the state of a server, which must then be unreplicated, it
/// is stored as null. Passing a non-null handle as an argument or result of a remote call fails.
impl<T: Send + 'static> Value for Extern<T> {
    const IS_OMITTED: bool = true;

    fn write(&self, out: &mut Encoder) {
        if self.0.is_some() {
            out.extern_object();
        }
    }

    fn read(_: &mut Decoder<'_>) -> Result<Extern<T>, Damaged> {
        Ok(Extern(None))
    }

    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() {
            "an extern object"
        } else {
            "null"
        })
    }
}

/// Calls an extern function through `live`. If the running method has a journal, the outcome is
/// recorded there, and a replay of the method returns the recorded outcome instead of calling the
/// function again.
///
/// # Errors
/// The exception that the function reports.
#[track_caller]
pub fn drawn<T: Value>(
    live: impl FnOnce(&mut Context) -> Outcome<T>,
    cx: &mut Context,
) -> Outcome<T> {
    drawn_erased(&mut erasable(live), cx)
}

#[track_caller]
fn drawn_erased<T: Value>(
    live: &mut dyn FnMut(&mut Context) -> Outcome<T>,
    cx: &mut Context,
) -> Outcome<T> {
    let journaled = cx.connector().ok().filter(|known| known.is_journaled());
    let Some(connector) = journaled.cloned() else {
        return live(cx);
    };
    let mut fresh = None;
    let bytes = raise_call_error(connector.drawn(|| {
        let outcome = live(cx);
        let bytes = match outcome.as_ref().map(|value| answer(value, cx)) {
            Ok(Ok(encoded)) => encoded.0,
            Ok(Err(raised)) => encode_raised(&raised, cx),
            Err(raised) => encode_raised(raised, cx),
        };
        fresh = Some(outcome);
        bytes
    }))?;
    fresh.unwrap_or_else(|| decode_reply(&bytes, cx))
}

thread_local! {
    /// Whether this thread is running Rust code behind `extern`.
    static IS_INSIDE: Cell<bool> = const { Cell::new(false) };
    /// The location of the last panic in that code.
    static PLACE: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Runs Rust code behind `extern`, and converts a panic into a CMSL exception. The calling method
/// is then rolled back like any other that raises, and the process keeps running.
///
/// # Errors
/// `exception` with the message and location of the panic.
#[track_caller]
pub fn embedded<R>(call: impl FnOnce() -> R) -> Outcome<R> {
    let mut result = None;
    embedded_erased(&mut erasable(|_: &mut ()| result = Some(call())))?;
    Ok(result.expect("the code should have returned or panicked"))
}

#[track_caller]
fn embedded_erased(call: &mut dyn FnMut(&mut ())) -> Outcome<()> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let report = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if is_inside_embedded() {
                let place = info.location().map_or_else(String::new, place_of);
                PLACE.with_borrow_mut(|kept| *kept = place);
            } else {
                report(info);
            }
        }));
    });
    cmsl_base::thread::waits();
    let was_inside = IS_INSIDE.replace(true);
    // The code has no access to the server's state, so a panic can only leave its own data
    // inconsistent.
    let outcome = panic::catch_unwind(AssertUnwindSafe(|| call(&mut ())));
    IS_INSIDE.set(was_inside);
    match outcome {
        Ok(()) => Ok(()),
        // Not a real panic: the code exceeded a limit of the running call.
        Err(end) if limits::exceeded(&*end).is_some() => panic::resume_unwind(end),
        Err(panic) => {
            let place = PLACE.take();
            let message = format!("the Rust code panicked{place}: {}", panic_message(&*panic));
            Err(Raised::predefined(Predefined::Exception, message))
        }
    }
}

/// Whether this thread is running Rust code behind `extern`, to which a panic is then attributed.
pub fn is_inside_embedded() -> bool {
    IS_INSIDE.get()
}

/// Formats a panic location as ` at line 7` or ` at decode.rs:7`. The name `externs.rs` is omitted,
/// because it is the generated crate's name for the user's file.
fn place_of(location: &Location<'_>) -> String {
    let (file, line) = (location.file().replace('\\', "/"), location.line());
    if file.ends_with("/externs.rs") {
        return format!(" at line {line}");
    }
    let inside = file.split_once("/externs/").map(|(_, inside)| inside);
    format!(" at {}:{line}", inside.unwrap_or(&file))
}

/// Returns the message of a panic.
fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("without a message")
}

/// The return types allowed for an extern function whose declared result is `T`.
pub trait ExternResult<T> {
    /// Returns the value, or converts an error into an exception.
    ///
    /// # Errors
    /// `exception` with the error's message.
    fn outcome(self) -> Outcome<T>;
}

impl<T> ExternResult<T> for T {
    fn outcome(self) -> Outcome<T> {
        Ok(self)
    }
}

impl<T, E: Display> ExternResult<T> for Result<T, E> {
    #[track_caller]
    fn outcome(self) -> Outcome<T> {
        match self {
            Ok(value) => Ok(value),
            Err(error) => Err(Raised::predefined(Predefined::Exception, error.to_string())),
        }
    }
}

/// An extern function that is declared to return an object may return it with or without `Option`.
impl<T> ExternResult<Option<T>> for T {
    fn outcome(self) -> Outcome<Option<T>> {
        Ok(Some(self))
    }
}

impl<T, E: Display> ExternResult<Option<T>> for Result<T, E> {
    #[track_caller]
    fn outcome(self) -> Outcome<Option<T>> {
        ExternResult::<T>::outcome(self).map(Some)
    }
}

/// Converts a number returned by Rust code into an enumerator.
///
/// # Errors
/// `bad_cast` if no enumerator has this number.
#[track_caller]
pub fn enumerator<T: Enumeration>(number: i32) -> Outcome<T> {
    let mut all = T::ALL.iter().copied();
    match all.find(|value| value.number() == i64::from(number)) {
        Some(value) => Ok(value),
        None => Err(Raised::predefined(
            Predefined::BadCast,
            format!("{number} names nothing in its enumeration"),
        )),
    }
}

/// Maximum nesting depth of objects that are copied to Rust code.
const DEPTH_MAX: u32 = 64;

/// Rejects objects that are nested too deeply, which also catches cycles.
///
/// # Errors
/// `bad_cast`
#[track_caller]
pub fn within_depth(depth: u32, class: &str) -> Outcome<()> {
    if depth < DEPTH_MAX {
        return Ok(());
    }
    Err(Raised::predefined(
        Predefined::BadCast,
        format!(
            "an object of class {class} lies too deep, or in a cycle, to be copied to Rust code"
        ),
    ))
}
