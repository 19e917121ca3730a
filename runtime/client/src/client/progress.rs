//! Shows a host which calls the running method of a replica is waiting for, and lets it end the wait.

mod search;

use super::{CallError, Client, Nested, Ticket};
use crate::message::blocked::is_timer_refusal;
use crate::message::{Awaited, ServerRequest};
use cmsl_base::clock::Time;
use cmsl_base::identity::{RequestId, ServerId};
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// A shorter wait is not shown, so that it costs nothing.
const SHOWN_AFTER: Duration = Duration::from_millis(20);
/// Interval at which the calls of a wait are looked up again. A read that is resent gets another id.
const SHOWN_AGAIN: Duration = Duration::from_millis(100);
/// Maximum number of changed servers that are remembered.
pub const CHANGED_MAX: usize = 16;

/// Shared by a replica and the thread that runs its method.
#[derive(Clone, Default)]
pub struct MethodProgress(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    request: Option<RequestId>,
    wait: Wait,
    /// The number of the method's calls that may change each server.
    changes: SortedMap<ServerId, usize>,
    /// The calls of all methods of this execution.
    calls: Calls,
    /// The calls of the interrupted execution of the same request that has got furthest.
    earlier: Calls,
    /// The ticket of the method's first call that may change a server.
    first_ticket: Option<Ticket>,
    /// Whether that call was refused to break a deadlock of the running timer.
    is_first_refused: bool,
    is_interrupted: bool,
    is_abandoned: bool,
    is_cancelling: bool,
    search: search::Searching,
    marks_ahead: usize,
    /// The calls that were unanswered when executions of this request were interrupted.
    unanswered: Vec<ServerRequest>,
}

#[derive(Default)]
struct Calls {
    /// The number of calls so far. It tells which of two executions of a method has got further.
    count: u64,
    /// At most `CHANGED_MAX` servers that the calls may change.
    changed: BTreeSet<ServerId>,
    /// Where all replicas execute, the sequence number of the last call to each server.
    last: SortedMap<ServerId, u64>,
}

impl Calls {
    fn note_change(&mut self, server: ServerId) {
        if self.changed.len() < CHANGED_MAX {
            self.changed.insert(server);
        }
    }
}

impl State {
    fn furthest(&self) -> &Calls {
        match self.calls.count >= self.earlier.count {
            true => &self.calls,
            false => &self.earlier,
        }
    }
}

/// The current wait of a method.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Wait {
    /// Empty if the method is not waiting.
    pub calls: Vec<(ServerId, Awaited)>,
    /// Whether only an answer to one of `calls` ends the wait.
    pub is_unlimited: bool,
    /// The servers that the method may have changed through other calls.
    pub changed: Vec<ServerId>,
    value: Option<u64>,
}

impl MethodProgress {
    /// Starts an execution. It inherits the calls of an interrupted one for the same request.
    pub fn begin(&self, request: RequestId) {
        let (mut state, request) = (self.0.lock(), Some(request));
        let earlier = std::mem::take(&mut *state);
        state.request = request;
        if earlier.request == request {
            state.unanswered = earlier.unanswered;
            let changed = &earlier.earlier.changed | &earlier.calls.changed;
            let furthest = std::cmp::max_by_key(earlier.earlier, earlier.calls, |it| it.count);
            state.earlier = Calls {
                changed,
                ..furthest
            };
        }
    }

    /// Notes a nested call. `shared` is its id if all replicas make it.
    pub(super) fn note_call(&self, shared: Option<ServerRequest>) {
        let calls = &mut self.0.lock().calls;
        calls.count += 1;
        calls
            .last
            .extend(shared.map(|it| (it.server, it.id.sequence)));
    }

    pub fn set_cancelling(&self, is_cancelling: bool) {
        self.0.lock().is_cancelling = is_cancelling;
    }

    pub fn is_cancelling(&self) -> bool {
        self.0.lock().is_cancelling
    }

    /// Begins a further method of the execution. `is_alone` is whether it can be abandoned without the earlier ones.
    pub(super) fn begin_method(&self, is_alone: bool) {
        let mut state = self.0.lock();
        (state.changes, state.first_ticket) = (SortedMap::new(), None);
        state.is_first_refused = false;
        if is_alone {
            state.calls.changed.clear();
            state.earlier.changed.clear();
            state.unanswered.clear();
        }
    }

    pub fn set_marks_ahead(&self, count: usize) {
        self.0.lock().marks_ahead = count;
    }

    /// Whether the replay has yet to reach a timer or a woken call that has changed another server.
    pub fn has_marks_ahead(&self) -> bool {
        self.0.lock().marks_ahead > 0
    }

    pub fn wait(&self) -> Wait {
        self.0.lock().wait.clone()
    }

    /// Returns the index of the recorded value for which the method waits, where all replicas execute it.
    pub fn awaited_value(&self) -> Option<u64> {
        self.0.lock().wait.value
    }

