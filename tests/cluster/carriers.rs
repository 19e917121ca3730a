//! Carriers (multicast, UDP or TCP) for the packets of `protocol logical`, on networks that block
//! or lose packets.

use crate::greedy;
use crate::harness::{APPEND, Cluster, all, append, call, ledger, with_ledger};
use crate::members::{invite, start_host_in};
use crate::network::Network;
use cmsl_harness::{free_addresses, until};
use cmsl_runtime::call::method;
use cmsl_runtime::client::{Client, ServerSpec};
use cmsl_runtime::contact::Contact;
use cmsl_runtime::embed::HostBuilder;
use cmsl_runtime::identity::{Replication, ServerId};
use cmsl_runtime::object::Program;
use cmsl_runtime::status::{self, ClusterStatus};
use cmsl_runtime::transport::Carrier::{self, Multicast, Tcp, Udp};
use cmsl_tests::cluster::load::enter;
use rustix::net::{AddressFamily, RecvFlags, SocketType, eth, recv, socket};
use rustix::process::Signal;
use std::net::UdpSocket;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tempfile::TempDir;

const HOSTS: usize = 3;
/// The padding of calls, which the tests search for in captured packets.
const TEXT: &[u8] = b"for members only";
/// The protocol numbers in the IPv4 header.
const TCP: u8 = 6;
const UDP: u8 = 17;
/// The number of calls during a packet capture.
const WATCHED: usize = 100;

/// A client that appends 0, 1, 2, … to a ledger on all hosts.
struct Caller {
    client: Client,
    server: ServerId,
    next: u64,
}

impl Caller {
    fn new(mut client: Client) -> Self {
        let spec = ServerSpec {
            protocol: Replication::Logical,
            tolerance: 1,
            durable: false,
            ..ledger(3)
        };
        let server = client.create(&spec).unwrap()[0];
        Self {
            client,
            server,
            next: 0,
        }
    }

    /// Makes one call, with `bytes` bytes of arguments.
    fn append(&mut self, bytes: usize) {
        let mut arguments = [
            &self.next.to_le_bytes()[..],
            &TEXT.repeat(bytes / TEXT.len()),
        ]
        .concat();
        arguments.resize(bytes, 0);
        let reply = call(&mut self.client, self.server, APPEND, &arguments);
        assert!(!reply.unwrap().raised);
        self.next += 1;
    }

    /// Makes calls until each host sends to each other host by the carrier `expected(from, to)`.
    fn until_served(
        &mut self,
        ask: impl Fn() -> Option<ClusterStatus>,
        expected: impl Fn(u16, u16) -> Carrier,
    ) {
        until("the expected carriers", || {
            self.append(3000);
            let hosts = ask()?.answered;
            let ways = hosts.iter().flat_map(|(from, host)| {
                host.carriers
                    .iter()
                    .filter(|(to, by)| *by == expected(from.0, to.0))
            });
            (ways.count() == HOSTS * (HOSTS - 1)).then_some(())
        });
    }

    fn has_lost_nothing(&mut self) {
        assert_eq!(
            all(&mut self.client, self.server),
            Vec::from_iter(0..self.next)
        );
    }
}

fn asking(cluster: &Cluster) -> impl Fn() -> Option<ClusterStatus> {
    || status::ask(&cluster.addresses).ok()
}

fn network() -> Network {
    Network::new(HOSTS).expect("network namespaces need root and `ip`")
}

/// Starts hosts, and waits until they all use multicast.
fn started(network: &Network) -> (Cluster, Caller) {
    let cluster = Cluster::start_in(network.addresses(HOSTS), network.namespaces(HOSTS));
    cluster.wait_until_connected();
    let mut caller = Caller::new(cluster.client());
    caller.until_served(asking(&cluster), |_, _| Multicast);
    (cluster, caller)
}

/// The IPv4 packets between the last host and the other hosts during some calls.
fn watch(network: &Network, caller: &mut Caller) -> Vec<Vec<u8>> {
    let namespace = network.namespace(HOSTS - 1);
    let tap = std::thread::spawn(move || {
        enter(&namespace);
        socket(AddressFamily::PACKET, SocketType::DGRAM, Some(eth::ALL)).unwrap()
    });
    let tap = tap.join().unwrap();
    let (mut packets, mut packet) = (Vec::new(), vec![0; 1 << 16]);
    for _ in 0..WATCHED {
        caller.append(800);
        while let Ok((bytes, _)) = recv(&tap, &mut packet[..], RecvFlags::DONTWAIT) {
            let is_of_client = packet[9] == TCP && [packet[15], packet[19]].contains(&254);
            if packet[0] >> 4 == 4 && !is_of_client {
                packets.push(packet[..bytes].to_vec());
            }
        }
    }
    packets
}

