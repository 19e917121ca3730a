//! A device that forgot what it answered.

use super::*;
use crate::protocol::executive::bench::{Bench, command, frontier, messages, up_to};

fn ballot(round: u64, replica_id: u16) -> Ballot {
    Ballot {
        round,
        replica_id: ReplicaId(replica_id),
    }
}

/// The first of three, whose storage may be old, or is lost.
fn without_vote(is_recovering: bool) -> Bench {
    let mut bench = Bench::new(3);
    (
        bench.replica_id.config.voter,
        bench.replica_id.config.is_recovering,
    ) = (false, is_recovering);
    bench
}

fn peer_state(round: u64, replica_id: u16, vote: u64) -> Message {
    Message::PeerState(PeerState {
        promised: ballot(round, replica_id),
        votes: vec![Vote {
            ballot: ballot(vote, replica_id),
            command: command(1),
        }],
        frontier: frontier(),
    })
}

fn next_ballot() -> Message {
    Message::NextBallot {
        ballot: ballot(9, 1),
        first: LogIndex(1),
    }
}

#[test]
fn it_votes_when_all_others_have_said_what_they_hold() {
    let mut bench = without_vote(true);
    assert_eq!(bench.says(1, &next_ballot()), []);
    assert_eq!(bench.says(1, &peer_state(5, 1, 1)), []);
    assert_eq!(bench.says(1, &peer_state(5, 1, 1)), []);
    let out = bench.says(2, &peer_state(3, 2, 2));
    assert_eq!(out, [Output::Votes { again: true }]);
    // The highest promise, and the vote of the latest ballot.
    assert_eq!(bench.replica_id.holds().ballot, ballot(5, 1));
    assert_eq!(
        bench.replica_id.prev_vote[&LogIndex(1)].ballot,
        ballot(2, 2)
    );
    assert!(!bench.says(1, &next_ballot()).is_empty());
}

#[test]
fn it_first_learns_what_is_committed() {
    let mut bench = without_vote(true);
    let ahead = Message::PeerState(PeerState {
        promised: ballot(1, 1),
        votes: Vec::new(),
        frontier: up_to(1),
    });
    bench.says(1, &ahead);
    let asks = |message: &Message| matches!(message, Message::CatchUp { .. });
    let out = bench.says(2, &peer_state(1, 1, 1));
    assert_eq!(messages(out, asks).len(), 1);
    let commands = Message::Commands {
        commands: vec![command(1)],
        frontier: up_to(1),
    };
    bench.says(1, &commands);
    let mut votes = Vec::new();
    bench.replica_id.request_state_again(&mut votes);
    bench.replica_id.end_step(false, &mut votes);
    assert!(bench.replica_id.prev_vote.is_empty());
    assert!(!bench.replica_id.config.is_recovering);
}

#[test]
fn one_that_lost_its_storage_has_nothing_to_say() {
    assert_eq!(without_vote(false).says(1, &Message::StaleRecovery), []);
    assert_eq!(without_vote(true).says(1, &Message::StaleRecovery).len(), 1);
    assert_eq!(Bench::new(3).says(1, &Message::StaleRecovery).len(), 1);
}

#[test]
fn an_answer_that_it_does_not_know_takes_its_vote_away() {
    let mut bench = Bench::new(3);
    let answered = |log_index| {
        Message::Answered(Answered {
            ballot: ballot(9, 1),
            log_index: LogIndex(log_index),
        })
    };
    bench.says(1, &next_ballot());
    assert_eq!(bench.says(1, &answered(0)), []);
    let out = bench.says(1, &answered(1));
    assert_eq!(out, [Output::Votes { again: false }]);
    assert_eq!(bench.says(1, &answered(1)), []);
}

/// Only what was stable when it was said: heartbeats tell promises before they are.
#[test]
fn a_heartbeat_behind_an_answer_is_answered() {
    let reminds = |message: &Message| matches!(message, Message::Answered(_));
    let mut bench = Bench::new(3);
    let heartbeat = bench.heartbeat();
    assert_eq!(messages(bench.says(1, &heartbeat), reminds), []);
    let id = command(1).id;
    bench.says(
        1,
        &Message::Voted {
            ballot: id.ballot,
            id,
        },
    );
    let out = bench.says(1, &heartbeat);
    let answered = Answered {
        ballot: id.ballot,
        log_index: id.log_index,
    };
    assert_eq!(messages(out, reminds), [Message::Answered(answered)]);
    assert_eq!(messages(bench.says(2, &heartbeat), reminds), []);
}
