//! Requests to the directory, which is the replicated list of servers and hosts, and its replies.

mod keys;
mod tokens;

use cmsl_base::identity::{HostId, PublicKey, ServerId, SignedConfiguration};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};

pub use cmsl_base::identity::{Reads, Replication};
pub use keys::{Holder, ListedKey};
pub use tokens::{Token, TokenCall, TokenDigest, TokenRights, Tokens};

/// Reserved method number: reads the catalogue's stamp, without a command. No [`DirectoryCall`] starts
/// with its first byte.
pub const STAMP: u64 = super::read_only(super::READ_ONLY - 13);

/// The failure model of a server's replicas: the `model` property of a `server` expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Model {
    /// Replicas are assumed not to fail.
    #[default]
    Correct,
    /// Replicas fail by stopping.
    Crash,
    /// Replicas may behave arbitrarily. This needs a Byzantine cluster.
    Byzantine,
}

/// A `server` expression with its properties evaluated.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServerSpec {
    pub class: String,
    /// The encoded constructor call, which each new server executes as its first command.
    pub args: Vec<u8>,
    /// Number of servers (`server C[n]`). 0 is treated as 1.
    pub count: u32,
    /// The declared number of replicas. It is raised to the minimum that `tolerance` requires.
    pub replicas: u32,
    /// Number of replica failures to survive.
    pub tolerance: u32,
    pub model: Model,
    pub protocol: Replication,
    pub reads: Reads,
    /// Preferred hosts, in order of preference.
    pub hosts: Vec<HostId>,
    /// Whether to place the servers of an array on different hosts where possible.
    pub disjoint: bool,
    /// Scheduling priority on a host. Higher priorities run first.
    pub priority: i32,
    /// The name under which the directory lists the server.
    pub name: Option<String>,
    /// Whether the state survives a restart of all hosts.
    pub durable: bool,
}

/// The credential with which an invited host joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Admission {
    /// Digest of the secret that the host presents.
    pub digest: [u8; 32],
    /// Expiry time, in seconds since the Unix epoch.
    pub until: u64,
}

/// A command to the directory.
#[derive(Clone, Debug, PartialEq)]
pub enum DirectoryCall {
    /// Creates servers.
    Create {
        spec: ServerSpec,
        /// Whether to reply [`DirectoryReply::Wait`] instead of skipping a host that is not
        /// reachable yet.
        patient: bool,
        /// The session whose end deletes the servers, if any.
        owner: Option<u128>,
    },
    /// Looks up a server by name, trying the classes in order.
    Find { classes: Vec<String>, name: String },
    /// Deletes servers.
    Delete(Vec<ServerId>),
    /// Registers a new host.
    Invite {
        name: String,
        /// The lost host that the new one replaces.
        replaces: Option<String>,
        /// Not needed in an unencrypted cluster.
        admission: Option<Admission>,
    },
    /// Authorizes the key of a client program on another machine.
    Admit { name: String, key: PublicKey },
    /// Makes the cluster reject connections without a key.
    RequireKeys,
    /// Reports that an invited host has started, or that a host has a new address.
    Join {
        host: HostId,
        /// Unique id of the host's data folder.
        folder: u64,
        /// The host's address, as `HOST:PORT`.
        address: String,
        key: Option<PublicKey>,
    },
    /// Removes a host after moving its replicas to other hosts, or revokes a client program's key.
    Remove(String),
    /// Reports that a host which is being removed has no replicas left.
    Left(HostId),
    /// Starts moving or adding replicas of a server to other hosts.
    Move {
        server: ServerId,
        /// The hosts that receive replicas.
        hosts: Vec<HostId>,
        /// The host whose replica is replaced, or `None` if replicas are only added.
        instead_of: Option<HostId>,
    },
    /// Reports that a server's replicas have committed a membership change that has no number.
    Moved {
        server: ServerId,
        /// The hosts of the new membership.
        hosts: Vec<HostId>,
    },
    /// Asks a server to cancel its pending move, if that has this number. From cluster version 4.
    CancelMove(ServerId, u64),
    /// Reports that a move has finished or was cancelled. From cluster version 4.
    MoveEnded {
        server: ServerId,
        number: u64,
        /// The hosts of the resulting membership.
        hosts: Vec<HostId>,
    },
    /// Lets the hosts delete the folders that replicas have left behind before cluster version 4.
    DiscardMoved,
    /// Under `protocol logical`, a replica's proposal for the members of its server's next epoch.
    /// The protocol encodes the proposal.
    Regroup(ServerId, Vec<u8>),
    /// Under `protocol logical`, sets the hosts on which the members of a server should run.
    Place(ServerId, Vec<HostId>),
    /// Sets the first or the next configuration of a Byzantine cluster.
    Configure(SignedConfiguration),
    /// Changes the tolerance of a server, and with it the number of its replicas.
    SetTolerance {
        server: ServerId,
        tolerance: u32,
        /// The number of replicas, if the operator has given one.
        replicas: Option<u32>,
    },
    /// Lets those of these servers move for balance that an earlier release has created.
    AllowMoves(Vec<ServerId>),
    /// Lists the keys of hosts and clients.
    Keys,
    /// Like `Admit`, for a client that may only read.
    AdmitReader(String, PublicKey),
    /// Replaces the key of the client with this name.
    RotateClient(String, PublicKey),
    /// Registers the next key of all hosts that have the key `old`.
    Rotate { old: PublicKey, next: PublicKey },
    /// Commits a cluster version that all hosts support.
    Finalize(u16),
    /// Puts a finalized version to use, once all hosts have stored it.
    Activate(u16),
    /// Lists or changes the tokens of the HTTP gateway. `Remove` revokes one.
    Token(TokenCall),
}

