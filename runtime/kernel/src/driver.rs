//! The production driver: connects the core to sockets, the disk, threads and the clock.
//!
//! The *core* is the `Host` state machine, which turns events into effects and performs no I/O. A
//! thread with an event (from a connection, the timer, a completed disk write or a finished method)
//! locks the core, lets it handle the event, and performs the effects under the lock, which
//! preserves their order. This is called a *round*, and the thread is said to *serve* the core. If
//! another thread is already serving the core, the event is queued for that thread instead. No
//! effect blocks.
//!
//! Methods run after the lock is released. A *quick* method is one that cannot block and whose last
//! few runs each took less than `job::QUICK`. It runs on the same thread, provided that only its
//! caller would notice if that thread hung, and otherwise on a *runner* thread. Any other method runs
//! on a separate thread.
//!
//! Messages and log records are buffered until the end of the round. A thread that is about to run a
//! quick method leaves them for the round that delivers its result, so that they share system calls.
//!
//! A panic in the work of one server stops its replica. Any other panic on the kernel's threads stops
//! the kernel.

mod announce;
mod carriers;
mod connections;
mod damage;
mod deferred;
mod dialer;
mod discard;
mod effects;
mod embedded;
mod ending;
mod enrol;
mod event_queue;
mod fragments;
mod limits;
mod logger;
mod memory;
mod metrics;
mod outbox;
mod oversized_methods;
mod pool;
mod priority;
mod process;
mod replies;
mod result_types;
mod runners;
mod service;
mod shutdown;
mod space;
mod start;
mod states;
mod timer;
mod unconfigured;
mod writes;

pub use embedded::Embedded;
pub use limits::LimitSettings;
pub use process::run;
pub use start::StartError;
pub use start::host_options;
pub(crate) use start::{assumes_unchanged, new_cluster, node_identity};
pub(crate) use unconfigured::{await_configuration, introduction, open_unconfigured};
// The decisions that the simulator shares with this driver.
pub use {
    announce::{ANNOUNCE_AGAIN, Announced, announce_once},
    connections::farewell,
    dialer::{dialled, known},
    shutdown::{Departure, POLL_INTERVAL, Shutdown},
};

use super::gateway::{Attachment, LocalHost, Report};
use super::host::{Event, Host};
use super::job::{Finished, Job};
use super::replica::ClientId;
use crate::blobs::fragment_server::Keeper;
use crate::effect::Effect;
use crate::monitoring::log::Level;
use carriers::Carriers;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, Known, ServerId};
use cmsl_base::mutex::Mutex;
use cmsl_base::sorted::SortedMap;
use cmsl_base::thread;
use cmsl_base::wall::{WallClock, system_time};
use cmsl_net::transport::{Access, Connection};
use cmsl_object::limits::CallLimits;
use cmsl_storage::{Folder, GroupCommit, StoreId};
use dialer::Dialer;
use ending::Ending;
use event_queue::{EventQueue, ThreadKind};
use logger::Logger;
pub use logger::with_priority;
use oversized_methods::Greedy;
use priority::Turns;
use replies::Replies;
use runners::Runners;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Condvar, Once, OnceLock};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;

