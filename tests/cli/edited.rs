//! Tests that run an edited program against the data and the calls of its previous version. Both
//! versions are in the folder `edited`. `tests/compiler/edits.rs` tests what `cmsl check` reports
//! for such edits.

use cmsl_harness::{Hosts, Process, Signal, until};
use cmsl_tests::programs::start_hosts;
use cmsl_tests::{Cmsl, Outcome, build, repository};
use std::path::Path;
use std::process::Command;

const BEFORE: &str = "tests/cli/edited/before/club.cmsl";
const AFTER: &str = "tests/cli/edited/after/club.cmsl";

/// Runs `program` on one host with the data folder `data`. `case` is the argument that selects a
/// scenario in `main`. Returns the outcome and the host's log of that run.
fn run(program: &str, data: &Path, case: &str) -> (Outcome, String) {
    let log = data.join("host1.log");
    let _ = std::fs::remove_file(&log);
    let run = Cmsl::new(["run", "--hosts", "1", "--data"]).arg(data);
    let outcome = run.arg(repository().join(program)).args(["--", case]).run();
    (outcome, std::fs::read_to_string(log).unwrap())
}

/// Stores the data of a case with the previous program, then runs the edited one.
fn upgrade(case: &str) -> (tempfile::TempDir, Outcome, String) {
    let data = tempfile::tempdir().unwrap();
    let _ = run(BEFORE, data.path(), case).0.expect_status(0);
    let (outcome, log) = run(AFTER, data.path(), case);
    (data, outcome, log)
}

fn assert_refused(case: &str, reason: &str) {
    let (_data, outcome, log) = upgrade(case);
    assert!(log.contains(reason), "{log}");
    assert_ne!(outcome.status, Some(0));
    assert_eq!(outcome.stdout, "");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_stored_object_whose_class_lost_its_base_is_refused() {
    let reason =
        "an object of class `square` was written as `shape`, from which it does not derive";
    assert_refused("drawing", reason);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn stored_relations_that_contradict_a_new_inverse_are_refused() {
    let reason = "`team::players` and `player::plays_for` are inverses, but disagree";
    assert_refused("league", reason);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_new_invariant_and_an_unused_initial_value_are_logged_until_the_state_is_written() {
    let (data, outcome, log) = upgrade("hall");
    assert_eq!(outcome.expect_status(0).stdout, "2\n");
    let (outcome, later) = run(AFTER, data.path(), "hall");
    assert_eq!(outcome.expect_status(0).stdout, "3\n");
    for warning in [
        "the new attribute `seats` of class `hall` is 0, empty or null in stored objects",
        "the invariant `guests <= seats` of class `hall` is new or changed",
    ] {
        assert_eq!(log.matches(warning).count(), 1, "{log}");
        assert!(!later.contains(warning), "{later}");
    }
}

#[test]
fn renamed_classes_and_compatible_data_open_without_warnings_in_both_directions() {
    let (data, outcome, log) = upgrade("harmless");
    assert_eq!(outcome.expect_status(0).stdout, "1 1 tea\n");
    assert!(!log.contains('`'), "{log}");
    let (outcome, _) = run(BEFORE, data.path(), "back");
    assert_eq!(outcome.expect_status(0).stdout, "tea\n");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn old_client_is_rejected_if_parameters_moved_but_served_if_names_changed() {
    let (before, after) = (build(BEFORE), build(AFTER));
    let hosts = start_hosts(&after, &[]);
    let call = |program: &Path| {
        let mut command = Command::new(program);
        command
            .arg("call")
            .env("CMSL_CLUSTER", hosts.address_list());
        cmsl_tests::run(command).expect_status(0).stdout
    };
    assert_eq!(call(&after), "ann>bob\n");
    let printed = call(&before);
    let expected = [
        "ann lee",
        "parameter `to` of `bank::transfer` has another position",
        "parameter `b` of `bank::rotate` has another position",
        "parameter `high` of `bank::bank` has another position",
        "an object of class `square` was written as `shape`",
        "tea",
        "sold out",
    ];
    assert_eq!(printed.lines().count(), expected.len(), "{printed}");
    for (line, expected) in printed.lines().zip(expected) {
        assert!(line.contains(expected), "{printed}");
    }
    hosts.wait_for_log(expected[1]);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn timers_are_restored_from_a_backup_into_an_edited_program() {
    let (before, after) = (build(BEFORE), build(AFTER));
    let command = |program: &Path, cluster: &str, words: &str| {
        let mut command = Command::new(program);
        command.args(words.split(' ')).env("CMSL_CLUSTER", cluster);
        command
    };
    let output = |command| cmsl_tests::run(command).expect_status(0).stdout;
    let mut hosts = Hosts::running(1, &before, &[]);
    let (cluster, folder) = (hosts.address_list(), tempfile::tempdir().unwrap());
    output(command(&before, &cluster, "alarm"));
    let waiting = Process::spawn(&mut command(&before, &cluster, "wait"));
    let shows = |text: &str| {
        let status = || Cmsl::new(["status", "--cluster", &cluster]).run().stdout;
        until(text, || status().contains(text).then_some(()));
    };
    // Abandoning a timer that never ends keeps the effects of the one before it.
    output(command(&before, &cluster, "jam"));
    let abandon = format!("kernel abandon s --data {}", hosts.data(0).display());
    until("the timer to be abandoned", || {
        let _ = cmsl_tests::run(command(&before, &cluster, &abandon));
        hosts
            .log(0)
            .contains("`void spin()` failed: server_failed: an operator")
            .then_some(())
    });
    assert_eq!(output(command(&before, &cluster, "count")), "1\n");
    shows("waiting calls: 1, timers: 2");
    let (file, data) = (folder.path().join("backup"), folder.path().join("data"));
    output(command(
        &before,
        &cluster,
        &format!("kernel backup {} --cluster {cluster}", file.display()),
    ));
    // A waiting call does not delay a host that is asked to stop.
    hosts.stop(&[0], Signal::TERM);
    drop(waiting);

    let options = format!("--data {} --listen {cluster}", data.display());
    output(command(
        &after,
        &cluster,
        &format!("kernel restore {} --name a {options}", file.display()),
    ));
    let mut start = command(
        &after,
        &cluster,
        &format!("kernel run {options} --with-parent"),
    );
    let mut host = Process::spawn_logged(&mut start, &folder.path().join("log"));
    host.wait_until_listening();
    assert_eq!(output(command(&after, &cluster, "alarm")), "0\n");
    until("a warning", || {
        host.log()
            .contains("the timer for `void snooze()` cannot run")
            .then_some(())
    });
    shows("waiting calls: 0, timers: 2");
}
