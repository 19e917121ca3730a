//! Backing up a server, and restoring the backup as a new server.
//!
//! A backup is normally a snapshot. No snapshot can be taken in the middle of a method, so such a backup
//! has the latest snapshot and the commands after it, which the restored server executes again. They need
//! their sessions, so a *restore command* after them ends the sessions.

use super::Logical;
use super::batch::{Batch, RecordedValue, Stamp};
use super::config::Storage;
use super::snapshot::{Executed, Snapshot};
use super::store::Record;
use crate::{Bytes, Capture, EndedSessions, LogCapture, LogIndex, Position, Step};
use cmsl_base::wire::{Part, Wire, WireError};
use std::sync::Arc;

/// A restore command has a recorded value for this execution, which no request has.
const RESTORE: (LogIndex, u64) = (LogIndex(0), 0);

/// A server's part of a backup.
#[derive(Debug, Clone)]
pub struct Backup {
    pub snapshot: Snapshot,
    commands: Vec<Arc<Batch>>,
}

impl Backup {
    /// Decodes a snapshot or a [`LogCapture`].
    ///
    /// # Errors
    /// Fails if the bytes are neither.
    pub fn read(bytes: &Part) -> Result<Self, WireError> {
        let (snapshot, commands) = match Snapshot::split(bytes)? {
            (snapshot, []) => (snapshot, Vec::new()),
            (snapshot, rest) => (snapshot, Wire::from_bytes(rest)?),
        };
        Ok(Self { snapshot, commands })
    }

    /// The inverse of [`Backup::read`].
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut parts = self.snapshot.shared_parts();
        parts.push(self.commands.to_bytes().into());
        parts.concat()
    }

    /// Returns the index of the last command.
    pub fn log_index(&self) -> LogIndex {
        LogIndex(self.snapshot.log_index().0 + self.commands.len() as u64)
    }

    /// Whether calls follow the snapshot.
    pub fn has_calls(&self) -> bool {
        self.commands.iter().any(|it| !it.requests.is_empty())
    }

    /// Whether a replica with this build can execute the commands after the snapshot.
    pub fn suits(&self, build: u64) -> bool {
        let mut commands = self.commands.iter();
        commands.all(|it| it.requests.is_empty() || it.build == build)
    }

    /// Returns the initial stable storage for the only member of the restored server.
    #[must_use]
    pub fn bootstraps(mut self, ended: EndedSessions) -> Vec<Part> {
        let (EndedSessions::All(generation) | EndedSessions::OfPrograms(generation)) = ended;
        match self.commands.last() {
            Some(last) => self.commands.push(Arc::new(last.then_restore(generation))),
            None => self.snapshot.executed.restore(ended),
        }
        let mut records = vec![Record::Adopted(1)];
        records.extend(self.commands.into_iter().map(Record::Learnt));
        self.snapshot.parts(&(records, LogIndex(0)))
    }
}

impl Executed {
    pub(super) fn restore(&mut self, ended: EndedSessions) {
        self.sessions.end(ended);
        self.journal.begin_session();
    }
}

impl Batch {
    /// Returns a restore command that can follow this one.
    fn then_restore(&self, generation: u64) -> Self {
        let step = Step {
            session: generation.into(),
            ..Step::default()
        };
        Self {
            stamp: Stamp {
                time: self.stamp.time + 1,
                ..self.stamp
            },
            requests: Vec::new(),
            recorded_value: Some(RecordedValue {
                execution: RESTORE,
                step,
            }),
            declines: Vec::new(),
            ..*self
        }
    }

    /// Returns the session generation in the directory's backup, if this is a restore command.
    pub(super) fn restored_generation(&self) -> Option<u64> {
        let value = self
            .recorded_value
            .as_ref()
            .filter(|it| it.execution == RESTORE)?;
        value.step.session.try_into().ok()
    }
}

impl Logical {
    /// A quorum has all members, and so includes the one that has delivered the most.
    pub(super) fn own_position(&self) -> Option<Position> {
        let epoch = &self.member.as_ref()?.epoch;
        (self.config.storage != Storage::Volatile).then(|| Position {
            replica_id: self.me.replica_id,
            epoch: epoch.number,
            members: epoch.replica_ids().collect(),
            quorum: epoch.members.len(),
            committed: self.store.delivered(),
            bound: self.store.delivered(),
            promise: Default::default(),
            leads: false,
        })
    }

    pub(super) fn capture_committed(&self) -> Capture {
        if let Some(next) = self.store.after(self.executor.log_index()).next() {
            let request = next.requests.get(self.executor.execution().1 as usize);
            let call = request.map(|it| Bytes::clone(&it.call));
            return Capture {
                encode: None,
                open_call: Some(call.unwrap_or_default()),
            };
        }
        let executed = self.executor.executed.clone();
        assert_eq!(
            executed.mark.number,
            self.store.delivered(),
            "a captured state must be at the commit index"
        );
        Capture {
            encode: Some(Box::new(move |state| {
                Snapshot { executed, state }.shared_parts()
            })),
            open_call: None,
        }
    }

    pub(super) fn capture_commands(&self) -> Option<LogCapture> {
        let (base, mut parts) = self.offered.latest().unwrap_or_else(|| {
            let (executed, state) = Default::default();
            (LogIndex(0), Snapshot { executed, state }.shared_parts())
        });
        if !self.store.reaches_back_to(base) {
            return None;
        }
        let commands = Vec::from_iter(self.store.after(base).cloned());
        assert_eq!(
            base.0 + commands.len() as u64,
            self.store.delivered().0,
            "the captured commands must lead from the snapshot to the commit index"
        );
        Some(Box::new(move || {
            parts.push(commands.to_bytes().into());
            parts
        }))
    }
}
