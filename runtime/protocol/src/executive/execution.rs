//! Executing methods on the leader, one at a time, and batching their results into commands.
//!
//! The *service* is the replicated object whose methods clients call. It may be slow, or hang in a
//! method, so the executor never blocks on it. The executor counts the executions that it has
//! requested, so that a deposed leader rolls back exactly those.
//!
//! The *leader state* is the committed state plus the leader's uncommitted executions. The *window*
//! limits the number and total size of the leader's uncommitted proposals. Queued requests are
//! executed in *request groups*. A request whose precondition fails in the first round of its group
//! is *deferred*, and gets a final attempt in the second round. A *step* is the journal entry that
//! must be committed before a method calls other servers. The *driver* is the kernel or simulator
//! that performs the protocol's I/O and runs methods.
//!
//! A leader *gathers* results while it has uncommitted proposals or further requests, so the batches
//! grow with the load. Otherwise it proposes each result at once.

#[cfg(test)]
mod tests;

use super::command::{Entry, EntryKind};
use super::config::Config;
use super::request_queue::RequestQueue;
use super::{Executive, RoleState};
use crate::sessions::Known;
use crate::{
    Bytes, Execute, Execution, MayServe, Output, Refusal, Request, RequestId, Step, Ticket, Verdict,
};
use cmsl_base::clock::Time;
use cmsl_base::sorted::SortedMap;

/// A leader's uncommitted executions, and the requests waiting to be executed.
#[derive(Debug, Clone, Default)]
pub(super) struct Executor {
    request_queue: RequestQueue,
    executing: Option<Executing>,
    next_ticket: u64,
    /// Finished executions of the current request group that have not been proposed yet.
    batch: Vec<Entry>,
    batch_bytes: usize,
    /// The start time of the current request group.
    group_began: Time,
    /// The time at which the first entry was added to `batch`.
    batch_began: Time,
    /// The `time` that was passed to the last execution in `batch`.
    batch_time: Time,
    /// The highest uncommitted sequence number of each session that has one.
    live: SortedMap<u128, u64>,
    /// The requests whose refusals are not committed yet.
    declining: Vec<RequestId>,
    /// Number of executions by which the service is ahead of the committed log.
    ahead: usize,
}

/// The single execution that the driver is performing.
#[derive(Debug, Clone)]
pub(super) struct Executing {
    ticket: Ticket,
    request: Request,
    time: Time,
    /// A journal step that the execution has submitted and that has not been proposed yet.
    pub(super) step: Option<Step>,
    /// Whether this leader or an earlier one has proposed a step of this request.
    journaled: bool,
    /// Whether the execution is waiting for a step to be committed.
    waits: bool,
    /// The lock that has kept the method from running.
    lock: Option<u64>,
}

/// The decision on how to handle a request.
pub(super) enum Decision {
    Answer(Bytes),
    Refuse(Refusal),
    /// The request is executing or has been executed, and is answered once it is committed.
    Pending,
    /// Earlier requests of the same session must run first.
    Early,
    Run,
}

impl Executor {
    /// Returns the requests that are queued, running or in the next command.
    pub(super) fn request_ids(&self) -> impl Iterator<Item = RequestId> {
        let running = self.executing.iter().map(|it| it.request.id);
        let finished = self.batch.iter().map(|it| it.id);
        self.request_queue.ids().chain(running).chain(finished)
    }

    /// Removes a request from the queue. Returns whether it was there.
    pub(super) fn unqueue(&mut self, id: RequestId) -> bool {
        self.request_queue.remove(id)
    }

    pub(super) fn park(&mut self, ticket: Ticket, lock: u64) {
        if let Some(executing) = self.executing_as(ticket) {
            executing.lock = Some(lock);
        }
    }

    pub(super) fn unpark(&mut self, lock: u64) {
        self.request_queue.unpark(lock);
    }

    /// Returns the number of queued requests.
    pub(super) fn waiting(&self) -> usize {
        self.request_queue.len()
    }

