//! The data of `depot/`: a server of every protocol, with timers, waiting calls, blobs and a token.

use crate::{releases, text};
use cmsl_harness::{Hosts, free_addresses, until};
use cmsl_tests::{build, copy_folder, run};
use serde_json::Value;
use std::ffi::OsString;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

pub static DEPOT: LazyLock<PathBuf> = LazyLock::new(|| build("tests/released/depot"));

/// The kind of a cluster.
#[derive(Clone, Copy, PartialEq)]
pub enum Model {
    Crash,
    Byzantine,
}

impl Model {
    fn shelves(self) -> &'static [&'static str] {
        match self {
            Self::Crash => &["executive", "any", "logical", "timed"],
            Self::Byzantine => &["bft"],
        }
    }

    fn cluster(self, hosts: &Hosts) -> OsString {
        match self {
            Self::Crash => hosts.address_list().into(),
            Self::Byzantine => hosts.client_key().into(),
        }
    }

    pub fn command(self, program: &Path, hosts: &Hosts, action: &str) -> Command {
        let mut command = Command::new(program);
        command.args([
            if self == Self::Crash {
                "crash"
            } else {
                "byzantine"
            },
            action,
        ]);
        command
            .env("CMSL_CLUSTER", self.cluster(hosts))
            .env("CMSL_UNAVAILABLE_SECONDS", "60");
        command
    }

    pub fn client(self, program: &Path, hosts: &Hosts, action: &str) -> String {
        run(self.command(program, hosts, action))
            .expect_status(0)
            .stdout
    }

    /// Checks all data, after `work` has run this many times.
    pub fn assert_whole(self, program: &Path, hosts: &Hosts, rounds: u64) {
        let shelves = self
            .shelves()
            .iter()
            .map(|name| format!("{name}: 4.25 {rounds} daily\n"));
        let rest = match self {
            Self::Crash => format!("register: 2870 {rounds}\nfiles: Grüße true\n"),
            Self::Byzantine => format!("backoff: {}\n", rounds + 6),
        };
        assert_eq!(
            self.client(program, hosts, "read"),
            shelves.collect::<String>() + &rest
        );
        self.await_shelves(program, hosts, "timers", 2);
    }

    /// Waits until every replica of every shelf has this number in its status.
    pub fn await_shelves(self, program: &Path, hosts: &Hosts, key: &str, number: u64) {
        until(key, || {
            let status = status(program, hosts)?;
            let mut servers = status["servers"].as_array()?.clone();
            servers.retain(|it| {
                it["class"] == "shelf" && all_replicas(it, |replica| replica[key] == number)
            });
            (servers.len() == self.shelves().len()).then_some(())
        });
    }

    /// Opens the shelves, and checks that the waiting call of each courier runs once.
    pub fn assert_delivered(self, program: &Path, hosts: &Hosts) {
        let lines = self
            .shelves()
            .iter()
            .map(|name| format!("{name}: parcel for courier [\"courier\"]\n"));
        assert_eq!(
            self.client(program, hosts, "deliver"),
            lines.collect::<String>()
        );
    }
}

pub fn status(program: &Path, hosts: &Hosts) -> Option<Value> {
    let mut command = Command::new(program);
    command
        .args(["kernel", "status", "--json", "--data"])
        .arg(hosts.data(0));
    serde_json::from_str(&run(command).stdout).ok()
}

pub fn fixtures() -> Vec<PathBuf> {
    let folders = releases().into_iter().map(|release| release.join("depot"));
    let found: Vec<PathBuf> = folders.filter(|it| it.is_dir()).collect();
    assert!(!found.is_empty(), "no release has a depot");
    found
}

/// Restores a backup on a single host, and starts it.
pub fn restored(program: &Path, backup: &Path) -> Hosts {
    let (mut hosts, mut restore) = (Hosts::new(1), Command::new(program));
    restore.args(["kernel", "restore"]).arg(backup);
    restore
        .args([
            "--name",
            "host1",
            "--listen",
            &hosts.address_list(),
            "--data",
        ])
        .arg(hosts.data(0));
    let _ = run(restore).expect_status(0);
    hosts.run(0, program);
    hosts
}

