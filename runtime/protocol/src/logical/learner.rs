//! Catching up: a replica that is not participating in an epoch (a *learner*) copies the commands
//! that other replicas have delivered.
//!
//! A command that any replica has delivered (committed) is final, so the learner executes it
//! immediately. If the commands are no longer available, the learner fetches a snapshot instead,
//! one *piece* (range of bytes) at a time. Only one such request is outstanding at a time.

use std::sync::Arc;
use std::time::Duration;

use super::Logical;
use super::batch::Batch;
use super::epoch::Heartbeat;
use super::message::Message;
use super::snapshot::Snapshot;
use super::store::{Record, take_batches};
use crate::offered::{Piece, SNAPSHOT_BYTES_MAX};
use crate::{LogIndex, Output, ReplicaId};
use cmsl_base::clock::Time;
use cmsl_base::wire::checksum_from;

/// Delay before an unanswered request is retried. It doubles with each retry.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Maximum number of times that `RETRY_DELAY` is doubled.
const DOUBLINGS_MAX: u32 = 4;
/// The longest pause between two snapshots that leave the state unreadable.
const REST_MAX: Duration = Duration::from_secs(8);
/// A learner requests no more data while its writes take longer than this.
const WRITE_MAX: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Default)]
pub(super) struct Learner {
    /// The outstanding request: when it was last sent, and the number of retries so far.
    open: Option<(Time, u32)>,
    /// The replica that answered most recently.
    source: Option<ReplicaId>,
    /// A partly received snapshot.
    incoming: Option<Incoming>,
    /// While the state is unreadable: the arrival of the last snapshot, and the pause that follows it.
    rest: Option<(Time, Duration)>,
}

#[derive(Debug, Clone)]
struct Incoming {
    from: ReplicaId,
    number: LogIndex,
    total: u64,
    bytes: Vec<u8>,
    sum: u32,
}

impl Learner {
    /// Returns whether a request may be sent now, and if so marks it as outstanding.
    pub(super) fn may_ask(&mut self, now: Time) -> bool {
        self.open = match self.open {
            Some((at, tries)) if now.since(at) < RETRY_DELAY * (1 << tries) => return false,
            Some((_, tries)) => Some((now, (tries + 1).min(DOUBLINGS_MAX))),
            None => Some((now, 0)),
        };
        true
    }

    pub(super) fn answered(&mut self, from: ReplicaId) {
        (self.open, self.source) = (None, Some(from));
    }
}

impl Logical {
    /// Whether this replica's state is unusable, because it needs a different version of the
    /// program or has diverged from a member's state.
    fn needs_snapshot(&self) -> bool {
        let members = &self.epochs.group.active.members;
        let differs = |other: &Heartbeat| {
            members.contains(&other.member) && self.differs(other.member.replica_id)
        };
        self.is_outdated
            || !self.can_execute()
            || (!members.contains(&self.me) && self.epochs.others().any(differs))
    }

    /// Requests missing commands or a snapshot, if another replica has them.
    pub(super) fn catch_up(&mut self, out: &mut Vec<Output>) {
        let is_writing = self.stable.is_writing() && self.stable.takes(self.now) > WRITE_MAX;
        if self.member.is_some() || (self.stops && !self.is_outdated) || is_writing {
            return;
        }
        self.learner.rest.take_if(|_| !self.is_outdated);
        if self
            .learner
            .rest
            .is_some_and(|(at, pause)| self.now.since(at) < pause)
        {
            return;
        }
        let (delivered, anew) = (self.store.delivered(), self.needs_snapshot());
        // With a large backlog, stop fetching commands and leave the rest to a later snapshot. But
        // keep fetching if the running method is waiting for a recorded value, which may be in any
        // later command.
        let is_awaited = self
            .epochs
            .group
            .latest()
            .place(self.me.replica_id)
            .is_some();
        if self.lags(self.executor.log_index())
            && self.executor.local_value.is_none()
            && !anew
            && !is_awaited
        {
            return;
        }
        let members = &self.epochs.group.active.members;
        let helps = |other: &&Heartbeat| {
            let has_more = if anew {
                members.contains(&other.member)
            } else {
                other.delivered > delivered
            };
            has_more
                && other.build == self.config.build
                && other.can_execute
                && other.hears.contains(&self.me.replica_id)
        };
        let rank = |other: &&Heartbeat| {
            (
                members.contains(&other.member),
                self.learner.source == Some(other.member.replica_id),
                other.delivered,
            )
        };
        let Some(source) = self
            .epochs
            .others()
            .filter(helps)
            .max_by_key(rank)
            .map(|other| other.member.replica_id)
        else {
            return;
        };
        if !self.learner.may_ask(self.now) {
            return;
        }
        self.learner
            .incoming
            .take_if(|incoming| incoming.from != source || incoming.number < delivered);
        let question = match &self.learner.incoming {
            Some(incoming) => Message::MoreSnapshot {
                number: incoming.number,
                offset: incoming.bytes.len() as u64,
                sum: incoming.sum,
            },
            None if anew => Message::MoreSnapshot {
                number: delivered,
                offset: 0,
                sum: 0,
            },
            None => Message::CatchUp(delivered),
        };
        self.send([source], &question, out);
    }

