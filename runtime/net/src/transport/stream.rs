//! A blocking stream from a program or tool to a kernel. If the kernel is on this machine, it uses
//! the kernel's Unix socket (the *local socket*), and otherwise TCP.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::{Uid, geteuid};

use super::introduce::{Established, introduce};
use super::names::resolve_all;
use super::tls::{Tls, feed, sealed};
use super::{Access, Closed, Endpoint, Identity, Origin, Peer};
use cmsl_base::identity::{ConfiguredHost, PublicKey};
use cmsl_base::wire::{Frame, FrameDecoder};

const READ_BYTES: usize = 64 << 10;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// Lowest user id of regular users. Lower ids are system accounts.
const REGULAR_UID_MIN: u32 = 1000;

pub enum Stream {
    Tcp(TcpStream),
    /// The local socket of a kernel on this machine.
    Local(UnixStream),
}

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Tcp(stream) => stream.as_fd(),
            Self::Local(stream) => stream.as_fd(),
        }
    }
}

impl Stream {
    /// See [`TcpStream::read`].
    pub fn read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Tcp(stream) => (&mut &*stream).read(buffer),
            Self::Local(stream) => (&mut &*stream).read(buffer),
        }
    }

    /// See [`TcpStream::write_all`].
    pub(crate) fn write_all(&self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => (&mut &*stream).write_all(bytes),
            Self::Local(stream) => (&mut &*stream).write_all(bytes),
        }
    }

    /// See [`TcpStream::set_read_timeout`].
    pub(crate) fn set_read_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => stream.set_read_timeout(timeout),
            Self::Local(stream) => stream.set_read_timeout(timeout),
        }
    }
}

/// Connects to the kernel at this endpoint and performs the handshake. A kernel on this machine also
/// provides the key that this process then uses to reach the other hosts.
pub fn dial(
    endpoint: &Endpoint,
    own: &Identity,
    access: &Access,
    timeout: Duration,
) -> Result<(Stream, Established), Closed> {
    if let Some(local) = endpoint.name().and_then(|it| dial_local(it, own, access)) {
        return Ok(local);
    }
    try_addresses(endpoint, timeout, |address| {
        match dial_local(&address.to_string(), own, access) {
            Some(local) if endpoint.expects(&local.1.peer.identity.host) => Ok(local),
            other => dial_tcp(endpoint, address, own, access, timeout).or_else(|e| other.ok_or(e)),
        }
    })
}

/// Connects to a host of a Byzantine cluster at HOST:PORT, and accepts only this key.
pub fn dial_pinned(
    address: &str,
    key: PublicKey,
    own: &Identity,
    access: &Access,
    timeout: Duration,
) -> Result<(Stream, Established), Closed> {
    let endpoint = Endpoint::parse(address);
    try_addresses(&endpoint, timeout, |address| {
        let dialed = dial_tcp(&endpoint, address, own, access, timeout)?;
        match dialed.1.peer.key == Some(key) {
            true => Ok(dialed),
            false => Err(Closed::Refused(
                "another host answers at its address".to_owned(),
            )),
        }
    })
}

/// Calls `attempt` with each address of an endpoint until it reaches the expected host. Failing
/// that, returns any host that answered, because a restore may have given the hosts new names.
fn try_addresses(
    endpoint: &Endpoint,
    timeout: Duration,
    attempt: impl Fn(SocketAddr) -> Result<(Stream, Established), Closed>,
) -> Result<(Stream, Established), Closed> {
    let (mut other, mut why) = (None, Closed::unresolved());
    for address in endpoint.resolve(timeout) {
        match attempt(address) {
            Ok(connected) if endpoint.expects(&connected.1.peer.identity.host) => {
                endpoint.prefer(address.ip());
                return Ok(connected);
            }
            Ok(connected) => other = other.or(Some(connected)),
            Err(error) => why = why.or_later(error),
        }
    }
    other.ok_or(why)
}

/// Connects to the local socket with this name.
///
/// This fails if the kernel has reached its connection limit, or encrypts its connections and runs as
/// another user. A process with a key also checks who owns the socket, because any user could have
/// bound that name.
fn dial_local(name: &str, own: &Identity, access: &Access) -> Option<(Stream, Established)> {
    if access.must_show_key() {
        return None;
    }
    let is_safe = |stream: &UnixStream| !access.is_encrypted() || is_trusted_listener(stream);
    let stream = connect_local(name).ok().filter(is_safe)?;
    let mut met = introduce(&stream, Origin::Dialed, own, access, name).ok()?;
    if let Some(key) = met.key.take() {
        access.take_key(key);
    }
    Some((Stream::Local(stream), met))
}

fn dial_tcp(
    endpoint: &Endpoint,
    address: SocketAddr,
    own: &Identity,
    access: &Access,
    timeout: Duration,
) -> Result<(Stream, Established), Closed> {
    let stream = TcpStream::connect_timeout(&address, timeout).map_err(network)?;
    stream.set_nodelay(true).map_err(network)?;
    let name = access.listed_name(endpoint, address);
    let met = introduce(&stream, Origin::Dialed, own, access, &name)?;
    Ok((Stream::Tcp(stream), met))
}

