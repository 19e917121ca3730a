//! Runs blocking work on as few threads as possible.
//!
//! Tokio starts a thread for each task that finds none idle. One round can yield a method for each of a
//! thousand servers, and starting as many threads would stall a host that is already short of processor
//! time. So only one worker is requested at a time, and each worker empties the queue. A worker requests
//! the next before it begins a task, so no task waits for another to end, unless the pool is at its limit.

use cmsl_base::mutex::Mutex;
use std::collections::VecDeque;
use std::sync::{Arc, MutexGuard};
use tokio::runtime::Handle;

/// Maximum number of logs that are opened at once. A host that restarts may have thousands.
pub(super) const OPENERS_MAX: usize = 16;

pub(super) struct Pool {
    runtime: Handle,
    workers_max: usize,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    tasks: VecDeque<Box<dyn FnOnce() + Send>>,
    /// Whether a worker is about to begin. Below the limit, this holds whenever there are tasks.
    has_request: bool,
    workers: usize,
}

/// The request for a worker. A runtime that shuts down drops it, and the tasks go with it, because they
/// would keep the host alive.
struct Request(Option<Arc<Pool>>);

impl Drop for Request {
    fn drop(&mut self) {
        drop(self.0.take().map(|pool| {
            let mut queue = pool.queue.lock();
            queue.has_request = false;
            std::mem::take(&mut queue.tasks)
        }));
    }
}

impl Pool {
    pub fn new(runtime: Handle, workers_max: usize) -> Arc<Self> {
        let queue = Mutex::default();
        Arc::new(Self {
            runtime,
            workers_max,
            queue,
        })
    }

    pub fn run(self: &Arc<Self>, task: impl FnOnce() + Send + 'static) {
        let mut queue = self.queue.lock();
        queue.tasks.push_back(Box::new(task));
        self.request_worker(queue);
    }

    fn request_worker(self: &Arc<Self>, mut queue: MutexGuard<'_, Queue>) {
        let is_needed = !queue.tasks.is_empty() && queue.workers < self.workers_max;
        if is_needed && !std::mem::replace(&mut queue.has_request, true) {
            drop(queue);
            let mut request = Request(Some(Arc::clone(self)));
            self.runtime
                .spawn_blocking(move || request.0.take().iter().for_each(Self::work));
        }
    }

    fn work(self: &Arc<Self>) {
        let mut queue = self.queue.lock();
        queue.has_request = false;
        queue.workers += 1;
        while let Some(task) = queue.tasks.pop_front() {
            self.request_worker(queue);
            task();
            queue = self.queue.lock();
        }
        queue.workers -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Barrier;
    use tokio::runtime::Builder;

    #[test]
    fn tasks_that_wait_for_each_other_all_begin() {
        let runtime = Builder::new_current_thread().build().unwrap();
        let (pool, barrier) = (
            Pool::new(runtime.handle().clone(), usize::MAX),
            Arc::new(Barrier::new(51)),
        );
        for barrier in vec![Arc::clone(&barrier); 50] {
            pool.run(move || _ = barrier.wait());
        }
        barrier.wait();
        assert!(pool.queue.lock().tasks.is_empty());
    }

    #[test]
    fn tasks_beyond_the_limit_wait_for_a_worker() {
        let runtime = Builder::new_current_thread().build().unwrap();
        let (pool, barrier) = (
            Pool::new(runtime.handle().clone(), 2),
            Arc::new(Barrier::new(3)),
        );
        for barrier in vec![Arc::clone(&barrier); 6] {
            pool.run(move || _ = (barrier.wait(), barrier.wait()));
        }
        for waiting in [4, 2, 0] {
            barrier.wait();
            assert_eq!(pool.queue.lock().tasks.len(), waiting);
            barrier.wait();
        }
    }

    #[test]
    fn task_is_dropped_if_the_runtime_has_ended() {
        let pool = Pool::new(
            Builder::new_current_thread()
                .build()
                .unwrap()
                .handle()
                .clone(),
            1,
        );
        let own = Arc::clone(&pool);
        pool.run(move || drop(own));
        assert_eq!(Arc::strong_count(&pool), 1);
    }
}
