//! Connections between hosts, clients and tools. They carry *frames*: messages with a kind, a
//! length and a checksum (see `wire::frame`).
//!
//! `Tcp` listens and dials, and reports the events of each connection to a [`Handler`] in
//! order. Any thread can send on a [`Connection`] without blocking: the bytes go directly to the
//! socket if it accepts them, and into a bounded queue otherwise. Frames may be lost when a
//! connection breaks, but within a connection they are never reordered, changed or duplicated.
//!
//! A connection begins with a handshake in which both ends send an [`Identity`]. A peer that
//! belongs to another cluster, or does not speak this protocol, is rejected with one log line.
//! [`tcp`] is the transport, and also offers a Unix socket to programs on the kernel's machine.
//! This module does not interpret the contents of frames.
//!
//! In addition to connections, [`udp`] sends datagrams to several hosts.

mod access;
mod carrier;
mod handshake;
mod introduce;
#[cfg(feature = "host")]
pub(crate) mod local;
mod names;
mod stream;
#[cfg(feature = "host")]
pub mod tcp;
#[cfg(test)]
mod tests;
mod tls;
#[cfg(feature = "host")]
pub mod udp;

use std::fmt;
use std::io::Write as _;
use std::sync::Arc;

use cmsl_base::identity::PublicKey;
use cmsl_base::wire::Frame;

#[cfg(feature = "host")]
pub use access::NOT_INVITED;
pub use access::{Access, Invited, Listed, Rights};
pub use carrier::Carrier;
#[cfg(feature = "host")]
pub use handshake::Introduction;
pub use handshake::{FIRST_FRAME_BYTES_MAX, Identity, KIND_MIN, Role};
#[cfg(feature = "host")]
pub use introduce::Established;
#[cfg(feature = "host")]
pub use names::resolve_all;
pub use names::{Endpoint, Seeds};
pub use stream::{BlockingConnection, find_key};
#[cfg(feature = "host")]
pub use stream::{Stream, dial, dial_pinned};
#[cfg(feature = "host")]
pub use tls::{Tls, feed, sealed};

/// Frame kind of messages from a client.
pub const FROM_CLIENT: u8 = KIND_MIN;
/// Frame kind of messages to a client.
pub const TO_CLIENT: u8 = KIND_MIN + 1;

/// Capacity of a connection's send queue. Frames that would exceed it are rejected.
pub const QUEUE_BYTES_MAX: usize = 64 << 20;

/// Id of a connection, unique within the process and never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// One end of a connection that has completed its handshake.
#[derive(Clone)]
pub struct Connection {
    id: ConnectionId,
    peer: Arc<Peer>,
    outlet: Arc<dyn Outlet>,
}

/// The remote end of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The identity that the peer sent in the handshake.
    pub identity: Identity,
    /// The peer's address, for log and error messages.
    pub address: String,
    /// The side that opened the connection.
    pub origin: Origin,
    /// The key that the peer presented, or `None` if the connection is not encrypted.
    pub key: Option<PublicKey>,
    /// Whether the peer is on this machine and connected without the network.
    pub is_near: bool,
    /// The requests that the peer is allowed to make.
    pub rights: Rights,
    /// The latest cluster version whose messages both ends can read.
    pub version: u16,
}

/// The side that opened a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// This process opened it.
    Dialed,
    /// The peer opened it.
    Accepted,
}

/// The sending side of a connection, which each transport implements.
pub trait Outlet: Send + Sync {
    /// See [`Connection::send`].
    ///
    /// # Errors
    /// Fails if the connection is closed or its send queue is full.
    fn send(&self, frames: &[u8]) -> Result<(), SendError>;

    /// See [`Connection::send_and_wait`].
    fn send_and_wait(&self, frames: &[u8]) {
        if self.send(frames).is_err() {
            self.close();
        }
    }

    /// See [`Connection::queued_bytes`].
    fn queued_bytes(&self) -> usize;

    /// See [`Connection::close`].
    fn close(&self);
}

impl Connection {
    #[must_use]
    pub fn new(id: ConnectionId, peer: Peer, outlet: Arc<dyn Outlet>) -> Self {
        Self {
            id,
            peer: Arc::new(peer),
            outlet,
        }
    }

    #[must_use]
    pub fn id(&self) -> ConnectionId {
        self.id
    }

