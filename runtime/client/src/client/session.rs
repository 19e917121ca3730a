//! A client's session: tracks the requests in flight, routes them and retries them.
//!
//! This is a state machine without sockets or a clock. The requests to one server form a *stream*.
//! A stream numbers its requests from 1 without gaps and sends them in order. After switching hosts
//! it resends its pending requests, and the server deduplicates them by number.
//!
//! Reads are numbered outside that sequence. To preserve program order, a read bypasses the
//! sequence only while no sequenced request is unanswered, and sequenced requests are held back
//! while reads are unanswered. The reads of a server with `reads any` bypass the stream altogether.
//!
//! A server counts as unavailable only when no replica that can serve it has responded for the
//! configured time and every host has been tried.
//!
//! A *nested call* is one that a server's method makes. It gets its session id and sequence number
//! from that server's journal. To *settle* a call with an unknown outcome, the client sends a no-op
//! under the call's number. A *probe* asks a host whether it is still working on a request.

mod answers;
mod backoff;
mod common;
mod coordinator;
mod direct;
mod failure;
mod lanes;
mod local_reads;
mod patience;
mod pending;
mod register;
mod stream;
#[cfg(test)]
mod tests;
mod tickets;
mod turns;
mod voting;
mod waits;

use crate::client::nested::Completed;
use crate::client::{CallError, Ticket};
use crate::message::{ServerRequest, ToKernel};
use backoff::Orderings;
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, HostInfo, ServerId, random_bits_of};
use cmsl_base::sorted::SortedMap;
use common::Common;
use coordinator::{Coordinator, Coordinators, Offered};
use failure::{failed, name_of};
pub use lanes::{Lanes, Loan};
use local_reads::{LocalReads, Queued};
pub(super) use register::Continuation;
use register::Registers;
use std::collections::BTreeSet;
use std::time::Duration;
use stream::{Numbering, Origin, Stream, StreamKey};
use turns::Turns;
pub use waits::Place;

/// Time without a response after which the client probes its target.
const PROBE: Duration = Duration::from_millis(200);
/// Time without a response to a probe after which the client tries another host.
const TIMEOUT: Duration = Duration::from_millis(400);

/// Idle streams stay in `Session::busy` while it has at most this many, because most are used again soon.
const BUSY_KEPT: usize = 4;

/// The kind of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The constructor call, which a new server also sends to itself.
    Construction,
    /// A call that may modify the state.
    Change,
    /// A read-only call.
    Read,
    /// A read-only call that must see the latest state, even under `reads any`.
    LatestRead,
}

/// The identity that a journal assigns to a nested call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Numbered {
    pub session: u128,
    pub sequence: u64,
    /// The server may discard the replies up to this sequence number.
    pub acknowledged: u64,
    /// Whether an earlier leader or another replica may have sent the call.
    pub is_shared: bool,
}

/// A message and its destination.
pub(super) type Outgoing = (HostId, ToKernel);

pub(super) struct Session {
    pub(super) common: Common,
    coordinators: Coordinators,
    driven: Time,
    /// Number of ticks until the invariants are next checked.
    unchecked: usize,
    /// For each server that has rejected the session of a nested call as expired: that session, and
    /// the generation that the server accepts.
    pub(super) expired: SortedMap<ServerId, (u128, u64)>,
    pub(super) completed: Completed,
}

impl Session {
    pub(super) fn new(id: u128, unavailable_after: Duration, now: Time) -> Self {
        Self {
            common: Common::new(id, unavailable_after),
            coordinators: Coordinators::default(),
            driven: now,
            unchecked: 0,
            expired: SortedMap::new(),
            completed: Completed::default(),
        }
    }

    /// Takes over the outcomes that an earlier session has received, so that its tickets stay valid.
    pub(super) fn inherit(&mut self, earlier: Session) {
        self.common.tickets.inherit(earlier.common.tickets);
        self.common.deleted = earlier.common.deleted;
        (self.completed, self.expired) = (earlier.completed, earlier.expired);
    }

    pub(super) fn id(&self) -> u128 {
        self.common.id
    }

    /// Sets the ids of all hosts, and the home host, which new streams try first.
    pub(super) fn set_hosts(&mut self, home: HostId, hosts: Vec<HostId>) {
        self.common.home = home;
        self.common.hosts = hosts;
    }

    /// Updates the host information that error messages use.
    pub(super) fn update_hosts(&mut self, hosts: &[HostInfo]) {
        self.common.known = hosts.to_vec();
    }

    pub(super) fn generation(&self) -> u64 {
        self.common.generation
    }

    pub(super) fn is_connected(&self) -> bool {
        !self.common.connected.is_empty()
    }

    /// Raises the minimum generation for new streams.
    pub(super) fn advance_to(&mut self, generation: u64) {
        // A server accepts only generations near its own from the holder of a grant.
        if self.common.grants.is_none() {
            self.common.generation = self.common.generation.max(generation);
        }
    }

