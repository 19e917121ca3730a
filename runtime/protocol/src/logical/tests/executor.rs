//! Tests of duplicate requests, recorded values and diverging results.
//!
//! A *legacy* batch is one that release 0.2.0 stamped. A *build* is a fingerprint of the behaviour
//! of the server's methods.

use super::{at, stamp};
use crate::logical::executor::Executor;
use crate::logical::hashes::Hashes;
use crate::logical::snapshot::Executed;
use crate::logical::{Batch, Mark, RecordedValue, Rules};
use crate::{
    Bytes, Decline, Execute, Execution, LogIndex, Mode, Output, Refusal, ReplicaId, Request,
    RequestId, Settings, Step, Ticket, Verdict,
};
use std::sync::Arc;

const BUILD: u64 = 7;

fn id(sequence: u64) -> RequestId {
    RequestId {
        session: 9,
        sequence,
    }
}

fn step(index: u8, value: u8) -> Step {
    Step {
        session: 3,
        calls: vec![(4, 1)],
        recorded_values: [index, value].into(),
    }
}

/// Delivers a batch with these requests and, optionally, a recorded value for the first execution.
fn deliver(executor: &mut Executor, sequences: &[u64], step: Option<Step>) -> Vec<Output> {
    let recorded_value = step.map(|step| RecordedValue {
        execution: (LogIndex(1), 0),
        step,
    });
    deliver_as(executor, Rules::FIRST_VERSION, sequences, recorded_value)
}

/// Delivers a batch. A legacy batch gets a build that differs from the replica's.
fn deliver_as(
    executor: &mut Executor,
    rules: Rules,
    sequences: &[u64],
    recorded_value: Option<RecordedValue>,
) -> Vec<Output> {
    let batch = batch(executor, rules, sequences, recorded_value);
    deliver_batch(executor, batch)
}

fn batch(
    executor: &Executor,
    rules: Rules,
    sequences: &[u64],
    recorded_value: Option<RecordedValue>,
) -> Batch {
    let request = |sequence: &u64| Request {
        id: id(*sequence),
        acknowledged: 0,
        call: Bytes::default(),
    };
    Batch {
        stamp: stamp(executor.delivered().0 + 1, 1),
        build: BUILD + u64::from(rules == Rules::Legacy),
        rules,
        now: at(40),
        seed: 1,
        requests: sequences.iter().map(request).collect(),
        recorded_value,
        declines: Vec::new(),
    }
}

fn deliver_batch(executor: &mut Executor, batch: Batch) -> Vec<Output> {
    let mut out = Vec::new();
    executor.deliver(&Arc::new(batch), &mut out);
    executor.run(|_| true, false, &mut out);
    out
}

fn end_first(executor: &mut Executor) -> Vec<Output> {
    let limits = Settings::default();
    let execution = Execution {
        delta: [1].into(),
        reply: [2].into(),
        verdict: Verdict::Completed,
    };
    let mut out = Vec::new();
    executor.end(Ticket(1), execution, &limits, &mut out);
    executor.run(|_| true, false, &mut out);
    out
}

#[test]
fn duplicate_and_out_of_order_requests_are_not_executed() {
    let mut executor = Executor::new(BUILD, Executed::default());
    executor.waiting.extend([id(1), id(3)]);
    let [
        Output::Execute(Execute {
            stamped: Some(stamped),
            ..
        }),
    ] = deliver(&mut executor, &[1, 1, 3], None)[..]
    else {
        panic!("expected exactly one execution to start");
    };
    assert_eq!((stamped.now, stamped.replica_id), (at(40), ReplicaId(1)));
    let expected = [
        Output::DiscardUndo,
        Output::Reply {
            id: id(1),
            reply: [2].into(),
        },
        Output::Refused {
            id: id(3),
            why: Refusal::Busy,
        },
        Output::Committed {
            log_index: LogIndex(1),
        },
    ];
    assert_eq!(end_first(&mut executor), expected);
}

#[test]
fn first_ordered_recorded_value_wins_and_its_calls_keep_their_numbers() {
    let mut executor = Executor::new(BUILD, Executed::default());
    deliver(&mut executor, &[1], None);
    executor.recorded_value(Ticket(1), step(0, 10), &mut Vec::new());
    assert_eq!(executor.local_value.as_ref().unwrap().step, step(0, 10));
    let counts = Output::ValueRecorded {
        ticket: Ticket(1),
        step: step(0, 20),
    };
    assert_eq!(deliver(&mut executor, &[], Some(step(0, 20))), [counts]);
    assert_eq!(deliver(&mut executor, &[], Some(step(0, 10))), []);
    executor.recorded_value(Ticket(1), step(0, 30), &mut Vec::new());
    assert_eq!(executor.local_value, None);
    end_first(&mut executor);
    assert_eq!(
        *executor.executed.journal.tell(id(2)).unwrap().last,
        [(4, 1)].into()
    );
}

/// Delivers a decline that is valid while the first execution waits for its first value.
fn decline(executor: &mut Executor, sequence: u64) -> Vec<Output> {
    let mut batch = batch(executor, Rules::Version(4), &[], None);
    batch.declines.push(Decline {
        execution: (LogIndex(1), 0),
        value: 0,
        id: id(sequence),
        reply: [5].into(),
    });
    deliver_batch(executor, batch)
}

fn executed(outputs: &[Output]) -> Option<RequestId> {
    outputs.iter().find_map(|output| match output {
        Output::Execute(execute) => Some(execute.id),
        _ => None,
    })
}