/// The shared state of a running kernel.
pub(crate) struct Driver {
    core: Mutex<Core>,
    /// Events that arrived while another thread was serving the core.
    event_queue: EventQueue,
    writes: writes::Writes,
    clock: WallClock,
    /// Connects to the other hosts.
    dialer: OnceLock<Dialer>,
    /// The names of the hosts that bootstrapped the cluster.
    initial_hosts: Vec<String>,
    /// `None` unless the host keeps `main` running.
    main: Mutex<Option<service::MainState>>,
    /// The list of hosts, shared with clients in this process, which may outlive the kernel.
    known: Arc<Mutex<Vec<Known>>>,
    report: OnceLock<Arc<Report>>,
    me: HostId,
    /// The access rules for connections.
    access: Arc<Access>,
    logger: Arc<Logger>,
    ending: Arc<Ending>,
    /// The commit thread, which writes and syncs the logs of all replicas. Declared before
    /// `folder`, so that it finishes its writes before the folder's lock is released.
    commit: OnceLock<GroupCommit>,
    folder: Option<Folder>,
    keeper: Arc<Keeper>,
    /// The cluster id, if the bootstrap completed after this process started.
    bootstrapped: Arc<OnceLock<u128>>,
    /// Completed once the log shared by all replicas is open.
    shared_log: Once,
    /// Notified when the core needs a tick earlier than the timer has scheduled.
    timer: Condvar,
    /// Whether a worker thread of `runtime` is currently running quick methods.
    worker_runs_methods: AtomicBool,
    runtime: Handle,
    /// The memory and time limits of one call.
    limits: CallLimits,
    /// The configured reserve of free disk space, in bytes. `None` selects the default.
    disk_reserve: Option<u64>,
    pool: Arc<pool::Pool>,
    /// The threads that open logs.
    openers: Arc<pool::Pool>,
    rest: timer::Rest,
    gauge: Arc<memory::Gauge>,
    encodings: Arc<memory::Encodings>,
    /// Scheduler for methods that run on separate threads.
    turns: Arc<Turns<Job>>,
    runners: Runners<Box<Job>, (Finished, Duration)>,
    /// Threads for methods that have exceeded their memory limit.
    greedy: Greedy,
    /// Number of unfinished writes to the data folder, not counting logs.
    folder_writes: AtomicUsize,
}

struct Core {
    host: Host,
    effects: Vec<Effect>,
    peers: outbox::Peers,
    outbox: outbox::Outbox,
    carriers: Carriers,
    clients: SortedMap<ClientId, Connection>,
    replies: Replies,
    stores: SortedMap<ServerId, StoreId>,
    /// The inverse of `stores`.
    store_owners: SortedMap<StoreId, ServerId>,
    /// Servers whose stores are being closed. Reopening a store waits for that.
    closing: BTreeSet<ServerId>,
    /// The servers whose closed stores are being deleted.
    discarding: BTreeSet<ServerId>,
    /// For each server, the size of a snapshot that did not fit on the disk. The entry is removed
    /// when the server's next compaction begins.
    without_room: SortedMap<ServerId, u64>,
    /// Bytes of log records submitted to the disk since a completed write last triggered a
    /// measurement of the free space.
    unmeasured_bytes: usize,
    /// Hosts for which a rejected connection has been logged since their last accepted one.
    turned_away: BTreeSet<HostId>,
    /// The quick methods that the current round has made ready.
    #[expect(clippy::vec_box, reason = "jobs are large, and arrive in boxes")]
    ready: Vec<Box<Job>>,
    /// The start of the first round whose messages and log records have not been flushed.
    unflushed_since: Option<Time>,
    /// The time at which the timer thread will wake up.
    scheduled: Time,
}

impl Core {
    fn new(host: Host, carriers: Carriers) -> Self {
        Self {
            host,
            effects: Vec::new(),
            peers: SortedMap::new(),
            outbox: outbox::Outbox::default(),
            carriers,
            clients: SortedMap::new(),
            replies: Replies::default(),
            stores: SortedMap::new(),
            store_owners: SortedMap::new(),
            closing: BTreeSet::new(),
            discarding: BTreeSet::new(),
            without_room: SortedMap::new(),
            unmeasured_bytes: 0,
            turned_away: BTreeSet::new(),
            ready: Vec::new(),
            unflushed_since: None,
            scheduled: Time::NEVER,
        }
    }
}

/// Maximum number of threads for blocking methods and other blocking work.
const BLOCKING_THREADS_MAX: usize = 4096;
/// Buffers that have waited for this long do not wait for another method.
const FLUSH_DELAY_MAX: Duration = Duration::from_micros(200);

