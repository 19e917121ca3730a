//! The interface between a session and the protocols whose steps the client performs itself.
//!
//! A stream sends each request to one replica, which does the rest. A *coordinator* talks to several
//! replicas instead, and so has messages, connections and timers of its own. The session passes each
//! event to all coordinators before its streams.

use super::local_reads::Queued;
use super::stream::StreamKey;
use super::{Outgoing, Session};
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

type Out = Vec<Outgoing>;

/// The event handlers of one coordinator, whose state is a field of [`Session`].
pub(super) struct Coordinator {
    /// Takes over a call, or returns it.
    pub take: fn(&mut Session, Offered, Time, &mut Out) -> Option<Offered>,
    /// Handles a message from a host, or returns it.
    pub handle: fn(&mut Session, HostId, ToClient, Time, &mut Out) -> Option<ToClient>,
    /// Notes that a stream has received the reply to a call other than the constructor.
    pub answered: fn(&mut Session, ServerId),
    /// Adds the hosts to which it needs connections.
    pub targets: fn(&Session, &mut BTreeSet<HostId>),
    pub connected: fn(&mut Session, HostId, Time, &mut Out),
    pub disconnected: fn(&mut Session, HostId, Time),
    /// Returns the time of its next `tick`, or `None` if it is idle.
    pub due: fn(&Session) -> Option<Time>,
    pub tick: fn(&mut Session, Time, &mut Out),
    /// Excludes a pause of the program from the time that counts toward timeouts.
    pub extend_timeouts: fn(&mut Session, Duration, Time),
    /// Whether it has calls that would not take effect if the program stopped driving the session.
    pub has_unfinished: fn(&Session) -> bool,
    /// Fails its calls to a server, because the caller's timeout of this length has expired.
    pub give_up: fn(&mut Session, ServerId, Duration, Time),
    /// Fails its calls to a deleted server, and forgets the server.
    pub deleted: fn(&mut Session, ServerId),
}

impl Coordinator {
    /// Ignores every event.
    pub const PASSIVE: Self = Self {
        take: |_, call, _, _| Some(call),
        handle: |_, _, message, _, _| Some(message),
        answered: |_, _| {},
        targets: |_, _| {},
        connected: |_, _, _, _| {},
        disconnected: |_, _, _| {},
        due: |_| None,
        tick: |_, _, _| {},
        extend_timeouts: |_, _, _| {},
        has_unfinished: |_| false,
        give_up: |_, _, _, _| {},
        deleted: |_, _| {},
    };
}
