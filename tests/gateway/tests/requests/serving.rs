//! The ways to serve the gateway: the options of a host, TLS, and the router of a Rust service.

use crate::client::Request;
use crate::hosts::{ZOO, assert_refused, succeeded};
use cmsl_harness::{Hosts, Process, free_addresses, until};
use serde_json::json;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

fn operator_key(folder: &Path) -> String {
    let made = succeeded(
        Command::new(ZOO)
            .args(["kernel", "keygen"])
            .arg(folder.join("operator"))
            .output()
            .unwrap(),
    );
    made.split_whitespace()
        .find(|word| word.len() == 64)
        .unwrap()
        .to_owned()
}

fn mounted(folder: &Path, operator: Option<String>) -> (Process, SocketAddr) {
    let addresses = free_addresses(2);
    let mut command = Command::new(ZOO);
    command
        .arg("mount")
        .args(addresses.iter().map(ToString::to_string))
        .arg(folder.join("data"))
        .args(operator);
    let mut process = Process::spawn_logged(&mut command, &folder.join("log"));
    process.wait_until_listening();
    (process, addresses[0])
}

#[test]
fn rust_service_nests_the_router() {
    let folder = tempfile::tempdir().unwrap();
    let (_service, address) = mounted(folder.path(), None);
    let mut command = Command::new(ZOO);
    let token = succeeded(
        command
            .args(["kernel", "token", "shop", "--allow", "*", "--data"])
            .arg(folder.path().join("data"))
            .output()
            .unwrap(),
    );
    let deposit = Request::new(address, "POST /api/t/farm::account/main/deposit")
        .token(&token)
        .json(json!({"amount": 2}))
        .key(1);
    assert_eq!(
        [deposit.send().result(), deposit.send().result()],
        ["2", "2"]
    );
    assert_eq!(
        Request::new(address, "GET /api/t/status.json")
            .token(&token)
            .send()
            .result()["host"],
        "alone"
    );
    let balance = Request::new(address, "GET /t/v2/farm::account/main/balance");
    assert_eq!(balance.token(&token).send().result(), "2");
    Request::new(address, "GET /api/t/docs")
        .repeat()
        .says(404, "not_found", "`docs`");
}

#[test]
fn byzantine_cluster_refuses_the_gateway() {
    let folder = tempfile::tempdir().unwrap();
    let operator = operator_key(folder.path());
    let mut host = Command::new(ZOO);
    host.args([
        "kernel",
        "init",
        "--byzantine",
        "1",
        "--operator",
        &operator,
        "--listen",
        "127.0.0.1:0",
        "--gateway",
        "0",
        "--data",
    ]);
    assert_refused(
        host.arg(folder.path().join("host")).output().unwrap(),
        "a Byzantine cluster has no gateway",
    );
    let (_service, address) = mounted(folder.path(), Some(operator));
    Request::new(address, "GET /api/t/panel/main/title")
        .send()
        .says(501, "byzantine_cluster", "replies of several");
}

#[test]
fn host_does_not_start_with_an_unsafe_or_unusable_gateway() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = listener.local_addr().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let listen = free_addresses(1)[0].to_string();
    // All attempts use one folder, which `init` would refuse if an earlier attempt had created a host.
    let init = || {
        let mut command = Command::new(ZOO);
        command.args(["kernel", "init", "--listen", &listen, "--data"]);
        command.arg(folder.path().join("data"));
        command
    };
    for (options, text) in [
        ("--gateway 0.0.0.0:0", "--gateway-plain"),
        ("--gateway here", "--gateway here"),
        ("--gateway 0 --gateway-cert c", "--gateway-key is missing"),
        (
            "--gateway 0 --gateway-cert none.pem --gateway-key none.pem",
            "--gateway-cert none.pem",
        ),
        (
            "--gateway 0 --gateway-cert Cargo.toml --gateway-key Cargo.toml",
            "no certificate in PEM format",
        ),
        (&format!("--gateway {taken}"), "in use"),
        (&format!("--gateway {listen}"), "in use"),
        (&format!("--gateway 0 --metrics {taken}"), "in use"),
    ] {
        assert_refused(init().args(options.split(' ')).output().unwrap(), text);
    }
    Process::spawn_logged(init().args(["--gateway", "0"]), &folder.path().join("log"))
        .wait_until_listening();
}

