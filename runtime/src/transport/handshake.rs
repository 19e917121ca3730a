//! How two ends introduce themselves.
//!
//! The dialer speaks first. Frame kinds below [`KIND_MIN`] belong to this.

#[cfg(feature = "host")]
use super::Access;
use super::Closed;
use crate::identity::Secret;
use crate::wire::{self, Frame, Reader, Wire, WireError, Writer};
#[cfg(feature = "host")]
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The first kind that users may give their frames.
pub const KIND_MIN: u8 = 16;
/// No introduction is longer, so an unknown peer cannot make us take more memory.
pub const FIRST_FRAME_BYTES_MAX: usize = 4 << 10;

/// The introduction must be over after this.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

const HELLO: u8 = 1;
const REFUSED: u8 = 2;
/// The version of everything that is said after the introduction.
const PROTOCOL_VERSION: u16 = 3;
const NAME_BYTES_MAX: usize = 1024;

/// What an end is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The kernel of a host.
    Kernel,
    /// A program that calls servers.
    Client,
    /// A tool that looks.
    Status,
}

/// How an end introduces itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Which cluster it belongs to; 0 is a client that takes any, or a host that belongs to none
    /// yet.
    pub cluster: u128,
    /// What it is.
    pub role: Role,
    /// The host's name, for a client its session.
    pub host: String,
    /// The name of the program that a host runs; empty for others.
    pub program: String,
    /// The number of a host; 0 for others.
    pub number: u16,
    /// The checksum of the names of all hosts that a host was started with; 0 for others.
    pub hosts: u32,
}

impl Identity {
    /// An end that is no host, and takes any cluster.
    #[must_use]
    pub fn outside(role: Role, name: &str) -> Self {
        Self {
            cluster: 0,
            role,
            host: name.to_owned(),
            program: String::new(),
            number: 0,
            hosts: 0,
        }
    }
}

/// How this end introduces itself, and whom it takes. A host may come to belong to a cluster while
/// it runs.
#[cfg(feature = "host")]
#[derive(Clone, Debug)]
pub struct Introduction {
    identity: Identity,
    bootstrapped: Arc<OnceLock<u128>>,
    pub(super) access: Arc<Access>,
}

#[cfg(feature = "host")]
impl Introduction {
    /// As this identity, but of the cluster that was founded since, once one was.
    #[must_use]
    pub fn new(identity: Identity, bootstrapped: Arc<OnceLock<u128>>, access: Arc<Access>) -> Self {
        Self {
            identity,
            bootstrapped,
            access,
        }
    }

    /// What is to be said now.
    pub(super) fn now(&self) -> Identity {
        let mut identity = self.identity.clone();
        if let Some(cluster) = self.bootstrapped.get() {
            identity.cluster = *cluster;
        }
        identity
    }
}

#[cfg(feature = "host")]
impl From<Identity> for Introduction {
    fn from(identity: Identity) -> Self {
        Self::new(identity, Arc::default(), Arc::default())
    }
}

impl Wire for Role {
    const BYTES_MIN: usize = 1;
    fn write(&self, to: &mut Writer) {
        to.u8(match self {
            Self::Kernel => 1,
            Self::Client => 2,
            Self::Status => 3,
        });
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        match from.u8()? {
            1 => Ok(Self::Kernel),
            2 => Ok(Self::Client),
            3 => Ok(Self::Status),
            _ => Err(WireError::BadTag("role")),
        }
    }
}

impl Wire for Identity {
    const BYTES_MIN: usize = 25;
    fn write(&self, to: &mut Writer) {
        to.u128(self.cluster);
        to.value(&self.role);
        to.str(&self.host);
        to.str(&self.program);
        to.u16(self.number);
        to.u32(self.hosts);
    }
    fn read(from: &mut Reader<'_>) -> Result<Self, WireError> {
        let identity = Self {
            cluster: from.u128()?,
            role: from.value()?,
            host: from.value()?,
            program: from.value()?,
            number: from.u16()?,
            hosts: from.u32()?,
        };
        for name in [&identity.host, &identity.program] {
            if name.len() > NAME_BYTES_MAX || name.chars().any(char::is_control) {
                return Err(WireError::BadValue("name"));
            }
        }
        Ok(identity)
    }
}

/// How an end introduces itself, and what only the other may learn: an invitation, or the key that
/// a program of the same user needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Hello {
    pub(super) identity: Identity,
    pub(super) secret: Option<Secret>,
}

/// The frame that introduces this end.
pub(super) fn hello(identity: &Identity, secret: Option<&Secret>) -> Vec<u8> {
    short_frame(HELLO, |to| {
        to.u16(PROTOCOL_VERSION);
        to.value(identity);
        to.option(secret, |to, secret| to.raw(secret.bytes()));
    })
}

/// The frame that turns the peer away.
pub(in crate::transport) fn refusal(why: &str) -> Vec<u8> {
    let end = why.floor_char_boundary(FIRST_FRAME_BYTES_MAX / 2);
    short_frame(REFUSED, |to| to.str(why.get(..end).unwrap_or_default()))
}

fn short_frame(kind: u8, write: impl FnOnce(&mut Writer)) -> Vec<u8> {
    wire::frame_with(kind, write).expect("an introduction is far below a frame's limit")
}

