//! The commands of atomic blocks, at a home and at a participant.
//!
//! A block without participants commits in its `Begin`. Otherwise that stores a record, each participant
//! executes a `Prepare`, the home a `Decide` or an `Abort`, and each participant a `Finish`. Only
//! participants hold locks.

mod certify;
mod inquiry;

use super::Replica;
use super::repetitions::Expected;
use super::waiting::unique_number;
use crate::agenda::{BlockChange, Change, Lock, Progress, Queue, Record, WAITING_MAX};
use crate::call::{bad_cast, exhausted, misread};
use crate::replies::Reply;
use crate::{Environment, Execution, Verdict, parameters, raised};
use certify::conflict;
use cmsl_base::wire::{Reader, Wire};
use cmsl_client::call::RESULT;
use cmsl_client::call::atomic::{
    Age, BEGIN, Begin, BlockId, NEEDS_REFRESH, NOT_STORED, Part, Prepare, STEP, Step, StepResult,
    Tried, read_arguments,
};
use cmsl_client::call::queued::{QUEUE_IS_FULL, Standing};
use std::sync::Arc;

/// The message for a block whose home is being deleted.
const CLOSED: &str = "the server has been deleted";

/// Stands for a lock while a call waits for the decisions of its own server.
const DECISIONS: u64 = u64::MAX;

/// The locks that an execution has met or released. Each lock is named by a token of its key.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct LockEvents {
    /// The call has not run, and must be repeated after this lock has been released.
    pub awaited: Option<u64>,
    pub released: Vec<u64>,
}

/// The reply that a `Decide` stores under the request id of its block.
pub(super) struct DecidedReply {
    request: (u128, u64),
    result_type: String,
    execution: Execution,
}

impl DecidedReply {
    /// Prefixes the reply to the delta of the command.
    pub(super) fn add_to(mut self, command: &mut Execution) -> Reply {
        self.execution.delta = std::mem::take(&mut command.delta);
        let reply = match self.execution.verdict {
            Verdict::Completed => {
                Reply::add_typed(&mut self.execution, self.request, &self.result_type)
            }
            _ => Reply::add_to(&mut self.execution, self.request),
        };
        command.delta = self.execution.delta;
        reply
    }
}

/// Returns the result type in a `Begin`.
pub(super) fn result_type(call: &[u8]) -> Option<&str> {
    Reader::new(call.strip_prefix(&BEGIN.to_le_bytes())?)
        .str()
        .ok()
}

/// Marks the stored result of a block. It does not record whether a participant has `reads any`.
pub(super) fn ask_for_refresh(reply: &mut Vec<u8>) {
    if reply.first() == Some(&RESULT) {
        reply.insert(0, NEEDS_REFRESH);
    }
}

fn keys_of(part: &Part) -> Vec<Queue> {
    let mut keys = Vec::from_iter(part.calls.iter().map(|it| Queue::of_call(&it.bytes)));
    keys.sort_unstable();
    keys.dedup();
    keys
}

fn verdict_of(outcome: &[u8]) -> Verdict {
    match outcome.first() {
        Some(&RESULT) => Verdict::Completed,
        _ => Verdict::Raised,
    }
}

/// Returns the reply of a server that no block can call because of its protocol.
pub(crate) fn wrong_protocol(class: &str) -> Vec<u8> {
    let why = format!(
        "an atomic block cannot call this server of class `{class}`: it needs protocol executive, \
         in a cluster that is not Byzantine"
    );
    bad_cast(&why)
}

impl Replica {
    /// Executes a call for which `is_of_block` holds. Also returns the keys that it has changed for good.
    pub(super) fn execute_block(
        &mut self,
        method: u64,
        call: &[u8],
        environment: &Environment,
    ) -> (Execution, Vec<Queue>) {
        let mut changed = Vec::new();
        let execution = match method {
            _ if !environment.takes_blocks => Ok(self.refused_with(wrong_protocol(self.class.name))),
            _ if !self.is_current() => Ok(self.refused_with(raised(
                "atomic blocks need cluster version 4; upgrade all hosts, and run `kernel finalize`",
            ))),
            STEP => read_arguments(call).map(|step| {
                let (delta, result) = self.step(step, &mut changed, environment);
                let mut reply = vec![RESULT];
                reply.extend(result.to_bytes());
                Execution::completed(delta, reply)
            }),
            _ if let Some(why) = self.obstacle_to_blocks(environment) => Ok(self.refused_with(why)),
            BEGIN => read_arguments(call).map(|it| self.begin(it, call, &mut changed, environment)),
            _ => read_arguments(call).map(|trial| self.try_calls(&trial, environment)),
        };
        let execution = execution.unwrap_or_else(|why| {
            let raised = misread(&why.to_string());
            self.refused_with(crate::call::encode_raised(&raised, self.dispatch.context()))
        });
        (execution, changed)
    }

