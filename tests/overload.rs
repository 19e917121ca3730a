//! A cluster recovers once an overload has ended. These tests have their own target and take turns,
//! because other tests would distort the measurements.

use cmsl_harness::{Hosts, Signal, until_within};
use cmsl_runtime::client::{Client, ServerSpec};
use cmsl_runtime::identity::{Replication, ServerId};
use cmsl_runtime::status;
use cmsl_tests::cluster::campaigns::slowness;
use cmsl_tests::cluster::harness::{APPEND, Cluster, call, ledger};
use cmsl_tests::{build, run};
use rustix::process::Pid;
use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};
use std::process::Command;
use std::sync::Mutex;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};
use std::{fs, thread};

const MINUTE: Duration = Duration::from_secs(60);

static ALONE: Mutex<()> = Mutex::new(());

#[test]
#[ignore = "takes long"]
fn throughput_recovers_after_an_overload() {
    let _alone = ALONE.lock();
    let (lasts, again_within) = (Duration::from_secs(3), Duration::from_secs(30));
    let reached = slowness::overload(1, lasts, again_within);
    eprintln!("{reached}");
}

/// Runs `work` while three hosts share one core, and are paused for two thirds of the time.
fn on_a_third_of_a_core(cluster: &Hosts, work: impl FnOnce()) {
    let mut core = CpuSet::new();
    core.set(sched_getcpu());
    for host in 0..3 {
        for task in fs::read_dir(format!("/proc/{}/task", cluster.pid(host))).unwrap() {
            let id = task.unwrap().file_name().to_str().unwrap().parse().unwrap();
            // The thread may have ended.
            let _ = sched_setaffinity(Pid::from_raw(id), &core);
        }
    }
    thread::scope(|scope| {
        let (_working, done) = channel::<()>();
        scope.spawn(move || {
            while done.recv_timeout(Duration::from_millis(10)) == Err(RecvTimeoutError::Timeout) {
                (0..3).for_each(|host| cluster.signal(host, Signal::STOP));
                thread::sleep(Duration::from_millis(20));
                (0..3).for_each(|host| cluster.signal(host, Signal::CONT));
            }
        });
        work();
    });
}

/// Waits until all replicas are quiet and have no timers. Returns the number of leader changes.
fn await_quiet(cluster: &Hosts, patience: Duration) -> u64 {
    until_within(patience, "quiet servers", || {
        thread::sleep(Duration::from_secs(2));
        let mut views = status::ask(&cluster.addresses).ok()?.servers;
        views.retain(|view| view.about.server != ServerId::DIRECTORY);
        let is_quiet = |view: &status::ServerView| {
            view.replicas.len() == view.about.hosts.len()
                && view
                    .replicas
                    .iter()
                    .all(|(_, it)| it.is_quiet && it.timers == 0)
        };
        let changes = views.iter().map(|view| view.leader_changes).sum();
        (!views.is_empty() && views.iter().all(is_quiet)).then_some(changes)
    })
}

/// Calls all servers at once. Returns the number of calls that succeeded.
fn call_all(client: &mut Client, servers: &[ServerId]) -> usize {
    let invoke = |server: &ServerId| client.invoke(*server, APPEND, &[0; 8]).unwrap();
    let tickets: Vec<_> = servers.iter().map(invoke).collect();
    let replies = tickets.into_iter().map(|ticket| client.reply(ticket));
    replies.flatten().count()
}

fn thousand_busy_servers_recover(protocol: Replication) {
    let _alone = ALONE.lock();
    let cluster = Cluster::start(3);
    cluster.wait_until_connected();
    let (mut client, mut servers) = (cluster.client(), Vec::new());
    let spec = ServerSpec {
        count: 25,
        protocol,
        ..ledger(3)
    };
    while servers.len() < 1000 {
        servers.extend(client.create(&spec).unwrap());
        thread::sleep(Duration::from_millis(400));
    }
    let before = await_quiet(&cluster, MINUTE);
    on_a_third_of_a_core(&cluster, || {
        let (began, mut calls) = (Instant::now(), 0);
        while began.elapsed() < Duration::from_secs(10) {
            calls += call_all(&mut client, &servers);
        }
        eprintln!("{protocol:?}: {calls} calls in {:.1?}", began.elapsed());
        let ended = Instant::now();
        for server in servers.iter().step_by(servers.len() / 10) {
            until_within(Duration::from_secs(30), "an answer", || {
                call(&mut client, *server, APPEND, &[0; 8]).ok()
            });
        }
        eprintln!("ten more calls took {:.1?}", ended.elapsed());
        let changes = await_quiet(&cluster, MINUTE) - before;
        eprintln!(
            "quiet after {:.1?}, {changes} leader changes",
            ended.elapsed()
        );
    });
}

#[test]
#[ignore = "takes long"]
fn thousand_executive_servers_recover_on_a_third_of_a_core() {
    thousand_busy_servers_recover(Replication::Executive);
}

#[test]
#[ignore = "takes long"]
fn thousand_logical_servers_recover_on_a_third_of_a_core() {
    thousand_busy_servers_recover(Replication::Logical);
}

#[test]
#[ignore = "takes long"]
fn timers_that_are_overdue_at_a_restart_all_run() {
    let _alone = ALONE.lock();
    let program = build("tests/cluster/alarms.cmsl");
    let mut hosts = Hosts::running(3, &program, &[]);
    let mut main = Command::new(&program);
    main.env("CMSL_CLUSTER", hosts.address_list());
    let _ = run(main).expect_status(0);
    hosts.kill_all();
    thread::sleep(Duration::from_secs(30));
    hosts.start_all(&program);
    (0..3).for_each(|host| hosts.wait_until_listening(host));
    let began = Instant::now();
    // Unlike `cluster-program`, this program is never optimised, which makes the hosts far slower still.
    on_a_third_of_a_core(&hosts, || _ = await_quiet(&hosts, 5 * MINUTE));
    eprintln!("all timers had run after {:.1?}", began.elapsed());
}
