//! A simulated client: a session that numbers its requests, finds the leader and retries unanswered
//! requests. It runs on one of the hosts and uses that host's links.
//!
//! A request is either *sequenced* (it has a number in the session's sequence and is committed to
//! the log) or a *read*, which bypasses the log. Like a real client, this one never has both kinds
//! in flight at the same time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::bank::{ACCOUNTS, Call};
use super::faults::Swarm;
use super::scenario::{Asked, Script};
use cmsl_runtime::clock::Time;
use cmsl_runtime::protocol::{Bytes, Refusal, ReplicaId, Request, RequestId};
use cmsl_runtime::random::Random;
use cmsl_runtime::wire::Wire;

#[derive(Debug)]
pub struct Client {
    session: u128,
    home: usize,
    replica_count: u16,
    depth: usize,
    next: u64,
    next_read: u64,
    /// Percentage of requests that are reads.
    reads_percent: u64,
    /// Maximum delay between two requests.
    pace: Duration,
    /// Calls to make, in order, before any random calls.
    script: VecDeque<(Call, Asked)>,
    /// Sequenced calls that wait until the reads in flight are answered.
    held: VecDeque<Call>,
    waiting: BTreeMap<u64, Waiting>,
    /// The presumed leader.
    leader: ReplicaId,
    /// The earliest time of the next request.
    next_at: Time,
    /// Number of random requests left to make. `None` (unlimited) while faults are injected.
    left: Option<u32>,
}

#[derive(Debug)]
struct Waiting {
    call: Call,
    retry_at: Time,
}

/// An action that a client takes in its turn.
#[derive(Debug)]
pub enum Action {
    /// Starts a new request.
    Invoke(RequestId, Call),
    /// Sends a request, or a retry, to a replica.
    Send(ReplicaId, Request),
    /// Stops waiting for the reply.
    GiveUp(RequestId),
}

impl Client {
    /// Creates a client that makes random requests. Every third client, by `index`, only reads.
    #[must_use]
    pub fn new(index: u64, replica_count: usize, swarm: &Swarm, random: &mut Random) -> Client {
        let only_reads = index.is_multiple_of(3);
        Client {
            session: (u128::from(index) + 1) << 64 | u128::from(random.bits()),
            home: random.below(replica_count as u64) as usize,
            replica_count: replica_count as u16,
            depth: swarm.depth,
            next: 1,
            next_read: RequestId::READS + 1,
            reads_percent: if only_reads { 100 } else { 20 },
            pace: Duration::from_millis(if only_reads { 80 } else { swarm.pace }),
            script: VecDeque::new(),
            held: VecDeque::new(),
            waiting: BTreeMap::new(),
            leader: ReplicaId(random.below(replica_count as u64) as u16),
            next_at: Time::ZERO,
            left: None,
        }
    }

    /// Creates a client that follows a script, and makes no random requests until `limit` allows
    /// some.
    #[must_use]
    pub fn scripted(
        index: u64,
        replica_count: usize,
        script: &Script,
        random: &mut Random,
    ) -> Client {
        Client {
            home: script.home,
            depth: script.depth,
            pace: script.pace,
            script: script.calls.iter().copied().collect(),
            leader: ReplicaId(0),
            next_at: Time::ZERO + script.begins,
            left: Some(0),
            // Skip index 0, which would create a read-only client.
            ..Client::new(index + 1, replica_count, &Swarm::calm(), random)
        }
    }

    #[must_use]
    pub fn session(&self) -> u128 {
        self.session
    }

    /// Returns the index of the client's host.
    #[must_use]
    pub fn home(&self) -> usize {
        self.home
    }

    /// Limits the client to `left` more random requests.
    pub fn limit(&mut self, left: u32) {
        self.left = Some(left);
    }

