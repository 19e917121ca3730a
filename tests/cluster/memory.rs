//! Hosts that run low on memory refuse growth, and keep serving.

use crate::compiled::CompiledCluster;
use cmsl_harness::{Signal, until};
use cmsl_runtime::identity::HostId;
use cmsl_tests::{build, run};
use std::path::PathBuf;
use std::sync::LazyLock;

const LIMIT: &str = "CMSL_MEMORY_MIB";
const RESERVE: &str = "CMSL_MEMORY_RESERVE_MIB";

static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| build("tests/cluster/memory.cmsl"));

/// Starts three hosts and the servers. Only the last host has a limit.
fn cluster() -> CompiledCluster {
    let mut hosts = CompiledCluster::prepare(3);
    hosts.variables[2].push((LIMIT, "64".to_owned()));
    hosts.start_all(&PROGRAM);
    until("the latest cluster version", || {
        let answers = hosts.status().answered;
        let upgraded = answers
            .iter()
            .filter(|it| it.1.versions.active == it.1.versions.supported);
        (upgraded.count() == 3).then_some(())
    });
    assert_eq!(says(&hosts, "set-up"), "");
    hosts
}

fn says(hosts: &CompiledCluster, words: &str) -> String {
    let outcome = run(hosts.client_of(&PROGRAM, words)).expect_status(0);
    outcome.stdout.trim_end().to_owned()
}

#[track_caller]
fn assert_refused(hosts: &CompiledCluster, words: &str) {
    let said = says(hosts, words);
    assert!(said.contains(" is short of memory"), "{words}: {said}");
}

fn restart_with_reserve(hosts: &mut CompiledCluster, mib: &str) {
    hosts.stop(&[0, 1, 2], Signal::TERM);
    hosts.set_variable(LIMIT, "64");
    hosts.set_variable(RESERVE, mib);
    hosts.start_all(&PROGRAM);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn server_stops_growing_for_its_smallest_host_and_grows_again_after_shrinking() {
    let mut hosts = cluster();
    let refusal = says(&hosts, "fill");
    assert!(refusal.contains("host3 is short of memory"), "{refusal}");
    hosts.wait_for_log("memory is nearly full");
    let size = says(&hosts, "size");
    let server = hosts.view("heap").about.server;
    until("the size in the status", || {
        let bytes = hosts.status().state_bytes(HostId(2), server)?;
        ((bytes >> 18).to_string() == size).then_some(())
    });
    let backup = format!("backup {}.backup", hosts.data(0).display());
    let _ = hosts.operate(&PROGRAM, &backup).expect_status(0);
    hosts.kill_all();
    hosts.start_all(&PROGRAM);
    assert_eq!(says(&hosts, "size"), size);
    hosts.wait_until_listening(2);
    assert_refused(&hosts, "fill");
    assert_eq!(says(&hosts, "clear"), "");
    until("growth", || says(&hosts, "grow").is_empty().then_some(()));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn many_small_servers_share_the_limit() {
    assert_refused(&cluster(), "many");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn every_way_to_grow_is_refused_until_the_operator_removes_the_reserve() {
    let mut hosts = cluster();
    assert_eq!(says(&hosts, "grow") + &says(&hosts, "remind"), "");
    restart_with_reserve(&mut hosts, "1000");
    for words in [
        "grow",
        "nested",
        "woken",
        "remind",
        "repack-larger",
        "create",
        "clear logical",
        "nested logical",
        "put",
    ] {
        assert_refused(&hosts, words);
    }
    for (words, expected) in [
        ("overwrite", ""),
        ("repack", ""),
        ("size", "1"),
        ("size logical", "0"),
        ("get", "0"),
        ("clear", ""),
        ("later", ""),
    ] {
        assert_eq!(says(&hosts, words), expected, "{words}");
    }
    hosts.wait_for_log("heap::grow was rolled back");
    assert_eq!(says(&hosts, "size"), "0");

    restart_with_reserve(&mut hosts, "0");
    until("the refused timer", || {
        (says(&hosts, "size") == "1").then_some(())
    });
    assert_eq!(says(&hosts, "clear logical") + &says(&hosts, "put"), "");
}
