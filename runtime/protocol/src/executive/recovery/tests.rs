//! Tests of a replica's state after a restart.

use super::*;
use crate::executive::command::{Entry, EntryKind};
use crate::executive::harness::{Harness, bytes, command, id};
use crate::executive::{Configuration, Role};
use crate::journal::Journal;
use crate::sessions::{Known, Sessions};
use crate::{Bytes, Input, LogIndex, ReplicaId};
use cmsl_base::wire::Part;
use std::time::Duration;

fn ballot(round: u64, replica_id: u16) -> Ballot {
    Ballot {
        round,
        replica_id: ReplicaId(replica_id),
    }
}

/// Returns a vote in `round` for the command at `log_index`.
fn vote(round: u64, log_index: u64) -> Vote {
    Vote {
        ballot: ballot(round, 1),
        command: command(log_index),
    }
}

/// Returns a snapshot at index 2 from a replica that started `last_tried`, promised `next_ballot`
/// and voted for command 3.
fn saved(last_tried: Ballot, next_ballot: Ballot) -> Part {
    let shared = Shared {
        last: command(2).id,
        time: Time::ZERO,
        sessions: Sessions::default(),
        journal: Journal::default(),
        configuration: None,
        state: b"the state".to_vec().into(),
    };
    let saved = Saved {
        shared,
        last_tried,
        next_ballot,
        votes: vec![vote(2, 3)],
        committed: Vec::new(),
        peer_state: last_tried,
    };
    saved.parts().concat().into()
}

fn recovers(snapshot: Option<Part>, records: &[Record]) -> Result<Executive, Damaged> {
    let configuration = Configuration::new((0..3).map(ReplicaId).collect()).unwrap();
    let config = Config::new(ReplicaId(0), configuration);
    let records = records.iter().map(|record| Bytes::from(record.to_bytes()));
    let recovered = Recovered {
        snapshot,
        records: records.collect(),
    };
    Executive::recover(config, 1, Time::ZERO, &recovered, &mut Vec::new())
}

/// `peer_state` is the highest ballot that the replica or any peer had promised when the replica
/// last recovered from stale storage. It survives even when a snapshot replaces all records.
#[test]
fn peer_state_is_restored_from_a_snapshot() {
    for peer_state in [Ballot::ZERO, ballot(3, 0)] {
        let replica = recovers(Some(saved(peer_state, ballot(3, 0))), &[]).unwrap();
        assert_eq!(replica.peer_state, peer_state);
    }
}

#[test]
fn refusal_in_the_log_is_restored() {
    let (id, reply) = (id(1), bytes("no"));
    let refusal = Command {
        entries: vec![Entry {
            id,
            acknowledged: 0,
            what: EntryKind::Declined { reply },
        }],
        ..Command::clone(&command(1))
    };
    let replica = recovers(None, &[Record::Learnt(Arc::new(refusal))]).unwrap();
    assert_eq!(replica.sessions.lookup(id, 0), Known::Answered(bytes("no")));
}

#[test]
fn started_and_promised_ballots_are_restored() {
    let tried = Record::Tried(ballot(3, 0));
    let replica = recovers(None, std::slice::from_ref(&tried)).unwrap();
    assert_eq!(replica.last_tried, ballot(3, 0));
    assert_eq!(replica.next_ballot, ballot(3, 0));
    let promised = Record::Promised(ballot(3, 1));
    let replica = recovers(None, &[tried.clone(), promised, tried]).unwrap();
    assert_eq!(replica.last_tried, ballot(3, 0));
    assert_eq!(replica.next_ballot, ballot(3, 1));
    let replica = recovers(None, &[Record::Voted(vote(4, 1))]).unwrap();
    assert_eq!(replica.next_ballot, ballot(4, 1));
    let replica = recovers(Some(saved(ballot(5, 0), ballot(6, 1))), &[]).unwrap();
    assert_eq!(replica.last_tried, ballot(5, 0));
    assert_eq!(replica.next_ballot, ballot(6, 1));
}

