//! The implementation of [`Service`], the interface through which the kernel drives a replica.

use super::Replica;
use super::blocks::{self, LockEvents};
use super::loading::INSTALLATION;
use super::portable::Portable;
use super::repetitions::Expected;
use crate::agenda::{self, Agenda, Agendas};
use crate::call::{Call, encode_raised};
use crate::cells::{CellAccess, CellAttributes};
use crate::definition::Definitions;
use crate::exception::Raised;
use crate::header::{Header, Headers};
use crate::heap::{Garbage, Marking, Writes};
use crate::limits::{self, ABANDONED};
use crate::observe::{self, Executions};
use crate::refusal::{named, stopped};
use crate::replies::{Replies, Reply, ReplyUsage};
use crate::{Damaged, Environment, Execution, Frozen, Service, Summary, Surplus, parameters};
use cmsl_client::call::atomic::is_of_block;
use cmsl_client::call::load::{INSTALL, LOAD};
use cmsl_client::call::{RESET_CLOCK, ROLL_BACK, SET_REQUEST_IDS, is_read_only};
use std::collections::BTreeSet;
use std::sync::Arc;

fn unfit_for_register(why: &str) -> Raised {
    let why =
        format!("the server has protocol register, but in the program that the hosts run, {why}");
    Raised::server_failed(why).without_runtime_position()
}

impl Service for Replica {
    fn classes(&self) -> Vec<String> {
        self.heap().class_texts()
    }

    fn set_legacy_classes(&mut self, classes: &[String]) {
        self.heap_mut().set_legacy_classes(classes);
    }

    fn execute(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let ticks = self.agendas.live().map_or(0, |it| it.ticks());
        let (call, running) = Executions::start(
            call,
            environment.server,
            self.class.name,
            ticks,
            self.dispatch.context(),
        );
        self.has_survived_interrupt = false;
        self.lock_events = LockEvents::default();
        self.migration_notes.clear();
        let mut execution = self.execute_any(call, environment);
        self.check_command(&execution.delta);
        self.agendas.push();
        self.executions
            .finish(running, &mut execution, self.dispatch.context());
        execution
    }

