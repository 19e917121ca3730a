//! The Rust code for `extern_threads_panic.cmsl`.

use std::thread::spawn;

/// Divides on another thread.
pub fn divide(a: i32, b: i32) -> i32 {
    let divided = spawn(move || a / b).join();
    divided.expect("the other thread panicked")
}

/// Starts a thread that panics, and waits for it to finish without joining it.
pub fn leave() {
    let other = spawn(|| panic!("nobody asks"));
    while !other.is_finished() {
        std::thread::yield_now();
    }
}

/// Requests more memory than the address space holds.
pub fn reserve() -> i64 {
    Vec::<i64>::with_capacity(usize::MAX).len() as i64
}
