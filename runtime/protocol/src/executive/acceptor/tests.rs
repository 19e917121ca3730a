//! Tests of when a replica promises and votes, and when it refuses to.

use super::*;
use crate::executive::Role;
use crate::executive::harness::{self, Harness, command, frontier, messages, up_to};
use crate::{Input, Protocol};
use cmsl_base::wire::Wire;

fn ballot(round: u64, replica_id: u16) -> Ballot {
    Ballot {
        round,
        replica_id: ReplicaId(replica_id),
    }
}

fn asks(ballot: Ballot) -> Message {
    let first = LogIndex(1);
    Message::NextBallot { ballot, first }
}

fn proposes(ballot: Ballot, log_index: u64) -> Message {
    Message::BeginBallot {
        ballot,
        command: command(log_index),
        frontier: frontier(),
    }
}

/// Delivers a message and returns the responses, excluding heartbeats.
fn said(bench: &mut Harness, from: u16, message: &Message) -> Vec<Message> {
    let out = bench.deliver(from, message);
    messages(out, |message| !matches!(message, Message::Heartbeat(_)))
}

/// Returns the log indexes of the votes among the messages.
fn votes(said: &[Message]) -> Vec<u64> {
    let numbers = said.iter().filter_map(|message| match message {
        Message::Voted { id, .. } => Some(id.log_index.0),
        _ => None,
    });
    numbers.collect()
}

/// Returns a replica that has committed the first two commands.
fn knowing_two() -> Harness {
    let mut bench = Harness::new(3);
    let commands = vec![command(1), command(2)];
    let frontier = up_to(2);
    bench.deliver(1, &Message::Commands { commands, frontier });
    assert_eq!(bench.replica.last_committed(), LogIndex(2));
    bench
}

#[test]
fn ballot_not_owned_by_the_sender_is_ignored() {
    let mut bench = Harness::new(3);
    let (ballot, round) = (ballot(1, 1), 1);
    assert_eq!(said(&mut bench, 2, &asks(ballot)), []);
    assert_eq!(said(&mut bench, 2, &Message::Confirm { ballot, round }), []);
    assert_eq!(said(&mut bench, 2, &proposes(ballot, 1)), []);
    assert_eq!(bench.replica.status().garbage, 1);
    // A ballot cannot propose a command that a later ballot created.
    assert_eq!(said(&mut bench, 1, &proposes(self::ballot(0, 1), 1)), []);
    assert_eq!(bench.replica.status().garbage, 2);
    assert_eq!(bench.replica.next_ballot, Ballot::ZERO);
}

#[test]
fn non_voter_never_promises_votes_or_confirms() {
    let mut bench = Harness::new(3);
    bench.replica.config.voter = false;
    let (ballot, round) = (ballot(1, 1), 1);
    assert_eq!(said(&mut bench, 1, &asks(ballot)), []);
    assert_eq!(said(&mut bench, 1, &proposes(ballot, 1)), []);
    assert_eq!(said(&mut bench, 1, &Message::Confirm { ballot, round }), []);
    for _ in 0..20 {
        bench.now = bench.now + bench.replica.config.settings.heartbeat;
        bench.deliver(1, &bench.heartbeat());
        bench.step(Input::Tick);
        assert_eq!(bench.replica.role(), Role::Following);
    }
    assert_eq!(bench.replica.next_ballot, Ballot::ZERO);
    assert!(bench.replica.prev_vote.is_empty());
}

#[test]
fn lower_ballot_is_rejected_with_the_promised_ballot() {
    let mut bench = Harness::new(3);
    assert_eq!(said(&mut bench, 1, &asks(ballot(5, 1))).len(), 1);
    let refusal = Message::MyNextBallot {
        ballot: ballot(5, 1),
        alive: true,
    };
    let lower = ballot(4, 2);
    for asked in [asks(lower), proposes(lower, 1)] {
        assert_eq!(said(&mut bench, 2, &asked), std::slice::from_ref(&refusal));
    }
    // A repeated request for the same ballot gets the promise again.
    let again = said(&mut bench, 1, &asks(ballot(5, 1)));
    assert!(matches!(again[..], [Message::BallotInfo { .. }]));
    let message = asks(ballot(5, 1)).to_bytes();
    let from = ReplicaId(1);
    let input = Input::Message {
        from,
        message: &message,
    };
    let mut out = Vec::new();
    bench.replica.step(input, bench.now, &mut out);
    let writes = |output: &Output| matches!(output, Output::Persist { .. });
    assert!(!out.iter().any(writes), "{out:?}");
    assert_eq!(votes(&said(&mut bench, 1, &proposes(ballot(5, 1), 1))), [1]);
}

