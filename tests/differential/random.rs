//! Random programs do what the interpreter says, as local objects and as replicated servers.

use cmsl_tests::differential::judge;
use std::ops::Range;

/// So many are built at a time.
const AT_A_TIME: u64 = 150;

/// At least so many of a hundred must have been compared.
const COMPARED_MIN: usize = 90;

fn do_what_the_interpreter_says(seeds: Range<u64>) {
    let count = seeds.end - seeds.start;
    let mut compared = 0;
    let mut passed_over = Vec::new();
    // Tests run at the same time, so each has executables of its own.
    let name = format!("differential-programs-from-{}", seeds.start);
    for first in seeds.clone().step_by(AT_A_TIME as usize) {
        let end = seeds.end.min(first + AT_A_TIME);
        let judged = judge(&name, first..end, false);
        assert!(judged.report.is_empty(), "{}", judged.report);
        compared += judged.compared;
        passed_over.extend(judged.passed_over);
    }
    assert!(
        compared * 100 >= COMPARED_MIN * count as usize,
        "only {compared} were compared: {passed_over:?}"
    );
}

#[test]
fn random_programs_do_what_the_interpreter_says() {
    do_what_the_interpreter_says(0..12);
}

#[test]
#[ignore = "takes long"]
fn more_random_programs_do_what_the_interpreter_says() {
    do_what_the_interpreter_says(12..62);
}
