//! Snapshots, which compact the committed log.
//!
//! A snapshot contains only committed commands: the driver captures the service's committed state,
//! and the session table is taken at the same log index. When a replica *saves* a snapshot, it
//! appends its ballots, its votes and the commands committed since, so that all earlier records can
//! be dropped.
//!
//! The *shared* part of a snapshot is the part that is the same on all replicas, and is what peers
//! receive. The *service* is the replicated object whose methods clients call. The *driver* is the
//! kernel or simulator that performs the protocol's I/O and runs methods. The *first release* is
//! 0.1.0, whose stored data is still accepted.

mod tail;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use super::command::{Ballot, Command, CommandId, Vote};
use super::configuration::Configuration;
use super::log::Log;
use super::message::Message;
use super::transfer::Incoming;
use super::{Executive, RoleState};
use crate::journal::Journal;
use crate::offered::Offered;
use crate::sessions::Sessions;
use crate::{LogIndex, Output, ReplicaId, WriteSequence};
use cmsl_base::clock::Time;
use cmsl_base::wire::{Part, Reader, Wire, WireError, Writer};
use tail::Tail;

/// The part of a snapshot that is identical on all replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Shared {
    /// The last command in the snapshot.
    pub(super) last: CommandId,
    /// The time of that command.
    pub(super) time: Time,
    pub(super) sessions: Sessions,
    pub(super) journal: Journal,
    /// The membership. `None` in snapshots of the first release, in which the membership never
    /// changed.
    pub(super) configuration: Option<Configuration>,
    /// The service's state.
    pub(super) state: Part,
}

/// Marker at the start of a snapshot that includes the membership. Snapshots of the first release
/// start with a command id instead, and no command has this id.
const WITH_CONFIGURATION: CommandId = CommandId {
    ballot: Ballot {
        round: 0,
        replica_id: ReplicaId(1),
    },
    log_index: LogIndex(0),
};

/// A snapshot as saved to stable storage: the shared part and the replica's own persistent state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Saved {
    pub(super) shared: Shared,
    pub(super) last_tried: Ballot,
    pub(super) next_ballot: Ballot,
    pub(super) votes: Vec<Vote>,
    pub(super) committed: Vec<Arc<Command>>,
    /// The ballot promised on the last recovery from stale storage, or zero if there has been none.
    pub(super) peer_state: Ballot,
}

/// The snapshot state of one replica.
#[derive(Debug, Clone, Default)]
pub(super) struct Snapshots {
    /// The snapshot that the driver is taking.
    pending: Option<Pending>,
    /// The snapshots available to peers.
    pub(super) offered: Offered,
    /// The snapshot being received.
    pub(super) incoming: Option<Incoming>,
    /// Whether commands that the latest snapshot covers have yet to be dropped from memory.
    is_compacting: bool,
    /// Whether the driver could not take a snapshot, so that this replica compacts its log with a
    /// snapshot from the leader instead.
    pub(super) uses_leader_snapshot: bool,
}

#[derive(Debug, Clone)]
struct Pending {
    last: CommandId,
    time: Time,
    sessions: Sessions,
    journal: Journal,
    configuration: Configuration,
    /// All commands that have been committed after `last`.
    tail: Tail,
}

impl Shared {
    /// Encodes the snapshot. The service's state, which comes last, is not copied.
    pub(super) fn parts(&self) -> [Part; 2] {
        let mut to = Writer::new();
        if let Some(configuration) = &self.configuration {
            WITH_CONFIGURATION.write(&mut to);
            configuration.write(&mut to);
        }
        self.last.write(&mut to);
        to.i64(self.time.nanos());
        self.sessions.write(&mut to);
        self.journal.write(&mut to);
        to.length(self.state.len());
        [to.into_bytes().into(), self.state.clone()]
    }

    /// Decodes a snapshot, rejecting trailing bytes.
    pub(super) fn from_part(bytes: &Part) -> Result<Self, WireError> {
        let mut from = Reader::new(bytes);
        let shared = Shared::read(bytes, &mut from)?;
        from.finish()?;
        Ok(shared)
    }

    /// Decodes a snapshot with `from`, which must be a reader over `bytes`. The service's state is
    /// sliced from `bytes` without copying.
    pub(super) fn read(bytes: &Part, from: &mut Reader<'_>) -> Result<Self, WireError> {
        let first = CommandId::read(from)?;
        let (last, configuration) = if first == WITH_CONFIGURATION {
            let configuration = Configuration::read(from)?;
            (CommandId::read(from)?, Some(configuration))
        } else {
            (first, None)
        };
        Ok(Shared {
            last,
            configuration,
            time: Time::from_nanos(from.i64()?),
            sessions: Sessions::read(from)?,
            journal: Journal::read(from)?,
            state: bytes.read_within(from)?,
        })
    }
}

