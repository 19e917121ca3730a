//! The interface between a session and the protocols whose steps the client performs itself.
//!
//! A stream sends each request to one replica, which does the rest. A *coordinator* talks to several
//! replicas instead, and so has messages, connections and timers of its own. The session passes each
//! event to all coordinators before its streams.

use super::local_reads::Queued;
use super::stream::StreamKey;
use super::{Common, LocalReads, Orderings, Outgoing, Registers, Turns};
use crate::client::Ticket;
use crate::message::ToClient;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, ServerId};
use std::collections::BTreeSet;
use std::time::Duration;

/// A call on its way into a stream.
pub(super) struct Offered {
    pub key: StreamKey,
    /// If a journal has numbered the call: its sequence number, and the one up to which the journal
    /// has all replies.
    pub number: Option<(u64, u64)>,
    pub queued: Queued,
}

/// The client's side of one protocol.
pub(super) trait Coordinator {
    /// Takes over a call, or returns it.
    fn take(
        &mut self,
        _: &mut Common,
        call: Offered,
        _: Time,
        _: &mut Vec<Outgoing>,
    ) -> Option<Offered> {
        Some(call)
    }

    /// Handles a message from a host, or returns it.
    fn handle(
        &mut self,
        _: &mut Common,
        _: HostId,
        message: ToClient,
        _: Time,
        _: &mut Vec<Outgoing>,
    ) -> Option<ToClient> {
        Some(message)
    }

    /// Notes that a stream has received the reply to a call other than the constructor.
    fn answered(&mut self, _: &mut Common, _: ServerId) {}

    /// Adds the hosts to which it needs connections.
    fn targets(&self, _: &Common, _: &mut BTreeSet<HostId>) {}

    fn connected(&mut self, _: &mut Common, _: HostId, _: Time, _: &mut Vec<Outgoing>) {}

    fn disconnected(&mut self, _: &mut Common, _: HostId, _: Time) {}

    /// Returns the time of its next `tick`, or `None` if it is idle.
    fn due(&self, common: &Common) -> Option<Time>;

    fn tick(&mut self, common: &mut Common, now: Time, out: &mut Vec<Outgoing>);

    /// Excludes a pause of the program from the time that counts toward timeouts.
    fn extend_timeouts(&mut self, pause: Duration, now: Time);

    /// Whether it has calls that would not take effect if the program stopped driving the session.
    fn has_unfinished(&self, common: &Common) -> bool;

    /// Fails its calls to a server, because the caller's timeout of this length has expired.
    fn give_up(&mut self, _: &mut Common, _: ServerId, _: Duration, _: Time) {}

    /// Fails its calls to a deleted server, and forgets the server.
    fn deleted(&mut self, common: &mut Common, server: ServerId);

    /// Adds the tickets of the calls that it has taken over.
    fn tickets(&self, _: &mut Vec<Ticket>) {}
}

/// The coordinators of a session, in the order in which they receive events.
#[derive(Default)]
pub(super) struct Coordinators {
    local: LocalReads,
    registers: Registers,
    pub turns: Turns,
    pub orderings: Orderings,
}

impl Coordinators {
    pub fn all(&self) -> impl Iterator<Item = &dyn Coordinator> {
        let all: [&dyn Coordinator; 4] =
            [&self.local, &self.registers, &self.turns, &self.orderings];
        all.into_iter()
    }

    pub fn all_mut(&mut self) -> impl Iterator<Item = &mut dyn Coordinator> {
        let all: [&mut dyn Coordinator; 4] = [
            &mut self.local,
            &mut self.registers,
            &mut self.turns,
            &mut self.orderings,
        ];
        all.into_iter()
    }
}
