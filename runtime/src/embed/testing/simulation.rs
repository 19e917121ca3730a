//! Virtual time for tasks: it passes when some wait for the cluster and none of them can go on.
//!
//! One task of the test's runtime runs the hosts, and stops them at the first event that wakes
//! another. So each task sees the cluster at the very time at which its answer came.

use super::Report;
use crate::client::Connector;
use crate::clock::Time;
use crate::embed::pool::Job;
use crate::object::{Code, Context};
use crate::sim::program::Directed;
use crate::world::{self, World as _};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::task::{self, Poll, Wake, Waker};
use std::time::Duration;
use tokio::sync::Notify;

/// The other tasks count as waiting when they have had so many turns without using the cluster.
const QUIET_TURNS: u32 = 4;
/// They get turns at least so often.
const STEP: Duration = Duration::from_secs(1);

/// The hosts, and who waits for them. They end with the last client.
pub(in crate::embed) struct Simulation {
    hosts: Directed,
    code: &'static Code,
    /// The sessions of jobs, between two of them.
    connectors: Arc<Mutex<Vec<Connector>>>,
    /// By their deadlines, then in the order of their coming.
    waiting: Mutex<BTreeMap<(Time, u64), Waker>>,
    /// Grows whenever a task begins to wait, is woken, or goes on.
    activity: Arc<AtomicU64>,
    is_needed: Arc<Notify>,
    /// What should not have been: the run ends there.
    found: OnceLock<String>,
}

/// Wakes a task, and stops the hosts for it.
struct Interrupt(Waker, Arc<AtomicU64>);

impl Wake for Interrupt {
    fn wake(self: Arc<Self>) {
        self.1.fetch_add(1, Ordering::SeqCst);
        self.0.wake_by_ref();
    }
}

/// The place of a task among those that wait.
struct Waiting<'a>(&'a Simulation, (Time, u64));

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        lock(&self.0.waiting).remove(&self.1);
        self.0.activity.fetch_add(1, Ordering::SeqCst);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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

    /// What a future gives; none if the deadline comes first.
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
                panic!("the simulation found: {found}");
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
            lock(&self.waiting).insert(place.1, waker);
            self.is_needed.notify_one();
            Poll::Pending
        })
        .await
    }

    /// Runs something on a simulated thread of the test's machine.
    pub(in crate::embed) fn spawn(&self, run: impl FnOnce() + Send + 'static) -> io::Result<()> {
        self.hosts.world().spawn(Box::new(run))
    }

    /// The same with a session.
    pub(in crate::embed) fn submit(&self, job: Job) -> io::Result<()> {
        let (code, connectors) = (self.code, Arc::clone(&self.connectors));
        let connector = lock(&connectors)
            .pop()
            .unwrap_or_else(|| Connector::new(self.hosts.addresses()));
        self.spawn(move || {
            job(&mut Context::of_main(
                code,
                &[],
                connector.clone(),
                world::random_bits(),
            ));
            lock(&connectors).push(connector);
        })
    }

    /// Does something to the hosts; the test fails if something is found by that.
    #[track_caller]
    pub(super) fn direct<T>(&self, order: impl FnOnce(&Directed) -> Result<T, String>) -> T {
        match self
            .found
            .get()
            .cloned()
            .map_or_else(|| order(&self.hosts), Err)
        {
            Ok(value) => value,
            Err(found) => panic!("the simulation found: {}", self.found.get_or_init(|| found)),
        }
    }

    pub(super) fn report(&self) -> Result<Report, String> {
        self.hosts.report(self.found.get().cloned())
    }

    /// Returns when no task does anything with the cluster any more.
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

    /// Runs the hosts until a task can go on; false if none waits.
    fn step(&self) -> bool {
        let activity = Arc::clone(&self.activity);
        let before = activity.load(Ordering::SeqCst);
        let Some((deadline, _)) = lock(&self.waiting).keys().next().copied() else {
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
        let mut waiting = lock(&self.waiting);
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
