//! Access control in encrypted clusters. The hosts run in network namespaces, so the test process
//! counts as a remote machine.

use crate::garbage::{CLIENT, Known, PROTOCOL_VERSION, connect as connect_to, hello, is_closed};
use crate::harness::{all, append, ledger};
use crate::members::{invite, output, start_host_in, voters};
use crate::network::Network;
use cmsl_harness::{Process, until};
use cmsl_runtime::client::{CallError, Client};
use cmsl_runtime::contact::Contact;
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::status;
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::TempDir;

const HOSTS: usize = 3;
const NAMES: [&str; HOSTS] = ["a", "b", "c"];

struct Machines {
    /// Declared first, so that the hosts are killed before their network and folders are removed.
    running: Vec<Process>,
    network: Network,
    addresses: Vec<SocketAddr>,
    folder: TempDir,
}

impl Machines {
    fn new() -> Self {
        let network = Network::new(HOSTS).expect("network namespaces need root and `ip`");
        Self {
            addresses: network.addresses(HOSTS),
            network,
            folder: TempDir::new().unwrap(),
            running: Vec::new(),
        }
    }

    fn at(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn start(&self, host: usize, how: &[&str], data: &str) -> Process {
        let namespace = self.network.namespace(host);
        start_host_in(&namespace, how, &self.at(data), self.addresses[host])
    }

    /// Runs a `kernel` subcommand on the first host. Returns its stderr if it fails.
    fn say(&self, words: &[&str]) -> Result<(), String> {
        let data = self.at("a");
        let output = output(&[words, &["--data", data.to_str().unwrap()]].concat());
        let why = String::from_utf8(output.stderr).unwrap();
        output.status.success().then_some(()).ok_or(why)
    }
}

/// Waits until all hosts reject a client without a key, and explain how to get one.
fn is_refused(hosts: &Machines) {
    until("a refusal", || {
        let why = status::ask(&hosts.addresses).err()?;
        why.to_string().contains("invite --client").then_some(())
    });
}

fn connect(file: &Path) -> Client {
    let contact = Contact::named(file.to_str().unwrap()).unwrap();
    let access = Arc::new(contact.access());
    until("a client", || {
        Client::connect_with(&contact.addresses, Arc::clone(&access)).ok()
    })
}

fn invalid<T>(result: Result<T, CallError>) -> String {
    match result {
        Err(CallError::Invalid(why)) => why,
        Err(error) => panic!("{error}"),
        Ok(_) => panic!("the request should have been rejected"),
    }
}

#[test]
#[ignore = "needs root and iproute2"]
fn only_authorized_keys_can_access_a_cluster() {
    let mut hosts = Machines::new();
    hosts.running = vec![hosts.start(0, &["init", "--name", "a"], "a")];
    for (host, name) in NAMES.iter().enumerate().skip(1) {
        let file = invite(
            &hosts.at("a"),
            &[name],
            hosts.at(name).with_extension("join"),
        );
        let joins = ["join", file.to_str().unwrap()];
        hosts.running.push(hosts.start(host, &joins, name));
    }
    // Even a status request needs a key.
    is_refused(&hosts);

    let file = invite(
        &hosts.at("a"),
        &["--client", "scope"],
        hosts.at("scope.key"),
    );
    let mut client = connect(&file);
    let contact = Contact::named(file.to_str().unwrap()).unwrap();
    let access = contact.access();
    until("three hosts", || {
        let status = status::ask_with(&hosts.addresses, &access).ok()?;
        let ready = status
            .hosts
            .iter()
            .filter(|host| status.lacks(host.id).is_none());
        (ready.count() == HOSTS).then_some(())
    });
    let server = client.create(&ledger(3)).unwrap()[0];
    append(&mut client, server, 1);

    // A program's key does not permit administrative commands.
    let refused = "a program's key is not enough";
    assert!(invalid(client.invite("d", None, None)).contains(refused));
    assert!(invalid(client.remove_host("c")).contains(refused));
    let rollback = client
        .invoke(server, cmsl_runtime::call::ROLL_BACK, &[0])
        .unwrap();
    assert!(invalid(client.reply(rollback)).contains(refused));

    // An invitation can be used only once.
    let file = hosts.at("b.join");
    let again = ["join", file.to_str().unwrap()];
    let mut elsewhere = hosts.addresses[1];
    elsewhere.set_port(7001);
    let (namespace, data) = (hosts.network.namespace(1), hosts.at("second"));
    let second = start_host_in(&namespace, &again, &data, elsewhere);
    until("a refusal", || {
        second.log().contains("is not valid").then_some(())
    });
    drop(second);

    // The client survives the loss of a host, and loses access as soon as its key is removed.
    drop(hosts.running.remove(0));
    append(&mut client, server, 2);
    assert_eq!(all(&mut client, server), [1, 2]);
    hosts.running.push(hosts.start(0, &["run"], "a"));
    hosts.say(&["remove", "scope"]).unwrap();
    until("a refusal", || {
        let why = status::ask_with(&hosts.addresses, &access).err()?;
        why.to_string()
            .contains("the key is not authorized")
            .then_some(())
    });
}

/// Hosts that were started with `--peers` get keys one by one, while a client without a key keeps
/// working.
#[test]
#[ignore = "needs root and iproute2"]
fn a_plain_cluster_is_encrypted_host_by_host() {
    let mut hosts = Machines::new();
    let peers = NAMES.iter().zip(&hosts.addresses);
    let peers: Vec<String> = peers.map(|(name, at)| format!("{name}={at}")).collect();
    let peers = peers.join(",");
    for (host, name) in NAMES.iter().enumerate() {
        let how = ["--name", name, "--peers", &peers];
        hosts.running.push(hosts.start(host, &how, name));
    }
    let mut client = until("a client", || Client::connect(&hosts.addresses).ok());
    let server = client.create(&ledger(3)).unwrap()[0];
    append(&mut client, server, 0);
    for (host, name) in NAMES.iter().enumerate() {
        let why = hosts.say(&["remove", "--plain"]).unwrap_err();
        assert!(why.contains("has no key yet"), "{why}");
        drop(hosts.running.remove(0));
        append(&mut client, server, 2 * host as u64 + 1);
        hosts.running.push(hosts.start(host, &["run"], name));
        voters(&hosts.addresses, server, &[0, 1, 2]);
        voters(&hosts.addresses, ServerId::DIRECTORY, &[0, 1, 2]);
        append(&mut client, server, 2 * host as u64 + 2);
    }
    let nobody = Known(0, String::new(), 0);
    let mut plain = connect_to(hosts.addresses[1]);
    let hello = hello(PROTOCOL_VERSION, &nobody, CLIENT, "plain");
    plain.write_all(&hello).unwrap();
    until("the last key", || hosts.say(&["remove", "--plain"]).ok());
    is_closed(plain);
    is_refused(&hosts);
    let file = invite(
        &hosts.at("b"),
        &["--client", "scope"],
        hosts.at("scope.key"),
    );
    assert_eq!(all(&mut connect(&file), server), [0, 1, 2, 3, 4, 5, 6]);
}
