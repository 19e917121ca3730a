//! Connects `kernel prestop` with the other processes of a data folder, through file locks.
//!
//! The command locks the folder itself, and the host reports that it is about to stop. This works on a full disk, and
//! ends with the command's process. A lock also identifies the process that holds it.

use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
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

/// Signals the process that has made the announcement, which then stops waiting. The signal is not SIGTERM, because
/// whoever sends that has not agreed to the loss of a quorum.
pub(crate) fn cancel(data: &Path) -> io::Result<()> {
    match lock_holder(data) {
        Some(process) => Ok(kill_process(process, Signal::USR1)?),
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
    let mut cancelled = runtime.block_on(async { signal(SignalKind::user_defined1()) })?;
    std::thread::Builder::new().spawn(move || runtime.block_on(cancelled.recv()))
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

/// Returns the data folder, if these arguments of a program start a host.
pub(crate) type HostParser = fn(&[String]) -> Option<String>;

/// Waits for a byte on standard input, and then kills the host unless it exits within `limit`.
pub(crate) fn watch(data: &Path, limit: Duration, parse: HostParser) -> io::Result<()> {
    // If `prestop` was killed during its wait, a quorum may still need the host.
    if io::stdin().read(&mut [0])? == 0 {
        return Ok(());
    }
    let (mut stopping, start) = (hosts(data, parse), Instant::now());
    while !stopping.is_empty() && start.elapsed() < limit {
        std::thread::sleep(POLL_INTERVAL);
        // A host that has started since then is another process.
        let running = hosts(data, parse);
        stopping.retain(|it| running.contains(it));
    }
    for host in stopping {
        // The host may have exited just now.
        let _ = kill_process(host, Signal::KILL);
    }
    Ok(())
}

/// Finds the processes that run a host with this data folder. A host does not hold the lock while it starts and exits,
/// and an embedded host has a command line of its own.
fn hosts(data: &Path, parse: HostParser) -> Vec<Pid> {
    let lock = data.join("lock").canonicalize();
    let is_host = |process: &Path| {
        lock.as_ref().is_ok_and(|it| holds_lock(process, it))
            || data_argument(process, parse).is_some_and(|it| resolve(&it) == resolve(data))
    };
    processes(is_host).collect()
}

/// Returns the data folder in the command line of a process, if it is a host and sees the same files as this one.
fn data_argument(process: &Path, parse: HostParser) -> Option<PathBuf> {
    let line = fs::read_to_string(process.join("cmdline")).ok()?;
    let arguments: Vec<String> = line.split_terminator('\0').map(str::to_owned).collect();
    let data = parse(arguments.get(1..)?)?;
    let mounts = |process: &Path| fs::read_link(process.join("ns/mnt")).ok();
    let folder = fs::read_link(process.join("cwd")).ok()?;
    (mounts(process)? == mounts("/proc/self".as_ref())?).then(|| folder.join(data))
}

/// Returns an absolute path, without symbolic links if it exists.
fn resolve(path: &Path) -> PathBuf {
    let absolute = path.canonicalize().or_else(|_| std::path::absolute(path));
    absolute.unwrap_or_else(|_| path.to_owned())
}

/// Finds the process with an exclusive lock on `path`.
fn lock_holder(path: &Path) -> Option<Pid> {
    let path = path.canonicalize().ok()?;
    processes(|it| holds_lock(it, &path)).next()
}

/// Lists the processes whose folder in `/proc` passes the test.
fn processes(test: impl Fn(&Path) -> bool) -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(move |process| {
        let id = Pid::from_raw(process.file_name().to_str()?.parse().ok()?)?;
        test(&process.path()).then_some(id)
    })
}

/// `/proc/locks` would be shorter, but its device numbers differ from those of `stat` on some file systems.
fn holds_lock(process: &Path, path: &Path) -> bool {
    let files = fs::read_dir(process.join("fd"));
    files.into_iter().flatten().flatten().any(|file| {
        let details = || fs::read_to_string(process.join("fdinfo").join(file.file_name()));
        let is_lock = |line: &str| line.starts_with("lock:") && line.contains(" WRITE ");
        fs::read_link(file.path()).is_ok_and(|it| it == path)
            && details().is_ok_and(|it| it.lines().any(is_lock))
    })
}
