//! Hosts that restart with lost or stale data must not cause the loss of an acknowledged command.

use crate::harness::{Cluster, all, append, kernel, ledger, with_ledger};
use cmsl_harness::{Process, free_addresses, until};
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::status;
use cmsl_tests::copy_folder;
use std::fs;
use std::time::Duration;

const HOSTS: usize = 3;
/// Enough time for an election, if the hosts are able to hold one.
const A_WHILE: Duration = Duration::from_secs(1);

/// Returns the reason that a host reports for not participating.
fn absence(cluster: &Cluster, host: usize) -> String {
    until("a reason for the host's absence", || {
        let status = status::ask(&cluster.addresses[host..=host]).ok()?;
        let (_, why) = status.absent.first()?;
        Some(why.clone())
    })
}

/// Whether the server still has no leader after `A_WHILE`.
fn is_silent(cluster: &Cluster, server: ServerId) -> bool {
    std::thread::sleep(A_WHILE);
    let view = cluster.view(server);
    view.is_none_or(|view| view.leader.is_none())
}

/// The third host is down while commands are acknowledged. Then the second restarts with an empty
/// folder, the third restarts, and the first starts late.
#[test]
fn a_host_with_an_empty_folder_does_not_vote() {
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
    let mut client = cluster.client_avoiding(1);
    append(&mut client, server, 100);
    assert_eq!(all(&mut client, server), (0..=100).collect::<Vec<_>>());
    // Without its original folder, the host stays excluded after another restart.
    cluster.kill(1);
    cluster.restart(1);
    until("the same reason", || {
        (absence(&cluster, 1) == why).then_some(())
    });
    assert_eq!(all(&mut client, server).len(), 101);
}

/// Like the previous test, but the second host restarts with a stale copy of its folder. The copy
/// either replaces the folder or overwrites the files in it.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_host_with_a_stale_folder_catches_up_before_it_votes() {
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
            // This is indistinguishable from a restart, so the first host must stay up.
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

fn erase(cluster: &Cluster, host: usize, server: ServerId) {
    fs::remove_dir_all(cluster.data(host).join(format!("server-{}", server.0))).unwrap();
}

#[test]
fn replicas_without_their_folders_regain_their_votes_in_turn() {
    let (mut cluster, mut client, server) = with_ledger();
    for host in 0..HOSTS {
        append(&mut client, server, host as u64);
        cluster.kill(host);
        for server in [ServerId::DIRECTORY, server] {
            erase(&cluster, host, server);
        }
        cluster.restart(host);
        until("both votes to be recorded", || {
            // Each loss is recorded before the log reports it.
            (cluster.log(host).matches("this replica is missing").count() == 2).then_some(())?;
            let text = fs::read_to_string(cluster.data(host).join("replicas")).ok()?;
            let has_vote = |name: &str| {
                let last = text.lines().rfind(|line| line.starts_with(name));
                last.is_some_and(|line| !line.ends_with(" lost"))
                    && !cluster.data(host).join(name).join("replacement").exists()
            };
            (has_vote("server-0") && has_vote("server-1")).then_some(())
        });
    }
    assert_eq!(all(&mut client, server), [0, 1, 2]);
}

/// The two may have been the only ones with a command, as they are here.
#[test]
fn two_replicas_without_their_folders_do_not_vote() {
    let (mut cluster, mut client, server) = with_ledger();
    cluster.converged(server, HOSTS);
    cluster.kill(2);
    append(&mut client, server, 0);
    for host in [0, 1] {
        cluster.kill(host);
        erase(&cluster, host, server);
    }
    (0..HOSTS).for_each(|host| cluster.restart(host));
    cluster.wait_until_connected();
    assert!(is_silent(&cluster, server));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_cluster_bootstraps_only_when_all_its_hosts_are_up() {
    let mut cluster = Cluster::prepare(free_addresses(HOSTS), Vec::new());
    cluster.restart(0);
    cluster.restart(2);
    let why = absence(&cluster, 0);
    assert!(why.starts_with("is waiting for host2"), "{why}");
    until("a line in the log", || {
        cluster
            .log(2)
            .contains("is waiting for host2")
            .then_some(())
    });
    cluster.kill(0);
    cluster.restart(1);
    cluster.restart(0);
    cluster.wait_until_connected();
    let mut client = cluster.client();
    let server = client.create(&ledger(3)).unwrap()[0];
    append(&mut client, server, 7);
}

#[test]
fn a_second_process_with_the_name_of_a_live_host_is_rejected() {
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
    until("a log line about the duplicate name", || {
        second
            .log()
            .contains("another process with the name")
            .then_some(())
    });
    (0..20).for_each(|number| append(&mut client, server, number));
    cluster.converged(server, HOSTS);
}

/// An offline backup: the folders of all hosts are copied while the hosts are stopped, and are
/// restored together.
#[test]
fn a_cluster_restarts_from_copies_of_all_folders() {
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
