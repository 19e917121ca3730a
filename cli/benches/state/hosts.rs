//! Builds `store.cmsl`, and runs its hosts and clients on this machine.

use crate::Outcome;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// Time allowed for the hosts to finish writing the initial data.
const SETTLES: Duration = Duration::from_secs(5);

/// Builds the program in `folder`, and returns its path.
pub fn build(folder: &Path) -> Outcome<PathBuf> {
    let program = folder.join("store");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("benches/state/store.cmsl");
    let mut cmsl = Command::new(env!("CARGO_BIN_EXE_cmsl"));
    cmsl.arg("build").arg(source).arg("--release").arg("-o");
    match cmsl.arg(&program).status()?.success() {
        true => Ok(program),
        false => Err("the program does not compile".into()),
    }
}

/// Returns the memory that a process has in RAM.
pub fn resident_bytes(process: &Child) -> Outcome<f64> {
    let status = fs::read_to_string(format!("/proc/{}/status", process.id()))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let number = line.and_then(|line| line.split_whitespace().next());
    Ok(number.ok_or("the process has ended")?.parse::<f64>()? * 1024.0)
}

/// A cluster whose server `store` has a replica on each host.
pub struct Hosts {
    program: PathBuf,
    addresses: Vec<String>,
    running: Vec<Child>,
    pub folder: TempDir,
}

impl Hosts {
    pub fn new(program: &Path, count: usize) -> Outcome<Self> {
        let listeners: Result<Vec<_>, _> = (0..count)
            .map(|_| TcpListener::bind("127.0.0.1:0"))
            .collect();
        let addresses: Result<Vec<_>, _> = listeners?
            .iter()
            .map(|listener| listener.local_addr().map(|address| address.to_string()))
            .collect();
        let mut hosts = Self {
            program: program.to_owned(),
            addresses: addresses?,
            running: Vec::new(),
            folder: tempfile::tempdir()?,
        };
        hosts.start()?;
        hosts.main(&format!("create {count}"))?;
        Ok(hosts)
    }

    pub fn start(&mut self) -> Outcome<()> {
        let named = self.addresses.iter().enumerate();
        let peers: Vec<String> = named
            .map(|(host, address)| format!("host{host}={address}"))
            .collect();
        let peers = peers.join(",");
        for (host, address) in self.addresses.iter().enumerate() {
            let name = format!("host{host}");
            let mut kernel = Command::new(&self.program);
            kernel.args(["kernel", "--name", &name, "--listen", address]);
            kernel.args(["--peers", &peers, "--data"]);
            kernel.arg(self.folder.path().join(&name));
            let kernel = kernel.stdout(Stdio::null()).stderr(Stdio::null());
            self.running.push(kernel.spawn()?);
        }
        Ok(())
    }

    pub fn stop(&mut self) -> Outcome<()> {
        for mut host in self.running.drain(..) {
            host.kill()?;
            host.wait()?;
        }
        Ok(())
    }

    /// Adds `count` entries of a kind to the store. An object has a text of at least `bytes` bytes.
    pub fn fill(&self, kind: &str, count: u64, bytes: u64) -> Outcome<()> {
        self.main(&format!("fill {kind} {count} {bytes}"))?;
        std::thread::sleep(SETTLES);
        Ok(())
    }

    /// Returns the mean of the hosts' resident memory.
    pub fn resident_bytes(&self) -> Outcome<f64> {
        let all: Outcome<f64> = self.running.iter().map(resident_bytes).sum();
        Ok(all? / self.running.len() as f64)
    }

    /// Returns a command that runs the program's `main` with these words as its arguments.
    fn client(&self, arguments: &str) -> Command {
        let mut command = Command::new(&self.program);
        command
            .args(arguments.split(' '))
            .env("CMSL_CLUSTER", self.addresses.join(","))
            .env("CMSL_UNAVAILABLE_SECONDS", "300");
        command
    }

    /// Runs the program's `main` and returns its stdout.
    pub fn main(&self, arguments: &str) -> Outcome<String> {
        let output = self.client(arguments).output()?;
        if output.status.success() {
            Ok(String::from_utf8(output.stdout)?)
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into())
        }
    }

    pub fn backup(&self) -> Outcome<Child> {
        let mut backup = Command::new(&self.program);
        backup.args(["kernel", "backup"]);
        backup.arg(self.folder.path().join("backup"));
        backup.args(["--cluster", &self.addresses.join(",")]);
        Ok(backup.stdout(Stdio::null()).spawn()?)
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        let _ = self.stop();
    }
}
