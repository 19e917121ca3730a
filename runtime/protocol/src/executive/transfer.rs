//! Snapshot transfer to a replica that needs commands which have been compacted.
//!
//! The receiver requests one *piece* (a range of bytes) at a time, and reports the length and
//! checksum of the prefix that it already has. Any replica with the same snapshot can therefore
//! resume the transfer: the original sender once it is back, or another replica. A snapshot has no
//! effect until it is complete.

use super::Executive;
use super::message::Message;
use super::snapshot::Shared;
use crate::offered::SNAPSHOT_BYTES_MAX;
use crate::{Bytes, LogIndex, Output, ReplicaId};
use cmsl_base::wire::checksum_from;

/// Number of unanswered requests after which a transfer starts over.
pub(super) const REQUESTS_MAX: u32 = 20;

/// Number of unanswered requests after which the receiver tries another replica.
const REQUESTS_PER_PEER: u32 = 5;

/// A snapshot that is being received.
#[derive(Debug, Clone)]
pub(super) struct Incoming {
    /// The sender of the last piece.
    from: ReplicaId,
    /// The replica from which the next piece is requested.
    asked: ReplicaId,
    log_index: LogIndex,
    total: u64,
    bytes: Vec<u8>,
    /// Checksum of `bytes`.
    sum: u32,
    questions: u32,
}

impl Executive {
    /// Sends a piece of the latest snapshot, or of an earlier one whose transfer was in progress
    /// when the latest was taken. The arguments describe the prefix that the receiver has: the
    /// snapshot's log index, the prefix's length and its checksum.
    pub(super) fn send_snapshot(
        &mut self,
        to: ReplicaId,
        log_index: LogIndex,
        offset: u64,
        sum: u32,
        out: &mut Vec<Output>,
    ) {
        if self.repair.is_some() {
            // The snapshot of this replica may contain the damage.
            return;
        }
        let (offered, max) = (
            &mut self.snapshots.offered,
            self.config.settings.piece_bytes,
        );
        let Some(piece) = offered.piece(log_index, offset, sum, max, self.now) else {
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

    /// Requests the next piece of the incoming snapshot. Returns `false` if no transfer is in
    /// progress.
    pub(super) fn ask_for_snapshot(&mut self, out: &mut Vec<Output>) -> bool {
        // A replica that is not a member yet may fetch from any replica that it knows of.
        let others = self.known_peers();
        let Some(incoming) = &mut self.snapshots.incoming else {
            return false;
        };
        incoming.questions += 1;
        if incoming.questions > REQUESTS_MAX {
            self.snapshots.incoming = None;
            return false;
        }
        let least = self.config.election_max;
        let is_unreachable = self
            .election
            .is_unreachable(incoming.asked, least, self.now);
        if incoming.questions.is_multiple_of(REQUESTS_PER_PEER) || is_unreachable {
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

    /// Handles a piece of a snapshot.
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
            // The replica now being asked may have an older snapshot than the original sender,
            // which is unreachable.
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
            self.note_catch_up_request();
            self.ask_for_snapshot(out);
        } else {
            self.receive_snapshot(out);
        }
        self.candidate_progresses(out);
    }

    /// Decodes and uses the incoming snapshot after its last piece has arrived.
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
        } else if self.repairs(shared.last.log_index) {
            self.repair_with(shared, out);
        } else if self.can_use_snapshot(shared.last.log_index) {
            self.compact_with(shared, out);
        }
    }
}
