//! A cluster of the test program, with a gateway at each host.

use crate::client::Request;
use cmsl_harness::{Hosts, free_addresses, until};
use serde_json::Value;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Output};

pub const ZOO: &str = env!("CARGO_BIN_EXE_zoo");

pub struct Zoo {
    pub hosts: Hosts,
    pub gateways: Vec<SocketAddr>,
    pub metrics: Vec<SocketAddr>,
    /// A token that permits everything.
    pub token: String,
}

#[track_caller]
pub fn succeeded(output: Output) -> String {
    let [out, error] =
        [output.stdout, output.stderr].map(|it| String::from_utf8_lossy(&it).into_owned());
    assert!(output.status.success(), "{out}{error}");
    out.trim_end().to_owned()
}

#[track_caller]
pub fn assert_refused(output: Output, text: &str) {
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success() && error.contains(text), "{error}");
}

impl Zoo {
    /// Starts three hosts and creates the servers.
    pub fn start() -> Self {
        Self::with([ZOO; 3], "all")
    }

    /// Starts a host for each executable, and runs `main` with this word.
    pub fn with(programs: [&str; 3], word: &str) -> Self {
        Self::on(Hosts::new(3), programs, word)
    }

    pub fn on(hosts: Hosts, programs: [&str; 3], word: &str) -> Self {
        let mut zoo = Self {
            hosts,
            gateways: free_addresses(3),
            metrics: free_addresses(3),
            token: String::new(),
        };
        (0..3).for_each(|host| zoo.start_host(host, programs[host]));
        succeeded(
            Command::new(ZOO)
                .arg(word)
                .env("CMSL_CLUSTER", zoo.hosts.address_list())
                .output()
                .unwrap(),
        );
        zoo.token = zoo.operate("token all --allow *");
        zoo
    }

    pub fn start_host(&mut self, host: usize, program: &str) {
        let mut command = self.hosts.command(host, Path::new(program));
        command.arg(format!("--gateway={}", self.gateways[host]));
        self.hosts.spawn(
            host,
            command.arg(format!("--metrics={}", self.metrics[host])),
        );
        self.hosts.wait_until_listening(host);
    }

    pub fn try_operate(&self, words: &str) -> Output {
        let mut command = Command::new(ZOO);
        command
            .arg("kernel")
            .args(words.split(' '))
            .arg("--data")
            .arg(self.hosts.data(0));
        command.output().unwrap()
    }

    /// Runs a subcommand of `kernel`, and returns its output.
    #[track_caller]
    pub fn operate(&self, words: &str) -> String {
        succeeded(self.try_operate(words))
    }

    pub fn at(&self, host: usize, line: &str) -> Request {
        Request::new(self.gateways[host], line).token(&self.token)
    }

    pub fn post(&self, path: &str, json: impl ToString) -> Request {
        self.at(0, &format!("POST /{path}")).json(json)
    }

    pub fn get(&self, path: &str) -> Request {
        self.at(0, &format!("GET /{path}"))
    }

    /// Returns the status of the server of this class that is named `main`.
    pub fn status_of(&self, class: &str) -> Value {
        let status: Value = serde_json::from_str(&self.operate("status --json")).unwrap();
        let mut servers = status["servers"].as_array().unwrap().iter();
        servers
            .find(|it| it["class"] == class && it["name"] == "main")
            .unwrap()
            .clone()
    }

    pub fn await_waiting_calls(&self, count: u64) {
        until(&format!("{count} waiting calls"), || {
            let status = self.status_of("farm::inbox");
            let mut replicas = status["replicas"].as_array()?.iter();
            replicas
                .any(|it| it["leads"] == true && it["waiting_calls"] == count)
                .then_some(())
        });
    }

    pub fn metrics_of(&self, host: usize) -> String {
        String::from_utf8(Request::new(self.metrics[host], "GET /metrics").send().body).unwrap()
    }
}
