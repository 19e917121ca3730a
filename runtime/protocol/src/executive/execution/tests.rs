//! Tests of when the leader executes requests and when it refuses them.
//!
//! The *window* limits the number and total size of the leader's uncommitted proposals.

use super::*;
use crate::executive::harness::{
    self, Harness, bytes, command, id, proposals, read, refused, reply, ticket, up_to,
};
use crate::executive::{Command, CommandId, Message};
use crate::{Input, LogIndex, Protocol, ReplicaId};
use std::sync::Arc;
use std::time::Duration;

fn asks(bench: &mut Harness, id: RequestId, call: &str) -> Vec<Output> {
    let call = bytes(call);
    bench.step(Input::Request(Request {
        id,
        acknowledged: 0,
        call,
    }))
}

fn executed(bench: &mut Harness, asked: &[Output], delta: usize, reply: usize) -> Vec<Output> {
    let execution = Execution {
        delta: Bytes::from(vec![1; delta]),
        reply: Bytes::from(vec![2; reply]),
        verdict: Verdict::Completed,
    };
    let ticket = ticket(asked);
    bench.step(Input::Executed { ticket, execution })
}

/// Returns the sequence numbers of the requests in each proposed command.
fn proposed(out: &[Output]) -> Vec<Vec<u64>> {
    let sequences = |command: Arc<Command>| {
        let entries = command.entries.iter();
        entries.map(|entry| entry.id.sequence).collect()
    };
    proposals(out).into_iter().map(sequences).collect()
}

/// Returns the sequence numbers of the requests to be executed.
fn executes(out: &[Output]) -> Vec<u64> {
    let ids = harness::executes(out).into_iter();
    ids.map(|id| id.sequence).collect()
}

/// Delivers an event and returns the requested wake-up time.
fn wake(bench: &mut Harness, input: Input<'_>) -> Time {
    let mut out = Vec::new();
    bench.replica.step(input, bench.now, &mut out);
    let mut wakes = out.iter().filter_map(|output| match output {
        Output::Wake { at } => Some(*at),
        _ => None,
    });
    wakes.next_back().unwrap()
}

#[test]
fn oversized_call_or_result_is_refused() {
    let mut bench = Harness::leading();
    bench.replica.config.settings.command_bytes_max = 10;
    let why = Refusal::TooLarge;
    for id in [id(1), read(1)] {
        let out = asks(&mut bench, id, "eleven bytes"[..11].as_ref());
        assert_eq!(out, [refused(id, why)]);
    }
    let ten = "ten bytes!";
    let asked = asks(&mut bench, id(1), ten);
    let out = executed(&mut bench, &asked, 20, 21);
    assert_eq!(out, [Output::Undo, refused(id(1), why)]);
    let asked = asks(&mut bench, id(1), ten);
    let out = executed(&mut bench, &asked, 20, 20);
    assert_eq!(proposed(&out), [[1]]);
    let asked = asks(&mut bench, read(1), ten);
    let out = executed(&mut bench, &asked, 0, 41);
    assert_eq!(out, [refused(read(1), why)]);
    let asked = asks(&mut bench, read(2), ten);
    assert_eq!(executed(&mut bench, &asked, 0, 40), []);
}

#[test]
fn queue_length_is_limited() {
    let mut bench = Harness::leading();
    bench.replica.config.settings.waiting_max = 2;
    let busy = Refusal::Busy;
    for sequence in 1..=3 {
        let out = bench.ask(id(sequence));
        assert_eq!(executes(&out), if sequence == 1 { vec![1] } else { vec![] });
    }
    assert_eq!(bench.replica.status().waiting, 2);
    assert_eq!(bench.ask(id(4)), [refused(id(4), busy)]);
    // A retry of a queued request is accepted.
    assert_eq!(bench.ask(id(3)), []);
    assert_eq!(bench.replica.status().waiting, 2);
}

#[test]
fn queue_size_in_bytes_is_limited() {
    for ask in [id as fn(u64) -> RequestId, read] {
        let mut bench = Harness::leading();
        bench.replica.config.settings.waiting_bytes_max = 10;
        let mut is_refused = |sequence, call| {
            let busy = refused(ask(sequence), Refusal::Busy);
            asks(&mut bench, ask(sequence), call).contains(&busy)
        };
        // The first request runs immediately and is not queued.
        assert!(!is_refused(1, "ten bytes!"));
        assert!(!is_refused(2, "seven b"));
        assert!(is_refused(3, "four"));
        assert!(!is_refused(3, "tri"));
    }
}

