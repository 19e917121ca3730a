//! Read-only requests, which are answered without a command. Like any other request, a read runs on
//! the *leader state*: the committed state plus the leader's uncommitted executions.
//!
//! Reads are outside the sequence of their session and are not entered in the session table, so a
//! read may be executed more than once. Each read is rolled back as soon as it has been executed.
//! Its reply is sent once both of these conditions hold:
//! - Every command that the read saw is committed, including those of earlier leaders.
//! - A quorum has confirmed, in a `Confirm` round that started after the read arrived, that it has
//!   promised no ballot above the leader's.
//!
//! Any leader of a higher ballot needs a promise from a member of that quorum, and can have
//! obtained it only after the read was submitted. Everything committed before the read is therefore
//! in the leader state. One round serves all reads that are waiting when it starts, and no round
//! starts unless a read is waiting.
//!
//! A *local* read needs only the first condition, and a failed precondition is its reply. A backup
//! waits for a round too, and is declined until the commands of earlier leaders are committed.
//!
//! A request that cannot be answered this way is refused. That applies to an execution that changed
//! the state or was about to call another server, since it is not a read after all, and to an
//! execution whose precondition failed, since other requests may yet satisfy the precondition. The
//! client then resubmits the call as a *sequenced* request, which has a sequence number in its
//! session and becomes part of a command.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use super::command::Ballot;
use super::configuration::ReplicaSet;
use super::message::Message;
use super::{Executive, RoleState};
use crate::{
    BackupPoint, Bytes, Execution, LogIndex, Output, Refusal, ReplicaId, Request, RequestId,
    Ticket, Verdict,
};
use cmsl_base::clock::Time;

/// The state that a read must see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Freshness {
    /// Everything that was committed before the read arrived.
    Latest,
    /// Everything that this replica knows to be committed.
    Local,
}

/// The round that a local read waits for. It counts as confirmed from the start.
const NO_ROUND: u64 = 0;

/// The reads received during one period of leadership.
#[derive(Debug, Clone, Default)]
pub(super) struct Reads {
    /// Reads waiting for execution, in order of arrival.
    arrived: VecDeque<Arrived>,
    /// Total size of the calls in `arrived`, in bytes.
    arrived_bytes: usize,
    executing: Option<Executing>,
    /// Reads that are executed but not answered, in order. Their `state` never decreases along the
    /// queue.
    executed: VecDeque<Executed>,
    /// Total size of the replies in `executed`, in bytes.
    held_bytes: usize,
    /// Number of reads executed since sequenced requests last had their turn.
    in_a_row: usize,
    /// The last round started.
    begun: u64,
    /// The highest round that a read is waiting for.
    wanted: u64,
    /// Number of reads that are waiting for the next round to start.
    joining: usize,
    /// Whether the last round served several reads.
    was_shared: bool,
    /// The last round that a quorum confirmed.
    confirmed: u64,
    /// The replicas that have confirmed the round in progress.
    by: ReplicaSet,
    /// The time at which `Confirm` was last sent.
    asked: Time,
    /// The command and the round that the latest backup waits for.
    pub(super) backup: Option<(LogIndex, u64)>,
}

#[derive(Debug, Clone)]
struct Arrived {
    id: RequestId,
    call: Bytes,
    /// The first round that starts after the read arrived.
    round: u64,
}

#[derive(Debug, Clone)]
struct Executing {
    ticket: Ticket,
    id: RequestId,
    round: u64,
    /// The last command in the state that the read sees.
    state: LogIndex,
    /// Whether the method tried to call another server, which a read must not do.
    calls: bool,
}

#[derive(Debug, Clone)]
struct Executed {
    id: RequestId,
    round: u64,
    state: LogIndex,
    reply: Bytes,
}

impl Reads {
    /// Returns the number of unanswered reads.
    pub(super) fn len(&self) -> usize {
        self.arrived.len() + usize::from(self.executing.is_some()) + self.executed.len()
    }

