//! What travels between kernels, and between a client and a kernel.
//!
//! Every message is one frame's payload; it opens with a tag. Bytes from a peer can be anything:
//! reading gives an error value, and the connection they came on is closed.

mod client;
mod digest;
mod piece;

pub use digest::{Digest, StateMark};
pub use piece::{BackupPiece, StateHere};

use crate::clock::Time;
use crate::identity::{HostId, HostInfo, JoinState, RequestId, ServerId};
use crate::status::{DiskSpace, HostStatus};
use crate::transport::KIND_MIN;
use crate::wire::{Reader, Wire, WireError, Writer};
use std::net::SocketAddr;

/// The kind of frames from a client.
pub const FROM_CLIENT: u8 = KIND_MIN;
/// The kind of frames to a client.
pub const TO_CLIENT: u8 = KIND_MIN + 1;
/// The kind of frames between kernels.
pub const BETWEEN_KERNELS: u8 = KIND_MIN + 2;
/// The kind of frames between kernels about their datagrams: a [`Sender`] and its notice.
pub const ABOUT_CARRIERS: u8 = KIND_MIN + 3;

const SESSION_NAME: &str = "session-";

/// How the client of a session introduces itself to kernels.
#[must_use]
pub fn session_name(session: u128) -> String {
    format!("{SESSION_NAME}{session:032x}")
}

/// The session of the client that introduced itself so, if it is one.
#[must_use]
pub fn session_of(name: &str) -> Option<u128> {
    u128::from_str_radix(name.strip_prefix(SESSION_NAME)?, 16).ok()
}

/// A request, and the server that it is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServerRequest {
    /// The server.
    pub server: ServerId,
    /// The request of a client's session to that server.
    pub id: RequestId,
}

/// From a client to a kernel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToKernel {
    /// A call to execute exactly once.
    Request {
        /// Which request.
        request: ServerRequest,
        /// All requests of the session up to this one are answered.
        acknowledged: u64,
        /// The servers that wait in the chain of calls, method and arguments: a `call::Call`.
        call: Vec<u8>,
    },
    /// Asks whether a request is still being worked on.
    Probe {
        /// Which request.
        request: ServerRequest,
    },
    /// Asks for the status of the host.
    Status,
    /// Asks for a piece of the issued state of this host's replica.
    ReplicaState {
        /// Of which server.
        server: ServerId,
        /// The state after that command; of no matter for the first piece.
        committed: u64,
        /// Where the piece begins.
        offset: u64,
    },
    /// Asks for a piece of what a backup keeps of a server.
    Backup {
        /// Which server.
        server: ServerId,
        /// The number that the last answer named; 0 at first.
        number: u64,
        /// Where the piece begins.
        offset: u64,
    },
    /// Asks the host to replace the log of each of its replicas by a snapshot.
    Compact,
    /// Abandons the method of a request, if it runs or waits at this host. The answer is
    /// [`ToClient::Working`].
    Abandon {
        /// The request to abandon.
        request: ServerRequest,
    },
}

impl ToKernel {
    /// Whether an encoded message asks for what may be large.
    #[must_use]
    pub fn asks_for_much(message: &[u8]) -> bool {
        message.first().is_some_and(|tag| *tag >= LOOKS)
    }
}

/// The tags of messages that look at a host begin here.
const LOOKS: u8 = 2;

