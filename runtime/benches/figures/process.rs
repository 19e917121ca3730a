//! The child processes of a benchmark, which are pinned to processors and killed on drop.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::options::Options;

/// The processors that a process may use.
#[derive(Clone, Copy)]
pub enum Cpus {
    /// A single processor.
    One(usize),
    /// Processors 0 and 1, which all servers and load generators use.
    Both,
}

impl Cpus {
    fn list(self) -> String {
        match self {
            Self::One(cpu) => cpu.to_string(),
            Self::Both => "0,1".to_owned(),
        }
    }
}

/// A child process that does not outlive this value.
pub struct Running {
    child: Child,
    stdout: Option<BufReader<ChildStdout>>,
    name: String,
}

impl Running {
    /// Starts a program on the given processors, with its stdout to be read by [`Running::line`].
    pub fn start(
        cpus: Cpus,
        program: &Path,
        prepare: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Result<Self, String> {
        let name = program.display().to_string();
        let mut command = Command::new("taskset");
        command.args(["-c", &cpus.list()]).arg(program);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = prepare(&mut command)
            .spawn()
            .map_err(|error| format!("cannot start {name}: {error}"))?;
        let stdout = child.stdout.take().map(BufReader::new);
        Ok(Self {
            child,
            stdout,
            name,
        })
    }

    /// Starts this executable with different arguments.
    pub fn this<S: AsRef<std::ffi::OsStr>>(cpus: Cpus, arguments: &[S]) -> Result<Self, String> {
        let own = std::env::current_exe().map_err(|error| error.to_string())?;
        Self::start(cpus, &own, |command| command.args(arguments))
    }

    /// Reads the next line of the child's output.
    pub fn line(&mut self) -> Result<String, String> {
        let mut line = String::new();
        let ended = || format!("{} exited without printing a result", self.name);
        let stdout = self.stdout.as_mut().ok_or_else(ended)?;
        match stdout.read_line(&mut line) {
            Ok(0) => Err(ended()),
            Ok(_) => Ok(line.trim_end().to_owned()),
            Err(error) => Err(format!("{}: {error}", self.name)),
        }
    }

    /// Parses the next line of the child's output as numbers.
    pub fn numbers<const N: usize>(&mut self) -> Result<[f64; N], String> {
        let line = self.line()?;
        let numbers: Vec<f64> = line
            .split(' ')
            .filter_map(|word| word.parse().ok())
            .collect();
        numbers
            .try_into()
            .map_err(|_| format!("{} printed {line:?}", self.name))
    }

    /// Returns the processor time that the child has used, to a hundredth of a second.
    pub fn processor_seconds(&self) -> Result<f64, String> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.child.id()));
        let stat = stat.map_err(|error| format!("{}: {error}", self.name))?;
        // The user and system time are the 12th and 13th field after the command's name.
        let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
        let ticks = fields.skip(11).take(2).flat_map(str::parse::<f64>);
        Ok(ticks.sum::<f64>() / 100.0)
    }

    /// Returns the nanoseconds for which each of the child's threads has run.
    fn thread_times(&self) -> Result<BTreeMap<OsString, f64>, String> {
        let time = |thread: fs::DirEntry| {
            let stat = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            Some((thread.file_name(), stat.split(' ').next()?.parse().ok()?))
        };
        Ok(self.list("task")?.flatten().filter_map(time).collect())
    }

    fn list(&self, folder: &str) -> Result<fs::ReadDir, String> {
        let entries = fs::read_dir(format!("/proc/{}/{folder}", self.child.id()));
        entries.map_err(|error| format!("{}: {error}", self.name))
    }

    pub fn open_files(&self) -> Result<f64, String> {
        Ok(self.list("fd")?.count() as f64)
    }

    pub fn resident_kib(&self) -> Result<f64, String> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()));
        let status = status.unwrap_or_default();
        let mut words = status.split_whitespace().skip_while(|it| *it != "VmRSS:");
        let size = words.nth(1).and_then(|size| size.parse().ok());
        size.ok_or_else(|| format!("{} has exited", self.name))
    }

    /// Suspends the child with SIGSTOP. Its connections stay open.
    pub fn stop(&mut self) {
        // The child may already have exited.
        let _ = kill_process(Pid::from_child(&self.child), Signal::STOP);
    }

    /// Kills the child and waits for it to exit.
    pub fn kill(&mut self) {
        // The child may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Waits for `duration`, and returns the mean share of a core that the processes have used meanwhile.
pub fn idle_load<'a>(
    processes: impl Iterator<Item = &'a Running> + Clone,
    duration: Duration,
) -> Result<f64, String> {
    let times = || -> Result<Vec<_>, _> { processes.clone().map(Running::thread_times).collect() };
    let before = times()?;
    std::thread::sleep(duration);
    let mut nanoseconds = 0.0;
    for (before, after) in before.iter().zip(times()?) {
        let grown = |(thread, time)| time - before.get(&thread).copied().unwrap_or(0.0);
        nanoseconds += after.into_iter().map(grown).sum::<f64>();
    }
    Ok(nanoseconds / 1e9 / duration.as_secs_f64() / before.len() as f64)
}

