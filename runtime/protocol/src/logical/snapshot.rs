//! Snapshots, and recovery from stable storage.
//!
//! A snapshot is the state between two commands. When a replica saves one, it appends records for
//! everything else in its store, so that all earlier writes can be dropped. After a restart, the
//! commands since the snapshot are executed again, using the recorded values in the history.
//!
//! The *history* is the log of committed commands. The *store* holds it, along with the batches
//! that are not committed yet. The *service* is the replicated object whose methods clients call. A
//! *build* is a fingerprint of the behaviour of the server's methods, and a replica executes only
//! requests stamped by a member with the same build.

use super::batch::Stamp;
use super::config::Storage;
use super::hashes::Mark;
use super::store::Record;
use super::{Logical, Pending};
use crate::journal::Journal;
use crate::recovered::{Damaged, Recovered};
use crate::sessions::Sessions;
use crate::{LogIndex, Output, WriteSequence};
use cmsl_base::clock::Time;
use cmsl_base::wire::{Part, Reader, Wire, WireError, Writer};
use cmsl_base::wire_struct;

/// The protocol state that results from the executed commands, apart from the state of the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Executed {
    pub mark: Mark,
    /// Stamp of the last executed command.
    pub last: Stamp,
    /// The latest `now()` among the executed commands that release 0.2.0 stamped.
    pub time: Time,
    pub sessions: Sessions,
    pub journal: Journal,
}

wire_struct!(Executed, 36, { mark, last, time, sessions, journal });

impl Default for Executed {
    fn default() -> Self {
        Self {
            mark: Mark::default(),
            last: Stamp::ZERO,
            time: Time::ZERO,
            sessions: Sessions::default(),
            journal: Journal::default(),
        }
    }
}

/// The state after a given command, which is identical at all replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    pub(super) executed: Executed,
    /// The state of the service.
    pub state: Part,
}

/// The trailer of a saved snapshot: records for the rest of the store, and the serial number of the
/// last record that they replace.
pub(super) type Trailer = (Vec<Record>, LogIndex);

impl Snapshot {
    /// Returns the index of the last command in the snapshot.
    #[must_use]
    pub fn log_index(&self) -> LogIndex {
        self.executed.mark.number
    }

    /// Decodes the bytes returned by [`Protocol::snapshot`](crate::Protocol::snapshot).
    ///
    /// # Errors
    /// Fails if the bytes are not a snapshot.
    pub fn read(bytes: &Part) -> Result<Self, WireError> {
        let (snapshot, rest) = Self::split(bytes)?;
        Reader::new(rest).finish().map(|()| snapshot)
    }

    /// Splits the bytes into the leading snapshot and the remainder, without copying the state.
    pub(super) fn split(bytes: &Part) -> Result<(Self, &[u8]), WireError> {
        let mut from = Reader::new(bytes);
        let (executed, state) = (from.value()?, bytes.read_within(&mut from)?);
        Ok((Self { executed, state }, from.rest()))
    }

    pub(super) fn parts(&self, rest: &Trailer) -> Vec<Part> {
        let mut parts = self.shared_parts();
        parts.push(rest.to_bytes().into());
        parts
    }

    /// The inverse of [`Snapshot::read`].
    pub(super) fn shared_parts(&self) -> Vec<Part> {
        let mut head = Writer::new();
        self.executed.write(&mut head);
        head.length(self.state.len());
        vec![head.into_bytes().into(), self.state.clone()]
    }
}

