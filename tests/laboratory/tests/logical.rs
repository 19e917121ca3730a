//! Tests of `protocol logical`: some random seeds, the example traces that define the protocol, and
//! the cases that seeds do not cover (diverging results, different builds, and the loss of all
//! members).

use std::time::Duration;

use cmsl_laboratory::logical::{Cluster, Counters, Setup, run};
use cmsl_laboratory::{Answer, Call, Unsynced};
use cmsl_runtime::protocol::multicast::Storage;
use cmsl_runtime::protocol::{Bytes, LogIndex, Refusal};
use cmsl_runtime::wire::Wire;

const SEEDS: u64 = 40;

/// Returns a cluster whose hosts have exchanged heartbeats, at a time between two heartbeats.
fn cluster(hosts: usize, members: usize, storage: Storage) -> Cluster {
    let mut cluster = Cluster::new(Setup::calm(hosts, members, storage), 1);
    cluster.pass(120);
    cluster
}

/// Formats a host's delivered batches, each as its log index, its session in hexadecimal, and its
/// stamp.
fn delivered(cluster: &Cluster, host: usize) -> String {
    let history = cluster.hosts[host]
        .replica
        .protocol
        .as_ref()
        .unwrap()
        .history();
    let mut all: Vec<String> = history
        .map(|(number, batch)| {
            format!("{number}={:x}{}", batch.requests[0].id.session, batch.stamp)
        })
        .collect();
    all.reverse();
    all.join(" ")
}

fn members(cluster: &Cluster) -> Vec<u16> {
    let mut members: Vec<u16> = cluster
        .group()
        .active
        .replica_ids()
        .map(|replica_id| replica_id.0)
        .collect();
    members.sort_unstable();
    members
}

/// Deposits 1 through a host. Returns the new balance if the host replies within 10 ms.
fn deposit(cluster: &mut Cluster, host: usize, session: u128) -> Option<i64> {
    cluster.request(host, session, Call::Deposit(0, 1));
    cluster.pass(10);
    match cluster.outcome(session)? {
        Ok(Answer::Balance(balance)) => Some(balance),
        _ => None,
    }
}

fn start_build(cluster: &mut Cluster, host: usize, build: u64) {
    assert!(!cluster.hosts[host].is_up, "host {host} has not stopped");
    cluster.hosts[host].build = build;
    cluster.start(host);
}

