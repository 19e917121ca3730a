//! Reads of servers with `reads any`, each of which goes to the next replica in turn.
//!
//! Such reads bypass the server's [stream](super::stream), which has a single target. Program order
//! is kept by two rules: a read is local only while the stream has no unanswered change, and other
//! requests wait in a queue until the earlier local reads are answered. Reads that are in flight
//! together are not ordered among themselves.
//!
//! A read that is refused, or whose host is silent, moves to another replica under a new number.
//! Once a read is late, the session probes all replicas and avoids those that have not responded, so
//! a partition delays it only once.

#[cfg(test)]
mod tests;

use super::coordinator::{Coordinator, Offered};
use super::failure::{UNREADABLE, name_of, outcome_of, refused};
use super::patience::no_response;
use super::stream::{Numbering, RETRY_MAX, RETRY_MIN, StreamKey};
use super::{Common, Kind, Outgoing, PROBE, TIMEOUT};
use crate::client::{CallError, Reply, Ticket};
use crate::message::{Refusal, ServerRequest, ToClient, ToKernel};
use cmsl_base::clock::Time;
use cmsl_base::identity::{HostId, RequestId, ServerId, random_bits_of};
use cmsl_base::sorted::SortedMap;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// The server of a read, and its sequence number.
type ReadKey = (ServerId, u64);

/// Maximum number of unanswered local reads of one server. Further reads wait in the queue.
const IN_FLIGHT_MAX: usize = 256;

const SILENT: &str = "no replica has responded";
const REFUSED: &str = "the reachable replicas have no quorum, and none can answer alone; they may lack \
                       a change that this program has already seen";

/// The local reads of one session.
#[derive(Default)]
pub(super) struct LocalReads {
    /// The unanswered reads, by server and sequence number.
    reads: SortedMap<ReadKey, Read>,
    /// For each server, the requests that wait for its local reads. No queue is empty.
    queues: SortedMap<ServerId, VecDeque<Queued>>,
    /// Number of sequence numbers used.
    numbered: u64,
    /// The hosts that have not responded to a probe, each with the time of the latest probe.
    suspected: SortedMap<HostId, Time>,
}

/// A call that has a ticket and has not been sent.
pub(super) struct Queued {
    pub ticket: Ticket,
    pub kind: Kind,
    pub call: Vec<u8>,
}

struct Read {
    ticket: Ticket,
    call: Vec<u8>,
    target: HostId,
    phase: Phase,
    /// The time at which the phase times out.
    due: Time,
    /// The time at which a replica last worked on the read, or at which it was invoked.
    alive: Time,
    /// The hosts that have been tried since the last pause.
    tried: BTreeSet<HostId>,
    pause: Duration,
    /// The reason to give if the read times out.
    obstacle: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Connecting,
    Sent,
    Probed,
    /// Every replica has been tried.
    Paused,
}

