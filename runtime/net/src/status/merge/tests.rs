//! Tests of merging the reports of partitioned and failed hosts.

use super::*;
use crate::status::Unreadable;
use crate::transport::Carrier;
use cmsl_base::identity::Replication;

const SERVER: ServerId = ServerId(3);

/// Returns the report of host `me`, which can reach the hosts in `hears`.
pub(in crate::status) fn report(me: u16, hears: &[u16], leads: bool) -> HostStatus {
    let hosts = (0..3).map(|id| HostInfo {
        id: HostId(id),
        name: format!("h{}", id + 1),
        address: ([127, 0, 0, 1], 4001 + id).into(),
        dns_name: None,
        alive: id == me || hears.contains(&id),
        key: None,
        next_key: None,
    });
    let hears: Vec<HostId> = [me].iter().chain(hears).map(|id| HostId(*id)).collect();
    HostStatus {
        versions: Default::default(),
        cluster: 1,
        initial_hosts: Vec::new(),
        main: None,
        memory: None,
        health: None,
        process: None,
        byzantine: None,
        stores: Vec::new(),
        me: HostId(me),
        absence: None,
        program: String::new(),
        version: String::new(),
        writes: super::super::WriteTimes::default(),
        disk: None,
        clock: crate::status::ClockStatus::default(),
        hosts: hosts.collect(),
        carriers: Vec::new(),
        servers: vec![ServerStatus {
            server: SERVER,
            class: "store".to_owned(),
            name: None,
            tolerance: 1,
            protocol: Replication::Executive,
            durable: true,
            hosts: (0..3).map(HostId).collect(),
            coming: Vec::new(),
            reads: cmsl_base::identity::Reads::Latest,
            is_turns: false,
        }],
        replicas: vec![ReplicaStatus {
            server: SERVER,
            leads,
            votes: true,
            has_quorum: hears.len() > 1,
            hears,
            ..ReplicaStatus::default()
        }],
    }
}

fn seen(reports: &[HostStatus]) -> (Availability, u32, Vec<HostId>) {
    let status = ClusterStatus::merge(reports);
    let view = &status.servers[0];
    (
        view.availability,
        view.effective_tolerance,
        view.missing.clone(),
    )
}

#[test]
fn fully_connected_server_has_its_declared_tolerance() {
    let all = [
        report(0, &[1, 2], true),
        report(1, &[0, 2], false),
        report(2, &[0, 1], false),
    ];
    assert_eq!(seen(&all), (Availability::Available, 1, vec![]));
}

#[test]
fn host_unreachable_from_the_leader_counts_as_missing() {
    let all = [
        report(0, &[1], true),
        report(1, &[0], false),
        report(2, &[], false),
    ];
    assert_eq!(seen(&all), (Availability::Available, 0, vec![HostId(2)]));
    let status = ClusterStatus::merge(&all);
    let unheard = &status.answer(HostId(2)).unwrap().unheard_by;
    assert_eq!(*unheard, [HostId(0), HostId(1)]);
}

#[test]
fn without_a_majority_a_server_is_unavailable() {
    let alone = [report(1, &[], false)];
    let missing = vec![HostId(0), HostId(2)];
    assert_eq!(seen(&alone), (Availability::Unavailable, 0, missing));
}

#[test]
fn majority_without_a_leader_is_reported_as_no_leader() {
    let two = [report(0, &[1], false), report(1, &[0], false)];
    assert_eq!(seen(&two).0, Availability::NoLeader);
    // A leader that cannot reach any follower does not count as a leader.
    let apart = [report(0, &[], true), report(1, &[], false)];
    assert_eq!(seen(&apart).0, Availability::NoLeader);
}

#[test]
fn host_started_with_other_peers_is_matched_by_name() {
    let mut other = report(1, &[], false);
    for (host, name) in other.hosts.iter_mut().zip(["a", "h3", "z"]) {
        name.clone_into(&mut host.name);
    }
    other.absence = Some("takes no part".to_owned());
    other.replicas.clear();
    let status = ClusterStatus::merge(&[report(0, &[1], true), report(1, &[0], false), other]);
    let names: Vec<&str> = status.hosts.iter().map(|host| host.name.as_str()).collect();
    assert_eq!(names, ["h1", "h2", "h3"]);
    assert_eq!(status.absence(HostId(2)), Some("takes no part"));
    assert_eq!(status.absence(HostId(1)), None);
}

/// A host may not have resolved the name of a new host yet.
#[test]
fn address_is_taken_from_any_host_that_resolved_it() {
    let mut reports = [report(0, &[1], true), report(1, &[0], false)];
    let known = reports[1].hosts[2].address;
    reports[0].hosts[2].address = ([0, 0, 0, 0], 0).into();
    assert_eq!(ClusterStatus::merge(&reports).hosts[2].address, known);
}

#[test]
fn host_is_ready_when_its_replicas_have_caught_up() {
    let lacks = |reports: &[HostStatus], host| ClusterStatus::merge(reports).lacks(HostId(host));
    let two = [report(0, &[1], true), report(1, &[0], false)];
    assert_eq!(lacks(&two, 1), None);
    assert_eq!(lacks(&two, 2).unwrap(), "h3 does not answer");
    assert!(lacks(&two, 9).unwrap().contains("not listed as a member"));
    assert_eq!(lacks(&two[..1], 0), None);
    let alone = [report(0, &[], true)];
    assert_eq!(lacks(&alone, 0).unwrap(), "store is not available");
    let mut late = two;
    late[1].replicas[0].votes = false;
    let why = "its replica of store has not caught up yet";
    assert_eq!(lacks(&late, 1).unwrap(), why);
}

