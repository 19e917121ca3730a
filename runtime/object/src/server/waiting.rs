//! The commands that involve the [agenda](crate::agenda): they queue a call, run the waiting
//! calls that have become possible, or run the timers that are due.
//!
//! A command runs a limited number of methods, so that its delta stays small. If that leaves work
//! undone, the agenda says so, and the host sends a tick.

mod growth;
pub(crate) mod ticks;

use super::{Caller, Replica};
use crate::agenda::{
    Activity, Change, Entry, LoadChange, Queue, WAITING_BYTES_MAX, WAITING_MAX, prefix_changes,
    targets,
};
use crate::call::{Call, exhausted};
use crate::limits::{ABANDONED, is_interrupted};
use crate::refusal::too_large;
use crate::{
    EFFECT_BYTES_MAX, Environment, Execution, Executors, Verdict, observe, parameters, raised,
};
use cmsl_base::identity::WAITING_VERSION;
use cmsl_client::Connector;
use cmsl_client::call::atomic::is_of_block;
use cmsl_client::call::keyed::CREATE_KEY;
use cmsl_client::call::queued::{
    AWAIT, DROP_TIMERS, ORPHAN, QUEUE_IS_FULL, Standing, TICK, WITHDRAW, number_in,
};
use cmsl_client::call::{RESULT, is_read_only};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A command starts no further method once it has run this many, or once their effects have this size.
const METHODS_MAX: usize = 256;
const STARTED_BYTES_MAX: usize = EFFECT_BYTES_MAX / 4;
/// Maximum size of the effects of a timer or of a call that has waited.
const LATER_BYTES_MAX: usize = EFFECT_BYTES_MAX / 2;

/// Delay after which a refused timer runs again, in nanoseconds.
const RETRY_DELAY: i64 = 1_000_000_000;
/// The bit that distinguishes a timer from a waiting call in the journal.
const TIMER_MARK: u64 = 1 << 63;

/// A command that is being executed.
struct Command<'a> {
    environment: &'a Environment,
    /// The delta of the heap's newest undo record.
    delta: Vec<u8>,
    methods: usize,
    bytes: usize,
    /// Whether no further method may start, whatever the counts.
    is_closed: bool,
}

impl Command<'_> {
    /// Must be followed by a test of the interrupt. An operator cannot abandon the method after that.
    fn end_method(&self) {
        self.environment
            .connector
            .iter()
            .for_each(Connector::end_method);
        self.environment
            .activity
            .iter()
            .for_each(Activity::end_method);
    }

    fn is_full(&self) -> bool {
        // A method that calls servers must be free to call the one that is waiting for this command.
        let connector = self.environment.connector.as_ref();
        self.is_closed
            || self.methods >= METHODS_MAX
            || self.bytes >= STARTED_BYTES_MAX
            || connector.is_some_and(|it| it.has_calling_server())
            || is_interrupted()
    }
}

impl Replica {
    /// Whether a call follows the rules of cluster version 4. Byzantine replicas learn the version at
    /// different times, so they agree on it through a tick.
    pub(super) fn has_current_agenda(&self, call: &[u8], environment: &Environment) -> bool {
        environment.format_version >= WAITING_VERSION
            || environment.holder.is_some()
            || self.agendas.live().is_some_and(|it| it.program().is_some())
            || (call.starts_with(&TICK.to_le_bytes())
                && number_in(call) >= Some(WAITING_VERSION.into()))
    }

    /// Returns `has_current_agenda` for the running command.
    pub(super) fn is_current(&self) -> bool {
        self.dispatch.context().has_current_agenda
    }

    fn is_journal_large(&self, environment: &Environment) -> bool {
        let connector = environment.connector.as_ref().filter(|_| self.is_current());
        connector.is_some_and(|it| it.journal_bytes() >= STARTED_BYTES_MAX)
    }

    /// After an upgrade, has the conditions tested and the suspended timers tried again.
    fn follow_program(&mut self, environment: &Environment) {
        let code = Some(environment.code);
        let Some(agenda) = self.agendas.live().filter(|it| it.program() != code) else {
            return;
        };
        for queue in agenda.queues() {
            self.agendas.change(Change::Backlog(queue, true));
        }
        self.agendas.change(Change::ResumeSuspended);
        self.agendas
            .change_notes(|notes| (notes.program, notes.paused_at) = (code, None));
    }

