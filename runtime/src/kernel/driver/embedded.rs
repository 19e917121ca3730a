//! A kernel within another program. It leaves the process alone: no signal handler, no panic hook,
//! no exit. One thread supervises it, and gives back its port, threads and data folder at its end.

use super::ending::Ending;
use super::start::{Running, launch};
use super::{Driver, LimitSettings, logger};
use crate::identity::Known;
use crate::kernel::host::Event;
use crate::kernel::log::Level;
use crate::kernel::options::KernelOptions;
use crate::program::Program;
use crate::thread;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::Thread;
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use tokio::sync::watch;

/// Methods that run get so long to end: before the host stops, and once more before it says so.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
pub(super) const LOOK_AGAIN: Duration = Duration::from_millis(2);

/// Before that, methods that call other servers get this long to finish.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);

/// How a kernel has ended; none while it runs.
type Outcome = Option<Result<(), String>>;

/// A kernel that runs. It stops when this is dropped.
pub(crate) struct Embedded {
    known: Arc<Mutex<Vec<Known>>>,
    supervisor: Thread,
    is_to_stop: Arc<AtomicBool>,
    outcome: watch::Receiver<Outcome>,
}

impl Embedded {
    /// Runs a kernel under the supervision of this thread, and returns at its end. `started` gets
    /// it as soon as it listens.
    pub(crate) fn run(
        program: &'static Program,
        options: &KernelOptions,
        limits: LimitSettings,
        started: impl FnOnce(Result<Self, String>),
    ) {
        let ending = Arc::new(Ending::supervised_here());
        thread::work_for(Arc::clone(&ending) as _);
        let (runtime, running) = match launch(program, options, Arc::clone(&ending), limits) {
            Ok(launched) => launched,
            Err(error) => return started(Err(error.to_string())),
        };
        if ending.is_over()
            && let Err(why) = ending.end()
        {
            return clear_up(runtime, running, |_| started(Err(why)));
        }
        let (tell, outcome) = watch::channel(None);
        let is_to_stop = Arc::new(AtomicBool::new(false));
        let kernel = Self {
            known: Arc::clone(&running.driver.known),
            supervisor: std::thread::current(),
            is_to_stop: Arc::clone(&is_to_stop),
            outcome,
        };
        started(Ok(kernel));
        while !is_to_stop.load(Ordering::Acquire) && !ending.is_over() {
            std::thread::park();
        }
        hand_over(&running.driver);
        finish_folder_writes(&running.driver);
        let outcome = ending.end();
        clear_up(runtime, running, |cleared| {
            tell.send_replace(Some(outcome.and(cleared)));
        });
    }

    /// Gives the hosts of the cluster, as this one knows them then or knew them last.
    pub(crate) fn hosts(&self) -> impl Fn() -> Vec<Known> + use<> {
        let known = Arc::clone(&self.known);
        move || known.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Begins to stop it.
    pub(crate) fn stop(&self) {
        self.is_to_stop.store(true, Ordering::Release);
        self.supervisor.unpark();
    }

    /// Why it has failed, if it has.
    pub(crate) fn failure(&self) -> Option<String> {
        self.outcome.borrow().clone()?.err()
    }

    /// Waits for its end.
    pub(crate) async fn ended(&self) -> Result<(), String> {
        let mut outcome = self.outcome.clone();
        let outcome = outcome.wait_for(Option::is_some).await;
        let outcome = outcome.ok().and_then(|outcome| outcome.clone());
        outcome.unwrap_or_else(|| Err("its supervisor panicked".to_owned()))
    }
}

impl Drop for Embedded {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Returns when the methods that call other servers have finished, on all hosts that stop.
pub(super) fn drain(driver: &Arc<Driver>) {
    let deadline = Instant::now() + DRAIN_TIMEOUT;
    loop {
        let mut is_drained = true;
        let ready = driver.handle(|host, now, effects| is_drained = host.drain(now, effects));
        ready.into_iter().for_each(|job| driver.run_elsewhere(job));
        if is_drained {
            return;
        }
        if Instant::now() > deadline {
            return driver.note("stops although a method that calls other servers still runs; only the same program text can finish it");
        }
        std::thread::sleep(LOOK_AGAIN);
    }
}

/// Waits for the writes to the data folder. One may record that this program has run here, which
/// lets it start again after a later one.
pub(super) fn finish_folder_writes(driver: &Driver) {
    let deadline = Instant::now() + PATIENCE;
    while driver.folder_writes.load(Ordering::Acquire) > 0
        && !driver.ending.is_over()
        && Instant::now() < deadline
    {
        std::thread::sleep(LOOK_AGAIN);
    }
}

/// Returns when other hosts lead all that this one did.
fn hand_over(driver: &Arc<Driver>) {
    driver.say(Level::Info, "stops");
    drain(driver);
    let deadline = Instant::now() + PATIENCE;
    while !driver.ending.is_over() && Instant::now() < deadline {
        // Again and again, for replicas that begin meanwhile.
        let ready = driver.handle(|host, now, effects| host.handle(Event::HandOver, now, effects));
        ready.into_iter().for_each(|job| driver.run_elsewhere(job));
        if !driver.core().host.leads_any() {
            return;
        }
        std::thread::sleep(LOOK_AGAIN);
    }
}

/// Takes a kernel apart that has ended, and tells `done` of it. The data folder stays locked for as
/// long as any thread could write there.
fn clear_up(runtime: Runtime, running: Running, done: impl FnOnce(Result<(), String>)) {
    let Running {
        mut driver,
        listening,
    } = running;
    drop(listening);
    if let Some(dialer) = driver.dialer.get() {
        dialer.follow(&driver, &BTreeMap::new());
    }
    {
        let mut core = driver.core();
        core.host.end();
        for connection in core.peers.values().chain(core.clients.values()) {
            connection.close();
        }
    }
    if let Some(folder) = &driver.folder {
        folder.room().end_waiting();
    }
    driver.timer.notify_all();
    driver.greedy.release_threads();
    let deadline = Instant::now() + PATIENCE;
    runtime.shutdown_timeout(PATIENCE);
    logger::flush();
    let mut done = Some(done);
    while let Err(shared) = Arc::try_unwrap(driver) {
        driver = shared;
        if let Some(done) = done.take_if(|_| Instant::now() > deadline) {
            let why = "it has stopped, but a method still runs: its data folder stays locked until \
                       that or the process ends";
            done(Err(why.to_owned()));
        }
        std::thread::sleep(LOOK_AGAIN);
    }
    if let Some(done) = done {
        done(Ok(()));
    }
}
