//! The handshake messages, in which the two ends of a connection exchange identities.
//!
//! The dialer sends first. Frame kinds below [`KIND_MIN`] are reserved for the handshake.
//!
//! Each end names the cluster versions that it supports, and the connection uses the latest common one.
//! The layout of these frames must never change, except that fields may be appended.

#[cfg(feature = "host")]
use super::Access;
use super::Closed;
use cmsl_base::identity::{Secret, VERSION_MAX, VERSION_MIN};
use cmsl_base::wire::{self, Frame, Reader, WireError, Writer};
use cmsl_base::{wire_enum, wire_struct};
#[cfg(feature = "host")]
use std::sync::atomic::{AtomicU16, Ordering};
#[cfg(feature = "host")]
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The lowest frame kind available to users of the transport.
pub const KIND_MIN: u8 = 16;
/// Maximum size of a handshake frame. It bounds the memory that an unauthenticated peer can take.
pub const FIRST_FRAME_BYTES_MAX: usize = 4 << 10;

/// Time limit for the whole handshake.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

const HELLO: u8 = 1;
const REFUSED: u8 = 2;
/// The first version whose handshake has this layout.
const FIRST_NEGOTIATED: u16 = 3;
const NAME_BYTES_MAX: usize = 1024;

/// The kind of process at one end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// The kernel of a host.
    Kernel,
    /// A program that calls servers.
    Client,
    /// A tool that queries the status.
    Status,
    /// A client that sends and fetches fragments of blobs.
    Data,
}

/// The identity that each end sends in the handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster id. It is 0 for a client that accepts any cluster, and for a host that has not
    /// joined one yet.
    pub cluster: u128,
    pub role: Role,
    /// The host's name, or a client's session.
    pub host: String,
    /// The name of the program that a host runs. Empty for other roles.
    pub program: String,
    /// The host id. 0 for other roles.
    pub number: u16,
    /// Checksum of the host names that a host was started with. 0 for other roles.
    pub hosts: u32,
    /// The cluster version that a host has finalized, and that other hosts must support. 0 for other
    /// roles.
    pub finalized: u16,
}

impl Identity {
    /// Returns the identity of a client or tool that accepts any cluster.
    #[must_use]
    pub fn outside(role: Role, name: &str) -> Self {
        Self {
            cluster: 0,
            role,
            host: name.to_owned(),
            program: String::new(),
            number: 0,
            hosts: 0,
            finalized: 0,
        }
    }
}

/// The local side's handshake settings: its identity, and the peers that it accepts. The cluster id
/// may be set later, because a host can join a cluster while it runs.
#[cfg(feature = "host")]
#[derive(Clone, Debug)]
pub struct Introduction {
    identity: Identity,
    bootstrapped: Arc<OnceLock<u128>>,
    finalized: Arc<AtomicU16>,
    pub(super) access: Arc<Access>,
}

#[cfg(feature = "host")]
impl Introduction {
    /// Once `bootstrapped` is set, it overrides the cluster id in `identity`.
    #[must_use]
    pub fn new(identity: Identity, bootstrapped: Arc<OnceLock<u128>>, access: Arc<Access>) -> Self {
        Self {
            finalized: Arc::new(identity.finalized.into()),
            identity,
            bootstrapped,
            access,
        }
    }

    /// Makes later handshakes refuse the hosts that do not support this cluster version.
    pub fn finalize(&self, version: u16) {
        self.finalized.fetch_max(version, Ordering::Relaxed);
    }

    /// Returns the identity with the current cluster id and version.
    pub(super) fn now(&self) -> Identity {
        let mut identity = self.identity.clone();
        if let Some(cluster) = self.bootstrapped.get() {
            identity.cluster = *cluster;
        }
        identity.finalized = self.finalized.load(Ordering::Relaxed);
        identity
    }
}

#[cfg(feature = "host")]
impl From<Identity> for Introduction {
    fn from(identity: Identity) -> Self {
        Self::new(identity, Arc::default(), Arc::default())
    }
}

wire_enum!(Role, 1, "role" {
    1 => Kernel,
    2 => Client,
    3 => Status,
    4 => Data,
});

wire_struct!(Identity, 27, { cluster, role, host, program, number, hosts, finalized }, check "name": |it| {
    let is_valid = |name: &str| name.len() <= NAME_BYTES_MAX && !name.chars().any(char::is_control);
    is_valid(&it.host) && is_valid(&it.program)
});

/// The handshake message: an identity and an optional secret. From a dialer, the secret is the
/// single-use invitation with which a new host joins. From a host, it is the host's own key, which
/// it gives to a program of the same user on the same machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Hello {
    pub(super) identity: Identity,
    pub(super) secret: Option<Secret>,
    /// The latest cluster version that the sender supports.
    pub(super) latest: u16,
}

/// Encodes the handshake frame.
pub(super) fn hello(identity: &Identity, secret: Option<&Secret>) -> Vec<u8> {
    short_frame(HELLO, |to| {
        to.u16(VERSION_MIN);
        to.value(identity);
        to.option(secret, |to, secret| to.raw(secret.bytes()));
        to.u16(VERSION_MAX);
    })
}

/// Encodes the frame that rejects the peer.
pub(in crate::transport) fn refusal(why: &str) -> Vec<u8> {
    let end = why.floor_char_boundary(FIRST_FRAME_BYTES_MAX / 2);
    short_frame(REFUSED, |to| to.str(why.get(..end).unwrap_or_default()))
}

