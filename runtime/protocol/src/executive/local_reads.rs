//! Local reads, which a replica answers from its own state without a message to the others.
//!
//! A client sends the last command that it knows to be committed, and the read must see that command.
//! A follower often has the command only as a vote, because it learns of a commit after the client.
//! It then takes the client's word for the commit.
//!
//! The service of a follower or a candidate holds only committed commands, so it replies as soon as
//! the method has finished. The leader's service is ahead of the log. The leader therefore passes its
//! local reads to the module `reads`, which holds a reply back until its state is committed.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use super::command::Command;
use super::message::Frontier;
use super::reads::Freshness;
use super::{Executive, Role};
use crate::{CommitPoint, Execution, Output, Refusal, Request, RequestId, Ticket, Verdict};

/// The local reads of a replica that is not the leader.
#[derive(Debug, Clone, Default)]
pub(super) struct LocalReads {
    waiting: VecDeque<Request>,
    /// Total size of the calls in `waiting`, in bytes.
    bytes: usize,
    executing: Option<Executing>,
}

#[derive(Debug, Clone)]
struct Executing {
    ticket: Ticket,
    id: RequestId,
    /// Whether the method tried to call another server, which a read must not do.
    calls: bool,
}

impl LocalReads {
    /// Returns the number of unanswered reads.
    pub(super) fn len(&self) -> usize {
        self.waiting.len() + usize::from(self.executing.is_some())
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Records that the method of an execution is about to call other servers.
    pub(super) fn note_step(&mut self, ticket: Ticket) {
        if let Some(read) = &mut self.executing {
            read.calls |= read.ticket == ticket;
        }
    }

    fn pop(&mut self) -> Option<Request> {
        let request = self.waiting.pop_front()?;
        self.bytes -= request.call.len();
        Some(request)
    }
}

impl Command {
    /// Command ids are used again after a restore, so the fingerprint also covers the requests.
    fn fingerprint(&self) -> u64 {
        let ballots = [self.id.ballot, self.precedent.ballot].into_iter();
        let ballots = ballots.flat_map(|ballot| [ballot.round, ballot.replica_id.0.into()]);
        let requests = self.entries.iter().map(|entry| entry.id);
        let requests = requests.flat_map(|id| [id.session as u64, id.sequence]);
        CommitPoint::fingerprint(ballots.chain(requests))
    }
}

impl Executive {
    pub(super) fn last_commit_point(&self) -> CommitPoint {
        let log_index = self.last_committed();
        CommitPoint {
            log_index,
            fingerprint: self.committed(log_index).map(|last| last.fingerprint()),
        }
    }

    pub(super) fn handle_local_read(
        &mut self,
        request: Request,
        after: CommitPoint,
        out: &mut Vec<Output>,
    ) {
        self.commit_votes_up_to(after, out);
        if !self.votes() || self.is_catching_up() || self.last_committed() < after.log_index {
            return self.handle_read(request, Freshness::Latest, out);
        }
        if self.role() == Role::Leading {
            return self.handle_read(request, Freshness::Local, out);
        }
        let (reads, bytes) = (&self.local_reads, request.call.len());
        if let Some(why) = self.refusal_of_read(bytes, reads.len(), reads.bytes) {
            let id = request.id;
            return out.push(Output::Refused { id, why });
        }
        self.local_reads.bytes += bytes;
        self.local_reads.waiting.push_back(request);
    }

    /// Commits the commands up to `point`, if this replica has voted for exactly those.
    fn commit_votes_up_to(&mut self, point: CommitPoint, out: &mut Vec<Output>) {
        let voted = self.prev_vote.get(&point.log_index);
        let voted = voted.filter(|vote| Some(vote.command.fingerprint()) == point.fingerprint);
        let frontier = voted.map(|vote| Frontier {
            log_index: point.log_index,
            id: vote.command.id,
        });
        if let Some(frontier) = frontier.filter(|it| self.votes_up_to(*it).is_some()) {
            self.handle_success(self.config.replica_id, frontier, out);
        }
    }

    /// Whether the replica lacks committed commands, and is connected to replicas that can serve the
    /// read better.
    fn is_catching_up(&self) -> bool {
        self.catch_up.behind(self.last_committed()) > 0
            && self.is_quorum(self.election.connected(&self.config, self.now))
    }

    /// Starts the next local read, unless one is running.
    pub(super) fn run_local_read(&mut self, out: &mut Vec<Output>) {
        while self.local_reads.executing.is_none()
            && let Some(request) = self.local_reads.pop()
        {
            if self.role() == Role::Leading {
                self.handle_read(request, Freshness::Local, out);
                continue;
            }
            self.check(
                self.executor.uncommitted() == 0,
                "a local read sees only committed commands",
            );
            let (ticket, id) = (self.executor.next_ticket(), request.id);
            self.local_reads.executing = Some(Executing {
                ticket,
                id,
                calls: false,
            });
            out.extend(Output::read(ticket, id, request.call, self.log.last_time()));
        }
    }

    /// Handles a finished execution if it is a local read. Returns whether it was.
    pub(super) fn handle_local_read_executed(
        &mut self,
        ticket: Ticket,
        execution: &Execution,
        out: &mut Vec<Output>,
    ) -> bool {
        let executing = &mut self.local_reads.executing;
        let Some(Executing { id, calls, .. }) = executing.take_if(|read| read.ticket == ticket)
        else {
            return false;
        };
        let why = if execution.verdict == Verdict::Raised && execution.reply.is_empty() {
            // The driver has skipped the execution, because its program must not execute methods.
            let hint = self.leader_hint();
            Some(Refusal::Redirect { hint })
        } else {
            self.refusal_of_reply(execution, calls)
        };
        let reply = execution.reply.clone();
        out.push(
            why.map_or(Output::Reply { id, reply }, |why| Output::Refused {
                id,
                why,
            }),
        );
        true
    }
}
