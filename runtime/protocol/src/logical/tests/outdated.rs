//! Checks a member that has missed decisions of the directory. Random runs rarely reach these cases.

use super::pair::{ID, Pair};
use crate::logical::message::Install;
use crate::logical::{Message, Proposal};
use crate::{Input, ReplicaId, Request, RequestId};
use cmsl_base::wire::Wire;

#[test]
fn read_waits_until_the_other_members_confirm_the_epoch() {
    for (is_partitioned, executions) in [(false, 2), (true, 1)] {
        let mut pair = Pair::running();
        (0..2).for_each(|member| pair.finish(member));
        pair.run_for(200);
        pair.is_partitioned = is_partitioned;
        let sequence = RequestId::READS + 1;
        let read = Request {
            id: RequestId { sequence, ..ID },
            acknowledged: 0,
            call: [1].into(),
        };
        pair.step(1, Input::Request(read));
        pair.run_for(200);
        assert_eq!(pair.begun[1].len(), executions);
    }
}

/// The epoch of the stored cut may have become active without this member's knowledge.
#[test]
fn cut_of_an_unknown_epoch_does_not_replace_the_stored_one() {
    let mut pair = Pair::running();
    let active = pair.group.active.clone();
    let renewed = pair.group.after(&Proposal::Renew {
        latest: active.number,
        holds: active.number,
        members: active.members,
    });
    pair.step(1, Input::Directory(&renewed.unwrap().to_bytes()));
    let next = active.number + 1;
    for epoch in [next, next + 1] {
        let install = Message::Install(Install {
            epoch,
            after: pair.replicas[1].store.delivered(),
            count: 0,
            first: 0,
            batches: Vec::new(),
        });
        let (from, message) = (ReplicaId(0), &install.to_bytes());
        pair.step(1, Input::Message { from, message });
        let stored = pair.replicas[1].store.pending_cut.as_ref();
        assert_eq!(stored.map(|cut| cut.epoch), Some(next));
    }
}