#[test]
fn request_that_is_declined_before_the_awaited_value_never_runs() {
    let mut executor = Executor::new(BUILD, Executed::default());
    deliver(&mut executor, &[1, 2, 3], None);
    let (id, reply) = (id(2), Bytes::from([5]));
    assert_eq!(decline(&mut executor, 2), [Output::Reply { id, reply }]);
    assert_eq!(decline(&mut executor, 2), []);
    assert_eq!(executor.executed, Executed::default());
    deliver(&mut executor, &[], Some(step(0, 10)));
    assert_eq!(executed(&end_first(&mut executor)), Some(self::id(3)));
}

#[test]
fn decline_after_the_awaited_value_is_ignored_by_fast_and_slow_replicas() {
    for abandons in [false, true] {
        let mut slow = Executor::new(BUILD, Executed::default());
        deliver(&mut slow, &[1, 2], None);
        let mut fast = slow.clone();
        let value = if abandons {
            Step::default()
        } else {
            step(0, 10)
        };
        deliver(&mut slow, &[], Some(value));
        assert_eq!(decline(&mut slow, 2), []);
        assert_eq!(slow.declined.reply(id(2)), None);

        deliver(&mut fast, &[], Some(step(0, 10)));
        assert_eq!(executed(&end_first(&mut fast)), Some(id(2)));
        assert_eq!(decline(&mut fast, 2), []);
    }
}

#[test]
fn only_a_request_that_has_not_begun_can_be_declined() {
    let mut executor = Executor::new(BUILD, Executed::default());
    deliver(&mut executor, &[1, 2], None);
    end_first(&mut executor);
    let can_decline = |sequence, awaited| {
        let decline = executor.decline(id(sequence), Bytes::default(), awaited);
        decline.is_some()
    };
    assert_eq!(
        [1, 2, 3].map(|it| can_decline(it, (Ticket(2), 0))),
        [false, false, true]
    );
    assert!(!can_decline(3, (Ticket(1), 0)) && !can_decline(3, (Ticket(2), 1)));
}

#[test]
fn mark_advances_only_after_a_complete_command() {
    let mut executor = Executor::new(BUILD, Executed::default());
    deliver(&mut executor, &[1, 2], None);
    end_first(&mut executor);
    assert_eq!(executor.executed.mark, Mark::default());
}

#[test]
fn batch_of_another_build_is_not_executed() {
    let mut executor = Executor::new(BUILD + 1, Executed::default());
    assert_eq!(deliver(&mut executor, &[1], None), []);
}

#[test]
fn divergence_leaves_replica_in_doubt_until_majority_agrees() {
    let mark = |hash| Mark {
        number: LogIndex(1),
        hash,
    };
    let doubts =
        |hashes: &Hashes, members| hashes.is_in_doubt(ReplicaId(0), (0..members).map(ReplicaId));
    let mut hashes = Hashes::new(Mark::default());
    hashes.heard(ReplicaId(1), mark(6));
    assert!(!doubts(&hashes, 3));
    hashes.push(mark(5));
    assert!(doubts(&hashes, 3));
    hashes.heard(ReplicaId(2), mark(5));
    assert!(!doubts(&hashes, 3) && doubts(&hashes, 2));
}

/// Returns the mode of the execution that these outputs start.
fn begun(out: &[Output]) -> Option<Mode> {
    out.iter().find_map(|output| match output {
        Output::Execute(Execute { stamped, .. }) => Some(stamped.as_ref()?.mode),
        _ => None,
    })
}

fn takes_snapshot(out: &[Output]) -> bool {
    out.iter()
        .any(|output| matches!(output, Output::TakeSnapshot { .. }))
}

#[test]
fn snapshot_waits_until_legacy_replay_is_complete() {
    let mut executor = Executor::new(BUILD, Executed::default());
    assert_eq!(
        begun(&deliver_as(&mut executor, Rules::Legacy, &[1], None)),
        Some(Mode::Legacy)
    );
    let mut longer = executor.clone();
    assert!(takes_snapshot(&end_first(&mut executor)));
    deliver_as(&mut longer, Rules::Legacy, &[2], None);
    assert!(!takes_snapshot(&end_first(&mut longer)));
}

#[test]
fn extra_recorded_value_stops_legacy_replay() {
    let mut executor = Executor::new(BUILD, Executed::default());
    deliver_as(&mut executor, Rules::Legacy, &[1], None);
    let later = RecordedValue {
        execution: (LogIndex(2), 0),
        step: step(0, 1),
    };
    deliver_as(&mut executor, Rules::Legacy, &[2], None);
    deliver_as(&mut executor, Rules::Legacy, &[], Some(later));
    let mut out = Vec::new();
    executor.recorded_value(Ticket(1), step(0, 2), &mut out);
    executor.run(|_| true, false, &mut out);
    assert_eq!(out, [Output::Cancel { ticket: Ticket(1) }, Output::Undo]);
    assert_eq!(
        (executor.local_value.is_some(), executor.log_index()),
        (false, LogIndex(0))
    );
}

#[test]
fn abandoned_method_is_cancelled_and_then_skipped() {
    let mut executor = Executor::new(BUILD, Executed::default());
    assert_eq!(
        begun(&deliver(&mut executor, &[1], None)),
        Some(Mode::Foreign)
    );
    let abandonment = Some(RecordedValue::abandonment((LogIndex(1), 0)));
    let out = deliver_as(
        &mut executor,
        Rules::FIRST_VERSION,
        &[],
        abandonment.clone(),
    );
    assert_eq!(
        out[..2],
        [Output::Cancel { ticket: Ticket(1) }, Output::Undo]
    );
    assert_eq!(begun(&out), Some(Mode::Abandoned));
    // Every member stamps the abandonment, so duplicates must be ignored.
    assert_eq!(
        deliver_as(&mut executor, Rules::FIRST_VERSION, &[], abandonment),
        []
    );
}
