//! A host whose gateway cannot start, and the checks of an orchestrator.

use crate::hosts::{ZOO, Zoo, assert_refused, succeeded};
use cmsl_harness::{Hosts, Process, Signal, until};
use serde_json::{Value, json};
use std::net::TcpListener;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Output};

fn command(zoo: &Zoo, host: usize, words: &str) -> Command {
    let mut command = Command::new(ZOO);
    command
        .arg("kernel")
        .args(words.split(' '))
        .arg("--data")
        .arg(zoo.hosts.data(host));
    command
}

fn run(zoo: &Zoo, host: usize, words: &str) -> Output {
    command(zoo, host, words).output().unwrap()
}

fn await_success(zoo: &Zoo, host: usize, words: &str) {
    until(words, || {
        run(zoo, host, words).status.success().then_some(())
    });
}

#[test]
fn member_runs_its_replicas_while_its_gateway_cannot_start() {
    let mut zoo = Zoo::with([ZOO; 3], "shelf");
    await_success(&zoo, 2, "status --serving");
    zoo.hosts.kill(2);
    let taken = TcpListener::bind(zoo.gateways[2]).unwrap();
    zoo.start_host(2, ZOO);
    await_success(&zoo, 2, "status --ready");
    assert_refused(run(&zoo, 2, "status --serving"), "gateway is down");
    assert!(zoo.operate("status").contains("gateway down: --gateway"));
    assert!(zoo.metrics_of(2).contains("\ncmsl_gateway_up 0\n"));
    drop(taken);
    await_success(&zoo, 2, "status --serving");
    assert_eq!(zoo.at(2, "GET /ready").repeat().status, 200);
    let metrics = zoo.metrics_of(2);
    assert!(metrics.contains("\ncmsl_gateway_up 1\n") && metrics.contains("{status=\"504\"} 0\n"));

    let own_port = format!("--gateway {}", zoo.hosts.addresses[2]);
    for (options, cause) in [
        (
            "--gateway 0 --gateway-cert none.pem --gateway-key none.pem",
            "none.pem",
        ),
        (&own_port, "in use"),
    ] {
        zoo.hosts.kill(2);
        let mut host = zoo.hosts.command(2, ZOO.as_ref());
        zoo.hosts.spawn(2, host.args(options.split(' ')));
        zoo.hosts.wait_until_listening(2);
        await_success(&zoo, 2, "status --ready");
        assert_refused(run(&zoo, 2, "status --serving"), cause);
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn checks_depend_on_other_hosts_only_after_a_start_and_before_a_stop() {
    let mut zoo = Zoo::with([ZOO; 3], "shelf");
    await_success(&zoo, 0, "status --serving");
    zoo.hosts.signal(1, Signal::STOP);
    assert_refused(run(&zoo, 1, "status --alive"), "does not answer");
    zoo.hosts.kill(1);
    zoo.hosts.kill(2);
    until("the loss of the quorum", || {
        (!run(&zoo, 0, "status --ready").status.success()).then_some(())
    });
    succeeded(run(&zoo, 0, "status --serving"));
    zoo.hosts.kill(0);
    zoo.start_host(0, ZOO);
    assert_refused(run(&zoo, 0, "status --serving"), "not available");
    succeeded(run(&zoo, 0, "status --alive"));

    zoo.start_host(1, ZOO);
    await_success(&zoo, 0, "status --serving");
    let mut prestop = waiting_prestop(&zoo, 0);
    zoo.start_host(2, ZOO);
    assert!(prestop.wait_for_exit().success());
}

/// Starts `prestop`, and returns once it waits for the third host.
fn waiting_prestop(zoo: &Zoo, host: usize) -> Process {
    prestop_waiting_for(zoo, host, 2, "prestop")
}

fn prestop_waiting_for(zoo: &Zoo, host: usize, other: usize, words: &str) -> Process {
    let log = zoo.hosts.folder.path().join(format!("prestop{host}"));
    let prestop = Process::spawn_logged(&mut command(zoo, host, words), &log);
    let reason = format!("until {} is back", Hosts::name(other));
    until("the wait", || prestop.log().contains(&reason).then_some(()));
    prestop
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn degraded_cluster_can_be_stopped_as_a_whole() {
    let mut zoo = Zoo::with([ZOO; 3], "shelf");
    (0..2).for_each(|host| await_success(&zoo, host, "status --serving"));
    zoo.hosts.kill(2);
    let mut cancelled = waiting_prestop(&zoo, 1);
    succeeded(run(&zoo, 1, "prestop --cancel"));
    assert!(cancelled.wait_for_exit().success());
    assert_refused(run(&zoo, 1, "prestop --cancel"), "no `prestop` is running");
    // A command that has been killed does not count, and does not report success.
    let mut killed = waiting_prestop(&zoo, 1);
    killed.signal(Signal::TERM);
    assert!(!killed.wait_for_exit().success());
    let mut first = waiting_prestop(&zoo, 0);
    let mut second = Process::spawn(&mut command(&zoo, 1, "prestop"));
    assert!(first.wait_for_exit().success());
    zoo.hosts.stop(&[0], Signal::TERM);
    assert!(second.wait_for_exit().success());
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn frozen_host_is_killed_once_the_wait_has_ended() {
    let mut zoo = Zoo::with([ZOO; 3], "shelf");
    (0..2).for_each(|host| await_success(&zoo, host, "status --serving"));
    zoo.hosts.kill(2);
    let mut waiting = prestop_waiting_for(&zoo, 0, 2, "prestop --kill-after 1");
    // Polls that find the server unavailable do not end the wait, if the other host only stalls.
    zoo.hosts.signal(1, Signal::STOP);
    until("the loss of the quorum", || {
        (!run(&zoo, 0, "status --ready").status.success()).then_some(())
    });
    zoo.hosts.signal(1, Signal::CONT);
    await_success(&zoo, 0, "status --ready");
    assert!(waiting.is_running());

    zoo.hosts.signal(0, Signal::STOP);
    assert!(waiting.wait_for_exit().success());
    let lock = std::fs::File::open(zoo.hosts.data(0).join("lock")).unwrap();
    until("the end of the host", || lock.try_lock().ok());
    succeeded(run(&zoo, 1, "status --alive"));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn host_that_is_stuck_before_it_opens_its_data_is_killed() {
    let folder = tempfile::tempdir().unwrap();
    // Opening a named pipe blocks until it has a writer.
    let mut mkfifo = Command::new("mkfifo");
    succeeded(mkfifo.arg("secret").current_dir(&folder).output().unwrap());
    let start = |words: &str| {
        let mut command = Command::new(ZOO);
        Process::spawn(command.args(words.split(' ')).current_dir(&folder))
    };
    let host = "kernel --name a --listen 127.0.0.1:0 --peers a=127.0.0.1:0 --secret-file secret";
    let mut stuck = start(&format!("{host} --data=./own"));
    let mut other = start(&format!("{host} --data other"));
    let mut prestop = start("kernel prestop --kill-after 1 --data own");
    assert!(prestop.wait_for_exit().success());
    assert_eq!(stuck.wait_for_exit().signal(), Some(Signal::KILL.as_raw()));
    assert!(other.is_running() && !folder.path().join("own").exists());
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn host_that_is_finishing_its_calls_counts_as_stopped() {
    let mut zoo = Zoo::with([ZOO; 3], "courier");
    (0..3).for_each(|host| await_success(&zoo, host, "status --serving"));
    let status: Value = serde_json::from_str(&zoo.operate("status --json")).unwrap();
    let mut servers = status["servers"].as_array().unwrap().iter();
    let courier = servers.find(|it| it["class"] == "courier").unwrap();
    let is_courier = |host: &usize| courier["replicas"][0]["host"] == Hosts::name(*host);
    let first = (0..3).find(is_courier).unwrap();
    let second = (first + 1) % 3;
    let post = |path: &str| {
        let request = zoo.at(second, &format!("POST /{path}"));
        request.json(json!({"message": "m"})).key(path)
    };
    post("farm::inbox/main/put").repeat().result();
    // The nested call waits until the inbox is empty, and so delays the shutdown.
    let call = post("courier/main/deliver").header("Prefer", "wait=300");
    let _waiting = call.start();
    zoo.await_waiting_calls(1);
    zoo.hosts.signal(first, Signal::TERM);
    let mut prestop = prestop_waiting_for(&zoo, second, first, "prestop");
    zoo.hosts.kill(first);
    zoo.start_host(first, ZOO);
    assert!(prestop.wait_for_exit().success());
}

/// A kubelet that restarts may kill the hook, and runs it again later.
#[test]
fn watchdog_of_an_interrupted_wait_spares_the_host() {
    let zoo = Zoo::with([ZOO; 3], "shelf");
    await_success(&zoo, 0, "status --serving");
    // Its input ends without a word, as it does when `prestop` is killed.
    succeeded(run(&zoo, 0, "prestop --kill-after 1 --watchdog"));
    succeeded(run(&zoo, 0, "status --alive"));
}

#[test]
fn hosts_export_the_time_of_the_last_whole_backup() {
    let mut zoo = Zoo::with([ZOO; 3], "shelf");
    let time = |zoo: &Zoo| {
        let metrics = zoo.metrics_of(1);
        metrics.lines().find_map(|it| {
            it.strip_prefix("cmsl_last_backup_timestamp_seconds ")?
                .parse::<u64>()
                .ok()
        })
    };
    let file = zoo.hosts.folder.path().join("backup");
    assert_eq!(until("cluster version 4", || time(&zoo)), 0);
    zoo.operate(&format!("backup {} --servers main", file.display()));
    zoo.operate("token later --allow *");
    assert_eq!(time(&zoo), Some(0));
    zoo.operate(&format!(
        "backup {}",
        file.with_extension("whole").display()
    ));
    let recorded = until("the time", || time(&zoo).filter(|it| *it > 0));
    zoo.operate("compact");
    zoo.hosts.kill(1);
    zoo.start_host(1, ZOO);
    until("the same time", || {
        (time(&zoo) == Some(recorded)).then_some(())
    });
}

#[test]
fn no_replica_of_any_protocol_is_available_without_a_quorum() {
    let mut zoo = Zoo::start();
    let available = |zoo: &Zoo, class: &str| {
        let metrics = zoo.metrics_of(0);
        let mut lines = metrics
            .lines()
            .filter(|it| it.starts_with("cmsl_available{") && it.contains(class));
        lines.any(|it| it.ends_with(" 1"))
    };
    until("the register", || available(&zoo, "panel").then_some(()));
    zoo.hosts.kill(1);
    zoo.hosts.kill(2);
    until("the loss", || {
        ["panel", "directory", "farm::"]
            .iter()
            .all(|it| !available(&zoo, it))
            .then_some(())
    });
}
