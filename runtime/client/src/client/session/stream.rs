//! A stream: the requests of one session to one server.
//!
//! *Sequenced requests* are numbered without gaps, and the server executes each number at most
//! once. *Reads* are read-only calls that have a separate range of numbers and need no command. To
//! *settle* a call with an unknown outcome, the client sends a no-op under the call's number. A
//! *nested call* is one that a server's method makes; that server's journal numbers it.
//!
//! Invariant: while reads are unanswered, no pending sequenced request has been sent. Reads
//! complete in program order, because they are sent in order and a replica answers in order.
//! Resent reads get new numbers, so that late replies to earlier copies are ignored.
//!
//! An overloaded server rejects requests. The stream then halves its *window*, the limit on
//! requests in flight, and grows it by one for each full window of replies. Without the window,
//! rejecting the resent requests would cost the server more than answering them.

use super::failure::UNREADABLE;
use super::{Kind, Outgoing};
use crate::client::route::{AllHosts, FindLeader, Resend, Route};
use crate::client::voting::ALL_HOSTS;
use crate::client::{Bookmarks, Grants, Ticket};
use crate::message::{Refusal, ServerRequest, ToKernel};
use cmsl_base::clock::Time;
use cmsl_base::identity::{
    Caller, HostId, HostInfo, ServerId, generation_of, is_of_reader, marked, random_bits_of,
};
use cmsl_protocol::RequestId;
use std::collections::BTreeMap;
use std::time::Duration;

/// Initial delay before a request that no host accepted is resent. It doubles with each attempt.
pub(super) const RETRY_MIN: Duration = Duration::from_millis(2);
/// Maximum delay before such a request is resent.
pub(super) const RETRY_MAX: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StreamKey {
    pub server: ServerId,
    pub numbers: Numbering,
}

/// The source of a stream's session id and sequence numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Numbering {
    /// The client's own session.
    Own,
    /// The fixed id of the constructor call, which the server also sends to itself.
    Construction,
    /// The session whose calls are being settled.
    Of(u128),
    /// The session in which a server's journal numbers its nested calls.
    Journal(u128),
    /// The questions for the outcomes of queued calls. They never reach the server's log.
    Waits,
    /// The direct copies of nested reads.
    Direct,
}

/// The possible senders of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// Only this client.
    Own,
    /// Other senders too, so the request may be executed even if this client never sent it.
    Shared,
}

impl StreamKey {
    /// Returns the session id with which the stream starts.
    pub(super) fn session(self, own: u128) -> u128 {
        match self.numbers {
            Numbering::Own => own,
            // The coordinators use 1 to 4.
            Numbering::Waits => own ^ 5,
            Numbering::Direct => own ^ 6,
            Numbering::Construction => u128::from(self.server.0),
            Numbering::Of(session) | Numbering::Journal(session) => session,
        }
    }
}

struct Pending {
    ticket: Ticket,
    call: Vec<u8>,
    /// Number of copies sent.
    sent: u32,
    /// Number of those copies that a host returned without accepting them.
    returned: u32,
    origin: Origin,
}

impl Pending {
    /// Whether a replica may have accepted a copy other than the one that was just rejected.
    fn is_in_doubt(&self) -> bool {
        self.origin == Origin::Shared || self.sent > self.returned.saturating_add(1)
    }
}

/// A request's number and the highest one to acknowledge, if the caller numbers it, and its ticket and call.
type Drained = (Option<(u64, u64)>, (Ticket, Vec<u8>));

/// A request that the client has given up on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct GivenUp {
    pub ticket: Ticket,
    /// If the request may have been executed: its id, and the oldest unanswered sequence number.
    pub unknown: Option<(RequestId, u64)>,
}

