//! Peers that violate the protocol. Each is rejected with one log line that gives the reason, and
//! other connections are unaffected.

use crate::harness::{Cluster, all, append, ledger};
use cmsl_harness::{TIMEOUT, until};
use cmsl_runtime::identity::VERSION_MAX;
use cmsl_runtime::message::{BETWEEN_KERNELS, FROM_CLIENT};
use cmsl_runtime::wire::{FrameDecoder, HEADER_BYTES, Reader, VERSION, frame, frame_with};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

const HELLO: u8 = 1;
pub const PROTOCOL_VERSION: u16 = 3;
const KERNEL: u8 = 1;
pub const CLIENT: u8 = 2;

/// The fields of a kernel's handshake: cluster id, program name and checksum of the host list.
#[derive(Clone)]
pub struct Known(pub u128, pub String, pub u32);

/// Encodes a handshake frame.
pub fn hello(
    version: u16,
    Known(cluster, program, hosts): &Known,
    role: u8,
    host: &str,
) -> Vec<u8> {
    frame_with(HELLO, |to| {
        to.u16(version);
        to.u128(*cluster);
        to.u8(role);
        to.str(host);
        to.str(program);
        // The host id, which is 1 for host2.
        to.u16(1);
        to.u32(*hosts);
        // No finalized version, and no secret.
        to.u16(0);
        to.u8(0);
        // The latest supported version, which a new cluster finalizes at once.
        to.u16(version.max(VERSION_MAX));
    })
    .unwrap()
}

/// Returns a frame header that claims this version and length.
pub fn header(version: u8, bytes: u32) -> Vec<u8> {
    let mut header = frame(HELLO, &[]).unwrap();
    header[2] = version;
    header[4..8].copy_from_slice(&bytes.to_le_bytes());
    header
}

pub fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream
}

/// Returns the handshake fields that a kernel sends to any client.
fn known(address: SocketAddr) -> Known {
    let mut stream = connect(address);
    let nobody = Known(0, String::new(), 0);
    stream
        .write_all(&hello(PROTOCOL_VERSION, &nobody, CLIENT, "curious"))
        .unwrap();
    let mut decoder = FrameDecoder::new(4096);
    loop {
        if let Some(first) = decoder.next().unwrap() {
            let mut reader = Reader::new(&first.payload);
            assert_eq!(reader.u16().unwrap(), PROTOCOL_VERSION);
            let cluster = reader.u128().unwrap();
            assert_eq!(reader.u8().unwrap(), KERNEL);
            reader.str().unwrap();
            let program = reader.str().unwrap().to_owned();
            reader.u16().unwrap();
            return Known(cluster, program, reader.u32().unwrap());
        }
        let mut bytes = [0; 512];
        let count = stream.read(&mut bytes).unwrap();
        assert!(
            count > 0,
            "the kernel closed the connection before its handshake"
        );
        decoder.feed(&bytes[..count]);
    }
}

/// Waits until the kernel has closed the connection.
pub fn is_closed(mut stream: TcpStream) {
    let mut answer = Vec::new();
    // A reset counts as closed, but a timeout does not.
    if let Err(error) = stream.read_to_end(&mut answer) {
        let late = [std::io::ErrorKind::WouldBlock, std::io::ErrorKind::TimedOut];
        assert!(!late.contains(&error.kind()), "{error}");
    }
}

