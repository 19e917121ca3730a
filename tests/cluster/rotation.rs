//! Listing and rotating keys, and keys that may only read. Such a key never uses the local socket, so
//! these hosts check it although they run on this machine.

use crate::compiled::output_of;
use crate::members::{invite, kernel, start_host, voters};
use crate::secret::{self, OTHER, SECRET};
use crate::tolerance::DIAL;
use cmsl_harness::{Hosts, Process, free_addresses, until};
use cmsl_runtime::call::{method, read_only};
use cmsl_runtime::client::Client;
use cmsl_runtime::contact::Contact;
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::status;
use cmsl_tests::{Outcome, run};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use tempfile::TempDir;

fn operate(data: &Path, words: &[&str]) -> Outcome {
    let mut command = kernel(words);
    command.arg("--data").arg(data);
    run(command)
}

fn renew(file: &Path) {
    let _ = run(kernel(&["renew", file.to_str().unwrap()])).expect_status(0);
}

fn contact(file: &Path) -> Contact {
    Contact::named(file.to_str().unwrap()).unwrap()
}

fn connect(file: &Path) -> Client {
    let contact = contact(file);
    Client::connect_with(&contact.addresses, Arc::new(contact.access())).unwrap()
}

/// Waits until all hosts turn away a client with this key file, for this reason.
fn await_refusal(file: &Path, why: &str) {
    let contact = contact(file);
    let answer = || status::ask_with(&contact.addresses, &contact.access());
    until(why, || {
        answer().err().filter(|it| it.to_string().contains(why))
    });
}

/// Returns the words of each line of `kernel keys`.
fn keys(data: &Path) -> Vec<Vec<String>> {
    let text = operate(data, &["keys"]).expect_status(0).stdout;
    let words = |line: &str| line.split_whitespace().map(str::to_owned).collect();
    text.lines().map(words).collect()
}

fn await_rotation(data: &Path, before: &[Vec<String>]) {
    until("three new keys", || {
        let is_new = |line: &Vec<String>| line.len() == 3 && !before.contains(line);
        keys(data)[..3].iter().all(is_new).then_some(())
    });
}

#[test]
#[ignore = "takes long"]
fn shared_secret_is_rotated_while_a_client_reads() {
    let (mut hosts, server) = secret::with_ledger(3);
    let (data, at) = (hosts.data(0), hosts.folder.path().to_owned());
    let file = invite(&data, &["--client", "scope", "--read-only"], at.join("key"));
    fs::copy(&file, at.join("outdated")).unwrap();
    let (mut client, before) = (connect(&file), keys(&data));
    let new = at.join("new");
    fs::write(&new, OTHER).unwrap();
    let rotate = ["rotate", "--secret-file", new.to_str().unwrap()];
    let refused = |words: &[&str], why: &str| {
        let said = operate(&data, words).expect_status(125).stderr;
        assert!(said.contains(why), "{said}");
    };
    refused(&["rotate"], "pass the new one with --secret-file");
    hosts.kill(2);
    refused(&rotate, "host3 does not answer");
    secret::start(&mut hosts, &[2]);
    secret::wait_until_ready(&hosts, 2);

    let said = operate(&data, &rotate).expect_status(0).stdout;
    assert!(said.contains("key files of: scope"), "{said}");
    renew(&file);
    // A host that is replaced now still has the old secret.
    secret::lose(&mut hosts, 2);
    secret::start(&mut hosts, &[2]);
    voters(&hosts.addresses, server, &[0, 1, 3]);
    for host in 0..3 {
        hosts.kill(host);
        hosts.spawn(host, &mut secret::command(&hosts, host, OTHER));
        secret::wait_until_ready(&hosts, host);
        if host == 0 {
            refused(&rotate, "the last rotation is not complete");
        }
        assert_eq!(crate::harness::all(&mut client, server), [1]);
    }
    await_rotation(&data, &before);
    assert_eq!(crate::harness::all(&mut connect(&file), server), [1]);
    await_refusal(&at.join("outdated"), "host's key is not authorized");

    // The old secret neither opens a connection nor can return.
    fs::write(&new, SECRET).unwrap();
    refused(&rotate, "had it before");
    let remote = format!("[::ffff:127.0.0.1]:{}", hosts.addresses[0].port());
    let old = ["keys", "--cluster", &remote, "--secret-file", rotate[2]];
    let _ = run(kernel(&old)).expect_status(125);

    secret::lose(&mut hosts, 1);
    hosts.spawn(1, &mut secret::command(&hosts, 1, OTHER));
    voters(&hosts.addresses, server, &[0, 3, 4]);
}

