//! The queue through which one thread at a time delivers events to the core, the lock-protected
//! `Host` state machine.
//!
//! The thread that is currently delivering events is said to *serve* the core. It works in
//! *rounds*: it locks the core, delivers everything that is queued, and performs the effects.
//! Replies from several hosts tend to arrive at the same moment, and threads that waited for the
//! lock would sleep and wake for each reply. Instead, a thread queues its events for the serving
//! thread and returns to its connection.
//!
//! A long queue must not make hosts suspect each other, which would cause still more work. So rounds
//! are short, the serving thread sends a heartbeat that is overdue, and the failure detector is told the
//! age of the oldest event.
//!
//! A round may yield a *quick* method: one that cannot block and whose last few runs each took less
//! than `job::QUICK`. Where it is safe, the serving thread runs such a method itself, which saves a
//! thread switch.

use super::Driver;
use super::runners::{Next, RunnerId};
use crate::effect::Effect;
use crate::host::failure_detector::HEARTBEAT;
use crate::host::{Event, Host};
use crate::job::{Finished, Job};
use crate::replica::ClientId;
use cmsl_base::clock::Time;
use cmsl_base::mutex::Mutex;
use cmsl_base::thread;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Condvar, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A producer that finds this many batches in the queue blocks until its own has been taken.
const WAITING_MAX: usize = 64;
/// Once this many bytes of messages are queued, producers of large batches wait for the next round.
/// Batches smaller than [`LARGE_BYTES`] are not counted.
const WAITING_BYTES_MAX: usize = 16 << 20;
const LARGE_BYTES: usize = 64 << 10;
/// After this many rounds, a thread leaves the queue to a background thread. It has work of its own:
/// syncing the logs, reading a connection, or running the quick methods that it has collected.
const ROUNDS_MAX: usize = 8;
/// A round begins no further batch after this long.
const ROUND_MAX: Duration = Duration::from_millis(10);

/// A batch of events that is handled in one round.
type Events = Box<dyn FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send>;

#[derive(Default)]
struct State {
    /// Whether a thread is serving the core. That thread will handle the queued events.
    is_being_served: bool,
    waiting: Vec<Events>,
    /// Bytes reserved by `wait_for_room` since the last round.
    bytes: usize,
    /// The arrival of the oldest batch in `waiting`, and of the oldest that is being handled.
    waiting_since: Option<Instant>,
    taken_since: Option<Instant>,
    /// The number of times that `waiting` has been taken.
    takes: u64,
    has_blocked: bool,
}

/// The behaviour of a producer if the queue is full.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IfFull {
    Block,
    /// For the results of methods and tasks. Each replica has few, and blocking would hold a thread for each.
    Continue,
}

/// The thread that delivers events, as far as methods are concerned.
pub(super) enum ThreadKind {
    /// It must not hang, so it runs no method.
    Other,
    /// It runs one quick method after its rounds. If a client is given, that must be the caller, so
    /// that other clients cannot block its connection.
    Inline(Option<ClientId>, Option<Box<Job>>),
    Runner,
}

impl ThreadKind {
    /// Takes the job that this thread runs next, if there is one. Returns whether it is a client's own,
    /// whose reply can share a write with earlier ones.
    #[expect(clippy::vec_box, reason = "jobs are large, and arrive in boxes")]
    pub(super) fn take_job(&mut self, ready: &mut Vec<Box<Job>>) -> bool {
        let Self::Inline(client, own @ None) = self else {
            return false;
        };
        let all = ready.iter().enumerate().rev();
        let allowed = all.filter(|(_, job)| client.is_none() || job.caller == *client);
        let best = allowed.max_by_key(|(_, job)| job.priority());
        *own = best.map(|it| it.0).map(|index| ready.remove(index));
        own.is_some() && client.is_some()
    }
}

/// Events queued for the thread that is serving the core.
#[derive(Default)]
pub(super) struct EventQueue {
    state: Mutex<State>,
    taken: Condvar,
}

impl EventQueue {
    /// Takes the queued events. If there are none, the calling thread stops serving the core.
    fn next_round(&self) -> Vec<Events> {
        let mut state = self.state.lock();
        if state.waiting.is_empty() {
            state.is_being_served = false;
        }
        state.bytes = 0;
        state.takes += 1;
        state.taken_since = state.waiting_since.take();
        if std::mem::take(&mut state.has_blocked) {
            self.taken.notify_all();
        }
        std::mem::take(&mut state.waiting)
    }

    /// Returns the age of the oldest event that may not have been handled.
    pub(super) fn lag(&self) -> Duration {
        let state = self.state.lock();
        let oldest = state.taken_since.or(state.waiting_since);
        oldest.map_or(Duration::ZERO, |it| it.elapsed())
    }
}

impl Driver {
    /// Call this before dispatching `bytes` of messages. For a large batch, waits until fewer than
    /// `WAITING_BYTES_MAX` bytes are reserved, and then reserves `bytes`.
    pub(super) fn wait_for_room(&self, bytes: usize) {
        while bytes >= LARGE_BYTES && !self.ending.is_over() {
            let mut state = self.event_queue.state.lock();
            if state.bytes < WAITING_BYTES_MAX {
                state.bytes += bytes;
                return;
            }
            self.await_take(state);
        }
    }

