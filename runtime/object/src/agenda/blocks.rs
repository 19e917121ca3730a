//! The state of the atomic blocks that have participants: a *record* for each at its home, and a *lock* at
//! each participant.

use super::{Agenda, Change, Entry, Queue, WAITING_BYTES_MAX, WAITING_MAX};
use cmsl_base::identity::ServerId;
use cmsl_base::wire::forms::Form;
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::{wire_enum, wire_struct};
use cmsl_client::call::atomic::{Age, Begin, BlockId, Floor, Knowledge};
use imbl::OrdMap;
use std::sync::Arc;

/// Maximum number of records, most of which wait for an unavailable participant.
const RECORDS_MAX: usize = 500_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub number: u64,
    pub progress: Progress,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    Undecided {
        begin: Box<Begin>,
        /// The request id and the fingerprint of an atomic function.
        request: Option<(u128, u64)>,
    },
    Decided {
        commits: bool,
        participants: Vec<ServerId>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    pub block: BlockId,
    /// The other participants.
    pub(crate) others: Vec<ServerId>,
    pub(crate) age: Age,
    /// The time of the `Prepare`, in nanoseconds since 1970.
    pub since: i64,
    /// The [tokens](Queue::token) of the locked keys.
    pub(crate) keys: Vec<u64>,
    /// The changes to the timers, which take effect at the commit.
    pub(crate) timers: Vec<Change>,
    /// The reply that the vote carries.
    pub(crate) returned: Option<Vec<u8>>,
    /// Whether an operator is deciding the block, so that the decision of its home no longer counts.
    pub(crate) is_reserved: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BlockChange {
    Record(Arc<Record>),
    /// Decides for a block. An outcome without this change decides against it.
    Commit(u64),
    Forget(Vec<u64>),
    Close,
    Lock(Arc<Lock>),
    /// Removes the lock of a block, if it has one, and notes that the block is finished.
    Finish(BlockId, bool),
    /// Notes that all blocks of a home with lower numbers are finished.
    Floor(ServerId, Floor),
}

wire_struct!(Record, 3, { number, progress });
wire_enum!(Progress, 1, "progress of a block" {
    0 => Undecided { begin, request },
    1 => Decided { commits, participants },
});
wire_struct!(Lock, 8, { block, others, age, since, keys, timers as Timers, returned, is_reserved });

/// The form of a lock's changes. It admits no change that contains others, so decoding cannot recurse.
struct Timers;

impl Form<Vec<Change>> for Timers {
    const BYTES_MIN: usize = 1;

    fn write(changes: &Vec<Change>, to: &mut Writer) {
        changes.write(to);
    }

    fn read(from: &mut Reader<'_>) -> Result<Vec<Change>, WireError> {
        from.sequence(1, |from| match from.clone().u8()? {
            0 | 1 | 8 => from.value(),
            _ => Err(WireError::BadTag("change of a timer")),
        })
    }
}

wire_enum!(BlockChange, 1, "change of a block" {
    0 => Record(record),
    1 => Commit(number),
    2 => Forget(numbers),
    3 => Close,
    4 => Lock(lock),
    5 => Finish(block, commits),
    6 => Floor(home, floor),
});

#[derive(Clone, Debug, Default)]
pub(super) struct Blocks {
    records: OrdMap<u64, Arc<Record>>,
    undecided: usize,
    undecided_bytes: usize,
    is_closed: bool,
    locks: OrdMap<BlockId, Arc<Lock>>,
    /// The same locks, with the token of each key in place of the number.
    locks_by_key: OrdMap<BlockId, Arc<Lock>>,
    floors: OrdMap<ServerId, Arc<Floor>>,
    /// The finished blocks from the floors on, and whether they have committed.
    finished: OrdMap<BlockId, bool>,
    /// The number and the size of the timers that the locks are to set.
    pub timers: (usize, usize),
}

fn by_key(token: u64) -> BlockId {
    (ServerId::DIRECTORY, token)
}

fn bytes_of(begin: &Begin) -> usize {
    let parts = begin.participants.iter().chain([&begin.home]);
    let calls = parts.flat_map(|it| &it.calls);
    begin.outcome.len() + calls.map(|it| it.bytes.len()).sum::<usize>()
}

impl Lock {
    fn new_timers(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.timers.iter().filter_map(|change| match change {
            Change::Set(timer) => Some(timer),
            _ => None,
        })
    }
}

impl Agenda {
    fn blocks_mut(&mut self) -> &mut Blocks {
        Arc::make_mut(self.blocks.get_or_insert_default())
    }

    /// Iterates over the records whose numbers are greater than `after`, in order.
    pub fn records_after(&self, after: u64) -> impl Iterator<Item = &Arc<Record>> {
        let later = self
            .blocks
            .iter()
            .flat_map(move |it| it.records.range(after.saturating_add(1)..));
        later.map(|(_, record)| record)
    }

    pub fn record(&self, number: u64) -> Option<&Arc<Record>> {
        self.blocks.as_ref()?.records.get(&number)
    }

    pub fn record_count(&self) -> usize {
        self.blocks.as_ref().map_or(0, |it| it.records.len())
    }

    /// Iterates over the request ids of the undecided blocks. A block need not have one.
    pub fn undecided(&self) -> impl Iterator<Item = Option<u128>> {
        self.records_after(0).filter_map(|it| match &it.progress {
            Progress::Undecided { request, .. } => Some(request.map(|(id, _)| id)),
            Progress::Decided { .. } => None,
        })
    }

    pub(crate) fn is_undecided(&self, number: u64) -> bool {
        self.record(number)
            .is_some_and(|it| matches!(it.progress, Progress::Undecided { .. }))
    }

    /// Whether the server refuses to be the home of further blocks.
    pub fn is_closed(&self) -> bool {
        self.blocks.as_ref().is_some_and(|it| it.is_closed)
    }

    /// Returns the lowest number for the record of this block, or `None` if there is no room.
    pub(crate) fn admit_block(&self, begin: &Begin) -> Option<u64> {
        let has_room = self.blocks.as_ref().is_none_or(|it| {
            it.undecided < WAITING_MAX
                && it.undecided_bytes + bytes_of(begin) <= WAITING_BYTES_MAX
                && it.records.len() < RECORDS_MAX
        });
        has_room.then_some(self.calls_queued + 1)
    }

    pub fn locks(&self) -> impl Iterator<Item = &Arc<Lock>> {
        self.blocks.iter().flat_map(|it| it.locks.values())
    }

    pub(crate) fn lock_of(&self, block: BlockId) -> Option<&Arc<Lock>> {
        self.blocks.as_ref()?.locks.get(&block)
    }

    /// Returns the lock on a key, or on an ordinary server.
    pub(crate) fn lock_on(&self, key: Queue) -> Option<&Arc<Lock>> {
        self.blocks.as_ref()?.locks_by_key.get(&by_key(key.token()))
    }

    pub fn has_locks(&self) -> bool {
        self.blocks.as_ref().is_some_and(|it| !it.locks.is_empty())
    }

    pub(crate) fn floor_of(&self, home: ServerId) -> u64 {
        let floor = (self.blocks.as_ref()).and_then(|it| it.floors.get(&home));
        floor.map_or(0, |it| it.number)
    }

    /// Whether a `Prepare` of this block is late, and must be ignored.
    pub(crate) fn is_finished(&self, block: BlockId) -> bool {
        block.1 < self.floor_of(block.0)
            || (self.blocks.as_ref()).is_some_and(|it| it.finished.contains_key(&block))
    }

    /// Returns the state of a block in this participant.
    pub(crate) fn knowledge_of(&self, block @ (home, number): BlockId) -> Knowledge {
        let is_kept = |floor: &Arc<Floor>| floor.committed.contains(&number);
        match &self.blocks {
            Some(it) if it.locks.contains_key(&block) => Knowledge::Prepared,
            Some(it) if it.finished.get(&block) == Some(&true) => Knowledge::Committed,
            Some(it) if it.floors.get(&home).is_some_and(is_kept) => Knowledge::Committed,
            _ => Knowledge::Nothing,
        }
    }

    pub(super) fn apply_to_blocks(&mut self, change: &BlockChange) {
        match change {
            BlockChange::Record(record) => {
                self.calls_queued = self.calls_queued.max(record.number);
                self.remove_record(record.number);
                let blocks = self.blocks_mut();
                if let Progress::Undecided { begin, .. } = &record.progress {
                    blocks.undecided += 1;
                    blocks.undecided_bytes += bytes_of(begin);
                }
                blocks.records.insert(record.number, Arc::clone(record));
            }
            &BlockChange::Commit(number) => self.decide(number, true),
            BlockChange::Forget(numbers) => numbers.iter().for_each(|it| self.remove_record(*it)),
            BlockChange::Close => self.blocks_mut().is_closed = true,
            BlockChange::Lock(lock) => self.lock(lock),
            &BlockChange::Finish(block, commits) => {
                self.unlock(block, commits);
                if !self.is_finished(block) {
                    self.blocks_mut().finished.insert(block, commits);
                }
            }
            BlockChange::Floor(home, floor) => self.raise_floor(*home, floor),
        }
    }

    fn remove_record(&mut self, number: u64) {
        let blocks = self.blocks_mut();
        if let Some(record) = blocks.records.remove(&number)
            && let Progress::Undecided { begin, .. } = &record.progress
        {
            blocks.undecided -= 1;
            blocks.undecided_bytes -= bytes_of(begin);
        }
    }

    /// Does nothing unless an undecided record has this number, so the first decision is final.
    pub(super) fn decide(&mut self, number: u64, commits: bool) {
        if let Some(Progress::Undecided { begin, .. }) = self.record(number).map(|it| &it.progress)
        {
            let participants = begin.participants.iter().map(|it| it.server).collect();
            let progress = Progress::Decided {
                commits,
                participants,
            };
            self.apply_to_blocks(&BlockChange::Record(Arc::new(Record { number, progress })));
        }
    }

    fn lock(&mut self, lock: &Arc<Lock>) {
        self.unlock(lock.block, false);
        let last = lock.new_timers().map(|it| it.number).max();
        self.timers_set = self.timers_set.max(last.unwrap_or(0));
        let blocks = self.blocks_mut();
        for timer in lock.new_timers() {
            blocks.timers = (blocks.timers.0 + 1, blocks.timers.1 + timer.bytes.len());
        }
        blocks.locks.insert(lock.block, Arc::clone(lock));
        for &token in &lock.keys {
            blocks.locks_by_key.insert(by_key(token), Arc::clone(lock));
        }
    }

    fn unlock(&mut self, block: BlockId, commits: bool) {
        let Some(lock) = self.lock_of(block).cloned() else {
            return;
        };
        let blocks = self.blocks_mut();
        blocks.locks.remove(&block);
        for timer in lock.new_timers() {
            blocks.timers = (blocks.timers.0 - 1, blocks.timers.1 - timer.bytes.len());
        }
        for &token in &lock.keys {
            blocks.locks_by_key.remove(&by_key(token));
        }
        for change in lock.timers.iter().filter(|_| commits) {
            self.apply(change);
        }
        // A tick wakes the calls that this command does not.
        for queue in lock.keys.iter().map(|token| Queue::of_token(*token)) {
            if self.waiting_in(queue).next().is_some() {
                self.set_backlog(queue, true);
            }
        }
    }

    /// Moves the locks back with a clock that has been reset.
    pub(super) fn rewind_locks(&mut self, now: i64) {
        for lock in Vec::from_iter(self.locks().cloned()) {
            let mut lock = Lock::clone(&lock);
            lock.since = lock.since.min(now);
            for change in &mut lock.timers {
                if let Change::Set(timer) = change
                    && let Some(rewound) = timer.rewound(now)
                {
                    *timer = rewound;
                }
            }
            self.lock(&Arc::new(lock));
        }
    }

    fn raise_floor(&mut self, home: ServerId, floor: &Floor) {
        if floor.number <= self.floor_of(home) {
            return;
        }
        let blocks = self.blocks_mut();
        let covered = blocks.finished.range((home, 0)..(home, floor.number));
        for block in Vec::from_iter(covered.map(|(block, _)| *block)) {
            blocks.finished.remove(&block);
        }
        blocks.floors.insert(home, Arc::new(floor.clone()));
    }

    /// Returns the changes that build this state. They must precede those that depend on the locks.
    pub(super) fn block_changes(&self) -> Vec<Change> {
        let Some(blocks) = &self.blocks else {
            return Vec::new();
        };
        let (floors, finished) = (blocks.floors.iter(), blocks.finished.iter());
        let changes = floors
            .map(|(home, floor)| BlockChange::Floor(*home, Floor::clone(floor)))
            .chain(finished.map(|(block, commits)| BlockChange::Finish(*block, *commits)))
            .chain(blocks.records.values().cloned().map(BlockChange::Record))
            .chain(blocks.locks.values().cloned().map(BlockChange::Lock))
            .chain(blocks.is_closed.then_some(BlockChange::Close));
        changes.map(Change::Block).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOME: ServerId = ServerId(7);

    #[test]
    fn reset_of_the_clock_moves_a_lock_and_its_timers_back() {
        let timer = Entry {
            number: 1,
            due: 1005,
            delay: 5,
            ..Entry::default()
        };
        let mut agenda = Agenda::default();
        agenda.lock(&Arc::new(Lock {
            block: (HOME, 1),
            others: Vec::new(),
            age: (0, 0),
            since: 1000,
            keys: Vec::new(),
            timers: vec![Change::Set(Arc::new(timer))],
            returned: None,
            is_reserved: false,
        }));
        agenda.apply(&Change::Rewind(10));
        assert_eq!(agenda.lock_of((HOME, 1)).unwrap().since, 10);
        agenda.unlock((HOME, 1), true);
        assert_eq!(agenda.timer(1).unwrap().due, 15);
    }

    #[test]
    fn commit_is_known_until_the_home_lets_it_be_forgotten_and_survives_a_snapshot() {
        let floor = |number, committed: &[u64]| {
            let committed = committed.to_vec();
            BlockChange::Floor(HOME, Floor { number, committed })
        };
        let finish = |number, commits| BlockChange::Finish((HOME, number), commits);
        let mut agenda = Agenda::default();
        for (change, expected) in [
            (finish(1, true), &[1][..]),
            (finish(1, false), &[1]),
            (finish(2, false), &[1]),
            (finish(3, true), &[1, 3]),
            (floor(3, &[1]), &[1, 3]),
            (floor(2, &[]), &[1, 3]),
            (floor(4, &[3]), &[3]),
        ] {
            agenda.apply_to_blocks(&change);
            let mut copy = Agenda::default();
            agenda.block_changes().iter().for_each(|it| copy.apply(it));
            let known = (1..5).filter(|it| copy.knowledge_of((HOME, *it)) == Knowledge::Committed);
            assert_eq!(Vec::from_iter(known), expected, "{change:?}");
            assert!(copy.is_finished((HOME, 1)) && !copy.is_finished((HOME, 4)));
        }
    }
}
