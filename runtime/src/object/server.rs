//! The implementation of [`Service`], the interface through which the kernel drives a server's
//! state, for generated server classes.
//!
//! The first call to a server without state is a constructor, whose object becomes the root of the
//! state. Each call runs as one transaction: it either completes and produces a delta, or raises an
//! exception and changes nothing. A call may carry a *request id*, an idempotency key under which
//! its reply is stored for retries.

use super::call::{Answer, Call, encode_raised, misread};
use super::cells::{CellAccess, CellAttributes, NOT_ANALYSED};
use super::class::Class;
use super::context::{Code, Context};
use super::exception::{Cause, Outcome, Predefined, Raised};
use super::header::{Header, Headers};
use super::observe::{self, Executions};
use super::parameters::{self, Names};
use super::reference::Ref;
use super::refusal::{exhausted_without_position, named, stopped, too_large};
use super::replies::{Replies, Reply, identify};
use super::rules;
use super::unknown::convert_escaping;
use super::{
    Damaged, EFFECT_BYTES_MAX, Environment, Execution, Frozen, Service, Summary, Surplus, Verdict,
};
use crate::call::{RESET_CLOCK, ROLL_BACK, is_read_only, read_only};
use crate::limits;
use crate::wire::Wire;
use std::sync::Arc;

