//! Messages between kernels, and between a client and a kernel.
//!
//! Each message is the payload of one frame (see `wire::frame`) and starts with a tag byte that
//! identifies its variant. Data that may be too large for one frame, such as a replica's state, is
//! fetched in *pieces*, one per request. Bytes from a peer are untrusted: decoding malformed input
//! returns an error, and the receiver closes the connection.

pub mod blocked;
mod bookmark;
mod client;
mod clock;
mod digest;
mod piece;

pub use blocked::{Awaited, Blocked, CallRange, Search};
pub use bookmark::{Bookmark, Receipt};
pub use clock::ClockReport;
pub use digest::{Digest, StateMark};
pub use piece::{BackupPiece, StatePiece};

pub use cmsl_net::transport::{FROM_CLIENT, TO_CLIENT};

use crate::blob;
use cmsl_base::identity::{HostId, HostInfo, JoinState, RequestId, ServerId, SignedConfiguration};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::{tagged, wire_enum, wire_struct};
use cmsl_net::status::{DiskSpace, HostStatus, MemorySpace, Versions};
use cmsl_net::transport::KIND_MIN;
use cmsl_protocol::{Endorsement, Grant};
use std::sync::Arc;

/// Frame kind of messages between kernels.
pub const BETWEEN_KERNELS: u8 = KIND_MIN + 2;
/// Frame kind of the control messages that kernels exchange about their UDP and multicast traffic.
/// The payload is a [`Sender`] followed by a `transport::udp::Notice`.
pub const ABOUT_CARRIERS: u8 = KIND_MIN + 3;

const SESSION_NAME: &str = "session-";
/// The name in the handshake of a connection that many sessions share.
pub const SHARED_NAME: &str = "shared";

/// Returns the name that the client of a session sends in the handshake.
#[must_use]
pub fn session_name(session: u128) -> String {
    format!("{SESSION_NAME}{session:032x}")
}

/// Parses a name that [`session_name`] produced.
#[must_use]
pub fn session_of(name: &str) -> Option<u128> {
    u128::from_str_radix(name.strip_prefix(SESSION_NAME)?, 16).ok()
}

/// Identifies a request to a particular server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServerRequest {
    pub server: ServerId,
    pub id: RequestId,
}

/// A message from a client to a kernel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToKernel {
    /// A call to execute exactly once.
    Request {
        request: ServerRequest,
        /// The client needs no more replies up to this sequence number, so the server may discard
        /// them.
        acknowledged: u64,
        /// An encoded `call::Call`: the chain of servers that are waiting for this call, the method
        /// number and the arguments.
        call: Vec<u8>,
        /// `None` until a reply has shown that the server has `reads any`.
        bookmark: Option<Bookmark>,
    },
    /// A `Request` in a Byzantine cluster, which the client sends to every host.
    Signed {
        /// Identifies the request.
        request: ServerRequest,
        /// As in `Request`.
        acknowledged: u64,
        /// As in `Request`.
        call: Vec<u8>,
        /// The client's signature on the other fields.
        endorsement: Endorsement,
    },
    /// Like `Signed`, from the host of a plain server. Needs cluster version 4.
    Granted {
        request: ServerRequest,
        acknowledged: u64,
        call: Vec<u8>,
        endorsement: Endorsement,
        grant: Arc<Grant>,
    },
    /// Gives the host of a plain server a grant for it. There is no response. Needs cluster version 4.
    Grant(Arc<Grant>),
    /// Gives a new host of a Byzantine cluster its configuration. The response is
    /// [`ToClient::Configured`].
    Configure {
        /// Must list the host under its name and key.
        configuration: SignedConfiguration,
        /// Whether the host only checks the configuration.
        is_trial: bool,
    },
    /// A question to this host's replica alone. The response is [`ToClient::Answer`], unless the
    /// host has no replica or the replica is not ready.
    Ask {
        /// Identifies the question. The sequence number is that of a read.
        request: ServerRequest,
        /// The question.
        question: Question,
    },
    /// Asks whether a request is still in progress.
    Probe {
        request: ServerRequest,
    },
    Status,
    /// Requests a piece of the committed state of this host's replica.
    ReplicaState {
        server: ServerId,
        /// Log index of the state that is being transferred. Ignored for the first piece.
        committed: u64,
        /// Byte offset of the piece.
        offset: u64,
    },
    /// Requests a piece of a server's backup data.
    Backup {
        server: ServerId,
        /// The log index from the previous response, or 0 in the first request.
        number: u64,
        /// Byte offset of the piece.
        offset: u64,
    },
    /// An encoded step of a backup of one instant. Needs cluster version 4.
    Capture(Vec<u8>),
    /// Asks the host to replace the log of each of its replicas with a snapshot.
    Compact,
    /// Abandons the method of a request, if it is running or queued on this host. The response is
    /// [`ToClient::Working`]. If that has cancelled calls, a [`ToClient::Answer`] with a report precedes it.
    Abandon {
        request: ServerRequest,
    },
    /// Like `Abandon`, but spares methods that have finished: the others that run for the request or, where all
    /// replicas execute, this one if some replica may have finished it. Needs cluster version 4.
    AbandonMethod {
        request: ServerRequest,
        /// The number of a waiting call, or `None` for the request's own method or its timers.
        woken_call: Option<u64>,
    },
    /// A request to the keeper of blob fragments. It is valid only on a data connection.
    Fragment {
        /// The host for which the request is meant.
        to: HostId,
        /// Identifies the request in the answer.
        tag: u64,
        request: blob::Request,
    },
}

