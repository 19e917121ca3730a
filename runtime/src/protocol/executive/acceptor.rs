//! Steps 2 and 4: promising and voting.
//!
//! A device never votes below its promise, and it votes only in order: for a command whose
//! precedent it knows issued or has itself voted for in the same ballot. So a quorum for a number
//! is, in that ballot, a quorum for every unissued number below it.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use super::command::{Ballot, Command, CommandId, Vote};
use super::message::{Frontier, Message};
use super::record::Record;
use super::{Executive, RoleState};
use crate::protocol::{LogIndex, Output, ReplicaId};

/// Issued commands in a BallotInfo or Commands message: about this many bytes, the rest is asked
/// for.
pub(super) const CATCH_UP_BYTES: usize = 1 << 20;

/// Proposals that came before their precedents are kept up to this distance from the issued list.
const EARLY_MAX: u64 = 256;

impl Executive {
    /// Step 2, at q.
    pub(super) fn handle_next_ballot(
        &mut self,
        from: ReplicaId,
        ballot: Ballot,
        first: LogIndex,
        out: &mut Vec<Output>,
    ) {
        if ballot.replica_id != from || !self.votes() {
            return;
        }
        if self.is_below_promise(ballot) {
            self.refuse_ballot(from);
            return;
        }
        if ballot > self.next_ballot {
            self.depose(out);
            self.next_ballot = ballot;
            self.stable.write(&Record::Promised(ballot));
        }
        self.election.candidate_heard(from, self.now);
        self.restart_election_timer();
        let info = Message::BallotInfo {
            ballot,
            committed: self.log.from(first, CATCH_UP_BYTES),
            votes: self
                .prev_vote
                .range(first..)
                .map(|(_, vote)| vote.clone())
                .collect(),
            frontier: self.log.frontier(),
        };
        self.send_when_stable(from, &info);
        self.check(
            self.next_ballot == ballot,
            "the promise is the ballot that was asked for",
        );
    }

    /// Whether a ballot is one that this device promised to stay out of.
    fn is_below_promise(&self, ballot: Ballot) -> bool {
        ballot < self.next_ballot
    }

    /// Tells the sender of a ballot that this device has promised a higher one.
    pub(super) fn refuse_ballot(&mut self, to: ReplicaId) {
        let message = Message::MyNextBallot {
            ballot: self.next_ballot,
            alive: self.owner_is_alive(),
        };
        self.send_when_stable(to, &message);
    }

    /// Step 4, at q.
    pub(super) fn handle_begin_ballot(
        &mut self,
        from: ReplicaId,
        ballot: Ballot,
        command: Arc<Command>,
        frontier: Frontier,
        out: &mut Vec<Output>,
    ) {
        if ballot.replica_id != from || command.id.ballot > ballot {
            self.garbage += 1;
            return;
        }
        self.handle_success(from, frontier, out);
        let log_index = command.log_index();
        if log_index <= self.log.last().log_index {
            self.answer_committed(from, command.id, out);
            return;
        }
        if !self.votes() {
            return;
        }
        if self.is_below_promise(ballot) {
            self.refuse_ballot(from);
            return;
        }
        self.election.leader_heard(ballot, self.now);
        self.restart_election_timer();
        if !self.knows_precedent(ballot, &command) {
            // The message is ignored until the precedent arrives; it is kept so that it need not be
            // sent again.
            if log_index.0 - self.log.last().log_index.0 <= EARLY_MAX {
                self.keep_early(ballot, command);
            }
            return;
        }
        if ballot > self.next_ballot {
            self.depose(out);
        }
        self.vote(ballot, command);
        self.vote_for_early(out);
    }

    /// Keeps a proposal until its precedent arrives. Beyond two windows of bytes the last ones are
    /// dropped, as if the network had lost them.
    fn keep_early(&mut self, ballot: Ballot, command: Arc<Command>) {
        self.early.insert(command.log_index(), (ballot, command));
        let mut bytes: usize = self.early.values().map(|(_, early)| early.size()).sum();
        while bytes > 2 * self.config.window_bytes
            && let Some((_, (_, last))) = self.early.pop_last()
        {
            bytes -= last.size();
        }
    }

    /// Whether the precedent of a proposal is issued here or has this device's vote in the same
    /// ballot.
    fn knows_precedent(&self, ballot: Ballot, command: &Command) -> bool {
        if command.log_index() == self.log.next() {
            return command.precedent == self.log.last();
        }
        self.prev_vote
            .get(&command.precedent.log_index)
            .is_some_and(|vote| vote.ballot == ballot && vote.command.id == command.precedent)
    }

    /// Casts a vote for another device's proposal, or says again that it was cast.
    fn vote(&mut self, ballot: Ballot, command: Arc<Command>) {
        let (log_index, id) = (command.log_index(), command.id);
        let below_promise = ballot < self.next_ballot;
        self.check(!below_promise, "no vote below the promise");
        let cast = self.prev_vote.get(&log_index);
        let repeated = cast.is_some_and(|vote| vote.ballot == ballot);
        if repeated {
            self.check(
                cast.is_some_and(|vote| vote.command.id == id),
                "a ballot proposes one command for a number",
            );
        } else {
            self.record_vote(ballot, command);
        }
        let voted = Message::Voted { ballot, id };
        self.send_when_stable(ballot.replica_id, &voted);
    }

    /// Writes a vote, and the promise that it raises, as one record.
    pub(super) fn record_vote(&mut self, ballot: Ballot, command: Arc<Command>) {
        let log_index = command.log_index();
        self.check(
            log_index > self.log.last().log_index,
            "no vote for an issued number",
        );
        self.next_ballot = self.next_ballot.max(ballot);
        let vote = Vote { ballot, command };
        self.stable.write(&Record::Voted(vote.clone()));
        self.prev_vote.insert(log_index, vote);
    }

    /// Votes for the proposals that waited for their precedents.
    pub(super) fn vote_for_early(&mut self, out: &mut Vec<Output>) {
        if !self.votes() {
            self.early.clear();
        }
        while let Some((log_index, (ballot, command))) = self.early.pop_first() {
            if log_index <= self.log.last().log_index || ballot < self.next_ballot {
                continue;
            }
            if !self.knows_precedent(ballot, &command) {
                self.early.insert(log_index, (ballot, command));
                return;
            }
            if ballot > self.next_ballot {
                self.depose(out);
            }
            self.vote(ballot, command);
        }
    }

    /// Step 4, for a number that is known issued: the answer is the issued command.
    fn answer_committed(&mut self, to: ReplicaId, proposed: CommandId, out: &mut Vec<Output>) {
        let frontier = self.log.frontier();
        let message = match self.log.command(proposed.log_index) {
            Some(command) if command.id != proposed => Message::Commands {
                commands: vec![Arc::clone(command)],
                frontier,
            },
            // It is the same command, or so old that the leader has to catch up with all of it.
            Some(_) | None => Message::Success { frontier },
        };
        self.send(to, &message, out);
    }

    /// Stops leading or trying, because of a higher ballot.
    pub(super) fn depose(&mut self, out: &mut Vec<Output>) {
        match self.role {
            RoleState::Following => {}
            RoleState::Trying(_) => self.abandon(out),
            RoleState::Leading(_) => self.step_down(out),
        }
    }
}
