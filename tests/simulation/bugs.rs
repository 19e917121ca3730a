//! `cmsl sim` as a test command: it must find the bugs in `bugs.cmsl`, explain them, and accept
//! their corrections.

use cmsl_tests::{Cmsl, Outcome, beside_tests, write_if_changed};
use serde_json::Value;
use std::path::{Path, PathBuf};

/// Each scenario of the program, with the start of the failure that its bug causes.
const BUGS: [(&str, &str); 15] = [
    ("transfer", "assertion_failed: a->get () + b->get () == 200"),
    ("retry", "assertion_failed: a->get () == 5"),
    ("nested_retry", "assertion_failed: a->get () == 5"),
    (
        "replaced_state",
        "assertion_failed: !seen.contains (ticket)",
    ),
    ("impatience", "assertion_failed: a->get () == 5"),
    ("lost_update", "assertion_failed: a->get () == 20"),
    (
        "check_then_act",
        "invariant_failed: class account: balance >= 0",
    ),
    ("forgotten_lock", "main has not exited"),
    ("deadlock", "reentrant_call: deadlock: ask of teller"),
    ("lasting_deadlock", "main has not exited"),
    (
        "volatile_state",
        "assertion_failed: !seen.contains (ticket)",
    ),
    ("two_clocks", "assertion_failed: r->was_written_since"),
    ("overdraft", "invariant_failed: class account: balance >= 0"),
    ("unread", "postcondition_failed: class account"),
    ("unread_query", "assertion_failed: balance == n"),
];

/// The scenarios whose reports need a remark, with the texts of which one must appear.
const REMARKS: [(&str, &[&str]); 3] = [
    (
        "lasting_deadlock",
        &["deadlock: teller 1 waits for teller 2, which waits for teller 1;"],
    ),
    (
        "impatience",
        &[
            "waiting for account 1: deposit (1); in fact the call has been executed",
            "waiting for account 1: deposit (1); the call takes effect later",
        ],
    ),
    ("two_clocks", &["history (0 s is 2001-09-09T01:46:40Z):"]),
];

/// Returns a copy of the program that all tests share, so that it is built once.
fn program() -> PathBuf {
    static COPY: std::sync::Once = std::sync::Once::new();
    let path = beside_tests("simulated-bugs").join("bugs.cmsl");
    COPY.call_once(|| write_if_changed(&path, include_str!("bugs.cmsl")));
    path
}

/// Runs `cmsl sim` in `folder` with the words of `line`.
fn simulate(folder: &Path, line: &str) -> Outcome {
    let sim = Cmsl::new(["sim"]).arg(program()).args(line.split(' '));
    sim.current_dir(folder).run()
}

/// Runs a scenario with these faults.
pub fn replay(faults: &str, scenario: &str) -> Outcome {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("given.faults"), faults).unwrap();
    simulate(
        folder.path(),
        &format!("--replay given.faults -- {scenario}"),
    )
}

pub fn summary(folder: &Path, line: &str) -> Value {
    let outcome = simulate(folder, &format!("--json --for 200s {line}"));
    let summary: Value = serde_json::from_str(&outcome.stdout).expect(&outcome.stderr);
    assert_eq!(outcome.status, Some(i32::from(summary["failed"] != 0)));
    summary
}

