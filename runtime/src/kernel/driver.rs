//! A running kernel: sockets, disk, threads and clock around the core.
//!
//! Whoever brings an event (a connection's thread, the timer, the commit thread, a finished method)
//! locks the core, lets it handle the event and performs the effects itself, under the lock, so
//! that their order is the core's; or leaves the event to the thread that has the core. None of
//! them waits. Methods run after the lock is released: on the same thread if they have proved
//! quick and the host can do without that thread, else on another.
//!
//! A panic on any of its threads ends it: a replica that stops is a fault the others tolerate.

mod announce;
mod carriers;
mod connections;
mod dialer;
mod effects;
mod embedded;
mod ending;
mod event_queue;
mod greedy;
mod late;
mod limits;
mod logger;
mod metrics;
mod process;
mod replies;
mod service;
mod space;
mod start;
mod states;
mod turns;

pub(crate) use embedded::Embedded;
pub(crate) use limits::LimitSettings;
pub use process::run;
pub use start::StartError;
pub(super) use start::{new_cluster, node_identity};

use super::host::{Effect, Event, Host};
use super::job::{Finished, Job};
use super::log::Level;
use super::replica::ClientId;
use crate::clock::Time;
use crate::identity::{HostId, Known, ServerId};
use crate::limits::CallLimits;
use crate::storage::{Folder, GroupCommit, StoreId};
use crate::thread;
use crate::transport::{Access, Connection};
use crate::wall::{WallClock, system_time};
use carriers::Carriers;
use dialer::Dialer;
use ending::Ending;
use event_queue::EventQueue;
use greedy::Greedy;
use logger::Logger;
use replies::Replies;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, Once, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use turns::Turns;

/// Everything of a running kernel.
pub(super) struct Driver {
    core: Mutex<Core>,
    /// What connections brought while another was being handled.
    event_queue: EventQueue,
    clock: WallClock,
    /// Connects to the other hosts.
    dialer: OnceLock<Dialer>,
    /// The hosts, for clients in this process: they may outlive the kernel.
    known: Arc<Mutex<Vec<Known>>>,
    me: HostId,
    /// Who may connect.
    access: Arc<Access>,
    logger: Logger,
    ending: Arc<Ending>,
    /// Before the folder: it must have written all when the lock of that is given back.
    commit: OnceLock<GroupCommit>,
    folder: Option<Folder>,
    /// The cluster that was founded since this process began.
    bootstrapped: Arc<OnceLock<u128>>,
    /// Done when the log that all replicas share is open.
    shared_log: Once,
    /// Told when the core wants a tick earlier than the timer knows.
    timer: Condvar,
    /// Whether a worker of `runtime` runs methods that should be quick.
    worker_runs_methods: AtomicBool,
    runtime: Handle,
    /// The memory and time limits of one call.
    limits: CallLimits,
    /// The reserve of free disk space, unless it is the default.
    disk_reserve: Option<u64>,
    /// Methods that run on threads of their own.
    turns: Arc<Turns<Job>>,
    /// Threads for methods that have exceeded their memory limit.
    greedy: Greedy,
    /// Number of writes to the files of the data folder that have not finished, logs excepted.
    folder_writes: AtomicUsize,
}

struct Core {
    host: Host,
    effects: Vec<Effect>,
    peers: BTreeMap<HostId, Connection>,
    carriers: Carriers,
    clients: BTreeMap<ClientId, Connection>,
    replies: Replies,
    stores: BTreeMap<ServerId, StoreId>,
    /// Servers whose stores are being closed, to be opened again perhaps.
    closing: BTreeSet<ServerId>,
    /// The sizes of the snapshots that lacked room, since their server's last compaction began.
    without_room: BTreeMap<ServerId, u64>,
    /// Size of the records that were handed to the disk since its space was measured after a
    /// commit.
    unmeasured_bytes: usize,
    /// Hosts under whose name a second process was turned away since the first connected.
    turned_away: BTreeSet<HostId>,
    /// Methods that may run on the thread which finds them.
    ready: Vec<Job>,
    /// When the timer will wake up.
    scheduled: Time,
}

impl Core {
    fn new(host: Host, carriers: Carriers) -> Self {
        Self {
            host,
            effects: Vec::new(),
            peers: BTreeMap::new(),
            carriers,
            clients: BTreeMap::new(),
            replies: Replies::default(),
            stores: BTreeMap::new(),
            closing: BTreeSet::new(),
            without_room: BTreeMap::new(),
            unmeasured_bytes: 0,
            turned_away: BTreeSet::new(),
            ready: Vec::new(),
            scheduled: Time::NEVER,
        }
    }
}

