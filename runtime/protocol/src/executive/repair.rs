//! Replacing a damaged state with a snapshot from a healthy replica.
//!
//! Only the service's state is damaged, so the replica keeps its promises and votes, and goes on
//! voting. A single healthy replica can therefore become leader and repair all others.

use std::time::Duration;

use super::message::Message;
use super::snapshot::Shared;
use super::{Executive, Role};
use crate::{LogIndex, MayServe, Output, ReplicaId};
use cmsl_base::clock::Time;

/// Interval between requests for a snapshot.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// A repair in progress.
#[derive(Debug, Clone, Copy)]
pub(super) struct Repair {
    /// The snapshot must include this command, because any command up to it may have done the damage.
    log_index: LogIndex,
    ask_at: Time,
}

impl Executive {
    pub(super) fn begin_repair(&mut self) {
        let (log_index, ask_at) = (self.last_committed(), self.now);
        self.repair.get_or_insert(Repair { log_index, ask_at });
    }

    pub(super) fn tick_repair(&mut self, out: &mut Vec<Output>) {
        let Some(repair) = self.repair.as_mut().filter(|it| it.ask_at <= self.now) else {
            return;
        };
        repair.ask_at = self.now + ASK_AGAIN;
        let request = Message::first_piece(repair.log_index);
        if self.ask_for_snapshot(out) {
            return;
        }
        // Without a leader, the only healthy replica may be one that a move has just removed.
        let leader = self.leader_hint();
        let mut sources = self.known_peers();
        sources.retain(|it| leader.is_none_or(|leader| *it == leader));
        for source in sources {
            self.send(source, &request, out);
        }
    }

    /// Takes a snapshot if a peer asks for a later one than this replica has.
    pub(super) fn renew_snapshot(&mut self, wanted: LogIndex, out: &mut Vec<Output>) {
        let is_missing =
            self.snapshots.offered.log_index() < wanted && wanted <= self.last_committed();
        if is_missing && self.may_lead != MayServe::No {
            self.handle_want_snapshot(out);
        }
    }

    /// Whether a group with these members would be left without one that may lead. Nothing is known
    /// about a new member, which counts as able.
    pub(super) fn would_lack_a_leader(&self, members: &[ReplicaId]) -> bool {
        members.iter().all(|member| {
            let link = self.election.link(*member);
            *member != self.config.replica_id && link.is_some_and(|it| it.quorum.is_none())
        })
    }

    /// Whether a snapshot at this log index would complete a repair.
    pub(super) fn repairs(&self, log_index: LogIndex) -> bool {
        self.repair.is_some_and(|it| it.log_index <= log_index)
            && self.snapshots.offered.log_index() <= log_index
            && self.role() == Role::Following
    }

    /// Rebuilds the state from a snapshot that the committed log has already passed.
    pub(super) fn repair_with(&mut self, shared: Shared, out: &mut Vec<Output>) {
        let (log_index, state) = (shared.last.log_index, shared.state.clone());
        self.check(
            self.log.base() <= log_index,
            "the log continues the snapshot of a repair",
        );
        self.check(
            self.executor.uncommitted() == 0,
            "a repair has nothing to undo",
        );
        self.repair = None;
        out.push(Output::Install { log_index, state });
        for command in self.log.all_from(log_index.next()) {
            let log_index = command.log_index();
            for (_, _, delta) in command.done() {
                self.apply(log_index, delta, out);
                out.push(Output::DiscardUndo);
            }
            out.push(Output::Committed { log_index });
        }
        self.save_first(shared, out);
    }
}
