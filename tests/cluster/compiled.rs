//! Clusters of the compiled program `relay.cmsl`, and of an edited version of it.

use crate::harness::{free_addresses, until};
use cmsl_runtime::status::{self, ClusterStatus, ServerView};
use cmsl_tests::{Cmsl, Outcome, beside_tests, build, run, write_if_changed};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use tempfile::TempDir;

pub const PROTOCOLS: [&str; 2] = ["executive", "logical"];

/// The executable of `relay.cmsl`.
pub static ORIGINAL: LazyLock<PathBuf> = LazyLock::new(|| build("tests/cluster/relay.cmsl"));

/// The same with another attribute in `counter`, and another body of `relay::forward`.
pub static EDITED: LazyLock<PathBuf> = LazyLock::new(|| {
    let text = include_str!("relay.cmsl")
        .replace("return ++count; } // add", "extra++; return ++count; }")
        .replace("// attributes", "attribute long extra;")
        .replace("sleep (pause); // pause", "sleep (pause / 2.0);");
    built("edited-relay/relay.cmsl", &text)
});

/// The executable of this text, which is written to a file with this name beside the tests.
pub fn built(name: &str, text: &str) -> PathBuf {
    let source = beside_tests(name);
    write_if_changed(&source, text);
    let executable = source.with_extension("");
    let build = Cmsl::new(["build", "-o"]).arg(&executable).arg(source);
    let _ = build.run().expect_status(0);
    executable
}

/// Hosts of these programs. They are killed when this is dropped.
pub struct Hosts {
    addresses: Vec<SocketAddr>,
    processes: Vec<Option<Child>>,
    pub folder: TempDir,
    /// Environment variables of each host, for its next start.
    pub variables: Vec<Vec<(&'static str, String)>>,
}

impl Hosts {
    /// Hosts that do not run yet.
    pub fn prepare(count: usize) -> Self {
        Self {
            addresses: free_addresses(count),
            processes: (0..count).map(|_| None).collect(),
            folder: TempDir::new().unwrap(),
            variables: vec![Vec::new(); count],
        }
    }

    /// Three hosts of the original program, with its servers under this protocol.
    pub fn with_servers(protocol: &str) -> Self {
        let mut hosts = Self::prepare(3);
        hosts.start_and_create(protocol);
        hosts
    }

    pub fn start_and_create(&mut self, how: &str) {
        self.start_all(&ORIGINAL);
        assert_eq!(self.says(&format!("create {how}")), "");
    }

    pub fn data(&self, host: usize) -> PathBuf {
        self.folder.path().join(format!("host{}", host + 1))
    }

    pub fn start(&mut self, host: usize, program: &Path) {
        let peers = (1..).zip(&self.addresses);
        let peers: Vec<String> = peers.map(|(at, to)| format!("host{at}={to}")).collect();
        let log = self.data(host).with_extension("log");
        let log = File::options().create(true).append(true).open(log).unwrap();
        let child = Command::new(program)
            .args(["kernel", "--with-parent", "--peers", &peers.join(",")])
            .args(["--name", &format!("host{}", host + 1)])
            .args(["--listen", &self.addresses[host].to_string(), "--data"])
            .arg(self.data(host))
            .envs(self.variables[host].iter().cloned())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn();
        assert!(self.processes[host].replace(child.unwrap()).is_none());
    }

    pub fn start_all(&mut self, program: &Path) {
        (0..self.addresses.len()).for_each(|host| self.start(host, program));
    }

    pub fn signal(&self, host: usize, signal: Signal) {
        let child = self.processes[host].as_ref().unwrap();
        kill_process(Pid::from_child(child), signal).unwrap();
    }

    /// Sends the signal to these hosts at once, and waits until they have ended.
    pub fn end(&mut self, hosts: &[usize], signal: Signal) {
        hosts.iter().for_each(|host| self.signal(*host, signal));
        for host in hosts {
            let mut child = self.processes[*host].take().unwrap();
            until("end of a host", || child.try_wait().unwrap());
        }
    }

    pub fn kill_all(&mut self) {
        self.end(&Vec::from_iter(0..self.addresses.len()), Signal::KILL);
    }