    /// Blocks until the queued events are taken.
    fn await_take(&self, mut state: MutexGuard<'_, State>) {
        let takes = state.takes;
        state.has_blocked = true;
        // If the serving thread has panicked, the kernel has stopped and nobody takes them.
        while state.takes == takes && !self.ending.is_over() {
            let waited = self
                .event_queue
                .taken
                .wait_timeout(state, Duration::from_secs(1));
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Delivers events to the core, immediately or through the queue, and performs their effects.
    /// Events from one thread stay in order. No method runs on the calling thread, because even a
    /// quick method might hang.
    pub(super) fn dispatch(
        self: &Arc<Self>,
        events: impl FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send + 'static,
    ) {
        self.enqueue_or_handle(&mut ThreadKind::Other, IfFull::Block, events);
    }

    /// Like `dispatch`, for the outcome of a task that the core has requested. Never blocks on a full queue.
    pub(super) fn dispatch_outcome(
        self: &Arc<Self>,
        events: impl FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send + 'static,
    ) {
        self.enqueue_or_handle(&mut ThreadKind::Other, IfFull::Continue, events);
    }

    /// Like `dispatch`, but runs quick methods on the calling thread. Call this only from a thread
    /// that could hang in a method without stalling the host.
    pub(super) fn dispatch_and_run(
        self: &Arc<Self>,
        events: impl FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send + 'static,
    ) {
        self.serve_inline(None, IfFull::Block, events);
    }

    /// Like `dispatch_and_run`, for a client connection, which is either a dedicated thread or a
    /// Tokio task. At most one of the shared Tokio workers runs methods at a time.
    pub(super) fn dispatch_for_client(
        self: &Arc<Self>,
        client: ClientId,
        events: impl FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send + 'static,
    ) {
        if tokio::task::try_id().is_none() {
            self.serve_inline(Some(client), IfFull::Block, events);
        } else if self.worker_runs_methods.swap(true, Ordering::Relaxed) {
            self.dispatch(events);
        } else {
            self.serve_inline(Some(client), IfFull::Block, events);
            self.worker_runs_methods.store(false, Ordering::Relaxed);
        }
    }

    /// Like `dispatch_and_run`, for the result of a method.
    pub(super) fn dispatch_result(self: &Arc<Self>, finished: Finished, took: Duration) {
        self.serve_inline(None, IfFull::Continue, deliver([(finished, took)]));
    }

    /// Delivers events, and then runs quick methods for as long as each result yields another one.
    fn serve_inline(
        self: &Arc<Self>,
        client: Option<ClientId>,
        if_full: IfFull,
        events: impl FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send + 'static,
    ) {
        let mut kind = ThreadKind::Inline(client, None);
        self.enqueue_or_handle(&mut kind, if_full, events);
        while let ThreadKind::Inline(_, job) = &mut kind
            && let Some(job) = job.take()
        {
            let result = deliver([self.execute(*job)]);
            self.enqueue_or_handle(&mut kind, IfFull::Continue, result);
        }
    }

    pub(super) fn start_runner(self: &Arc<Self>, id: Option<RunnerId>) {
        if let Some(id) = id {
            let driver = Arc::clone(self);
            self.in_background(move || driver.run_jobs(id));
        }
    }

    fn run_jobs(self: &Arc<Self>, id: RunnerId) {
        let mut result = None;
        while !self.ending.is_over() {
            match self.runners.next(id, result.take(), Instant::now()) {
                Next::Run(job, other) => {
                    self.start_runner(other);
                    result = Some(self.execute(*job));
                }
                Next::Deliver(results) => {
                    self.enqueue_or_handle(
                        &mut ThreadKind::Runner,
                        IfFull::Continue,
                        deliver(results),
                    );
                }
                Next::Exit => return,
            }
        }
    }

    /// Handles or queues `events`.
    fn enqueue_or_handle(
        self: &Arc<Self>,
        kind: &mut ThreadKind,
        if_full: IfFull,
        events: impl FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send + 'static,
    ) {
        debug_assert!(
            !thread::is_low_priority(),
            "the core must run at full priority"
        );
        let mut state = self.event_queue.state.lock();
        if std::mem::replace(&mut state.is_being_served, true) {
            state.waiting.push(Box::new(events));
            state.waiting_since.get_or_insert_with(Instant::now);
            if if_full == IfFull::Block && state.waiting.len() > WAITING_MAX {
                self.await_take(state);
            }
            return;
        }
        drop(state);
        self.handle(kind, events);
        if (0..ROUNDS_MAX).all(|_| self.serve_round(kind)) {
            let driver = Arc::clone(self);
            // Not a thread of the pool, all of which may be blocked in methods that wait for the core.
            thread::spawn_or_run("core", move || driver.serve_until_idle());
        }
        self.flush_writes();
    }

    /// Handles the queued events. If there are none, stops serving the core and returns false.
    fn serve_round(self: &Arc<Self>, kind: &mut ThreadKind) -> bool {
        let waiting = self.event_queue.next_round();
        if waiting.is_empty() {
            return false;
        }
        let mut waiting = waiting.into_iter();
        while waiting.len() > 0 && !self.ending.is_over() {
            let mut is_overdue = false;
            self.handle(kind, |host, now, effects| {
                is_overdue = now.since(host.heartbeat_due()) > HEARTBEAT / 2;
                while let Some(events) = waiting.next() {
                    events(host, now, effects);
                    if waiting.len() > 0 && self.clock.now().since(now) > ROUND_MAX {
                        break;
                    }
                }
            });
            if is_overdue {
                // The lock is not fair, so the timer thread may be waiting for it.
                self.tick();
            }
        }
        true
    }

    fn serve_until_idle(self: &Arc<Self>) {
        while self.serve_round(&mut ThreadKind::Other) {
            self.flush_writes();
        }
    }
}

/// Returns the events for the results of methods, each with its running time.
fn deliver(
    results: impl IntoIterator<Item = (Finished, Duration)> + Send + 'static,
) -> impl FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send + 'static {
    move |host, now, effects| {
        for (finished, took) in results {
            host.handle(Event::Executed { finished, took }, now, effects);
        }
    }
}
