//! Runs blocking work on as few threads as possible.
//!
//! Tokio starts a thread for each task that finds none idle. One round can yield a method for each of a
//! thousand servers, and starting as many threads would stall a host that is already short of processor
//! time. So only one worker is requested at a time, and each worker empties the queue. A worker requests
//! the next before it begins a task, so no task ever waits for another to end.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::runtime::Handle;

pub(super) struct Pool {
    runtime: Handle,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    tasks: VecDeque<Box<dyn FnOnce() + Send>>,
    /// Whether a worker is about to begin. This holds whenever there are tasks.
    has_request: bool,
}

/// The request for a worker. A runtime that shuts down drops it, and the tasks go with it, because they
/// would keep the host alive.
struct Request(Option<Arc<Pool>>);

impl Drop for Request {
    fn drop(&mut self) {
        drop(self.0.take().map(|pool| std::mem::take(&mut *pool.queue())));
    }
}

impl Pool {
    pub fn new(runtime: Handle) -> Arc<Self> {
        let queue = Mutex::default();
        Arc::new(Self { runtime, queue })
    }

    pub fn run(self: &Arc<Self>, task: impl FnOnce() + Send + 'static) {
        let mut queue = self.queue();
        queue.tasks.push_back(Box::new(task));
        self.request_worker(queue);
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        // No code that can panic runs under the lock.
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn request_worker(self: &Arc<Self>, mut queue: MutexGuard<'_, Queue>) {
        if !queue.tasks.is_empty() && !std::mem::replace(&mut queue.has_request, true) {
            drop(queue);
            let mut request = Request(Some(Arc::clone(self)));
            self.runtime
                .spawn_blocking(move || request.0.take().iter().for_each(Self::work));
        }
    }

    fn work(self: &Arc<Self>) {
        let mut queue = self.queue();
        queue.has_request = false;
        while let Some(task) = queue.tasks.pop_front() {
            self.request_worker(queue);
            task();
            queue = self.queue();
        }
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
            Pool::new(runtime.handle().clone()),
            Arc::new(Barrier::new(51)),
        );
        for barrier in vec![Arc::clone(&barrier); 50] {
            pool.run(move || _ = barrier.wait());
        }
        barrier.wait();
        assert!(pool.queue().tasks.is_empty());
    }

    #[test]
    fn task_is_dropped_if_the_runtime_has_ended() {
        let pool = Pool::new(
            Builder::new_current_thread()
                .build()
                .unwrap()
                .handle()
                .clone(),
        );
        let own = Arc::clone(&pool);
        pool.run(move || drop(own));
        assert_eq!(Arc::strong_count(&pool), 1);
    }
}