impl DirectoryCall {
    /// Encodes a call that changes the set of hosts or the authorized keys.
    fn write_members(&self, to: &mut Writer) {
        match self {
            Self::Invite {
                name,
                replaces,
                admission,
            } => {
                to.u8(3);
                to.str(name);
                replaces.write(to);
                admission.write(to);
            }
            Self::Admit { name, key } => {
                to.u8(9);
                to.str(name);
                key.write(to);
            }
            Self::RequireKeys => to.u8(10),
            Self::Configure(signed) => {
                to.u8(13);
                signed.write(to);
            }
            Self::Join {
                host,
                folder,
                address,
                key,
            } => {
                to.u8(4);
                host.write(to);
                to.u64(*folder);
                to.str(address);
                key.write(to);
            }
            Self::Remove(name) => {
                to.u8(5);
                to.str(name);
            }
            Self::Left(host) => {
                to.u8(6);
                host.write(to);
            }
            Self::Keys => to.u8(15),
            Self::AdmitReader(name, key) => {
                to.u8(16);
                to.str(name);
                key.write(to);
            }
            Self::RotateClient(name, key) => {
                to.u8(17);
                to.str(name);
                key.write(to);
            }
            Self::Rotate { old, next } => {
                to.u8(18);
                (*old, *next).write(to);
            }
            // `Wire::write`, which calls this function, encodes these variants itself.
            Self::Create { .. }
            | Self::Find { .. }
            | Self::Delete(_)
            | Self::Move { .. }
            | Self::Moved { .. }
            | Self::CancelMove(..)
            | Self::MoveEnded { .. }
            | Self::DiscardMoved
            | Self::Regroup(..)
            | Self::Place(..)
            | Self::SetTolerance { .. }
            | Self::AllowMoves(_)
            | Self::Token(_)
            | Self::Finalize(_)
            | Self::Activate(_) => {}
        }
    }

