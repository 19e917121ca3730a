//! Steps 1 and 3: beginning a ballot, and what a quorum's answers make of it.
//!
//! A candidate leads once a quorum has promised its ballot, itself included, *and* it stands at the
//! highest frontier of those who answered: only then is "the last issued command" the right place
//! to begin InitHistProc.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use super::command::{Ballot, Command, Vote};
use super::configuration::ReplicaSet;
use super::election::Eligibility;
use super::held::Held;
use super::history::initial_history;
use super::message::{Frontier, Message};
use super::record::Record;
use super::{Executive, RoleState};
use crate::clock::Time;
use crate::protocol::{LogIndex, Output, Reason, ReplicaId};

/// A device that has begun a ballot.
#[derive(Debug, Clone)]
pub(super) struct Candidate {
    ballot: Ballot,
    /// The first number whose command it did not know when it began.
    first: LogIndex,
    /// When its own promise was stable, and the ballot thus begun.
    begun: Option<Time>,
    /// Who has promised, itself included.
    promised: ReplicaSet,
    infos: BTreeMap<ReplicaId, Info>,
    /// When it gives up, unless it makes progress.
    deadline: Time,
}

/// What one device said in its BallotInfo.
#[derive(Debug, Clone)]
struct Info {
    votes: Vec<Vote>,
    frontier: Frontier,
}

impl Candidate {
    /// The ballot that it tries.
    pub(super) fn ballot(&self) -> Ballot {
        self.ballot
    }

    /// When it gives up.
    pub(super) fn deadline(&self) -> Time {
        self.deadline
    }

    /// The first frontier above `log_index` that a promise named, and whose it is.
    fn ahead_of(&self, log_index: LogIndex) -> Option<(ReplicaId, Frontier)> {
        let ahead = self
            .infos
            .iter()
            .filter(|(_, info)| info.frontier.log_index > log_index);
        ahead
            .max_by_key(|(_, info)| info.frontier.log_index)
            .map(|(replica_id, info)| (*replica_id, info.frontier))
    }
}

impl Executive {
    /// Step 1: begins a ballot above all that it has seen.
    pub(super) fn stand(&mut self, reason: Reason, out: &mut Vec<Output>) {
        self.depose(out);
        let seen = self.next_ballot.max(self.election.highest_seen());
        let ballot = self.last_tried.max(seen).above(self.config.replica_id);
        self.check(ballot > self.last_tried, "a ballot is tried once");
        self.last_tried = ballot;
        self.next_ballot = self.next_ballot.max(ballot);
        self.stable.write(&Record::Tried(ballot));
        self.stable.hold(Held::Begin(ballot));
        let patience = self.ballot_patience();
        self.role = RoleState::Trying(Candidate {
            ballot,
            first: self.log.next(),
            begun: None,
            promised: ReplicaSet::default(),
            infos: BTreeMap::new(),
            deadline: self.now + patience,
        });
        self.election.leader_is(None);
        self.election.stands(reason);
        if self.own_writes() > self.config.heartbeat {
            // The ballot can be told only when it is stable; that somebody tries can be told now.
            self.tell_all(out);
        }
    }

    /// The ballot's number is stable: it may be told, and the device's own promise counts.
    pub(super) fn begin_is_durable(&mut self, ballot: Ballot, out: &mut Vec<Output>) {
        let (me, now, patience) = (self.only_me(), self.now, self.quorum_writes());
        let RoleState::Trying(candidate) = &mut self.role else {
            return;
        };
        if candidate.ballot != ballot {
            return;
        }
        candidate.begun = Some(now);
        candidate.promised = me;
        candidate.deadline = candidate.deadline.max(now + patience);
        let first = candidate.first;
        self.broadcast(&Message::NextBallot { ballot, first }, out);
        self.try_to_lead(out);
    }

    /// Asks those again who have not answered.
    pub(super) fn ask_again(&mut self, out: &mut Vec<Output>) {
        let RoleState::Trying(candidate) = &self.role else {
            return;
        };
        let Some(begun) = candidate.begun else {
            return;
        };
        let (promised, message) = (
            candidate.promised,
            Message::NextBallot {
                ballot: candidate.ballot,
                first: candidate.first,
            },
        );
        for replica_id in self.late_replicas(begun) {
            let position = self.configuration().position(replica_id);
            if position.is_some_and(|position| !promised.contains(position)) {
                self.election.repeats(replica_id, self.now);
                self.send(replica_id, &message, out);
            }
        }
    }

