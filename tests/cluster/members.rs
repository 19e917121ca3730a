//! Hosts join, are replaced and are removed, so a cluster can outlive all of its machines.

use crate::harness::{Cluster, all, append, call, ledger, with_ledger, within};
use cmsl_harness::{Process, free_addresses, until};
use cmsl_runtime::call::method;
use cmsl_runtime::client::{Client, ServerSpec};
use cmsl_runtime::identity::{HostId, ServerId};
use cmsl_runtime::status::{self, ServerView};
use std::fs::{self, File};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use tempfile::TempDir;

/// Returns the command `cluster-program kernel` with these arguments.
pub fn kernel(arguments: &[&str]) -> Command {
    let mut command = Command::new(cmsl_tests::beside_tests("cluster-program"));
    command.arg("kernel").args(arguments);
    command
}

pub fn output(arguments: &[&str]) -> Output {
    kernel(arguments).output().unwrap()
}

/// Starts a host outside a `Cluster`. `how` is `init`, `run`, or `join` with its file.
pub fn start_host(how: &[&str], data: &Path, address: SocketAddr) -> Process {
    spawn_host(kernel(how), data, address)
}

/// Like `start_host`, in a network namespace.
pub fn start_host_in(namespace: &str, how: &[&str], data: &Path, address: SocketAddr) -> Process {
    spawn_host(within(namespace, &kernel(how)), data, address)
}

fn spawn_host(mut command: Command, data: &Path, address: SocketAddr) -> Process {
    command.arg("--data").arg(data);
    command.args(["--listen", &address.to_string(), "--with-parent"]);
    Process::spawn_logged(&mut command, &data.with_extension("log"))
}

/// Runs `kernel invite` on the host with this data folder. Writes the invitation to `file`, and
/// returns that path.
pub fn invite(data: &Path, arguments: &[&str], file: PathBuf) -> PathBuf {
    let data = ["--data", data.to_str().unwrap()];
    let invited = kernel(&[&["invite"], arguments, &data].concat())
        .stdout(File::create(&file).unwrap())
        .output()
        .unwrap();
    let why = String::from_utf8_lossy(&invited.stderr);
    assert!(invited.status.success(), "{why}");
    let mode = fs::metadata(&file).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "the invitation must be private");
    file
}

fn view(addresses: &[SocketAddr], server: ServerId) -> Option<ServerView> {
    let servers = status::ask(addresses).ok()?.servers;
    servers.into_iter().find(|view| view.about.server == server)
}

/// Waits until the replicas on these hosts, and no others, have a vote.
pub fn voters(addresses: &[SocketAddr], server: ServerId, hosts: &[u16]) {
    until("the expected voters", || {
        let replicas = view(addresses, server)?.replicas.into_iter();
        let voting = replicas.filter(|(_, replica)| replica.votes);
        let mut voting: Vec<u16> = voting.map(|(host, _)| host.0).collect();
        voting.sort_unstable();
        (voting == hosts).then_some(())
    });
}

#[test]
fn an_invited_host_is_ready_only_once_it_has_joined() {
    let (mut cluster, _, _) = with_ledger();
    let data = cluster.folder.path().join("new");
    let file = invite(&cluster.data(0), &["new"], data.with_extension("join"));
    (1..3).for_each(|host| cluster.kill(host));
    let address = free_addresses(1);
    let _new = start_host(&["join", file.to_str().unwrap()], &data, address[0]);
    until("the new host", || status::ask(&address).ok());
    let ready = || output(&["status", "--ready", "--data", data.to_str().unwrap()]);
    until("the reason", || {
        let early = ready();
        assert!(!early.status.success(), "the directory has no majority");
        let why = String::from_utf8_lossy(&early.stderr);
        why.contains("is a member").then_some(())
    });
    (1..3).for_each(|host| cluster.restart(host));
    until("a ready host", || ready().status.success().then_some(()));
}

