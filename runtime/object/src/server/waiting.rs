//! The commands that involve the [agenda](crate::agenda): they queue a call, run the waiting
//! calls that have become possible, or run the timers that are due.
//!
//! A command runs a limited number of methods, so that its delta stays small. If that leaves work
//! undone, the agenda says so, and the host sends a tick.

mod growth;

use super::{Caller, Replica};
use crate::agenda::{Change, Entry, WAITING_BYTES_MAX, WAITING_MAX, prefix_changes};
use crate::call::{Call, exhausted};
use crate::limits::{ABANDONED, is_interrupted};
use crate::refusal::too_large;
use crate::{EFFECT_BYTES_MAX, Environment, Execution, Verdict, observe, parameters, raised};
use cmsl_client::call::RESULT;
use cmsl_client::call::queued::{ORPHAN, QUEUE_IS_FULL, Standing, TICK, WITHDRAW, number_in};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A command starts no further method once it has run this many, or once their effects have this size.
const METHODS_MAX: usize = 256;
const STARTED_BYTES_MAX: usize = EFFECT_BYTES_MAX / 4;
/// Maximum size of the effects of a timer or of a call that has waited.
const LATER_BYTES_MAX: usize = EFFECT_BYTES_MAX / 2;

/// A command that is being executed.
struct Command<'a> {
    environment: &'a Environment,
    /// The delta of the heap's newest undo record.
    delta: Vec<u8>,
    methods: usize,
    bytes: usize,
}

impl Command<'_> {
    fn is_full(&self) -> bool {
        // A method that calls servers must be free to call the one that is waiting for this command.
        let connector = self.environment.connector.as_ref();
        self.methods >= METHODS_MAX
            || self.bytes >= STARTED_BYTES_MAX
            || connector.is_some_and(|it| it.has_calling_server())
            || is_interrupted()
    }
}

impl Replica {
    /// Executes a call and what follows from it. Leaves the changes of the agenda open.
    pub(super) fn command(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let floor = self.headers.floor(environment.timing);
        self.dispatch.context_mut().enter(environment, floor);
        let number = call.first_chunk().map(|bytes| u64::from_le_bytes(*bytes));
        let mut execution = match number {
            Some(TICK) => self.nothing(Vec::new()),
            Some(method @ (WITHDRAW | ORPHAN)) => self.withdraw(method, call),
            _ => self.call_or_queue(call, environment),
        };
        if self.agendas.live().is_none() {
            return execution;
        }
        let mut command = Command {
            environment,
            methods: 0,
            bytes: execution.delta.len() + execution.reply.len() + bytes_of(self.agendas.changes()),
            delta: std::mem::take(&mut execution.delta),
        };
        let has_refused = self.has_refused;
        if number == Some(TICK) {
            self.tick(&mut command);
        } else if !command.delta.is_empty() {
            self.wake(&mut command);
        }
        self.has_refused = has_refused;
        prefix_changes(self.agendas.changes(), &mut command.delta);
        Execution {
            delta: command.delta,
            ..execution
        }
    }

    /// Returns an execution that leaves the objects unchanged.
    fn nothing(&mut self, reply: Vec<u8>) -> Execution {
        self.has_refused = false;
        self.heap_mut().push_empty_record();
        Execution::completed(Vec::new(), reply)
    }

    fn call_or_queue(&mut self, call: &[u8], environment: &Environment) -> Execution {
        // Calls that arrived earlier and may run come first.
        let is_behind = self
            .agendas
            .live()
            .is_some_and(|agenda| agenda.has_backlog());
        let caller = if is_behind {
            Caller::Behind
        } else {
            Caller::Client
        };
        if let Some(execution) = self.transaction(call, caller, environment) {
            return execution;
        }
        let number = self
            .agendas
            .live()
            .map_or(Some(1), |agenda| agenda.admit(call.len()));
        let Some(number) = number else {
            let (class, mebibytes) = (self.class.name, WAITING_BYTES_MAX >> 20);
            let why = format!(
                "{class}: {WAITING_MAX} calls with {mebibytes} MiB of arguments {QUEUE_IS_FULL}"
            );
            let (verdict, nothing) = (Verdict::Raised, self.nothing(exhausted(&why)));
            self.has_refused = true;
            return Execution { verdict, ..nothing };
        };
        let entry = Entry {
            number,
            bytes: call.into(),
            ..Entry::default()
        };
        self.agendas.change(Change::Queue(Arc::new(entry)));
        observe::queued();
        self.nothing(Standing::Queued(number).to_reply())
    }

    fn withdraw(&mut self, method: u64, call: &[u8]) -> Execution {
        let is_waiting =
            |number: &u64| self.agendas.live().is_some_and(|it| it.is_waiting(*number));
        if let Some(number) = number_in(call).filter(is_waiting) {
            let standing = if method == WITHDRAW {
                Standing::Withdrawn
            } else {
                Standing::Orphaned
            };
            self.finish(number, Verdict::Raised, &standing.to_reply());
        }
        self.nothing(vec![RESULT])
    }

    fn finish(&mut self, number: u64, verdict: Verdict, reply: &[u8]) {
        let bytes = [&[u8::from(verdict != Verdict::Completed)], reply]
            .concat()
            .into();
        self.agendas.change(Change::Finish(Arc::new(Entry {
            number,
            bytes,
            ..Entry::default()
        })));
    }

    /// Runs the first waiting call whose condition holds, until there is none.
    fn wake(&mut self, command: &mut Command<'_>) {
        let mut is_complete = false;
        while !is_complete && !command.is_full() {
            is_complete = self.wake_until_change(command);
        }
        let Some(agenda) = self.agendas.live() else {
            return;
        };
        let has_backlog = !is_complete && agenda.waiting_count() > 0;
        if has_backlog != agenda.has_backlog() {
            self.agendas.change(Change::Backlog(has_backlog));
        }
    }

