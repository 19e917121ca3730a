//! The environment of the current thread: time, randomness, sleeping, spawning threads, and client
//! connections.
//!
//! In production, threads get these from the operating system. The simulator replaces them with a
//! [`World`], which each of its threads enters, so that it can run the same code as production.

mod files;
mod links;
mod network;
mod observer;
pub mod system;

pub use files::{Files, WriteFile};
pub use links::{LinkEvent, LinkId, Links, Pinned};
pub use network::{Accept, Network, Stream};
pub use observer::{
    AgendaEvents, BlockAttempt, BlockEnd, CallId, Ending, ExecutionId, Failure, Finished,
    Observation, Observer, SentCall, Target,
};

use cmsl_base::clock::Time;
use cmsl_base::mutex::Mutex;
use cmsl_base::wall::{self, WallClock};
use std::cell::RefCell;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, PoisonError};
use std::task::{Wake, Waker};
use std::time::Duration;

/// A replacement for the operating system's services.
pub trait World: Send + Sync {
    /// Returns the current time.
    fn now(&self) -> Time;
    /// Returns the time since the world was created. It never decreases.
    fn monotonic(&self) -> Duration;
    fn random_bits(&self) -> u64;
    fn sleep(&self, pause: Duration);
    /// Notes that `main` waits for at most this long, or has stopped waiting. A world that skips idle
    /// time must not skip further.
    fn limit_skip(&self, _most: Option<Duration>) {}
    /// Runs the closure on a new thread in this world.
    ///
    /// # Errors
    /// Fails if the operating system cannot create a thread.
    fn spawn(&self, run: Box<dyn FnOnce() + Send>) -> io::Result<()>;
    /// Returns the connections for a client that uses this name in its handshakes.
    fn links(&self, name: &str) -> Box<dyn Links>;
    /// Returns the observer of the program's calls, if they are observed.
    fn observer(self: Arc<Self>) -> Option<Arc<dyn Observer>>;
    /// Returns a parker for the current thread.
    fn parker(&self) -> Arc<dyn Parker>;
    /// Returns the file system for Rust code behind `extern`.
    fn files(&self) -> Arc<dyn Files>;
    /// Returns the network for Rust code behind `extern`.
    fn network(&self) -> Arc<dyn Network>;
}

/// Blocks one thread until another thread wakes it.
pub trait Parker: Send + Sync {
    /// Blocks until [`Parker::unpark`] has been called since `park` last returned.
    fn park(&self);
    /// Like `park`, with a timeout.
    fn park_for(&self, most: Duration);
    /// Wakes the parked thread.
    fn unpark(&self);
}

thread_local! {
    static HERE: RefCell<Option<Arc<dyn World>>> = const { RefCell::new(None) };
}

/// Whether any thread has entered a world. A thread relies only on its own store, so the order is relaxed.
static IS_SIMULATING: AtomicBool = AtomicBool::new(false);

/// Makes the current thread use this world from now on.
pub fn enter(world: Arc<dyn World>) {
    IS_SIMULATING.store(true, Ordering::Relaxed);
    HERE.with(|here| *here.borrow_mut() = Some(world));
}

/// Returns the current thread's world, or `None` if the thread uses the operating system.
pub fn here() -> Option<Arc<dyn World>> {
    HERE.with(|here| here.borrow().clone())
}

/// Whether the current thread is part of a simulation.
#[inline]
#[must_use]
pub fn is_simulated() -> bool {
    IS_SIMULATING.load(Ordering::Relaxed) && HERE.with_borrow(Option::is_some)
}

/// The clock of the current thread's world.
#[derive(Clone)]
pub enum Clock {
    Wall(WallClock),
    World(Arc<dyn World>),
}

impl Clock {
    pub fn here() -> Self {
        here().map_or_else(|| Self::Wall(WallClock::new()), Self::World)
    }

    pub fn now(&self) -> Time {
        match self {
            Self::Wall(clock) => clock.now(),
            Self::World(world) => world.now(),
        }
    }

    /// Returns random bits from the clock's world, which need not be that of the current thread.
    pub fn random_bits(&self) -> u64 {
        match self {
            Self::Wall(_) => wall::random_bits(),
            Self::World(world) => world.random_bits(),
        }
    }
}

/// Runs a wait whose length a program has chosen.
pub fn waiting_at_most<T>(most: Option<Duration>, wait: impl FnOnce() -> T) -> T {
    let world = most.and_then(|_| here());
    world.iter().for_each(|world| world.limit_skip(most));
    let result = wait();
    world.iter().for_each(|world| world.limit_skip(None));
    result
}

/// Returns a parker for the current thread.
pub fn parker() -> Arc<dyn Parker> {
    here().map_or_else(
        || Arc::new(ThreadParker::default()) as Arc<dyn Parker>,
        |world| world.parker(),
    )
}

/// Returns a waker that unparks a thread.
pub fn waker(parker: Arc<dyn Parker>) -> Waker {
    struct Unpark(Arc<dyn Parker>);

    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }

    Arc::new(Unpark(parker)).into()
}

/// The parker for threads outside a simulation.
#[derive(Default)]
struct ThreadParker {
    is_open: Mutex<bool>,
    opened: Condvar,
}

impl Parker for ThreadParker {
    fn park(&self) {
        let closed = |is_open: &mut bool| !*is_open;
        let waited = self.opened.wait_while(self.is_open.lock(), closed);
        *waited.unwrap_or_else(PoisonError::into_inner) = false;
    }

    fn park_for(&self, most: Duration) {
        let closed = |is_open: &mut bool| !*is_open;
        let waited = self
            .opened
            .wait_timeout_while(self.is_open.lock(), most, closed);
        *waited.unwrap_or_else(PoisonError::into_inner).0 = false;
    }

    fn unpark(&self) {
        *self.is_open.lock() = true;
        self.opened.notify_all();
    }
}

/// Returns random bits from the current thread's world.
#[must_use]
pub fn random_bits() -> u64 {
    here().map_or_else(wall::random_bits, |world| world.random_bits())
}

/// Sleeps on the clock of the current thread's world.
pub fn sleep(pause: Duration) {
    cmsl_base::thread::waits();
    match here() {
        Some(world) => world.sleep(pause),
        None => std::thread::sleep(pause),
    }
}

/// Returns the observer of the current thread's world. In production this only tests a flag.
#[inline]
pub fn observer() -> Option<Arc<dyn Observer>> {
    if IS_SIMULATING.load(Ordering::Relaxed) {
        here()?.observer()
    } else {
        None
    }
}

/// Reports an observation, which is computed only if there is an observer.
#[inline]
pub fn observe(observation: impl FnOnce() -> Observation) {
    if let Some(observer) = observer() {
        observer.observe(observation());
    }
}

/// Starts a detached thread in the current thread's world.
pub fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> io::Result<()> {
    match here() {
        Some(world) => world.spawn(Box::new(run)),
        None => cmsl_base::thread::spawn(name, run).map(drop),
    }
}