    /// Whether all requests are answered and none are left to make.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.waiting.is_empty()
            && self.held.is_empty()
            && self.script.is_empty()
            && self.left == Some(0)
    }

    /// Returns the time of the next retry or new request.
    #[must_use]
    pub fn deadline(&self) -> Time {
        let repeat = self.waiting.values().map(|waiting| waiting.retry_at).min();
        let next = if self.has_room() {
            self.next_at
        } else {
            Time::NEVER
        };
        repeat.unwrap_or(Time::NEVER).min(next)
    }

    /// Whether the client can make another request.
    fn has_room(&self) -> bool {
        let more = if self.held.is_empty() {
            !self.script.is_empty() || self.left != Some(0)
        } else {
            !self.reads_wait()
        };
        more && self.waiting.len() < self.depth
    }

    /// Whether a read is in flight.
    fn reads_wait(&self) -> bool {
        let last = self.waiting.keys().next_back();
        last.is_some_and(|sequence| self.id(*sequence).is_read())
    }

    /// Whether a sequenced request is in flight.
    fn changes_wait(&self) -> bool {
        let first = self.waiting.keys().next();
        first.is_some_and(|sequence| !self.id(*sequence).is_read())
    }

    /// Retries overdue requests, occasionally giving one up, and makes the new requests that are
    /// due.
    pub fn turn(&mut self, now: Time, random: &mut Random, actions: &mut Vec<Action>) {
        let overdue: Vec<u64> = self
            .waiting
            .iter()
            .filter(|(_, waiting)| waiting.retry_at <= now)
            .map(|(n, _)| *n)
            .collect();
        if !overdue.is_empty() {
            self.leader = ReplicaId(random.below(u64::from(self.replica_count)) as u16);
        }
        for sequence in overdue {
            if self.left.is_none() && random.one_in(150) {
                self.waiting.remove(&sequence);
                actions.push(Action::GiveUp(self.id(sequence)));
                continue;
            }
            self.send(sequence, now, random, actions);
        }
        while self.has_room() && self.next_at <= now {
            let scripted = !self.script.is_empty();
            self.make(now, random, actions);
            let think = if scripted {
                self.pace
            } else {
                self.think(random)
            };
            self.next_at = now + think;
        }
    }

    /// Makes the next request, or defers it until the reads in flight are answered.
    fn make(&mut self, now: Time, random: &mut Random, actions: &mut Vec<Action>) {
        let chance = random.below(100);
        let sequence = if let Some(call) = self.held.pop_front() {
            self.in_sequence(call)
        } else {
            let (call, asked) = self.next_call(chance, random);
            let reads = asked == Asked::AsRead;
            if reads && !self.changes_wait() {
                self.next_read += 1;
                self.wait_for(self.next_read - 1, call)
            } else if self.reads_wait() {
                self.held.push_back(call);
                return;
            } else {
                self.in_sequence(call)
            }
        };
        let waiting = self.waiting.get(&sequence);
        actions.extend(waiting.map(|waiting| Action::Invoke(self.id(sequence), waiting.call)));
        self.send(sequence, now, random, actions);
    }

    /// Returns the next scripted or random call. `chance` is a random number below 100.
    fn next_call(&mut self, chance: u64, random: &mut Random) -> (Call, Asked) {
        if let Some(next) = self.script.pop_front() {
            return next;
        }
        self.left = self.left.map(|left| left - 1);
        if chance < self.reads_percent {
            (random_read(random), Asked::AsRead)
        } else {
            (generate(random), Asked::InSequence)
        }
    }

    fn think(&self, random: &mut Random) -> Duration {
        if random.below(5) < 3 {
            random.between(Duration::ZERO, Duration::from_millis(4))
        } else {
            random.between(Duration::from_millis(20), self.pace)
        }
    }

    fn in_sequence(&mut self, call: Call) -> u64 {
        self.next += 1;
        self.wait_for(self.next - 1, call)
    }

    fn wait_for(&mut self, sequence: u64, call: Call) -> u64 {
        let retry_at = Time::ZERO;
        self.waiting.insert(sequence, Waiting { call, retry_at });
        sequence
    }

    fn id(&self, sequence: u64) -> RequestId {
        RequestId {
            session: self.session,
            sequence,
        }
    }

    fn send(&mut self, sequence: u64, now: Time, random: &mut Random, actions: &mut Vec<Action>) {
        let lowest = self.waiting.keys().next().copied().unwrap_or(self.next);
        let lowest = lowest.min(self.next);
        let id = self.id(sequence);
        let Some(waiting) = self.waiting.get_mut(&sequence) else {
            return;
        };
        waiting.retry_at =
            now + random.between(Duration::from_millis(60), Duration::from_millis(200));
        let request = Request {
            id,
            acknowledged: lowest - 1,
            call: Bytes::from(waiting.call.to_bytes()),
        };
        actions.push(Action::Send(self.leader, request));
    }

    /// Handles a reply. Returns whether the client was waiting for it.
    pub fn answered(&mut self, sequence: u64) -> bool {
        self.waiting.remove(&sequence).is_some()
    }

    /// Handles a refusal. Returns `true` if the refusal is a protocol violation: the replica
    /// permanently refused a request that the client still waits for, or refused to run a read-only
    /// call as a read.
    pub fn refused(&mut self, sequence: u64, why: Refusal, now: Time, random: &mut Random) -> bool {
        let Some(waiting) = self.waiting.get_mut(&sequence) else {
            return false;
        };
        match why {
            Refusal::Redirect { hint } => {
                if let Some(leader) = hint {
                    self.leader = leader;
                }
                let soon = random.between(Duration::from_millis(2), Duration::from_millis(25));
                waiting.retry_at = waiting.retry_at.min(now + soon);
                false
            }
            Refusal::Busy => false,
            Refusal::NeedsCommand => {
                let call = waiting.call;
                self.waiting.remove(&sequence);
                self.held.push_back(call);
                matches!(call, Call::Balance(_))
            }
            Refusal::Trimmed | Refusal::UnknownSession | Refusal::TooLarge | Refusal::StateLost => {
                true
            }
        }
    }
}

/// Returns a random call to send as a read. Occasionally it is a deposit, which the replica must
/// refuse to run as a read.
fn random_read(random: &mut Random) -> Call {
    let account = random.below(ACCOUNTS as u64) as u8;
    if random.one_in(40) {
        Call::Deposit(account, random.below(100) as i64)
    } else {
        Call::Balance(account)
    }
}

fn generate(random: &mut Random) -> Call {
    let mut account = || random.below(ACCOUNTS as u64) as u8;
    let (one, other) = (account(), account());
    match random.below(11) {
        0 => Call::Balance(one),
        1..=3 => Call::Deposit(one, random.below(100) as i64),
        4..=6 => Call::Transfer(
            one,
            (other + u8::from(one == other)) % ACCOUNTS as u8,
            random.below(200) as i64,
        ),
        7 | 8 => Call::Lottery(one),
        9 => Call::Payout(one),
        _ => Call::Fail(one),
    }
}
