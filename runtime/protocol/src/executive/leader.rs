//! The leader role: proposing, counting votes, committing and stepping down.
//!
//! The proposals continue the committed log without a gap, each being the precedent of the next. A
//! proposal is sent only while fewer than `Config::window` sent proposals are uncommitted.
//! Proposals are committed strictly in order.
//!
//! The *window* is the limit on uncommitted proposals. The *leader state* is the committed state
//! plus the leader's uncommitted executions. The *service* is the replicated object whose methods
//! clients call.

#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::command::{Ballot, Command, CommandId, Entry};
use super::config::{Announce, Config};
use super::configuration::ReplicaSet;
use super::held::Held;
use super::message::Message;
use super::reads::Reads;
use super::{Executive, RoleState};
use crate::journal::Journal;
use crate::{Bytes, LogIndex, Output, Refusal, ReplicaId};
use cmsl_base::clock::Time;

/// The state of a replica that is leader.
#[derive(Debug, Clone)]
pub(super) struct Leader {
    ballot: Ballot,
    /// The uncommitted commands of the leader state, in log order.
    proposals: VecDeque<Proposal>,
    /// Approximate total size of `proposals`, in bytes.
    uncommitted_bytes: usize,
    /// Number of `proposals` that have been sent.
    begun: usize,
    /// The replicas that have promised the ballot or voted in it.
    pub(super) joined: BTreeSet<ReplicaId>,
    /// The last command of the leader state.
    tail: CommandId,
    /// The time of the last execution in the leader state.
    tail_time: Time,
    pub(super) reads: Box<Reads>,
    /// The time since which the leader has not been connected to a quorum.
    pub(super) no_quorum_since: Option<Time>,
    /// The journal as of the leader state.
    pub(super) journal: Journal,
}

/// An uncommitted command and the votes for it.
#[derive(Debug, Clone)]
struct Proposal {
    command: Arc<Command>,
    voted: ReplicaSet,
    /// The time at which the proposal was first sent.
    sent: Time,
}

impl Leader {
    pub(super) fn ballot(&self) -> Ballot {
        self.ballot
    }

    /// Whether the proposals continue from command `last` without a gap. Takes constant time, for
    /// use in assertions.
    pub(super) fn continues(&self, last: CommandId) -> bool {
        match (self.proposals.front(), self.proposals.back()) {
            (Some(first), Some(final_)) => {
                first.command.precedent == last
                    && final_.command.id == self.tail
                    && self.tail.log_index.0 - last.log_index.0 == self.proposals.len() as u64
            }
            _ => self.tail == last,
        }
    }

    /// Whether another command may be proposed: there are fewer than `Config::window` proposals,
    /// they are below the size limit, and none of them changes the membership.
    pub(super) fn has_room(&self, config: &Config) -> bool {
        let changes = |proposal: &Proposal| proposal.command.members().is_some();
        self.proposals.len() < config.window
            && self.uncommitted_bytes < config.window_bytes
            && !self.proposals.back().is_some_and(changes)
    }

    pub(super) fn has_proposals(&self) -> bool {
        !self.proposals.is_empty()
    }

    /// Whether commands of earlier leaders have yet to be committed. They precede this leader's own.
    pub(super) fn has_inherited_proposals(&self) -> bool {
        let first = self.proposals.front();
        first.is_some_and(|it| it.command.id.ballot != self.ballot)
    }

    pub(super) fn proposes_members(&self) -> bool {
        (self.proposals.iter()).any(|it| it.command.members().is_some())
    }

    /// Returns the index of the last command of the leader state.
    pub(super) fn tail_index(&self) -> LogIndex {
        self.tail.log_index
    }

    pub(super) fn tail_time(&self) -> Time {
        self.tail_time
    }

    pub(super) fn proposes(&self, id: CommandId) -> bool {
        let first = self.tail.log_index.0 + 1 - self.proposals.len() as u64;
        let at = id
            .log_index
            .0
            .checked_sub(first)
            .and_then(|at| usize::try_from(at).ok());
        at.and_then(|at| self.proposals.get(at))
            .is_some_and(|proposal| proposal.command.id == id)
    }

    /// Resets the send times of the proposals, so that the model checker treats equivalent states
    /// as equal.
    pub(super) fn forget_times(&mut self) {
        for proposal in &mut self.proposals {
            proposal.sent = Time::ZERO;
        }
    }

    /// Returns the number of finished executions in the proposals.
    fn uncommitted_entries(&self) -> usize {
        self.proposals
            .iter()
            .map(|proposal| proposal.command.done().count())
            .sum()
    }
}

