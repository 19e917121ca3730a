//! What is asked of the directory, and what it answers.

use crate::identity::{HostId, PublicKey, ServerId};
use crate::wire::{Reader, Wire, WireError, Writer};

pub use crate::identity::Replication;

/// How failed replicas behave, as the `model` property says it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Model {
    /// Replicas do not fail.
    #[default]
    Correct,
    /// Replicas stop.
    Crash,
    /// Replicas do anything. Not available yet: creation raises `resource_exhausted`.
    Byzantine,
}

/// A `server` expression with its properties evaluated.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServerSpec {
    /// The name of the server class.
    pub class: String,
    /// The encoded constructor call; executed as the first command of every server made.
    pub args: Vec<u8>,
    /// How many servers (`server C[n]`); 0 counts as 1.
    pub count: u32,
    /// The declared number of replicas; raised to what `tolerance` needs.
    pub replicas: u32,
    /// Replica failures to survive.
    pub tolerance: u32,
    /// How failed replicas behave.
    pub model: Model,
    /// How they are kept in step.
    pub protocol: Replication,
    /// Preferred hosts, earlier first.
    pub hosts: Vec<HostId>,
    /// Servers of the array on different hosts where possible.
    pub disjoint: bool,
    /// Higher runs first on a host.
    pub priority: i32,
    /// The name in the directory.
    pub name: Option<String>,
    /// Whether the state survives the restart of every host.
    pub durable: bool,
}

/// What admits a new host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Admission {
    /// The digest of the secret that it shows.
    pub digest: [u8; 32],
    /// When that ends, in seconds since 1970.
    pub until: u64,
}

/// A command to the directory.
#[derive(Clone, Debug, PartialEq)]
pub enum DirectoryCall {
    /// Start servers.
    Create {
        /// Which.
        spec: ServerSpec,
        /// Answer [`DirectoryReply::Wait`] rather than do without a host that was not heard yet.
        patient: bool,
        /// The session with which they end, if they do.
        owner: Option<u128>,
    },
    /// Which server has that name, and the first possible of these classes?
    Find {
        /// The classes.
        classes: Vec<String>,
        /// The name.
        name: String,
    },
    /// Stop servers.
    Delete(Vec<ServerId>),
    /// Make a place for another host.
    Invite {
        /// Its name.
        name: String,
        /// The host that is lost, and whose place it takes.
        replaces: Option<String>,
        /// What admits it; nothing need where connections are not encrypted.
        admission: Option<Admission>,
    },
    /// A program on another machine has this key.
    Admit {
        /// What the program is called.
        name: String,
        /// The key.
        key: PublicKey,
    },
    /// Let nobody in any more who has no key.
    RequireKeys,
    /// A host that was invited is there, or has another address.
    Join {
        /// Which.
        host: HostId,
        /// Tells its data folder from others.
        folder: u64,
        /// Where it listens, HOST:PORT.
        address: String,
        /// Its key, if it has one.
        key: Option<PublicKey>,
    },
    /// Let a host go, whose replicas go to others first; or a program's key.
    Remove(String),
    /// A host that was let go has no replicas any more.
    Left(HostId),
    /// Let replicas come to other hosts.
    Move {
        /// Whose.
        server: ServerId,
        /// Those hosts.
        hosts: Vec<HostId>,
        /// Where one is that goes; none if there are to be more.
        instead_of: Option<HostId>,
    },
    /// The replicas of a server have decided to be on these hosts.
    Moved {
        /// Which server.
        server: ServerId,
        /// The hosts.
        hosts: Vec<HostId>,
    },
    /// What a replica of this server proposes about its members, as its protocol encodes it.
    Regroup(ServerId, Vec<u8>),
    /// The members of this server are to be on these hosts.
    Place(ServerId, Vec<HostId>),
}

impl DirectoryCall {
    /// Writes a call that changes who the hosts are, or who may connect.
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
            // They are written where this is called.
            Self::Create { .. }
            | Self::Find { .. }
            | Self::Delete(_)
            | Self::Move { .. }
            | Self::Moved { .. }
            | Self::Regroup(..)
            | Self::Place(..) => {}
        }
    }

    /// Whether programs ask for such things, and not only hosts and operators.
    #[must_use]
    pub const fn is_usual(&self) -> bool {
        matches!(
            self,
            Self::Create { .. } | Self::Find { .. } | Self::Delete(_)
        )
    }
}

/// The directory's reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DirectoryReply {
    /// The servers have been given hosts, which start their replicas.
    Created(Vec<ServerId>),
    /// The server of that name, if there is one, and the place of its class among those asked for.
    Found(Option<(u32, ServerId)>),
    /// They are gone.
    Deleted,
    /// Too few hosts; the text says how many are needed and how many there are.
    Exhausted(String),
    /// The command makes no sense; the text says why.
    Invalid(String),
    /// A host that would be taken has not been heard yet: ask again.
    Wait,
    /// There is a place for the host with this number.
    Invited(HostId),
    /// It is so.
    Done,
}

/// The protocol shares a byte with the model: journals keep checksums of these bytes.
const LOGICAL: u8 = 0x10;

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
        to.u8(match self.protocol {
            Replication::Executive => model,
            Replication::Logical => model | LOGICAL,
        });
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
            protocol: match model & LOGICAL {
                0 => Replication::Executive,
                _ => Replication::Logical,
            },
            model: match model & !LOGICAL {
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
            11 => Ok(Self::Regroup(from.value()?, from.bytes()?.to_vec())),
            12 => Ok(Self::Place(from.value()?, from.value()?)),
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
            _ => Err(WireError::BadTag("directory reply")),
        }
    }
}
