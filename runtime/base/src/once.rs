//! Passes a closure that runs once to code that is not generic.
//!
//! A generic function is compiled again for every closure in the user's program. If it only wraps the
//! closure, and leaves the rest to a function that takes `&mut dyn FnMut`, programs build much faster.

/// Wraps a closure so that it can be called through `&mut dyn FnMut`. A second call panics.
pub fn erasable<A: ?Sized, R>(run: impl FnOnce(&mut A) -> R) -> impl FnMut(&mut A) -> R {
    let mut run = Some(run);
    move |argument| match run.take() {
        Some(run) => run(argument),
        None => unreachable!("the closure should be called only once"),
    }
}