    /// Executes a call and what follows from it. Leaves the changes of the agenda open.
    pub(super) fn command(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let floor = self.headers.floor(environment.timing);
        self.dispatch.context_mut().enter(environment, floor);
        let number = call.first_chunk().map(|bytes| u64::from_le_bytes(*bytes));
        let may_follow = self.is_current() && !number.is_none_or(is_read_only);
        if may_follow {
            self.follow_program(environment);
        }
        let abandoned = self.abandoned.take();
        let is_tick = number == Some(TICK);
        // `kernel load` may have died just before it started the timers.
        let is_held = self.agendas.live().is_some_and(|it| it.is_held());
        if is_held && !is_tick && !number.is_none_or(is_read_only) {
            self.agendas.change(Change::Load(LoadChange::Start));
        }
        let mut changed = None;
        let held_up = match abandoned {
            Some(_) => None,
            None => self.migrate_first(number, environment),
        };
        let is_held_up = held_up.is_some();
        let mut execution = match number {
            _ if let Some(begun) = &abandoned => self.give_up(is_tick, begun, environment),
            _ if let Some(execution) = held_up => execution,
            Some(TICK) => self.nothing(Vec::new()),
            Some(method @ (WITHDRAW | ORPHAN)) => self.withdraw(method, call, environment),
            Some(AWAIT) if self.is_current() => self.forget_if_unknown(call),
            Some(DROP_TIMERS) if self.is_current() => self.drop_suspended(),
            Some(method) if is_of_block(method) => {
                let (execution, keys) = self.execute_block(method, call, environment);
                changed = Some(keys);
                execution
            }
            _ => self.call_or_queue(call, environment),
        };
        if may_follow
            && (is_tick || self.agendas.live().is_some())
            && self.agendas.live().is_none_or(|it| it.program().is_none())
        {
            self.agendas
                .change_notes(|notes| notes.program = Some(environment.code));
        }
        if self.agendas.live().is_none() {
            return execution;
        }
        let mut command = Command {
            environment,
            methods: 0,
            is_closed: self.is_journal_large(environment)
                || (self.is_current() && self.is_unmigrated()),
            bytes: execution.delta.len() + execution.reply.len() + bytes_of(self.agendas.changes()),
            delta: std::mem::take(&mut execution.delta),
        };
        let has_refused = self.has_refused;
        if is_held_up {
            // The next tick wakes the waiting calls, because the program has changed.
        } else if is_tick && abandoned.is_none() {
            self.tick(&mut command);
        } else if !command.delta.is_empty() {
            command.end_method();
            match changed {
                Some(keys) => keys.into_iter().for_each(|it| self.wake(it, &mut command)),
                None => self.wake(Queue::of_call(call), &mut command),
            }
        }
        self.has_refused = has_refused;
        prefix_changes(self.agendas.changes(), &mut command.delta);
        Execution {
            delta: command.delta,
            ..execution
        }
    }

    /// Returns an execution that leaves the objects unchanged.
    pub(super) fn nothing(&mut self, reply: Vec<u8>) -> Execution {
        self.has_refused = false;
        self.heap_mut().push_empty_record();
        Execution::completed(Vec::new(), reply)
    }

    /// Ends an abandoned command. The timers and waiting calls in `begun` fail too, because a second run
    /// would repeat their calls to other servers.
    fn give_up(&mut self, is_tick: bool, begun: &[u64], environment: &Environment) -> Execution {
        let reply = raised(ABANDONED);
        for &mark in begun {
            if mark & TIMER_MARK != 0 {
                self.abandon_timer(mark & !TIMER_MARK, environment);
            } else if self.agendas.live().is_some_and(|it| it.is_waiting(mark)) {
                self.finish(mark, Verdict::Raised, &reply);
            }
        }
        if is_tick {
            self.abandon_tick(begun.is_empty() && !self.is_unmigrated(), environment);
        }
        if begun.is_empty() {
            self.abandon_migration(is_tick, environment);
        }
        Execution {
            verdict: Verdict::Raised,
            ..self.nothing(reply)
        }
    }

