//! The client's side of `protocol register`, which coordinates each call itself.
//!
//! A call is an *operation*: a query to all members, and then usually a store. The module
//! [`operation`] decides what follows from their answers. This module sends the requests, retries them,
//! and keeps program order among the operations on each cell.
//!
//! A session learns that a server is a register from the response to its first request, which has then
//! not been executed. The requests of that stream become operations.
//!
//! A write must take its tag only once, or a value that was overwritten could return. For a method with
//! a journal, the session therefore stops before the store, and replies with a [`Continuation`].

mod continuation;
mod operation;
#[cfg(test)]
mod tests;

use super::coordinator::{Coordinator, Offered};
use super::failure::{name_of, outcome_of, refused};
use super::local_reads::Queued;
use super::patience::no_response;
use super::stream::{Numbering, RETRY_MAX, RETRY_MIN, StreamKey};
use super::{Common, Kind, Outgoing, PROBE, TIMEOUT, find};
use crate::call::{self, is_read_only};
use crate::client::{CallError, Reply, Ticket, UnknownCall};
use crate::message::{Refusal, ServerRequest, ToClient, ToKernel};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, RequestId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_protocol::register::{Response, Store};
use operation::{Next, Operation, Writer};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

pub(in crate::client) use continuation::Continuation;

/// Maximum number of operations in flight to one server. Further ones wait.
const IN_FLIGHT_MAX: usize = 64;

/// The register servers that one session has called.
#[derive(Default)]
pub(super) struct Registers {
    servers: SortedMap<ServerId, Register>,
    /// The last number that was given to an operation or a request.
    numbered: u64,
}

#[derive(Default)]
struct Register {
    /// The members of the epoch in which the last operation has found a quorum.
    members: Vec<HostId>,
    /// The unfinished calls, in program order.
    calls: VecDeque<Call>,
    /// The sequence number of the last nested call that may be a write.
    last_write: u64,
}

impl Register {
    /// Whether a nested call must wait until the journal has the replies to the earlier ones. Only reads
    /// may overlap.
    fn must_defer(&mut self, call: &[u8], sequence: u64, recorded: u64) -> bool {
        let is_first = sequence == recorded + 1;
        let is_read = call::Call::decode(call).is_ok_and(|it| is_read_only(it.method()));
        if is_first || !is_read {
            self.last_write = if is_read { 0 } else { sequence };
        }
        !is_first && self.last_write > recorded
    }
}

/// An operation, and the requests of its current phase.
struct Call {
    ticket: Ticket,
    operation: Operation,
    /// The sequence number of the requests, or `None` if they must be sent under a new one.
    sequence: Option<u64>,
    /// The hosts to ask, each with the time at which to ask it next.
    targets: SortedMap<HostId, Time>,
    /// The hosts that have the request. They are probed instead of being sent it again.
    sent: BTreeSet<HostId>,
    /// The delay before a host that refuses is asked again.
    pause: Duration,
    /// The time at which the first request was sent, a member last worked on it, or the previous call finished.
    began: Option<Time>,
    /// The time at which all other hosts are asked too, because the members may have changed.
    widens_at: Time,
}

