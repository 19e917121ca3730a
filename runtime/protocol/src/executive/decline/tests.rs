//! Tests of refusals that overtake a running method.

use super::*;
use crate::executive::harness::{Harness, bytes, executes, id, proposals, reply};
use crate::executive::{CommandId, Message};
use crate::sessions::{Answer, Eviction, Known, SessionLimits, Sessions};
use crate::{Input, LogIndex, Verdict};
use cmsl_base::wire::Wire;

fn decline(bench: &mut Harness, sequence: u64) -> Vec<Output> {
    bench.step(Input::Decline {
        awaited: None,
        ids: vec![id(sequence)],
        reply: bytes("no"),
    })
}

fn commit(bench: &mut Harness, log_index: u64) -> Vec<Output> {
    let (ballot, log_index) = (bench.ballot(), LogIndex(log_index));
    let id = CommandId { ballot, log_index };
    bench.deliver(1, &Message::Voted { ballot, id })
}

/// Returns a leader that runs request 1 and has queued 2 to 4, and the output that started request 1.
fn busy() -> (Harness, Vec<Output>) {
    let mut bench = Harness::leading();
    let running = bench.ask(id(1));
    for sequence in 2..=4 {
        bench.ask(id(sequence));
    }
    (bench, running)
}

#[test]
fn refusal_is_answered_after_its_commit_and_skips_only_its_own_number() {
    let (mut bench, running) = busy();
    let refusal = reply(id(3), "no");
    assert!(!decline(&mut bench, 3).contains(&refusal));
    assert!(!bench.ask(id(3)).contains(&refusal));
    assert!(commit(&mut bench, 1).contains(&refusal));
    let second = bench.executed(&running, "change", Verdict::Completed);
    assert_eq!(executes(&second), [id(2)]);
    assert_eq!(
        executes(&bench.executed(&second, "change", Verdict::Completed)),
        [id(4)]
    );
    commit(&mut bench, 2);
    assert!(bench.ask(id(3)).contains(&refusal));
}

#[test]
fn request_does_not_run_while_its_refusal_is_uncommitted() {
    let (mut bench, running) = busy();
    decline(&mut bench, 2);
    assert_eq!(
        executes(&bench.executed(&running, "change", Verdict::Completed)),
        []
    );
    assert_eq!(executes(&commit(&mut bench, 1)), [id(3)]);
}

#[test]
fn request_that_has_begun_is_not_refused() {
    let (mut bench, running) = busy();
    assert!(proposals(&decline(&mut bench, 1)).is_empty());
    bench.executed(&running, "change", Verdict::Completed);
    assert!(proposals(&decline(&mut bench, 1)).is_empty());
}

#[test]
fn refusal_survives_snapshots_and_the_eviction_of_replies() {
    let (mut sessions, limits) = (Sessions::default(), SessionLimits { count: 9, bytes: 1 });
    sessions.decline(LogIndex(1), id(3), &bytes("no"), limits);
    for id in [
        id(1),
        RequestId {
            session: 77,
            sequence: 1,
        },
    ] {
        let answer = Answer {
            id,
            acknowledged: 0,
            reply: bytes("yes"),
        };
        sessions.enter(LogIndex(2), &answer, limits, Eviction::Replies);
    }
    let sessions = Sessions::from_bytes(&sessions.to_bytes()).unwrap();
    let known = [1, 2, 3].map(|it| sessions.lookup(id(it), 0));
    assert_eq!(
        known,
        [
            Known::Trimmed,
            Known::New { executed: 1 },
            Known::Answered(bytes("no"))
        ]
    );
}
