//! The encoding of edits. An *edit* turns one version of a value into another, and starts with a tag.
//!
//! When a method returns, each attribute that it may have changed is compared with its old version.
//! The comparison skips the memory that both versions share, so it costs as much as the change.
//!
//! Invariant: the edit depends only on the two values and on the operations that the method
//! performed, never on how the values are represented. Replicas that execute the same call must
//! produce the same bytes, so the way in which edits are chosen is part of the cluster version.

use super::Value;
use crate::{Damaged, Decoder, Encoder};

/// The tag of an edit that replaces the whole value.
pub const SET: u8 = 0;
/// Appends to a string or to `bytes`.
pub(crate) const APPEND: u8 = 1;
/// Starts a sequence of edits of a collection.
pub(crate) const SEVERAL: u8 = 0xfe;
/// Ends that sequence.
pub(crate) const END: u8 = 0xff;

/// The edits of lists and arrays. The first five have an `i64` as their index, the others a varint.
pub(crate) mod list {
    pub const APPEND: u8 = 1;
    pub const INSERT: u8 = 2;
    pub const REMOVE: u8 = 3;
    pub const PUT: u8 = 4;
    pub const CLEAR: u8 = 5;
    /// An index and an edit of that element.
    pub const WITHIN: u8 = 6;
    /// An index, a count and that many elements.
    pub const PUT_RUN: u8 = 7;
    /// An index, a count and that many elements.
    pub const INSERT_RUN: u8 = 8;
    /// An index and a count.
    pub const REMOVE_RUN: u8 = 9;
}

/// The edits of maps, sets and bags.
pub(crate) mod keyed {
    /// A key, and in a map also a value.
    pub const INSERT: u8 = 1;
    pub const REMOVE: u8 = 2;
    pub const CLEAR: u8 = 3;
    /// A key and an edit of its value. Only for maps.
    pub const WITHIN: u8 = 4;
}

/// The edits of optionals and tuples.
pub(crate) mod content {
    /// An edit of the value of an optional. In a tuple, an index of one byte and an edit of that element.
    pub const WITHIN: u8 = 1;
}

pub(crate) fn unknown() -> Damaged {
    Damaged::new("an edit that does not fit the type of its value")
}

pub(super) fn write_whole(value: &impl Value, out: &mut Encoder) {
    out.out().u8(SET);
    value.write(out);
}

/// Appends an edit that replaces the whole value if it differs from `old`, and returns whether it does.
pub(super) fn write_if_changed<T: Value>(value: &T, old: &T, out: &mut Encoder) -> bool {
    let differs = !value.is_identical(old);
    if differs {
        write_whole(value, out);
    }
    differs
}

/// Appends the sequence of edits that `write` produces, or all of `value` if that is clearly smaller
/// or if `write` returns false. Returns whether there is a change.
pub(super) fn write_several<T: Value>(
    value: &T,
    out: &mut Encoder,
    write: impl FnOnce(&mut Encoder) -> bool,
) -> bool {
    let start = out.checkpoint();
    out.out().u8(SEVERAL);
    let is_expressible = write(out);
    let bytes = out.bytes_since(start);
    // A full encoder makes `write` stop early, so there may be changes that it has not seen.
    if is_expressible && bytes == 1 && !out.is_full() {
        out.roll_back(start);
        return false;
    }
    let budget = bytes - bytes / 8;
    if is_expressible && !out.is_full() && value.encoded_bytes(budget) > budget {
        out.out().u8(END);
    } else {
        out.roll_back(start);
        write_whole(value, out);
    }
    true
}

/// Appends the edit of one element after `header`, unless the element is unchanged.
pub(super) fn write_within<T: Value>(
    old: &T,
    new: &T,
    out: &mut Encoder,
    header: impl FnOnce(&mut Encoder),
) {
    let start = out.checkpoint();
    header(out);
    // Whether an unchanged element is visited depends on sharing, so its header must not fill `out`.
    if !new.write_edit(old, out) || (out.is_full() && new.is_identical(old)) {
        out.roll_back(start);
    }
}

/// Reads an edit of a collection, and calls `perform` with its tag, or with each tag of a sequence.
pub(crate) fn read_each(
    from: &mut Decoder<'_>,
    perform: &mut dyn FnMut(u8, &mut Decoder<'_>) -> Result<(), Damaged>,
) -> Result<(), Damaged> {
    let tag = from.reader().u8()?;
    if tag != SEVERAL {
        return perform(tag, from);
    }
    loop {
        match from.reader().u8()? {
            END => return Ok(()),
            tag => perform(tag, from)?,
        }
    }
}

/// Adds up the estimated sizes of a collection's elements, until they exceed `budget`. `bytes` gets
/// an element and the rest of the budget.
pub(super) fn total_bytes<I: Iterator>(
    items: I,
    budget: usize,
    bytes: impl Fn(I::Item, usize) -> usize,
) -> usize {
    let mut total = 1;
    for item in items {
        let Some(rest) = budget.checked_sub(total) else {
            break;
        };
        total = total.saturating_add(bytes(item, rest).max(1));
    }
    total
}
