//! Four hosts on this machine, for programs that run one beside the other.

use crate::cluster::harness::free_addresses;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use tempfile::TempDir;

/// What a kernel says when the replicas of a server on `protocol logical` differ.
const DISAGREEMENT: &str = "had another result";

/// The kernels of a cluster; they end when this is dropped, because the pipes to them close.
pub struct Hosts {
    kernels: Vec<Child>,
    addresses: String,
    log: Arc<Mutex<String>>,
    _data: TempDir,
}

impl Hosts {
    /// Starts the kernels and waits until each listens.
    pub fn start(executable: &Path) -> Hosts {
        Hosts::start_with(executable, &[])
    }

    /// The same, with these variables in their environment.
    pub fn start_with(executable: &Path, variables: &[(&str, &str)]) -> Hosts {
        let addresses: Vec<String> = free_addresses(4).iter().map(ToString::to_string).collect();
        let peers: Vec<String> = (1..)
            .zip(&addresses)
            .map(|(number, address)| format!("host{number}={address}"))
            .collect();
        let peers = peers.join(",");
        let data = TempDir::new().unwrap();
        let kernels = (1..)
            .zip(&addresses)
            .map(|(number, address)| {
                Command::new(executable)
                    .args(["kernel", "--with-parent", "--peers", &peers])
                    .args(["--name", &format!("host{number}"), "--listen", address])
                    .arg("--data")
                    .arg(data.path().join(format!("host{number}")))
                    .envs(variables.iter().copied())
                    .stdin(Stdio::piped())
                    .stdout(Stdio::piped())
                    .stderr(Stdio::piped())
                    .spawn()
                    .unwrap()
            })
            .collect();
        let mut hosts = Hosts {
            kernels,
            addresses: addresses.join(","),
            log: Arc::default(),
            _data: data,
        };
        for kernel in &mut hosts.kernels {
            let log = BufReader::new(kernel.stderr.take().unwrap());
            let kept = Arc::clone(&hosts.log);
            std::thread::spawn(move || {
                for line in log.lines().map_while(Result::ok) {
                    kept.lock().unwrap().extend([line.as_str(), "\n"]);
                }
            });
            let mut line = String::new();
            // What servers print is nobody's: it must not fill a pipe.
            let output = kernel.stdout.take().unwrap();
            BufReader::new(output).read_line(&mut line).unwrap();
            assert!(line.starts_with("listening "), "a kernel said {line:?}");
        }
        hosts
    }

    /// The lines of the logs that say that replicas differ. A program need not notice that: the
    /// majority answers it.
    pub fn disagreements(&self) -> String {
        let log = self.log();
        let lines = log.split_inclusive('\n');
        lines.filter(|line| line.contains(DISAGREEMENT)).collect()
    }

    /// What the kernels have logged. It belongs after the report of a failure, which it would bury.
    pub fn log(&self) -> String {
        self.log.lock().unwrap().clone()
    }

    /// Where the kernels listen, as programs take it.
    pub fn addresses(&self) -> &str {
        &self.addresses
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for kernel in &mut self.kernels {
            drop(kernel.stdin.take());
        }
        for kernel in &mut self.kernels {
            let _ = kernel.wait();
        }
        if std::thread::panicking() {
            eprint!("{}", self.log());
        }
    }
}
