//! Hosts that run out of disk space reject calls or wait, and resume by themselves once there is
//! space.

use crate::backup::said;
use crate::campaigns::disks::SmallDisk;
use crate::harness::{Cluster, all, append, call, ledger};
use crate::limits::{ADD, PROTOCOLS, PUT, call_with, greedy, put};
use crate::members::output;
use cmsl_harness::{free_addresses, until};
use cmsl_runtime::call::WITH_REQUEST_ID;
use cmsl_runtime::client::{Client, Reply, ServerSpec};
use cmsl_runtime::identity::{Replication, ServerId};
use cmsl_runtime::status;
use rustix::process::Signal;
use std::fs;

const HOSTS: usize = 3;
const RESERVE: &str = "CMSL_DISK_RESERVE_MIB";
/// No disk has this much free space.
const PETABYTE: &str = "1000000000";

fn restart_with_reserve(cluster: &mut Cluster, hosts: &[usize], mib: &str) {
    cluster.set_variable(RESERVE, mib);
    for host in hosts {
        cluster.kill(*host);
        cluster.restart(*host);
    }
    cluster.wait_until_connected();
}

/// The count that `add` has returned, or the message of its exception.
fn count(reply: &Reply) -> Result<u8, String> {
    match reply.raised {
        true => Err(String::from_utf8_lossy(&reply.body).into_owned()),
        // A result is a tag byte followed by the number.
        false => Ok(reply.body[1]),
    }
}

fn add(client: &mut Client, server: ServerId) -> Result<u8, String> {
    count(&call(client, server, ADD, &[]).unwrap())
}

fn add_with_id(client: &mut Client, server: ServerId, id: u128) -> Result<u8, String> {
    let rest = [&id.to_le_bytes()[..], &ADD.to_le_bytes()].concat();
    count(&call(client, server, WITH_REQUEST_ID, &rest).unwrap())
}

fn await_log(cluster: &Cluster, host: usize, line: &str) {
    until(line, || cluster.log(host).contains(line).then_some(()));
}

#[test]
fn changes_are_refused_while_too_few_hosts_have_their_disk_reserve() {
    let mut cluster = Cluster::start(HOSTS);
    cluster.wait_until_connected();
    let mut client = cluster.client();
    let servers = PROTOCOLS.map(|protocol| client.create(&greedy(3, protocol)).unwrap()[0]);
    let numbers = client.create(&ledger(3)).unwrap()[0];
    append(&mut client, numbers, 7);
    restart_with_reserve(&mut cluster, &[0], PETABYTE);
    for server in servers {
        assert_eq!(add_with_id(&mut client, server, 1), Ok(1));
    }
    restart_with_reserve(&mut cluster, &[1], PETABYTE);
    for server in servers {
        let why = add_with_id(&mut client, server, 2).unwrap_err();
        assert!(
            why.contains("greedy: add was not executed, because host host1 has "),
            "{why}"
        );
        assert!(
            why.contains(" of free disk space and a reserve of "),
            "{why}"
        );
        assert_eq!(
            add_with_id(&mut client, server, 1),
            Ok(1),
            "a retry must return the stored reply"
        );
    }
    assert_eq!(all(&mut client, numbers), [7], "reads must still succeed");
    let in_memory = ServerSpec {
        durable: false,
        ..greedy(1, Replication::Executive)
    };
    let in_memory = client.create(&in_memory).unwrap()[0];
    assert_eq!(add(&mut client, in_memory), Ok(1));
    let text = status::ask(&cluster.addresses).unwrap().to_text();
    assert!(text.contains("free, below the reserve of "), "{text}");
    assert!(cluster.log(0).contains("the disk is nearly full"));
    restart_with_reserve(&mut cluster, &[0, 1, 2], "0");
    for server in servers {
        assert_eq!(
            add_with_id(&mut client, server, 2),
            Ok(2),
            "the rejected call must not have used up its request id"
        );
        assert_eq!(add(&mut client, server), Ok(3));
    }
}

/// Hosts whose disks have 8 MiB each.
fn with_small_disks(hosts: usize) -> (Cluster, Vec<SmallDisk>) {
    let mut cluster = Cluster::prepare(free_addresses(hosts), Vec::new());
    let disk = |host| SmallDisk::at(&cluster.data(host)).expect("mounting a tmpfs needs root");
    let disks: Vec<SmallDisk> = (0..hosts).map(disk).collect();
    disks.iter().for_each(|disk| disk.resize("8m"));
    (0..hosts).for_each(|host| cluster.restart(host));
    cluster.wait_until_connected();
    (cluster, disks)
}

/// One host with a small disk, and a server whose log takes 900 kB of it.
///
/// A call that happens to be synced together with a record of the directory also goes to the shared
/// log, and takes twice the space. In that case this starts over.
fn with_large_server(protocol: Replication) -> (Cluster, Vec<SmallDisk>, ServerId) {
    until("a call that is written once", || {
        let (cluster, disks) = with_small_disks(1);
        let mut client = cluster.client();
        let server = client.create(&greedy(1, protocol)).unwrap()[0];
        put(&mut client, server, &"a".repeat(900_000));
        let mut shared = fs::read_dir(cluster.data(0).join("shared")).unwrap();
        let is_once = shared.all(|file| file.unwrap().metadata().unwrap().len() < 900_000);
        is_once.then_some((cluster, disks, server))
    })
}

/// Fills the disk of a host, as another program might.
fn fill(cluster: &Cluster, host: usize) {
    fs::write(cluster.data(host).join("filler"), vec![0; 8 << 20]).unwrap_err();
}