#[test]
fn keys_of_hosts_and_clients_are_rotated() {
    let (folder, addresses) = (TempDir::new().unwrap(), free_addresses(3));
    let at = |name: &str| folder.path().join(name);
    let names = ["a", "b", "c"];
    let mut running = vec![start_host(&["init", "--name", "a"], &at("a"), addresses[0])];
    for (host, name) in names.into_iter().enumerate().skip(1) {
        let file = invite(&at("a"), &[name], at(name).with_extension("join"));
        running.push(start_host(
            &["join", file.to_str().unwrap()],
            &at(name),
            addresses[host],
        ));
    }
    voters(&addresses, ServerId::DIRECTORY, &[0, 1, 2]);
    let file = invite(
        &at("a"),
        &["--client", "scope", "--read-only"],
        at("old.key"),
    );
    let before = keys(&at("a"));
    assert_eq!(before[3][..2], ["scope", "read-only"]);
    // The directory's snapshot has the old keys, and a replica that catches up from it must not use them.
    let _ = operate(&at("a"), &["compact"]).expect_status(0);
    for name in names {
        let _ = operate(&at(name), &["rotate"]).expect_status(0);
    }
    renew(&file);
    for (host, name) in names.into_iter().enumerate() {
        drop(running.remove(0));
        running.push(start_host(&["run"], &at(name), addresses[host]));
        voters(&addresses, ServerId::DIRECTORY, &[0, 1, 2]);
    }
    await_rotation(&at("a"), &before);
    assert!(!at("a/next-key").exists());
    drop(running.remove(0));
    fs::remove_dir_all(at("a/server-0")).unwrap();
    running.push(start_host(&["run"], &at("a"), addresses[0]));
    voters(&addresses, ServerId::DIRECTORY, &[0, 1, 2]);

    assert_eq!(connect(&file).find(&["ledger"], "none").unwrap(), None);
    let rotated = operate(&at("b"), &["rotate", "--client", "scope"]).expect_status(0);
    fs::write(at("new.key"), rotated.stdout).unwrap();
    await_refusal(&file, "the key is not authorized");
    let why = connect(&at("new.key")).delete(&[ServerId(1)]).unwrap_err();
    assert!(why.to_string().contains("read-only"), "{why}");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn read_only_key_changes_nothing_under_any_protocol() {
    let mut hosts = Hosts::new(3);
    let [secret, file] = ["secret", "key"].map(|name| hosts.folder.path().join(name));
    fs::write(&secret, SECRET).unwrap();
    for host in 0..3 {
        hosts.spawn(
            host,
            hosts.command(host, &DIAL).arg("--secret-file").arg(&secret),
        );
    }
    let says = |cluster: &str, words: &str| {
        let mut client = Command::new(&*DIAL);
        client.args(words.split(' ')).env("CMSL_CLUSTER", cluster);
        output_of(Process::spawn(client.stdout(Stdio::piped())))
    };
    let (writer, reader) = (&hosts.address_list(), file.to_str().unwrap());
    assert_eq!(says(writer, "create"), "");
    invite(
        &hosts.data(0),
        &["--client", "scope", "--read-only"],
        file.clone(),
    );
    assert!(says(reader, "create").contains("the key is read-only"));
    let mut client = connect(&file);
    for name in ["executive", "logical", "register", "any"] {
        assert_eq!(says(writer, &format!("{name} old")), "old");
        let said = says(reader, &format!("{name} new"));
        assert!(said.contains("the key is read-only"), "{name}: {said}");
        // A client may claim that any method is read-only.
        let (_, server) = client.find(&["dial"], name).unwrap().unwrap();
        let set = read_only(method("void set(string)"));
        let ticket = client.invoke(server, set, b"\x03new").unwrap();
        let why = client.reply(ticket).unwrap_err();
        assert!(why.to_string().contains("read-only"), "{name}: {why}");
        until("the value", || (says(reader, name) == "old").then_some(()));
    }
    assert!(client.remove_host("host1").is_err());
    let _ = run(kernel(&["compact", "--cluster", reader])).expect_status(2);
    let backup = hosts.folder.path().join("backup");
    let _ = run(kernel(&[
        "backup",
        backup.to_str().unwrap(),
        "--cluster",
        reader,
    ]))
    .expect_status(0);
}

#[test]
fn unencrypted_cluster_offers_no_read_only_key() {
    let cluster = crate::harness::Cluster::start(1);
    let words = ["invite", "--client", "scope", "--read-only"];
    let refused = operate(&cluster.data(0), &words).expect_status(125);
    assert!(refused.stderr.contains("enable encryption"), "{refused:?}");
}

#[test]
fn key_that_cannot_be_written_is_an_error() {
    let cluster = crate::harness::Cluster::start(1);
    let mut command = kernel(&["invite", "--client", "scope", "--data"]);
    command
        .arg(cluster.data(0))
        .stdout(fs::File::create("/dev/full").unwrap());
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(125));
    assert!(String::from_utf8_lossy(&output.stderr).contains("registered but lost"));
}

/// A generated key would be ignored at the next start, so the old one would stay valid.
#[test]
fn single_host_with_a_secret_needs_a_new_secret() {
    let mut hosts = Hosts::new(1);
    secret::start(&mut hosts, &[0]);
    secret::wait_until_ready(&hosts, 0);
    let refused = operate(&hosts.data(0), &["rotate"]).expect_status(125);
    assert!(refused.stderr.contains("--secret-file"), "{refused:?}");
}
