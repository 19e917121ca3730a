//! Tests of what the journal stores for methods that call other servers, and of when their calls
//! are sent.
//!
//! A *step* is the journal entry that precedes a method's calls, and a request is *open* from its
//! first step until its result. The *window* limits the number and total size of the leader's
//! uncommitted proposals.

use super::*;
use crate::executive::harness::{Harness, bytes, executes, id, messages, proposals, ticket};
use crate::executive::{CommandId, Message};
use crate::{Execute, Execution, Input, LogIndex, Protocol, Verdict};
use cmsl_base::sorted::SortedMap;
use cmsl_base::wire::Wire;
use std::sync::Arc;

fn step(session: u128, calls: &[(u64, u64)], recorded_values: &str) -> Step {
    Step {
        session,
        calls: calls.to_vec(),
        recorded_values: bytes(recorded_values),
    }
}

/// Returns the entry for a step of request `sequence`.
fn journals(sequence: u64, step: Step) -> Entry {
    Entry {
        id: id(sequence),
        acknowledged: 0,
        what: EntryKind::Journal {
            call: bytes("call"),
            step,
        },
    }
}

/// Returns the entry for the result of request `sequence`.
fn ends(sequence: u64) -> Entry {
    Entry {
        id: id(sequence),
        acknowledged: 0,
        what: EntryKind::Done {
            reply: bytes("answer"),
            delta: bytes("change"),
        },
    }
}

#[test]
fn open_request_excludes_other_executions() {
    let mut journal = Journal::default();
    assert!(journal.accepts(&ends(1)));
    let opens = journals(1, step(7, &[(2, 1)], "first"));
    assert!(journal.accepts_all(&[ends(3), opens.clone(), opens.clone(), ends(1), ends(2)]));
    assert!(!journal.accepts_all(&[opens.clone(), ends(2), ends(1)]));
    journal.enter(&opens);
    assert_eq!(journal.open().map(|open| open.id), Some(id(1)));
    assert!(journal.accepts(&ends(1)) && !journal.accepts(&ends(2)));
    journal.enter(&ends(2));
    assert!(journal.open().is_some());
    journal.enter(&ends(1));
    assert!(journal.open().is_none());
}

#[test]
fn finished_request_keeps_sequence_numbers_and_drops_recorded_values() {
    let mut journal = Journal::default();
    assert_eq!(journal.tell(id(1)), None);
    journal.enter(&journals(1, step(7, &[(2, 5), (3, 1)], "first")));
    journal.enter(&journals(1, step(7, &[(2, 4), (3, 2)], "second")));
    let told = journal.tell(id(1)).unwrap();
    assert_eq!(told.session, 7);
    assert_eq!(*told.last, SortedMap::from([(2, 5), (3, 2)]));
    assert_eq!(told.recorded_values, ["first", "second"].map(bytes));
    assert_eq!(
        journal.tell(id(2)).unwrap().recorded_values,
        [] as [Bytes; 0]
    );
    let written = Journal::from_bytes(&journal.to_bytes());
    assert_eq!(written.as_ref(), Ok(&journal));
    journal.enter(&ends(1));
    let told = journal.tell(id(2)).unwrap();
    assert_eq!(*told.last, SortedMap::from([(2, 5), (3, 2)]));
    assert_eq!(told.recorded_values, [] as [Bytes; 0]);
    // A new session restarts the sequence numbers.
    journal.enter(&journals(2, step(8, &[(3, 1)], "")));
    let told = journal.tell(id(2)).unwrap();
    assert_eq!((told.session, (*told.last).clone()), (8, [(3, 1)].into()));
}

#[test]
fn bytes_min_matches_empty_journal() {
    assert_eq!(Journal::default().to_bytes().len(), Journal::BYTES_MIN);
}

/// Delivers a peer's vote for the command at `log_index`.
fn voted(bench: &mut Harness, log_index: u64) -> Vec<Output> {
    let ballot = bench.ballot();
    let id = CommandId {
        ballot,
        log_index: LogIndex(log_index),
    };
    bench.deliver(1, &Message::Voted { ballot, id })
}

fn goes_on(out: &[Output]) -> bool {
    out.iter()
        .any(|output| matches!(output, Output::Journaled { .. }))
}

