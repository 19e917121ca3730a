//! Each check accepts a correct history, and rejects the smallest wrong ones.

use super::{cells_are_linearizable, check, sequentially_consistent};
use crate::history::Call::{Append, Contents, Get, Put, ReadClock, Size, Stamp};
use crate::history::{Call, History, Operation, Outcome};
use crate::protocols::PROTOCOLS;
use cmsl_runtime::sim::Cluster;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

/// Returns an operation that begins at this second and takes half a second.
fn ended(second: u32, call: Call, outcome: Outcome) -> Operation {
    let is_unknown = matches!(outcome, Outcome::Unknown(_));
    Operation {
        client: 1,
        server: "journal".to_owned(),
        call,
        through: None,
        invoked: SECOND * second,
        returned: if is_unknown {
            Duration::MAX
        } else {
            SECOND * second + SECOND / 2
        },
        outcome,
    }
}

fn answered(second: u32, call: Call, values: &[i64]) -> Operation {
    ended(second, call, Outcome::Answered(values.to_vec()))
}

fn unknown(second: u32, id: i64) -> Operation {
    ended(second, Append(id), Outcome::Unknown(String::new()))
}

fn time(millis: u64) -> [i64; 1] {
    [(Cluster::BEGIN + Duration::from_millis(millis)).nanos()]
}

/// Returns the name of the guarantee that the history breaks.
fn verdict(history: History, operations: &[Operation]) -> String {
    let operations = operations.to_vec();
    let what = check(
        &History {
            operations,
            ..history
        },
        &PROTOCOLS[0],
    )
    .err();
    let what = what.map_or("correct".to_owned(), |violation| violation.what);
    what.split(':').next().unwrap_or_default().to_owned()
}

#[track_caller]
fn assert_verdict(expected: &str, operations: &[Operation]) {
    assert_eq!(verdict(History::default(), operations), expected);
}

#[test]
fn unknown_call_may_take_effect_late_or_never() {
    let (first, second) = (answered(2, Append(8), &[1]), answered(3, Size, &[1]));
    let listed = answered(4, Contents, &[8, 7]);
    assert_verdict(
        "correct",
        &[unknown(0, 6), unknown(1, 7), first, second, listed],
    );
}

#[test]
fn stale_read_and_reordered_appends_are_not_linearizable() {
    let first = answered(1, Append(7), &[2]);
    for later in [
        answered(2, Size, &[1]),
        answered(2, Append(8), &[1]),
        answered(2, Append(8), &[2]),
        answered(0, Size, &[2]),
    ] {
        assert_verdict("linearizability", &[first.clone(), later]);
    }
    let (seen, unseen) = (answered(1, Size, &[1]), answered(2, Size, &[0]));
    assert_verdict("linearizability", &[unknown(0, 7), seen, unseen]);
}

#[test]
fn repeated_lost_and_failed_calls_are_found() {
    assert_verdict(
        "exactly once",
        &[unknown(0, 7), answered(1, Contents, &[7, 7])],
    );
    assert_verdict("exactly once", &[answered(1, Contents, &[7])]);
    let settled = ended(0, Append(7), Outcome::Executed);
    assert_verdict("durability", &[settled, answered(1, Contents, &[])]);
    let failed = ended(0, Append(7), Outcome::Failed(String::new()));
    assert_verdict("server_failed", &[failed, answered(1, Contents, &[7])]);
}

#[test]
fn wrong_lengths_are_found_without_a_listing() {
    assert_verdict("exactly once", &[answered(0, Append(7), &[2])]);
    let failed = ended(0, Append(7), Outcome::Failed(String::new()));
    assert_verdict("exactly once", &[failed, answered(1, Size, &[1])]);
    let settled = ended(0, Append(7), Outcome::Executed);
    assert_verdict("linearizability", &[settled, answered(1, Size, &[0])]);
}

#[test]
fn existing_server_must_be_found() {
    let missed = ended(0, Size, Outcome::Failed("not found".to_owned()));
    assert_verdict("directory", &[missed]);
}