/// The content of a [`ToKernel::Ask`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// Asks for the replicas that grant turns. About the directory of a Byzantine cluster, it asks for the
    /// incarnation in which the host would run a plain server.
    Locate,
    /// Asks for a turn.
    Contend,
    /// An encoded question in a round of `protocol backoff`.
    Round(Vec<u8>),
}

impl ToKernel {
    /// Returns the request that the message is about, if any.
    #[must_use]
    pub fn request(&self) -> Option<ServerRequest> {
        match self {
            Self::Request { request, .. }
            | Self::Signed { request, .. }
            | Self::Granted { request, .. }
            | Self::Ask { request, .. }
            | Self::Probe { request }
            | Self::Abandon { request }
            | Self::AbandonMethod { request, .. } => Some(*request),
            Self::Grant(_)
            | Self::Configure { .. }
            | Self::Status
            | Self::ReplicaState { .. }
            | Self::Backup { .. }
            | Self::Capture(_)
            | Self::Compact
            | Self::Fragment { .. } => None,
        }
    }

    /// Whether an encoded message may cause a large response.
    #[must_use]
    pub fn has_large_response(message: &[u8]) -> bool {
        message.first().is_some_and(|tag| {
            INSPECTION_TAGS.contains(tag) || [CAPTURE_TAG, ABANDON_METHOD_TAG].contains(tag)
        })
    }

    /// Whether an encoded message is a `Fragment`.
    #[must_use]
    pub fn is_for_keeper(message: &[u8]) -> bool {
        message.first() == Some(&FRAGMENT_TAG)
    }
}

const FRAGMENT_TAG: u8 = 10;
const CAPTURE_TAG: u8 = 11;
const ABANDON_METHOD_TAG: u8 = 12;
/// The tags of the inspection and administration messages.
const INSPECTION_TAGS: std::ops::RangeInclusive<u8> = 2..=7;