    fn abandon(&mut self, call: &[u8], begun: &[u64], environment: &Environment) -> Execution {
        let is_ordinary = |it: Call<'_>| {
            !is_read_only(it.number)
                && ![RESET_CLOCK, SET_REQUEST_IDS, ROLL_BACK, LOAD, INSTALL].contains(&it.number)
        };
        if !self.has_current_agenda(call, environment)
            || !Call::parse(call).is_some_and(is_ordinary)
        {
            let _ = self.apply(&[]);
            return Execution::raised(crate::raised(ABANDONED));
        }
        self.abandoned = Some(begun.to_vec());
        let execution = self.execute(call, environment);
        self.abandoned = None;
        execution
    }

    fn take_lock_events(&mut self) -> LockEvents {
        std::mem::take(&mut self.lock_events)
    }

    fn needs_migration(&self) -> bool {
        self.heap().is_unmigrated_when_committed()
    }

    fn take_migration_notes(&mut self) -> Vec<String> {
        std::mem::take(&mut self.migration_notes)
    }

    fn rehearse_migrations(&mut self) -> Result<BTreeSet<String>, String> {
        self.migrate_copy()
    }

    fn runs_program(&self) -> bool {
        true
    }

    fn has_waiting_methods(&self) -> bool {
        !self.class.waiting.is_empty()
    }

    fn take_timer_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.timer_warnings)
    }

    fn repeated(&self, request_id: u128, call: u64) -> Option<Execution> {
        self.stored_reply(request_id, call, Expected::Stored)
    }

    fn reply_usage(&self) -> ReplyUsage {
        self.replies.usage()
    }

    fn key_count(&self) -> u64 {
        self.heap().partition().map_or(0, |it| it.key_count())
    }

    fn agenda(&self) -> Option<Arc<Agenda>> {
        self.agendas.committed()
    }

    fn uncommitted_agendas(&self) -> Vec<Option<Arc<Agenda>>> {
        self.agendas.uncommitted()
    }

    fn has_survived_interrupt(&self) -> bool {
        self.has_survived_interrupt
    }

    fn commit_copy(&mut self, replies_bytes_max: usize) -> (Vec<u8>, usize) {
        // The round may still be aborted, so an observer must not learn of a commit.
        self.executions = Executions::default();
        while self.replies.has_uncommitted() {
            self.discard_undo();
        }
        let replies = self.replies.trim(replies_bytes_max);
        let snapshot = self.snapshot();
        let objects = snapshot.len().saturating_sub(replies);
        (snapshot, objects)
    }

    fn time_bound(&self) -> Option<i64> {
        self.headers.live().time_bound
    }

    fn time_of_read(&self) -> Option<i64> {
        self.headers.time_of_read
    }

    fn last_program(&self) -> Option<u64> {
        self.headers.live().program
    }

    fn source_positions(&self) -> Vec<&'static str> {
        self.dispatch.context().source_positions()
    }

    fn has_same_classes(&self) -> bool {
        self.heap().has_same_classes()
    }

    fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        let (delta, execution) = Executions::split(delta);
        let (header, delta) = Header::split(delta)?;
        let (reply, delta) = Reply::in_delta(delta)?;
        match delta == INSTALLATION {
            true => self.install()?,
            false => self.apply_changes(delta)?,
        }
        self.agendas.push();
        self.replies.push(reply);
        self.headers.applied(header);
        self.executions.applied(execution);
        Ok(())
    }

    fn review(&mut self) -> Result<(), Damaged> {
        if !self.is_reviewed {
            self.dispatch.context_mut().heap_mut().review(&self.rules)?;
            self.review_partition()?;
            self.is_reviewed = true;
        }
        if let Some(agenda) = self.agendas.live()
            && !std::mem::replace(&mut self.has_reviewed_timers, true)
        {
            self.timer_warnings.extend(agenda.misfits(self.class));
        }
        Ok(())
    }

    fn skip_surplus(&mut self) {
        self.heap_mut().skipped.is_allowed = true;
    }

    fn surplus(&self) -> Option<Surplus> {
        self.heap().surplus().filter(|_| !self.ignores_surplus)
    }

    fn ignore_surplus(&mut self) {
        self.skip_surplus();
        self.ignores_surplus = true;
    }

    fn cell_attributes(&self) -> CellAttributes {
        self.cells
    }

    fn cell_of(
        &mut self,
        call: &[u8],
        environment: &Environment,
    ) -> Result<CellAccess, Box<Execution>> {
        let (bytes, _) = parameters::split(observe::without_id(call));
        if Call::parse(bytes).is_some_and(|it| is_of_block(it.number)) {
            return Err(Box::new(Execution::raised(blocks::wrong_protocol(
                self.class.name,
            ))));
        }
        self.heap_mut().start(None, Writes::Compared);
        let access = limits::within(environment.limits, || {
            let (Some(call), Ok(_)) = (Call::parse(bytes), self.cells) else {
                let why = self.cells.err().unwrap_or("the call is empty");
                return Err(unfit_for_register(why));
            };
            let access = self.dispatch.cell(&call);
            call.with_read_only_flipped()
                .map_or(access, |call| self.dispatch.cell(&call))
        });
        let access = access
            .unwrap_or_else(|exceeded| Err(stopped(self.class.name, exceeded, bytes, environment)))
            .map_err(|raised| {
                Execution::raised(encode_raised(
                    &named(self.class.name, raised, bytes, environment),
                    self.dispatch.context(),
                ))
            });
        self.heap_mut().abandon();
        self.heap_mut().undo_newest();
        access.map_err(Box::new)
    }

    fn log_every_write(&mut self) {
        self.writes = Writes::Logged;
    }

    fn marking(&mut self) -> Option<Marking> {
        self.heap_mut().marking()
    }

    fn collect_soon(&mut self) {
        self.heap_mut().collect_soon();
    }

    fn sweep(&mut self, garbage: &mut Garbage) -> Box<dyn Send> {
        Box::new(self.heap_mut().sweep(garbage))
    }

    fn take_warnings(&mut self) -> Vec<String> {
        self.heap_mut().warnings.take()
    }

    fn undo_size(&self) -> usize {
        self.heap().undo_size(self.agendas.newest_records())
    }

    fn undo(&mut self) {
        (0..self.agendas.undo()).for_each(|_| self.heap_mut().undo_newest());
        self.replies.undo();
        self.headers.undo();
        self.executions.undo();
    }

    fn discard_undo(&mut self) {
        (0..self.agendas.discard_undo()).for_each(|_| self.heap_mut().discard_oldest_undo());
        self.replies.discard_undo();
        self.headers.discard_undo();
        self.executions.discard_undo();
    }

    fn snapshot(&self) -> Vec<u8> {
        self.freeze()()
    }

    fn freeze(&self) -> Frozen {
        self.checked_snapshot(self.frozen())
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Damaged> {
        let (header, snapshot) = Header::split(snapshot)?;
        let (replies, snapshot) = Replies::in_snapshot(snapshot)?;
        let (agenda, snapshot) = Agenda::in_snapshot(snapshot)?;
        let mut restored = self.blank_dispatch();
        restored.context_mut().heap_mut().load_snapshot(snapshot)?;
        self.dispatch = restored;
        (self.second_copy, self.prepared) = (None, None);
        self.replies = replies;
        self.agendas = Agendas::restored(agenda);
        self.headers = Headers::restored(header.unwrap_or_default());
        self.executions = Executions::default();
        (self.is_reviewed, self.has_reviewed_timers) = (false, false);
        Ok(())
    }

    fn hash(&self) -> [u8; 32] {
        let objects = blake3::hash(&self.heap().committed().objects());
        let hash = self.replies.committed().hash_with(objects.into());
        agenda::hash_with(self.agendas.committed().as_deref(), hash)
    }

    fn summary(&self) -> Option<Summary> {
        let committed = self.heap().committed();
        let (replies, agenda) = (self.replies.committed(), self.agendas.committed());
        Some(Box::new(move || {
            let mut digest = committed.digest();
            digest.hash = agenda::hash_with(agenda.as_deref(), replies.hash_with(digest.hash));
            digest
        }))
    }

    fn into_portable(self: Box<Self>) -> Result<Option<Portable>, Damaged> {
        Ok(Some(Portable::of(self)))
    }

    fn describe(&self) -> String {
        // The live state may include uncommitted changes, so encode the committed state and restore
        // it, as another replica would.
        let committed = self.heap().committed();
        let definitions = Some(Definitions::none(&self.heap().classes));
        let mut copy = self.blank_dispatch();
        let heap = copy.context_mut().heap_mut();
        match heap.load(committed.next_id(), &committed.objects(), definitions) {
            Ok(()) => heap.describe(),
            Err(damaged) => damaged.to_string(),
        }
    }
}