/// The requests in flight to one server, and their routing state.
pub(super) struct Stream {
    /// The session id of the requests. It changes after requests fail with an unknown outcome, so
    /// that the server keeps their replies for settling.
    pub session: u128,
    next: u64,
    /// The highest sequence number to acknowledge, if the caller numbers the requests.
    settled: Option<u64>,
    pending: BTreeMap<u64, Pending>,
    next_read: u64,
    reads: BTreeMap<u64, Pending>,
    /// Whether the sequenced requests are held back until the reads are answered.
    holds: bool,
    /// The number of the last sequenced request that was sent.
    sent: u64,
    /// The number of the last read that was sent.
    sent_read: u64,
    /// Number of requests that were sent and are not complete.
    in_flight: usize,
    /// Upper limit for `in_flight`.
    window: usize,
    /// Number of replies since the window last changed.
    answered: usize,
    route: Box<dyn Route>,
    bookmarks: Bookmarks,
    /// The source of the sessions, and the called server, if the caller is the holder of grants.
    grants: Option<(Grants, ServerId)>,
    /// Nothing is sent before this time.
    pub retry_at: Option<Time>,
    pause: Duration,

    /// The time at which a replica last served the stream, or at which it was last idle.
    pub alive: Time,
    /// The start of the current wait for the target: the last resend or response.
    pub last_activity: Time,
    /// Whether a host has reported, since `alive`, that its program cannot read the
    /// state.
    pub is_unreadable: bool,
    /// Whether the target has served a request since it became the target.
    pub is_served: bool,
    /// Whether the target has been probed since `last_activity`.
    pub probed: bool,
    /// The time for which the target had been silent when the last request was given up. It counts
    /// toward the next request's wait for that target. Otherwise, requests with short timeouts
    /// would never switch hosts.
    pub silent: Duration,
}

impl Stream {
    pub(super) fn new(home: HostId, session: u128, bookmarks: Bookmarks, now: Time) -> Self {
        let route: Box<dyn Route> = match home {
            ALL_HOSTS => Box::new(AllHosts { target: home }),
            _ => Box::new(FindLeader::new(home)),
        };
        Self {
            session,
            next: 1,
            settled: None,
            pending: BTreeMap::new(),
            next_read: RequestId::READS + 1,
            reads: BTreeMap::new(),
            holds: false,
            sent: 0,
            sent_read: 0,
            in_flight: 0,
            window: usize::MAX,
            answered: 0,
            route,
            bookmarks,
            grants: None,
            retry_at: None,
            is_unreadable: false,
            pause: RETRY_MIN,

            alive: now,
            last_activity: now,
            is_served: false,
            probed: false,
            silent: Duration::ZERO,
        }
    }

