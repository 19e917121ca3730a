//! Checks that two members agree on whether a method is abandoned.

use super::pair::{ID, Pair};
use crate::{Input, Mode};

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
