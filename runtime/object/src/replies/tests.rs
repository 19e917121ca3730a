//! Tests of eviction, undo and snapshots.

use super::*;
use cmsl_client::call::SET_REQUEST_IDS;

fn reply(flags: u8, id: u128, body: &[u8]) -> Option<Reply> {
    let call = 0;
    Some(Reply::of(Entry {
        id,
        call,
        flags,
        body,
    }))
}

fn commit(replies: &mut Replies, flags: u8, ids: std::ops::Range<usize>, bytes: usize) {
    let body = vec![0; bytes];
    for id in ids {
        replies.push(reply(flags, id as u128, &body));
        replies.discard_undo();
    }
}

fn stored(replies: &Replies, id: u128) -> Option<Vec<u8>> {
    replies.repeated(id, 0).map(|it| it.reply)
}

fn set_budget(replies: &mut Replies, mebibytes: u64) -> Execution {
    replies.set_budget(&[SET_REQUEST_IDS.to_le_bytes(), mebibytes.to_le_bytes()].concat())
}

#[test]
fn limits_of_release_0_2_0_apply_until_the_first_newer_reply() {
    for (kept, bytes) in [(LEGACY_REPLIES_MAX, 1), (64, LEGACY_BYTES_MAX / 64)] {
        let mut replies = Replies::default();
        commit(&mut replies, 0, 0..kept + 1, bytes);
        assert!(stored(&replies, 0).is_none() && stored(&replies, 1).is_some());
        commit(&mut replies, BUDGETED, kept + 1..kept + 5, bytes);
        assert_eq!(replies.usage().count, kept as u64 + 4);
    }
    let legacy = LEGACY_BYTES_MAX + LEGACY_REPLIES_MAX * OVERHEAD_BYTES;
    assert!(legacy as u64 <= DEFAULT_MIB << 20);
}

#[test]
fn budget_reaches_other_replicas_by_delta_and_by_snapshot() {
    let (mut leader, mut follower) = (Replies::default(), Replies::default());
    commit(&mut leader, BUDGETED, 0..3000, 1000);
    commit(&mut follower, BUDGETED, 0..3000, 1000);
    let delta = set_budget(&mut leader, 1).delta;
    follower.push(Reply::in_delta(&delta).unwrap().0);
    assert!(stored(&leader, 0).is_some(), "it is not committed yet");
    leader.discard_undo();
    follower.discard_undo();
    let snapshot = leader.committed().append_to(Writer::new());
    let (restored, _) = Replies::in_snapshot(snapshot.as_slice()).unwrap();
    let hashes = [leader, follower, restored].map(|mut replies| {
        commit(&mut replies, BUDGETED, 3000..3100, 1000);
        assert_eq!(replies.usage().count, (1 << 20) / 1046);
        assert!(stored(&replies, 2097).is_none() && stored(&replies, 2098).is_some());
        replies.committed().hash_with([0; 32])
    });
    assert_eq!(hashes, [hashes[0]; 3]);
}

#[test]
fn budget_out_of_range_is_refused() {
    let mut replies = Replies::default();
    for mebibytes in [0, REQUEST_ID_MIB_MAX + 1, u64::MAX] {
        assert_eq!(set_budget(&mut replies, mebibytes).verdict, Verdict::Raised);
        replies.discard_undo();
    }
    assert_eq!(replies.usage().budget, DEFAULT_MIB << 20);
}

#[test]
fn undo_brings_back_the_previous_reply_to_an_id() {
    let mut replies = Replies::default();
    for body in [1, 2, 3] {
        replies.push(reply(BUDGETED, 7, &[body]));
        replies.push(None);
    }
    replies.discard_undo();
    for body in [3, 2, 1] {
        assert_eq!(stored(&replies, 7), Some(vec![body]));
        replies.undo();
        replies.undo();
    }
    assert!(replies.commands.is_empty());
}
