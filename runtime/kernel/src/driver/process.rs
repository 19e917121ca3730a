//! A kernel that runs as a standalone process, and exits on a signal.

use super::embedded::{finish_folder_writes, shut_down};
use super::ending::Ending;
use super::enrol::find_cluster;
use super::shutdown::Departure;
use super::start::{self, StartError, launch};
use super::{LimitSettings, await_configuration, logger};
use crate::gateway::{LocalHost, NOT_BYZANTINE, Start};
use crate::monitoring::log::Level;
use crate::options::KernelOptions;
use cmsl_base::identity::JoinState;
use cmsl_base::signals::is_ignored;
use cmsl_base::thread;
use cmsl_object::{Program, output};
use cmsl_storage::Folder;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io::{self, Read};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;

/// Exit status of a kernel that failed to start or hit a fatal error.
pub const FAILED: i32 = 125;

/// Runs the kernel of a host until it is asked to stop.
///
/// # Errors
/// Fails if the kernel cannot start, or the gateway of a new host.
pub fn run(program: &'static Program, options: &KernelOptions) -> Result<(), StartError> {
    if options.gateway.is_some() && options.byzantine.is_some() {
        return Err(StartError::Setting(format!("--gateway: {NOT_BYZANTINE}")));
    }
    thread::mark_essential();
    exit_on_panic();
    raise_open_files();
    // The replicas of a member must run even if its gateway cannot. A new host fails before it stores anything,
    // so that `init` or `join` can be repeated.
    let start = if is_member(options) {
        Start::Lenient
    } else {
        Start::Strict
    };
    let gateway = match options.gateway.as_ref().map(|it| it.prepare(start)) {
        Some(Err(why)) if start == Start::Strict => return Err(StartError::Setting(why)),
        gateway => gateway.transpose(),
    };
    let orphaned = Arc::new(Orphaned::default());
    if options.with_parent {
        orphaned.watch();
    }
    let introduce = |line: &str| {
        output::print_for_host(format_args!("{line}\n"));
        output::log_line(format_args!(
            "kernel {}: waiting for `kernel configure`",
            options.name
        ));
    };
    let is_orphaned = || orphaned.is_so.load(Ordering::Acquire);
    let Some(options) = await_configuration(program, options, introduce, is_orphaned)? else {
        return Ok(());
    };
    let ending = Arc::new(Ending::of_process());
    let once = Once::new();
    let listens = |address: &str| {
        once.call_once(|| output::print_for_host(format_args!("listening {address}\n")));
    };
    let log = start::logger(&options, &ending);
    let Some(options) = &find_cluster(program, options, &log, listens, is_orphaned)? else {
        return Ok(());
    };
    let launched = launch(program, options, ending, LimitSettings::default());
    let (runtime, running) = launched.inspect_err(|_| logger::flush())?;
    let host = LocalHost::new(options, Vec::new());
    running.driver.attach(&host);
    let gateway = match gateway {
        Ok(Some(start)) => Some(start(host)),
        Ok(None) => {
            host.report_gateway(None);
            None
        }
        Err(why) => {
            host.log(Level::Error, &format!("the gateway is down: {why}"));
            host.report_gateway(Some(why));
            None
        }
    };
    listens(running.listening.address());
    runtime.block_on(shutdown_requested(Arc::clone(&orphaned.told)));
    drop(gateway);
    if !options.is_temporary {
        shut_down(&running.driver, Departure::Rest);
    }
    finish_folder_writes(&running.driver);
    drop(running);
    // A method that never returns must not keep the process alive.
    runtime.shutdown_background();
    logger::flush();
    Ok(())
}

fn is_member(options: &KernelOptions) -> bool {
    let owner = options.data.as_deref().map(Folder::owner);
    matches!(owner, Some(Ok(Some((_, JoinState::Member(_))))))
}

/// Raises the limit on open files to the hard limit, because every log and connection needs a file
/// descriptor.
fn raise_open_files() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let current = maximum;
    // If this fails, the old limit applies and the host accepts fewer connections.
    let _ = setrlimit(Resource::Nofile, Rlimit { current, maximum });
}

/// Installs a panic hook that exits the process if one of CMSL's own threads panics. Panics in the
/// user's Rust code behind `extern` are exempt: inside a method they become exceptions, and on a
/// thread spawned by that code they terminate only that thread.
fn exit_on_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        if output::is_stderr_blocked() {
            output::log_line(info);
        } else {
            report(info);
        }
        if thread::is_ours() && !cmsl_object::is_inside_embedded() {
            logger::flush();
            std::process::exit(FAILED);
        }
    }));
}

/// The end of standard input, which means that the parent process has exited.
#[derive(Default)]
struct Orphaned {
    is_so: AtomicBool,
    told: Arc<Notify>,
}

impl Orphaned {
    fn watch(self: &Arc<Self>) {
        let this = Arc::clone(self);
        std::thread::spawn(move || {
            let mut sink = [0; 64];
            while matches!(io::stdin().read(&mut sink), Ok(1..)) {}
            this.is_so.store(true, Ordering::Release);
            this.told.notify_one();
        });
    }
}

/// Waits for SIGTERM, for SIGINT unless the process was started with that signal ignored, or for
/// `told`.
async fn shutdown_requested(told: Arc<Notify>) {
    let mut kinds = vec![SignalKind::terminate()];
    if !is_ignored(SignalKind::interrupt().as_raw_value()) {
        kinds.push(SignalKind::interrupt());
    }
    for kind in kinds {
        let told = Arc::clone(&told);
        tokio::spawn(async move {
            // If the handler cannot be installed, the signal's default action terminates the
            // process.
            if let Ok(mut signal) = signal(kind) {
                signal.recv().await;
                told.notify_one();
            }
        });
    }
    told.notified().await;
}
