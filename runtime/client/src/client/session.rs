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
mod coordinator;
mod direct;
mod failure;
mod local_reads;
mod patience;
mod register;
mod stream;
#[cfg(test)]
mod tests;
mod turns;
mod voting;
mod waits;

use crate::client::nested::Completed;
use crate::client::{Bookmarks, CallError, Reply, Ticket};
use crate::message::{ServerRequest, ToKernel};
use backoff::Orderings;
use cmsl_base::clock::Time;
use cmsl_base::identity::{Caller, Configuration, HostId, HostInfo, ServerId, random_bits_of};
use coordinator::{Coordinator, Offered};
use failure::{failed, name_of};
use local_reads::{LocalReads, Queued};
pub(super) use register::Continuation;
use register::Registers;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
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

/// The protocols whose steps the client performs itself.
const COORDINATORS: [Coordinator; 4] = [
    local_reads::COORDINATOR,
    register::COORDINATOR,
    turns::COORDINATOR,
    backoff::COORDINATOR,
];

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

/// A request's position in the order of completion, and its result.
type Outcome<'a> = (u64, &'a Result<Reply, CallError>);

pub(super) struct Session {
    id: u128,
    unavailable_after: Duration,
    streams: BTreeMap<StreamKey, Stream>,
    /// The streams that have requests, and a few that have become idle.
    busy: BTreeSet<StreamKey>,
    local: LocalReads,
    registers: Registers,
    turns: Turns,
    orderings: Orderings,
    pub(super) waits: waits::Waits,
    /// `None` unless the cluster is Byzantine.
    pub(super) configuration: Option<Arc<Configuration>>,
    pub(super) bookmarks: Bookmarks,
    tickets: BTreeMap<Ticket, TicketState>,
    next_ticket: u64,
    arrivals: u64,
    hosts: Vec<HostId>,
    /// The latest information about all hosts, for error messages.
    known: Vec<HostInfo>,
    home: HostId,
    connected: BTreeSet<HostId>,
    /// Servers that this session deleted. Calls to them fail locally, because their hosts may not
    /// have applied the deletion yet.
    deleted: BTreeSet<ServerId>,
    driven: Time,
    /// The highest generation that any host has reported, initially 0.
    generation: u64,
    /// For each server that has rejected the session of a nested call as expired: that session, and
    /// the generation that the server accepts.
    pub(super) expired: BTreeMap<ServerId, (u128, u64)>,
    pub(super) completed: Completed,
}

struct TicketState {
    /// The position in the order of completion, and the result.
    outcome: Option<(u64, Result<Reply, CallError>)>,
    forgotten: bool,
    /// Set once the call is queued in its server.
    place: Option<Place>,
}

impl Session {
    pub(super) fn new(id: u128, unavailable_after: Duration, now: Time) -> Self {
        Self {
            id,
            unavailable_after,
            streams: BTreeMap::new(),
            busy: BTreeSet::new(),
            local: LocalReads::default(),
            registers: Registers::default(),
            turns: Turns::default(),
            orderings: Orderings::default(),
            waits: waits::Waits::default(),
            configuration: None,
            bookmarks: Bookmarks::default(),
            tickets: BTreeMap::new(),
            next_ticket: 1,
            arrivals: 0,
            hosts: Vec::new(),
            known: Vec::new(),
            home: HostId(0),
            connected: BTreeSet::new(),
            deleted: BTreeSet::new(),
            driven: now,
            generation: 0,
            expired: BTreeMap::new(),
            completed: Completed::default(),
        }
    }

    /// Takes over the outcomes that an earlier session has received, so that its tickets stay valid.
    pub(super) fn inherit(&mut self, earlier: Session) {
        (self.tickets, self.next_ticket) = (earlier.tickets, earlier.next_ticket);
        (self.arrivals, self.completed) = (earlier.arrivals, earlier.completed);
        (self.deleted, self.expired) = (earlier.deleted, earlier.expired);
    }

    pub(super) fn id(&self) -> u128 {
        self.id
    }

