//! A kernel embedded in another program.
//!
//! It installs no signal handler or panic hook, and never exits the process. A supervisor thread
//! releases the kernel's port, threads and data folder when it stops.

use super::ending::Ending;
use super::enrol::find_cluster;
use super::event_queue::ThreadKind;
use super::shutdown::{Departure, PATIENCE, POLL_INTERVAL, Shutdown};
use super::start::{self, Running, launch};
use super::{Driver, LimitSettings, await_configuration, logger};
use cmsl_base::sorted::SortedMap;
use cmsl_object::output::log_line;

use crate::gateway::LocalHost;
use crate::monitoring::log::Level;
use crate::options::KernelOptions;
use cmsl_base::thread;
use cmsl_object::Program;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::Thread;
use std::time::Instant;
use tokio::runtime::Runtime;
use tokio::sync::watch;

/// The result of a stopped kernel, or `None` while it runs.
type Outcome = Option<Result<(), String>>;

/// Handle to a running kernel. Dropping it stops the kernel.
pub struct Embedded {
    pub host: LocalHost,
    supervisor: Thread,
    is_to_stop: Arc<AtomicBool>,
    outcome: watch::Receiver<Outcome>,
}

impl Embedded {
    /// Runs a kernel with the current thread as its supervisor, and returns when it has stopped.
    /// `started` receives the handle as soon as the kernel is listening.
    pub fn run(
        program: &'static Program,
        options: &KernelOptions,
        limits: LimitSettings,
        started: impl FnOnce(Result<Self, String>),
    ) {
        let ending = Arc::new(Ending::supervised_here());
        thread::set_owner(Arc::clone(&ending) as _);
        let (tell, outcome) = watch::channel(None);
        let is_to_stop = Arc::<AtomicBool>::default();
        let host = LocalHost::new(options, super::dialer::known(&options.peers));
        let kernel = Self {
            host: host.clone(),
            supervisor: std::thread::current(),
            is_to_stop: Arc::clone(&is_to_stop),
            outcome,
        };
        // A new host counts as started while it waits for its configuration or its cluster.
        let mut starting = Some((started, kernel));
        let mut report = |result: Result<(), String>| match (starting.take(), result) {
            (Some((started, kernel)), result) => started(result.map(|()| kernel)),
            (None, Err(why)) => drop(tell.send_replace(Some(Err(why)))),
            (None, Ok(())) => {}
        };
        let listens = |line: &str| {
            let name = &options.name;
            log_line(format_args!(
                "kernel {name}: waiting for `kernel configure`, as {line}"
            ));
            report(Ok(()));
        };
        let is_cancelled = || is_to_stop.load(Ordering::Acquire);
        let prepared = match await_configuration(program, options, listens, is_cancelled) {
            Ok(Some(options)) => {
                let log = start::logger(&options, &ending);
                find_cluster(program, options, &log, |_| report(Ok(())), is_cancelled)
            }
            other => other,
        };
        let launched = match prepared {
            Ok(Some(options)) => launch(program, &options, Arc::clone(&ending), limits),
            Ok(None) => return drop(tell.send_replace(Some(Ok(())))),
            Err(error) => Err(error),
        };
        let (runtime, running) = match launched {
            Ok(launched) => launched,
            Err(error) => return report(Err(error.to_string())),
        };
        if ending.is_over()
            && let Err(why) = ending.end()
        {
            return clean_up(runtime, running, |_| report(Err(why)));
        }
        running.driver.attach(&host);
        host.report_gateway(None);
        report(Ok(()));
        while !is_to_stop.load(Ordering::Acquire) && !ending.is_over() {
            std::thread::park();
        }
        running.driver.say(Level::Info, "stopping");
        shut_down(&running.driver, Departure::HandOver);
        finish_folder_writes(&running.driver);
        let outcome = ending.end();
        clean_up(runtime, running, |cleared| {
            tell.send_replace(Some(outcome.and(cleared)));
        });
    }

    /// Starts the shutdown without waiting for it.
    pub fn stop(&self) {
        self.is_to_stop.store(true, Ordering::Release);
        self.supervisor.unpark();
    }

    /// Returns the error if the kernel has failed.
    pub fn failure(&self) -> Option<String> {
        self.outcome.borrow().clone()?.err()
    }

    /// Waits until the kernel has stopped.
    pub async fn ended(&self) -> Result<(), String> {
        let mut outcome = self.outcome.clone();
        let outcome = outcome.wait_for(Option::is_some).await;
        let outcome = outcome.ok().and_then(|outcome| outcome.clone());
        outcome.unwrap_or_else(|| Err("the kernel's supervisor thread panicked".to_owned()))
    }
}

impl Drop for Embedded {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Blocks until the host may stop, or has failed.
pub(super) fn shut_down(driver: &Arc<Driver>, departure: Departure) {
    let mut shutdown = Shutdown::new(departure);
    loop {
        let mut may_stop = true;
        driver.handle(&mut ThreadKind::Other, |host, now, effects| {
            may_stop = shutdown.advance(host, now, effects);
        });
        driver.flush_writes();
        if may_stop {
            return;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Waits for pending writes to the data folder. One of them may record that this version of the
/// program has run here. That record allows this version to start again after a newer one has
/// changed the data.
pub(super) fn finish_folder_writes(driver: &Driver) {
    let deadline = Instant::now() + PATIENCE;
    while driver.folder_writes.load(Ordering::Acquire) > 0
        && !driver.ending.is_over()
        && Instant::now() < deadline
    {
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Releases the resources of a stopped kernel, and reports the result to `done`. The data folder
/// stays locked while any thread could still write to it.
fn clean_up(runtime: Runtime, running: Running, done: impl FnOnce(Result<(), String>)) {
    let Running {
        mut driver,
        listening,
    } = running;
    drop(listening);
    if let Some(dialer) = driver.dialer.get() {
        dialer.follow(&driver, &SortedMap::new());
    }
    {
        let mut core = driver.core.lock();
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
    driver.runners.clear();
    let deadline = Instant::now() + PATIENCE;
    runtime.shutdown_timeout(PATIENCE);
    logger::flush();
    let mut done = Some(done);
    while let Err(shared) = Arc::try_unwrap(driver) {
        driver = shared;
        if let Some(done) = done.take_if(|_| Instant::now() > deadline) {
            let why = "the host has stopped, but a method is still running: the data folder stays \
                       locked until the method returns or the process exits";
            done(Err(why.to_owned()));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    if let Some(done) = done {
        done(Ok(()));
    }
}