    /// Queues a call.
    pub(super) fn invoke(
        &mut self,
        server: ServerId,
        kind: Kind,
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let (numbers, origin) = match kind {
            Kind::Construction => (Numbering::Construction, Origin::Shared),
            Kind::Change | Kind::Read | Kind::LatestRead => (Numbering::Own, Origin::Own),
        };
        let queued = self.ticketed(kind, call);
        self.queue(
            StreamKey { server, numbers },
            origin,
            None,
            queued,
            now,
            out,
        )
    }

    /// Queues a nested call.
    pub(super) fn invoke_as(
        &mut self,
        server: ServerId,
        numbered: Numbered,
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let numbers = Numbering::Journal(numbered.session);
        let key = StreamKey { server, numbers };
        if !self.common.streams.contains_key(&key) {
            // Keep the streams of earlier sessions until their requests are answered.
            let is_replaced = |old: &StreamKey| {
                matches!(old.numbers, Numbering::Journal(session)
                if old.server == server || random_bits_of(session) != random_bits_of(numbered.session))
            };
            self.common
                .streams
                .retain(|old, stream| !is_replaced(old) || !stream.is_idle());
        }
        let origin = if numbered.is_shared {
            Origin::Shared
        } else {
            Origin::Own
        };
        let number = Some((numbered.sequence, numbered.acknowledged));
        let queued = self.ticketed(Kind::Change, call);
        self.queue(key, origin, number, queued, now, out)
    }

    /// Queues a no-op under the session and sequence number of a call with an unknown outcome.
    pub(super) fn settle(
        &mut self,
        ServerRequest { server, id }: ServerRequest,
        acknowledged: u64,
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let (numbers, number) = (Numbering::Of(id.session), (id.sequence, acknowledged));
        let key = StreamKey { server, numbers };
        let queued = self.ticketed(Kind::Change, call);
        self.queue(key, Origin::Shared, Some(number), queued, now, out)
    }

    /// Drops the idle streams that were opened for settling.
    pub(super) fn end_settling(&mut self) {
        let is_needed = |key: &StreamKey, stream: &Stream| {
            !matches!(key.numbers, Numbering::Of(_)) || !stream.is_idle()
        };
        self.common
            .streams
            .retain(|key, stream| is_needed(key, stream));
    }

    /// Gives a call a ticket.
    fn ticketed(&mut self, kind: Kind, call: Vec<u8>) -> Queued {
        let ticket = self.common.tickets.open();
        Queued { ticket, kind, call }
    }

    /// Passes a call to the coordinator that takes it, or else to its stream.
    fn queue(
        &mut self,
        key: StreamKey,
        origin: Origin,
        number: Option<(u64, u64)>,
        queued: Queued,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let ticket = queued.ticket;
        let offered = Offered {
            key,
            number,
            queued,
        };
        let offer = |call, to: &mut dyn Coordinator| to.take(&mut self.common, call, now, out);
        if let Some(call) = self.coordinators.all_mut().try_fold(offered, offer) {
            self.common
                .push_to_stream(key, origin, number, call.queued, now, out);
        }
        ticket
    }

    /// Marks servers as deleted, and fails their pending requests.
    pub(super) fn deleted(&mut self, servers: &[ServerId]) {
        for server in servers {
            self.common.deleted.insert(*server);
            // The bookmark stays, because other sessions of the program may still read the server.
            for coordinator in self.coordinators.all_mut() {
                coordinator.deleted(&mut self.common, *server);
            }
            self.common.fail_deleted(*server);
        }
    }

    /// Returns the disconnected hosts for which requests are waiting, or which could answer local
    /// reads.
    pub(super) fn wanted(&self) -> BTreeSet<HostId> {
        let busy = self.all_busy_streams();
        let is_missing = |target: &HostId| !self.common.connected.contains(target);
        let mut wanted = BTreeSet::new();
        wanted.extend(busy.map(Stream::target).filter(is_missing));
        for coordinator in self.coordinators.all() {
            coordinator.targets(&self.common, &mut wanted);
        }
        if !wanted.is_empty() {
            wanted.retain(is_missing);
        }
        wanted
    }

    /// Handles a new connection by sending the requests that wait for it.
    pub(super) fn connected(&mut self, host: HostId, now: Time, out: &mut Vec<Outgoing>) {
        self.common.connected.insert(host);
        for coordinator in self.coordinators.all_mut() {
            coordinator.connected(&mut self.common, host, now, out);
        }
        for (key, stream) in &mut self.common.streams {
            if stream.target() == host {
                stream.send_all(key.server, now, out);
            }
        }
    }

    /// Handles a lost or failed connection by moving its streams to other hosts.
    pub(super) fn disconnected(&mut self, host: HostId, now: Time) {
        self.common.connected.remove(&host);
        for coordinator in self.coordinators.all_mut() {
            coordinator.disconnected(&mut self.common, host, now);
        }
        for stream in self.common.streams.values_mut() {
            if stream.target() == host && !stream.is_idle() {
                stream.switch_host(&self.common.hosts, now);
            }
        }
    }

