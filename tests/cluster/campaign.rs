//! Short runs of the fault campaigns, with a few rounds each.

use crate::campaigns::{
    CampaignResults, cuts, disks, files, folders, pauses, replacements, slowness, storms,
};
use std::time::Duration;

/// Prints the results of a campaign. Panics if the campaign could not run on this machine.
fn shown(reached: Option<CampaignResults>) {
    let reached = reached.expect("this fault needs root, nftables, tc and strace");
    eprintln!("{reached}");
}

#[test]
#[ignore = "takes long"]
fn paused_leaders_return_no_stale_state() {
    let pauses = [400, 1_000, 1_500].map(Duration::from_millis);
    shown(Some(pauses::run(5, &pauses)));
}

#[test]
fn killing_hosts_under_load_loses_and_duplicates_nothing() {
    shown(Some(storms::kills(10)));
}

#[test]
fn repeatedly_killing_all_hosts_loses_nothing() {
    shown(Some(storms::restarts(6)));
}

#[test]
#[ignore = "needs root and nftables"]
fn only_the_majority_side_of_a_partition_answers() {
    shown(cuts::sides(5));
}

#[test]
#[ignore = "needs root and nftables"]
fn three_hosts_survive_partial_partitions() {
    shown(cuts::partial(3, 3));
}

#[test]
#[ignore = "needs root and nftables"]
fn five_hosts_survive_partial_partitions() {
    shown(cuts::partial(3, 5));
}

#[test]
#[ignore = "needs strace"]
fn a_failed_sync_stops_the_kernel_and_loses_no_acknowledged_write() {
    shown(disks::failing(4, 1));
    shown(disks::failing(6, 3));
}

#[test]
#[ignore = "needs root and nftables"]
fn each_host_is_replaced_in_turn_and_nothing_is_lost_or_duplicated() {
    shown(replacements::replaced(3));
}

#[test]
#[ignore = "needs strace"]
fn one_slow_disk_delays_no_requests() {
    shown(disks::slow(3, Duration::from_secs(3)));
}

#[test]
#[ignore = "needs root"]
fn full_disks_stop_no_host_and_lose_nothing() {
    shown(disks::full(2, 1));
    shown(disks::full(4, 3));
}

#[test]
fn hosts_recover_from_truncated_logs() {
    shown(Some(files::cut(12)));
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn logs_with_a_flipped_bit_are_rejected_and_left_unchanged() {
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
