//! The requests of one session to one server: those in sequence, and reads.
//!
//! Invariant: while reads are unanswered, nothing in sequence has been sent. Reads are answered in
//! the order in which they were made: they are sent in order, and the leader answers in order. When
//! they are sent again they get new numbers, so that a late answer to what was sent before is no
//! answer any more.
//!
//! A server that has too much to do refuses requests. Then fewer are sent at a time, and one more
//! for each round that is answered: to send all again would give it more to do than to answer them.

use super::{Kind, Outgoing};
use crate::client::Ticket;
use crate::clock::Time;
use crate::identity::{Caller, HostId, ServerId, generation_of, random_bits_of};
use crate::message::{Refusal, ServerRequest, ToKernel};
use crate::protocol::RequestId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The pause before a request is sent again that nobody took, doubled each time up to the maximum.
const RETRY_MIN: Duration = Duration::from_millis(2);
const RETRY_MAX: Duration = Duration::from_millis(50);
/// Redirections that are followed at once before a pause is made.
const FOLLOWED_AT_ONCE: u32 = 3;

/// Which stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StreamKey {
    pub server: ServerId,
    pub numbers: Numbers,
}

/// Whose numbers the requests of a stream have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Numbers {
    /// The session's own.
    Own,
    /// That of the one request that the server also sends to itself.
    Construction,
    /// Those of a session whose calls are settled.
    Of(u128),
    /// Those that the journal of a server gives to its nested calls in this session.
    Journal(u128),
}

/// The senders of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// This client alone.
    Own,
    /// Others too, so it may be executed although it never left here.
    Shared,
}

impl StreamKey {
    /// The session that the first requests of this stream are of.
    pub(super) fn session(self, own: u128) -> u128 {
        match self.numbers {
            Numbers::Own => own,
            Numbers::Construction => u128::from(self.server.0),
            Numbers::Of(session) | Numbers::Journal(session) => session,
        }
    }
}

struct Pending {
    ticket: Ticket,
    call: Vec<u8>,
    /// How often it was sent.
    sent: u32,
    /// Number of those copies that a host has returned without taking them.
    returned: u32,
    origin: Origin,
}

impl Pending {
    /// Whether a replica may have taken a copy other than the one that it has just refused.
    fn is_in_doubt(&self) -> bool {
        self.origin == Origin::Shared || self.sent > self.returned.saturating_add(1)
    }
}

/// A request that is given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct GivenUp {
    pub ticket: Ticket,
    /// Its identity, and the first number that had no answer, if it may have been executed.
    pub unknown: Option<(RequestId, u64)>,
}

/// Requests in flight to one server, and where they go.
pub(super) struct Stream {
    /// The session that its requests are of. After some whose outcome is unknown it is another one,
    /// so that the server keeps the answers to them.
    pub session: u128,
    next: u64,
    /// Replies up to this number are not needed any more, if somebody else says so.
    settled: Option<u64>,
    pending: BTreeMap<u64, Pending>,
    next_read: u64,
    reads: BTreeMap<u64, Pending>,
    /// What is pending was held back for the sake of reads, and has not been sent.
    holds: bool,
    /// The last that was sent in sequence, and the last read.
    sent: u64,
    sent_read: u64,
    /// How many were sent and are not done with.
    flying: usize,
    /// No more than that.
    window: usize,
    /// How many were answered since the window last changed.
    answered: usize,
    /// The host that requests are sent to.
    pub target: HostId,
    /// The hosts of the server's replicas, once known.
    pub hosts: Vec<HostId>,
    /// None of these led, or all are gone: they may have changed, and any host knows it.
    asks_all: bool,
    /// The hosts that have had their chance since a leader last spoke.
    tried: BTreeSet<HostId>,
    /// Who leads it, as the host that was asked last knew.
    pub leader: Option<HostId>,
    /// Nothing is sent before this time.
    pub retry_at: Option<Time>,
    pause: Duration,
    redirected: u32,
    /// When a leader with a quorum last spoke of this server, or the stream last was idle.
    pub alive: Time,
    /// When the target last was sent something anew or said something.
    pub spoken: Time,
    /// Since a leader last spoke, a host has said that its program cannot read the state.
    pub is_unreadable: bool,
    /// Whether the target was asked since.
    pub probed: bool,
    /// For how long it had been silent when the last request was given up: that counts on, or
    /// requests with short timeouts would never leave it.
    pub silent: Duration,
}

impl Stream {
    pub(super) fn new(home: HostId, session: u128, now: Time) -> Self {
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
            flying: 0,
            window: usize::MAX,
            answered: 0,
            target: home,
            hosts: Vec::new(),
            asks_all: false,
            tried: BTreeSet::new(),
            leader: None,
            retry_at: None,
            is_unreadable: false,
            pause: RETRY_MIN,
            redirected: 0,
            alive: now,
            spoken: now,
            probed: false,
            silent: Duration::ZERO,
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_empty() && self.reads.is_empty()
    }

