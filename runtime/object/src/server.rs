//! The replica of a server of a generated class, and the execution of its commands.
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
mod service;
mod transaction;
pub(crate) mod waiting;

pub use second_copy::keep_second_copies;

use super::agenda::{self, Agendas, Change, split_changes};
use super::call::Call;
use super::cells::CellAttributes;
use super::class::ClassInfo;
use super::context::Code;
use super::definition::Classes;
use super::header::Headers;
use super::heap::{Heap, NoDelta, Writes};
use super::observe::Executions;
use super::parameters;
use super::refusal::too_large;
use super::replies::{Replies, Reply};
use super::served::{Dispatch, NewDispatch};
use super::{
    Damaged, EFFECT_BYTES_MAX, Environment, Execution, Frozen, Service, Surplus, Verdict, rules,
};
use blocks::{DecidedReply, LockEvents};
use cmsl_base::wire::Wire;
use cmsl_client::call::keyed::split_partition_call;
use cmsl_client::call::load::{INSTALL, LOAD, begins_load};
use cmsl_client::call::{RESET_CLOCK, ROLL_BACK, SET_REQUEST_IDS, is_read_only, read_only};
use repetitions::Expected;
use second_copy::SecondCopy;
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
