//! The limit on the depth of nested calls.
//!
//! A stack overflow aborts the whole process, and a request that caused one would do so on every
//! replica in turn. Every thread that runs methods therefore has a stack of
//! [`STACK_BYTES`](cmsl_base::thread::STACK_BYTES), and directly or indirectly recursive functions
//! check their stack usage on entry.

use super::context::Context;
use super::exception::{Outcome, Raised};
use super::store::AnyStore;
use std::hint::black_box;

/// Maximum stack usage of nested calls. The rest of the stack is reserved for the frames that lead
/// to the first method and those that follow the last check.
const CALLS_BYTES_MAX: usize = cmsl_base::thread::STACK_BYTES / 4 * 3;

/// The stack address at the start of an execution.
#[derive(Clone, Copy)]
pub(crate) struct Stack(usize);

impl Stack {
    /// Records the current stack address of this thread.
    #[inline(never)]
    pub(crate) fn begin() -> Self {
        Self(here())
    }

    #[inline]
    fn used(self) -> usize {
        // Works for either direction of stack growth.
        self.0.abs_diff(here())
    }
}

/// Returns an address in the current frame.
#[inline(always)]
fn here() -> usize {
    let marker = 0_u8;
    // This keeps a recursive call from becoming a jump.
    black_box(&marker);
    std::ptr::from_ref(&marker).addr()
}

impl<S: AnyStore + ?Sized> Context<S> {
    /// Checks the stack usage. Called on entry to every function that may be recursive.
    ///
    /// # Errors
    /// `resource_exhausted` if calls are nested too deeply.
    #[inline]
    #[track_caller]
    pub fn descend(&self) -> Outcome<()> {
        crate::limits::in_time();
        if self.stack().used() < CALLS_BYTES_MAX {
            return Ok(());
        }
        Err(too_deep())
    }
}

#[cold]
#[track_caller]
fn too_deep() -> Raised {
    Raised::resource_exhausted(format!(
        "calls are nested too deeply: {} MiB of stack are used",
        CALLS_BYTES_MAX >> 20
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Code;
    use crate::exception::Predefined;

    static CODE: Code = Code {
        classes: &[],
        positions: &[],
    };

    fn endless(cx: &mut Context) -> Outcome<u64> {
        cx.descend()?;
        Ok(endless(cx)? + black_box(1))
    }

    #[test]
    fn endless_recursion_raises_an_exception_and_the_thread_survives() {
        let run = || {
            let mut cx = Context::of_replica(&CODE);
            let raised = endless(&mut cx).unwrap_err();
            assert_eq!(raised.describe(&cx).0, Predefined::ResourceExhausted.name());
            cx.descend().unwrap();
        };
        cmsl_base::thread::spawn("main", run)
            .unwrap()
            .join()
            .unwrap();
    }
}