    #[must_use]
    pub fn peer(&self) -> &Peer {
        &self.peer
    }

    /// Sends one or more complete frames, built by [`frame`](cmsl_base::wire::frame), without blocking.
    ///
    /// # Errors
    /// Fails if the connection is closed or its send queue is full. None of the frames is sent in
    /// that case.
    pub fn send(&self, frames: &[u8]) -> Result<(), SendError> {
        self.outlet.send(frames)
    }

    /// Sends frames, and blocks until the socket has taken them. The connection is closed if that fails. This is
    /// only for connections with the role `Data`, whose handler has its own thread and is their only sender.
    pub fn send_and_wait(&self, frames: &[u8]) {
        self.outlet.send_and_wait(frames);
    }

    /// Returns the number of bytes that the socket has not accepted yet.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        self.outlet.queued_bytes()
    }

    /// Closes the connection, which notifies the handler. Closing twice is harmless.
    pub fn close(&self) {
        self.outlet.close();
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Connection({}, {:?})", self.id.0, self.peer)
    }
}

/// The reason why frames were not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendError {
    /// The connection is closed.
    Closed,
    /// The frames would exceed [`QUEUE_BYTES_MAX`].
    Full,
}

impl fmt::Display for SendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Closed => "the connection is closed",
            Self::Full => "the send queue is full",
        })
    }
}

impl std::error::Error for SendError {}

/// The reason why a connection was closed, or an attempt to connect failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Closed {
    /// This end closed it.
    Here,
    /// The peer closed it.
    Peer,
    /// A network error, with its description.
    Network(String),
    /// The peer violated the protocol, with a description.
    Garbage(String),
    /// One end rejected the other, with the reason.
    Refused(String),
}

impl Closed {
    fn unresolved() -> Self {
        Self::Network("cannot resolve the host name".to_owned())
    }

    /// Returns the more useful of the errors for two addresses of a host. An answer from one address
    /// says more than the silence of another.
    fn or_later(self, later: Self) -> Self {
        match (&self, &later) {
            (Self::Refused(_) | Self::Garbage(_), Self::Network(_)) => self,
            _ => later,
        }
    }
}

impl fmt::Display for Closed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Here => f.write_str("closed locally"),
            Self::Peer => f.write_str("closed by the peer"),
            Self::Network(why) | Self::Garbage(why) | Self::Refused(why) => f.write_str(why),
        }
    }
}

/// Receives the events of connections. The methods run in the transport's tasks, so they must not
/// block, except on a connection with the role `Data`. Calls for the same connection never overlap.
pub trait Handler: Send + Sync + 'static {
    /// Called when the handshake is complete.
    fn connected(&self, connection: &Connection);

    /// Called with all frames that arrived together, oldest first. There is at least one. Frames
    /// left in `frames` are dropped.
    fn received(&self, connection: &Connection, frames: &mut Vec<Frame>);

    /// Called as the last event of a connection that completed its handshake.
    fn closed(&self, connection: &Connection, why: &Closed);

    /// Called when an attempt to dial fails. The transport retries automatically.
    fn unreachable(&self, _address: &str, _why: &Closed) {}

    /// Called when either end rejects the connection. `who` is "to ADDRESS" or "from ADDRESS". The
    /// dialer may retry.
    fn refused(&self, who: &str, why: &str) {
        self.note(&format!("closed the connection {who}: {why}"));
    }

    /// Writes a line to the log of this process.
    fn note(&self, line: &str) {
        let _ = writeln!(std::io::stderr(), "{line}");
    }
}

/// Runs a cleanup function when dropped.
struct Guard(Box<dyn Fn() + Send + Sync>);

impl Drop for Guard {
    fn drop(&mut self) {
        (self.0)();
    }
}

/// A running listener. Dropping it stops accepting, but leaves existing connections open.
pub struct Listening {
    address: String,
    _guard: Guard,
}

impl Listening {
    /// Returns the bound address, with the actual port if port 0 was requested.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }
}

/// A running dialer. Dropping it closes its connection and stops redialing.
pub struct Dialing {
    _guard: Guard,
}

/// Error for an address that cannot be bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenError {
    /// The address as it was given.
    pub address: String,
    /// The cause.
    pub why: String,
}

impl fmt::Display for ListenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot listen on {}: {}", self.address, self.why)
    }
}

impl std::error::Error for ListenError {}
