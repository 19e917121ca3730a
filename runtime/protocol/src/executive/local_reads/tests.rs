//! Tests of which state a local read sees, and of when a replica refuses it.

use super::*;
use crate::executive::harness::{
    Harness, bytes, command, executes, frontier, id, messages, proposals, read, refused, reply,
    up_to,
};
use crate::executive::{Ballot, Entry, EntryKind, Message};
use crate::{Input, LogIndex, ReplicaId};

fn point_of(command: &Command) -> CommitPoint {
    CommitPoint {
        log_index: command.log_index(),
        fingerprint: Some(command.fingerprint()),
    }
}

/// Returns a follower of replica 1 that has voted for three commands, and knows of no commit.
fn follower() -> Harness {
    let mut bench = Harness::new(3);
    for log_index in 1..=3 {
        let proposal = Message::BeginBallot {
            ballot: Ballot::ZERO.above(ReplicaId(1)),
            command: command(log_index),
            frontier: frontier(),
        };
        bench.deliver(1, &proposal);
    }
    bench
}

fn ask(bench: &mut Harness, number: u64, after: CommitPoint) -> Vec<Output> {
    let request = Request {
        id: read(number),
        acknowledged: 0,
        call: bytes("call"),
    };
    bench.step(Input::LocalRead { request, after })
}

fn redirected(number: u64) -> Output {
    let hint = Some(ReplicaId(1));
    refused(read(number), Refusal::Redirect { hint })
}

#[test]
fn follower_commits_its_votes_up_to_the_bookmark_and_answers_alone() {
    let mut bench = follower();
    let asked = ask(&mut bench, 1, point_of(&command(2)));
    assert_eq!(bench.replica.last_committed(), LogIndex(2));
    assert_eq!(bench.replica.last_commit_point(), point_of(&command(2)));
    assert!(asked.ends_with(&[Output::Undo]));
    let done = bench.executed(&asked, "", Verdict::Completed);
    assert_eq!(done, [reply(read(1), "answer")]);
    assert_eq!(messages(asked, |_| true), []);
}

#[test]
fn follower_commits_nothing_for_a_command_that_it_has_not_voted_for() {
    let mut other_ballot = Command::clone(&command(2));
    other_ballot.id.ballot.round += 1;
    // After a restore, the same id can name a command with other requests.
    let mut other_history = Command::clone(&command(2));
    other_history.entries.push(Entry {
        id: id(1),
        acknowledged: 0,
        what: EntryKind::Done {
            reply: bytes(""),
            delta: bytes(""),
        },
    });
    let unproven = CommitPoint {
        log_index: LogIndex(2),
        fingerprint: None,
    };
    let points = [&other_ballot, &other_history, &*command(4)].map(point_of);
    for point in points.into_iter().chain([unproven]) {
        let mut bench = follower();
        assert_eq!(ask(&mut bench, 1, point), [redirected(1)]);
        assert_eq!(bench.replica.last_committed(), LogIndex(0));
    }
}

#[test]
fn follower_runs_one_read_at_a_time() {
    let mut bench = follower();
    let first = ask(&mut bench, 1, CommitPoint::default());
    assert_eq!(ask(&mut bench, 2, CommitPoint::default()), []);
    let second = bench.executed(&first, "", Verdict::PreconditionFailed);
    assert_eq!(second.first(), Some(&reply(read(1), "answer")));
    assert_eq!(executes(&second), [read(2)]);
    let changed = bench.executed(&second, "change", Verdict::Completed);
    assert_eq!(changed, [refused(read(2), Refusal::NeedsCommand)]);
}

#[test]
fn replica_without_a_vote_refuses() {
    let mut bench = follower();
    bench.deliver(1, &Message::Success { frontier: up_to(3) });
    bench.replica.config.voter = false;
    assert_eq!(ask(&mut bench, 1, CommitPoint::default()), [redirected(1)]);
}

#[test]
fn leader_needs_no_round_but_waits_until_its_state_is_committed() {
    let mut bench = Harness::leading();
    let write = bench.ask(id(1));
    let proposed = proposals(&bench.executed(&write, "change", Verdict::Completed));
    let asked = ask(&mut bench, 1, CommitPoint::default());
    assert_eq!(bench.executed(&asked, "", Verdict::PreconditionFailed), []);
    assert_eq!(messages(asked, |_| true), []);
    let (ballot, id) = (bench.ballot(), proposed[0].id);
    let committed = bench.deliver(1, &Message::Voted { ballot, id });
    assert!(committed.contains(&reply(read(1), "answer")));
}

#[test]
fn leader_confirms_a_read_whose_bookmark_is_ahead_of_its_log() {
    let mut bench = Harness::leading();
    let asked = ask(&mut bench, 1, point_of(&command(9)));
    assert_eq!(bench.executed(&asked, "", Verdict::Completed), []);
    assert_eq!(bench.confirmed(1, 1), [reply(read(1), "answer")]);
}
