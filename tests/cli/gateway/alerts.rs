//! A real Prometheus evaluates the alerts and the dashboard's queries, while a cluster has real faults.

use cmsl_harness::{Hosts, Process, free_addresses, until};
use cmsl_tests::{Cmsl, beside_tests};
use serde_json::{Value, json};
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

struct Watched {
    hosts: Hosts,
    program: PathBuf,
    gateways: Vec<SocketAddr>,
    metrics: Vec<SocketAddr>,
    prometheus: SocketAddr,
}

impl Watched {
    fn shell(&self, line: &str) -> String {
        let mut shell = Command::new("sh");
        shell
            .args(["-c", line])
            .current_dir(self.hosts.folder.path())
            .env("no_proxy", "*");
        cmsl_tests::run(shell).stdout
    }

    fn issue_certificate(&self, days: u32) {
        self.shell(&format!("openssl req -x509 -nodes -newkey rsa:2048 -subj /CN=a -days {days} -keyout tls.key -out tls.crt"));
    }

    fn start(&mut self, host: usize, variables: &[(&str, &str)]) {
        let mut command = self.hosts.command(host, &self.program);
        command.args([
            format!("--gateway={}", self.gateways[host]),
            format!("--metrics={}", self.metrics[host]),
        ]);
        command
            .args(["--gateway-cert=tls.crt", "--gateway-key=tls.key"])
            .envs(variables.iter().copied());
        self.hosts
            .spawn(host, command.current_dir(self.hosts.folder.path()));
        self.hosts.wait_until_listening(host);
    }

    fn call(&self, method: &str, arguments: Value) {
        let url = format!("https://{}/desk/main/{method}", self.gateways[0]);
        self.shell(&format!(
            "curl -sk {url} -H \"Idempotency-Key: $$\" --json '{arguments}'"
        ));
    }

    /// Returns the series of a query, or nothing while Prometheus starts.
    fn query(&self, query: &str) -> Vec<Value> {
        let answer = self.shell(&format!(
            "curl -s {}/api/v1/query --data-urlencode 'query={query}'",
            self.prometheus
        ));
        let answer: Value = serde_json::from_str(&answer).unwrap_or_default();
        assert_ne!(answer["status"], "error", "{query}: {answer}");
        answer["data"]["result"]
            .as_array()
            .cloned()
            .unwrap_or_default()
    }

    /// Waits until exactly these alerts fire.
    #[track_caller]
    fn await_alerts(&self, expected: &[&str]) {
        let mut last = Vec::new();
        until(&format!("the alerts {expected:?}"), || {
            let firing = self.query(r#"count by (alertname) (ALERTS{alertstate="firing"})"#);
            let mut names = Vec::from_iter(
                firing
                    .iter()
                    .map(|it| it["metric"]["alertname"].as_str().unwrap()[4..].to_owned()),
            );
            names.sort();
            if names != last {
                println!("firing: {names:?}");
            }
            last = names;
            (last == expected).then_some(())
        });
    }
}

#[test]
#[ignore = "needs Prometheus, curl and openssl"]
fn alerts_fire_and_clear_and_each_panel_has_data() {
    let project = beside_tests("watched");
    cmsl_tests::write_if_changed(&project.join("main.cmsl"), include_str!("alerts.cmsl"));
    let settings =
        "name = 'desk'\nmain = 'main.cmsl'\n[gateway]\nexpose = ['desk']\nanonymous = ['desk']";
    cmsl_tests::write_if_changed(&project.join("cmsl.toml"), settings);
    let cmsl = |words: &str| {
        Cmsl::new(words.split(' '))
            .current_dir(&project)
            .run()
            .expect_status(0)
            .stdout
    };
    cmsl("build . -o desk");
    let (gateways, metrics, prometheus) =
        (free_addresses(3), free_addresses(3), free_addresses(1)[0]);
    let mut it = Watched {
        hosts: Hosts::new(3),
        program: project.join("desk"),
        gateways,
        metrics,
        prometheus,
    };
    let folder = it.hosts.folder.path().to_owned();

    // Only the delays and the windows differ from the rules that users get.
    let rules = cmsl("deploy . --write prometheus").replace("[5m]", "[10s]");
    let rules = Vec::from_iter(
        rules
            .lines()
            .filter(|line| !line.trim().starts_with("for:")),
    );
    fs::write(folder.join("rules.yml"), rules.join("\n")).unwrap();
    let settings = json!({
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": ["rules.yml"],
        "scrape_configs": [{"job_name": "desk", "file_sd_configs": [{"files": ["targets.json"], "refresh_interval": "1s"}]}],
    });
    fs::write(folder.join("prometheus.yml"), settings.to_string()).unwrap();
    let mut command = Command::new("prometheus");
    command.args([
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=tsdb",
        &format!("--web.listen-address={prometheus}"),
    ]);
    let _prometheus =
        Process::spawn_logged(command.current_dir(&folder), &folder.join("prometheus.log"));
    it.await_alerts(&["NoHosts"]);

    it.issue_certificate(13);
    (0..3).for_each(|host| it.start(host, &[]));
    it.shell(&format!(
        "CMSL_CLUSTER={} {}",
        it.hosts.address_list(),
        it.program.display()
    ));
    let targets = json!([{"targets": Vec::from_iter(it.metrics.iter().map(ToString::to_string))}]);
    fs::write(folder.join("targets.json"), targets.to_string()).unwrap();
    it.await_alerts(&["BackupOld", "CertificateExpires"]);
    it.issue_certificate(15);
    it.shell(&format!(
        "{} kernel backup backup --data {}",
        it.program.display(),
        it.hosts.data(0).display()
    ));
    it.await_alerts(&[]);

    it.call("set_failing", json!({"value": true}));
    it.await_alerts(&["TimersFailing"]);
    it.call("set_failing", json!({"value": false}));
    it.await_alerts(&[]);
    let dashboard: Value = serde_json::from_str(&cmsl("deploy . --write grafana")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    for query in panels.filter_map(|it| it["targets"][0]["expr"].as_str()) {
        let query = query.replace("$__rate_interval", "1m");
        let is_number = |it: &Value| it["value"][1] != "NaN";
        until(&query, || {
            it.query(&query).iter().any(is_number).then_some(())
        });
    }

    // The gateway gives up on the call after 15 s.
    it.call("hold", json!({"seconds": 22}));
    it.await_alerts(&["GatewayErrors", "ServerBlocked"]);
    it.await_alerts(&[]);
    it.hosts.kill(2);
    it.await_alerts(&["HostDown", "ToleranceReduced"]);
    it.hosts.kill(1);
    it.await_alerts(&["HostDown", "ServerUnavailable"]);
    it.start(1, &[]);
    let taken = std::net::TcpListener::bind(it.gateways[2]).unwrap();
    it.start(
        2,
        &[
            ("CMSL_DISK_RESERVE_MIB", "100000000"),
            ("CMSL_MEMORY_RESERVE_MIB", "100000000"),
        ],
    );
    it.await_alerts(&["DiskLow", "GatewayDown", "MemoryLow"]);
    it.hosts.kill(2);
    drop(taken);
    it.start(2, &[]);
    it.await_alerts(&[]);
}
