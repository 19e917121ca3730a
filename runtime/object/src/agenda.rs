//! The *agenda* of a server: its timers, its waiting calls, the outcomes of calls that have waited, and the
//! records and locks of atomic blocks.
//!
//! The agenda is part of the replicated state. A delta lists its [changes](Change), and a snapshot
//! contains all of it. It takes no space in the state of a server that never used it.
//!
//! One command can run several methods: a call, and then the waiting calls that it enables. Each
//! of them is a transaction with its own undo record in the heap.

mod activity;
mod blocks;
mod encoding;
mod loading;
mod migration;
mod notes;
mod queues;
pub(crate) mod targets;
mod timers;

pub use activity::Activity;
pub(crate) use blocks::BlockChange;
pub use blocks::{Lock, Progress, Record};
pub(crate) use encoding::{prefix_changes, split_changes};
pub(crate) use loading::LoadChange;
pub(crate) use migration::MigrationChange;
pub use migration::MigrationFailure;
pub(crate) use notes::Notes;
pub(crate) use queues::Queue;
pub(crate) use timers::{Pending, check_timer};

pub use targets::CallTarget;
pub use timers::{after, cancel, every};

use crate::Refused;
use cmsl_base::identity::ServerId;
use cmsl_base::wire::Writer;
use cmsl_client::call::queued::Standing;
use imbl::OrdMap;
use std::collections::VecDeque;
use std::sync::Arc;

/// Maximum number of waiting calls of a server.
pub const WAITING_MAX: usize = 10_000;
/// Maximum total size of the waiting calls.
pub(crate) const WAITING_BYTES_MAX: usize = 64 << 20;
/// Maximum number and total size of the stored outcomes. The oldest are evicted first. Every replica
/// must evict the same ones, so these limits are part of the state format.
const OUTCOMES_MAX: usize = 100_000;
const OUTCOME_BYTES_MAX: usize = 64 << 20;

/// A timer, a waiting call or an outcome. One type for all three keeps the build of the runtime short.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Entry {
    /// Timers and calls are numbered separately, from 1.
    pub number: u64,
    /// When a timer is due, in nanoseconds since 1970.
    pub due: i64,
    /// The period of a timer in nanoseconds, or 0 if it runs once.
    pub period: i64,
    /// The delay with which a timer was set, or 0 if that is unknown.
    pub delay: i64,
    pub state: TimerState,
    /// The servers that wait for a call, outermost first.
    pub chain: Box<[ServerId]>,
    /// The signature of the method. It is empty in a call that was queued under cluster version 3.
    pub name: Box<str>,
    /// The encoded call. For an outcome, 1 if the method raised and 0 if not, followed by the reply.
    pub bytes: Arc<[u8]>,
}

impl Entry {
    /// Returns a timer as if it had been set `now`, if that makes it due earlier.
    fn rewound(&self, now: i64) -> Option<Arc<Self>> {
        let wait = self.delay.max(self.period);
        let due = now.saturating_add(wait);
        (wait > 0 && due < self.due).then(|| {
            Arc::new(Self {
                due,
                ..self.clone()
            })
        })
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TimerState {
    #[default]
    Set,
    /// The latest run of a periodic timer has raised an exception.
    Failing,
    /// The program cannot run the timer, which waits for another version of the program.
    Suspended,
}

/// Entries in the order of a time or position, and then of their numbers.
type Entries = OrdMap<(i64, u64), Arc<Entry>>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// Adds a timer, or replaces the one with the same number.
    Set(Arc<Entry>),
    Cancel(u64),
    Queue(Arc<Entry>),
    /// Replaces a waiting call with its outcome.
    Finish(Arc<Entry>),
    /// Sets whether calls that may run are still waiting in a queue.
    Backlog(Queue, bool),
    Tick,
    /// The changes that an earlier transaction of the command made to the objects.
    Objects(Vec<u8>),
    // The remaining changes need cluster version 4.
    Notes(Arc<Notes>),
    Mark(u64, TimerState),
    ResumeSuspended,
    DropSuspended,
    /// Brings each timer forward that is further from this time than its delay or period.
    Rewind(i64),
    /// Cancels the timers of the key in `name`, and gives the outcome in `bytes` to its waiting calls other
    /// than the one with this `number`.
    DeleteKey(Arc<Entry>),
    Block(BlockChange),
    Load(LoadChange),
    Migration(MigrationChange),
}

/// One version of an agenda. Cloning takes constant time.
#[derive(Clone, Debug, Default)]
pub struct Agenda {
    timers_set: u64,
    calls_queued: u64,
    calls_finished: i64,
    ticks: u64,
    has_backlog: bool,
    timers: Entries,
    /// The timers that are not suspended.
    timers_by_due: Entries,
    failing: Entries,
    suspended: Entries,
    pub(crate) notes: Arc<Notes>,
    waiting: Entries,
    /// In a partition, the timers and the waiting calls by the hashes of their keys.
    timers_by_key: Entries,
    waiting_by_key: Entries,
    /// An empty entry for the hash of each key whose queue has a backlog.
    key_backlogs: Entries,
    outcomes: Entries,
    /// The outcomes by the value of `calls_finished` before each.
    outcomes_by_age: Entries,
    timer_bytes: usize,
    waiting_bytes: usize,
    outcome_bytes: usize,
    /// `None` until the server has taken part in an atomic block with others.
    blocks: Option<Arc<blocks::Blocks>>,
    loading: loading::Loading,
    migrating: migration::Migrating,
}

impl Agenda {
    pub fn timer_count(&self) -> usize {
        self.timers.len()
    }

