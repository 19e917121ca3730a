//! Tests that compiled random programs match the interpreter, both with local objects and with
//! replicated servers.

use cmsl_tests::differential::judge;
use std::ops::Range;

/// Number of programs built in one batch.
const BATCH_SIZE: u64 = 150;

/// Minimum percentage of programs that must be compared rather than skipped.
const COMPARED_MIN: usize = 90;

fn assert_match_interpreter(seeds: Range<u64>) {
    let count = seeds.end - seeds.start;
    let mut compared = 0;
    let mut passed_over = Vec::new();
    // Tests run in parallel, so each needs its own executables.
    let name = format!("differential-programs-from-{}", seeds.start);
    for first in seeds.clone().step_by(BATCH_SIZE as usize) {
        let end = seeds.end.min(first + BATCH_SIZE);
        let judged = judge(&name, first..end, false);
        assert!(judged.report.is_empty(), "{}", judged.report);
        compared += judged.compared;
        passed_over.extend(judged.passed_over);
    }
    assert!(
        compared * 100 >= COMPARED_MIN * count as usize,
        "only {compared} programs were compared; skipped: {passed_over:?}"
    );
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn random_programs_match_the_interpreter() {
    assert_match_interpreter(0..6);
}

#[test]
#[ignore = "takes long"]
fn more_random_programs_match_the_interpreter() {
    assert_match_interpreter(6..62);
}
