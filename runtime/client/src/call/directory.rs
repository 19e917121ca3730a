//! Requests to the directory, which is the replicated list of servers and hosts, and its replies.

mod keys;
mod tokens;

use super::keyed::{Partitions, split_partition_call};
use cmsl_base::identity::{HostId, PublicKey, ServerId, SignedConfiguration};
use cmsl_base::wire::{Reader, Wire, WireError, Writer};
use cmsl_base::{wire_enum, wire_struct};

pub use cmsl_base::identity::{Reads, Replication};
pub use keys::{Holder, ListedKey};
pub use tokens::{Token, TokenCall, TokenDigest, TokenRights, Tokens, matches_part};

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
    /// Number of servers (`server C[n]`), or of partitions. 0 is treated as 1.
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

impl ServerSpec {
    /// Returns the number of partitions, if the server is keyed.
    #[must_use]
    pub fn partitions(&self) -> Option<u32> {
        Some(split_partition_call(&self.args)?.0)
    }

    /// Whether the server asks for no fault tolerance: it has one replica, in memory.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        self.model == Model::Correct && self.replicas <= 1 && self.tolerance == 0 && !self.durable
    }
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
    /// Creates [plain](ServerSpec::is_plain) servers in a Byzantine cluster. From cluster version 4.
    CreatePlain {
        spec: ServerSpec,
        owner: Option<u128>,
        /// The key that may sign their grants.
        creator: PublicKey,
        /// The hosts that the creator can reach, with their incarnations.
        hosts: Vec<(HostId, u64)>,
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
    /// Notes that a server is about to be the home of atomic blocks with participants. From cluster version 4.
    Coordinate(ServerId),
    /// Completes the deletion of such a server, which has no more blocks or is lost. From cluster version 4.
    Drained(ServerId),
    /// Keeps lost servers from serving again, because an operator decides their blocks. From cluster version 4.
    Fence(Vec<ServerId>),
    /// Lets such a server serve again. From cluster version 4.
    Readmit(ServerId),
    /// Makes loaded servers permanent, and gives them these names. From cluster version 4.
    Publish(Vec<(ServerId, Option<String>)>),
    /// Reports a backup that began at this time, in seconds since 1970. From cluster version 4.
    BackedUp(u64),
}

impl DirectoryCall {
    /// Whether ordinary programs may make this call. The others are for hosts and operators.
    #[must_use]
    pub const fn is_allowed_for_programs(&self) -> bool {
        matches!(
            self,
            Self::Create { .. } | Self::CreatePlain { .. } | Self::Find { .. } | Self::Delete(_)
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DirectoryReply {
    /// The servers have been assigned to hosts, which now start their replicas.
    Created(Vec<ServerId>),
    /// If a server was found: the index of its class in the request, and its id.
    Found(Option<(u32, ServerId)>),
    /// Like `Found`, for a keyed server. From cluster version 4.
    FoundKeyed(u32, Partitions),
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

wire_struct!(Admission, 40, { digest, until });

wire_enum!(DirectoryCall, 1, "directory call" {
    0 => Create { spec, patient, owner },
    1 => Find { classes, name },
    2 => Delete(servers),
    3 => Invite { name, replaces, admission },
    4 => Join { host, folder, address, key },
    5 => Remove(name),
    6 => Left(host),
    7 => Move { server, hosts, instead_of },
    8 => Moved { server, hosts },
    9 => Admit { name, key },
    10 => RequireKeys,
    13 => Configure(signed),
    11 => Regroup(server, proposal),
    12 => Place(server, hosts),
    14 => SetTolerance { server, tolerance, replicas },
    15 => Keys,
    16 => AdmitReader(name, key),
    17 => RotateClient(name, key),
    18 => Rotate { old, next },
    19 => Finalize(version),
    20 => Activate(version),
    21 => Token(call),
    22 => AllowMoves(servers),
    23 => CancelMove(server, number),
    24 => MoveEnded { server, number, hosts },
    25 => DiscardMoved,
    26 => CreatePlain { spec, owner, creator, hosts },
    27 => Coordinate(server),
    28 => Drained(server),
    29 => Fence(servers),
    30 => Readmit(server),
    31 => Publish(servers),
    32 => BackedUp(time),
});

wire_enum!(DirectoryReply, 1, "directory reply" {
    0 => Created(servers),
    1 => Found(server),
    2 => Deleted,
    3 => Exhausted(why),
    4 => Invalid(why),
    5 => Wait,
    6 => Invited(host),
    7 => Done,
    8 => Replicas(count),
    9 => Keys(keys),
    10 => Tokens(tokens),
    11 => Movable(servers),
    12 => FoundKeyed(class, partitions),
});