#[test]
fn restore_may_lose_only_the_calls_after_the_backup() {
    let restored = || History {
        restored: Some(SECOND * 2..SECOND * 4),
        ..History::default()
    };
    let history = |listed: &[i64]| {
        let (before, after) = (answered(1, Append(7), &[1]), answered(3, Append(8), &[2]));
        [before, after, answered(5, Contents, listed)]
    };
    assert_eq!(verdict(restored(), &history(&[7])), "correct");
    assert_eq!(verdict(restored(), &history(&[7, 8])), "correct");
    assert_eq!(verdict(restored(), &history(&[])), "durability");
    let mut with_gap = Vec::from(history(&[7, 9]));
    with_gap.push(answered(3, Append(9), &[3]));
    assert_eq!(verdict(restored(), &with_gap), "backup");
}

#[test]
fn time_follows_the_clock_and_goes_back_only_in_a_reset() {
    assert_verdict("time", &[answered(5, Stamp, &time(4_900))]);
    assert_verdict("time", &[answered(5, Stamp, &time(6_600))]);
    let back = [
        answered(5, ReadClock, &time(6_400)),
        answered(6, Stamp, &time(6_100)),
    ];
    assert_verdict("time", &back);
    let reset = History {
        clock_resets: Vec::from([SECOND * 5..SECOND * 6]),
        ..History::default()
    };
    assert_eq!(verdict(reset, &back), "correct");
}

#[test]
fn reads_any_lets_only_other_clients_see_an_old_state() {
    let of = |client, operation| Operation {
        client,
        ..operation
    };
    let is_correct = |later: &[Operation]| {
        let appends = [answered(0, Append(7), &[1]), answered(1, Append(8), &[2])];
        sequentially_consistent(&[&appends, later].concat()).is_ok()
    };
    assert!(is_correct(&[of(2, answered(2, Size, &[0]))]));
    assert!(is_correct(&[of(2, answered(2, Size, &[2, 1]))]));
    // A client misses its own change, or one that it has seen.
    assert!(!is_correct(&[answered(2, Size, &[2, 1])]));
    let backwards = [answered(2, Size, &[2, 1]), answered(3, Size, &[1])];
    assert!(!is_correct(&backwards.map(|it| of(2, it))));
    // A read after `refresh` is old.
    assert!(!is_correct(&[of(2, answered(2, Contents, &[7]))]));
    // A read has seen a change that was never committed.
    let undone = [of(2, answered(2, Size, &[3])), answered(3, Append(9), &[3])];
    assert!(!is_correct(&undone));
}

#[test]
fn cell_is_linearizable_only_if_no_value_returns() {
    let put = |second, value| answered(second, Put(3, value), &[]);
    let get = |second, value| answered(second, Get(3), &[value]);
    let in_doubt = || ended(1, Put(3, 7), Outcome::Unknown(String::new()));
    let failed = ended(1, Put(3, 7), Outcome::Failed(String::new()));
    let is_accepted = |operations: &[Operation]| cells_are_linearizable(operations).is_ok();

    assert!(is_accepted(&[get(0, -1), put(1, 7), get(1, -1), get(2, 7)]));
    assert!(is_accepted(&[in_doubt(), put(2, 8), get(3, 8), get(4, 7)]));
    assert!(is_accepted(&[put(1, 7), answered(2, Get(4), &[-1])]));
    assert!(!is_accepted(&[put(1, 7), get(2, -1)]));
    assert!(!is_accepted(&[put(1, 7), put(2, 8), get(3, 7)]));
    assert!(!is_accepted(&[in_doubt(), get(2, 7), get(3, -1)]));
    assert!(!is_accepted(&[in_doubt(), get(2, 7), put(3, 8), get(4, 7)]));
    assert!(!is_accepted(&[get(0, 7), put(1, 7)]));
    assert!(!is_accepted(&[failed, get(2, 7)]));
}

#[test]
fn times_of_different_servers_are_in_order_only_while_clocks_are_synchronised() {
    let other = Operation {
        server: "relay".to_owned(),
        ..answered(2, Stamp, &time(900))
    };
    let mut history = History {
        operations: vec![answered(1, Stamp, &time(1_000)), other],
        ..History::default()
    };
    assert!(super::time::is_ordered_across_servers(&history).is_ok());
    history.synchronised.push(SECOND..SECOND * 3);
    assert!(super::time::is_ordered_across_servers(&history).is_err());
}
