//! The snapshots that a replica serves, in pieces, to lagging peers.
//!
//! A *piece* is a range of a snapshot's bytes. Each request carries the length and checksum of the
//! prefix that the peer already has. Any replica with the same snapshot can therefore resume the
//! transfer.

use std::time::Duration;

use super::{Bytes, LogIndex};
use cmsl_base::clock::Time;
use cmsl_base::wire::{Part, checksum_from, piece_bytes, piece_of};

/// Maximum size of a snapshot that a replica accepts from a peer, in bytes.
pub(crate) const SNAPSHOT_BYTES_MAX: u64 = 1 << 33;

/// A superseded snapshot may be dropped once no peer has requested a piece of it for this long.
const IN_USE: Duration = Duration::from_secs(5);

/// A piece of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Piece {
    /// The last command in the snapshot.
    pub log_index: LogIndex,
    /// Byte offset of the piece within the snapshot.
    pub offset: u64,
    /// Size of the whole snapshot, in bytes.
    pub total: u64,
    pub bytes: Bytes,
}

/// The snapshots available to peers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Offered {
    latest: Option<Snapshot>,
    /// An earlier snapshot that a peer was still copying when it was superseded.
    former: Option<Snapshot>,
}

#[derive(Debug, Clone)]
struct Snapshot {
    log_index: LogIndex,
    /// The portion that is common to all replicas.
    parts: Vec<Part>,
    /// Time of the last request from a peer that still needs further pieces.
    asked: Option<Time>,
    /// Cache: the length of a prefix of the snapshot, and its checksum.
    summed: (usize, u32),
}

impl Offered {
    /// Returns the latest snapshot in the form in which peers receive it.
    pub(crate) fn latest(&self) -> Option<(LogIndex, Vec<Part>)> {
        let latest = self.latest.as_ref()?;
        Some((latest.log_index, latest.parts.clone()))
    }

    /// Returns the size of the latest snapshot.
    pub(crate) fn bytes(&self) -> usize {
        self.latest.as_ref().map_or(0, Snapshot::len)
    }

    /// Returns the last log index in the latest snapshot, or 0 if there is no snapshot.
    pub(crate) fn log_index(&self) -> LogIndex {
        let latest = self.latest.as_ref();
        latest.map_or(LogIndex(0), |latest| latest.log_index)
    }

    /// Returns the replicated object's state in the latest snapshot.
    pub(crate) fn state(&self) -> Option<&Part> {
        self.latest.as_ref()?.parts.get(1)
    }

    /// Returns the size of the replicated object's state in the latest snapshot, in bytes.
    pub(crate) fn state_bytes(&self) -> usize {
        self.state().map_or(0, |state| state.len())
    }

    /// Stores a new latest snapshot. Only its first two parts are kept: the protocol's replicated
    /// state and the replicated object's state. Any further part is specific to this replica.
    pub(crate) fn keep(&mut self, log_index: LogIndex, parts: &[Part], now: Time) {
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

    /// Returns the piece that follows the peer's prefix or, if that prefix cannot be continued, the
    /// first piece of a snapshot. New transfers use the latest snapshot.
    pub(crate) fn piece(
        &mut self,
        log_index: LogIndex,
        offset: u64,
        sum: u32,
        bytes_max: usize,
        now: Time,
    ) -> Option<Piece> {
        let is_begun = |one: &&mut Snapshot| one.log_index == log_index && offset > 0;
        let former = self.former.as_mut().filter(is_begun);
        let kept = former.or(self.latest.as_mut())?;
        let total = kept.len();
        let begin = usize::try_from(offset).unwrap_or(usize::MAX).min(total);
        // Compare checksums, because another release may have encoded the same snapshot
        // differently.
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

    /// Whether a peer is currently copying this snapshot.
    fn is_in_use(&self, now: Time) -> bool {
        self.asked.is_some_and(|asked| now.since(asked) < IN_USE)
    }

    /// Returns the checksum of the first `end` bytes. It is computed incrementally, so sequential
    /// requests are cheap.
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

    /// A replica that cannot decode a snapshot starts over, asking for at least the same log index.
    /// It must then get the latest snapshot, not the same one again.
    #[test]
    fn former_snapshot_serves_running_transfers_but_not_new_ones() {
        let (mut offered, now) = (Offered::default(), Time::ZERO);
        let parts = [Part::from(vec![7; 4 << 20])];
        offered.keep(LogIndex(1), &parts, now);
        let first = offered.piece(LogIndex(1), 0, 0, 1 << 20, now).unwrap();
        offered.keep(LogIndex(2), &parts, now);
        let has = (
            LogIndex(1),
            first.bytes.len() as u64,
            checksum_from(0, &first.bytes),
        );
        let mut index_after = |(index, offset, sum)| {
            offered
                .piece(index, offset, sum, 1 << 20, now)
                .unwrap()
                .log_index
        };
        assert_eq!(index_after(has), LogIndex(1));
        assert_eq!(index_after((LogIndex(1), 0, 0)), LogIndex(2));
    }
}