#[test]
fn calls_are_sent_once_their_step_and_earlier_executions_commit() {
    let mut bench = Harness::leading();
    let asked = bench.ask(id(1));
    bench.executed(&asked, "change", Verdict::Completed);
    let asked = bench.ask(id(2));
    bench.ask(id(3));
    let asked = bench.executed(&asked, "change", Verdict::Completed);
    let ticket = ticket(&asked);
    let journal = |recorded_values| Input::Journal {
        ticket,
        step: step(7, &[(2, 1)], recorded_values),
    };
    let out = bench.step(journal("first"));
    assert!(!goes_on(&out));
    let [command] = &proposals(&out)[..] else {
        panic!("expected exactly one proposal");
    };
    let sequences: Vec<u64> = command
        .entries
        .iter()
        .map(|entry| entry.id.sequence)
        .collect();
    assert_eq!(sequences, [2, 3]);
    assert!(!goes_on(&voted(&mut bench, 1)));
    let out = voted(&mut bench, 2);
    assert!(out.contains(&Output::Journaled { ticket }));
    // Later steps omit the request's call.
    let out = bench.step(journal("second"));
    let [command] = &proposals(&out)[..] else {
        panic!("expected exactly one proposal");
    };
    let EntryKind::Journal { call, step } = &command.entries[0].what else {
        panic!("{command:?}");
    };
    assert_eq!(
        (call, &step.recorded_values),
        (&bytes(""), &bytes("second"))
    );
    assert!(voted(&mut bench, 3).contains(&Output::Journaled { ticket }));
}

#[test]
fn step_of_finished_execution_is_cancelled() {
    let mut bench = Harness::leading();
    let asked = bench.ask(id(1));
    let ticket = ticket(&asked);
    bench.executed(&asked, "change", Verdict::Completed);
    let step = step(7, &[], "");
    let told = bench.step(Input::Journal { ticket, step });
    assert_eq!(told, [Output::Cancel { ticket }]);
}

/// While the window is full, a step waits, and so do its calls.
#[test]
fn step_waits_for_room_in_the_window() {
    let mut bench = Harness::leading();
    bench.replica.config.window = 1;
    let first = bench.ask(id(1));
    bench.executed(&first, "change", Verdict::Completed);
    assert_eq!(executes(&bench.ask(id(2))), []);
    bench.replica.config.window = 2;
    let asked = bench.ask(id(3));
    let ticket = ticket(&asked);
    bench.replica.config.window = 1;
    let step = step(7, &[(2, 1)], "");
    let out = bench.step(Input::Journal { ticket, step });
    assert_eq!(messages(out, |_| true), []);
    let out = voted(&mut bench, 1);
    assert_eq!(proposals(&out).len(), 1);
}

/// A new leader executes the open request first, once its steps are committed, and replays its
/// recorded values.
#[test]
fn an_open_request_is_executed_before_all_others() {
    let mut bench = Harness::trying(3);
    let mut command = Command::clone(&crate::executive::harness::command(1));
    command.entries = vec![journals(1, step(7, &[(2, 1)], "first"))];
    let log_index = command.log_index();
    let precedent_ballot = command.id.ballot;
    let vote = crate::executive::Vote {
        ballot: precedent_ballot,
        command: Arc::new(command.clone()),
    };
    let ballot = bench.ballot();
    bench.deliver(
        1,
        &Message::BallotInfo {
            ballot,
            committed: Vec::new(),
            votes: vec![vote],
            frontier: crate::executive::harness::frontier(),
        },
    );
    assert_eq!(bench.ask(id(2)), []);
    assert_eq!(bench.ask(id(1)), []);
    let id_ = command.id;
    let out = bench.deliver(1, &Message::Voted { ballot, id: id_ });
    assert_eq!(bench.replica.last_committed(), log_index);
    assert_eq!(executes(&out), [id(1)]);
    let told = out.iter().find_map(|output| match output {
        Output::Execute(Execute { journaled, .. }) => journaled.clone(),
        _ => None,
    });
    let journaled = told.unwrap();
    assert_eq!(journaled.recorded_values, [bytes("first")]);
    // The request is neither retried for a failed precondition nor refused for its size, because
    // its calls have been sent.
    let ticket = ticket(&out);
    let execution = Execution {
        delta: Bytes::from(vec![0; bench.replica.config.settings.answer_bytes_max()]),
        reply: bytes("answer"),
        verdict: Verdict::PreconditionFailed,
    };
    let out = bench.step(Input::Executed { ticket, execution });
    assert_eq!(proposals(&out).len(), 1);
    // The other requests run next, and the formerly open request is not among them.
    assert_eq!(bench.replica.status().waiting, 1);
    let out = voted(&mut bench, 2);
    assert_eq!(executes(&out), [id(2)]);
}
