//! Starts, kills, restarts and stops the kernel process of one host in the local cluster of `cmsl
//! run`.

use crate::failure::Failure;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

/// The number of log lines to show when a kernel fails to start.
const LOG_LINES_SHOWN: usize = 5;

/// A host of the local cluster.
#[derive(Debug)]
pub struct Host {
    name: String,
    address: SocketAddr,
    peers: String,
    data: PathBuf,
    log: PathBuf,
    written_by: Option<PathBuf>,
    /// Whether no later run will use the data.
    is_temporary: bool,
    /// The port of the HTTP gateway.
    gateway: Option<u16>,
    /// The values of `--byzantine` and `--operator`, if the cluster is Byzantine.
    byzantine: Option<[String; 2]>,
    /// Replaces the executable of the cluster.
    executable: Option<PathBuf>,
    child: Option<Child>,
}

impl Host {
    /// Creates a host whose data and log are stored in `folder`, without starting it.
    pub fn new(name: &str, address: SocketAddr, peers: &str, folder: &Path) -> Self {
        Self {
            name: name.to_owned(),
            address,
            peers: peers.to_owned(),
            data: folder.join(name),
            log: folder.join(format!("{name}.log")),
            written_by: None,
            is_temporary: false,
            gateway: None,
            byzantine: None,
            executable: None,
            child: None,
        }
    }

    /// Declares that no later run will use the data, so that the kernel stops without waiting for
    /// running methods.
    pub fn set_temporary(&mut self) {
        self.is_temporary = true;
    }

    pub fn set_gateway(&mut self, port: u16) {
        self.gateway = Some(port);
    }

    pub fn set_byzantine(&mut self, tolerance: u16, operator: &str) {
        self.byzantine = Some([tolerance.to_string(), operator.to_owned()]);
    }

    pub fn set_executable(&mut self, executable: &Path) {
        self.executable = Some(executable.to_owned());
    }

    pub fn has_own_executable(&self) -> bool {
        self.executable.is_some()
    }

    pub fn data(&self) -> &Path {
        &self.data
    }

    pub fn has_logged(&self, text: &str) -> bool {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).contains(text)
    }

    /// Whether the host's data comes from release 0.1.0, which did not record the layout of its
    /// classes. Such data has a `cluster` file in the old format or, if a newer release has already
    /// opened it, a `classes` file.
    fn has_legacy_data(&self) -> bool {
        let whose = fs::read_to_string(self.data.join("cluster")).unwrap_or_default();
        whose.starts_with("cluster ") || self.data.join("classes").exists()
    }

    /// If the host's data is from release 0.1.0, arranges to start the kernel with `--written-by
    /// schema`, where `schema` is a file that describes the classes in that data. Returns whether
    /// the data is from that release.
    pub fn was_written_by(&mut self, schema: &Path) -> bool {
        let is_asked = self.has_legacy_data();
        self.written_by = is_asked.then(|| schema.to_owned());
        is_asked
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Whether the kernel was started and has not been killed or seen to exit since.
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// Starts the kernel, with its output appended to the log file.
    pub fn start(&mut self, executable: &Path) -> Result<(), Failure> {
        let own = self.executable.clone();
        self.start_with(own.as_deref().unwrap_or(executable))
    }

    /// Like `start`, even if this host has an executable of its own.
    pub fn start_with(&mut self, executable: &Path) -> Result<(), Failure> {
        fs::create_dir_all(&self.data).map_err(|why| Failure::file("create", &self.data, &why))?;
        let cannot = |why: std::io::Error| Failure::file("write", &self.log, &why);
        let log = File::options()
            .create(true)
            .append(true)
            // The log includes whatever methods print, which may be confidential.
            .mode(0o600)
            .open(&self.log)
            .map_err(cannot)?;
        let second = log.try_clone().map_err(cannot)?;
        let written_by = self.written_by.iter();
        let written_by = written_by.flat_map(|file| [OsStr::new("--written-by"), file.as_os_str()]);
        let kind: &[&str] = match &self.byzantine {
            None => &["--peers", &self.peers],
            Some(_) if self.data.join("cluster").exists() => &["run"],
            Some([tolerance, operator]) => {
                &["init", "--byzantine", tolerance, "--operator", operator]
            }
        };
        let child = Command::new(executable)
            .arg("kernel")
            .args(kind)
            .args(["--name", &self.name])
            .args(["--listen", &self.address.to_string()])
            .arg("--data")
            .arg(&self.data)
            .arg("--with-parent")
            .args(self.is_temporary.then_some("--temporary"))
            .args(written_by)
            .args(self.gateway.map(|port| format!("--gateway={port}")))
            .stdin(Stdio::piped())
            .stdout(log)
            .stderr(second)
            // Keep Ctrl-C from reaching the kernels: `cmsl run` shuts them down gracefully.
            .process_group(0)
            .spawn()
            .map_err(|why| Failure::world(format!("cannot start {}: {why}", self.name)))?;
        self.child = Some(child);
        Ok(())
    }

    /// Returns the kernel's exit status if it has exited on its own. Each exit is reported once.
    pub fn ended(&mut self) -> Result<Option<ExitStatus>, Failure> {
        let Some(child) = &mut self.child else {
            return Ok(None);
        };
        let status = child
            .try_wait()
            .map_err(|why| Failure::world(format!("cannot wait for {}: {why}", self.name)))?;
        if status.is_some() {
            self.child = None;
        }
        Ok(status)
    }

    /// Returns the failure for a kernel that exited before it was ready, with the end of its log.
    pub fn failed_at_start(&self, status: ExitStatus) -> Failure {
        let log = fs::read(&self.log).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<&str> = log.lines().collect();
        let shown = lines
            .get(lines.len().saturating_sub(LOG_LINES_SHOWN)..)
            .unwrap_or_default();
        let what = format!(
            "{} did not start ({status}):\n  {}",
            self.name,
            shown.join("\n  ")
        );
        if self.written_by.is_none() && self.has_legacy_data() {
            let help = "this data is from release 0.1.0; if the program was edited since, pass the \
                        original with `--written-by FILE`";
            return Failure::world_with_help(what, help);
        }
        Failure::world(what)
    }

    /// Kills the kernel with SIGKILL and waits for it.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Both calls fail only if the process is already gone.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Closes the kernel's stdin, which makes it shut down.
    pub fn ask_to_end(&mut self) {
        if let Some(child) = &mut self.child {
            drop(child.stdin.take());
        }
    }

    /// Polls the process and returns whether it is still running.
    pub fn still_runs(&mut self) -> bool {
        self.ended().is_ok_and(|ended| ended.is_none()) && self.is_running()
    }
}
