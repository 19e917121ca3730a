//! Clusters of the compiled program `relay.cmsl`, and of an edited version of it.

use cmsl_harness::{Hosts, Process, Signal, until};
use cmsl_runtime::status::{self, ClusterStatus, ServerView};
use cmsl_tests::{Cmsl, Outcome, beside_tests, build, run, write_if_changed};
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::{fs, io};

pub const PROTOCOLS: [&str; 2] = ["executive", "logical"];

/// The executable of `relay.cmsl`.
pub static ORIGINAL: LazyLock<PathBuf> = LazyLock::new(|| build("tests/cluster/relay.cmsl"));

/// The same program with an extra attribute in `counter`, and different bodies of `relay::forward` and
/// `relay::ring`.
pub static EDITED: LazyLock<PathBuf> = LazyLock::new(|| {
    let text = include_str!("relay.cmsl")
        .replace("return ++count; } // add", "extra++; return ++count; }")
        .replace("sleep (1000.0); // ring", "")
        .replace("// attributes", "attribute long extra;")
        .replace("sleep (pause); // pause", "sleep (pause / 2.0);");
    built("edited-relay/relay.cmsl", &text)
});

/// Writes source code to the file `name` next to the test executables, builds it, and returns the
/// executable.
pub fn built(name: &str, text: &str) -> PathBuf {
    built_with(&[], name, text)
}

/// Like `built`, with all optimisations.
pub fn released(name: &str, text: &str) -> PathBuf {
    built_with(&["--release"], name, text)
}

fn built_with(flags: &[&str], name: &str, text: &str) -> PathBuf {
    let source = beside_tests(name);
    write_if_changed(&source, text);
    let executable = source.with_extension("");
    let build = Cmsl::new(["build", "-o"])
        .arg(&executable)
        .args(flags)
        .arg(source);
    let _ = build.run().expect_status(0);
    executable
}

/// [`Hosts`] that run compiled programs, with the clients and queries that their tests share.
pub struct CompiledCluster(Hosts);

impl Deref for CompiledCluster {
    type Target = Hosts;

    fn deref(&self) -> &Hosts {
        &self.0
    }
}

impl DerefMut for CompiledCluster {
    fn deref_mut(&mut self) -> &mut Hosts {
        &mut self.0
    }
}

impl CompiledCluster {
    /// Prepares hosts without starting them.
    pub fn prepare(count: usize) -> Self {
        Self(Hosts::new(count))
    }

    pub fn at(addresses: Vec<std::net::SocketAddr>) -> Self {
        Self(Hosts::at(addresses))
    }

    /// Starts a cluster of one host from a backup. Also returns the warnings of the restore.
    pub fn restored(program: &Path, file: &Path) -> (Self, String) {
        let mut new = Self::prepare(1);
        let words = format!(
            "restore {} --name a --listen {}",
            file.display(),
            new.addresses[0]
        );
        let warnings = new.operate(program, &words).expect_status(0).stderr;
        let mut run = Command::new(program);
        run.args(["kernel", "run", "--data"]).arg(new.data(0));
        new.spawn(0, &mut run);
        new.wait_until_listening(0);
        (new, warnings)
    }

    /// Four hosts of a Byzantine cluster.
    pub fn byzantine(program: &Path) -> Self {
        Self(Hosts::byzantine(program, &[]))
    }

    fn is_byzantine(&self) -> bool {
        self.operator_key().exists()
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

    /// The command that runs `main` of the original program.
    pub fn client(&self, words: &str) -> Command {
        self.client_of(&ORIGINAL, words)
    }

    /// The command that runs `main` of a program.
    pub fn client_of(&self, program: &Path, words: &str) -> Command {
        let mut command = Command::new(program);
        command.args(words.split(' '));
        match self.is_byzantine() {
            true => command.env("CMSL_CLUSTER", self.client_key()),
            false => command.env("CMSL_CLUSTER", self.address_list()),
        };
        command
    }

    pub fn says(&self, words: &str) -> String {
        output_of(self.begin(words))
    }

    /// Starts a client without waiting for it.
    pub fn begin(&self, words: &str) -> Process {
        Process::spawn(self.client(words).stdout(Stdio::piped()))
    }

    /// Starts a client of a program that waits for a minute while a server is unavailable.
    pub fn begin_patient(&self, program: &Path, words: &str) -> Process {
        let mut client = self.client_of(program, words);
        client.env("CMSL_UNAVAILABLE_SECONDS", "60");
        Process::spawn(client.stdout(Stdio::piped()))
    }

    /// Repeats a client command until it prints `expected`.
    pub fn await_output(&self, words: &str, expected: &str) {
        until(expected, || (self.says(words) == expected).then_some(()));
    }

    pub fn restart_all(&mut self, program: &Path) {
        match self.is_byzantine() {
            true => (0..self.addresses.len()).for_each(|host| self.0.run(host, program)),
            false => self.start_all(program),
        }
    }

    pub fn operate(&self, program: &Path, words: &str) -> Outcome {
        run(self.operator(program, words))
    }

    /// The command `kernel WORDS` with the operator key, or else with the first host's data folder.
    pub fn operator(&self, program: &Path, words: &str) -> Command {
        let mut command = Command::new(program);
        command.arg("kernel").args(words.split(' '));
        match self.is_byzantine() {
            true => command.arg("--key").arg(self.operator_key()),
            false => command.arg("--data").arg(self.data(0)),
        };
        command
    }

    /// Abandons the method that blocks a server, and returns the report. A fail-over cancels the method, and
    /// there is nothing to abandon until the next leader has begun it again.
    pub fn abandon(&self, program: &Path, server: &str) -> String {
        let outcome = until("a method to abandon", || {
            Some(self.operate(program, &format!("abandon {server}")))
                .filter(|it| !it.stderr.contains("no running or interrupted method"))
        });
        // On a busy machine, a spare can replace a host that has not failed.
        if outcome.stderr.contains("or on another host")
            && self.logs().contains("has moved to another host")
        {
            let forced = self.operate(program, &format!("abandon {server} --force"));
            return forced.expect_status(0).stdout;
        }
        outcome.expect_status(0).stdout
    }

    pub fn status(&self) -> ClusterStatus {
        match self.is_byzantine() {
            true => crate::byzantine::status(self),
            false => until("status", || status::ask(&self.addresses).ok()),
        }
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

    /// Waits until a replica of the server of this class runs this method. Other methods do not
    /// count, because a restarted replica first replays the constructor and the earlier calls.
    pub fn await_method(&self, class: &str, method: &str) {
        until(method, || {
            let replicas = self.view(class).replicas.into_iter();
            let mut running = replicas.filter_map(|(_, replica)| replica.running);
            running.find(|running| running.method == method)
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
pub fn output_of(mut client: Process) -> String {
    client.wait_for_exit();
    let output = io::read_to_string(client.stdout.take().unwrap()).unwrap();
    output.trim_end().to_owned()
}

/// The environment variables that shift the wall clock of a process by the offset in this file.
pub fn shifted_clock(file: &Path, offset: &str) -> Vec<(&'static str, String)> {
    shift(file, offset);
    let folders = fs::read_dir("/usr/lib").unwrap().flatten();
    let mut libraries = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"));
    let library = libraries.find(|library| library.exists());
    let library = library.expect("faketime is not installed");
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