    /// A method that calls a server could wait for a lock while it holds up the `Decide` that frees it.
    fn obstacle_to_blocks(&self, environment: &Environment) -> Option<Vec<u8>> {
        let why = match self.heap().root() {
            _ if self.may_wait_for_lock(environment) => "it has a method that uses other servers",
            None => "the server has not been constructed",
            Some(_) => return None,
        };
        let why = format!(
            "an atomic block cannot call `{}`, because {why}",
            self.class.name
        );
        Some(bad_cast(&why))
    }

    fn may_wait_for_lock(&self, environment: &Environment) -> bool {
        environment.connector.is_some() && !self.class.waits_for_no_lock
    }

    /// Returns an execution in place of a call, if an edit has given a home such methods, and it has yet to
    /// abort its blocks.
    pub(super) fn await_decisions(&mut self, environment: &Environment) -> Option<Execution> {
        let agenda = self.agendas.live();
        let mut undecided = agenda
            .filter(|_| self.may_wait_for_lock(environment))?
            .undecided();
        undecided.next()?;
        drop(undecided);
        self.lock_events.awaited = Some(DECISIONS);
        Some(self.refused_with(raised("the server has undecided atomic blocks")))
    }

    /// Returns an execution that changes nothing, and leaves its request id unused.
    fn refused_with(&mut self, reply: Vec<u8>) -> Execution {
        self.heap_mut().push_empty_record();
        self.has_refused = true;
        Execution::raised(reply)
    }

    /// Returns an execution in place of a call of these keys, if one is locked.
    pub(super) fn await_locks(&mut self, keys: &[Queue]) -> Option<Execution> {
        let agenda = self.agendas.live().filter(|it| it.has_locks())?;
        let locked = keys.iter().find(|key| agenda.lock_on(**key).is_some())?;
        self.lock_events.awaited = Some(locked.token());
        Some(self.refused_with(raised("an atomic block has locked the server")))
    }

    /// Lets a step wait for the locks on these keys only if it is older than all their holders, so that no
    /// cycle can form.
    fn compete(&self, keys: &[Queue], age: Age) -> Result<(), StepResult> {
        let agenda = self.agendas.live();
        let locks = keys
            .iter()
            .filter_map(|key| Some((key, agenda?.lock_on(*key)?)));
        match locks.min_by_key(|(_, lock)| lock.age) {
            None => Ok(()),
            Some((key, oldest)) if age < oldest.age => Err(StepResult::Wait(key.token())),
            Some(_) => Err(StepResult::No(conflict())),
        }
    }

    /// Aborts a block that would run methods before a migration. It must not wait, because it may hold
    /// locks for which the migration of another server waits.
    fn yield_to_migration(&self) -> Result<(), StepResult> {
        match self.is_unmigrated() {
            true => Err(StepResult::No(conflict())),
            false => Ok(()),
        }
    }

    fn try_calls(&mut self, trial: &Part, environment: &Environment) -> Execution {
        let tried = self.certify(trial, None, environment).map(|mut executed| {
            self.undo_calls(&mut executed);
            let tried: Tried = (executed.time, executed.reply.unwrap_or_default());
            [vec![RESULT], tried.to_bytes()].concat()
        });
        // Nobody may rely on a trial, so its time needs no bound in the state.
        self.dispatch.context_mut().take_latest_time();
        match tried {
            Ok(reply) => self.nothing(reply),
            Err(outcome) => self.refused_with(outcome),
        }
    }

