//! Threads for methods that have exceeded their memory limit before.
//!
//! A call that exceeds the limit is aborted, but the allocator keeps the freed memory in a pool
//! that belongs to the call's thread. If each retry ran on a different thread, the process would
//! grow by the size of the limit each time. So a thread on which a call was aborted is kept, and
//! later calls of that method run on such a thread if one is idle.

use super::Driver;
use crate::host::Event;
use crate::job::{Finished, Job};
use cmsl_base::mutex::Mutex;
use cmsl_client::call::Call;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

/// The methods that have exceeded the limit, and the idle threads kept for them.
#[derive(Default)]
pub(super) struct Greedy(Mutex<State>);

#[derive(Default)]
struct State {
    methods: BTreeSet<u64>,
    /// A channel to each idle thread, the most recently used last.
    idle: Vec<Sender<Job>>,
    is_released: bool,
}

impl Greedy {
    /// Sends the job to an idle thread if its method has exceeded the limit before. Otherwise
    /// returns the job.
    pub(super) fn offer(&self, job: Job) -> Option<Job> {
        let mut state = self.0.lock();
        let is_greedy = !state.idle.is_empty()
            && Call::decode(&job.call).is_ok_and(|call| state.methods.contains(&call.method()));
        match is_greedy.then(|| state.idle.pop()).flatten() {
            Some(thread) => thread.send(job).err().map(|unsent| unsent.0),
            None => Some(job),
        }
    }

    /// Lets the threads exit, because the host is stopping.
    pub(super) fn release_threads(&self) {
        let mut state = self.0.lock();
        state.is_released = true;
        state.idle.clear();
    }
}

impl Driver {
    /// Reports a call that exceeded its memory limit on this thread, and then runs such methods
    /// until the host stops.
    pub(super) fn serve_greedy(self: &Arc<Self>, mut finished: Finished, mut took: Duration) {
        self.greedy.0.lock().methods.insert(finished.method);
        loop {
            // The thread must be marked idle before the reply is sent, because the caller may retry
            // immediately.
            let (sender, jobs) = channel();
            let mut state = self.greedy.0.lock();
            let sender = Some(sender).filter(|_| !state.is_released);
            state.idle.extend(sender);
            drop(state);
            // Dispatch from another thread. A thread that dispatches may have to deliver the queued
            // events of other threads for a long time, which would delay a job that `offer` sends
            // to this one.
            let driver = Arc::clone(self);
            self.in_background(move || {
                driver.dispatch(move |host, now, effects| {
                    host.handle(Event::Executed { finished, took }, now, effects);
                });
            });
            let Ok(job) = jobs.recv() else {
                return;
            };
            (finished, took) = self.execute_blocking(job);
        }
    }
}