/// Who the peer is, from its first frame.
fn introduction(first: &Frame) -> Result<Hello, Closed> {
    let garbage = |why: WireError| Closed::Garbage(format!("its introduction is wrong: {why}"));
    let mut reader = Reader::new(&first.payload);
    match first.kind {
        HELLO => {
            let version = reader.u16().map_err(garbage)?;
            if version != PROTOCOL_VERSION {
                return Err(Closed::Refused(format!(
                    "the peer speaks version {version}, this program version {PROTOCOL_VERSION}"
                )));
            }
            let identity = reader.value().map_err(garbage)?;
            let secret = reader.option(Reader::array).map_err(garbage)?;
            reader.finish().map_err(garbage)?;
            let secret = secret.map(Secret::of);
            Ok(Hello { identity, secret })
        }
        REFUSED => {
            let why = reader.str().map_err(garbage)?;
            let printable: String = why.chars().filter(|c| !c.is_control()).collect();
            Err(Closed::Refused(format!("turned away: {printable}")))
        }
        kind => Err(Closed::Garbage(format!(
            "it began with a frame of kind {kind}"
        ))),
    }
}

/// Who the peer is, if the two ends may talk.
pub(super) fn meet(own: &Identity, first: &Frame) -> Result<Hello, Closed> {
    let hello = introduction(first)?;
    admit(own, &hello.identity)?;
    Ok(hello)
}

/// Whether an end may talk to the peer.
///
/// Kernels need the same program, and the same hosts until they belong to the same cluster.
pub(super) fn admit(own: &Identity, peer: &Identity) -> Result<(), Closed> {
    if own.role == Role::Kernel && peer.role == Role::Kernel {
        let (here, there) = (&own.host, &peer.host);
        if own.program != peer.program {
            return Err(Closed::Refused(format!(
                "host {there} runs the program {}, host {here} the program {}",
                peer.program, own.program
            )));
        }
        // Those of a cluster that exists know from its directory who the hosts are.
        let is_bootstrapped = own.cluster != 0 && own.cluster == peer.cluster;
        if !is_bootstrapped && own.hosts != peer.hosts {
            return Err(Closed::Refused(format!(
                "hosts {there} and {here} were started with other names in --peers"
            )));
        }
    }
    let open = |end: &Identity| end.cluster == 0;
    if own.cluster == peer.cluster || open(own) || open(peer) {
        return Ok(());
    }
    Err(Closed::Refused(format!(
        "host {} is of cluster {:x}, host {} of cluster {:x}",
        peer.host, peer.cluster, own.host, own.cluster
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::FrameDecoder;

    fn identity(cluster: u128, role: Role) -> Identity {
        Identity {
            cluster,
            ..Identity::outside(role, "a")
        }
    }

    fn first(bytes: &[u8]) -> Frame {
        let mut decoder = FrameDecoder::new(FIRST_FRAME_BYTES_MAX);
        decoder.feed(bytes);
        decoder.next().unwrap().unwrap()
    }

    #[test]
    fn an_introduction_says_who_it_is() {
        let identity = identity(7, Role::Status);
        for secret in [None, Some(Secret::of([7; 32]))] {
            let first = first(&hello(&identity, secret.as_ref()));
            let identity = identity.clone();
            assert_eq!(introduction(&first), Ok(Hello { identity, secret }));
        }
    }

    #[test]
    fn a_refusal_arrives_with_its_reason() {
        let reply = introduction(&first(&refusal(&"é".repeat(5000))));
        assert!(matches!(reply, Err(Closed::Refused(why)) if why.starts_with("turned away: é")));
    }

    #[test]
    fn kernels_of_two_clusters_do_not_talk() {
        let kernel = |cluster| identity(cluster, Role::Kernel);
        assert!(admit(&kernel(1), &kernel(1)).is_ok());
        assert!(admit(&kernel(1), &kernel(2)).is_err());
        assert!(admit(&kernel(1), &kernel(0)).is_ok());
        assert!(admit(&kernel(1), &identity(0, Role::Client)).is_ok());
        assert!(admit(&kernel(1), &identity(2, Role::Client)).is_err());
    }

    #[test]
    fn kernels_need_the_same_program_and_hosts() {
        let kernel = |program: &str, hosts| Identity {
            program: program.to_owned(),
            hosts,
            ..identity(0, Role::Kernel)
        };
        let own = kernel("shop", 1);
        assert!(admit(&own, &kernel("shop", 1)).is_ok());
        assert!(admit(&own, &kernel("bank", 1)).is_err());
        assert!(admit(&own, &kernel("shop", 2)).is_err());
        assert!(admit(&own, &identity(0, Role::Client)).is_ok());
    }

    #[test]
    fn other_first_frames_are_garbage() {
        let frame = Frame {
            kind: 99,
            payload: Vec::new(),
        };
        assert!(matches!(introduction(&frame), Err(Closed::Garbage(_))));
        let short = Frame {
            kind: HELLO,
            payload: vec![PROTOCOL_VERSION.to_le_bytes()[0], 0, 3],
        };
        assert!(matches!(introduction(&short), Err(Closed::Garbage(_))));
    }
}
