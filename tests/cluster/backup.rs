//! Backing up a running cluster, and restoring a backup into a new cluster.

use crate::compiled::{CompiledCluster, EDITED, ORIGINAL, PROTOCOLS};
use crate::harness::{all, append, call, ledger, with_ledger};
use crate::members::{invite, kernel, start_host, voters};
use cmsl_harness::{free_addresses, until};
use cmsl_runtime::call::method;
use cmsl_runtime::client::Client;
use cmsl_runtime::identity::{ServerId, VERSION_MAX};
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::process::Output;

const FILL: u64 = method("fill");
/// The count of numbers that one `fill` call appends to the ledger. It makes the state too large to
/// transfer in one piece.
const NUMBERS: u64 = 400_000;

pub fn backup(file: &Path, more: &[&str]) -> Output {
    let arguments = ["backup", file.to_str().unwrap()];
    kernel(&[&arguments, more].concat()).output().unwrap()
}

pub fn restore(file: &Path, data: &Path, address: SocketAddr) -> Output {
    let (file, data) = (file.to_str().unwrap(), data.to_str().unwrap());
    let mut command = kernel(&["restore", file, "--name", "a", "--data", data]);
    command.args(["--listen", &address.to_string()]);
    command.output().unwrap()
}

pub fn said(output: &Output) -> String {
    String::from_utf8([&output.stdout[..], &output.stderr].concat()).unwrap()
}

pub fn client(addresses: &[SocketAddr]) -> Client {
    until("a client", || Client::connect(addresses).ok())
}

#[test]
fn a_restored_cluster_has_all_acknowledged_writes_and_can_grow() {
    let (cluster, mut old, server) = with_ledger();
    let other = old.create(&ledger(3)).unwrap()[0];
    append(&mut old, other, 7);
    call(&mut old, server, FILL, &NUMBERS.to_le_bytes()).unwrap();
    (0..100).for_each(|number| append(&mut old, server, number));
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    let file = at("backup");
    // The cluster keeps serving calls during the backup.
    let data = cluster.data(1);
    let made = std::thread::scope(|scope| {
        let making = scope.spawn(|| backup(&file, &["--data", data.to_str().unwrap()]));
        let mut next = 100;
        while !making.is_finished() {
            append(&mut old, server, next);
            next += 1;
        }
        making.join().unwrap()
    });
    assert!(made.status.success(), "{}", said(&made));
    assert!(
        said(&made).starts_with("backed up 2 servers to "),
        "{}",
        said(&made)
    );
    drop(cluster);

    let addresses = free_addresses(3);
    let restored = restore(&file, &at("a"), addresses[0]);
    assert!(restored.status.success(), "{}", said(&restored));
    let again = restore(&file, &at("a"), addresses[0]);
    assert!(
        said(&again).contains("is already a host's data folder"),
        "{}",
        said(&again)
    );
    let first = start_host(&["run"], &at("a"), addresses[0]);
    let mut new = client(&addresses[..1]);
    let numbers = all(&mut new, server);
    let (filled, appended) = numbers.split_at(NUMBERS as usize);
    assert!(filled.iter().all(|number| *number == NUMBERS));
    assert!(appended.len() >= 100);
    assert!(appended.iter().copied().eq(0..appended.len() as u64));
    // The restored cluster serves calls and accepts new hosts like any other.
    append(&mut new, server, 1);
    let created = new.create(&ledger(1)).unwrap()[0];
    assert!(created > other);
    let _others = [("b", addresses[1]), ("c", addresses[2])].map(|(name, address)| {
        let invitation = invite(&at("a"), &[name], at(name).with_extension("join"));
        let joins = ["join", invitation.to_str().unwrap()];
        start_host(&joins, &at(name), address)
    });
    for server in [ServerId::DIRECTORY, server, other] {
        voters(&addresses, server, &[0, 1, 2]);
    }
    drop(first);
    let mut new = client(&addresses[1..]);
    assert_eq!(all(&mut new, server).len(), numbers.len() + 1);
    append(&mut new, other, 8);
    assert_eq!(all(&mut new, other), [7, 8]);
}

#[test]
fn an_invalid_backup_is_rejected_and_leaves_no_files() {
    let (cluster, mut client, server) = with_ledger();
    append(&mut client, server, 1);
    let folder = tempfile::tempdir().unwrap();
    let (file, data) = (folder.path().join("backup"), folder.path().join("data"));
    let address = cluster.addresses[1].to_string();
    let unknown = backup(&file, &["--cluster", &address, "--servers", "store"]);
    assert!(said(&unknown).contains("no durable server with the name or class store"));
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    let made = backup(&file, &["--cluster", &address, "--servers", "ledger"]);
    assert!(made.status.success(), "{}", said(&made));
    let good = fs::read(&file).unwrap();
    let mut damaged = good.clone();
    damaged[good.len() / 2] ^= 1;
    for (bytes, expected) in [
        (&good[..good.len() - 1], "is damaged or incomplete"),
        (&damaged, "is damaged or incomplete"),
        (b"something else, but long enough", "is not a backup file"),
    ] {
        fs::write(&file, bytes).unwrap();
        let refused = restore(&file, &data, free_addresses(1)[0]);
        assert_eq!(refused.status.code(), Some(125));
        assert!(said(&refused).contains(expected), "{}", said(&refused));
        assert!(!data.exists());
    }
}