    /// Whether a read is waiting for execution.
    pub(super) fn has_arrivals(&self) -> bool {
        !self.arrived.is_empty()
    }

    /// Whether the member at this position has confirmed the last round, if there was one.
    pub(super) fn is_confirmed_by(&self, position: usize) -> bool {
        self.begun == NO_ROUND || self.by.contains(position)
    }

    pub(super) fn is_executing(&self) -> bool {
        self.executing.is_some()
    }

    /// Returns the ids of all unanswered reads.
    pub(super) fn ids(&self) -> impl Iterator<Item = RequestId> + '_ {
        let executed = self.executed.iter().map(|read| read.id);
        let executing = self.executing.iter().map(|read| read.id);
        executed
            .chain(executing)
            .chain(self.arrived.iter().map(|read| read.id))
    }

    /// Removes and returns the next reply that may be sent, given that all commands up to
    /// `committed` are committed.
    fn next_answer(&mut self, committed: LogIndex) -> Option<(RequestId, Bytes)> {
        let confirmed = self.confirmed;
        let read = self
            .executed
            .pop_front_if(|read| read.state <= committed && read.round <= confirmed)?;
        self.held_bytes = self.held_bytes.saturating_sub(read.reply.len());
        Some((read.id, read.reply))
    }

    /// Returns the total size of the reads waiting for execution.
    pub(super) fn bytes(&self) -> usize {
        self.arrived_bytes
    }

    /// Whether a read is waiting for a round that has not started, and no round is in progress.
    fn wants_round(&self) -> bool {
        self.begun == self.confirmed && self.wanted > self.begun
    }
}

impl Executive {
    pub(super) fn handle_read(
        &mut self,
        request: Request,
        freshness: Freshness,
        out: &mut Vec<Output>,
    ) {
        let (id, call) = (request.id, request.call);
        let hint = self.leader_hint();
        let refusal = match &self.role {
            RoleState::Leading(leader) => {
                self.refusal_of_read(call.len(), leader.reads.len(), leader.reads.bytes())
            }
            RoleState::Following | RoleState::Trying(_) => Some(Refusal::Redirect { hint }),
        };
        let (RoleState::Leading(leader), None) = (&mut self.role, refusal) else {
            return out.extend(refusal.map(|why| Output::Refused { id, why }));
        };
        let reads = &mut leader.reads;
        let round = match freshness {
            Freshness::Latest => reads.begun + 1,
            Freshness::Local => NO_ROUND,
        };
        reads.wanted = reads.wanted.max(round);
        reads.arrived_bytes += call.len();
        reads.arrived.push_back(Arrived { id, call, round });
        reads.joining += usize::from(round != NO_ROUND);
        if !reads.was_shared {
            self.begin_round(out);
        }
        self.run_waiting(out);
    }

    /// Implements [`Protocol::backup_point`](crate::Protocol::backup_point).
    pub(super) fn read_for_backup(&mut self) -> Option<BackupPoint> {
        let committed = self.last_committed();
        let reads = match &mut self.role {
            // Earlier leaders may have answered the commands that a new leader proposes again.
            RoleState::Leading(leader) if !leader.has_inherited_proposals() => &mut leader.reads,
            RoleState::Leading(_) | RoleState::Following | RoleState::Trying(_) => return None,
        };
        let (log_index, round) = *reads.backup.get_or_insert((committed, reads.begun + 1));
        reads.wanted = reads.wanted.max(round);
        Some(BackupPoint {
            log_index,
            is_confirmed: round <= reads.confirmed,
        })
    }

    /// Checks a read of `bytes` against the limits, given the number and the size of those that wait.
    pub(super) fn refusal_of_read(
        &self,
        bytes: usize,
        waiting: usize,
        waiting_bytes: usize,
    ) -> Option<Refusal> {
        let limits = &self.config.settings;
        if bytes > limits.command_bytes_max {
            return Some(Refusal::TooLarge);
        }
        (waiting >= limits.waiting_max || waiting_bytes + bytes > limits.waiting_bytes_max)
            .then_some(Refusal::Busy)
    }

