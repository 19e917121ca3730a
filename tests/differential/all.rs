//! Differential testing of the compiler against a reference interpreter. The two share only the
//! parser.
//!
//! [`generator`] writes random programs, [`interpreter`] computes their expected output,
//! [`compare`] builds and runs them, and [`shrink`] minimises a program whose output differs.

pub mod compare;
pub mod generator;
pub mod interpreter;
pub mod shrink;

use compare::{Subject, differences};
use std::fmt::Write as _;
use std::ops::Range;

/// Results for a range of seeds.
pub struct Judged {
    /// Number of programs that were run and compared.
    pub compared: usize,
    /// For each skipped program, the reason why it was skipped.
    pub passed_over: Vec<String>,
    /// Number of programs whose behaviour differs from the interpreter's.
    pub differences: usize,
    /// Description of the differences, with a command that shrinks the first one. Empty if there
    /// are none.
    pub report: String,
}

/// Compares the programs generated from `seeds`. If `shrinks` is set, also minimises the first
/// program that differs, which is slow.
#[must_use]
pub fn judge(krate: &str, seeds: Range<u64>, shrinks: bool) -> Judged {
    let mut subjects = Vec::new();
    let mut passed_over = Vec::new();
    for seed in seeds {
        match Subject::of_seed(seed) {
            Ok(subject) => subjects.push(subject),
            Err(why) => passed_over.push(format!("seed {seed}: {why}")),
        }
    }
    let compared = subjects.len();
    let mut found = differences(krate, subjects);
    let mut report = String::new();
    let count = found.len();
    for one in &found {
        let _ = writeln!(report, "{}: {}", one.name, one.report);
    }
    if count > 0 {
        let first = found.swap_remove(0);
        let seed = first.name.trim_start_matches("seed_").to_owned();
        if shrinks {
            let small = shrink::shrink(first);
            let _ = writeln!(
                report,
                "smallest failing program:\n{}\n{}",
                small.text, small.report
            );
        }
        let again = "cargo run -p cmsl-tests --bin differential --";
        let _ = writeln!(report, "to shrink it, run: {again} --from {seed} --shrink");
    }
    Judged {
        compared,
        passed_over,
        differences: count,
        report,
    }
}
