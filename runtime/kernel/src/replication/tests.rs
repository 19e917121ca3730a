//! Tests of the stored form of the records, and of the choice of new hosts.

use super::*;
use crate::directory::Change;
use crate::host::failure_detector::ProgramId;
use cmsl_base::wire::Wire;
use cmsl_client::message::Capacity;
use std::sync::Arc;

const PROTOCOLS: [Replication; 2] = [Replication::Executive, Replication::Logical];

const CLASSES: &[ServerClass] = &[ServerClass {
    name: "c",
    was: &[],
    calls_servers: false,
    calls_rust: false,
    code: 0,
    unreplicable: false,
    blank: || unreachable!("no replica is started"),
    queries: &[],
    calls: &[],
    first_calls: &[],
}];

/// Returns the entry of a server on hosts 0, 1 and 2, each in incarnation 7.
fn entry(protocol: Replication, durable: bool) -> Entry {
    let spec = ServerSpec {
        protocol,
        durable,
        ..ServerSpec::default()
    };
    let hosts = [0, 1, 2].map(HostId);
    Entry {
        id: ServerId(1),
        class: "c".to_owned(),
        args: Vec::new(),
        name: None,
        owner: None,
        tolerance: 1,
        priority: 0,
        durable,
        hosts: hosts.to_vec(),
        protocol: ProtocolRecord::first(&spec, &hosts.map(|host| (host, 7))),
        reads: cmsl_base::identity::Reads::Latest,
        affinity: None,
        coordination: None,
    }
}

/// Returns the next move of a server in a cluster of `hosts`, of which only `reachable` have been
/// in contact during the last hour.
fn next_move(entry: Entry, hosts: &[u16], reachable: &[u16]) -> Option<DirectoryCall> {
    next_move_within(Room::unlimited(), entry, hosts, reachable)
}

fn next_move_within(
    room: &Room,
    entry: Entry,
    hosts: &[u16],
    reachable: &[u16],
) -> Option<DirectoryCall> {
    let hosts: Vec<HostId> = hosts.iter().copied().map(HostId).collect();
    let program = ProgramId {
        fingerprint: String::new(),
        code: 0,
    };
    let mut detector =
        FailureDetector::new(HostId(0), hosts.iter().copied(), 7, program, Time::ZERO);
    let now = Time::ZERO + Duration::from_secs(3600);
    for host in reachable {
        detector.heard(HostId(*host), now);
    }
    let (mut catalogue, entry) = (Catalogue::default(), Arc::new(entry));
    catalogue.apply(&Change {
        begin: vec![Arc::clone(&entry)],
        ..Change::default()
    });
    let cluster = ClusterView {
        catalogue: &catalogue,
        hosts,
        detector: &detector,
        room,
        classes: CLASSES,
        replace_after: Duration::from_secs(60),
        now,
    };
    assert_eq!(directory_voters(&entry.hosts, &cluster), None);
    entry.policy().next_move(&entry, &cluster)
}

#[test]
fn entries_keep_their_protocol_when_stored() {
    for protocol in PROTOCOLS {
        for durable in [false, true] {
            let entry = entry(protocol, durable);
            assert_eq!(entry.protocol.kind(), protocol);
            assert_eq!(Entry::from_bytes(&entry.to_bytes()), Ok(entry));
        }
    }
}

#[test]
fn restarted_host_keeps_a_volatile_replica_only_if_it_can_rejoin() {
    let has_replica = |protocol, incarnation| {
        let entry = entry(protocol, false);
        entry.policy().has_replica(&entry, HostId(1), incarnation)
    };
    assert!(has_replica(Replication::Executive, 7));
    assert!(!has_replica(Replication::Executive, 8));
    assert!(has_replica(Replication::Logical, 8));
}

#[test]
fn healthy_server_does_not_move() {
    for protocol in PROTOCOLS {
        assert_eq!(
            next_move(entry(protocol, true), &[0, 1, 2, 3], &[1, 2, 3]),
            None
        );
    }
}

#[test]
fn removed_host_is_replaced_by_a_reachable_one() {
    let moved = |protocol| next_move(entry(protocol, true), &[0, 1, 3, 4], &[1, 4]);
    let (server, hosts, instead_of) = (ServerId(1), vec![HostId(4)], Some(HostId(2)));
    let expected = DirectoryCall::Move {
        server,
        hosts,
        instead_of,
    };
    assert_eq!(moved(Replication::Executive), Some(expected));
    let expected = DirectoryCall::Place(server, [0, 1, 4].map(HostId).to_vec());
    assert_eq!(moved(Replication::Logical), Some(expected));
}

#[test]
fn executive_replica_does_not_move_without_a_quorum() {
    let entry = entry(Replication::Executive, true);
    assert_eq!(next_move(entry, &[0, 1, 2, 3], &[3]), None);
}

#[test]
fn replacement_goes_to_a_host_that_has_reported_enough_memory() {
    let capacity = |room_bytes, needs| Capacity { room_bytes, needs };
    let source = capacity(0, vec![(ServerId(1), 100 << 20)]);
    let [small, large] = [99 << 20, 199 << 20].map(|bytes| capacity(bytes, Vec::new()));
    let reports = [
        (0, Some(&source)),
        (3, None),
        (4, Some(&small)),
        (5, Some(&large)),
    ];
    for protocol in [
        Replication::Executive,
        Replication::Logical,
        Replication::Register,
    ] {
        let mut room = Room::new(
            &reports.map(|(id, it)| (HostId(id), it)),
            0,
            &Catalogue::default(),
        );
        let next = |room: &Room| {
            next_move_within(room, entry(protocol, true), &[0, 1, 3, 4, 5], &[1, 3, 4, 5])
        };
        let call = next(&room).unwrap();
        let (DirectoryCall::Move { hosts, .. } | DirectoryCall::Place(_, hosts)) = &call else {
            panic!("{call:?}");
        };
        assert_eq!(hosts.last(), Some(&HostId(5)));
        room.plan(&entry(protocol, true), &call);
        assert_eq!(next(&room), None, "a second such replica does not fit");
    }
}
