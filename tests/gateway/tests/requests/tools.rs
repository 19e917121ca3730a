//! Checks with other people's tools. `.ci/clients` installs them, and generates the clients.

use crate::hosts::{ZOO, Zoo, succeeded};
use cmsl_harness::until;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// Returns the command for a program in the folder of `.ci/clients`.
fn tool(zoo: &Zoo, program: &str) -> Command {
    let mut command = Command::new(program);
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("clients");
    let path = format!(
        "{}/venv/bin:{}",
        folder.display(),
        std::env::var("PATH").unwrap()
    );
    command
        .current_dir(folder)
        .env("PATH", path)
        .env("PYTHONPATH", ".");
    command
        .env("GATEWAY", format!("http://{}", zoo.gateways[0]))
        .env("TOKEN", &zoo.token);
    command
}

#[test]
#[ignore = "needs .ci/clients"]
fn generated_clients_round_trip_every_type() {
    for (program, script) in [
        ("python", "zoo/round_trip.py"),
        ("node", "out/zoo/round_trip.js"),
    ] {
        let zoo = Zoo::start();
        assert_eq!(
            succeeded(tool(&zoo, program).arg(script).output().unwrap()),
            "ok"
        );
    }
}

#[test]
#[ignore = "needs .ci/clients"]
fn schemathesis_finds_no_server_error_and_no_mismatch() {
    let zoo = Zoo::with([ZOO; 3], "fuzzing");
    succeeded(
        tool(&zoo, "openapi-spec-validator")
            .arg("zoo/openapi.json")
            .output()
            .unwrap(),
    );
    let mut run = tool(&zoo, "schemathesis");
    run.args([
        "--config-file",
        "zoo/schemathesis.toml",
        "run",
        "zoo/openapi.json",
        "--no-color",
    ]);
    let report = succeeded(run.output().unwrap());
    println!(
        "{report}\n{}",
        zoo.metrics_of(0)
            .lines()
            .filter(|it| it.contains("gateway"))
            .collect::<Vec<_>>()
            .join("\n")
    );
    let cases = report
        .rsplit_once(" generated,")
        .unwrap()
        .0
        .split_whitespace()
        .last()
        .unwrap();
    assert!(cases.parse::<u32>().unwrap() >= 10_000);
}

/// Starts a proxy that spreads requests over the gateways, and drops every seventh response.
fn lossy_proxy(gateways: Vec<SocketAddr>, requests: Arc<AtomicUsize>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let forward = move |mut client: TcpStream, number: usize| -> std::io::Result<()> {
        let (mut request, mut response) = (Vec::new(), Vec::new());
        while !request.ends_with(b"}") {
            let mut buffer = [0; 1024];
            let count @ 1.. = client.read(&mut buffer)? else {
                return Ok(());
            };
            request.extend(&buffer[..count]);
        }
        let mut gateway = TcpStream::connect(gateways[number % gateways.len()])?;
        gateway.write_all(&request)?;
        gateway.read_to_end(&mut response)?;
        if number.is_multiple_of(7) {
            client.shutdown(Shutdown::Both)
        } else {
            client.write_all(&response)
        }
    };
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let (forward, number) = (forward.clone(), requests.fetch_add(1, Relaxed));
            std::thread::spawn(move || forward(client, number));
        }
    });
    address
}

#[test]
#[ignore = "needs curl, and takes a minute or two"]
fn retried_deposits_give_an_exact_sum_while_hosts_are_killed() {
    const DEPOSITS: usize = 10_000;
    const CALLERS: usize = 100;
    let (mut zoo, requests) = (Zoo::start(), Arc::new(AtomicUsize::new(0)));
    let (proxy, token) = (
        lossy_proxy(zoo.gateways.clone(), Arc::clone(&requests)),
        zoo.token.clone(),
    );
    let caller = |first: usize| {
        let mut curl = Command::new("curl");
        curl.arg("--fail-early");
        for amount in (first..=DEPOSITS).step_by(CALLERS) {
            curl.args((amount > first).then_some("--next"));
            curl.args([
                "-sSf",
                "--retry-all-errors",
                "--retry",
                "20",
                "--retry-delay",
                "1",
                "-H",
                "Connection: close",
            ]);
            curl.args([
                "-H",
                &format!("Authorization: Bearer {token}"),
                "-H",
                &format!("Idempotency-Key: {amount}"),
            ]);
            curl.args([
                "--json",
                &format!("{{\"amount\": {amount}}}"),
                &format!("http://{proxy}/farm::account/main/deposit"),
            ]);
        }
        std::thread::spawn(move || succeeded(curl.output().unwrap()))
    };
    let callers: Vec<_> = (1..=CALLERS).map(caller).collect();
    let progress = |count: usize| {
        let target = requests.load(Relaxed) + count;
        until("requests", || {
            (requests.load(Relaxed) >= target || callers.iter().all(|it| it.is_finished()))
                .then_some(())
        });
    };
    let mut kills = 0;
    while requests.load(Relaxed) < DEPOSITS {
        progress(400);
        let leader = until("a leader", || {
            Some(
                zoo.status_of("farm::account")["leader"]
                    .as_str()?
                    .as_bytes()[4]
                    - b'1',
            )
        });
        let host = (usize::from(leader) + usize::from(kills % 3 == 2)) % 3;
        zoo.hosts.kill(host);
        progress(200);
        zoo.start_host(host, ZOO);
        kills += 1;
    }
    let replies: Vec<String> = callers.into_iter().map(|it| it.join().unwrap()).collect();
    let distinct: std::collections::BTreeSet<&str> =
        replies.iter().flat_map(|it| it.lines()).collect();
    println!(
        "{DEPOSITS} deposits took {} requests, during {kills} kills",
        requests.load(Relaxed)
    );
    assert_eq!(
        zoo.get("farm::account/main/balance").repeat().result(),
        (DEPOSITS * (DEPOSITS + 1) / 2).to_string()
    );
    assert!(distinct.len() == DEPOSITS && kills >= 5);
}
