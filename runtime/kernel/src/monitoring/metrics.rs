//! A host's metrics, in the Prometheus text format.

mod replica;

use super::counters::{BUCKET_BOUNDS, Counters, Times};
use crate::blobs::fragment_server::Traffic;
use crate::host::ListedReplica;
use cmsl_base::sorted::SortedMap;
use cmsl_net::status::{DiskSpace, MemoryStatus, WriteTimes};
use replica::{GAUGES, Gauge, READS, STORES, TURNS, VERIFICATIONS};
use std::fmt::Write as _;
use std::time::Duration;

/// The metrics of the `Host` state machine at one moment.
#[derive(Clone, Debug)]
pub struct Metrics {
    /// The program's fingerprint.
    pub program: &'static str,
    pub counters: Counters,
    /// Latency of disk writes.
    pub writes: WriteTimes,
    pub clock: cmsl_net::status::ClockStatus,
    /// The name of each other host, and whether it is reachable.
    pub hosts: Vec<(String, bool)>,
    /// Number of connected clients.
    pub clients: usize,
    /// Number of replicas that have been stopped or wait for a repair.
    pub damaged: usize,
    pub memory: MemoryStatus,
    /// The time of the latest backup in seconds since 1970, if the cluster records it.
    pub backed_up: Option<u64>,
    /// The replicas on this host.
    pub replicas: Vec<ListedReplica>,
}

/// The metrics that come from the operating system, which the `Host` state machine cannot access.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemMetrics {
    /// Space on the file system of the data folder, if there is one.
    pub disk: Option<DiskSpace>,
    /// Number of log lines dropped because their reader did not keep up.
    pub dropped_log_lines: u64,
    /// Number of `print` and `println` calls of methods that were dropped for the same reason.
    pub dropped_prints: u64,
    /// `None` unless the program uses blobs.
    pub fragments: Option<Traffic>,
}

impl SystemMetrics {
    /// Renders these metrics in the text format.
    #[must_use]
    pub fn render(&self) -> String {
        let mut text = String::new();
        let mut metric = |name, kind, help, value: u64| {
            head(&mut text, name, kind, help);
            let _ = writeln!(text, "{name} {value}");
        };
        if let Some(disk) = self.disk {
            let help = "Free space on the file system of the data folder.";
            metric("cmsl_disk_free_bytes", "gauge", help, disk.free_bytes);
            let help = "Size of the file system of the data folder.";
            metric("cmsl_disk_total_bytes", "gauge", help, disk.total_bytes);
            let help = "Free space below which the host rejects calls that change data.";
            metric("cmsl_disk_reserve_bytes", "gauge", help, disk.reserve_bytes);
        }
        if let Some(traffic) = self.fragments {
            let help = "Bytes of blob fragments that this host was sent.";
            metric(
                "cmsl_fragment_received_bytes_total",
                "counter",
                help,
                traffic.received_bytes,
            );
            let help = "Bytes of blob fragments that this host has served.";
            metric(
                "cmsl_fragment_sent_bytes_total",
                "counter",
                help,
                traffic.sent_bytes,
            );
            let help = "Reads that have found a corrupt fragment on this host.";
            metric(
                "cmsl_fragment_corruptions_total",
                "counter",
                help,
                traffic.corruptions,
            );
        }
        let (lines, prints) = (self.dropped_log_lines, self.dropped_prints);
        let help = "Log lines dropped because their reader did not keep up.";
        metric("cmsl_dropped_log_lines_total", "counter", help, lines);
        let help = "Prints of methods dropped because standard output was blocked.";
        metric("cmsl_dropped_prints_total", "counter", help, prints);
        text
    }
}