    /// Returns the total size of the queued requests.
    pub(super) fn waiting_bytes(&self) -> usize {
        self.request_queue.bytes()
    }

    /// Returns the number of executions by which the service is ahead of the committed log.
    pub(super) fn uncommitted(&self) -> usize {
        self.ahead
    }

    pub(super) fn next_ticket(&mut self) -> Ticket {
        self.next_ticket += 1;
        Ticket(self.next_ticket)
    }

    /// Returns the number of executions that are not part of a command yet, including the one in
    /// progress.
    pub(super) fn unproposed(&self) -> usize {
        self.batch.len() + usize::from(self.executing.is_some())
    }

    /// Whether finished executions are waiting to be proposed.
    pub(super) fn has_batch(&self) -> bool {
        !self.batch.is_empty()
    }

    /// Returns the next deadline: the time at which a batch stops waiting, or at which the deferred
    /// requests get their final attempt. `room` is whether the
    /// window allows another proposal.
    pub(super) fn deadline(&self, config: &Config, room: bool) -> Time {
        match (&self.executing, self.batch.is_empty()) {
            // With a full window no timer is needed, because the next commit resumes the work.
            (_, false) if !room => Time::NEVER,
            (_, false) => self.batch_began + config.batch_delay,
            (None, _) if self.request_queue.is_first_round_over() => {
                self.group_began + config.group_delay
            }
            (Some(_), true) | (None, _) => Time::NEVER,
        }
    }

    /// Records that an execution by an earlier leader is now part of the leader state.
    pub(super) fn note_uncommitted(&mut self, id: RequestId) {
        self.ahead += 1;
        let live = self.live.entry(id.session).or_default();
        *live = (*live).max(id.sequence);
    }

    /// Records that an execution in the leader state has been committed.
    pub(super) fn note_committed(&mut self, id: RequestId) {
        self.ahead = self.ahead.saturating_sub(1);
        if self.live.get(&id.session) == Some(&id.sequence) {
            self.live.remove(&id.session);
        }
    }

    /// Records that the refusal of a request is part of the leader state.
    pub(super) fn note_declining(&mut self, id: RequestId) {
        self.declining.push(id);
    }

    /// Records that such a refusal is committed, which may let the session's next request run.
    pub(super) fn note_declined(&mut self, id: RequestId) {
        self.declining.retain(|other| *other != id);
        self.request_queue.wake(id.session);
    }

    /// Discards all uncommitted executions. Returns the ids of those that were not part of a
    /// command yet, and of the uncommitted refusals.
    pub(super) fn stop(&mut self) -> Vec<RequestId> {
        let mut ids: Vec<RequestId> = self.batch.drain(..).map(|entry| entry.id).collect();
        ids.extend(self.executing.take().map(|executing| executing.request.id));
        self.batch_bytes = 0;
        self.live.clear();
        ids.append(&mut self.declining);
        self.ahead = 0;
        self.request_queue.abandon_group();
        ids
    }

    fn add_to_batch(&mut self, entry: Entry, executed_at: Time, now: Time) {
        if self.batch.is_empty() {
            self.batch_began = now;
        }
        let live = self.live.entry(entry.id.session).or_default();
        *live = (*live).max(entry.id.sequence);
        self.batch_bytes += entry.size();
        self.batch_time = executed_at;
        self.batch.push(entry);
    }

    /// Takes the finished executions that have not been proposed, and the time of the last one.
    pub(super) fn take_batch(&mut self) -> (Vec<Entry>, Time) {
        self.batch_bytes = 0;
        (std::mem::take(&mut self.batch), self.batch_time)
    }

    /// Returns the execution in progress, if it has this ticket.
    pub(super) fn executing_as(&mut self, ticket: Ticket) -> Option<&mut Executing> {
        let executing = self.executing.as_mut();
        executing.filter(|executing| executing.ticket == ticket)
    }