impl Saved {
    /// Encodes the snapshot. The service's state is not copied.
    pub(super) fn parts(&self) -> Vec<Part> {
        self.parts_with(Tail::default())
    }

    /// Encodes the snapshot as if `committed` started with the commands of `tail`.
    fn parts_with(&self, tail: Tail) -> Vec<Part> {
        let (mut parts, mut to) = (Vec::from(self.shared.parts()), Writer::new());
        self.last_tried.write(&mut to);
        self.next_ballot.write(&mut to);
        to.sequence(&self.votes, |to, vote| vote.write(to));
        to.length(tail.commands + self.committed.len());
        tail.append(&mut parts, &mut to);
        self.committed.iter().for_each(|it| it.write(&mut to));
        // Snapshots of the first release end here.
        if self.peer_state > Ballot::ZERO {
            self.peer_state.write(&mut to);
        }
        parts.push(to.into_bytes().into());
        parts
    }

    /// Decodes a snapshot, rejecting trailing bytes.
    pub(super) fn from_part(bytes: &Part) -> Result<Self, WireError> {
        let mut from = Reader::new(bytes);
        let mut saved = Saved {
            shared: Shared::read(bytes, &mut from)?,
            last_tried: Ballot::read(&mut from)?,
            next_ballot: Ballot::read(&mut from)?,
            votes: from.sequence(Vote::BYTES_MIN, Vote::read)?,
            committed: from
                .sequence(Command::BYTES_MIN, |from| Command::read(from).map(Arc::new))?,
            peer_state: Ballot::ZERO,
        };
        if from.remaining() > 0 {
            saved.peer_state = Ballot::read(&mut from)?;
        }
        from.finish()?;
        Ok(saved)
    }
}

impl Snapshots {
    /// Whether the driver is taking a snapshot.
    pub(super) fn is_being_taken(&self) -> bool {
        self.pending.is_some()
    }

    pub(super) fn note_committed(&mut self, command: &Command) {
        if let Some(pending) = &mut self.pending {
            let before = pending.last.log_index.0 + pending.tail.commands as u64;
            assert_eq!(command.log_index().0, before + 1, "the tail has no gap");
            pending.tail.push(command);
        }
    }

    /// Returns the latest snapshot in the form in which peers receive it.
    pub(super) fn latest(&self) -> Option<(LogIndex, Vec<Part>)> {
        self.offered.latest()
    }

    /// Keeps the shared part of an encoded snapshot, which is the first two elements of `parts`,
    /// for peers to fetch.
    pub(super) fn keep(&mut self, log_index: LogIndex, parts: &[Part], now: Time) {
        self.offered.keep(log_index, parts, now);
    }
}

impl Executive {
    /// Requests a snapshot from the driver if enough has been committed since the last one.
    pub(super) fn take_snapshot_if_due(&mut self, out: &mut Vec<Output>) {
        let last_bytes = self.snapshots.offered.bytes();
        let due =
            self.log.bytes_since_snapshot() >= self.config.settings.snapshot_bytes.max(last_bytes);
        if due && !self.snapshots.is_being_taken() {
            self.take_snapshot(out);
        }
    }

    /// Requests a snapshot of everything committed so far from the driver.
    pub(super) fn take_snapshot(&mut self, out: &mut Vec<Output>) {
        self.log.snapshot_begins();
        self.snapshots.pending = Some(Pending {
            last: self.log.last(),
            time: self.log.last_time(),
            sessions: self.sessions.clone(),
            journal: self.journal.clone(),
            configuration: self.configuration().clone(),
            tail: Tail::default(),
        });
        let log_index = self.log.last().log_index;
        out.push(Output::TakeSnapshot { log_index });
    }

    /// Handles a driver that cannot take a snapshot. The log would grow without bound, so this
    /// replica requests the leader's latest snapshot instead. If the request is lost, it is
    /// repeated when the next snapshot is due.
    pub(super) fn handle_snapshot_skipped(&mut self, out: &mut Vec<Output>) {
        self.snapshots.pending = None;
        let leader = self
            .leader_hint()
            .filter(|leader| *leader != self.config.replica_id);
        if let Some(leader) = leader
            && !self.ask_for_snapshot(out)
        {
            self.snapshots.uses_leader_snapshot = true;
            let request = Message::first_piece(self.log.last().log_index);
            self.send(leader, &request, out);
        }
    }