/// A message from a kernel to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToClient {
    /// The kernel's identity and its view of all hosts. Sent on connection and after every change.
    Hosts {
        me: HostId,
        /// All hosts, ordered by id.
        hosts: Vec<HostInfo>,
        /// The generation that client programs (as opposed to calling servers) should use for new
        /// sessions, according to this host's directory.
        generation: u64,
    },
    /// Follows `Hosts` in a Byzantine cluster: the latest committed configuration.
    Configuration(SignedConfiguration),
    /// The response to [`ToKernel::Configure`], with the reason if the host refuses.
    Configured(Option<String>),
    /// The reply to a request, sent once its command is committed.
    Reply {
        request: ServerRequest,
        /// A status byte (0 for a result, 1 for an exception, otherwise not executed), followed by
        /// the encoded result or exception.
        reply: Vec<u8>,
        /// `None` unless the server has `reads any`.
        receipt: Option<Box<Receipt>>,
    },
    /// The response to [`ToKernel::Ask`]. As a response to a call, it says that the client must order
    /// the call itself, and holds the name of the server's class.
    Answer {
        /// Identifies the question or the call.
        request: ServerRequest,
        /// In the encoding of the protocol.
        answer: Vec<u8>,
    },
    /// This host cannot serve the request. The client should try the leader.
    Redirect {
        request: ServerRequest,
        /// The leader, if known.
        leader: Option<HostId>,
        /// The hosts of the server's replicas. Empty if this host does not know them. Only
        /// [`Self::plain_location`] lists a host twice.
        hosts: Vec<HostId>,
        /// Whether this redirect answers one transmission of the request, and no replica has
        /// accepted that transmission. Other transmissions of the same request may have been
        /// accepted. If false, even this one may still be executed.
        is_untaken: bool,
    },
    /// The server rejects the request's session. An earlier copy may have been executed.
    Expired {
        request: ServerRequest,
        /// The generation that the server accepts.
        generation: u64,
    },
    /// The server rejects the request. `why` determines whether it may already have been executed.
    Refused {
        request: ServerRequest,
        why: Refusal,
    },
    /// The request is queued or running on a leader that can reach a quorum.
    Working {
        request: ServerRequest,
    },
    /// The kernel has no record of the request. The client should resend it.
    Unknown {
        request: ServerRequest,
    },
    Status(Box<HostStatus>),
    /// The response to [`ToKernel::Fragment`].
    Fragment {
        tag: u64,
        answer: blob::Answer,
    },
    /// A piece of the committed state of this host's replica. If the requested state is no longer
    /// kept, this is the first piece of a newer one.
    ReplicaState {
        server: ServerId,
        /// `None` if this host has no replica.
        state: Option<StatePiece>,
    },
    /// A piece of a server's backup data.
    Backup {
        server: ServerId,
        /// `None` if this host is not the server's leader.
        piece: Option<BackupPiece>,
    },
    /// The encoded response to [`ToKernel::Capture`].
    Capture(Vec<u8>),
    /// [`Refusal::TooLarge`] with an explanation.
    TooLarge {
        request: ServerRequest,
        /// A message that names the method, the size and the limit.
        why: String,
    },
    /// A server of this kind cannot call the other, so the request is never executed. Needs cluster version 4.
    Forbidden {
        request: ServerRequest,
        why: String,
    },
    /// The response to [`ToKernel::Compact`], sent once the old files are deleted.
    Compacted {
        /// Size of the data folder after the compaction.
        data_bytes: u64,
        /// Servers whose replicas could not take a snapshot.
        skipped: Vec<ServerId>,
        /// Servers whose snapshots do not fit on the disk, with the size of each.
        without_room: Vec<(ServerId, u64)>,
    },
}

impl ToClient {
    /// Returns the redirect to the host of a plain server in a Byzantine cluster.
    ///
    /// The client then trusts that host alone, so no redirect of a replica may look the same. This one
    /// lists the host twice, because clients of version 3 close the connection on a new kind of message.
    #[must_use]
    pub fn plain_location(request: ServerRequest, host: HostId) -> Self {
        Self::Redirect {
            request,
            leader: Some(host),
            hosts: vec![host, host],
            is_untaken: true,
        }
    }

    /// Returns the host in a [`Self::plain_location`].
    #[must_use]
    pub fn plain_host(&self) -> Option<HostId> {
        match self {
            Self::Redirect { leader, hosts, .. } => leader.filter(|host| *hosts == [*host, *host]),
            _ => None,
        }
    }

    /// Returns the request to which the message responds.
    #[must_use]
    pub fn request(&self) -> Option<ServerRequest> {
        match self {
            Self::Reply { request, .. }
            | Self::Answer { request, .. }
            | Self::Redirect { request, .. }
            | Self::Expired { request, .. }
            | Self::Refused { request, .. }
            | Self::Working { request }
            | Self::Unknown { request }
            | Self::Forbidden { request, .. }
            | Self::TooLarge { request, .. } => Some(*request),
            Self::Hosts { .. }
            | Self::Fragment { .. }
            | Self::Configuration(_)
            | Self::Configured(_)
            | Self::Status(_)
            | Self::ReplicaState { .. }
            | Self::Backup { .. }
            | Self::Capture(_)
            | Self::Compacted { .. } => None,
        }
    }
}

