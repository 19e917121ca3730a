//! When all disks or all links are slow, the hosts still elect a leader and keep it.

use crate::harness::{Cluster, all, append, ledger};
use cmsl_harness::free_addresses;
use cmsl_runtime::client::Client;
use cmsl_runtime::identity::ServerId;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const HOSTS: usize = 3;
/// The number of sequential appends.
const NUMBERS: u64 = 5;
/// The duration of each sync, in milliseconds.
const SYNC_MILLIS: &str = "500";
/// The one-way delay between hosts, about that between Europe and Australia.
const DISTANCE: Duration = Duration::from_millis(150);

/// C source of a preloaded library that delays `fsync` and `fdatasync`.
const SLOW_SYNC: &str = r#"
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
static void pause_first (void) { usleep (1000 * atoi (getenv ("SYNC_MILLIS"))); }
int fdatasync (int file) { pause_first (); return syscall (SYS_fdatasync, file); }
int fsync (int file) { pause_first (); return syscall (SYS_fsync, file); }
"#;

/// The highest ballot of a server.
fn ballot(cluster: &Cluster, server: ServerId) -> u64 {
    let view = cluster.view(server).unwrap();
    let ballots = view.replicas.iter().map(|(_, replica)| replica.ballot);
    ballots.max().unwrap()
}

/// Asserts that all calls are answered without a leader change, and that none is lost.
fn answers_under_one_leader(
    cluster: &Cluster,
    client: &mut Client,
    server: ServerId,
    begun: Instant,
) {
    append(client, server, 0);
    eprintln!("the first answer came after {:?}", begun.elapsed());
    let before = ballot(cluster, server);
    (1..NUMBERS).for_each(|number| append(client, server, number));
    assert_eq!(ballot(cluster, server), before);
    assert_eq!(all(client, server), (0..NUMBERS).collect::<Vec<_>>());
}

#[test]
#[ignore = "takes long"]
fn hosts_with_slow_disks_find_a_leader_and_keep_it() {
    let folder = TempDir::new().unwrap();
    let (source, library) = (folder.path().join("slow.c"), folder.path().join("slow.so"));
    fs::write(&source, SLOW_SYNC).unwrap();
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o"]);
    assert!(
        compiler
            .args([&library, &source])
            .status()
            .unwrap()
            .success()
    );
    let mut cluster = Cluster::start(HOSTS);
    let server = cluster.client().create(&ledger(3)).unwrap()[0];
    (0..HOSTS).for_each(|host| cluster.kill(host));
    cluster.set_variable("SYNC_MILLIS", SYNC_MILLIS);
    cluster.set_variable("LD_PRELOAD", library.to_str().unwrap());
    (0..HOSTS).for_each(|host| cluster.restart(host));
    let begun = Instant::now();
    // Starting a host takes several sequential syncs.
    cluster.leader(server);
    let mut client = cluster.client();
    answers_under_one_leader(&cluster, &mut client, server, begun);
}

/// Starts a proxy for `to` that delays traffic in both directions, and returns its address.
fn far(to: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(to) else {
                continue;
            };
            let back = (far.try_clone().unwrap(), near.try_clone().unwrap());
            delay(near, far);
            delay(back.0, back.1);
        }
    });
    address
}

/// Forwards each chunk after a delay of `DISTANCE`, until the connection closes.
fn delay(mut from: TcpStream, mut to: TcpStream) {
    to.set_nodelay(true).unwrap();
    let (sender, receiver) = mpsc::channel::<(Instant, Vec<u8>)>();
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(count) = from.read(&mut buffer) {
            let piece = (Instant::now() + DISTANCE, buffer[..count].to_vec());
            if sender.send(piece).is_err() || count == 0 {
                return;
            }
        }
    });
    thread::spawn(move || {
        for (at, piece) in receiver {
            thread::sleep(at.saturating_duration_since(Instant::now()));
            if piece.is_empty() || to.write_all(&piece).is_err() {
                break;
            }
        }
        let _ = to.shutdown(std::net::Shutdown::Both);
    });
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn hosts_far_from_each_other_find_a_leader_and_keep_it() {
    let mut cluster = Cluster::prepare(free_addresses(HOSTS), Vec::new());
    let detours = cluster.addresses.iter().map(|to| far(*to)).collect();
    cluster.detour(detours);
    (0..HOSTS).for_each(|host| cluster.restart(host));
    let begun = Instant::now();
    let mut client = cluster.client();
    let server = client.create(&ledger(3)).unwrap()[0];
    answers_under_one_leader(&cluster, &mut client, server, begun);
}
