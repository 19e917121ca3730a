//! Generates the Prometheus alert rules and the Grafana dashboard of a program.

use clap::Args;
use serde_json::{Value, json};
use std::fmt::Write as _;

#[derive(Args, Clone, Debug)]
pub struct MonitoringOptions {
    /// With --write prometheus or grafana: the labels that select the hosts (default: job="PROGRAM").
    #[arg(long, value_name = "LABELS", requires = "write", value_parser = selector)]
    pub selector: Option<String>,
    /// With --write prometheus: the address of your copy of the manual, for the links in alerts.
    #[arg(long, value_name = "URL", requires = "write")]
    pub manual: Option<String>,
}

fn selector(text: &str) -> Result<String, String> {
    let labels = text
        .trim()
        .trim_start_matches('{')
        .trim_end_matches('}')
        .trim_end_matches(',');
    match labels.contains(['=', '~']) && labels.ends_with(['"', '\'']) {
        true => Ok(labels.to_owned()),
        false => Err(
            r#"expected labels with quoted values, such as 'namespace="shop",app="stock"'"#
                .to_owned(),
        ),
    }
}

/// In queries, `@` stands for the selector.
struct Alert {
    name: &'static str,
    query: &'static str,
    /// The time for which the condition must hold. It allows for a restart or an upgrade.
    delay: &'static str,
    severity: &'static str,
    summary: &'static str,
}

/// Alerts about servers are counted by class, because one failed host can affect thousands.
const ALERTS: [Alert; 17] = [
    Alert {
        name: "CmslNoHosts",
        query: "absent(up{@})",
        delay: "5m",
        severity: "critical",
        summary: "Prometheus finds no host, so no other alert can fire",
    },
    Alert {
        name: "CmslHostDown",
        query: "up{@} == 0",
        delay: "2m",
        severity: "warning",
        summary: "{{ $labels.instance }} does not respond",
    },
    Alert {
        name: "CmslToleranceReduced",
        query: "count by (class) (cmsl_tolerance_now{@} < cmsl_tolerance_declared{@})",
        delay: "5m",
        severity: "warning",
        summary: "{{ $value }} servers of class {{ $labels.class }} survive fewer failures than declared",
    },
    Alert {
        name: "CmslServerUnavailable",
        query: "count by (class) (max by (class, server) (cmsl_available{@}) == 0)",
        delay: "1m",
        severity: "critical",
        summary: "{{ $value }} servers of class {{ $labels.class }} cannot answer calls",
    },
    Alert {
        name: "CmslReplicaDamaged",
        query: "cmsl_damaged_replicas{@} > 0",
        delay: "5m",
        severity: "warning",
        summary: "{{ $labels.instance }} has {{ $value }} damaged replicas",
    },
    Alert {
        name: "CmslReplicaBehind",
        query: "max by (instance) (cmsl_behind_commands{@}) > 10000",
        delay: "5m",
        severity: "warning",
        summary: "a replica on {{ $labels.instance }} is {{ $value }} commands behind",
    },
    Alert {
        name: "CmslDiskLow",
        query: "cmsl_disk_free_bytes{@} < cmsl_disk_reserve_bytes{@} + cmsl_disk_total_bytes{@} / 10",
        delay: "5m",
        severity: "warning",
        summary: "{{ $labels.instance }} has only {{ $value | humanize1024 }}B of free disk space",
    },
    Alert {
        name: "CmslDiskSlow",
        query: "histogram_quantile(0.99, sum by (instance, le) (rate(cmsl_write_seconds_bucket{@}[5m]))) > 0.5",
        delay: "5m",
        severity: "warning",
        summary: "writes on {{ $labels.instance }} take {{ $value | humanizeDuration }}",
    },
    Alert {
        name: "CmslMemoryLow",
        query: "cmsl_memory_pressure{@} > 0",
        delay: "1m",
        severity: "warning",
        summary: "{{ $labels.instance }} is low on memory, and its servers will stop growing",
    },
    Alert {
        name: "CmslServerBlocked",
        query: "count by (class) (max by (class, server) (cmsl_blocked{@}) == 1)",
        delay: "1m",
        severity: "critical",
        summary: "a method blocks {{ $value }} servers of class {{ $labels.class }}",
    },
    // A replica that is behind or cut off sees old locks and timers, so only the leader counts.
    Alert {
        name: "CmslLocksOverdue",
        query: "count by (class) (max by (class, server) (cmsl_locks_overdue{@} and cmsl_available{@} == 1) == 1)",
        delay: "1m",
        severity: "critical",
        summary: "atomic blocks keep locks in {{ $value }} servers of class {{ $labels.class }}",
    },
    Alert {
        name: "CmslMigrationFailed",
        query: "count by (class) (max by (class, server) (cmsl_migration_failed{@} and cmsl_available{@} == 1) == 1)",
        delay: "1m",
        severity: "critical",
        summary: "the migration of {{ $value }} servers of class {{ $labels.class }} has failed",
    },
    Alert {
        name: "CmslTimersFailing",
        query: "count by (class) (max by (class, server) (cmsl_timers_unhealthy{@} and cmsl_available{@} == 1) == 1)",
        delay: "1m",
        severity: "warning",
        summary: "{{ $value }} servers of class {{ $labels.class }} have timers that fail or cannot run",
    },
    Alert {
        name: "CmslGatewayDown",
        query: "cmsl_gateway_up{@} == 0",
        delay: "1m",
        severity: "warning",
        summary: "the gateway of {{ $labels.instance }} does not listen",
    },
    Alert {
        name: "CmslGatewayErrors",
        query: r#"sum(rate(cmsl_gateway_responses_total{@,status=~"5.."}[5m])) / sum(rate(cmsl_gateway_responses_total{@}[5m])) > 0.05"#,
        delay: "5m",
        severity: "critical",
        summary: "{{ $value | humanizePercentage }} of the HTTP requests fail",
    },
    Alert {
        name: "CmslCertificateExpires",
        query: "cmsl_gateway_certificate_expiry_timestamp_seconds{@} - time() < 14 * 86400",
        delay: "5m",
        severity: "warning",
        summary: "the certificate of {{ $labels.instance }} has {{ $value | humanizeDuration }} left",
    },
    Alert {
        name: "CmslBackupOld",
        query: "time() - max(cmsl_last_backup_timestamp_seconds{@}) > 26 * 3600",
        delay: "1h",
        severity: "warning",
        summary: "there has been no backup for more than a day",
    },
];

