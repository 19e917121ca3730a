//! What the core of a host is told, and what it asks for.

use super::{Kept, Peer, Stored};
use crate::identity::{HostId, JoinState, ServerId};
use crate::kernel::job::{Finished, Job};
use crate::kernel::log::Level;
use crate::kernel::replica::{BackgroundTask, ClientId, Done, HashJob, Hashed};
use crate::message::ToClient;
use crate::protocol::{Bytes, LogIndex, Step, Ticket, WriteSequence};
use crate::status::{DiskSpace, HostStatus};
use crate::transport::{Listed, Rights};
use crate::wire::Part;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// Something that happened.
pub enum Event<'a> {
    /// A message of another host.
    FromPeer {
        /// Which host, as the transport knows it.
        from: HostId,
        /// An encoded [`Sender`](crate::message::Sender) and [`ToPeer`](crate::message::ToPeer).
        message: &'a [u8],
    },
    /// The other host closed the connection.
    PeerLost(HostId),
    /// A connection was turned away, here or by the other end, for this reason.
    Refused(&'a str),
    /// A client attached itself.
    ClientJoined {
        /// Which connection.
        client: ClientId,
        /// The session that it is of, if it said so.
        session: Option<u128>,
        /// What it may ask for.
        rights: Rights,
    },
    /// A message of a client.
    FromClient {
        /// Which one.
        client: ClientId,
        /// An encoded [`ToKernel`](crate::message::ToKernel).
        message: &'a [u8],
    },
    /// A client is gone.
    ClientLeft(ClientId),
    /// The time of [`Host::wake`](super::Host::wake) has come.
    Tick,
    /// The space on the disk of the data folder was measured.
    Disk(DiskSpace),
    /// This host is about to stop: others are to lead its servers.
    HandOver,
    /// A method ran.
    Executed {
        /// What came of it.
        finished: Finished,
        /// How long it took.
        took: Duration,
    },
    /// What [`Effect::BackgroundTask`] asked for is done.
    BackgroundTask(Box<Done>),
    /// A method that runs is about to call other servers.
    Journal {
        /// Whose.
        server: ServerId,
        /// Which execution.
        ticket: Ticket,
        /// What is to be in the journal first.
        step: Step,
    },
    /// Writes are on stable storage.
    Durable {
        /// Whose.
        server: ServerId,
        /// Up to this one.
        write_sequence: WriteSequence,
    },
    /// A store is open.
    Opened {
        /// Whose.
        server: ServerId,
        /// What was in it.
        stored: Stored,
        /// What that is of all that the replica answered.
        kept: Kept,
    },
    /// What [`Effect::Found`] asked for is durable.
    Bootstrapped,
    /// The name of a host's address stands for this one now.
    Resolved {
        /// Which host.
        host: HostId,
        /// Its address.
        address: SocketAddr,
    },
    /// A state was hashed.
    Hashed(Hashed),
}

/// Something to do.
pub enum Effect {
    /// Send a group's message to another host.
    ToPeer {
        /// Whom.
        to: HostId,
        /// Whose message.
        server: ServerId,
        /// The message.
        message: Bytes,
    },
    /// Send a group's packets to several hosts, by any carrier. Each has at most 1,400 bytes and is
    /// a message of the group; so are several of them joined.
    Multicast {
        /// Whom.
        to: Vec<HostId>,
        /// Whose packets.
        server: ServerId,
        /// The packets.
        packets: Vec<Vec<u8>>,
    },
    /// Send a heartbeat to all other hosts.
    Heartbeat(Vec<u8>),
    /// Send to a client.
    ToClient {
        /// Whom.
        to: ClientId,
        /// What.
        message: ToClient,
    },
    /// The client's message was no message: close the connection.
    DropClient(ClientId),
    /// The peer's message was no message: close the connection.
    DropPeer(HostId),
    /// Append records as one write; then [`Event::Durable`].
    Persist {
        /// Whose.
        server: ServerId,
        /// What `Durable` will name.
        write_sequence: WriteSequence,
        /// The records.
        records: Vec<Bytes>,
    },
    /// Replace what was written before by a snapshot; then [`Event::Durable`], if there is a token.
    SaveSnapshot {
        /// Whose.
        server: ServerId,
        /// What `Durable` will name; none if nothing that follows depends on the snapshot.
        write_sequence: Option<WriteSequence>,
        /// Number of the last command in it.
        number: LogIndex,
        /// The snapshot, in parts that follow one another.
        snapshot: Vec<Part>,
    },
    /// [`Effect::SaveSnapshot`] for a snapshot that is meant to free disk space. It is left out
    /// only for lack of room, and the records that it covers are also removed from the shared log.
    Compact {
        /// The replica's server.
        server: ServerId,
        /// The token for [`Event::Durable`], if anything depends on the snapshot.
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
    /// Open the store of a replica; then [`Event::Opened`].
    Open(ServerId),
    /// Remove the store of a replica.
    Remove(ServerId),
    /// Close the store of a replica, and keep what is in it: the replica may come back.
    Close(ServerId),
    /// Make durable whether the replica has a vote, with what is in its store now.
    Votes {
        /// Whose.
        server: ServerId,
        /// Whether it does.
        again: bool,
    },
    /// Make durable how far this host has come in belonging to a cluster; then [`Event::Bootstrapped`].
    Found(JoinState),
    /// Make durable that the program with this id has run on this data.
    RecordProgram(u64),
    /// The hosts of the cluster are these from now on: connect to them, and to no others.
    Peers(BTreeMap<HostId, Peer>),
    /// These keys count from now on, and no others.
    Access(Box<Listed>),
    /// Send something else than a group's message to another host.
    Tell {
        /// Whom.
        to: HostId,
        /// An encoded [`Sender`](crate::message::Sender) and [`ToPeer`](crate::message::ToPeer).
        message: Vec<u8>,
    },
    /// A line for the log of this host that somebody should look at.
    Note(String),
    /// Another line for it.
    Log(Level, String),
    /// Hash a state; then [`Event::Hashed`].
    Hash(HashJob),
    /// Hash these states, put the hashes into the status unless that takes long, and send it to the
    /// client; [`Event::Hashed`] for each.
    Status {
        /// Whom.
        to: ClientId,
        /// What is known by now.
        status: Box<HostStatus>,
        /// What is not.
        jobs: Vec<HashJob>,
    },
    /// Run a method; then [`Event::Executed`].
    Run(Box<Job>),
    /// Do work that takes long, and for which only this server has to wait, if any; then
    /// [`Event::BackgroundTask`].
    BackgroundTask(Box<BackgroundTask>),
    /// A broken invariant or damaged state: stop this kernel, saying so.
    Fail(String),
}
