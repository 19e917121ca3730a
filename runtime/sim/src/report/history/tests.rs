//! Tests of the remarks on deadlocks and timeouts, with stories that are written by hand.

use super::*;
use cmsl_client::world::ExecutionId;

const A: ServerId = ServerId(1);
const B: ServerId = ServerId(2);

fn at(second: u64) -> Time {
    BEGIN + Duration::from_secs(second)
}

fn sent(call: u64, target: Target) -> (Time, Step) {
    let sent = SentCall {
        target,
        class: "teller",
        text: "ask ()".to_owned(),
        position: "",
    };
    (at(0), Step::Sent(CallId(call), sent))
}

/// Returns a story in which `main` invokes A and B, and then takes the step `last`. The method of
/// B calls A, and that of A has sent a call to `target`. No method has ended.
fn crossed_calls(target: Target, last: Option<Step>) -> Story {
    let mut story = Story::default();
    story.main.steps = vec![sent(1, Target::Invoke(A)), sent(2, Target::Invoke(B))];
    story.main.steps.extend(last.map(|step| (at(1), step)));
    for (call, server, target) in [(1, A, target), (2, B, Target::Call(A))] {
        let executions = story.calls.entry((CallId(call), server)).or_default();
        executions.all.push(Execution {
            steps: vec![sent(10 + call, target)],
            ..Execution::default()
        });
    }
    story
}

#[test]
fn servers_that_call_each_other_are_deadlocked() {
    let deadlock = History::of(&crossed_calls(Target::Call(B), None)).deadlock();
    let expected = "deadlock: teller 1 waits for teller 2, which waits for teller 1;";
    assert!(deadlock.unwrap().starts_with(expected));
}

#[test]
fn server_that_may_not_be_waiting_is_not_deadlocked() {
    let lost = Step::Failed(CallId(1), "server_failed".to_owned());
    for (target, last) in [
        (Target::Invoke(B), None),
        (Target::Call(B), Some(Step::Deleted(A))),
        (Target::Call(B), Some(lost)),
    ] {
        let history = History::of(&crossed_calls(target, last.clone()));
        assert_eq!(history.deadlock(), None, "{target:?}, {last:?}");
    }
}

/// Returns the line of an `accept` that times out at second 2. The call is executed at second 1,
/// and `main` reads its reply at second 4. A read is not `committed`.
fn timeout(committed: Option<u64>) -> String {
    let (call, reply) = (CallId(1), 7);
    let mut story = Story::default();
    story.main.steps = vec![
        sent(1, Target::Invoke(A)),
        (at(2), Step::TimedOut(vec![call], 2.0)),
        (at(4), Step::Received(call, reply)),
    ];
    let finished = Finished {
        id: ExecutionId {
            call,
            server: A,
            digest: reply,
        },
        reply,
        ending: Ending::Returned(None),
        has_written: committed.is_some(),
        changes: Vec::new(),
        state: None,
        agenda: Default::default(),
        failed_check: None,
    };
    let executions = story.calls.entry((call, A)).or_default();
    executions.committed = committed.map(|second| (at(second), reply));
    executions.all.push(Execution {
        end: Some((at(1), Box::new(finished))),
        ..Execution::default()
    });
    let mut lines = History::of(&story).lines.into_iter().map(|line| line.text);
    lines.find(|text| text.contains("times out")).unwrap()
}

#[test]
fn timeout_says_when_a_change_took_effect_and_nothing_about_a_read() {
    assert!(timeout(Some(1)).ends_with("; in fact the call has been executed"));
    assert!(timeout(Some(3)).ends_with("; the call takes effect later"));
    assert!(timeout(None).ends_with("waiting for teller 1: ask ()"));
}
