//! Connects `kernel prestop` with the other processes of a data folder, through file locks.
//!
//! The command locks the folder itself, and the host reports that it is about to stop. This works on a full disk, and
//! ends with the command's process. A lock also identifies the process that holds it.

use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::signal::unix::{SignalKind, signal};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The announcement lasts until the returned file is closed.
pub(crate) fn announce(data: &Path) -> io::Result<File> {
    let folder = File::open(data)?;
    folder.lock()?;
    Ok(folder)
}

pub(crate) fn is_announced(data: &Path) -> bool {
    File::open(data).is_ok_and(|it| matches!(it.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Sends SIGTERM to the process that has made the announcement, which then stops waiting.
pub(crate) fn cancel(data: &Path) -> io::Result<()> {
    match lock_holder(data) {
        Some(process) => Ok(kill_process(process, Signal::TERM)?),
        None if is_announced(data) => Err(io::Error::other(
            "`prestop` is running as another user or in another container; cancel it from there",
        )),
        None => Err(io::Error::other("no `prestop` is running")),
    }
}

/// Returns a thread that ends when this process receives the signal of [`cancel`].
pub(crate) fn await_cancellation() -> io::Result<JoinHandle<Option<()>>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .build()?;
    let mut terminate = runtime.block_on(async { signal(SignalKind::terminate()) })?;
    std::thread::Builder::new().spawn(move || runtime.block_on(terminate.recv()))
}

/// Starts a process that runs [`watch`]. It does nothing unless it is passed to [`arm`].
pub(crate) fn start_watchdog(data: &Path, limit: Duration) -> io::Result<Child> {
    Command::new(std::env::current_exe()?)
        .args(["kernel", "prestop", "--watchdog", "--kill-after"])
        .arg(limit.as_secs().to_string())
        .arg("--data")
        .arg(data)
        .stdin(Stdio::piped())
        // The container runtime waits until the output of a hook is closed.
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
}

/// Starts the time limit of a watchdog.
pub(crate) fn arm(watchdog: Child) -> io::Result<()> {
    watchdog.stdin.map_or(Ok(()), |mut it| it.write_all(b"\n"))
}

/// Waits for a byte on standard input, and then kills the host unless it exits within `limit`.
pub(crate) fn watch(data: &Path, limit: Duration) -> io::Result<()> {
    // If `prestop` was killed during its wait, a quorum may still need the host.
    if io::stdin().read(&mut [0])? == 0 {
        return Ok(());
    }
    let lock = data.join("lock");
    let (host, start) = (lock_holder(&lock), Instant::now());
    // A host that has started since then is another process.
    while let Some(host) = host.filter(|_| lock_holder(&lock) == host) {
        if start.elapsed() >= limit {
            return Ok(kill_process(host, Signal::KILL)?);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Finds the process with an exclusive lock on `path`. `/proc/locks` would be shorter, but its device numbers differ
/// from those of `stat` on some file systems.
fn lock_holder(path: &Path) -> Option<Pid> {
    let path = path.canonicalize().ok()?;
    fs::read_dir("/proc").ok()?.flatten().find_map(|process| {
        let id = Pid::from_raw(process.file_name().to_str()?.parse().ok()?)?;
        let mut files = fs::read_dir(process.path().join("fd")).ok()?.flatten();
        let is_holder = files.any(|file| {
            let details =
                || fs::read_to_string(process.path().join("fdinfo").join(file.file_name()));
            let is_lock = |line: &str| line.starts_with("lock:") && line.contains(" WRITE ");
            fs::read_link(file.path()).is_ok_and(|it| it == path)
                && details().is_ok_and(|it| it.lines().any(is_lock))
        });
        is_holder.then_some(id)
    })
}
