//! Observability: the status during failures, diverged replicas, logs and metrics.

use crate::harness::{APPEND, append, call, kernel, ledger, with_ledger};
use cmsl_harness::{Process, free_addresses, until};
use cmsl_runtime::call::method;
use cmsl_runtime::client::Client;
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::status::{self, Availability};
use serde_json::Value;
use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const APPEND_SLOWLY: u64 = method("append_slowly");

/// The third host restarts with a different list of peers, so the others reject it.
#[test]
fn a_rejected_host_counts_as_missing_and_reports_the_reason() {
    let (mut cluster, _, server) = with_ledger();
    cluster.kill(2);
    fs::remove_dir_all(cluster.data(2)).unwrap();
    let peers = format!("{},host4={}", cluster.peers(), free_addresses(1)[0]);
    let log = cluster.data(2).with_extension("other");
    let listen = cluster.addresses[2].to_string();
    let other = Process::spawn_logged(
        &mut kernel("host3", &listen, &peers, &cluster.data(2)),
        &log,
    );
    until("the reason", || {
        let status = status::ask(&cluster.addresses).ok()?;
        let view = status
            .servers
            .iter()
            .find(|view| view.about.server == server)?;
        let why = status.absence(HostId(2))?;
        let is_told = why.contains("takes no part") && why.contains("different names in --peers");
        let is_missed = view.missing == [HostId(2)] && view.effective_tolerance == 0;
        (is_told && is_missed && view.availability == Availability::Available).then_some(())
    });
    // Connections are retried continuously, but each reason is logged only once.
    std::thread::sleep(Duration::from_millis(500));
    let said = other.log();
    let times = said.matches("different names in --peers").count();
    assert!((1..=2).contains(&times), "{said}");
    cluster.kill(0);
    until("an unavailable server", || {
        let view = cluster.view(server)?;
        let is_missed = view.missing == [HostId(0), HostId(2)];
        (view.availability == Availability::Unavailable && is_missed).then_some(())
    });
}

#[test]
fn the_status_shows_a_running_method() {
    let start = Instant::now();
    let (cluster, mut client, server) = with_ledger();
    let ticket = client
        .invoke(server, APPEND_SLOWLY, &700_u64.to_le_bytes())
        .unwrap();
    let running = until("a running method", || {
        client
            .wait_any(&[ticket], Some(Duration::from_millis(5)))
            .unwrap();
        let replicas = cluster.view(server)?.replicas.into_iter();
        replicas
            .into_iter()
            .find_map(|(_, replica)| replica.running)
    });
    assert_eq!(running.method, "append_slowly");
    // The method cannot be older than this test.
    assert!(running.age <= start.elapsed(), "{running:?}");
    client.reply(ticket).unwrap();
}

/// The listener stands for a frozen host: connections succeed, but nothing answers.
#[test]
fn status_returns_before_the_handshake_with_a_frozen_host_times_out() {
    let (mut cluster, _, server) = with_ledger();
    cluster.kill(2);
    let _frozen = std::net::TcpListener::bind(cluster.addresses[2]).unwrap();
    // The other hosts do not dial this second address, so its only connection is that of the query.
    let frozen = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let addresses = [&cluster.addresses[..], &[frozen.local_addr().unwrap()]].concat();
    let status = cmsl_runtime::status::ask(&addresses).unwrap();
    let (mut query, _) = frozen.accept().unwrap();
    query.set_nonblocking(true).unwrap();
    let still_open = query.read_to_end(&mut Vec::new()).unwrap_err();
    assert_eq!(still_open.kind(), std::io::ErrorKind::WouldBlock);
    let view = status.servers.iter().find(|it| it.about.server == server);
    assert_eq!(view.unwrap().replicas.len(), 2);
}

/// The third replica stores a wrong number.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_diverged_replica_is_repaired() {
    let (mut cluster, mut client, server) = with_ledger();
    cluster.kill(2);
    cluster.set_variable("LEDGER_MISTAKES", "1");
    cluster.restart(2);
    cluster.converged(server, 3);
    append(&mut client, server, 1_234_567);
    let diverged = "the state of this replica has diverged from the majority at log index 1000";
    let says = format!("{server} (ledger): {diverged}");
    until("a log line about the divergence", || {
        (0..50).for_each(|number| append(&mut client, server, number));
        cluster.log(2).contains(&says).then_some(())
    });
    append(&mut client, server, 1);
    cluster.wait_for_log("this replica has been repaired");
    cluster.converged(server, 3);
    // The host of the diverged replica still runs other servers.
    let other = client.create(&ledger(3)).unwrap()[0];
    append(&mut client, other, 1);
    cluster.converged(other, 3);
    for host in [0, 1] {
        assert!(
            !cluster.log(host).contains("has diverged"),
            "{}",
            cluster.log(host)
        );
    }
}

pub fn get(address: SocketAddr, path: &str) -> Option<String> {
    let mut stream = TcpStream::connect(address).ok()?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: {address}\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    Some(answer)
}

#[test]
fn a_host_serves_metrics_and_logs_in_json() {
    let folder = TempDir::new().unwrap();
    let log = folder.path().join("log");
    let [address, metrics] = free_addresses(2)[..] else {
        unreachable!("two addresses were requested")
    };
    let listen = address.to_string();
    let data = folder.path().join("data");
    let mut host = Process::spawn(
        kernel("a", &listen, &format!("a={listen}"), &data)
            .args([
                "--log",
                "json,calls",
                "--metrics",
                &metrics.port().to_string(),
            ])
            .stderr(File::create(&log).unwrap()),
    );
    let mut client = until("a client", || Client::connect(&[address]).ok());
    let server = client.create(&ledger(1)).unwrap()[0];
    call(&mut client, server, APPEND, &7_u64.to_le_bytes()).unwrap();
    let figures = get(metrics, "/metrics").unwrap();
    assert!(figures.starts_with("HTTP/1.1 200 OK\r\n"), "{figures}");
    let labels = format!("{{server=\"{}\",class=\"ledger\",name=\"\"}}", server.0);
    for expected in [
        format!("\ncmsl_commands_total{labels} 2\n"),
        format!("\ncmsl_leads{labels} 1\n"),
        "\n# TYPE cmsl_write_seconds histogram\n".to_owned(),
    ] {
        assert!(figures.contains(&expected), "{expected}{figures}");
    }
    assert!(get(metrics, "/").unwrap().starts_with("HTTP/1.1 404 "));
    let leads = format!("a leads {} (directory)", ServerId::DIRECTORY);
    until("a line about the leader", || {
        fs::read_to_string(&log)
            .unwrap()
            .contains(&leads)
            .then_some(())
    });
    drop(host.stdin.take());
    assert!(host.wait().unwrap().success());
    let said = fs::read_to_string(&log).unwrap();
    for line in said.lines() {
        let line: Value = serde_json::from_str(line).unwrap();
        assert_eq!(line["host"], "a");
        assert!(line["time"].as_str().unwrap().ends_with('Z'));
    }
    let answered = format!("{server} responded after");
    assert!(said.contains(&answered), "{said}");
}
