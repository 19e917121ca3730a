//! Requests that came to this member, until they are delivered or, as reads, confirmed.
//!
//! What waits is stamped as one batch. What was stamped in an epoch and is not in its cut is
//! stamped anew, in the same order. A read notes what is held here, which covers all that was
//! answered in the epoch; it runs when that is executed and all members have confirmed the epoch
//! since.

use std::collections::VecDeque;
use std::sync::Arc;

use super::Logical;
use super::batch::{Batch, RecordedValue, Rules, Stamp};
use crate::clock::Time;
use crate::protocol::executive::Config;
use crate::protocol::{LogIndex, Output, Refusal, Request};

/// While so many own batches are undelivered, only a full one follows, up to the second number.
const UNDER_WAY: usize = 2;
const UNDER_WAY_MAX: usize = 8;
/// No request is stamped while a member has more commands than this to execute.
const UNEXECUTED_MAX: u64 = 256;
/// The same limit in bytes.
const UNEXECUTED_BYTES_MAX: usize = 64 << 20;

/// What waits.
#[derive(Debug, Clone, Default)]
pub(super) struct RequestQueue {
    /// The epoch that stamps and rounds are of.
    epoch: u64,
    unstamped: VecDeque<Request>,
    /// The size of their calls, and of those of the reads.
    bytes: usize,
    stamped: VecDeque<Arc<Batch>>,
    /// The last draw that was stamped: its execution, and which of its draws it is.
    recorded_value: Option<((LogIndex, u64), Option<usize>)>,
    /// Reads for which no confirmation was asked yet.
    unasked: Vec<Request>,
    /// Those of the last round, and the last stamp that was held when it began.
    asked: Option<(Stamp, Vec<Request>)>,
}

impl RequestQueue {
    /// A batch of any source was delivered.
    pub(super) fn delivered(&mut self, stamp: Stamp) {
        self.stamped.pop_front_if(|own| own.stamp == stamp);
    }

    /// Another epoch has begun, and its cut is delivered.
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
    }

    /// The requests of the next batch, if it is time for one.
    fn requests(&mut self, limits: &Config) -> Vec<Request> {
        let is_full =
            self.unstamped.len() >= limits.batch_max || self.bytes >= limits.command_bytes_max;
        let (mut requests, mut bytes) = (Vec::new(), 0);
        if self.stamped.len() >= if is_full { UNDER_WAY_MAX } else { UNDER_WAY } {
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

    /// The draw, unless it was stamped in this epoch.
    fn recorded_value(&mut self, drawn: Option<&RecordedValue>) -> Option<RecordedValue> {
        let recorded_value = drawn?;
        let which = (recorded_value.execution, recorded_value.index());
        (self.recorded_value.replace(which) != Some(which)).then(|| recorded_value.clone())
    }
}

impl Logical {
    /// A client's request arrived here.
    pub(super) fn handle_request(&mut self, request: Request, out: &mut Vec<Output>) {
        let (id, bytes, limits) = (request.id, request.call.len(), &self.config.limits);
        if !self.vote.waiting.insert(id) {
            return;
        }
        let is_full = self.vote.waiting.len() > limits.waiting_max
            || self.waiting_bytes() + bytes > limits.waiting_bytes_max;
        let at_once = if bytes > limits.command_bytes_max {
            Some(Err(Refusal::TooLarge))
        } else if !self.takes_requests() {
            let is_lost = self.store.epoch == 0 && self.epochs.is_lost(&self.heartbeat());
            Some(Err(if is_lost {
                Refusal::StateLost
            } else {
                self.elsewhere()
            }))
        } else {
            // Those before it may be under way.
            let known = self
                .vote
                .lookup(&request)
                .filter(|known| !id.is_read() && *known != Err(Refusal::Busy));
            known.or(is_full.then_some(Err(Refusal::Busy)))
        };
        if let Some(outcome) = at_once {
            return self.vote.answer(id, outcome, out);
        }
        self.request_queue.bytes += bytes;
        if id.is_read() {
            self.request_queue.unasked.push(request);
        } else {
            self.request_queue.unstamped.push_back(request);
        }
    }

    /// Size of the requests that are not stamped yet, and of the reads that are not executed yet.
    pub(super) fn waiting_bytes(&self) -> usize {
        self.request_queue.bytes + self.vote.read_bytes
    }

    /// Whether it is a member, and is to stay one.
    pub(super) fn takes_requests(&self) -> bool {
        let group = &self.epochs.group;
        let stays =
            group.active.members.contains(&self.me) && group.latest().members.contains(&self.me);
        // A request of this build behind legacy ones would keep the right program text from going
        // on.
        stays && !self.stops && !self.is_in_doubt() && !self.has_legacy_requests()
    }

    fn elsewhere(&self) -> Refusal {
        Refusal::NotLeader {
            hint: self.other_member(),
        }
    }

    /// Sends those who wait here to another member, if this one answers no more.
    pub(super) fn redirect(&mut self, out: &mut Vec<Output>) {
        if !self.vote.waiting.is_empty() && !self.takes_requests() {
            self.request_queue = RequestQueue::default();
            self.vote.refuse_all(self.elsewhere(), out);
        }
    }

    /// Whether a replica that has executed this command has too much to do.
    pub(super) fn lags(&self, executed: LogIndex) -> bool {
        let sizes = self.store.after(executed).map(|batch| batch.size());
        self.store.delivered().0.saturating_sub(executed.0) > UNEXECUTED_MAX
            || sizes.sum::<usize>() > UNEXECUTED_BYTES_MAX
    }

    /// Stamps the next batch; whether there was one.
    pub(super) fn stamp(&mut self) -> bool {
        let has_room = !self.request_queue.unstamped.is_empty() && self.lagging().next().is_none();
        let Some(member) = &mut self.member else {
            return false;
        };
        if self.request_queue.epoch != member.epoch.number {
            self.request_queue.begin(member.epoch.number);
            return true;
        }
        let recorded_value = self.request_queue.recorded_value(self.vote.drawn.as_ref());
        let requests = if has_room && !member.link.is_full() {
            self.request_queue.requests(&self.config.limits)
        } else {
            Vec::new()
        };
        if requests.is_empty() && recorded_value.is_none() {
            return false;
        }
        let batch = Arc::new(Batch {
            stamp: member.order.stamp(),
            build: self.config.build,
            rules: Rules::Current,
            now: Time::from_nanos(self.now.nanos().saturating_add(self.clock_offset)),
            seed: self.random.bits(),
            requests,
            recorded_value,
        });
        self.vote.first_own.get_or_insert(batch.stamp);
        member.send(&batch);
        self.request_queue.stamped.push_back(Arc::clone(&batch));
        let place = member.place;
        self.hold(place, batch);
        true
    }

    /// Hands confirmed reads to the execution, and asks for the confirmation of those that wait.
    pub(super) fn confirm_reads(&mut self) {
        let (Some(member), request_queue) = (&mut self.member, &mut self.request_queue) else {
            return;
        };
        assert_eq!(
            request_queue.epoch, member.epoch.number,
            "rounds are those of one epoch"
        );
        loop {
            let is_confirmed = member.order.confirmed() == member.order.round();
            if let Some((_, reads)) = request_queue
                .asked
                .take_if(|(held, _)| is_confirmed && *held <= self.store.last)
            {
                for read in reads {
                    request_queue.bytes -= read.call.len();
                    self.vote.read_bytes += read.call.len();
                    self.vote.reads.push_back((self.store.delivered(), read));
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
