//! Servers of the protocol `logical` on real hosts.

use crate::backup::{backup, client, restore, said};
use crate::campaigns::work_for;
use crate::harness::{APPEND, Cluster, all, append, call, ledger};
use crate::members::{invite, start_host, voters};
use crate::nested::{begin, relay_arguments, relayed};
use cmsl_harness::{free_addresses, until};
use cmsl_runtime::call::method;
use cmsl_runtime::client::{CallError, ServerSpec};
use cmsl_runtime::identity::{Replication, ServerId};
use cmsl_tests::cluster::load::{LIGHT, Load, LoadOptions};
use rustix::process::Signal;
use std::fs;
use std::time::Duration;

/// A host with this environment variable stores this number plus one, so its replica diverges.
const MISTAKES: (&str, u64) = ("LEDGER_MISTAKES", 1_234_567);

fn spec() -> ServerSpec {
    ServerSpec {
        protocol: Replication::Logical,
        tolerance: 1,
        name: Some("logical".to_owned()),
        ..ledger(0)
    }
}

fn start(spec: &ServerSpec) -> (Cluster, ServerId) {
    let cluster = Cluster::start(3);
    cluster.wait_until_connected();
    let server = cluster.client().create(spec).unwrap()[0];
    (cluster, server)
}

/// Waits until `count` members respond and can reach each other, and returns their hosts.
fn members(cluster: &Cluster, server: ServerId, count: usize) -> Vec<usize> {
    until("the expected number of members", || {
        let view = cluster.view(server)?;
        let members = view.replicas.iter().filter(|(_, replica)| {
            view.is_member(replica) && replica.has_quorum && replica.hears.len() == count
        });
        let members: Vec<usize> = members.map(|(host, _)| usize::from(host.0)).collect();
        (members.len() == count).then_some(members)
    })
}

/// Runs `faults` while clients append and count, then checks that their history is linearizable.
fn under_load(spec: &ServerSpec, faults: impl FnOnce(&mut Cluster, ServerId)) {
    let (mut cluster, server) = start(spec);
    let load = Load::start(
        &cluster.addresses,
        server,
        None,
        LoadOptions { depth: 4, ..LIGHT },
    );
    work_for(Duration::from_millis(100));
    faults(&mut cluster, server);
    let before = load.answered();
    until("more answers", || {
        (load.answered() > before + 50).then_some(())
    });
    let history = load.stop();
    members(&cluster, server, 2);
    cluster.converged(server, 2);
    history.check(&all(&mut cluster.client(), server)).unwrap();
}

#[test]
#[ignore = "takes long"]
fn a_spare_takes_the_place_of_each_member_that_is_killed() {
    for durable in [true, false] {
        under_load(&ServerSpec { durable, ..spec() }, |cluster, server| {
            for round in 0..3 {
                let host = members(cluster, server, 2)[round % 2];
                cluster.kill(host);
                assert!(!members(cluster, server, 2).contains(&host));
                cluster.restart(host);
                cluster.wait_until_connected();
            }
        });
    }
}

