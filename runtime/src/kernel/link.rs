//! A blocking connection from an operator's command to one host.

use crate::identity::{HostId, HostInfo};
use crate::message::{FROM_CLIENT, TO_CLIENT, ToClient, ToKernel};
use crate::transport::{Access, BlockingConnection, Closed, Identity, Listed, Role};
use crate::wire::{Wire, WireError, frame_with};
use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Timeout for connecting.
const CONNECT: Duration = Duration::from_secs(2);
/// Timeout for a response that the host can produce immediately.
pub(super) const ANSWER: Duration = Duration::from_secs(10);

/// The reason why a host did not answer a command.
#[derive(Debug)]
pub enum LinkError {
    NoAddress,
    Connect(SocketAddr, Closed),
    /// The connection broke or timed out.
    Lost(Closed),
    NotAKernel,
    Malformed(WireError),
}

impl fmt::Display for LinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAddress => f.write_str("no address was given"),
            Self::Connect(address, why) => write!(f, "{address}: {why}"),
            Self::Lost(why) => why.fmt(f),
            Self::NotAKernel => f.write_str("the remote process is not a CMSL kernel"),
            Self::Malformed(why) => why.fmt(f),
        }
    }
}

impl std::error::Error for LinkError {}

/// A connection to a host.
pub(super) struct Link(BlockingConnection);

impl Link {
    /// Connects to a host as the command `name`.
    pub(super) fn open(
        address: SocketAddr,
        access: &Access,
        name: &str,
    ) -> Result<Self, LinkError> {
        let identity = Identity::outside(Role::Status, name);
        let talk = BlockingConnection::open(address, &identity, access, CONNECT);
        talk.map(Self)
            .map_err(|why| LinkError::Connect(address, why))
    }

    /// Connects to the first of these addresses that answers. Returns that host's id and the hosts
    /// that it knows, whose keys `access` accepts from then on.
    pub(super) fn first(
        addresses: &[SocketAddr],
        access: &Access,
        name: &str,
    ) -> Result<(Self, HostId, Vec<HostInfo>), LinkError> {
        let mut why = LinkError::NoAddress;
        for address in addresses {
            let greeted = Self::open(*address, access, name).and_then(|mut link| {
                let (me, hosts) = link.wait(ANSWER, |message| match message {
                    ToClient::Hosts { me, hosts, .. } => Some((me, hosts)),
                    _ => None,
                })?;
                access.list(Listed::of(&hosts));
                Ok((link, me, hosts))
            });
            match greeted {
                Ok(greeted) => return Ok(greeted),
                Err(error) => why = error,
            }
        }
        Err(why)
    }

    /// The id of the host's cluster.
    pub(super) fn cluster(&self) -> u128 {
        self.0.peer.identity.cluster
    }

    /// Sends a request, and waits for the first message that `pick` accepts.
    pub(super) fn ask<T>(
        &mut self,
        question: &ToKernel,
        timeout: Duration,
        pick: impl Fn(ToClient) -> Option<T>,
    ) -> Result<T, LinkError> {
        let frame = frame_with(FROM_CLIENT, |to| question.write(to));
        let frame = frame.map_err(LinkError::Malformed)?;
        self.0.send(&frame).map_err(LinkError::Lost)?;
        self.wait(timeout, pick)
    }

    fn wait<T>(
        &mut self,
        timeout: Duration,
        pick: impl Fn(ToClient) -> Option<T>,
    ) -> Result<T, LinkError> {
        let deadline = Instant::now() + timeout;
        loop {
            let frame = self.0.next(deadline).map_err(LinkError::Lost)?;
            if frame.kind != TO_CLIENT {
                return Err(LinkError::NotAKernel);
            }
            let message = ToClient::from_bytes(&frame.payload).map_err(LinkError::Malformed)?;
            if let Some(answer) = pick(message) {
                return Ok(answer);
            }
        }
    }
}