/// Returns the report up to the statistics, without what depends on the timing of the kernels or on
/// the location of the program.
fn report(outcome: &Outcome) -> String {
    let folder = format!("{}/", program().parent().unwrap().display());
    let text = outcome.stdout.replace(&folder, "");
    let lines = text
        .lines()
        .skip_while(|line| !line.starts_with("-- found: "));
    let lines = lines.take_while(|line| !line.contains(" s simulated, "));
    let is_time = |word: &str| {
        word.split_once('.')
            .is_some_and(|(_, decimals)| decimals.len() == 3)
            && word.parse::<f64>().is_ok()
    };
    let masked = lines.map(|line| {
        let words = line
            .split_whitespace()
            .map(|word| if is_time(word) { "TIME" } else { word });
        words.collect::<Vec<_>>().join(" ") + "\n"
    });
    masked.collect()
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn failed_check_counts_even_if_nobody_reads_the_reply() {
    insta::assert_snapshot!("unread", report(&replay("", "unread").expect_status(1)));
    let query = report(&replay("", "unread_query").expect_status(1));
    assert!(
        query.contains("where balance is 1\n-- where n is 2\n"),
        "{query}"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn failed_precondition_does_not_count_and_a_run_without_faults_says_so() {
    let outcome = replay("", "unread correct").expect_status(0);
    assert!(
        outcome.stdout.contains("-- this run met no fault"),
        "{}",
        outcome.stdout
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn history_tells_the_attempts_of_blocks_and_their_failed_checks_count() {
    insta::assert_snapshot!(
        "overdraft",
        report(&replay("", "overdraft").expect_status(1))
    );
    let _ = replay("", "overdraft correct").expect_status(0);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn methods_run_their_blocks_once_under_faults() {
    let folder = tempfile::tempdir().unwrap();
    let line = "--seeds 1..10 --faults tolerated -- blocks_in_methods";
    let summary = summary(folder.path(), line);
    assert_eq!(summary["failed"], 0, "{summary}");
}

const OUTAGE: &str = "0.800000 s: main is cut off for 12.000000 s";

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn report_tells_how_a_blind_retry_executes_a_call_twice() {
    insta::assert_snapshot!("retry", report(&replay(OUTAGE, "retry").expect_status(1)));
    let correct = replay(OUTAGE, "retry correct").expect_status(0);
    assert!(!correct.stdout.contains("stopped"), "{}", correct.stdout);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn program_that_relies_on_its_tolerance_may_stop_in_an_outage() {
    let outcome = replay(OUTAGE, "lost_update correct").expect_status(0);
    let stopped = "-- stopped, which is allowed: main exited with outcome_unknown";
    assert!(outcome.stdout.contains(stopped), "{}", outcome.stdout);
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("given.faults"), OUTAGE).unwrap();
    let summary = summary(
        folder.path(),
        "--replay given.faults -- lost_update correct",
    );
    let stop = serde_json::json!({"reason": "main exited with outcome_unknown", "seeds": [1]});
    assert_eq!(summary["stops"], serde_json::json!([stop]));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn calls_that_fail_after_main_has_ended_excuse_nothing() {
    let delay = "0.800000 s: main is cut off for 1.000000 s";
    let found = report(&replay(delay, "busy_at_exit").expect_status(1));
    assert!(found.contains("where a->get () is 0"), "{found}");
}

/// Returns the faults that hit these hosts at once, regardless of the tolerance.
pub fn outage(hosts: &[u8], fault: &str) -> String {
    let line = |host| format!("1.000000 s: host{host} {fault} (outage)\n");
    hosts.iter().map(line).collect()
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn failure_of_a_nested_call_counts_if_main_catches_it() {
    let faults = outage(&[2, 3], "is cut off for 15.000000 s");
    let found = report(&replay(&faults, "nested_retry").expect_status(1));
    assert!(found.contains("where a->get () is 6"), "{found}");
    let correct = replay(&faults, "nested_retry correct").expect_status(0);
    assert!(!correct.stdout.contains("stopped"), "{}", correct.stdout);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn replicated_server_that_has_lost_its_state_raises_server_failed() {
    let faults = outage(
        &[1, 2],
        "loses its power, and has it again after 1.000000 s",
    );
    let found = report(&replay(&faults, "replaced_state").expect_status(1));
    assert!(
        found.contains("raises server_failed: server 1 lost its state"),
        "{found}"
    );
}

/// The second host restarts at each stage of the replacement of the first one's replica.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn state_that_is_lost_during_a_replacement_raises_server_failed() {
    let mut survivals = Vec::new();
    for millis in [700, 1400].into_iter().chain((1660..=1840).step_by(20)) {
        let restart = "ends and is started again after 0.100000 s (outage)";
        let second = f64::from(millis) / 1000.0;
        let faults = format!("0.400000 s: host1 {restart}\n{second:.6} s: host2 {restart}\n");
        let outcome = replay(&faults, "replaced_state");
        let has_survived = outcome.status == Some(0) && !outcome.stdout.contains("-- stopped");
        let is_reported = outcome.stdout.contains("-- found: assertion_failed: !seen");
        assert!(has_survived || is_reported, "{}", outcome.stdout);
        survivals.push(has_survived);
    }
    assert!(matches!(survivals[..], [false, .., true]), "{survivals:?}");
}

/// The calls of this scenario take a few milliseconds in all.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn short_program_meets_faults() {
    let folder = tempfile::tempdir().unwrap();
    let summary = summary(
        folder.path(),
        "--seeds 1..4 --faults tolerated -- impatience correct",
    );
    assert_eq!(
        (&summary["runs"], &summary["passed"]),
        (&4.into(), &4.into()),
        "{summary:#}"
    );
    assert!(summary["without_faults"].as_u64() < Some(2), "{summary:#}");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn seeds_with_the_same_failure_share_one_example() {
    let folder = tempfile::tempdir().unwrap();
    let summary = summary(
        folder.path(),
        "--seeds 1..3 --faults tolerated -- unread_query",
    );
    let [failure] = summary["failures"].as_array().unwrap().as_slice() else {
        panic!("{summary:#}");
    };
    assert_eq!(failure["seeds"], serde_json::json!([1, 2, 3]));
    assert_eq!(failure["kind"], "check");
    let example = &failure["example"];
    assert_eq!(example["faults"], serde_json::json!([]));
    assert_eq!(
        example["values"][0],
        serde_json::json!({"expression": "balance", "value": "1"})
    );
}

#[test]
#[ignore = "takes long"]
fn every_bug_is_found_and_its_example_can_be_replayed() {
    for (scenario, expected) in BUGS {
        let folder = tempfile::tempdir().unwrap();
        let mut batches = (0..10).map(|batch| {
            let seeds = format!("{}..{}", batch * 20 + 1, batch * 20 + 20);
            summary(folder.path(), &format!("--seeds {seeds} -- {scenario}"))
        });
        let summary = batches
            .find(|summary| summary["failed"] != 0)
            .expect(scenario);
        let failure = &summary["failures"][0];
        assert!(
            failure["message"].as_str().unwrap().starts_with(expected),
            "{summary:#}"
        );
        let command = failure["example"]["replay"].as_str().unwrap();
        let replay = || {
            let sim = Cmsl::new(command.split(' ').skip(1));
            sim.current_dir(folder.path()).run().expect_status(1)
        };
        let mut first = Outcome {
            stdout: failure["example"]["report"].as_str().unwrap().to_owned(),
            stderr: String::new(),
            status: None,
        };
        let mut again = replay();
        // The search for fewer faults has a time limit. A replay continues it, and rewrites the file.
        while again.stdout.contains("-- reduced to ") {
            assert_eq!(report(&again).lines().next(), report(&first).lines().next());
            first = std::mem::replace(&mut again, replay());
        }
        let shown = report(&again);
        assert_eq!(shown, report(&first));
        for (_, texts) in REMARKS.iter().filter(|(name, _)| *name == scenario) {
            assert!(texts.iter().any(|text| shown.contains(text)), "{shown}");
        }
        for text in ["deadlock: teller", "help: remove one of these calls"] {
            assert_eq!(
                shown.contains(text),
                scenario == "lasting_deadlock",
                "{shown}"
            );
        }
    }
}

#[test]
#[ignore = "takes long"]
fn no_correct_program_is_accused() {
    for (scenario, _) in BUGS {
        let folder = tempfile::tempdir().unwrap();
        let summary = summary(
            folder.path(),
            &format!("--seeds 1..30 -- {scenario} correct"),
        );
        assert_eq!(summary["failed"], 0, "{summary:#}");
        assert_ne!(summary["passed"], 0, "{summary:#}");
    }
}