/// The reason why a server rejects a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The server was deleted.
    Deleted,
    /// The server was deleted while it held the request, which may have been executed.
    Interrupted,
    /// The server was not durable and its host restarted.
    StateLost,
    /// The call would re-enter a server that is waiting for it.
    Reentrant,
    /// The server no longer has the reply. The request may have been executed.
    Forgotten,
    /// The call exceeds the maximum size of a command.
    TooLarge,
    /// The server cannot answer this read-only call without logging a command. The client must
    /// resend it as an ordinary request, with the next sequence number of its session.
    NeedsCommand,
    /// The client is not authorized to make this request.
    NotAllowed,
    /// Like `NotAllowed`, for a client whose key may only read.
    ReadOnly,
    /// The program on this host cannot read the server's state. This is not final: a redirect
    /// follows, because another host may be able to read it.
    Unreadable,
}

/// The header that precedes each message between kernels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sender {
    /// Id of the sender's cluster, or 0 if it has not joined one yet.
    pub cluster: u128,
    pub host: HostId,
}

/// A host's progress through a graceful shutdown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stop {
    /// No shutdown was requested.
    #[default]
    Running,
    /// Methods on this host are still calling other servers, so other stopping hosts stay up for
    /// them.
    Draining,
    /// The host is waiting only for methods on other hosts.
    Drained,
}

/// A message between kernels. The `Group` variant borrows from the received bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToPeer<'a> {
    Heartbeat(Heartbeat),
    /// Another process with the receiver's host name is already connected. The connection is
    /// closed.
    NameTaken,
    /// The receiver has been removed from the cluster. The connection is closed.
    Removed,
    /// A directory call, forwarded to the directory's leader for execution. In a Byzantine cluster,
    /// a request with the sender's signature, for every replica of the directory.
    Directory(Vec<u8>),
    /// The newest configuration of a Byzantine cluster that the sender knows.
    Configuration(SignedConfiguration),
    /// The digest of a replica's state at a log index.
    State(Box<StateMark>),
    /// A message of the replication protocol, between two replicas of `server`.
    Group {
        server: ServerId,
        /// Encoded by the server's replication protocol.
        message: &'a [u8],
        /// Set only in the heartbeats of an idle replica.
        offer: Option<Offer>,
    },
    /// The sender's replica of `server` has stopped its heartbeats.
    Quiet {
        server: ServerId,
        /// The token of its last [`Offer`], or `None` if the sender has no replica.
        token: Option<u64>,
    },
    /// The sender leads `server`, and has stopped its heartbeats until the next call. Needs cluster
    /// version 4.
    Rest {
        server: ServerId,
        /// As in an [`Offer`].
        token: u64,
        /// The message of the replication protocol that brings the receiver up to date.
        message: &'a [u8],
    },
    /// The sender's memory, after each measurement. Needs cluster version 4.
    Memory(MemorySpace, Capacity),
    /// The waiting calls whose callers are connected to the sender. Needs cluster version 4.
    Callers {
        server: ServerId,
        numbers: Vec<u64>,
    },
    /// All of the sender's methods that may be part of a deadlock. Needs cluster version 4.
    Blocked(Vec<Blocked>),
    /// Asks for the calls that an abandoned method of this server may have made. Needs cluster version 4.
    FindCalls(ServerId, Search),
    /// The answer to `FindCalls`, from all of the sender's replicas.
    FoundCalls(ServerId, Search, Vec<CallRange>),
    /// For the leader of this server. A follower passes it on if the flag is set. Needs cluster version 4.
    Block(ServerId, Box<crate::call::atomic::Message>, bool),
}

/// The periodic message in which a host reports its own state to all other hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// A random number, chosen at each start of the kernel.
    pub incarnation: u64,
    /// The sessions that are connected to the sender and have created unnamed servers. Such
    /// servers are removed when their owner stays disconnected.
    pub owners: Vec<u128>,
    /// The sender's stored cluster membership.
    pub join_state: JoinState,
    /// Fingerprint of the sender's program: a hash of its classes, attributes and method
    /// signatures.
    pub program: String,
    /// A hash of `program` and the code of the program's server classes.
    pub code: u64,
    pub clock: ClockReport,
    pub stop: Stop,
    /// The sender's disk space, if it is low.
    pub short_disk: Option<DiskSpace>,
    /// The sender's address, if the host announces its own address.
    pub at: Option<String>,
    pub versions: Versions,
    /// Number of servers that the sender leads, or `None` if it takes no part in balancing.
    pub leads: Option<u32>,
}

/// The figures from which the directory's leader decides whether a replica fits on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Capacity {
    /// The memory that replicas may take which move to the sender.
    pub room_bytes: u64,
    /// The sender's largest replicas, each with the memory that it would need on another host.
    pub needs: Vec<(ServerId, u64)>,
}