    pub fn log(&self, host: usize) -> String {
        fs::read_to_string(self.data(host).with_extension("log")).unwrap_or_default()
    }

    /// Waits until some host has logged this.
    pub fn await_log(&self, text: &str) {
        let mut hosts = (0..self.addresses.len()).cycle();
        until(text, || {
            self.log(hosts.next()?).contains(text).then_some(())
        });
    }

    /// The command that runs `main` of the original program.
    pub fn client(&self, words: &str) -> Command {
        self.client_of(&ORIGINAL, words)
    }

    /// The command that runs `main` of a program.
    pub fn client_of(&self, program: &Path, words: &str) -> Command {
        let addresses: Vec<String> = self.addresses.iter().map(ToString::to_string).collect();
        let mut command = Command::new(program);
        command.args(words.split(' '));
        command.env("CMSL_CLUSTER", addresses.join(","));
        command
    }

    pub fn says(&self, words: &str) -> String {
        output_of(self.begin(words))
    }

    /// Starts a client without waiting for it.
    pub fn begin(&self, words: &str) -> Child {
        self.client(words).stdout(Stdio::piped()).spawn().unwrap()
    }

    /// Repeats a command until it prints this.
    pub fn await_output(&self, words: &str, expected: &str) {
        until(expected, || (self.says(words) == expected).then_some(()));
    }

    /// Runs `kernel WORDS --data …` for the first host.
    pub fn operate(&self, program: &Path, words: &str) -> Outcome {
        let mut command = Command::new(program);
        command.arg("kernel").args(words.split(' '));
        command.arg("--data").arg(self.data(0));
        run(command)
    }

    pub fn status(&self) -> ClusterStatus {
        until("status", || status::ask(&self.addresses).ok())
    }

    pub fn view(&self, class: &str) -> ServerView {
        until(class, || {
            let mut servers = self.status().servers.into_iter();
            servers.find(|view| view.about.class == class)
        })
    }

    /// The index of the host that leads the server of this class.
    pub fn leader(&self, class: &str) -> usize {
        usize::from(until("leader", || self.view(class).leader).0)
    }

    /// Waits until a replica of the server of this class runs a method.
    pub fn await_method(&self, class: &str) {
        until("running method", || {
            let mut replicas = self.view(class).replicas.into_iter();
            replicas.find(|(_, replica)| replica.running.is_some())
        });
    }

    /// Suspends leaders of the server until this host leads it.
    pub fn elect(&self, class: &str, host: usize) {
        for _ in 0..50 {
            let leader = self.leader(class);
            if leader == host {
                return;
            }
            self.signal(leader, Signal::STOP);
            until("other leader", || {
                (self.leader(class) != leader).then_some(())
            });
            self.signal(leader, Signal::CONT);
        }
        panic!("host {host} never led");
    }
}

/// The standard output of a client, without the line end.
pub fn output_of(mut client: Child) -> String {
    until("end of a client", || client.try_wait().unwrap());
    let output = client.wait_with_output().unwrap().stdout;
    String::from_utf8(output).unwrap().trim_end().to_owned()
}

pub fn kill(mut client: Child) {
    client.kill().unwrap();
    client.wait().unwrap();
}

/// The environment variables that shift the wall clock of a process by the offset in this file.
pub fn shifted_clock(file: &Path, offset: &str) -> Vec<(&'static str, String)> {
    shift(file, offset);
    let folders = fs::read_dir("/usr/lib").unwrap().flatten();
    let mut libraries = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"));
    let library = libraries.find(|library| library.exists());
    let library = library.expect("faketime is installed");
    vec![
        ("LD_PRELOAD", library.display().to_string()),
        ("FAKETIME_TIMESTAMP_FILE", file.display().to_string()),
        ("FAKETIME_NO_CACHE", "1".to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ]
}

/// Steps the wall clocks that follow this file.
pub fn shift(file: &Path, offset: &str) {
    let new = file.with_extension("new");
    fs::write(&new, offset).unwrap();
    fs::rename(new, file).unwrap();
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for child in self.processes.iter_mut().flatten() {
            let _ = child.kill();
            let _ = child.wait();
        }
        if std::thread::panicking() {
            (0..self.addresses.len()).for_each(|host| eprintln!("{}", self.log(host)));
        }
    }
}