    /// Sets the ids of all hosts, and the home host, which new streams try first.
    pub(super) fn set_hosts(&mut self, home: HostId, hosts: Vec<HostId>) {
        self.home = home;
        self.hosts = hosts;
    }

    /// Updates the host information that error messages use.
    pub(super) fn update_hosts(&mut self, hosts: &[HostInfo]) {
        self.known = hosts.to_vec();
    }

    /// Raises the minimum generation for new streams.
    pub(super) fn advance_to(&mut self, generation: u64) {
        self.generation = self.generation.max(generation);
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
        if kind == Kind::Construction {
            let numbers = Numbering::Construction;
            let key = StreamKey { server, numbers };
            return self.queue((key, kind, Origin::Shared), None, call, now, out);
        }
        let ticket = self.new_ticket();
        self.route(server, Queued { ticket, kind, call }, now, out);
        ticket
    }

    /// Adds a call to the stream of the client's own session.
    fn push_own(&mut self, server: ServerId, queued: Queued, now: Time, out: &mut Vec<Outgoing>) {
        let numbers = Numbering::Own;
        let key = StreamKey { server, numbers };
        self.push((key, Origin::Own), None, queued, now, out);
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
        if !self.streams.contains_key(&key) {
            // Keep the streams of earlier sessions until their requests are answered.
            let is_replaced = |old: &StreamKey| {
                matches!(old.numbers, Numbering::Journal(session)
                if old.server == server || random_bits_of(session) != random_bits_of(numbered.session))
            };
            self.streams
                .retain(|old, stream| !is_replaced(old) || !stream.is_idle());
        }
        let origin = if numbered.is_shared {
            Origin::Shared
        } else {
            Origin::Own
        };
        let number = Some((numbered.sequence, numbered.acknowledged));
        self.queue((key, Kind::Change, origin), number, call, now, out)
    }

    /// Queues a no-op under the session and sequence number of a call with an unknown outcome.
    pub(super) fn settle(
        &mut self,
        (server, session): (ServerId, u128),
        number: (u64, u64),
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let numbers = Numbering::Of(session);
        let key = StreamKey { server, numbers };
        self.queue(
            (key, Kind::Change, Origin::Shared),
            Some(number),
            call,
            now,
            out,
        )
    }

    /// Drops the idle streams that were opened for settling.
    pub(super) fn end_settling(&mut self) {
        let is_needed = |key: &StreamKey, stream: &Stream| {
            !matches!(key.numbers, Numbering::Of(_)) || !stream.is_idle()
        };
        self.streams.retain(|key, stream| is_needed(key, stream));
    }

    /// Replaces the unknown outcome of a request with its reply, if its ticket is still held.
    pub(super) fn mark_settled(&mut self, request: ServerRequest, reply: &Reply) {
        for state in self.tickets.values_mut() {
            if let Some((_, outcome)) = &mut state.outcome
                && matches!(outcome, Err(CallError::OutcomeUnknown { call, .. }) if call.request == request)
            {
                *outcome = Ok(reply.clone());
            }
        }
    }

    fn queue(
        &mut self,
        (key, kind, origin): (StreamKey, Kind, Origin),
        number: Option<(u64, u64)>,
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let ticket = self.new_ticket();
        self.push(
            (key, origin),
            number,
            Queued { ticket, kind, call },
            now,
            out,
        );
        ticket
    }

    fn new_ticket(&mut self) -> Ticket {
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        let state = TicketState {
            outcome: None,
            forgotten: false,
            place: None,
        };
        self.tickets.insert(ticket, state);
        ticket
    }

    fn push(
        &mut self,
        (key, origin): (StreamKey, Origin),
        number: Option<(u64, u64)>,
        queued: Queued,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        let offered = Offered {
            key,
            number,
            queued,
        };
        let offer = |call, to: &Coordinator| (to.take)(self, call, now, out);
        let Some(Offered { queued, .. }) = COORDINATORS.iter().try_fold(offered, offer) else {
            return;
        };
        self.push_to_stream((key, origin), number, queued, now, out);
    }