#[test]
fn started_ballot_above_the_promise_is_damage() {
    let snapshot = saved(ballot(5, 0), ballot(4, 1));
    let damaged = recovers(Some(snapshot), &[]).unwrap_err();
    assert!(
        damaged
            .to_string()
            .contains("was started but never promised")
    );
    recovers(Some(saved(ballot(5, 0), ballot(5, 0))), &[]).unwrap();
}

/// Records from before a snapshot, and votes for committed indexes, have no effect.
#[test]
fn old_records_do_no_harm() {
    let old = [
        Record::Voted(vote(1, 1)),
        Record::Voted(vote(1, 2)),
        Record::Voted(vote(1, 3)),
        Record::Committed(command(1).id),
        Record::Learnt(command(2)),
    ];
    let replica = recovers(Some(saved(ballot(2, 0), ballot(6, 1))), &old).unwrap();
    assert_eq!(replica.last_committed(), LogIndex(2));
    let votes: Vec<&Vote> = replica.prev_vote.values().collect();
    assert_eq!(votes, [&vote(2, 3)]);
    let later = [
        old,
        [2, 3, 4, 5, 6].map(|round| Record::Voted(vote(round, 3))),
    ]
    .concat();
    let replica = recovers(Some(saved(ballot(2, 0), ballot(6, 1))), &later).unwrap();
    let votes: Vec<&Vote> = replica.prev_vote.values().collect();
    assert_eq!(votes, [&vote(6, 3)]);
}

/// A `Committed` record covers all commands up to its id, provided that the replica voted for them.
#[test]
fn committed_record_takes_commands_from_the_votes() {
    let votes = [1, 2, 3].map(|log_index| Record::Voted(vote(1, log_index)));
    let records = |mark| [&votes[..], &[Record::Committed(mark)]].concat();
    let replica = recovers(None, &records(command(2).id)).unwrap();
    assert_eq!(replica.last_committed(), LogIndex(2));
    let left: Vec<LogIndex> = replica.prev_vote.keys().copied().collect();
    assert_eq!(left, [LogIndex(3)]);
    let mut other = command(2).id;
    other.ballot = other.ballot.above(ReplicaId(2));
    for unknown in [other, command(4).id] {
        let replica = recovers(None, &records(unknown)).unwrap();
        assert_eq!(replica.last_committed(), LogIndex(0));
    }
    // A command that does not continue the log is skipped.
    let mut stranger = Command::clone(&command(2));
    stranger.precedent = other;
    stranger.precedent.log_index = LogIndex(1);
    for stranger in [command(3), Arc::new(stranger)] {
        let records = [command(1), stranger].map(Record::Learnt);
        let replica = recovers(None, &records).unwrap();
        assert_eq!(replica.last_committed(), LogIndex(1));
    }
}

#[test]
fn bytes_min_matches_shortest_record() {
    let shortest = Record::Promised(Ballot::ZERO);
    assert_eq!(shortest.to_bytes().len(), Record::BYTES_MIN);
}

/// There may already be a leader, so a restarted replica waits at least 150 ms.
#[test]
fn restarted_replica_does_not_campaign_immediately() {
    let promised = Record::Promised(ballot(1, 1));
    for replica in [
        recovers(None, &[promised]),
        recovers(Some(saved(ballot(2, 0), ballot(6, 1))), &[]),
    ] {
        let replica = replica.unwrap();
        let now = Time::ZERO;
        let mut bench = Harness { replica, now };
        while bench.replica.role() == Role::Following {
            bench.now = bench.now + Duration::from_millis(10);
            assert!(bench.now.since(now) < Duration::from_secs(1));
            bench.deliver(1, &bench.heartbeat());
            bench.step(Input::Tick);
        }
        assert!(bench.now.since(now) >= Duration::from_millis(150));
    }
}
