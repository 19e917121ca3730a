//! Hosts are killed under load. No acknowledged write may be lost or executed twice.

use crate::harness::{APPEND, Cluster, all, append, ledger};
use cmsl_harness::until;
use std::time::Duration;

/// Kills the leader again and again, restarting it before the next one is killed.
#[test]
fn killing_the_leader_loses_and_duplicates_nothing() {
    let mut cluster = Cluster::start(3);
    let mut client = cluster.client();
    let server = client.create(&ledger(3)).unwrap()[0];
    let mut next = 0;
    for _ in 0..4 {
        for _ in 0..20 {
            append(&mut client, server, next);
            next += 1;
        }
        let leader = cluster.leader(server);
        // In flight while the leader dies.
        let tickets: Vec<_> = (0..10)
            .map(|_| {
                let ticket = client.invoke(server, APPEND, &next.to_le_bytes()).unwrap();
                next += 1;
                ticket
            })
            .collect();
        cluster.kill(leader);
        // The remaining hosts answer before the old leader is restarted.
        for ticket in tickets {
            assert!(!client.reply(ticket).unwrap().raised);
            client.forget(ticket);
        }
        cluster.restart(leader);
        cluster.converged(server, 3);
    }
    assert_eq!(all(&mut client, server), (0..next).collect::<Vec<_>>());
}

#[test]
fn each_host_in_turn_can_be_killed() {
    let mut cluster = Cluster::start(3);
    let mut client = cluster.client();
    let server = client.create(&ledger(3)).unwrap()[0];
    let mut next = 0;
    for host in 0..3 {
        cluster.kill(host);
        append(&mut client, server, next);
        for _ in 0..10 {
            next += 1;
            append(&mut client, server, next);
        }
        next += 1;
        cluster.restart(host);
        cluster.converged(server, 3);
    }
    assert_eq!(all(&mut client, server), (0..next).collect::<Vec<_>>());
}

#[test]
fn killing_all_hosts_at_once_loses_nothing() {
    let mut cluster = Cluster::start(3);
    let mut client = cluster.client();
    let mut spec = ledger(3);
    spec.name = Some("kept".to_owned());
    let server = client.create(&spec).unwrap()[0];
    for number in 0..50 {
        append(&mut client, server, number);
    }
    (0..3).for_each(|host| cluster.kill(host));
    (0..3).for_each(|host| cluster.restart(host));
    // The old session continues, and a new one finds the server by its name.
    append(&mut client, server, 50);
    let mut other = cluster.client();
    assert_eq!(other.find(&["ledger"], "kept").unwrap(), Some((0, server)));
    assert_eq!(all(&mut other, server), (0..=50).collect::<Vec<_>>());
    cluster.converged(server, 3);
}

#[test]
fn a_minority_answers_nothing_until_a_quorum_is_back() {
    let mut cluster = Cluster::start(3);
    let mut client = cluster.client();
    let server = client.create(&ledger(3)).unwrap()[0];
    append(&mut client, server, 0);
    cluster.kill(1);
    cluster.kill(2);
    let ticket = client.invoke(server, APPEND, &1_u64.to_le_bytes()).unwrap();
    let wait = Some(Duration::from_millis(700));
    assert_eq!(client.wait_any(&[ticket], wait).unwrap(), None);
    cluster.restart(1);
    assert!(!client.reply(ticket).unwrap().raised);
    assert_eq!(all(&mut client, server), [0, 1]);
}

#[test]
fn a_volatile_server_is_lost_when_its_host_restarts() {
    let mut cluster = Cluster::start(1);
    let mut client = cluster.client();
    let mut spec = ledger(1);
    spec.durable = false;
    let server = client.create(&spec).unwrap()[0];
    append(&mut client, server, 0);
    cluster.kill(0);
    cluster.restart(0);
    let error = until("an answer", || {
        let ticket = client.invoke(server, APPEND, &1_u64.to_le_bytes()).unwrap();
        client.reply(ticket).err()
    });
    assert!(error.to_string().contains("lost its state"), "{error}");
}

/// The server has three replicas in memory only, so each host that restarts loses its replica.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_restarted_host_no_longer_votes_in_a_volatile_server() {
    let mut cluster = Cluster::start(3);
    let mut client = cluster.client();
    let mut spec = ledger(3);
    spec.durable = false;
    let server = client.create(&spec).unwrap()[0];
    append(&mut client, server, 0);
    cluster.kill(0);
    cluster.restart(0);
    append(&mut client, server, 1);
    until("two replicas", || {
        let view = cluster.view(server)?;
        (view.replicas.len() == 2).then_some(())
    });
    cluster.kill(1);
    cluster.restart(1);
    // Only one of three replicas has the state. If the other two voted, the server could continue
    // from an empty state.
    let ticket = client.invoke(server, APPEND, &2_u64.to_le_bytes()).unwrap();
    let why = client.reply(ticket).unwrap_err().to_string();
    assert!(why.contains("lost its state"), "{why}");
    // The hosts themselves still work.
    client.create(&ledger(3)).unwrap();
}
