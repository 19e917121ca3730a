//! Tests of which failed checks count.

use super::*;
use cmsl_client::world::ExecutionId;

const CALL: CallId = CallId(1);
const SERVER: ServerId = ServerId(1);
/// The checksum of the failed execution's reply, and its digest.
const FAILED: u32 = 7;
const OTHER: u32 = 8;

fn id(digest: u32) -> ExecutionId {
    ExecutionId {
        call: CALL,
        server: SERVER,
        digest,
    }
}

fn check() -> Failure {
    Failure {
        class: "assertion_failed".to_owned(),
        ..Failure::default()
    }
}

/// Whether an execution with a failed check and this `ending` counts after the `later` observations.
fn counts(ending: Ending, later: impl IntoIterator<Item = Observation>) -> bool {
    let started = Observation::Started {
        call: CALL,
        server: SERVER,
    };
    let finished = Observation::Finished(Box::new(Finished {
        id: id(FAILED),
        reply: FAILED,
        ending,
        has_written: false,
        changes: Vec::new(),
        state: None,
        agenda: Default::default(),
        failed_check: Some(check()),
    }));
    let mut story = Story::default();
    for observation in [started, finished].into_iter().chain(later) {
        story.observe(Actor::DIRECTOR, Some(HostId(0)), observation, Time::ZERO);
    }
    story.failed.is_some()
}

fn confirmations(checksum: u32) -> [Observation; 3] {
    let (server, call, reply) = (SERVER, CALL, checksum);
    [
        Observation::Committed(id(checksum)),
        Observation::Received { call, reply },
        Observation::Replied { server, reply },
    ]
}

#[test]
fn check_of_a_deposed_leader_does_not_count() {
    assert!(!counts(Ending::Raised(check()), []));
    assert!(!counts(Ending::Raised(check()), confirmations(OTHER)));
}

#[test]
fn commit_or_reply_confirms_a_check() {
    for confirmation in confirmations(FAILED) {
        assert!(counts(Ending::Raised(check()), [confirmation]));
    }
}

/// Any other call may have the same ordinary reply.
#[test]
fn check_that_the_method_caught_is_confirmed_only_through_its_own_call() {
    let confirm = |it| counts(Ending::Returned(None), [it]);
    assert_eq!(confirmations(FAILED).map(confirm), [true, true, false]);
}
