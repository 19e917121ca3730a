//! Model-checks three replicas up to a limit on the number of states. Agreement, dependence,
//! promises and exactly-once execution must hold in every state.

use cmsl_laboratory::exhaustive::{Bounds, SearchResult, search};

const BOUNDS: Bounds = Bounds {
    ballots: 2,
    requests: 2,
    restarts: 0,
    states: 1_000_000,
};

fn hold(states: usize) -> SearchResult {
    let searched = search(Bounds { states, ..BOUNDS });
    println!("{searched:?}");
    assert_eq!(searched.violation, None);
    assert!(searched.exhausted || searched.states >= states);
    searched
}

#[test]
fn thirty_thousand_states_have_no_violation() {
    assert!(!hold(30_000).reached.is_empty());
}

#[test]
#[ignore = "takes long"]
fn a_million_states_have_no_violation() {
    let all = [
        "a command is issued by two devices",
        "the second command is proposed again",
        "a device leads after another",
    ];
    let reached = hold(BOUNDS.states).reached;
    assert_eq!(reached, all, "the search missed a coverage condition");
}
