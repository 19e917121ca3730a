//! An upgrade leaves no server stuck, and an operator can abandon a method that would block a
//! server forever.

use crate::compiled::{CompiledCluster, EDITED, ORIGINAL, PROTOCOLS, output_of};
use cmsl_harness::until;
use cmsl_tests::Cmsl;
use rustix::process::Signal;

const ALL: [usize; 3] = [0, 1, 2];

/// The upgraded host has never reached the third host, so it sees one host with each program.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_new_program_on_one_host_of_three_executes_nothing() {
    let mut hosts = CompiledCluster::with_servers("executive");
    assert_eq!(hosts.says("add"), "1");
    hosts.kill_all();
    hosts.start(0, &EDITED);
    for count in 2..8 {
        hosts.start(2, &ORIGINAL);
        assert_eq!(hosts.says("add"), count.to_string());
        assert_eq!(hosts.leader("counter"), 2);
        hosts.stop(&[2], Signal::KILL);
    }
    hosts.stop(&[0], Signal::KILL);
    hosts.start_all(&ORIGINAL);
    assert_eq!(hosts.says("add"), "8");
}

/// Kills all hosts in the middle of `relay::forward`, and starts the edited program.
fn interrupted_and_edited() -> CompiledCluster {
    let mut hosts = CompiledCluster::with_servers("executive");
    let client = hosts.begin("forward 2");
    hosts.await_output("get", "1");
    hosts.kill_all();
    drop(client);
    hosts.start_all(&EDITED);
    assert_eq!(hosts.says("add"), "2");
    hosts.wait_for_log("a method was interrupted");
    hosts
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_host_with_the_old_program_starts_and_completes_its_interrupted_method() {
    let mut hosts = interrupted_and_edited();
    // A restarting host may not know that its last command is committed. Call `add` twice, so that
    // it knows at least the first call to be committed.
    assert_eq!(hosts.says("add"), "3");
    assert_eq!(hosts.says("add"), "4");
    hosts.stop(&[0], Signal::TERM);
    hosts.start(0, &ORIGINAL);
    hosts.await_output("forwarded", "1");
    assert_eq!(hosts.says("get"), "5");
}

#[test]
fn a_host_with_the_old_program_starts_and_replays_its_logical_log() {
    let mut hosts = CompiledCluster::with_servers("mixed");
    assert_eq!(hosts.says("forward 0"), "executed");
    let member = usize::from(hosts.view("relay").about.hosts[0].0);
    hosts.kill_all();
    hosts.start_all(&EDITED);
    for count in 3..6 {
        assert_eq!(hosts.says("add"), count.to_string());
    }
    hosts.wait_for_log("this replica is waiting");
    hosts.stop(&[member], Signal::TERM);
    hosts.start(member, &ORIGINAL);
    assert_eq!(hosts.says("forward 0"), "executed");
    assert_eq!(hosts.says("forwarded"), "2");
    assert_eq!(hosts.says("get"), "7");
}

#[test]
fn an_operator_abandons_an_interrupted_method() {
    let hosts = interrupted_and_edited();
    let abandoned = hosts.operate(&EDITED, "abandon relay").expect_status(0);
    assert!(abandoned.stdout.contains("forward"), "{}", abandoned.stdout);
    assert_eq!(hosts.says("forwarded"), "0");
    assert_eq!(hosts.says("forward 0"), "executed");
    assert_eq!(hosts.says("get"), "4");
    let refused = hosts.operate(&EDITED, "abandon relay").expect_status(125);
    assert!(
        refused.stderr.contains("no running or interrupted method"),
        "{}",
        refused.stderr
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn an_operator_abandons_an_endless_method() {
    for protocol in PROTOCOLS {
        let mut hosts = CompiledCluster::with_servers(protocol);
        for (class, word) in [("counter", "spin"), ("relay", "relay-spin")] {
            let client = hosts.begin(word);
            hosts.await_method(class, "spin");
            if class == "relay" {
                hosts.await_output("get", "1");
            }
            hosts.abandon(&ORIGINAL, class);
            let said = output_of(client);
            assert!(said.contains("abandoned"), "{protocol}: {said}");
        }
        assert_eq!(hosts.says("forward 0"), "executed", "{protocol}");
        // A replay skips the abandoned methods.
        hosts.kill_all();
        hosts.start_all(&ORIGINAL);
        assert_eq!(hosts.says("forward 0"), "executed", "{protocol}");
        assert_eq!(hosts.says("get"), "5", "{protocol}");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn backup_and_verify_name_an_endless_method() {
    for protocol in PROTOCOLS {
        let hosts = CompiledCluster::with_servers(protocol);
        let folder = tempfile::tempdir().unwrap();
        let backup = format!("backup {}", folder.path().join("saved").display());
        let _client = hosts.begin("relay-spin");
        hosts.await_output("get", "1");
        let operate = |words: &str, status| hosts.operate(&ORIGINAL, words).expect_status(status);
        let said = operate("verify --wait 3", 125).stderr;
        let cause = "relay \"relay\" (server 2), which is blocked by the method spin";
        for part in [cause, "`kernel abandon 2`", "--except 2"] {
            assert!(said.contains(part), "{protocol}: {said}");
        }
        let said = operate(&backup, 0).stderr;
        assert!(
            said.contains("relay \"relay\" (server 2) was in the method spin"),
            "{protocol}: {said}"
        );
        let said = operate(&format!("{backup} --except 2"), 0).stdout;
        assert!(said.contains("backed up 1 server "), "{protocol}: {said}");
        hosts.abandon(&ORIGINAL, "2");
        let said = operate(&backup, 0).stdout;
        assert!(said.contains("backed up 2 servers"), "{protocol}: {said}");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_backup_advises_abandoning_the_last_method_of_a_chain() {
    // Only a cluster of version 3 makes a backup wait for a method.
    let mut hosts = CompiledCluster::prepare(3);
    hosts.set_variable("CMSL_FINALIZE_SECONDS", "never");
    hosts.start_and_create("executive");
    let _endless = hosts.begin("spin");
    hosts.await_method("counter", "spin");
    let _caller = hosts.begin("forward 0");
    hosts.await_method("relay", "forward");
    let file = hosts.data(0).with_extension("backup");
    let backup = format!("backup {} --servers relay --wait 6", file.display());
    let said = hosts.operate(&ORIGINAL, &backup).expect_status(125).stderr;
    assert!(said.contains("`kernel abandon 1`"), "{said}");
}

#[test]
fn an_operator_abandons_an_endless_constructor() {
    let hosts = CompiledCluster::with_servers("executive");
    let client = hosts.begin("unborn third");
    until("the constructor", || {
        let mut replicas = hosts
            .status()
            .servers
            .into_iter()
            .flat_map(|it| it.replicas);
        replicas.find_map(|(_, it)| it.running)
    });
    hosts.abandon(&ORIGINAL, "third");
    assert!(output_of(client).starts_with("raised"));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn an_abandoned_logical_timer_leaves_time_for_a_backup_and_an_upgrade() {
    let mut hosts = CompiledCluster::with_servers("logical");
    assert_eq!(hosts.says("jam"), "");
    hosts.await_method("relay", "timer ring");
    hosts.abandon(&ORIGINAL, "relay");
    let _ = hosts.operate(&ORIGINAL, "verify").expect_status(0);
    assert_eq!(hosts.says("forwarded"), "0");
    hosts.stop(&ALL, Signal::TERM);
    hosts.start_all(&EDITED);
    hosts.await_output("forwarded", "1");
}

#[test]
fn an_endless_logical_method_is_abandoned_after_a_restart() {
    let mut hosts = CompiledCluster::with_servers("logical");
    let client = hosts.begin("spin");
    hosts.await_method("counter", "spin");
    hosts.kill_all();
    drop(client);
    hosts.start_all(&ORIGINAL);
    hosts.await_method("counter", "spin");
    hosts.abandon(&ORIGINAL, "counter");
    assert_eq!(hosts.says("add"), "1");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn hosts_that_all_get_sigterm_let_a_nested_call_finish() {
    for protocol in PROTOCOLS {
        let mut hosts = CompiledCluster::with_servers(protocol);
        let client = hosts.begin("forward 1");
        hosts.await_output("get", "1");
        hosts.stop(&ALL, Signal::TERM);
        assert_eq!(output_of(client), "executed", "{protocol}");
        hosts.start_all(&EDITED);
        assert_eq!(hosts.says("forwarded"), "1", "{protocol}");
        assert_eq!(hosts.says("get"), "2", "{protocol}");
    }
}

/// The last host with the old program is the last member of both logical servers.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn the_last_member_of_caller_and_callee_finishes_its_method_at_sigterm() {
    let mut hosts = CompiledCluster::with_servers("logical");
    let members = |hosts: &CompiledCluster, class: &str| -> Vec<usize> {
        let replicas = hosts.view(class).replicas.into_iter();
        let members = replicas.filter(|(_, replica)| replica.leads);
        members.map(|(host, _)| usize::from(host.0)).collect()
    };
    let last = until("member of both", || {
        let callers = members(&hosts, "relay");
        let mut callees = members(&hosts, "counter").into_iter();
        callees.find(|host| callers.contains(host))
    });
    for host in ALL.into_iter().filter(|host| *host != last) {
        hosts.stop(&[host], Signal::TERM);
        hosts.start(host, &EDITED);
        assert_eq!(hosts.says("forwarded"), "0");
    }
    let client = hosts.begin("forward 1");
    hosts.await_output("get", "1");
    hosts.stop(&[last], Signal::TERM);
    hosts.start(last, &EDITED);
    assert_eq!(output_of(client), "executed");
    assert_eq!(hosts.says("forwarded"), "1");
}

#[test]
fn a_host_that_drains_lets_others_lead_its_idle_servers() {
    let mut hosts = CompiledCluster::with_servers("executive");
    let client = hosts.begin("relay-spin");
    hosts.await_output("get", "1");
    let draining = hosts.view("relay").leader;
    let idle = (0..100).map(|number| format!("idle{number}")).find(|name| {
        assert_eq!(hosts.says(&format!("another {name}")), "");
        let mut servers = hosts.status().servers.into_iter();
        servers.any(|view| view.about.name.as_ref() == Some(name) && view.leader == draining)
    });
    let (idle, draining) = (idle.unwrap(), usize::from(draining.unwrap().0));
    hosts.signal(draining, Signal::TERM);
    until("another leader", || {
        let mut servers = hosts.status().servers.into_iter();
        let leader = servers
            .find(|view| view.about.name.as_ref() == Some(&idle))?
            .leader?;
        (usize::from(leader.0) != draining).then_some(())
    });
    assert_eq!(hosts.says(&format!("forward-at {idle}")), "executed");
    let log = hosts.log(draining);
    assert!(
        !log.contains("stopping although"),
        "the drain timed out too early: {log}"
    );
    hosts.kill_all();
    drop(client);
}

/// The method runs for longer than `cmsl run` would wait for its hosts to stop if their data
/// folders were temporary.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_run_that_keeps_its_data_lets_a_nested_call_finish() {
    let folder = tempfile::tempdir().unwrap();
    let run = |program: &std::path::Path, words: &str| {
        let command = Cmsl::new(["run", "--hosts", "3", "--data"]);
        let command = command.arg(folder.path()).arg(program).arg("--");
        words
            .split(' ')
            .fold(command, Cmsl::arg)
            .run()
            .expect_status(0)
    };
    let _ = run(&ORIGINAL, "create executive");
    let _ = run(&ORIGINAL, "leave 6");
    assert_eq!(run(&EDITED, "forwarded").stdout, "1\n");
}