#[test]
fn a_replacement_host_is_ready_only_once_it_has_its_replicas() {
    let (mut cluster, mut client, server) = with_ledger();
    call(
        &mut client,
        server,
        method("fill"),
        &500_000_u64.to_le_bytes(),
    )
    .unwrap();
    cluster.replace(2);
    let new = HostId(3);
    let status = until("a host that is ready", || {
        let status = status::ask(&cluster.addresses).ok()?;
        status.lacks(new).is_none().then_some(status)
    });
    assert_eq!(status.servers.len(), 2);
    for server in &status.servers {
        assert!(
            server.replica(new).is_some_and(|replica| replica.votes),
            "{server:?}"
        );
    }
}

#[test]
fn replacing_a_lost_host_restores_fault_tolerance() {
    let (mut cluster, mut client, server) = with_ledger();
    (0..50).for_each(|number| append(&mut client, server, number));
    cluster.kill(2);
    fs::remove_dir_all(cluster.data(2)).unwrap();
    (50..100).for_each(|number| append(&mut client, server, number));
    let folder = TempDir::new().unwrap();
    let replaces = ["host3", "--replaces", "host3"];
    let file = invite(&cluster.data(0), &replaces, folder.path().join("h3.join"));
    let address = free_addresses(1)[0];
    let joins = ["join", file.to_str().unwrap()];
    let _joined = start_host(&joins, &folder.path().join("new"), address);
    let addresses = [cluster.addresses[0], cluster.addresses[1], address];
    voters(&addresses, ServerId::DIRECTORY, &[0, 1, 3]);
    voters(&addresses, server, &[0, 1, 3]);
    cluster.kill(0);
    let mut client = Client::connect(&addresses[1..]).unwrap();
    append(&mut client, server, 100);
    assert_eq!(all(&mut client, server), (0..=100).collect::<Vec<_>>());
}

/// The other hosts receive the new address. The host uses it at later starts, even from a copy of
/// its folder.
#[test]
fn a_host_moves_to_another_address() {
    let folder = TempDir::new().unwrap();
    let at = |name: &str| folder.path().join(name);
    let addresses = free_addresses(4);
    let _first = start_host(&["init", "--name", "a"], &at("a"), addresses[0]);
    let mut others = Vec::new();
    for (place, name) in ["b", "c"].into_iter().enumerate() {
        let file = invite(&at("a"), &[name], at(name).with_extension("join"));
        let joins = ["join", file.to_str().unwrap()];
        others.push(start_host(&joins, &at(name), addresses[place + 1]));
    }
    voters(&addresses[..3], ServerId::DIRECTORY, &[0, 1, 2]);
    drop(others.pop());
    let is_up = || {
        until("a host at its new address", || {
            let mut hosts = status::ask(&addresses[..1]).ok()?.hosts.into_iter();
            let is_there = hosts.any(|host| host.alive && host.address == addresses[3]);
            is_there.then_some(())
        });
    };
    let moved = start_host(&["run"], &at("c"), addresses[3]);
    is_up();
    drop(moved);
    let copied = Command::new("cp")
        .arg("-r")
        .args([at("c"), at("copy")])
        .status();
    assert!(copied.unwrap().success());
    let mut again = kernel(&["run", "--with-parent", "--data"]);
    let _again = Process::spawn_logged(again.arg(at("copy")), &at("copy.log"));
    is_up();
}

#[test]
fn a_cluster_grows_from_one_host_to_three() {
    let folder = TempDir::new().unwrap();
    let at = |name: &str| folder.path().join(name);
    let addresses = free_addresses(3);
    let first = start_host(&["init", "--name", "a"], &at("a"), addresses[0]);
    let mut client = until("a host", || Client::connect(&addresses[..1]).ok());
    let alone = client.create(&ledger(1)).unwrap()[0];
    append(&mut client, alone, 7);
    let mut hosts = vec![first];
    for (name, address) in ["b", "c"].into_iter().zip(&addresses[1..]) {
        let file = invite(&at("a"), &[name], at(name).with_extension("join"));
        let joins = ["join", file.to_str().unwrap()];
        hosts.push(start_host(&joins, &at(name), *address));
        until("a host that has joined", || {
            let status = status::ask(&addresses[..1]).ok()?;
            let joined = status.hosts.iter().filter(|host| host.alive).count();
            (joined == hosts.len()).then_some(())
        });
    }
    voters(&addresses, ServerId::DIRECTORY, &[0, 1, 2]);
    let server = client.create(&ledger(3)).unwrap()[0];
    append(&mut client, server, 1);
    // Each host restarts from its folder alone, the first one at a new address.
    let moved = free_addresses(1)[0];
    drop(hosts);
    let _hosts = [
        start_host(&["run"], &at("a"), moved),
        start_host(&["run"], &at("b"), addresses[1]),
        start_host(&["run"], &at("c"), addresses[2]),
    ];
    let addresses = [moved, addresses[1], addresses[2]];
    voters(&addresses, server, &[0, 1, 2]);
    let mut client = Client::connect(&addresses[1..]).unwrap();
    append(&mut client, server, 2);
    assert_eq!(all(&mut client, server), [1, 2]);
    assert_eq!(all(&mut client, alone), [7]);
}