    /// Whether ordinary programs may make this call. The others are for hosts and operators.
    #[must_use]
    pub const fn is_allowed_for_programs(&self) -> bool {
        matches!(
            self,
            Self::Create { .. } | Self::Find { .. } | Self::Delete(_)
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DirectoryReply {
    /// The servers have been assigned to hosts, which now start their replicas.
    Created(Vec<ServerId>),
    /// If a server was found: the index of its class in the request, and its id.
    Found(Option<(u32, ServerId)>),
    Deleted,
    /// There are too few hosts. The message gives the required and the available number.
    Exhausted(String),
    /// The command is invalid, for the given reason.
    Invalid(String),
    /// A host that would be chosen is not reachable yet. The client should retry.
    Wait,
    /// The id of the newly registered host.
    Invited(HostId),
    /// The command succeeded.
    Done,
    /// The number of replicas that the server is to have.
    Replicas(u16),
    /// The servers that `AllowMoves` has changed.
    Movable(Vec<ServerId>),
    Keys(Vec<ListedKey>),
    Tokens(std::sync::Arc<Tokens>),
}

/// The protocol is encoded in the upper four bits of the model's byte. It has no
/// byte of its own, because journals store checksums of encoded calls and an extra byte would
/// change them.
const PROTOCOL_SHIFT: u8 = 4;
/// The bit of the model's byte that is set for `reads any`.
const READS_ANY: u8 = 1 << 3;

impl Wire for ServerSpec {
    const BYTES_MIN: usize = 24;
    fn write(&self, to: &mut Writer) {
        to.str(&self.class);
        to.bytes(&self.args);
        to.u32(self.count);
        to.u32(self.replicas);
        to.u32(self.tolerance);
        let model = match self.model {
            Model::Correct => 0,
            Model::Crash => 1,
            Model::Byzantine => 2,
        };
        to.u8(model | self.reads.flag(READS_ANY) | self.protocol.tag() << PROTOCOL_SHIFT);
        self.hosts.write(to);
        to.bool(self.disjoint);
        to.i32(self.priority);
        self.name.write(to);
        to.bool(self.durable);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let (class, args) = (from.value()?, from.bytes()?.to_vec());
        let (count, replicas, tolerance) = (from.u32()?, from.u32()?, from.u32()?);
        let model = from.u8()?;
        Ok(Self {
            class,
            args,
            count,
            replicas,
            tolerance,
            protocol: Replication::from_tag(model >> PROTOCOL_SHIFT)
                .ok_or(WireError::BadTag("protocol"))?,
            reads: Reads::from_flag(model & READS_ANY),
            model: match model % READS_ANY {
                0 => Model::Correct,
                1 => Model::Crash,
                2 => Model::Byzantine,
                _ => return Err(WireError::BadTag("model")),
            },
            hosts: from.value()?,
            disjoint: from.bool()?,
            priority: from.i32()?,
            name: from.value()?,
            durable: from.bool()?,
        })
    }
}

impl Wire for Admission {
    const BYTES_MIN: usize = 40;
    fn write(&self, to: &mut Writer) {
        to.raw(&self.digest);
        to.u64(self.until);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            digest: from.array()?,
            until: from.u64()?,
        })
    }
}

impl Wire for DirectoryCall {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        match self {
            Self::Create {
                spec,
                patient,
                owner,
            } => {
                to.u8(0);
                spec.write(to);
                to.bool(*patient);
                to.option(*owner, |to, session| to.u128(session));
            }
            Self::Find { classes, name } => {
                to.u8(1);
                classes.write(to);
                to.str(name);
            }
            Self::Delete(servers) => {
                to.u8(2);
                servers.write(to);
            }
            Self::Move {
                server,
                hosts,
                instead_of,
            } => {
                to.u8(7);
                server.write(to);
                hosts.write(to);
                instead_of.write(to);
            }
            Self::Moved { server, hosts } => {
                to.u8(8);
                server.write(to);
                hosts.write(to);
            }
            Self::CancelMove(server, number) => (23_u8, (*server, *number)).write(to),
            Self::MoveEnded {
                server,
                number,
                hosts,
            } => {
                (24_u8, (*server, *number)).write(to);
                hosts.write(to);
            }
            Self::DiscardMoved => to.u8(25),
            Self::Regroup(server, proposal) => {
                to.u8(11);
                server.write(to);
                to.bytes(proposal);
            }
            Self::Place(server, hosts) => {
                to.u8(12);
                server.write(to);
                hosts.write(to);
            }
            Self::SetTolerance {
                server,
                tolerance,
                replicas,
            } => {
                to.u8(14);
                (*server, *tolerance).write(to);
                replicas.write(to);
            }
            Self::AllowMoves(servers) => {
                to.u8(22);
                servers.write(to);
            }
            Self::Finalize(version) => (19_u8, *version).write(to),
            Self::Activate(version) => (20_u8, *version).write(to),
            Self::Token(call) => {
                to.u8(21);
                call.write(to);
            }
            members => members.write_members(to),
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        match from.u8()? {
            0 => Ok(Self::Create {
                spec: from.value()?,
                patient: from.bool()?,
                owner: from.option(Reader::u128)?,
            }),
            1 => Ok(Self::Find {
                classes: from.value()?,
                name: from.value()?,
            }),
            2 => Ok(Self::Delete(from.value()?)),
            3 => Ok(Self::Invite {
                name: from.value()?,
                replaces: from.value()?,
                admission: from.value()?,
            }),
            4 => Ok(Self::Join {
                host: from.value()?,
                folder: from.u64()?,
                address: from.value()?,
                key: from.value()?,
            }),
            5 => Ok(Self::Remove(from.value()?)),
            6 => Ok(Self::Left(from.value()?)),
            7 => Ok(Self::Move {
                server: from.value()?,
                hosts: from.value()?,
                instead_of: from.value()?,
            }),
            8 => Ok(Self::Moved {
                server: from.value()?,
                hosts: from.value()?,
            }),
            9 => Ok(Self::Admit {
                name: from.value()?,
                key: from.value()?,
            }),
            10 => Ok(Self::RequireKeys),
            13 => Ok(Self::Configure(from.value()?)),
            11 => Ok(Self::Regroup(from.value()?, from.bytes()?.to_vec())),
            12 => Ok(Self::Place(from.value()?, from.value()?)),
            14 => Ok(Self::SetTolerance {
                server: from.value()?,
                tolerance: from.u32()?,
                replicas: from.value()?,
            }),
            15 => Ok(Self::Keys),
            16 => Ok(Self::AdmitReader(from.value()?, from.value()?)),
            17 => Ok(Self::RotateClient(from.value()?, from.value()?)),
            18 => Ok(Self::Rotate {
                old: from.value()?,
                next: from.value()?,
            }),
            19 => Ok(Self::Finalize(from.u16()?)),
            20 => Ok(Self::Activate(from.u16()?)),
            21 => Ok(Self::Token(from.value()?)),
            22 => Ok(Self::AllowMoves(from.value()?)),
            23 => Ok(Self::CancelMove(from.value()?, from.value()?)),
            24 => Ok(Self::MoveEnded {
                server: from.value()?,
                number: from.value()?,
                hosts: from.value()?,
            }),
            25 => Ok(Self::DiscardMoved),
            _ => Err(WireError::BadTag("directory call")),
        }
    }
}

impl Wire for DirectoryReply {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        match self {
            Self::Created(servers) => {
                to.u8(0);
                servers.write(to);
            }
            Self::Found(server) => {
                to.u8(1);
                server.write(to);
            }
            Self::Deleted => to.u8(2),
            Self::Exhausted(why) => {
                to.u8(3);
                to.str(why);
            }
            Self::Invalid(why) => {
                to.u8(4);
                to.str(why);
            }
            Self::Wait => to.u8(5),
            Self::Invited(host) => {
                to.u8(6);
                host.write(to);
            }
            Self::Done => to.u8(7),
            Self::Movable(servers) => {
                to.u8(11);
                servers.write(to);
            }
            Self::Replicas(count) => (8_u8, *count).write(to),
            Self::Keys(keys) => {
                to.u8(9);
                keys.write(to);
            }
            Self::Tokens(tokens) => {
                to.u8(10);
                tokens.write(to);
            }
        }
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        match from.u8()? {
            0 => Ok(Self::Created(from.value()?)),
            1 => Ok(Self::Found(from.value()?)),
            2 => Ok(Self::Deleted),
            3 => Ok(Self::Exhausted(from.value()?)),
            4 => Ok(Self::Invalid(from.value()?)),
            5 => Ok(Self::Wait),
            6 => Ok(Self::Invited(from.value()?)),
            7 => Ok(Self::Done),
            8 => Ok(Self::Replicas(from.u16()?)),
            9 => Ok(Self::Keys(from.value()?)),
            10 => Ok(Self::Tokens(from.value()?)),
            11 => Ok(Self::Movable(from.value()?)),
            _ => Err(WireError::BadTag("directory reply")),
        }
    }
}