impl Metrics {
    /// Renders these metrics in the text format. `data_bytes` is the size of the data folder, if
    /// there is one.
    #[must_use]
    pub fn render(&self, data_bytes: Option<u64>) -> String {
        let mut text = String::new();
        let version = env!("CARGO_PKG_VERSION");
        head(
            &mut text,
            "cmsl_info",
            "gauge",
            "CMSL version and program fingerprint of this host. Always 1.",
        );
        let program = self.program;
        let _ = writeln!(
            text,
            "cmsl_info{{version=\"{version}\",program=\"{program}\"}} 1"
        );
        head(
            &mut text,
            "cmsl_host_heard",
            "gauge",
            "1 if the named host is reachable from this host, otherwise 0.",
        );
        for (name, heard) in &self.hosts {
            let heard = u8::from(*heard);
            let _ = writeln!(
                text,
                "cmsl_host_heard{{host=\"{}\"}} {heard}",
                escaped(name)
            );
        }
        for (name, help, value) in [
            (
                "cmsl_clock_difference_seconds",
                "Amount by which the system clock is ahead of the cluster clock.",
                self.clock.difference as f64 / 1e9,
            ),
            (
                "cmsl_clock_skew_seconds",
                "Upper bound on the distance to the cluster clocks of the other hosts.",
                self.clock.skew.as_secs_f64(),
            ),
            (
                "cmsl_clock_synchronised",
                "Whether the host is synchronised with a majority and all reachable hosts.",
                f64::from(u8::from(self.clock.is_synchronised)),
            ),
        ] {
            head(&mut text, name, "gauge", help);
            let _ = writeln!(text, "{name} {value}");
        }
        head(&mut text, "cmsl_clients", "gauge", "Connected clients.");
        let _ = writeln!(text, "cmsl_clients {}", self.clients);
        let help = "Replicas that have been stopped or wait for a repair.";
        head(&mut text, "cmsl_damaged_replicas", "gauge", help);
        let _ = writeln!(text, "cmsl_damaged_replicas {}", self.damaged);
        if let Some(bytes) = data_bytes {
            head(
                &mut text,
                "cmsl_data_bytes",
                "gauge",
                "Size of the data folder.",
            );
            let _ = writeln!(text, "cmsl_data_bytes {bytes}");
        }
        let waiting = seconds(self.writes.waiting);
        let help = "Age of the oldest write that is not durable yet.";
        head(&mut text, "cmsl_write_waiting_seconds", "gauge", help);
        let _ = writeln!(text, "cmsl_write_waiting_seconds {waiting}");
        let Counters {
            writes,
            methods,
            calls,
            ..
        } = &self.counters;
        let help = "Time from submitting a write until it is durable.";
        histogram(&mut text, "cmsl_write_seconds", help, writes);
        let help = "Execution time of methods on this host.";
        histogram(&mut text, "cmsl_method_seconds", help, methods);
        let help = "Time from the arrival of a call at this host until its response.";
        histogram(&mut text, "cmsl_call_seconds", help, calls);
        self.render_memory(&mut text);
        if let Some(time) = self.backed_up {
            let name = "cmsl_last_backup_timestamp_seconds";
            head(
                &mut text,
                name,
                "gauge",
                "Time at which the latest backup began, or 0 if there has been none.",
            );
            let _ = writeln!(text, "{name} {time}");
        }
        let name = "cmsl_server_call_seconds_total";
        head(
            &mut text,
            name,
            "counter",
            "Sum of the times from the arrival of calls at this replica to their replies.",
        );
        self.samples(&mut text, name, &|listed| {
            Some(listed.health.call_time.as_secs_f64())
        });
        for gauge in &GAUGES {
            self.servers(&mut text, gauge);
        }
        if self.replicas.iter().any(|it| it.reads.is_some()) {
            for gauge in &READS {
                self.servers(&mut text, gauge);
            }
        }
        if self.replicas.iter().any(|it| it.turns.is_some()) {
            for gauge in &TURNS {
                self.servers(&mut text, gauge);
            }
        }
        if self.replicas.iter().any(|it| it.store.is_some()) {
            for gauge in &STORES {
                self.servers(&mut text, gauge);
            }
        }
        if self.replicas.iter().any(|it| it.replica.audit.is_some()) {
            self.audit(&mut text);
        }
        text
    }

    fn render_memory(&self, text: &mut String) {
        let gauges = self.memory.space.into_iter().flat_map(|space| {
            [
                (
                    "cmsl_memory_limit_bytes",
                    "The memory limit that leaves the host the least room.",
                    space.limit_bytes,
                ),
                (
                    "cmsl_memory_used_bytes",
                    "Memory that the host uses, as that limit counts it.",
                    space.used_bytes,
                ),
                (
                    "cmsl_memory_free_bytes",
                    "Memory that the host can still obtain.",
                    space.free_bytes,
                ),
                (
                    "cmsl_memory_reserve_bytes",
                    "Free memory below which the host refuses growth.",
                    space.reserve_bytes,
                ),
                (
                    "cmsl_memory_pressure",
                    "0 if there is enough memory, 1 if it is low, 2 or 3 if growth is refused.",
                    space.pressure as u64,
                ),
            ]
        });
        for (name, help, value) in gauges {
            head(text, name, "gauge", help);
            let _ = writeln!(text, "{name} {value}");
        }
        let name = "cmsl_state_bytes";
        head(
            text,
            name,
            "gauge",
            "Estimated size of the state in a snapshot.",
        );
        self.samples(text, name, &|it| {
            self.memory.state_bytes_of(it.replica.server)
        });
    }