impl Coordinator for Registers {
    fn take(
        &mut self,
        common: &mut Common,
        call: Offered,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Option<Offered> {
        if !self.servers.contains_key(&call.key.server) || call.queued.kind == Kind::Construction {
            return Some(call);
        }
        self.push_operation(common, call, now, out);
        None
    }

    fn handle(
        &mut self,
        common: &mut Common,
        from: HostId,
        message: ToClient,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Option<ToClient> {
        let Some(request) = message.request() else {
            return Some(message);
        };
        let response = match &message {
            ToClient::Reply { reply, .. } => Response::in_reply(reply),
            _ => None,
        };
        let is_own = request == common.register_request(request.server, request.id.sequence);
        match response {
            _ if is_own && request.id.is_read() => {
                self.handle_response(common, from, request, message, response, now)
            }
            Some(response) => self.adopt_stream(common, request, &response, now, out),
            None => return Some(message),
        }
        self.advance(common, request.server, now, out);
        None
    }

    fn targets(&self, _: &Common, hosts: &mut BTreeSet<HostId>) {
        hosts.extend(self.in_flight().flat_map(|call| call.targets.keys()));
    }

    fn connected(&mut self, common: &mut Common, host: HostId, now: Time, out: &mut Vec<Outgoing>) {
        for call in self.servers.values_mut().flat_map(|it| &mut it.calls) {
            call.sent.remove(&host);
            call.targets.entry(host).and_modify(|at| *at = now);
        }
        self.tick(common, now, out);
    }

    fn due(&self, _: &Common) -> Option<Time> {
        let due = |call: &Call| {
            call.targets
                .values()
                .copied()
                .fold(call.widens_at, Time::min)
        };
        self.in_flight().map(due).min()
    }

    fn tick(&mut self, common: &mut Common, now: Time, out: &mut Vec<Outgoing>) {
        if self.due(common).is_none_or(|due| due > now) {
            return;
        }
        for server in Vec::from_iter(self.servers.keys().copied()) {
            let first = self.servers.get(&server).and_then(|it| it.calls.front());
            let is_overdue = |began| now.since(began) > common.unavailable_after;
            if let Some(call) = first.filter(|call| call.began.is_some_and(is_overdue)) {
                let (name, seconds) = (name_of(server), common.unavailable_after.as_secs_f64());
                let reason = call.operation.explain();
                let why =
                    format!("{name} has been unavailable for more than {seconds} s: {reason}");
                self.fail_operations(common, server, &why);
            }
            self.advance(common, server, now, out);
        }
    }

    fn extend_timeouts(&mut self, pause: Duration, now: Time) {
        for call in self.servers.values_mut().flat_map(|it| &mut it.calls) {
            call.began = call.began.map(|began| (began + pause).min(now));
        }
    }

    fn has_unfinished(&self, common: &Common) -> bool {
        self.due(common).is_some()
    }

    fn give_up(&mut self, common: &mut Common, server: ServerId, waited: Duration, _: Time) {
        self.fail_operations(common, server, &no_response(server, waited));
    }

    /// Fails the operations of a server that no longer exists.
    fn deleted(&mut self, common: &mut Common, server: ServerId) {
        self.fail_operations(common, server, &format!("{server} was deleted"));
        self.servers.remove(&server);
    }

    fn tickets(&self, held: &mut Vec<Ticket>) {
        held.extend(
            self.servers
                .values()
                .flat_map(|it| &it.calls)
                .map(|call| call.ticket),
        );
    }
}

impl Registers {
    fn in_flight(&self) -> impl Iterator<Item = &Call> {
        let servers = self.servers.values();
        servers.flat_map(|register| register.calls.iter().take(IN_FLIGHT_MAX))
    }

    /// Starts a call to a register.
    fn push_operation(
        &mut self,
        common: &mut Common,
        offered: Offered,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        let (StreamKey { server, numbers }, number) = (offered.key, offered.number);
        let Queued { ticket, call, .. } = offered.queued;
        if let Numbering::Of(_) = numbers {
            let why = "a register cannot tell whether a write has taken effect".to_owned();
            return common
                .tickets
                .answer(ticket, Err(CallError::ServerFailed(why)));
        }
        if numbers == Numbering::Direct {
            let why = "the calls of a register are ordered by their numbers".to_owned();
            return common.tickets.answer(ticket, Err(CallError::Invalid(why)));
        }
        let (call, is_continued) = Continuation::unmarked(call);
        let register = self.servers.entry(server).or_default();
        if !is_continued
            && number
                .is_some_and(|(sequence, recorded)| register.must_defer(&call, sequence, recorded))
        {
            return common
                .tickets
                .answer(ticket, Ok(Continuation::reply(call, None)));
        }
        self.numbered += 1;
        let writer = Writer {
            session: common.id,
            write: self.numbered,
            has_journal: number.is_some(),
        };
        register.calls.push_back(Call {
            ticket,
            operation: Operation::new(call, writer),
            sequence: None,
            targets: SortedMap::new(),
            sent: BTreeSet::new(),
            pause: RETRY_MIN,
            began: None,
            widens_at: now,
        });
        if register.calls.len() <= IN_FLIGHT_MAX {
            self.advance(common, server, now, out);
        }
    }

    /// Turns the requests of a stream into operations, now that its server is known to be a register.
    fn adopt_stream(
        &mut self,
        common: &mut Common,
        request: ServerRequest,
        response: &Response,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        let key = find(&mut common.streams, request).map(|(key, _)| key);
        let Some((key, stream)) = key.and_then(|key| Some((key, common.streams.remove(&key)?)))
        else {
            return;
        };
        let register = self.servers.entry(key.server).or_default();
        register.members = members_of(response).collect();
        for (number, (ticket, call)) in stream.drain() {
            let queued = Queued {
                ticket,
                kind: Kind::Change,
                call,
            };
            self.push_operation(
                common,
                Offered {
                    key,
                    number,
                    queued,
                },
                now,
                out,
            );
        }
    }

    fn handle_response(
        &mut self,
        common: &mut Common,
        from: HostId,
        request: ServerRequest,
        message: ToClient,
        response: Option<Response>,
        now: Time,
    ) {
        let (server, sequence) = (request.server, Some(request.id.sequence));
        let Some(register) = self.servers.get_mut(&server) else {
            return;
        };
        let calls = register.calls.iter_mut().take(IN_FLIGHT_MAX);
        let Some((position, call)) = calls.enumerate().find(|(_, it)| it.sequence == sequence)
        else {
            return;
        };
        let outcome = match (response, message) {
            (Some(response), _) => {
                call.add_targets(members_of(&response), now);
                call.targets.insert(from, Time::NEVER);
                let outdated = call.operation.record(from, response);
                return outdated
                    .into_iter()
                    .for_each(|host| call.retry_soon(host, now));
            }
            (None, ToClient::Reply { reply, .. }) => {
                outcome_of(reply).unwrap_or(Err(CallError::Never))
            }
            (None, ToClient::Working { .. }) => return call.began = Some(now),
            // The probe has crossed the reply.
            (None, ToClient::Unknown { .. }) if call.targets.get(&from) == Some(&Time::NEVER) => {
                return;
            }
            (None, ToClient::TooLarge { why, .. }) => Err(CallError::Invalid(why)),
            // After a restore, the id may belong to an ordinary server.
            (
                None,
                ToClient::Refused {
                    why: Refusal::NeedsCommand,
                    ..
                },
            ) => return self.deleted(common, server),
            (None, ToClient::Refused { why, .. }) if why != Refusal::Unreadable => {
                Err(refused(request, why, None))
            }
            (None, refusal) => {
                if let ToClient::Redirect { hosts, .. } = refusal {
                    call.add_targets(hosts, now);
                }
                return call.retry_soon(from, now);
            }
        };
        self.finish(common, server, position, outcome);
    }

    /// Ends an operation. A failure after a store of a new value leaves the outcome unknown.
    fn finish(
        &mut self,
        common: &mut Common,
        server: ServerId,
        position: usize,
        outcome: Result<Reply, CallError>,
    ) {
        let Some(Register { calls, .. }) = self.servers.get_mut(&server) else {
            return;
        };
        let Some(call) = calls.remove(position) else {
            return;
        };
        // Only the first call can time out, and the time that it has queued does not count.
        if let Some(next) = calls.front_mut().filter(|_| position == 0) {
            next.began = None;
        }
        let outcome = match outcome {
            Err(error) if call.operation.is_in_doubt() => {
                let since = call.operation.writer.write;
                let request = common.register_request(server, since);
                let (call, why) = (UnknownCall { request, since }, error.to_string());
                Err(CallError::OutcomeUnknown { call, why })
            }
            outcome => outcome,
        };
        common.tickets.answer(call.ticket, outcome);
    }

    fn fail_operations(&mut self, common: &mut Common, server: ServerId, why: &str) {
        let calls = self.servers.get(&server).map(|it| it.calls.len());
        for _ in 0..calls.unwrap_or(0) {
            self.finish(
                common,
                server,
                0,
                Err(CallError::ServerFailed(why.to_owned())),
            );
        }
    }

    /// Moves the operations on to their next phases, and sends the requests that are due.
    fn advance(
        &mut self,
        common: &mut Common,
        server: ServerId,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        while let Some((position, reply, complete)) = self.next_finished(server) {
            self.finish(common, server, position, Ok(reply));
            self.announce(common, server, complete, out);
        }
        let template = common.register_request(server, 0);
        let Registers { servers, numbered } = self;
        let Some(Register { members, calls, .. }) = servers.get_mut(&server) else {
            return;
        };
        for call in calls.iter_mut().take(IN_FLIGHT_MAX) {
            call.began.get_or_insert(now);
            if call.sequence.is_none() {
                *numbered += 1;
                (call.sequence, call.widens_at) = (Some(RequestId::READS + *numbered), now + PROBE);
                call.targets = members.iter().map(|host| (*host, now)).collect();
                call.sent.clear();
            } else if call.widens_at <= now {
                call.widens_at = now + PROBE;
                call.add_targets(common.hosts.iter().copied(), now);
            }
            call.send(template, &common.connected, now, out);
        }
    }

    /// Lets each operation act on its answers, unless an earlier one may use the same cell. Returns the
    /// first that has finished, with its reply and the store that it has completed.
    fn next_finished(&mut self, server: ServerId) -> Option<(usize, Reply, Option<Store>)> {
        let Register { members, calls, .. } = self.servers.get_mut(&server)?;
        let (mut busy, mut is_any_unknown) = (BTreeSet::new(), false);
        for (position, call) in calls.iter_mut().take(IN_FLIGHT_MAX).enumerate() {
            let cell = call.operation.cell();
            let is_blocked = is_any_unknown || cell.as_ref().is_some_and(|it| busy.contains(it));
            is_any_unknown |= cell.is_none();
            busy.extend(cell);
            if is_blocked {
                continue;
            }
            match call.operation.next(members) {
                Next::Wait => {}
                Next::Send => (call.sequence, call.pause) = (None, RETRY_MIN),
                Next::Finish(reply, complete) => {
                    let cell = call.operation.cell();
                    // Queries that are in flight may have missed this operation.
                    for later in calls.iter_mut().take(IN_FLIGHT_MAX).skip(position + 1) {
                        later.operation.follows(cell.clone());
                    }
                    return Some((position, reply, complete));
                }
            }
        }
        None
    }

    /// Tells the members that a write quorum has a tag, so that reads of it need only a read quorum.
    fn announce(
        &mut self,
        common: &Common,
        server: ServerId,
        complete: Option<Store>,
        out: &mut Vec<Outgoing>,
    ) {
        let Some((store, register)) = complete.zip(self.servers.get(&server)) else {
            return;
        };
        self.numbered += 1;
        let request = common.register_request(server, RequestId::READS + self.numbered);
        let members = register
            .members
            .iter()
            .filter(|it| common.connected.contains(it));
        out.extend(members.map(|host| (*host, message(request, store.to_call()))));
    }
}

impl Common {
    /// Returns the id of a request. Its session differs from that of the streams and the local reads.
    fn register_request(&self, server: ServerId, sequence: u64) -> ServerRequest {
        let session = self.id ^ 2;
        let id = RequestId { session, sequence };
        ServerRequest { server, id }
    }
}

impl Call {
    fn add_targets(&mut self, hosts: impl IntoIterator<Item = HostId>, now: Time) {
        for host in hosts {
            self.targets.entry(host).or_insert(now);
        }
    }

    fn retry_soon(&mut self, host: HostId, now: Time) {
        self.sent.remove(&host);
        self.targets.insert(host, now + self.pause);
        self.pause = (self.pause * 2).min(RETRY_MAX);
    }

    /// Sends the requests and probes that are due.
    fn send(
        &mut self,
        mut request: ServerRequest,
        connected: &BTreeSet<HostId>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        request.id.sequence = self.sequence.unwrap_or_default();
        for (host, at) in self.targets.iter_mut().filter(|(_, at)| **at <= now) {
            *at = now + PROBE + TIMEOUT;
            match connected.contains(host).then(|| self.sent.insert(*host)) {
                Some(true) => out.push((*host, message(request, self.operation.request()))),
                Some(false) => out.push((*host, ToKernel::Probe { request })),
                None => {}
            }
        }
    }
}

fn members_of(response: &Response) -> impl Iterator<Item = HostId> + '_ {
    response.epoch.replica_ids().map(|id| HostId(id.0))
}

fn message(request: ServerRequest, call: Vec<u8>) -> ToKernel {
    ToKernel::Request {
        request,
        acknowledged: 0,
        call,
        bookmark: None,
    }
}
