//! The log shared by all replicas of a host. Concurrent writes of several replicas become durable
//! in it with a single sync.
//!
//! Each shared record holds records of several replica logs, along with their numbers in those
//! logs. A replica log writes these records itself at its next sync, and it is synced
//! before the shared log drops them. So any durable record that a replica log lacks is in
//! the shared log. It is replayed at the next start, before anything else is written.

use cmsl_base::sorted::SortedMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Recovered, StorageError, Store};
use cmsl_base::wire::{Reader, WireError, Writer};

/// Size at which the replica logs are synced and the shared log is emptied.
const BYTES_MAX: usize = 32 << 20;

/// Records of one log, keyed by record number.
pub(crate) type Records = SortedMap<u64, Arc<[u8]>>;

/// The write side of the shared log.
pub(crate) struct SharedLog {
    store: Box<dyn Store>,
    /// Number of bytes written since the log was last sealed.
    bytes: usize,
    /// The replicas that have records among those bytes.
    replicas: BTreeSet<u128>,
    /// If there are sealed records, the replicas that they belong to.
    sealed: Option<BTreeSet<u128>>,
}

impl SharedLog {
    /// Wraps a store, which must be empty.
    pub(crate) fn new(store: Box<dyn Store>) -> Self {
        Self {
            store,
            bytes: 0,
            replicas: BTreeSet::new(),
            sealed: None,
        }
    }

    /// Makes records of several logs durable.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub(crate) fn write(&mut self, parts: &[(u128, &Records)]) -> Result<(), StorageError> {
        let mut record = Writer::new();
        for (replica, records) in parts {
            record.u128(*replica);
            record.varint(records.len() as u64);
            for (number, payload) in *records {
                record.varint(*number);
                record.bytes(payload);
            }
        }
        self.replicas
            .extend(parts.iter().map(|(replica, _)| replica));
        self.write_record(record.as_slice())
    }

    /// Records that a replica's log was removed, so that its records are not replayed into a new
    /// log of the same name.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub(crate) fn forget(&mut self, replica: u128) -> Result<(), StorageError> {
        let is_sealed = self.sealed.as_mut().is_some_and(|it| it.remove(&replica));
        if !self.replicas.remove(&replica) && !is_sealed {
            return Ok(());
        }
        let mut record = Writer::new();
        record.u128(replica);
        record.varint(0);
        self.write_record(record.as_slice())
    }

    fn write_record(&mut self, record: &[u8]) -> Result<(), StorageError> {
        self.bytes += record.len();
        self.store.append(record)?;
        self.store.sync()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= BYTES_MAX
    }

    /// Marks all records so far as those that [`SharedLog::drop_sealed`] drops.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub(crate) fn seal(&mut self) -> Result<(), StorageError> {
        if std::mem::take(&mut self.bytes) == 0 {
            return Ok(());
        }
        (self.sealed.get_or_insert_default()).append(&mut self.replicas);
        self.store.reserve_snapshot()
    }

    pub(crate) fn has_sealed(&self, replica: u128) -> bool {
        self.sealed.as_ref().is_some_and(|it| it.contains(&replica))
    }

    /// Drops the sealed records. The logs of their replicas must have been synced since.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub(crate) fn drop_sealed(&mut self) -> Result<(), StorageError> {
        (self.sealed.take()).map_or(Ok(()), |_| self.store.save_snapshot(&[]))
    }
}

/// Replays the records found in the shared log into the replica logs that lack them, and then
/// empties the shared log. `complete` adds the records of one replica to its log.
///
/// # Errors
/// Fails if the shared log or a replica log is inaccessible or damaged.
pub(crate) fn replay(
    shared: &mut dyn Store,
    shown: &str,
    found: &Recovered,
    mut complete: impl FnMut(u128, &Records) -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    if found.records.is_empty() {
        return Ok(());
    }
    let logs = read(&found.records)
        .map_err(|error| StorageError::damaged(shown.to_owned(), 0, error.to_string()))?;
    for (replica, records) in logs {
        complete(replica, &records)?;
    }
    shared.save_snapshot(&[])
}

/// Decodes the shared records and groups their contents by replica.
pub(crate) fn read(shared: &[Arc<[u8]>]) -> Result<SortedMap<u128, Records>, WireError> {
    let mut logs: SortedMap<u128, Records> = SortedMap::new();
    for record in shared {
        let mut from = Reader::new(record);
        while from.remaining() > 0 {
            let replica = from.u128()?;
            let count = from.varint()?;
            if count == 0 {
                logs.remove(&replica);
                continue;
            }
            let records = logs.entry(replica).or_default();
            for _ in 0..count {
                let number = from.varint()?;
                records.insert(number, Arc::from(from.bytes()?));
            }
        }
    }
    Ok(logs)
}