/// From a kernel to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToClient {
    /// Who the kernel is and what it knows of the others; again whenever that changes.
    Hosts {
        /// The host of this kernel.
        me: HostId,
        /// All hosts, in order.
        hosts: Vec<HostInfo>,
        /// The generation for new sessions of programs, as the directory here has it.
        generation: u64,
    },
    /// The reply to a request: the command is issued.
    Reply {
        /// Which request.
        request: ServerRequest,
        /// One byte that says whether the method raised, then what the service answered.
        reply: Vec<u8>,
    },
    /// The request was not taken; ask there.
    Redirect {
        /// Which request.
        request: ServerRequest,
        /// Who leads, as far as is known.
        leader: Option<HostId>,
        /// The hosts of the server's replicas; empty when they are unknown here.
        hosts: Vec<HostId>,
        /// Whether this answers one copy of the request that no replica has taken. Otherwise the
        /// request may still be executed.
        is_untaken: bool,
    },
    /// The server does not admit the request's session. An earlier copy may have been executed.
    Expired {
        /// The refused request.
        request: ServerRequest,
        /// The generation that it admits.
        generation: u64,
    },
    /// The request will never be executed by this server.
    Refused {
        /// Which request.
        request: ServerRequest,
        /// Why.
        why: Refusal,
    },
    /// The request waits at, or is executed by, a leader that hears a quorum.
    Working {
        /// Which request.
        request: ServerRequest,
    },
    /// The kernel does not know the request (any more): send it again.
    Unknown {
        /// Which request.
        request: ServerRequest,
    },
    /// The status of the host.
    Status(Box<HostStatus>),
    /// A piece of the issued state of this host's replica, the first one if the state that was
    /// asked for is not kept any more; none if there is no replica here.
    ReplicaState {
        /// Of which server.
        server: ServerId,
        /// Class, issued number, hash and a piece of the snapshot.
        state: Option<StateHere>,
    },
    /// A piece of what a backup keeps of a server; none if it is not led here.
    Backup {
        /// Which server.
        server: ServerId,
        /// The piece.
        piece: Option<BackupPiece>,
    },
    /// [`Refusal::TooLarge`] with an explanation.
    TooLarge {
        /// The refused request.
        request: ServerRequest,
        /// A message that names the method, the size and the limit.
        why: String,
    },
    /// The answer to [`ToKernel::Compact`], sent when the old files are gone.
    Compacted {
        /// Size of the data folder after the compaction.
        data_bytes: u64,
        /// Servers whose replicas could not take a snapshot.
        skipped: Vec<ServerId>,
        /// Servers whose snapshots do not fit on the disk, with the size of each.
        without_room: Vec<(ServerId, u64)>,
    },
}

/// Why a request is not executed any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The server was deleted.
    Deleted,
    /// The server was deleted while it had the request: it may have been executed.
    Interrupted,
    /// The server was not durable and its host restarted.
    StateLost,
    /// The call would re-enter a server that waits for it.
    Reentrant,
    /// The reply to the request was dropped: it may have been executed.
    Forgotten,
    /// The call is larger than a command may be.
    TooLarge,
    /// A read that cannot be answered as one; as a request in the session's sequence it can be.
    NeedsCommand,
    /// The program may not ask for this.
    NotAllowed,
    /// The program of this host cannot read the server's state. This is no final answer: a
    /// redirection follows, because another host may be able to.
    Unreadable,
}

/// Who sends a message to another kernel; it stands before each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sender {
    /// The cluster that the host belongs to; 0 if it belongs to none yet.
    pub cluster: u128,
    /// The host.
    pub host: HostId,
}

/// The progress of a host towards an orderly stop.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stop {
    /// It was not told to stop.
    #[default]
    Running,
    /// Methods there still call other servers, so stopping hosts stay up for them.
    Draining,
    /// It waits only for the methods of other hosts.
    Drained,
}

/// Between kernels; a group's message is borrowed from the bytes that came.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToPeer<'a> {
    /// I am alive.
    Heartbeat {
        /// Drawn anew at each start of the kernel.
        incarnation: u64,
        /// The sessions connected to it that own servers.
        owners: Vec<u128>,
        /// What the host has stored of the cluster that it belongs to.
        join_state: JoinState,
        /// The fingerprint of the program that it runs.
        program: String,
        /// A hash of that fingerprint and of the code of its server classes.
        code: u64,
        /// Its system clock.
        clock: Time,
        /// Its progress towards an orderly stop.
        stop: Stop,
        /// Its disk, if that is short of space.
        short_disk: Option<DiskSpace>,
        /// Where it is reached, if it is for the host itself to say that.
        at: Option<String>,
    },
    /// Another process with your name is connected: the connection is closed.
    NameTaken,
    /// You are not one of the hosts any more: the connection is closed.
    Removed,
    /// A call of the directory, for its leader to have it executed.
    Directory(Vec<u8>),
    /// Which state a replica has after a command.
    State(Box<StateMark>),
    /// A message of a replication group.
    Group {
        /// Whose.
        server: ServerId,
        /// As the protocol encodes it.
        message: &'a [u8],
    },
}

