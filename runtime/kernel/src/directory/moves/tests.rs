//! Tests of the calls that overtake each other during moves.

use super::*;
use crate::directory::{HostIncarnation, entry};
use cmsl_base::wire::Wire;
use cmsl_client::call::directory::{DirectoryCall, ServerSpec};
use std::sync::Arc;

const SERVER: ServerId = ServerId(1);

fn ids(hosts: &[u16]) -> Vec<HostId> {
    hosts.iter().copied().map(HostId).collect()
}

/// Returns the directory of four hosts, with a durable server on `hosts`.
fn directory(version: u16, hosts: &[u16]) -> Directory {
    directory_with(version, hosts, true)
}

fn directory_with(version: u16, hosts: &[u16], durable: bool) -> Directory {
    let host = |id| HostIncarnation {
        id: HostId(id),
        name: format!("h{id}"),
        address: format!("h{id}:4000"),
        alive: true,
        incarnation: 1,
        key: None,
    };
    let mut directory = Directory::new(&[], Arc::default());
    directory.shared().hosts = (0..4).map(host).collect();
    let spec = ServerSpec {
        durable,
        ..ServerSpec::default()
    };
    directory.push(Change {
        begin: vec![entry(SERVER, &spec, None, None, ids(hosts), &[])],
        ..Change::default()
    });
    run(&mut directory, &finalize(version));
    directory
}

/// Applies the calls, and returns the holders of the server.
fn run(directory: &mut Directory, calls: &[DirectoryCall]) -> Vec<HostId> {
    for call in calls {
        let (_, change) = directory.decide(&DirectoryCall::from_bytes(&call.to_bytes()).unwrap());
        assert_eq!(Change::from_bytes(&change.to_bytes()).as_ref(), Ok(&change));
        directory.push(change);
    }
    directory
        .live
        .holders(directory.live.entry(SERVER).unwrap())
}

fn finalize(version: u16) -> [DirectoryCall; 2] {
    [
        DirectoryCall::Finalize(version),
        DirectoryCall::Activate(version),
    ]
}

fn begin(from: u16, to: u16) -> DirectoryCall {
    DirectoryCall::Move {
        server: SERVER,
        hosts: ids(&[to]),
        instead_of: Some(HostId(from)),
    }
}

fn ended(number: u64, hosts: &[u16]) -> DirectoryCall {
    DirectoryCall::MoveEnded {
        server: SERVER,
        number,
        hosts: ids(hosts),
    }
}

fn moved(hosts: &[u16]) -> DirectoryCall {
    let (server, hosts) = (SERVER, ids(hosts));
    DirectoryCall::Moved { server, hosts }
}

fn can_leave(directory: &mut Directory, host: u16) -> bool {
    run(
        directory,
        &[
            DirectoryCall::Remove(format!("h{host}")),
            DirectoryCall::Left(HostId(host)),
        ],
    );
    directory.live.members().get(HostId(host)).is_none()
}

#[test]
fn delayed_report_does_not_revert_a_placement() {
    let directory = &mut directory(4, &[0]);
    run(directory, &[begin(0, 1), ended(1, &[1]), begin(1, 2)]);
    assert_eq!(run(directory, &[ended(1, &[1])]), ids(&[1, 2]));
    assert_eq!(
        run(directory, &[ended(2, &[2]), ended(1, &[1]), moved(&[1])]),
        ids(&[2])
    );
}

#[test]
fn target_of_an_only_replica_neither_leaves_nor_is_replaced() {
    for version in [3, 4] {
        let directory = &mut directory(version, &[0]);
        assert_eq!(run(directory, &[begin(0, 1), begin(0, 2)]), ids(&[0, 1]));
        assert!(!can_leave(directory, 1));
    }
}

#[test]
fn cancelled_move_keeps_its_target_until_the_server_reports() {
    let directory = &mut directory(4, &[0, 1, 2]);
    run(
        directory,
        &[begin(0, 3), DirectoryCall::CancelMove(SERVER, 1)],
    );
    assert!(!can_leave(directory, 3));
    assert_eq!(
        run(directory, &[ended(1, &[0, 1, 2]), begin(0, 3)]),
        ids(&[0, 1, 2])
    );
    assert!(can_leave(directory, 3));
}

#[test]
fn move_of_an_earlier_version_is_cancelled_after_finalizing() {
    let directory = &mut directory(3, &[0, 1, 2]);
    let cancel = || DirectoryCall::CancelMove(SERVER, 0);
    run(directory, &[begin(0, 3), cancel()]);
    assert_eq!(directory.live.moves(SERVER).unwrap().number, 0);
    // A dead host must be able to leave, because finalizing needs all hosts.
    assert!(can_leave(directory, 3));
    run(directory, &finalize(4));
    assert_eq!(
        run(directory, &[cancel(), ended(1, &[0, 1, 2])]),
        ids(&[0, 1, 2])
    );
}

#[test]
fn two_hosts_cannot_leave_for_one_spare() {
    let directory = &mut directory(4, &[0, 1, 2]);
    assert!(!can_leave(directory, 0));
    assert!(matches!(
        directory.remove_host("h1"),
        Err(DirectoryReply::Exhausted(_))
    ));
}

#[test]
fn folders_of_an_earlier_version_are_discarded_only_on_request() {
    let directory = &mut directory(3, &[0]);
    run(
        directory,
        &[begin(0, 1), moved(&[1]), DirectoryCall::DiscardMoved],
    );
    run(directory, &finalize(4));
    run(directory, &[begin(1, 2), ended(1, &[2])]);
    assert_eq!(directory.live.moves(SERVER).unwrap().former, ids(&[1]));
    run(directory, &[DirectoryCall::DiscardMoved]);
    assert_eq!(
        directory.live.moves(SERVER).unwrap().former,
        ids(&[0, 1, 3])
    );
}

#[test]
fn server_in_memory_gains_one_replica_at_a_time() {
    let growth = [DirectoryCall::Move {
        server: SERVER,
        hosts: ids(&[1, 2, 3]),
        instead_of: None,
    }];
    assert_eq!(
        run(&mut directory_with(4, &[0], true), &growth),
        ids(&[0, 1, 2, 3])
    );
    assert_eq!(
        run(&mut directory_with(4, &[0], false), &growth),
        ids(&[0, 1])
    );
}
