//! The queues of waiting calls. An ordinary server has one, and a partition has one for each key, so that
//! a change tests only the calls of its key.

use super::{Agenda, Change, Entries, Entry};
use crate::parameters;
use cmsl_client::call::keyed::hash_of;
use std::sync::Arc;

/// The queue of an ordinary server, or that of a key, by its hash. Keys with equal hashes share a queue,
/// which only causes needless tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Queue(pub(super) Option<i64>);

impl Queue {
    pub const ORDINARY: Self = Self(None);

    pub fn of_call(call: &[u8]) -> Self {
        Self(parameters::key_of(call).map(hash))
    }

    pub fn of_key(key: &str) -> Self {
        Self(Some(hash(key)))
    }

    /// Returns the number by which a lock names the key, or the whole of an ordinary server.
    pub fn token(self) -> u64 {
        self.0.unwrap_or(0).cast_unsigned()
    }

    pub(crate) fn of_token(token: u64) -> Self {
        Self((token != 0).then_some(token.cast_signed()))
    }
}

fn hash(key: &str) -> i64 {
    hash_of(key).max(1).cast_signed()
}

fn with_hash(entries: &Entries, hash: i64) -> impl Iterator<Item = &Arc<Entry>> {
    entries.range((hash, 0)..=(hash, u64::MAX)).map(|it| it.1)
}

fn of_key<'a>(entries: &'a Entries, key: &'a str) -> impl Iterator<Item = &'a Arc<Entry>> {
    with_hash(entries, hash(key)).filter(move |entry| entry.key() == Some(key))
}

impl Entry {
    /// Returns the key of a timer or a waiting call in a partition.
    pub fn key(&self) -> Option<&str> {
        parameters::key_of(&self.bytes)
    }

    /// Returns the entry's position in the indexes by key.
    pub(super) fn position_by_key(&self) -> Option<(i64, u64)> {
        Some((hash(self.key()?), self.number))
    }
}

impl Agenda {
    /// Iterates over the calls in a queue, oldest first.
    pub(crate) fn waiting_in(&self, queue: Queue) -> impl Iterator<Item = &Arc<Entry>> {
        match queue.0 {
            None => with_hash(&self.waiting, 0),
            Some(hash) => with_hash(&self.waiting_by_key, hash),
        }
    }

    /// Returns the queues that have calls.
    pub(crate) fn queues(&self) -> Vec<Queue> {
        if self.waiting_by_key.is_empty() {
            return Vec::from_iter((!self.waiting.is_empty()).then_some(Queue::ORDINARY));
        }
        let hashes = self.waiting_by_key.keys().map(|(hash, _)| *hash);
        let mut queues = Vec::from_iter(hashes.map(|hash| Queue(Some(hash))));
        queues.dedup();
        queues
    }

    /// Whether a queue may have calls that could run.
    pub(crate) fn has_backlog(&self, queue: Queue) -> bool {
        match queue.0 {
            None => self.has_backlog,
            Some(hash) => self.key_backlogs.contains_key(&(hash, 0)),
        }
    }

    /// Returns the queues that have a backlog. The first changes with each tick, so that none starves.
    pub(crate) fn backlogs(&self) -> Vec<Queue> {
        let keyed = self.key_backlogs.keys().map(|(hash, _)| Queue(Some(*hash)));
        let mut queues = Vec::from_iter(keyed.chain(self.has_backlog.then_some(Queue::ORDINARY)));
        let first = self.ticks.checked_rem(queues.len() as u64).unwrap_or(0);
        queues.rotate_left(first as usize);
        queues
    }

    pub(super) fn set_backlog(&mut self, queue: Queue, has_backlog: bool) {
        match queue.0 {
            None => self.has_backlog = has_backlog,
            Some(hash) if has_backlog => _ = self.key_backlogs.insert((hash, 0), Arc::default()),
            Some(hash) => _ = self.key_backlogs.remove(&(hash, 0)),
        }
    }

    /// Whether a key has a timer or a waiting call.
    pub(crate) fn has_entries_of(&self, key: &str) -> bool {
        let mut entries = of_key(&self.timers_by_key, key).chain(of_key(&self.waiting_by_key, key));
        entries.next().is_some()
    }

    /// Applies [`Change::DeleteKey`].
    pub(super) fn delete_key(&mut self, deletion: &Entry) {
        let (timers, waiting) = (self.timers_by_key.clone(), self.waiting_by_key.clone());
        for timer in of_key(&timers, &deletion.name) {
            self.apply(&Change::Cancel(timer.number));
        }
        for call in of_key(&waiting, &deletion.name).filter(|it| it.number != deletion.number) {
            self.finish(&Arc::new(Entry {
                number: call.number,
                bytes: Arc::clone(&deletion.bytes),
                ..Entry::default()
            }));
        }
    }
}
