//! The Rust code for `E0702.cmsl`.

pub fn f(_: i32) {}
