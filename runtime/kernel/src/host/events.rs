//! The inputs (`Event`) and outputs (`Effect`) of the core, which is the `Host` state machine.
//!
//! The core performs no I/O. A *driver* delivers the events and performs the effects, either with
//! real sockets and disks or in the simulator. A *store* is the log and snapshot of one replica on
//! disk.

use super::{Kept, Peer, Stored};
use crate::caretaker::Caretaker;
use crate::fatal::Fatal;
use crate::job::{Finished, Job};
use crate::log::Level;
use crate::memory::MemoryReading;
use crate::replica::{BackgroundTask, ClientId, Done, HashJob, Hashed};
use cmsl_base::identity::{HostId, JoinState, PublicKey, ServerId};
use cmsl_base::wire::Part;
use cmsl_client::message::{Offer, ToClient};
use cmsl_net::status::{DiskSpace, HostStatus};
use cmsl_net::transport::{Listed, Rights};
use cmsl_protocol::{Bytes, LogIndex, Step, Ticket, WriteSequence};
use cmsl_storage::{SetAside, StorageError};
use std::collections::BTreeMap;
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

/// An action that the core asks its driver to perform.
pub enum Effect {
    /// Send a replication message to another host.
    ToPeer {
        to: HostId,
        server: ServerId,
        message: Bytes,
        offer: Option<Offer>,
    },
    /// Send replication packets to several hosts, over any carrier (IP multicast, UDP or TCP). Each
    /// packet has at most 1,400 bytes and is a valid message, as is any concatenation of packets.
    Multicast {
        to: Vec<HostId>,
        server: ServerId,
        packets: Vec<Vec<u8>>,
    },
    /// Send a message, usually a heartbeat, to all other hosts.
    Heartbeat(Vec<u8>),
    ToClient {
        to: ClientId,
        message: ToClient,
    },
    /// Close the connection of a client that sent a malformed or forbidden message.
    DropClient(ClientId),
    /// Close the connection of a peer that sent a malformed message.
    DropPeer(HostId),
    /// Append records in one write, then deliver [`Event::Durable`].
    Persist {
        server: ServerId,
        /// The sequence number to report in `Durable`.
        write_sequence: WriteSequence,
        records: Vec<Bytes>,
    },
    /// Replace all earlier writes with a snapshot, then deliver [`Event::Durable`] if there is a
    /// write sequence number.
    SaveSnapshot {
        server: ServerId,
        /// The sequence number to report in `Durable`, or `None` if nothing depends on the
        /// snapshot.
        write_sequence: Option<WriteSequence>,
        /// Log index of the last command in the snapshot.
        number: LogIndex,
        /// The snapshot, in consecutive parts.
        snapshot: Vec<Part>,
    },
    /// Like [`Effect::SaveSnapshot`], for a snapshot that is meant to free disk space. It is
    /// skipped only for lack of space, and the records that it covers are also removed from the
    /// shared log.
    Compact {
        server: ServerId,
        /// The sequence number to report in [`Event::Durable`], if anything depends on the
        /// snapshot.
        write_sequence: Option<WriteSequence>,
        /// The snapshot, in consecutive parts.
        snapshot: Vec<Part>,
    },
    /// Send [`ToClient::Compacted`] when every earlier [`Effect::Compact`] is complete.
    Compacted {
        /// The client that asked for the compaction.
        to: ClientId,
        /// Servers whose replicas could not take a snapshot.
        skipped: Vec<ServerId>,
    },
    /// Open a replica's store, then deliver [`Event::Opened`].
    Open(ServerId),
    /// Set the files of a closed store aside, and then continue as for [`Effect::Open`].
    Reopen(ServerId, SetAside),
    /// Log that a replica is damaged or has failed an assertion. A simulation fails unless it has
    /// injected that fault.
    Damaged(String),
    /// Mark the state in a replica's store as wrong, for the case that the host stops before the repair.
    MarkDiverged(ServerId),
    /// Remove that mark, once the snapshots of the store are durable.
    UnmarkDiverged(ServerId),
    /// Delete a replica's store.
    Remove(ServerId),
    /// Close a replica's store but keep its contents, because the replica may return to this host.
    Close(ServerId),
    /// Delete the closed stores of replicas that have moved away. If one returns, it has lost its data.
    Discard(Vec<ServerId>),
    /// Close the files of a replica that has become quiet. They are reopened for its next write.
    CloseFiles(ServerId),
    /// Durably record whether the replica may vote with the current contents of its store.
    Votes {
        server: ServerId,
        /// True if the replica votes again, false if it has lost its vote.
        again: bool,
    },
    /// Store this host's join state durably, then deliver [`Event::Bootstrapped`].
    StoreJoinState(JoinState),
    /// Durably store the finalized cluster version, and then deliver [`Event::VersionStored`].
    StoreVersion(u16),
    /// Durably record that the program version with this id has run on this host's data folder.
    RecordProgram(u64),
    /// Replace the set of hosts: connect to these, and disconnect from all others.
    Peers(BTreeMap<HostId, Peer>),
    /// Replace the set of accepted keys.
    Access(Box<Listed>),
    /// Send a message other than a replication message to another host.
    Tell {
        to: HostId,
        /// An encoded [`Sender`](cmsl_client::message::Sender) and [`ToPeer`](cmsl_client::message::ToPeer).
        message: Vec<u8>,
    },
    /// Log a line at warning level.
    Note(String),
    /// Log a line at the given level.
    Log(Level, String),
    /// Hash a state, then deliver [`Event::Hashed`].
    Hash(HashJob),
    /// Run the hash jobs, add the hashes that finish in time to the status, and send it to the
    /// client. Deliver [`Event::Hashed`] for each job.
    Status {
        to: ClientId,
        /// The status, with the hashes that are already known.
        status: Box<HostStatus>,
        /// Jobs for the missing hashes.
        jobs: Vec<HashJob>,
    },
    /// Run a method, then deliver [`Event::Executed`].
    Run(Box<Job>),
    /// Run slow work on another thread, so that it delays at most one server, then deliver
    /// [`Event::BackgroundTask`].
    BackgroundTask(Box<BackgroundTask>),
    /// Run the caretaker of blob stores on a thread of its own.
    StartCaretaker(Caretaker),
    /// Stop the kernel.
    Fail(Fatal),
}
