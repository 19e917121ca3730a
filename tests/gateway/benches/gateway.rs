//! Measures the gateway with wrk, beside etcd's JSON gateway, the Rust client and a bare HTTP server.
//!
//! `cargo bench -p gateway-tests` needs `wrk` and `etcd` on the path. With `-- --builds CMSL`, it instead times
//! builds by that `cmsl` command, with and without a gateway.

#![expect(
    clippy::unwrap_used,
    reason = "a benchmark that cannot run should stop"
)]

#[expect(dead_code, reason = "the tests use the rest")]
#[path = "../tests/requests/client.rs"]
mod client;
#[expect(dead_code, reason = "the tests use the rest")]
#[path = "../tests/requests/hosts.rs"]
mod hosts;

use client::Request;
use cmsl_harness::{Process, free_addresses, until};
use hosts::{ZOO, Zoo, succeeded};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

const ROUNDS: usize = 5;
const SECONDS: u32 = 3;
const LONG_POLLS: u64 = 5000;

/// Gives each request a new key. The arguments are the token, the start of the keys, and the body.
const SCRIPT: &str = r#"
function init(args)
  wrk.headers["Authorization"] = args[1] ~= "-" and "Bearer " .. args[1] or nil
  if args[3] then
    wrk.headers["Content-Type"], wrk.headers["Idempotency-Key"] = "application/json", args[2] .. "KEY"
    before, after = wrk.format("POST", nil, nil, args[3]):match("(.*)KEY(.*)")
  else
    before = wrk.format()
  end
  count = 0
end
function request()
  count = count + 1
  return after and before .. count .. after or before
end
function done(summary, latency)
  local failed = summary.errors.status + summary.errors.read + summary.errors.timeout
  print(summary.requests / summary.duration * 1e6 .. " " .. latency:percentile(50) .. " " .. failed)
end
"#;

/// Returns the requests per second and the median latency in microseconds.
fn wrk(script: &Path, url: &str, connections: u32, token: &str, body: Option<&str>) -> [f64; 2] {
    let mut command = Command::new("wrk");
    command
        .args([
            "-t1",
            &format!("-c{connections}"),
            &format!("-d{SECONDS}"),
            "-s",
        ])
        .arg(script);
    let keys = std::time::UNIX_EPOCH
        .elapsed()
        .unwrap()
        .as_micros()
        .to_string();
    let report = succeeded(
        command
            .args([url, "--", token, &keys])
            .args(body)
            .output()
            .unwrap(),
    );
    let figures: Vec<f64> = report
        .lines()
        .last()
        .unwrap()
        .split(' ')
        .map(|it| it.parse().unwrap())
        .collect();
    assert!(figures[2] == 0.0, "{report}");
    [figures[0], figures[1]]
}

/// Starts three members, and returns them with the client address of the leader.
fn etcd(folder: &Path) -> (Vec<Process>, SocketAddr) {
    let (clients, peers) = (free_addresses(3), free_addresses(3));
    let all = Vec::from_iter((0..3).map(|it| format!("m{it}=http://{}", peers[it]))).join(",");
    let member = |it: usize| {
        let (client, peer) = (clients[it], peers[it]);
        let words = format!(
            "--name m{it} --data-dir etcd{it} --initial-cluster {all} --listen-client-urls http://{client} \
             --advertise-client-urls http://{client} --listen-peer-urls http://{peer} \
             --initial-advertise-peer-urls http://{peer} --logger zap --log-level error"
        );
        Process::spawn(
            Command::new("etcd")
                .args(words.split(' '))
                .current_dir(folder)
                .stderr(Stdio::null()),
        )
    };
    let members = (0..3).map(member).collect();
    let leads = |address: &SocketAddr| {
        TcpStream::connect(address).is_ok() && {
            let status = Request::new(*address, "POST /v3/maintenance/status")
                .json("{}")
                .send()
                .json();
            status["leader"].is_string() && status["leader"] == status["header"]["member_id"]
        }
    };
    (
        members,
        until("etcd's leader", || clients.iter().copied().find(leads)),
    )
}

/// Serves the bytes of the gateway's response on one thread, and does nothing else.
fn bare_hyper(body: &'static str) -> SocketAddr {
    let address = free_addresses(1)[0];
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let listener = runtime
        .block_on(tokio::net::TcpListener::bind(address))
        .unwrap();
    let respond = move |_| async move {
        let response = hyper::Response::builder().header("content-type", "application/json");
        response
            .header("cache-control", "no-store")
            .header("x-content-type-options", "nosniff")
            .body(body.to_owned())
    };
    std::thread::spawn(move || {
        runtime.block_on(async {
            while let Ok((stream, _)) = listener.accept().await {
                stream.set_nodelay(true).unwrap();
                tokio::spawn(
                    http1::Builder::new().serve_connection(
                        hyper_util::rt::TokioIo::new(stream),
                        service_fn(respond),
                    ),
                );
            }
        });
    });
    address
}

