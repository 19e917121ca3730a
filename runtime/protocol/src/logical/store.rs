//! A replica's persistent state: the history, the batches that are held but not yet delivered, and
//! a pending cut.
//!
//! This state changes only by applying records, and replaying the records after a restart makes the
//! same changes.
//!
//! A *batch* is a set of requests that one member, its *source*, stamps and multicasts as one
//! message. To *deliver* a batch is to commit it as the next command of the *history*, the log of
//! this protocol. A replica *holds* a batch once it has stored it, and holds an epoch if it has
//! that epoch's cut and every batch that it acknowledged in the epoch.

use cmsl_base::sorted::SortedMap;
use cmsl_base::wire_enum;
use std::collections::vec_deque::{self, VecDeque};
use std::sync::Arc;

use super::batch::{Batch, Stamp};
use crate::{Finished, LogIndex};

/// One change to the store. On stable storage, each record is followed by its serial number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// A message of the current epoch was received.
    Held(Arc<Batch>),
    /// All held batches up to and including this stamp are delivered.
    Delivered(Stamp),
    /// The next command of the history, copied from a replica that has delivered it.
    Learnt(Arc<Batch>),
    /// Starts a pending cut, replacing any previous one. Its batches follow as `Cut` records.
    PendingCut {
        /// The epoch that will start from the cut.
        epoch: u64,
        /// Number of batches in the cut beyond the donor's history.
        count: u64,
    },
    /// The next batch of the pending cut.
    Cut(Arc<Batch>),
    /// The replica has delivered the cut of this epoch, and holds the epoch from now on. 0 means no
    /// epoch.
    Adopted(u64),
    /// A slow method has finished on this replica.
    Finished(Finished),
}

/// A stored cut. None of it may be delivered before its epoch is active.
#[derive(Debug, Clone)]
pub(super) struct PendingCut {
    pub epoch: u64,
    pub count: u64,
    pub batches: Vec<Arc<Batch>>,
}

/// The state that results from applying the records.
#[derive(Debug, Clone, Default)]
pub(super) struct Store {
    /// The epoch whose messages this replica holds, or 0 if there is none.
    pub epoch: u64,
    /// The last command that is no longer in `history` and is covered only by a snapshot.
    base: LogIndex,
    history: VecDeque<Arc<Batch>>,
    /// The total size of the batches that have been added to `history`.
    delivered_bytes: u64,
    /// For each batch in `history`, the value of `delivered_bytes` before it was added.
    offsets: VecDeque<u64>,
    /// Stamp of the last delivered command.
    pub last: Stamp,
    pub held: SortedMap<Stamp, Arc<Batch>>,
    pub pending_cut: Option<PendingCut>,
    pub finished: Option<Finished>,
}

impl PendingCut {
    pub(super) fn is_whole(&self) -> bool {
        self.batches.len() as u64 == self.count
    }
}

impl Store {
    pub(super) fn apply(&mut self, record: Record) {
        match record {
            Record::Held(batch) => drop(self.held.insert(batch.stamp, batch)),
            Record::Delivered(stamp) => {
                while let Some(first) = self
                    .held
                    .first_entry()
                    .filter(|first| *first.key() <= stamp)
                {
                    let batch = first.remove();
                    self.deliver(batch);
                }
            }
            Record::Learnt(batch) => {
                self.deliver(batch);
                self.held.retain(|stamp, _| *stamp > self.last);
            }
            Record::PendingCut { epoch, count } => {
                self.pending_cut = Some(PendingCut {
                    epoch,
                    count,
                    batches: Vec::new(),
                })
            }
            Record::Cut(batch) => {
                if let Some(pending_cut) = &mut self.pending_cut {
                    pending_cut.batches.push(batch);
                }
            }
            Record::Adopted(epoch) => {
                if let Some(pending_cut) = self
                    .pending_cut
                    .take_if(|pending_cut| pending_cut.epoch == epoch)
                {
                    pending_cut
                        .batches
                        .into_iter()
                        .for_each(|batch| self.deliver(batch));
                }
                self.held.clear();
                self.epoch = epoch;
            }
            Record::Finished(finished) => self.finished = Some(finished),
        }
    }

    /// Appends a batch to the history unless it is already there. A cut may start with batches that
    /// this replica has delivered before.
    fn deliver(&mut self, batch: Arc<Batch>) {
        if batch.stamp > self.last {
            self.last = batch.stamp;
            self.offsets.push_back(self.delivered_bytes);
            self.delivered_bytes += batch.size() as u64;
            self.history.push_back(batch);
        }
    }

    pub(super) fn history_bytes(&self) -> usize {
        self.bytes_after(self.base)
    }

    /// Returns the size of the commands after `number` that are still in memory. It takes constant time, because
    /// each arriving request asks for it.
    pub(super) fn bytes_after(&self, number: LogIndex) -> usize {
        let first = self.history.len() - self.after(number).len();
        let offset = self.offsets.get(first);
        offset.map_or(0, |it| (self.delivered_bytes - it) as usize)
    }

