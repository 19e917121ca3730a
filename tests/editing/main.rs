//! Tests that an edited program finds its stored attributes by name, or refuses the data.

mod examples;

use cmsl_tests::editing::judge;

/// Minimum number of program pairs that must be compared.
const PAIRS_MIN: usize = 500;

#[test]
#[ignore = "takes long"]
fn random_programs_find_their_data_after_random_edits() {
    let judged = judge("edited-programs", 0..3);
    assert!(judged.report.is_empty(), "{}", judged.report);
    assert!(
        judged.pairs >= PAIRS_MIN,
        "only {} pairs were compared",
        judged.pairs
    );
}
