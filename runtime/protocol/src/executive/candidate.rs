//! The candidate role: starting a ballot and collecting promises.
//!
//! A candidate becomes leader once a quorum, including itself, has promised its ballot *and* it has
//! caught up to the highest frontier in those promises. Only then is its last committed command the
//! correct starting point for selecting the uncommitted commands that it must propose again (the
//! *initial history*).
//!
//! A replica's *frontier* is the last command that it knows to be committed.

#[cfg(test)]
mod tests;

use cmsl_base::sorted::SortedMap;
use std::sync::Arc;

use super::command::{Ballot, Command, Vote};
use super::configuration::ReplicaSet;
use super::election::Eligibility;
use super::held::Held;
use super::history::initial_history;
use super::message::{Frontier, Message};
use super::record::Record;
use super::{Executive, RoleState};
use crate::{LogIndex, Output, Reason, ReplicaId};
use cmsl_base::clock::Time;

/// The state of a replica that has started a ballot.
#[derive(Debug, Clone)]
pub(super) struct Candidate {
    ballot: Ballot,
    /// The first index not known to be committed when the ballot started.
    first: LogIndex,
    /// The time at which the candidate's own promise became durable and the ballot was announced.
    begun: Option<Time>,
    /// The replicas that have promised, including the candidate.
    promised: ReplicaSet,
    infos: SortedMap<ReplicaId, Info>,
    /// The time at which the candidate gives up, unless it makes progress.
    deadline: Time,
}

/// The contents of one replica's `BallotInfo`.
#[derive(Debug, Clone)]
struct Info {
    votes: Vec<Vote>,
    frontier: Frontier,
}

impl Candidate {
    pub(super) fn ballot(&self) -> Ballot {
        self.ballot
    }

    pub(super) fn deadline(&self) -> Time {
        self.deadline
    }

    /// Returns the highest frontier above `log_index` among the promises, and the replica that
    /// reported it.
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
    /// Starts a ballot higher than any that this replica has seen.
    pub(super) fn campaign(&mut self, reason: Reason, out: &mut Vec<Output>) {
        self.depose(out);
        let seen = self.next_ballot.max(self.election.highest_seen());
        let ballot = self.last_tried.max(seen).above(self.config.replica_id);
        self.check(ballot > self.last_tried, "a ballot is started only once");
        self.last_tried = ballot;
        self.next_ballot = self.next_ballot.max(ballot);
        self.stable.write(&Record::Tried(ballot));
        self.stable.hold(Held::Begin(ballot));
        let patience = self.ballot_timeout();
        self.role = RoleState::Trying(Candidate {
            ballot,
            first: self.log.next(),
            begun: None,
            promised: ReplicaSet::default(),
            infos: SortedMap::new(),
            deadline: self.now + patience,
        });
        self.election.leader_is(None);
        self.election.stands(reason);
        if self.write_latency() > self.config.settings.heartbeat {
            // The ballot may be announced only once it is durable, but a heartbeat can report the
            // candidacy now.
            self.broadcast_heartbeat(out);
        }
    }

    /// Handles the ballot becoming durable: announces it, and counts the candidate's own promise.
    pub(super) fn begin_is_durable(&mut self, ballot: Ballot, out: &mut Vec<Output>) {
        let (me, now, patience) = (self.self_set(), self.now, self.promise_timeout());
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

    /// Resends `NextBallot` to the replicas whose promise is overdue.
    pub(super) fn resend_next_ballot(&mut self, out: &mut Vec<Output>) {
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
                self.election.note_retransmission(replica_id, self.now);
                self.send(replica_id, &message, out);
            }
        }
    }

    /// Handles one peer's promise.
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
        let deadline = self.now + self.response_timeout();
        let RoleState::Trying(candidate) = &mut self.role else {
            return;
        };
        if candidate.ballot != ballot {
            return;
        }
        candidate.promised.insert(position);
        candidate.infos.insert(from, Info { votes, frontier });
        candidate.deadline = candidate.deadline.max(deadline);
        // Adopt the peer's committed commands. They may complete the candidate's catch-up.
        self.learn_all(committed, out);
        // Send the committed commands that the peer lacks.
        if frontier.log_index < self.log.last().log_index {
            self.send_committed(from, frontier.log_index.next(), out);
        }
        self.try_to_lead(out);
    }

    /// Extends the candidate's deadline after progress in catching up, and checks whether it can
    /// now lead.
    pub(super) fn candidate_progresses(&mut self, out: &mut Vec<Output>) {
        let deadline = self.now + self.response_timeout();
        if let RoleState::Trying(candidate) = &mut self.role {
            candidate.deadline = candidate.deadline.max(deadline);
            self.try_to_lead(out);
        }
    }

    /// Becomes leader if a quorum has promised and no committed command is missing.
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
        let (ballot, promised) = (candidate.ballot, candidate.promised);
        let first = self.log.next();
        let votes: Vec<&Vote> = candidate
            .infos
            .values()
            .flat_map(|info| &info.votes)
            .chain(self.prev_vote.values())
            .filter(|vote| vote.command.log_index() >= first)
            .collect();
        let mut history = self.init_hist_proc(&votes);
        // Only the new membership may decide the commands that follow a membership change.
        let changes = |command: &Arc<Command>| command.members().is_some();
        if let Some(change) = history.iter().position(changes) {
            history.truncate(change + 1);
        }
        self.lead(ballot, promised, history, out);
    }

    /// Selects, from the votes of a quorum, the uncommitted commands that this replica must propose
    /// again as leader.
    fn init_hist_proc(&self, votes: &[&Vote]) -> Vec<Arc<Command>> {
        let last = self.log.last();
        let history = initial_history(last, votes);
        let first = history.first();
        self.check(
            first.is_none_or(|command| command.precedent == last),
            "the initial history continues the committed log",
        );
        let end = history.last().map_or(last, |command| command.id);
        self.check(
            end.log_index.0 - last.log_index.0 == history.len() as u64,
            "the initial history has no gap",
        );
        history
    }

    /// Abandons an unsuccessful ballot.
    pub(super) fn abandon(&mut self, out: &mut Vec<Output>) {
        self.check(
            matches!(self.role, RoleState::Trying(_)),
            "only a candidate abandons a ballot",
        );
        self.role = RoleState::Following;
        self.refuse_waiting(out);
        self.start_election_timer();
    }

    /// Handles, on a candidate or leader, the report that a peer has promised a higher ballot.
    /// `alive` is whether the peer has recently seen the owner of that ballot campaign or lead.
    pub(super) fn handle_my_next_ballot(
        &mut self,
        ballot: Ballot,
        alive: bool,
        out: &mut Vec<Output>,
    ) {
        self.election.saw(ballot);
        if ballot <= self.last_tried || matches!(self.role, RoleState::Following) {
            // The rejection is out of date.
            return;
        }
        self.depose(out);
        if alive {
            // The owner of the higher ballot is active, so give it time to succeed.
            self.start_election_timer();
        } else if self.eligibility() == Eligibility::Can {
            self.campaign(Reason::HigherBallot, out);
        }
    }
}
