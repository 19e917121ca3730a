//! Hosts that are short of file descriptors or memory, or whose output nobody reads.

use crate::harness::{Cluster, call, kernel};
use crate::limits::{ADD, PROTOCOLS, call_with, greedy, peak_mib, put};
use cmsl_harness::{Process, free_addresses, until};
use cmsl_runtime::call::method;
use cmsl_runtime::identity::Replication;
use rustix::process::{Pid, Resource, Rlimit, Signal, prlimit};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;

#[test]
fn logs_and_snapshots_are_written_when_the_process_can_open_no_more_files() {
    let mut cluster = Cluster::start(1);
    let mut client = cluster.client();
    let first = client.create(&greedy(1, Replication::Executive)).unwrap()[0];
    let pid = cluster.pid(0);
    let is_free = |number: &u64| !Path::new(&format!("/proc/{pid}/fd/{number}")).is_symlink();
    let current = (0..1024).find(is_free);
    let limit = Rlimit {
        current,
        maximum: current,
    };
    prlimit(Pid::from_raw(pid as i32), Resource::Nofile, limit).unwrap();
    let mut servers = vec![first];
    for protocol in PROTOCOLS.into_iter().cycle().take(30) {
        servers.extend(client.create(&greedy(1, protocol)).unwrap());
    }
    for server in &servers {
        call(&mut client, *server, ADD, &[]).unwrap();
    }
    (0..20).for_each(|_| put(&mut client, first, &"a".repeat(1_000_000)));
    until("a snapshot", || {
        let files = cluster.data(0).join(format!("server-{}", first.0));
        let mut names = files
            .read_dir()
            .unwrap()
            .map(|file| file.unwrap().file_name());
        names.find(|name| name.to_string_lossy().starts_with("snapshot-"))
    });
    cluster.kill(0);
    cluster.restart(0);
    for server in servers {
        // A result is a tag byte followed by the number.
        assert_eq!(call(&mut client, server, ADD, &[]).unwrap().body[1], 2);
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn the_past_commands_of_all_servers_share_one_memory_budget() {
    // By default glibc keeps freed blocks of this size, in amounts that depend on thread scheduling.
    let cluster = Cluster::start_with(1, &[("MALLOC_MMAP_THRESHOLD_", "65536")]);
    let mut client = cluster.client();
    let text = "a".repeat(1_000_000);
    let before = peak_mib(&cluster);
    // No server reaches the 16 MiB of commands at which it would take a snapshot by itself.
    for _ in 0..16 {
        let mut spec = greedy(1, Replication::Executive);
        spec.durable = false;
        let server = client.create(&spec).unwrap()[0];
        (0..15).for_each(|_| put(&mut client, server, &text));
        put(&mut client, server, "");
    }
    let grown = peak_mib(&cluster) - before;
    assert!(grown < 170, "{grown} MiB for 240 MB of commands");
}

#[test]
fn a_host_with_blocked_output_serves_calls_and_exits_on_sigterm() {
    let (folder, addresses) = (tempfile::tempdir().unwrap(), free_addresses(2));
    let (mut full, _unread) = UnixStream::pair().unwrap();
    full.set_nonblocking(true).unwrap();
    while full.write(&[0; 512]).is_ok() {}
    full.set_nonblocking(false).unwrap();
    let listen = addresses[0].to_string();
    let mut host = Process::spawn(
        kernel("a", &listen, &format!("a={listen}"), folder.path())
            .args([
                "--log",
                "text,calls",
                "--metrics",
                &addresses[1].to_string(),
            ])
            .stdout(OwnedFd::from(full.try_clone().unwrap()))
            .stderr(OwnedFd::from(full)),
    );
    let mut client = crate::backup::client(&addresses[..1]);
    let server = client.create(&greedy(1, Replication::Executive)).unwrap()[0];
    for _ in 0..6 {
        let (say, text) = (method("void say(string)"), "a".repeat(1_000_000));
        assert!(!call_with(&mut client, server, say, &text).unwrap().raised);
    }
    let mut metrics = String::new();
    let mut stream = TcpStream::connect(addresses[1]).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    stream.read_to_string(&mut metrics).unwrap();
    assert!(
        metrics.contains("\ncmsl_dropped_prints_total 2\n"),
        "{metrics}"
    );
    assert!(metrics.contains("\ncmsl_disk_free_bytes "), "{metrics}");
    assert!(metrics.contains("\ncmsl_memory_used_bytes "), "{metrics}");
    assert!(metrics.contains("\ncmsl_state_bytes{"), "{metrics}");
    host.signal(Signal::TERM);
    assert!(host.wait_for_exit().success());
}