    pub(super) fn has(&self, seq: u64) -> bool {
        self.pending.contains_key(&seq) || self.reads.contains_key(&seq)
    }

    /// The next request has this number, and replies up to the other one are not needed any more.
    pub(super) fn number_from(&mut self, next: u64, settled: u64) {
        self.next = next;
        self.settled = Some(settled);
    }

    /// Adds a request and gives its number.
    pub(super) fn push(
        &mut self,
        ticket: Ticket,
        (kind, origin): (Kind, Origin),
        call: Vec<u8>,
        now: Time,
    ) -> u64 {
        if self.is_idle() {
            self.alive = now;
            self.tried.clear();
            self.spoken = now - std::mem::take(&mut self.silent);
            self.probed = false;
        }
        let request = Pending {
            ticket,
            call,
            sent: 0,
            returned: 0,
            origin,
        };
        if kind == Kind::Read && self.pending.is_empty() {
            self.push_read(request)
        } else {
            self.holds = !self.reads.is_empty();
            self.push_in_sequence(request)
        }
    }

    fn push_in_sequence(&mut self, request: Pending) -> u64 {
        let seq = self.next;
        self.next += 1;
        // Who numbers its requests itself may begin anew.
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

    /// Whether an answer to this request is in order; otherwise an earlier read will be sent again,
    /// and it with it.
    pub(super) fn may_be_answered(&self, seq: u64) -> bool {
        let first = self.reads.keys().next();
        !self.reads.contains_key(&seq) || first == Some(&seq)
    }

    /// Takes a request out that is done with.
    pub(super) fn take(&mut self, seq: u64) -> Option<Ticket> {
        let request = self.pending.remove(&seq);
        let sent = if request.is_some() {
            self.sent
        } else {
            self.sent_read
        };
        let request = request.or_else(|| self.reads.remove(&seq))?;
        self.flying -= usize::from(seq <= sent);
        self.answered += 1;
        if self.answered >= self.window {
            self.answered = 0;
            self.window += 1;
        }
        Some(request.ticket)
    }

    /// This read, and those after it, go in sequence: before what is held back for them.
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

    /// Whether what was held back may go now; says so once.
    pub(super) fn release(&mut self) -> bool {
        let release = self.holds && self.reads.is_empty();
        if release {
            self.holds = false;
        }
        release
    }

    /// Whether this is the oldest request in sequence.
    pub(super) fn is_first(&self, sequence: u64) -> bool {
        self.pending.keys().next() == Some(&sequence)
    }

    /// A host has returned one copy of this request without taking it.
    pub(super) fn was_not_taken(&mut self, sequence: u64) {
        if let Some(request) = self.pending.get_mut(&sequence) {
            request.returned = request.returned.saturating_add(1);
        }
    }

    /// Later requests belong to a new session, of at least this generation.
    fn renew(&mut self, generation: u64) {
        let generation = generation.max(generation_of(self.session));
        // A step of a full-period congruential generator, so no id comes back.
        let random = random_bits_of(self.session)
            .wrapping_mul(0x5851_f42d_4c95_7f2d)
            .wrapping_add(1);
        (self.session, self.next, self.sent) = (Caller::Program.session(generation, random), 1, 0);
    }

    /// The server has refused this session. If none of its requests can have been executed, they
    /// move to a new session of this generation; returns whether they did.
    pub(super) fn begin_anew(&mut self, generation: u64) -> bool {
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

    /// Gives all requests up. Later ones belong to a new session of this generation, if any of
    /// these may have been executed and nobody else numbers them.
    pub(super) fn fail_all(&mut self, generation: u64) -> Vec<GivenUp> {
        // A later leader may send a nested call that this one has only numbered.
        self.give_up(generation, self.settled.is_some())
    }

    /// Gives up all requests for a server that has been deleted.
    pub(super) fn fail_deleted(mut self) -> Vec<GivenUp> {
        self.give_up(0, false)
    }

    fn give_up(&mut self, generation: u64, may_be_sent_later: bool) -> Vec<GivenUp> {
        self.retry_at = None;
        self.holds = false;
        let reads = std::mem::take(&mut self.reads).into_values();
        let pending = std::mem::take(&mut self.pending);
        self.flying = 0;
        let (session, first) = (self.session, pending.first_key_value());
        let since = first.map_or(0, |(first, _)| *first);
        let unsent = pending.iter().find(|(_, request)| request.sent == 0);
        let unsent = unsent.map(|(first, _)| *first);
        // The construction has a fixed identity, too.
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

    /// Whether a request that is refused may have been executed all the same; then since which
    /// number there was no answer.
    pub(super) fn is_unknown(&self, sequence: u64, why: Refusal) -> Option<u64> {
        let request = self.pending.get(&sequence)?;
        let first = *self.pending.first_key_value()?.0;
        let unknown = match why {
            // What was sent before may have come to a replica that was still there.
            Refusal::Deleted | Refusal::StateLost => request.is_in_doubt(),
            Refusal::Interrupted | Refusal::Forgotten => true,
            Refusal::Reentrant
            | Refusal::TooLarge
            | Refusal::NeedsCommand
            | Refusal::Unreadable
            | Refusal::NotAllowed => false,
        };
        unknown.then_some(first)
    }

    /// A leader spoke.
    pub(super) fn heard(&mut self, now: Time) {
        self.is_unreadable = false;
        self.alive = now;
        self.spoken = now;
        self.probed = false;
        self.redirected = 0;
        self.pause = RETRY_MIN;
        self.tried.clear();
    }

    /// The server has been silent for too long. Makes sure that the target is a host which has not
    /// been tried; returns false if there is none.
    pub(super) fn try_another(&mut self, all: &[HostId], now: Time) -> bool {
        if all.contains(&self.target) && !self.tried.contains(&self.target) {
            return true;
        }
        let Some(untried) = all.iter().find(|host| !self.tried.contains(host)) else {
            return false;
        };
        (self.target, self.retry_at, self.spoken) = (*untried, Some(now), now);
        true
    }

    /// Time that is not counted as silence.
    pub(super) fn grant(&mut self, pause: Duration, now: Time) {
        self.alive = (self.alive + pause).min(now);
        self.spoken = now;
        self.probed = false;
    }

    /// The target is not the right one: take `leader`, else the next of the hosts that may be.
    pub(super) fn look_elsewhere(&mut self, all: &[HostId], leader: Option<HostId>, now: Time) {
        self.tried.insert(self.target);
        self.spoken = now;
        self.probed = false;
        if let Some(leader) = leader
            && leader != self.target
            && self.redirected < FOLLOWED_AT_ONCE
        {
            self.redirected += 1;
            self.target = leader;
            self.retry_at = None;
            return;
        }
        let hosts = if self.hosts.is_empty() || self.asks_all {
            all
        } else {
            &self.hosts
        };
        let first_look = !hosts.contains(&self.target);
        let position = hosts.iter().position(|host| *host == self.target);
        let next = position.map_or(0, |position| position + 1);
        let is_round = next >= hosts.len();
        if let Some(host) = hosts.get(next).or(hosts.first()) {
            self.target = leader.unwrap_or(*host);
        }
        self.asks_all ^= is_round;
        if first_look && self.redirected < FOLLOWED_AT_ONCE {
            self.redirected += 1;
            self.retry_at = None;
            return;
        }
        self.retry_soon(now);
    }

    /// The target has no room for a request: it gets half of them after a pause.
    pub(super) fn refused(&mut self, now: Time) {
        self.tried.insert(self.target);
        self.window = (self.flying / 2).max(1);
        self.answered = 0;
        self.retry_soon(now);
    }

    /// Sends again after a pause.
    pub(super) fn retry_soon(&mut self, now: Time) {
        self.redirected = 0;
        self.retry_at = Some(now + self.pause);
        self.pause = (self.pause * 2).min(RETRY_MAX);
    }

    /// The first request that was not sent, unless it is held back.
    fn next_unsent(&mut self) -> Option<(u64, &mut Pending)> {
        if self.flying >= self.window {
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

    /// Sends, oldest first, what was not sent, as far as the window lets it through.
    pub(super) fn send_more(&mut self, server: ServerId, out: &mut Vec<Outgoing>) {
        let oldest = self.pending.keys().next().copied().unwrap_or(self.next);
        while let Some((seq, request)) = self.next_unsent() {
            request.sent = request.sent.saturating_add(1);
            let call = request.call.clone();
            let message = ToKernel::Request {
                request: self.request(server, seq),
                acknowledged: self.settled.unwrap_or(u64::MAX).min(oldest - 1),
                call,
            };
            out.push((self.target, message));
            self.flying += 1;
            if self.reads.is_empty() {
                self.sent = seq;
            } else {
                self.sent_read = seq;
            }
        }
    }

    /// The message that asks after the oldest request.
    pub(super) fn probe(&self, server: ServerId) -> Option<ToKernel> {
        let seq = *self.reads.keys().chain(self.pending.keys()).next()?;
        Some(ToKernel::Probe {
            request: self.request(server, seq),
        })
    }

    /// Sends all requests to the target, oldest first, except those that are held back or beyond
    /// the window.
    pub(super) fn send_all(&mut self, server: ServerId, now: Time, out: &mut Vec<Outgoing>) {
        self.retry_at = None;
        self.spoken = now;
        self.probed = false;
        for read in std::mem::take(&mut self.reads).into_values() {
            self.push_read(read);
        }
        (self.sent, self.sent_read, self.flying) = (0, 0, 0);
        self.send_more(server, out);
    }

    /// When something must be done if nothing happens.
    pub(super) fn due(&self) -> Time {
        let next = if self.probed {
            super::PROBE + super::TIMEOUT
        } else {
            super::PROBE
        };
        self.retry_at
            .unwrap_or(self.spoken + next + Duration::from_millis(1))
    }
}
