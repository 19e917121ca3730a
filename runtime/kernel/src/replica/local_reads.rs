//! The kernel's side of `reads any`: decides whether a read may be answered locally, applies the time
//! in a client's bookmark, and adds a receipt to each reply.
//!
//! A read that is not local takes the protocol's ordinary path, on which a quorum confirms it. The
//! replica's state is then the latest one. If the client's bookmark is still ahead of that state, it
//! dates from before a restore, and the receipt tells the client to drop it.

use super::{HostContext, Replica};
use cmsl_base::clock::Time;
use cmsl_base::identity::{Reads, RequestId};
use cmsl_base::sorted::SortedMap;
use cmsl_client::call::atomic::TRIAL_AT_LEADER;
use cmsl_client::call::{Call, REFRESH};
use cmsl_client::message::{Bookmark, Receipt, ToClient};
use cmsl_object::ARGUMENT_BYTES_MAX;
use cmsl_protocol::{CommitPoint, Input, Request};

/// The reads of one replica of a server with `reads any`.
#[derive(Debug, Default)]
pub(super) struct LocalReads {
    unanswered: SortedMap<RequestId, Read>,
    counts: ReadCounts,
    /// Caches the state machine's commit point until its next step, because all replies of a batch
    /// need it.
    pub commit_point: Option<CommitPoint>,
}

/// Numbers of reads since a replica started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadCounts {
    pub answered: u64,
    /// Reads that the client had to send elsewhere or again.
    pub refused: u64,
}

#[derive(Debug)]
struct Read {
    /// The bookmark that the client sent.
    sent: Bookmark,
    is_time_rejected: bool,
    /// The last time that `now ()` returned in the method.
    time: Option<Time>,
}

impl LocalReads {
    /// Records the last time that `now ()` returned in the method of a request.
    pub fn note_time(&mut self, id: RequestId, time: Option<i64>) {
        if let Some(read) = self.unanswered.get_mut(&id) {
            read.time = time.map(Time::from_nanos);
        }
    }
}

impl Replica {
    pub(super) fn reads_any(&self) -> bool {
        self.entry.reads == Reads::Any
    }

    /// Returns the numbers of reads, if the server has `reads any`.
    pub(crate) fn read_counts(&self) -> Option<ReadCounts> {
        self.reads_any().then_some(self.local_reads.counts)
    }

    /// Returns the protocol input for a request that a client has sent with this bookmark.
    pub(super) fn input_for(
        &mut self,
        mut request: Request,
        sent: Bookmark,
        cx: &HostContext<'_>,
    ) -> Input<'static> {
        let Some(Ok(call)) = self.reads_any().then(|| Call::decode(&request.call)) else {
            return Input::Request(request);
        };
        let latest = cx.clocks.latest_plausible(cx.now);
        let not_before = sent.time.filter(|time| *time <= latest);
        // The time at which `now ()` is frozen is in the state. It must not be passed on, because the
        // call might be executed after `kernel reset-clock`, and would undo the reset.
        let is_time_rejected = not_before != sent.time && sent.time > self.time.frozen_until();
        let is_local = request.id.is_read()
            && call.chain.is_empty()
            && ![REFRESH, TRIAL_AT_LEADER].contains(&call.method())
            && !is_time_rejected
            && self.may_read_locally();
        if call.not_before != not_before {
            let timed = Call { not_before, ..call }.to_bytes();
            if timed.len() <= ARGUMENT_BYTES_MAX.max(request.call.len()) {
                request.call = timed.into();
            }
        }
        if request.id.is_read() {
            let read = Read {
                sent,
                is_time_rejected,
                time: None,
            };
            self.local_reads.unanswered.insert(request.id, read);
        }
        match is_local {
            true => Input::LocalRead {
                request,
                after: sent.commit,
            },
            false => Input::Request(request),
        }
    }

    /// Whether a request is a read that this replica will answer even without a quorum.
    pub(super) fn is_working_on_read(&self, id: RequestId, has_quorum: bool) -> bool {
        let running = self.executions.interrupts.running_request();
        self.local_reads.unanswered.contains_key(&id)
            && (has_quorum || running.is_some_and(RequestId::is_read))
    }

    /// Completes the response to a request.
    pub(super) fn add_receipt(&mut self, id: RequestId, response: &mut ToClient) {
        if !self.reads_any() {
            return;
        }
        let read = self.local_reads.unanswered.remove(&id);
        let (counts, reads) = (&mut self.local_reads.counts, u64::from(read.is_some()));
        let ToClient::Reply { receipt, .. } = response else {
            counts.refused += reads;
            return;
        };
        counts.answered += reads;
        let cached = &mut self.local_reads.commit_point;
        let commit = *cached.get_or_insert_with(|| self.machine.commit_point());
        let mut complete = Receipt {
            bookmark: Bookmark { commit, time: None },
            hosts: self.entry.hosts.clone(),
            ..Receipt::default()
        };
        if let Some(read) = read {
            complete.bookmark.time = read.time;
            complete.rejected_time = read.sent.time.filter(|_| read.is_time_rejected);
            complete.rejected_commit =
                Some(read.sent.commit).filter(|sent| sent.log_index > commit.log_index);
        }
        *receipt = Some(Box::new(complete));
    }
}
