//! Step 6 and catch-up: learning what is issued, from whomever.
//!
//! That a command is issued is true for ever and says nothing about ballots, so it may be learnt
//! from any device, late, twice, and in any state; it is entered strictly in order. Losing the
//! knowledge in a crash is harmless, so its records are written with the next write.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use super::acceptor::CATCH_UP_BYTES;
use super::command::Command;
use super::message::{Frontier, Message};
use super::record::Record;
use super::{Executive, RoleState};
use crate::clock::Time;
use crate::protocol::{LogIndex, Output, ReplicaId};

/// How far this device has come in asking for what it lacks.
#[derive(Debug, Clone, Default)]
pub(super) struct CatchUp {
    /// When it last asked.
    asked: Option<Time>,
    /// How often it has asked since there last was an answer.
    questions: u32,
    /// The last command that others said to be issued.
    heard: LogIndex,
}

impl CatchUp {
    /// How many commands are missing, if this one is the last that is here.
    pub(super) fn behind(&self, last: LogIndex) -> u64 {
        self.heard.0.saturating_sub(last.0)
    }
}

/// The time between two questions is doubled so often at most.
const DOUBLED_MAX: u32 = 5;

impl Executive {
    /// Step 6: everything up to here is issued; the commands are those that this device proposed or
    /// voted for.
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
            // A quorum has gone on without this leader.
            self.step_down(out);
        }
        match self.votes_up_to(frontier) {
            Some(commands) => self.learn_all(commands, out),
            None => self.ask_for_committed(from, out),
        }
        self.candidate_progresses(out);
    }

    /// The unissued commands up to this one, if this device voted for each of them.
    fn votes_up_to(&self, frontier: Frontier) -> Option<Vec<Arc<Command>>> {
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

    /// Enters those of these issued commands that come next.
    pub(super) fn learn_all(&mut self, commands: Vec<Arc<Command>>, out: &mut Vec<Output>) {
        for command in commands {
            if command.log_index() == self.log.next() {
                self.learn(command, out);
            }
        }
        self.vote_for_early(out);
    }

    /// Enters the next issued command.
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
            "issued commands are a dependent sequence",
        );
        let voted = self
            .prev_vote
            .get(&command.log_index())
            .is_some_and(|vote| vote.command.id == command.id);
        let record = if voted {
            Record::Committed(command.id)
        } else {
            Record::Learnt(Arc::clone(&command))
        };
        self.stable.write_lazily(&record);
        for (_, _, delta) in command.done() {
            self.apply(command.log_index(), delta, out);
            out.push(Output::DiscardUndo);
        }
        self.enter_committed(command, out);
    }

    /// Enters a command whose executions are settled into the list and the table.
    pub(super) fn enter_committed(&mut self, command: Arc<Command>, out: &mut Vec<Output>) {
        let log_index = command.log_index();
        self.check(log_index == self.log.next(), "commands are issued in order");
        for entry in &command.entries {
            self.sessions
                .committed(log_index, entry, self.config.sessions);
        }
        self.journal_committed(&command);
        self.log.push(Arc::clone(&command));
        self.prev_vote.remove(&log_index);
        self.early.remove(&log_index);
        self.members_committed(&command, out);
        out.push(Output::Committed { log_index });
        self.take_snapshot_if_due(out);
    }

    /// Asks a device for what comes after the issued list, unless it has just asked somebody.
    pub(super) fn ask_for_committed(&mut self, replica_id: ReplicaId, out: &mut Vec<Output>) {
        let beat = self.config.heartbeat;
        let link = self.election.link(replica_id);
        let answers = link.map_or(beat, |link| link.patience(beat));
        let patience = answers.max(beat * (1 << self.catch_up.questions.min(DOUBLED_MAX)) / 2);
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

    /// Catch-up, at the one who is asked.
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

    /// Sends issued commands from a number on, or a snapshot if they were compacted.
    pub(super) fn send_committed(&mut self, to: ReplicaId, first: LogIndex, out: &mut Vec<Output>) {
        if first <= self.log.base() {
            self.send_snapshot(to, (LogIndex::default(), 0, 0), out);
            return;
        }
        let commands = self.log.from(first, CATCH_UP_BYTES);
        let frontier = self.log.frontier();
        self.send(to, &Message::Commands { commands, frontier }, out);
    }

    /// Catch-up, at the one who asked; also steps 3 and 5 with commands in full.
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
            self.may_ask_again();
            self.commit_chosen(out);
        }
        if frontier.log_index > self.log.last().log_index {
            self.ask_for_committed(from, out);
        }
        self.candidate_progresses(out);
    }

    /// A snapshot is on its way or has come: ask again at once if need be.
    pub(super) fn may_ask_again(&mut self) {
        self.catch_up.asked = None;
        self.catch_up.questions = 0;
    }

    /// The moment of the last question, for the pieces of a snapshot.
    pub(super) fn asked_now(&mut self) {
        self.catch_up.asked = Some(self.now);
        self.catch_up.questions = 0;
    }
}