    pub fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the number of ticks that have been executed.
    pub fn ticks(&self) -> u64 {
        self.ticks
    }

    /// Returns the time from which a tick has work to do, and the number of the timer, if it is one.
    pub fn due(&self) -> Option<(i64, u64)> {
        let first = self.first_timer().map(|timer| (timer.due, timer.number));
        let has_backlog = self.has_backlog || !self.key_backlogs.is_empty();
        has_backlog.then_some((i64::MIN, 0)).or(first)
    }

    /// Whether no call has had this number, as far as this version knows.
    pub fn is_unknown(&self, number: u64) -> bool {
        number > self.calls_queued && !self.outcomes.contains_key(&(0, number))
    }

    pub fn waiting_numbers(&self) -> impl Iterator<Item = u64> {
        self.waiting.keys().map(|(_, number)| *number)
    }

    /// Returns the numbers of the waiting calls that other servers may have made. A call from cluster
    /// version 3 has neither a name nor a chain.
    pub fn nested_numbers(&self) -> impl Iterator<Item = u64> {
        self.waiting()
            .filter(|call| !call.chain.is_empty() || call.name.is_empty())
            .map(|call| call.number)
    }

    /// Returns the server that has made each waiting call, if a server has.
    pub fn calling_servers(&self) -> impl Iterator<Item = ServerId> {
        self.waiting().filter_map(|call| call.chain.last().copied())
    }

    /// Returns the number of calls that have left the queue.
    pub fn finished_count(&self) -> i64 {
        self.calls_finished
    }

    /// Returns the stored calls among those that left the queue after the first `count`.
    pub fn finished_after(&self, count: i64) -> impl Iterator<Item = u64> {
        self.outcomes_by_age
            .range((count, 0)..)
            .map(|((_, number), _)| *number)
    }

    /// Returns the reply to a queued call, preceded by whether it raised. Returns `None` if the call is
    /// waiting, or is not queued yet in this version.
    pub fn outcome(&self, number: u64) -> Option<Vec<u8>> {
        if self.is_unknown(number) || self.is_waiting(number) {
            return None;
        }
        let stored = self
            .outcomes
            .get(&(0, number))
            .map(|outcome| outcome.bytes.to_vec());
        Some(stored.unwrap_or_else(|| [vec![1], Standing::Forgotten.to_reply()].concat()))
    }

    /// Whether a call is waiting that this server has made.
    pub(crate) fn is_waiting_for(&self, number: u64, caller: ServerId) -> bool {
        (self.waiting()).any(|call| call.number == number && call.chain.last() == Some(&caller))
    }

    pub fn is_waiting(&self, number: u64) -> bool {
        self.waiting.contains_key(&(0, number)) || self.is_undecided(number)
    }

    /// Whether a reply says that its call was queued, and the call has since been removed without running.
    pub(crate) fn is_revoked(&self, reply: &[u8]) -> bool {
        let Some(Standing::Queued(number)) = Standing::of(reply) else {
            return false;
        };
        let outcome = self.outcomes.get(&(0, number));
        let is_refusal = |reply| self.program().is_some() && Refused::in_reply(reply).is_some();
        let reply = outcome.and_then(|outcome| outcome.bytes.get(1..));
        reply.is_some_and(|reply| Standing::of(reply).is_some() || is_refusal(reply))
    }

    pub(crate) fn timer(&self, number: u64) -> Option<&Arc<Entry>> {
        self.timers.get(&(0, number))
    }

    /// Iterates over the timers in the order of their numbers.
    pub(crate) fn timers(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.timers.values()
    }