    /// Answers another replica's request for the commands that follow `after`.
    pub(super) fn handle_catch_up(
        &mut self,
        from: ReplicaId,
        after: LogIndex,
        out: &mut Vec<Output>,
    ) {
        let is_blank = after == LogIndex(0)
            && self
                .offered
                .latest()
                .is_some_and(|(number, _)| number > after);
        if self.store.reaches_back_to(after) && !is_blank {
            let batches = take_batches(self.store.after(after), self.config.settings.piece_bytes);
            self.send([from], &Message::Commands(after, batches), out);
        } else {
            self.send_snapshot(from, after.next(), 0, 0, out);
        }
    }

    /// Sends the next piece of a snapshot. `has` describes the prefix that the receiver has: the
    /// snapshot's log index, the prefix's length and its checksum. If no snapshot reaches that
    /// index, requests that one be taken.
    pub(super) fn send_snapshot(
        &mut self,
        to: ReplicaId,
        log_index: LogIndex,
        offset: u64,
        sum: u32,
        out: &mut Vec<Output>,
    ) {
        let piece = self.offered.piece(
            log_index,
            offset,
            sum,
            self.config.settings.piece_bytes,
            self.now,
        );
        match piece.filter(|piece| piece.log_index >= log_index) {
            Some(piece) => self.send([to], &Message::Snapshot(piece), out),
            None => {
                self.executor.wants_snapshot |=
                    self.executor.taking.is_none() && self.executor.log_index() >= log_index
            }
        }
    }

    pub(super) fn handle_commands(
        &mut self,
        from: ReplicaId,
        after: LogIndex,
        batches: Vec<Arc<Batch>>,
        out: &mut Vec<Output>,
    ) {
        if self.member.is_some() || after != self.store.delivered() || batches.is_empty() {
            return;
        }
        batches
            .into_iter()
            .for_each(|batch| self.write(Record::Learnt(batch)));
        self.learner.answered(from);
        self.catch_up(out);
    }

    pub(super) fn handle_snapshot(
        &mut self,
        from: ReplicaId,
        piece: &Piece,
        out: &mut Vec<Output>,
    ) {
        let Piece {
            log_index: number,
            offset,
            total,
            ..
        } = *piece;
        let delivered = self.store.delivered();
        let is_of_use = number > delivered || (number == delivered && self.needs_snapshot());
        // Ignore the piece while a local snapshot is being taken, because that older snapshot would
        // be saved after the received one.
        if self.member.is_some()
            || self.executor.taking.is_some()
            || !is_of_use
            || total > SNAPSHOT_BYTES_MAX
        {
            return;
        }
        let current = &mut self.learner.incoming;
        if offset == 0 {
            *current = Some(Incoming {
                from,
                number,
                total,
                bytes: Vec::new(),
                sum: 0,
            });
        }
        let continues = |one: &&mut Incoming| {
            (one.from, one.number, one.total, one.bytes.len() as u64)
                == (from, number, total, offset)
        };
        let Some(incoming) = current.as_mut().filter(continues) else {
            return;
        };
        incoming.bytes.extend_from_slice(&piece.bytes);
        incoming.sum = checksum_from(incoming.sum, &piece.bytes);
        if let Some(whole) = current.take_if(|incoming| incoming.bytes.len() as u64 >= total) {
            let pause = self
                .learner
                .rest
                .map_or(RETRY_DELAY, |(_, pause)| pause * 2);
            self.learner.rest = Some((self.now, pause.min(REST_MAX)));
            match Snapshot::read(&whole.bytes.into()) {
                Ok(snapshot) if snapshot.executed.mark.number == number => {
                    self.install_snapshot(&snapshot, out)
                }
                Ok(_) | Err(_) => self.garbage += 1,
            }
        }
        self.learner.answered(from);
        self.catch_up(out);
    }
}