#[test]
fn vote_waits_for_the_precedent() {
    let mut bench = Harness::new(3);
    let ballot = ballot(1, 1);
    assert_eq!(said(&mut bench, 1, &proposes(ballot, 3)), []);
    assert_eq!(said(&mut bench, 1, &proposes(ballot, 2)), []);
    let out = said(&mut bench, 1, &proposes(ballot, 1));
    assert_eq!(votes(&out), [1, 2, 3]);
    // A repeated proposal gets the vote again.
    let out = said(&mut bench, 1, &proposes(ballot, 2));
    assert_eq!(votes(&out), [2]);
}

/// A vote for the precedent in a different ballot is not sufficient.
#[test]
fn vote_waits_for_the_precedent_in_the_same_ballot() {
    let mut bench = Harness::new(3);
    assert_eq!(votes(&said(&mut bench, 1, &proposes(ballot(1, 1), 1))), [1]);
    assert_eq!(said(&mut bench, 1, &proposes(ballot(2, 1), 2)), []);
    let out = said(&mut bench, 1, &proposes(ballot(2, 1), 1));
    assert_eq!(votes(&out), [1, 2]);
}

#[test]
fn proposal_too_far_ahead_is_not_kept() {
    let mut bench = knowing_two();
    let ballot = ballot(1, 1);
    for log_index in [2 + EARLY_MAX, 3 + EARLY_MAX] {
        assert_eq!(said(&mut bench, 1, &proposes(ballot, log_index)), []);
    }
    let kept: Vec<LogIndex> = bench.replica.early.keys().copied().collect();
    assert_eq!(kept, [LogIndex(2 + EARLY_MAX)]);
}

#[test]
fn early_proposals_are_bounded_in_bytes() {
    let mut bench = knowing_two();
    bench.replica.config.window_bytes = command(4).size();
    for log_index in [6, 4, 7, 5] {
        assert_eq!(said(&mut bench, 1, &proposes(ballot(1, 1), log_index)), []);
    }
    let kept: Vec<LogIndex> = bench.replica.early.keys().copied().collect();
    assert_eq!(kept, [LogIndex(4), LogIndex(5)]);
}

/// An early proposal is dropped once its ballot is superseded.
#[test]
fn obsolete_early_proposal_is_dropped() {
    let mut bench = Harness::new(3);
    let old = ballot(1, 1);
    assert_eq!(said(&mut bench, 1, &proposes(old, 2)), []);
    let higher = ballot(2, 2);
    said(&mut bench, 2, &asks(higher));
    let out = said(&mut bench, 2, &proposes(higher, 1));
    assert_eq!(votes(&out), [1]);
    assert!(bench.replica.early.is_empty());
}

#[test]
fn proposal_for_committed_index_gets_the_committed_command() {
    let mut bench = knowing_two();
    let frontier = up_to(2);
    let same = said(&mut bench, 1, &proposes(ballot(1, 1), 1));
    assert_eq!(same, [Message::Success { frontier }]);
    let mut other = Command::clone(&command(1));
    other.id.ballot = ballot(1, 2);
    let other = Message::BeginBallot {
        ballot: ballot(1, 2),
        command: Arc::new(other),
        frontier: harness::frontier(),
    };
    let commands = vec![command(1)];
    let told = said(&mut bench, 2, &other);
    assert_eq!(told, [Message::Commands { commands, frontier }]);
}

#[test]
fn promise_reports_committed_commands_and_votes() {
    let mut bench = knowing_two();
    said(&mut bench, 1, &proposes(ballot(1, 1), 3));
    let out = said(
        &mut bench,
        2,
        &Message::NextBallot {
            ballot: ballot(2, 2),
            first: LogIndex(2),
        },
    );
    let [
        Message::BallotInfo {
            committed, votes, ..
        },
    ] = &out[..]
    else {
        panic!("{out:?}");
    };
    assert_eq!(*committed, [command(2)]);
    let (ballot, command) = (ballot(1, 1), command(3));
    assert_eq!(*votes, [Vote { ballot, command }]);
}

/// A candidate abandons its ballot when it votes for an early proposal of a higher ballot.
#[test]
fn candidate_that_votes_for_early_proposal_becomes_follower() {
    let mut bench = Harness::trying(3);
    let higher = bench.ballot().above(ReplicaId(2));
    assert_eq!(said(&mut bench, 2, &proposes(higher, 2)), []);
    assert_eq!(bench.replica.role(), Role::Trying);
    let (commands, frontier) = (vec![command(1)], up_to(1));
    let out = said(&mut bench, 1, &Message::Commands { commands, frontier });
    assert_eq!(votes(&out), [2]);
    assert_eq!(bench.replica.role(), Role::Following);
}