/// Counts the packets of a protocol that contain a call's arguments in plain text.
fn readable(packets: &[Vec<u8>], protocol: u8) -> usize {
    let shows = |packet: &&Vec<u8>| packet.windows(TEXT.len()).any(|bytes| bytes == TEXT);
    packets
        .iter()
        .filter(|packet| packet[9] == protocol)
        .filter(shows)
        .count()
}

/// Counts the datagrams that have the size of a captured call.
fn calls_in_datagrams(packets: &[Vec<u8>]) -> usize {
    let is_one = |packet: &&Vec<u8>| packet[9] == UDP && (800..1400).contains(&packet.len());
    packets.iter().filter(is_one).count()
}

#[test]
#[ignore = "needs root, iproute2 and nftables"]
fn each_host_gets_the_best_working_carrier_and_no_call_is_lost() {
    let network = network();
    let (cluster, mut caller) = started(&network);
    // The second rule drops only large datagrams, as a tunnel with a small MTU does.
    for (blocked, left) in [
        (Some("ip daddr 224.0.0.0/4"), Udp),
        (Some("udp length > 1300"), Tcp),
        (None, Multicast),
    ] {
        match blocked {
            Some(packets) => network.lose(2, packets),
            None => assert!(network.heal() > 0),
        }
        caller.until_served(
            asking(&cluster),
            |_, to| if to == 2 { left } else { Multicast },
        );
        // These hosts have no keys, so calls are readable if and only if TCP carries them. On a
        // busy machine a host may be expelled for a while, or late calls may be resent over TCP.
        until("calls by that carrier", || {
            let packets = watch(&network, &mut caller);
            assert_eq!(readable(&packets, UDP), 0);
            let by_tcp = readable(&packets, TCP);
            match left {
                Tcp => by_tcp >= WATCHED,
                Multicast | Udp => by_tcp < WATCHED / 4 && calls_in_datagrams(&packets) >= WATCHED,
            }
            .then_some(())
        });
    }
    assert!(
        cluster
            .log(0)
            .contains("sending packets to host host3 by udp")
    );
    caller.has_lost_nothing();
    cluster.converged(caller.server, HOSTS);
}

#[test]
#[ignore = "needs root, iproute2 and nftables"]
fn calls_of_any_size_arrive_when_one_datagram_in_twenty_is_lost() {
    let network = network();
    let (cluster, mut caller) = started(&network);
    for host in 0..HOSTS {
        network.send_singly(host);
        network.lose(host, "meta l4proto udp numgen random mod 20 0");
    }
    let around_one_packet = (1200..1450).step_by(5);
    for bytes in around_one_packet.chain([8, 65_000, 66_000, 300_000, (1 << 20) - 16]) {
        caller.append(bytes);
    }
    assert!(network.heal() > 0);
    caller.has_lost_nothing();
    cluster.converged(caller.server, HOSTS);
}

#[test]
#[ignore = "needs root and iproute2"]
fn a_slow_or_paused_receiver_misses_nothing() {
    let network = network();
    let (cluster, mut caller) = started(&network);
    network.slow(2, 4000);
    (0..3).for_each(|_| caller.append(200_000));
    assert!(network.quicken(2) > 0);
    cluster.converged(caller.server, HOSTS);
    cluster.signal(2, Signal::STOP);
    (0..3).for_each(|_| caller.append(200_000));
    cluster.signal(2, Signal::CONT);
    caller.until_served(asking(&cluster), |_, _| Multicast);
    caller.has_lost_nothing();
    cluster.converged(caller.server, HOSTS);
}

