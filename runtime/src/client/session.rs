//! A client's session: which requests are in flight, where they go, when they go again.
//!
//! A machine without sockets or clock: messages and times in, messages out. The requests of one
//! stream (one server) are numbered from 1 without gaps and always sent in order; whatever makes
//! the session look elsewhere sends all of them again, which their numbers make harmless. Reads are
//! not in that sequence: one goes outside of it only while nothing in it is unanswered, and nothing
//! in it goes while reads are, so that the order of the program holds. A server counts as
//! unavailable only after no leader with a quorum has spoken of it for a configured time.

mod patience;
mod silence;
mod stream;
#[cfg(test)]
mod tests;

use crate::client::{CallError, Reply, Ticket, UnknownCall};
use crate::clock::Time;
use crate::identity::{HostId, HostInfo, ServerId};
use crate::message::{Refusal, ServerRequest, ToClient, ToKernel};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use stream::{GivenUp, Numbers, Stream, StreamKey};

/// Silence after which a leader is asked whether it still works on a request.
const PROBE: Duration = Duration::from_millis(200);
/// Silence after a probe after which another host is tried.
const TIMEOUT: Duration = Duration::from_millis(400);
/// A pause in driving that was the program's own doing, not the cluster's.
const OWN_PAUSE: Duration = Duration::from_millis(500);

/// What a call is to its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The one that a new server also sends to itself.
    Construction,
    /// It may change something.
    Change,
    /// It changes nothing.
    Read,
}

/// A message to send.
pub(super) type Outgoing = (HostId, ToKernel);

/// When among all replies it came, and what it is.
type Outcome<'a> = (u64, &'a Result<Reply, CallError>);

/// The machine.
pub(super) struct Session {
    id: u128,
    unavailable_after: Duration,
    streams: BTreeMap<StreamKey, Stream>,
    tickets: BTreeMap<Ticket, TicketState>,
    next_ticket: u64,
    arrivals: u64,
    hosts: Vec<HostId>,
    /// What the nearest host last said of all.
    known: Vec<HostInfo>,
    home: HostId,
    connected: BTreeSet<HostId>,
    /// Deleted by this session: calls fail here, whether or not their hosts know it already.
    deleted: BTreeSet<ServerId>,
    driven: Time,
    /// Other replicas send the same requests: one that never left here may be executed.
    pub(super) is_replicated: bool,
}

struct TicketState {
    /// When among all replies it came, and what it is.
    outcome: Option<(u64, Result<Reply, CallError>)>,
    forgotten: bool,
}

impl Session {
    pub(super) fn new(id: u128, unavailable_after: Duration, now: Time) -> Self {
        Self {
            id,
            unavailable_after,
            streams: BTreeMap::new(),
            tickets: BTreeMap::new(),
            next_ticket: 1,
            arrivals: 0,
            hosts: Vec::new(),
            known: Vec::new(),
            home: HostId(0),
            connected: BTreeSet::new(),
            deleted: BTreeSet::new(),
            driven: now,
            is_replicated: false,
        }
    }

    /// Its identity.
    pub(super) fn id(&self) -> u128 {
        self.id
    }

    /// The hosts there are, and the one that is nearest.
    pub(super) fn set_hosts(&mut self, home: HostId, hosts: Vec<HostId>) {
        self.home = home;
        self.hosts = hosts;
    }

    /// What is known of the hosts, to say why a server does not answer.
    pub(super) fn know(&mut self, hosts: &[HostInfo]) {
        self.known = hosts.to_vec();
    }

    /// Goes on as the session with this identity, which numbers its requests itself.
    pub(super) fn adopt(&mut self, id: u128) {
        if self.id == id {
            return;
        }
        self.id = id;
        // What was invoked before and is not answered goes on under its own session.
        let before = std::mem::take(&mut self.streams).into_iter();
        let busy = before.filter(|(_, stream)| !stream.is_idle());
        self.streams.extend(busy.map(|(key, stream)| {
            let numbers = Numbers::Of(stream.session);
            (StreamKey { numbers, ..key }, stream)
        }));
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
        let numbers = match kind {
            Kind::Construction => Numbers::Construction,
            Kind::Change | Kind::Read => Numbers::Own,
        };
        self.queue((StreamKey { server, numbers }, kind), None, call, now, out)
    }