    /// Makes a new stream use the sessions of a plain server in a Byzantine cluster.
    pub(super) fn under(self, grants: Grants, server: ServerId) -> Self {
        Self {
            session: grants.new_session(server, 0),
            grants: Some((grants, server)),
            ..self
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_empty() && self.reads.is_empty()
    }

    pub(super) fn tickets(&self) -> impl Iterator<Item = Ticket> {
        self.pending
            .values()
            .chain(self.reads.values())
            .map(|it| it.ticket)
    }

    /// Returns the number, the ticket and the call of each unanswered request, in program order.
    pub(super) fn requests(&self) -> impl Iterator<Item = (u64, Ticket, &[u8])> {
        self.reads
            .iter()
            .chain(&self.pending)
            .map(|(number, it)| (*number, it.ticket, it.call.as_slice()))
    }

    /// Whether the window has let this sequenced request pass.
    pub(super) fn is_sent(&self, sequence: u64) -> bool {
        sequence <= self.sent
    }

    /// Whether sequenced requests are unanswered.
    pub(super) fn has_changes(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(super) fn has(&self, seq: u64) -> bool {
        self.pending.contains_key(&seq) || self.reads.contains_key(&seq)
    }

    /// Sets the sequence number of the next request, and the highest number to acknowledge.
    pub(super) fn number_from(&mut self, next: u64, settled: u64) {
        self.next = next;
        self.settled = Some(settled);
    }

    /// Adds a request and returns its number.
    pub(super) fn push(
        &mut self,
        ticket: Ticket,
        kind: Kind,
        origin: Origin,
        call: Vec<u8>,
        now: Time,
    ) -> u64 {
        if self.is_idle() {
            self.alive = now;
            self.route.begin();
            self.last_activity = now - std::mem::take(&mut self.silent);
            self.probed = false;
        }
        let request = Pending {
            ticket,
            call,
            sent: 0,
            returned: 0,
            origin,
        };
        if matches!(kind, Kind::Read | Kind::LatestRead) && self.pending.is_empty() {
            self.push_read(request)
        } else {
            self.holds = !self.reads.is_empty();
            self.push_in_sequence(request)
        }
    }

    fn push_in_sequence(&mut self, request: Pending) -> u64 {
        let seq = self.next;
        self.next += 1;
        // A caller that numbers its own requests may restart at a lower number.
        self.sent = self.sent.min(seq.saturating_sub(1));
        self.pending.insert(seq, request);
        seq
    }

    fn push_read(&mut self, request: Pending) -> u64 {
        let seq = self.next_read;
        self.next_read += 1;
        self.reads.insert(seq, request);
        seq
    }

    /// Whether a reply to this request can be accepted now. False for a read while an earlier read
    /// is unanswered: that read will be resent, and this one with it.
    pub(super) fn may_be_answered(&self, seq: u64) -> bool {
        let first = self.reads.keys().next();
        !self.reads.contains_key(&seq) || first == Some(&seq)
    }

    /// Removes a completed request and returns its ticket.
    pub(super) fn take(&mut self, seq: u64) -> Option<Ticket> {
        let request = self.pending.remove(&seq);
        let sent = if request.is_some() {
            self.sent
        } else {
            self.sent_read
        };
        let request = request.or_else(|| self.reads.remove(&seq))?;
        self.in_flight -= usize::from(seq <= sent);
        self.answered += 1;
        if self.answered >= self.window {
            self.answered = 0;
            self.window += 1;
        }
        Some(request.ticket)
    }

    /// Turns this read and all later reads into sequenced requests, ahead of those that are held
    /// back.
    pub(super) fn needs_command(&mut self, seq: u64) {
        if !self.reads.contains_key(&seq) {
            return;
        }
        let reads = self.reads.split_off(&seq);
        let held = std::mem::take(&mut self.pending);
        self.next -= held.len() as u64;
        for request in reads.into_values().chain(held.into_values()) {
            self.push_in_sequence(request);
        }
        self.holds = true;
    }

    /// Ends the hold once all reads are answered. Returns true only for the call that ends it.
    pub(super) fn release(&mut self) -> bool {
        let release = self.holds && self.reads.is_empty();
        if release {
            self.holds = false;
        }
        release
    }

    /// Whether this is the oldest pending sequenced request.
    pub(super) fn is_first(&self, sequence: u64) -> bool {
        self.pending.keys().next() == Some(&sequence)
    }

    /// Records that a host returned one copy of this request without accepting it.
    pub(super) fn was_not_taken(&mut self, sequence: u64) {
        if let Some(request) = self.pending.get_mut(&sequence) {
            request.returned = request.returned.saturating_add(1);
        }
    }

    /// Returns the id of the latest sequenced request.
    pub(super) fn last(&self) -> RequestId {
        let (session, sequence) = (self.session, self.next - 1);
        RequestId { session, sequence }
    }

    /// Records that a request may have been executed, whatever the hosts say.
    pub(super) fn doubt(&mut self, sequence: u64) {
        if let Some(request) = self.pending.get_mut(&sequence) {
            request.sent = u32::MAX;
        }
    }

    /// Starts a new session, of at least this generation, for later requests.
    fn renew(&mut self, generation: u64) {
        let generation = generation.max(generation_of(self.session));
        // One step of a full-period linear congruential generator, so ids never repeat.
        let random = random_bits_of(self.session)
            .wrapping_mul(0x5851_f42d_4c95_7f2d)
            .wrapping_add(1);
        let random = marked(random, is_of_reader(self.session));
        let session = match &self.grants {
            Some((grants, server)) => grants.new_session(*server, generation),
            None => Caller::Program.session(generation, random),
        };
        (self.session, self.next, self.sent) = (session, 1, 0);
    }

    /// Moves the pending requests to a new session of this generation, unless any of them may have
    /// been executed. Returns whether they were moved.
    pub(super) fn move_to_new_session(&mut self, generation: u64) -> bool {
        if self.pending.values().any(Pending::is_in_doubt) {
            return false;
        }
        self.renew(generation);
        for request in std::mem::take(&mut self.pending).into_values() {
            self.push_in_sequence(Pending {
                sent: 0,
                returned: 0,
                ..request
            });
        }
        true
    }

    /// Removes all requests, in program order.
    pub(super) fn drain(self) -> impl Iterator<Item = Drained> {
        let first = self.pending.keys().next().map(|first| first - 1);
        let settled = self.settled.min(first);
        let requests = self.reads.into_iter().chain(self.pending);
        requests.map(move |(number, it)| (Some(number).zip(settled), (it.ticket, it.call)))
    }

    /// Fails all requests. If any of them may have been executed, and the stream numbers its own
    /// requests, later requests use a new session of this generation.
    pub(super) fn fail_all(&mut self, generation: u64) -> Vec<GivenUp> {
        // A later leader may send a nested call that this leader has numbered but not sent.
        self.give_up(generation, self.settled.is_some())
    }

    /// Fails all requests because the server has been deleted.
    pub(super) fn fail_deleted(mut self) -> Vec<GivenUp> {
        self.give_up(0, false)
    }

    fn give_up(&mut self, generation: u64, may_be_sent_later: bool) -> Vec<GivenUp> {
        self.retry_at = None;
        self.holds = false;
        let reads = std::mem::take(&mut self.reads).into_values();
        let pending = std::mem::take(&mut self.pending);
        self.in_flight = 0;
        let (session, first) = (self.session, pending.first_key_value());
        let since = first.map_or(0, |(first, _)| *first);
        let unsent = pending.iter().find(|(_, request)| request.sent == 0);
        let unsent = unsent.map(|(first, _)| *first);
        // The constructor call has a fixed request id, so its stream must keep its session, like a
        // stream whose requests the caller numbers.
        let is_own = pending
            .values()
            .all(|request| request.origin == Origin::Own);
        if self.settled.is_none() && is_own {
            if unsent == Some(since) {
                self.next = since;
            } else if !pending.is_empty() {
                self.renew(generation);
            }
        }
        let reads = reads.map(|request| GivenUp {
            ticket: request.ticket,
            unknown: None,
        });
        let changes = pending.into_iter().map(|(sequence, request)| GivenUp {
            ticket: request.ticket,
            unknown: (may_be_sent_later || request.origin == Origin::Shared || request.sent > 0)
                .then_some((RequestId { session, sequence }, since)),
        });
        reads.chain(changes).collect()
    }

    /// Returns the oldest unanswered sequence number if a rejected request may nevertheless have
    /// been executed.
    pub(super) fn is_unknown(&self, sequence: u64, why: Refusal) -> Option<u64> {
        let request = self.pending.get(&sequence)?;
        let first = *self.pending.first_key_value()?.0;
        let unknown = match why {
            // An earlier copy may have reached a replica before the server disappeared.
            Refusal::Deleted | Refusal::StateLost => request.is_in_doubt(),
            Refusal::Interrupted | Refusal::Forgotten => true,
            Refusal::Reentrant
            | Refusal::TooLarge
            | Refusal::NeedsCommand
            | Refusal::Unreadable
            | Refusal::NotAllowed
            | Refusal::ReadOnly => false,
        };
        unknown.then_some(first)
    }

    /// Resets the timeouts and the backoff after a replica has served a request.
    pub(super) fn served(&mut self, now: Time) {
        self.is_unreadable = false;
        self.is_served = true;
        self.alive = now;
        self.last_activity = now;
        self.probed = false;
        self.pause = RETRY_MIN;
        self.route.served();
    }

    /// Makes sure that the target is a host that has not been tried, after the server has timed
    /// out. Returns false if every host has been tried.
    pub(super) fn try_another(&mut self, all: &[HostId], now: Time) -> bool {
        let before = self.target();
        let has_target = self.route.try_another(all);
        if self.target() != before {
            (self.retry_at, self.last_activity) = (Some(now), now);
            self.is_served = false;
        }
        has_target
    }

    pub(super) fn target(&self) -> HostId {
        self.route.target()
    }

    /// Makes an idle stream start at a host that has served another one.
    pub(super) fn aim_at(&mut self, host: HostId) {
        if host != self.target() {
            self.route = Box::new(FindLeader::new(host));
            (self.silent, self.is_served) = (Duration::ZERO, false);
        }
    }

    /// Explains, for an error message, why the server has not responded.
    pub(super) fn explain_silence(&self, known: &[HostInfo]) -> String {
        self.route
            .explain_silence(self.is_unreadable.then_some(UNREADABLE), known)
    }

    /// Excludes `pause` from the time that counts toward timeouts.
    pub(super) fn extend_timeouts(&mut self, pause: Duration, now: Time) {
        self.alive = (self.alive + pause).min(now);
        self.last_activity = now;
        self.probed = false;
    }

    /// Switches to another host, because the target is unreachable or silent.
    pub(super) fn switch_host(&mut self, all: &[HostId], now: Time) {
        let resend = self.route.failed(all);
        self.switched(resend, now);
    }

    /// Follows the target's redirect, which may name a host to try and the hosts of the replicas.
    pub(super) fn redirect(
        &mut self,
        hint: Option<HostId>,
        replicas: Vec<HostId>,
        all: &[HostId],
        now: Time,
    ) {
        let resend = self.route.redirected(hint, replicas, all);
        self.switched(resend, now);
    }

    fn switched(&mut self, resend: Resend, now: Time) {
        self.is_served = false;
        self.last_activity = now;
        self.probed = false;
        match resend {
            Resend::Now => self.retry_at = None,
            Resend::Later => self.retry_soon(now),
        }
    }

    /// Handles an overloaded target: halves the window and retries after a delay.
    pub(super) fn refused(&mut self, now: Time) {
        self.route.overloaded();
        self.window = (self.in_flight / 2).max(1);
        self.answered = 0;
        self.retry_soon(now);
    }

    /// Schedules a retry, with exponential backoff.
    pub(super) fn retry_soon(&mut self, now: Time) {
        self.retry_at = Some(now + self.pause);
        self.pause = (self.pause * 2).min(RETRY_MAX);
    }

    /// Returns the first unsent request, unless reads or the window hold it back.
    fn next_unsent(&mut self) -> Option<(u64, &mut Pending)> {
        if self.in_flight >= self.window {
            return None;
        }
        let (requests, sent) = if self.reads.is_empty() {
            (&mut self.pending, self.sent)
        } else {
            (&mut self.reads, self.sent_read)
        };
        let (sequence, request) = requests.range_mut(sent + 1..).next()?;
        Some((*sequence, request))
    }

    fn request(&self, server: ServerId, sequence: u64) -> ServerRequest {
        let session = self.session;
        let id = RequestId { session, sequence };
        ServerRequest { server, id }
    }

    /// Returns the sequence number up to which the server may discard the replies.
    pub(super) fn acknowledged(&self) -> u64 {
        let oldest = self.pending.keys().next().copied().unwrap_or(self.next);
        self.settled.unwrap_or(u64::MAX).min(oldest - 1)
    }

    /// Sends unsent requests, oldest first, until the window is full.
    pub(super) fn send_more(&mut self, server: ServerId, out: &mut Vec<Outgoing>) {
        while let Some((seq, request)) = self.next_unsent() {
            request.sent = request.sent.saturating_add(1);
            let call = request.call.clone();
            let message = ToKernel::Request {
                request: self.request(server, seq),
                acknowledged: self.acknowledged(),
                call,
                bookmark: self.bookmarks.of(server),
            };
            out.push((self.target(), message));
            self.in_flight += 1;
            if self.reads.is_empty() {
                self.sent = seq;
            } else {
                self.sent_read = seq;
            }
        }
    }

    /// Returns a probe for the oldest request.
    pub(super) fn probe(&self, server: ServerId) -> Option<ToKernel> {
        let seq = *self.reads.keys().chain(self.pending.keys()).next()?;
        Some(ToKernel::Probe {
            request: self.request(server, seq),
        })
    }

    /// Resends all requests to the target, oldest first, except those that reads or the window hold
    /// back.
    pub(super) fn send_all(&mut self, server: ServerId, now: Time, out: &mut Vec<Outgoing>) {
        self.retry_at = None;
        self.last_activity = now;
        self.probed = false;
        for read in std::mem::take(&mut self.reads).into_values() {
            self.push_read(read);
        }
        (self.sent, self.sent_read, self.in_flight) = (0, 0, 0);
        self.send_more(server, out);
    }

    /// Returns the time at which the stream's next timer expires.
    pub(super) fn due(&self) -> Time {
        let next = if self.probed {
            super::PROBE + super::TIMEOUT
        } else {
            super::PROBE
        };
        self.retry_at
            .unwrap_or(self.last_activity + next + Duration::from_millis(1))
    }
}