#[test]
fn readiness_waits_only_for_moves_that_can_progress() {
    let mut all = [
        report(0, &[1, 2], true),
        report(1, &[0, 2], false),
        report(2, &[0, 1], false),
    ];
    for report in &mut all {
        report.servers[0].coming = report.servers[0].hosts.split_off(1);
    }
    let lacks = |reports: &[HostStatus]| ClusterStatus::merge(reports).lacks(HostId(1));
    assert_eq!(
        lacks(&all).unwrap(),
        "its replica of store has not arrived yet"
    );
    assert_eq!((lacks(&all[..2]), lacks(&all[1..])), (None, None));
    assert_eq!(ClusterStatus::merge(&all).lacks_at_present(HostId(1)), None);
    let mut undirected = all.clone();
    for report in &mut undirected {
        report.servers.push(ServerStatus {
            server: ServerId::DIRECTORY,
            ..report.servers[0].clone()
        });
    }
    assert_eq!(lacks(&undirected), None);
    all[2].absence = Some("it lost its data".to_owned());
    assert_eq!(lacks(&all), None);
}

#[test]
fn pending_moves_come_from_the_directory_leader() {
    let mut two = [report(0, &[1, 2], true), report(1, &[0], false)];
    for report in &mut two {
        report.replicas[0].server = ServerId::DIRECTORY;
    }
    two[1].servers[0].coming = vec![HostId(3)];
    assert_eq!(ClusterStatus::merge(&two).servers[0].about.coming, []);
}

/// Returns the report of host `me`, which considers `members` the members of `epoch`.
fn logical(me: u16, epoch: u64, members: &[u16]) -> HostStatus {
    let mut report = report(me, &[0, 1, 2], false);
    let is_member = members.contains(&me);
    report.servers[0].protocol = Replication::Logical;
    report.replicas[0] = ReplicaStatus {
        server: SERVER,
        leads: is_member,
        votes: is_member,
        has_quorum: is_member,
        ballot: epoch,
        hears: members.iter().copied().map(HostId).collect(),
        ..ReplicaStatus::default()
    };
    report
}

#[test]
fn a_logical_server_has_members_spares_and_no_leader() {
    let mut all = [0, 1, 2].map(|me| logical(me, 4, &[0, 1]));
    all[0].carriers = vec![(HostId(1), Carrier::Multicast), (HostId(2), Carrier::Tcp)];
    assert_eq!(seen(&all), (Availability::Available, 1, vec![]));
    let status = ClusterStatus::merge(&all);
    let shown = status.to_text() + &status.to_json();
    for expected in [
        "up, multicast to h2, tcp to h3\n",
        "tolerates 1 now of 1, durable, protocol logical\n",
        "h2  member   committed 0  epoch 4",
        "h3  spare  ",
        r#""leader":null"#,
        r#""protocol":"logical","epoch":4,"promoted":false,"wrong":[],"repaired":[],"reads":"latest","coming":[],"#,
        r#""carriers":[{"to":"h2","carrier":"multicast"},"#,
    ] {
        assert!(shown.contains(expected), "{shown}");
    }
}

#[test]
fn only_members_of_the_highest_epoch_count() {
    let mut two = [logical(0, 1, &[0, 1]), logical(1, 2, &[1])];
    let missing = vec![HostId(0), HostId(2)];
    assert_eq!(seen(&two), (Availability::Available, 0, missing));
    two[1].replicas[0].has_quorum = false;
    assert_eq!(seen(&two), (Availability::Unavailable, 0, vec![HostId(2)]));
}

#[test]
fn a_logical_server_tolerates_no_more_than_the_directory() {
    let two = [0, 1].map(|me| {
        let mut directory = report(me, &[1 - me], me == 0);
        directory.servers[0].server = ServerId::DIRECTORY;
        directory.replicas[0].server = ServerId::DIRECTORY;
        let mut both = logical(me, 1, &[0, 1]);
        both.servers.extend(directory.servers);
        both.replicas.extend(directory.replicas);
        both
    });
    assert_eq!(seen(&two), (Availability::Available, 0, vec![HostId(2)]));
}

#[test]
fn readiness_ignores_a_logical_replica_of_another_build() {
    let mut two = [logical(0, 2, &[0]), logical(1, 2, &[0])];
    assert!(ClusterStatus::merge(&two).lacks(HostId(1)).is_some());
    two[1].replicas[0].outdated = true;
    assert_eq!(ClusterStatus::merge(&two).lacks(HostId(1)), None);
}

pub(in crate::status) fn damage(report: &mut HostStatus) {
    report.replicas[0].outdated = true;
    report.replicas[0].unreadable = Some(Unreadable {
        reason: Unreadable::damage("a bit"),
        surplus: Vec::new(),
        stored: 0,
    });
}

#[test]
fn server_with_one_healthy_replica_tolerates_no_failure() {
    let mut all = [
        report(0, &[1, 2], true),
        report(1, &[0, 2], false),
        report(2, &[0, 1], false),
    ];
    all[1..].iter_mut().for_each(damage);
    assert_eq!(seen(&all), (Availability::Available, 0, vec![]));
}

#[test]
fn damage_on_the_target_of_a_move_is_shown() {
    let mut all = [report(0, &[1], true), report(1, &[0], false)];
    for report in &mut all {
        (report.servers[0].hosts, report.servers[0].coming) = (vec![HostId(0)], vec![HostId(1)]);
    }
    damage(&mut all[1]);
    assert!(
        ClusterStatus::merge(&all)
            .to_text()
            .contains("damaged on h2: a bit")
    );
}
