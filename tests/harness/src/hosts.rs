//! The host processes of one cluster.
//!
//! Hosts are indexed from 0 and named from 1, as `cmsl run` names them: index 0 is `host1`. A host
//! keeps its address, data folder and log when it is restarted, even with another program.

use crate::process::{Process, print_log_on_failure, read_log};
use crate::{Signal, free_addresses, until};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use tempfile::TempDir;

/// A cluster. Dropping it kills its hosts and deletes their data; if the test is failing, their
/// logs are printed first.
pub struct Hosts {
    /// `None` for a stopped host. Declared first, so that hosts die before their folders go.
    processes: Vec<Option<Process>>,
    /// The address of each host.
    pub addresses: Vec<SocketAddr>,
    /// The environment variables of each host, applied at its next start.
    pub variables: Vec<Vec<(&'static str, String)>>,
    /// The parent of the data folders. Tests may keep other files in it.
    pub folder: TempDir,
    logs: TempDir,
}

/// Returns the command that runs `program` as a host. The host exits when its stdin is closed.
#[must_use]
pub fn kernel_command(
    program: &Path,
    name: &str,
    listen: &str,
    peers: &str,
    data: &Path,
) -> Command {
    let mut command = Command::new(program);
    command.args(["kernel", "--with-parent", "--name", name]);
    command.args(["--listen", listen, "--peers", peers, "--data"]);
    command.arg(data).stdin(std::process::Stdio::piped());
    command
}

/// Returns the value of `--peers` for hosts at these addresses.
#[must_use]
pub fn peer_list(addresses: &[SocketAddr]) -> String {
    let peers = addresses.iter().enumerate();
    let peers = peers.map(|(host, address)| format!("{}={address}", Hosts::name(host)));
    peers.collect::<Vec<_>>().join(",")
}

impl Hosts {
    /// Prepares `count` hosts on free loopback ports, without starting them.
    #[must_use]
    pub fn new(count: usize) -> Self {
        Self::at(free_addresses(count))
    }

    /// Prepares a host for each address, without starting it.
    #[must_use]
    pub fn at(addresses: Vec<SocketAddr>) -> Self {
        let folder = || TempDir::new().expect("cannot create a temporary folder");
        Self {
            processes: addresses.iter().map(|_| None).collect(),
            variables: vec![Vec::new(); addresses.len()],
            addresses,
            folder: folder(),
            logs: folder(),
        }
    }

    /// Starts `count` hosts of `program` with these environment variables, and waits until all of
    /// them listen.
    #[must_use]
    pub fn running(count: usize, program: &Path, variables: &[(&'static str, &str)]) -> Self {
        let mut hosts = Self::new(count);
        for (name, value) in variables {
            hosts.set_variable(name, value);
        }
        hosts.start_all(program);
        (0..count).for_each(|host| hosts.wait_until_listening(host));
        hosts
    }

    /// Returns the name of a host.
    #[must_use]
    pub fn name(host: usize) -> String {
        format!("host{}", host + 1)
    }

    /// Returns the data folder of a host.
    #[must_use]
    pub fn data(&self, host: usize) -> PathBuf {
        self.folder.path().join(Self::name(host))
    }

    /// Returns the value of `--peers`.
    #[must_use]
    pub fn peers(&self) -> String {
        peer_list(&self.addresses)
    }

    /// Returns the value of `CMSL_CLUSTER` with which a client finds these hosts.
    #[must_use]
    pub fn address_list(&self) -> String {
        let addresses = self.addresses.iter().map(ToString::to_string);
        addresses.collect::<Vec<_>>().join(",")
    }

    /// Sets an environment variable for all hosts, from their next start on.
    pub fn set_variable(&mut self, name: &'static str, value: &str) {
        for variables in &mut self.variables {
            variables.push((name, value.to_owned()));
        }
    }

    /// Returns the command that [`Self::start`] runs, for tests that add flags to it.
    #[must_use]
    pub fn command(&self, host: usize, program: &Path) -> Command {
        let (name, listen) = (Self::name(host), self.addresses[host].to_string());
        kernel_command(program, &name, &listen, &self.peers(), &self.data(host))
    }

    /// Starts a stopped host with any command. Does not wait until it listens.
    pub fn spawn(&mut self, host: usize, command: &mut Command) {
        assert!(self.processes[host].is_none(), "the host was not stopped");
        command.envs(self.variables[host].iter().cloned());
        self.processes[host] = Some(Process::spawn_logged(command, &self.log_file(host)));
    }

    /// Starts a stopped host as `program kernel`. Does not wait until it listens.
    pub fn start(&mut self, host: usize, program: &Path) {
        self.spawn(host, &mut self.command(host, program));
    }

    /// Starts all hosts as `program kernel`. Does not wait until they listen.
    pub fn start_all(&mut self, program: &Path) {
        (0..self.addresses.len()).for_each(|host| self.start(host, program));
    }

    /// Waits until a host accepts connections.
    pub fn wait_until_listening(&mut self, host: usize) {
        self.process_mut(host).wait_until_listening();
    }

    /// Returns the process id of a host.
    #[must_use]
    pub fn pid(&self, host: usize) -> u32 {
        self.process(host).id()
    }

    /// Whether a host that was started has not exited.
    pub fn is_running(&mut self, host: usize) -> bool {
        self.process_mut(host).is_running()
    }

    /// Sends a signal to a host. `STOP` pauses it, and `CONT` resumes it.
    pub fn signal(&self, host: usize, signal: Signal) {
        self.process(host).signal(signal);
    }

    /// Waits until a host exits. It can then be started again.
    pub fn wait_for_exit(&mut self, host: usize) -> ExitStatus {
        let status = self.process_mut(host).wait_for_exit();
        self.processes[host] = None;
        status
    }

    /// Sends a signal to all of these hosts at once, then waits until they have exited.
    pub fn stop(&mut self, hosts: &[usize], signal: Signal) {
        hosts.iter().for_each(|host| self.signal(*host, signal));
        for host in hosts {
            self.wait_for_exit(*host);
        }
    }

    /// Kills a host with SIGKILL, and waits until it has exited.
    pub fn kill(&mut self, host: usize) {
        drop(self.processes[host].take().expect("the host is stopped"));
    }

    /// Kills all running hosts at once, and waits until they have exited.
    pub fn kill_all(&mut self) {
        for process in self.processes.iter_mut().flatten() {
            let _ = process.kill();
        }
        self.processes.fill_with(|| None);
    }

    /// Returns everything that a host has printed, across restarts.
    #[must_use]
    pub fn log(&self, host: usize) -> String {
        read_log(&self.log_file(host))
    }

    /// Returns the logs of all hosts, one after the other.
    #[must_use]
    pub fn logs(&self) -> String {
        let hosts = 0..self.addresses.len();
        hosts.map(|host| self.log(host)).collect()
    }

    /// Waits until some host has logged `text`.
    pub fn wait_for_log(&self, text: &str) {
        until(text, || self.logs().contains(text).then_some(()));
    }

    fn log_file(&self, host: usize) -> PathBuf {
        self.logs.path().join(Self::name(host))
    }

    fn process(&self, host: usize) -> &Process {
        self.processes[host].as_ref().expect("the host is stopped")
    }

    fn process_mut(&mut self, host: usize) -> &mut Process {
        self.processes[host].as_mut().expect("the host is stopped")
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for host in 0..self.processes.len() {
            // A process prints its own log when it is dropped.
            if self.processes[host].take().is_none() {
                print_log_on_failure(&self.log_file(host));
            }
        }
    }
}