#[test]
fn full_queue_evicts_stuck_requests() {
    let mut bench = Harness::leading();
    bench.replica.config.settings.waiting_max = 2;
    for sequence in [3, 4] {
        assert_eq!(bench.ask(id(sequence)), []);
    }
    let busy = |sequence| refused(id(sequence), Refusal::Busy);
    let out = bench.ask(id(1));
    assert_eq!(out[..2], [busy(3), busy(4)]);
    assert_eq!(executes(&out), [1]);
}

#[test]
fn queue_limit_also_applies_to_reads() {
    let mut bench = Harness::leading();
    bench.replica.config.settings.waiting_max = 2;
    for number in 1..=2 {
        bench.ask(read(number));
    }
    let busy = Refusal::Busy;
    assert_eq!(bench.ask(read(3)), [refused(read(3), busy)]);
}

/// A retry waits for the original request, and an early request waits for its predecessors.
#[test]
fn each_request_is_executed_once_and_in_order() {
    let mut bench = Harness::leading();
    let first = bench.ask(id(1));
    assert_eq!(bench.ask(id(1)), []);
    assert_eq!(bench.ask(id(3)), []);
    let out = bench.executed(&first, "change", Verdict::Completed);
    assert_eq!(proposed(&out), [[1]]);
    assert_eq!(executes(&out), [] as [u64; 0]);
    assert_eq!(bench.ask(id(1)), []);
    let asked = bench.ask(id(2));
    assert_eq!(executes(&asked), [2]);
    // A result with the ticket of an earlier execution is ignored.
    assert_eq!(bench.executed(&first, "change", Verdict::Completed), []);
    let out = bench.executed(&asked, "change", Verdict::Completed);
    assert_eq!(executes(&out), [3]);
}

#[test]
fn committed_step_resumes_only_a_waiting_execution() {
    let mut bench = Harness::leading();
    bench.ask(id(1));
    for sequence in 1..=2 {
        assert_eq!(bench.replica.executor.step_is_committed(id(sequence)), None);
    }
}

/// A follower answers from its session table and redirects all other requests.
#[test]
fn follower_executes_nothing() {
    let mut bench = Harness::new(3);
    let nobody = Refusal::Redirect { hint: None };
    for sequence in [1, 2] {
        assert_eq!(bench.ask(id(sequence)), [refused(id(sequence), nobody)]);
    }
    assert_eq!(bench.replica.status().waiting, 0);
    let mut command = Command::clone(&command(1));
    command.entries.push(Entry {
        id: id(1),
        acknowledged: 0,
        what: EntryKind::Done {
            reply: bytes("answer"),
            delta: bytes("change"),
        },
    });
    let (commands, frontier) = (vec![Arc::new(command)], up_to(1));
    bench.deliver(1, &Message::Commands { commands, frontier });
    assert_eq!(bench.ask(id(1)), [reply(id(1), "answer")]);
    assert_eq!(bench.ask(id(2)), [refused(id(2), nobody)]);
}

/// The execution in progress is cancelled, all uncommitted executions are rolled back, and the
/// clients are redirected.
#[test]
fn deposed_leader_cancels_and_rolls_back() {
    let mut bench = Harness::leading();
    bench.replica.config.window = 1;
    let asked = bench.ask(id(1));
    bench.executed(&asked, "change", Verdict::Completed);
    bench.replica.config.window = 2;
    let ticket = ticket(&bench.ask(id(2)));
    bench.ask(id(3));
    let ballot = bench.ballot().above(ReplicaId(2));
    let first = LogIndex(1);
    let out = bench.deliver(2, &Message::NextBallot { ballot, first });
    assert!(out.contains(&Output::Cancel { ticket }));
    let undone = out.iter().filter(|output| **output == Output::Undo);
    assert_eq!(undone.count(), 2);
    let refused = out.iter().filter_map(|output| match output {
        Output::Refused { id, .. } => Some(id.sequence),
        _ => None,
    });
    assert_eq!(refused.collect::<Vec<_>>(), [1, 2, 3]);
}

/// Finished executions wait at most `batch_delay` for the one in progress.
#[test]
fn slow_execution_does_not_delay_finished_ones() {
    let mut bench = Harness::leading();
    let asked = bench.ask(id(1));
    bench.ask(id(2));
    let delay = bench.replica.config.batch_delay;
    let execution = Execution {
        delta: bytes("change"),
        reply: bytes("answer"),
        verdict: Verdict::Completed,
    };
    let ticket = ticket(&asked);
    let at = wake(&mut bench, Input::Executed { ticket, execution });
    assert_eq!(at, bench.now + delay);
    bench.now = bench.now + delay - Duration::from_nanos(1);
    assert_eq!(proposed(&bench.step(Input::Tick)), [] as [[u64; 1]; 0]);
    bench.now = bench.now + Duration::from_nanos(1);
    assert_eq!(proposed(&bench.step(Input::Tick)), [[1]]);
    assert_eq!(bench.step(Input::Tick), []);
}

