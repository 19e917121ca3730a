//! The connections to kernels that a world provides to a client.

use crate::message::{ToClient, ToKernel};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostInfo, PublicKey, VERSION_MAX};
use cmsl_net::transport::Endpoint;
use std::collections::VecDeque;
use std::task::{Context, Poll};

/// Identifies a link: a connection to one address, which is redialed whenever it breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LinkId(pub u32);

/// An event on a link.
pub enum LinkEvent {
    /// The connection was established.
    Up,
    /// A message from the kernel.
    Message(ToClient),
    /// The connection broke and is being redialed.
    Down,
    /// A connection attempt failed for this reason. Another attempt follows.
    Unreachable(String),
}

/// A host of a Byzantine cluster, as the target of a link.
#[derive(Clone, Debug)]
pub struct Pinned {
    /// HOST:PORT, which is resolved for each attempt.
    pub address: String,
    /// The only key that is accepted from the host.
    pub host: PublicKey,
    /// The key that the client presents.
    pub own: PublicKey,
}

/// The connections of one client.
pub trait Links: Send {
    /// Updates the host list, which determines the keys that connections accept.
    fn update_hosts(&mut self, _hosts: &[HostInfo]) {}

    /// Lets a simulation check an answer that the client of a Byzantine cluster has accepted.
    fn observe_accepted(&mut self, _message: &ToClient) {}
    /// Opens a link to `endpoint`, and keeps it connected until it is hung up.
    fn dial(&mut self, endpoint: Endpoint) -> LinkId;
    /// Like `dial`, for a data connection, which carries only fragments of blobs.
    fn dial_keeper(&mut self, endpoint: Endpoint) -> LinkId {
        self.dial(endpoint)
    }
    /// Like `dial`, for a host that must prove its key.
    fn dial_pinned(&mut self, target: Pinned) -> LinkId;
    /// Allows `send` to keep messages until `release`.
    fn hold(&mut self) {}
    fn release(&mut self) {}
    /// Returns the latest cluster version whose messages both ends of a connected link can read.
    fn version(&self, _id: LinkId) -> u16 {
        VERSION_MAX
    }
    /// Notes that the client expects no response to any message that it has sent.
    fn forget_requests(&mut self) {}
    /// Closes a link.
    fn hang_up(&mut self, id: LinkId);
    /// Sends a message if the link is connected. The session resends lost messages.
    fn send(&mut self, id: LinkId, message: &ToKernel);
    /// Returns the events since the last call.
    fn take(&mut self) -> VecDeque<(LinkId, LinkEvent)>;
    /// Blocks until an event occurs or `deadline` passes.
    fn wait(&mut self, deadline: Option<Time>);
    /// The async form of `wait`: returns `Ready` when there is an event.
    fn poll_wait(&mut self, task: &mut Context<'_>) -> Poll<()>;
}