/// The title, the unit, the query and the legend of each panel, under the titles of their rows.
const PANELS: [(&str, &[[&str; 4]]); 4] = [
    (
        "Health",
        &[
            ["Hosts that respond", "none", "sum(up{@})", "hosts"],
            [
                "Further failures tolerated",
                "none",
                "min by (class) (cmsl_tolerance_now{@})",
                "{{class}}",
            ],
            [
                "Age of the last backup",
                "s",
                "time() - max(cmsl_last_backup_timestamp_seconds{@} > 0)",
                "age",
            ],
            [
                "Blocked servers",
                "none",
                "sum by (class) (max by (class, server) (cmsl_blocked{@}))",
                "{{class}}",
            ],
            [
                "Servers with failing timers",
                "none",
                "sum by (class) (max by (class, server) (cmsl_timers_unhealthy{@} and cmsl_available{@} == 1))",
                "{{class}}",
            ],
            [
                "Leader changes in 5 minutes",
                "none",
                "sum by (class) (max by (class, server) (increase(cmsl_leader_changes_total{@}[5m])))",
                "{{class}}",
            ],
        ],
    ),
    (
        "Calls",
        &[
            [
                "Calls",
                "reqps",
                "sum by (class) (rate(cmsl_server_calls_total{@}[$__rate_interval]))",
                "{{class}}",
            ],
            [
                "Mean latency",
                "s",
                "sum by (class) (rate(cmsl_server_call_seconds_total{@}[$__rate_interval])) / sum by (class) (rate(cmsl_server_calls_total{@}[$__rate_interval]))",
                "{{class}}",
            ],
            [
                "Latency, 99th percentile",
                "s",
                "histogram_quantile(0.99, sum by (instance, le) (rate(cmsl_call_seconds_bucket{@}[$__rate_interval])))",
                "{{instance}}",
            ],
            [
                "Busiest servers",
                "reqps",
                "topk(10, sum by (class, name, server) (rate(cmsl_server_calls_total{@}[$__rate_interval])))",
                "{{class}} {{name}} ({{server}})",
            ],
            [
                "Waiting calls",
                "none",
                "sum by (class) (max by (class, server) (cmsl_waiting_calls{@}))",
                "{{class}}",
            ],
            [
                "Commands behind",
                "none",
                "max by (instance) (cmsl_behind_commands{@})",
                "{{instance}}",
            ],
        ],
    ),
    (
        "Disk and memory",
        &[
            [
                "Free disk space above the reserve",
                "bytes",
                "cmsl_disk_free_bytes{@} - cmsl_disk_reserve_bytes{@}",
                "{{instance}}",
            ],
            ["Data folder", "bytes", "cmsl_data_bytes{@}", "{{instance}}"],
            [
                "Disk writes, 99th percentile",
                "s",
                "histogram_quantile(0.99, sum by (instance, le) (rate(cmsl_write_seconds_bucket{@}[$__rate_interval])))",
                "{{instance}}",
            ],
            [
                "Free memory above the reserve",
                "bytes",
                "cmsl_memory_free_bytes{@} - cmsl_memory_reserve_bytes{@}",
                "{{instance}}",
            ],
            [
                "Used memory",
                "bytes",
                "cmsl_memory_used_bytes{@}",
                "{{instance}}",
            ],
            [
                "Largest servers",
                "bytes",
                "topk(10, max by (class, name, server) (cmsl_state_bytes{@}))",
                "{{class}} {{name}} ({{server}})",
            ],
        ],
    ),
    (
        "Gateway",
        &[
            [
                "Responses",
                "reqps",
                "sum by (status) (rate(cmsl_gateway_responses_total{@}[$__rate_interval])) > 0",
                "{{status}}",
            ],
            [
                "Connections",
                "none",
                "cmsl_gateway_connections{@}",
                "{{instance}}",
            ],
            [
                "Time until the certificate expires",
                "s",
                "cmsl_gateway_certificate_expiry_timestamp_seconds{@} - time()",
                "{{instance}}",
            ],
        ],
    ),
];

