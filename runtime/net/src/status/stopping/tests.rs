//! Tests of the order in which hosts may stop.

use super::*;
use crate::status::merge::tests::report;
use crate::status::{HostStatus, ProcessStatus, StoreStatus};

fn reports(announced: &[u16]) -> [HostStatus; 3] {
    let mut reports = [
        report(0, &[1, 2], true),
        report(1, &[0, 2], false),
        report(2, &[0, 1], false),
    ];
    for it in &mut reports {
        it.versions.active = CONTAINMENT_VERSION;
        let phase = announced.contains(&it.me.0).then_some(StopPhase::Announced);
        it.process = Some(ProcessStatus {
            incarnation: it.me.0.into(),
            stop: phase.unwrap_or_default(),
            ..ProcessStatus::default()
        });
    }
    reports
}

fn healthy(announced: &[u16]) -> ClusterStatus {
    ClusterStatus::merge(&reports(announced))
}

fn needed(status: &ClusterStatus) -> Vec<u16> {
    let reason = |host| StopWait::default().reason(status, HostId(host), Duration::ZERO);
    (0..3).filter(|it| reason(*it).is_some()).collect()
}

fn without_space(is_full: bool) -> Option<DiskSpace> {
    Some(DiskSpace {
        free_bytes: 0,
        total_bytes: 8,
        reserve_bytes: 1,
        is_full,
    })
}

#[test]
fn hosts_that_are_stopped_together_take_turns_unless_all_are() {
    assert_eq!(needed(&healthy(&[])), [0; 0]);
    assert_eq!(needed(&healthy(&[1, 2])), [2]);
    assert_eq!(needed(&healthy(&[0, 1, 2])), [0; 0]);
}

#[test]
fn state_in_memory_must_be_copied_before_the_next_stop() {
    let mut status = healthy(&[]);
    let server = &mut status.servers[0];
    (server.about.durable, server.effective_tolerance) = (false, 0);
    server.about.hosts.pop();
    assert_eq!(needed(&status), [0, 1]);
    // No host is left for a third replica.
    status.hosts.pop();
    assert_eq!(needed(&status), [0; 0]);
}

#[test]
fn fragments_must_be_rebuilt_before_the_next_stop() {
    for (pending_fragments, unreadable_stripes, expected) in
        [(5, 0, &[0, 1][..]), (0, 0, &[]), (5, 1, &[])]
    {
        let mut status = healthy(&[]);
        status.servers[0].store = Some(StoreStatus {
            check_fragments: 1,
            holders: vec![HostId(0), HostId(1)],
            pending_fragments,
            unreadable_stripes,
            data_fragments: 1,
            blobs: 1,
            bytes: 1,
            survives: 0,
            rebuilt_fragments: 0,
        });
        assert_eq!(needed(&status), expected);
        status.answered.remove(0);
        status.hosts[0].alive = false;
        assert!(!needed(&status).contains(&0));
    }
}

#[test]
fn host_that_is_shutting_down_goes_first_whatever_its_number() {
    let mut reports = reports(&[0]);
    reports[2].process.as_mut().unwrap().stop = StopPhase::ShuttingDown;
    assert_eq!(needed(&ClusterStatus::merge(&reports)), [0, 1]);
}

#[test]
fn host_does_not_yield_to_one_that_waits_for_its_repair() {
    let mut reports = reports(&[0, 2]);
    reports[2].disk = without_space(true);
    let mut status = ClusterStatus::merge(&reports);
    // A full disk does not affect this server, so all three hosts count.
    let mut in_memory = healthy(&[]).servers.remove(0);
    in_memory.about.durable = false;
    status.servers.push(in_memory);
    assert_eq!(needed(&status), [0, 1]);
}

#[test]
fn host_is_needed_if_changes_would_be_refused_for_lack_of_space() {
    for (short, expected) in [(&[2][..], &[0, 1][..]), (&[1, 2], &[]), (&[0, 1, 2], &[])] {
        let mut reports = reports(&[]);
        for host in short {
            reports[*host].disk = without_space(false);
        }
        let mut status = ClusterStatus::merge(&reports);
        assert_eq!(needed(&status), expected, "{short:?}");
        status.servers[0].about.durable = false;
        assert_eq!(needed(&status), [0; 0]);
    }
}

#[test]
fn needed_host_waits_for_a_stalled_one_but_not_for_one_that_was_stopped() {
    let (second, alone) = (
        Duration::from_secs(1),
        ClusterStatus::merge(&reports(&[0])[..1]),
    );
    let degraded = |announced: &[u16]| ClusterStatus::merge(&reports(announced)[..2]);
    let waits = |wait: &mut StopWait, status: &ClusterStatus, now| {
        wait.reason(status, HostId(0), now).is_some()
    };
    let wait = &mut StopWait::default();
    assert!(waits(wait, &degraded(&[0]), second));
    assert!(waits(wait, &alone, STALL_MAX));
    assert!(!waits(wait, &alone, STALL_MAX + second));

    let wait = &mut StopWait::default();
    assert!(waits(wait, &degraded(&[0]), second));
    assert!(!waits(wait, &degraded(&[0, 1]), second));
    // The other host's hook has ended, and its signal has not arrived yet.
    assert!(waits(wait, &degraded(&[0]), second));
    assert!(!waits(wait, &alone, second));
}