fn short_frame(kind: u8, write: impl FnOnce(&mut Writer)) -> Vec<u8> {
    wire::frame_with(kind, write).expect("a handshake frame is far below the frame size limit")
}

/// Decodes the peer's first frame.
fn introduction(first: &Frame) -> Result<Hello, Closed> {
    let garbage = |why: WireError| Closed::Garbage(format!("malformed handshake: {why}"));
    let mut reader = Reader::new(&first.payload);
    match first.kind {
        HELLO => {
            let version = reader.u16().map_err(garbage)?;
            // Releases before version 3 send other fields, and support a single version.
            if !(FIRST_NEGOTIATED..=VERSION_MAX).contains(&version) {
                return Err(Closed::Refused(format!(
                    "the peer speaks version {version} of the protocol, but this program speaks \
                     version {VERSION_MAX}"
                )));
            }
            let identity = reader.value().map_err(garbage)?;
            let secret = reader.option(Reader::array).map_err(garbage)?;
            Ok(Hello {
                identity,
                secret: secret.map(Secret::of),
                latest: reader.u16().map_err(garbage)?,
            })
        }
        REFUSED => {
            let why = reader.str().map_err(garbage)?;
            let printable: String = why.chars().filter(|c| !c.is_control()).collect();
            Err(Closed::Refused(format!("turned away: {printable}")))
        }
        kind => Err(Closed::Garbage(format!(
            "expected a handshake, but received a frame of kind {kind}"
        ))),
    }
}

/// Decodes the peer's first frame, and checks that the two ends are compatible.
pub(super) fn meet(own: &Identity, first: &Frame) -> Result<Hello, Closed> {
    let hello = introduction(first)?;
    check_version(own, VERSION_MAX, &hello.identity)?;
    check_version(&hello.identity, hello.latest, own)?;
    admit(own, &hello.identity)?;
    Ok(hello)
}

/// Checks that one end, given with its latest version, supports the version that the other needs. Clients
/// and tools need not support the finalized version, because they store nothing.
fn check_version(one: &Identity, latest: u16, other: &Identity) -> Result<(), Closed> {
    let needed = match one.role {
        Role::Kernel => other.finalized.max(VERSION_MIN),
        Role::Client | Role::Status | Role::Data => VERSION_MIN,
    };
    if latest >= needed {
        return Ok(());
    }
    Err(Closed::Refused(format!(
        "the cluster has version {needed}, but {} supports only versions up to {latest}; build it with \
         the later release",
        one.host
    )))
}

/// Checks that the two ends are compatible.
///
/// They must not belong to different clusters. Two kernels must also run programs of the same name
/// and, until they belong to the same cluster, must have been started with the same host names.
fn admit(own: &Identity, peer: &Identity) -> Result<(), Closed> {
    if own.role == Role::Kernel && peer.role == Role::Kernel {
        let (here, there) = (&own.host, &peer.host);
        if own.program != peer.program {
            return Err(Closed::Refused(format!(
                "host {there} runs the program {}, but host {here} runs the program {}",
                peer.program, own.program
            )));
        }
        // After bootstrap, the list of hosts comes from the directory and not from `--peers`.
        let is_bootstrapped = own.cluster != 0 && own.cluster == peer.cluster;
        if !is_bootstrapped && own.hosts != peer.hosts {
            return Err(Closed::Refused(format!(
                "hosts {there} and {here} were started with different names in --peers"
            )));
        }
    }
    let open = |end: &Identity| end.cluster == 0;
    if own.cluster == peer.cluster || open(own) || open(peer) {
        return Ok(());
    }
    Err(Closed::Refused(format!(
        "host {} belongs to cluster {:x}, but host {} belongs to cluster {:x}",
        peer.host, peer.cluster, own.host, own.cluster
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use cmsl_base::wire::FrameDecoder;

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
    fn hello_round_trips() {
        let identity = identity(7, Role::Status);
        for secret in [None, Some(Secret::of([7; 32]))] {
            let first = first(&hello(&identity, secret.as_ref()));
            let identity = identity.clone();
            let expected = Hello {
                identity,
                secret,
                latest: VERSION_MAX,
            };
            assert_eq!(introduction(&first), Ok(expected));
        }
    }

    #[test]
    fn later_release_is_accepted_until_its_version_is_finalized() {
        let later = |finalized| {
            let identity = Identity {
                finalized,
                ..identity(1, Role::Kernel)
            };
            let mut frame = first(&hello(&identity, None));
            frame.payload.truncate(frame.payload.len() - 2);
            frame.payload.extend((VERSION_MAX + 1).to_le_bytes());
            frame.payload.extend(b"a field of the later release");
            frame
        };
        let (host, client) = (identity(1, Role::Kernel), identity(0, Role::Client));
        assert!(meet(&host, &later(VERSION_MAX)).is_ok());
        assert!(meet(&client, &later(VERSION_MAX + 1)).is_ok());
        let why = meet(&host, &later(VERSION_MAX + 1)).unwrap_err();
        assert!(why.to_string().contains("with the later release"), "{why}");
    }

    #[test]
    fn a_refusal_arrives_with_its_reason() {
        let reply = introduction(&first(&refusal(&"é".repeat(5000))));
        assert!(matches!(reply, Err(Closed::Refused(why)) if why.starts_with("turned away: é")));
    }

    #[test]
    fn kernels_of_different_clusters_are_rejected() {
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
            payload: vec![VERSION_MIN.to_le_bytes()[0], 0, 3],
        };
        assert!(matches!(introduction(&short), Err(Closed::Garbage(_))));
    }
}