/// Grafana's grid is 24 units wide.
const COLUMNS: usize = 3;
const PANEL_SIZE: usize = 8;

impl MonitoringOptions {
    fn query(&self, program: &str, query: &str) -> String {
        let default = || format!("job={}", Value::from(program));
        query.replace('@', &self.selector.clone().unwrap_or_else(default))
    }

    /// Returns the rules as YAML, whose strings may be written as in JSON.
    pub fn alerts(&self, program: &str) -> String {
        let page = match &self.manual {
            Some(url) => format!("{}/alerts.html", url.trim_end_matches('/')),
            None => "docs/book/src/alerts.md".to_owned(),
        };
        let name = Value::from(program);
        let mut text = format!(
            "# Written by `cmsl deploy --write prometheus`.\ngroups:\n  - name: {name}\n    rules:"
        );
        for Alert {
            name: alert,
            query,
            delay,
            severity,
            summary,
        } in ALERTS
        {
            let link = Value::from(format!("{page}#{}", alert.to_lowercase()));
            let query = self.query(program, query).replace('\'', "''");
            let _ = write!(
                text,
                "\n      - alert: {alert}\n        expr: '{query}'\n        for: {delay}\n        \
                 labels: {{severity: {severity}, program: {name}}}\n        annotations:\n          \
                 summary: \"{summary}\"\n          runbook_url: {link}\n"
            );
        }
        text
    }

    /// Returns the dashboard in the format that Grafana imports.
    pub fn dashboard(&self, program: &str) -> String {
        let source = json!({"type": "prometheus", "uid": "${source}"});
        let (mut panels, mut top) = (Vec::new(), 0);
        for (title, row) in PANELS {
            let place = json!({"x": 0, "y": top, "w": COLUMNS * PANEL_SIZE, "h": 1});
            panels.push(
                json!({"id": panels.len() + 1, "type": "row", "title": title, "gridPos": place}),
            );
            for (index, [title, unit, query, legend]) in row.iter().enumerate() {
                let (x, y) = (
                    index % COLUMNS * PANEL_SIZE,
                    top + 1 + index / COLUMNS * PANEL_SIZE,
                );
                panels.push(json!({
                    "id": panels.len() + 1,
                    "type": "timeseries",
                    "title": title,
                    "gridPos": {"x": x, "y": y, "w": PANEL_SIZE, "h": PANEL_SIZE},
                    "datasource": source,
                    "fieldConfig": {"defaults": {"unit": unit, "custom": {"axisSoftMin": 0}}, "overrides": []},
                    "targets": [{"refId": "A", "expr": self.query(program, query), "legendFormat": legend}],
                }));
            }
            top += 1 + row.len().div_ceil(COLUMNS) * PANEL_SIZE;
        }
        let dashboard = json!({
            "title": format!("CMSL: {program}"),
            "uid": format!("cmsl-{}", &blake3::hash(self.query(program, "@").as_bytes()).to_hex()[..12]),
            "schemaVersion": 39,
            "refresh": "30s",
            "time": {"from": "now-3h", "to": "now"},
            "templating": {"list": [{"name": "source", "label": "Data source", "type": "datasource", "query": "prometheus"}]},
            "panels": panels,
        });
        format!("{dashboard:#}\n")
    }
}
