//! The implementation of [`Service`], the interface through which the kernel drives a server's
//! state, for generated server classes.
//!
//! The first call to a server without state is a constructor, whose object becomes the root of the
//! state. Each call runs as one transaction: it either completes and produces a delta, or raises an
//! exception and changes nothing. A call may carry a *request id*, an idempotency key under which
//! its reply is stored for retries.

pub(crate) mod blocks;
mod keys;
pub(crate) mod loading;
pub(crate) mod migration;
pub(crate) mod portable;
mod repetitions;
mod second_copy;
mod transaction;
pub(crate) mod waiting;

pub use second_copy::keep_second_copies;

use super::agenda::{self, Agenda, Agendas, Change, split_changes};
use super::call::{Call, encode_raised};
use super::cells::{CellAccess, CellAttributes};
use super::class::ClassInfo;
use super::context::Code;
use super::definition::{Classes, Definitions};
use super::exception::Raised;
use super::header::{Header, Headers};
use super::heap::{Garbage, Heap, Marking, NoDelta, Writes};
use super::observe::{self, Executions};
use super::parameters;
use super::refusal::{named, stopped, too_large};
use super::replies::{Replies, Reply, ReplyUsage};
use super::served::{Dispatch, NewDispatch};
use super::{
    Damaged, EFFECT_BYTES_MAX, Environment, Execution, Frozen, Service, Summary, Surplus, Verdict,
    rules,
};
use crate::limits::{self, ABANDONED};
use blocks::{DecidedReply, LockEvents};
use cmsl_base::wire::Wire;
use cmsl_client::call::atomic::is_of_block;
use cmsl_client::call::keyed::split_partition_call;
use cmsl_client::call::load::{INSTALL, LOAD, begins_load};
use cmsl_client::call::{RESET_CLOCK, ROLL_BACK, SET_REQUEST_IDS, is_read_only, read_only};
use loading::INSTALLATION;
use portable::Portable;
use repetitions::Expected;
use second_copy::SecondCopy;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The origin of a call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caller {
    Client,
    /// A client whose call must not overtake the waiting calls.
    Behind,
    /// A call that has waited.
    Woken,
    Timer,
}

/// One replica of a server.
pub(crate) struct Replica {
    class: &'static ClassInfo,
    code: &'static Code,
    cells: CellAttributes,
    dispatch: Box<dyn Dispatch>,
    new_dispatch: NewDispatch,
    replies: Replies,
    agendas: Agendas,
    headers: Headers,
    executions: Executions,
    /// Whether the latest call was refused before its method started.
    has_refused: bool,
    has_survived_interrupt: bool,
    /// While an abandoned call is executed: the timers and waiting calls that fail with it.
    abandoned: Option<Vec<u64>>,
    timer_warnings: Vec<String>,
    /// Whether the stored timers have been compared with the program.
    has_reviewed_timers: bool,
    /// The invariants and inverse relations of the classes that the state can hold.
    rules: String,
    /// Whether no delta or snapshot has changed the state since the last `review`.
    is_reviewed: bool,
    ignores_surplus: bool,
    writes: Writes,
    second_copy: Option<SecondCopy>,
    lock_events: LockEvents,
    decided_reply: Option<DecidedReply>,
    prepared: Option<migration::Prepared>,
    /// Lines for the log about the migrations of the latest execution.
    migration_notes: Vec<String>,
}

impl Replica {
    /// Creates a replica without state.
    pub(crate) fn boxed(
        class: &'static ClassInfo,
        code: &'static Code,
        cells: CellAttributes,
        new_dispatch: NewDispatch,
    ) -> Box<dyn Service> {
        Box::new(Self::new(class, code, cells, new_dispatch))
    }