#[test]
fn token_command_names_a_host_inside_the_folder_of_cmsl_run() {
    let folder = tempfile::tempdir().unwrap();
    let host = folder.path().join("host1");
    std::fs::create_dir(&host).unwrap();
    let mut command = Command::new(ZOO);
    command
        .args(["kernel", "token", "--data"])
        .arg(folder.path());
    assert_refused(
        command.output().unwrap(),
        &format!("such as {}", host.display()),
    );
}

#[test]
#[ignore = "needs openssl and curl"]
fn certificate_is_replaced_without_a_restart() {
    let (mut hosts, address) = (Hosts::new(1), free_addresses(1)[0]);
    let folder = hosts.folder.path().to_owned();
    let run = |line: &str| {
        let (program, words) = line.split_once(' ').unwrap();
        Command::new(program)
            .args(words.split(' '))
            .current_dir(&folder)
            .output()
            .unwrap()
    };
    for (name, key) in [
        ("old", "rsa:2048 -days 10"),
        ("p521", "ec -pkeyopt ec_paramgen_curve:P-521"),
        ("new", "ec -pkeyopt ec_paramgen_curve:P-256 -days 20000"),
    ] {
        let subject = "-subj /CN=test -addext subjectAltName=IP:127.0.0.1";
        succeeded(run(&format!(
            "openssl req -x509 -nodes -newkey {key} -keyout {name}.key -out {name}.crt {subject}"
        )));
    }
    let install = |from: &str, to: &str| std::fs::copy(folder.join(from), folder.join(to)).unwrap();
    install("old.crt", "tls.crt");
    install("old.key", "tls.key");
    let mut command = hosts.command(0, Path::new(ZOO));
    command.args([
        "--gateway",
        &address.to_string(),
        "--gateway-cert",
        "tls.crt",
        "--gateway-key",
        "tls.key",
    ]);
    let metrics = free_addresses(1)[0];
    hosts.spawn(
        0,
        command
            .arg(format!("--metrics={metrics}"))
            .current_dir(&folder),
    );
    let trusts = |name: &str| {
        run(&format!(
            "curl -sf --cacert {name}.crt https://{address}/ready"
        ))
        .status
        .success()
    };
    until("the old certificate", || trusts("old").then_some(()));
    Request::new(address, "GET /ready")
        .send()
        .says(400, "bad_request", "https://");
    install("new.crt", "tls.crt");
    hosts.wait_for_log("keeping the previous certificate");
    assert!(trusts("old") && !trusts("new"));
    install("p521.key", "tls.key");
    hosts.wait_for_log("the key is not supported");
    let days_left = || {
        let metrics = String::from_utf8(Request::new(metrics, "GET /metrics").send().body).unwrap();
        let expiry = metrics
            .lines()
            .find_map(|it| it.strip_prefix("cmsl_gateway_certificate_expiry_timestamp_seconds "));
        let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
        (expiry.unwrap().parse::<u64>().unwrap() - now + 3600) / 86_400
    };
    assert_eq!(days_left(), 10);
    install("new.key", "tls.key");
    until("the new certificate", || trusts("new").then_some(()));
    // From 2050 on, certificates have another form of time.
    assert_eq!(days_left(), 20_000);
    succeeded(run(
        "openssl x509 -in new.crt -key new.key -days 0 -out expired.crt",
    ));
    install("expired.crt", "tls.crt");
    hosts.wait_for_log("the new one has expired");
    succeeded(run(&format!(
        "curl -sSf --tls-max 1.2 --cacert new.crt https://{address}/ready"
    )));
    run(&format!("curl -s --cacert old.crt https://{address}/ready"));
    hosts.wait_for_log("the TLS handshake with");
}

#[test]
fn idle_connection_is_closed_after_the_chosen_time() {
    let (mut hosts, address) = (Hosts::new(1), free_addresses(1)[0]);
    let mut command = hosts.command(0, Path::new(ZOO));
    hosts.spawn(
        0,
        command.args(["--gateway", &address.to_string(), "--gateway-idle", "1"]),
    );
    hosts.wait_until_listening(0);
    // Reading waits for the end of the connection, for less than the default time.
    assert_eq!(
        Request::new(address, "GET /page.css")
            .without("Connection")
            .send()
            .status,
        200
    );
}
