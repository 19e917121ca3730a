//! A blocking connection from an operator's command to one host.

mod simulated;

pub(crate) use simulated::simulated_status;

use cmsl_base::identity::{ConfiguredHost, HostId, HostInfo};
use cmsl_base::wire::{Wire, WireError, frame_with};
use cmsl_client::message::{FROM_CLIENT, TO_CLIENT, ToClient, ToKernel};
use cmsl_client::world::{self, Pinned};
use cmsl_net::transport::{Access, BlockingConnection, Closed, Endpoint, Identity, Listed, Role};
use simulated::Simulated;
use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Timeout for connecting.
const CONNECT: Duration = Duration::from_secs(2);
/// Timeout for a response that the host can produce immediately.
pub(crate) const ANSWER: Duration = Duration::from_secs(10);

/// The reason why a host did not answer a command.
#[derive(Debug)]
pub enum LinkError {
    NoAddress,
    Connect(Endpoint, Closed),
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
pub(crate) enum Link {
    Socket(Box<BlockingConnection>),
    Simulated(Simulated),
}

impl Link {
    /// Connects to a host as the command `name`.
    pub(crate) fn open(endpoint: Endpoint, access: &Access, name: &str) -> Result<Self, LinkError> {
        let link = match world::here() {
            Some(world) => {
                Simulated::open(world, |links| links.dial(endpoint.clone()), name, CONNECT)
                    .map(Self::Simulated)
            }
            None => {
                let identity = Identity::outside(Role::Status, name);
                let talk = BlockingConnection::open(&endpoint, &identity, access, CONNECT);
                talk.map(Box::new).map(Self::Socket)
            }
        };
        link.map_err(|why| LinkError::Connect(endpoint, why))
    }

    /// Like `open`, for a host of a Byzantine cluster, which must prove its key.
    pub(crate) fn open_pinned(
        host: &ConfiguredHost,
        access: &Access,
        name: &str,
    ) -> Result<Self, LinkError> {
        let link = match world::here().zip(access.own()) {
            Some((world, own)) => {
                let target = Pinned {
                    address: host.address.clone(),
                    host: host.key,
                    own: own.public(),
                };
                Simulated::open(world, |links| links.dial_pinned(target), name, CONNECT)
                    .map(Self::Simulated)
            }
            None => {
                let identity = Identity::outside(Role::Status, name);
                let talk = BlockingConnection::open_pinned(host, &identity, access, CONNECT);
                talk.map(Box::new).map(Self::Socket)
            }
        };
        link.map_err(LinkError::Lost)
    }

    /// Connects to a host that `status` lists, in either kind of cluster.
    pub(crate) fn to_host(host: &HostInfo, access: &Access, name: &str) -> Result<Self, LinkError> {
        match access.configuration() {
            Some(signed) => {
                let host = signed
                    .configuration
                    .host(host.id)
                    .ok_or(LinkError::NoAddress)?;
                Self::open_pinned(host, access, name)
            }
            None => Self::open(host.into(), access, name),
        }
    }

    /// Connects to the first of these addresses that answers. Returns that host's id and the hosts
    /// that it knows, whose keys `access` accepts from then on.
    pub(crate) fn first(
        addresses: &[SocketAddr],
        access: &Access,
        name: &str,
    ) -> Result<(Self, HostId, Vec<HostInfo>), LinkError> {
        let mut why = LinkError::NoAddress;
        for endpoint in access.endpoints(addresses) {
            let greeted = Self::open(endpoint, access, name).and_then(|mut link| {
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

    /// The id of the host's cluster. It is 0 in a simulation, whose connections have no handshake.
    pub(crate) fn cluster(&self) -> u128 {
        match self {
            Self::Socket(talk) => talk.peer.identity.cluster,
            Self::Simulated(_) => 0,
        }
    }

    /// Sends a request, and waits for the first message that `pick` accepts.
    pub(crate) fn ask<T>(
        &mut self,
        question: &ToKernel,
        timeout: Duration,
        pick: impl Fn(ToClient) -> Option<T>,
    ) -> Result<T, LinkError> {
        self.send(question)?;
        self.wait(timeout, pick)
    }

    pub(crate) fn send(&mut self, question: &ToKernel) -> Result<(), LinkError> {
        match self {
            Self::Socket(talk) => {
                let frame = frame_with(FROM_CLIENT, |to| question.write(to));
                let frame = frame.map_err(LinkError::Malformed)?;
                talk.send(&frame).map_err(LinkError::Lost)?;
            }
            Self::Simulated(link) => link.send(question),
        }
        Ok(())
    }

    /// Waits for the first message that `pick` accepts.
    pub(crate) fn wait<T>(
        &mut self,
        timeout: Duration,
        pick: impl Fn(ToClient) -> Option<T>,
    ) -> Result<T, LinkError> {
        let talk = match self {
            Self::Socket(talk) => talk,
            Self::Simulated(link) => return link.wait(timeout, pick).map_err(LinkError::Lost),
        };
        let deadline = Instant::now() + timeout;
        loop {
            let frame = talk.next(deadline).map_err(LinkError::Lost)?;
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
