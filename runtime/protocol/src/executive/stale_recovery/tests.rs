//! Tests of recovery from stale storage.

use super::*;
use crate::executive::harness::{Harness, command, frontier, messages, up_to};

fn ballot(round: u64, replica_id: u16) -> Ballot {
    Ballot {
        round,
        replica_id: ReplicaId(replica_id),
    }
}

/// Returns the first of three replicas, with storage that is stale (if `is_recovering`) or lost.
fn without_vote(is_recovering: bool) -> Harness {
    let mut bench = Harness::new(3);
    (
        bench.replica.config.voter,
        bench.replica.config.is_recovering,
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
fn replica_votes_again_once_all_peers_have_reported() {
    let mut bench = without_vote(true);
    assert_eq!(bench.deliver(1, &next_ballot()), []);
    assert_eq!(bench.deliver(1, &peer_state(5, 1, 1)), []);
    assert_eq!(bench.deliver(1, &peer_state(5, 1, 1)), []);
    let out = bench.deliver(2, &peer_state(3, 2, 2));
    assert_eq!(out, [Output::Votes { again: true }]);
    // The replica adopts the highest promise, and the vote with the highest ballot.
    assert_eq!(bench.replica.holds().ballot, ballot(5, 1));
    assert_eq!(bench.replica.prev_vote[&LogIndex(1)].ballot, ballot(2, 2));
    assert!(!bench.deliver(1, &next_ballot()).is_empty());
}

#[test]
fn replica_catches_up_before_voting_again() {
    let mut bench = without_vote(true);
    let ahead = Message::PeerState(PeerState {
        promised: ballot(1, 1),
        votes: Vec::new(),
        frontier: up_to(1),
    });
    bench.deliver(1, &ahead);
    let asks = |message: &Message| matches!(message, Message::CatchUp { .. });
    let out = bench.deliver(2, &peer_state(1, 1, 1));
    assert_eq!(messages(out, asks).len(), 1);
    let commands = Message::Commands {
        commands: vec![command(1)],
        frontier: up_to(1),
    };
    bench.deliver(1, &commands);
    let mut votes = Vec::new();
    bench.replica.resend_state_requests(&mut votes);
    bench.replica.end_step(false, &mut votes);
    assert!(bench.replica.prev_vote.is_empty());
    assert!(!bench.replica.config.is_recovering);
}

#[test]
fn replica_with_a_part_of_the_log_does_not_vote() {
    let mut bench = without_vote(true);
    let commands = Message::Commands {
        commands: vec![command(1)],
        frontier: up_to(1),
    };
    bench.deliver(1, &commands);
    assert_eq!(bench.replica.log.last().log_index, LogIndex(1));
    let ahead = Message::PeerState(PeerState {
        promised: ballot(1, 1),
        votes: Vec::new(),
        frontier: up_to(2),
    });
    bench.deliver(1, &ahead);
    bench.deliver(2, &ahead);
    assert!(!bench.replica.votes());
}

#[test]
fn replica_that_lost_its_storage_reports_no_state() {
    assert_eq!(without_vote(false).deliver(1, &Message::StaleRecovery), []);
    assert_eq!(
        without_vote(true).deliver(1, &Message::StaleRecovery).len(),
        1
    );
    assert_eq!(Harness::new(3).deliver(1, &Message::StaleRecovery).len(), 1);
}

#[test]
fn evidence_of_a_lost_vote_starts_recovery() {
    let mut bench = Harness::new(3);
    let answered = |log_index| {
        Message::Answered(Answered {
            ballot: ballot(9, 1),
            log_index: LogIndex(log_index),
        })
    };
    bench.deliver(1, &next_ballot());
    assert_eq!(bench.deliver(1, &answered(0)), []);
    let out = bench.deliver(1, &answered(1));
    assert_eq!(out, [Output::Votes { again: false }]);
    assert_eq!(bench.deliver(1, &answered(1)), []);
}

/// A peer has lost data if its heartbeat reports less than it has promised or voted for. An earlier
/// heartbeat is no such evidence, because heartbeats report promises before they are durable.
#[test]
fn heartbeat_behind_an_earlier_vote_triggers_a_notice() {
    let reminds = |message: &Message| matches!(message, Message::Answered(_));
    let mut bench = Harness::new(3);
    let heartbeat = bench.heartbeat();
    assert_eq!(messages(bench.deliver(1, &heartbeat), reminds), []);
    let id = command(1).id;
    bench.deliver(
        1,
        &Message::Voted {
            ballot: id.ballot,
            id,
        },
    );
    let out = bench.deliver(1, &heartbeat);
    let answered = Answered {
        ballot: id.ballot,
        log_index: id.log_index,
    };
    assert_eq!(messages(out, reminds), [Message::Answered(answered)]);
    assert_eq!(messages(bench.deliver(2, &heartbeat), reminds), []);
}

#[test]
fn only_member_waits_for_all_replicas_that_may_have_joined() {
    let recovers = |bench: &mut Harness| {
        bench.replica.resend_state_requests(&mut Vec::new());
        !bench.replica.config.is_recovering
    };
    let mut bench = Harness::new(1);
    bench.replica.start_stale_recovery(&mut Vec::new());
    bench.replica.config.has_all_contacts = false;
    assert!(!recovers(&mut bench));
    bench.step(crate::Input::Contacts {
        replica_ids: [0, 1, 2].map(ReplicaId).into(),
        is_complete: true,
    });
    let heartbeat = bench.heartbeat();
    bench.deliver(1, &heartbeat);
    assert!(!recovers(&mut bench));
    bench.deliver(2, &Message::LostRecovery { nonce: 1 });
    assert!(recovers(&mut bench));
}
