//! Executes the calls that an atomic block makes to this server, and compares their replies.
//!
//! Each call is a transaction of its own, so an exception that the block has caught rolls back only that call.

use crate::agenda::{Change, Mark};
use crate::call::{bad_cast, exhausted};
use crate::header::FROZEN_BEYOND;
use crate::server::{Caller, Replica};
use crate::{EFFECT_BYTES_MAX, Environment, Verdict};
use cmsl_client::call::atomic::{BYTES_MAX, BlockId, Expected, InnerCall, Part};
use cmsl_client::call::queued::Standing;

/// Maximum size of the changes of one part. The rest of a command is for the calls that they wake.
const CHANGES_BYTES_MAX: usize = EFFECT_BYTES_MAX / 2;

/// The calls of a part, which have been executed. They must be kept or undone.
pub(super) struct Executed {
    mark: Mark,
    /// The deltas of the calls that have changed objects. Each has an undo record in the heap.
    deltas: Vec<Vec<u8>>,
    pub time: i64,
    /// The reply to the call that is returned or tried.
    pub reply: Option<Vec<u8>>,
}

pub(super) fn conflict() -> Vec<u8> {
    Standing::Conflict.to_reply()
}

impl Replica {
    /// `block` is set if the heap must keep before-images.
    ///
    /// # Errors
    /// The outcome of the block, if it cannot commit. The state is then unchanged.
    pub(super) fn certify(
        &mut self,
        part: &Part,
        block: Option<BlockId>,
        environment: &Environment,
    ) -> Result<Executed, Vec<u8>> {
        // A caller could otherwise move `now ()` far into the future.
        let latest = environment
            .now
            .saturating_add(FROZEN_BEYOND.as_nanos() as i64 / 2);
        let time = part.time.filter(|it| *it <= latest);
        let floor = self.headers.floor(environment.timing);
        let mut executed = Executed {
            mark: self.agendas.mark(),
            deltas: Vec::new(),
            time: time.unwrap_or(environment.now).max(floor),
            reply: None,
        };
        self.heap_mut().keep_images(block);
        let mut calls = part.calls.iter();
        let outcome = calls.try_for_each(|it| self.certify_call(it, &mut executed, environment));
        self.heap_mut().keep_images(None);
        self.dispatch.context_mut().enter(environment, floor);
        self.has_refused = false;
        match outcome {
            Ok(()) => Ok(executed),
            Err(outcome) => {
                self.undo_calls(&mut executed);
                Err(outcome)
            }
        }
    }

    fn certify_call(
        &mut self,
        call: &InnerCall,
        executed: &mut Executed,
        environment: &Environment,
    ) -> Result<(), Vec<u8>> {
        let class = self.class.name;
        let unfit = |what: &str| {
            let why = format!("a method of `{class}` cannot {what} in an atomic block");
            bad_cast(&why)
        };
        (self.dispatch.context_mut()).enter_block(executed.time, call.seed);
        let attempted = self.attempt(&call.bytes, Caller::Client, None, environment);
        let has_completed = (attempted.as_ref()).is_some_and(|it| it.verdict == Verdict::Completed);
        let admitted = attempted.and_then(|it| self.admit(Some(it), &call.bytes, environment));
        let execution = admitted.ok_or_else(|| unfit("wait"))?;
        let is_deleted = has_completed && self.heap().deleted_key().is_some();
        if execution.delta.is_empty() {
            self.heap_mut().undo_newest();
        }
        self.keep_timers(&execution, None);
        executed
            .deltas
            .extend(Some(execution.delta).filter(|it| !it.is_empty()));
        let timers = super::super::waiting::bytes_of(self.agendas.since(&executed.mark));
        if timers + executed.deltas.iter().map(Vec::len).sum::<usize>() > CHANGES_BYTES_MAX {
            return Err(exhausted(&format!(
                "an atomic block can change {} MiB in one server or partition, not more",
                CHANGES_BYTES_MAX >> 20
            )));
        }
        match call.expected {
            _ if is_deleted => return Err(unfit("delete its key")),
            // Memory is short, which another attempt would not change.
            _ if has_completed && execution.verdict != Verdict::Completed => {
                return Err(execution.reply);
            }
            Expected::Anything => executed.reply = Some(execution.reply),
            Expected::Returned if has_completed && execution.reply.len() > BYTES_MAX => {
                return Err(exhausted(
                    "the result of an atomic block can have 1 MiB, not more",
                ));
            }
            Expected::Returned if has_completed => executed.reply = Some(execution.reply),
            Expected::NoException if has_completed => {}
            Expected::Same(_) if Expected::reply(&execution.reply) == call.expected => {}
            Expected::Same(_) | Expected::Returned | Expected::NoException => {
                return Err(conflict());
            }
        }
        Ok(())
    }

    pub(super) fn undo_calls(&mut self, executed: &mut Executed) {
        for _ in executed.deltas.drain(..) {
            self.heap_mut().undo_newest();
        }
        self.agendas.return_to(&executed.mark);
    }

    /// Removes the changes that the calls have made to the timers, and returns them.
    pub(super) fn postpone_timers(&mut self, executed: &Executed) -> Vec<Change> {
        let changes = self.agendas.since(&executed.mark).to_vec();
        self.agendas.return_to(&executed.mark);
        changes
    }

    /// Makes the calls a part of the command. Returns the delta of its last undo record.
    pub(super) fn keep_calls(&mut self, executed: &mut Executed) -> Vec<u8> {
        let last = executed.deltas.pop().unwrap_or_else(|| {
            self.heap_mut().push_empty_record();
            Vec::new()
        });
        for delta in executed.deltas.drain(..) {
            self.agendas.change(Change::Objects(delta));
        }
        last
    }
}
