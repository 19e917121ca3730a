//! Tests of when reads are answered.
//!
//! A *round* is one exchange of `Confirm` messages, in which a quorum confirms the leader's ballot.

use super::*;
use crate::executive::Vote;
use crate::executive::harness::{
    Harness, command, executes, frontier, id, messages, proposals, read, refused, reply, ticket,
};
use crate::{Input, Protocol, Step};
use cmsl_base::wire::Wire;
use std::time::Duration;

fn rounds(out: Vec<Output>) -> Vec<u64> {
    let confirms = messages(out, |message| matches!(message, Message::Confirm { .. }));
    confirms
        .into_iter()
        .filter_map(|message| match message {
            Message::Confirm { round, .. } => Some(round),
            _ => None,
        })
        .collect()
}

#[test]
fn read_is_rolled_back_and_answered_when_a_quorum_confirms() {
    let mut bench = Harness::leading();
    let asked = bench.ask(read(1));
    assert!(asked.ends_with(&[Output::Undo]));
    let done = bench.executed(&asked, "", Verdict::Completed);
    assert_eq!(done, []);
    assert_eq!(rounds(asked), [1, 1]);
    assert_eq!(bench.confirmed(1, 1), [reply(read(1), "answer")]);
    assert_eq!(bench.confirmed(2, 1), []);
    assert_eq!(bench.replica.last_committed(), LogIndex(0));
}

#[test]
fn round_confirms_only_reads_that_arrived_before_it() {
    let mut bench = Harness::leading();
    let first = bench.ask(read(1));
    bench.executed(&first, "", Verdict::Completed);
    let mut later = Vec::new();
    for number in 2..=3 {
        let asked = bench.ask(read(number));
        later.extend(bench.executed(&asked, "", Verdict::Completed));
        assert_eq!(rounds(asked), [0_u64; 0]);
    }
    assert_eq!(later, []);
    let confirmed = bench.confirmed(2, 1);
    assert!(confirmed.contains(&reply(read(1), "answer")));
    assert!(!confirmed.contains(&reply(read(2), "answer")));
    assert_eq!(rounds(confirmed), [2, 2]);
    // A late response to the first round does not count for the second.
    assert_eq!(bench.confirmed(1, 1), []);
    let answers = [2, 3].map(|number| reply(read(number), "answer"));
    assert_eq!(bench.confirmed(1, 2), answers);
    assert!(bench.step(Input::Tick).iter().all(|output| {
        let Output::Send { message, .. } = output else {
            return true;
        };
        message.first() == Some(&Message::HEARTBEAT)
    }));
}

#[test]
fn each_backup_waits_for_a_round_of_its_own() {
    let mut bench = Harness::leading();
    for round in 1..=2 {
        bench.replica.begin_backup();
        assert!(!bench.replica.read_for_backup().unwrap().is_confirmed);
        assert_eq!(rounds(bench.step(Input::Tick)), [round; 2]);
        bench.confirmed(1, round - 1);
        assert!(!bench.replica.read_for_backup().unwrap().is_confirmed);
        bench.confirmed(1, round);
        assert!(bench.replica.read_for_backup().unwrap().is_confirmed);
    }
}

#[test]
fn backup_from_a_new_leader_waits_for_the_commands_of_its_predecessor() {
    let (mut bench, command) = (Harness::trying(3), command(1));
    let (ballot, id) = (command.id.ballot, command.id);
    let promise = Message::BallotInfo {
        ballot: bench.ballot(),
        committed: Vec::new(),
        votes: vec![Vote { ballot, command }],
        frontier: frontier(),
    };
    bench.deliver(2, &promise);
    assert_eq!(bench.replica.last_committed(), LogIndex(0));
    assert_eq!(bench.replica.read_for_backup(), None);
    let ballot = bench.ballot();
    bench.deliver(2, &Message::Voted { ballot, id });
    let point = bench.replica.read_for_backup().unwrap();
    assert_eq!(point.log_index, LogIndex(1));
}

#[test]
fn unanswered_round_is_resent() {
    let mut bench = Harness::leading();
    bench.ask(read(1));
    bench.now = bench.now + Duration::from_millis(50);
    let again = bench.step(Input::Tick);
    assert_eq!(rounds(again), [1, 1]);
}

