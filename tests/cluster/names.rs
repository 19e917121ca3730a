//! Hosts that are known by DNS names, which resolve late, change, have several addresses, or depend on
//! a name server that does not answer.

use crate::compiled::ORIGINAL;
use cmsl_harness::{Hosts, Process, Signal, kernel_command, until};
use cmsl_tests::run;
use std::fs;
use std::net::UdpSocket;
use std::process::Command;

const ALL: [usize; 3] = [0, 1, 2];

/// Three hosts whose processes have their own `/etc/hosts` and `/etc/resolv.conf`.
struct Named(Hosts);

impl Named {
    /// The name server is at this loopback address.
    fn new(server: &str) -> Self {
        let named = Self(Hosts::new(ALL.len()));
        let settings = format!("nameserver {server}\noptions timeout:30 attempts:5\n");
        fs::write(named.0.folder.path().join("resolv.conf"), settings).unwrap();
        named.publish(&[]);
        named
    }

    /// Gives these addresses to each host.
    fn publish(&self, addresses: &[&str]) {
        let line = |address| format!("{address} host1.test host2.test host3.test\n");
        let text: String = addresses.iter().map(line).collect();
        fs::write(self.0.folder.path().join("hosts"), text).unwrap();
    }

    fn at(&self, host: usize) -> String {
        let port = self.0.addresses[host].port();
        format!("{}.test:{port}", Hosts::name(host))
    }

    fn inside(&self, command: &Command) -> Command {
        let script = "mount --bind $0/hosts /etc/hosts && \
                      mount --bind $0/resolv.conf /etc/resolv.conf && exec \"$@\"";
        let mut inside = Command::new("unshare");
        inside.args(["--mount", "sh", "-c", script]);
        inside.arg(self.0.folder.path()).arg(command.get_program());
        inside.args(command.get_args());
        inside
    }

    fn start(&mut self, hosts: &[usize], ip: &str) {
        let peers = ALL.map(|host| format!("{}={}", Hosts::name(host), self.at(host)));
        for &host in hosts {
            let listen = format!("{ip}:{}", self.0.addresses[host].port());
            let (name, data) = (Hosts::name(host), self.0.data(host));
            let command = kernel_command(&ORIGINAL, &name, &listen, &peers.join(","), &data);
            self.0.spawn(host, &mut self.inside(&command));
            self.0.wait_until_listening(host);
        }
    }

    fn client(&self, words: &str) -> Command {
        let mut client = self.inside(Command::new(&*ORIGINAL).args(words.split(' ')));
        client.env("CMSL_CLUSTER", ALL.map(|host| self.at(host)).join(","));
        client
    }

    fn says(&self, words: &str) -> String {
        run(self.client(words)).expect_status(0).stdout
    }

    /// Starts a client that keeps calling, and waits for its first reply.
    fn caller(&self) -> Process {
        let log = self.0.folder.path().join("caller");
        let caller = Process::spawn_logged(&mut self.client("count-up"), &log);
        is_answered(&caller);
        caller
    }

    fn wait_until_ready(&self, host: usize) {
        let mut ready = Command::new(&*ORIGINAL);
        ready.args(["kernel", "status", "--ready", "--data"]);
        ready.arg(self.0.data(host));
        until("a ready host", || {
            (run(self.inside(&ready)).status == Some(0)).then_some(())
        });
    }
}

/// Waits until a call that begins after now has been answered.
fn is_answered(caller: &Process) {
    let before = caller.log().lines().count();
    until("a reply", || {
        (caller.log().lines().count() > before + 1).then_some(())
    });
}

#[test]
#[ignore = "needs root"]
fn clients_and_replicas_follow_hosts_to_new_addresses() {
    let mut named = Named::new("127.0.53.1");
    named.publish(&["127.0.36.1"]);
    named.start(&ALL, "127.0.36.1");
    assert_eq!(named.says("create executive"), "");
    let caller = named.caller();

    // The hosts open their replicas before the names resolve, and the client misses the move.
    caller.signal(Signal::STOP);
    named.0.kill_all();
    named.publish(&[]);
    named.start(&ALL, "127.0.36.2");
    named.0.wait_for_log("cannot resolve");
    named.publish(&["127.0.36.2"]);
    caller.signal(Signal::CONT);
    is_answered(&caller);
    assert_eq!(named.says("forward 0"), "executed\n");
}

#[test]
#[ignore = "needs root and IPv6"]
fn every_address_of_a_name_is_tried() {
    for ip in ["127.0.36.3", "[::1]", "[::]"] {
        let mut named = Named::new("127.0.53.2");
        named.publish(&["::1", "127.0.36.4", "127.0.36.3"]);
        named.start(&ALL, ip);
        assert_eq!(named.says("create mixed"), "", "{ip}");
        assert_eq!(named.says("forward 0"), "executed\n", "{ip}");
        ALL.iter().for_each(|host| named.wait_until_ready(*host));
    }
}

#[test]
#[ignore = "needs root"]
fn a_silent_name_server_stops_nobody_who_knows_an_address() {
    let _silent = UdpSocket::bind("127.0.53.3:53").unwrap();
    let mut named = Named::new("127.0.53.3");
    named.publish(&["127.0.0.1"]);
    named.start(&ALL, "0.0.0.0");
    assert_eq!(named.says("create executive"), "");
    let caller = named.caller();

    named.publish(&[]);
    named.0.kill(2);
    named.start(&[2], "0.0.0.0");
    named.wait_until_ready(2);
    named.0.kill(0);
    is_answered(&caller);
}
