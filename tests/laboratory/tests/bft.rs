//! Runs `protocol bft` against the adversary.

use cmsl_laboratory::bft::run;
use std::ops::Range;

fn assert_withstands(seeds: Range<u64>) {
    let runs: Vec<_> = seeds
        .map(|seed| run(seed).unwrap_or_else(|why| panic!("{why}")))
        .collect();
    let eventful = runs.iter().filter(|run| run.entries > 1 && run.view > 1);
    assert!(
        eventful.count() > runs.len() / 10,
        "too few runs commit entries and change views"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn correct_replicas_agree_and_recover() {
    assert_withstands(0..30);
}

#[test]
#[ignore = "takes long"]
fn correct_replicas_agree_and_recover_for_many_seeds() {
    assert_withstands(30..1500);
}
