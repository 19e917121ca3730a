//! Shared byte buffers (`Part`) for data that is too large to copy, such as a snapshot. A receiver
//! fetches such data in *pieces*, one per request, and this module also chooses the size of the
//! pieces.

use super::{Reader, WireError};
use crate::large;
use std::borrow::Borrow;
use std::fmt;
use std::ops::{Deref, Range};
use std::sync::Arc;
use std::time::Duration;

/// A range of a reference-counted byte buffer.
#[derive(Clone, Default)]
pub struct Part {
    whole: Arc<Vec<u8>>,
    range: Range<usize>,
}

impl Part {
    /// Returns a subrange without copying, or `None` if `range` is out of bounds.
    #[must_use]
    pub fn part(&self, range: Range<usize>) -> Option<Part> {
        if range.start > range.end || range.end > self.len() {
            return None;
        }
        let begin = self.range.start;
        Some(Part {
            whole: Arc::clone(&self.whole),
            range: begin + range.start..begin + range.end,
        })
    }

    /// Like [`Reader::bytes`], without copying. `from` must be reading this buffer up to its end.
    pub fn read_within(&self, from: &mut Reader<'_>) -> Result<Part, WireError> {
        let length = from.bytes()?.len();
        let end = self.len() - from.remaining();
        Ok(self.part(end - length..end).unwrap_or_default())
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        if large::is_large(&self.whole)
            && let Some(whole) = Arc::get_mut(&mut self.whole)
        {
            large::free(std::mem::take(whole));
        }
    }
}

impl Deref for Part {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.whole.get(self.range.clone()).unwrap_or_default()
    }
}

impl Borrow<[u8]> for Part {
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl From<Vec<u8>> for Part {
    fn from(bytes: Vec<u8>) -> Part {
        Part::from(Arc::new(bytes))
    }
}

impl From<Arc<Vec<u8>>> for Part {
    fn from(whole: Arc<Vec<u8>>) -> Part {
        let range = 0..whole.len();
        Part { whole, range }
    }
}

impl PartialEq for Part {
    fn eq(&self, other: &Part) -> bool {
        **self == **other
    }
}

impl Eq for Part {}

impl fmt::Debug for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}

/// Copies `range` out of the concatenation of `parts`.
#[must_use]
pub fn piece_of(parts: &[Part], range: Range<usize>) -> Vec<u8> {
    let mut piece = Vec::with_capacity(range.len());
    let mut begin = 0;
    for part in parts {
        let within = |at: usize| at.saturating_sub(begin).min(part.len());
        piece.extend_from_slice(
            part.get(within(range.start)..within(range.end))
                .unwrap_or_default(),
        );
        begin += part.len();
    }
    piece
}

/// Size of a piece when the receiver requests pieces in quick succession. It is small enough that
/// sending a piece occupies the sender for less time than a method call takes.
const PIECE_BYTES: usize = 64 << 10;

/// Returns the size of the next piece of a transfer, given the time since the receiver requested
/// the previous piece. A longer round trip gives a larger piece, up to `max`.
#[must_use]
pub fn piece_bytes(pause: Duration, max: usize) -> usize {
    // Add `PIECE_BYTES` for each full 4 ms. Shorter pauses do not count, because even a nearby
    // receiver needs a few milliseconds to store a piece.
    let steps = usize::try_from(pause.as_millis() / 4).unwrap_or(usize::MAX);
    steps.saturating_add(1).saturating_mul(PIECE_BYTES).min(max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn piece_size_grows_with_round_trip_time() {
        let max = 1 << 20;
        for (millis, bytes) in [(3, 65_536), (4, 131_072), (60, max), (u64::MAX, max)] {
            assert_eq!(piece_bytes(Duration::from_millis(millis), max), bytes);
        }
        assert_eq!(piece_bytes(Duration::ZERO, 10), 10);
    }

    #[test]
    fn subrange_is_relative_to_its_part() {
        let whole = Part::from((0..10).collect::<Vec<u8>>());
        let part = whole.part(2..8).unwrap();
        assert_eq!(*part.part(1..3).unwrap(), [3, 4]);
        assert_eq!(part.part(0..7), None);
        assert_eq!(*part.part(6..6).unwrap(), [0_u8; 0]);
    }

    #[test]
    fn piece_may_span_several_parts() {
        let parts = [vec![0, 1], vec![], vec![2, 3, 4]].map(Part::from);
        for begin in 0..=5 {
            for end in begin..=5 {
                let expected: Vec<u8> = (begin as u8..end as u8).collect();
                assert_eq!(piece_of(&parts, begin..end), expected);
            }
        }
        assert_eq!(piece_of(&parts, 4..9), [4]);
    }
}