#[test]
fn read_waits_until_the_state_it_saw_is_committed() {
    let mut bench = Harness::leading();
    let asked = bench.ask(id(1));
    let proposed = bench.executed(&asked, "change", Verdict::Completed);
    let asked = bench.ask(read(1));
    bench.executed(&asked, "", Verdict::Completed);
    assert_eq!(bench.confirmed(1, 1), []);
    let [command] = &proposals(&proposed)[..] else {
        panic!("expected exactly one proposal");
    };
    let (ballot, id_) = (bench.ballot(), command.id);
    let committed = bench.deliver(1, &Message::Voted { ballot, id: id_ });
    let answers: Vec<_> = committed
        .into_iter()
        .filter(|output| matches!(output, Output::Reply { .. }))
        .collect();
    assert_eq!(answers, [reply(id(1), "answer"), reply(read(1), "answer")]);
}

#[test]
fn read_that_needs_a_command_is_refused() {
    let mut bench = Harness::leading();
    let asked = bench.ask(read(1));
    let changed = bench.executed(&asked, "change", Verdict::Completed);
    assert_eq!(changed, [refused(read(1), Refusal::NeedsCommand)]);
    let asked = bench.ask(read(2));
    let failed = bench.executed(&asked, "", Verdict::PreconditionFailed);
    assert_eq!(failed, [refused(read(2), Refusal::NeedsCommand)]);
    // A method that tries to call another server is cancelled.
    let asked = bench.ask(read(3));
    let ticket = ticket(&asked);
    let step = Step::default();
    let told = bench.step(Input::Journal { ticket, step });
    assert_eq!(told, [Output::Cancel { ticket }]);
    let stopped = bench.executed(&asked, "", Verdict::Raised);
    assert_eq!(stopped, [refused(read(3), Refusal::NeedsCommand)]);
    // An exception that the method raises on its own is a valid reply.
    let asked = bench.ask(read(4));
    bench.executed(&asked, "", Verdict::Raised);
    bench.confirmed(1, 1);
    assert_eq!(bench.confirmed(1, 2), [reply(read(4), "answer")]);
}

#[test]
fn follower_refuses_reads() {
    let mut bench = Harness::new(3);
    let nobody = Refusal::Redirect { hint: None };
    assert_eq!(bench.ask(read(1)), [refused(read(1), nobody)]);
}

#[test]
fn deposed_leader_refuses_waiting_reads() {
    let mut bench = Harness::leading();
    let asked = bench.ask(read(1));
    bench.executed(&asked, "", Verdict::Completed);
    let executing = bench.ask(read(2));
    bench.ask(read(3));
    let higher = bench.ballot().above(ReplicaId(2));
    let next = Message::NextBallot {
        ballot: higher,
        first: LogIndex(1),
    };
    let out = bench.deliver(2, &next);
    let refusals = out.iter().filter_map(|output| match output {
        Output::Refused { id, .. } => Some(*id),
        _ => None,
    });
    assert_eq!(refusals.collect::<Vec<_>>(), [1, 2, 3].map(read));
    // The read left no uncommitted execution to roll back.
    assert!(!out.contains(&Output::Undo));
    assert_eq!(bench.confirmed(1, 1), []);
    assert_eq!(bench.executed(&executing, "", Verdict::Completed), []);
}

#[test]
fn replica_with_higher_promise_does_not_confirm() {
    let mut bench = Harness::leading();
    let (own, round) = (bench.ballot(), 7);
    let higher = own.above(ReplicaId(2));
    let lower = Ballot {
        round: 0,
        replica_id: ReplicaId(1),
    };
    let kinds = |out| messages(out, |message| !matches!(message, Message::Heartbeat(_)));
    let refusal = Message::MyNextBallot {
        ballot: own,
        alive: true,
    };
    let ballot = lower;
    let out = bench.deliver(1, &Message::Confirm { ballot, round });
    assert_eq!(kinds(out), [refusal]);
    let ballot = higher;
    bench.deliver(
        2,
        &Message::NextBallot {
            ballot,
            first: LogIndex(1),
        },
    );
    let out = bench.deliver(2, &Message::Confirm { ballot, round });
    assert_eq!(kinds(out), [Message::Confirmed { ballot, round }]);
}

#[test]
fn single_replica_needs_no_confirmation() {
    let mut bench = Harness::new(1);
    bench.step(Input::Tick);
    let asked = bench.ask(read(1));
    let done = bench.executed(&asked, "", Verdict::Completed);
    assert_eq!(done, [reply(read(1), "answer")]);
}

#[test]
fn reads_and_writes_take_turns() {
    let mut bench = Harness::new(1);
    bench.replica.config.settings.batch_max = 2;
    bench.step(Input::Tick);
    let mut asked = bench.ask(read(1));
    for number in 2..=5 {
        bench.ask(read(number));
    }
    bench.ask(id(1));
    let mut order = Vec::new();
    while let [next] = executes(&asked)[..] {
        order.push(next);
        asked = bench.executed(&asked, "", Verdict::Completed);
    }
    let expected = [read(1), read(2), id(1), read(3), read(4), read(5)];
    assert_eq!(order, expected);
}