    /// Returns the log index of the last delivered command.
    pub(super) fn delivered(&self) -> LogIndex {
        LogIndex(self.base.0 + self.history.len() as u64)
    }

    /// Returns the log index that the history would reach if all held batches were delivered.
    pub(super) fn length(&self) -> LogIndex {
        LogIndex(self.delivered().0 + self.held.len() as u64)
    }

    /// Whether all commands after `number` are still in memory.
    pub(super) fn reaches_back_to(&self, number: LogIndex) -> bool {
        number >= self.base
    }

    /// Returns the commands after `number` that are still in memory.
    pub(super) fn after(&self, number: LogIndex) -> vec_deque::Iter<'_, Arc<Batch>> {
        let first = usize::try_from(number.0.saturating_sub(self.base.0)).unwrap_or(usize::MAX);
        self.history.range(first.min(self.history.len())..)
    }

    /// Replaces the history with a snapshot at log index `number`, whose last stamp is `last`.
    pub(super) fn skip_to(&mut self, number: LogIndex, last: Stamp) {
        assert!(
            number >= self.delivered(),
            "a snapshot must not move a replica backwards"
        );
        (self.base, self.last) = (number, last);
        self.history.clear();
        self.offsets.clear();
        self.held.retain(|stamp, _| *stamp > last);
    }

    /// Drops the commands up to `number`, except for about `keep_bytes` of the most recent ones.
    pub(super) fn compact(&mut self, number: LogIndex, keep_bytes: usize) {
        assert!(
            number <= self.delivered(),
            "a snapshot must cover only delivered commands"
        );
        let covered = self.history.len() - self.after(number).count();
        let kept = take_batches(self.history.range(..covered).rev(), keep_bytes).len();
        self.history.drain(..covered - kept);
        self.offsets.drain(..covered - kept);
        self.base.0 += (covered - kept) as u64;
    }

    /// Returns the records that recreate this state on top of a snapshot at log index `number`.
    pub(super) fn records_after(&self, number: LogIndex) -> Vec<Record> {
        assert!(
            self.reaches_back_to(number),
            "all commands after a snapshot must be in memory"
        );
        let mut records = vec![Record::Adopted(self.epoch)];
        records.extend(self.finished.map(Record::Finished));
        records.extend(self.after(number).cloned().map(Record::Learnt));
        records.extend(self.held.values().cloned().map(Record::Held));
        if let Some(PendingCut {
            epoch,
            count,
            batches,
        }) = self.pending_cut.clone()
        {
            records.push(Record::PendingCut { epoch, count });
            records.extend(batches.into_iter().map(Record::Cut));
        }
        records
    }
}

/// Returns the leading batches, up to and including the one at which their total size exceeds
/// `bytes_max`.
pub(super) fn take_batches<'a>(
    batches: impl Iterator<Item = &'a Arc<Batch>>,
    bytes_max: usize,
) -> Vec<Arc<Batch>> {
    let mut bytes = 0;
    let fits = |batch: &&Arc<Batch>| {
        let fits = bytes <= bytes_max;
        bytes += batch.size();
        fits
    };
    batches.take_while(fits).cloned().collect()
}

wire_enum!(Record, 4, "record" {
    0x80 => Held(batch),
    0x81 => Delivered(stamp),
    0x82 => Learnt(batch),
    0x83 => PendingCut { epoch, count },
    0x84 => Cut(batch),
    0x85 => Adopted(epoch),
    0x86 => Finished(finished),
});

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logical::batch::Rules;
    use crate::{Request, RequestId};
    use cmsl_base::clock::Time;

    fn learn(store: &mut Store) {
        let time = store.last.time + 1;
        let request = Request {
            id: RequestId {
                session: 1,
                sequence: time,
            },
            acknowledged: 0,
            call: vec![0; time as usize].into(),
        };
        store.apply(Record::Learnt(Arc::new(Batch {
            stamp: Stamp { time, ..store.last },
            build: 0,
            rules: Rules::Version(4),
            now: Time::ZERO,
            seed: 0,
            requests: vec![request],
            recorded_value: None,
            declines: Vec::new(),
        })));
    }

    #[test]
    fn sizes_stay_right_across_compactions_and_snapshots() {
        let mut store = Store::default();
        for round in 0..20 {
            (0..3).for_each(|_| learn(&mut store));
            match round % 4 {
                1 => store.compact(LogIndex(store.delivered().0 - 1), 200),
                3 => store.skip_to(store.delivered().next(), store.last),
                _ => {}
            }
            for number in (0..store.delivered().0 + 2).map(LogIndex) {
                let sizes = store.after(number).map(|it| it.size());
                assert_eq!(store.bytes_after(number), sizes.sum::<usize>());
            }
        }
    }
}
