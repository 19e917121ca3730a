//! One thread at a time brings events to the core.
//!
//! Replies of several hosts tend to come at the same moment. A thread that waited for the core's
//! lock would sleep and be woken for each; instead it leaves its events to the thread that has the
//! core and goes back to its connection.

use super::Driver;
use crate::clock::Time;
use crate::kernel::host::{Effect, Event, Host};
use crate::kernel::job::Job;
use crate::kernel::replica::ClientId;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Beyond so many, who brings more waits for the core.
const WAITING_MAX: usize = 64;
/// Maximum size of the waiting messages. Smaller ones than [`LARGE_BYTES`] are not counted.
const WAITING_BYTES_MAX: usize = 16 << 20;
const LARGE_BYTES: usize = 64 << 10;
/// After so many rounds for others, methods that became ready are run by other threads.
const ROUNDS_MAX: usize = 8;

/// What is to be handled in one go.
type Events = Box<dyn FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send>;

#[derive(Default)]
struct State {
    /// A thread has the core and will handle what waits.
    is_taken: bool,
    waiting: Vec<Events>,
    /// Size of the large messages announced since the last round.
    bytes: usize,
}

/// Events that wait for the thread which has the core.
#[derive(Default)]
pub(super) struct EventQueue(Mutex<State>);

impl EventQueue {
    fn state(&self) -> MutexGuard<'_, State> {
        // No code that can panic runs under the lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What has come meanwhile; nothing ends the turn of the thread that asks.
    fn next_round(&self) -> Vec<Events> {
        let mut state = self.state();
        if state.waiting.is_empty() {
            state.is_taken = false;
        }
        state.bytes = 0;
        std::mem::take(&mut state.waiting)
    }
}

impl Driver {
    /// Waits until the queue has room for messages of this size, which the caller dispatches next.
    pub(super) fn wait_for_room(&self, bytes: usize) {
        while bytes >= LARGE_BYTES && !self.ending.is_over() {
            let mut state = self.event_queue.state();
            if state.bytes < WAITING_BYTES_MAX {
                state.bytes += bytes;
                return;
            }
            drop(state);
            // Until a round is over.
            drop(self.core());
            std::thread::yield_now();
        }
    }

    /// Lets the core handle events, now or in a moment, and performs what follows. What one thread
    /// brings stays in order. No method runs on this thread: even a quick one may hang some day.
    pub(super) fn dispatch(
        self: &Arc<Self>,
        events: impl FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send + 'static,
    ) {
        self.run_in_background(self.bring(events));
    }

    /// The same on a thread that the host can do without: it runs quick methods itself.
    pub(super) fn dispatch_and_run(
        self: &Arc<Self>,
        events: impl FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send + 'static,
    ) {
        self.run_all(self.bring(events), None);
    }

    /// The same for the connection of a client, which has a thread of its own or is a task. Only
    /// one of the workers that all tasks share runs methods at a time.
    pub(super) fn dispatch_for_client(
        self: &Arc<Self>,
        client: ClientId,
        events: impl FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send + 'static,
    ) {
        let ready = self.bring(events);
        if ready.is_empty() || tokio::task::try_id().is_none() {
            self.run_all(ready, Some(client));
        } else if self.worker_runs_methods.swap(true, Ordering::Relaxed) {
            self.run_in_background(ready);
        } else {
            self.run_all(ready, Some(client));
            self.worker_runs_methods.store(false, Ordering::Relaxed);
        }
    }

    /// Runs quick methods, each on another thread, without waiting for a turn.
    pub(super) fn run_in_background(self: &Arc<Self>, ready: impl IntoIterator<Item = Job>) {
        for job in ready {
            let driver = Arc::clone(self);
            self.in_background(move || driver.run_all(vec![job], None));
        }
    }

    /// Runs a quick method, and those that become ready by that. The connection of a client runs
    /// only its own calls, so that those of others cannot hold it up.
    fn run_all(self: &Arc<Self>, mut ready: Vec<Job>, client: Option<ClientId>) {
        while let Some(job) = ready.pop() {
            self.run_in_background(ready);
            if client.is_some() && job.caller != client {
                return self.run_in_background([job]);
            }
            ready = self.run_inline(job);
        }
    }

    fn run_inline(self: &Arc<Self>, job: Job) -> Vec<Job> {
        let (finished, took) = self.execute(job);
        self.bring(move |host, now, effects| {
            host.handle(Event::Executed { finished, took }, now, effects);
        })
    }

    /// Gives the methods that are ready to run on this thread.
    fn bring(
        self: &Arc<Self>,
        events: impl FnOnce(&mut Host, Time, &mut Vec<Effect>) + Send + 'static,
    ) -> Vec<Job> {
        loop {
            let mut state = self.event_queue.state();
            if !state.is_taken {
                state.is_taken = true;
                break;
            }
            if state.waiting.len() < WAITING_MAX {
                state.waiting.push(Box::new(events));
                return Vec::new();
            }
            drop(state);
            // The thread that had the core may have panicked.
            if self.ending.is_over() {
                return Vec::new();
            }
            // Until a round is over.
            drop(self.core());
            std::thread::yield_now();
        }
        let mut ready = Vec::new();
        ready.extend(self.handle(events));
        for round in 1.. {
            let waiting = self.event_queue.next_round();
            if waiting.is_empty() {
                break;
            }
            ready.extend(self.handle(|host, now, effects| {
                for events in waiting {
                    events(host, now, effects);
                }
            }));
            if round >= ROUNDS_MAX {
                ready.drain(..).for_each(|job| self.run_elsewhere(job));
            }
        }
        ready
    }
}