    /// Takes the step that the execution in progress has submitted. Returns it as an entry,
    /// together with the time of the execution.
    pub(super) fn take_step(&mut self) -> Option<(Entry, Time)> {
        let executing = self.executing.as_mut()?;
        let step = executing.step.take()?;
        let first = !std::mem::replace(&mut executing.journaled, true);
        executing.waits = true;
        let Request {
            id,
            acknowledged,
            call,
        } = &executing.request;
        let call = if first {
            Bytes::clone(call)
        } else {
            Bytes::default()
        };
        let entry = Entry {
            id: *id,
            acknowledged: *acknowledged,
            what: EntryKind::Journal { call, step },
        };
        Some((entry, executing.time))
    }

    /// Records that a step of request `id` is committed. Returns the ticket of the execution that
    /// was waiting for it, if any.
    pub(super) fn step_is_committed(&mut self, id: RequestId) -> Option<Ticket> {
        let executing = self.executing.as_mut()?;
        let waited = executing.request.id == id && std::mem::take(&mut executing.waits);
        waited.then_some(executing.ticket)
    }

    /// Resets the timestamps and, if no execution is in progress, the ticket counter, so that the
    /// model checker treats equivalent states as equal.
    pub(super) fn forget_times(&mut self) {
        (self.group_began, self.batch_began, self.batch_time) =
            (Time::ZERO, Time::ZERO, Time::ZERO);
        if self.executing.is_none() {
            self.next_ticket = 0;
        }
    }

    pub(super) fn in_progress(&self) -> Option<Ticket> {
        self.executing.as_ref().map(|executing| executing.ticket)
    }

    fn is_batch_full(&self, config: &Config) -> bool {
        self.batch.len() >= config.settings.batch_max
            || self.batch_bytes >= config.settings.command_bytes_max
    }
}

impl Executive {
    pub(super) fn handle_request(&mut self, request: Request, out: &mut Vec<Output>) {
        let id = request.id;
        if request.call.len() > self.config.settings.command_bytes_max {
            let why = Refusal::TooLarge;
            out.push(Output::Refused { id, why });
            return;
        }
        let turn = self.turn(id, request.acknowledged);
        let follows = matches!(self.role, RoleState::Following);
        match turn {
            Decision::Answer(reply) => out.push(Output::Reply { id, reply }),
            Decision::Refuse(_) | Decision::Pending | Decision::Early | Decision::Run
                if follows =>
            {
                let hint = self.leader_hint();
                let why = Refusal::Redirect { hint };
                out.push(Output::Refused { id, why });
            }
            Decision::Refuse(why) => out.push(Output::Refused { id, why }),
            Decision::Pending => {}
            Decision::Early | Decision::Run => self.enqueue(request, out),
        }
    }

    /// Queues a request, or refuses it if the queue is full.
    fn enqueue(&mut self, request: Request, out: &mut Vec<Output>) {
        let id = request.id;
        let (count_max, bytes_max) = (
            self.config.settings.waiting_max,
            self.config.settings.waiting_bytes_max,
        );
        let bytes = request.call.len();
        let is_full = |request_queue: &RequestQueue| {
            request_queue.len() >= count_max || request_queue.bytes() + bytes > bytes_max
        };
        let request_queue = &mut self.executor.request_queue;
        if is_full(request_queue) && !request_queue.contains(id) {
            for id in request_queue.drain_stuck() {
                let why = Refusal::Busy;
                out.push(Output::Refused { id, why });
            }
            if is_full(request_queue) {
                let why = Refusal::Busy;
                out.push(Output::Refused { id, why });
                return;
            }
        }
        for id in request_queue.push(request) {
            let why = Refusal::Trimmed;
            out.push(Output::Refused { id, why });
        }
        self.run_waiting(out);
    }

