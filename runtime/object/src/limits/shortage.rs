//! Tells a running method that its server must not grow, because one of its hosts lacks memory.
//!
//! This applies only where a single replica executes a call, so outcomes cannot diverge.

use std::cell::RefCell;

thread_local! {
    static CURRENT: RefCell<Option<Shortage>> = const { RefCell::new(None) };
}

/// A lack of memory, as it affects one call.
#[derive(Clone, Debug)]
pub struct Shortage {
    /// The name of the host and its figures, for the caller.
    pub reason: String,
    /// Whether even work that is under way must not add anything.
    pub is_critical: bool,
    /// Whether the caller is a method of another server.
    pub is_nested: bool,
}

impl Shortage {
    /// Runs a method on this thread under this shortage.
    pub fn during<R>(self, run: impl FnOnce() -> R) -> R {
        cmsl_base::thread::with_local(&CURRENT, self, run)
    }

    /// Returns the shortage that applies to the method on this thread.
    pub(crate) fn current() -> Option<Self> {
        CURRENT.with_borrow(Clone::clone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shortage_ends_with_a_method_that_panics() {
        let shortage = Shortage {
            reason: String::new(),
            is_critical: false,
            is_nested: false,
        };
        assert!(cmsl_base::thread::contain(|| shortage.during(|| panic!("on purpose"))).is_err());
        assert!(Shortage::current().is_none());
    }
}
