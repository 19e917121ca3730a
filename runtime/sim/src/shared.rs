//! State shared by all threads of a simulation: virtual time, the event queue and the random number
//! generator.
//!
//! One thread, the *director*, processes the events and decides which other thread runs. A method
//! that cannot block runs *inline*, on the director's own thread. Threads reach the shared state
//! through `SimulatedWorld`, which replaces the operating system's clock, threads, files and
//! network.

use super::byzantine::KeyFiles;
use super::clocks::{Clocks, Skew};
use super::events::{Event, ForKernel};
use super::files::Overlays;
use super::liars::Liars;
use super::links::ClientLinks;
use super::network::Network;
use super::record::Record;
use super::scheduler::{Actor, Scheduler};
use super::sockets::Sockets;
use super::world::SimulatedWorld;
use super::{BEGIN, Simulation};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use cmsl_base::mutex::Mutex;
use cmsl_base::random::Random;
use cmsl_base::sorted::SortedMap;
use cmsl_kernel::replication::Starter;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::channel;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

/// The location of a thread: a machine and the number of its clock's setting, or `None` for the
/// separate machine that runs `main`.
pub(crate) type Place = Option<(HostId, u64)>;

/// The director's view of one thread.
pub(crate) struct Thread {
    pub place: Place,
    /// Incremented on every wait and every resume, so that a stale wake-up cannot end a later wait.
    wait: u64,
}

/// A line in the log of a simulated kernel.
#[derive(Clone, Debug)]
pub struct LogLine {
    /// The time, measured from the beginning of the run.
    pub at: Duration,
    /// The machine on which the kernel runs.
    pub machine: HostId,
    /// The message.
    pub text: String,
}

/// The mutable part of the shared state.
pub(crate) struct Inner {
    pub now: Time,
    queue: SortedMap<(Time, u64), Event>,
    count: u64,
    pub random: Random,
    pub threads: SortedMap<Actor, Thread>,
    pub ends: SortedMap<u64, ClientLinks>,
    pub next: u64,
    pub network: Network,
    /// The files written by Rust code behind `extern`.
    pub files: Overlays,
    pub sockets: Sockets,
    pub record: Record,
    /// Number of messages that the replicas of each server have sent to each other.
    pub replica_messages: SortedMap<ServerId, u64>,
    /// Starts the replicas with the protocol settings of this run.
    pub starter: Starter,
    /// The size of the pieces in which these replicas send their snapshots.
    pub piece_bytes: usize,
    pub clocks: Clocks,
    /// The time on the clock of `main` at which each thread outside the hosts stops sleeping or waiting.
    pub wakes: SortedMap<Actor, Option<Time>>,
    /// The location of the method that the director is running inline, if any.
    pub inline: Place,
    /// Total time that the inline method has slept.
    pub slept: Duration,
    /// The value of `--replace-after` on all hosts.
    pub replace_after: Duration,
    /// The value of `CMSL_BALANCE_SECONDS` on all hosts.
    pub balance_after: Duration,
    /// The time for which a host must run before it agrees to finalize a cluster version.
    pub finalize_after: Duration,
    /// The lines that the kernels have logged, or `None` if they are not kept.
    pub log: Option<Vec<LogLine>>,
    /// `None` unless the cluster is Byzantine.
    pub key_files: Option<KeyFiles>,
    pub liars: Liars,
    /// A broken guarantee that a simulated thread has noticed.
    pub violation: Option<String>,
    /// Whether a simulated thread has panicked.
    pub has_panicked: bool,
    /// The exit status of `main`.
    pub status: Option<i32>,
    /// The class of the uncaught exception that terminated `main`.
    pub uncaught: Option<String>,
}

impl Inner {
    /// Schedules an event. Events with equal times keep their order.
    pub(crate) fn at(&mut self, time: Time, event: Event) {
        self.count += 1;
        self.queue.insert((time.max(self.now), self.count), event);
    }

    /// Schedules an event for a kernel.
    pub(crate) fn for_kernel(
        &mut self,
        time: Time,
        (host, incarnation): (HostId, u64),
        what: ForKernel,
    ) {
        self.at(
            time,
            Event::Kernel {
                host,
                incarnation,
                what,
            },
        );
    }

    /// Removes the next event, and advances the clock to its time.
    pub(crate) fn next_event(&mut self) -> Option<Event> {
        let ((time, _), event) = self.queue.pop_first()?;
        self.now = self.now.max(time);
        Some(event)
    }

    /// Like `next_event` if an event is due by `until`. Otherwise advances the clock to `until`.
    pub(crate) fn next_event_until(&mut self, until: Time) -> Option<Event> {
        if self
            .queue
            .first_key_value()
            .is_some_and(|((time, _), _)| *time <= until)
        {
            return self.next_event();
        }
        self.now = self.now.max(until);
        None
    }

    /// Removes and returns all events at or after this time, in order.
    pub(crate) fn take_events_from(
        &mut self,
        time: Time,
    ) -> impl Iterator<Item = (Time, Event)> + use<> {
        let later = self.queue.split_off(&(time, 0));
        later.into_iter().map(|((time, _), event)| (time, event))
    }

    /// Returns the clock error at a location.
    pub(crate) fn skew(&self, place: Place) -> Skew {
        place.map_or_else(
            || self.clocks.of_main(),
            |(_, setting)| self.clocks.setting(setting),
        )
    }

