//! The authentic items that are waiting to be ordered, oldest first.

use super::entry::{Content, Hash, Item};
use crate::RequestId;
use cmsl_base::clock::Time;
use cmsl_base::sorted::SortedMap;

/// Identifies an item. The pool holds at most one version of each request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    /// Statements come first, because a method is blocked until they are ordered.
    Statement(Hash),
    Request(RequestId),
}

#[derive(Debug, Clone)]
pub(super) struct Pending {
    pub item: Item,
    /// Whether the proof has been verified. Otherwise the request came over the connection of the
    /// client that signed it, which convinces this replica but no other.
    pub is_verified: bool,
    /// Whether this replica has proposed the item in the current view.
    pub is_proposed: bool,
    pub since: Time,
    arrival: u64,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Pool {
    pending: SortedMap<Key, Pending>,
    /// The keys by order of arrival, with statements before requests.
    queue: SortedMap<(bool, u64), Key>,
    arrivals: u64,
    bytes: usize,
    /// For each session, the highest sequence number that is proposed and not committed.
    proposed: SortedMap<u128, u64>,
    /// Whether an item may have become ready since the leader last looked for one.
    pub has_news: bool,
}

impl Key {
    pub fn of(content: &Content) -> Self {
        match content.request() {
            Some(request) => Self::Request(request.id),
            None => Self::Statement(content.hash()),
        }
    }

    fn place(self, arrival: u64) -> (bool, u64) {
        (matches!(self, Self::Request(_)), arrival)
    }
}

impl Pool {
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Returns the number of items and their total size.
    pub fn size(&self) -> (usize, usize) {
        (self.pending.len(), self.bytes)
    }

    pub fn get(&self, key: Key) -> Option<&Pending> {
        self.pending.get(&key)
    }

    /// Returns the items in the order in which they are proposed.
    pub fn iter(&self) -> impl Iterator<Item = (Key, &Pending)> {
        let keys = self.queue.values();
        keys.filter_map(|key| Some((*key, self.pending.get(key)?)))
    }

    /// Adds an item, or replaces another version of it without changing its place in the queue.
    pub fn insert(&mut self, item: Item, is_verified: bool, now: Time) {
        let key = Key::of(&item.content);
        self.arrivals += 1;
        let before = self.remove(key);
        let (arrival, since, is_proposed) = before.map_or((self.arrivals, now, false), |before| {
            (before.arrival, before.since, before.is_proposed)
        });
        self.bytes += item.content.size();
        self.queue.insert(key.place(arrival), key);
        let pending = Pending {
            item,
            is_verified,
            is_proposed,
            since,
            arrival,
        };
        self.pending.insert(key, pending);
        self.has_news = true;
    }

    pub fn remove(&mut self, key: Key) -> Option<Pending> {
        let pending = self.pending.remove(&key)?;
        self.queue.remove(&key.place(pending.arrival));
        self.bytes -= pending.item.content.size();
        Some(pending)
    }

    pub fn mark_verified(&mut self, key: Key) {
        if let Some(pending) = self.pending.get_mut(&key) {
            pending.is_verified = true;
        }
    }

    pub fn mark_proposed(&mut self, key: Key) {
        if let Some(pending) = self.pending.get_mut(&key) {
            pending.is_proposed = true;
        }
        if let Key::Request(RequestId { session, sequence }) = key {
            let highest = self.proposed.entry(session).or_default();
            *highest = sequence.max(*highest);
        }
    }

    /// Returns the highest sequence number of a session that is proposed and not committed, or 0.
    pub fn proposed(&self, session: u128) -> u64 {
        self.proposed.get(&session).copied().unwrap_or(0)
    }

    /// Notes that a request is committed, whether or not it will be executed.
    pub fn committed(&mut self, id: RequestId) {
        if self.proposed.get(&id.session) == Some(&id.sequence) {
            self.proposed.remove(&id.session);
        }
        if let Some(pending) = self.pending.get_mut(&Key::Request(id)) {
            pending.is_proposed = false;
        }
        self.has_news = true;
    }

    /// Forgets the proposals of a view that has ended.
    pub fn forget_proposals(&mut self) {
        self.proposed.clear();
        for pending in self.pending.values_mut() {
            pending.is_proposed = false;
        }
        self.has_news = true;
    }
}