    fn new(
        class: &'static ClassInfo,
        code: &'static Code,
        cells: CellAttributes,
        new_dispatch: NewDispatch,
    ) -> Self {
        Replica {
            class,
            code,
            cells,
            dispatch: new_dispatch(code, Classes::of(code.classes)),
            new_dispatch,
            replies: Replies::default(),
            agendas: Agendas::default(),
            headers: Headers::default(),
            executions: Executions::default(),
            has_refused: false,
            has_survived_interrupt: false,
            abandoned: None,
            timer_warnings: Vec::new(),
            has_reviewed_timers: false,
            rules: rules::of(class, code.classes),
            is_reviewed: true,
            ignores_surplus: false,
            writes: Writes::Compared,
            second_copy: None,
            lock_events: LockEvents::default(),
            decided_reply: None,
            prepared: None,
            migration_notes: Vec::new(),
        }
    }

    fn heap(&self) -> &Heap {
        self.dispatch.context().heap()
    }

    fn heap_mut(&mut self) -> &mut Heap {
        self.dispatch.context_mut().heap_mut()
    }

    /// Returns a dispatcher with an empty heap that decodes data like this replica's.
    fn blank_dispatch(&self) -> Box<dyn Dispatch> {
        let mut blank = (self.new_dispatch)(self.code, Arc::clone(&self.heap().classes));
        blank.context_mut().heap_mut().read_like(self.heap());
        blank
    }

    fn frozen(&self) -> Frozen {
        let committed = self.heap().committed();
        let replies = self.replies.committed();
        let (header, agenda) = (self.headers.committed(), self.agendas.committed());
        Box::new(move || {
            committed.snapshot(agenda::append(
                agenda.as_deref(),
                replies.append_to(header.prefix()),
            ))
        })
    }

    /// Returns the called method as `class::method`, or only the class if it has no such method.
    fn name_of(&self, call: &Call<'_>, environment: &Environment) -> String {
        let mut calls = environment.calls.iter();
        match calls.find(|(_, known)| read_only(*known) == read_only(call.number)) {
            Some((method, _)) => format!("{}::{method}", self.class.name),
            None => self.class.name.to_owned(),
        }
    }

    /// Executes a call of the kernel itself, or one of the program.
    fn execute_any(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let method = call
            .first_chunk()
            .map_or(0, |bytes| u64::from_le_bytes(*bytes));
        self.dispatch.context_mut().has_current_agenda = self.has_current_agenda(call, environment);
        if method == RESET_CLOCK {
            return self.reset_clock(environment);
        }
        if method == SET_REQUEST_IDS {
            self.heap_mut().push_empty_record();
            self.headers.applied(None);
            return self.replies.set_budget(call);
        }
        if method == INSTALL {
            self.headers.applied(None);
            return self.execute_install();
        }
        if method == LOAD || begins_load(call) {
            self.headers.applied(None);
            return self.load_step(call);
        }
        let mut execution = match self.surplus() {
            _ if method == ROLL_BACK => {
                self.roll_back(call.get(size_of::<u64>()..).unwrap_or_default())
            }
            Some(surplus) => self.without_effect(&surplus.reason),
            None => self.execute_once(call, environment),
        };
        let latest = self.dispatch.context_mut().take_latest_time();
        self.headers.executed(
            &mut execution.delta,
            latest,
            is_read_only(method),
            environment,
        );
        execution
    }

    /// Applies the changes of the agenda and of the objects in another replica's delta.
    fn apply_changes(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        let (changes, delta) = split_changes(delta)?;
        let staged = (delta == migration::SWITCH)
            .then(|| self.staged_delta())
            .transpose()?;
        let delta = staged.as_deref().unwrap_or(delta);
        // Another replica leads now.
        self.prepared = None;
        let earlier = changes.iter().filter_map(|change| match change {
            Change::Objects(delta) => Some(delta.as_slice()),
            _ => None,
        });
        for (applied, delta) in earlier.chain([delta]).enumerate() {
            if let Err(damaged) = self.heap_mut().apply(delta) {
                (0..applied).for_each(|_| self.heap_mut().undo_newest());
                return Err(damaged);
            }
            self.is_reviewed &= delta.is_empty();
        }
        changes
            .into_iter()
            .for_each(|change| self.agendas.change(change));
        Ok(())
    }

