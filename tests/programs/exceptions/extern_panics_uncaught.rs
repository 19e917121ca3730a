//! The Rust code for `extern_panics_uncaught.cmsl`.

pub fn divide(a: i32, b: i32) -> i32 {
    a / b
}
