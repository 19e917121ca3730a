//! Clusters whose hosts have a list of peers and a shared secret.

use crate::garbage::{CLIENT, Known, PROTOCOL_VERSION, connect, hello};
use crate::harness::{all, append, ledger};
use crate::members::{invite, kernel, output, start_host, voters};
use cmsl_harness::{Hosts, free_addresses, until};
use cmsl_runtime::client::Client;
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::status;
use cmsl_tests::{beside_tests, run};
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::process::Command;

pub const SECRET: &str = "0123456789abcdef0123456789abcdef\n";
pub const OTHER: &str = "another secret, of the same length or more";

pub fn command(hosts: &Hosts, host: usize, secret: &str) -> Command {
    let file = hosts.folder.path().join(format!("secret{host}"));
    fs::write(&file, secret).unwrap();
    let mut command = hosts.command(host, &beside_tests("cluster-program"));
    command.arg("--secret-file").arg(file);
    command
}

pub fn start(hosts: &mut Hosts, which: &[usize]) {
    for &host in which {
        hosts.spawn(host, &mut command(hosts, host, SECRET));
    }
}

pub fn lose(hosts: &mut Hosts, host: usize) {
    hosts.kill(host);
    fs::remove_dir_all(hosts.data(host)).unwrap();
}

fn client(hosts: &Hosts) -> Client {
    until("a client", || Client::connect(&hosts.addresses).ok())
}

/// Starts three hosts with a ledger that contains 1.
pub fn with_ledger(replicas: u32) -> (Hosts, ServerId) {
    let mut hosts = Hosts::new(3);
    start(&mut hosts, &[0, 1, 2]);
    (0..3).for_each(|host| wait_until_ready(&hosts, host));
    let mut client = client(&hosts);
    let spec = cmsl_runtime::client::ServerSpec {
        name: Some("ledger".to_owned()),
        ..ledger(replicas)
    };
    let server = client.create(&spec).unwrap()[0];
    append(&mut client, server, 1);
    (hosts, server)
}

pub fn wait_until_ready(hosts: &Hosts, host: usize) {
    let data = hosts.data(host);
    until("a ready host", || {
        let ready = output(&["status", "--ready", "--data", data.to_str().unwrap()]);
        ready.status.success().then_some(())
    });
}

/// Whether the host turns away a TCP connection without a key.
fn needs_a_key(address: SocketAddr) -> bool {
    let mut stream = connect(address);
    let nobody = Known(0, String::new(), 0);
    let hello = hello(PROTOCOL_VERSION, &nobody, CLIENT, "plain");
    stream.write_all(&hello).unwrap();
    let mut answer = [0; 1024];
    let count = stream.read(&mut answer).unwrap_or(0);
    String::from_utf8_lossy(&answer[..count]).contains("CMSL_SECRET_FILE")
}

#[test]
fn hosts_that_lose_their_data_join_again_as_new_members() {
    let (mut hosts, server) = with_ledger(3);
    assert!(hosts.addresses.iter().copied().all(needs_a_key));
    for (host, ids) in [(0, [1, 2, 3]), (2, [1, 3, 4]), (1, [3, 4, 5])] {
        lose(&mut hosts, host);
        start(&mut hosts, &[host]);
        voters(&hosts.addresses, server, &ids);
        voters(&hosts.addresses, ServerId::DIRECTORY, &ids);
    }
    // The same command also starts the new members.
    hosts.kill_all();
    start(&mut hosts, &[0, 1, 2]);
    (0..3).for_each(|host| wait_until_ready(&hosts, host));
    assert_eq!(all(&mut client(&hosts), server), [1]);
}

#[test]
fn empty_hosts_neither_start_a_second_cluster_nor_outvote_the_data() {
    let (mut hosts, server) = with_ledger(3);
    hosts.kill_all();
    let aside = |host: usize| hosts.folder.path().join(format!("aside{host}"));
    let aside = [aside(0), aside(1)];
    for (host, aside) in aside.iter().enumerate() {
        fs::rename(hosts.data(host), aside).unwrap();
    }
    start(&mut hosts, &[0, 1]);
    hosts.wait_for_log("is waiting for host3");
    start(&mut hosts, &[2]);
    hosts.wait_for_log("is not available without the data that this host had");

    // One of the disks comes back, and only the other host is replaced.
    lose(&mut hosts, 0);
    fs::rename(&aside[0], hosts.data(0)).unwrap();
    start(&mut hosts, &[0]);
    voters(&hosts.addresses, server, &[0, 2, 3]);
    assert_eq!(all(&mut client(&hosts), server), [1]);
}

