//! A replica's part in the rounds of `protocol backoff`: pending calls, answers and replies.

use cmsl_base::sorted::SortedMap;
use std::time::Duration;

use super::executor::{answer, outcome_in};
use super::storage::{Record, Save};
use super::terms::Report;
use super::{Bft, Deferred};
use crate::backoff::{Acceptor, Answer, BYTES_MAX, Question, State};
use crate::sessions::Sessions;
use crate::{Bytes, Output, Refusal, ReplicaId, Request, RequestId};
use cmsl_base::clock::Time;
use cmsl_base::wire::Wire;

/// Maximum number and total size of the pending calls, which all go into one answer.
const PENDING_MAX: (usize, usize) = (1024, 8 * BYTES_MAX);
/// Time after which a pending call is dropped. A caller that is still waiting sends it again.
const EXPIRY: Duration = Duration::from_secs(10);
/// Size of the stored promises at which a snapshot replaces them.
const STORED_BYTES_MAX: usize = 4 << 20;

#[derive(Debug, Clone, Default)]
pub(super) struct Rounds {
    pub acceptor: Acceptor,
    /// Version 0 of the acceptor's term, once the executor has it.
    first: Option<State>,
    /// The pending calls, each with the time of its arrival.
    pending: SortedMap<RequestId, (Request, Time)>,
    /// The committed state that the service holds. `None` if it holds the executor's.
    installed: Option<State>,
    /// Approximate size of the promises that were stored since the last snapshot.
    stored_bytes: usize,
    /// The term that a backup wants to end.
    pub wanted_seal: Option<u64>,
    /// The reports of this term, with the states that they name.
    pub reports: SortedMap<ReplicaId, (Report, Vec<State>)>,
    pub next_report: Time,
}

impl Rounds {
    /// Returns the number and the total size of the pending calls.
    pub fn size(&self) -> (usize, usize) {
        let calls = self.pending.values().map(|(it, _)| it.call.len());
        (self.pending.len(), calls.sum())
    }
}

impl Bft {
    /// Returns the latest state that is committed at this replica, if no entry includes it.
    fn committed_in_term(&self) -> Option<&State> {
        let (term, acceptor) = (self.executor.executed.term?, &self.rounds.acceptor);
        let is_current = acceptor.term == term.number && self.has_state();
        acceptor.committed().filter(|_| is_current)
    }

    /// Returns the session table of the latest committed state.
    pub(super) fn sessions(&self) -> &Sessions {
        let committed = self.committed_in_term();
        committed.map_or(&self.executor.executed.sessions, State::sessions)
    }

    /// Returns the number of rounds that the service's state includes, with the constructor as the first.
    /// Returns `None` if the log orders the calls.
    pub(super) fn committed_rounds(&self) -> Option<u64> {
        let (executed, installed) = (&self.executor.executed, self.rounds.installed.as_ref());
        let rounds = installed.map_or(executed.term?.earlier_rounds, State::rounds);
        Some(rounds.saturating_add(executed.is_constructed.into()))
    }

    /// Keeps a call until a client has executed it. `is_permitted` is whether its sender may make it.
    pub(super) fn add_pending(
        &mut self,
        request: Request,
        is_permitted: bool,
    ) -> Result<(), Refusal> {
        if request.call.len() > BYTES_MAX {
            return Err(Refusal::TooLarge);
        }
        let (id, (count, bytes)) = (request.id, self.rounds.size());
        let (pending, sequence) = (&self.rounds.pending, id.sequence.saturating_sub(1));
        // A call without its predecessor would only take up room.
        let is_next = sequence
            <= self
                .sessions()
                .executed(id.session)
                .max(request.acknowledged)
            || pending.contains_key(&RequestId { sequence, ..id });
        let has_room = count < PENDING_MAX.0 && bytes < PENDING_MAX.1;
        if !is_permitted || !is_next || !(has_room || pending.contains_key(&id)) {
            return Err(Refusal::Busy);
        }
        self.rounds.pending.insert(id, (request, self.now));
        Ok(())
    }