    fn push_to_stream(
        &mut self,
        (key, origin): (StreamKey, Origin),
        number: Option<(u64, u64)>,
        Queued { ticket, kind, call }: Queued,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        let own = match self.generation {
            0 => self.id,
            generation => Caller::Program.session(generation, random_bits_of(self.id)),
        };
        let (home, session) = (self.home, key.session(own));
        let stream = self
            .streams
            .entry(key)
            .or_insert_with(|| Stream::new(home, session, self.bookmarks.clone(), now));
        if let Some((number, settled)) = number {
            stream.number_from(number, settled);
        }
        stream.push(ticket, (kind, origin), call, now);
        self.busy.insert(key);
        if self.deleted.contains(&key.server) {
            self.deleted(&[key.server]);
        } else if self.connected.contains(&stream.target()) && stream.retry_at.is_none() {
            stream.send_more(key.server, out);
        }
    }

    /// Marks servers as deleted, and fails their pending requests.
    pub(super) fn deleted(&mut self, servers: &[ServerId]) {
        for server in servers {
            self.deleted.insert(*server);
            // The bookmark stays, because other sessions of the program may still read the server.
            for coordinator in &COORDINATORS {
                (coordinator.deleted)(self, *server);
            }
            let first = StreamKey {
                server: *server,
                numbers: Numbering::Own,
            };
            let keys = self.streams.range(first..).map(|(key, _)| *key);
            let keys: Vec<StreamKey> = keys.take_while(|key| key.server == *server).collect();
            for key in keys {
                let given_up = self.streams.remove(&key).map(Stream::fail_deleted);
                for given_up in given_up.unwrap_or_default() {
                    let why = format!("{server} was deleted");
                    let error = match key.numbers {
                        // This stream settles a call. `Client::settle` turns this error into
                        // `Settled::Forgotten`.
                        Numbering::Of(_) => CallError::ServerFailed(why),
                        Numbering::Own
                        | Numbering::Construction
                        | Numbering::Journal(_)
                        | Numbering::Direct
                        | Numbering::Waits => failed(*server, given_up, why),
                    };
                    self.answer(given_up.ticket, Err(error));
                }
            }
        }
    }

    /// Returns the disconnected hosts for which requests are waiting, or which could answer local
    /// reads.
    pub(super) fn wanted(&self) -> BTreeSet<HostId> {
        let busy = self.all_busy_streams();
        let is_missing = |target: &HostId| !self.connected.contains(target);
        let mut wanted = BTreeSet::new();
        wanted.extend(busy.map(Stream::target).filter(is_missing));
        for coordinator in &COORDINATORS {
            (coordinator.targets)(self, &mut wanted);
        }
        if !wanted.is_empty() {
            wanted.retain(is_missing);
        }
        wanted
    }

    /// Handles a new connection by sending the requests that wait for it.
    pub(super) fn connected(&mut self, host: HostId, now: Time, out: &mut Vec<Outgoing>) {
        self.connected.insert(host);
        for coordinator in &COORDINATORS {
            (coordinator.connected)(self, host, now, out);
        }
        for (key, stream) in &mut self.streams {
            if stream.target() == host {
                stream.send_all(key.server, now, out);
            }
        }
    }

    /// Handles a lost or failed connection by moving its streams to other hosts.
    pub(super) fn disconnected(&mut self, host: HostId, now: Time) {
        self.connected.remove(&host);
        for coordinator in &COORDINATORS {
            (coordinator.disconnected)(self, host, now);
        }
        for stream in self.streams.values_mut() {
            if stream.target() == host && !stream.is_idle() {
                stream.switch_host(&self.hosts, now);
            }
        }
    }

    /// Sends the requests that were held back by unanswered reads or by the stream's limit on
    /// requests in flight.
    fn send_held(&mut self, key: StreamKey, now: Time, out: &mut Vec<Outgoing>) {
        let Some(stream) = self.streams.get_mut(&key) else {
            return;
        };
        let released = stream.release();
        if stream.retry_at.is_some() || !self.connected.contains(&stream.target()) {
            return;
        }
        if released {
            stream.send_all(key.server, now, out);
        } else {
            stream.send_more(key.server, out);
        }
    }