    /// Whether a peer's snapshot at `log_index` is useful, either for catching up or for
    /// compaction.
    pub(super) fn can_use_snapshot(&self, log_index: LogIndex) -> bool {
        let compacts =
            self.snapshots.uses_leader_snapshot && log_index > self.snapshots.offered.log_index();
        log_index > self.log.last().log_index || compacts || self.repairs(log_index)
    }

    /// Replaces the commands that a snapshot covers with the snapshot. Nothing waits for this
    /// write, because those commands are already durable.
    pub(super) fn compact_with(&mut self, shared: Shared, out: &mut Vec<Output>) {
        self.compact_with_tail(shared, Tail::default(), out);
    }

    fn compact_with_tail(&mut self, shared: Shared, tail: Tail, out: &mut Vec<Output>) {
        self.snapshots.pending = None;
        self.save(shared, tail, None, out);
        self.snapshots.is_compacting = true;
        self.continue_compaction();
    }

    /// Drops some more of the commands that the latest snapshot covers.
    pub(super) fn continue_compaction(&mut self) {
        if self.snapshots.is_compacting {
            let (log_index, settings) = (self.snapshots.offered.log_index(), &self.config.settings);
            self.snapshots.is_compacting =
                !self
                    .log
                    .compact(log_index, settings.log_keep, settings.log_keep_bytes);
        }
    }

    pub(super) fn handle_snapshot_taken(
        &mut self,
        log_index: LogIndex,
        state: Part,
        out: &mut Vec<Output>,
    ) {
        // Ignore this snapshot if a snapshot received from a peer has superseded it.
        let Some(pending) = self
            .snapshots
            .pending
            .take_if(|pending| pending.last.log_index == log_index)
        else {
            return;
        };
        let shared = Shared {
            last: pending.last,
            time: pending.time,
            sessions: pending.sessions,
            journal: pending.journal,
            configuration: Some(pending.configuration),
            state,
        };
        self.compact_with_tail(shared, pending.tail, out);
    }

    /// Saves a snapshot, together with all other persistent state, as the new start of stable
    /// storage.
    fn save(
        &mut self,
        shared: Shared,
        tail: Tail,
        write_sequence: Option<WriteSequence>,
        out: &mut Vec<Output>,
    ) {
        let log_index = shared.last.log_index;
        self.check(
            log_index <= self.log.last().log_index,
            "a snapshot contains only committed commands",
        );
        let saved = Saved {
            shared,
            last_tried: self.last_tried,
            next_ballot: self.next_ballot,
            votes: self.prev_vote.values().cloned().collect(),
            committed: self.log.from(
                LogIndex(log_index.0 + tail.commands as u64).next(),
                usize::MAX,
            ),
            peer_state: self.peer_state,
        };
        let snapshot = saved.parts_with(tail);
        self.snapshots.uses_leader_snapshot = false;
        self.snapshots.keep(log_index, &snapshot, self.now);
        out.push(Output::SaveSnapshot {
            write_sequence,
            log_index,
            snapshot,
        });
    }

    /// Installs a snapshot that is ahead of the committed log.
    pub(super) fn install(&mut self, shared: Shared, out: &mut Vec<Output>) {
        if matches!(self.role, RoleState::Leading(_)) {
            self.step_down(out);
        }
        let last = shared.last;
        self.check(
            last.log_index > self.log.last().log_index,
            "an installed snapshot is ahead of the committed log",
        );
        self.log = Log::starting_after(last, shared.time);
        self.sessions = shared.sessions.clone();
        self.journal = shared.journal.clone();
        if let Some(configuration) = &shared.configuration {
            self.follow_configuration(configuration.clone(), last.ballot, out);
        }
        self.prev_vote
            .retain(|log_index, _| *log_index > last.log_index);
        self.repair = None;
        out.push(Output::Install {
            log_index: last.log_index,
            state: shared.state.clone(),
        });
        self.save_first(shared, out);
        self.reset_catch_up_backoff();
        self.vote_for_early(out);
    }

    /// Saves a peer's snapshot so that it becomes durable before any later write.
    pub(super) fn save_first(&mut self, shared: Shared, out: &mut Vec<Output>) {
        self.snapshots.pending = None;
        // Write the pending records first, so that the actions waiting for them get the sequence
        // number of that write, not that of the snapshot's write.
        self.stable.end_step(self.now, out);
        self.stable.covered_by_snapshot();
        let write_sequence = self.stable.write_sequence(self.now);
        self.save(shared, Tail::default(), Some(write_sequence), out);
    }
}