    /// Sends the requests that were held back by unanswered reads or by the stream's limit on
    /// requests in flight.
    fn send_held(&mut self, key: StreamKey, now: Time, out: &mut Vec<Outgoing>) {
        let Some(stream) = self.common.streams.get_mut(&key) else {
            return;
        };
        let released = stream.release();
        if stream.retry_at.is_some() || !self.common.connected.contains(&stream.target()) {
            return;
        }
        if released {
            stream.send_all(key.server, now, out);
        } else {
            stream.send_more(key.server, out);
        }
    }

    /// Handles expired timers: retries, probes, switches hosts or fails requests.
    pub(super) fn tick(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        if cfg!(test) || crate::world::is_simulated() {
            self.assert_invariants();
        }
        self.resume(now);
        for coordinator in self.coordinators.all_mut() {
            coordinator.tick(&mut self.common, now, out);
        }
        let mut given_up = Vec::new();
        let is_busy =
            |key: &StreamKey| self.common.streams.get(key).is_some_and(|it| !it.is_idle());
        if self.common.busy.len() > BUSY_KEPT {
            self.common.busy.retain(is_busy);
        }
        for key in &self.common.busy {
            let Some(stream) = self.common.streams.get_mut(key).filter(|it| !it.is_idle()) else {
                continue;
            };
            let is_overdue = now.since(stream.alive) > self.common.unavailable_after;
            if is_overdue && !stream.try_another(&self.common.hosts, now) {
                let reason = stream.explain_silence(&self.common.known);
                let all = stream.fail_all(self.common.generation).into_iter();
                given_up.extend(all.map(|given_up| (given_up, key.server, reason.clone())));
            } else if stream.retry_at.is_some_and(|at| at <= now) {
                stream.retry_at = None;
                if self.common.connected.contains(&stream.target()) {
                    stream.send_all(key.server, now, out);
                }
            } else if stream.retry_at.is_none() {
                if now.since(stream.last_activity) > TIMEOUT + PROBE {
                    stream.switch_host(&self.common.hosts, now);
                } else if now.since(stream.last_activity) > PROBE
                    && !std::mem::replace(&mut stream.probed, true)
                    && self.common.connected.contains(&stream.target())
                    && let Some(message) = stream.probe(key.server)
                {
                    out.push((stream.target(), message));
                }
            }
        }
        let seconds = self.common.unavailable_after.as_secs_f64();
        for (given_up, server, reason) in given_up {
            let name = name_of(server);
            let why = format!("{name} has been unavailable for more than {seconds} s: {reason}");
            self.common
                .tickets
                .answer(given_up.ticket, Err(failed(server, given_up, why)));
        }
    }

    /// Only for tests and simulations. A large session is checked less often, so that the cost per tick is
    /// constant.
    fn assert_invariants(&mut self) {
        if let Some(left) = self.unchecked.checked_sub(1) {
            return self.unchecked = left;
        }
        self.unchecked = (self.common.tickets.len() + self.common.streams.len()) / 8;
        let mut held = Vec::new();
        for (key, stream) in &self.common.streams {
            assert!(
                stream.is_idle() || self.common.busy.contains(key),
                "a stream with requests gets ticks"
            );
            held.extend(stream.tickets());
        }
        for coordinator in self.coordinators.all() {
            coordinator.tickets(&mut held);
        }
        self.common.tickets.assert_held(held);
    }

    /// Returns the outcome of a request, or `None` if it is still pending.
    pub(super) fn outcome(
        &self,
        ticket: Ticket,
    ) -> Result<Option<tickets::Outcome<'_>>, CallError> {
        self.common.tickets.outcome(ticket)
    }

    pub(super) fn forget(&mut self, ticket: Ticket) {
        self.common.tickets.forget(ticket);
    }

    fn all_busy_streams(&self) -> impl Iterator<Item = &Stream> {
        let streams = self
            .common
            .busy
            .iter()
            .filter_map(|key| self.common.streams.get(key));
        streams.filter(|stream| !stream.is_idle())
    }

    /// Returns the time of the next [`Session::tick`], or `None` if no request is in flight.
    pub(super) fn due(&self) -> Option<Time> {
        self.all_busy_streams()
            .map(Stream::due)
            .chain(
                self.coordinators
                    .all()
                    .filter_map(|it| it.due(&self.common)),
            )
            .min()
            .map(|due| due.min(self.driven + patience::WAIT_MAX))
    }
}

/// Returns the stream in which a request is pending.
fn find(
    streams: &mut SortedMap<StreamKey, Stream>,
    request: ServerRequest,
) -> Option<(StreamKey, &mut Stream)> {
    let ServerRequest { server, id } = request;
    let all = [
        Numbering::Of(id.session),
        Numbering::Journal(id.session),
        Numbering::Own,
        Numbering::Construction,
        Numbering::Waits,
        Numbering::Direct,
    ];
    let mut keys = all.map(|numbers| StreamKey { server, numbers }).into_iter();
    let has = |stream: &Stream| stream.session == id.session && stream.has(id.sequence);
    let key = keys.find(|key| streams.get(key).is_some_and(has))?;
    streams.get_mut(&key).map(|stream| (key, stream))
}