    fn answer(&mut self, ticket: Ticket, outcome: Result<Reply, CallError>) {
        self.arrivals += 1;
        let Some(state) = self.tickets.get_mut(&ticket) else {
            return;
        };
        self.waits.expected.remove(&ticket);
        let outcome = match state.place {
            Some(place) => {
                self.waits
                    .finished
                    .iter_mut()
                    .for_each(|all| all.push(ticket));
                waits::outcome_at(place, outcome)
            }
            None => outcome,
        };
        state.outcome = Some((self.arrivals, outcome));
        if state.forgotten {
            self.tickets.remove(&ticket);
        }
    }

    /// Handles expired timers: retries, probes, switches hosts or fails requests.
    pub(super) fn tick(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        self.resume(now);
        for coordinator in &COORDINATORS {
            (coordinator.tick)(self, now, out);
        }
        let mut given_up = Vec::new();
        let is_busy = |key: &StreamKey| self.streams.get(key).is_some_and(|it| !it.is_idle());
        if self.busy.len() > BUSY_KEPT {
            self.busy.retain(is_busy);
        }
        for key in &self.busy {
            let Some(stream) = self.streams.get_mut(key).filter(|it| !it.is_idle()) else {
                continue;
            };
            let is_overdue = now.since(stream.alive) > self.unavailable_after;
            if is_overdue && !stream.try_another(&self.hosts, now) {
                let reason = stream.explain_silence(&self.known);
                let all = stream.fail_all(self.generation).into_iter();
                given_up.extend(all.map(|given_up| (given_up, key.server, reason.clone())));
            } else if stream.retry_at.is_some_and(|at| at <= now) {
                stream.retry_at = None;
                if self.connected.contains(&stream.target()) {
                    stream.send_all(key.server, now, out);
                }
            } else if stream.retry_at.is_none() {
                if now.since(stream.last_activity) > TIMEOUT + PROBE {
                    stream.switch_host(&self.hosts, now);
                } else if now.since(stream.last_activity) > PROBE
                    && !std::mem::replace(&mut stream.probed, true)
                    && self.connected.contains(&stream.target())
                    && let Some(message) = stream.probe(key.server)
                {
                    out.push((stream.target(), message));
                }
            }
        }
        let seconds = self.unavailable_after.as_secs_f64();
        for (given_up, server, reason) in given_up {
            let name = name_of(server);
            let why = format!("{name} has been unavailable for more than {seconds} s: {reason}");
            self.answer(given_up.ticket, Err(failed(server, given_up, why)));
        }
    }

    fn all_busy_streams(&self) -> impl Iterator<Item = &Stream> {
        let streams = self.busy.iter().filter_map(|key| self.streams.get(key));
        streams.filter(|stream| !stream.is_idle())
    }

    /// Returns the time of the next [`Session::tick`], or `None` if no request is in flight.
    pub(super) fn due(&self) -> Option<Time> {
        self.all_busy_streams()
            .map(Stream::due)
            .chain(COORDINATORS.iter().filter_map(|it| (it.due)(self)))
            .min()
    }

    /// Returns the outcome of a request, or `None` if it is still pending.
    pub(super) fn outcome(&self, ticket: Ticket) -> Result<Option<Outcome<'_>>, CallError> {
        let state = self.tickets.get(&ticket).ok_or(CallError::UnknownTicket)?;
        Ok(state
            .outcome
            .as_ref()
            .map(|(arrival, outcome)| (*arrival, outcome)))
    }

    /// Releases a ticket. A pending request is still sent, and its reply is discarded.
    pub(super) fn forget(&mut self, ticket: Ticket) {
        if let Some(state) = self.tickets.get_mut(&ticket) {
            if state.outcome.is_some() {
                self.tickets.remove(&ticket);
            } else {
                state.forgotten = true;
            }
        }
    }
}

/// Returns the stream in which a request is pending.
fn find(
    streams: &mut BTreeMap<StreamKey, Stream>,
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
