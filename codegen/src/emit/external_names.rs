//! The names that Rust code must use to implement `extern` declarations.

use super::name::{camel, ident, snake};

/// Returns the name of the struct for a class.
pub(crate) fn class(name: &str) -> String {
    ident(&camel(name)).as_str().to_owned()
}

/// Returns the name of a parameter.
pub(crate) fn parameter(name: &str) -> String {
    ident(&snake(name)).as_str().to_owned()
}

/// Returns the name of an overload. The first has no suffix, the second has `_2`, and so on.
pub(crate) fn overload(name: &str, number: u32) -> String {
    let name = snake(name);
    let name = match number {
        0 => ident(&name),
        _ => ident(&format!("{name}_{}", number + 1)),
    };
    name.as_str().to_owned()
}
