//! A real Prometheus evaluates the alerts and the dashboard's queries, while a cluster has real faults.

use cmsl_harness::{Hosts, Process, Signal, free_addresses, until};
use cmsl_tests::{Cmsl, beside_tests};
use serde_json::{Value, json};
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

/// C source of a preloaded library. While the file `slow-disk` exists, syncs take 600 ms. While `slow-network` does,
/// the host receives about 10 KB per second.
const BRAKES: &str = r#"
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>
static void delay (void) { if (access ("slow-disk", F_OK) == 0) usleep (600000); }
int fdatasync (int file) { delay (); return syscall (SYS_fdatasync, file); }
int fsync (int file) { delay (); return syscall (SYS_fsync, file); }
ssize_t recv (int socket, void *to, size_t length, int flags) {
    int is_slow = access ("slow-network", F_OK) == 0;
    long count = syscall (SYS_recvfrom, socket, to, is_slow && length > 100 ? 100 : length, flags, NULL, NULL);
    if (is_slow && count > 0) usleep (100 * count);
    return count;
}
"#;
const WITH_BRAKES: [(&str, &str); 1] = [("LD_PRELOAD", "./brakes.so")];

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

    fn restart_all(&mut self) {
        self.hosts.kill_all();
        (0..3).for_each(|host| self.start(host, &[]));
    }

    fn client(&self, word: &str) -> Command {
        let mut command = Command::new(&self.program);
        command
            .arg(word)
            .env("CMSL_CLUSTER", self.hosts.address_list());
        command
    }

    fn operate(&self, words: &str) {
        let (program, data) = (self.program.display(), self.hosts.data(0));
        self.shell(&format!(
            "{program} kernel {words} --data {}",
            data.display()
        ));
    }

    /// Whether a gauge is 1 for some replica on the first host.
    fn is_set(&self, gauge: &str) -> bool {
        let metrics = self.shell(&format!("curl -s {}/metrics", self.metrics[0]));
        metrics
            .lines()
            .any(|it| it.starts_with(gauge) && it.ends_with(" 1"))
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

    /// Waits until this alert fires, whichever others do.
    #[track_caller]
    fn await_alert(&self, name: &str) {
        let query = format!(r#"ALERTS{{alertstate="firing",alertname="Cmsl{name}"}}"#);
        until(name, || self.query(&query).pop());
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
#[ignore = "needs Prometheus, curl, openssl and a C compiler"]
fn alerts_fire_and_clear_and_each_panel_has_data() {
    let project = beside_tests("watched");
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
    let source = include_str!("alerts.cmsl");
    for (name, source) in [
        ("broken", &*source.replace("// migration", "migration")),
        ("desk", source),
    ] {
        cmsl_tests::write_if_changed(&project.join("main.cmsl"), source);
        cmsl(&format!("build . -o {name}"));
    }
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
    let _ = cmsl_tests::run(it.client("create")).expect_status(0);
    let targets = json!([{"targets": Vec::from_iter(it.metrics.iter().map(ToString::to_string))}]);
    fs::write(folder.join("targets.json"), targets.to_string()).unwrap();
    it.await_alerts(&["BackupOld", "CertificateExpires"]);
    it.issue_certificate(15);
    it.operate("backup backup");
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
    fs::write(folder.join("brakes.c"), BRAKES).unwrap();
    it.shell("cc -shared -fPIC -o brakes.so brakes.c");
    it.start(2, &WITH_BRAKES);
    it.await_alerts(&[]);

    slow_disk(&it);
    replica_behind(&mut it);
    damaged_replica(&mut it);
    failed_migration(&mut it);
    overdue_lock(&it);
}

fn slow_disk(it: &Watched) {
    it.shell("touch slow-disk");
    it.call("set_failing", json!({"value": false}));
    it.await_alert("DiskSlow");
    it.shell("rm slow-disk");
    it.await_alerts(&[]);
}

fn replica_behind(it: &mut Watched) {
    it.hosts.kill(2);
    let _ = cmsl_tests::run(it.client("flood")).expect_status(0);
    it.shell("touch slow-network");
    it.start(2, &WITH_BRAKES);
    it.await_alert("ReplicaBehind");
    it.shell("rm slow-network");
    it.await_alerts(&[]);
}

/// The repair has to wait for the second host.
fn damaged_replica(it: &mut Watched) {
    it.hosts.kill(2);
    it.hosts.kill(1);
    for file in fs::read_dir(it.hosts.data(2).join("server-1")).unwrap() {
        fs::write(file.unwrap().path(), [7; 4096]).unwrap();
    }
    it.start(2, &[]);
    it.await_alert("ReplicaDamaged");
    it.start(1, &[]);
    it.await_alerts(&[]);
}

fn failed_migration(it: &mut Watched) {
    it.program.set_file_name("broken");
    it.restart_all();
    it.await_alert("MigrationFailed");
    it.program.set_file_name("desk");
    it.restart_all();
    it.await_alerts(&[]);
}

/// Freezes the home of a stream of atomic blocks, until that happens while a block holds its lock.
fn overdue_lock(it: &Watched) {
    let client = Process::spawn(&mut it.client("transfer"));
    until("a lock that stays", || {
        it.hosts.signal(2, Signal::CONT);
        until("a lock", || it.is_set("cmsl_prepared_blocks").then_some(()));
        it.hosts.signal(2, Signal::STOP);
        until("an overdue lock, or none", || {
            let is_overdue = it.is_set("cmsl_locks_overdue");
            (is_overdue || !it.is_set("cmsl_prepared_blocks")).then_some(is_overdue)
        })
        .then_some(())
    });
    drop(client);
    it.await_alert("LocksOverdue");
    it.hosts.signal(2, Signal::CONT);
    it.await_alerts(&[]);
}