    /// Skips the timers of locked keys.
    pub(crate) fn first_timer(&self) -> Option<&Arc<Entry>> {
        if self.is_held() {
            return None;
        }
        if self.has_locks() {
            let is_free = |it: &&Arc<Entry>| self.lock_on(Queue::of_call(&it.bytes)).is_none();
            let mut timers = self.timers_by_due.values();
            return self
                .lock_on(Queue::ORDINARY)
                .is_none()
                .then(|| timers.find(is_free))?;
        }
        self.timers_by_due.get_min().map(|(_, timer)| timer)
    }

    /// Iterates over the waiting calls, oldest first.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.waiting.values()
    }

    /// Returns the number for another waiting call of this size, or `None` if the queue is full.
    pub(crate) fn admit(&self, bytes: usize) -> Option<u64> {
        let has_room =
            self.waiting.len() < WAITING_MAX && self.waiting_bytes + bytes <= WAITING_BYTES_MAX;
        has_room.then_some(self.calls_queued + 1)
    }

    fn apply(&mut self, change: &Change) {
        match change {
            Change::Set(timer) => {
                self.apply(&Change::Cancel(timer.number));
                self.timers_set = self.timers_set.max(timer.number);
                self.timer_bytes += timer.bytes.len();
                self.timers.insert((0, timer.number), Arc::clone(timer));
                if let Some(position) = timer.position_by_key() {
                    self.timers_by_key.insert(position, Arc::clone(timer));
                }
                let (key, timer) = ((timer.due, timer.number), Arc::clone(timer));
                if timer.state == TimerState::Failing {
                    self.failing.insert(key, Arc::clone(&timer));
                }
                match timer.state {
                    TimerState::Set | TimerState::Failing => self.timers_by_due.insert(key, timer),
                    TimerState::Suspended => self.suspended.insert(key, timer),
                };
            }
            Change::Cancel(number) => {
                if let Some(timer) = self.timers.remove(&(0, *number)) {
                    self.timer_bytes -= timer.bytes.len();
                    if let Some(position) = timer.position_by_key() {
                        self.timers_by_key.remove(&position);
                    }
                    for index in [
                        &mut self.timers_by_due,
                        &mut self.failing,
                        &mut self.suspended,
                    ] {
                        index.remove(&(timer.due, timer.number));
                    }
                }
            }
            Change::Queue(call) => {
                self.calls_queued = self.calls_queued.max(call.number);
                self.waiting_bytes += call.bytes.len();
                self.waiting.insert((0, call.number), Arc::clone(call));
                if let Some(position) = call.position_by_key() {
                    self.waiting_by_key.insert(position, Arc::clone(call));
                }
            }
            Change::Finish(outcome) => self.finish(outcome),
            &Change::Backlog(queue, has_backlog) => self.set_backlog(queue, has_backlog),
            Change::Tick => self.ticks = self.ticks.saturating_add(1),
            Change::Objects(_) => {}
            Change::Notes(notes) => self.notes = Arc::clone(notes),
            &Change::Mark(number, state) => {
                if let Some(timer) = self.timer(number) {
                    self.apply(&Change::Set(Arc::new(Entry {
                        state,
                        ..Entry::clone(timer)
                    })));
                }
            }
            Change::ResumeSuspended => {
                for timer in self.suspended.clone().values() {
                    self.apply(&Change::Mark(timer.number, TimerState::Set));
                }
            }
            Change::DropSuspended => {
                for timer in self.suspended.clone().values() {
                    self.apply(&Change::Cancel(timer.number));
                }
            }
            Change::Rewind(now) => self.rewind(*now),
            Change::DeleteKey(deletion) => self.delete_key(deletion),
            Change::Block(change) => self.apply_to_blocks(change),
            Change::Load(change) => self.apply_to_load(change),
            Change::Migration(change) => self.apply_to_migration(change),
        }
    }

    fn rewind(&mut self, now: i64) {
        for timer in self
            .timers
            .clone()
            .values()
            .filter_map(|it| it.rewound(now))
        {
            self.apply(&Change::Set(timer));
        }
        self.rewind_locks(now);
        Arc::make_mut(&mut self.notes).rewind(now);
    }

    fn finish(&mut self, outcome: &Arc<Entry>) {
        self.decide(outcome.number, false);
        if let Some(call) = self.waiting.remove(&(0, outcome.number)) {
            self.waiting_bytes -= call.bytes.len();
            if let Some(position) = call.position_by_key() {
                self.waiting_by_key.remove(&position);
            }
        }
        self.outcome_bytes += outcome.bytes.len();
        self.outcomes
            .insert((0, outcome.number), Arc::clone(outcome));
        self.outcomes_by_age
            .insert((self.calls_finished, outcome.number), Arc::clone(outcome));
        self.calls_finished = self.calls_finished.saturating_add(1);
        while (self.outcomes_by_age.len() > OUTCOMES_MAX || self.outcome_bytes > OUTCOME_BYTES_MAX)
            && let Some((key, oldest)) = self.outcomes_by_age.get_min().cloned()
        {
            self.outcome_bytes -= oldest.bytes.len();
            self.outcomes_by_age.remove(&key);
            self.outcomes.remove(&(0, oldest.number));
        }
    }
}