impl Coordinator for LocalReads {
    fn take(
        &mut self,
        common: &mut Common,
        call: Offered,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Option<Offered> {
        let server = call.key.server;
        let is_plain = self.in_flight(server) == 0
            && !self.queues.contains_key(&server)
            && !is_local(common, server, call.queued.kind);
        if call.key.numbers != Numbering::Own || is_plain {
            return Some(call);
        }
        if let Some(queue) = self.queues.get_mut(&server) {
            queue.push_back(call.queued);
        } else if let Some(call) = self.start(common, server, call.queued, now, out) {
            self.queues.insert(server, VecDeque::from([call]));
        }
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
        self.suspected.remove(&from);
        let Some(request) = message.request() else {
            return Some(message);
        };
        let (server, key) = (request.server, (request.server, request.id.sequence));
        if request != common.local_request(key) {
            return Some(message);
        }
        let is_awaited = |read: &Read| read.target == from && read.phase != Phase::Paused;
        self.reads.get(&key).filter(|read| is_awaited(read))?;
        let mut read = self.reads.remove(&key)?;
        let outcome: Result<Reply, CallError> = match message {
            ToClient::Reply { reply, .. } => match outcome_of(reply) {
                Some(outcome) => outcome,
                None => return self.retry(common, server, read, now, out),
            },
            ToClient::Working { .. } => {
                (read.phase, read.due, read.alive) = (Phase::Sent, now + PROBE, now);
                self.reads.insert(key, read);
                return None;
            }
            ToClient::Refused {
                why: Refusal::NeedsCommand,
                ..
            } => {
                let (ticket, kind, call) = (read.ticket, Kind::Change, read.call);
                common.push_own(server, Queued { ticket, kind, call }, now, out);
                self.release(common, server, now, out);
                return None;
            }
            ToClient::Refused {
                why: Refusal::Unreadable,
                ..
            } => {
                read.obstacle = UNREADABLE;
                return self.retry(common, server, read, now, out);
            }
            ToClient::Refused { why, .. } => Err(refused(request, why, None)),
            ToClient::TooLarge { why, .. } => Err(CallError::Invalid(why)),
            other => {
                if let ToClient::Redirect { hosts, .. } = other {
                    let random = random_bits_of(common.id);
                    common.bookmarks.set_hosts(server, &hosts, random);
                    if read.obstacle == SILENT && hosts.contains(&from) {
                        read.obstacle = REFUSED;
                    }
                }
                return self.retry(common, server, read, now, out);
            }
        };
        common.tickets.answer(read.ticket, outcome);
        self.release(common, server, now, out);
        None
    }

    fn targets(&self, common: &Common, hosts: &mut BTreeSet<HostId>) {
        hosts.extend(self.destinations().map(|(_, host)| host));
        for server in BTreeSet::from_iter(self.destinations().map(|(server, _)| server)) {
            hosts.extend(common.bookmarks.hosts(server));
        }
    }

    /// Sends the reads that have waited for a connection to `host`.
    fn connected(&mut self, common: &mut Common, host: HostId, now: Time, out: &mut Vec<Outgoing>) {
        self.suspected.remove(&host);
        let waits = |_, read: &Read| read.target == host && read.phase == Phase::Connecting;
        for key in self.keys(waits) {
            self.transmit(common, key, now, out);
        }
    }

    /// Makes the reads that were sent to `host` move on at the next tick.
    fn disconnected(&mut self, _: &mut Common, host: HostId, now: Time) {
        for read in self.reads.values_mut() {
            if read.target == host && read.phase != Phase::Paused {
                (read.phase, read.due) = (Phase::Connecting, now);
            }
        }
    }

    fn due(&self, _: &Common) -> Option<Time> {
        self.reads.values().map(|read| read.due).min()
    }

    fn tick(&mut self, common: &mut Common, now: Time, out: &mut Vec<Outgoing>) {
        let mut probed = BTreeSet::new();
        for key @ (server, _) in self.keys(|_, read| read.due <= now) {
            let Some(mut read) = self.reads.remove(&key) else {
                continue;
            };
            if read.phase == Phase::Sent {
                let others = probed
                    .insert(server)
                    .then(|| common.bookmarks.hosts(server));
                let hosts = others.into_iter().flatten().chain([read.target]);
                self.probe(common, key, BTreeSet::from_iter(hosts), now, out);
                (read.phase, read.due) = (Phase::Probed, now + TIMEOUT);
                self.reads.insert(key, read);
            } else if read.phase == Phase::Paused
                && now.since(read.alive) > common.unavailable_after
            {
                let (name, seconds) = (name_of(server), common.unavailable_after.as_secs_f64());
                let reason = read.obstacle;
                let why =
                    format!("{name} has been unavailable for more than {seconds} s: {reason}");
                common
                    .tickets
                    .answer(read.ticket, Err(CallError::ServerFailed(why)));
                self.release(common, server, now, out);
            } else {
                self.send_to_next(common, server, read, now, out);
            }
        }
    }

    fn extend_timeouts(&mut self, pause: Duration, now: Time) {
        for read in self.reads.values_mut() {
            read.alive = (read.alive + pause).min(now);
            let timeout = match read.phase {
                Phase::Sent => PROBE,
                Phase::Connecting | Phase::Probed | Phase::Paused => TIMEOUT,
            };
            read.due = (read.due + pause).min(now + timeout);
        }
    }

    fn has_unfinished(&self, _: &Common) -> bool {
        false
    }

    /// Like `fail_local`, for a caller whose timeout has expired. Its timeout may be too short for a
    /// probe, so the session suspects the hosts that have not replied.
    fn give_up(&mut self, common: &mut Common, server: ServerId, waited: Duration, now: Time) {
        let targets = self.destinations().filter(|(of, _)| *of == server);
        let targets: Vec<(HostId, Time)> = targets.map(|(_, host)| (host, now)).collect();
        self.suspected.extend(targets);
        self.fail_local(common, server, &no_response(server, waited));
    }

    fn deleted(&mut self, common: &mut Common, server: ServerId) {
        self.fail_local(common, server, &format!("{server} was deleted"));
    }

    fn tickets(&self, held: &mut Vec<Ticket>) {
        held.extend(self.reads.values().map(|read| read.ticket));
        held.extend(self.queues.values().flatten().map(|call| call.ticket));
    }
}

impl LocalReads {
    /// Returns the servers that have unanswered local reads, and the hosts that they are sent to.
    fn destinations(&self) -> impl Iterator<Item = (ServerId, HostId)> + '_ {
        let reads = self.reads.iter();
        reads.map(|((server, _), read)| (*server, read.target))
    }

