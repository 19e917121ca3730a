//! The snapshots that a device offers to those that lag behind, in pieces.
//!
//! Who asks says what it has: where that ends, and its checksum. So any device that has the same
//! snapshot can go on with it.

use std::time::Duration;

use super::{Bytes, LogIndex};
use crate::clock::Time;
use crate::wire::{Part, checksum_from, piece_bytes, piece_of};

/// No snapshot is larger.
pub(super) const SNAPSHOT_BYTES_MAX: u64 = 1 << 33;

/// A snapshot for which nobody asked for so long need not be kept beside a later one.
const IN_USE: Duration = Duration::from_secs(5);

/// A piece of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Piece {
    /// The last command in the snapshot.
    pub log_index: LogIndex,
    /// Where the piece begins.
    pub offset: u64,
    /// The size of the whole.
    pub total: u64,
    /// The piece.
    pub bytes: Bytes,
}

/// The snapshots for peers.
#[derive(Debug, Clone, Default)]
pub(super) struct Offered {
    latest: Option<Snapshot>,
    /// The one before it, if that was being copied by a peer.
    former: Option<Snapshot>,
}

#[derive(Debug, Clone)]
struct Snapshot {
    log_index: LogIndex,
    /// What all replicas share of it.
    parts: Vec<Part>,
    /// When a peer that wants more of it asked last.
    asked: Option<Time>,
    /// The checksum of its first bytes, and how many they are.
    summed: (usize, u32),
}

impl Offered {
    /// The latest one, as peers get it.
    pub(super) fn latest(&self) -> Option<(LogIndex, Vec<Part>)> {
        let latest = self.latest.as_ref()?;
        Some((latest.log_index, latest.parts.clone()))
    }

    /// Its size.
    pub(super) fn bytes(&self) -> usize {
        self.latest.as_ref().map_or(0, Snapshot::len)
    }

    /// The last command in it, or 0 without a snapshot.
    pub(super) fn log_index(&self) -> LogIndex {
        let latest = self.latest.as_ref();
        latest.map_or(LogIndex(0), |latest| latest.log_index)
    }

    /// Size of the service's state in it.
    pub(super) fn state_bytes(&self) -> usize {
        let state = self.latest.as_ref().and_then(|latest| latest.parts.get(1));
        state.map_or(0, |state| state.len())
    }

    /// Keeps what all replicas share of a snapshot: its first two parts.
    pub(super) fn keep(&mut self, log_index: LogIndex, parts: &[Part], now: Time) {
        let latest = Snapshot {
            log_index,
            parts: parts.iter().take(2).cloned().collect(),
            asked: None,
            summed: (0, 0),
        };
        let before = self.latest.replace(latest);
        let both = [before, self.former.take()].into_iter().flatten();
        self.former = both.into_iter().find(|one| one.is_in_use(now));
    }

    /// The piece after what somebody has, or else the first one of the latest snapshot.
    pub(super) fn piece(
        &mut self,
        (log_index, offset, sum): (LogIndex, u64, u32),
        bytes_max: usize,
        now: Time,
    ) -> Option<Piece> {
        let is_begun = |one: &&mut Snapshot| one.log_index == log_index && offset > 0;
        let former = self.former.as_mut().filter(is_begun);
        let kept = former.or(self.latest.as_mut())?;
        let total = kept.len();
        let begin = usize::try_from(offset).unwrap_or(usize::MAX).min(total);
        // Another release may have written the same down in another way.
        let goes_on = kept.log_index == log_index && kept.sum_before(begin) == sum;
        let begin = if goes_on { begin } else { 0 };
        let pause = kept.asked.map_or(Duration::ZERO, |asked| now.since(asked));
        let end = begin
            .saturating_add(piece_bytes(pause, bytes_max.max(1)))
            .min(total);
        kept.asked = (end < total).then_some(now);
        Some(Piece {
            log_index: kept.log_index,
            offset: begin as u64,
            total: total as u64,
            bytes: piece_of(&kept.parts, begin..end).into(),
        })
    }
}

impl Snapshot {
    fn len(&self) -> usize {
        self.parts.iter().map(|part| part.len()).sum()
    }

    /// Whether somebody copies it at this time.
    fn is_in_use(&self, now: Time) -> bool {
        self.asked.is_some_and(|asked| now.since(asked) < IN_USE)
    }

    /// The checksum of what comes before that place. Who asks for one piece after the other makes
    /// no work.
    fn sum_before(&mut self, end: usize) -> u32 {
        let (known, sum) = self.summed;
        let (mut begin, mut sum) = if known <= end { (known, sum) } else { (0, 0) };
        while begin < end {
            let next = end.min(begin + (1 << 20));
            sum = checksum_from(sum, &piece_of(&self.parts, begin..next));
            begin = next;
        }
        self.summed = (end, sum);
        sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A replica that cannot read a snapshot asks anew for one of at least the same number.
    #[test]
    fn a_transfer_goes_on_with_the_former_snapshot_but_none_begins_with_it() {
        let (mut offered, now) = (Offered::default(), Time::ZERO);
        let parts = [Part::from(vec![7; 4 << 20])];
        offered.keep(LogIndex(1), &parts, now);
        let first = offered.piece((LogIndex(1), 0, 0), 1 << 20, now).unwrap();
        offered.keep(LogIndex(2), &parts, now);
        let has = (
            LogIndex(1),
            first.bytes.len() as u64,
            checksum_from(0, &first.bytes),
        );
        let mut index_after = |has| offered.piece(has, 1 << 20, now).unwrap().log_index;
        assert_eq!(index_after(has), LogIndex(1));
        assert_eq!(index_after((LogIndex(1), 0, 0)), LogIndex(2));
    }
}
