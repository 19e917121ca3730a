//! Aborts a method from another thread, when its result is no longer needed or an operator abandons
//! it.
//!
//! The method unwinds at its next loop iteration, or during a `sleep`. The user's Rust code, which
//! a method calls through `extern` declarations, cannot be interrupted.

use super::{Exceeded, WATCHERS, end};
use cmsl_client::world;
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Interval at which a sleeping method checks for an interrupt.
const SLEEP_SLICE: Duration = Duration::from_millis(100);
/// Limits the work of simulating a long sleep.
const SIMULATED_SLICES_MAX: u32 = 1000;

/// The exception message of an interrupted call. The caller sees it only if an operator abandoned
/// the method. After any other interruption the result is discarded.
pub const ABANDONED: &str =
    "an operator has abandoned the method; it changed nothing in its own server";

thread_local! {
    /// The interrupt of the method that is running on this thread.
    static CURRENT: RefCell<Option<Interrupt>> = const { RefCell::new(None) };
}

/// A flag that aborts the methods running under `watch`.
#[derive(Clone, Debug, Default)]
pub struct Interrupt(Arc<Flag>);

#[derive(Debug, Default)]
struct Flag(AtomicBool);

impl Flag {
    fn clear(&self) {
        if self.0.swap(false, Ordering::Relaxed) {
            WATCHERS.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl Drop for Flag {
    fn drop(&mut self) {
        self.clear();
    }
}

impl Interrupt {
    /// Aborts the running method, and any method that starts before [`Interrupt::clear`].
    pub fn raise(&self) {
        if !self.0.0.swap(true, Ordering::Relaxed) {
            WATCHERS.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub fn clear(&self) {
        self.0.clear();
    }

    #[must_use]
    pub fn is_raised(&self) -> bool {
        self.0.0.load(Ordering::Relaxed)
    }

    /// Runs a method on this thread so that this flag can abort it.
    pub fn watch<R>(&self, run: impl FnOnce() -> R) -> R {
        cmsl_base::thread::with_local(&CURRENT, self.clone(), run)
    }
}

/// Whether the interrupt of the method on this thread is raised.
pub fn is_interrupted() -> bool {
    CURRENT.with_borrow(|current| current.as_ref().is_some_and(Interrupt::is_raised))
}

/// Aborts the method on this thread if its interrupt is raised.
pub(super) fn check() {
    if is_interrupted() {
        end(Exceeded::Interrupted);
    }
}

fn sleep_in_simulation(mut rest: Duration) {
    let slice = match CURRENT.with_borrow(Option::is_some) {
        true => SLEEP_SLICE.max(rest / SIMULATED_SLICES_MAX),
        false => rest,
    };
    while !rest.is_zero() {
        world::sleep(rest.min(slice));
        rest = rest.saturating_sub(slice);
        check();
    }
}

/// An interrupt aborts the method during the sleep.
pub fn sleep(pause: Duration) {
    if world::here().is_some() {
        return sleep_in_simulation(pause);
    }
    let start = std::time::Instant::now();
    while let Some(rest) = pause
        .checked_sub(start.elapsed())
        .filter(|rest| !rest.is_zero())
    {
        std::thread::sleep(rest.min(SLEEP_SLICE));
        check();
    }
}