/// Runs this executable with different arguments, and returns its output.
pub fn output_of_this(arguments: &[&str]) -> Result<Vec<u8>, String> {
    let own = std::env::current_exe().map_err(|error| error.to_string())?;
    let output = Command::new(own).args(arguments).output();
    let output = output.map_err(|error| error.to_string())?;
    match output.status.success() {
        true => Ok(output.stdout),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}

/// Checks that processes can be pinned, and that there are two processors to pin them to.
pub fn need_taskset() -> Result<(), String> {
    let status = Command::new("taskset")
        .args(["-c", "0,1", "true"])
        .stderr(Stdio::null())
        .status()
        .map_err(|error| format!("taskset (of util-linux) is needed to pin processes: {error}"))?;
    if status.success() {
        Ok(())
    } else {
        Err("processors 0 and 1 are needed".to_owned())
    }
}

/// Creates a temporary folder on a disk-backed file system.
pub fn scratch_folder(options: &Options) -> Result<tempfile::TempDir, String> {
    let parent = match &options.data {
        Some(data) => data.clone(),
        None => own_folder()?,
    };
    let parent = parent
        .canonicalize()
        .map_err(|error| format!("cannot use {}: {error}", parent.display()))?;
    let kind = file_system(&parent)?;
    if ["tmpfs", "ramfs", "devtmpfs"].contains(&kind.as_str()) {
        return Err(format!(
            "{} is on {kind}, where syncing costs nothing; give a folder on a disk with --data",
            parent.display()
        ));
    }
    tempfile::Builder::new()
        .prefix("cmsl-figures-")
        .tempdir_in(&parent)
        .map_err(|error| format!("cannot create a folder in {}: {error}", parent.display()))
}

fn own_folder() -> Result<PathBuf, String> {
    let own = std::env::current_exe().map_err(|error| error.to_string())?;
    own.parent()
        .map(Path::to_owned)
        .ok_or("the executable's path has no parent folder".to_owned())
}

/// Returns the type of the file system that contains a path, found by the longest matching mount
/// point.
fn file_system(path: &Path) -> Result<String, String> {
    let mounts = fs::read_to_string("/proc/self/mounts").map_err(|error| error.to_string())?;
    mounts
        .lines()
        .filter_map(|line| {
            let mut words = line.split(' ').skip(1);
            let mount = Path::new(words.next()?);
            path.starts_with(mount)
                .then_some((mount.components().count(), words.next()?))
        })
        // Of two mounts at the same point, the later one is visible.
        .max_by_key(|&(depth, _)| depth)
        .map(|(_, kind)| kind.to_owned())
        .ok_or_else(|| format!("cannot determine the file system of {}", path.display()))
}

/// Returns a loopback port that was free at the time of the call.
pub fn free_port() -> Result<u16, String> {
    std::net::TcpListener::bind("127.0.0.1:0")
        .and_then(|listener| listener.local_addr())
        .map(|address| address.port())
        .map_err(|error| error.to_string())
}