impl Executive {
    /// Becomes leader. Applies `history`, the uncommitted commands of earlier leaders, to the
    /// leader state and proposes them again. Queued requests start executing at the same time.
    pub(super) fn lead(
        &mut self,
        ballot: Ballot,
        promised: ReplicaSet,
        history: Vec<Arc<Command>>,
        out: &mut Vec<Output>,
    ) {
        let joined = self.configuration().among(promised).collect();
        self.check(
            ballot == self.last_tried,
            "a leader's ballot is the last one that it started",
        );
        self.role = RoleState::Leading(Leader {
            ballot,
            proposals: VecDeque::new(),
            uncommitted_bytes: 0,
            begun: 0,
            joined,
            tail: self.log.last(),
            tail_time: self.log.last_time(),
            reads: Box::default(),
            no_quorum_since: None,
            journal: self.journal.clone(),
        });
        self.early.clear();
        self.election.leader_is(Some(self.config.replica_id));
        for command in history {
            for (entry, _, delta) in command.done() {
                self.apply(command.log_index(), delta, out);
                self.executor.note_uncommitted(entry.id);
            }
            self.append_proposal(command);
        }
        self.send_window(out);
        self.broadcast_heartbeat(out);
        self.run_waiting(out);
    }

    /// Passes the delta of one execution to the service.
    pub(super) fn apply(&self, log_index: LogIndex, delta: &Bytes, out: &mut Vec<Output>) {
        let delta = Bytes::clone(delta);
        out.push(Output::Apply { log_index, delta });
    }

    /// Creates a command from `entries` and proposes it.
    pub(super) fn propose(&mut self, entries: Vec<Entry>, time: Time, out: &mut Vec<Output>) {
        let RoleState::Leading(leader) = &self.role else {
            return;
        };
        self.check(!entries.is_empty(), "a command has at least one entry");
        let log_index = leader.tail.log_index.next();
        let command = Command {
            id: CommandId {
                ballot: leader.ballot,
                log_index,
            },
            precedent: leader.tail,
            time,
            entries,
        };
        self.append_proposal(Arc::new(command));
        self.send_window(out);
    }

    fn append_proposal(&mut self, command: Arc<Command>) {
        let RoleState::Leading(leader) = &mut self.role else {
            return;
        };
        for entry in &command.entries {
            leader.journal.enter(entry);
            if entry.declined().is_some() {
                self.executor.note_declining(entry.id);
            }
        }
        leader.tail = command.id;
        leader.uncommitted_bytes += command.size();
        leader.tail_time = leader.tail_time.max(command.time);
        leader.proposals.push_back(Proposal {
            command,
            voted: ReplicaSet::default(),
            sent: Time::ZERO,
        });
    }

    /// Sends the unsent proposals that fit in the window.
    fn send_window(&mut self, out: &mut Vec<Output>) {
        let window = self.config.window;
        loop {
            let RoleState::Leading(leader) = &mut self.role else {
                return;
            };
            if leader.begun >= window {
                return;
            }
            let Some(proposal) = leader.proposals.get_mut(leader.begun) else {
                return;
            };
            proposal.sent = self.now;
            leader.begun += 1;
            let (ballot, command) = (leader.ballot, Arc::clone(&proposal.command));
            let log_index = command.log_index();
            let message = Message::BeginBallot {
                ballot,
                command: Arc::clone(&command),
                frontier: self.log.frontier(),
            };
            self.broadcast(&message, out);
            // The leader is an acceptor like any other, so its vote counts only once it is durable.
            self.record_vote(ballot, command);
            self.stable.hold(Held::OwnVote { ballot, log_index });
        }
    }

    /// Resends proposals to the replicas whose votes are overdue.
    pub(super) fn resend_proposals(&mut self, out: &mut Vec<Output>) {
        let (now, frontier) = (self.now, self.log.frontier());
        let RoleState::Leading(leader) = &self.role else {
            return;
        };
        let Some(first) = leader.proposals.front() else {
            return;
        };
        for replica_id in self.late_replicas(first.sent) {
            let RoleState::Leading(leader) = &self.role else {
                return;
            };
            let Some(position) = self.configuration().position(replica_id) else {
                continue;
            };
            let begun = leader.proposals.iter().take(leader.begun);
            let late = begun.filter(|proposal| {
                !proposal.voted.contains(position) && self.is_late(replica_id, proposal.sent)
            });
            let late: Vec<Arc<Command>> = late.map(|late| Arc::clone(&late.command)).collect();
            let ballot = leader.ballot;
            if !late.is_empty() {
                self.election.note_retransmission(replica_id, now);
            }
            for command in late {
                let message = Message::BeginBallot {
                    ballot,
                    command,
                    frontier,
                };
                self.send(replica_id, &message, out);
            }
        }
    }

    /// Counts the leader's own vote, which is now durable.
    pub(super) fn own_vote_is_durable(
        &mut self,
        ballot: Ballot,
        log_index: LogIndex,
        out: &mut Vec<Output>,
    ) {
        let Some(position) = self.configuration().position(self.config.replica_id) else {
            return;
        };
        self.count_vote(position, ballot, log_index, None, out);
    }

    /// Handles one peer's vote.
    pub(super) fn handle_voted(
        &mut self,
        from: ReplicaId,
        ballot: Ballot,
        id: CommandId,
        out: &mut Vec<Output>,
    ) {
        if let Some(position) = self.configuration().position(from) {
            self.count_vote(position, ballot, id.log_index, Some(id), out);
        }
    }