/// Returns invalid inputs, each with a phrase that the receiving kernel must log.
fn invalid_inputs(known: &Known) -> Vec<(Vec<u8>, &'static str)> {
    let kernel = |host| hello(PROTOCOL_VERSION, known, KERNEL, host);
    let client = || hello(PROTOCOL_VERSION, known, CLIENT, "client");
    let other = Known(known.0 ^ 1, known.1.clone(), known.2);
    let elsewhere = Known(known.0, "elsewhere".to_owned(), known.2);
    let after =
        |hello: Vec<u8>, kind: u8, payload: &[u8]| [hello, frame(kind, payload).unwrap()].concat();
    let mut altered = client();
    altered[HEADER_BYTES] ^= 1;
    vec![
        (b"GET / HTTP/1.1\r\n\r\n".to_vec(), "not a CMSL message"),
        (vec![0xff; 3000], "not a CMSL message"),
        (vec![0; 12], "not a CMSL message"),
        (header(VERSION + 1, 8), "version"),
        (header(VERSION, 4097), "beyond its limit"),
        (header(VERSION, u32::MAX), "beyond its limit"),
        (altered, "checksum"),
        (frame(77, b"hello").unwrap(), "kind 77"),
        (frame(HELLO, &[3, 0, 3]).unwrap(), "malformed handshake"),
        (
            hello(VERSION_MAX + 1, known, KERNEL, "host2"),
            "speaks version 5",
        ),
        (
            hello(PROTOCOL_VERSION, &other, KERNEL, "host2"),
            "host host2 belongs to cluster",
        ),
        (
            hello(PROTOCOL_VERSION, &elsewhere, KERNEL, "host2"),
            "host host2 runs the program elsewhere",
        ),
        (kernel("stranger"), "not among the peers"),
        (
            after(kernel("host2"), BETWEEN_KERNELS, &[0xff; 100]),
            "malformed",
        ),
        (after(kernel("host2"), FROM_CLIENT, &[0]), "malformed"),
        (
            [kernel("host2"), header(VERSION, 17 << 20)].concat(),
            "beyond its limit",
        ),
        (after(client(), FROM_CLIENT, &[0xff; 100]), "malformed"),
        (after(client(), BETWEEN_KERNELS, &[0]), "malformed"),
    ]
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn invalid_peers_are_rejected_without_affecting_others() {
    let mut cluster = Cluster::start(3);
    cluster.wait_until_connected();
    let mut client = cluster.client_avoiding(1);
    let server = client.create(&ledger(3)).unwrap()[0];
    let target = cluster.addresses[0];
    let known = known(target);
    // A kernel rejects the name of a connected host, so host2 must be down.
    cluster.kill(1);
    // These peers send nothing, or half a handshake, and must time out.
    let silent = [0, 20].map(|bytes| {
        let mut stream = connect(target);
        let half = hello(PROTOCOL_VERSION, &known, KERNEL, "host2");
        stream.write_all(&half[..bytes]).unwrap();
        stream
    });
    let mut next = 0;
    for (bytes, why) in invalid_inputs(&known) {
        let lines = |text: String| text.lines().filter(|line| line.contains(why)).count();
        let before = lines(cluster.log(0));
        let mut stream = connect(target);
        // The kernel may close before everything is written.
        let _ = stream.write_all(&bytes);
        is_closed(stream);
        until(&format!("line about \"{why}\""), || {
            (lines(cluster.log(0)) > before).then_some(())
        });
        append(&mut client, server, next);
        next += 1;
    }
    silent.into_iter().for_each(is_closed);
    until("log lines about the handshake timeouts", || {
        let log = cluster.log(0);
        let told = log.matches("the handshake timed out").count();
        (told == 2).then_some(())
    });
    append(&mut client, server, next);
    assert_eq!(all(&mut client, server), (0..=next).collect::<Vec<_>>());
    cluster.restart(1);
    cluster.converged(server, 3);
    for host in 0..3 {
        let log = cluster.log(host);
        assert!(!log.contains("panicked"), "{log}");
    }
}

#[test]
fn garbage_at_every_host_at_once_stops_nothing() {
    let cluster = Cluster::start(3);
    let mut client = cluster.client();
    let server = client.create(&ledger(3)).unwrap()[0];
    append(&mut client, server, 1);
    let known = known(cluster.addresses[0]);
    for (bytes, _) in invalid_inputs(&known) {
        let streams: Vec<TcpStream> = cluster
            .addresses
            .iter()
            .map(|address| {
                let mut stream = connect(*address);
                let _ = stream.write_all(&bytes);
                stream
            })
            .collect();
        drop(streams);
    }
    append(&mut client, server, 2);
    assert_eq!(all(&mut client, server), [1, 2]);
    cluster.converged(server, 3);
}
