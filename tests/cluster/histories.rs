//! Tests that the history checker detects planted violations.

use crate::history::{Asked, History, Operation};
use std::time::{Duration, Instant};

/// Returns an operation that starts at millisecond `from`. `told` holds the millisecond of the
/// reply and the length that it returned.
fn operation(asked: Asked, from: u64, told: Option<(u64, u64)>) -> Operation {
    let origin = *ORIGIN.get_or_init(Instant::now);
    let at = |ms| origin + Duration::from_millis(ms);
    Operation {
        asked,
        begun: at(from),
        told: told.map(|(to, length)| (at(to), length)),
    }
}

static ORIGIN: std::sync::OnceLock<Instant> = std::sync::OnceLock::new();

/// A valid history: three appends, the second unanswered, and a count concurrent with the last.
fn good() -> History {
    History(vec![
        operation(Asked::Append(7), 0, Some((2, 1))),
        operation(Asked::Append(8), 1, None),
        operation(Asked::Count, 5, Some((9, 2))),
        operation(Asked::Append(9), 6, Some((8, 3))),
    ])
}

fn judged(history: &History, ledger: &[u64]) -> String {
    history.check(ledger).err().unwrap_or_default()
}

#[test]
fn a_linearizable_history_is_accepted() {
    assert_eq!(judged(&good(), &[7, 8, 9]), "");
    assert_eq!(good().answered(), 3);
}

#[test]
fn lost_duplicated_and_reordered_appends_are_detected() {
    assert!(judged(&good(), &[7, 8]).contains("9 was acknowledged at 3 but is missing"));
    assert!(judged(&good(), &[7, 8, 9, 7]).contains("7 was appended twice"));
    assert!(judged(&good(), &[8, 7, 9]).contains("acknowledged at 1 but is at 2"));
    assert!(judged(&good(), &[7, 8, 9, 10]).contains("4 numbers, but clients appended 3"));
}

#[test]
fn stale_and_premature_counts_are_detected() {
    let mut history = good();
    history.0.push(operation(Asked::Count, 10, Some((11, 2))));
    assert!(judged(&history, &[7, 8, 9]).contains("is ordered before it"));
    let mut history = good();
    history.0.push(operation(Asked::Count, 3, Some((4, 3))));
    assert!(judged(&history, &[7, 8, 9]).contains("is ordered before it"));
    let mut history = good();
    history.0.push(operation(Asked::Count, 3, Some((4, 4))));
    assert!(judged(&history, &[7, 8, 9]).contains("a count returned 4"));
}
