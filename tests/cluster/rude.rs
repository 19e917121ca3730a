//! Clients that demand more than their share of a host. Other clients are still served, and the
//! host's memory stays bounded.

use crate::garbage::{CLIENT, Known, PROTOCOL_VERSION, connect, header, hello};
use crate::harness::{Cluster, append, call, ledger};
use cmsl_harness::until;
use cmsl_runtime::call::method;
use cmsl_runtime::identity::ServerId;
use cmsl_runtime::message::{FROM_CLIENT, ToKernel};
use cmsl_runtime::wire::{VERSION, Wire as _, frame_with};
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

const MIB: usize = 1 << 20;
/// Maximum memory of the host in this test, in MiB: its own needs, plus its limits on buffered
/// requests and unread replies.
const MEMORY_MAX: u64 = 800;

/// Opens a client connection and sends the handshake.
fn client(cluster: &Cluster) -> TcpStream {
    let mut stream = connect(cluster.addresses[0]);
    let nobody = Known(0, String::new(), 0);
    let hello = hello(PROTOCOL_VERSION, &nobody, CLIENT, "rude");
    stream.write_all(&hello).unwrap();
    stream
}

/// Returns the peak resident memory of the first host, in MiB.
fn memory(cluster: &Cluster) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", cluster.pid(0))).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = peak.unwrap().trim().trim_end_matches(" kB");
    kib.parse::<u64>().unwrap() >> 10
}

/// Opens connections that each send most of a 16 MiB message and then stall.
fn begin_messages(cluster: &Cluster) -> Vec<TcpStream> {
    let senders = (0..60).map(|_| {
        let mut stream = client(cluster);
        stream
            .set_write_timeout(Some(Duration::from_millis(50)))
            .unwrap();
        stream.write_all(&header(VERSION, 16 << 20)).unwrap();
        // The host may have stopped reading.
        let _ = stream.write_all(&vec![7; 15 * MIB]);
        stream
    });
    senders.collect()
}

/// Opens connections that each request large replies and never read them.
fn ask_without_end(cluster: &Cluster, server: ServerId) -> Vec<TcpStream> {
    let question = ToKernel::ReplicaState {
        server,
        committed: 0,
        offset: 0,
    };
    let question = frame_with(FROM_CLIENT, |to| question.write(to)).unwrap();
    let askers = (0..40).map(|_| {
        let mut stream = client(cluster);
        // The host may have closed the connection.
        let _ = stream.write_all(&question.repeat(70));
        stream
    });
    askers.collect()
}

#[test]
#[ignore = "takes long"]
fn clients_that_take_too_much_leave_enough_for_others() {
    let cluster = Cluster::start(1);
    let mut honest = cluster.client();
    let server = honest.create(&ledger(1)).unwrap()[0];
    let numbers = 400_000_u64;
    call(&mut honest, server, method("fill"), &numbers.to_le_bytes()).unwrap();

    let senders = begin_messages(&cluster);
    append(&mut honest, server, 1);
    let askers = ask_without_end(&cluster, server);
    append(&mut honest, server, 2);
    let peak = memory(&cluster);
    println!("peak memory of the host: {peak} MiB");
    assert!(peak < MEMORY_MAX, "peak memory of the host: {peak} MiB");
    drop((senders, askers));

    // Many connections that send nothing, and then many that send invalid data.
    let mut silent: Vec<TcpStream> = (0..400).map(|_| connect(cluster.addresses[0])).collect();
    let mut said = [0; 200];
    let count = silent.last_mut().unwrap().read(&mut said).unwrap();
    let said = String::from_utf8_lossy(&said[..count]);
    assert!(said.contains("too many connections"), "{said}");
    until("a log line about too many connections", || {
        let log = cluster.log(0);
        log.contains("too many connections").then_some(())
    });
    append(&mut honest, server, 3);
    drop(silent);
    for _ in 0..400 {
        let _ = connect(cluster.addresses[0]).write_all(b"GET / HTTP/1.1\r\n\r\n");
    }
    append(&mut honest, server, 4);
    let lines = cluster.log(0).lines().count();
    assert!(lines < 130, "{lines} lines");
}
