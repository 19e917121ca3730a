//! Tests of membership proposals, and of how the directory applies them.

use super::at;
use crate::logical::epoch::Epochs;
use crate::logical::{Group, Heartbeat, Mark, Member, Proposal};
use crate::{LogIndex, ReplicaId};
use cmsl_base::wire::Wire;

fn member(replica_id: u16) -> Member {
    Member {
        replica_id: ReplicaId(replica_id),
        incarnation: 1,
    }
}

fn first() -> Group {
    Group::new(vec![member(0), member(1)])
}

fn renew(latest: u64, holds: u64, replica_ids: &[u16]) -> Proposal {
    Proposal::Renew {
        latest,
        holds,
        members: replica_ids.iter().copied().map(member).collect(),
    }
}

fn healthy(replica_id: u16) -> Heartbeat {
    Heartbeat {
        member: member(replica_id),
        group: first(),
        build: 7,
        holds: 1,
        delivered: LogIndex(5),
        length: LogIndex(5),
        mark: Mark {
            number: LogIndex(5),
            hash: 0,
        },
        is_trusted: true,
        can_execute: true,
        is_slow: false,
        stops: false,
        execution: (LogIndex(1), 0),
        is_suspended: false,
        hears: [0, 1, 2].map(ReplicaId).into(),
    }
}

fn restarted(replica_id: u16, length: u64) -> Heartbeat {
    let member = Member {
        incarnation: 2,
        ..member(replica_id)
    };
    Heartbeat {
        member,
        length: LogIndex(length),
        ..healthy(replica_id)
    }
}

/// Returns the members that `own` proposes after `millis`, when only `others` are reachable.
fn proposed(own: &Heartbeat, others: &[Heartbeat], millis: u64) -> Option<Vec<u16>> {
    let mut epochs = Epochs::new(own.group.clone(), at(0));
    epochs.wanted = [0, 1, 2].map(ReplicaId).into();
    epochs.reachable = Some(others.iter().map(|other| other.member.replica_id).collect());
    epochs.beat(own, at(0));
    others
        .iter()
        .for_each(|other| epochs.hear(other.clone(), at(millis)));
    let group = own
        .group
        .after(&epochs.proposal(own, |_| false, at(millis))?)
        .unwrap();
    Some(
        group
            .latest()
            .replica_ids()
            .map(|replica_id| replica_id.0)
            .collect(),
    )
}

#[test]
fn first_member_proposal_wins_and_only_latest_epoch_is_activated() {
    assert_eq!(first().after(&renew(1, 1, &[2, 0])), None);
    let second = first().after(&renew(1, 1, &[1, 2])).unwrap();
    assert_eq!(second.after(&renew(1, 1, &[0])), None);
    let third = second.after(&renew(2, 1, &[0])).unwrap();
    assert_eq!(third.after(&Proposal::Ready { number: 2 }), None);
    let active = third.after(&Proposal::Ready { number: 3 }).unwrap();
    assert_eq!(active.version(), (3, 3));
    assert_eq!(active.after(&renew(3, 1, &[0])), None);
}

#[test]
fn loss_needs_current_version_and_ends_when_storage_returns() {
    let second = first().after(&renew(1, 1, &[1, 2])).unwrap();
    assert_eq!(second.after(&Proposal::Lost { version: (1, 1) }), None);
    let lost = second.after(&Proposal::Lost { version: (1, 2) }).unwrap();
    assert_eq!(Group::from_bytes(&lost.to_bytes()).as_ref(), Ok(&lost));
    for number in [2, 3] {
        assert_eq!(lost.after(&Proposal::Ready { number }), None);
    }
    let own = Heartbeat {
        group: lost.clone(),
        ..restarted(0, 5)
    };
    let empty = Heartbeat {
        group: lost,
        holds: 0,
        delivered: LogIndex(0),
        ..restarted(1, 0)
    };
    assert_eq!(proposed(&own, &[empty], 0), Some(vec![0]));
}

#[test]
fn unreachable_or_stopping_member_is_removed() {
    assert_eq!(proposed(&healthy(0), &[healthy(1)], 9000), None);
    assert_eq!(proposed(&healthy(0), &[], 0), Some(vec![0]));
    let stops = Heartbeat {
        stops: true,
        ..healthy(1)
    };
    assert_eq!(proposed(&healthy(0), &[stops], 0), Some(vec![0]));
}

#[test]
fn spare_joins_only_if_caught_up_same_build_and_fully_connected() {
    let with = |change: fn(&mut Heartbeat)| {
        let mut spare = healthy(2);
        change(&mut spare);
        proposed(&healthy(0), &[healthy(1), spare], 0)
    };
    assert_eq!(with(|_| ()), Some(vec![0, 1, 2]));
    assert_eq!(with(|spare| spare.mark.number = LogIndex(4)), None);
    assert_eq!(with(|spare| spare.build = 8), None);
    assert_eq!(with(|spare| spare.hears = vec![ReplicaId(0)]), None);
}

#[test]
fn after_restart_longest_history_donates_and_a_lone_copy_never_does() {
    assert_eq!(proposed(&restarted(0, 5), &[restarted(1, 6)], 9000), None);
    assert_eq!(
        proposed(&restarted(1, 6), &[restarted(0, 5)], 0),
        Some(vec![1, 0])
    );
    assert_eq!(proposed(&restarted(0, 5), &[], 1900), None);
    assert_eq!(proposed(&restarted(0, 5), &[], 2100), Some(vec![0]));
    let copy = Heartbeat {
        is_trusted: false,
        ..restarted(0, 5)
    };
    assert_eq!(proposed(&copy, &[], 9000), None);
}

#[test]
fn unreachable_donor_is_replaced_after_timeout() {
    let own = Heartbeat {
        group: first().after(&renew(1, 1, &[1])).unwrap(),
        ..healthy(0)
    };
    assert_eq!(proposed(&own, &[], 200), None);
    assert_eq!(proposed(&own, &[], 300), Some(vec![0]));
}