/// An idle replica's offer to stop its heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offer {
    /// A hash of the replica's log position, leader and membership.
    pub token: u64,
    /// Whether all reachable replicas have offered the same token.
    pub is_unanimous: bool,
}

impl<'a> ToPeer<'a> {
    /// Encodes a [`Sender`] and this message.
    #[must_use]
    pub fn sent_by(self, sender: Sender) -> Vec<u8> {
        let mut bytes = Writer::new();
        sender.write(&mut bytes);
        self.write(&mut bytes);
        bytes.into_bytes()
    }

    pub fn write(self, to: &mut Writer) {
        match self {
            Self::Heartbeat(heartbeat) => tagged!(to, 0, &heartbeat),
            Self::Configuration(signed) => tagged!(to, 6, &signed),
            Self::NameTaken => to.u8(2),
            Self::Removed => to.u8(3),
            Self::State(mark) => tagged!(to, 5, &mark),
            Self::Directory(call) => tagged!(to, 4, &call),
            Self::Group {
                server,
                message,
                offer,
            } => {
                to.u8(if offer.is_some() { 7 } else { 1 });
                server.write(to);
                to.bytes(message);
                offer.iter().for_each(|it| it.write(to));
            }
            Self::Quiet { server, token } => tagged!(to, 8, &server, &token),
            Self::Rest {
                server,
                token,
                message,
            } => {
                tagged!(to, 14, &server, &token);
                to.bytes(message);
            }
            Self::Memory(space, capacity) => tagged!(to, 9, &space, &capacity),
            Self::Callers { server, numbers } => tagged!(to, 10, &server, &numbers),
            Self::Blocked(methods) => tagged!(to, 11, &methods),
            Self::FindCalls(server, search) => tagged!(to, 12, &server, &search),
            Self::FoundCalls(server, search, found) => tagged!(to, 13, &server, &search, &found),
            Self::Block(server, message, may_forward) => {
                tagged!(to, 15, &server, &message, &may_forward)
            }
        }
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// If the bytes are malformed, or any are left over.
    pub fn from_bytes(bytes: &'a [u8]) -> Result<Self, WireError> {
        Self::read(Reader::new(bytes))
    }

    /// Decodes a [`Sender`] and the message that follows it.
    ///
    /// # Errors
    /// If the bytes are malformed, or any are left over.
    pub fn with_sender(bytes: &'a [u8]) -> Result<(Sender, Self), WireError> {
        let mut from = Reader::new(bytes);
        let sender = from.value()?;
        Ok((sender, Self::read(from)?))
    }

    fn read(mut from: Reader<'a>) -> Result<Self, WireError> {
        let message = match from.u8()? {
            0 => Self::Heartbeat(from.value()?),
            6 => Self::Configuration(from.value()?),
            2 => Self::NameTaken,
            3 => Self::Removed,
            4 => Self::Directory(from.bytes()?.to_vec()),
            5 => Self::State(Box::new(from.value()?)),
            tag @ (1 | 7) => Self::Group {
                server: from.value()?,
                message: from.bytes()?,
                offer: (tag == 7).then(|| from.value()).transpose()?,
            },
            8 => Self::Quiet {
                server: from.value()?,
                token: from.value()?,
            },
            9 => Self::Memory(from.value()?, from.value()?),
            10 => Self::Callers {
                server: from.value()?,
                numbers: from.value()?,
            },
            11 => Self::Blocked(from.value()?),
            12 => Self::FindCalls(from.value()?, from.value()?),
            13 => Self::FoundCalls(from.value()?, from.value()?, from.value()?),
            15 => Self::Block(from.value()?, from.value()?, from.value()?),
            14 => Self::Rest {
                server: from.value()?,
                token: from.value()?,
                message: from.bytes()?,
            },
            _ => return Err(WireError::BadTag("peer message")),
        };
        from.finish()?;
        Ok(message)
    }
}

wire_enum!(Stop, 1, "stop" { 0 => Running, 1 => Draining, 2 => Drained, });
wire_struct!(Heartbeat, 24, {
    incarnation, owners, join_state, program, code, clock, stop, short_disk, at, versions, leads,
});
wire_struct!(Offer, 9, { token, is_unanimous });
wire_struct!(Capacity, 9, { room_bytes, needs });
wire_struct!(Sender, 18, { cluster, host });

wire_struct!(ServerRequest, 32, { server, id });