    fn call_or_queue(&mut self, call: &[u8], environment: &Environment) -> Execution {
        if let Some(execution) = self.await_decisions(environment) {
            return execution;
        }
        if self.agendas.live().is_some_and(|it| it.has_locks())
            && let Some(execution) = self.await_locks(&[Queue::of_call(call)])
        {
            return execution;
        }
        // Calls that arrived earlier and may run come first.
        let is_behind = self
            .agendas
            .live()
            .is_some_and(|agenda| agenda.has_backlog(Queue::of_call(call)));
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
        let created = self.create_key_of(call, environment);
        if created.verdict != Verdict::Completed {
            return created;
        }
        let mut entry = Entry {
            number,
            bytes: call.into(),
            ..Entry::default()
        };
        // Earlier releases accept any number in a delta, but would not compute the same one.
        if self.is_current() || environment.timing.executors == Executors::One {
            entry.number = unique_number(number, environment);
        }
        if self.is_current() {
            entry.name = targets::signature_of(self.class, entry.method()).into();
            let connector = environment.connector.as_ref();
            entry.chain = match environment.holder {
                Some(holder) => [holder].into(),
                None => connector.map_or(&[][..], |it| it.calling_servers()).into(),
            };
        }
        let number = entry.number;
        self.agendas.change(Change::Queue(Arc::new(entry)));
        observe::queued();
        let reply = Standing::Queued(number).to_reply();
        Execution { reply, ..created }
    }

    /// Creates the key of a call that is about to wait, unless it exists or the server has no keys.
    fn create_key_of(&mut self, call: &[u8], environment: &Environment) -> Execution {
        let created = parameters::key_of(call).and_then(|key| {
            let mut creation = CREATE_KEY.to_le_bytes().to_vec();
            parameters::replace_trailer(&mut creation, &[], Some(key));
            self.transaction(&creation, Caller::Client, environment)
        });
        created.unwrap_or_else(|| self.nothing(Vec::new()))
    }

