//! The outputs of a host and its replicas, which a driver performs in order.

use crate::blobs::repair::Caretaker;
use crate::fatal::Fatal;
#[cfg(doc)]
use crate::host::Event;
use crate::host::Peer;
use crate::job::Job;
use crate::monitoring::log::Level;
use crate::replica::{BackgroundTask, ClientId, HashJob};
use cmsl_base::identity::{HostId, JoinState, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Part;
use cmsl_client::message::{Offer, ToClient};
use cmsl_net::status::HostStatus;
use cmsl_net::transport::Listed;
use cmsl_protocol::{Bytes, LogIndex, WriteSequence};
use cmsl_storage::SetAside;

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
    Peers(SortedMap<HostId, Peer>),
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

pub(crate) fn to_client(to: ClientId, message: ToClient) -> Effect {
    Effect::ToClient { to, message }
}
