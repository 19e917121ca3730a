//! The entries that a replica holds: the committed chain, and uncommitted entries that may extend
//! it.

use cmsl_base::sorted::SortedMap;
use std::collections::VecDeque;

use super::entry::{Entry, Position};
use crate::LogIndex;

/// The reason why an entry cannot be reached from the committed chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Gap {
    /// The replica lacks this entry, which is the target or one of its ancestors.
    Missing(Position),
    /// The entry does not extend the committed chain.
    Conflict,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Chain {
    /// The last committed entry.
    tip: Position,
    /// Consecutive entries that end at `tip`.
    committed: VecDeque<Entry>,
    committed_bytes: usize,
    /// Entries after `tip`, on any branch.
    held: SortedMap<Position, Entry>,
}

impl Chain {
    pub fn tip(&self) -> Position {
        self.tip
    }

    /// Returns the size of the committed entries in memory.
    pub fn bytes(&self) -> usize {
        self.committed_bytes
    }

    pub fn get(&self, position: Position) -> Option<&Entry> {
        let back = self.tip.index.0.checked_sub(position.index.0);
        let Some(back) = back.and_then(|back| usize::try_from(back).ok()) else {
            return self.held.get(&position);
        };
        let entry = self.committed.iter().nth_back(back);
        entry.filter(|entry| entry.position() == position)
    }

    /// Adds an uncommitted entry. Returns whether it is new.
    pub fn hold(&mut self, entry: &Entry) -> bool {
        let position = entry.position();
        position.index > self.tip.index && self.held.insert(position, entry.clone()).is_none()
    }

    /// Returns the entries after the committed chain up to `target`, oldest first.
    pub fn path(&self, target: Position) -> Result<Vec<Entry>, Gap> {
        let (mut path, mut position) = (Vec::new(), target);
        while position.index > self.tip.index {
            let entry = self.held.get(&position).ok_or(Gap::Missing(position))?;
            position = entry.parent;
            path.push(entry.clone());
        }
        path.reverse();
        (position == self.tip).then_some(path).ok_or(Gap::Conflict)
    }

    /// Commits the child of the last committed entry.
    pub fn commit(&mut self, entry: &Entry) {
        assert_eq!(entry.parent, self.tip, "the chain must have no gaps");
        self.tip = entry.position();
        self.committed_bytes += entry.size();
        self.committed.push_back(entry.clone());
        self.drop_rivals();
    }

    /// Continues from a checkpoint. The entries after it are kept.
    pub fn skip_to(&mut self, position: Position) {
        let is_start = self
            .committed
            .front()
            .is_some_and(|first| first.parent == position);
        if position != self.tip
            && !is_start
            && self
                .after(LogIndex(0))
                .all(|entry| entry.position() != position)
        {
            (self.tip, self.committed_bytes) = (position, 0);
            self.committed.clear();
            self.drop_rivals();
        }
    }

    fn drop_rivals(&mut self) {
        while let Some(first) = self.held.first_entry()
            && first.key().index <= self.tip.index
        {
            first.remove();
        }
    }

    /// Drops the uncommitted entries, at the end of an epoch.
    pub fn drop_held(&mut self) {
        self.held.clear();
    }

    /// Drops entries up to `index`, oldest first, until at most `keep_bytes` of entries are left.
    pub fn compact(&mut self, index: LogIndex, keep_bytes: usize) {
        while self.committed_bytes > keep_bytes
            && let Some(entry) = self
                .committed
                .pop_front_if(|entry| entry.parent.index < index)
        {
            self.committed_bytes -= entry.size();
        }
    }

    /// Returns the committed entries after `index` that are still in memory, oldest first.
    pub fn after(&self, index: LogIndex) -> impl DoubleEndedIterator<Item = &Entry> {
        let count = self.tip.index.0.saturating_sub(index.0);
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        self.committed
            .range(self.committed.len().saturating_sub(count)..)
    }

    pub fn held(&self) -> impl Iterator<Item = &Entry> {
        self.held.values()
    }
}
