//! The campaigns of faults in their short form: a few rounds of each.

use crate::campaigns::{
    Reached, cuts, disks, files, folders, pauses, replacements, slowness, storms,
};
use std::time::Duration;

/// Shows what was reached.
fn shown(reached: Option<Reached>) {
    let reached = reached.expect("this fault needs root, nftables, tc and strace");
    eprintln!("{reached}");
}

#[test]
#[ignore = "takes long"]
fn leaders_that_stand_still_show_nothing_old_to_anybody() {
    let pauses = [400, 1_000, 1_500].map(Duration::from_millis);
    shown(Some(pauses::run(5, &pauses)));
}

#[test]
fn killing_hosts_under_load_loses_and_doubles_nothing() {
    shown(Some(storms::kills(10)));
}

#[test]
fn hosts_killed_together_again_and_again_come_back_with_everything() {
    shown(Some(storms::restarts(6)));
}

#[test]
#[ignore = "needs root and nftables"]
fn the_smaller_side_of_a_cut_answers_nothing_and_the_larger_goes_on() {
    shown(cuts::sides(5));
}

#[test]
#[ignore = "needs root and nftables"]
fn three_hosts_that_hear_only_some_of_each_other_go_on() {
    shown(cuts::partial(3, 3));
}

#[test]
#[ignore = "needs root and nftables"]
fn five_hosts_that_hear_only_some_of_each_other_go_on() {
    shown(cuts::partial(3, 5));
}

#[test]
#[ignore = "needs strace"]
fn a_sync_that_fails_ends_its_kernel_and_nothing_was_promised_on_it() {
    shown(disks::failing(4, 1));
    shown(disks::failing(6, 3));
}

#[test]
#[ignore = "needs root and nftables"]
fn each_host_is_replaced_in_turn_and_nothing_is_lost_or_doubled() {
    shown(replacements::replaced(3));
}

#[test]
#[ignore = "needs strace"]
fn a_slow_disk_holds_nobody_up() {
    shown(disks::slow(3, Duration::from_secs(3)));
}

#[test]
#[ignore = "needs root"]
fn full_disks_end_no_host_and_lose_nothing() {
    shown(disks::full(2, 1));
    shown(disks::full(4, 3));
}

#[test]
fn logs_that_end_in_the_middle_of_a_record_are_gone_on_with() {
    shown(Some(files::cut(12)));
}

#[test]
fn logs_with_a_changed_bit_are_refused_and_left_as_they_are() {
    shown(Some(files::changed(12)));
}

#[test]
#[ignore = "needs root and tc"]
fn requests_are_answered_while_a_follower_is_behind_a_slow_link() {
    shown(slowness::slow_link_at_rest(2));
}

#[test]
#[ignore = "needs root and tc"]
fn a_leader_behind_a_slow_link_is_replaced() {
    shown(slowness::slow_link(4));
}

#[test]
#[ignore = "a report of measured times"]
fn report_failover_times() {
    eprintln!("goals: an answer within 2 s after one host is killed, and 5 s after all restart");
    eprintln!("| fault | rounds | effective | requests answered | median | longest |");
    shown(Some(storms::kills(20)));
    shown(Some(storms::restarts(10)));
}

#[test]
#[ignore = "needs root and iproute2"]
fn each_host_may_lose_its_data_folder() {
    shown(folders::lost(3));
}
