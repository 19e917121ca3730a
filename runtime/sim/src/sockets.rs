//! The simulated sockets for the program's `extern` Rust code. They connect to other simulated
//! machines, or to *recordings*. A recording stands in for an external address: it is the contents
//! of a file, which a connection to that address receives in pieces of random size.
//!
//! Each end of a connection has a buffer of unread bytes. Data travels over the same simulated
//! network as the kernels' messages.

mod held;

pub(crate) use held::SimulatedNetwork;

use super::events::Event;
use super::network::{End, end};
use super::scheduler::Actor;
use super::shared::{Inner, Place};
use cmsl_base::clock::Time;
use cmsl_base::identity::HostId;
use cmsl_base::sorted::SortedMap;
use std::collections::VecDeque;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

/// Flow control window. A sender blocks while this many bytes are in flight or unread.
const WINDOW_BYTES: usize = 64 << 10;
/// Maximum number of connections waiting to be accepted.
const BACKLOG_MAX: usize = 128;
/// The first ephemeral port, used when a listener asks for port 0.
const ANY_PORT: u16 = 49_152;
/// Maximum size of the pieces in which a recording is delivered.
const PIECE_BYTES_MAX: u64 = 4 << 10;
/// Range of the pause between two pieces.
const BETWEEN_PIECES: (Duration, Duration) = (Duration::from_micros(50), Duration::from_millis(5));

/// The bytes that each external address sends, by address.
pub type Recordings = SortedMap<String, Arc<[u8]>>;

/// A socket event.
pub(crate) enum ForSocket {
    /// The socket `from` asks to connect to a port on the machine `to`.
    Connect { from: u64, to: End, port: u16 },
    /// The response to a connection request: the peer's socket, or `None` if it was refused.
    Answer { end: u64, peer: Option<u64> },
    /// Data arrives at a socket.
    Bytes { to: u64, from: u64, bytes: Vec<u8> },
    /// The end of the stream arrives at a socket.
    Finish { to: u64 },
    /// The connection is reset.
    Break { to: u64 },
    /// The next piece of a recording is due.
    RecordingPiece { end: u64 },
}

/// The remote end of a socket.
enum Peer {
    /// The connection request has not been answered yet.
    Connecting,
    /// The socket with this id.
    End(u64),
    /// A recording, and the offset up to which it has been delivered.
    Recording { bytes: Arc<[u8]>, place: usize },
}

/// One end of a connection.
struct Socket {
    place: Place,
    peer: Peer,
    /// The address of the other end.
    name: String,
    unread: VecDeque<u8>,
    /// Number of bytes that this end has sent and the peer has not read.
    window: usize,
    is_finished: bool,
    broken: Option<ErrorKind>,
    waiting: Vec<Actor>,
    timeout: Option<Duration>,
}

/// A listening socket.
struct Listening {
    place: Place,
    backlog: VecDeque<u64>,
    waiting: Vec<Actor>,
}

/// All sockets of a run.
#[derive(Default)]
pub(crate) struct Sockets {
    hosts: u16,
    recordings: Recordings,
    ends: SortedMap<u64, Socket>,
    listening: SortedMap<(End, u16), Listening>,
}

impl Sockets {
    pub(crate) fn new(hosts: u16, recordings: Recordings) -> Self {
        Self {
            hosts,
            recordings,
            ..Self::default()
        }
    }

    /// Resolves a host name, as seen from the machine `here`.
    fn machine(&self, name: &str, here: End) -> Option<End> {
        match name {
            "localhost" | "127.0.0.1" | "[::1]" => Some(here),
            "main" => Some(None),
            name => {
                let number: u16 = name.strip_prefix("host")?.parse().ok()?;
                let known = (1..=self.hosts).contains(&number);
                known.then(|| Some(HostId(number - 1)))
            }
        }
    }

    fn new_end(&mut self, number: u64, place: Place, peer: Peer, name: String) {
        self.ends.insert(
            number,
            Socket {
                place,
                peer,
                name,
                unread: VecDeque::new(),
                window: 0,
                is_finished: false,
                broken: None,
                waiting: Vec::new(),
                timeout: None,
            },
        );
    }
}

/// Returns a machine's host name.
pub(crate) fn name_of(machine: End) -> String {
    machine.map_or_else(|| "main".to_owned(), crate::folder::name)
}

impl Inner {
    /// Handles a socket event.
    pub(crate) fn socket(&mut self, what: ForSocket) {
        match what {
            ForSocket::Connect { from, to, port } => self.handle_connect(from, to, port),
            ForSocket::Answer { end, peer } => self.answer(end, peer),
            ForSocket::Bytes { to, from, bytes } => {
                let Some(socket) = self.sockets.ends.get_mut(&to) else {
                    // Reset the connection, as TCP does for data sent to a closed socket.
                    let machine = self.sockets.ends.get(&from).map(|socket| end(socket.place));
                    if let Some(machine) = machine {
                        self.later(machine, machine, ForSocket::Break { to: from });
                    }
                    return;
                };
                if socket.broken.is_none() {
                    socket.unread.extend(bytes);
                }
                self.tell(to);
            }
            ForSocket::Finish { to } => {
                if let Some(socket) = self.sockets.ends.get_mut(&to) {
                    socket.is_finished = true;
                }
                self.tell(to);
            }
            ForSocket::Break { to } => self.break_end(to),
            ForSocket::RecordingPiece { end } => self.replay_next(end),
        }
    }

