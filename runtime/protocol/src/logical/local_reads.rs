//! Local reads, which a member answers from its own state without a message to the others.
//!
//! A client sends the last command that it knows to be delivered (committed), and the read must see
//! that command. A batch is delivered only once all members of its epoch hold it and all earlier
//! batches. So a member that is still in that epoch can deliver these batches on the client's word,
//! even if it is cut off from the other members.

use super::Logical;
use super::batch::Batch;
use super::store::Record;
use crate::{CommitPoint, Output, Request};

/// The seed of a batch is random, so no other batch has the same fingerprint. The epoch is included
/// because a later epoch may deliver the batch after other batches than this epoch would have.
pub(super) fn fingerprint(epoch: u64, batch: &Batch) -> u64 {
    CommitPoint::fingerprint([epoch, batch.stamp.time, batch.seed])
}

impl Logical {
    pub(super) fn last_commit_point(&self) -> CommitPoint {
        // A replica that is not a member may have copied commands of a later epoch.
        let last = self.member.as_ref().zip(self.history().next());
        CommitPoint {
            log_index: self.store.delivered(),
            fingerprint: last.map(|(member, (_, batch))| fingerprint(member.epoch.number, batch)),
        }
    }

    pub(super) fn handle_local_read(
        &mut self,
        request: Request,
        after: CommitPoint,
        out: &mut Vec<Output>,
    ) {
        self.deliver_held_up_to(after);
        let Some(read) = self.admit(request, out) else {
            return;
        };
        let delivered = self.store.delivered();
        if delivered < after.log_index {
            return self.request_queue.push(read);
        }
        self.executor.read_bytes += read.call.len();
        self.executor.reads.push_back((delivered, read));
    }

    /// Delivers the batches up to `point`, if this member holds the one that it names.
    fn deliver_held_up_to(&mut self, point: CommitPoint) {
        let earlier = point.log_index.0.checked_sub(self.store.delivered().0 + 1);
        let held = earlier.and_then(|count| self.store.held.values().nth(count.try_into().ok()?));
        let Some((member, batch)) = self.member.as_mut().zip(held) else {
            return;
        };
        if Some(fingerprint(member.epoch.number, batch)) == point.fingerprint {
            let last = batch.stamp;
            member.order.deliver_up_to(last);
            self.write(Record::Delivered(last));
            assert_eq!(
                self.store.delivered(),
                point.log_index,
                "the held batches must lead to the client's command"
            );
        }
    }
}