#[test]
#[ignore = "takes long"]
fn a_paused_member_returns_no_stale_results() {
    under_load(&spec(), |cluster, server| {
        let host = members(cluster, server, 2)[0];
        cluster.signal(host, Signal::STOP);
        assert!(!members(cluster, server, 2).contains(&host));
        cluster.signal(host, Signal::CONT);
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn all_hosts_are_killed_and_one_member_loses_its_data() {
    under_load(&spec(), |cluster, server| {
        for round in 0..3 {
            let members = members(cluster, server, 2);
            // Pause all hosts first: a member that outlived the other would become the only member.
            (0..3)
                .rev()
                .for_each(|host| cluster.signal(host, Signal::STOP));
            (0..3).for_each(|host| cluster.kill(host));
            if let Some(host) = members.get(round) {
                fs::remove_dir_all(cluster.data(*host).join("server-1")).unwrap();
            }
            (0..3).for_each(|host| cluster.restart(host));
        }
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn losing_all_members_of_a_volatile_server_is_reported() {
    let (mut cluster, server) = start(&ServerSpec {
        durable: false,
        ..spec()
    });
    (0..3).for_each(|host| cluster.kill(host));
    (0..3).for_each(|host| cluster.restart(host));
    let failed = call(&mut client(&cluster.addresses), server, APPEND, &[0; 8]).unwrap_err();
    assert!(failed.to_string().contains("lost its state"), "{failed}");
}

#[test]
fn the_directory_needs_its_own_majority() {
    let refused = Cluster::start(2).client().create(&spec());
    let why = "server ledger: 3 hosts are needed, 2 available";
    assert_eq!(refused, Err(CallError::ResourceExhausted(why.to_owned())));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn calls_of_all_replicas_run_once_also_when_they_are_executed_again() {
    let (mut cluster, target) = start(&spec());
    let mut client = cluster.client();
    let server = client
        .create(&ServerSpec {
            class: "caller".to_owned(),
            ..spec()
        })
        .unwrap()[0];
    let host = members(&cluster, server, 2)[0];
    let ticket = begin(&mut client, server, &relay_arguments(target, 16, 40), 4);
    cluster.kill(host);
    let reply = client.reply(ticket).unwrap();
    assert_eq!(relayed(&mut client, server, target, &reply.body).len(), 32);
    // The spare replays the method from the history.
    members(&cluster, server, 2);
    cluster.converged(server, 2);
    relayed(&mut client, server, target, &reply.body);
    for _ in 0..20 {
        call(
            &mut client,
            server,
            method("scatter"),
            &target.0.to_le_bytes(),
        )
        .unwrap();
    }
    call(
        &mut client,
        server,
        method("relay"),
        &relay_arguments(target, 1, 0),
    )
    .unwrap();
    assert_eq!(all(&mut client, target).len(), 32 + 20 + 2);
}

#[test]
fn a_diverged_replica_is_reported_and_adopts_the_majority_state() {
    let (mut cluster, server) = start(&ServerSpec {
        replicas: 3,
        ..spec()
    });
    cluster.kill(2);
    cluster.set_variable(MISTAKES.0, "1");
    cluster.restart(2);
    members(&cluster, server, 3);
    append(&mut cluster.client(), server, MISTAKES.1);
    until("a line in the log", || {
        cluster
            .log(0)
            .find("append produced a different result or state on host host3 than on this host")
    });
    cluster.converged(server, 3);
    members(&cluster, server, 3);
    assert_eq!(
        all(&mut client(&cluster.addresses[2..]), server),
        [MISTAKES.1]
    );
}

#[test]
fn a_host_that_is_removed_gives_its_replica_to_another() {
    let (cluster, server) = start(&spec());
    let host = members(&cluster, server, 2)[1];
    let mut client = cluster.client_avoiding(host);
    append(&mut client, server, 1);
    client.remove_host(&format!("host{}", host + 1)).unwrap();
    until("two hosts", || {
        (cluster.client_avoiding(host).hosts().unwrap().len() == 2).then_some(())
    });
    assert!(!members(&cluster, server, 2).contains(&host));
    assert_eq!(all(&mut client, server), [1]);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_restored_server_regains_its_second_member() {
    const NUMBERS: u64 = 400_000;
    let (cluster, server) = start(&spec());
    call(
        &mut cluster.client(),
        server,
        method("fill"),
        &NUMBERS.to_le_bytes(),
    )
    .unwrap();
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    let made = backup(
        &at("backup"),
        &["--data", cluster.data(2).to_str().unwrap()],
    );
    assert!(made.status.success(), "{}", said(&made));
    drop(cluster);

    let addresses = free_addresses(2);
    let restored = restore(&at("backup"), &at("a"), addresses[0]);
    assert!(restored.status.success(), "{}", said(&restored));
    let _first = start_host(&["run"], &at("a"), addresses[0]);
    append(&mut client(&addresses[..1]), server, 1);
    let invitation = invite(&at("a"), &["b"], at("b.join"));
    let _second = start_host(
        &["join", invitation.to_str().unwrap()],
        &at("b"),
        addresses[1],
    );
    voters(&addresses, server, &[0, 1]);
    assert_eq!(
        all(&mut client(&addresses[1..]), server).len() as u64,
        NUMBERS + 1
    );
}
