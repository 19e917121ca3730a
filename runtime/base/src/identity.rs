//! Ids of servers, hosts and requests, which all parts of the runtime share.
//!
//! Ids are plain numbers that mean the same on every host of a cluster. They appear inside
//! arguments, replies and replicated state, so their width must never change.

mod configuration;
mod encoding;
mod key_file;
mod keys;
mod known;
mod session;
mod shared_secret;
mod signature;
mod trust;
mod version;

pub use configuration::{CONFIGURED_HOSTS_MAX, Configuration, ConfiguredHost, SignedConfiguration};
pub use key_file::read_key_file;
pub use keys::{InvalidKey, NoRandomness, PublicKey, Secret};
pub use known::{Facts, Known, READ_ONLY};
pub use signature::{Signature, Signer};
pub use trust::{Keys, Trust, read_keys};
pub use version::{
    BLOB_TAG_VERSION, CAPTURE_VERSION, CONTAINMENT_VERSION, KEYED_VERSION, LOAD_VERSION,
    MIXED_MODELS_VERSION, PARTITION_VERSION, REST_VERSION, RESULTS_VERSION, WAITING_VERSION,
};
pub use version::{VERSION_MAX, VERSION_MIN};

pub use session::{
    Caller, generation_of, holder_of, holder_session, is_of_reader, is_own_session, marked,
    own_request, own_session, random_bits_of,
};

use std::fmt;

/// Id of a server, which is one replication group. The directory assigns ids and never reuses them.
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

/// The replication protocol of a server, as set by the `protocol` property.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Replication {
    /// The leader executes each call, and a majority stores the changes.
    #[default]
    Executive,
    /// All replicas execute each call, in an order given by logical clocks.
    Logical,
    /// All replicas execute each call and vote on the result, so that some of them may lie.
    Bft,
    /// There is no leader and no log. Each call reads or overwrites one cell at a quorum.
    Register,
    /// Like `Logical`, but the times of changes are in order across servers.
    Timed,
    /// The callers take turns to execute the calls and store the state, and replicas may lie.
    Backoff,
}

/// The replicas that answer calls of read-only methods, as set by the `reads` property.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Reads {
    /// A read sees every change that was answered before it began. It needs a quorum.
    #[default]
    Latest,
    /// The replicas take turns, and each answers from its own state. A read may miss recent changes,
    /// but not those that the same program has made or seen.
    Any,
}

/// Id of a host. For the initial hosts it is the position in the list of peers, sorted by name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostId(pub u16);

impl fmt::Display for HostId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "host {}", self.0)
    }
}

/// A host's progress in joining a cluster, as recorded in its data folder. The cluster id is a
/// random number chosen at bootstrap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum JoinState {
    /// The data folder is empty.
    New,
    /// The host has stored the id of the cluster being bootstrapped, and has not voted.
    Bootstrap(u128),
    /// The host belongs to this cluster, and may have voted.
    Member(u128),
}

/// Id of a client's request. A server records the ids that it has executed, so that it can
/// recognise a retry.
///
/// A session numbers its requests to each server from 1 without gaps, and the server executes them
/// in that order. Reads are outside this sequence: they are numbered above [`RequestId::READS`],
/// may be executed several times, and are not recorded. [`Caller`] describes session ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId {
    /// The client's session.
    pub session: u128,
    /// The number of the request within the session, from 1.
    pub sequence: u64,
}

impl RequestId {
    /// Reads have sequence numbers above this value.
    pub const READS: u64 = 1 << 63;

    /// Returns the id of a server's constructor call, the only request that a server sends to
    /// itself.
    #[must_use]
    pub const fn construction(server: ServerId) -> Self {
        Self {
            session: server.0 as u128,
            sequence: 1,
        }
    }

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

/// Description of a host, as programs see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostInfo {
    /// The id by which hosts are compared.
    pub id: HostId,
    /// The host's name in the list of peers.
    pub name: String,
    /// The address of the host's kernel.
    pub address: std::net::SocketAddr,
    /// `NAME:PORT`, if the host is configured by name. `address` is then an address of that name,
    /// with port 0 until the name is resolved.
    pub dns_name: Option<String>,
    /// Whether the host is reachable from the kernel that answered.
    pub alive: bool,
    /// The host's public key, or `None` if it uses unencrypted connections.
    pub key: Option<PublicKey>,
    /// The key that is registered to replace `key`. Both are accepted until the host uses it.
    pub next_key: Option<PublicKey>,
}
