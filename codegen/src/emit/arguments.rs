//! Packs the arguments of a remote call into a tuple. The runtime implements its traits for tuples
//! of up to twelve elements, so longer lists become nested `Many` pairs of tuples.

use crate::format::{Append, Tokens, rust, tuple};

/// Maximum number of elements in one tuple.
const TUPLE_MAX: usize = 12;

/// Packs expressions, or the patterns that bind them.
pub(super) fn values<T: Append>(items: impl IntoIterator<Item = T>) -> Tokens {
    grouped(
        items.into_iter().collect(),
        &|some, others| rust!(Many(#some, #others)),
    )
}

/// Packs types in the same shape as `values`.
pub(super) fn types<T: Append>(items: impl IntoIterator<Item = T>) -> Tokens {
    grouped(
        items.into_iter().collect(),
        &|some, others| rust!(Many<#some, #others>),
    )
}

/// Splits the list in halves, so that the depth of the type grows only logarithmically.
fn grouped<T: Append>(mut items: Vec<T>, both: &impl Fn(Tokens, Tokens) -> Tokens) -> Tokens {
    if items.len() <= TUPLE_MAX {
        return tuple(items.into_iter());
    }
    let others = items.split_off(items.len() / 2);
    both(grouped(items, both), grouped(others, both))
}