#[test]
#[ignore = "needs root"]
fn a_host_with_a_full_disk_does_not_block_others_and_catches_up_without_a_restart() {
    for protocol in PROTOCOLS {
        let (mut cluster, _disks) = with_small_disks(HOSTS);
        let mut client = cluster.client();
        let server = client.create(&greedy(3, protocol)).unwrap()[0];
        let full = match protocol {
            Replication::Executive => cluster.leader(server),
            _ => 0,
        };
        fill(&cluster, full);
        for expected in 1..10 {
            put(&mut client, server, &"a".repeat(10_000));
            assert_eq!(add(&mut client, server), Ok(expected));
        }
        await_log(&cluster, full, "the disk is full");
        assert_eq!(cluster.view(server).unwrap().effective_tolerance, 0);
        let compact = output(&["compact", "--data", cluster.data(full).to_str().unwrap()]);
        assert!(
            said(&compact).contains("the disk is full"),
            "{}",
            said(&compact)
        );
        let later = client.create(&greedy(3, protocol)).unwrap()[0];
        assert_eq!(add(&mut client, later), Ok(1));
        fs::remove_file(cluster.data(full).join("filler")).unwrap();
        await_log(&cluster, full, "the disk has enough space again");
        cluster.converged(server, HOSTS);
        cluster.converged(later, HOSTS);
        (0..HOSTS).for_each(|host| cluster.kill(host));
        (0..HOSTS).for_each(|host| cluster.restart(host));
        assert_eq!(add(&mut client, server), Ok(10));
        cluster.converged(server, HOSTS);
    }
}

#[test]
#[ignore = "needs root"]
fn calls_are_refused_until_the_only_disk_has_space_again() {
    let (cluster, disks, server) = with_large_server(Replication::Executive);
    let mut client = cluster.client();
    fs::write(cluster.data(0).join("filler"), vec![0; 6600 << 10]).unwrap();
    await_log(&cluster, 0, "the disk is nearly full");
    let refused = call_with(&mut client, server, PUT, &"b".repeat(900_000)).unwrap();
    assert!(
        count(&refused)
            .unwrap_err()
            .contains("a reserve of 1.0 MiB")
    );
    let data = cluster.data(0);
    let compact = || output(&["compact", "--data", data.to_str().unwrap()]);
    let without_room = said(&compact());
    assert!(
        without_room.contains(&format!("except {server}, whose snapshot needs 8")),
        "{without_room}"
    );
    await_log(&cluster, 0, "not enough disk space for a snapshot");
    disks[0].resize("16m");
    await_log(&cluster, 0, "the disk has enough space again");
    assert_eq!(add(&mut client, server), Ok(1));
    assert!(compact().status.success());
}

#[test]
#[ignore = "needs root"]
fn a_host_with_a_full_disk_exits_on_sigterm() {
    let (mut cluster, _disks) = with_small_disks(HOSTS);
    let mut client = cluster.client();
    let server = client.create(&greedy(3, Replication::Logical)).unwrap()[0];
    fill(&cluster, 0);
    put(&mut client, server, &"a".repeat(10_000));
    await_log(&cluster, 0, "the disk is full");
    cluster.signal(0, Signal::TERM);
    assert!(cluster.wait_for_exit(0).success());
}

#[test]
#[ignore = "needs root"]
fn a_snapshot_that_does_not_fit_leaves_the_disk_usable_at_a_stop_and_a_start() {
    let (mut cluster, _disks, server) = with_large_server(Replication::Logical);
    let mut client = cluster.client();
    // At startup the host writes the last command again, so make that command a small one.
    assert_eq!(add(&mut client, server), Ok(1));
    fs::write(cluster.data(0).join("filler"), vec![0; 6600 << 10]).unwrap();
    cluster.signal(0, Signal::TERM);
    assert!(cluster.wait_for_exit(0).success());
    assert!(!cluster.log(0).contains("the disk is full"));
    // As if the host had been killed while it wrote a snapshot.
    let unfinished = cluster
        .data(0)
        .join(format!("server-{}/snapshot.new", server.0));
    fs::write(unfinished, vec![0; 8 << 20]).unwrap_err();
    cluster.set_variable(RESERVE, "0");
    cluster.restart(0);
    assert_eq!(add(&mut client, server), Ok(2));
}

#[test]
#[ignore = "needs root"]
fn calls_that_write_fast_are_refused_before_the_disks_are_full() {
    let (cluster, _disks) = with_small_disks(HOSTS);
    let mut client = cluster.client();
    let server = client.create(&greedy(3, Replication::Executive)).unwrap()[0];
    let text = "a".repeat(400_000);
    while !call_with(&mut client, server, PUT, &text).unwrap().raised {}
    for host in 0..HOSTS {
        assert!(!cluster.log(host).contains("the disk is full"));
    }
}

#[test]
#[ignore = "needs root"]
fn calls_are_refused_while_the_inodes_are_below_their_reserve() {
    let (cluster, disks) = with_small_disks(1);
    let mut client = cluster.client();
    let server = client.create(&greedy(1, Replication::Executive)).unwrap()[0];
    disks[0].limit_inodes(80);
    let filler = |name: u32| cluster.data(0).join(format!("filler{name}"));
    (0..80).for_each(|name| drop(fs::write(filler(name), [])));
    (0..5).for_each(|name| fs::remove_file(filler(name)).unwrap());
    await_log(&cluster, 0, "free inodes");
    await_log(&cluster, 0, "the disk is nearly full");
    assert!(add(&mut client, server).is_err());
    disks[0].limit_inodes(160);
    await_log(&cluster, 0, "the disk has enough space again");
    assert_eq!(add(&mut client, server), Ok(1));
}
