//! The acceptor role of Paxos: promising ballots and voting for commands.
//!
//! A replica never votes in a ballot below its promise. It also votes only in order: it must either
//! know that the command's precedent is committed, or have voted for the precedent in the same
//! ballot. A quorum for one index is therefore also a quorum, in that ballot, for every uncommitted
//! index below it.
//!
//! Promising and voting correspond to the receiving side of Raft's RequestVote and AppendEntries.
//! An *early* proposal is one that arrives before its precedent.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use super::command::{Ballot, Command, CommandId, Vote};
use super::message::{Frontier, Message};
use super::record::Record;
use super::{Executive, RoleState};
use crate::{LogIndex, Output, ReplicaId};

/// Approximate limit, in bytes, on the committed commands in one `BallotInfo` or `Commands`
/// message. The receiver requests the rest.
pub(super) const CATCH_UP_BYTES: usize = 1 << 20;

/// A proposal that arrives before its precedent is kept only if it is at most this many indexes
/// beyond the committed log.
const EARLY_MAX: u64 = 256;

impl Executive {
    /// Promises the requested ballot and reports this replica's votes, or rejects the ballot if a
    /// higher one has been promised.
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
        self.send_when_durable(from, &info);
        self.check(
            self.next_ballot == ballot,
            "the promised ballot is the requested ballot",
        );
    }

    fn is_below_promise(&self, ballot: Ballot) -> bool {
        ballot < self.next_ballot
    }

    /// Rejects a ballot by sending the higher ballot that this replica has promised.
    pub(super) fn refuse_ballot(&mut self, to: ReplicaId) {
        let message = Message::MyNextBallot {
            ballot: self.next_ballot,
            alive: self.promised_ballot_is_active(),
        };
        self.send_when_durable(to, &message);
    }

    /// Handles a leader's proposal, and votes for it if the promise and the precedent allow that.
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
            // The proposal cannot be voted for until its precedent arrives. Keep it, so that the
            // leader need not resend it.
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

    /// Keeps a proposal until its precedent arrives. If the kept proposals exceed twice
    /// `window_bytes`, those with the highest indexes are dropped, as if the network had lost them.
    fn keep_early(&mut self, ballot: Ballot, command: Arc<Command>) {
        self.early.insert(command.log_index(), (ballot, command));
        let mut bytes: usize = self.early.values().map(|(_, early)| early.size()).sum();
        while bytes > 2 * self.config.window_bytes
            && let Some((_, (_, last))) = self.early.pop_last()
        {
            bytes -= last.size();
        }
    }

    /// Whether the precedent of a proposal is committed here, or has this replica's vote in the
    /// same ballot.
    fn knows_precedent(&self, ballot: Ballot, command: &Command) -> bool {
        if command.log_index() == self.log.next() {
            return command.precedent == self.log.last();
        }
        self.prev_vote
            .get(&command.precedent.log_index)
            .is_some_and(|vote| vote.ballot == ballot && vote.command.id == command.precedent)
    }

    /// Votes for another replica's proposal, or resends the vote if it has already been cast.
    fn vote(&mut self, ballot: Ballot, command: Arc<Command>) {
        let (log_index, id) = (command.log_index(), command.id);
        let below_promise = ballot < self.next_ballot;
        self.check(!below_promise, "no vote is cast below the promised ballot");
        let cast = self.prev_vote.get(&log_index);
        let repeated = cast.is_some_and(|vote| vote.ballot == ballot);
        if repeated {
            self.check(
                cast.is_some_and(|vote| vote.command.id == id),
                "a ballot proposes only one command per log index",
            );
        } else {
            self.record_vote(ballot, command);
        }
        let voted = Message::Voted { ballot, id };
        self.send_when_durable(ballot.replica_id, &voted);
    }

    /// Writes a vote as a single record, which also raises the promise to the vote's ballot.
    pub(super) fn record_vote(&mut self, ballot: Ballot, command: Arc<Command>) {
        let log_index = command.log_index();
        self.check(
            log_index > self.log.last().log_index,
            "no vote is cast for a committed index",
        );
        self.next_ballot = self.next_ballot.max(ballot);
        let vote = Vote { ballot, command };
        self.stable.write(&Record::Voted(vote.clone()));
        self.prev_vote.insert(log_index, vote);
    }

    /// Votes for the early proposals whose precedents have now arrived.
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

    /// Responds to a proposal for an index that is already committed, with the committed command
    /// instead of a vote.
    fn answer_committed(&mut self, to: ReplicaId, proposed: CommandId, out: &mut Vec<Output>) {
        let frontier = self.log.frontier();
        let message = match self.log.command(proposed.log_index) {
            Some(command) if command.id != proposed => Message::Commands {
                commands: vec![command],
                frontier,
            },
            // Either the proposed command is the committed one, or the command at that index has
            // been compacted. In both cases, reporting the last committed index lets the leader
            // request what it lacks.
            Some(_) | None => Message::Success { frontier },
        };
        self.send(to, &message, out);
    }

    /// Reverts to follower because of a higher ballot.
    pub(super) fn depose(&mut self, out: &mut Vec<Output>) {
        match self.role {
            RoleState::Following => {}
            RoleState::Trying(_) => self.abandon(out),
            RoleState::Leading(_) => self.step_down(out),
        }
    }
}