fn waits_for_build(cluster: &Cluster, host: usize) -> bool {
    cluster.hosts[host].status().unwrap().needs_other_build
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn seeds_cover_all_kinds_of_fault_without_a_violation() {
    let mut all = Counters::default();
    for seed in 0..SEEDS {
        let report = run(seed);
        assert_eq!(report.violation, None, "seed {seed}");
        assert!(report.counters.of("cuts") > 0, "seed {seed}");
        assert!(report.counters.of("wrong suspicions") > 0, "seed {seed}");
        all.add(&report.counters);
    }
    for kind in [
        "crashes",
        "disks lost",
        "disks replaced by copies",
        "draws",
        "ends with lost writes",
        "orderly stops",
        "pauses",
        "reads answered",
        "replicas closed",
        "snapshots installed",
        "stalled disks",
    ] {
        assert!(all.of(kind) > 0, "no {kind}:\n{all}");
    }
}

#[test]
fn same_seed_gives_the_same_run() {
    assert_eq!(run(1), run(1));
}

#[test]
fn delivery_waits_for_a_missing_message_with_a_smaller_stamp() {
    let mut cluster = cluster(3, 3, Storage::Volatile);
    cluster.network.cut(0, 2);
    cluster.request(0, 0xa, Call::Deposit(0, 1));
    cluster.network.repair();
    cluster.request(1, 0xb, Call::Deposit(0, 1));
    cluster.pass(2);
    (0..3).for_each(|host| assert_eq!(delivered(&cluster, host), ""));
    // A replica requests a missing message 2 ms after it detects the gap.
    cluster.pass(1);
    (0..3).for_each(|host| assert_eq!(delivered(&cluster, host), "1=a(1,0) 2=b(1,1)"));
    assert_eq!(deposit(&mut cluster, 2, 0xc), Some(3));
    assert_eq!(delivered(&cluster, 0), "1=a(1,0) 2=b(1,1) 3=c(2,2)");
}

#[test]
fn first_of_two_mutually_suspecting_members_continues_with_the_spare() {
    let mut cluster = cluster(3, 2, Storage::Volatile);
    assert_eq!(deposit(&mut cluster, 0, 0xa), Some(1));
    cluster.network.cut_both(0, 1);
    // Cutting this link prevents the spare from joining as a third member.
    cluster.network.cut_both(0, 2);
    cluster.want(&[0, 1, 2]);
    assert_eq!(deposit(&mut cluster, 0, 0xb), None);
    assert_eq!(deposit(&mut cluster, 1, 0xc), None);
    cluster.pass(140);
    (0..2).for_each(|host| assert_eq!(delivered(&cluster, host), "1=a(1,0)"));
    cluster.suspect(1, 0, Duration::from_secs(1));
    cluster.suspect(0, 1, Duration::from_secs(1));
    cluster.pass(1);
    assert_eq!(
        (cluster.group().version(), members(&cluster)),
        ((2, 2), vec![1, 2])
    );
    assert_eq!(cluster.outcome(0xc), Some(Ok(Answer::Balance(2))));
    assert!(matches!(
        cluster.outcome(0xb),
        Some(Err(Refusal::Redirect { .. }))
    ));
    assert_eq!(deposit(&mut cluster, 1, 0xb), Some(3));
    (1..3).for_each(|host| assert_eq!(delivered(&cluster, host), "1=a(1,0) 2=c(2,1) 3=b(3,1)"));
    assert_eq!(delivered(&cluster, 0), "1=a(1,0)");
}

/// Returns a cluster in which `host` computes a different lottery amount in the second command.
fn differing(members: usize, host: usize, storage: Storage) -> Cluster {
    let mut cluster = cluster(members, members, storage);
    assert_eq!(deposit(&mut cluster, 0, 1), Some(1));
    cluster.pass(100);
    cluster.hosts[host].diverges = true;
    cluster.request(0, 2, Call::Lottery(1));
    cluster
}

fn assert_equal_members(cluster: &Cluster) {
    assert_eq!(members(cluster).len(), cluster.hosts.len());
    for host in &cluster.hosts {
        assert!(!host.diverges && host.status().unwrap().votes);
        assert_eq!(
            host.replica.service.balance(1),
            cluster.hosts[0].replica.service.balance(1)
        );
    }
}

#[test]
fn diverged_minority_is_expelled_and_rejoins() {
    for storage in [Storage::Volatile, Storage::Whole] {
        for host in 0..3 {
            let mut cluster = differing(3, host, storage);
            cluster.pass(1_000);
            assert_eq!(cluster.group().version(), (3, 3));
            assert_equal_members(&cluster);
            assert_eq!(deposit(&mut cluster, host, 3), Some(2));
        }
    }
}

#[test]
fn two_diverged_members_report_the_call_and_wait_for_a_restart() {
    for storage in [Storage::Volatile, Storage::Whole] {
        let mut cluster = differing(2, 1, storage);
        cluster.pass(10_000);
        assert_eq!(cluster.differences.len(), 2);
        for (host, other, number, calls) in &cluster.differences {
            assert_eq!((usize::from(other.0), *number), (1 - host, LogIndex(2)));
            assert_eq!(*calls, [Bytes::from(Call::Lottery(1).to_bytes())]);
        }
        (0..2).for_each(|host| assert_eq!(deposit(&mut cluster, host, 3), None));
        cluster.stop(1);
        cluster.pass(5_000);
        assert_eq!(deposit(&mut cluster, 0, 3), None);
        cluster.start(1);
        // With a disk, the host restarts from its own snapshot, which has the diverged amount.
        cluster.hosts[1].diverges = storage == Storage::Whole;
        cluster.pass(1_000);
        assert_equal_members(&cluster);
        assert_eq!(deposit(&mut cluster, 1, 4), Some(2));
    }
}

#[test]
fn host_with_a_different_build_waits() {
    for storage in [Storage::Volatile, Storage::Whole] {
        let mut cluster = cluster(2, 2, storage);
        assert_eq!(deposit(&mut cluster, 0, 1), Some(1));
        cluster.kill(1, Unsynced::Kept);
        start_build(&mut cluster, 1, 2);
        cluster.pass(10_000);
        assert_eq!(members(&cluster), [0]);
        assert!(waits_for_build(&cluster, 1));
        assert_eq!(deposit(&mut cluster, 1, 2), None);
        assert_eq!(deposit(&mut cluster, 0, 2), Some(2));
    }
}

#[test]
fn hosts_are_upgraded_one_by_one() {
    let mut cluster = cluster(3, 3, Storage::Whole);
    for (host, count) in (0..3).zip(1..) {
        assert_eq!(deposit(&mut cluster, 2, count as u128), Some(count));
        cluster.stop(host);
        cluster.pass(200);
        start_build(&mut cluster, host, 2);
        cluster.pass(1_000);
    }
    assert_eq!(members(&cluster), [0, 1, 2]);
    assert_eq!(deposit(&mut cluster, 0, 4), Some(4));
}

#[test]
fn all_hosts_are_upgraded_at_once() {
    for under_way in 0..3 {
        let mut cluster = cluster(3, 3, Storage::Whole);
        assert_eq!(deposit(&mut cluster, 0, 9), Some(1));
        cluster.request(under_way, 1, Call::Payout(1));
        cluster.request(under_way, 2, Call::Deposit(0, 1));
        (0..3).for_each(|host| cluster.stop(host));
        cluster.pass(500);
        (0..3).for_each(|host| start_build(&mut cluster, host, 2));
        cluster.pass(1_000);
        assert_eq!(members(&cluster), [0, 1, 2]);
        (0..3).for_each(|host| assert_eq!(deposit(&mut cluster, host, 2), Some(2)));
    }
}

#[test]
fn new_build_waits_after_a_crash_until_the_old_build_stops_gracefully() {
    let mut cluster = cluster(2, 2, Storage::Whole);
    assert_eq!(deposit(&mut cluster, 0, 1), Some(1));
    (0..2).for_each(|host| cluster.kill(host, Unsynced::Lost));
    (0..2).for_each(|host| start_build(&mut cluster, host, 2));
    cluster.pass(10_000);
    assert!((0..2).all(|host| waits_for_build(&cluster, host)));
    assert_eq!(deposit(&mut cluster, 0, 2), None);
    for build in [1, 2] {
        cluster.stop(1);
        cluster.pass(200);
        start_build(&mut cluster, 1, build);
        cluster.pass(1_000);
    }
    assert_eq!(deposit(&mut cluster, 0, 2), Some(2));
}

#[test]
fn volatile_state_is_lost_with_its_last_member() {
    let mut cluster = cluster(2, 2, Storage::Volatile);
    assert_eq!(deposit(&mut cluster, 0, 1), Some(1));
    (0..2).for_each(|host| cluster.kill(host, Unsynced::Lost));
    cluster.start(0);
    cluster.pass(5_000);
    // The state is not declared lost yet, because host 1 may only be unreachable.
    cluster.request(0, 2, Call::Balance(0));
    assert_eq!(
        cluster.outcome(2),
        Some(Err(Refusal::Redirect { hint: None }))
    );
    cluster.start(1);
    cluster.pass(3_000);
    for host in 0..2 {
        cluster.request(host, 2, Call::Balance(0));
        assert_eq!(cluster.outcome(2), Some(Err(Refusal::StateLost)));
    }
}

#[test]
fn expelled_replica_does_not_replace_the_last_member() {
    for (storage, outcome) in [
        (Storage::Volatile, Err(Refusal::StateLost)),
        (Storage::Whole, Ok(Answer::Balance(2))),
    ] {
        let mut cluster = cluster(2, 2, storage);
        cluster.network.cut_both(0, 1);
        cluster.suspect(0, 1, Duration::from_secs(1));
        assert_eq!(deposit(&mut cluster, 0, 1), Some(1));
        cluster.kill(0, Unsynced::Lost);
        cluster.network.repair();
        cluster.pass(10_000);
        assert_eq!(deposit(&mut cluster, 1, 2), None);
        cluster.start(0);
        cluster.pass(3_000);
        deposit(&mut cluster, 1, 2);
        assert_eq!(cluster.outcome(2), Some(outcome));
    }
}

#[test]
fn host_with_a_stale_directory_entry_does_not_declare_the_state_lost() {
    const DIRECTORY: usize = 2;
    let mut cluster = cluster(2, 2, Storage::Volatile);
    cluster.suspect(0, 1, Duration::from_secs(1));
    cluster.pass(500);
    assert_eq!(members(&cluster), [0]);
    // Replica 0 now gets group changes only from replica 1, and loses them when it restarts.
    cluster.network.cut(DIRECTORY, 0);
    cluster.pass(3_000);
    assert_eq!(members(&cluster), [0, 1]);
    assert_eq!(deposit(&mut cluster, 0, 1), Some(1));
    cluster.kill(0, Unsynced::Lost);
    cluster.network.cut_both(0, 1);
    cluster.start(0);
    cluster.pass(5_000);
    assert_eq!(deposit(&mut cluster, 0, 2), None);
    let elsewhere = Refusal::Redirect { hint: None };
    assert_eq!(cluster.outcome(2), Some(Err(elsewhere)));
    assert_eq!(deposit(&mut cluster, 1, 2), Some(2));
}