    fn count_vote(
        &mut self,
        position: usize,
        ballot: Ballot,
        log_index: LogIndex,
        id: Option<CommandId>,
        out: &mut Vec<Output>,
    ) {
        let next = self.log.next();
        let replica_id = self.configuration().replica_ids().get(position).copied();
        let RoleState::Leading(leader) = &mut self.role else {
            return;
        };
        let Some(at) = log_index.0.checked_sub(next.0) else {
            return;
        };
        let Some(proposal) = leader
            .proposals
            .get_mut(usize::try_from(at).unwrap_or(usize::MAX))
        else {
            return;
        };
        if leader.ballot != ballot || id.is_some_and(|id| id != proposal.command.id) {
            return;
        }
        proposal.voted.insert(position);
        leader.joined.extend(replica_id);
        self.commit_chosen(out);
    }

    /// Whether a quorum has voted for the proposal at position `at` in the queue.
    fn is_chosen(&self, at: usize) -> bool {
        let RoleState::Leading(leader) = &self.role else {
            return false;
        };
        leader
            .proposals
            .get(at)
            .is_some_and(|proposal| self.is_quorum(proposal.voted))
    }

    /// Commits, in order, the proposals that have a quorum, then resumes the work that was waiting
    /// for room in the window.
    pub(super) fn commit_chosen(&mut self, out: &mut Vec<Output>) {
        let commits = self.is_chosen(0);
        while self.is_chosen(0) {
            self.commit_first(out);
        }
        self.send_window(out);
        self.run_waiting(out);
        let is_last = matches!(&self.role, RoleState::Leading(it) if !it.has_proposals());
        if commits && is_last && self.config.announce == Announce::Promptly {
            let frontier = self.log.frontier();
            self.broadcast(&Message::Success { frontier }, out);
        }
    }

    /// Commits the first proposal, whose precedent is already committed.
    pub(super) fn commit_first(&mut self, out: &mut Vec<Output>) {
        let RoleState::Leading(leader) = &mut self.role else {
            return;
        };
        let Some(proposal) = leader.proposals.pop_front() else {
            return;
        };
        leader.begun = leader.begun.saturating_sub(1);
        let command = proposal.command;
        leader.uncommitted_bytes = leader.uncommitted_bytes.saturating_sub(command.size());
        self.check(
            command.precedent == self.log.last(),
            "a command is committed only after its precedent",
        );
        for entry in &command.entries {
            if let Some(reply) = entry.declined().cloned() {
                self.executor.note_declined(entry.id);
                out.push(Output::Reply {
                    id: entry.id,
                    reply,
                });
                continue;
            }
            let Some((reply, _)) = entry.done() else {
                // This is a journal entry, for which a method may be waiting, or a membership
                // change. The id of a membership change matches no request, so `step_is_committed`
                // ignores it.
                self.step_is_committed(entry.id, out);
                continue;
            };
            out.push(Output::DiscardUndo);
            self.executor.note_committed(entry.id);
            out.push(Output::Reply {
                id: entry.id,
                reply: Bytes::clone(reply),
            });
        }
        self.record_commit(&command);
        if self.config.announce == Announce::InFull {
            let frontier = super::Frontier {
                log_index: command.log_index(),
                id: command.id,
            };
            let commands = vec![Arc::clone(&command)];
            self.broadcast(&Message::Commands { commands, frontier }, out);
        }
        let changed_in = command.members().map(|_| command.id.ballot);
        self.enter_committed(command, out);
        self.answer_reads(out);
        if let Some(ballot) = changed_in {
            self.lead_changed_group(ballot, out);
        }
    }

    /// Steps down: rolls the service back to the last committed command and redirects the waiting
    /// clients.
    pub(super) fn step_down(&mut self, out: &mut Vec<Output>) {
        let RoleState::Leading(leader) = &self.role else {
            return;
        };
        let uncommitted = leader.uncommitted_entries() + self.executor.unproposed();
        self.check(
            self.executor.uncommitted() == uncommitted,
            "the service is ahead by exactly the uncommitted executions",
        );
        out.extend(std::iter::repeat_n(Output::Undo, uncommitted));
        let mut refused: Vec<_> = leader
            .proposals
            .iter()
            .flat_map(|proposal| proposal.command.done().map(|(entry, ..)| entry.id))
            .chain(leader.reads.ids())
            .collect();
        if let Some(ticket) = self.executor.in_progress() {
            out.push(Output::Cancel { ticket });
        }
        self.role = RoleState::Following;
        self.election.leader_is(None);
        refused.extend(self.executor.stop());
        let hint = self.leader_hint();
        out.extend(refused.into_iter().map(|id| Output::Refused {
            id,
            why: Refusal::Redirect { hint },
        }));
        self.refuse_waiting(out);
        self.start_election_timer();
        self.check(
            self.executor.uncommitted() == 0,
            "no uncommitted execution remains after stepping down",
        );
    }
}