    /// Decides how to handle a request, based on the session table and the uncommitted executions.
    pub(super) fn turn(&self, id: RequestId, acknowledged: u64) -> Decision {
        let executed = match self.sessions.lookup(id, acknowledged) {
            Known::Answered(reply) => return Decision::Answer(reply),
            Known::Trimmed => return Decision::Refuse(Refusal::Trimmed),
            Known::UnknownSession => return Decision::Refuse(Refusal::UnknownSession),
            Known::New { executed } => executed,
        };
        let live = self.executor.live.get(&id.session).copied().unwrap_or(0);
        let executor = &self.executor;
        let executing = executor.executing.as_ref();
        let running = executing.is_some_and(|executing| executing.request.id == id);
        let open = match &self.role {
            RoleState::Leading(leader) => leader.journal.open().is_some_and(|open| open.id == id),
            RoleState::Following | RoleState::Trying(_) => false,
        };
        if id.sequence <= live || running || open || executor.declining.contains(&id) {
            return Decision::Pending;
        }
        // Do not wait for sequence numbers that the client has given up on.
        let before = executed.max(live).max(acknowledged);
        if id.sequence == self.sessions.next_after(id.session, before) {
            Decision::Run
        } else {
            Decision::Early
        }
    }

    /// Processes queued requests for as long as the window has room for commands.
    pub(super) fn run_waiting(&mut self, out: &mut Vec<Output>) {
        loop {
            self.propose_members(out);
            let changes = self.is_about_to_change();
            let RoleState::Leading(leader) = &self.role else {
                return;
            };
            if self.executor.executing.is_some() {
                self.propose_step(out);
                return;
            }
            if leader.reads.is_executing() {
                return;
            }
            let room = leader.has_room(&self.config);
            // A read can run only between two commands, so it ends the batch.
            let has_more = !self.executor.request_queue.is_idle();
            let gathers = (leader.has_proposals() || has_more)
                && !leader.reads.has_arrivals()
                && self.now < self.executor.batch_began + self.config.batch_delay;
            if !changes && self.executor.unproposed() == 0 && self.resume_open(out) {
                return;
            }
            let gives_way =
                self.may_lead() != MayServe::Yes || self.election.handover.is_transferring();
            if changes || gives_way {
                // Finished executions are still proposed, but no new execution starts.
                if room && !self.executor.batch.is_empty() {
                    self.propose_batch(out);
                }
                return;
            }
            let executor = &mut self.executor;
            let group_ended = !executor.request_queue.is_in_group();
            let first_round_over = executor.request_queue.is_first_round_over();
            let is_complete = (group_ended && !gathers) || first_round_over;
            if executor.has_batch() && (is_complete || executor.is_batch_full(&self.config)) {
                if !room {
                    return;
                }
                self.propose_batch(out);
            } else if first_round_over {
                // Wait briefly, because a new request may satisfy a failed precondition.
                let open = self.now < executor.group_began + self.config.group_delay;
                if !open {
                    executor.request_queue.begin_second_round();
                } else if !executor.request_queue.absorb() {
                    self.run_read(out);
                    return;
                }
            } else if group_ended {
                let others = room && !executor.request_queue.is_idle();
                let others_first = others && self.reads_had_their_turn();
                if !others_first && self.run_read(out) {
                    return;
                }
                if !others {
                    return;
                }
                self.executor.group_began = self.now;
                self.executor.request_queue.begin_group();
            } else {
                self.next_turn(out);
            }
        }
    }

    /// Processes the next request of the current request group.
    fn next_turn(&mut self, out: &mut Vec<Output>) {
        let Some(request) = self.executor.request_queue.next() else {
            return;
        };
        let (id, acknowledged) = (request.id, request.acknowledged);
        match self.turn(id, acknowledged) {
            Decision::Early => self.executor.request_queue.skip(),
            // A declined request may have used up the slot of its successor.
            Decision::Pending => {
                self.executor.request_queue.take();
                self.executor.request_queue.wake(id.session);
            }
            Decision::Answer(reply) => {
                self.executor.request_queue.take();
                self.executor.request_queue.wake(id.session);
                out.push(Output::Reply { id, reply });
            }
            Decision::Refuse(why) => {
                self.executor.request_queue.take();
                out.push(Output::Refused { id, why });
            }
            Decision::Run => {
                if let Some(request) = self.executor.request_queue.take() {
                    self.execute(request, out);
                }
            }
        }
    }