/// Fetches the private key of a host on this machine, if one of the endpoints is such a host. With
/// that key, this process can connect to all hosts of an encrypted cluster.
pub fn find_key(endpoints: &[Endpoint], own: &Identity, access: &Access) {
    // If all hosts are on this machine, each provides the key when it is dialed.
    let is_loopback = |it: &Endpoint| it.address().is_some_and(|it| it.ip().is_loopback());
    if access.is_encrypted() || endpoints.iter().all(is_loopback) {
        return;
    }
    let key_at = |name: &str| {
        let stream = connect_local(name).ok().filter(is_trusted_listener)?;
        introduce(&stream, Origin::Dialed, own, access, name).ok()
    };
    let mut names = endpoints.iter().filter_map(Endpoint::name);
    let met = names.find_map(key_at).or_else(|| {
        let addresses = resolve_all(endpoints, LOOKUP_TIMEOUT).concat();
        addresses.iter().find_map(|it| key_at(&it.to_string()))
    });
    if let Some(key) = met.and_then(|met| met.key) {
        access.take_key(key);
    }
}

/// A blocking request-response connection to a kernel.
pub struct BlockingConnection {
    stream: Stream,
    decoder: FrameDecoder,
    tls: Option<Arc<Tls>>,
    pub peer: Peer,
    plain: Vec<u8>,
}

impl BlockingConnection {
    /// See [`dial`].
    pub fn open(
        endpoint: &Endpoint,
        own: &Identity,
        access: &Access,
        timeout: Duration,
    ) -> Result<Self, Closed> {
        dial(endpoint, own, access, timeout).map(Self::of)
    }

    /// See [`dial_pinned`].
    pub fn open_pinned(
        host: &ConfiguredHost,
        own: &Identity,
        access: &Access,
        timeout: Duration,
    ) -> Result<Self, Closed> {
        dial_pinned(&host.address, host.key, own, access, timeout).map(Self::of)
    }

    fn of((stream, met): (Stream, Established)) -> Self {
        Self {
            stream,
            decoder: met.decoder,
            tls: met.tls,
            peer: met.peer,
            plain: Vec::new(),
        }
    }

    pub fn send(&self, frame: &[u8]) -> Result<(), Closed> {
        let sent = self.stream.write_all(&sealed(self.tls.as_deref(), frame));
        sent.map_err(network)
    }

    /// Returns the next frame, or an error if none arrives before the deadline.
    pub fn next(&mut self, deadline: Instant) -> Result<Frame, Closed> {
        let mut buffer = vec![0; READ_BYTES];
        loop {
            match self.decoder.next() {
                Ok(Some(frame)) => return Ok(frame),
                Ok(None) => {}
                Err(why) => return Err(Closed::Garbage(why.to_string())),
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(Closed::Network("timed out waiting for a reply".to_owned()));
            }
            self.stream.set_read_timeout(Some(left)).map_err(network)?;
            let count = match self.stream.read(&mut buffer) {
                Ok(0) => return Err(Closed::Peer),
                Ok(count) => count,
                Err(error) if is_no_data_yet(&error) => 0,
                Err(error) => return Err(network(error)),
            };
            let came = buffer.get(..count).unwrap_or_default();
            feed(
                &mut self.decoder,
                self.tls.as_deref(),
                came,
                &mut self.plain,
            )?;
        }
    }
}

fn network(error: io::Error) -> Closed {
    Closed::Network(error.to_string())
}

/// Whether the error only means that no data has arrived yet.
fn is_no_data_yet(error: &io::Error) -> bool {
    use io::ErrorKind::{Interrupted, TimedOut, WouldBlock};
    matches!(error.kind(), Interrupted | TimedOut | WouldBlock)
}

/// Whether a program may trust the listener to be a host. Root also trusts system accounts, because
/// a service often runs under its own user.
fn is_trusted_listener(stream: &UnixStream) -> bool {
    let is_service = |user: Uid| geteuid().is_root() && user.as_raw() < REGULAR_UID_MIN;
    is_trusted(stream) || user_of(stream).is_ok_and(is_service)
}

/// Whether the peer runs as the same user or as root.
pub(super) fn is_trusted(stream: &UnixStream) -> bool {
    user_of(stream).is_ok_and(|user| user.is_root() || user == geteuid())
}

#[cfg(target_os = "linux")]
fn user_of(stream: &UnixStream) -> io::Result<Uid> {
    Ok(rustix::net::sockopt::socket_peercred(stream)?.uid)
}

#[cfg(not(target_os = "linux"))]
fn user_of(_stream: &UnixStream) -> io::Result<Uid> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Returns the name of the local socket that belongs to a TCP address.
#[cfg(target_os = "linux")]
pub(super) fn local_socket_name(address: &str) -> io::Result<std::os::unix::net::SocketAddr> {
    use std::os::linux::net::SocketAddrExt;
    std::os::unix::net::SocketAddr::from_abstract_name(format!("cmsl-kernel-{address}"))
}

/// Connects to the local socket of the kernel at this TCP address. Fails unless that kernel is on
/// this machine.
#[cfg(target_os = "linux")]
pub(super) fn connect_local(address: &str) -> io::Result<UnixStream> {
    use rustix::net::{
        AddressFamily, SocketAddrUnix, SocketFlags, SocketType, connect, socket_with,
    };
    use std::os::linux::net::SocketAddrExt;
    let name = local_socket_name(address)?;
    let name = SocketAddrUnix::new_abstract_name(name.as_abstract_name().unwrap_or_default())?;
    let socket = socket_with(
        AddressFamily::UNIX,
        SocketType::STREAM,
        SocketFlags::CLOEXEC,
        None,
    )?;
    let stream = UnixStream::from(socket);
    // Without a timeout, `connect` blocks for as long as the backlog of a frozen kernel is full.
    stream.set_write_timeout(Some(super::handshake::HANDSHAKE_TIMEOUT))?;
    connect(&stream, &name)?;
    stream.set_write_timeout(None)?;
    Ok(stream)
}

#[cfg(not(target_os = "linux"))]
pub(super) fn connect_local(_address: &str) -> io::Result<UnixStream> {
    Err(io::ErrorKind::Unsupported.into())
}
