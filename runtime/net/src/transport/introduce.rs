//! Runs the handshake at the start of a connection: TLS if it is encrypted, then the exchange of
//! identities.
//!
//! `HandshakeState` is a state machine without I/O. `introduce` drives it on a blocking stream.
//! Programs and tools use `introduce`, and so does the kernel on its *local socket*, the Unix
//! socket for programs on the same machine.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::handshake::{self, FIRST_FRAME_BYTES_MAX, HANDSHAKE_TIMEOUT, Hello, Identity};
use super::tls::{FIRST_BYTE, RECORDS, Tls};
use super::{Access, Closed, Origin, Peer, Rights, Role};
use cmsl_base::identity::{Secret, VERSION_MAX};
use cmsl_base::wire::{FRAME_BYTES_MAX, FrameDecoder};

/// Read buffer size, which is enough for any one step of the handshake.
pub(super) const READ_BYTES: usize = 4 << 10;

/// The result of a successful handshake.
#[derive(Debug)]
pub struct Established {
    pub peer: Peer,
    /// Holds any bytes that the peer sent right after the handshake.
    pub decoder: FrameDecoder,
    /// The TLS state, if the connection is encrypted.
    pub tls: Option<Arc<Tls>>,
    /// The key that a host gives to a local program of the same user.
    pub(crate) key: Option<Secret>,
}

/// The kind of socket that connects the two ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SocketKind {
    /// TCP, possibly to this machine.
    Network,
    /// The local socket. A host that has a key accepts only programs of the same user or root on
    /// it.
    Local,
}

/// One end's handshake state. It takes received bytes and returns the bytes to send.
pub(super) struct HandshakeState<'a> {
    own: &'a Identity,
    access: &'a Access,
    origin: Origin,
    way: SocketKind,
    address: String,
    decoder: FrameDecoder,
    tls: Option<Tls>,
    has_begun: bool,
}

impl<'a> HandshakeState<'a> {
    /// Starts a handshake, and returns it with the first bytes to send.
    pub(super) fn begin(
        own: &'a Identity,
        access: &'a Access,
        origin: Origin,
        way: SocketKind,
        address: &str,
    ) -> Result<(Self, Vec<u8>), Closed> {
        let mut new = Self {
            own,
            access,
            origin,
            way,
            address: address.to_owned(),
            decoder: FrameDecoder::new(FIRST_FRAME_BYTES_MAX),
            tls: None,
            has_begun: false,
        };
        if origin == Origin::Accepted {
            return Ok((new, Vec::new()));
        }
        if way == SocketKind::Network {
            new.tls = access.dial(address)?;
        }
        // A joining host sends its invitation, a single-use secret, only over TLS. TLS holds these
        // bytes back until the peer has presented an authorized key.
        let invitation = access.invitation().filter(|_| new.tls.is_some());
        let hello = handshake::hello(own, invitation);
        let first = new.seal(&hello);
        Ok((new, first))
    }

    fn seal(&self, plain: &[u8]) -> Vec<u8> {
        match &self.tls {
            Some(tls) => tls.seal(plain),
            None => plain.to_vec(),
        }
    }

    /// Processes received bytes. Returns the bytes to send, and the outcome if the handshake has
    /// finished.
    pub(super) fn take(&mut self, came: &[u8]) -> (Vec<u8>, Option<Result<Established, Closed>>) {
        match self.try_take(came) {
            Ok(None) => (self.seal(&[]), None),
            Ok(Some(met)) => {
                let answer = match self.origin {
                    Origin::Accepted => handshake::hello(self.own, self.given().as_ref()),
                    Origin::Dialed => Vec::new(),
                };
                let answer = match &met.tls {
                    Some(tls) => tls.seal(&answer),
                    None => answer,
                };
                (answer, Some(Ok(met)))
            }
            Err(why) => {
                let is_plain = self.way == SocketKind::Network && self.tls.is_none();
                if self.origin == Origin::Dialed && is_plain {
                    self.access.was_refused(&self.address);
                }
                // Send the reason, in case the peer is still reading.
                let said = match &why {
                    Closed::Refused(_) => handshake::refusal(&why.to_string()),
                    _ => Vec::new(),
                };
                (self.seal(&said), Some(Err(why)))
            }
        }
    }

    /// Returns the key that a local program of the same user needs to reach the other hosts.
    fn given(&self) -> Option<Secret> {
        self.access.own().filter(|_| self.way == SocketKind::Local)
    }

