//! No caller is locked out, even if its clock is wrong or the server has dropped old replies.

use crate::compiled::{CompiledCluster, ORIGINAL, PROTOCOLS, shifted_clock};

/// Starts a cluster with a single host. With several hosts, the large replies would disturb leader
/// elections on a busy machine.
fn one_host(protocol: &str) -> CompiledCluster {
    let mut hosts = CompiledCluster::prepare(1);
    hosts.start_and_create(&format!("single-{protocol}"));
    hosts
}

/// Makes the `counter` server produce more unacknowledged replies than it can keep, so that it
/// drops the old ones.
fn overflow_the_replies(hosts: &CompiledCluster) {
    for _ in 0..20 {
        assert_eq!(hosts.says("report"), "3670016");
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn a_server_calls_again_after_its_callee_has_dropped_old_replies() {
    for protocol in PROTOCOLS {
        let hosts = one_host(protocol);
        assert_eq!(hosts.says("forward 0"), "executed");
        overflow_the_replies(&hosts);
        assert_eq!(hosts.says("forward 0"), "executed", "{protocol}");
        assert_eq!(hosts.says("get"), "4");
    }
}

#[test]
#[ignore = "needs faketime"]
fn a_client_with_a_fast_clock_locks_nobody_out() {
    for protocol in PROTOCOLS {
        let mut hosts = one_host(protocol);
        let clock = shifted_clock(&hosts.folder.path().join("clock"), "+1d");
        let added = hosts.client("add").envs(clock).output().unwrap();
        assert_eq!(added.stdout, b"1\n");
        overflow_the_replies(&hosts);
        assert_eq!(hosts.says("add"), "2", "{protocol}");
        hosts.kill_all();
        hosts.start_all(&ORIGINAL);
        assert_eq!(hosts.says("add"), "3", "{protocol}");
    }
}
