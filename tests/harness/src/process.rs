//! A child process that does not outlive its test.

use crate::until;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::io::Read as _;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

/// A [`Child`] that is killed when it is dropped. If the test is failing, its log is printed.
pub struct Process {
    child: Child,
    /// The log file, and its length before this process started.
    log: Option<(PathBuf, usize)>,
}

impl Process {
    /// Starts `command` with the standard streams that the caller has configured.
    pub fn spawn(command: &mut Command) -> Self {
        let child = command.spawn();
        let child = child.unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
        Self { child, log: None }
    }

    /// Starts `command` and appends its stdout and stderr to the file `log`.
    ///
    /// Its stdin is a pipe, so a host with `--with-parent` exits even if the test is killed.
    pub fn spawn_logged(command: &mut Command, log: &Path) -> Self {
        let open = || {
            let file = File::options().create(true).append(true).open(log);
            file.expect("cannot open the log file")
        };
        let offset = read_log(log).len();
        let mut process = Self::spawn(command.stdin(Stdio::piped()).stdout(open()).stderr(open()));
        process.log = Some((log.to_owned(), offset));
        process
    }

    /// Returns the whole log file, including the output of earlier processes that used it.
    #[must_use]
    pub fn log(&self) -> String {
        read_log(&self.log.as_ref().expect("the process has no log").0)
    }

    /// Waits until this process has logged `listening ADDRESS`, as a host does once it is ready.
    pub fn wait_until_listening(&mut self) {
        let offset = self.log.as_ref().expect("the process has no log").1;
        until("a host to listen", || {
            assert!(self.is_running(), "the host exited during startup");
            let log = self.log();
            let mut lines = log.get(offset..)?.lines();
            lines.find(|line| line.starts_with("listening ")).map(drop)
        });
    }

    /// Reads one line from the piped stdout, and returns it without the newline.
    pub fn read_line(&mut self) -> String {
        let stdout = self.child.stdout.as_mut().expect("stdout is not a pipe");
        // Unbuffered, so that later lines stay in the pipe.
        let (mut line, mut byte) = (Vec::new(), [0]);
        while stdout.read_exact(&mut byte).is_ok() && byte != *b"\n" {
            line.extend(byte);
        }
        String::from_utf8_lossy(&line).into_owned()
    }

    /// Sends a signal. `STOP` pauses the process, and `CONT` resumes it.
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("cannot signal the process");
    }

    /// Whether the process has not exited yet.
    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Waits until the process exits.
    pub fn wait_for_exit(&mut self) -> ExitStatus {
        until("a process to exit", || self.child.try_wait().ok()?)
    }
}

impl Deref for Process {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.child
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.child
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if let Some((log, _)) = &self.log {
            print_log_on_failure(log);
        }
    }
}

/// Returns the contents of a log file, or an empty string if it does not exist yet.
pub(crate) fn read_log(log: &Path) -> String {
    String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned()
}

pub(crate) fn print_log_on_failure(log: &Path) {
    if std::thread::panicking() {
        eprintln!("--- {}:\n{}", log.display(), read_log(log));
    }
}
