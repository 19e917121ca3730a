//! One OmniPaxos node: a single thread with an `epoll` loop.
//!
//! Each pass reads every socket that is ready, so all requests that have arrived share one message
//! to each peer and one `fdatasync`. The leader sends before it syncs, so that its sync overlaps
//! those of the followers. This is safe because it reads their answers only in a later pass.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::error::Error;
use std::fs::File;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::rc::Rc;
use std::time::{Duration, Instant};

use omnipaxos::messages::Message;
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};

use super::storage::{Log, Put};
use super::{CLIENT, PEER, REQUEST_BYTES};
use crate::cluster::wait;

/// Interval between ticks. An election takes ten of them.
const TICK: Duration = Duration::from_millis(50);
/// The log is trimmed after this many entries, to bound its memory.
const TRIM_ENTRIES: usize = 100_000;
/// The `epoll` token of the listener. Connections count up from 0.
const LISTENER: u64 = u64::MAX;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

struct Connection {
    stream: TcpStream,
    is_client: bool,
    received: Vec<u8>,
}

struct Node {
    id: u64,
    paxos: OmniPaxos<Put, Log>,
    /// The entries that `Log` has encoded since the last sync.
    unsynced: Rc<RefCell<Vec<u8>>>,
    file: Option<File>,
    connections: BTreeMap<u64, Connection>,
    peers: BTreeMap<u64, TcpStream>,
    values: BTreeMap<u64, Vec<u8>>,
    applied: usize,
}

/// Runs node `id`, counted from 1, and prints the id of the first leader. An empty `log` keeps the
/// log in memory.
pub fn main(id: &str, addresses: &str, log: &str) -> Result<(), String> {
    let addresses: Vec<&str> = addresses.split(',').collect();
    // The benchmark holds the other end of the standard input until it exits.
    std::thread::spawn(|| {
        let _ = std::io::stdin().read(&mut [0]);
        std::process::exit(0);
    });
    let run = || {
        let id: usize = id.parse()?;
        let listener = TcpListener::bind(addresses[id - 1])?;
        Node::new(id as u64, &addresses, log)?.run(&listener)
    };
    run().map_err(|error| format!("OmniPaxos node {id}: {error}"))
}

impl Node {
    fn new(id: u64, addresses: &[&str], log: &str) -> Outcome<Self> {
        let mut peers = BTreeMap::new();
        for (peer, address) in (1..).zip(addresses).filter(|(peer, _)| *peer != id) {
            let mut stream = wait("a peer is absent", || TcpStream::connect(address).ok())?;
            stream.set_nodelay(true)?;
            stream.write_all(&[PEER])?;
            peers.insert(peer, stream);
        }
        let cluster = ClusterConfig {
            configuration_id: 1,
            nodes: (1..).take(addresses.len()).collect(),
            flexible_quorum: None,
        };
        let server = ServerConfig {
            pid: id,
            election_tick_timeout: 10,
            buffer_size: 1024,
            ..ServerConfig::default()
        };
        let file = (!log.is_empty()).then(|| File::create(log)).transpose()?;
        let unsynced = Rc::default();
        let storage = Log::new(file.is_some().then(|| Rc::clone(&unsynced)));
        Ok(Self {
            id,
            paxos: cluster.build_for_server(server, storage)?,
            unsynced,
            file,
            connections: BTreeMap::new(),
            peers,
            values: BTreeMap::new(),
            applied: 0,
        })
    }

    fn run(&mut self, listener: &TcpListener) -> Outcome {
        let poller = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let readable = epoll::EventFlags::IN;
        let token = epoll::EventData::new_u64;
        epoll::add(&poller, listener, token(LISTENER), readable)?;
        let (mut events, mut buffer) = (Vec::with_capacity(512), vec![0; 64 << 10]);
        let (mut tokens, mut ticked, mut has_leader) = (0.., Instant::now(), false);
        loop {
            events.clear();
            let timeout = Timespec::try_from(TICK)?;
            epoll::wait(&poller, spare_capacity(&mut events), Some(&timeout))?;
            for ready in events.iter().map(|event| event.data.u64()) {
                if ready != LISTENER {
                    self.receive(ready, &mut buffer)?;
                    continue;
                }
                let (connection, next) = (accept(listener)?, tokens.next().unwrap_or_default());
                epoll::add(&poller, &connection.stream, token(next), readable)?;
                self.connections.insert(next, connection);
            }
            if ticked.elapsed() >= TICK {
                ticked = Instant::now();
                self.paxos.tick();
            }
            let leader = self.paxos.get_current_leader();
            if let (false, Some((leader, true))) = (has_leader, leader) {
                println!("{leader}");
                has_leader = true;
            }
            self.end_pass(leader.is_some_and(|(leader, _)| leader == self.id))?;
        }
    }

