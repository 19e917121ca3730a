//! The alert rules and the dashboard of `cmsl deploy --write`.

use super::{EXPOSED, PROGRAM, with};
use cmsl_tests::repository;
use serde_json::{Value, json};
use std::fs;
use std::process::Command;

fn written(words: &str) -> String {
    with(PROGRAM, EXPOSED, &format!("deploy . --write {words}"))
        .expect_status(0)
        .stdout
}

fn alerts(rules: &str) -> Vec<&str> {
    rules
        .lines()
        .filter_map(|it| it.trim().strip_prefix("- alert: "))
        .collect()
}

#[test]
fn manual_explains_each_alert_and_each_metric_in_the_queries() {
    let page = |name| fs::read_to_string(repository().join("docs/book/src").join(name)).unwrap();
    let rules = written(r#"prometheus --manual https://docs.example/cmsl/ --selector {app="a"}"#);
    let advice = page("alerts.md");
    assert_eq!(
        alerts(&rules),
        Vec::from_iter(advice.lines().filter_map(|it| it.strip_prefix("### ")))
    );
    assert!(
        rules.contains("\"https://docs.example/cmsl/alerts.html#cmslhostdown\"")
            && rules.contains("up{app=\"a\"} == 0")
    );
    let (queries, metrics) = (rules + &written("grafana"), page("monitoring.md"));
    for name in queries
        .split(|it: char| !it.is_ascii_alphanumeric() && it != '_')
        .filter(|it| it.starts_with("cmsl_"))
    {
        assert!(
            metrics.contains(&format!("`{}`", name.trim_end_matches("_bucket"))),
            "{name}"
        );
    }
    let said = with(PROGRAM, "", "deploy . --write grafana --selector app=a")
        .expect_status(2)
        .stderr;
    assert!(said.contains("quoted values"), "{said}");
}

#[test]
fn manifests_with_too_few_hosts_get_a_warning() {
    let program = "server class a {} void main () { server a tolerance (1) model crash; }";
    let said = with(
        program,
        "",
        "deploy . --write kubernetes --image i --hosts 2",
    )
    .expect_status(0)
    .stderr;
    assert!(said.contains("needs 3 hosts, but --hosts is 2"), "{said}");
}

#[test]
fn hosts_get_the_environment_and_the_memory_limit() {
    let manifests = written(
        "kubernetes --image i --memory-mib 512 --env A=$(B)<name> --env NO=1 --gateway-idle 620",
    );
    for line in [
        "limits: {memory: 512Mi}",
        "- --gateway-idle=620",
        r#"- {name: "A", value: "$$(B)<name>"}"#,
        r#"- {name: "NO", value: "1"}"#,
    ] {
        assert!(manifests.contains(line), "{line}\n{manifests}");
    }
    for wrong in ["A", "1A=b", "=b", "POD=x", "CMSL_CLUSTER=x"] {
        let _ = with(PROGRAM, "", &format!("deploy . --to m --env {wrong}")).expect_status(2);
    }
}

/// Each alert, a series with its healthy and its unhealthy value, and a constant series. `+` marks a counter.
const CASES: [(&str, &str, &str, &str, &str); 17] = [
    ("CmslNoHosts", "up{}", "1", "_", ""),
    ("CmslHostDown", "up{}", "1", "0", ""),
    (
        "CmslToleranceReduced",
        "cmsl_tolerance_now{}",
        "1",
        "0",
        "cmsl_tolerance_declared{} 1",
    ),
    (
        "CmslServerUnavailable",
        "cmsl_available{}",
        "1",
        "0",
        "cmsl_available{instance='b',} 0",
    ),
    (
        "CmslReplicaDamaged",
        "cmsl_damaged_replicas{}",
        "0",
        "1",
        "",
    ),
    (
        "CmslReplicaBehind",
        "cmsl_behind_commands{}",
        "100",
        "20000",
        "",
    ),
    (
        "CmslDiskLow",
        "cmsl_disk_free_bytes{}",
        "16",
        "14",
        "cmsl_disk_reserve_bytes{} 5;cmsl_disk_total_bytes{} 100",
    ),
    (
        "CmslDiskSlow",
        "cmsl_write_seconds_bucket{le='0.3',}",
        "+100",
        "+90",
        "cmsl_write_seconds_bucket{le='1',} +100;cmsl_write_seconds_bucket{le='+Inf',} +100",
    ),
    ("CmslMemoryLow", "cmsl_memory_pressure{}", "0", "1", ""),
    (
        "CmslServerBlocked",
        "cmsl_blocked{}",
        "0",
        "1",
        "cmsl_blocked{instance='b',} 0",
    ),
    (
        "CmslLocksOverdue",
        "cmsl_locks_overdue{}",
        "0",
        "1",
        "cmsl_available{} 1;cmsl_available{instance='b',} 0;cmsl_locks_overdue{instance='b',} 1",
    ),
    (
        "CmslMigrationFailed",
        "cmsl_migration_failed{}",
        "0",
        "1",
        "cmsl_available{} 1;cmsl_available{instance='b',} 0;cmsl_migration_failed{instance='b',} 1",
    ),
    (
        "CmslTimersFailing",
        "cmsl_timers_unhealthy{}",
        "0",
        "1",
        "cmsl_available{} 1;cmsl_available{instance='b',} 0;cmsl_timers_unhealthy{instance='b',} 1",
    ),
    ("CmslGatewayDown", "cmsl_gateway_up{}", "1", "0", ""),
    (
        "CmslGatewayErrors",
        "cmsl_gateway_responses_total{status='503',}",
        "+1",
        "+10",
        "cmsl_gateway_responses_total{status='429',} +100",
    ),
    (
        "CmslCertificateExpires",
        "cmsl_gateway_certificate_expiry_timestamp_seconds{}",
        "2000000",
        "1000000",
        "",
    ),
    (
        "CmslBackupOld",
        "cmsl_last_backup_timestamp_seconds{}",
        "0",
        "-100000",
        "",
    ),
];

/// The series are healthy, unhealthy and healthy again, for this many minutes each.
const PHASE: usize = 80;

fn series(name: &str, phases: [&str; 3]) -> Value {
    let mut total = 0;
    let values =
        phases
            .into_iter()
            .flat_map(|it| [it; PHASE])
            .map(|value| match value.strip_prefix('+') {
                Some(step) => {
                    total += step.parse::<u32>().unwrap();
                    total.to_string()
                }
                None => value.to_owned(),
            });
    json!({"series": name.replace('}', "job='a'}"), "values": Vec::from_iter(values).join(" ")})
}

#[test]
#[ignore = "needs promtool"]
fn each_alert_fires_and_clears_in_promtool() {
    let (folder, rules) = (tempfile::tempdir().unwrap(), written("prometheus"));
    assert_eq!(alerts(&rules), CASES.map(|it| it.0));
    let tests = CASES.map(|(alert, name, good, bad, others)| {
        let others = others.split(';').filter_map(|it| it.split_once(' '));
        let mut input = Vec::from_iter(others.map(|(name, value)| series(name, [value; 3])));
        input.push(series(name, [good, bad, good]));
        let checks = [0, 1, 2].map(|phase| json!({
            "expr": format!("count(ALERTS{{alertname='{alert}',alertstate='firing'}}) or vector(0)"),
            "eval_time": format!("{}m", (phase + 1) * PHASE - 1),
            "exp_samples": [{"labels": "{}", "value": phase % 2}],
        }));
        json!({"interval": "1m", "input_series": input, "promql_expr_test": checks})
    });
    fs::write(folder.path().join("rules.yml"), rules).unwrap();
    fs::write(
        folder.path().join("tests.yml"),
        json!({"rule_files": ["rules.yml"], "tests": tests}).to_string(),
    )
    .unwrap();
    for words in ["check rules rules.yml", "test rules tests.yml"] {
        let mut promtool = Command::new("promtool");
        promtool.args(words.split(' ')).current_dir(&folder);
        let _ = cmsl_tests::run(promtool).expect_status(0);
    }
}

#[test]
fn example_has_the_current_rules() {
    let example = repository().join("examples/air-traffic-control");
    let rules = cmsl_tests::Cmsl::new(["deploy", "--write", "prometheus"])
        .arg(&example)
        .run()
        .expect_status(0)
        .stdout;
    assert_eq!(
        fs::read_to_string(example.join("prometheus/alerts.yml")).unwrap(),
        rules
    );
}
