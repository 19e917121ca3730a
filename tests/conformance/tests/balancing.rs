//! Leaders must spread over the hosts without moving back and forth, however long a handover takes.

use backed_up::program::client::{CODE, PROGRAM};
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

/// Returns the number of servers that each host leads, and the total number of leader changes.
fn leaders(cluster: &Cluster) -> ([usize; 3], u64) {
    let mut servers = cluster.status().servers;
    servers.retain(|it| it.about.server != ServerId::DIRECTORY);
    let led_by = |host| servers.iter().filter(|it| it.leader == Some(host)).count();
    let changes = servers.iter().map(|it| it.leader_changes).sum();
    (HOSTS.map(led_by), changes)
}

/// Lets a host return to a cluster in which each write takes `write`. Returns [`leaders`] for the time since.
fn rebalance(cluster: &Cluster, write: Duration) -> ([usize; 3], u64) {
    for host in HOSTS {
        cluster.start_with_peers(host, 3);
    }
    world::sleep(SECOND * 2);
    let connector = Connector::new(HOSTS.map(Cluster::address).into());
    let mut cx = Context::of_main(CODE, &[], connector, 0).with_store();
    for name in 0..SERVERS {
        backed_up::program::create(name.to_string().into(), false, 0, &mut cx)
            .expect("all hosts are up");
    }
    cluster.kill(HOSTS[2]);
    world::sleep(SECOND * 2);
    cluster.start(HOSTS[2]);
    world::sleep(SECOND * 2);
    let ((.., before), began) = (leaders(cluster), cluster.elapsed());
    while cluster.elapsed() < began + write * 60 {
        // The fault delays each write by an eighth of its duration.
        let (kind, lasts) = (Kind::SlowDisk, write * 8);
        for host in HOSTS {
            cluster.inject(Fault { host, kind, lasts });
        }
        world::sleep(lasts + SECOND / 1000);
    }
    let (led, after) = leaders(cluster);
    (led, after - before)
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn leaders_come_to_rest_on_slow_disks() {
    for (seed, write) in [(2, SECOND / 2), (3, SECOND * 2)] {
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
        let script = move |cluster| sender.send(rebalance(&cluster, write)).unwrap();
        assert_eq!(run_script(PROGRAM, settings, script).unwrap().found, None);
        let (led, changes) = outcome.try_recv().unwrap();
        // A third of the servers must move. Some reach the third host by way of the second.
        assert!(
            led == [SERVERS / 3; 3] && changes <= 2 * SERVERS as u64 / 3,
            "writes of {write:?}: the hosts lead {led:?} after {changes} changes"
        );
    }
}
