//! Tests of how a replica learns committed commands and requests missing ones.

use super::*;
use crate::executive::harness::{Harness, command, frontier, messages, up_to};
use crate::executive::{Ballot, CommandId};
use std::time::Duration;

/// Returns the first index of each catch-up request.
fn asks(out: Vec<Output>) -> Vec<u64> {
    let questions = messages(out, |message| matches!(message, Message::CatchUp { .. }));
    let numbers = questions.iter().filter_map(|message| match message {
        Message::CatchUp { first } => Some(first.0),
        _ => None,
    });
    numbers.collect()
}

fn tells(numbers: &[u64], last: u64) -> Message {
    Message::Commands {
        commands: numbers.iter().copied().map(command).collect(),
        frontier: match last {
            0 => frontier(),
            _ => up_to(last),
        },
    }
}

/// Returns a replica that has voted for the first three commands.
fn voted() -> Harness {
    let mut bench = Harness::new(3);
    let ballot = Ballot::ZERO.above(ReplicaId(1));
    for log_index in 1..=3 {
        let proposal = Message::BeginBallot {
            ballot,
            command: command(log_index),
            frontier: frontier(),
        };
        bench.deliver(1, &proposal);
    }
    assert_eq!(bench.replica.prev_vote.len(), 3);
    bench
}

#[test]
fn voted_commands_are_committed_without_catch_up() {
    let mut bench = voted();
    let frontier = up_to(2);
    let out = bench.deliver(2, &Message::Success { frontier });
    assert_eq!(asks(out), [] as [u64; 0]);
    assert_eq!(bench.replica.last_committed(), LogIndex(2));
    let left: Vec<LogIndex> = bench.replica.prev_vote.keys().copied().collect();
    assert_eq!(left, [LogIndex(3)]);
    let out = bench.deliver(2, &Message::Success { frontier: up_to(3) });
    assert_eq!(asks(out), [] as [u64; 0]);
    assert_eq!(bench.replica.last_committed(), LogIndex(3));
}

#[test]
fn votes_for_other_commands_are_not_committed() {
    let mut other = up_to(2);
    other.id.ballot = other.id.ballot.above(ReplicaId(2));
    let mut bench = voted();
    let out = bench.deliver(2, &Message::Success { frontier: other });
    assert_eq!(asks(out), [1]);
    // The first committed command differs from the one voted for, and so do its successors.
    let mut bench = voted();
    let mut first = Command::clone(&command(1));
    first.id.ballot = other.id.ballot;
    let learnt = Message::Commands {
        commands: vec![Arc::new(first)],
        frontier: frontier(),
    };
    bench.deliver(2, &learnt);
    assert_eq!(bench.replica.last_committed(), LogIndex(1));
    let frontier = up_to(2);
    let out = bench.deliver(2, &Message::Success { frontier });
    assert_eq!(asks(out), [2]);
    assert_eq!(bench.replica.last_committed(), LogIndex(1));
}

#[test]
fn follower_writes_each_command_only_once() {
    let frontier = up_to(2);
    let written = voted().writes(2, &Message::Success { frontier });
    let ids: [CommandId; 2] = [1, 2].map(|log_index| command(log_index).id);
    assert_eq!(written, ids.map(Record::Committed));
    let written = Harness::new(3).writes(2, &tells(&[1], 1));
    assert_eq!(written, [Record::Learnt(command(1))]);
}

#[test]
fn catch_up_continues_while_responses_make_progress() {
    let mut bench = Harness::new(3);
    assert_eq!(asks(bench.deliver(1, &tells(&[], 3))), [1]);
    // A response without new commands triggers no extra request.
    assert_eq!(asks(bench.deliver(1, &tells(&[], 3))), [] as [u64; 0]);
    assert_eq!(asks(bench.deliver(1, &tells(&[1], 3))), [2]);
    assert_eq!(asks(bench.deliver(1, &tells(&[2, 3], 3))), [] as [u64; 0]);
    assert_eq!(bench.replica.last_committed(), LogIndex(3));
    assert_eq!(asks(bench.deliver(2, &tells(&[1], 2))), [] as [u64; 0]);
}

/// The peer has one heartbeat interval to respond.
#[test]
fn catch_up_request_is_resent_after_a_timeout() {
    let mut bench = Harness::new(3);
    let frontier = up_to(1);
    let asked = |bench: &mut Harness, after: Duration| {
        bench.now = bench.now + after;
        let out = bench.deliver(1, &Message::Success { frontier });
        messages(out, |message| matches!(message, Message::CatchUp { .. })).len()
    };
    let beat = bench.replica.config.settings.heartbeat;
    let nearly = beat - Duration::from_nanos(1);
    assert_eq!(asked(&mut bench, beat), 1);
    assert_eq!(asked(&mut bench, nearly), 0);
    assert_eq!(asked(&mut bench, beat - nearly), 1);
}
