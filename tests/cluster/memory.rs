//! Hosts that run low on memory refuse growth, and keep serving.

use crate::compiled::CompiledCluster;
use crate::harness::{APPEND, Cluster, call, ledger};
use crate::members::{invite, output, start_host};
use cmsl_harness::{Signal, free_addresses, until};
use cmsl_runtime::client::ServerSpec;
use cmsl_runtime::identity::{HostId, Replication};
use cmsl_runtime::status;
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
        "add-blob",
        "write-blob",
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
        ("remove-blob", ""),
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

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn timer_of_a_class_that_calls_servers_waits_for_memory() {
    let mut hosts = cluster();
    restart_with_reserve(&mut hosts, "1000");
    assert_eq!(says(&hosts, "note"), "");
    hosts.wait_for_log("the timer for `");
    assert_eq!(says(&hosts, "notes"), "0");
    restart_with_reserve(&mut hosts, "0");
    until("the timer", || (says(&hosts, "notes") == "1").then_some(()));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn method_that_all_replicas_run_is_suspended_before_it_exhausts_the_memory() {
    let mut hosts = cluster();
    restart_with_reserve(&mut hosts, "8");
    let mut client = cmsl_harness::Process::spawn(&mut hosts.client_of(&PROGRAM, "hoard logical"));
    hosts.wait_for_log("is suspended");
    assert_eq!(says(&hosts, "size"), "0");
    hosts.abandon(&PROGRAM, "logical");
    assert!(!client.wait_for_exit().success());
    assert_eq!(says(&hosts, "size logical"), "0");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn replicas_move_only_to_a_host_with_memory_for_them() {
    let cluster = Cluster::start(3);
    cluster.wait_until_connected();
    let mut client = cluster.client();
    for protocol in [Replication::Executive, Replication::Logical] {
        let spec = ServerSpec {
            protocol,
            ..ledger(3)
        };
        let server = client.create(&spec).unwrap()[0];
        call(&mut client, server, APPEND, &[0; 8]).unwrap();
    }
    let at = |name| cluster.folder.path().join(name);
    let file = invite(&cluster.data(0), &["new"], at("new.join"));
    let address = free_addresses(1)[0];
    let how = ["join", file.to_str().unwrap(), "--memory-mib", "2"];
    let small = start_host(&how, &at("new"), address);
    let moved = || {
        let views = status::ask(&cluster.addresses).ok()?.servers.split_off(1);
        Some(
            views
                .iter()
                .filter(|it| it.about.hosts.contains(&HostId(3)))
                .count(),
        )
    };
    let data = cluster.data(0);
    for words in [&["finalize"][..], &["remove", "host3"]] {
        let words = [words, &["--data", data.to_str().unwrap()]].concat();
        until(words[0], || output(&words).status.success().then_some(()));
    }
    cluster.wait_for_log("no host has the memory");
    assert_eq!(until("status", moved), 0);
    drop(small);
    let _large = start_host(&["run"], &at("new"), address);
    until("the moves", || moved().filter(|count| *count == 2));
}
