//! Snapshots: compaction of the issued list.
//!
//! A snapshot holds issued commands only: the driver takes the service's settled state, and the
//! request table is that of the same number. What a device *saves* has its ballots, its votes and
//! what was issued since appended, so that everything written before can be dropped.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use super::command::{Ballot, Command, CommandId, Vote};
use super::configuration::Configuration;
use super::log::Log;
use super::message::Message;
use super::transfer::Incoming;
use super::{Executive, RoleState};
use crate::clock::Time;
use crate::protocol::journal::Journal;
use crate::protocol::offered::Offered;
use crate::protocol::sessions::Sessions;
use crate::protocol::{LogIndex, Output, ReplicaId, WriteSequence};
use crate::wire::{Part, Reader, Wire, WireError, Writer};

/// The part of a snapshot that is equal at all replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Shared {
    /// The last command in it.
    pub(super) last: CommandId,
    /// That command's time.
    pub(super) time: Time,
    /// The exactly-once table.
    pub(super) sessions: Sessions,
    /// The journal of nested calls.
    pub(super) journal: Journal,
    /// The devices of the group; none in a snapshot of the first release, whose groups never
    /// changed.
    pub(super) configuration: Option<Configuration>,
    /// The service's state.
    pub(super) state: Part,
}

/// Stands before a snapshot that says who the devices are. No command has this identity, with
/// which those of the first release begin.
const WITH_CONFIGURATION: CommandId = CommandId {
    ballot: Ballot {
        round: 0,
        replica_id: ReplicaId(1),
    },
    log_index: LogIndex(0),
};

/// What a device saves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Saved {
    pub(super) shared: Shared,
    pub(super) last_tried: Ballot,
    pub(super) next_ballot: Ballot,
    pub(super) votes: Vec<Vote>,
    pub(super) committed: Vec<Arc<Command>>,
    /// The highest ballot that it promised when it recalled what it had forgotten; zero if it never
    /// had to.
    pub(super) peer_state: Ballot,
}

/// The snapshots of one device.
#[derive(Debug, Clone, Default)]
pub(super) struct Snapshots {
    /// The one that the driver is taking.
    pending: Option<Pending>,
    /// Those for peers.
    pub(super) offered: Offered,
    /// The one that is being received.
    pub(super) incoming: Option<Incoming>,
    /// Its own program cannot take a snapshot, so it compacts its log with one of the leader.
    pub(super) borrows: bool,
}

#[derive(Debug, Clone)]
struct Pending {
    last: CommandId,
    time: Time,
    sessions: Sessions,
    journal: Journal,
    configuration: Configuration,
}

impl Shared {
    /// Its encoding. The state, which ends it, is not copied.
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

    /// What these bytes encode, and no fewer of them.
    pub(super) fn from_part(bytes: &Part) -> Result<Self, WireError> {
        let mut from = Reader::new(bytes);
        let shared = Shared::read(bytes, &mut from)?;
        from.finish()?;
        Ok(shared)
    }

    /// Takes it from these bytes, which `from` reads.
    fn read(bytes: &Part, from: &mut Reader<'_>) -> Result<Self, WireError> {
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
            state: {
                let length = from.bytes()?.len();
                let end = bytes.len() - from.remaining();
                bytes.part(end - length..end).unwrap_or_default()
            },
        })
    }
}

impl Saved {
    /// Its encoding. The state is not copied.
    pub(super) fn parts(&self) -> Vec<Part> {
        let mut to = Writer::new();
        self.last_tried.write(&mut to);
        self.next_ballot.write(&mut to);
        to.sequence(&self.votes, |to, vote| vote.write(to));
        to.sequence(&self.committed, |to, command| command.write(to));
        // Snapshots of the first release end here.
        if self.peer_state > Ballot::ZERO {
            self.peer_state.write(&mut to);
        }
        let own = Part::from(to.into_bytes());
        self.shared.parts().into_iter().chain([own]).collect()
    }

    /// What these bytes encode, and no fewer of them.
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
    /// Whether the driver is taking one.
    pub(super) fn is_being_taken(&self) -> bool {
        self.pending.is_some()
    }

    /// The latest one, as peers get it.
    pub(super) fn latest(&self) -> Option<(LogIndex, Vec<Part>)> {
        self.offered.latest()
    }

    /// Keeps what all replicas share of a snapshot for peers: its first two parts.
    pub(super) fn keep(&mut self, log_index: LogIndex, parts: &[Part], now: Time) {
        self.offered.keep(log_index, parts, now);
    }
}