    /// Step 3, at p: one answer.
    pub(super) fn handle_ballot_info(
        &mut self,
        from: ReplicaId,
        ballot: Ballot,
        committed: Vec<Arc<Command>>,
        votes: Vec<Vote>,
        frontier: Frontier,
        out: &mut Vec<Output>,
    ) {
        let Some(position) = self.configuration().position(from) else {
            return;
        };
        let deadline = self.now + self.answer_patience();
        let RoleState::Trying(candidate) = &mut self.role else {
            return;
        };
        if candidate.ballot != ballot {
            return;
        }
        candidate.promised.insert(position);
        candidate.infos.insert(from, Info { votes, frontier });
        candidate.deadline = candidate.deadline.max(deadline);
        // Adopt D. This may complete what the candidate waited for.
        self.learn_all(committed, out);
        // Send what X asks for.
        if frontier.log_index < self.log.last().log_index {
            self.send_committed(from, frontier.log_index.next(), out);
        }
        self.try_to_lead(out);
    }

    /// A candidate that makes progress in catching up goes on.
    pub(super) fn candidate_progresses(&mut self, out: &mut Vec<Output>) {
        let deadline = self.now + self.answer_patience();
        if let RoleState::Trying(candidate) = &mut self.role {
            candidate.deadline = candidate.deadline.max(deadline);
            self.try_to_lead(out);
        }
    }

    /// Step 3, once a quorum has answered and nothing issued is missing.
    fn try_to_lead(&mut self, out: &mut Vec<Output>) {
        let RoleState::Trying(candidate) = &self.role else {
            return;
        };
        if candidate.begun.is_none() || !self.is_quorum(candidate.promised) {
            return;
        }
        if let Some((replica_id, _)) = candidate.ahead_of(self.log.last().log_index) {
            self.ask_for_committed(replica_id, out);
            return;
        }
        let begun = (candidate.ballot, candidate.promised);
        let first = self.log.next();
        let votes: Vec<&Vote> = candidate
            .infos
            .values()
            .flat_map(|info| &info.votes)
            .chain(self.prev_vote.values())
            .filter(|vote| vote.command.log_index() >= first)
            .collect();
        let mut history = self.init_hist_proc(&votes);
        // What comes behind a change of the group is for the new one to say.
        let changes = |command: &Arc<Command>| command.members().is_some();
        if let Some(change) = history.iter().position(changes) {
            history.truncate(change + 1);
        }
        self.lead(begun, history, out);
    }

    /// InitHistProc over the votes of a quorum.
    fn init_hist_proc(&self, votes: &[&Vote]) -> Vec<Arc<Command>> {
        let last = self.log.last();
        let history = initial_history(last, votes);
        let first = history.first();
        self.check(
            first.is_none_or(|command| command.precedent == last),
            "the initial history continues the issued list",
        );
        let end = history.last().map_or(last, |command| command.id);
        self.check(
            end.log_index.0 - last.log_index.0 == history.len() as u64,
            "the initial history has no gap",
        );
        history
    }

    /// Gives up a ballot that did not succeed.
    pub(super) fn abandon(&mut self, out: &mut Vec<Output>) {
        self.check(
            matches!(self.role, RoleState::Trying(_)),
            "only a candidate abandons",
        );
        self.role = RoleState::Following;
        self.refuse_waiting(out);
        self.start_election_timer();
    }

    /// Steps 2 and 3, at p: somebody promised a higher ballot.
    pub(super) fn handle_my_next_ballot(
        &mut self,
        ballot: Ballot,
        alive: bool,
        out: &mut Vec<Output>,
    ) {
        self.election.saw(ballot);
        if ballot <= self.last_tried || matches!(self.role, RoleState::Following) {
            // A stale one.
            return;
        }
        self.depose(out);
        if alive {
            // Its owner is at it: give it the time to succeed.
            self.start_election_timer();
        } else if self.eligibility() == Eligibility::Can {
            self.stand(Reason::HigherBallot, out);
        }
    }
}
