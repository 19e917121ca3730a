//! The inputs of the core, which is the `Host` state machine.
//!
//! The core performs no I/O. A *driver* delivers the events and performs the effects, either with
//! real sockets and disks or in the simulator. A *store* is the log and snapshot of one replica on
//! disk.

use super::{Kept, Stored};
#[cfg(doc)]
use crate::effect::Effect;
use crate::job::Finished;
use crate::memory::MemoryReading;
use crate::replica::{ClientId, Done, Hashed};
use cmsl_base::identity::{HostId, PublicKey, ServerId};
use cmsl_net::status::DiskSpace;
use cmsl_net::transport::Rights;
use cmsl_protocol::{Step, Ticket, WriteSequence};
use cmsl_storage::StorageError;
use std::net::SocketAddr;
use std::time::Duration;

/// An input to the core.
pub enum Event<'a> {
    /// A message arrived from another host.
    FromPeer {
        /// The sender, as identified by the transport.
        from: HostId,
        /// An encoded [`Sender`](cmsl_client::message::Sender) and [`ToPeer`](cmsl_client::message::ToPeer).
        message: &'a [u8],
    },
    /// The other host closed the connection.
    PeerLost(HostId),
    /// This host or the remote end rejected a connection for the given reason.
    Refused(&'a str),
    /// A client connected.
    ClientJoined {
        client: ClientId,
        /// The client's session, if it named one.
        session: Option<u128>,
        rights: Rights,
        /// The key with which the client has authenticated itself.
        key: Option<PublicKey>,
    },
    /// A message arrived from a client.
    FromClient {
        client: ClientId,
        /// An encoded [`ToKernel`](cmsl_client::message::ToKernel).
        message: &'a [u8],
    },
    /// A client does not read the replies of a server as fast as they are produced.
    ClientLags { client: ClientId, server: ServerId },
    /// A client disconnected.
    ClientLeft(ClientId),
    /// The time returned by [`Host::wake`](super::Host::wake) has been reached.
    Tick,
    /// Like `Tick`, but only for the heartbeats between hosts and for the directory.
    BriefTick,
    /// The space on the data folder's disk was measured.
    Disk(DiskSpace),
    /// The host's memory was measured.
    Memory(MemoryReading),
    /// This host is about to stop, and must transfer leadership of its servers.
    HandOver,
    /// A method finished.
    Executed { finished: Finished, took: Duration },
    /// An [`Effect::BackgroundTask`] finished.
    BackgroundTask(Box<Done>),
    /// A running method is about to call other servers.
    Journal {
        server: ServerId,
        /// Identifies the execution.
        ticket: Ticket,
        /// The step that must be committed to the journal before the calls are sent.
        step: Step,
    },
    /// A replica's writes are durable.
    Durable {
        server: ServerId,
        /// All writes up to and including this one are durable.
        write_sequence: WriteSequence,
    },
    /// A replica's store has been opened.
    Opened {
        server: ServerId,
        /// The recovered snapshot and records.
        stored: Stored,
        /// Whether `stored` covers everything that the replica has acknowledged.
        kept: Kept,
    },
    /// A replica's store could not be opened, for a reason that concerns no other replica.
    NotOpened { server: ServerId, why: StorageError },
    /// The join state of an [`Effect::StoreJoinState`] is durable.
    Bootstrapped,
    /// The write that [`Effect::StoreVersion`] requested is durable.
    VersionStored(u16),
    /// The DNS name of a host was resolved.
    Resolved { host: HostId, address: SocketAddr },
    /// An [`Effect::Hash`] finished, or one of the jobs of an [`Effect::Status`].
    Hashed(Hashed),
}
