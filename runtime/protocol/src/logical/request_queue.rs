//! Requests received by this member. Writes stay here until they are *delivered* (committed). Reads
//! stay until all members have confirmed, in a *confirmation round*, that they are still in this
//! epoch.
//!
//! Waiting writes are stamped together as one batch. Requests that were stamped in an old epoch but
//! did not make it into the cut are stamped again, in the same order.
//!
//! A read must see every request that any member has answered. It therefore waits for the last
//! batch that this member *holds* (has stored), since a batch is delivered only once all members
//! hold it. The read runs once that batch has been executed and all members have confirmed the
//! epoch after the read arrived.

use cmsl_base::sorted::SortedMap;
use std::collections::VecDeque;
use std::sync::Arc;

use super::Logical;
use super::batch::{Batch, RecordedValue, Rules, Stamp};
use crate::declined::Declined;
use crate::{Bytes, Decline, LogIndex, Output, Refusal, Request, RequestId, Settings, Ticket};

/// Once this many of a member's batches are undelivered, it stamps only full batches.
const IN_FLIGHT_PARTIAL_MAX: usize = 2;
/// Once this many of a member's batches are undelivered, it stamps no more requests.
const IN_FLIGHT_MAX: usize = 8;
/// No request is stamped while any member has more than this many unexecuted commands.
const UNEXECUTED_MAX: u64 = 256;
/// No request is stamped while the unexecuted commands of any member exceed this size, in bytes.
const UNEXECUTED_BYTES_MAX: usize = 64 << 20;

#[derive(Debug, Clone, Default)]
pub(super) struct RequestQueue {
    /// The epoch to which the stamps and confirmation rounds belong.
    epoch: u64,
    unstamped: VecDeque<Request>,
    /// Total size of the calls in `unstamped`, `unasked` and `asked`.
    bytes: usize,
    stamped: VecDeque<Arc<Batch>>,
    /// The last recorded value that was stamped: its execution, and its index within that
    /// execution.
    recorded_value: Option<((LogIndex, u64), Option<usize>)>,
    /// Declines for the next batch. They are dropped with their epoch, because the driver repeats them.
    declines: SortedMap<RequestId, Decline>,
    /// Reads that are waiting for the next confirmation round.
    unasked: Vec<Request>,
    /// The last stamp held when the current confirmation round started, and the reads of that
    /// round.
    asked: Option<(Stamp, Vec<Request>)>,
}

impl RequestQueue {
    pub(super) fn push(&mut self, request: Request) {
        self.bytes += request.call.len();
        if request.id.is_read() {
            self.unasked.push(request);
        } else {
            self.unstamped.push_back(request);
        }
    }

    /// Returns the writes that are not delivered yet.
    pub(super) fn writes(&self) -> impl Iterator<Item = &Request> {
        self.stamped
            .iter()
            .flat_map(|batch| &batch.requests)
            .chain(&self.unstamped)
    }

    /// Removes a delivered batch from the queue, if this member stamped it.
    pub(super) fn delivered(&mut self, stamp: Stamp) {
        self.stamped.pop_front_if(|own| own.stamp == stamp);
    }

    /// Switches to a new epoch whose cut has been delivered. Undelivered requests and unconfirmed
    /// reads are queued again.
    fn begin(&mut self, epoch: u64) {
        for batch in std::mem::take(&mut self.stamped).iter().rev() {
            for request in batch.requests.iter().rev() {
                self.bytes += request.call.len();
                self.unstamped.push_front(request.clone());
            }
        }
        let asked = self.asked.take().into_iter().flat_map(|(_, reads)| reads);
        self.unasked.splice(..0, asked);
        (self.epoch, self.recorded_value) = (epoch, None);
        self.declines.clear();
    }