#[test]
fn a_server_that_is_deleted_during_a_backup_is_left_out() {
    let (mut cluster, mut client, kept) = with_ledger();
    append(&mut client, kept, 1);
    let deleted = client.create(&ledger(1)).unwrap()[0];
    // Without its only host, the server cannot be copied, so the backup waits for it.
    let lost = cluster.leader(deleted);
    cluster.kill(lost);
    let folder = tempfile::tempdir().unwrap();
    let (file, data) = (folder.path().join("backup"), cluster.data((lost + 1) % 3));
    let made = std::thread::scope(|scope| {
        let making = scope.spawn(|| backup(&file, &["--data", data.to_str().unwrap()]));
        until("the backup to have listed the servers", || {
            file.with_extension("new").exists().then_some(())
        });
        client.delete(&[deleted]).unwrap();
        making.join().unwrap()
    });
    assert!(
        said(&made).starts_with("backed up 1 server to "),
        "{}",
        said(&made)
    );
    drop(cluster);

    let (data, address) = (folder.path().join("a"), free_addresses(1)[0]);
    let restored = restore(&file, &data, address);
    assert!(restored.status.success(), "{}", said(&restored));
    let _host = start_host(&["run"], &data, address);
    assert_eq!(all(&mut self::client(&[address]), kept), [1]);
}

/// Restores a backup of `relay.cmsl` and starts its host. Also returns the remarks of the restore.
fn restored(file: &Path, options: &str) -> (CompiledCluster, String) {
    let mut hosts = CompiledCluster::prepare(1);
    let (file, address) = (file.display(), hosts.addresses[0]);
    let restore = format!("restore {file} --name a --listen {address}{options}");
    let remarks = hosts.operate(&ORIGINAL, &restore).expect_status(0).stderr;
    let mut run = Command::new(&*ORIGINAL);
    run.args(["kernel", "run", "--data"]).arg(hosts.data(0));
    hosts.spawn(0, &mut run);
    hosts.wait_until_listening(0);
    (hosts, remarks)
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_method_that_spans_a_backup_makes_each_call_once() {
    for protocol in PROTOCOLS {
        let hosts = CompiledCluster::with_servers(protocol);
        let _caller = hosts.begin("forward 5");
        hosts.await_output("get", "1");
        let file = hosts.data(0).with_extension("backup");
        let backup = format!("backup {} --consistent", file.display());
        let notes = hosts.operate(&ORIGINAL, &backup).expect_status(0).stderr;
        let (new, remarks) = restored(&file, "");
        assert_eq!(remarks, notes);
        assert_eq!([new.says("forwarded"), new.says("get")], ["1", "2"]);
        let mut verify = Command::new(&*EDITED);
        let edited = said(
            &verify
                .args(["kernel", "verify"])
                .arg(&file)
                .output()
                .unwrap(),
        );
        assert_eq!(
            edited.contains("code has changed"),
            notes.contains("the method forward"),
            "{protocol}: {edited}"
        );
    }
}

#[test]
fn a_restore_lists_the_tokens_and_can_keep_them() {
    let hosts = CompiledCluster::with_servers("executive");
    let token =
        |hosts: &CompiledCluster, words| hosts.operate(&ORIGINAL, words).expect_status(0).stdout;
    token(&hosts, "token shop --allow counter/* --read-only");
    let file = hosts.data(0).with_extension("backup");
    let _ = hosts
        .operate(&ORIGINAL, &format!("backup {}", file.display()))
        .expect_status(0);
    for (options, tokens) in [("", ""), (" --keep-tokens", &token(&hosts, "token"))] {
        let (new, remarks) = restored(&file, options);
        assert!(
            remarks.contains("shop --allow 'counter/*' --read-only"),
            "{remarks}"
        );
        assert_eq!(token(&new, "token"), tokens);
    }
}

#[test]
fn a_cluster_of_version_3_is_copied_in_format_2_with_a_warning() {
    let mut hosts = CompiledCluster::prepare(3);
    hosts.set_variable("CMSL_FINALIZE_SECONDS", "never");
    hosts.start_and_create("executive");
    let file = hosts.data(0).with_extension("backup");
    for (options, status) in [(" --consistent", 125), ("", 0)] {
        assert!(!file.exists());
        let backup = format!("backup {}{options}", file.display());
        let said = hosts
            .operate(&ORIGINAL, &backup)
            .expect_status(status)
            .stderr;
        assert!(said.contains("has not finalized version 4"), "{said}");
    }
    assert!(fs::read(&file).unwrap().starts_with(b"CMSLbak2"));
    // Under version 3, a waiting call could get the number of one that the restore has lost.
    let (new, _) = restored(&file, "");
    assert_eq!(new.says("get"), hosts.says("get"));
    assert_eq!(new.status().cluster_version(), Some(VERSION_MAX));
}
