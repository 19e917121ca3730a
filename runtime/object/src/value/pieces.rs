//! Appending to a string or to `bytes` that a copy shares, such as the undo record of an attribute.
//!
//! The value becomes a sequence of *pieces*, and only the last one changes.

use cmsl_base::wire::Writer;

/// An append copies a shared piece of at most this size, instead of starting a new piece.
pub(super) const COPIED_BYTES_MAX: usize = 1024;
/// Maximum size of a piece that results from merging others. It bounds the time of one append.
const MERGED_BYTES_MAX: usize = 1 << 20;

pub(super) trait Piece: Sized {
    fn bytes(&self) -> usize;
    /// Appends `other`, unless that would take a copy. Returns whether it has.
    fn push_in_place(&mut self, other: &Self) -> bool;
    /// Returns a copy of both.
    fn followed_by(&self, other: &Self) -> Self;
    fn copied(&self) -> Self;
}

pub(super) fn push<P: Piece>(pieces: &mut Vec<P>, other: &P) {
    if let Some(last) = pieces.last_mut() {
        if last.push_in_place(other) {
            return;
        }
        if last.bytes() <= COPIED_BYTES_MAX {
            *last = last.followed_by(other);
            return;
        }
    }
    // Keep the sizes of the last pieces decreasing geometrically, so that there are few.
    while let [.., before, last] = pieces.as_mut_slice()
        && before.bytes() < 2 * last.bytes()
        && before.bytes() + last.bytes() <= MERGED_BYTES_MAX
    {
        *before = before.followed_by(last);
        pieces.pop();
    }
    pieces.push(other.copied());
}

/// Skips the memory that both values share, so comparing a value with an earlier version of itself does
/// not read it.
pub(super) fn starts_with<'a>(
    mut pieces: impl Iterator<Item = &'a [u8]>,
    prefix: impl Iterator<Item = &'a [u8]>,
) -> bool {
    let mut own = &[][..];
    for mut wanted in prefix {
        while !wanted.is_empty() {
            if own.is_empty() {
                let Some(next) = pieces.next() else {
                    return false;
                };
                own = next;
            }
            let length = own.len().min(wanted.len());
            let (one, other);
            ((one, own), (other, wanted)) = (own.split_at(length), wanted.split_at(length));
            if !std::ptr::eq(one, other) && one != other {
                return false;
            }
        }
    }
    true
}

/// Encodes a value of `bytes` bytes without its first `skipped` ones.
pub(super) fn write_from<'a>(
    pieces: impl Iterator<Item = &'a [u8]>,
    bytes: usize,
    mut skipped: usize,
    to: &mut Writer,
) {
    to.length(bytes - skipped);
    for piece in pieces {
        to.raw(piece.get(skipped..).unwrap_or_default());
        skipped = skipped.saturating_sub(piece.len());
    }
}
