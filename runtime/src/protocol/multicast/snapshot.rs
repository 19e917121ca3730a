//! Snapshots, backups, and coming back from stable storage.
//!
//! A snapshot is the state between two commands. What a device saves has the records of all else
//! behind it, so that everything written before can be dropped. After a restart the commands since
//! the snapshot are executed again, with the draws that the history holds.

use super::batch::Stamp;
use super::config::Storage;
use super::hashes::Mark;
use super::store::Record;
use super::{Logical, Pending};
use crate::clock::Time;
use crate::protocol::journal::Journal;
use crate::protocol::recovered::{Damaged, Recovered};
use crate::protocol::sessions::Sessions;
use crate::protocol::{LogIndex, Output, WriteSequence};
use crate::wire::{Part, Reader, Wire, WireError, Writer};

/// What the executed commands have left, besides the state of the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Executed {
    pub mark: Mark,
    /// The stamp of the last of them.
    pub last: Stamp,
    /// The latest `now()` of those that release 0.2.0 stamped.
    pub time: Time,
    pub sessions: Sessions,
    pub journal: Journal,
}

fields!(Executed, 36, { mark, last, time, sessions, journal });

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

/// What is equal at all replicas after some command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    pub(super) executed: Executed,
    /// The state of the service.
    pub state: Part,
}

/// The records behind a saved snapshot, and the serial number of the last one that they replace.
type Rest = (Vec<Record>, LogIndex);

impl Snapshot {
    /// What [`Protocol::snapshot`](crate::protocol::Protocol::snapshot) gave.
    ///
    /// # Errors
    /// If the bytes are something else.
    pub fn read(bytes: &Part) -> Result<Self, WireError> {
        let (snapshot, rest) = Self::split(bytes)?;
        Reader::new(rest).finish().map(|()| snapshot)
    }

    /// The initial stable storage for the one member of a group restored from this. The group
    /// refuses the old sessions; `generation` is the next one of the backup's directory.
    #[must_use]
    pub fn bootstraps(mut self, generation: u64) -> Vec<Part> {
        self.executed.sessions.end_all(generation);
        self.executed.journal.begin_session();
        self.parts(&(vec![Record::Adopted(1)], LogIndex(0)))
    }

    /// The snapshot with which these bytes begin, and what follows. The state is not copied.
    fn split(bytes: &Part) -> Result<(Self, &[u8]), WireError> {
        let mut from = Reader::new(bytes);
        let (executed, length) = (from.value()?, from.bytes()?.len());
        let end = bytes.len() - from.remaining();
        let state = bytes.part(end - length..end).unwrap_or_default();
        Ok((Self { executed, state }, from.rest()))
    }

    fn parts(&self, rest: &Rest) -> Vec<Part> {
        let mut head = Writer::new();
        self.executed.write(&mut head);
        head.length(self.state.len());
        vec![
            head.into_bytes().into(),
            self.state.clone(),
            rest.to_bytes().into(),
        ]
    }
}

impl Logical {
    /// Comes to the state that stable storage holds.
    pub(super) fn read_storage(
        &mut self,
        recovered: &Recovered,
        out: &mut Vec<Output>,
    ) -> Result<(), Damaged> {
        if let Some(bytes) = &recovered.snapshot {
            let damaged = |error| Damaged::new("the snapshot", error);
            let (snapshot, rest) = Snapshot::split(bytes).map_err(damaged)?;
            let (records, serial) = Rest::from_bytes(rest).map_err(damaged)?;
            self.skip_to(&snapshot, out);
            (self.saved, self.serial) = (self.vote.log_index(), serial);
            self.offered
                .keep(self.saved, &snapshot.parts(&Rest::default()), self.now);
            records
                .into_iter()
                .for_each(|record| self.store.apply(record));
        }
        for bytes in &recovered.records {
            let damaged = |error| Damaged::new("a record", error);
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
        self.vote.skip_to(executed, out);
        out.push(Output::Install {
            log_index: number,
            state,
        });
    }

    /// Goes to the state of another device's snapshot.
    pub(super) fn install_snapshot(&mut self, snapshot: &Snapshot, out: &mut Vec<Output>) {
        assert!(self.member.is_none(), "who takes part lacks nothing");
        self.skip_to(snapshot, out);
        self.save_first(snapshot, out);
    }

    /// Has a snapshot taken when enough was executed, or when the host stops: another build can go
    /// on from a snapshot alone.
    pub(super) fn plan_snapshot(&mut self) {
        let is_due = self.vote.bytes >= self.config.limits.snapshot_bytes.max(self.offered.bytes());
        let is_last = self.stops
            && !self.is_at_rest()
            && self.vote.log_index() == self.store.length()
            && self.saving < self.vote.log_index();
        self.vote.wants_snapshot |= (is_due || is_last) && self.vote.taking.is_none();
    }

    /// Whether another build could go on with what is stored, or nobody depends on that.
    pub(super) fn is_at_rest(&self) -> bool {
        self.config.storage == Storage::Volatile
            || self.store.epoch == 0
            || self.saved == self.store.length()
            || !self.can_execute()
            || self.is_outdated
    }

    /// The driver has taken a snapshot.
    pub(super) fn handle_snapshot_taken(
        &mut self,
        number: LogIndex,
        state: Part,
        out: &mut Vec<Output>,
    ) {
        let Some(executed) = self.vote.taking.take() else {
            return;
        };
        assert_eq!(
            executed.mark.number, number,
            "one snapshot is taken at a time"
        );
        let snapshot = Snapshot { executed, state };
        if self.stops {
            self.save_first(&snapshot, out);
        } else {
            self.save(&snapshot, None, out);
        }
        self.store
            .compact(number, self.config.limits.snapshot_bytes / 2);
    }

    /// Saves a snapshot before whatever is written next.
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