    fn end_pass(&mut self, leads: bool) -> Outcome {
        if !leads {
            self.sync()?;
        }
        self.send()?;
        self.apply(leads);
        self.sync()?;
        if leads && self.applied - self.paxos.get_compacted_idx() > TRIM_ENTRIES {
            // This fails while a follower lags, and is then tried again.
            let _ = self.paxos.trim(Some(self.applied - TRIM_ENTRIES / 10));
        }
        Ok(())
    }

    fn receive(&mut self, token: u64, buffer: &mut [u8]) -> Outcome {
        let Some(connection) = self.connections.get_mut(&token) else {
            return Ok(());
        };
        let Ok(count @ 1..) = connection.stream.read(buffer) else {
            self.connections.remove(&token);
            return Ok(());
        };
        connection.received.extend_from_slice(&buffer[..count]);
        let mut rest = &connection.received[..];
        if connection.is_client {
            while let Some((request, after)) = rest.split_at_checked(REQUEST_BYTES) {
                let (key, value) = request.split_at(8);
                let put = Put {
                    client: token,
                    key: u64::from_le_bytes(key.try_into()?),
                    value: value.to_vec().into(),
                };
                self.paxos.append(put).map_err(|_| "a put was refused")?;
                rest = after;
            }
        } else {
            while let Some((message, after)) = split_frame(rest) {
                self.paxos.handle_incoming(postcard::from_bytes(message)?);
                rest = after;
            }
        }
        let used = connection.received.len() - rest.len();
        connection.received.drain(..used);
        Ok(())
    }

    fn sync(&mut self) -> Outcome {
        let mut unsynced = self.unsynced.borrow_mut();
        if let Some(file) = self.file.as_mut().filter(|_| !unsynced.is_empty()) {
            file.write_all(&unsynced)?;
            file.sync_data()?;
            unsynced.clear();
        }
        Ok(())
    }

    fn send(&mut self) -> Outcome {
        let mut messages: Vec<Message<Put>> = Vec::new();
        self.paxos.take_outgoing_messages(&mut messages);
        for (peer, stream) in &mut self.peers {
            let mut frames = Vec::new();
            for message in messages.iter().filter(|it| it.get_receiver() == *peer) {
                let start = frames.len();
                frames.extend([0; 4]);
                frames = postcard::to_extend(message, frames)?;
                let length = u32::try_from(frames.len() - start - 4)?;
                frames[start..start + 4].copy_from_slice(&length.to_le_bytes());
            }
            stream.write_all(&frames)?;
        }
        Ok(())
    }

    /// Applies the newly decided entries. The leader also answers their clients.
    fn apply(&mut self, leads: bool) {
        let decided = self.paxos.read_decided_suffix(self.applied);
        self.applied = self.paxos.get_decided_idx();
        let mut replies: BTreeMap<u64, Vec<u8>> = BTreeMap::new();
        for entry in decided.into_iter().flatten() {
            let LogEntry::Decided(put) = entry else {
                continue;
            };
            if leads {
                replies
                    .entry(put.client)
                    .or_default()
                    .extend_from_slice(&put.value);
            }
            self.values.insert(put.key, put.value.into());
        }
        for (client, replies) in replies {
            if let Some(connection) = self.connections.get_mut(&client) {
                // The client may have exited.
                let _ = connection.stream.write_all(&replies);
            }
        }
    }
}

fn accept(listener: &TcpListener) -> Outcome<Connection> {
    let (mut stream, _) = listener.accept()?;
    stream.set_nodelay(true)?;
    let mut role = [0];
    stream.read_exact(&mut role)?;
    Ok(Connection {
        stream,
        is_client: role == [CLIENT],
        received: Vec::new(),
    })
}

/// Splits off the first message, if it is complete.
fn split_frame(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}
