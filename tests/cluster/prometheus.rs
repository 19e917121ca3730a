//! Debian's Prometheus scrapes the hosts' metrics, and fires the alerts of the example.

use crate::harness::{append, ledger};
use crate::members::{invite, start_host};
use cmsl_harness::{Process, free_addresses, until};
use cmsl_runtime::client::Client;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use tempfile::TempDir;

/// A Prometheus with the example's configuration, adapted to these hosts and to short intervals.
struct Prometheus {
    _process: Process,
    address: SocketAddr,
}

impl Prometheus {
    fn start(folder: &Path, hosts: &[SocketAddr]) -> Self {
        let example = cmsl_tests::repository().join("examples/air-traffic-control/prometheus");
        fs::copy(example.join("alerts.yml"), folder.join("alerts.yml")).unwrap();
        let mut settings = fs::read_to_string(example.join("prometheus.yml")).unwrap();
        settings = settings.replace("15s", "1s");
        for (place, at) in hosts.iter().enumerate() {
            let named = format!("h{}:4001", place + 1);
            assert!(settings.contains(&named), "{settings}");
            settings = settings.replace(&named, &format!("\"{at}\""));
        }
        let file = folder.join("prometheus.yml");
        fs::write(&file, settings).unwrap();
        let address = free_addresses(1)[0];
        let process = Process::spawn(
            Command::new("prometheus")
                .arg(format!("--config.file={}", file.display()))
                .arg(format!(
                    "--storage.tsdb.path={}",
                    folder.join("tsdb").display()
                ))
                .arg(format!("--web.listen-address={address}"))
                .stderr(Stdio::null()),
        );
        Self {
            _process: process,
            address,
        }
    }

    /// Returns the response to a request to the HTTP API.
    fn get(&self, path: &str) -> Option<String> {
        let mut stream = TcpStream::connect(self.address).ok()?;
        let request = format!("GET /api/v1/{path} HTTP/1.0\r\n\r\n");
        stream.write_all(request.as_bytes()).ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok()?;
        Some(answer)
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn prometheus_scrapes_the_metrics_and_fires_the_alerts() {
    let folder = TempDir::new().unwrap();
    let at = |name: &str| folder.path().join(name);
    let addresses = free_addresses(3);
    let metrics = free_addresses(3);
    let mut hosts = Vec::new();
    for (place, name) in ["a", "b", "c"].into_iter().enumerate() {
        let shows = metrics[place].to_string();
        let file = at(name).with_extension("join");
        let how = match place {
            0 => vec!["init", "--name", name, "--metrics", &shows],
            _ => {
                invite(&at("a"), &[name], file.clone());
                vec!["join", file.to_str().unwrap(), "--metrics", &shows]
            }
        };
        hosts.push(start_host(&how, &at(name), addresses[place]));
    }
    let mut client = until("three hosts", || {
        let mut client = Client::connect(&addresses[..1]).ok()?;
        client.create(&ledger(3)).ok()?;
        Some(client)
    });
    let server = client.create(&ledger(3)).unwrap()[0];
    append(&mut client, server, 1);

    let prometheus = Prometheus::start(folder.path(), &metrics);
    let shows = |query: &str, expected: &str| {
        until(expected, || {
            prometheus.get(query)?.contains(expected).then_some(())
        });
    };
    let query = "query?query=count(cmsl_tolerance_now%7Bclass=%22ledger%22%7D==1)";
    shows(query, "\"2\"");
    shows("query?query=sum(up)", "\"3\"");
    drop(hosts.pop());
    for alarm in ["CmslHostDown", "CmslToleranceReduced"] {
        shows("alerts", &format!("\"alertname\":\"{alarm}\""));
    }
}