    /// Returns the location of a thread that starts on a machine now.
    pub(crate) fn place(&self, machine: HostId) -> Place {
        Some((machine, self.clocks.current(machine)))
    }

    pub(crate) fn log(&mut self, machine: HostId, text: String) {
        if let Some(log) = &mut self.log {
            let at = self.now.since(BEGIN);
            log.push(LogLine { at, machine, text });
        }
    }

    /// Returns a new unique id.
    pub(crate) fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    /// Schedules a waiting thread to resume now.
    pub(crate) fn wake(&mut self, actor: Actor) {
        if let Some(thread) = self.threads.get(&actor) {
            let wait = thread.wait;
            self.at(self.now, Event::Resume { actor, wait });
        }
    }

    /// Returns whether the thread is still in this wait, and if so ends the wait.
    pub(crate) fn resumes(&mut self, actor: Actor, wait: u64) -> bool {
        match self.threads.get_mut(&actor) {
            Some(thread) if thread.wait == wait => {
                thread.wait += 1;
                true
            }
            _ => false,
        }
    }
}

/// The state that all threads of a run share.
pub(crate) struct Shared {
    pub scheduler: Arc<Scheduler>,
    inner: Mutex<Inner>,
}

impl Shared {
    pub(crate) fn new(seed: u64, now: Time) -> Self {
        let mut random = Random::new(seed);
        let network = Network::new(&mut random);
        let (starter, piece_bytes) = starter(&mut random);
        Self {
            scheduler: Arc::default(),
            inner: Mutex::new(Inner {
                now,
                queue: SortedMap::new(),
                count: 0,
                network,
                files: Overlays::new(),
                sockets: Sockets::default(),
                record: Record::default(),
                replica_messages: SortedMap::new(),
                starter,
                piece_bytes,
                random,
                threads: SortedMap::new(),
                ends: SortedMap::new(),
                next: 0,
                clocks: Clocks::default(),
                wakes: SortedMap::new(),
                inline: None,
                slept: Duration::ZERO,
                replace_after: Duration::MAX,
                balance_after: cmsl_kernel::host::BALANCE_AFTER,
                finalize_after: cmsl_kernel::host::FINALIZE_AFTER,
                log: None,
                key_files: None,
                liars: Liars::new(seed),
                violation: None,
                has_panicked: false,
                status: None,
                uncaught: None,
            }),
        }
    }

    /// Locks the state. A thread must release the guard before it waits.
    pub(crate) fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    /// Suspends the current thread until it is woken, or at most until the given time.
    pub(crate) fn wait(&self, until: Option<Time>) {
        let actor = Scheduler::me();
        {
            let mut inner = self.inner();
            let Some(thread) = inner.threads.get_mut(&actor) else {
                return;
            };
            thread.wait += 1;
            let wait = thread.wait;
            if let Some(until) = until {
                inner.at(until, Event::Resume { actor, wait });
            }
        }
        self.scheduler.pause();
    }

    /// Lets the director run `order` as the next event, and waits for the result. Only simulated
    /// threads may call this. An error ends the run.
    pub(crate) fn order<T: Send + 'static>(
        &self,
        order: impl FnOnce(&mut Simulation) -> Result<T, String> + Send + 'static,
    ) -> T {
        let (actor, (tell, done)) = (Scheduler::me(), channel());
        let order = Box::new(move |simulation: &mut Simulation| {
            // The thread may have been killed with its host.
            let _ = tell.send(order(simulation)?);
            simulation.shared.inner().wake(actor);
            Ok(())
        });
        self.inner().at(Time::ZERO, Event::Order(order));
        loop {
            self.wait(None);
            if let Ok(result) = done.try_recv() {
                return result;
            }
        }
    }

    /// Starts a thread at this location, and schedules it to run now.
    pub(crate) fn start(
        self: &Arc<Self>,
        place: Place,
        run: impl FnOnce() + Send + 'static,
    ) -> io::Result<()> {
        let world = SimulatedWorld {
            shared: Arc::clone(self),
            place,
        };
        let actor = self.scheduler.spawn_actor(move || {
            let shared = Arc::clone(&world.shared);
            cmsl_client::world::enter(Arc::new(world));
            // The panic has already been reported. It terminates this thread, but not the run.
            let panicked = catch_unwind(AssertUnwindSafe(run)).is_err();
            shared.inner().has_panicked |= panicked;
            // Later wake-ups for this thread are ignored.
            shared.inner().threads.remove(&Scheduler::me());
        })?;
        let mut inner = self.inner();
        inner.threads.insert(actor, Thread { place, wait: 0 });
        inner.wake(actor);
        Ok(())
    }
}

/// Picks the protocol settings. With the default settings most runs would never take a snapshot, so
/// some runs take snapshots early, keep little of the log, and send snapshots in small pieces.
/// Also returns the size of those pieces.
fn starter(random: &mut Random) -> (Starter, usize) {
    let (snapshot_bytes, log_keep) = match random.below(3) {
        0 => (16 << 20, 1_024),
        1 => (20_000, 10),
        _ => (3_000, 0),
    };
    let piece_bytes = snapshot_bytes / 8;
    let starter: Starter = Arc::new(move |record, mut start, out| {
        start.settings.snapshot_bytes = snapshot_bytes;
        start.settings.log_keep = log_keep;
        start.settings.piece_bytes = piece_bytes;
        record.start(start, out)
    });
    (starter, piece_bytes)
}