    /// The holder of a grant can remove only its own calls.
    fn withdraw(&mut self, method: u64, call: &[u8], environment: &Environment) -> Execution {
        let is_waiting = |number: &u64| {
            self.agendas
                .live()
                .is_some_and(|it| match environment.holder {
                    Some(holder) => it.is_waiting_for(*number, holder),
                    None => it.is_waiting(*number),
                })
        };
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

    /// Gives an outcome to a call that was queued after the backup from which the server has been restored.
    fn forget_if_unknown(&mut self, call: &[u8]) -> Execution {
        let is_unknown = |number: &u64| self.agendas.live().is_none_or(|it| it.is_unknown(*number));
        if let Some(number) = number_in(call).filter(is_unknown) {
            self.finish(number, Verdict::Raised, &Standing::Forgotten.to_reply());
        }
        self.nothing(vec![RESULT])
    }

    pub(super) fn finish(&mut self, number: u64, verdict: Verdict, reply: &[u8]) {
        let bytes = [&[u8::from(verdict != Verdict::Completed)], reply]
            .concat()
            .into();
        self.agendas.change(Change::Finish(Arc::new(Entry {
            number,
            bytes,
            ..Entry::default()
        })));
    }

    /// Runs the first call in a queue whose condition holds, until there is none.
    fn wake(&mut self, queue: Queue, command: &mut Command<'_>) {
        // The end of a lock marks its queues again.
        let mut is_complete = (self.agendas.live()).is_some_and(|it| it.lock_on(queue).is_some());
        while !is_complete && !command.is_full() {
            is_complete = self.wake_until_change(queue, command);
        }
        let Some(agenda) = self.agendas.live() else {
            return;
        };
        let has_backlog = !is_complete && agenda.waiting_in(queue).next().is_some();
        if has_backlog != agenda.has_backlog(queue) {
            self.agendas.change(Change::Backlog(queue, has_backlog));
        }
    }

    /// Tries the waiting calls in order. Returns false if it stops early, because one of them has
    /// changed the state or because the command is full.
    fn wake_until_change(&mut self, queue: Queue, command: &mut Command<'_>) -> bool {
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
        for call in agenda.waiting_in(queue) {
            if refused.contains(&call.bytes) {
                continue;
            }
            let Some((execution, has_changed)) = self.run_later(call, Caller::Woken, command)
            else {
                refused.insert(&call.bytes);
                continue;
            };
            self.finish(call.number, execution.verdict, &execution.reply);
            // The calling server stays blocked until this command is committed.
            command.is_closed |= !call.chain.is_empty();
            if has_changed || command.is_full() {
                return false;
            }
        }
        true
    }

    /// Like `attempt`, for a timer or a waiting call, which gets its own chain and limits.
    fn attempt_stored(
        &mut self,
        entry: &Arc<Entry>,
        caller: Caller,
        environment: &Environment,
    ) -> Option<Execution> {
        let is_timer = caller == Caller::Timer;
        if let Some(activity) = &environment.activity {
            activity.set(entry, is_timer);
        }
        let mut resolved = None;
        if self.is_current() {
            resolved = entry.resolve(self.class, is_timer);
            if let Some(connector) = &environment.connector {
                connector.begin_method(entry.number | if is_timer { TIMER_MARK } else { 0 });
                let chain = [&*entry.chain, &[environment.server]].concat();
                self.dispatch
                    .context_mut()
                    .set_connector(connector.for_chain(&chain));
            }
        }
        // A waiting call must not reach a method that has become private.
        let caller = if is_timer || resolved.is_some() {
            caller
        } else {
            Caller::Client
        };
        self.attempt(&entry.bytes, caller, resolved.as_ref(), environment)
    }

    /// Runs a timer or a waiting call as a further transaction of the command. Returns its execution
    /// without the delta, and whether it changed the objects. Returns `None` if it must wait.
    fn run_later(
        &mut self,
        entry: &Arc<Entry>,
        caller: Caller,
        command: &mut Command<'_>,
    ) -> Option<(Execution, bool)> {
        let (call, suspended) = (&*entry.bytes, observe::suspend());
        let execution = self.attempt_stored(entry, caller, command.environment);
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
        command.end_method();
        if is_interrupted() {
            if execution.is_some() {
                self.heap_mut().undo_newest();
            }
            (self.has_survived_interrupt, self.has_refused) = (true, false);
            return Some((Execution::raised(raised(ABANDONED)), false));
        }
        let mut execution = self.admit_later(execution?, entry, caller, command);
        command.methods += 1;
        command.is_closed |= self.is_journal_large(command.environment);
        let timers = &self.dispatch.context().timers.changes;
        let bytes = execution.delta.len() + execution.reply.len() + bytes_of(timers);
        if bytes > LATER_BYTES_MAX {
            self.heap_mut().undo_newest();
            let reply = too_large(parameters::split(call).0, bytes, command.environment);
            return Some((Execution::raised(reply), false));
        }
        command.bytes += bytes;
        self.keep_timers(
            &execution,
            (caller == Caller::Woken).then_some(entry.number),
        );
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
        let attempted = self.attempt(call, caller, None, environment);
        let execution = self.admit(attempted, call, environment)?;
        self.keep_timers(&execution, None);
        Some(execution)
    }

    /// `woken` is the number of the waiting call that has run, if one has.
    pub(super) fn keep_timers(&mut self, execution: &Execution, woken: Option<u64>) {
        let changes = std::mem::take(&mut self.dispatch.context_mut().timers.changes);
        if execution.verdict == Verdict::Completed {
            changes
                .into_iter()
                .for_each(|change| self.agendas.change(change));
            self.end_deleted_key(woken);
        }
    }
}

/// Returns a number of at least `next` for a waiting call. A server that is restored from a backup must not
/// repeat a number that a caller still holds, so numbers follow the clock, and have random gaps in case
/// the clock is behind.
pub(super) fn unique_number(next: u64, environment: &Environment) -> u64 {
    let clock = u64::try_from(environment.now / 4).unwrap_or(0);
    next.max(clock) + environment.seed % (1 << 16)
}

/// Returns the size of changes in a delta.
pub(super) fn bytes_of(changes: &[Change]) -> usize {
    let mut encoded = Vec::new();
    prefix_changes(changes, &mut encoded);
    encoded.len()
}
