//! The requests that clients have sent to a replica: admitting them, and sending the responses.

use super::cancellations::Cancellations;
use super::oversized::Oversized;
use super::{ClientId, HostContext, Replica};
use crate::directory::Entry;
use crate::effect::{Effect, to_client};
use crate::fatal::Fatal;
use cmsl_base::clock::Time;
use cmsl_base::identity::{Caller, HostId, ServerId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::{Call, SETTLE, is_read_only, queued::WITHDRAW};
use cmsl_client::message::{Bookmark, Refusal, ServerRequest, ToClient};
use cmsl_protocol::{Endorsement, Grant, Input, Request, RequestId, Ticket};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of one client's requests that are remembered after they have found no room.
const TURNED_AWAY_MAX: usize = 1024;
/// Time for which other callers wait for the creator of a plain server to construct it.
const CREATOR_PATIENCE: Duration = Duration::from_secs(3);

/// A request in a Byzantine cluster.
pub(crate) struct SignedRequest {
    pub request: Request,
    pub endorsement: Endorsement,
    /// Present if the signer is the host of a plain server.
    pub grant: Option<Arc<Grant>>,
}

impl SignedRequest {
    pub fn new(
        id: RequestId,
        acknowledged: u64,
        call: Vec<u8>,
        endorsement: Endorsement,
        grant: Option<Arc<Grant>>,
    ) -> Self {
        let request = Request {
            id,
            acknowledged,
            call: call.into(),
        };
        Self {
            request,
            endorsement,
            grant,
        }
    }
}

/// The unanswered requests of one replica.
#[derive(Debug, Default)]
pub(super) struct Requests {
    /// The client that sent each request last, and when it arrived.
    waiting: SortedMap<RequestId, (ClientId, Time)>,
    /// Clients that sent the same request earlier, such as other replicas of a calling server.
    also_waiting: SortedMap<RequestId, BTreeSet<ClientId>>,
    /// The requests of other servers, each with whether its method has finished. Empty unless this
    /// server calls others.
    nested: SortedMap<RequestId, bool>,
    pub cancellations: Cancellations,
    /// The number of requests that have been answered other than by a redirection, and the time that they took.
    pub answered: (u64, Duration),
    /// The requests of other servers that have found no room during the execution `turned_away_by`. They
    /// cannot run before it ends either, so they can be part of a deadlock. They are limited for each client and
    /// session, because many callers may share a connection.
    turned_away: SortedMap<(ClientId, u128), BTreeSet<RequestId>>,
    turned_away_by: Option<Ticket>,
    /// The request that is currently being passed to the state machine. If the state machine
    /// redirects it at once, the client is told that it was not accepted.
    pub arriving: Option<RequestId>,
    /// The signed request that is currently being passed to the state machine, and its sender.
    signed: Option<(RequestId, ClientId)>,
    /// Whether this replica has submitted the constructor call since it began to serve.
    constructing: bool,
    /// When a plain server in a Byzantine cluster was first called before its construction.
    called_early: Option<Time>,
    /// Details for the error message, if the latest request or execution is too large for a
    /// command.
    pub oversized: Option<Oversized>,
}

impl Requests {
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Returns the client that sent the request last.
    pub fn caller(&self, id: RequestId) -> Option<ClientId> {
        self.waiting.get(&id).map(|(client, _)| *client)
    }

    /// Returns the requests of other servers whose methods have not finished, during this execution.
    pub fn unexecuted(&self, running: Option<Ticket>) -> BTreeSet<RequestId> {
        let queued = self.nested.iter().filter(|(_, is_executed)| !**is_executed);
        let turned_away = self.turned_away.values().flatten();
        let turned_away = turned_away.filter(|_| running == self.turned_away_by);
        queued
            .map(|(id, _)| id)
            .chain(turned_away)
            .copied()
            .collect()
    }

    /// Remembers a request of another server if this response says that it has found no room.
    fn note_response(&mut self, client: ClientId, response: &ToClient, running: Option<Ticket>) {
        if let ToClient::Unknown { request } = response
            && running.is_some()
            && self.nested.contains_key(&request.id)
        {
            if std::mem::replace(&mut self.turned_away_by, running) != running {
                self.turned_away.clear();
            }
            let requests = self
                .turned_away
                .entry((client, request.id.session))
                .or_default();
            requests.insert(request.id);
            if requests.len() > TURNED_AWAY_MAX {
                requests.pop_last();
            }
        }
    }

    pub fn note_executed(&mut self, id: RequestId) {
        self.turned_away.clear();
        if let Some(is_executed) = self.nested.get_mut(&id) {
            *is_executed = true;
        }
    }

    pub fn add(&mut self, id: RequestId, client: ClientId, now: Time) {
        if let Some((other, _)) = self.waiting.insert(id, (client, now))
            && other != client
        {
            self.also_waiting.entry(id).or_default().insert(other);
        }
    }

    /// Lets the answer to a request that has not arrived go to the clients of its session.
    pub fn add_session_clients(&mut self, id: RequestId, now: Time) {
        let is_related = |other: &RequestId| other.session == id.session;
        let last = self.waiting.iter().filter(|(it, _)| is_related(it));
        let mut clients = BTreeSet::from_iter(last.map(|(_, (client, _))| *client));
        let earlier = self.also_waiting.iter().filter(|(it, _)| is_related(it));
        clients.extend(earlier.flat_map(|(_, clients)| clients));
        let turned_away = self.turned_away.keys();
        let turned_away = turned_away.filter(|(_, session)| *session == id.session);
        clients.extend(turned_away.map(|(client, _)| client));
        for client in clients {
            self.add(id, client, now);
        }
    }

    pub fn assert_invariants(&self) {
        assert!(
            self.arriving.is_none() && self.signed.is_none(),
            "a request arrives within one event"
        );
        assert!(
            !self.also_waiting.values().any(BTreeSet::is_empty),
            "requests without clients are dropped"
        );
    }

    pub fn forget(&mut self, client: ClientId) {
        self.waiting.retain(|_, (waiting, _)| *waiting != client);
        self.turned_away.retain(|(other, _), _| *other != client);
        self.cancellations.forget(client);
        self.also_waiting.retain(|_, others| {
            others.remove(&client);
            !others.is_empty()
        });
        self.nested
            .retain(|id, _| self.waiting.contains_key(id) || self.also_waiting.contains_key(id));
    }

    /// Removes all requests, and returns each with every client that waits for it.
    pub fn take_all(&mut self) -> BTreeSet<(RequestId, ClientId)> {
        let last = std::mem::take(&mut self.waiting).into_iter();
        let last = last.map(|(id, (client, _))| (id, client));
        let earlier = std::mem::take(&mut self.also_waiting).into_iter();
        let earlier =
            earlier.flat_map(|(id, clients)| clients.into_iter().map(move |client| (id, client)));
        last.chain(earlier).collect()
    }
}

/// Whether another server may be waiting for a request. Withdrawals and settlements have no chain.
fn is_nested(request: &Request) -> bool {
    Call::decode(&request.call)
        .is_ok_and(|call| !call.chain.is_empty() || [WITHDRAW, SETTLE].contains(&call.method()))
}

/// Returns the constructor call of a server.
pub(crate) fn constructor_of(entry: &Entry) -> Request {
    Request {
        id: RequestId::construction(entry.id),
        acknowledged: 0,
        call: Call::encode(&[], &[&entry.args]).into(),
    }
}

impl Replica {
    /// Whether this replica must submit the constructor call, which is the job of whichever
    /// replica serves a new server.
    pub(super) fn must_construct(&mut self, now: Time) -> bool {
        if self.state.committed > 0 || self.entry.id == ServerId::DIRECTORY {
            return false;
        }
        let serves = self.machine.status().serves;
        if !serves {
            self.requests.constructing = false;
        }
        // The constructor of a plain server in a Byzantine cluster may need the grants that precede its
        // creator's call. The creator may have failed, though.
        let is_overdue =
            (self.requests.called_early).is_some_and(|at| now.since(at) >= CREATOR_PATIENCE);
        serves && !self.requests.constructing && (self.entry.creator().is_none() || is_overdue)
    }

    pub(crate) fn set_holders(&mut self, holders: &Arc<cmsl_protocol::Holders>) {
        self.machine.set_holders(holders);
    }

    /// Qualifies a request id with this server's id, as messages require.
    pub(super) fn named(&self, id: RequestId) -> ServerRequest {
        let server = self.entry.id;
        ServerRequest { server, id }
    }

    /// Handles a client request.
    pub(crate) fn request(
        &mut self,
        client: ClientId,
        request: Request,
        bookmark: Bookmark,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        let id = request.id;
        self.requests.cancellations.note_request(client, &request);
        if self.take_cancellation(client, &request, cx)? {
            return Ok(());
        }
        let has_log = self.entry.protocol.policy().properties().has_log;
        if id.is_read() && has_log && !self.only_reads(&request) {
            let message = self.refusal(id, cmsl_protocol::Refusal::NeedsCommand);
            cx.effects.push(to_client(client, message));
            return Ok(());
        }
        if self.intercept_request(client, &request, cx)? || self.take_await(client, &request, cx) {
            return Ok(());
        }
        let blank = self.state.committed == 0 && self.entry.id != ServerId::DIRECTORY;
        if self.entry.creator().is_some() && id == RequestId::construction(self.entry.id) {
            self.requests.constructing = self.machine.status().serves;
        } else if blank && self.entry.creator().is_some() {
            self.requests.called_early.get_or_insert(cx.now);
            self.step(Input::Tick, cx)?;
        }
        // Without a leader, a replica that is not a member passes the request to the protocol,
        // which redirects it or reports that the state is lost.
        let is_spare = || {
            let status = self.machine.status();
            status.leadership.is_none() && !status.serves
        };
        if blank && !is_spare() && (id.is_read() || !self.requests.constructing) {
            // Nothing may run before the constructor, and a read would bypass it in the queue.
            let message = ToClient::Redirect {
                request: self.named(id),
                leader: self.serving_host(),
                hosts: self.entry.hosts.clone(),
                is_untaken: true,
            };
            cx.effects.push(to_client(client, message));
            return Ok(());
        }
        self.requests.add(id, client, cx.now);
        self.log_call(id, cx, |server| format!("received for {server}"));
        self.requests.oversized = Oversized::arguments(&request.call);
        self.requests.arriving = Some(id);
        if self.class.may_block && is_nested(&request) {
            self.requests.nested.entry(id).or_default();
        }
        let input = self.input_for(request, bookmark, cx);
        self.step(input, cx)
    }

    /// Handles a signed request. The sender may be a faulty host that uses the id of another
    /// client's request, so an immediate response goes to the sender alone.
    pub(crate) fn signed_request(
        &mut self,
        client: ClientId,
        SignedRequest {
            request,
            endorsement,
            grant,
        }: SignedRequest,
        is_direct: bool,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        let id = request.id;
        self.requests.cancellations.note_request(client, &request);
        if self.intercept_request(client, &request, cx)?
            || self.take_await(client, &request, cx)
            || self.involve_caller(client, &request, cx)
        {
            return Ok(());
        }
        self.log_call(id, cx, |server| format!("received for {server}"));
        self.requests.oversized = Oversized::arguments(&request.call);
        self.requests.signed = Some((id, client));
        if self.class.may_block && is_nested(&request) {
            self.requests.nested.entry(id).or_default();
        }
        self.step(
            Input::Signed {
                request,
                endorsement,
                grant,
                is_direct,
            },
            cx,
        )?;
        if self.requests.signed.take().is_some() {
            self.requests.add(id, client, cx.now);
        }
        Ok(())
    }

    /// Tells a client to send its queued requests again later.
    pub(crate) fn refuse_queued(
        &mut self,
        client: ClientId,
        cx: &mut HostContext<'_>,
    ) -> Result<(), Fatal> {
        for (id, _) in self.requests.waiting.iter().filter(|it| it.1.0 == client) {
            self.machine.refuse_if_queued(*id);
        }
        let mut inner = VecDeque::new();
        self.distribute(cx, &mut inner);
        self.drain(inner, cx)
    }

    /// Whether `request` calls a read-only method and can run without a log entry.
    fn only_reads(&self, request: &Request) -> bool {
        Call::decode(&request.call).is_ok_and(|call| match self.entry.id {
            ServerId::DIRECTORY => call.body == cmsl_client::call::directory::STAMP.to_le_bytes(),
            _ => is_read_only(call.method()) && call.request_id.is_none(),
        })
    }

    /// Answers a client's query about the progress of its request.
    pub(crate) fn probe(&mut self, client: ClientId, id: RequestId, cx: &mut HostContext<'_>) {
        let status = self.machine.status();
        let request = self.named(id);
        let serves = status.serves || self.entry.is_voted();
        let is_known = self.requests.waiting.contains_key(&id) || self.holds(client, id);
        let message = match is_known {
            false => ToClient::Unknown { request },
            true if self.is_working_on_read(id, status.quorum_connected) => {
                ToClient::Working { request }
            }
            true if serves && status.quorum_connected => ToClient::Working { request },
            true if serves => return,
            true => self.redirect(id, self.serving_host()),
        };
        cx.effects.push(to_client(client, message));
    }

    pub(super) fn refusal(&self, id: RequestId, why: cmsl_protocol::Refusal) -> ToClient {
        let request = self.named(id);
        match why {
            cmsl_protocol::Refusal::Redirect { hint } => {
                self.redirect(id, hint.map(|replica_id| HostId(replica_id.0)))
            }
            cmsl_protocol::Refusal::UnknownSession => {
                // A session id in the format of an earlier release can only belong to a calling
                // server.
                let caller = match Caller::of(id.session) {
                    Caller::Program => Caller::Program,
                    Caller::Server | Caller::Legacy => Caller::Server,
                };
                let generation = self.machine.next_generation(caller);
                ToClient::Expired {
                    request,
                    generation,
                }
            }
            cmsl_protocol::Refusal::Trimmed => ToClient::Refused {
                request,
                why: Refusal::Forgotten,
            },
            cmsl_protocol::Refusal::StateLost => ToClient::Refused {
                request,
                why: Refusal::StateLost,
            },
            cmsl_protocol::Refusal::Busy => ToClient::Unknown { request },
            cmsl_protocol::Refusal::TooLarge => self.too_large(request),
            cmsl_protocol::Refusal::NeedsCommand => ToClient::Refused {
                request,
                why: Refusal::NeedsCommand,
            },
        }
    }

    /// Returns the constructor call, and notes that it is being submitted.
    pub(super) fn construct(&mut self) -> Request {
        self.requests.constructing = true;
        constructor_of(&self.entry)
    }

    /// Returns the host to which clients should send their requests, if one is known.
    pub(crate) fn serving_host(&self) -> Option<HostId> {
        let serving = self.machine.status().serving_replica;
        serving.map(|replica_id| HostId(replica_id.0))
    }

    /// Sends the client elsewhere with a request that this replica may have taken.
    pub(super) fn redirect(&self, id: RequestId, leader: Option<HostId>) -> ToClient {
        ToClient::Redirect {
            request: self.named(id),
            leader,
            hosts: self.entry.hosts.clone(),
            is_untaken: false,
        }
    }

    /// Sends a response to every client that waits for the request.
    pub(super) fn answer(
        &mut self,
        id: RequestId,
        mut message: ToClient,
        cx: &mut HostContext<'_>,
    ) {
        self.add_receipt(id, &mut message);
        let running = self.executions.interrupts.running_ticket();
        if let Some((_, to)) = self.requests.signed.take_if(|(signed, _)| *signed == id) {
            let is_reply = matches!(message, ToClient::Reply { .. });
            self.requests.note_response(to, &message, running);
            let message = message.clone();
            cx.effects.push(Effect::ToClient { to, message });
            if !is_reply {
                if !self.requests.waiting.contains_key(&id) {
                    self.requests.nested.remove(&id);
                }
                return;
            }
        } else if let Some(to) = self.requests.caller(id) {
            self.requests.note_response(to, &message, running);
        }
        self.requests.nested.remove(&id);
        for to in self.requests.also_waiting.remove(&id).into_iter().flatten() {
            self.attendant.note_reply(to, &message, cx.now);
            let message = message.clone();
            cx.effects.push(Effect::ToClient { to, message });
        }
        let Some((to, since)) = self.requests.waiting.remove(&id) else {
            return;
        };
        if let ToClient::Redirect { is_untaken, .. } = &mut message {
            *is_untaken = self.requests.arriving == Some(id);
        }
        self.attendant.note_reply(to, &message, cx.now);
        let took = cx.now.since(since);
        cx.counters.calls.note(took, cx.now);
        if !matches!(message, ToClient::Redirect { .. }) {
            let (count, time) = self.requests.answered;
            self.requests.answered = (count + 1, time.saturating_add(took));
        }
        self.log_call(id, cx, |server| {
            let milliseconds = took.as_secs_f64() * 1000.0;
            format!("{server} responded after {milliseconds:.1} ms")
        });
        cx.effects.push(Effect::ToClient { to, message });
    }
}