    /// Takes the requests for the next batch. Returns none if too many batches are in flight.
    fn requests(&mut self, limits: &Settings) -> Vec<Request> {
        let is_full =
            self.unstamped.len() >= limits.batch_max || self.bytes >= limits.command_bytes_max;
        let (mut requests, mut bytes) = (Vec::new(), 0);
        if self.stamped.len()
            >= if is_full {
                IN_FLIGHT_MAX
            } else {
                IN_FLIGHT_PARTIAL_MAX
            }
        {
            return requests;
        }
        while requests.len() < limits.batch_max
            && bytes < limits.command_bytes_max
            && let Some(request) = self.unstamped.pop_front()
        {
            bytes += request.call.len();
            requests.push(request);
        }
        self.bytes -= bytes;
        requests
    }

    /// Takes the declines that are still needed. Returns none while earlier ones are in flight.
    fn declines(&mut self, declined: &Declined) -> Vec<Decline> {
        if self.declines.is_empty() || self.stamped.iter().any(|it| !it.declines.is_empty()) {
            return Vec::new();
        }
        let all = std::mem::take(&mut self.declines).into_iter();
        let needed = all.filter(|(id, _)| declined.reply(*id).is_none());
        needed.map(|(_, decline)| decline).collect()
    }

    /// Returns the recorded value to stamp, unless it has already been stamped in this epoch.
    fn recorded_value(&mut self, local_value: Option<&RecordedValue>) -> Option<RecordedValue> {
        let recorded_value = local_value?;
        let which = (recorded_value.execution, recorded_value.index());
        (self.recorded_value.replace(which) != Some(which)).then(|| recorded_value.clone())
    }
}

impl Logical {
    pub(super) fn handle_request(&mut self, request: Request, out: &mut Vec<Output>) {
        if let Some(request) = self.admit(request, out) {
            self.request_queue.push(request);
        }
    }

    pub(super) fn handle_decline(
        &mut self,
        id: RequestId,
        reply: Bytes,
        awaited: Option<(Ticket, u64)>,
        out: &mut Vec<Output>,
    ) {
        let sessions = &self.executor.executed.sessions;
        if let Some(earlier) = self.executor.declined.earlier_reply(id, sessions) {
            self.executor.waiting.remove(&id);
            out.push(earlier);
        } else if self.member.is_some()
            && Rules::Version(self.version).has_declines()
            && let Some(decline) = awaited.and_then(|it| self.executor.decline(id, reply, it))
        {
            self.request_queue.declines.insert(id, decline);
        }
    }

    pub(super) fn is_state_lost(&self) -> bool {
        self.store.epoch == 0 && self.epochs.is_lost(&self.heartbeat())
    }

    /// Registers a client's request. Returns it, unless it is a retry or must be refused.
    pub(super) fn admit(&mut self, request: Request, out: &mut Vec<Output>) -> Option<Request> {
        let (id, bytes, limits) = (request.id, request.call.len(), &self.config.settings);
        if !self.executor.waiting.insert(id) {
            return None;
        }
        let is_full = self.executor.waiting.len() > limits.waiting_max
            || self.waiting_bytes() + bytes > limits.waiting_bytes_max;
        let at_once = if bytes > limits.command_bytes_max {
            Some(Err(Refusal::TooLarge))
        } else if !self.takes_requests() {
            Some(Err(if self.is_state_lost() {
                Refusal::StateLost
            } else {
                self.redirect_refusal()
            }))
        } else {
            // `Busy` means that earlier requests of the session have not been executed. They may
            // still be in flight, so this request is queued anyway.
            let declined = self.executor.declined.reply(id).map(Ok);
            let known = declined
                .or_else(|| self.executor.lookup(&request))
                .filter(|known| !id.is_read() && *known != Err(Refusal::Busy));
            known.or(is_full.then_some(Err(Refusal::Busy)))
        };
        let Some(outcome) = at_once else {
            return Some(request);
        };
        self.executor.answer(id, outcome, out);
        None
    }

    /// Returns the total size of the unstamped requests and the unexecuted reads, in bytes.
    pub(super) fn waiting_bytes(&self) -> usize {
        self.request_queue.bytes + self.executor.read_bytes
    }