    fn keys(&self, select: impl Fn(ServerId, &Read) -> bool) -> Vec<ReadKey> {
        let reads = self.reads.iter();
        let selected = reads.filter(|((server, _), read)| select(*server, read));
        selected.map(|(key, _)| *key).collect()
    }

    fn in_flight(&self, server: ServerId) -> usize {
        self.reads.range((server, 0)..=(server, u64::MAX)).count()
    }

    /// Starts a call, or returns it if it must wait for local reads.
    fn start(
        &mut self,
        common: &mut Common,
        server: ServerId,
        queued: Queued,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Option<Queued> {
        let is_local = is_local(common, server, queued.kind);
        let in_flight = self.in_flight(server);
        if in_flight >= if is_local { IN_FLIGHT_MAX } else { 1 } {
            return Some(queued);
        }
        if !is_local {
            common.push_own(server, queued, now, out);
            return None;
        }
        let read = Read {
            ticket: queued.ticket,
            call: queued.call,
            target: common.home,
            phase: Phase::Connecting,
            due: now,
            alive: now,
            tried: BTreeSet::new(),
            pause: RETRY_MIN,
            obstacle: SILENT,
        };
        self.send_to_next(common, server, read, now, out);
        None
    }

    /// Starts the queued calls that need not wait any longer.
    fn release(
        &mut self,
        common: &mut Common,
        server: ServerId,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        let mut queue = self.queues.remove(&server).unwrap_or_default();
        while let Some(call) = queue.pop_front() {
            if let Some(call) = self.start(common, server, call, now, out) {
                queue.push_front(call);
                self.queues.insert(server, queue);
                return;
            }
        }
    }

    /// Gives a read a new number, and sends it to the next replica or pauses it.
    fn send_to_next(
        &mut self,
        common: &Common,
        server: ServerId,
        mut read: Read,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        self.numbered += 1;
        let key = (server, RequestId::READS + self.numbered);
        match self.choose_host(common, server, &read.tried) {
            Some(host) => {
                read.tried.insert(host);
                (read.target, read.phase, read.due) = (host, Phase::Connecting, now + TIMEOUT);
                self.reads.insert(key, read);
                if common.connected.contains(&host) {
                    self.transmit(common, key, now, out);
                }
            }
            None => {
                read.tried.clear();
                (read.phase, read.due) = (Phase::Paused, now + read.pause);
                read.pause = (read.pause * 2).min(RETRY_MAX);
                self.reads.insert(key, read);
            }
        }
        let suspected = self.suspected.iter();
        let overdue = suspected.filter(|(_, probed)| now.since(**probed) > TIMEOUT);
        let overdue: Vec<HostId> = overdue.map(|(host, _)| *host).collect();
        self.probe(common, key, overdue, now, out);
    }

    /// Returns the host for the next attempt of a read, or `None` if it must pause first.
    fn choose_host(
        &self,
        common: &Common,
        server: ServerId,
        tried: &BTreeSet<HostId>,
    ) -> Option<HostId> {
        let is_suspected = |host| self.suspected.contains_key(&host);
        let is_doubtful = |host| is_suspected(host) || !common.connected.contains(&host);
        // Waiting for a doubtful host takes long. If another replica has refused, asking that one
        // again is quicker, so only the first attempt after a pause goes to a doubtful host.
        let rank = |host| (tried.contains(&host), is_doubtful(host), is_suspected(host));
        let replica = common.bookmarks.next_host(server, rank);
        let replica = replica.filter(|host| !tried.contains(host));
        let hosts = common.bookmarks.hosts(server);
        let has_response = || {
            hosts
                .iter()
                .any(|it| tried.contains(it) && !is_doubtful(*it))
        };
        // The replicas may all have moved, in which case any other host can name them.
        let others = common.hosts.iter().copied();
        let other = || {
            others
                .filter(|it| !tried.contains(it))
                .min_by_key(|it| rank(*it))
        };
        replica
            .or_else(other)
            .filter(|host| !is_doubtful(*host) || !has_response())
    }

    fn transmit(&mut self, common: &Common, key: ReadKey, now: Time, out: &mut Vec<Outgoing>) {
        let request = common.local_request(key);
        if let Some(read) = self.reads.get_mut(&key) {
            (read.phase, read.due) = (Phase::Sent, now + PROBE);
            let message = ToKernel::Request {
                request,
                acknowledged: 0,
                call: read.call.clone(),
                bookmark: common.bookmarks.of(request.server),
            };
            out.push((read.target, message));
        }
    }

    /// Asks hosts about a read, and suspects them until they send anything.
    fn probe(
        &mut self,
        common: &Common,
        key: ReadKey,
        hosts: impl IntoIterator<Item = HostId>,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) {
        let request = common.local_request(key);
        for host in hosts.into_iter().filter(|it| common.connected.contains(it)) {
            self.suspected.insert(host, now);
            out.push((host, ToKernel::Probe { request }));
        }
    }

    fn retry(
        &mut self,
        common: &Common,
        server: ServerId,
        read: Read,
        now: Time,
        out: &mut Vec<Outgoing>,
    ) -> Option<ToClient> {
        self.send_to_next(common, server, read, now, out);
        None
    }

    /// Fails the local reads of a server, and the calls that wait for them.
    fn fail_local(&mut self, common: &mut Common, server: ServerId, why: &str) {
        let keys = self.keys(|of, _| of == server);
        let reads = keys.iter().filter_map(|key| self.reads.remove(key));
        let mut tickets: Vec<Ticket> = reads.map(|read| read.ticket).collect();
        let queued = self.queues.remove(&server).into_iter().flatten();
        tickets.extend(queued.map(|call| call.ticket));
        for ticket in tickets {
            common
                .tickets
                .answer(ticket, Err(CallError::ServerFailed(why.to_owned())));
        }
    }
}

impl Common {
    /// Returns the id of a local read. Its session differs from that of the streams, which use the
    /// same sequence numbers. Servers do not record the sessions of reads.
    fn local_request(&self, (server, sequence): ReadKey) -> ServerRequest {
        let session = self.id ^ 1;
        let id = RequestId { session, sequence };
        ServerRequest { server, id }
    }
}

/// Whether a call of the program itself may be sent as a local read.
fn is_local(common: &Common, server: ServerId, kind: Kind) -> bool {
    let key = StreamKey {
        server,
        numbers: Numbering::Own,
    };
    kind == Kind::Read
        && common
            .streams
            .get(&key)
            .is_none_or(|stream| !stream.has_changes())
        && !common.deleted.contains(&server)
        && common.bookmarks.of(server).is_some()
}
