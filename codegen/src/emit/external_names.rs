//! The names that Rust code must use to implement `extern` declarations.

use super::name::{camel, escape, snake};

/// Returns the name of the struct for a class.
pub(crate) fn class(name: &str) -> String {
    escape(&camel(name))
}

/// Returns the name of a parameter.
pub(crate) fn parameter(name: &str) -> String {
    escape(&snake(name))
}

/// Returns the name of an overload. The first has no suffix, the second has `_2`, and so on.
pub(crate) fn overload(name: &str, number: u32) -> String {
    let name = snake(name);
    match number {
        0 => escape(&name),
        _ => escape(&format!("{name}_{}", number + 1)),
    }
}
