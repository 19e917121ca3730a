//! Learning which commands are committed, and fetching missing ones from any replica (catch-up).
//!
//! A committed command stays committed forever, regardless of ballots. A replica may therefore
//! learn it from any peer, late, more than once and in any role, but appends it strictly in log
//! order. A replica that forgets a commit in a crash can learn it again, so the records of commits
//! are written lazily, with the next write.
//!
//! A replica's *frontier* is the last command that it knows to be committed.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use super::acceptor::CATCH_UP_BYTES;
use super::command::Command;
use super::message::{Frontier, Message};
use super::record::Record;
use super::{Executive, RoleState};
use crate::{LogIndex, Output, ReplicaId};
use cmsl_base::clock::Time;

/// The progress of this replica's requests for missing commands.
#[derive(Debug, Clone, Default)]
pub(super) struct CatchUp {
    /// The time of the last request.
    asked: Option<Time>,
    /// Number of requests since the last response that extended the log.
    questions: u32,
    /// The highest index that a peer has reported as committed.
    heard: LogIndex,
}

impl CatchUp {
    /// Returns the number of commands missing after `last`, the last command committed locally.
    pub(super) fn behind(&self, last: LogIndex) -> u64 {
        self.heard.0.saturating_sub(last.0)
    }
}

/// Maximum number of times that the interval between catch-up requests is doubled.
const BACKOFF_EXPONENT_MAX: u32 = 5;

impl Executive {
    /// Handles the report that all commands up to `frontier` are committed. Takes the commands from
    /// this replica's own proposals or votes if possible, and requests them otherwise.
    pub(super) fn handle_success(
        &mut self,
        from: ReplicaId,
        frontier: Frontier,
        out: &mut Vec<Output>,
    ) {
        if frontier.log_index <= self.log.last().log_index {
            return;
        }
        self.catch_up.heard = self.catch_up.heard.max(frontier.log_index);
        if let RoleState::Leading(leader) = &self.role {
            if leader.proposes(frontier.id) {
                while self.log.last().log_index < frontier.log_index {
                    self.commit_first(out);
                }
                self.commit_chosen(out);
                return;
            }
            // A quorum has committed a command that is not among this leader's proposals.
            self.step_down(out);
        }
        match self.votes_up_to(frontier) {
            Some(commands) => self.learn_all(commands, out),
            None => self.ask_for_committed(from, out),
        }
        self.candidate_progresses(out);
    }

    /// Returns the commands from the end of the committed log up to `frontier`, if this replica has
    /// voted for each of them.
    pub(super) fn votes_up_to(&self, frontier: Frontier) -> Option<Vec<Arc<Command>>> {
        let mut id = frontier.id;
        let mut commands = Vec::new();
        while id.log_index > self.log.last().log_index {
            let vote = self
                .prev_vote
                .get(&id.log_index)
                .filter(|vote| vote.command.id == id)?;
            id = vote.command.precedent;
            commands.push(Arc::clone(&vote.command));
        }
        commands.reverse();
        (id == self.log.last()).then_some(commands)
    }

    /// Appends those of the committed `commands` that continue the log.
    pub(super) fn learn_all(&mut self, commands: Vec<Arc<Command>>, out: &mut Vec<Output>) {
        for command in commands {
            if command.log_index() == self.log.next() {
                self.learn(command, out);
            }
        }
        self.vote_for_early(out);
    }

    /// Applies and appends the next committed command.
    fn learn(&mut self, command: Arc<Command>, out: &mut Vec<Output>) {
        if let RoleState::Leading(leader) = &self.role {
            if leader.proposes(command.id) {
                self.commit_first(out);
                return;
            }
            self.step_down(out);
        }
        self.check(
            command.precedent == self.log.last(),
            "each committed command follows its precedent",
        );
        self.record_commit(&command);
        for (_, _, delta) in command.done() {
            self.apply(command.log_index(), delta, out);
            out.push(Output::DiscardUndo);
        }
        self.enter_committed(command, out);
    }

