//! The thread pool for a cluster's blocking operations, such as finding and creating servers.
//!
//! Each thread has its own CMSL execution context and its own client session. It runs one job at a
//! time to completion, even if the caller has stopped waiting. A new thread starts when a job finds
//! none idle, up to a limit. Beyond that limit, jobs wait in FIFO order.

use super::route::Route;
use cmsl_base::mutex::Mutex;
use cmsl_base::thread;
use cmsl_base::wall::random_bits;
use cmsl_client::Connector;
use cmsl_object::{Code, Context};
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Condvar, PoisonError};
use std::time::Duration;

pub(super) type Job = Box<dyn FnOnce(&mut Context) + Send>;

/// Time for which closing the pool waits for running jobs.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Interval at which an idle thread maintains its connections.
const IDLE: Duration = Duration::from_secs(1);

pub(super) struct Pool {
    code: &'static Code,
    route: Route,
    threads_max: usize,
    state: Mutex<State>,
    /// Notified when a job is queued or the pool is closed.
    work: Condvar,
    /// Notified when a thread exits.
    left: Condvar,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    threads: usize,
    idle: usize,
    is_closed: bool,
}

impl Pool {
    pub(super) fn new(code: &'static Code, route: Route, threads_max: usize) -> Self {
        Self {
            code,
            route,
            threads_max: threads_max.max(1),
            state: Mutex::default(),
            work: Condvar::new(),
            left: Condvar::new(),
        }
    }

    /// Queues a job, and starts a thread for it if necessary.
    ///
    /// # Errors
    /// If the pool has no thread and cannot start one.
    pub(super) fn submit(self: &Arc<Self>, job: Job) -> io::Result<()> {
        let mut state = self.state.lock();
        if state.jobs.len() >= state.idle && state.threads < self.threads_max {
            let pool = Arc::clone(self);
            match thread::spawn("session", move || pool.serve()) {
                Ok(_) => state.threads += 1,
                Err(why) if state.threads == 0 => return Err(why),
                // An existing thread will run the job.
                Err(_) => {}
            }
        }
        state.jobs.push_back(job);
        drop(state);
        self.work.notify_one();
        Ok(())
    }

    fn serve(self: Arc<Self>) {
        let _present = Present(&self);
        let connect = || {
            let (connector, is_routed) = match (self.route)() {
                Ok((addresses, access)) => (Connector::with_access(addresses, access), true),
                Err(why) => (Connector::found_by(|| Err(why)), false),
            };
            let cx = Context::of_main(self.code, &[], connector.clone(), random_bits());
            (connector, cx, is_routed)
        };
        let (mut connector, mut cx, mut is_routed) = connect();
        while let Some(job) = self.next(&connector) {
            if !is_routed {
                (connector, cx, is_routed) = connect();
            }
            match thread::contain(|| job(&mut cx)) {
                Ok(()) => cx.heap_mut().clear(),
                // The session may be inconsistent, and other jobs may be waiting for this thread.
                Err(_) => (connector, cx, is_routed) = connect(),
            }
        }
        connector.end();
    }

    /// Waits for the next job. Returns `None` once the pool is closed and its queue is empty.
    fn next(&self, connector: &Connector) -> Option<Job> {
        let mut state = self.state.lock();
        loop {
            if let Some(job) = state.jobs.pop_front() {
                return Some(job);
            }
            if state.is_closed {
                return None;
            }
            state.idle += 1;
            let waited;
            (state, waited) = self
                .work
                .wait_timeout(state, IDLE)
                .unwrap_or_else(PoisonError::into_inner);
            state.idle -= 1;
            if waited.timed_out() {
                drop(state);
                connector.keep_alive();
                state = self.state.lock();
            }
        }
    }

    /// Ends the sessions. Waits up to `SHUTDOWN_TIMEOUT` for running jobs.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        self.work.notify_all();
        let ended = self
            .left
            .wait_timeout_while(state, SHUTDOWN_TIMEOUT, |state| state.threads > 0);
        // Threads that are still running exit with the process.
        drop(ended);
    }
}

/// Decrements the thread count when a thread exits.
struct Present<'a>(&'a Pool);

impl Drop for Present<'_> {
    fn drop(&mut self) {
        self.0.state.lock().threads -= 1;
        self.0.left.notify_all();
    }
}