#[test]
fn a_host_with_the_only_replica_of_a_server_is_not_replaced() {
    let (mut hosts, server) = with_ledger(1);
    let servers = status::ask(&hosts.addresses).unwrap().servers;
    let view = servers.iter().find(|it| it.about.server == server).unwrap();
    let host = usize::from(view.about.hosts[0].0);
    lose(&mut hosts, host);
    start(&mut hosts, &[host]);
    hosts.wait_for_log("ledger\" is not available without the data");

    let data = hosts.data((host + 1) % 3);
    let delete = ["delete", "ledger", "--data", data.to_str().unwrap()];
    let unconfirmed = run(kernel(&delete)).expect_status(125);
    assert!(unconfirmed.stderr.contains("--yes"), "{unconfirmed:?}");
    let deleted = run(kernel(&[&delete[..], &["--yes"]].concat())).expect_status(0);
    assert_eq!(deleted.stdout, "deleted ledger \"ledger\" (server 1)\n");
    wait_until_ready(&hosts, host);
}

#[test]
fn a_host_that_is_not_among_the_peers_joins_with_the_secret() {
    let (hosts, _) = with_ledger(3);
    let (file, peers) = (hosts.folder.path().join("secret0"), hosts.peers());
    let file = file.to_str().unwrap();
    let how = ["--name", "more", "--peers", &peers, "--secret-file", file];
    let data = hosts.folder.path().join("more");
    let _more = start_host(&how, &data, free_addresses(1)[0]);
    hosts.wait_for_log("host more has joined");
}

#[test]
fn another_secret_is_named_and_changes_nothing() {
    let (mut hosts, server) = with_ledger(3);
    hosts.kill(2);
    let refused = run(command(&hosts, 2, OTHER)).expect_status(2);
    assert!(refused.stderr.contains("the secret differs"), "{refused:?}");
    let short = run(command(&hosts, 2, "password")).expect_status(2);
    assert!(short.stderr.contains("needs at least 32"), "{short:?}");

    fs::remove_dir_all(hosts.data(2)).unwrap();
    hosts.spawn(2, &mut command(&hosts, 2, OTHER));
    hosts.wait_for_log("a different secret");
    voters(&hosts.addresses[..2], server, &[0, 1]);
}

#[test]
fn a_plain_cluster_takes_a_secret_host_by_host() {
    let mut hosts = Hosts::running(3, &beside_tests("cluster-program"), &[]);
    let mut client = client(&hosts);
    let server = client.create(&ledger(3)).unwrap()[0];
    for host in 0..3 {
        assert!(!needs_a_key(hosts.addresses[0]));
        hosts.kill(host);
        start(&mut hosts, &[host]);
        wait_until_ready(&hosts, host);
        append(&mut client, server, host as u64);
    }
    for address in &hosts.addresses {
        until("a refusal", || needs_a_key(*address).then_some(()));
    }
    assert_eq!(all(&mut client, server), [0, 1, 2]);
}

#[test]
fn a_backup_is_restored_on_one_host_and_the_others_follow() {
    let (mut hosts, server) = with_ledger(3);
    let [file, secret] = ["backup", "secret0"].map(|name| hosts.folder.path().join(name));
    let (file, secret) = (file.to_str().unwrap(), secret.to_str().unwrap());
    // Through this address the host is not recognised as local, so it checks the key.
    let remote = format!("[::ffff:127.0.0.1]:{}", hosts.addresses[0].port());
    let backup = ["backup", file, "--cluster", &remote];
    let _ = run(kernel(&backup)).expect_status(125);
    let mut with_secret = kernel(&backup);
    with_secret.env("CMSL_SECRET_FILE", secret);
    let _ = run(with_secret).expect_status(0);
    let verified = run(kernel(&["verify", file])).expect_status(0);
    assert!(
        verified.stdout.contains("can read its 1 server"),
        "{verified:?}"
    );

    (0..3).for_each(|host| lose(&mut hosts, host));
    fs::create_dir_all(hosts.data(1).join("lost+found")).unwrap();
    let mut restore = kernel(&["restore", file, "--name", "host2", "--secret-file", secret]);
    restore.args(["--listen", &hosts.addresses[1].to_string()]);
    restore.arg("--data").arg(hosts.data(1));
    let _ = run(restore).expect_status(0);
    start(&mut hosts, &[0, 1, 2]);
    voters(&hosts.addresses, server, &[0, 1, 2]);
    assert_eq!(all(&mut client(&hosts), server), [1]);
}

