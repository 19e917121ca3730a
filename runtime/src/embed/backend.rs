//! The source of time and threads for a cluster's clients: the operating system or a simulation.

use super::failure::Failure;
use super::pool::{Job, Pool};
#[cfg(feature = "sim")]
use super::testing::Simulation;
use cmsl_base::clock::Time;
use cmsl_base::thread;
use cmsl_base::wall::WallClock;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use tokio::runtime::{Handle, Id};
use tokio::sync::oneshot;
use tokio::time::{Instant, Sleep};

pub(super) enum Backend {
    System(Arc<Pool>, WallClock),
    #[cfg(feature = "sim")]
    Simulated(Arc<Simulation>),
}

/// A reusable timer. Creating a timer for each call would wake the runtime's event loop.
#[derive(Default)]
pub(super) struct Timer(Option<(Id, Pin<Box<Sleep>>)>);

impl Timer {
    fn at(&mut self, deadline: Instant) -> Pin<&mut Sleep> {
        // The previous task may have run on a different runtime.
        let runtime = Handle::current().id();
        self.0.take_if(|(known, _)| *known != runtime);
        let (_, sleep) = self
            .0
            .get_or_insert_with(|| (runtime, Box::pin(tokio::time::sleep_until(deadline))));
        if sleep.deadline() != deadline {
            sleep.as_mut().reset(deadline);
        }
        sleep.as_mut()
    }
}

impl Backend {
    pub(super) fn now(&self) -> Time {
        match self {
            Self::System(_, clock) => clock.now(),
            #[cfg(feature = "sim")]
            Self::Simulated(simulation) => simulation.now(),
        }
    }

    /// Awaits `future`. Returns `None` if the deadline passes first. Virtual time advances only
    /// during such waits.
    pub(super) async fn wait<T>(
        &self,
        deadline: Time,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        self.wait_with(&mut Timer::default(), deadline, future)
            .await
    }

    /// Like `wait`, but reuses the caller's timer.
    pub(super) async fn wait_with<T>(
        &self,
        timer: &mut Timer,
        deadline: Time,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        match self {
            Self::System(..) if deadline == Time::NEVER => Some(future.await),
            Self::System(_, clock) => {
                let (mut future, deadline) =
                    (pin!(future), Instant::now() + deadline.since(clock.now()));
                poll_fn(|task| match future.as_mut().poll(task) {
                    Poll::Ready(value) => Poll::Ready(Some(value)),
                    Poll::Pending => timer.at(deadline).poll(task).map(|()| None),
                })
                .await
            }
            #[cfg(feature = "sim")]
            Self::Simulated(simulation) => simulation.wait(deadline, future).await,
        }
    }

    /// Spawns a task that serves the calls of others. Virtual time does not advance for its sake.
    pub(super) fn serve(&self, task: impl Future<Output = ()> + Send + 'static) {
        match self {
            Self::System(..) => drop(tokio::spawn(task)),
            #[cfg(feature = "sim")]
            Self::Simulated(simulation) => simulation.serve(task),
        }
    }

    /// Runs the job on a background thread that has its own client session with the cluster.
    pub(super) fn submit(&self, job: Job) -> Result<(), Failure> {
        let submitted = match self {
            Self::System(pool, _) => pool.submit(job),
            #[cfg(feature = "sim")]
            Self::Simulated(simulation) => simulation.submit(job),
        };
        submitted.map_err(Failure::unreachable)
    }

    /// Runs a blocking function on a new thread. If no thread can be started, the receiver returns
    /// an error.
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        run: impl FnOnce() -> T + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (reply, answer) = oneshot::channel();
        // The caller may have stopped waiting.
        let run = move || drop(reply.send(run()));
        match self {
            Self::System(..) => drop(thread::spawn("connect", run)),
            #[cfg(feature = "sim")]
            Self::Simulated(simulation) => drop(simulation.spawn(run)),
        }
        answer
    }
}

impl Drop for Backend {
    fn drop(&mut self) {
        match self {
            Self::System(pool, _) => pool.close(),
            #[cfg(feature = "sim")]
            Self::Simulated(_) => {}
        }
    }
}