/// The call dispatch that the compiler generates for each server class.
pub trait Served: Class {
    /// Runs the constructor that `call` selects, and returns the new object.
    ///
    /// # Errors
    /// The exception that the constructor raises.
    fn construct_served(call: &Call<'_>, cx: &mut Context) -> Outcome<Ref<Self>>;

    /// Runs the method that `call` selects.
    ///
    /// # Errors
    /// The exception that the method raises.
    fn serve(this: &Ref<Self>, call: &Call<'_>, cx: &mut Context) -> Outcome<Answer>;

    /// The attributes that can hold cells under `protocol register`.
    const CELLS: CellAttributes = Err(NOT_ANALYSED);

    /// Returns the cell that `call` uses under `protocol register`.
    ///
    /// # Errors
    /// `server_failed` if the method is unknown, or its arguments cannot be read.
    fn cell(call: &Call<'_>, _cx: &mut Context) -> Outcome<CellAccess> {
        Err(call.unknown())
    }
}

/// One replica of a server of class `T`.
pub struct ServerObject<T> {
    context: Context,
    replies: Replies,
    headers: Headers,
    executions: Executions,
    /// Whether the latest call was refused before its method started.
    has_refused: bool,
    /// The invariants and inverse relations of the classes that the state can hold.
    rules: String,
    /// Whether no delta or snapshot has changed the state since the last `review`.
    is_reviewed: bool,
    ignores_surplus: bool,
    root: std::marker::PhantomData<fn() -> T>,
}

impl<T: Served> ServerObject<T> {
    /// Creates a replica without state.
    #[must_use]
    pub fn blank(code: &'static Code) -> ServerObject<T> {
        ServerObject {
            context: Context::of_replica(code),
            replies: Replies::default(),
            headers: Headers::default(),
            executions: Executions::default(),
            has_refused: false,
            rules: rules::of(&T::INFO, code.classes),
            is_reviewed: true,
            ignores_surplus: false,
            root: std::marker::PhantomData,
        }
    }

    /// Like `blank`, but boxed for the kernel.
    #[must_use]
    pub fn boxed(code: &'static Code) -> Box<dyn Service> {
        Box::new(ServerObject::<T>::blank(code))
    }

    /// Executes a call of the kernel itself, or one of the program.
    fn dispatch(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let method = call
            .first_chunk()
            .map_or(0, |bytes| u64::from_le_bytes(*bytes));
        if method == RESET_CLOCK {
            self.context.heap_mut().push_empty_record();
            self.replies.push(None);
            let reset = self.headers.reset_time(environment);
            let reset = reset.map(|(bound, delta)| (bound.to_le_bytes().to_vec(), delta));
            let (reply, delta) = reset.unwrap_or_default();
            return Execution {
                delta,
                reply,
                verdict: Verdict::Completed,
            };
        }
        let mut execution = match self.surplus() {
            _ if method == ROLL_BACK => {
                self.roll_back(call.get(size_of::<u64>()..).unwrap_or_default())
            }
            Some(surplus) => self.without_effect(&surplus.reason),
            None => self.execute_once(call, environment),
        };
        let latest = self.context.take_latest_time();
        self.headers.executed(
            &mut execution.delta,
            latest,
            is_read_only(method),
            environment,
        );
        execution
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
        match self.context.heap_mut().drop_surplus(&self.rules) {
            Ok(delta) => {
                self.replies.push(None);
                Execution {
                    delta,
                    reply: Vec::new(),
                    verdict: Verdict::Completed,
                }
            }
            Err(why) => self.without_effect(&why),
        }
    }

    /// Returns an execution that raises `server_failed` without running a method.
    fn without_effect(&mut self, why: &str) -> Execution {
        self.context.heap_mut().push_empty_record();
        self.replies.push(None);
        Execution {
            delta: Vec::new(),
            reply: super::raised(why),
            verdict: Verdict::Raised,
        }
    }

    /// Runs a call, unless its request id already has a stored reply.
    fn execute_once(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let (call, names) = parameters::split(call);
        let id = environment.request_id;
        if let Some(repeated) = id.and_then(|id| self.replies.repeated(id, || identify(call))) {
            self.context.heap_mut().push_empty_record();
            self.replies.push(None);
            return repeated;
        }
        let mut execution = self.transaction(call, names, environment);
        // A refusal does not use up the request id, because another version of the program may
        // accept the call later.
        let id = id.filter(|_| !self.has_refused);
        let mut reply = id.map(|id| Reply::add_to(&mut execution, id, call));
        let bytes = execution.delta.len() + execution.reply.len();
        if let Some(id) = id
            && bytes > EFFECT_BYTES_MAX
        {
            // The result is too large, so an exception replaces it. That exception is stored under
            // the request id, because the method may have called other servers and a retry must not
            // run it again.
            self.context.heap_mut().undo_newest();
            self.context.heap_mut().push_empty_record();
            execution = Execution {
                delta: Vec::new(),
                reply: too_large(call, bytes, environment),
                verdict: Verdict::Raised,
            };
            reply = Some(Reply::add_to(&mut execution, id, call));
        }
        self.replies.push(reply);
        execution
    }

    /// Runs a call as one transaction.
    fn transaction(
        &mut self,
        call: &[u8],
        names: Option<Names<'_>>,
        environment: &Environment,
    ) -> Execution {
        self.context
            .enter(environment, self.headers.floor(environment.timing));
        self.context.is_legacy_call = names.is_none();
        self.context.heap_mut().start(names.map(|_| &*self.rules));
        let outcome = limits::within(environment.limits, || self.run(call, names, environment));
        let outcome = outcome
            .unwrap_or_else(|exceeded| Err(stopped(T::INFO.name, exceeded, call, environment)))
            .and_then(|answer| {
                let delta = self.context.heap_mut().complete();
                // On failure, `complete` has rolled back. The empty record is pushed below.
                delta
                    .map(|delta| (answer, delta))
                    .map_err(exhausted_without_position)
            });
        match outcome {
            Ok((Answer(reply), delta)) => Execution {
                delta,
                reply,
                verdict: Verdict::Completed,
            },
            Err(raised) => {
                let raised = named(T::INFO.name, raised, call, environment);
                let raised = convert_escaping(raised, &self.context);
                observe::raised(&raised, &self.context);
                let reply = encode_raised(&raised, &self.context);
                self.context.heap_mut().abandon();
                let verdict = match raised.cause() {
                    Cause::Predefined(Predefined::PreconditionFailed, _) => {
                        Verdict::PreconditionFailed
                    }
                    _ => Verdict::Raised,
                };
                Execution {
                    delta: Vec::new(),
                    reply,
                    verdict,
                }
            }
        }
    }

    fn run(
        &mut self,
        call: &[u8],
        names: Option<Names<'_>>,
        environment: &Environment,
    ) -> Outcome<Answer> {
        self.has_refused = false;
        let Some(call) = Call::parse(call) else {
            return Err(Raised::server_failed("an empty call"));
        };
        if let Some(parameter) = names.and_then(|names| names.moved(&T::INFO, call.number)) {
            let why = format!(
                "parameter `{parameter}` of `{}` has another position in the caller's program",
                name_of::<T>(&call, environment)
            );
            self.refuse(&why);
            return Err(misread(&why));
        }
        let cx = &mut self.context;
        let (answer, call) = match cx.heap().root().map(Arc::clone) {
            Some(root) => {
                let this = Ref::local(root);
                let answer = T::serve(&this, &call, cx);
                match call.with_read_only_flipped() {
                    Some(call) => (T::serve(&this, &call, cx), call),
                    None => (answer, call),
                }
            }
            None => (Self::construct(&call, cx), call),
        };
        if let Some(why) = call.refusal() {
            self.refuse(&format!("`{}`: {why}", name_of::<T>(&call, environment)));
        }
        answer
    }

    fn construct(call: &Call<'_>, cx: &mut Context) -> Outcome<Answer> {
        cx.heap_mut().expect_root(T::INFO.name);
        let this = T::construct_served(call, cx)?;
        let root = Arc::clone(this.handle()?);
        cx.heap_mut().set_root(root);
        super::call::answer(&(), cx)
    }

    /// Records that the running call was refused before its method started, and logs a warning.
    fn refuse(&mut self, why: &str) {
        self.has_refused = true;
        let warnings = &mut self.context.heap_mut().warnings;
        warnings.add(&format!("a call was refused: {why}"));
    }
}

fn unfit_for_register(why: &str) -> Raised {
    let why =
        format!("the server has protocol register, but in the program that the hosts run, {why}");
    Raised::server_failed(why).without_runtime_position()
}

/// Returns the called method as `class::method`, or only the class if it has no such method.
fn name_of<T: Class>(call: &Call<'_>, environment: &Environment) -> String {
    let mut calls = environment.calls.iter();
    match calls.find(|(_, known)| read_only(*known) == read_only(call.number)) {
        Some((method, _)) => format!("{}::{method}", T::INFO.name),
        None => T::INFO.name.to_owned(),
    }
}

impl<T: Served> Service for ServerObject<T> {
    fn classes(&self) -> Vec<String> {
        self.context.heap().class_texts()
    }

    fn set_legacy_classes(&mut self, classes: &[String]) {
        self.context.heap_mut().set_legacy_classes(classes);
    }

    fn execute(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let (call, running) = Executions::start(call, environment.server, &self.context);
        let mut execution = self.dispatch(call, environment);
        self.executions
            .finish(running, &mut execution, &self.context);
        execution
    }

    fn repeated(&self, request_id: u128, call: u64) -> Option<Execution> {
        self.replies.repeated(request_id, || call)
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
        self.context.source_positions()
    }

    fn has_same_classes(&self) -> bool {
        self.context.heap().has_same_classes()
    }

    fn apply(&mut self, delta: &[u8]) -> Result<(), Damaged> {
        let (delta, execution) = Executions::split(delta);
        let (header, delta) = Header::split(delta)?;
        let (reply, delta) = Reply::in_delta(delta)?;
        self.context.heap_mut().apply(delta)?;
        self.is_reviewed &= delta.is_empty();
        self.replies.push(reply);
        self.headers.applied(header);
        self.executions.applied(execution);
        self.context.heap_mut().collect_if_due();
        Ok(())
    }

    fn review(&mut self) -> Result<(), Damaged> {
        if !self.is_reviewed {
            self.context.heap_mut().review(&self.rules)?;
            self.is_reviewed = true;
        }
        Ok(())
    }

    fn skip_surplus(&mut self) {
        self.context.heap_mut().skipped.is_allowed = true;
    }

    fn surplus(&self) -> Option<Surplus> {
        self.context
            .heap()
            .surplus()
            .filter(|_| !self.ignores_surplus)
    }

    fn ignore_surplus(&mut self) {
        self.skip_surplus();
        self.ignores_surplus = true;
    }

    fn cell_attributes(&self) -> CellAttributes {
        T::CELLS
    }

    fn cell_of(
        &mut self,
        call: &[u8],
        environment: &Environment,
    ) -> Result<CellAccess, Box<Execution>> {
        let (bytes, _) = parameters::split(observe::without_id(call));
        self.context.heap_mut().start(None);
        let cx = &mut self.context;
        let access = limits::within(environment.limits, || {
            let (Some(call), Ok(_)) = (Call::parse(bytes), T::CELLS) else {
                let why = T::CELLS.err().unwrap_or("the call is empty");
                return Err(unfit_for_register(why));
            };
            let access = T::cell(&call, cx);
            call.with_read_only_flipped()
                .map_or(access, |call| T::cell(&call, cx))
        });
        let access = access
            .unwrap_or_else(|exceeded| Err(stopped(T::INFO.name, exceeded, bytes, environment)))
            .map_err(|raised| Execution {
                delta: Vec::new(),
                reply: encode_raised(
                    &named(T::INFO.name, raised, bytes, environment),
                    &self.context,
                ),
                verdict: Verdict::Raised,
            });
        self.context.heap_mut().abandon();
        self.context.heap_mut().undo_newest();
        access.map_err(Box::new)
    }

    fn take_warnings(&mut self) -> Vec<String> {
        self.context.heap_mut().warnings.take()
    }

    fn undo(&mut self) {
        self.context.heap_mut().undo_newest();
        self.replies.undo();
        self.headers.undo();
        self.executions.undo();
    }

    fn discard_undo(&mut self) {
        self.context.heap_mut().discard_oldest_undo();
        self.replies.discard_undo();
        self.headers.discard_undo();
        self.executions.discard_undo();
    }

    fn snapshot(&self) -> Vec<u8> {
        self.freeze()()
    }

    fn freeze(&self) -> Frozen {
        let committed = self.context.heap().committed();
        let replies = self.replies.committed();
        let header = self.headers.committed();
        Box::new(move || committed.snapshot(replies.append_to(header.prefix())))
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Damaged> {
        let (header, snapshot) = Header::split(snapshot)?;
        let (replies, snapshot) = Replies::in_snapshot(snapshot)?;
        let heap = self.context.heap().with_snapshot(snapshot)?;
        *self.context.heap_mut() = heap;
        self.replies = replies;
        self.headers = Headers::restored(header.unwrap_or_default());
        self.executions = Executions::default();
        self.is_reviewed = false;
        Ok(())
    }

    fn hash(&self) -> [u8; 32] {
        let objects = blake3::hash(&self.context.heap().committed().objects());
        self.replies.committed().hash_with(objects.into())
    }

    fn summary(&self) -> Option<Summary> {
        let committed = self.context.heap().committed();
        let replies = self.replies.committed();
        Some(Box::new(move || {
            let mut digest = committed.digest();
            digest.hash = replies.hash_with(digest.hash);
            digest
        }))
    }

    fn describe(&self) -> String {
        // The live state may include uncommitted changes, so encode the committed state and restore
        // it, as another replica would.
        let heap = self.context.heap();
        let committed = heap.committed();
        let definitions = Some(heap.no_definitions());
        match heap.restored(committed.next_id(), &committed.objects(), definitions) {
            Ok(heap) => heap.describe(),
            Err(damaged) => damaged.to_string(),
        }
    }
}
