//! Tests that the compiler agrees with a reference interpreter of the syntax tree.

mod known;
mod random;