impl<'a> ToPeer<'a> {
    /// Appends the message.
    pub fn write(self, to: &mut Writer) {
        match self {
            Self::Heartbeat {
                incarnation,
                owners,
                join_state,
                program,
                code,
                clock,
                stop,
                short_disk,
                at,
            } => {
                to.u8(0);
                to.u64(incarnation);
                to.sequence(&owners, |to, session| to.u128(*session));
                join_state.write(to);
                to.str(&program);
                to.u64(code);
                to.i64(clock.nanos());
                to.u8(stop as u8);
                short_disk.write(to);
                at.write(to);
            }
            Self::NameTaken => to.u8(2),
            Self::Removed => to.u8(3),
            Self::State(mark) => {
                to.u8(5);
                mark.write(to);
            }
            Self::Directory(call) => {
                to.u8(4);
                to.bytes(&call);
            }
            Self::Group { server, message } => {
                to.u8(1);
                server.write(to);
                to.bytes(message);
            }
        }
    }

    /// The message that these bytes, and no fewer of them, encode.
    ///
    /// # Errors
    /// If the bytes are not one.
    pub fn from_bytes(bytes: &'a [u8]) -> Result<Self, WireError> {
        Self::read(Reader::new(bytes))
    }

    /// The message that these bytes encode, and the sender that stands before it.
    ///
    /// # Errors
    /// If the bytes are not one.
    pub fn with_sender(bytes: &'a [u8]) -> Result<(Sender, Self), WireError> {
        let mut from = Reader::new(bytes);
        let sender = from.value()?;
        Ok((sender, Self::read(from)?))
    }

    fn read(mut from: Reader<'a>) -> Result<Self, WireError> {
        let message = match from.u8()? {
            0 => Self::Heartbeat {
                incarnation: from.u64()?,
                owners: from.sequence(16, Reader::u128)?,
                join_state: from.value()?,
                program: from.value()?,
                code: from.u64()?,
                clock: Time::from_nanos(from.i64()?),
                stop: match from.u8()? {
                    0 => Stop::Running,
                    1 => Stop::Draining,
                    2 => Stop::Drained,
                    _ => return Err(WireError::BadTag("stop")),
                },
                short_disk: from.value()?,
                at: from.value()?,
            },
            2 => Self::NameTaken,
            3 => Self::Removed,
            4 => Self::Directory(from.bytes()?.to_vec()),
            5 => Self::State(Box::new(from.value()?)),
            1 => Self::Group {
                server: from.value()?,
                message: from.bytes()?,
            },
            _ => return Err(WireError::BadTag("peer message")),
        };
        from.finish()?;
        Ok(message)
    }
}

impl Wire for ServerId {
    const BYTES_MIN: usize = 8;
    fn write(&self, to: &mut Writer) {
        to.u64(self.0);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        from.u64().map(Self)
    }
}

impl Wire for HostId {
    const BYTES_MIN: usize = 2;
    fn write(&self, to: &mut Writer) {
        to.u16(self.0);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        from.u16().map(Self)
    }
}

impl Wire for Sender {
    const BYTES_MIN: usize = 18;
    fn write(&self, to: &mut Writer) {
        to.u128(self.cluster);
        self.host.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            cluster: from.u128()?,
            host: from.value()?,
        })
    }
}

impl Wire for JoinState {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        match self {
            Self::New => to.u8(0),
            Self::Bootstrap(cluster) => {
                to.u8(1);
                to.u128(*cluster);
            }
            Self::Member(cluster) => {
                to.u8(2);
                to.u128(*cluster);
            }
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        match from.u8()? {
            0 => Ok(Self::New),
            1 => from.u128().map(Self::Bootstrap),
            2 => from.u128().map(Self::Member),
            _ => Err(WireError::BadTag("standing")),
        }
    }
}

impl Wire for HostInfo {
    const BYTES_MIN: usize = 6;
    fn write(&self, to: &mut Writer) {
        self.id.write(to);
        to.str(&self.name);
        to.str(&self.address.to_string());
        to.bool(self.alive);
        self.key.write(to);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            id: HostId::read(from)?,
            name: from.str()?.to_owned(),
            address: read_address(from)?,
            alive: from.bool()?,
            key: from.value()?,
        })
    }
}

fn read_address(from: &mut Reader<'_>) -> Result<SocketAddr, WireError> {
    from.str()?
        .parse()
        .map_err(|_| WireError::BadValue("address"))
}

impl Wire for ServerRequest {
    const BYTES_MIN: usize = 32;
    fn write(&self, to: &mut Writer) {
        self.server.write(to);
        to.u128(self.id.session);
        to.u64(self.id.sequence);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            server: ServerId::read(from)?,
            id: RequestId {
                session: from.u128()?,
                sequence: from.u64()?,
            },
        })
    }
}
