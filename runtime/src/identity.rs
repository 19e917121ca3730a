//! Identities that cross every boundary of the runtime: servers, hosts and requests.
//!
//! All are plain numbers that mean the same on every host of one cluster. They are passed by value
//! inside arguments, replies and replicated state, so their width never changes.

mod key_file;
mod keys;
mod known;
mod session;

pub use key_file::read_key_file;
pub use keys::{NoKey, NoRandomness, PublicKey, Secret};
pub use known::{FORMAT, Facts, Known};

pub use session::{Caller, generation_of, random_bits_of};

use std::fmt;

/// A running server: one replication group. Numbers are handed out by the directory, never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ServerId(pub u64);

impl ServerId {
    /// The directory itself, which is replicated over all hosts of the cluster.
    pub const DIRECTORY: Self = Self(0);
}

impl fmt::Display for ServerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "server {}", self.0)
    }
}

/// How replicas are kept in step, as the `protocol` property says it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Replication {
    /// A leader executes, and a majority stores what it changed.
    #[default]
    Executive,
    /// All replicas execute, in the order of logical clocks.
    Logical,
}

/// A host of the cluster: its position in the list of peers, ordered by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostId(pub u16);

impl fmt::Display for HostId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "host {}", self.0)
    }
}

/// How far a host has come in belonging to a cluster, as its data folder says. The cluster is named
/// by a number that is drawn when it is founded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum JoinState {
    /// Its data folder is empty.
    New,
    /// It has stored which cluster is being founded, and has not voted.
    Bootstrap(u128),
    /// It is a host of this cluster, and may have voted.
    Member(u128),
}

/// Which request of which client: the key of the exactly-once table.
///
/// The session numbers its requests to one server from 1 without gaps; they are executed in that
/// order. Reads stand outside this sequence: they are numbered from [`RequestId::READS`] on, may be
/// executed several times, and enter no table. [`Caller`] describes session ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId {
    /// The client's session.
    pub session: u128,
    /// The number of the request within the session, from 1.
    pub sequence: u64,
}

impl RequestId {
    /// Reads have numbers above this one.
    pub const READS: u64 = 1 << 63;

    /// Whether it is that of a read.
    #[must_use]
    pub const fn is_read(self) -> bool {
        self.sequence > RequestId::READS
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_read() {
            let number = self.sequence - RequestId::READS;
            write!(f, "{:x}/read {number}", self.session)
        } else {
            write!(f, "{:x}/{}", self.session, self.sequence)
        }
    }
}

/// What a program knows of a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostInfo {
    /// Its identity, by which hosts are compared.
    pub id: HostId,
    /// Its name in the list of peers.
    pub name: String,
    /// Where its kernel listens.
    pub address: std::net::SocketAddr,
    /// Whether the kernel that answered hears it.
    pub alive: bool,
    /// Its key; none if it speaks plainly.
    pub key: Option<PublicKey>,
}