/// Prints the medians of both figures and of their ratio, with the range of the ratio.
fn report(what: &str, goal: &str, pairs: impl Iterator<Item = (f64, f64)>) {
    let pairs: Vec<(f64, f64)> = pairs.collect();
    let [ours, peer, ratios] = [
        |it: &(f64, f64)| it.0,
        |it: &(f64, f64)| it.1,
        |it: &(f64, f64)| it.0 / it.1,
    ]
    .map(|pick| {
        let mut all: Vec<f64> = pairs.iter().map(pick).collect();
        all.sort_by(f64::total_cmp);
        all
    });
    let (middle, last) = (pairs.len() / 2, pairs.len() - 1);
    println!(
        "{what:58} {:8.1} / {:8.1} = {:.2} ({:.2} to {:.2}), goal {goal}",
        ours[middle], peer[middle], ratios[middle], ratios[0], ratios[last]
    );
}

fn requests() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: maximum,
            maximum,
        },
    )
    .unwrap();
    let zoo = Zoo::start();
    let script = zoo.hosts.folder.path().join("wrk.lua");
    std::fs::write(&script, SCRIPT).unwrap();
    let ((_members, etcd), bare) = (etcd(zoo.hosts.folder.path()), bare_hyper("\"nobody\"\n"));
    let host_of = |status: serde_json::Value| {
        usize::from(status["leader"].as_str().unwrap().as_bytes()[4] - b'1')
    };
    let leader = host_of(zoo.status_of("farm::account"));
    let deposit = format!("http://{}/farm::account/main/deposit", zoo.gateways[leader]);
    let deposit = |connections| {
        wrk(
            &script,
            &deposit,
            connections,
            &zoo.token,
            Some(r#"{"amount": 1}"#),
        )
    };
    let put = Some(r#"{"key": "YmFsYW5jZQ==", "value": "MQ=="}"#);
    let put = |connections| {
        wrk(
            &script,
            &format!("http://{etcd}/v3/kv/put"),
            connections,
            "-",
            put,
        )
    };
    let read = |address: SocketAddr| {
        wrk(
            &script,
            &format!("http://{address}/shelf/main/owner"),
            64,
            &zoo.token,
            None,
        )[0]
    };
    let rust = || {
        let load = Command::new(ZOO)
            .args(["load", &zoo.hosts.address_list(), &SECONDS.to_string()])
            .output();
        succeeded(load.unwrap()).parse::<f64>().unwrap()
    };
    let beside_long_polls = || {
        let poll = |key| {
            zoo.at(leader, "POST /farm::inbox/main/next")
                .key(key)
                .header("Prefer", "wait=300")
                .start()
        };
        let polls: Vec<TcpStream> = (0..LONG_POLLS).map(poll).collect();
        zoo.await_waiting_calls(LONG_POLLS);
        let latency = deposit(1)[1];
        drop(polls);
        zoo.await_waiting_calls(0);
        latency
    };
    let single = zoo.gateways[host_of(zoo.status_of("shelf"))];
    let round = |_| {
        [
            deposit(64)[0],
            put(64)[0],
            rust(),
            put(1)[1],
            deposit(1)[1],
            beside_long_polls(),
            read(single),
            read(bare),
        ]
    };
    let rounds: Vec<[f64; 8]> = (0..ROUNDS).map(round).collect();
    for (what, goal, ours, peer) in [
        (
            "changes per second, 64 connections / etcd's /v3/kv/put",
            ">= 2",
            0,
            1,
        ),
        (
            "median latency in µs, one connection / etcd's",
            "<= 0.6",
            4,
            3,
        ),
        (
            "changes per second / the Rust client with request ids",
            ">= 0.6",
            0,
            2,
        ),
        (
            "reads per second, one replica / bare hyper",
            ">= 0.25",
            6,
            7,
        ),
        (
            "median latency in µs beside 5,000 long polls / without",
            "<= 1.1",
            5,
            4,
        ),
    ] {
        report(what, goal, rounds.iter().map(|it| (it[ours], it[peer])));
    }
}

/// Returns the seconds of the first build of the stock example, and of some rebuilds after an edit.
fn build_times(cmsl: &str, settings: &str) -> Vec<f64> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(
        folder.path().join("cmsl.toml"),
        format!("name = 'stock'\nmain = 'main.cmsl'\n{settings}"),
    )
    .unwrap();
    let build = |round: usize| {
        let text = include_str!("../../../examples/stock/src/main.cmsl")
            .replace("(item, 0)", &format!("(item, {round})"));
        std::fs::write(folder.path().join("main.cmsl"), text).unwrap();
        let (mut command, start) = (Command::new(cmsl), Instant::now());
        command
            .args(["build", ".", "-o", "out"])
            .current_dir(&folder)
            .env("CMSL_HOME", folder.path().join("cache"));
        succeeded(command.output().unwrap());
        start.elapsed().as_secs_f64()
    };
    (0..=ROUNDS).map(build).collect()
}

fn main() {
    let Some(cmsl) = std::env::args().skip_while(|it| it != "--builds").nth(1) else {
        return requests();
    };
    let [with, without] =
        ["[gateway]\nexpose = ['stock']", ""].map(|settings| build_times(&cmsl, settings));
    let pairs = || with.iter().copied().zip(without.iter().copied());
    report(
        "seconds of the first build / without the gateway",
        "<= 1.5",
        pairs().take(1),
    );
    report(
        "seconds of a rebuild / without the gateway",
        "<= 1.5",
        pairs().skip(1),
    );
}