    /// Checks that an execution was a read, and that its reply can be sent. `calls` is whether the
    /// method tried to call another server.
    pub(super) fn refusal_of_reply(&self, execution: &Execution, calls: bool) -> Option<Refusal> {
        if calls || !execution.delta.is_empty() {
            return Some(Refusal::NeedsCommand);
        }
        (execution.reply.len() > self.config.settings.answer_bytes_max())
            .then_some(Refusal::TooLarge)
    }

    /// Whether so many consecutive reads have run that sequenced requests must go first. Resets the
    /// count when it returns `true`.
    pub(super) fn reads_had_their_turn(&mut self) -> bool {
        let RoleState::Leading(leader) = &mut self.role else {
            return false;
        };
        let had = leader.reads.in_a_row >= self.config.settings.batch_max;
        if had {
            leader.reads.in_a_row = 0;
        }
        had
    }

    /// Starts executing the next read if possible, and returns whether it did. Must not be called
    /// while any execution is not yet part of a command, so that a read always sees the state at a
    /// command boundary.
    pub(super) fn run_read(&mut self, out: &mut Vec<Output>) -> bool {
        let RoleState::Leading(leader) = &mut self.role else {
            return false;
        };
        let state = leader.tail_index();
        let time = leader.tail_time();
        let reads = &mut leader.reads;
        if reads.held_bytes >= self.config.window_bytes {
            return false;
        }
        let Some(Arrived { id, call, round }) = reads.arrived.pop_front() else {
            return false;
        };
        reads.arrived_bytes -= call.len();
        let ticket = self.executor.next_ticket();
        reads.in_a_row += 1;
        let executing = Executing {
            ticket,
            id,
            round,
            state,
            calls: false,
        };
        let before = reads.executing.replace(executing);
        self.check(before.is_none(), "only one read is executed at a time");
        self.check(
            self.executor.unproposed() == 0,
            "a read sees the state at a command boundary",
        );
        out.extend(Output::read(ticket, id, call, time));
        true
    }

    /// Records that a method is about to call other servers, if it belongs to a read. A read has no
    /// journal, so the execution is then cancelled.
    pub(super) fn note_step_of_read(&mut self, ticket: Ticket) {
        if let RoleState::Leading(leader) = &mut self.role
            && let Some(read) = &mut leader.reads.executing
        {
            read.calls |= read.ticket == ticket;
        }
    }

    /// Handles a finished execution if it is a read of the current period of leadership. Returns
    /// whether it was.
    pub(super) fn handle_read_executed(
        &mut self,
        ticket: Ticket,
        execution: &Execution,
        out: &mut Vec<Output>,
    ) -> bool {
        let RoleState::Leading(leader) = &mut self.role else {
            return false;
        };
        let Some(done) = leader.reads.executing.take_if(|read| read.ticket == ticket) else {
            return false;
        };
        let id = done.id;
        let may_wait = execution.verdict == Verdict::PreconditionFailed && done.round != NO_ROUND;
        let refusal = may_wait.then_some(Refusal::NeedsCommand);
        if let Some(why) = refusal.or_else(|| self.refusal_of_reply(execution, done.calls)) {
            out.push(Output::Refused { id, why });
        } else if let RoleState::Leading(leader) = &mut self.role {
            let reads = &mut leader.reads;
            reads.held_bytes += execution.reply.len();
            reads.executed.push_back(Executed {
                id,
                round: done.round,
                state: done.state,
                reply: Bytes::clone(&execution.reply),
            });
        }
        self.answer_reads(out);
        self.run_waiting(out);
        true
    }

    /// Answers the reads whose state is committed and whose round is confirmed.
    pub(super) fn answer_reads(&mut self, out: &mut Vec<Output>) {
        let committed = self.log.last().log_index;
        let RoleState::Leading(leader) = &mut self.role else {
            return;
        };
        while let Some((id, reply)) = leader.reads.next_answer(committed) {
            out.push(Output::Reply { id, reply });
        }
    }