    fn begin(
        &mut self,
        begin: Begin,
        call: &[u8],
        changed: &mut Vec<Queue>,
        environment: &Environment,
    ) -> Execution {
        if begin.outcome == NOT_STORED {
            let (agenda, id) = (self.agendas.live(), environment.request_id);
            let may_commit = agenda.is_some_and(|it| it.undecided().any(|it| it == id));
            return self.refused_with(if may_commit {
                conflict()
            } else {
                begin.outcome
            });
        }
        if begin.participants.is_empty() {
            return self.await_locks(&keys_of(&begin.home)).unwrap_or_else(|| {
                (self.commit_own_part(&begin, None, changed, environment))
                    .unwrap_or_else(|outcome| self.refused_with(outcome))
            });
        }
        let agenda = self.agendas.live();
        if agenda.is_some_and(|it| it.is_closed()) {
            return self.refused_with(raised(CLOSED));
        }
        if begin
            .participants
            .iter()
            .any(|it| it.server == environment.server)
        {
            return self.refused_with(raised("the home of a block is among its participants"));
        }
        let Some(next) = agenda.map_or(Some(1), |it| it.admit_block(&begin)) else {
            let why = format!(
                "{}: {WAITING_MAX} atomic blocks {QUEUE_IS_FULL}",
                self.class.name
            );
            return self.refused_with(exhausted(&why));
        };
        let number = unique_number(next, environment);
        let progress = Progress::Undecided {
            begin: Box::new(begin),
            request: (environment.request_id).map(|id| (id, parameters::fingerprint(call))),
        };
        self.change_blocks(BlockChange::Record(Arc::new(Record { number, progress })));
        let queued = self.nothing(Standing::Queued(number).to_reply());
        // The decision stores the reply.
        self.has_refused = true;
        queued
    }

    /// Certifies and applies the home's part. The reply is the outcome of the block.
    fn commit_own_part(
        &mut self,
        begin: &Begin,
        returned: Option<Vec<u8>>,
        changed: &mut Vec<Queue>,
        environment: &Environment,
    ) -> Result<Execution, Vec<u8>> {
        let mut executed = self.certify(&begin.home, None, environment)?;
        if begin.discards {
            self.undo_calls(&mut executed);
        }
        let delta = self.keep_calls(&mut executed);
        if !delta.is_empty() {
            *changed = keys_of(&begin.home);
        }
        let returned = executed.reply.or(returned).filter(|_| !begin.discards);
        let reply = returned.unwrap_or_else(|| begin.outcome.clone());
        Ok(Execution {
            delta,
            verdict: verdict_of(&reply),
            reply,
        })
    }

    fn change_blocks(&mut self, change: BlockChange) {
        self.agendas.change(Change::Block(change));
    }

    /// Returns the delta and the result of a step.
    fn step(
        &mut self,
        step: Step,
        changed: &mut Vec<Queue>,
        environment: &Environment,
    ) -> (Vec<u8>, StepResult) {
        let agenda = self.agendas.live().cloned().unwrap_or_default();
        if self.may_wait_for_lock(environment) {
            self.lock_events.released.push(DECISIONS);
        }
        let result = match step {
            Step::Prepare(prepare) => match self.prepare(&prepare, environment) {
                Ok(prepared) => return prepared,
                Err(result) => result,
            },
            Step::Finish {
                block,
                floor,
                commits,
            } => {
                if agenda.lock_of(block).is_some_and(|it| it.is_reserved) {
                    self.heap_mut().push_empty_record();
                    return (Vec::new(), StepResult::No(Vec::new()));
                }
                if agenda.floor_of(block.0) < floor.number {
                    self.change_blocks(BlockChange::Floor(block.0, floor));
                }
                return self.finish_block(block, commits, changed, environment);
            }
            Step::Impose { block, commits } => {
                return self.finish_block(block, commits, changed, environment);
            }
            Step::ListOverdue(home) => self.list_overdue(home, environment),
            Step::Inquire(blocks) => self.inquire(&blocks, environment),
            Step::Reserve(blocks) => {
                self.reserve_locks(blocks.iter().filter_map(|it| agenda.lock_of(*it)), true);
                self.inquire(&blocks, environment)
            }
            Step::Release(homes) => {
                let locks = agenda.locks().filter(|it| homes.contains(&it.block.0));
                self.reserve_locks(locks, false);
                StepResult::Done
            }
            Step::Decide {
                number,
                returned,
                needs_refresh,
            } => match self.decide(number, returned, needs_refresh, changed, environment) {
                Ok(delta) => return (delta, StepResult::Done),
                Err(StepResult::No(outcome)) => self.abort(number, &outcome),
                Err(result) => result,
            },
            Step::Abort { number, outcome } => self.abort(number, &outcome),
            Step::Forget(mut numbers) => {
                numbers.retain(|it| !agenda.is_undecided(*it));
                self.change_blocks(BlockChange::Forget(numbers));
                StepResult::Done
            }
            Step::Close => {
                self.change_blocks(BlockChange::Close);
                StepResult::Done
            }
        };
        self.heap_mut().push_empty_record();
        (Vec::new(), result)
    }