#[test]
fn confirm_messages_round_trip() {
    let ballot = Ballot {
        round: 3,
        replica_id: ReplicaId(2),
    };
    let round = 1 << 40;
    for message in [
        Message::Confirm { ballot, round },
        Message::Confirmed { ballot, round },
    ] {
        assert_eq!(Message::from_bytes(&message.to_bytes()), Ok(message));
    }
}

#[test]
fn all_reads_that_wait_are_counted() {
    let mut bench = Harness::leading();
    let asked = bench.ask(read(1));
    bench.executed(&asked, "", Verdict::Completed);
    for number in 2..=4 {
        bench.ask(read(number));
    }
    assert_eq!(bench.replica.status().waiting, 4);
}

/// Once the held replies reach the size limit, no read is executed until some have been sent.
#[test]
fn held_replies_are_limited_in_size() {
    let mut bench = Harness::leading();
    bench.replica.config.window_bytes = 2 * "answer".len();
    for number in 1..=2 {
        let asked = bench.ask(read(number));
        bench.executed(&asked, "", Verdict::Completed);
    }
    assert_eq!(bench.ask(read(3)), []);
    let out = bench.confirmed(1, 1);
    assert!(out.contains(&reply(read(1), "answer")));
    assert_eq!(executes(&out), [read(3)]);
}

#[test]
fn confirmation_for_another_ballot_does_not_count() {
    let mut bench = Harness::leading();
    let asked = bench.ask(read(1));
    bench.executed(&asked, "", Verdict::Completed);
    let (ballot, round) = (bench.ballot().above(ReplicaId(0)), 1);
    assert_eq!(bench.deliver(1, &Message::Confirmed { ballot, round }), []);
    assert_eq!(bench.confirmed(1, 1), [reply(read(1), "answer")]);
}

/// `Confirm` is not resent if it was sent recently, or if no round is in progress.
#[test]
fn round_is_resent_only_after_a_heartbeat_interval() {
    let mut bench = Harness::leading();
    let asked_after = |bench: &mut Harness, millis| {
        bench.now = bench.now + Duration::from_millis(millis);
        rounds(bench.step(Input::Tick))
    };
    assert_eq!(asked_after(&mut bench, 50), [0_u64; 0]);
    assert_eq!(asked_after(&mut bench, 40), [0_u64; 0]);
    bench.ask(read(1));
    assert_eq!(asked_after(&mut bench, 10), [0_u64; 0]);
    assert_eq!(asked_after(&mut bench, 50), [1, 1]);
    bench.confirmed(1, 1);
    assert_eq!(asked_after(&mut bench, 50), [0_u64; 0]);
}

#[test]
fn backup_does_not_wait_for_the_first_proposal_of_a_leader() {
    let mut bench = Harness::leading();
    let asked = bench.ask(id(1));
    let proposed = bench.executed(&asked, "change", Verdict::Completed);
    assert_eq!(proposals(&proposed).len(), 1);
    // No follower votes, as if their disks were full, so the call has not been answered.
    bench.replica.begin_backup();
    let point = bench.replica.read_for_backup().unwrap();
    assert_eq!(point.log_index, bench.replica.last_committed());
}

#[test]
fn reads_that_arrive_together_share_a_round_once_that_has_happened_before() {
    let mut bench = Harness::leading();
    for number in 1..=3 {
        let asked = bench.ask(read(number));
        bench.executed(&asked, "", Verdict::Completed);
    }
    bench.confirmed(1, 1);
    bench.confirmed(1, 2);
    let (first, second) = (bench.ask(read(4)), bench.ask(read(5)));
    let next = bench.executed(&first, "", Verdict::Completed);
    bench.executed(&next, "", Verdict::Completed);
    assert_eq!([first, second, next].map(rounds), [&[][..], &[], &[3, 3]]);
    let answers = [4, 5].map(|number| reply(read(number), "answer"));
    assert_eq!(bench.confirmed(1, 3), answers);
}

#[test]
fn leader_has_a_closing_message_only_after_every_confirmation() {
    let mut bench = Harness::leading();
    let asked = bench.ask(read(1));
    bench.executed(&asked, "", Verdict::Completed);
    bench.confirmed(1, 1);
    assert_eq!(bench.replica.closing_message(), None);
    bench.confirmed(2, 1);
    let success = Message::Success {
        frontier: frontier(),
    };
    assert_eq!(bench.replica.closing_message(), Some(success.to_bytes()));
}