    pub(super) fn execute(&mut self, request: Request, out: &mut Vec<Output>) {
        let RoleState::Leading(leader) = &self.role else {
            return;
        };
        self.check(
            self.executor.executing.is_none(),
            "only one execution is in progress at a time",
        );
        let journaled = self.journaled_for(request.id);
        let again = leader
            .journal
            .open()
            .is_some_and(|open| open.id == request.id);
        let time = leader.tail_time();
        let ticket = self.executor.next_ticket();
        out.push(Output::Execute(Execute {
            ticket,
            id: request.id,
            call: Bytes::clone(&request.call),
            time,
            journaled,
            stamped: None,
        }));
        self.executor.ahead += 1;
        self.executor.executing = Some(Executing {
            ticket,
            request,
            time,
            step: None,
            journaled: again,
            waits: false,
            lock: None,
        });
    }

    pub(super) fn handle_executed(
        &mut self,
        ticket: Ticket,
        execution: Execution,
        out: &mut Vec<Output>,
    ) {
        // Ignore the result of an execution that has already been rolled back.
        let Some(done) = self
            .executor
            .executing
            .take_if(|executing| executing.ticket == ticket)
        else {
            return;
        };
        let (id, session) = (done.request.id, done.request.id.session);
        let size = execution.delta.len() + execution.reply.len();
        // An execution that has called other servers cannot be rolled back. It is therefore neither
        // retried after a failed precondition nor refused for its size.
        let again = !done.journaled && !self.executor.request_queue.is_final();
        if let Some(lock) = done.lock.filter(|_| !done.journaled) {
            self.undo_newest(out);
            self.executor.request_queue.park(done.request, lock);
        } else if execution.verdict == Verdict::PreconditionFailed && again {
            self.undo_newest(out);
            self.executor.request_queue.defer(done.request);
        } else if size > self.config.settings.answer_bytes_max() && !done.journaled {
            self.undo_newest(out);
            let why = Refusal::TooLarge;
            out.push(Output::Refused { id, why });
        } else {
            let entry = Entry {
                id,
                acknowledged: done.request.acknowledged,
                what: EntryKind::Done {
                    reply: execution.reply,
                    delta: execution.delta,
                },
            };
            self.executor.add_to_batch(entry, done.time, self.now);
            self.executor.request_queue.wake(session);
        }
        self.run_waiting(out);
    }

    /// Rolls back the execution that has just finished.
    fn undo_newest(&mut self, out: &mut Vec<Output>) {
        self.check(
            self.executor.ahead > 0,
            "there is an execution to roll back",
        );
        out.push(Output::Undo);
        self.executor.ahead = self.executor.ahead.saturating_sub(1);
    }

    /// Proposes the finished executions as one command.
    fn propose_batch(&mut self, out: &mut Vec<Output>) {
        let (entries, time) = self.executor.take_batch();
        self.propose(entries, time, out);
    }

    /// Enforces the deadlines: finished executions stop waiting for a slow one, and deferred
    /// requests stop waiting for new arrivals.
    pub(super) fn tick_execution(&mut self, out: &mut Vec<Output>) {
        let RoleState::Leading(leader) = &self.role else {
            return;
        };
        let room = leader.has_room(&self.config);
        let reads = leader.reads.is_executing();
        if reads || self.executor.deadline(&self.config, room) > self.now {
            return;
        }
        if self.executor.executing.is_some() {
            self.propose_batch(out);
        } else {
            self.run_waiting(out);
        }
    }

    /// Refuses all queued requests, with a hint about the leader.
    pub(super) fn refuse_waiting(&mut self, out: &mut Vec<Output>) {
        let hint = self.leader_hint();
        let why = Refusal::Redirect { hint };
        let ids = self.executor.request_queue.drain();
        out.extend(ids.into_iter().map(|id| Output::Refused { id, why }));
    }
}