    /// Executes a `RESET_CLOCK` call. Timers that were set by the wrong clock move back with it.
    fn reset_clock(&mut self, environment: &Environment) -> Execution {
        self.heap_mut().push_empty_record();
        self.replies.push(None);
        let Some((bound, header)) = self.headers.reset_time(environment) else {
            return Execution::completed(Vec::new(), Vec::new());
        };
        let mut changes = Vec::new();
        if self.is_current() && self.agendas.live().is_some() {
            self.agendas.change(Change::Rewind(environment.now));
            agenda::prefix_changes(self.agendas.changes(), &mut changes);
        }
        Execution::completed([header, changes].concat(), bound.to_le_bytes().to_vec())
    }

    /// Executes a `ROLL_BACK` call. It drops the surplus attributes, which a newer version of the
    /// program stored and this version does not declare, provided that `arguments` lists all of
    /// them.
    fn roll_back(&mut self, arguments: &[u8]) -> Execution {
        let listed = Vec::<String>::from_bytes(arguments).unwrap_or_default();
        let is_listed = |it: Surplus| it.attributes.iter().all(|one| listed.contains(one));
        if !self.surplus().is_none_or(is_listed) {
            return self.without_effect("it has other attributes to drop");
        }
        if self.is_unmigrated() {
            return self.without_effect("it needs a migration of this program");
        }
        match self
            .dispatch
            .context_mut()
            .heap_mut()
            .drop_surplus(&self.rules)
        {
            Ok(delta) => {
                self.replies.push(None);
                Execution::completed(delta, Vec::new())
            }
            Err(NoDelta::Other(why)) => self.without_effect(&why),
            Err(NoDelta::TooLarge) => self.without_effect("its classes are too large"),
        }
    }

    /// Returns an execution that raises `server_failed` without running a method.
    fn without_effect(&mut self, why: &str) -> Execution {
        self.heap_mut().push_empty_record();
        self.replies.push(None);
        Execution::raised(super::raised(why))
    }

    /// Runs a call, unless its request id already has a stored reply.
    fn execute_once(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let (whole, (call, names)) = (call, parameters::split(call));
        let is_typed = self.is_current() && names.is_some_and(|it| it.has_fingerprint());
        let ty = is_typed.then(|| self.result_type(call)).flatten();
        let add_reply = |execution: &mut Execution, id| match (names, ty) {
            (None, _) => Reply::add_legacy(execution, id),
            (_, Some(ty)) if execution.verdict == Verdict::Completed => {
                Reply::add_typed(execution, id, ty)
            }
            _ => Reply::add_to(execution, id),
        };
        let id = (environment.request_id).map(|id| (id, parameters::fingerprint(whole)));
        let expected = if is_typed {
            Expected::Type(ty)
        } else {
            Expected::Stored
        };
        if let Some(mut repeated) = id.and_then(|(id, hash)| self.stored_reply(id, hash, expected))
        {
            if blocks::result_type(call).is_some() {
                blocks::ask_for_refresh(&mut repeated.reply);
            }
            self.heap_mut().push_empty_record();
            self.replies.push(None);
            return repeated;
        }
        let mut execution = self.command(whole, environment);
        // A refusal does not use up the request id, because another version of the program may
        // accept the call later.
        let id = id.filter(|_| !self.has_refused);
        let mut reply = id.map(|id| add_reply(&mut execution, id));
        if let Some(decided) = self.decided_reply.take() {
            reply = Some(decided.add_to(&mut execution));
        }
        if let Some((partitions, _)) = split_partition_call(call)
            && reply.is_none()
            && execution.verdict == Verdict::Completed
        {
            reply = Some(Reply::add_budget(&mut execution, partitions));
        }
        let bytes = execution.delta.len() + execution.reply.len();
        if let Some(id) = id
            && bytes > EFFECT_BYTES_MAX
        {
            // The result is too large, so an exception replaces it. That exception is stored under
            // the request id, because the method may have called other servers and a retry must not
            // run it again.
            for _ in 0..=self.agendas.earlier_records() {
                self.heap_mut().undo_newest();
            }
            self.agendas.abandon();
            self.heap_mut().push_empty_record();
            execution = Execution::raised(too_large(call, bytes, environment));
            reply = Some(add_reply(&mut execution, id));
        }
        self.replies.push(reply);
        execution
    }
}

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
            return Execution::raised(super::raised(ABANDONED));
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