    /// Renders the metrics that only a Byzantine cluster has.
    fn audit(&self, text: &mut String) {
        let name = "cmsl_wrong_checkpoints_total";
        let help = "Checkpoints of the named host that differed from the certified one.";
        head(text, name, "counter", help);
        let others = self.hosts.iter().map(|(host, _)| (host, &0));
        let counts: SortedMap<_, _> = others.chain(&self.counters.wrong_checkpoints).collect();
        for (host, count) in counts {
            let _ = writeln!(text, "{name}{{host=\"{}\"}} {count}", escaped(host));
        }
        let help = "Times that a replica on this host has replaced its wrong state.";
        head(text, "cmsl_repairs_total", "counter", help);
        let _ = writeln!(text, "cmsl_repairs_total {}", self.counters.repairs);
        self.servers(text, &VERIFICATIONS);
    }

    fn servers(&self, text: &mut String, (name, kind, help, value): &Gauge) {
        head(text, name, kind, help);
        self.samples(text, name, value);
    }

    fn samples<T: std::fmt::Display>(
        &self,
        text: &mut String,
        name: &str,
        value: &dyn Fn(&ListedReplica) -> Option<T>,
    ) {
        for listed in &self.replicas {
            let Some(value) = value(listed) else { continue };
            let _ = writeln!(
                text,
                "{name}{{server=\"{}\",class=\"{}\",name=\"{}\"}} {value}",
                listed.replica.server.0,
                escaped(&listed.class),
                escaped(listed.name.as_deref().unwrap_or_default()),
            );
        }
    }
}

fn head(text: &mut String, name: &str, kind: &str, help: &str) {
    let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
}

fn histogram(text: &mut String, name: &str, help: &str, times: &Times) {
    head(text, name, "histogram", help);
    let mut count = 0;
    for (class, longest) in times.classes.iter().zip(BUCKET_BOUNDS) {
        count += class;
        let longest = seconds(Duration::from_micros(longest));
        let _ = writeln!(text, "{name}_bucket{{le=\"{longest}\"}} {count}");
    }
    let all = times.count();
    let total = seconds(times.total);
    let _ = writeln!(
        text,
        "{name}_bucket{{le=\"+Inf\"}} {all}\n{name}_sum {total}\n{name}_count {all}"
    );
}

fn seconds(duration: Duration) -> f64 {
    duration.as_secs_f64()
}

fn escaped(label: &str) -> String {
    let label = label.replace('\\', "\\\\").replace('"', "\\\"");
    label.replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use cmsl_base::clock::Time;
    use cmsl_base::identity::Replication;
    use cmsl_base::identity::{HostId, ServerId};
    use cmsl_net::status::ReplicaStatus;

    #[test]
    fn metrics_are_in_the_prometheus_text_format() {
        let mut counters = Counters::default();
        counters.calls.note(Duration::from_micros(250), Time::ZERO);
        counters.calls.note(Duration::from_secs(20), Time::ZERO);
        let listed = |server, leads| ListedReplica {
            health: cmsl_net::status::Health::default(),
            protocol: Replication::Executive,
            class: "store".to_owned(),
            name: Some("a \"b\"".to_owned()),
            tolerance: 1,
            hosts: 3,
            behind: 4,
            store: None,
            replica: ReplicaStatus {
                server: ServerId(server),
                leads,
                issued: 41,
                hears: vec![HostId(0), HostId(1)],
                ..ReplicaStatus::default()
            },
            reads: None,
            turns: None,
        };
        let figures = Metrics {
            backed_up: None,
            program: "96d9",
            counters,
            writes: WriteTimes::default(),
            clock: cmsl_net::status::ClockStatus::default(),
            hosts: vec![("h2".to_owned(), false)],
            clients: 2,
            damaged: 1,
            memory: MemoryStatus::default(),
            replicas: vec![listed(3, true), listed(4, false)],
        };
        let text = figures.render(Some(17));
        for expected in [
            "cmsl_host_heard{host=\"h2\"} 0\n",
            "cmsl_damaged_replicas 1\n",
            "cmsl_data_bytes 17\n",
            "# TYPE cmsl_call_seconds histogram\n",
            "cmsl_call_seconds_bucket{le=\"0.0001\"} 0\n",
            "cmsl_call_seconds_bucket{le=\"0.0003\"} 1\n",
            "cmsl_call_seconds_bucket{le=\"+Inf\"} 2\n",
            "cmsl_call_seconds_sum 20.00025\ncmsl_call_seconds_count 2\n",
            "cmsl_commands_total{server=\"3\",class=\"store\",name=\"a \\\"b\\\"\"} 41\n",
            "cmsl_tolerance_now{server=\"3\",class=\"store\",name=\"a \\\"b\\\"\"} 0\n",
        ] {
            assert!(text.contains(expected), "{expected}{text}");
        }
        assert!(!text.contains("cmsl_tolerance_now{server=\"4\""));
    }
}
