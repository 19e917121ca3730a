//! Checks that two members agree on whether a method is abandoned.

use super::pair::{ID, Pair};
use crate::{Input, Mode, Protocol, ReplicaId};

#[test]
fn method_running_at_all_members_is_abandoned_everywhere() {
    let mut pair = Pair::running();
    pair.step(1, Input::Abandon(ID));
    pair.run_for(500);
    assert_eq!(pair.modes(0), [Mode::Own, Mode::Abandoned]);
    assert_eq!(pair.modes(1), [Mode::Foreign, Mode::Abandoned]);
}

#[test]
fn repeated_order_does_not_suspend_an_abandoned_execution() {
    let mut pair = Pair::running();
    pair.step(1, Input::Abandon(ID));
    pair.run_for(500);
    (0..2).for_each(|member| pair.step(member, Input::Abandon(ID)));
    pair.run_for(500);
    assert!(pair.replicas.iter().all(|it| !it.executor.is_suspended));
}

#[test]
fn a_method_that_one_member_has_finished_is_not_abandoned() {
    let mut pair = Pair::running();
    pair.finish(0);
    pair.step(1, Input::Abandon(ID));
    pair.run_for(500);
    assert_eq!(pair.modes(0), [Mode::Own]);
    assert_eq!(pair.modes(1), [Mode::Foreign; 2]);
}

#[test]
fn member_excluded_while_suspended_follows_the_others_decision() {
    for (is_abandoned, expected) in [(false, Mode::Foreign), (true, Mode::Abandoned)] {
        let mut pair = Pair::running();
        pair.is_partitioned = true;
        pair.step(1, Input::Abandon(ID));
        pair.run_for(5000);
        assert_eq!(pair.group.active.members.len(), 1);
        if is_abandoned {
            pair.step(0, Input::Abandon(ID));
            pair.run_for(500);
        }
        pair.finish(0);
        // After this delay, the second member is too far behind to rejoin without catching up.
        pair.run_for(1000);
        pair.is_partitioned = false;
        pair.run_for(500);
        assert_eq!(pair.modes(1).last(), Some(&expected));
        assert!(pair.modes(1).len() > 1, "the execution is still suspended");
    }
}

#[test]
fn order_does_not_restart_a_method_that_another_member_is_known_to_have_finished() {
    let mut pair = Pair::running();
    assert!(!pair.replicas[1].may_have_finished());
    pair.finish(0);
    pair.run_for(500);
    assert!(pair.replicas[1].may_have_finished());
    pair.step(1, Input::Abandon(ID));
    pair.run_for(500);
    assert_eq!(pair.modes(1), [Mode::Foreign]);
}

#[test]
fn method_that_a_failed_member_may_have_finished_is_resumed_and_stays_in_doubt() {
    let mut pair = Pair::running();
    (0..2).for_each(|member| pair.step(member, Input::ClusterVersion(4)));
    pair.is_partitioned = true;
    pair.step(0, Input::Abandon(ID));
    pair.finish(1);
    pair.run_for(5000);
    assert_eq!(pair.group.active.members.len(), 1);
    assert_eq!(pair.modes(0), [Mode::Own; 2]);
    assert!(pair.replicas[0].awaits_evidence());

    let replica_ids = [ReplicaId(0)].into();
    pair.step(0, Input::Members { replica_ids });
    assert!(pair.replicas[0].may_have_finished());
}
