//! A kernel that is a process of its own: it ends with a signal, and the process with it.

use super::embedded::{LOOK_AGAIN, PATIENCE, drain, finish_folder_writes};
use super::ending::Ending;
use super::start::{StartError, launch};
use super::{Driver, LimitSettings, logger};
use crate::kernel::options::KernelOptions;
use crate::output;
use crate::program::Program;
use crate::signals::is_ignored;
use crate::thread;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io::{self, Read};
use std::sync::Arc;
use std::time::Instant;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;

/// The exit status of a kernel that could not start or go on.
pub const FAILED: i32 = 125;

/// Runs the kernel of a host until it is told to end.
///
/// # Errors
/// If it cannot start; nothing has changed on disk or network then.
pub fn run(program: &'static Program, options: &KernelOptions) -> Result<(), StartError> {
    thread::is_needed();
    end_at_panic();
    raise_open_files();
    let ending = Arc::new(Ending::of_process());
    let launched = launch(program, options, ending, LimitSettings::default());
    let (runtime, running) = launched.inspect_err(|_| logger::flush())?;
    output::print_for_host(format_args!("listening {}\n", running.listening.address()));
    runtime.block_on(told_to_end(options.with_parent));
    drain(&running.driver);
    rest(&running.driver);
    finish_folder_writes(&running.driver);
    drop(running);
    // Methods that never return must not keep the process.
    runtime.shutdown_background();
    logger::flush();
    Ok(())
}

/// Returns when the replicas that need an orderly end have had it.
fn rest(driver: &Arc<Driver>) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let mut rests = true;
        let ready = driver.handle(|host, now, effects| rests = host.rest(now, effects));
        ready.into_iter().for_each(|job| driver.run_elsewhere(job));
        if rests {
            return;
        }
        if Instant::now() > deadline {
            return driver.note(
                "ends before its servers of protocol logical have saved their snapshots: only this \
                 program text can go on with their logs",
            );
        }
        std::thread::sleep(LOOK_AGAIN);
    }
}

/// Each log and each connection is an open file: this process may have as many as the system allows
/// it.
fn raise_open_files() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let current = maximum;
    // Where that is refused, the limit stays, and fewer connections are taken.
    let _ = setrlimit(Resource::Nofile, Rlimit { current, maximum });
}

/// A panic ends the process if the runtime needs its thread. One of Rust code behind `extern`
/// becomes an exception, or ends a thread that this code started.
fn end_at_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        if output::is_stderr_blocked() {
            output::log_line(info);
        } else {
            report(info);
        }
        if thread::is_ours() && !crate::object::is_inside_embedded() {
            logger::flush();
            std::process::exit(FAILED);
        }
    }));
}

/// Returns at SIGTERM, SIGINT unless it was to be ignored, or the end of standard input if a parent
/// holds its other end.
async fn told_to_end(with_parent: bool) {
    let told = Arc::new(Notify::new());
    if with_parent {
        let told = Arc::clone(&told);
        std::thread::spawn(move || {
            let mut sink = [0; 64];
            while matches!(io::stdin().read(&mut sink), Ok(1..)) {}
            told.notify_one();
        });
    }
    let mut kinds = vec![SignalKind::terminate()];
    if !is_ignored(SignalKind::interrupt().as_raw_value()) {
        kinds.push(SignalKind::interrupt());
    }
    for kind in kinds {
        let told = Arc::clone(&told);
        tokio::spawn(async move {
            // Without the handler the signal ends the process by itself.
            if let Ok(mut signal) = signal(kind) {
                signal.recv().await;
                told.notify_one();
            }
        });
    }
    told.notified().await;
}