    /// Schedules an event after the network delay between the two machines.
    fn later(&mut self, from: End, to: End, what: ForSocket) {
        let now = self.now;
        let arrival = self.network.arrival(from, to, now, &mut self.random);
        self.at(arrival.at, Event::Socket(what));
    }

    /// Wakes the threads that are waiting on this socket.
    fn tell(&mut self, number: u64) {
        let socket = self.sockets.ends.get_mut(&number);
        let waiting = socket.map(|socket| std::mem::take(&mut socket.waiting));
        for actor in waiting.unwrap_or_default() {
            self.wake(actor);
        }
    }

    fn handle_connect(&mut self, from: u64, to: End, port: u16) {
        let Some(socket) = self.sockets.ends.get(&from) else {
            return;
        };
        let machine = end(socket.place);
        let name = format!("{}:{}", name_of(machine), ANY_PORT);
        let number = self.number();
        let listening = self.sockets.listening.get_mut(&(to, port));
        let Some(listening) = listening.filter(|other| other.backlog.len() < BACKLOG_MAX) else {
            let what = ForSocket::Answer {
                end: from,
                peer: None,
            };
            return self.later(to, machine, what);
        };
        listening.backlog.push_back(number);
        let (place, waiting) = (listening.place, std::mem::take(&mut listening.waiting));
        self.sockets.new_end(number, place, Peer::End(from), name);
        for actor in waiting {
            self.wake(actor);
        }
        let what = ForSocket::Answer {
            end: from,
            peer: Some(number),
        };
        self.later(to, machine, what);
    }

    fn answer(&mut self, number: u64, peer: Option<u64>) {
        match (self.sockets.ends.get_mut(&number), peer) {
            (Some(socket), Some(peer)) => socket.peer = Peer::End(peer),
            (Some(socket), None) => socket.broken = Some(ErrorKind::ConnectionRefused),
            // The connecting socket has been closed.
            (None, Some(peer)) => self.break_end(peer),
            (None, None) => {}
        }
        self.tell(number);
    }

    fn break_end(&mut self, number: u64) {
        if let Some(socket) = self.sockets.ends.get_mut(&number) {
            socket.broken.get_or_insert(ErrorKind::ConnectionReset);
            socket.unread.clear();
        }
        self.tell(number);
    }

    /// Delivers the next piece of a recording, unless the receive buffer is full.
    fn replay_next(&mut self, number: u64) {
        let piece = usize::try_from(1 + self.random.below(PIECE_BYTES_MAX)).unwrap_or(1);
        let pause = self.random.between(BETWEEN_PIECES.0, BETWEEN_PIECES.1);
        let now = self.now;
        let Some(socket) = self.sockets.ends.get_mut(&number) else {
            return;
        };
        let is_full = socket.unread.len() >= WINDOW_BYTES;
        if let Peer::Recording { bytes, place } = &mut socket.peer {
            let rest = bytes.get(*place..).unwrap_or(&[]);
            if rest.is_empty() {
                socket.is_finished = true;
            } else {
                if !is_full {
                    let piece = rest.get(..piece).unwrap_or(rest);
                    socket.unread.extend(piece);
                    *place += piece.len();
                }
                self.at(
                    now + pause,
                    Event::Socket(ForSocket::RecordingPiece { end: number }),
                );
            }
        }
        self.tell(number);
    }

    /// Closes a socket. The peer reads the remaining data and then the end of the stream. If this
    /// socket has unread data, the peer gets a reset instead.
    fn close(&mut self, number: u64) {
        let Some(socket) = self.sockets.ends.remove(&number) else {
            return;
        };
        if let Peer::End(peer) = socket.peer
            && let Some(other) = self.sockets.ends.get(&peer)
        {
            let (from, to) = (end(socket.place), end(other.place));
            let what = if socket.unread.is_empty() {
                ForSocket::Finish { to: peer }
            } else {
                ForSocket::Break { to: peer }
            };
            self.later(from, to, what);
        }
    }

    /// Removes the sockets of a crashed host. Their peers get a reset after a network delay.
    pub(crate) fn sockets_end(&mut self, host: HostId) {
        let here = Some(host);
        self.sockets
            .listening
            .retain(|(machine, _), _| *machine != here);
        let ends = self.sockets.ends.iter();
        let gone: Vec<u64> = ends
            .filter(|(_, socket)| end(socket.place) == here)
            .map(|(number, _)| *number)
            .collect();
        for number in gone {
            let socket = self.sockets.ends.remove(&number);
            if let Some(Socket {
                peer: Peer::End(peer),
                ..
            }) = socket
                && let Some(other) = self.sockets.ends.get(&peer)
            {
                let to = end(other.place);
                self.later(here, to, ForSocket::Break { to: peer });
            }
        }
    }

    /// Resets a host's connections to other machines, discarding data in flight. Returns the number
    /// of sockets that were reset.
    pub(crate) fn sockets_reset(&mut self, host: HostId) -> u64 {
        let machine = |number: &u64| {
            let socket = self.sockets.ends.get(number);
            socket.map(|socket| end(socket.place))
        };
        let concerned = |socket: &Socket| match &socket.peer {
            Peer::End(peer) => {
                let ends = [Some(end(socket.place)), machine(peer)];
                ends.contains(&Some(Some(host))) && ends[0] != ends[1]
            }
            Peer::Recording { .. } => end(socket.place) == Some(host),
            Peer::Connecting => false,
        };
        let ends = self.sockets.ends.iter();
        let broken: Vec<u64> = ends
            .filter(|(_, socket)| concerned(socket))
            .map(|(number, _)| *number)
            .collect();
        for number in &broken {
            self.break_end(*number);
        }
        broken.len() as u64
    }
}
