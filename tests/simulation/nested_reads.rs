//! Read-only calls between servers, which bypass both servers' logs. The scenarios are in `bugs.cmsl`.

use crate::bugs::{outage, replay, summary};

fn keep_their_order(seeds: &str) {
    let folder = tempfile::tempdir().unwrap();
    let line = format!("--seeds {seeds} --faults tolerated -- nested_reads");
    let summary = summary(folder.path(), &line);
    assert_eq!(summary["passed"], summary["runs"], "{summary:#}");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn reads_and_changes_keep_their_order() {
    keep_their_order("1..3");
}

#[test]
#[ignore = "takes long"]
fn reads_and_changes_keep_their_order_under_many_faults() {
    keep_their_order("4..100");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn read_of_an_unavailable_server_has_an_unknown_outcome_after_one_timeout() {
    let faults = outage(&[2, 3], "is cut off for 40.000000 s");
    let outcome = replay(&faults, "failed_read").expect_status(0);
    assert!(!outcome.stdout.contains("stopped"), "{}", outcome.stdout);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn accepted_read_is_not_executed_again() {
    let _ = replay("", "accepted_read").expect_status(0);
}