/// The versions of one replica's agenda. Like the heap, it has an undo record for each uncommitted
/// command. `None` is the agenda of a server that has never used it.
#[derive(Default)]
pub(crate) struct Agendas {
    committed: Option<Arc<Agenda>>,
    live: Option<Arc<Agenda>>,
    /// The agenda after each uncommitted command, and the number of its [`Change::Objects`].
    uncommitted: VecDeque<(Option<Arc<Agenda>>, usize)>,
    /// The changes of the command that is being executed.
    changes: Vec<Change>,
}

/// A point within the current command, to which its agenda can return.
pub(crate) struct Mark(Option<Arc<Agenda>>, usize);

impl Agendas {
    pub fn mark(&self) -> Mark {
        Mark(self.live.clone(), self.changes.len())
    }

    pub fn since(&self, mark: &Mark) -> &[Change] {
        &self.changes[mark.1..]
    }

    pub fn return_to(&mut self, mark: &Mark) {
        self.live.clone_from(&mark.0);
        self.changes.truncate(mark.1);
    }

    pub fn restored(agenda: Option<Agenda>) -> Self {
        let agenda = agenda.map(Arc::new);
        Self {
            committed: agenda.clone(),
            live: agenda,
            ..Self::default()
        }
    }

    pub fn live(&self) -> Option<&Arc<Agenda>> {
        self.live.as_ref()
    }

    pub fn committed(&self) -> Option<Arc<Agenda>> {
        self.committed.clone()
    }

    pub fn uncommitted(&self) -> Vec<Option<Arc<Agenda>>> {
        match self.live {
            Some(_) => self
                .uncommitted
                .iter()
                .map(|(after, _)| after.clone())
                .collect(),
            None => Vec::new(),
        }
    }

    /// Applies a change as a part of the current command.
    pub fn change(&mut self, change: Change) {
        Arc::make_mut(self.live.get_or_insert_default()).apply(&change);
        self.changes.push(change);
    }

    pub fn change_notes(&mut self, change: impl FnOnce(&mut Notes)) {
        let before = self
            .live
            .as_ref()
            .map(|it| Arc::clone(&it.notes))
            .unwrap_or_default();
        let mut notes = Notes::clone(&before);
        change(&mut notes);
        if notes != *before {
            self.change(Change::Notes(Arc::new(notes)));
        }
    }

    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// Returns the number of undo records that the current command has in the heap before its last one.
    pub fn earlier_records(&self) -> usize {
        self.changes
            .iter()
            .filter(|it| matches!(it, Change::Objects(_)))
            .count()
    }

    /// Reverts the changes of the current command.
    pub fn abandon(&mut self) {
        self.changes.clear();
        self.live.clone_from(
            self.uncommitted
                .back()
                .map_or(&self.committed, |(after, _)| after),
        );
    }

    /// Ends the current command, and pushes its undo record.
    pub fn push(&mut self) {
        self.uncommitted
            .push_back((self.live.clone(), self.earlier_records()));
        self.changes.clear();
    }

    /// Returns the number of undo records that the newest command has in the heap.
    pub fn newest_records(&self) -> usize {
        self.uncommitted.back().map_or(0, |(_, earlier)| *earlier) + 1
    }

    /// Rolls back the newest command. Returns the number of its undo records in the heap.
    pub fn undo(&mut self) -> usize {
        let earlier = self
            .uncommitted
            .pop_back()
            .map_or(0, |(_, earlier)| earlier);
        self.abandon();
        earlier + 1
    }

    /// Commits the oldest command. Returns the number of its undo records in the heap.
    pub fn discard_undo(&mut self) -> usize {
        let Some((after, earlier)) = self.uncommitted.pop_front() else {
            return 1;
        };
        self.committed = after;
        earlier + 1
    }
}

/// Appends an agenda to the prefix of a snapshot.
pub(crate) fn append(agenda: Option<&Agenda>, mut out: Writer) -> Writer {
    if let Some(agenda) = agenda {
        agenda.write(&mut out);
    }
    out
}

/// Combines the hash of the rest of a state with its agenda.
pub(crate) fn hash_with(agenda: Option<&Agenda>, rest: [u8; 32]) -> [u8; 32] {
    match agenda {
        None => rest,
        Some(_) => blake3::keyed_hash(&rest, append(agenda, Writer::new()).as_slice()).into(),
    }
}
