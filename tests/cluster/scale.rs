//! Idle servers become quiet, and leaders and replicas spread over the hosts.

use crate::harness::{Cluster, all, append, call, ledger};
use crate::members::{invite, kernel};
use cmsl_harness::{Process, free_addresses, until};
use cmsl_runtime::call::method;
use cmsl_runtime::client::{Client, ServerSpec};
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::status::{self, ServerView};
use std::fs;
use std::net::SocketAddr;

const SERVERS: usize = 12;

/// Creates ledgers with three replicas, and appends its id to each.
fn create_ledgers(cluster: &Cluster) -> (Client, Vec<ServerId>) {
    cluster.wait_until_connected();
    let mut client = cluster.client();
    let create = |_| {
        let server = client.create(&ledger(3)).unwrap()[0];
        append(&mut client, server, server.0);
        server
    };
    let servers = (0..SERVERS).map(create).collect();
    (client, servers)
}

fn await_ledgers(what: &str, addresses: &[SocketAddr], holds: impl Fn(&[ServerView]) -> bool) {
    until(what, || {
        let mut views = status::ask(addresses).ok()?.servers;
        views.retain(|view| view.about.server != ServerId::DIRECTORY);
        (views.len() == SERVERS && holds(&views)).then_some(())
    });
}

fn is_quiet(view: &ServerView, replicas: usize) -> bool {
    let is_level = |(_, it): &(HostId, status::ReplicaStatus)| it.issued == view.issued;
    view.leader.is_some()
        && view.replicas.len() == replicas
        && view.replicas.iter().all(|it| it.1.is_quiet && is_level(it))
}

pub fn has_open_file(pid: u32, server: ServerId) -> bool {
    let folder = format!("server-{}", server.0);
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).unwrap().flatten();
    let mut files = descriptors.filter_map(|it| fs::read_link(it.path()).ok());
    files.any(|file| file.iter().any(|part| *part == *folder))
}

#[test]
fn quiet_servers_hold_no_files_and_recover_without_being_called() {
    let mut cluster = Cluster::start(3);
    let (mut client, servers) = create_ledgers(&cluster);
    let await_quiet = |cluster: &Cluster, replicas| {
        await_ledgers("quiet servers", &cluster.addresses, |views| {
            views.iter().all(|view| is_quiet(view, replicas))
        });
    };
    await_quiet(&cluster, 3);
    until("closed files", || {
        let is_open = |it: &ServerId| (0..3).any(|host| has_open_file(cluster.pid(host), *it));
        (!servers.iter().any(is_open)).then_some(())
    });
    cluster.kill(0);
    await_quiet(&cluster, 2);
    servers.iter().for_each(|it| append(&mut client, *it, 0));
    await_quiet(&cluster, 2);
    cluster.restart(0);
    await_quiet(&cluster, 3);
    for server in servers {
        assert_eq!(all(&mut client, server), [server.0, 0]);
    }
}

fn open_sockets(cluster: &Cluster) -> usize {
    let descriptors = |host| fs::read_dir(format!("/proc/{}/fd", cluster.pid(host))).unwrap();
    let files = (0..3).flat_map(descriptors).flatten();
    let files = files.filter_map(|it| fs::read_link(it.path()).ok());
    files
        .filter(|it| it.to_string_lossy().starts_with("socket:"))
        .count()
}

#[test]
fn quiet_servers_close_their_connections_and_can_call_again() {
    let cluster = Cluster::start(3);
    let (mut client, servers) = create_ledgers(&cluster);
    let before = open_sockets(&cluster);
    let mut callers = Vec::new();
    // A single replica in memory has no journal.
    for (replicas, durable) in [(3, true), (1, false)] {
        let spec = ServerSpec {
            class: "caller".to_owned(),
            count: 4,
            durable,
            ..ledger(replicas)
        };
        callers.extend(client.create(&spec).unwrap());
    }
    for name in ["count_of_another", "scatter"] {
        for caller in &callers {
            let reply = call(
                &mut client,
                *caller,
                method(name),
                &servers[0].0.to_le_bytes(),
            );
            assert!(!reply.unwrap().raised);
        }
        // The test's own client may have connected to two more hosts.
        until("closed connections", || {
            (open_sockets(&cluster) <= before + 2).then_some(())
        });
    }
    assert_eq!(all(&mut client, servers[0])[1..], [7; 8]);
}

#[test]
fn host_that_joins_gets_its_share_of_replicas_and_leaders() {
    let cluster = Cluster::start_with(3, &[("CMSL_BALANCE_SECONDS", "1")]);
    let (mut client, servers) = create_ledgers(&cluster);
    let at = |name| cluster.folder.path().join(name);
    let file = invite(&cluster.data(0), &["new"], at("new.join"));
    let address = free_addresses(1)[0];
    let mut join = kernel(&["join", file.to_str().unwrap(), "--with-parent"]);
    join.args(["--listen", &address.to_string(), "--data"]);
    join.arg(at("new")).env("CMSL_BALANCE_SECONDS", "1");
    let _host = Process::spawn_logged(&mut join, &at("new.log"));
    let addresses = [&cluster.addresses[..], &[address]].concat();
    await_ledgers("an even spread", &addresses, |views| {
        (0..4).map(HostId).all(|host| {
            let replicas = views.iter().filter(|it| it.about.hosts.contains(&host));
            let leaders = views.iter().filter(|it| it.leader == Some(host));
            replicas.count() == 9 && (2..=4).contains(&leaders.count())
        })
    });
    for server in servers {
        assert_eq!(all(&mut client, server), [server.0]);
    }
}
