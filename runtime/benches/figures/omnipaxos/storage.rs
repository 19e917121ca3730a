//! The storage of an OmniPaxos node: a log in memory, whose new entries are also encoded for the disk.

use std::cell::RefCell;
use std::rc::Rc;

use bytes::Bytes;
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{Entry, NoSnapshot, StopSign, Storage, StorageOp, StorageResult};
use serde::{Deserialize, Serialize};

/// An entry of the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Put {
    /// The leader's connection to the client.
    pub client: u64,
    pub key: u64,
    pub value: Bytes,
}

impl Entry for Put {
    type Snapshot = NoSnapshot;
}

#[derive(Default)]
pub struct Log {
    /// The entries from index `trimmed` on.
    entries: Vec<Put>,
    trimmed: usize,
    compacted: usize,
    decided: usize,
    promise: Option<Ballot>,
    accepted: Option<Ballot>,
    /// The bytes that the node has yet to write. `None` if it has no disk.
    unsynced: Option<Rc<RefCell<Vec<u8>>>>,
}

impl Log {
    pub fn new(unsynced: Option<Rc<RefCell<Vec<u8>>>>) -> Self {
        Self {
            unsynced,
            ..Self::default()
        }
    }
}

impl Storage<Put> for Log {
    fn write_atomically(&mut self, operations: Vec<StorageOp<Put>>) -> StorageResult<()> {
        operations
            .into_iter()
            .try_for_each(|operation| match operation {
                StorageOp::AppendEntry(entry) => self.append_entry(entry),
                StorageOp::AppendEntries(entries) => self.append_entries(entries),
                StorageOp::AppendOnPrefix(from, entries) => self.append_on_prefix(from, entries),
                StorageOp::SetPromise(ballot) => self.set_promise(ballot),
                StorageOp::SetDecidedIndex(index) => self.set_decided_idx(index),
                StorageOp::SetAcceptedRound(ballot) => self.set_accepted_round(ballot),
                StorageOp::SetCompactedIdx(index) => self.set_compacted_idx(index),
                StorageOp::Trim(index) => self.trim(index),
                StorageOp::SetStopsign(_) | StorageOp::SetSnapshot(_) => Ok(()),
            })
    }

    fn append_entry(&mut self, entry: Put) -> StorageResult<()> {
        if let Some(unsynced) = &self.unsynced {
            unsynced.replace(postcard::to_extend(&entry, unsynced.take())?);
        }
        self.entries.push(entry);
        Ok(())
    }

    fn append_entries(&mut self, entries: Vec<Put>) -> StorageResult<()> {
        entries.into_iter().try_for_each(|it| self.append_entry(it))
    }

    fn append_on_prefix(&mut self, from: usize, entries: Vec<Put>) -> StorageResult<()> {
        self.entries.truncate(from - self.trimmed);
        self.append_entries(entries)
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.promise = Some(ballot);
        Ok(())
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.promise)
    }

    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.decided = index;
        Ok(())
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.decided)
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.accepted = Some(ballot);
        Ok(())
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.accepted)
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Put>> {
        let entries = self.entries.get(from - self.trimmed..to - self.trimmed);
        Ok(entries.unwrap_or_default().to_vec())
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.entries.len())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Put>> {
        self.get_entries(from, self.trimmed + self.entries.len())
    }

    fn trim(&mut self, index: usize) -> StorageResult<()> {
        self.entries.drain(..index - self.trimmed);
        self.trimmed = index;
        Ok(())
    }

    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.compacted = index;
        Ok(())
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(self.compacted)
    }

    // The benchmark neither changes the membership nor takes snapshots.

    fn set_stopsign(&mut self, _: Option<StopSign>) -> StorageResult<()> {
        Ok(())
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }

    fn set_snapshot(&mut self, _: Option<NoSnapshot>) -> StorageResult<()> {
        Ok(())
    }

    fn get_snapshot(&self) -> StorageResult<Option<NoSnapshot>> {
        Ok(None)
    }
}
