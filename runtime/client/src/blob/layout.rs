//! The fixed parameters of a store, and the positions of a blob's bytes in stripes and fragments.

use super::CALL_BYTES_MAX;
use cmsl_base::wire_struct;
use std::ops::Range;
use std::time::Duration;

/// Size of a full fragment. Only tests choose a smaller one.
pub const FRAGMENT_BYTES: usize = 1 << 20;
/// Maximum number of data fragments in a stripe.
pub const DATA_MAX: usize = 8;
/// Maximum number of check fragments in a stripe.
const CHECK_MAX: usize = 32;
/// The Reed-Solomon code works on blocks of this size, so ranges of check fragments are aligned to it.
const CODE_BLOCK_BYTES: usize = 64;

/// The parameters of a store. They never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    /// Number of data fragments in a stripe.
    pub data: usize,
    /// Number of check fragments in a stripe. It equals the store's tolerance.
    pub check: usize,
    pub fragment_bytes: usize,
    /// An epoch is closed after it has been unused for this long. Other periods are derived from it.
    pub epoch_timeout: Duration,
    /// Every stripe is scrubbed once in this period.
    pub scrub_period: Duration,
}

impl Layout {
    #[must_use]
    pub fn new(data: usize, check: usize) -> Self {
        Self {
            data,
            check,
            fragment_bytes: FRAGMENT_BYTES,
            epoch_timeout: Duration::from_secs(60),
            scrub_period: Duration::from_secs(7 * 24 * 3600),
        }
    }

    #[must_use]
    pub fn is_valid(&self) -> bool {
        (1..=DATA_MAX).contains(&self.data)
            && self.check <= CHECK_MAX
            && (1..=FRAGMENT_BYTES).contains(&self.fragment_bytes)
            && self.fragment_bytes.is_multiple_of(CODE_BLOCK_BYTES)
            && self.scrub_period.as_millis() > 0
    }

    /// Returns the number of fragments in a stripe.
    #[must_use]
    pub fn width(&self) -> usize {
        self.data + self.check
    }

    /// Returns the number of a blob's bytes in a full stripe.
    #[must_use]
    pub fn stripe_bytes(&self) -> usize {
        self.data * self.fragment_bytes
    }

    /// Returns the numbers of the stripes that a range of a blob touches.
    #[must_use]
    pub fn stripes(&self, range: &Range<u64>) -> Range<u64> {
        let bytes = self.stripe_bytes() as u64;
        match range.is_empty() {
            true => 0..0,
            false => range.start / bytes..range.end.div_ceil(bytes),
        }
    }

    /// Returns the offset in the blob at which a stripe begins.
    #[must_use]
    pub fn start_of(&self, stripe: u64) -> u64 {
        stripe.saturating_mul(self.stripe_bytes() as u64)
    }

    /// Returns the number of a stripe's bytes that come before `offset` in the blob.
    #[must_use]
    pub fn within(&self, stripe: u64, offset: u64) -> usize {
        let offset = offset.saturating_sub(self.start_of(stripe));
        usize::try_from(offset).map_or(self.stripe_bytes(), |it| it.min(self.stripe_bytes()))
    }

    /// Returns the length of the longest write at `offset` that fits into one call and ends with a stripe.
    #[must_use]
    pub fn chunk_at(&self, offset: u64) -> usize {
        let before = self.within(offset / self.stripe_bytes() as u64, offset);
        (before + CALL_BYTES_MAX) / self.stripe_bytes() * self.stripe_bytes() - before
    }

    /// Splits a range of a stripe into ranges of its data fragments, each with the fragment's index.
    #[must_use]
    pub fn split(&self, range: &Range<usize>) -> Vec<(usize, Range<usize>)> {
        let within = |index: usize, offset: usize| {
            let offset = offset.saturating_sub(index * self.fragment_bytes);
            offset.min(self.fragment_bytes)
        };
        let parts = (0..self.data).map(|it| (it, within(it, range.start)..within(it, range.end)));
        parts.filter(|(_, part)| !part.is_empty()).collect()
    }

    /// Returns the length of a fragment in a stripe with `length` bytes. The rest of the fragment is zeros.
    #[must_use]
    pub fn fragment_length(&self, index: usize, length: usize) -> usize {
        let length = match index < self.data {
            true => length.saturating_sub(index * self.fragment_bytes),
            false => length.next_multiple_of(CODE_BLOCK_BYTES),
        };
        length.min(self.fragment_bytes)
    }
}

/// Returns the smallest range of whole code blocks that covers all these ranges of fragments.
pub(super) fn hull<'a>(ranges: impl Iterator<Item = &'a Range<usize>>) -> Range<usize> {
    let join = |a: Range<usize>, b: Range<usize>| a.start.min(b.start)..a.end.max(b.end);
    let Range { start, end } = ranges.cloned().reduce(join).unwrap_or_default();
    start - start % CODE_BLOCK_BYTES..end.next_multiple_of(CODE_BLOCK_BYTES)
}

wire_struct!(Layout, 5, {
    data, check, fragment_bytes, epoch_timeout as Millis, scrub_period as Millis,
}, check "layout of a blob store": Layout::is_valid);