    /// Whether this replica accepts requests: it must be a member, and be going to remain one.
    pub(super) fn takes_requests(&self) -> bool {
        let group = &self.epochs.group;
        let stays =
            group.active.members.contains(&self.me) && group.latest().members.contains(&self.me);
        // Accept nothing until the requests stamped by release 0.2.0 have been executed. If they
        // turn out to need the old program, the host must return to it, and the old program cannot
        // execute requests that the new program has stamped.
        stays && !self.stops && !self.is_in_doubt() && !self.has_legacy_requests()
    }

    fn redirect_refusal(&self) -> Refusal {
        Refusal::Redirect {
            hint: self.other_member(),
        }
    }

    /// Redirects all waiting clients to another member, if this replica no longer accepts requests.
    pub(super) fn redirect(&mut self, out: &mut Vec<Output>) {
        if !self.executor.waiting.is_empty() && !self.takes_requests() {
            self.request_queue = RequestQueue::default();
            self.executor.refuse_all(self.redirect_refusal(), out);
        }
    }

    /// Whether a replica whose last executed command is `executed` has too large a backlog.
    pub(super) fn lags(&self, executed: LogIndex) -> bool {
        self.store.delivered().0.saturating_sub(executed.0) > UNEXECUTED_MAX
            || self.store.bytes_after(executed) > UNEXECUTED_BYTES_MAX
    }

    /// Stamps and sends the next batch, or switches the queue to a new epoch. Returns whether it
    /// did either.
    pub(super) fn stamp(&mut self) -> bool {
        let has_room = !self.request_queue.unstamped.is_empty() && self.lagging().next().is_none();
        let Some(member) = &mut self.member else {
            return false;
        };
        if self.request_queue.epoch != member.epoch.number {
            self.request_queue.begin(member.epoch.number);
            return true;
        }
        let recorded_value = self
            .request_queue
            .recorded_value(self.executor.local_value.as_ref());
        let requests = if has_room && !member.link.is_full() {
            self.request_queue.requests(&self.config.settings)
        } else {
            Vec::new()
        };
        let declines = self.request_queue.declines(&self.executor.declined);
        if requests.is_empty() && recorded_value.is_none() && declines.is_empty() {
            return false;
        }
        let now = self.ageing.clock(self.now);
        if self.config.is_timed {
            member.order.advance_to(now.nanos().try_into().unwrap_or(0));
        }
        let batch = Arc::new(Batch {
            stamp: member.order.stamp(),
            build: self.config.build,
            rules: Rules::Version(self.version),
            now,
            seed: self.random.bits(),
            requests,
            recorded_value,
            declines,
        });
        self.executor.first_own.get_or_insert(batch.stamp);
        member.send(&batch);
        self.request_queue.stamped.push_back(Arc::clone(&batch));
        let place = member.place;
        self.hold(place, batch);
        true
    }

    /// Passes confirmed reads to the execution layer, and starts a confirmation round for the reads
    /// that are waiting.
    pub(super) fn confirm_reads(&mut self) {
        let (Some(member), request_queue) = (&mut self.member, &mut self.request_queue) else {
            return;
        };
        assert_eq!(
            request_queue.epoch, member.epoch.number,
            "confirmation rounds must belong to the current epoch"
        );
        loop {
            let is_confirmed = member.order.confirmed() == member.order.round();
            if let Some((_, reads)) = request_queue
                .asked
                .take_if(|(held, _)| is_confirmed && *held <= self.store.last)
            {
                for read in reads {
                    request_queue.bytes -= read.call.len();
                    self.executor.read_bytes += read.call.len();
                    self.executor
                        .reads
                        .push_back((self.store.delivered(), read));
                }
            }
            if request_queue.asked.is_some() || request_queue.unasked.is_empty() {
                return;
            }
            let held = self
                .store
                .held
                .keys()
                .next_back()
                .unwrap_or(&self.store.last);
            request_queue.asked = Some((*held, std::mem::take(&mut request_queue.unasked)));
            member.order.ask();
        }
    }
}