/// Sets the price of rice with the request id that the release has used. Returns the response.
fn repeat_request(gateway: SocketAddr, token: &str, price: &str) -> Option<String> {
    let (mut stream, mut response) = (TcpStream::connect(gateway).ok()?, String::new());
    let body = format!(r#"{{"item": "rice", "price": "{price}"}}"#);
    write!(
        stream,
        "POST /shelf/executive/stock HTTP/1.1\r\nHost: {gateway}\r\nConnection: close\r\n\
         Authorization: Bearer {token}\r\nIdempotency-Key: first\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
    .ok()?;
    stream.read_to_string(&mut response).ok()?;
    Some(response)
}

/// Whether each host of a server reports a replica for which the condition holds.
fn all_replicas(server: &Value, holds: impl Fn(&Value) -> bool) -> bool {
    let [replicas, hosts] = ["replicas", "hosts"].map(|key| server[key].as_array().unwrap());
    !hosts.is_empty() && replicas.len() == hosts.len() && replicas.iter().all(holds)
}

fn are_replicas_equal(hosts: &Hosts) -> Option<()> {
    let is_level = |server: &Value| {
        let hash = &server["replicas"][0]["state_hash"];
        hash.is_string() && all_replicas(server, |it| it["state_hash"] == *hash)
    };
    status(&DEPOT, hosts)?["servers"]
        .as_array()?
        .iter()
        .all(is_level)
        .then_some(())
}

/// Corrupts the snapshots of all servers on one host.
fn assert_corrupt_files_are_repaired(hosts: &mut Hosts) {
    until("equal replicas", || are_replicas_equal(hosts));
    hosts.kill(1);
    let folders = (1..100).map(|it| hosts.data(1).join(format!("server-{it}")));
    let folders: Vec<PathBuf> = folders.filter(|it| it.is_dir()).collect();
    for file in folders
        .iter()
        .flat_map(|it| fs::read_dir(it).unwrap())
        .flatten()
    {
        if file.file_name().to_string_lossy().starts_with("snapshot-") {
            let mut bytes = fs::read(file.path()).unwrap();
            *bytes.last_mut().unwrap() ^= 1;
            fs::write(file.path(), bytes).unwrap();
        }
    }
    match hosts.operator_key().exists() {
        true => hosts.run(1, &DEPOT),
        false => hosts.start(1, &DEPOT),
    }
    until("the files of every server to be set aside", || {
        (hosts.log(1).matches("are kept in").count() == folders.len()).then_some(())
    });
    until("equal replicas", || are_replicas_equal(hosts));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn killed_hosts_keep_every_protocol_with_timers_waiting_calls_blobs_and_tokens() {
    for fixture in fixtures() {
        let (mut hosts, gateways) = (Hosts::new(3), free_addresses(3));
        copy_folder(&fixture.join("crash"), hosts.folder.path());
        for (host, gateway) in gateways.iter().enumerate() {
            let mut command = hosts.command(host, &DEPOT);
            hosts.spawn(host, command.args(["--gateway", &gateway.to_string()]));
        }
        Model::Crash.assert_whole(&DEPOT, &hosts, 3);
        Model::Crash.assert_delivered(&DEPOT, &hosts);
        assert_eq!(Model::Crash.client(&DEPOT, &hosts, "work"), "4\n");
        let token = text(&fixture, "token.txt");
        for (price, status) in [("9.99", "HTTP/1.1 422"), ("1.50", "HTTP/1.1 20")] {
            let response = until("the gateway", || {
                repeat_request(gateways[0], token.trim(), price)
                    .filter(|it| !it.starts_with("HTTP/1.1 503"))
            });
            assert!(response.starts_with(status), "{response}");
        }
        // The host recognises the unchanged program, and therefore knows the types of stored results.
        let exposed = text(&hosts.data(0), "exposed");
        assert!(exposed.starts_with("shelf.add long"), "{exposed}");
        assert_corrupt_files_are_repaired(&mut hosts);
        Model::Crash.assert_whole(&DEPOT, &hosts, 4);
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn byzantine_hosts_that_were_stopped_for_an_upgrade_resume_with_this_build() {
    for fixture in fixtures() {
        // The signed configuration names these addresses.
        let mut hosts = Hosts::at((1..=7).map(|it| ([127, 0, 21, it], 4730).into()).collect());
        copy_folder(&fixture.join("byzantine"), hosts.folder.path());
        for host in 0..7 {
            hosts.spawn(host, hosts.run_command(host, &DEPOT).arg("--trust-copy"));
        }
        (0..7).for_each(|host| hosts.wait_until_listening(host));
        hosts.operate(
            &DEPOT,
            &format!("configure --program {} --key", DEPOT.display()),
        );
        assert_corrupt_files_are_repaired(&mut hosts);
        Model::Byzantine.assert_whole(&DEPOT, &hosts, 3);
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn backups_of_both_kinds_of_cluster_are_restored_whole() {
    for fixture in fixtures() {
        Model::Crash.assert_whole(&DEPOT, &restored(&DEPOT, &fixture.join("crash.backup")), 2);
        let hosts = Hosts::restored_byzantine(7, &DEPOT, &fixture.join("byzantine.backup"));
        Model::Byzantine.assert_whole(&DEPOT, &hosts, 2);
    }
}