impl Logical {
    /// Restores the state from stable storage.
    pub(super) fn read_storage(
        &mut self,
        recovered: &Recovered,
        out: &mut Vec<Output>,
    ) -> Result<(), Damaged> {
        if let Some(bytes) = &recovered.snapshot {
            let damaged = |error| Damaged::new("snapshot", error);
            let (snapshot, rest) = Snapshot::split(bytes).map_err(damaged)?;
            let (records, serial) = Trailer::from_bytes(rest).map_err(damaged)?;
            self.skip_to(&snapshot, out);
            (self.saved, self.serial) = (self.executor.log_index(), serial);
            self.offered
                .keep(self.saved, &snapshot.parts(&Trailer::default()), self.now);
            records
                .into_iter()
                .for_each(|record| self.store.apply(record));
        }
        for bytes in &recovered.records {
            let damaged = |error| Damaged::new("record", error);
            let (record, serial) = <(Record, LogIndex)>::from_bytes(bytes).map_err(damaged)?;
            if serial > self.serial.next() {
                return Err(damaged(WireError::BadValue("serial number")));
            }
            if serial > self.serial {
                self.serial = serial;
                self.store.apply(record);
            }
        }
        Ok(())
    }

    fn skip_to(&mut self, snapshot: &Snapshot, out: &mut Vec<Output>) {
        let Snapshot { executed, state } = snapshot.clone();
        let number = executed.mark.number;
        self.store.skip_to(number, executed.last);
        self.executor.skip_to(executed, out);
        out.push(Output::Install {
            log_index: number,
            state,
        });
    }

    /// Replaces the state with a snapshot received from another replica.
    pub(super) fn install_snapshot(&mut self, snapshot: &Snapshot, out: &mut Vec<Output>) {
        assert!(
            self.member.is_none(),
            "an active member must not need a snapshot"
        );
        self.skip_to(snapshot, out);
        self.save_first(snapshot, out);
    }

    /// Requests a snapshot when enough has been executed since the last one, or when the host is
    /// shutting down. The latter matters because a different build can only resume from a snapshot.
    pub(super) fn plan_snapshot(&mut self) {
        let is_due = self.executor.bytes
            >= self
                .config
                .settings
                .snapshot_bytes
                .max(self.offered.bytes());
        let is_last = self.stops
            && !self.is_ready_to_stop()
            && self.executor.log_index() == self.store.length()
            && self.saving < self.executor.log_index();
        self.executor.wants_snapshot |= (is_due || is_last) && self.executor.taking.is_none();
    }

    /// Whether the replica can shut down without a final snapshot: the saved snapshot already
    /// covers all its batches, it has no stable storage, it holds no epoch, or its program cannot
    /// execute the remaining requests or read the state.
    pub(super) fn is_ready_to_stop(&self) -> bool {
        self.config.storage == Storage::Volatile
            || self.store.epoch == 0
            || self.saved == self.store.length()
            || !self.can_execute()
            || self.is_outdated
    }

    pub(super) fn handle_snapshot_taken(
        &mut self,
        number: LogIndex,
        state: Part,
        out: &mut Vec<Output>,
    ) {
        let Some(executed) = self.executor.taking.take() else {
            return;
        };
        assert_eq!(
            executed.mark.number, number,
            "only one snapshot may be taken at a time"
        );
        let snapshot = Snapshot { executed, state };
        if self.stops {
            self.save_first(&snapshot, out);
        } else {
            self.save(&snapshot, None, out);
        }
        self.store
            .compact(number, self.config.settings.snapshot_bytes / 2);
    }

    /// Saves a snapshot so that it becomes durable before any later write.
    fn save_first(&mut self, snapshot: &Snapshot, out: &mut Vec<Output>) {
        self.stable.end_step(self.now, out);
        self.stable.covered_by_snapshot();
        let write_sequence = (self.config.storage != Storage::Volatile)
            .then(|| self.stable.write_sequence(self.now));
        self.save(snapshot, write_sequence, out);
        self.saving = snapshot.executed.mark.number;
        self.stable.hold(Pending::Saved(self.saving));
    }

    fn save(
        &mut self,
        snapshot: &Snapshot,
        write_sequence: Option<WriteSequence>,
        out: &mut Vec<Output>,
    ) {
        let number = snapshot.executed.mark.number;
        let snapshot = snapshot.parts(&(self.store.records_after(number), self.serial));
        self.offered.keep(number, &snapshot, self.now);
        if self.config.storage != Storage::Volatile {
            out.push(Output::SaveSnapshot {
                write_sequence,
                log_index: number,
                snapshot,
            });
        }
    }
}