#[test]
fn a_replacement_is_restarted_with_the_usual_peers() {
    let program = beside_tests("cluster-program");
    let mut hosts = Hosts::running(3, &program, &[]);
    let server = client(&hosts).create(&ledger(3)).unwrap()[0];
    lose(&mut hosts, 2);
    until("the loss to be noticed", || {
        let data = hosts.data(0);
        let words = [
            "invite",
            "host3",
            "--replaces",
            "host3",
            "--data",
            data.to_str()?,
        ];
        output(&words).status.success().then_some(())
    });
    let file = hosts.folder.path().join("join");
    let file = invite(&hosts.data(0), &["host3", "--replaces", "host3"], file);
    let joined = start_host(
        &["join", file.to_str().unwrap()],
        &hosts.data(2),
        hosts.addresses[2],
    );
    voters(&hosts.addresses, server, &[0, 1, 4]);
    drop(joined);
    hosts.start(2, &program);
    wait_until_ready(&hosts, 2);
    voters(&hosts.addresses, server, &[0, 1, 4]);
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn with_discovery_a_lost_host_is_removed_and_returns_as_a_new_member() {
    let mut hosts = Hosts::new(4);
    let peers = cmsl_harness::peer_list(&hosts.addresses[..3]);
    let secret = hosts.folder.path().join("secret");
    fs::write(&secret, SECRET).unwrap();
    // Of all hosts that a name could resolve to, only the fourth is not in --peers.
    let fourth = hosts.addresses[3].to_string();
    let start_with = |hosts: &mut Hosts, host: usize, replace_after: &str| {
        let (name, listen) = (Hosts::name(host), hosts.addresses[host].to_string());
        let program = beside_tests("cluster-program");
        let mut command =
            cmsl_harness::kernel_command(&program, &name, &listen, &peers, &hosts.data(host));
        command.args([
            "--discover",
            &fourth,
            "--replace-after",
            replace_after,
            "--secret-file",
        ]);
        hosts.spawn(host, command.arg(&secret));
    };
    let start = |hosts: &mut Hosts, host| start_with(hosts, host, "3600");
    (0..4).for_each(|host| start(&mut hosts, host));
    (0..4).for_each(|host| wait_until_ready(&hosts, host));
    // The short limit applies only while the fourth host is down, or any pause would remove it too.
    hosts.kill_all();
    (0..3).for_each(|host| start_with(&mut hosts, host, "1"));
    hosts.wait_for_log("host host4 was removed from the cluster");
    hosts.kill_all();
    (0..3).for_each(|host| start(&mut hosts, host));
    start(&mut hosts, 3);
    assert!(!hosts.wait_for_exit(3).success());
    start(&mut hosts, 3);
    wait_until_ready(&hosts, 3);
    assert!(hosts.data(3).with_extension("removed").is_dir());

    // The hosts in --peers would bootstrap a new cluster if they did not find the fourth.
    (0..3).for_each(|host| lose(&mut hosts, host));
    (0..3).for_each(|host| start(&mut hosts, host));
    until("all three to wait", || {
        (0..3)
            .all(|host| hosts.log(host).contains("cannot join yet"))
            .then_some(())
    });
}

#[test]
fn a_series_of_backups_keeps_the_latest_of_each_cluster() {
    let (hosts, _) = with_ledger(3);
    let (folder, data) = (hosts.folder.path().join("backups"), hosts.data(0));
    let backup = || {
        let words = [
            "backup",
            folder.to_str().unwrap(),
            "--keep",
            "2",
            "--data",
            data.to_str().unwrap(),
        ];
        let said = run(kernel(&words)).expect_status(0).stdout;
        std::path::PathBuf::from(said.trim_end().split(" to ").nth(1).unwrap())
    };
    let first = backup();
    let name = first.file_name().unwrap().to_str().unwrap();
    let cluster = name.rsplit('-').nth(1).unwrap();
    let other = folder.join(name.replace(cluster, "00000000"));
    fs::copy(&first, &other).unwrap();
    let files = [first, backup(), backup(), other];
    assert_eq!(
        files.each_ref().map(|file| file.exists()),
        [false, true, true, true]
    );
    let missing = run(kernel(&["verify", files[0].to_str().unwrap()])).expect_status(125);
    assert!(missing.stderr.contains("-00000000-"), "{missing:?}");
}