/// Other requests have `group_delay` in which to satisfy a failed precondition.
#[test]
fn failed_precondition_is_final_after_group_delay() {
    let mut bench = Harness::leading();
    let asked = bench.ask(id(1));
    let failed = Verdict::PreconditionFailed;
    assert_eq!(bench.executed(&asked, "", failed), [Output::Undo]);
    let delay = bench.replica.config.group_delay;
    assert_eq!(wake(&mut bench, Input::Tick), bench.now + delay);
    bench.now = bench.now + delay - Duration::from_nanos(1);
    assert_eq!(bench.step(Input::Tick), []);
    bench.now = bench.now + Duration::from_nanos(1);
    let asked = bench.step(Input::Tick);
    assert_eq!(executes(&asked), [1]);
    let out = bench.executed(&asked, "", failed);
    assert_eq!(proposed(&out), [[1]]);
}

/// Work that is blocked by a read resumes when the read finishes, not before.
#[test]
fn executing_read_suspends_deadlines() {
    let mut bench = Harness::leading();
    let asked = bench.ask(id(1));
    bench.executed(&asked, "", Verdict::PreconditionFailed);
    let due = bench.now + bench.replica.config.group_delay;
    let request = Request {
        id: read(1),
        acknowledged: 0,
        call: bytes("call"),
    };
    let at = wake(&mut bench, Input::Request(request));
    assert!(at > due);
}

#[test]
fn batch_is_closed_at_count_or_size_limit() {
    type Limit = fn(&mut Config);
    let limits: [(Limit, &[&[u64]]); 3] = [
        (|_| (), &[&[1, 2, 3, 4, 5]]),
        (
            |config| config.settings.batch_max = 2,
            &[&[1, 2], &[3, 4], &[5]],
        ),
        // An execution counts as 64 bytes plus the 12 bytes of its delta ("change") and reply
        // ("answer").
        (
            |config| config.settings.command_bytes_max = 2 * (64 + 12),
            &[&[1, 2], &[3, 4], &[5]],
        ),
    ];
    for (limit, expected) in limits {
        let mut bench = Harness::leading();
        limit(&mut bench.replica.config);
        let mut asked = bench.ask(id(1));
        for sequence in 2..=5 {
            bench.ask(id(sequence));
        }
        let mut commands = Vec::new();
        while !executes(&asked).is_empty() {
            asked = bench.executed(&asked, "change", Verdict::Completed);
            commands.extend(proposed(&asked));
        }
        bench.now = bench.now + bench.replica.config.batch_delay;
        commands.extend(proposed(&bench.step(Input::Tick)));
        assert_eq!(commands, expected);
    }
}

fn first_is_voted(bench: &mut Harness) -> Vec<Output> {
    let (ballot, log_index) = (bench.ballot(), LogIndex(1));
    let id = CommandId { ballot, log_index };
    bench.deliver(1, &Message::Voted { ballot, id })
}

#[test]
fn results_are_gathered_until_the_previous_proposal_commits_or_is_late() {
    for is_late in [false, true] {
        let mut bench = Harness::leading();
        let commands = (1..=4).flat_map(|sequence| {
            let asked = bench.ask(id(sequence));
            proposed(&bench.executed(&asked, "change", Verdict::Completed))
        });
        assert_eq!(Vec::from_iter(commands), [[1]]);
        let out = if is_late {
            bench.now = bench.now + bench.replica.config.batch_delay;
            bench.step(Input::Tick)
        } else {
            first_is_voted(&mut bench)
        };
        assert_eq!(proposed(&out), [[2, 3, 4]]);
    }
}

/// While the window is full, nothing is proposed and requests stay queued.
#[test]
fn full_window_blocks_execution() {
    for by_bytes in [false, true] {
        let mut bench = Harness::leading();
        bench.replica.config.settings.batch_max = 1;
        if by_bytes {
            // A command counts as 64 bytes plus its execution.
            bench.replica.config.window_bytes = 2 * (64 + 64 + 12);
        } else {
            bench.replica.config.window = 2;
        }
        for sequence in 1..=2 {
            let asked = bench.ask(id(sequence));
            let out = bench.executed(&asked, "change", Verdict::Completed);
            assert_eq!(proposed(&out), [[sequence]]);
        }
        assert_eq!(bench.ask(id(3)), []);
        assert_eq!(executes(&first_is_voted(&mut bench)), [3]);
    }
}

#[test]
#[should_panic(expected = "there is an execution to roll back")]
fn rollback_without_an_execution_panics() {
    let mut bench = Harness::leading();
    let asked = bench.ask(id(1));
    bench.replica.executor.ahead = 0;
    bench.executed(&asked, "", Verdict::PreconditionFailed);
}
