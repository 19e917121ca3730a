//! Virtual time for async tasks. It advances when some task waits for the cluster and no task can
//! make progress.
//!
//! One task on the test's runtime runs the hosts, and pauses them at the first event that wakes
//! another task. Each task therefore observes the cluster at the exact time at which its reply
//! arrived.

use super::Report;
use crate::embed::pool::Job;
use cmsl_base::clock::Time;
use cmsl_base::mutex::Mutex;
use cmsl_client::Connector;
use cmsl_client::world::{self, World as _};
use cmsl_object::{Code, Context};
use cmsl_sim::Directed;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{self, Poll, Wake, Waker};
use std::time::Duration;
use tokio::sync::Notify;

/// Number of scheduler turns without use of the cluster after which the other tasks count as
/// blocked.
const QUIET_TURNS: u32 = 4;
/// Maximum virtual time that passes before the other tasks get a turn.
const STEP: Duration = Duration::from_secs(1);

/// The simulated hosts and the tasks that wait for them. The hosts stop when the last client is
/// dropped.
pub(in crate::embed) struct Simulation {
    hosts: Directed,
    code: &'static Code,
    /// Idle sessions, which later jobs reuse.
    connectors: Arc<Mutex<Vec<Connector>>>,
    /// The waiting tasks, ordered by deadline and then by arrival.
    waiting: Mutex<BTreeMap<(Time, u64), Waker>>,
    /// Incremented whenever a task starts waiting, is woken or resumes.
    activity: Arc<AtomicU64>,
    is_needed: Arc<Notify>,
    /// The first failed check that the simulator reported, such as diverged replicas. It ends the
    /// run.
    found: OnceLock<String>,
}

/// A waker that also pauses the hosts, so that the woken task can run.
struct Interrupt(Waker, Arc<AtomicU64>);

impl Wake for Interrupt {
    fn wake(self: Arc<Self>) {
        self.1.fetch_add(1, Ordering::SeqCst);
        self.0.wake_by_ref();
    }
}

/// Removes a task's entry from `waiting` when it is dropped.
struct Waiting<'a>(&'a Simulation, (Time, u64));

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.waiting.lock().remove(&self.1);
        self.0.activity.fetch_add(1, Ordering::SeqCst);
    }
}

impl Simulation {
    pub(super) fn start(hosts: Directed, code: &'static Code) -> Arc<Self> {
        let simulation = Arc::new(Self {
            hosts,
            code,
            connectors: Arc::default(),
            waiting: Mutex::default(),
            activity: Arc::default(),
            is_needed: Arc::default(),
            found: OnceLock::new(),
        });
        tokio::spawn(keep_time(
            Arc::downgrade(&simulation),
            Arc::clone(&simulation.is_needed),
        ));
        simulation
    }

    pub(in crate::embed) fn now(&self) -> Time {
        self.hosts.now()
    }

    /// Awaits `future`. Returns `None` if the deadline passes first.
    pub(in crate::embed) async fn wait<T>(
        &self,
        deadline: Time,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        let place = Waiting(
            self,
            (deadline, self.activity.fetch_add(1, Ordering::SeqCst)),
        );
        let mut future = pin!(future);
        poll_fn(|task| {
            if let Some(found) = self.found.get() {
                panic!("the simulation failed: {found}");
            }
            let waker =
                Arc::new(Interrupt(task.waker().clone(), Arc::clone(&self.activity))).into();
            if let Poll::Ready(value) = future.as_mut().poll(&mut task::Context::from_waker(&waker))
            {
                return Poll::Ready(Some(value));
            }
            if self.now() >= deadline {
                return Poll::Ready(None);
            }
            self.waiting.lock().insert(place.1, waker);
            self.is_needed.notify_one();
            Poll::Pending
        })
        .await
    }

    /// Spawns a task whose wake-ups pause the hosts, but which does not count as waiting for them.
    pub(in crate::embed) fn serve(&self, task: impl Future<Output = ()> + Send + 'static) {
        let (activity, mut future) = (Arc::clone(&self.activity), Box::pin(task));
        activity.fetch_add(1, Ordering::SeqCst);
        tokio::spawn(poll_fn(move |task| {
            let waker = Arc::new(Interrupt(task.waker().clone(), Arc::clone(&activity))).into();
            future.as_mut().poll(&mut task::Context::from_waker(&waker))
        }));
    }

    /// Runs `run` on a simulated thread of the test's machine.
    pub(in crate::embed) fn spawn(&self, run: impl FnOnce() + Send + 'static) -> io::Result<()> {
        self.hosts.world().spawn(Box::new(run))
    }

    /// Like `spawn`, for a job that needs a session.
    pub(in crate::embed) fn submit(&self, job: Job) -> io::Result<()> {
        let (code, connectors) = (self.code, Arc::clone(&self.connectors));
        let connector = connectors.lock().pop().unwrap_or_else(|| {
            Connector::with_access(self.hosts.addresses(), Arc::new(self.hosts.access()))
        });
        self.spawn(move || {
            job(&mut Context::of_main(
                code,
                &[],
                connector.clone(),
                world::random_bits(),
            ));
            connectors.lock().push(connector);
        })
    }

    /// Applies an operation to the hosts. Panics if the operation or an earlier check of the
    /// simulator has failed.
    #[track_caller]
    pub(super) fn direct<T>(&self, order: impl FnOnce(&Directed) -> Result<T, String>) -> T {
        match self
            .found
            .get()
            .cloned()
            .map_or_else(|| order(&self.hosts), Err)
        {
            Ok(value) => value,
            Err(found) => panic!(
                "the simulation failed: {}",
                self.found.get_or_init(|| found)
            ),
        }
    }

    pub(super) fn report(&self) -> Result<Report, String> {
        self.hosts.report(self.found.get().cloned())
    }

    /// Waits until no task is using the cluster.
    async fn quiet(&self) {
        let mut turns = 0;
        while turns < QUIET_TURNS {
            let before = self.activity.load(Ordering::SeqCst);
            tokio::task::yield_now().await;
            turns = if self.activity.load(Ordering::SeqCst) == before {
                turns + 1
            } else {
                0
            };
        }
    }

    /// Runs the hosts until a task can make progress. Returns false if no task is waiting.
    fn step(&self) -> bool {
        let activity = Arc::clone(&self.activity);
        let before = activity.load(Ordering::SeqCst);
        let Some((deadline, _)) = self.waiting.lock().keys().next().copied() else {
            return false;
        };
        let until = deadline.min(self.now() + STEP);
        let due = match self
            .hosts
            .run(until, move || activity.load(Ordering::SeqCst) != before)
        {
            Ok(()) => self.now(),
            Err(found) => {
                self.found.get_or_init(|| found);
                Time::NEVER
            }
        };
        let mut waiting = self.waiting.lock();
        while let Some(first) = waiting.first_entry().filter(|first| first.key().0 <= due) {
            first.remove().wake();
        }
        true
    }
}

impl Drop for Simulation {
    fn drop(&mut self) {
        self.is_needed.notify_one();
    }
}

async fn keep_time(simulation: Weak<Simulation>, is_needed: Arc<Notify>) {
    while let Some(simulation) = simulation.upgrade() {
        simulation.quiet().await;
        if !simulation.step() {
            drop(simulation);
            is_needed.notified().await;
        }
    }
}
