//! Ending a method from another thread: when its result is of no use, or an operator abandons it.
//!
//! The method unwinds at the next round of a loop, or within a `sleep`. Rust code behind `extern`
//! cannot be interrupted.

use super::{Exceeded, WATCHERS, end};
use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A sleeping method looks for an interrupt at this interval.
const SLEEP_SLICE: Duration = Duration::from_millis(100);

thread_local! {
    /// The interrupt of the method that runs on this thread.
    static CURRENT: RefCell<Option<Interrupt>> = const { RefCell::new(None) };
}

/// A flag that ends the methods which run under it.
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
    /// Ends the method that runs under it, and any that begins before [`Interrupt::clear`].
    pub fn raise(&self) {
        if !self.0.0.swap(true, Ordering::Relaxed) {
            WATCHERS.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Lets methods run again.
    pub fn clear(&self) {
        self.0.clear();
    }

    /// Whether it is raised.
    #[must_use]
    pub fn is_raised(&self) -> bool {
        self.0.0.load(Ordering::Relaxed)
    }

    /// Runs a method on this thread under the flag.
    pub(crate) fn watch<R>(&self, run: impl FnOnce() -> R) -> R {
        let outer = CURRENT.replace(Some(self.clone()));
        let result = run();
        CURRENT.set(outer);
        result
    }
}

/// Ends the method on this thread if it is interrupted.
pub(super) fn check() {
    if CURRENT.with_borrow(|current| current.as_ref().is_some_and(Interrupt::is_raised)) {
        end(Exceeded::Interrupted);
    }
}

/// Sleeps on the system's clock. An interrupt ends the method meanwhile.
pub(crate) fn sleep(pause: Duration) {
    let start = std::time::Instant::now();
    while let Some(rest) = pause
        .checked_sub(start.elapsed())
        .filter(|rest| !rest.is_zero())
    {
        std::thread::sleep(rest.min(SLEEP_SLICE));
        check();
    }
}
