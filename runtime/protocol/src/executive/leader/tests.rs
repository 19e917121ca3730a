//! Tests of a leader's proposals and of its handling of unexpected votes.

use super::*;
use crate::Verdict;
use crate::executive::Record;
use crate::executive::harness::{Harness, id, messages};

/// Returns a leader with one committed command and three proposals.
fn proposing() -> Harness {
    let mut bench = Harness::leading();
    bench.replica.config.settings.batch_max = 1;
    for sequence in 1..=4 {
        let asked = bench.ask(id(sequence));
        bench.executed(&asked, "change", Verdict::Completed);
    }
    let first = leader(&bench).proposals[0].command.id;
    let ballot = bench.ballot();
    bench.deliver(1, &Message::Voted { ballot, id: first });
    assert_eq!(bench.replica.last_committed(), LogIndex(1));
    assert_eq!(leader(&bench).proposals.len(), 3);
    bench
}

fn leader(bench: &Harness) -> &Leader {
    match &bench.replica.role {
        RoleState::Leading(leader) => leader,
        RoleState::Following | RoleState::Trying(_) => panic!("expected the replica to be leader"),
    }
}

#[test]
fn proposals_with_a_gap_do_not_continue_the_committed_log() {
    let bench = proposing();
    let last = bench.replica.log.last();
    let leader = leader(&bench);
    assert!(leader.continues(last));
    let other = |id: CommandId| CommandId {
        ballot: id.ballot.above(ReplicaId(2)),
        ..id
    };
    assert!(!leader.continues(other(last)));
    let mut gap = leader.clone();
    gap.proposals.remove(1);
    assert!(!gap.continues(last));
    let mut tail = leader.clone();
    tail.tail = other(tail.tail);
    assert!(!tail.continues(last));
    let mut empty = leader.clone();
    empty.proposals.clear();
    assert!(!empty.continues(last));
    empty.tail = last;
    assert!(empty.continues(last));
}

#[test]
fn votes_for_other_commands_or_ballots_do_not_count() {
    let mut bench = proposing();
    let ballot = bench.ballot();
    let next = leader(&bench).proposals[0].command.id;
    let beyond = CommandId {
        log_index: LogIndex(u64::MAX),
        ..next
    };
    let other = CommandId {
        ballot: ballot.above(ReplicaId(1)),
        ..next
    };
    let committed = bench.replica.log.last();
    for (ballot, id) in [
        (ballot, committed),
        (ballot, beyond),
        (ballot, other),
        (ballot.above(ReplicaId(0)), next),
    ] {
        assert_eq!(bench.deliver(1, &Message::Voted { ballot, id }), []);
    }
    let answers = bench.deliver(1, &Message::Voted { ballot, id: next });
    assert!(
        answers
            .iter()
            .any(|out| matches!(out, Output::Reply { .. }))
    );
    assert_eq!(bench.replica.last_committed(), LogIndex(2));
}

/// If a peer reports a different command as committed, the leader steps down and catches up.
#[test]
fn success_from_peer_commits_only_matching_proposals() {
    let mut bench = proposing();
    let second = leader(&bench).proposals[1].command.id;
    let frontier = crate::executive::Frontier {
        log_index: second.log_index,
        id: second,
    };
    bench.deliver(1, &Message::Success { frontier });
    assert_eq!(bench.replica.last_committed(), second.log_index);
    assert_eq!(leader(&bench).proposals.len(), 1);
    let third = leader(&bench).proposals[0].command.id;
    let id = CommandId {
        ballot: third.ballot.above(ReplicaId(1)),
        ..third
    };
    let frontier = crate::executive::Frontier {
        log_index: id.log_index,
        id,
    };
    let asked = bench.deliver(1, &Message::Success { frontier });
    assert!(matches!(bench.replica.role, RoleState::Following));
    let first = third.log_index;
    let asked = messages(asked, |message| matches!(message, Message::CatchUp { .. }));
    assert_eq!(asked, [Message::CatchUp { first }]);
}

/// The vote already contains the command, so the commit record holds only its id.
#[test]
fn leader_writes_each_command_only_once() {
    let mut bench = proposing();
    let ballot = bench.ballot();
    let id = leader(&bench).proposals[0].command.id;
    let first = bench.replica.log.last();
    let written = bench.writes(1, &Message::Voted { ballot, id });
    assert_eq!(written, [first, id].map(Record::Committed));
}

/// A commit is announced in full or piggybacked on a later message, depending on the configuration.
#[test]
fn commit_is_announced_as_configured() {
    for announce in [Announce::Piggybacked, Announce::Promptly, Announce::InFull] {
        let mut bench = proposing();
        bench.replica.config.announce = announce;
        let ballot = bench.ballot();
        let ids = Vec::from_iter(leader(&bench).proposals.iter().map(|it| it.command.id));
        let votes = ids.into_iter().map(|id| Message::Voted { ballot, id });
        let out = votes.flat_map(|vote| bench.deliver(1, &vote)).collect();
        let told = messages(out, |message| match announce {
            Announce::Promptly => matches!(message, Message::Success { .. }),
            _ => matches!(message, Message::Commands { .. }),
        });
        let expected = match announce {
            Announce::Piggybacked => 0,
            Announce::Promptly => 2,
            Announce::InFull => 6,
        };
        assert_eq!(told.len(), expected);
    }
}
