//! `now ()` in a server follows the system clock and never goes back.
//!
//! The hosts' clocks are offset by an hour, so even on a slow machine it is clear which clock a
//! returned time came from.

use crate::compiled::{CompiledCluster, ORIGINAL, PROTOCOLS, shift, shifted_clock};
use cmsl_harness::until;
use std::path::PathBuf;

/// The commands that read the time: in a write, in a read, and in a class that calls servers.
const READINGS: [&str; 3] = ["stamp", "peek", "relay-stamp"];

/// Three hosts whose clocks have these offsets, and the files that hold the offsets.
fn hosts_with_clocks(protocol: &str, offsets: [&str; 3]) -> (CompiledCluster, Vec<PathBuf>) {
    let mut hosts = CompiledCluster::prepare(3);
    let files: Vec<PathBuf> = (0..3)
        .map(|host| hosts.data(host).with_extension("clock"))
        .collect();
    let clocks = files.iter().zip(offsets);
    hosts.variables = clocks.map(|(file, by)| shifted_clock(file, by)).collect();
    hosts.start_and_create(protocol);
    (hosts, files)
}

/// The distance of `now ()` from the real time, in whole hours.
fn hours_ahead(hosts: &CompiledCluster, reading: &str) -> i64 {
    let said = hosts.says(reading);
    let seconds: f64 = said.parse().unwrap_or_else(|_| panic!("{said}"));
    (seconds / 3600.0).round() as i64
}

#[test]
#[ignore = "needs faketime"]
fn time_follows_a_step_of_the_system_clocks() {
    for protocol in PROTOCOLS {
        let (hosts, files) = hosts_with_clocks(protocol, ["+0"; 3]);
        files.iter().for_each(|file| shift(file, "+1h"));
        for reading in READINGS {
            until(reading, || {
                (hours_ahead(&hosts, reading) == 1).then_some(())
            });
        }
    }
}

#[test]
#[ignore = "needs faketime"]
fn calls_that_do_not_read_the_time_leave_no_trace_of_a_wrong_clock() {
    for protocol in PROTOCOLS {
        let (mut hosts, files) = hosts_with_clocks(protocol, ["+1h"; 3]);
        assert_eq!(hosts.says("forward 0"), "executed");
        hosts.kill_all();
        files.iter().for_each(|file| shift(file, "+0"));
        hosts.start_all(&ORIGINAL);
        for reading in READINGS {
            assert_eq!(hours_ahead(&hosts, reading), 0, "{protocol} {reading}");
        }
    }
}

#[test]
#[ignore = "needs faketime"]
fn time_is_frozen_across_a_restart_until_the_operator_resets_it() {
    for protocol in PROTOCOLS {
        let (mut hosts, files) = hosts_with_clocks(protocol, ["+1h"; 3]);
        // The counter returns the future time only from a read-only call, which must also prevent
        // `now ()` from going back after the restart.
        assert_eq!(hours_ahead(&hosts, "peek"), 1);
        assert_eq!(hours_ahead(&hosts, "relay-stamp"), 1);
        hosts.kill_all();
        files.iter().for_each(|file| shift(file, "+0"));
        hosts.start_all(&ORIGINAL);
        for reading in READINGS {
            assert_eq!(hours_ahead(&hosts, reading), 1, "{protocol} {reading}");
        }
        hosts.wait_for_log("now () is frozen until");
        let status = hosts.status().to_text();
        assert!(status.contains("now () is frozen until"), "{status}");
        let _ = hosts.operate(&ORIGINAL, "reset-clock").expect_status(0);
        for reading in READINGS {
            assert_eq!(hours_ahead(&hosts, reading), 0, "{protocol} {reading}");
        }
        let status = hosts.status().to_text();
        assert!(!status.contains("is frozen"), "{status}");
    }
}

#[test]
#[ignore = "needs faketime"]
fn a_leader_far_ahead_of_most_hosts_uses_their_time() {
    let (hosts, _) = hosts_with_clocks("executive", ["+1h", "+0", "+0"]);
    for (class, reading) in ["counter", "counter", "relay"].into_iter().zip(READINGS) {
        hosts.elect(class, 0);
        assert_eq!(hours_ahead(&hosts, reading), 0, "{reading}");
    }
    let status = hosts.status().to_text();
    assert!(status.contains("clock 3600."), "{status}");
}

#[test]
#[ignore = "needs faketime"]
fn a_logical_member_far_ahead_of_most_hosts_uses_their_time() {
    for fast in 0..3 {
        let offsets = [0, 1, 2].map(|host| if host == fast { "+1h" } else { "+0" });
        let (hosts, _) = hosts_with_clocks("logical", offsets);
        for reading in READINGS {
            assert_eq!(hours_ahead(&hosts, reading), 0, "{fast} {reading}");
        }
    }
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn most_reads_of_the_time_need_no_write() {
    for protocol in PROTOCOLS {
        let hosts = CompiledCluster::with_servers(protocol);
        assert_eq!(hosts.says("peeks"), "");
        let replicas = hosts.view("counter").replicas.into_iter();
        let commands = replicas.map(|(_, replica)| replica.issued).max().unwrap();
        // One command constructs the server. At least one more stores an upper bound on the times
        // that `now ()` has returned, but most of the 500 reads need no command.
        assert!((2..250).contains(&commands), "{protocol}: {commands}");
    }
}
