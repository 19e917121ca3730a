//! Tests of a replica's status, its invariants and its handling of invalid messages.

use super::{Ballot, Candidacy, Executive, Message, Vote};
use crate::executive::Role;
use crate::executive::harness::{Harness, command, frontier, id, read, receivers};
use crate::{Input, Protocol, ReplicaId, RequestId, Verdict};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

#[test]
fn undecodable_messages_and_unknown_senders_are_counted_and_ignored() {
    let mut bench = Harness::new(3);
    let message = Message::MyNextBallot {
        ballot: Ballot {
            round: 9,
            replica_id: ReplicaId(1),
        },
        alive: true,
    };
    for count in 1..=3 {
        let unreadable = Input::Message {
            from: ReplicaId(1),
            message: &[99, 0],
        };
        assert_eq!(bench.step(unreadable), []);
        assert_eq!(bench.replica.status().garbage, 2 * count - 1);
        // The sender is a non-member, or the replica itself.
        let from = if count == 2 { 0 } else { 7 };
        assert_eq!(bench.deliver(from, &message), []);
        assert_eq!(bench.replica.status().garbage, 2 * count);
    }
    assert_eq!(bench.replica.role(), Role::Following);
}

#[test]
fn reads_that_wait_for_a_quorum_count_as_waiting() {
    let mut bench = Harness::leading();
    assert_eq!(bench.replica.status().waiting, 0);
    let asked = bench.ask(read(1));
    bench.executed(&asked, "", Verdict::Completed);
    assert_eq!(bench.replica.status().waiting, 1);
    bench.confirmed(1, 1);
    assert_eq!(bench.replica.status().waiting, 0);
}

/// A different leader counts as a change. The same leader in a higher ballot does not.
#[test]
fn leader_changes_are_counted() {
    let mut bench = Harness::new(3);
    let mut changes = Vec::new();
    for (round, leader) in [(1, 1), (2, 1), (3, 2), (4, 2), (5, 1)] {
        bench.now = bench.now + Duration::from_millis(10);
        let ballot = Ballot {
            round,
            replica_id: ReplicaId(leader),
        };
        let Message::Heartbeat(mut heartbeat) = bench.heartbeat() else {
            panic!("expected a heartbeat")
        };
        (heartbeat.promised, heartbeat.alive, heartbeat.stands) = (ballot, true, Candidacy::Leads);
        heartbeat.leader_age = Some(Duration::ZERO);
        heartbeat.frontier = frontier();
        bench.deliver(leader, &Message::Heartbeat(heartbeat));
        let status = bench.replica.status();
        let leadership = status.leadership.unwrap();
        assert_eq!(leadership.leader, Some(ReplicaId(leader)));
        changes.push(leadership.changes);
    }
    assert_eq!(changes, [0, 0, 1, 1, 2]);
}

/// Whether handling an input fails an assertion after `damage` has been applied to the replica.
fn stops(mut bench: Harness, damage: fn(&mut Executive)) -> bool {
    damage(&mut bench.replica);
    catch_unwind(AssertUnwindSafe(|| bench.step(Input::Tick))).is_err()
}

#[test]
fn replica_panics_when_an_invariant_is_violated() {
    let begin: [fn() -> Harness; 3] = [|| Harness::new(3), || Harness::trying(3), Harness::leading];
    let following: [fn(&mut Executive); 3] = [
        |replica| replica.last_tried = replica.next_ballot.above(ReplicaId(0)),
        |replica| {
            let (ballot, command) = (Ballot::ZERO, command(1));
            let vote = Vote { ballot, command };
            replica.prev_vote.insert(replica.last_committed(), vote);
        },
        |replica| replica.executor.note_uncommitted(id(1)),
    ];
    let eligibility: [fn(&mut Executive); 2] = [
        |replica| replica.next_ballot = replica.next_ballot.above(ReplicaId(1)),
        |replica| replica.last_tried = Ballot::ZERO,
    ];
    let cases = following
        .map(|damage| (begin[0], damage))
        .into_iter()
        .chain([(begin[1], following[2])])
        .chain(eligibility.map(|damage| (begin[1], damage)))
        .chain(eligibility.map(|damage| (begin[2], damage)));
    for (at, (begin, damage)) in cases.enumerate() {
        assert!(!stops(begin(), |_| ()), "{at}");
        assert!(stops(begin(), damage), "{at}");
    }
}

/// A proposal is resent after a heartbeat interval, and only to the replicas that have not voted.
#[test]
fn leader_resends_proposals_to_replicas_that_have_not_voted() {
    let mut bench = Harness::leading();
    bench.now = bench.now + Duration::from_millis(50);
    bench.step(Input::Tick);
    bench.now = bench.now + Duration::from_millis(10);
    let proposes = |message: &Message| matches!(message, Message::BeginBallot { .. });
    let mut proposed = Vec::new();
    bench.replica.config.settings.batch_max = 1;
    for sequence in 1..=2 {
        let asked = bench.ask(id(sequence));
        let out = bench.executed(&asked, "change", Verdict::Completed);
        assert_eq!(receivers(&out, proposes), [1, 2]);
        proposed.extend(crate::executive::harness::messages(out, proposes).pop());
    }
    let [
        _,
        Message::BeginBallot {
            ballot, command, ..
        },
    ] = &proposed[..]
    else {
        panic!("{proposed:?}");
    };
    let (ballot, id) = (*ballot, command.id);
    bench.deliver(1, &Message::Voted { ballot, id });
    bench.now = bench.now + Duration::from_millis(40);
    assert_eq!(
        receivers(&bench.step(Input::Tick), proposes),
        [] as [u16; 0]
    );
    for _ in 0..2 {
        bench.now = bench.now + Duration::from_millis(50);
        assert_eq!(receivers(&bench.step(Input::Tick), proposes), [1, 2, 2]);
    }
}

#[test]
fn read_sequence_numbers_are_above_all_others() {
    assert!(!id(RequestId::READS).is_read());
    assert!(read(1).is_read() && !id(1).is_read());
}