    /// Pushes no undo record if it fails.
    fn prepare(
        &mut self,
        prepare: &Prepare,
        environment: &Environment,
    ) -> Result<(Vec<u8>, StepResult), StepResult> {
        let (block, keys) = (prepare.block, keys_of(&prepare.part));
        if let Some(agenda) = self.agendas.live() {
            if let Some(lock) = agenda.lock_of(block) {
                return Err(StepResult::Yes(lock.returned.clone()));
            }
            if agenda.is_finished(block) {
                return Err(StepResult::Done);
            }
        }
        if let Some(outcome) = self.obstacle_to_blocks(environment) {
            return Err(StepResult::No(outcome));
        }
        self.yield_to_migration()?;
        self.compete(&keys, prepare.age)?;
        let certified = self.certify(&prepare.part, Some(block), environment);
        let mut executed = certified.map_err(StepResult::No)?;
        let returned = executed.reply.take();
        if prepare.discards {
            self.undo_calls(&mut executed);
        }
        let lock = Lock {
            block,
            others: prepare.others.clone(),
            age: prepare.age,
            since: environment.now,
            keys: keys.iter().map(|it| it.token()).collect(),
            timers: self.postpone_timers(&executed),
            returned: returned.clone(),
            is_reserved: false,
        };
        let delta = self.keep_calls(&mut executed);
        self.change_blocks(BlockChange::Lock(Arc::new(lock)));
        Ok((delta, StepResult::Yes(returned)))
    }

    fn finish_block(
        &mut self,
        block: BlockId,
        commits: bool,
        changed: &mut Vec<Queue>,
        environment: &Environment,
    ) -> (Vec<u8>, StepResult) {
        let lock = self.agendas.live().and_then(|it| it.lock_of(block));
        let keys = lock.iter().flat_map(|it| &it.keys);
        // Waiting calls must see the block before a later call changes its keys again.
        if commits && !self.may_wait_for_lock(environment) {
            changed.extend(keys.clone().map(|it| Queue::of_token(*it)));
        }
        self.lock_events.released.extend(keys);
        self.change_blocks(BlockChange::Finish(block, commits));
        let delta = self.heap_mut().release_images(block, !commits);
        self.check_transaction(&delta);
        (delta, StepResult::Done)
    }

    /// Returns the delta if the block commits. Otherwise it pushes no undo record.
    fn decide(
        &mut self,
        number: u64,
        returned: Option<Vec<u8>>,
        needs_refresh: bool,
        changed: &mut Vec<Queue>,
        environment: &Environment,
    ) -> Result<Vec<u8>, StepResult> {
        let record = self
            .agendas
            .live()
            .and_then(|it| it.record(number))
            .cloned();
        let Some(Progress::Undecided { begin, request }) = record.as_ref().map(|it| &it.progress)
        else {
            return Err(StepResult::Done);
        };
        // Another attempt with the same request id may have committed since this one began.
        let expected = Expected::Type(Some(&begin.result_type));
        if let Some(mut stored) =
            request.and_then(|(id, call)| self.stored_reply(id, call, expected))
        {
            ask_for_refresh(&mut stored.reply);
            self.finish(number, stored.verdict, &stored.reply);
            return Err(StepResult::Done);
        }
        if let Some(outcome) = self.obstacle_to_blocks(environment) {
            return Err(StepResult::No(outcome));
        }
        self.yield_to_migration()?;
        self.compete(&keys_of(&begin.home), begin.age)?;
        let committed = self.commit_own_part(begin, returned, changed, environment);
        let mut execution = committed.map_err(StepResult::No)?;
        self.change_blocks(BlockChange::Commit(number));
        let prefix = Vec::from_iter(needs_refresh.then_some(NEEDS_REFRESH));
        self.finish(
            number,
            execution.verdict,
            &[&*prefix, &execution.reply].concat(),
        );
        let delta = std::mem::take(&mut execution.delta);
        self.decided_reply = request.map(|request| DecidedReply {
            request,
            result_type: begin.result_type.clone(),
            execution,
        });
        Ok(delta)
    }

    fn abort(&mut self, number: u64, outcome: &[u8]) -> StepResult {
        if self
            .agendas
            .live()
            .is_some_and(|it| it.is_undecided(number))
        {
            self.finish(number, Verdict::Raised, outcome);
        }
        StepResult::Done
    }
}