    /// Whether a read that has just arrived is probably followed by others. Their round then starts with
    /// the next input of another kind, which is normally the result of the running read.
    pub(super) fn expects_more_reads(&self) -> bool {
        matches!(&self.role, RoleState::Leading(it) if it.reads.was_shared && it.reads.is_executing())
    }

    /// Starts the round that reads are waiting for, unless a round is in progress.
    pub(super) fn begin_round(&mut self, out: &mut Vec<Output>) {
        if matches!(&self.role, RoleState::Leading(leader) if leader.reads.wants_round()) {
            self.send_round(out);
        }
    }

    /// Replaces the round in progress, whose confirmations came from the previous membership.
    pub(super) fn repeat_round(&mut self, out: &mut Vec<Output>) {
        if matches!(&self.role, RoleState::Leading(it) if it.reads.begun > it.reads.confirmed) {
            self.send_round(out);
            self.answer_reads(out);
        }
    }

    fn send_round(&mut self, out: &mut Vec<Output>) {
        let (me, now) = (self.self_set(), self.now);
        let alone = self.is_quorum(me);
        let RoleState::Leading(leader) = &mut self.role else {
            return;
        };
        let ballot = leader.ballot();
        let reads = &mut leader.reads;
        reads.begun += 1;
        reads.was_shared = std::mem::take(&mut reads.joining) > 1;
        reads.by = me;
        reads.asked = now;
        let round = reads.begun;
        if alone {
            reads.confirmed = round;
            return self.answer_reads(out);
        }
        self.broadcast(&Message::Confirm { ballot, round }, out);
    }

    /// Resends `Confirm` to the replicas that have not confirmed the current round within a
    /// heartbeat interval.
    pub(super) fn resend_confirm(&mut self, out: &mut Vec<Output>) {
        let (now, patience) = (self.now, self.config.settings.heartbeat);
        let RoleState::Leading(leader) = &mut self.role else {
            return;
        };
        let ballot = leader.ballot();
        let reads = &mut leader.reads;
        if reads.begun == reads.confirmed || now.since(reads.asked) < patience {
            return;
        }
        reads.asked = now;
        let (by, round) = (reads.by, reads.begun);
        let message = Message::Confirm { ballot, round };
        for (position, replica_id) in self.configuration().replica_ids().iter().enumerate() {
            if !by.contains(position) {
                self.send(*replica_id, &message, out);
            }
        }
    }

    /// Responds to a leader that is checking whether this replica has promised a higher ballot.
    pub(super) fn handle_confirm(
        &mut self,
        from: ReplicaId,
        ballot: Ballot,
        round: u64,
        out: &mut Vec<Output>,
    ) {
        if ballot.replica_id != from || !self.votes() {
            return;
        }
        if ballot < self.next_ballot {
            self.refuse_ballot(from);
            return;
        }
        self.election.leader_heard(ballot, self.now);
        self.restart_election_timer();
        self.send(from, &Message::Confirmed { ballot, round }, out);
    }

    /// Handles a peer's confirmation that, after the round started, it had promised no higher
    /// ballot.
    pub(super) fn handle_confirmed(
        &mut self,
        from: ReplicaId,
        ballot: Ballot,
        round: u64,
        out: &mut Vec<Output>,
    ) {
        let Some(position) = self.configuration().position(from) else {
            return;
        };
        let RoleState::Leading(leader) = &mut self.role else {
            return;
        };
        if ballot != leader.ballot() || round != leader.reads.begun {
            return;
        }
        leader.reads.by.insert(position);
        let by = leader.reads.by;
        if !self.is_quorum(by) {
            return;
        }
        if let RoleState::Leading(leader) = &mut self.role {
            leader.reads.confirmed = round;
        }
        self.begin_round(out);
        self.answer_reads(out);
        self.run_waiting(out);
    }
}