    /// Returns the error for an unencrypted response to a TLS handshake. The response is used only
    /// to explain the failure.
    fn refused_plainly(&mut self, came: &[u8]) -> Closed {
        self.decoder.feed(came);
        let first = self.decoder.next().ok().flatten();
        match first.map(|first| handshake::meet(self.own, &first)) {
            Some(Err(why)) => why,
            Some(Ok(_)) | None => {
                Closed::Refused("the remote host does not use encryption".to_owned())
            }
        }
    }

    fn try_take(&mut self, came: &[u8]) -> Result<Option<Established>, Closed> {
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        if is_first && self.origin == Origin::Accepted && came.first() == Some(&FIRST_BYTE) {
            self.tls = Some(self.access.accept()?);
        }
        let is_encrypted = came.first().is_some_and(|byte| RECORDS.contains(byte));
        if is_first && self.origin == Origin::Dialed && self.tls.is_some() && !is_encrypted {
            return Err(self.refused_plainly(came));
        }
        let is_stranger = self.tls.is_none() && self.way == SocketKind::Network;
        if self.origin == Origin::Accepted && is_stranger {
            // Check before revealing anything about this cluster.
            self.access.admit_plain()?;
        }
        match &self.tls {
            Some(tls) => {
                let mut plain = Vec::new();
                tls.open(came, &mut plain)?;
                self.decoder.feed(&plain);
            }
            None => self.decoder.feed(came),
        }
        let first = self.decoder.next();
        let Some(first) = first.map_err(|why| Closed::Garbage(why.to_string()))? else {
            return Ok(None);
        };
        let Hello {
            identity,
            secret,
            latest,
        } = handshake::meet(self.own, &first)?;
        self.access.check_cluster(&identity)?;
        let key = self.tls.as_ref().and_then(Tls::peer);
        // A client that dials checks the key itself, because it knows which host it wants.
        if self.own.role == Role::Kernel {
            self.access.check_pin(&identity, key)?;
        }
        let rights = match (self.origin, self.way) {
            (Origin::Accepted, SocketKind::Network) => {
                self.access.admit(&identity, key, secret.as_ref())?
            }
            (Origin::Dialed, _) | (_, SocketKind::Local) => Rights::All,
        };
        let mut decoder =
            std::mem::replace(&mut self.decoder, FrameDecoder::new(FIRST_FRAME_BYTES_MAX));
        decoder.limit(FRAME_BYTES_MAX);
        Ok(Some(Established {
            peer: Peer {
                identity,
                address: std::mem::take(&mut self.address),
                origin: self.origin,
                key,
                is_near: self.way == SocketKind::Local,
                rights,
                version: latest.min(VERSION_MAX),
            },
            decoder,
            tls: self.tls.take().map(Arc::new),
            key: secret.filter(|_| self.origin == Origin::Dialed),
        }))
    }
}

/// A stream that supports read timeouts.
pub(crate) trait Timed {
    const WAY: SocketKind;

    /// See [`TcpStream::set_read_timeout`].
    fn set_read_timeout(&self, timeout: Option<Duration>) -> io::Result<()>;
}

impl Timed for TcpStream {
    const WAY: SocketKind = SocketKind::Network;

    fn set_read_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        self.set_read_timeout(timeout)
    }
}

impl Timed for UnixStream {
    const WAY: SocketKind = SocketKind::Local;

    fn set_read_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        self.set_read_timeout(timeout)
    }
}

/// Performs the handshake on the current thread. Afterwards the stream has no read timeout.
pub(crate) fn introduce<S: Timed>(
    stream: &S,
    origin: Origin,
    own: &Identity,
    access: &Access,
    address: &str,
) -> Result<Established, Closed>
where
    for<'a> &'a S: Read + Write,
{
    let network = |error: io::Error| Closed::Network(error.to_string());
    let deadline = Instant::now() + HANDSHAKE_TIMEOUT;
    let late = || Closed::Garbage("the handshake timed out".to_owned());
    let (mut introducing, first) = HandshakeState::begin(own, access, origin, S::WAY, address)?;
    let (mut reader, mut writer) = (stream, stream);
    writer.write_all(&first).map_err(network)?;
    let mut buffer = [0; READ_BYTES];
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(late());
        }
        stream.set_read_timeout(Some(left)).map_err(network)?;
        let count = match reader.read(&mut buffer) {
            Ok(0) => return Err(Closed::Peer),
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Err(late()),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(network(error)),
        };
        let (answer, end) = introducing.take(buffer.get(..count).unwrap_or_default());
        let sent = writer.write_all(&answer);
        match end {
            None => sent.map_err(network)?,
            Some(Ok(met)) => {
                sent.map_err(network)?;
                stream.set_read_timeout(None).map_err(network)?;
                return Ok(met);
            }
            // A failure to send the refusal is ignored.
            Some(Err(why)) => return Err(why),
        }
    }
}
