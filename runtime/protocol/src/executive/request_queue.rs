//! The requests waiting on the leader, and the order in which they are executed.
//!
//! The leader takes all waiting requests as one *request group*. In the group's first round, a
//! request whose precondition fails is deferred. The second round retries that request after the
//! others, and a failure there is final.
//!
//! The requests of one session are never reordered. A *slot* in the queue belongs to a session, not
//! to a request, and when a slot reaches the front, the session's request with the lowest sequence
//! number runs.

use cmsl_base::sorted::SortedMap;
use std::collections::{BTreeSet, VecDeque};

use crate::{Request, RequestId};

/// Number of slots beyond the waiting requests from which the spare ones are removed.
const SPARE_SLOTS_MAX: usize = 16;

/// The waiting requests of one session.
#[derive(Debug, Clone, Default)]
struct Waiting {
    /// Keyed by sequence number.
    requests: SortedMap<u64, Request>,
    /// The client has given up on all requests up to this sequence number.
    acknowledged: u64,
}

#[derive(Debug, Clone, Default)]
pub struct RequestQueue {
    /// All waiting requests, by session.
    waiting: SortedMap<u128, Waiting>,
    count: usize,
    /// Total size of the waiting calls, in bytes.
    bytes: usize,
    /// The slots, as session ids in order of arrival. There may be more slots than requests, but
    /// never fewer slots than runnable requests.
    queue: VecDeque<u128>,
    /// The slots of the current group.
    group: VecDeque<u128>,
    /// The slots deferred to the end of the group.
    deferred: Vec<u128>,
    deferred_sessions: BTreeSet<u128>,
    /// Sessions whose lowest request could not run when its turn came, because an earlier request
    /// of the session is missing, and that have not received a slot since.
    stuck: BTreeSet<u128>,
    /// Whether the group is retrying its deferred requests, so that failures are final.
    second_round: bool,
    /// For each lock of an atomic block, the sessions whose lowest requests wait for it, in order.
    parked: SortedMap<u64, Vec<u128>>,
}

impl RequestQueue {
    #[must_use]
    pub fn len(&self) -> usize {
        self.count
    }

    pub fn ids(&self) -> impl Iterator<Item = RequestId> {
        let requests = self.waiting.values().flat_map(|it| it.requests.values());
        requests.map(|it| it.id)
    }

