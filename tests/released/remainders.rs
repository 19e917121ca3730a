//! A corrected result begins at the same log entry on every replica, and earlier entries replay as in
//! the last release.

use crate::depot::{Model, status};
use crate::upgrade::{built_by_release, kernel};
use cmsl_harness::{Hosts, Signal, until};
use cmsl_tests::build;
use std::path::Path;

const SOURCE: &str = "tests/released/remainders";

/// Checks the results that every server has stored, after the action.
fn assert_results(model: Model, program: &Path, hosts: &Hosts, action: &str, expected: &str) {
    let results = model.client(program, hosts, action);
    let servers = if model == Model::Crash { 3 } else { 1 };
    assert_eq!(results, format!("{expected}\n").repeat(servers));
    assert!(!hosts.logs().contains("diverge"), "{}", hosts.logs());
}

fn await_version_4(program: &Path, hosts: &Hosts) {
    until("the new version", || {
        (status(program, hosts)?["cluster_version"].as_u64()? >= 4).then_some(())
    });
}

#[test]
#[ignore = "builds the last release"]
fn replicas_of_two_releases_agree() {
    let (model, old, new) = (Model::Crash, built_by_release(SOURCE), build(SOURCE));
    let mut hosts = Hosts::running(3, &old, &[("CMSL_FINALIZE_SECONDS", "never")]);
    model.client(&old, &hosts, "create");
    let mut expected = Vec::new();
    for host in 0..3 {
        hosts.kill(host);
        hosts.start(host, &new);
        expected.push(false);
        assert_results(model, &old, &hosts, "compute", &format!("{expected:?}"));
    }
    until("the end of the upgrade", || {
        (kernel(&new, &["finalize"], &hosts.data(0)).status == Some(0)).then_some(())
    });
    await_version_4(&new, &hosts);
    let expected = "[false, false, false, true]";
    assert_results(model, &new, &hosts, "compute", expected);
    // The hosts have no time for a snapshot, so they replay their logs.
    hosts.kill_all();
    hosts.start_all(&new);
    assert_results(model, &new, &hosts, "read", expected);
}

#[test]
#[ignore = "builds the last release"]
fn byzantine_server_of_the_last_release_is_corrected_when_the_cluster_finalizes() {
    let (model, old, new) = (Model::Byzantine, built_by_release(SOURCE), build(SOURCE));
    let mut hosts = Hosts::byzantine_of(7, &old, &[]);
    model.client(&old, &hosts, "create");
    assert_results(model, &old, &hosts, "compute", "[false]");
    hosts.operate(
        &old,
        &format!("configure --program {} --key", new.display()),
    );
    for host in 0..7 {
        hosts.stop(&[host], Signal::TERM);
        hosts.run(host, &new);
    }
    assert_results(model, &new, &hosts, "compute", "[false, false]");
    hosts.operate(&new, "finalize --key");
    await_version_4(&new, &hosts);
    // The replicas first have to agree on the tick that records the version.
    let stored = until("a right result", || {
        let results = model.client(&new, &hosts, "compute");
        results.ends_with("true]\n").then_some(results)
    });
    assert!(stored.starts_with("[false, false, "), "{stored}");
    hosts.kill_all();
    (0..7).for_each(|host| hosts.run(host, &new));
    assert_results(model, &new, &hosts, "read", stored.trim_end());
}

/// The order of an enum is part of the generated code, so the correction counts as an edit of the program.
#[test]
#[ignore = "builds the last release"]
fn calls_with_a_misordered_enum_are_not_replayed_in_the_corrected_order() {
    let source = "tests/released/ranks";
    let (model, old, new) = (Model::Crash, built_by_release(source), build(source));
    let mut hosts = Hosts::running(3, &old, &[]);
    model.client(&old, &hosts, "create");
    assert_results(model, &old, &hosts, "compute", "[false]");
    hosts.kill_all();
    hosts.start_all(&new);
    until("a refusal to replay the call", || {
        hosts.logs().contains("different version").then_some(())
    });
    hosts.kill_all();
    hosts.start_all(&old);
    assert_results(model, &old, &hosts, "read", "[false]");
    hosts.stop(&[0, 1, 2], Signal::TERM);
    hosts.start_all(&new);
    assert_results(model, &new, &hosts, "compute", "[false, true]");
}