/// The second host is down for long enough that its replica moves to a spare host. Then the first
/// host is removed.
#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn replicas_go_to_a_spare_host_by_themselves_and_when_a_host_is_removed() {
    let folder = TempDir::new().unwrap();
    let at = |name: &str| folder.path().join(name);
    let names = ["a", "b", "c", "d", "e"];
    let addresses = free_addresses(names.len());
    let soon = ["--replace-after", "1"];
    let start = [&["init", "--name", "a"], &soon[..]].concat();
    let mut hosts = vec![start_host(&start, &at("a"), addresses[0])];
    for (name, address) in names.into_iter().zip(&addresses).skip(1) {
        until("a host", || Client::connect(&addresses[..1]).ok());
        let file = invite(&at("a"), &[name], at(name).with_extension("join"));
        let joins = [&["join", file.to_str().unwrap()], &soon[..]].concat();
        hosts.push(start_host(&joins, &at(name), *address));
    }
    voters(&addresses, ServerId::DIRECTORY, &[0, 1, 2, 3, 4]);
    let mut client = Client::connect(&addresses).unwrap();
    let server = client.create(&ledger(3)).unwrap()[0];
    (0..20).for_each(|number| append(&mut client, server, number));
    voters(&addresses, server, &[0, 1, 2]);
    drop(hosts.remove(1));
    voters(&addresses, server, &[0, 2, 3]);
    let removed = output(&["remove", "a", "--data", at("c").to_str().unwrap()]);
    assert!(removed.status.success());
    voters(&addresses, server, &[2, 3, 4]);
    until("the host to log its removal", || {
        hosts[0]
            .log()
            .contains("it was removed from its cluster")
            .then_some(())
    });
    // No host is left to take over a replica.
    let refused = output(&["remove", "c", "--data", at("c").to_str().unwrap()]);
    let why = String::from_utf8(refused.stderr).unwrap();
    assert!(
        why.contains("no other host can take over the one on c"),
        "{why}"
    );
    append(&mut client, server, 20);
    assert_eq!(all(&mut client, server), (0..=20).collect::<Vec<_>>());
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn servers_in_memory_leave_a_removed_host_or_are_discarded() {
    let mut cluster = Cluster::start(3);
    let mut client = cluster.client();
    let [lost, moved] = [1, 2].map(|host| {
        let spec = ServerSpec {
            durable: false,
            hosts: vec![HostId(host)],
            ..ledger(1)
        };
        client.create(&spec).unwrap()[0]
    });
    append(&mut client, moved, 7);
    let (data, first) = (cluster.data(0), [cluster.addresses[0]]);
    let remove = |words: &[&str], hosts_left: usize| {
        let line = [&["remove", "--data", data.to_str().unwrap()], words].concat();
        let _ = cmsl_tests::run(kernel(&line)).expect_status(0);
        until("the removal", || {
            (status::ask(&first).ok()?.hosts.len() == hosts_left).then_some(())
        });
    };
    remove(&["host3"], 2);
    cluster.kill(2);
    cluster.kill(1);
    cluster.restart(1);
    let blocked = cmsl_tests::run(kernel(&[
        "remove",
        "host2",
        "--data",
        data.to_str().unwrap(),
    ]));
    assert!(
        blocked.stdout.contains("--discard-in-memory"),
        "{}",
        blocked.stderr
    );
    remove(&["host2", "--discard-in-memory"], 1);
    assert!(view(&first, lost).is_none());
    remove(&["--moved-replicas"], 1);
    assert_eq!(all(&mut Client::connect(&first).unwrap(), moved), [7]);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn server_in_memory_survives_a_rolling_restart() {
    for hosts in [3, 4] {
        let mut cluster = Cluster::start(hosts);
        cluster.wait_until_connected();
        let mut client = cluster.client();
        let spec = ServerSpec {
            durable: false,
            ..ledger(3)
        };
        let server = client.create(&spec).unwrap()[0];
        crate::rescue::operate(&cluster, "finalize", &[0], 0);
        for round in 0..6 {
            let host = round % hosts;
            append(&mut client, server, round as u64);
            cluster.kill(host);
            cluster.restart(host);
            until("a ready host", || {
                let status = status::ask(&cluster.addresses).ok()?;
                status.lacks(HostId(host as u16)).is_none().then_some(())
            });
        }
        assert_eq!(all(&mut client, server), [0, 1, 2, 3, 4, 5]);
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn restarted_host_is_not_ready_while_a_silent_peer_may_have_a_state_in_memory() {
    let mut cluster = Cluster::start(3);
    cluster.wait_until_connected();
    let mut client = cluster.client();
    let server = client
        .create(&ServerSpec {
            durable: false,
            ..ledger(3)
        })
        .unwrap()[0];
    crate::rescue::operate(&cluster, "finalize", &[0], 0);
    append(&mut client, server, 7);
    cluster.converged(server, 3);
    cluster.kill(2);
    cluster.signal(1, cmsl_harness::Signal::STOP);
    cluster.restart(2);
    let lacks = || Some(status::ask(&cluster.addresses).ok()?.lacks(HostId(2)));
    until("an unavailable ledger", || {
        let reason = lacks()?.expect("the host is not ready");
        (reason.contains("ledger") && reason.contains("not available")).then_some(())
    });
    cluster.signal(1, cmsl_harness::Signal::CONT);
    until("a ready host", || lacks()?.is_none().then_some(()));
    cluster.kill(0);
    assert_eq!(all(&mut client, server), [7]);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn hosts_that_restart_together_are_ready_only_with_their_replicas_in_memory() {
    let mut cluster = Cluster::start(5);
    cluster.wait_until_connected();
    let mut client = cluster.client();
    let server = client
        .create(&ServerSpec {
            durable: false,
            ..ledger(5)
        })
        .unwrap()[0];
    crate::rescue::operate(&cluster, "finalize", &[0], 0);
    append(&mut client, server, 7);
    cluster.converged(server, 5);
    for pair in [[3, 4], [1, 2], [0, 4]] {
        cluster.stop(&pair, cmsl_harness::Signal::KILL);
        pair.iter().for_each(|host| cluster.restart(*host));
        until("two ready hosts", || {
            let status = status::ask(&cluster.addresses).ok()?;
            let view = status.servers.iter().find(|it| it.about.server == server)?;
            let are_ready = pair.map(|host| {
                let host = HostId(host as u16);
                let is_ready = status.lacks(host).is_none();
                assert!(
                    !is_ready || view.replica(host).is_some(),
                    "{host}: {view:?}"
                );
                is_ready
            });
            (are_ready == [true; 2]).then_some(())
        });
    }
    assert_eq!(all(&mut client, server), [7]);
}

/// A peer whose name does not resolve yet must not prevent other hosts from starting.
#[test]
fn a_host_starts_although_a_peer_name_does_not_resolve() {
    let folder = TempDir::new().unwrap();
    let addresses = free_addresses(2);
    let peers = format!("a={},b={},c=c.invalid:4000", addresses[0], addresses[1]);
    let data = folder.path().join("a");
    let start = ["--name", "a", "--peers", &peers];
    let host = start_host(&start, &data, addresses[0]);
    until("a log line about the unresolved name", || {
        let log = host.log();
        let told = log.contains("cannot resolve the address c.invalid:4000");
        (told && log.contains("listening")).then_some(())
    });
}