impl Driver {
    /// Runs one round: handles events and performs their effects under the lock. The caller must then
    /// call `flush_writes`.
    fn handle(
        self: &Arc<Self>,
        kind: &mut ThreadKind,
        events: impl FnOnce(&mut Host, Time, &mut Vec<Effect>),
    ) {
        let mut guard = self.core.lock();
        if self.ending.is_over() {
            return;
        }
        let _guard = thread::PanicGuard;
        let core = &mut *guard;
        let now = self.clock.now();
        let mut effects = std::mem::take(&mut core.effects);
        core.host.set_system_time(system_time(), now);
        events(&mut core.host, now, &mut effects);
        self.perform(core, &mut effects);
        while let Some((client, server)) = core.replies.lagging.pop_first() {
            (core.host).handle(Event::ClientLags { client, server }, now, &mut effects);
            self.perform(core, &mut effects);
        }
        core.effects = effects;
        let has_own_job = kind.take_job(&mut core.ready);
        let jobs = core.ready.drain(..).map(|job| (job.priority(), job));
        let (has_jobs, runner) = self.runners.push(jobs);
        let continues = has_own_job || (has_jobs && matches!(kind, ThreadKind::Runner));
        if !continues || now.since(*core.unflushed_since.get_or_insert(now)) >= FLUSH_DELAY_MAX {
            self.flush(core);
        }
        let check = runner.map_or(Time::NEVER, |_| now + runners::METHOD_MAX);
        if core.host.wake().min(check) < core.scheduled {
            self.timer.notify_one();
        }
        drop(guard);
        self.start_runner(runner);
    }

    fn flush(&self, core: &mut Core) {
        core.unflushed_since = None;
        self.commit.get().into_iter().for_each(GroupCommit::flush);
        core.outbox.flush(&core.peers);
        self.writes.queue(core.replies.take());
    }

    /// Runs blocking work on another thread, unless the kernel has stopped by then.
    fn in_background(&self, work: impl FnOnce() + Send + 'static) {
        self.run_in(&self.pool, work);
    }

    fn run_in(&self, pool: &Arc<pool::Pool>, work: impl FnOnce() + Send + 'static) {
        let ending = Arc::clone(&self.ending);
        pool.run(move || {
            let _guard = thread::PanicGuard;
            if !ending.is_over() {
                work();
            }
        });
    }

    /// Schedules a method to run on a separate thread, in priority order.
    fn schedule_by_priority(self: &Arc<Self>, job: Job) {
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

    /// Runs a method on the current thread, which the method may block.
    fn run_blocking(self: &Arc<Self>, job: Job) {
        let (finished, took) = self.execute_blocking(job);
        if cmsl_object::limits::take_exhaustion() {
            return self.serve_greedy(finished, took);
        }
        self.dispatch_result(finished, took);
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
        let call = (Arc::clone(&job.entry), job.request);
        let run = || match job.is_deterministic() {
            true => cmsl_object::limits::with_grants(Arc::clone(&self.gauge) as _, || {
                job.run_contained()
            }),
            false => job.within(self.limits).run_contained(),
        };
        let finished = cmsl_object::output::in_host(|| self.logger.during(call, run));
        (finished, start.elapsed())
    }

    /// Logs a fatal error and stops the kernel, whose further actions could not be trusted.
    fn fail(&self, why: &str) {
        self.logger.failure(system_time(), why);
        self.ending.fail(why);
    }

    /// Logs a line at warning level.
    fn note(&self, line: impl fmt::Display) {
        self.say(Level::Warning, line);
    }

    /// Connects the view that a gateway has of the host to this kernel.
    fn attach(self: &Arc<Self>, host: &LocalHost) {
        let (logger, driver) = (Arc::clone(&self.logger), Arc::downgrade(self));
        let exposed = self
            .folder
            .as_ref()
            .map(Folder::exposed_methods)
            .transpose();
        let exposed = exposed.inspect_err(|why| self.note(why));
        let record_exposed = move |text: String| {
            if let Some(driver) = driver.upgrade() {
                driver.store(move |folder| folder.record_exposed_methods(&text));
            }
        };
        let has_version_3 =
            result_types::are_declared_same() || self.core.lock().host.may_serve_under_version_3();
        self.report.get_or_init(|| Arc::clone(&host.report));
        host.kernel.get_or_init(|| Attachment {
            directory: self.core.lock().host.share_directory(),
            known: Arc::clone(&self.known),
            log: Box::new(move |level, line| logger.line(system_time(), level, line)),
            exposed: exposed.ok().flatten().unwrap_or_default(),
            record_exposed: Box::new(record_exposed),
            has_version_3,
        });
    }

    /// Logs a line. Never blocks.
    fn say(&self, level: Level, line: impl fmt::Display) {
        self.logger.line(system_time(), level, line);
    }
}
