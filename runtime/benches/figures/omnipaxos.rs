//! A cluster of three OmniPaxos nodes, and clients that generate load on it.
//!
//! The crate `omnipaxos` provides only the protocol, so `node` adds the least that makes it a
//! key-value store. It has no sessions, snapshots, checksums or recovery.

pub mod node;
mod storage;

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Instant;

use crate::cluster::{text, wait};
use crate::load::{Load, Offer, Pace};
use crate::process::{Cpus, Running, free_port};
use crate::raw::PAYLOAD_BYTES;

/// A request is a key and a value. Its reply is the value.
const REQUEST_BYTES: usize = 8 + PAYLOAD_BYTES;
/// The first byte on a connection: whether a client or another node has opened it.
const CLIENT: u8 = 0;
const PEER: u8 = 1;

/// A running cluster.
pub struct OmniPaxosCluster {
    _nodes: Vec<Running>,
    leader: String,
}

impl OmniPaxosCluster {
    /// Starts three nodes, which keep their logs in `folder`, or only in memory.
    pub fn start(folder: Option<&Path>) -> Result<Self, String> {
        let mut addresses = Vec::new();
        for _ in 0..3 {
            addresses.push(format!("127.0.0.1:{}", free_port()?));
        }
        folder
            .map_or(Ok(()), std::fs::create_dir_all)
            .map_err(text)?;
        let start = |id: usize| {
            let log = folder.map(|folder| folder.join(id.to_string()).display().to_string());
            let (id, log) = (id.to_string(), log.unwrap_or_default());
            Running::this(Cpus::Both, &["omnipaxos", &id, &addresses.join(","), &log])
        };
        let mut nodes = (1..=3).map(start).collect::<Result<Vec<_>, _>>()?;
        let leader: usize = nodes[0].line()?.parse().map_err(text)?;
        let leader = addresses.swap_remove(leader - 1);
        wait("OmniPaxos does not answer", || {
            connect(&leader, 0).ok()?().ok()
        })?;
        Ok(Self {
            _nodes: nodes,
            leader,
        })
    }

    pub fn load(&self, offer: Offer) -> Result<Load, String> {
        offer.run(&["omnipaxos-load", &self.leader])
    }
}

/// Entry point of the load generator.
pub fn load_main(address: &str, offer: Offer) -> Result<(), String> {
    match offer.is_shared {
        true => load_on_one_connection(address, offer).map_err(text),
        false => offer.on_threads(|key| connect(address, key)),
    }
}

/// Keeps a request of each client in flight. The replies arrive in order, and the requests that follow
/// them share a write.
fn load_on_one_connection(address: &str, offer: Offer) -> io::Result<()> {
    let (mut stream, mut pace) = (open(address)?, Pace::new(offer, 0));
    let mut idle = Vec::from_iter(0..offer.clients as u64);
    let (mut sent, mut buffer, mut received) = (VecDeque::new(), vec![0; 64 << 10], 0);
    while pace.pause().is_some() {
        let requests = Vec::from_iter(idle.iter().map(|key| request(*key)));
        sent.extend(idle.drain(..).map(|key| (key, Instant::now())));
        stream.write_all(&requests.concat())?;
        match stream.read(&mut buffer)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => received += count,
        }
        for (key, start) in sent.drain(..received / PAYLOAD_BYTES) {
            pace.finish(start);
            idle.push(key);
        }
        received %= PAYLOAD_BYTES;
    }
    Load::new(pace.times, offer.duration).print();
    Ok(())
}

fn open(address: &str) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.write_all(&[CLIENT])?;
    Ok(stream)
}

fn request(key: u64) -> Vec<u8> {
    [&key.to_le_bytes()[..], &[7; PAYLOAD_BYTES]].concat()
}

/// Returns a function that stores a value under `key`, and waits for the reply.
fn connect(address: &str, key: u64) -> Result<impl FnMut() -> Result<(), String> + use<>, String> {
    let (mut stream, request) = (open(address).map_err(text)?, request(key));
    Ok(move || {
        stream.write_all(&request).map_err(text)?;
        stream.read_exact(&mut [0; PAYLOAD_BYTES]).map_err(text)
    })
}