#[test]
#[ignore = "needs root and iproute2"]
fn all_traffic_between_hosts_with_keys_is_encrypted() {
    let (network, folder) = (network(), TempDir::new().unwrap());
    let (addresses, at) = (network.addresses(HOSTS), |name: &str| {
        folder.path().join(name)
    });
    let start = |host: usize, how: &[&str], name| {
        start_host_in(&network.namespace(host), how, &at(name), addresses[host])
    };
    let mut hosts = vec![start(0, &["init", "--name", "a"], "a")];
    for (host, name) in [(1, "b"), (2, "c")] {
        let file = invite(&at("a"), &[name], at(name).with_extension("join"));
        hosts.push(start(host, &["join", file.to_str().unwrap()], name));
    }
    let file = invite(&at("a"), &["--client", "test"], at("test.key"));
    let access = Arc::new(Contact::named(file.to_str().unwrap()).unwrap().access());
    let ask = || status::ask_with(&addresses, &access).ok();
    until("a directory on all hosts", || {
        (ask()?.servers.first()?.effective_tolerance == 1).then_some(())
    });
    let mut caller = Caller::new(Client::connect_with(&addresses, Arc::clone(&access)).unwrap());
    caller.until_served(ask, |_, _| Multicast);
    // When the list of keys changes, every host generates a new key for its datagrams.
    invite(&at("a"), &["--client", "other"], at("other.key"));
    until("calls in datagrams", || {
        let packets = watch(&network, &mut caller);
        assert_eq!(readable(&packets, UDP) + readable(&packets, TCP), 0);
        let repairs = packets
            .iter()
            .filter(|one| one[9] == TCP && one.len() > 800);
        (calls_in_datagrams(&packets) >= WATCHED && repairs.count() < WATCHED / 4).then_some(())
    });
    caller.has_lost_nothing();
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn the_udp_port_is_bound_on_demand_and_tcp_is_used_if_it_is_taken() {
    let (mut cluster, mut client, executive) = with_ledger();
    append(&mut client, executive, 1);
    let taken = UdpSocket::bind(cluster.addresses[2]).unwrap();
    let mut caller = Caller::new(client);
    caller.until_served(asking(&cluster), |from, to| {
        if from == 2 || to == 2 { Tcp } else { Multicast }
    });
    assert_eq!(cluster.log(2).matches("cannot bind UDP").count(), 1);
    drop(taken);

    // The host restarts with the port free, but with multicast disabled.
    cluster.kill(2);
    cluster.set_variable("CMSL_CARRIERS", "udp,tcp");
    cluster.restart(2);
    caller.until_served(asking(&cluster), |from, to| {
        if from == 2 || to == 2 { Udp } else { Multicast }
    });
    caller.has_lost_nothing();
}

fn finished<T>(future: impl Future<Output = T>) -> T {
    let (mut future, mut context) = (Box::pin(future), Context::from_waker(Waker::noop()));
    until("a host", || match future.as_mut().poll(&mut context) {
        Poll::Ready(outcome) => Some(outcome),
        Poll::Pending => None,
    })
}

#[test]
fn an_embedded_host_releases_its_udp_port() {
    static PROGRAM: Program = Program {
        name: "within",
        fingerprint: "1",
        classes: &[greedy::CLASS],
        main: |_| 0,
    };
    let (addresses, folder) = (free_addresses(HOSTS), TempDir::new().unwrap());
    let peers = [0, 1, 2].map(|host| format!("h{host}={}", addresses[host]));
    let nodes = [0, 1, 2].map(|host| {
        let builder = HostBuilder::new(&PROGRAM, &greedy::CODE, format!("h{host}"))
            .listen(addresses[host])
            .peers(peers.join(","))
            .data(folder.path().join(host.to_string()))
            .log("warnings");
        finished(builder.spawn()).unwrap()
    });
    let ask = || status::ask(&addresses).ok();
    until("a directory on all hosts", || {
        (ask()?.servers.first()?.effective_tolerance == 1).then_some(())
    });
    let spec = ServerSpec {
        class: "greedy".to_owned(),
        args: method("greedy()").to_le_bytes().to_vec(),
        protocol: Replication::Logical,
        ..ledger(3)
    };
    let mut client = Client::connect(&addresses).unwrap();
    let server = client.create(&spec).unwrap()[0];
    until("multicast", || {
        call(&mut client, server, method("long add()"), &[]).unwrap();
        let hosts = ask()?.answered;
        let last = &hosts.get(2)?.1.carriers;
        last.iter().any(|(_, by)| *by == Multicast).then_some(())
    });
    assert!(UdpSocket::bind(addresses[2]).is_err());
    finished(nodes[2].stop()).unwrap();
    // If another test is starting a process, that child holds copies of all our sockets until it
    // calls `exec`.
    until("the port", || UdpSocket::bind(addresses[2]).ok());
    drop(client);
    for node in &nodes[..2] {
        finished(node.stop()).unwrap();
    }
}
