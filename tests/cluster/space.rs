//! Hosts report their disk space, and release it when a state shrinks or an operator requests it.

use crate::backup::said;
use crate::harness::{Cluster, call};
use crate::limits::{ADD, PROTOCOLS, PUT, greedy, put};
use crate::members::output;
use cmsl_harness::until;
use cmsl_runtime::status;
use cmsl_runtime::wire::Writer;
use std::fs;
use std::path::{Path, PathBuf};

const SECRET: &str = "forget-me";

/// Lists a folder recursively, skipping entries that are deleted concurrently.
pub fn below(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    paths
        .flat_map(|path| below(&path).into_iter().chain([path]))
        .collect()
}

fn files_with_secret(folder: &Path) -> Vec<PathBuf> {
    let has_secret = |path: &PathBuf| {
        String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).contains(SECRET)
    };
    below(folder).into_iter().filter(has_secret).collect()
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_server_that_was_emptied_gives_its_disk_space_back() {
    let cluster = Cluster::start(1);
    let mut client = cluster.client();
    for protocol in PROTOCOLS {
        let server = client.create(&greedy(1, protocol)).unwrap()[0];
        (0..3).for_each(|_| put(&mut client, server, &SECRET.repeat(100_000)));
        put(&mut client, server, "");
    }
    until("files without the removed text", || {
        files_with_secret(&cluster.data(0)).is_empty().then_some(())
    });
    let sizes = below(&cluster.data(0)).into_iter();
    let sizes = sizes.filter_map(|path| Some(path.metadata().ok()?.len()));
    assert!(sizes.sum::<u64>() < 1 << 20);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn compact_erases_removed_data_on_all_hosts_and_keeps_the_rest() {
    let mut cluster = Cluster::start(3);
    cluster.wait_until_connected();
    let mut client = cluster.client();
    let servers = PROTOCOLS.map(|protocol| client.create(&greedy(3, protocol)).unwrap()[0]);
    let mut secret = Writer::new();
    secret.str(SECRET);
    // Simultaneous writes of several servers go through the shared log.
    until("the text in a shared log", || {
        let tickets = servers.map(|server| client.invoke(server, PUT, secret.as_slice()).unwrap());
        for ticket in tickets {
            assert!(!client.reply(ticket).unwrap().raised);
            client.forget(ticket);
        }
        (0..3).find(|host| !files_with_secret(&cluster.data(*host).join("shared")).is_empty())
    });
    for server in servers {
        put(&mut client, server, "");
        call(&mut client, server, ADD, &[]).unwrap();
    }
    let data = cluster.data(0);
    let compact = || output(&["compact", "--data", data.to_str().unwrap()]);
    let done = compact();
    assert!(done.status.success(), "{}", said(&done));
    assert_eq!(said(&done).matches(": compacted to ").count(), 3);
    for host in 0..3 {
        assert_eq!(files_with_secret(&cluster.data(host)), [] as [PathBuf; 0]);
        cluster.kill(host);
    }
    (0..3).for_each(|host| cluster.restart(host));
    for server in servers {
        // A result is a tag byte followed by the number.
        assert_eq!(call(&mut client, server, ADD, &[]).unwrap().body[1], 2);
    }
    cluster.kill(2);
    let partly = compact();
    assert_eq!(partly.status.code(), Some(125));
    assert!(
        said(&partly).contains("host3: does not respond"),
        "{}",
        said(&partly)
    );
}

#[test]
fn the_status_shows_free_disk_space() {
    let cluster = Cluster::start(1);
    let status = until("a status", || status::ask(&cluster.addresses).ok());
    let disk = status.answered[0].1.disk.unwrap();
    assert!(0 < disk.free_bytes && disk.free_bytes <= disk.total_bytes);
    let json = format!("\"disk\":{{\"free_bytes\":{},", disk.free_bytes);
    assert!(status.to_json().contains(&json));
}
