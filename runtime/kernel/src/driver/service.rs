//! Keeps the program's `main` running as a child process, for hosts started with `--main`. It runs
//! on the host that leads the directory, and therefore on one host at a time. If that host fails,
//! the next leader starts it.

use super::Driver;
use cmsl_base::identity::HostId;
use cmsl_base::sorted::Sort;
use cmsl_base::thread;
use cmsl_net::status::MainStatus;
use rustix::process::{Pid, Signal, kill_process};
use std::io;
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// Polling interval for leadership and for the exit of `main`.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Delay before `main` is restarted. The delay doubles after every [`STARTS_PER_DOUBLING`]
/// consecutive runs shorter than [`SHORT_RUN`]. It grows slowly, because `main` may be failing only
/// until more hosts have joined.
const START_AGAIN: Duration = Duration::from_secs(1);
const STARTS_PER_DOUBLING: u32 = 8;
const PAUSE_MAX: Duration = Duration::from_secs(60);
const SHORT_RUN: Duration = Duration::from_secs(10);
/// Time between SIGTERM and SIGKILL when `main` is stopped.
const KILL_AFTER: Duration = Duration::from_secs(5);

/// The part of a host's status that describes `main`.
#[derive(Default)]
pub(super) struct MainState {
    /// The start of the running process.
    since: Option<Instant>,
    exits: u64,
}

impl Driver {
    pub(super) fn main_status(&self) -> Option<MainStatus> {
        self.main.lock().as_ref().map(|main| MainStatus {
            running: main.since.map(|since| since.elapsed()),
            exits: main.exits,
        })
    }
}

/// Starts a thread that runs `main` with `arguments` whenever this host leads the directory.
pub(super) fn keep_main(driver: &Arc<Driver>, arguments: Vec<String>) -> io::Result<()> {
    *driver.main.lock() = Some(MainState::default());
    let driver = Arc::downgrade(driver);
    thread::spawn("main", move || supervise_main(&driver, &arguments))?;
    Ok(())
}

fn supervise_main(driver: &Weak<Driver>, arguments: &[String]) {
    let mut running: Option<(Child, TcpListener)> = None;
    let (mut started, mut pause, mut short_runs) = (Instant::now(), Duration::ZERO, 0_u32);
    let mut exits = 0;
    while let Some(driver) = driver.upgrade() {
        if let Some((main, _)) = &mut running
            && let Ok(Some(status)) = main.try_wait()
        {
            short_runs = if started.elapsed() < SHORT_RUN {
                short_runs + 1
            } else {
                0
            };
            let doubled = 2_u32.saturating_pow(short_runs / STARTS_PER_DOUBLING);
            pause = START_AGAIN.saturating_mul(doubled).min(PAUSE_MAX);
            let seconds = pause.as_secs();
            driver.note(format_args!(
                "main exited ({status}); restarting it in {seconds} s"
            ));
            (running, started, exits) = (None, Instant::now(), exits + 1);
        }
        let is_here = driver.core.lock().host.leads_directory_with_quorum();
        match &mut running {
            Some((main, _)) if !is_here => {
                driver.note(
                    "stopping main: this host no longer leads the directory, and main runs on the \
                     leader",
                );
                end(main);
                running = None;
            }
            None if is_here && started.elapsed() >= pause => {
                match start(&driver, arguments) {
                    Ok(main) => {
                        driver.note("started main on this host");
                        running = Some(main);
                    }
                    Err(why) => {
                        driver.note(format_args!("cannot start main: {why}"));
                        (pause, exits) = (PAUSE_MAX, exits + 1);
                    }
                }
                started = Instant::now();
            }
            Some(_) | None => {}
        }
        let since = running.as_ref().map(|_| started);
        *driver.main.lock() = Some(MainState { since, exits });
        drop(driver);
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Starts `main`, and returns its process and its *lifeline*: a listener to which `main` stays
/// connected. `main` exits when that connection closes, so it does not outlive this process.
fn start(driver: &Driver, arguments: &[String]) -> io::Result<(Child, TcpListener)> {
    let lifeline = TcpListener::bind("127.0.0.1:0")?;
    let cluster = {
        let core = driver.core.lock();
        // List this host first, so that `main` tries the local machine first.
        let mut peers: Vec<_> = core.host.peers().iter().collect();
        peers.order_by_key(|(host, _): &(&HostId, _)| (**host != driver.me, **host));
        let addresses: Vec<&str> = peers.iter().map(|(_, peer)| peer.at.as_str()).collect();
        addresses.join(",")
    };
    let main = Command::new(std::env::current_exe()?)
        .arg("--")
        .args(arguments)
        .env(cmsl_client::contact::CLUSTER_VARIABLE, cluster)
        .env(
            cmsl_client::contact::LIFELINE_VARIABLE,
            lifeline.local_addr()?.to_string(),
        )
        .env_remove(cmsl_client::contact::SECRET_VARIABLE)
        .stdin(Stdio::null())
        .spawn()?;
    Ok((main, lifeline))
}

/// Stops `main` with SIGTERM, and kills it if it has not exited after [`KILL_AFTER`].
fn end(main: &mut Child) {
    let deadline = Instant::now() + KILL_AFTER;
    let _ = kill_process(Pid::from_child(main), Signal::TERM);
    while matches!(main.try_wait(), Ok(None)) && Instant::now() < deadline {
        std::thread::sleep(POLL_INTERVAL);
    }
    // The process may already have exited, so errors are ignored.
    let _ = main.kill();
    let _ = main.wait();
}
