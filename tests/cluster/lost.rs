//! Hosts that come back without what they knew: no acknowledged command is lost by them.

use crate::harness::{Cluster, all, append, kernel, ledger, with_ledger};
use cmsl_harness::{Process, free_addresses, until};
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::status;
use cmsl_tests::copy_folder;
use std::fs;
use std::time::Duration;

const HOSTS: usize = 3;
/// Time in which hosts that may agree do.
const A_WHILE: Duration = Duration::from_secs(1);

/// What a host says of why it takes no part.
fn absence(cluster: &Cluster, host: usize) -> String {
    until("an absence", || {
        let status = status::ask(&cluster.addresses[host..=host]).ok()?;
        let (_, why) = status.absent.first()?;
        Some(why.clone())
    })
}

/// Whether the server does not answer, as far as can be said after a while.
fn is_silent(cluster: &Cluster, server: ServerId) -> bool {
    std::thread::sleep(A_WHILE);
    let view = cluster.view(server);
    view.is_none_or(|view| view.leader.is_none())
}

/// The third host is down while commands are acknowledged. Then the second comes back with an empty
/// folder, the third comes back, and the first is slow to start.
#[test]
fn a_host_with_an_empty_folder_agrees_to_nothing() {
    let (mut cluster, mut client, server) = with_ledger();
    cluster.kill(2);
    (0..100).for_each(|number| append(&mut client, server, number));
    cluster.kill(0);
    cluster.kill(1);
    fs::remove_dir_all(cluster.data(1)).unwrap();
    cluster.restart(1);
    cluster.restart(2);
    assert!(is_silent(&cluster, server));
    cluster.restart(0);
    let why = absence(&cluster, 1);
    assert!(why.contains("its data folder is empty"), "{why}");
    assert!(cluster.log(1).contains(&why), "{}", cluster.log(1));
    let mut client = cluster.client_beside(1);
    append(&mut client, server, 100);
    assert_eq!(all(&mut client, server), (0..=100).collect::<Vec<_>>());
    // With its folder it would be one of them again; without, it stays what it is.
    cluster.kill(1);
    cluster.restart(1);
    until("the same reason", || {
        (absence(&cluster, 1) == why).then_some(())
    });
    assert_eq!(all(&mut client, server).len(), 101);
}

/// The same with a copy of the folder from before the commands, in another place or in the same.
#[test]
fn a_host_with_an_older_copy_first_learns_what_it_knew() {
    for in_place in [false, true] {
        let (mut cluster, mut client, server) = with_ledger();
        cluster.kill(1);
        let copied = cluster.data(1).with_extension("copy");
        copy_folder(&cluster.data(1), &copied);
        cluster.restart(1);
        cluster.converged(server, HOSTS);
        cluster.kill(2);
        (0..100).for_each(|number| append(&mut client, server, number));
        cluster.kill(1);
        if in_place {
            // Nothing tells that from a restart; but the first host goes on.
            for entry in fs::read_dir(cluster.data(1)).unwrap() {
                let path = entry.unwrap().path();
                if path.is_dir() {
                    fs::remove_dir_all(path).unwrap();
                }
            }
            copy_folder(&copied, &cluster.data(1));
        } else {
            cluster.kill(0);
            fs::remove_dir_all(cluster.data(1)).unwrap();
            copy_folder(&copied, &cluster.data(1));
        }
        cluster.restart(1);
        if !in_place {
            cluster.restart(2);
            assert!(is_silent(&cluster, server));
            cluster.restart(0);
        } else {
            cluster.restart(2);
        }
        cluster.converged(server, HOSTS);
        until("a vote", || {
            let view = cluster.view(server)?;
            view.replicas
                .iter()
                .all(|(_, replica)| replica.votes)
                .then_some(())
        });
        let log = cluster.log(1);
        assert!(in_place || log.contains("votes again"), "{log}");
        let mut client = cluster.client();
        append(&mut client, server, 100);
        assert_eq!(all(&mut client, server), (0..=100).collect::<Vec<_>>());
    }
}

/// A replica whose folder is gone copies the state of the others, and has no vote.
#[test]
fn a_replica_without_its_folder_has_no_vote() {
    let (mut cluster, mut client, server) = with_ledger();
    append(&mut client, server, 0);
    cluster.kill(1);
    let folder = cluster.data(1).join(format!("server-{}", server.0));
    fs::remove_dir_all(folder).unwrap();
    cluster.restart(1);
    cluster.converged(server, HOSTS);
    let view = cluster.view(server).unwrap();
    let (mut votes, spare) = (view.replicas, view.effective_tolerance);
    votes.sort_by_key(|(host, _)| *host);
    let votes: Vec<bool> = votes.iter().map(|(_, replica)| replica.votes).collect();
    assert_eq!((votes, spare), (vec![true, false, true], 0));
    // The others are a quorum; without one of them there is none.
    append(&mut client, server, 1);
    cluster.kill(2);
    assert!(is_silent(&cluster, server));
    cluster.restart(2);
    assert_eq!(all(&mut client, server), [0, 1]);
}

#[test]
fn a_cluster_begins_when_all_its_hosts_are_there() {
    let mut cluster = Cluster::prepare(free_addresses(HOSTS), Vec::new());
    cluster.restart(0);
    cluster.restart(2);
    let why = absence(&cluster, 0);
    assert!(why.starts_with("is waiting for host2"), "{why}");
    until("a line in the log", || {
        cluster.log(2).contains("is waiting for host2").then_some(())
    });
    cluster.kill(0);
    cluster.restart(1);
    cluster.restart(0);
    cluster.all_hear();
    let mut client = cluster.client();
    let server = client.create(&ledger(3)).unwrap()[0];
    append(&mut client, server, 7);
}

#[test]
fn a_second_process_under_a_name_is_turned_away_until_the_first_is_gone() {
    let (mut cluster, mut client, server) = with_ledger();
    let peers = cluster.peers();
    let copied = cluster.data(0).with_extension("copy");
    cluster.kill(0);
    copy_folder(&cluster.data(0), &copied);
    cluster.restart(0);
    cluster.converged(server, HOSTS);
    let log = copied.with_extension("log");
    let other = free_addresses(1)[0].to_string();
    let second = Process::spawn_logged(&mut kernel("host1", &other, &peers, &copied), &log);
    until("a word about the name", || {
        second
            .log()
            .contains("another process with the name")
            .then_some(())
    });
    (0..20).for_each(|number| append(&mut client, server, number));
    cluster.converged(server, HOSTS);
}

/// A backup: the folders of all hosts were copied while they stood still, and are put back
/// together.
#[test]
fn copies_of_all_folders_are_a_cluster_again() {
    let (mut cluster, mut client, server) = with_ledger();
    (0..10).for_each(|number| append(&mut client, server, number));
    (0..HOSTS).for_each(|host| cluster.kill(host));
    for host in 0..HOSTS {
        copy_folder(
            &cluster.data(host),
            &cluster.data(host).with_extension("copy"),
        );
        cluster.restart(host);
    }
    let mut client = cluster.client();
    append(&mut client, server, 10);
    (0..HOSTS).for_each(|host| cluster.kill(host));
    for host in 0..HOSTS {
        fs::remove_dir_all(cluster.data(host)).unwrap();
        fs::rename(
            cluster.data(host).with_extension("copy"),
            cluster.data(host),
        )
        .unwrap();
        cluster.restart(host);
    }
    let mut client = cluster.client();
    assert_eq!(all(&mut client, server), (0..10).collect::<Vec<_>>());
    append(&mut client, server, 11);
    cluster.converged(server, HOSTS);
}
