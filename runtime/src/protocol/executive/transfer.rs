//! Snapshots on their way to a device that lags behind what was compacted.
//!
//! The receiver asks for one piece after the other, and says what it has: where that ends, and its
//! checksum. So any device that has the same snapshot can go on with it: the one that began, when
//! it is back, or another one. Nothing of a snapshot counts before all of it is there.

use super::Executive;
use super::message::Message;
use super::snapshot::Shared;
use crate::protocol::offered::SNAPSHOT_BYTES_MAX;
use crate::protocol::{Bytes, LogIndex, Output, ReplicaId};
use crate::wire::checksum_from;

/// After so many questions without an answer, a transfer is begun anew.
pub(super) const QUESTIONS_MAX: u32 = 20;

/// After so many, another device is asked.
const QUESTIONS_EACH: u32 = 5;

/// A snapshot that is being received.
#[derive(Debug, Clone)]
pub(super) struct Incoming {
    /// Who sent the last piece.
    from: ReplicaId,
    /// Who is asked for the next one.
    asked: ReplicaId,
    log_index: LogIndex,
    total: u64,
    bytes: Vec<u8>,
    /// Of the bytes.
    sum: u32,
    questions: u32,
}

impl Executive {
    /// Sends a piece of the latest snapshot, or of one that was being sent when that was taken.
    pub(super) fn send_snapshot(
        &mut self,
        to: ReplicaId,
        (log_index, offset, sum): (LogIndex, u64, u32),
        out: &mut Vec<Output>,
    ) {
        let (offered, max) = (&mut self.snapshots.offered, self.config.piece_bytes);
        let Some(piece) = offered.piece((log_index, offset, sum), max, self.now) else {
            return;
        };
        let message = Message::Snapshot {
            log_index: piece.log_index,
            offset: piece.offset,
            total: piece.total,
            piece: piece.bytes,
        };
        self.send(to, &message, out);
    }

    /// Asks for the next piece of the snapshot in transfer; false if there is none.
    pub(super) fn ask_for_snapshot(&mut self, out: &mut Vec<Output>) -> bool {
        // Before a device is one of the group, it learns from all that it knows of.
        let others = self.others_to_ask();
        let Some(incoming) = &mut self.snapshots.incoming else {
            return false;
        };
        incoming.questions += 1;
        if incoming.questions > QUESTIONS_MAX {
            self.snapshots.incoming = None;
            return false;
        }
        let least = self.config.election_max;
        let is_gone = self.election.is_gone(incoming.asked, least, self.now);
        if incoming.questions.is_multiple_of(QUESTIONS_EACH) || is_gone {
            let later = others
                .iter()
                .find(|replica_id| **replica_id > incoming.asked);
            let next = later.or(others.first()).copied();
            incoming.asked = next.unwrap_or(incoming.from);
        }
        let question = Message::MoreSnapshot {
            log_index: incoming.log_index,
            offset: incoming.bytes.len() as u64,
            sum: incoming.sum,
        };
        let to = incoming.asked;
        self.send(to, &question, out);
        true
    }

    /// A piece of a snapshot arrived.
    pub(super) fn handle_snapshot(
        &mut self,
        from: ReplicaId,
        log_index: LogIndex,
        offset: u64,
        total: u64,
        piece: &Bytes,
        out: &mut Vec<Output>,
    ) {
        if !self.can_use_snapshot(log_index) || total > SNAPSHOT_BYTES_MAX {
            self.snapshots.incoming = None;
            return;
        }
        let current = &mut self.snapshots.incoming;
        let is_from = |incoming: &Incoming| incoming.from == from || incoming.asked == from;
        let continues = current.as_ref().is_some_and(|incoming| {
            is_from(incoming)
                && incoming.log_index == log_index
                && incoming.total == total
                && incoming.bytes.len() as u64 == offset
        });
        let replaces = current.as_ref().is_none_or(|incoming| {
            // Whoever is asked may have an earlier one than whoever began, and is gone.
            incoming.log_index < log_index || (is_from(incoming) && incoming.log_index != log_index)
        });
        if offset == 0 && replaces {
            *current = Some(Incoming {
                from,
                asked: from,
                log_index,
                total,
                bytes: Vec::new(),
                sum: 0,
                questions: 0,
            });
        } else if !continues {
            return;
        }
        let Some(incoming) = current else {
            return;
        };
        incoming.bytes.extend_from_slice(piece);
        incoming.sum = checksum_from(incoming.sum, piece);
        (incoming.from, incoming.asked, incoming.questions) = (from, from, 0);
        if (incoming.bytes.len() as u64) < total && !piece.is_empty() {
            self.asked_now();
            self.ask_for_snapshot(out);
        } else {
            self.receive_snapshot(out);
        }
        self.candidate_progresses(out);
    }

    /// The last piece has come.
    fn receive_snapshot(&mut self, out: &mut Vec<Output>) {
        let Some(incoming) = self.snapshots.incoming.take() else {
            return;
        };
        let Ok(shared) = Shared::from_part(&incoming.bytes.into()) else {
            self.garbage += 1;
            return;
        };
        if shared.last.log_index > self.log.last().log_index {
            self.install(shared, out);
        } else if self.can_use_snapshot(shared.last.log_index) {
            self.compact_with(shared, out);
        }
    }
}