    /// Makes the waits of the execution fail.
    pub fn interrupt(&self) {
        self.0.lock().is_interrupted = true;
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.0.lock().is_interrupted
    }

    /// Notes that an operator has abandoned the execution, whose calls must therefore be cancelled.
    pub fn abandon(&self) {
        self.0.lock().is_abandoned = true;
    }

    pub fn is_abandoned(&self) -> bool {
        self.0.lock().is_abandoned
    }

    /// Adds the unanswered calls of an interrupted execution. Returns all of them if it was abandoned.
    pub fn to_cancel(&self, unanswered: Vec<ServerRequest>) -> Vec<ServerRequest> {
        let mut state = self.0.lock();
        state.unanswered.extend(unanswered);
        state.unanswered.sort_unstable();
        state.unanswered.dedup();
        match state.is_abandoned {
            true => std::mem::take(&mut state.unanswered),
            false => Vec::new(),
        }
    }

    pub(super) fn first_ticket(&self) -> Option<Ticket> {
        self.0.lock().first_ticket
    }

    /// Returns up to [`CHANGED_MAX`] servers that the method has called to change them, also before it was
    /// interrupted.
    pub fn called_servers(&self) -> Vec<ServerId> {
        let state = self.0.lock();
        state
            .calls
            .changed
            .union(&state.earlier.changed)
            .copied()
            .take(CHANGED_MAX)
            .collect()
    }

    /// Whether this replica has made the call, where all replicas execute.
    pub fn has_made(&self, call: ServerRequest) -> bool {
        self.0.lock().furthest().last.get(&call.server) >= Some(&call.id.sequence)
    }

    /// Returns the number of journaled calls of the whole execution.
    pub fn call_count(&self) -> u64 {
        self.0.lock().furthest().count
    }

    /// Whether the condition holds for all servers that the method may have changed.
    pub fn has_changed_only(&self, condition: impl Fn(ServerId) -> bool) -> bool {
        let servers = Vec::from_iter(self.0.lock().changes.keys().copied());
        servers.len() < CHANGED_MAX && servers.into_iter().all(condition)
    }

    /// Whether the method has made a call that may have changed another server.
    pub fn has_changed_others(&self) -> bool {
        let state = self.0.lock();
        state.changes.values().sum::<usize>() > usize::from(state.is_first_refused)
    }

    pub(super) fn note_exception(&self, ticket: Ticket, reply: &[u8]) {
        let mut state = self.0.lock();
        state.is_first_refused |= state.first_ticket == Some(ticket) && is_timer_refusal(reply);
    }

    /// Notes a server that another execution of the method has called.
    pub fn note_called(&self, server: ServerId) {
        self.0.lock().calls.note_change(server);
    }

    pub(super) fn note_change(&self, server: ServerId, ticket: Ticket) {
        let mut state = self.0.lock();
        state.first_ticket.get_or_insert(ticket);
        state.calls.note_change(server);
        if state.changes.len() < CHANGED_MAX || state.changes.contains_key(&server) {
            *state.changes.entry(server).or_default() += 1;
        }
    }
}

impl Client {
    /// Like `drive_until`, for a wait that ends when one of these tickets of the session is answered.
    pub(super) fn drive_for<T>(
        &mut self,
        tickets: &[Ticket],
        deadline: Option<Time>,
        mut done: impl FnMut(&mut Self) -> Result<Option<T>, CallError>,
    ) -> Result<Option<T>, CallError> {
        let Some(progress) = self.progress.clone() else {
            return self.drive_until(deadline, done);
        };
        let mut pause = SHOWN_AFTER;
        loop {
            let until = (self.clock.now() + pause).min(deadline.unwrap_or(Time::NEVER));
            let result = self.drive_until(Some(until), &mut done);
            if !matches!(result, Ok(None)) || Some(until) == deadline {
                progress.0.lock().wait = Wait::default();
                return result;
            }
            if let Some(earlier) = &self.invocations {
                earlier.note_answers(&self.session);
            }
            self.show_wait(&progress, tickets, deadline.is_none());
            pause = SHOWN_AGAIN;
        }
    }

    fn show_wait(&self, progress: &MethodProgress, tickets: &[Ticket], has_no_timeout: bool) {
        let tickets = BTreeSet::from_iter(tickets.iter().copied());
        let pending = self
            .session
            .pending_calls(&|ticket| tickets.contains(&ticket));
        let mut state = progress.0.lock();
        let awaited_changes = |server| {
            usize::from(matches!(&*pending, [only] if only.server == server && only.is_change))
        };
        let changed = state
            .changes
            .iter()
            .filter(|(server, count)| **count > awaited_changes(**server));
        state.wait = Wait {
            changed: changed.map(|(server, _)| *server).collect(),
            // The other tickets are those of registers and the like, which never run a method for long.
            is_unlimited: has_no_timeout && pending.len() == tickets.len(),
            value: self.nested.as_ref().and_then(Nested::needed_value),
            calls: pending.iter().map(|it| (it.server, it.obstacle)).collect(),
        };
    }
}