    /// Returns the total size of the waiting calls.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn count_added(&mut self, request: &Request) {
        self.count += 1;
        self.bytes += request.call.len();
    }

    fn count_removed(&mut self, request: &Request) {
        self.count -= 1;
        self.bytes -= request.call.len();
    }

    /// Whether there are no slots at all, so that nothing can run.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.queue.is_empty() && !self.is_in_group()
    }

    /// Whether a group is in progress.
    #[must_use]
    pub fn is_in_group(&self) -> bool {
        !self.group.is_empty() || !self.deferred.is_empty()
    }

    /// Whether a failed precondition is now final.
    #[must_use]
    pub fn is_final(&self) -> bool {
        self.second_round
    }

    /// Appends a request. A retry replaces the waiting copy and still gets a slot, because the
    /// retry may report that the client has given up on earlier requests, which makes it runnable.
    ///
    /// Returns the requests that are dropped because the client has given up on them. A late copy
    /// of such a request must not block the later ones.
    pub fn push(&mut self, request: Request) -> Vec<RequestId> {
        let id = request.id;
        self.count_added(&request);
        let Waiting {
            requests,
            acknowledged,
        } = self.waiting.entry(id.session).or_default();
        *acknowledged = request.acknowledged.max(*acknowledged);
        let replaced = requests.insert(id.sequence, request);
        let mut dropped = Vec::new();
        while let Some(first) = requests.first_entry().filter(|it| it.key() <= acknowledged) {
            dropped.push(first.remove());
        }
        if requests.is_empty() {
            self.waiting.remove(&id.session);
        }
        let gone = replaced.iter().chain(&dropped);
        gone.for_each(|request| self.count_removed(request));
        self.queue.push_back(id.session);
        self.stuck.remove(&id.session);
        dropped.into_iter().map(|request| request.id).collect()
    }

    /// Gives a session another slot, because one of its requests may have become runnable.
    pub fn wake(&mut self, session: u128) {
        if self.waiting.contains_key(&session) {
            self.queue.push_back(session);
            self.stuck.remove(&session);
        }
    }

    /// Starts a new group from all queued slots.
    pub fn begin_group(&mut self) {
        assert!(
            !self.is_in_group(),
            "the previous request group has not finished"
        );
        std::mem::swap(&mut self.group, &mut self.queue);
        if self.group.len() > self.count + SPARE_SLOTS_MAX {
            self.remove_spare_slots();
        }
        self.deferred_sessions.clear();
        self.second_round = false;
    }

    /// Leaves each session at most one slot per request. A session that keeps sending would fill its
    /// spare slots with later requests, which overtake those of the other sessions and earn further slots.
    fn remove_spare_slots(&mut self) {
        let mut slots = SortedMap::<u128, usize>::new();
        self.group.retain(|session| {
            let Some(waiting) = self.waiting.get(session) else {
                return false;
            };
            let count = slots.entry(*session).or_default();
            *count += 1;
            *count <= waiting.requests.len()
        });
    }

    /// Whether only deferred requests remain in the group, awaiting their final attempt.
    #[must_use]
    pub fn is_first_round_over(&self) -> bool {
        self.group.is_empty() && !self.deferred.is_empty()
    }

    /// Adds the slots that have arrived since the group started to the group. Returns `false` if
    /// there are none.
    pub fn absorb(&mut self) -> bool {
        self.group.append(&mut self.queue);
        !self.group.is_empty()
    }

    /// Starts retrying the deferred requests. Failures are final from now on.
    pub fn begin_second_round(&mut self) {
        assert!(
            self.is_first_round_over(),
            "the first round of the request group has not finished"
        );
        self.group = std::mem::take(&mut self.deferred).into();
        self.deferred_sessions.clear();
        self.second_round = true;
    }

    /// Returns, without removing it, the lowest request of the session whose turn it is. Returns
    /// `None` at the end of the round.
    pub fn next(&mut self) -> Option<&Request> {
        while let Some(session) = self.group.front().copied() {
            if self.deferred_sessions.contains(&session) {
                self.deferred.push(session);
            } else if self.waiting.contains_key(&session) {
                return self.waiting.get(&session)?.requests.values().next();
            }
            self.group.pop_front();
        }
        None
    }

    /// Consumes the front slot without running anything, because the session's lowest request
    /// cannot run yet.
    pub fn skip(&mut self) {
        self.stuck.extend(self.group.pop_front());
    }

    /// Removes and returns the request that [`RequestQueue::next`] returned.
    pub fn take(&mut self) -> Option<Request> {
        let session = self.group.pop_front()?;
        let requests = &mut self.waiting.get_mut(&session)?.requests;
        let (_, request) = requests.pop_first()?;
        if requests.is_empty() {
            self.waiting.remove(&session);
        }
        self.count_removed(&request);
        Some(request)
    }

    /// Defers a request whose precondition failed to the end of the group.
    pub fn defer(&mut self, request: Request) {
        assert!(
            !self.second_round,
            "a request cannot be deferred in the second round"
        );
        let session = self.put_back(request);
        self.deferred.push(session);
        self.deferred_sessions.insert(session);
    }

    /// Returns the request's session, which gets no slot.
    fn put_back(&mut self, request: Request) -> u128 {
        let session = request.id.session;
        self.count_added(&request);
        let waiting = self.waiting.entry(session).or_default();
        waiting.acknowledged = request.acknowledged.max(waiting.acknowledged);
        let replaced = waiting.requests.insert(request.id.sequence, request);
        replaced.iter().for_each(|it| self.count_removed(it));
        session
    }

    /// Keeps a request until a lock is released. A full queue may drop it, to admit the request that
    /// releases the lock.
    pub fn park(&mut self, request: Request, lock: u64) {
        let session = self.put_back(request);
        self.group.retain(|it| *it != session);
        self.stuck.insert(session);
        let sessions = self.parked.entry(lock).or_default();
        // A lock can last for as long as its home is unavailable, and callers give up meanwhile.
        if sessions.len() > 2 * self.waiting.len() {
            sessions.retain(|it| self.waiting.contains_key(it));
        }
        if !sessions.contains(&session) {
            sessions.push(session);
        }
    }

    /// Lets the requests that wait for a lock run next, so that no other block can take it before them.
    pub fn unpark(&mut self, lock: u64) {
        for session in self.parked.remove(&lock).into_iter().flatten().rev() {
            self.stuck.remove(&session);
            self.group.push_front(session);
            let count = self.waiting.get(&session).map_or(0, |it| it.requests.len());
            self.queue
                .extend(std::iter::repeat_n(session, count.saturating_sub(1)));
        }
    }

    #[must_use]
    pub fn contains(&self, id: RequestId) -> bool {
        self.waiting
            .get(&id.session)
            .is_some_and(|waiting| waiting.requests.contains_key(&id.sequence))
    }

    /// Removes a request, and returns whether it was waiting. Its slot stays as a spare one.
    pub fn remove(&mut self, id: RequestId) -> bool {
        let Some(Waiting { requests, .. }) = self.waiting.get_mut(&id.session) else {
            return false;
        };
        let removed = requests.remove(&id.sequence);
        if requests.is_empty() {
            self.waiting.remove(&id.session);
        }
        removed.inspect(|it| self.count_removed(it)).is_some()
    }

    /// Removes the requests of stuck sessions, which are waiting for an earlier request that may
    /// never arrive.
    pub fn drain_stuck(&mut self) -> Vec<RequestId> {
        let sessions = std::mem::take(&mut self.stuck).into_iter();
        let waiting = sessions.filter_map(|session| self.waiting.remove(&session));
        let stuck: Vec<Request> = waiting
            .flat_map(|waiting| waiting.requests.into_values())
            .collect();
        stuck.iter().for_each(|request| self.count_removed(request));
        stuck.into_iter().map(|request| request.id).collect()
    }

    /// Aborts the current group. Its remaining requests return to the queue.
    pub fn abandon_group(&mut self) {
        let mut places = std::mem::take(&mut self.group);
        places.extend(std::mem::take(&mut self.deferred));
        places.extend(std::mem::take(&mut self.queue));
        self.queue = places;
        self.deferred_sessions.clear();
        self.second_round = false;
    }

    /// Removes all requests and returns their ids.
    pub fn drain(&mut self) -> Vec<RequestId> {
        let all = std::mem::take(&mut self.waiting);
        *self = RequestQueue::default();
        all.into_values()
            .flat_map(|waiting| waiting.requests.into_values())
            .map(|request| request.id)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CALL: &str = "call";

    fn request(session: u128, sequence: u64) -> Request {
        Request {
            id: RequestId { session, sequence },
            acknowledged: 0,
            call: CALL.as_bytes().into(),
        }
    }

    #[test]
    fn session_that_keeps_sending_does_not_get_ever_larger_groups() {
        let mut request_queue = RequestQueue::default();
        let mut sequences = 1..;
        for sequence in sequences.by_ref().take(40) {
            request_queue.push(request(1, sequence));
        }
        for _ in 0..4 {
            request_queue.begin_group();
            let mut executed = 0;
            while request_queue.next().is_some() {
                request_queue.take();
                request_queue.wake(1);
                request_queue.push(request(1, sequences.next().unwrap()));
                executed += 1;
            }
            assert_eq!(executed, 40);
        }
    }

    fn ids(request_queue: &mut RequestQueue) -> Vec<(u128, u64)> {
        let mut order = Vec::new();
        while request_queue.next().is_some() {
            let request = request_queue.take().unwrap();
            order.push((request.id.session, request.id.sequence));
        }
        order
    }

    #[test]
    fn requests_of_one_session_are_never_reordered() {
        let mut request_queue = RequestQueue::default();
        for (session, sequence) in [(1, 2), (2, 1), (1, 1)] {
            request_queue.push(request(session, sequence));
        }
        request_queue.begin_group();
        assert_eq!(request_queue.bytes(), 3 * CALL.len());
        assert_eq!(ids(&mut request_queue), [(1, 1), (2, 1), (1, 2)]);
        assert_eq!((request_queue.len(), request_queue.bytes()), (0, 0));
    }

    #[test]
    fn failed_precondition_defers_the_whole_session() {
        let mut request_queue = RequestQueue::default();
        for (session, sequence) in [(1, 1), (1, 2), (2, 1)] {
            request_queue.push(request(session, sequence));
        }
        request_queue.begin_group();
        assert_eq!(request_queue.next().unwrap().id.session, 1);
        let failed = request_queue.take().unwrap();
        request_queue.defer(failed);
        assert!(!request_queue.is_final());
        assert_eq!(ids(&mut request_queue), [(2, 1)]);
        assert!(request_queue.is_first_round_over());
        request_queue.begin_second_round();
        assert!(request_queue.is_final());
        assert_eq!(ids(&mut request_queue), [(1, 1), (1, 2)]);
        assert!(!request_queue.is_in_group());
    }

    #[test]
    fn late_copy_of_abandoned_request_is_dropped() {
        let mut request_queue = RequestQueue::default();
        request_queue.push(request(1, 2));
        let later = Request {
            acknowledged: 2,
            ..request(1, 3)
        };
        assert_eq!(request_queue.push(later), [request(1, 2).id]);
        assert_eq!(request_queue.push(request(1, 1)), [request(1, 1).id]);
        assert_eq!(
            (request_queue.len(), request_queue.bytes()),
            (1, CALL.len())
        );
        request_queue.begin_group();
        assert_eq!(ids(&mut request_queue), [(1, 3)]);
    }

    #[test]
    fn stuck_requests_can_be_drained() {
        let mut request_queue = RequestQueue::default();
        request_queue.push(request(1, 2));
        request_queue.push(request(2, 1));
        request_queue.begin_group();
        assert_eq!(request_queue.next().unwrap().id.sequence, 2);
        request_queue.skip();
        assert_eq!(request_queue.drain_stuck(), [request(1, 2).id]);
        assert_eq!(
            (request_queue.len(), request_queue.bytes()),
            (1, CALL.len())
        );
        assert_eq!(ids(&mut request_queue), [(2, 1)]);
    }

    #[test]
    fn session_with_new_slot_is_not_stuck() {
        let mut request_queue = RequestQueue::default();
        request_queue.push(request(1, 2));
        request_queue.begin_group();
        request_queue.skip();
        request_queue.push(request(1, 1));
        assert_eq!(request_queue.drain_stuck(), []);
        assert!(request_queue.absorb());
        assert_eq!(ids(&mut request_queue), [(1, 1)]);
        request_queue.wake(1);
        assert_eq!(request_queue.drain_stuck(), []);
    }

    #[test]
    fn aborted_group_returns_to_the_queue() {
        let mut request_queue = RequestQueue::default();
        for session in 1..=3 {
            request_queue.push(request(session, 1));
        }
        request_queue.begin_group();
        assert_eq!(request_queue.next().unwrap().id.session, 1);
        let failed = request_queue.take().unwrap();
        request_queue.defer(failed);
        request_queue.push(request(4, 1));
        request_queue.abandon_group();
        assert!(!request_queue.is_in_group() && !request_queue.is_idle());
        assert_eq!(request_queue.len(), 4);
        request_queue.begin_group();
        assert!(!request_queue.is_final());
        assert_eq!(ids(&mut request_queue), [(2, 1), (3, 1), (1, 1), (4, 1)]);
        assert!(request_queue.is_idle());
    }
}