    /// Logs that a command is committed. Its id suffices if this replica has logged a vote for it.
    pub(super) fn record_commit(&mut self, command: &Arc<Command>) {
        let voted = self
            .prev_vote
            .get(&command.log_index())
            .is_some_and(|vote| vote.command.id == command.id);
        let record = if voted {
            Record::Committed(command.id)
        } else {
            Record::Learnt(Arc::clone(command))
        };
        self.stable.write_lazily(&record);
    }

    /// Adds a committed command to the log and the session table. The data for rolling back the
    /// command's changes must already have been discarded.
    pub(super) fn enter_committed(&mut self, command: Arc<Command>, out: &mut Vec<Output>) {
        let log_index = command.log_index();
        self.check(
            log_index == self.log.next(),
            "commands are committed in order",
        );
        self.sessions
            .follow(&command, self.config.settings.sessions);
        self.journal_committed(&command);
        self.log.push(Arc::clone(&command));
        self.snapshots.note_committed(&command);
        self.prev_vote.remove(&log_index);
        self.early.remove(&log_index);
        self.members_committed(&command, out);
        out.push(Output::Committed { log_index });
        self.take_snapshot_if_due(out);
    }

    /// Requests the commands after the committed log from a replica, unless a request was sent
    /// recently to any replica.
    pub(super) fn ask_for_committed(&mut self, replica_id: ReplicaId, out: &mut Vec<Output>) {
        let beat = self.config.settings.heartbeat;
        let link = self.election.link(replica_id);
        let answers = link.map_or(beat, |link| link.patience(beat));
        let patience =
            answers.max(beat * (1 << self.catch_up.questions.min(BACKOFF_EXPONENT_MAX)) / 2);
        if self
            .catch_up
            .asked
            .is_some_and(|asked| self.now.since(asked) < patience)
        {
            return;
        }
        self.catch_up.asked = Some(self.now);
        self.catch_up.questions += 1;
        if self.ask_for_snapshot(out) {
            return;
        }
        let first = self.log.next();
        self.send(replica_id, &Message::CatchUp { first }, out);
    }

    /// Serves a catch-up request.
    pub(super) fn handle_catch_up(
        &mut self,
        from: ReplicaId,
        first: LogIndex,
        out: &mut Vec<Output>,
    ) {
        if first <= self.log.last().log_index {
            self.send_committed(from, first, out);
        }
    }

    /// Sends the committed commands from `first` on, or a snapshot if they have been compacted.
    pub(super) fn send_committed(&mut self, to: ReplicaId, first: LogIndex, out: &mut Vec<Output>) {
        if first <= self.log.base() {
            self.send_snapshot(to, LogIndex::default(), 0, 0, out);
            return;
        }
        let commands = self.log.from(first, CATCH_UP_BYTES);
        let frontier = self.log.frontier();
        self.send(to, &Message::Commands { commands, frontier }, out);
    }

    /// Handles committed commands that a peer has sent, either as a catch-up response or
    /// unrequested.
    pub(super) fn handle_commands(
        &mut self,
        from: ReplicaId,
        commands: Vec<Arc<Command>>,
        frontier: Frontier,
        out: &mut Vec<Output>,
    ) {
        let before = self.log.last().log_index;
        self.learn_all(commands, out);
        if self.log.last().log_index > before {
            self.reset_catch_up_backoff();
            self.commit_chosen(out);
        }
        if frontier.log_index > self.log.last().log_index {
            self.ask_for_committed(from, out);
        }
        self.candidate_progresses(out);
    }

    /// Resets the backoff after progress, so that the next catch-up request may be sent
    /// immediately.
    pub(super) fn reset_catch_up_backoff(&mut self) {
        self.catch_up.asked = None;
        self.catch_up.questions = 0;
    }

    /// Records that a request for the next piece of an incoming snapshot is being sent now, and
    /// resets the backoff.
    pub(super) fn note_catch_up_request(&mut self) {
        self.catch_up.asked = Some(self.now);
        self.catch_up.questions = 0;
    }
}