impl Executive {
    /// Asks the driver for a snapshot when enough was issued since the last one.
    pub(super) fn take_snapshot_if_due(&mut self, out: &mut Vec<Output>) {
        let last_bytes = self.snapshots.offered.bytes();
        let due = self.log.bytes_since_snapshot() >= self.config.snapshot_bytes.max(last_bytes);
        if due && !self.snapshots.is_being_taken() {
            self.take_snapshot(out);
        }
    }

    /// Asks the driver for a snapshot of what is issued by now.
    pub(super) fn take_snapshot(&mut self, out: &mut Vec<Output>) {
        self.log.snapshot_begins();
        self.snapshots.pending = Some(Pending {
            last: self.log.last(),
            time: self.log.last_time(),
            sessions: self.sessions.clone(),
            journal: self.journal.clone(),
            configuration: self.configuration().clone(),
        });
        let log_index = self.log.last().log_index;
        out.push(Output::TakeSnapshot { log_index });
    }

    /// The driver cannot take a snapshot. Without one the log would grow for ever, so this device
    /// asks the leader for its latest. If that is lost, it asks again when the next one is due.
    pub(super) fn handle_snapshot_skipped(&mut self, out: &mut Vec<Output>) {
        self.snapshots.pending = None;
        let leader = self
            .leader_hint()
            .filter(|leader| *leader != self.config.replica_id);
        if let Some(leader) = leader
            && !self.ask_for_snapshot(out)
        {
            self.snapshots.borrows = true;
            let (log_index, offset, sum) = (self.log.last().log_index, 0, 0);
            self.send(
                leader,
                &Message::MoreSnapshot {
                    log_index,
                    offset,
                    sum,
                },
                out,
            );
        }
    }

    /// Whether it can use another device's snapshot of this command: to catch up, or to compact.
    pub(super) fn can_use_snapshot(&self, log_index: LogIndex) -> bool {
        let compacts = self.snapshots.borrows && log_index > self.snapshots.offered.log_index();
        log_index > self.log.last().log_index || compacts
    }

    /// Replaces the commands that a snapshot covers. Nothing depends on it: they are stable
    /// already.
    pub(super) fn compact_with(&mut self, shared: Shared, out: &mut Vec<Output>) {
        let log_index = shared.last.log_index;
        self.snapshots.pending = None;
        self.save(shared, None, out);
        self.log.compact(log_index, self.config.log_keep);
        self.log.trim(log_index, self.config.log_keep_bytes);
    }

    /// The driver has taken a snapshot.
    pub(super) fn handle_snapshot_taken(
        &mut self,
        log_index: LogIndex,
        state: Part,
        out: &mut Vec<Output>,
    ) {
        // One that a transferred snapshot overtook is of no use.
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
        self.compact_with(shared, out);
    }

    /// Makes a snapshot, with everything else that is stable, the beginning of stable storage.
    fn save(
        &mut self,
        shared: Shared,
        write_sequence: Option<WriteSequence>,
        out: &mut Vec<Output>,
    ) {
        let log_index = shared.last.log_index;
        self.check(
            log_index <= self.log.last().log_index,
            "a snapshot holds issued commands only",
        );
        let saved = Saved {
            shared,
            last_tried: self.last_tried,
            next_ballot: self.next_ballot,
            votes: self.prev_vote.values().cloned().collect(),
            committed: self.log.from(log_index.next(), usize::MAX),
            peer_state: self.peer_state,
        };
        let snapshot = saved.parts();
        self.snapshots.borrows = false;
        self.snapshots.keep(log_index, &snapshot, self.now);
        out.push(Output::SaveSnapshot {
            write_sequence,
            log_index,
            snapshot,
        });
    }

    /// Goes to the state of a snapshot that is ahead.
    pub(super) fn install(&mut self, shared: Shared, out: &mut Vec<Output>) {
        if matches!(self.role, RoleState::Leading(_)) {
            self.step_down(out);
        }
        let last = shared.last;
        self.check(
            last.log_index > self.log.last().log_index,
            "a snapshot never takes a device back",
        );
        self.log = Log::starting_after(last, shared.time);
        self.sessions = shared.sessions.clone();
        self.journal = shared.journal.clone();
        if let Some(configuration) = &shared.configuration {
            self.follow_configuration(configuration.clone(), last.ballot, out);
        }
        self.prev_vote
            .retain(|log_index, _| *log_index > last.log_index);
        self.snapshots.pending = None;
        out.push(Output::Install {
            log_index: last.log_index,
            state: shared.state.clone(),
        });
        // Nothing of this step may count as covered by the snapshot's token.
        self.stable.end_step(self.now, out);
        self.stable.covered_by_snapshot();
        let write_sequence = self.stable.write_sequence(self.now);
        self.save(shared, Some(write_sequence), out);
        self.may_ask_again();
        self.vote_for_early(out);
    }
}