    /// Tries the waiting calls in order. Returns false if it stops early, because one of them has
    /// changed the state or because the command is full.
    fn wake_until_change(&mut self, command: &mut Command<'_>) -> bool {
        let Some(agenda) = self
            .agendas
            .live()
            .filter(|it| it.waiting_count() > 0)
            .cloned()
        else {
            return true;
        };
        // A condition depends only on the state and the call, so equal calls need one test.
        let mut refused = BTreeSet::new();
        for call in agenda.waiting() {
            if refused.contains(&call.bytes) {
                continue;
            }
            let Some((execution, has_changed)) = self.run_later(call, Caller::Client, command)
            else {
                refused.insert(&call.bytes);
                continue;
            };
            self.finish(call.number, execution.verdict, &execution.reply);
            if has_changed || command.is_full() {
                return false;
            }
        }
        true
    }

    fn tick(&mut self, command: &mut Command<'_>) {
        self.agendas.change(Change::Tick);
        if self
            .agendas
            .live()
            .is_some_and(|agenda| agenda.has_backlog())
        {
            self.wake(command);
        }
        let now = self.dispatch.context().now().0;
        while !command.is_full()
            && let Some(timer) = self.agendas.live().and_then(|it| it.first_timer()).cloned()
            && timer.due <= now
            && !self.postpones(&timer, command)
        {
            self.agendas.change(
                match now.saturating_sub(timer.due).checked_div(timer.period) {
                    Some(missed) => {
                        let due = timer
                            .due
                            .saturating_add(timer.period.saturating_mul(missed + 1));
                        Change::Set(Arc::new(Entry {
                            due,
                            ..Entry::clone(&timer)
                        }))
                    }
                    None => Change::Cancel(timer.number),
                },
            );
            command.bytes += timer.bytes.len();
            match self.run_later(&timer, Caller::Timer, command) {
                Some((_, true)) => self.wake(command),
                Some((execution, _)) if execution.verdict == Verdict::Completed => {}
                failed => self.log_failure(&timer, failed.map(|(execution, _)| execution.reply)),
            }
        }
    }

    fn log_failure(&mut self, timer: &Entry, reply: Option<Vec<u8>>) {
        let why = reply.map_or(
            "its method has `when`, and the condition is false".to_owned(),
            |reply| {
                // Decoding creates the exception's objects, which must not stay in the heap.
                let cx = &mut *crate::Context::of_replica(self.code);
                let raised = crate::decode_reply::<()>(&reply, cx).err();
                let (class, message) = raised.map(|raised| raised.describe(cx)).unwrap_or_default();
                format!("{class}: {message}")
            },
        );
        let warning = format!("the timer for `{}` failed: {why}", timer.name);
        self.heap_mut().warnings.add(&warning);
    }

    /// Runs a timer or a waiting call as a further transaction of the command. Returns its execution
    /// without the delta, and whether it changed the objects. Returns `None` if it must wait.
    fn run_later(
        &mut self,
        entry: &Entry,
        caller: Caller,
        command: &mut Command<'_>,
    ) -> Option<(Execution, bool)> {
        let (call, suspended) = (&*entry.bytes, observe::suspend());
        let execution = self.attempt(call, caller, command.environment);
        observe::resume(suspended, || {
            execution.as_ref()?;
            Some(match caller {
                Caller::Timer => format!("timer `{}`", entry.name),
                _ => format!(
                    "the waiting call of {}",
                    self.name_of(&Call::parse(call)?, command.environment)
                ),
            })
        });
        if is_interrupted() {
            if execution.is_some() {
                self.heap_mut().undo_newest();
            }
            self.has_survived_interrupt = true;
            return Some((Execution::raised(raised(ABANDONED)), false));
        }
        let mut execution = self.admit_later(execution?, entry, caller, command);
        command.methods += 1;
        let timers = &self.dispatch.context().timers.changes;
        let bytes = execution.delta.len() + execution.reply.len() + bytes_of(timers);
        if bytes > LATER_BYTES_MAX {
            self.heap_mut().undo_newest();
            let reply = too_large(parameters::split(call).0, bytes, command.environment);
            return Some((Execution::raised(reply), false));
        }
        command.bytes += bytes;
        self.keep_timers(&execution);
        let has_changed = !execution.delta.is_empty();
        if has_changed {
            let earlier =
                std::mem::replace(&mut command.delta, std::mem::take(&mut execution.delta));
            self.agendas.change(Change::Objects(earlier));
        } else {
            self.heap_mut().undo_newest();
        }
        Some((execution, has_changed))
    }

    /// Like `attempt`, and also applies the method's changes to the timers.
    fn transaction(
        &mut self,
        call: &[u8],
        caller: Caller,
        environment: &Environment,
    ) -> Option<Execution> {
        let attempted = self.attempt(call, caller, environment);
        let execution = self.admit(attempted, call, environment)?;
        self.keep_timers(&execution);
        Some(execution)
    }

    fn keep_timers(&mut self, execution: &Execution) {
        let changes = std::mem::take(&mut self.dispatch.context_mut().timers.changes);
        if execution.verdict == Verdict::Completed {
            changes
                .into_iter()
                .for_each(|change| self.agendas.change(change));
        }
    }
}

/// Returns the size of changes in a delta.
fn bytes_of(changes: &[Change]) -> usize {
    let mut encoded = Vec::new();
    prefix_changes(changes, &mut encoded);
    encoded.len()
}