    pub(super) fn expire_pending(&mut self, out: &mut Vec<Output>) {
        let pending = &mut self.rounds.pending;
        let old = pending.extract(&|(_, since)| self.now.since(*since) > EXPIRY);
        out.extend(old.map(|(id, _)| answer(id, Err(Refusal::Busy))));
    }

    /// Answers the question of a client, once the promise in the answer is durable.
    pub(super) fn handle_question(&mut self, request: &Request, out: &mut Vec<Output>) {
        let is_open = self.own_term().is_some_and(|term| term.is_open())
            && self.config.build == self.configuration.build
            && self.checkpoints.wrong_at().is_none();
        let question = Question::from_bytes(&request.call).ok();
        let question = question.filter(|it| match it {
            Question::Get(epoch, _) => *epoch == self.voting.epoch,
            Question::Propose(..) | Question::Commit(..) => true,
        });
        let (time, rounds) = (self.clock(), &mut self.rounds);
        let pending = || rounds.pending.values().map(|(it, _)| it.clone()).collect();
        let response = match question.zip(rounds.first.as_ref()).filter(|_| is_open) {
            Some((question, first)) => rounds.acceptor.answer(question, first, time, pending),
            None => Answer::Unavailable,
        };
        if matches!(response, Answer::Got { .. } | Answer::Accepted) {
            self.save_acceptor(out);
        }
        // The replies go first, so that a client has its own when its round is done.
        self.follow_rounds(out);
        let reply = Bytes::from(response.to_bytes());
        self.stable.hold(Deferred::Answer(request.id, reply));
    }

    fn save_acceptor(&mut self, out: &mut Vec<Output>) {
        let states = self.rounds.acceptor.states();
        self.rounds.stored_bytes += states.iter().map(State::size).sum::<usize>();
        self.stable
            .write(&Record::Acceptor(self.rounds.acceptor.clone()));
        if self.rounds.stored_bytes >= STORED_BYTES_MAX {
            self.rounds.stored_bytes = 0;
            self.save_snapshot(Save::Concurrently, out);
        }
    }

    /// Begins the term that the executor has reached, gives the service the latest committed state,
    /// and replies to the pending calls that it includes.
    pub(super) fn follow_rounds(&mut self, out: &mut Vec<Output>) {
        let (executor, rounds) = (&self.executor, &mut self.rounds);
        let Some(term) = executor.executed.term else {
            return;
        };
        if term.number > rounds.acceptor.term {
            *rounds = Rounds {
                acceptor: Acceptor::first(term.number),
                pending: std::mem::take(&mut rounds.pending),
                ..Rounds::default()
            };
        }
        if rounds.first.is_none() && term.number == rounds.acceptor.term {
            let sessions = || executor.executed.sessions.clone();
            let first = |service| State::first(term.earlier_rounds, sessions(), service);
            rounds.first = executor.constructed_state().map(first);
        }
        let committed = self.committed_in_term().cloned();
        let committed = committed.filter(|_| self.rounds.first.is_some());
        let installed = self.rounds.installed.as_ref().map(State::stamp);
        if let Some(state) = committed.filter(|it| Some(it.stamp()) != installed) {
            self.rounds.installed = Some(state.clone());
            out.push(Output::Install {
                log_index: self.executor.index(),
                state: state.service().clone(),
            });
        }
        // A state is committed anywhere only when a quorum has it, so this copy need not be durable.
        let outcome = |(id, (request, _)): (&RequestId, &(Request, Time))| {
            Some((*id, outcome_in(self.sessions(), request)?))
        };
        let finished: Vec<_> = self.rounds.pending.iter().filter_map(outcome).collect();
        for (id, outcome) in finished {
            self.rounds.pending.remove(&id);
            out.push(answer(id, outcome));
        }
    }

    /// Forgets what was derived from the executor's state, which a snapshot has replaced.
    pub(super) fn reload_rounds(&mut self) {
        (self.rounds.first, self.rounds.installed) = (None, None);
    }
}
