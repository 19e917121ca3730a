//! Shows that the audit finds each kind of violation.

use super::*;
use crate::mix::accounts::Class;
use crate::mix::books::Abandonment;
use crate::operator::SECOND;
use cmsl_runtime::identity::{Replication, ServerId};

/// Audits a coin that went from account 0 to account 1 and through a timer, after `edit`. Returns
/// the kind of the violation.
fn verdict(edit: impl FnOnce(&mut History, &mut Books)) -> String {
    let route = vec![Hop(Way::Call, 0), Hop(Way::Call, 1), Hop(Way::After, 0)];
    let entry = |position, hops: usize, outcome| Entry {
        position,
        coin: 1,
        route: encode(&route[hops..]),
        outcome,
    };
    let mut books = vec![
        vec![entry(0, 1, Outcome::Receipt(1, 0))],
        vec![entry(0, 2, Outcome::Done), entry(1, 3, Outcome::Done)],
    ];
    let attempt = Attempt {
        period: SECOND..SECOND * 2,
        outcome: Outcome::Receipt(1, 0),
        is_reply: true,
        message: String::new(),
    };
    let payment = Payment {
        route,
        request_id: Some(1),
        attempts: vec![attempt; 2],
    };
    let mut history = History::default();
    history.payments.insert(1, payment);
    edit(&mut history, &mut books);
    let account = Account {
        name: String::new(),
        server: ServerId(1),
        class: Class::Account,
        protocol: Replication::Executive,
    };
    let found = audit(&vec![account; 2], &"".parse().unwrap(), &history, &books);
    let found = found.err().unwrap_or_default();
    found.split(':').next().unwrap().to_owned()
}

#[test]
fn correct_books_pass() {
    assert_eq!(verdict(|_, _| {}), "");
}

#[test]
fn lost_and_invented_money_is_found() {
    assert_eq!(verdict(|_, it| it[1].clear()), "money");
    assert_eq!(verdict(|_, it| it[0][0].outcome = Outcome::Failed), "money");
}

#[test]
fn lost_and_repeated_timers_are_found() {
    assert_eq!(verdict(|_, it| it[1].truncate(1)), "timer");
    assert_eq!(verdict(|_, it| it[1].extend_from_within(1..)), "timer");
}

#[test]
fn result_of_another_call_is_found() {
    for wrong in [Outcome::Receipt(2, 0), Outcome::Receipt(1, 1)] {
        assert_eq!(verdict(|_, it| it[0][0].outcome = wrong), "result");
    }
}

#[test]
fn changed_answer_is_found() {
    let found = verdict(|history, _| {
        history.payments.get_mut(&1).unwrap().attempts[1].outcome = Outcome::Failed;
    });
    assert_eq!(found, "request id");
}

#[test]
fn torn_backup_is_found() {
    let found = verdict(|history, books| {
        history.restored = Some(SECOND..SECOND * 3);
        books[0].clear();
    });
    assert_eq!(found, "money");
}

#[test]
fn abandonment_explains_a_lost_timer_only_in_its_own_server() {
    for (account, expected) in [(0, "timer"), (1, "")] {
        let found = verdict(|history, books| {
            let period = SECOND..SECOND * 3;
            history.abandonments.push(Abandonment { account, period });
            books[1].truncate(1);
        });
        assert_eq!(found, expected);
    }
}
