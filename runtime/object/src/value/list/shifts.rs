//! The insertions and removals that the running command has made in a list.
//!
//! An insertion or removal, called a *shift*, changes the indices of all later elements. Comparing the
//! list with its old version index by index would therefore find all those elements changed. The
//! *alignment* that results from the shifts says which elements to compare instead. It is only a hint:
//! a wrong alignment gives a larger edit, never a wrong one.

use super::rope::Rope;
use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};

/// A length that no list reaches.
const ENDLESS: usize = usize::MAX / 4;
/// Minimum number of shifts between two compactions.
const COMPACTION_MIN: usize = 1024;

thread_local! {
    /// The number of the command that this thread runs, or 0.
    static RUNNING: Cell<u64> = const { Cell::new(0) };
}

/// While this exists, lists record the shifts that this thread makes.
pub(crate) struct Command {
    outer: u64,
}

impl Command {
    pub(crate) fn start() -> Self {
        static STARTED: AtomicU64 = AtomicU64::new(0);
        let outer = RUNNING.replace(STARTED.fetch_add(1, Ordering::Relaxed) + 1);
        Self { outer }
    }

    #[inline]
    pub(super) fn is_running() -> bool {
        RUNNING.get() != 0
    }
}

impl Drop for Command {
    fn drop(&mut self) {
        RUNNING.set(self.outer);
    }
}

/// Replaces `removed` elements at an index with `inserted` new ones.
#[derive(Clone, Copy, Default)]
struct Shift {
    at: usize,
    removed: usize,
    inserted: usize,
}

/// A run of elements that is in both versions of a list, with its index in each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Kept {
    pub old: usize,
    pub new: usize,
    pub length: usize,
}

#[derive(Clone, Default)]
pub(super) struct Shifts {
    /// The command that made the shifts. Those of earlier commands are ignored.
    command: u64,
    earlier: Rope<Shift>,
    last: Shift,
    /// The number of earlier shifts at which they are merged.
    compact_at: usize,
    /// Whether the list is a slice, which need not have replaced the list that it came from.
    pub is_of_slice: bool,
}

impl Shifts {
    pub fn are_current(&self) -> bool {
        self.command != 0 && self.command == RUNNING.get()
    }

    /// Records the insertion or removal of one element.
    #[inline]
    pub fn record(&mut self, at: usize, is_insertion: bool) {
        if !self.are_current() {
            self.restart();
        }
        if !(self.last.at..=self.last.at + self.last.inserted).contains(&at) {
            self.start_shift(at);
        }
        let last = &mut self.last;
        match is_insertion {
            true => last.inserted += 1,
            false if at < last.at + last.inserted => last.inserted -= 1,
            false => last.removed += 1,
        }
    }

    /// Has the same effect as recording each of these removals.
    pub fn record_removal_of_first(&mut self, count: usize) {
        if !self.are_current() {
            self.restart();
        }
        if self.last.at > 0 && count > 0 {
            self.start_shift(0);
        }
        let new = count.min(self.last.inserted);
        self.last.inserted -= new;
        self.last.removed += count - new;
    }

    fn restart(&mut self) {
        *self = Self {
            command: RUNNING.get(),
            compact_at: COMPACTION_MIN,
            ..Self::default()
        };
    }

    fn start_shift(&mut self, at: usize) {
        if self.earlier.len() >= self.compact_at {
            let alignment = Self::alignment(Some(self));
            self.earlier = Rope::default();
            let (mut old, mut new) = (0, 0);
            for kept in alignment {
                let shift = Shift {
                    at: new,
                    removed: kept.old - old,
                    inserted: kept.new - new,
                };
                self.earlier.insert(self.earlier.len(), shift);
                (old, new) = (kept.old + kept.length, kept.new + kept.length);
            }
            self.compact_at = COMPACTION_MIN + 2 * self.earlier.len();
        } else {
            self.earlier.insert(self.earlier.len(), self.last);
        }
        self.last = Shift {
            at,
            ..Shift::default()
        };
    }

    /// Returns the runs that the running command has kept, in order. The last one is endless.
    pub fn alignment(this: Option<&Self>) -> Vec<Kept> {
        let Some(this) = this.filter(|this| this.are_current()) else {
            return aligned(&[]);
        };
        let earlier = Rope::cursor(Some(&this.earlier), &[]).copied();
        aligned(&Vec::from_iter(earlier.chain([this.last])))
    }
}

fn aligned(shifts: &[Shift]) -> Vec<Kept> {
    let kept = |old, new, length| Kept { old, new, length };
    match shifts {
        [] => vec![kept(0, 0, ENDLESS)],
        [one] => {
            let after = kept(one.at + one.removed, one.at + one.inserted, ENDLESS);
            vec![kept(0, 0, one.at), after]
        }
        _ => {
            let (first, second) = shifts.split_at(shifts.len() / 2);
            composed(&aligned(first), &aligned(second))
        }
    }
}

/// Returns the runs that survive the `first` alignment and then the `second`.
fn composed(mut first: &[Kept], mut second: &[Kept]) -> Vec<Kept> {
    let mut both: Vec<Kept> = Vec::new();
    while let ([one, ..], [two, ..]) = (first, second) {
        let ends = (one.new + one.length, two.old + two.length);
        let start = one.new.max(two.old);
        if let Some(length @ 1..) = ends.0.min(ends.1).checked_sub(start) {
            let (old, new) = (one.old + (start - one.new), two.new + (start - two.old));
            match both.last_mut() {
                Some(last) if (last.old + last.length, last.new + last.length) == (old, new) => {
                    last.length += length;
                }
                _ => both.push(Kept { old, new, length }),
            }
        }
        match ends.0 <= ends.1 {
            true => first.split_off_first(),
            false => second.split_off_first(),
        };
    }
    both
}
