//! Deadlocks, timers, waiting calls and backups in the program `together.cmsl`, where they meet other features.

mod abandon;
mod backups;
mod deadlocks;
mod timers;

use crate::compiled::{CompiledCluster, built, output_of};
use cmsl_harness::{Process, until};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::LazyLock;

static FIRST: LazyLock<PathBuf> =
    LazyLock::new(|| cmsl_tests::build("tests/cluster/together.cmsl"));

static SECOND: LazyLock<PathBuf> = LazyLock::new(|| {
    let edit = |line: &'static str| match line.rsplit_once("// ").map(|(_, label)| label) {
        Some("gate") => "int gate (int n, int more = 30) when (n > 0) { return n + more; }",
        Some("result") => r#"int result (string text) { note ("result " + text); return 1; }"#,
        Some("defaulted") => {
            r#"void defaulted (string text, string end = "!") { note ("defaulted " + text + end); }"#
        }
        Some("wider") => r#"void wider (list<long> ids) { note (format ("wider {}", ids)); }"#,
        Some("swapped") => r#"void swapped (string to, string from) { note ("swapped " + from); }"#,
        _ if line.contains("gone ()") => "",
        _ => line,
    };
    let lines = Vec::from_iter(include_str!("together.cmsl").lines().map(edit));
    built("edited-together/together.cmsl", &lines.join("\n"))
});

/// A cluster with the accounts `a`, `b` and `c`, which hold 300 in total.
struct Bank(CompiledCluster);

impl Bank {
    fn open(protocol: &str) -> Self {
        let bank = Self(if protocol == "byzantine" {
            CompiledCluster::byzantine(&FIRST)
        } else {
            let mut hosts = CompiledCluster::prepare(3);
            hosts.start_all(&FIRST);
            hosts
        });
        assert_eq!(bank.says(&format!("create {protocol}")), "");
        bank
    }

    fn begin(&self, words: &str) -> Process {
        let mut client = self.0.client_of(&FIRST, words);
        Process::spawn(
            client
                .env("CMSL_UNAVAILABLE_SECONDS", "60")
                .stdout(Stdio::piped()),
        )
    }

    fn says(&self, words: &str) -> String {
        output_of(self.begin(words))
    }

    fn await_output(&self, words: &str, part: &str) {
        until(part, || self.says(words).contains(part).then_some(()));
    }

    fn shows(&self, part: &str) -> bool {
        self.0.status().to_text().contains(part)
    }

    fn await_status(&self, part: &str) {
        until(part, || self.shows(part).then_some(()));
    }

    fn await_log(&self, part: &str) {
        self.0.wait_for_log(part);
    }

    fn abandon(&self, server: &str) -> String {
        self.0.abandon(&FIRST, server)
    }

    fn kernel(&self, words: &str) -> String {
        self.0.operate(&FIRST, words).expect_status(0).stdout
    }
}
