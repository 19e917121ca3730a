//! Builds the example once, runs it with or without a cluster, and parses its final audit.

use cmsl_tests::{Cmsl, Outcome, build, repository};
use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

/// Locks out other runs. On a small machine, concurrent runs would distort each other's timing.
pub fn turn() -> MutexGuard<'static, ()> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the executable of the example.
///
/// It is unoptimised by default, so that it shares the build of the runtime with the other tests.
/// With `CMSL_TEST_OPTIMISED` set, it is built as users build it. The ignored tests need that,
/// because unoptimised hosts cannot keep up with large feeds and miss heartbeats.
pub fn program() -> PathBuf {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    let build = || build("examples/air-traffic-control");
    PROGRAM.get_or_init(build).clone()
}

/// Returns the path of the example's sample recording.
pub fn sample() -> PathBuf {
    repository().join("examples/air-traffic-control/data/los-angeles-120s.avr.gz")
}

/// Runs the program without a cluster.
pub fn alone<S: AsRef<std::ffi::OsStr>>(words: impl IntoIterator<Item = S>) -> Outcome {
    let _turn = turn();
    let mut command = Command::new(program());
    command.arg("--").args(words);
    cmsl_tests::run(command)
}

/// Runs the program on the sample with `cmsl run`, and prints the longest wait for the database
/// (`Audit::gap_s`). `flags` go to `cmsl run`, and `words` to the program.
pub fn cluster(flags: &[&str], words: &[&str]) -> Audit {
    let _turn = turn();
    let data = tempfile::tempdir().unwrap();
    let outcome = Cmsl::new(["run"])
        .arg(program())
        .args(flags)
        .arg("--data")
        .arg(data.path())
        .arg("--")
        .arg("--feed")
        .arg(sample())
        .arg("--json")
        .args(words)
        .run()
        .expect_status(0);
    let account = Audit::of(&outcome);
    eprintln!("{flags:?}: the longest gap was {} s", account.gap_s());
    account
}

/// Returns the audit of a fault-free run of the sample.
pub fn undisturbed() -> &'static Audit {
    static ACCOUNT: OnceLock<Audit> = OnceLock::new();
    ACCOUNT.get_or_init(|| cluster(&[], &["--speed", "max"]))
}

/// The summary that the program prints as a JSON object at the end of a run. It counts the decoded
/// frames, and the reports that were sent, acknowledged, lost or duplicated.
#[derive(Debug, Clone)]
pub struct Audit {
    object: Value,
    all: String,
}

impl Audit {
    /// Parses the last line of standard output.
    pub fn of(outcome: &Outcome) -> Self {
        let last = outcome.stdout.lines().last().unwrap_or_default();
        let object = serde_json::from_str(last)
            .unwrap_or_else(|why| panic!("{why}: {}\n{}", outcome.stdout, outcome.stderr));
        let all = format!("{}\n{}", outcome.stdout, outcome.stderr);
        Self { object, all }
    }

    pub fn number(&self, key: &str) -> i64 {
        self.object[key]
            .as_i64()
            .unwrap_or_else(|| panic!("{key} is not a number: {}", self.all))
    }

    /// Returns the longest *service gap*, in seconds: a period during which reports were waiting
    /// and the database acknowledged none.
    pub fn gap_s(&self) -> f64 {
        self.object["longest_gap_s"].as_f64().unwrap()
    }

    pub fn text(&self, key: &str) -> &str {
        self.object[key]
            .as_str()
            .unwrap_or_else(|| panic!("{key} is not a string: {}", self.all))
    }

    /// Returns standard output and standard error, for failure messages.
    pub fn all(&self) -> &str {
        &self.all
    }

    /// Asserts that the feed was decoded exactly, that no acknowledged report was lost or counted
    /// twice, and that the replicas agree.
    pub fn assert_sound(&self) {
        let expected = repository().join("examples/air-traffic-control/expected.json");
        let expected: Value =
            serde_json::from_str(&std::fs::read_to_string(expected).unwrap()).unwrap();
        for key in [
            "frames",
            "squitters",
            "addresses",
            "callsigns",
            "fixes",
            "aircraft",
            "lost",
            "duplicates",
            "track_hash",
        ] {
            assert_eq!(self.object[key], expected[key], "{key}: {}", self.all);
        }
        assert_eq!(
            self.number("sent"),
            self.number("acknowledged"),
            "{}",
            self.all
        );
        assert!(!self.text("state_hash").contains("differs"), "{}", self.all);
        assert!(self.gap_s() > 0.0, "{}", self.all);
    }

    /// Asserts that the run is sound and has the same tracks as the fault-free run.
    pub fn assert_undisturbed_tracks(&self) {
        self.assert_sound();
        assert_eq!(
            self.text("track_hash"),
            undisturbed().text("track_hash"),
            "{}",
            self.all
        );
    }
}
