//! A simulated cluster must make steady progress with slow disks, and send few messages for rare calls.

use backed_up::program::client::{CODE, PROGRAM};
use backed_up::program::{self as bank, Objects};
use cmsl_runtime::client::Connector;
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::object::Context;
use cmsl_runtime::sim::{Cluster, Fault, Kind, Settings, run_script};
use cmsl_runtime::world;
use std::sync::mpsc;
use std::time::Duration;

include!(concat!(env!("OUT_DIR"), "/backed_up.rs"));

const SECOND: Duration = Duration::from_secs(1);
const HOSTS: [HostId; 3] = [HostId(0), HostId(1), HostId(2)];
const SERVERS: usize = 18;

/// Runs a script as a client of three hosts, and returns its result.
fn simulate<T: Send + 'static>(
    seed: u64,
    script: impl FnOnce(&Cluster, &mut Context<Objects>) -> T + Send + 'static,
) -> T {
    let settings = Settings {
        seed,
        machines: 3,
        balance_after: SECOND * 5,
        replace_after: SECOND * 600,
        sessions: None,
        reply_bytes: None,
        at_most: SECOND * 200,
    };
    let (sender, outcome) = mpsc::channel();
    let report = run_script(PROGRAM, settings, move |cluster| {
        for host in HOSTS {
            cluster.start_with_peers(host, 3);
        }
        world::sleep(SECOND * 2);
        let connector = Connector::new(HOSTS.map(Cluster::address).into());
        let mut cx = Context::of_main(CODE, &[], connector, 0).with_store();
        let _ = sender.send(script(&cluster, &mut cx));
    });
    assert_eq!(report.expect("threads can be started").found, None);
    outcome.try_recv().expect("the script has ended")
}

/// Delays each write of every host by `write`, and returns after 64 times that long.
fn slow_down(cluster: &Cluster, write: Duration) {
    // The fault delays each write by an eighth of its duration.
    let (kind, lasts) = (Kind::SlowDisk, write * 8);
    for _ in 0..8 {
        for host in HOSTS {
            cluster.inject(Fault { host, kind, lasts });
        }
        world::sleep(lasts + SECOND / 1000);
    }
}

/// Returns the number of servers that each host leads, and the total number of leader changes.
fn leaders(cluster: &Cluster) -> ([usize; 3], u64) {
    let mut servers = cluster.status().servers;
    servers.retain(|it| it.about.server != ServerId::DIRECTORY);
    let led_by = |host| servers.iter().filter(|it| it.leader == Some(host)).count();
    let changes = servers.iter().map(|it| it.leader_changes).sum();
    (HOSTS.map(led_by), changes)
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn returning_host_gets_its_share_of_leaders_in_few_handovers() {
    for (seed, write) in [(2, SECOND / 2), (3, SECOND * 2)] {
        let (led, changes) = simulate(seed, move |cluster, cx| {
            for name in 0..SERVERS {
                bank::create(name.to_string().into(), false, 0, cx).unwrap();
            }
            cluster.kill(HOSTS[2]);
            world::sleep(SECOND * 2);
            cluster.start(HOSTS[2]);
            world::sleep(SECOND * 2);
            let (_, before) = leaders(cluster);
            slow_down(cluster, write);
            let (led, after) = leaders(cluster);
            (led, after - before)
        });
        // A third of the servers must move. Some reach the third host by way of the second.
        assert!(
            led == [SERVERS / 3; 3] && changes <= 2 * SERVERS as u64 / 3,
            "writes of {write:?}: the hosts lead {led:?} after {changes} changes"
        );
    }
}

#[test]
fn register_is_not_unavailable_to_a_call_that_waits_for_earlier_ones() {
    let (outcome, took) = simulate(1, |cluster, cx| {
        bank::create_gauge(cx).unwrap();
        let (copy, began) = (cluster.clone(), cluster.elapsed());
        cluster.spawn(HostId(3), move || slow_down(&copy, SECOND / 2));
        let outcome = bank::raise_gauge(40, cx).map_err(|why| why.to_string());
        (outcome, cluster.elapsed() - began)
    });
    assert_eq!(outcome, Ok(()));
    assert!(took > SECOND * 10, "the last call outwaited no timeout");
}

#[test]
fn rare_calls_cause_few_heartbeats() {
    const CALLS: u64 = 100;
    for pause in [SECOND / 20, SECOND * 3 / 2] {
        let messages = simulate(1, move |cluster, cx| {
            bank::create("a".into(), false, 0, cx).unwrap();
            let mut servers = cluster
                .status()
                .servers
                .into_iter()
                .map(|it| it.about.server);
            let server = servers.find(|it| *it != ServerId::DIRECTORY).unwrap();
            world::sleep(SECOND * 20);
            let before = cluster.messages_of(server);
            for _ in 0..CALLS {
                bank::add("a".into(), 1, cx).unwrap();
                world::sleep(pause);
            }
            cluster.messages_of(server) - before
        });
        // A call takes two proposals and two votes. All heartbeats of one period are six messages.
        assert!(messages < CALLS * 6, "{messages} with pauses of {pause:?}");
    }
}

#[test]
fn move_of_a_server_that_rests_between_calls_ends_promptly() {
    for seed in 1..=5 {
        let calls = simulate(seed, |cluster, cx| {
            bank::create("a".into(), false, 0, cx).unwrap();
            let about = || {
                let mut servers = cluster.status().servers.into_iter().map(|it| it.about);
                servers.find(|it| it.server != ServerId::DIRECTORY).unwrap()
            };
            world::sleep(SECOND * 20);
            cluster.set_tolerance(about().server, 0, 1).unwrap();
            let mut calls = 0;
            while about().hosts.len() > 1 {
                bank::balance("a".into(), cx).unwrap();
                world::sleep(SECOND / 40);
                calls += 1;
            }
            calls
        });
        assert!(
            calls < 20,
            "seed {seed}: the move has outlasted {calls} calls"
        );
    }
}