    /// Queues a call of an adopted session: with its number, and the one up to which replies may be
    /// forgotten. The one request that a new server also sends to itself has none.
    pub(super) fn invoke_as(
        &mut self,
        server: ServerId,
        number: Option<(u64, u64)>,
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let numbers = match number {
            None => Numbers::Construction,
            Some(_) => Numbers::Own,
        };
        let key = StreamKey { server, numbers };
        self.queue((key, Kind::Change), number, call, now, out)
    }

    /// Queues a call that does nothing, under the number of one of that session whose outcome is
    /// unknown.
    pub(super) fn settle(
        &mut self,
        (server, session): (ServerId, u128),
        number: (u64, u64),
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let numbers = Numbers::Of(session);
        let key = StreamKey { server, numbers };
        self.queue((key, Kind::Change), Some(number), call, now, out)
    }

    /// Drops the streams of other sessions, unless requests of theirs are still in flight.
    pub(super) fn end_settling(&mut self) {
        let is_needed = |key: &StreamKey, stream: &Stream| {
            !matches!(key.numbers, Numbers::Of(_)) || !stream.is_idle()
        };
        self.streams.retain(|key, stream| is_needed(key, stream));
    }

    /// A request turned out to be executed: whoever still has its ticket gets the reply.
    pub(super) fn is_settled(&mut self, request: ServerRequest, reply: &Reply) {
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
        (key, kind): (StreamKey, Kind),
        number: Option<(u64, u64)>,
        call: Vec<u8>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Ticket {
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        let state = TicketState {
            outcome: None,
            forgotten: false,
        };
        self.tickets.insert(ticket, state);
        if self.deleted.contains(&key.server) {
            self.answer(ticket, Err(was_deleted(key.server)));
            return ticket;
        }
        let (home, session) = (self.home, key.session(self.id));
        let stream = self
            .streams
            .entry(key)
            .or_insert_with(|| Stream::new(home, session, now));
        if let Some((number, settled)) = number {
            stream.number_from(number, settled);
        }
        stream.push(ticket, kind, call, now);
        if self.connected.contains(&stream.target) && stream.retry_at.is_none() {
            stream.send_more(key.server, out);
        }
        ticket
    }

    /// These servers are no more.
    pub(super) fn deleted(&mut self, servers: &[ServerId]) {
        for server in servers {
            self.deleted.insert(*server);
            for numbers in [Numbers::Own, Numbers::Construction] {
                let server = *server;
                let stream = self.streams.remove(&StreamKey { server, numbers });
                let given_up = stream.map(|mut stream| stream.fail_all(0, false));
                for given_up in given_up.unwrap_or_default() {
                    let why = format!("{server} was deleted");
                    self.answer(given_up.ticket, Err(failed(server, given_up, why)));
                }
            }
        }
    }

    /// The hosts that streams with waiting requests want to talk to and that are not connected.
    pub(super) fn wanted(&self) -> BTreeSet<HostId> {
        let busy = self.streams.values().filter(|stream| !stream.is_idle());
        busy.map(|stream| stream.target)
            .filter(|target| !self.connected.contains(target))
            .collect()
    }

    /// A connection is there: send what waits for it.
    pub(super) fn connected(&mut self, host: HostId, now: Time, out: &mut Vec<Outgoing>) {
        self.connected.insert(host);
        for (key, stream) in &mut self.streams {
            if stream.target == host {
                stream.send_all(key.server, now, out);
            }
        }
    }

    /// A connection is gone, or could not be made: look elsewhere.
    pub(super) fn disconnected(&mut self, host: HostId, now: Time) {
        self.connected.remove(&host);
        for stream in self.streams.values_mut() {
            if stream.target == host && !stream.is_idle() {
                stream.look_elsewhere(&self.hosts, None, now);
            }
        }
    }

    /// A kernel says something.
    pub(super) fn handle(
        &mut self,
        from: HostId,
        message: ToClient,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        match message {
            ToClient::Reply { request, reply } => {
                if let Some(outcome) = outcome_of(reply) {
                    self.take_answer(request, outcome, now, out);
                }
            }
            ToClient::Refused {
                request,
                why: Refusal::NeedsCommand,
            } => {
                if let Some((key, stream)) = find(&mut self.streams, request) {
                    stream.heard(now);
                    stream.needs_command(request.id.sequence);
                    self.send_held(key, now, out);
                }
            }
            ToClient::Refused { request, why } => {
                let fresh = self.fresh(now);
                if let Some((key, stream)) = find(&mut self.streams, request) {
                    if why == Refusal::Forgotten && stream.begin_anew(fresh) {
                        stream.send_all(key.server, now, out);
                        return;
                    }
                    let unknown = stream.is_unknown(request.id.sequence, why);
                    // Who settles a call learns that nobody knows it any more.
                    let unknown = unknown.filter(|_| !matches!(key.numbers, Numbers::Of(_)));
                    self.take_answer(request, Err(refused(request, why, unknown)), now, out);
                }
            }
            ToClient::TooLarge { request, why } => {
                self.take_answer(request, Err(CallError::Invalid(why)), now, out);
            }
            ToClient::Redirect {
                request,
                leader,
                hosts,
            } => self.redirect(from, request, (leader, hosts), now, out),
            ToClient::Working { request } => {
                if let Some((_, stream)) = find(&mut self.streams, request) {
                    stream.heard(now);
                }
            }
            ToClient::Unknown { request } => {
                if let Some((_, stream)) = find(&mut self.streams, request)
                    && stream.has(request.id.sequence)
                    && stream.target == from
                    && stream.retry_at.is_none()
                {
                    stream.refused(now);
                }
            }
            ToClient::Hosts { .. }
            | ToClient::Status(_)
            | ToClient::ReplicaState { .. }
            | ToClient::Backup { .. }
            | ToClient::Compacted { .. } => {}
        }
    }

    /// Another host leads. One redirection moves the whole stream; what the old target says later
    /// is stale.
    fn redirect(
        &mut self,
        from: HostId,
        request: ServerRequest,
        (leader, hosts): (Option<HostId>, Vec<HostId>),
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        let (all, connected) = (&self.hosts, &self.connected);
        let Some((key, stream)) = find(&mut self.streams, request) else {
            return;
        };
        let is_stale = stream.target != from || stream.retry_at.is_some();
        if is_stale || !stream.has(request.id.sequence) {
            return;
        }
        if !hosts.is_empty() {
            stream.hosts = hosts;
        }
        stream.leader = leader;
        let before = stream.target;
        stream.look_elsewhere(all, leader, now);
        if stream.retry_at.is_none()
            && stream.target != before
            && connected.contains(&stream.target)
        {
            stream.send_all(key.server, now, out);
        }
    }

    fn take_answer(
        &mut self,
        request: ServerRequest,
        outcome: Result<Reply, CallError>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        let Some((key, stream)) = find(&mut self.streams, request) else {
            return;
        };
        stream.heard(now);
        if outcome.is_ok() && !stream.may_be_answered(request.id.sequence) {
            return;
        }
        let Some(ticket) = stream.take(request.id.sequence) else {
            return;
        };
        self.answer(ticket, outcome);
        self.send_held(key, now, out);
    }

    /// Sends what was held back until now.
    fn send_held(&mut self, key: StreamKey, now: Time, out: &mut Vec<Outgoing>) {
        let Some(stream) = self.streams.get_mut(&key) else {
            return;
        };
        let released = stream.release();
        if stream.retry_at.is_some() || !self.connected.contains(&stream.target) {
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
        state.outcome = Some((self.arrivals, outcome));
        if state.forgotten {
            self.tickets.remove(&ticket);
        }
    }

    /// Sends again, asks, looks elsewhere or gives up, whatever is due.
    pub(super) fn tick(&mut self, now: Time, out: &mut Vec<Outgoing>) {
        let pause = now.since(self.driven);
        self.driven = now;
        let fresh = self.fresh(now);
        let mut given_up = Vec::new();
        for (key, stream) in &mut self.streams {
            if stream.is_idle() {
                continue;
            }
            if pause > OWN_PAUSE {
                stream.grant(pause, now);
            }
            if now.since(stream.alive) > self.unavailable_after {
                let settles = matches!(key.numbers, Numbers::Of(_));
                let reason = silence::reason(stream, &self.known);
                let all = stream
                    .fail_all(fresh, settles || self.is_replicated)
                    .into_iter();
                given_up.extend(all.map(|given_up| (given_up, key.server, reason.clone())));
            } else if stream.retry_at.is_some_and(|at| at <= now) {
                stream.retry_at = None;
                if self.connected.contains(&stream.target) {
                    stream.send_all(key.server, now, out);
                }
            } else if stream.retry_at.is_none() {
                if now.since(stream.spoken) > TIMEOUT + PROBE {
                    stream.look_elsewhere(&self.hosts, None, now);
                } else if now.since(stream.spoken) > PROBE
                    && !std::mem::replace(&mut stream.probed, true)
                    && self.connected.contains(&stream.target)
                    && let Some(message) = stream.probe(key.server)
                {
                    out.push((stream.target, message));
                }
            }
        }
        let seconds = self.unavailable_after.as_secs_f64();
        for (given_up, server, reason) in given_up {
            let why = format!("{server} has been unavailable for more than {seconds} s: {reason}");
            self.answer(given_up.ticket, Err(failed(server, given_up, why)));
        }
    }

    /// A new identity for requests after those whose outcome is unknown: higher than all before, as
    /// sessions must be, and as random.
    fn fresh(&self, now: Time) -> u128 {
        let random = self.id & u128::from(u64::MAX);
        let time = u128::from(now.nanos().unsigned_abs());
        (time << 64 | random).max(self.id + (1 << 64))
    }

    /// The program was away until now: the cluster is not to blame for that time.
    pub(super) fn resume(&mut self, now: Time) {
        let pause = now.since(self.driven);
        self.driven = now;
        if pause > OWN_PAUSE {
            for stream in self.streams.values_mut() {
                stream.grant(pause, now);
            }
        }
    }

    /// When [`Session::tick`] is due; none while nothing is in flight.
    pub(super) fn due(&self) -> Option<Time> {
        self.streams
            .values()
            .filter(|stream| !stream.is_idle())
            .map(Stream::due)
            .min()
    }

    /// The outcome of a request, if it is there.
    pub(super) fn outcome(&self, ticket: Ticket) -> Result<Option<Outcome<'_>>, CallError> {
        let state = self.tickets.get(&ticket).ok_or(CallError::UnknownTicket)?;
        Ok(state
            .outcome
            .as_ref()
            .map(|(arrival, outcome)| (*arrival, outcome)))
    }

    /// Drops what is kept of a request.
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

/// The stream of a request, if it is one of this session, or of one that it settles.
fn find(
    streams: &mut BTreeMap<StreamKey, Stream>,
    request: ServerRequest,
) -> Option<(StreamKey, &mut Stream)> {
    let ServerRequest { server, id } = request;
    let all = [Numbers::Of(id.session), Numbers::Own, Numbers::Construction];
    let mut keys = all.map(|numbers| StreamKey { server, numbers }).into_iter();
    let has = |stream: &Stream| stream.session == id.session && stream.has(id.sequence);
    let key = keys.find(|key| streams.get(key).is_some_and(has))?;
    streams.get_mut(&key).map(|stream| (key, stream))
}

/// What a request that was given up is told.
fn failed(server: ServerId, given_up: GivenUp, why: String) -> CallError {
    match given_up.unknown {
        None => CallError::ServerFailed(why),
        Some((id, since)) => {
            let request = ServerRequest { server, id };
            let call = UnknownCall { request, since };
            CallError::OutcomeUnknown { call, why }
        }
    }
}

/// Decodes a reply, whose first byte says how the call ended.
fn outcome_of(mut reply: Vec<u8>) -> Option<Result<Reply, CallError>> {
    let how = *reply.first()?;
    reply.drain(..1);
    Some(match how {
        0 | 1 => Ok(Reply {
            raised: how == 1,
            body: reply.into(),
        }),
        _ => Err(CallError::Never),
    })
}

fn refused(request: ServerRequest, why: Refusal, unknown: Option<u64>) -> CallError {
    let server = request.server;
    let why = match why {
        Refusal::Deleted | Refusal::Interrupted => format!("{server} was deleted"),
        Refusal::StateLost => {
            format!("{server} lost its state, which was not durable, when its host restarted")
        }
        Refusal::Reentrant => return CallError::Reentrant(server),
        Refusal::Forgotten => format!("{server} has forgotten this session"),
        Refusal::NotAllowed => {
            let why = "a program's key is not enough for this: do it on a host";
            return CallError::Invalid(why.to_owned());
        }
        Refusal::TooLarge | Refusal::NeedsCommand => {
            return CallError::Invalid(format!(
                "a call to {server} has larger arguments, a larger reply or larger effects than a \
                 message holds"
            ));
        }
    };
    match unknown {
        None => CallError::ServerFailed(why),
        Some(since) => {
            let call = UnknownCall { request, since };
            CallError::OutcomeUnknown { call, why }
        }
    }
}

fn was_deleted(server: ServerId) -> CallError {
    CallError::ServerFailed(format!("{server} was deleted"))
}