/// How many of the methods that block run at the same time at most.
const BLOCKING_THREADS_MAX: usize = 4096;

impl Driver {
    fn core(&self) -> MutexGuard<'_, Core> {
        // A panic under the lock has ended the kernel.
        self.core.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// One round under the lock; gives the quick method that is to run next.
    fn handle(
        self: &Arc<Self>,
        events: impl FnOnce(&mut Host, Time, &mut Vec<Effect>),
    ) -> Option<Job> {
        let mut core = self.core();
        if self.ending.is_over() {
            return None;
        }
        let _guard = thread::PanicGuard;
        let core = &mut *core;
        let now = self.clock.now();
        let mut effects = std::mem::take(&mut core.effects);
        core.host.set_system_time(system_time(), now, &mut effects);
        events(&mut core.host, now, &mut effects);
        self.perform(core, &mut effects);
        core.effects = effects;
        if core.host.wake() < core.scheduled {
            self.timer.notify_one();
        }
        let best = (0..core.ready.len())
            .rev()
            .max_by_key(|index| core.ready.get(*index).map(|job| job.priority()));
        let next = best.map(|best| core.ready.remove(best));
        let caller = next.as_ref().and_then(|job| job.caller);
        core.replies.end_round(caller, now);
        next
    }

    /// Ticks the core, on a thread of its own: a method that hangs delays no heartbeat.
    fn keep_time(self: &Arc<Self>) {
        loop {
            let mut core = self.core();
            if self.ending.is_over() {
                return;
            }
            let wake = core.host.wake();
            let now = self.clock.now();
            if now < wake {
                core.scheduled = wake;
                let pause = wake.since(now);
                // Spurious or not, what is due is looked up again.
                drop(self.timer.wait_timeout(core, pause));
                continue;
            }
            drop(core);
            let ready = self.handle(|host, now, effects| host.handle(Event::Tick, now, effects));
            self.run_in_background(ready);
            if self.worker_runs_methods.load(Ordering::Relaxed) {
                // A thread that runs a method may be the one which waits for the network on behalf
                // of all: something to do wakes another, which then takes over.
                self.runtime.spawn(std::future::ready(()));
            }
        }
    }

    /// Does something that may wait on another thread, unless the kernel has ended by then.
    fn in_background(&self, work: impl FnOnce() + Send + 'static) {
        let ending = Arc::clone(&self.ending);
        self.runtime.spawn_blocking(move || {
            let _guard = thread::PanicGuard;
            if !ending.is_over() {
                work();
            }
        });
    }

    /// Runs a method on a thread of its own when its turn has come.
    fn run_elsewhere(self: &Arc<Self>, job: Job) {
        let Some(job) = self.greedy.offer(job) else {
            return;
        };
        self.turns.push(job.priority(), job);
        let driver = Arc::clone(self);
        self.in_background(move || {
            if let Some((job, turn)) = driver.turns.take() {
                thread::keep_until_waiting(turn);
                driver.run_blocking(job);
            }
        });
    }

    /// Runs a method that may block, on this thread.
    fn run_blocking(self: &Arc<Self>, job: Job) {
        let (finished, took) = self.execute_blocking(job);
        if crate::limits::take_exhaustion() {
            return self.serve_greedy(finished, took);
        }
        self.dispatch_and_run(move |host, now, effects| {
            host.handle(Event::Executed { finished, took }, now, effects);
        });
    }

    fn execute_blocking(self: &Arc<Self>, job: Job) -> (Finished, Duration) {
        let driver = Arc::downgrade(self);
        job.post_with(move |server, ticket, step| {
            let Some(driver) = driver.upgrade() else {
                return;
            };
            driver.dispatch(move |host, now, effects| {
                let event = Event::Journal {
                    server,
                    ticket,
                    step,
                };
                host.handle(event, now, effects);
            });
        });
        let executed = self.execute(job);
        thread::waits();
        executed
    }

    fn execute(&self, job: Job) -> (Finished, Duration) {
        let _guard = thread::PanicGuard;
        let start = Instant::now();
        let finished = crate::output::in_host(|| job.within(self.limits).run());
        (finished, start.elapsed())
    }

    /// Ends the kernel: what it would do from here on cannot be trusted.
    fn fail(&self, why: &str) {
        self.logger.failure(system_time(), why);
        self.ending.fail(why);
    }

    /// One line for the log of this process, for somebody to look at.
    fn note(&self, line: impl fmt::Display) {
        self.say(Level::Warning, line);
    }

    /// Writes a line to the log. It never blocks.
    fn say(&self, level: Level, line: impl fmt::Display) {
        self.logger.line(system_time(), level, line);
    }
}
