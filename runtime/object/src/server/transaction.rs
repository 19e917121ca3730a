//! Runs one method as a transaction: it either completes and produces a delta, or changes nothing.

use super::loading::NOT_LOADED;
use super::{Caller, Replica};
use crate::agenda::Pending;
use crate::agenda::targets::Resolved;
use crate::call::{Answer, Call, encode_raised, encode_with_details, misread};
use crate::exception::{Cause, Outcome, Position, Predefined, Raised};
use crate::graph::MESSAGE_BYTES_MAX;
use crate::heap::{NoDelta, Retention, Writes};
use crate::limits::{self, Exceeded};
use crate::parameters::{self, Names};
use crate::reference::Handle;
use crate::refusal::{exhausted_without_position, named, stopped};
use crate::unknown::convert_escaping;
use crate::{Environment, Execution, Executors, Refused, Verdict, observe};
use cmsl_base::identity::CONTAINMENT_VERSION;
use cmsl_client::call::keyed::PARTITION;

impl Replica {
    /// Runs a call as one transaction, which pushes an undo record in the heap. Returns `None`, and pushes
    /// none, if the call must wait.
    pub(super) fn attempt(
        &mut self,
        call: &[u8],
        caller: Caller,
        resolved: Option<&Resolved>,
        environment: &Environment,
    ) -> Option<Execution> {
        let (whole, (call, names)) = (call, parameters::split(call));
        let cx = self.dispatch.context_mut();
        cx.timers = self
            .agendas
            .live()
            .map_or_else(Pending::default, |it| Pending::after(it));
        cx.is_legacy_call = names.is_none();
        let writes = names.map_or(Writes::Logged, |_| self.writes);
        cx.heap_mut().retention = retention(environment);
        cx.heap_mut().start(names.map(|_| &*self.rules), writes);
        let has_current_results = environment.has_current_results || self.is_current();
        let outcome = limits::within(environment.limits, || {
            if !has_current_results {
                limits::keep_old_results();
            }
            if names.is_none() {
                limits::count_as_legacy();
            }
            if environment.limits.is_counted && !self.is_current() {
                limits::copy_parts();
            }
            self.run(whole, caller, resolved, environment)
        });
        // A method that was stopped inside a block has left its attempt behind.
        self.dispatch.context_mut().atomic = crate::atomic::Running::default();
        self.spare_foreign_timers();
        if matches!(&outcome, Ok(Ok(Answer(reply))) if reply.is_empty()) {
            self.heap_mut().abandon();
            self.heap_mut().undo_newest();
            return None;
        }
        let outcome = outcome
            .unwrap_or_else(|exceeded| Err(stopped(self.class.name, exceeded, call, environment)))
            .and_then(|answer| {
                let delta = self.heap_mut().complete();
                // On failure, `complete` has rolled back. The empty record is pushed below.
                delta.map(|delta| (answer, delta)).map_err(|why| match why {
                    NoDelta::TooLarge => {
                        let exceeded = Exceeded::Changes(MESSAGE_BYTES_MAX);
                        stopped(self.class.name, exceeded, call, environment)
                    }
                    NoDelta::Other(why) => exhausted_without_position(why),
                })
            });
        if let Ok((_, delta)) = &outcome {
            self.check_transaction(delta);
        }
        Some(match outcome {
            Ok((Answer(reply), delta)) => Execution::completed(delta, reply),
            Err(raised) => {
                let raised = named(self.class.name, raised, call, environment);
                let raised = convert_escaping(self.as_own(raised), self.dispatch.context());
                observe::raised(&raised, self.dispatch.context());
                let reply = match has_current_results {
                    true => encode_with_details(&raised, self.dispatch.context()),
                    false => encode_raised(&raised, self.dispatch.context()),
                };
                self.heap_mut().abandon();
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
        })
    }

    /// Gives a position to the refusal of a nested call. Without one, the caller would conclude that this
    /// method has not run either.
    fn as_own(&self, raised: Raised) -> Raised {
        match raised.cause() {
            Cause::Predefined(kind, message)
                if !self.has_refused
                    && self.is_current()
                    && Refused::of(
                        *kind,
                        message,
                        &self.dispatch.context().position_text(&raised),
                    )
                    .is_some() =>
            {
                let position =
                    Position::Source(format!("a call of `{}` to another server", self.class.name));
                raised.with_position(position)
            }
            Cause::Predefined(..) | Cause::Object(_) | Cause::Stopped => raised,
        }
    }

    fn run(
        &mut self,
        whole: &[u8],
        caller: Caller,
        resolved: Option<&Resolved>,
        environment: &Environment,
    ) -> Outcome<Answer> {
        self.has_refused = false;
        let (call, names) = parameters::split(whole);
        let Some(mut call) = Call::parse(call) else {
            return Err(Raised::server_failed("an empty call"));
        };
        call.is_behind = caller == Caller::Behind;
        let moved = match resolved {
            Some(resolved) => {
                (call.number, call.conversions) = (resolved.number, &resolved.conversions);
                resolved.moved
            }
            None => names.and_then(|names| names.moved(self.class, call.number)),
        };
        if let Some(parameter) = moved {
            let why = format!(
                "parameter `{parameter}` of `{}` has another position in the caller's program",
                self.name_of(&call, environment)
            );
            self.refuse(&why);
            return Err(misread(&why));
        }
        let (answer, call) = match self.heap().root() {
            Some(_) if self.heap().partition().is_some() => self.run_for_key(call, names, caller),
            _ if names.and_then(Names::key).is_some() => {
                let why = "the call has a key, but the server is not keyed";
                self.refuse(why);
                return Err(misread(why));
            }
            Some(root) => self.serve(root, call, caller),
            None if self.is_staging() => {
                self.refuse(NOT_LOADED);
                return Err(misread(NOT_LOADED));
            }
            None if call.number == PARTITION => return self.found_partition(whole),
            None => {
                let object = self.construct(&call);
                (
                    object.and_then(|_| crate::answer(&(), self.dispatch.context())),
                    call,
                )
            }
        };
        if let Some(why) = call.refusal() {
            self.refuse(&format!("`{}`: {why}", self.name_of(&call, environment)));
        }
        answer
    }

    /// Runs a method on an object. Also returns the call under the number that this program has for it.
    pub(super) fn serve<'a>(
        &mut self,
        object: Handle,
        call: Call<'a>,
        caller: Caller,
    ) -> (Outcome<Answer>, Call<'a>) {
        let answer = self.dispatch.serve(object, &call, caller);
        match call.with_read_only_flipped() {
            Some(call) => (self.dispatch.serve(object, &call, caller), call),
            None => (answer, call),
        }
    }

    /// Creates the server's own object.
    pub(super) fn construct(&mut self, call: &Call<'_>) -> Outcome<Handle> {
        let class = self.class.name;
        self.heap_mut().expect_root(class);
        let object = self.dispatch.construct(call)?;
        self.heap_mut().set_own(object);
        Ok(object)
    }

    /// Records that the running call was refused before its method started, and logs a warning.
    pub(super) fn refuse(&mut self, why: &str) {
        self.has_refused = true;
        let warnings = &mut self.heap_mut().warnings;
        warnings.add(&format!("a call was refused: {why}"));
    }
}

fn retention(environment: &Environment) -> Retention {
    // If all replicas execute, the outcome must not depend on their number, which they learn at
    // different times.
    let all_execute = matches!(environment.timing.executors, Executors::All { .. });
    match &environment.connector {
        // Earlier releases kept the results, and may have acknowledged calls that used them.
        _ if environment
            .logged_version
            .is_some_and(|it| it < CONTAINMENT_VERSION) =>
        {
            Retention::Results
        }
        _ if environment.is_replicated || all_execute => Retention::Nothing,
        Some(connector) if connector.is_journaled() => Retention::Results,
        Some(_) | None => Retention::Everything,
    }
}
