//! A client without a network, for a method that is executed again from its recorded values alone.

use super::{Client, LinkEvent, LinkId, Links};
use crate::message::ToKernel;
use crate::world::{self, Clock, Pinned};
use cmsl_base::clock::Time;
use cmsl_base::identity::Caller;
use cmsl_net::transport::{Access, Endpoint};
use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

/// Links that never connect.
struct Unplugged;

impl Client {
    /// `access` only tells whether the cluster is Byzantine, which changes the values that a method records.
    pub(super) fn offline(access: &Arc<Access>) -> Self {
        let (id, access) = (Caller::Program.session(0, 0), Arc::clone(access));
        let mut client = Self::unconnected(id, Box::new(Unplugged), Clock::here(), access);
        client.session.set_hosts(client.home, [client.home].into());
        client
    }
}

impl Links for Unplugged {
    fn dial(&mut self, _: Endpoint) -> LinkId {
        LinkId(0)
    }

    fn dial_pinned(&mut self, _: Pinned) -> LinkId {
        LinkId(0)
    }

    fn hang_up(&mut self, _: LinkId) {}

    fn send(&mut self, _: LinkId, _: &ToKernel) {}

    fn take(&mut self) -> VecDeque<(LinkId, LinkEvent)> {
        VecDeque::new()
    }

    fn wait(&mut self, _: Option<Time>) {
        world::sleep(Duration::from_millis(1));
    }

    fn poll_wait(&mut self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Pending
    }
}
