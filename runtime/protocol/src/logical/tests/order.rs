//! Tests of the order in which messages are delivered, and of the round in which the other members
//! confirm that an epoch is still current, before a member answers a read.

use super::stamp;
use crate::ReplicaId;
use crate::logical::Stamp;
use crate::logical::order::Order;

fn three() -> [Order; 3] {
    [0, 1, 2].map(|me| Order::new(me, &[0, 1, 2].map(ReplicaId), Stamp::ZERO))
}

fn hold(order: &mut Order, stamp: Stamp) {
    let source = usize::from(stamp.replica_id.0);
    let count = order.receive(source, stamp).unwrap();
    order.hold(source, count);
}

/// Exchanges acknowledgements between all members, and returns the stamps that each then delivers.
fn exchange(all: &mut [Order; 3]) -> [Vec<Stamp>; 3] {
    for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        let ack = all[from].ack();
        all[to].acknowledged(from, &ack);
    }
    all.each_mut()
        .map(|one| std::iter::from_fn(|| one.deliver()).collect())
}

#[test]
fn message_held_by_all_waits_for_smaller_stamp_in_flight() {
    let mut all = three();
    let (a, b) = (all[0].stamp(), all[1].stamp());
    assert_eq!((a, b), (stamp(1, 0), stamp(1, 1)));
    all.iter_mut().for_each(|one| hold(one, b));
    all[..2].iter_mut().for_each(|one| hold(one, a));
    assert_eq!(exchange(&mut all), [[]; 3]);
    assert!(all[2].awaited().eq([ReplicaId(0)]));
    hold(&mut all[2], a);
    assert_eq!(exchange(&mut all), [[a, b]; 3]);
    assert_eq!(all[2].stamp(), stamp(2, 2));
}

#[test]
fn delivery_waits_for_slowest_disk_but_not_for_later_messages() {
    let mut all = three();
    let (a, _later) = (all[0].stamp(), all[0].stamp());
    all[..2].iter_mut().for_each(|one| hold(one, a));
    all[2].receive(0, a);
    assert_eq!(exchange(&mut all), [[]; 3]);
    all[2].hold(0, 1);
    assert_eq!(exchange(&mut all), [[a]; 3]);
}

#[test]
fn round_needs_all_members_and_ignores_stale_acks() {
    let mut all = three();
    let late = all[0].ack();
    all[2].ask();
    exchange(&mut all);
    assert_eq!(all[2].confirmed(), 0);
    assert!(all[0].is_ack_due());
    exchange(&mut all);
    all[2].acknowledged(0, &late);
    assert_eq!(all[2].confirmed(), 1);
}

#[test]
fn stamps_continue_after_cut_and_invalid_stamps_are_rejected() {
    let mut order = Order::new(0, &[ReplicaId(0), ReplicaId(1)], stamp(7, 0));
    assert_eq!(order.receive(1, stamp(7, 1)), None);
    assert_eq!(order.receive(1, stamp(8, 0)), None);
    assert_eq!(order.stamp(), stamp(8, 0));
}
