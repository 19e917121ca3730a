//! The storage of committed replies: a queue of encoded entries, and an index by request id.
//!
//! An entry needs no allocation of its own, and neither structure is ever copied as a whole. A table
//! with millions of entries therefore causes no pause when it grows or when a snapshot starts.

use super::Entry;
use cmsl_base::wire::{Reader, Writer};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// A chunk takes no further entry once it has this size.
const CHUNK_BYTES: usize = 64 << 10;

/// The encoded entries, oldest first. Clones share the chunks.
#[derive(Clone, Default)]
pub(super) struct Entries {
    /// Each chunk with its *position*: the total size of all earlier entries, evicted or not.
    chunks: VecDeque<(u64, Arc<Vec<u8>>)>,
    /// The position of the oldest entry.
    start: u64,
    /// The position of the next entry.
    end: u64,
    count: usize,
}

impl Entries {
    pub fn len(&self) -> usize {
        self.count
    }

    /// Returns the encoding of all entries.
    pub fn slices(&self) -> impl Iterator<Item = &[u8]> {
        let chunks = self.chunks.iter();
        chunks.filter_map(|(first, bytes)| bytes.get(self.start.saturating_sub(*first) as usize..))
    }

    /// Returns the entry at a position, and its encoded size.
    fn at(&self, position: u64) -> Option<(Entry<'_>, usize)> {
        let after = self.chunks.partition_point(|(first, _)| *first <= position);
        let (first, bytes) = self.chunks.get(after.checked_sub(1)?)?;
        let bytes = bytes.get((position - first) as usize..)?;
        let mut reader = Reader::new(bytes);
        let entry = Entry::read(&mut reader).ok()?;
        Some((entry, bytes.len() - reader.remaining()))
    }

    fn push(&mut self, entry: Entry<'_>) {
        let open = self.chunks.pop_back_if(|it| it.1.len() < CHUNK_BYTES);
        let (first, bytes) = open.unwrap_or_else(|| (self.end, Arc::default()));
        let mut out = Writer::append_to(Arc::unwrap_or_clone(bytes));
        entry.write(&mut out);
        let mut bytes = out.into_bytes();
        if bytes.len() >= CHUNK_BYTES {
            bytes.shrink_to_fit();
        }
        (self.end, self.count) = (first + bytes.len() as u64, self.count + 1);
        self.chunks.push_back((first, Arc::new(bytes)));
    }

    fn drop_oldest(&mut self, bytes: usize) {
        (self.start, self.count) = (self.start + bytes as u64, self.count - 1);
        self.chunks
            .pop_front_if(|(first, bytes)| *first + bytes.len() as u64 <= self.start);
    }
}

#[derive(Default)]
pub(super) struct Ring {
    entries: Entries,
    /// For the newest entry of each id, 32 bits of its id, and the lower 32 bits of its position. Those identify the
    /// position, because the entries take less than 4 GiB.
    index: BTreeSet<(u32, u32)>,
    body_bytes: usize,
}

/// Ids are hashes, so any of their bits serve as a key.
fn key_of(id: u128) -> u32 {
    (id ^ id >> 32 ^ id >> 64 ^ id >> 96) as u32
}

impl Ring {
    pub fn len(&self) -> usize {
        self.entries.count
    }

    pub fn body_bytes(&self) -> usize {
        self.body_bytes
    }

    pub fn entries(&self) -> &Entries {
        &self.entries
    }

    /// Returns the newest entry with this id.
    pub fn find(&self, id: u128) -> Option<Entry<'_>> {
        self.locate(id).map(|(_, entry)| entry)
    }

    fn locate(&self, id: u128) -> Option<(u64, Entry<'_>)> {
        let (key, start) = (key_of(id), self.entries.start);
        let candidates = self.index.range((key, 0)..=(key, u32::MAX));
        let positions =
            candidates.map(|(_, low)| start + u64::from(low.wrapping_sub(start as u32)));
        let mut entries = positions.filter_map(|at| Some((at, self.entries.at(at)?.0)));
        entries.find(|it| it.1.id == id)
    }

    pub fn push(&mut self, entry: Entry<'_>) {
        if let Some((older, _)) = self.locate(entry.id) {
            self.index.remove(&(key_of(entry.id), older as u32));
        }
        self.index
            .insert((key_of(entry.id), self.entries.end as u32));
        self.body_bytes += entry.body.len();
        self.entries.push(entry);
        assert!(self.entries.end - self.entries.start < u32::MAX.into());
    }

    /// Evicts the oldest entry.
    pub fn pop(&mut self) {
        let start = self.entries.start;
        let (entry, bytes) = self.entries.at(start).expect("the ring is not empty");
        self.index.remove(&(key_of(entry.id), start as u32));
        self.body_bytes -= entry.body.len();
        self.entries.drop_oldest(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_found_when_positions_pass_32_bits_and_keys_collide() {
        let mut ring = Ring::default();
        let start = u64::from(u32::MAX) - 100;
        (ring.entries.start, ring.entries.end) = (start, start);
        let id = |number: u64| u128::from(number) << 32 | u128::from(number);
        for (call, id) in (0..).zip((0..20).chain([5]).map(id)) {
            let (flags, body) = (0, &[7; 10_000][..call as usize * 500]);
            ring.push(Entry {
                id,
                call,
                flags,
                body,
            });
        }
        assert_eq!((ring.len(), ring.index.len()), (21, 20));
        (0..2).for_each(|_| ring.pop());
        let calls = [1, 2, 5, 19, 20].map(|it| ring.find(id(it)).map(|entry| entry.call));
        assert_eq!(calls, [None, Some(2), Some(20), Some(19), None]);
        (0..19).for_each(|_| ring.pop());
        assert!(ring.entries.chunks.is_empty() && ring.index.is_empty() && ring.body_bytes == 0);
    }
}
