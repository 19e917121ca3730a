//! Command-line driver for long runs of the editing test.
//!
//! `cargo run -p cmsl-tests --bin editing -- --seeds 30` compares about 5,000 pairs of a program
//! and an edited version. `--from 17` sets the first seed.

use cmsl_tests::editing::judge;
use cmsl_tests::same_command;
use std::process::ExitCode;

/// Number of seeds whose programs are built in one batch.
const BATCH_SIZE: u64 = 3;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().collect();
    let number = |name: &str| -> Option<u64> {
        let at = words.iter().position(|word| word == name)?;
        words.get(at + 1)?.parse().ok()
    };
    same_command();
    let mut from = number("--from").unwrap_or(0);
    let end = from + number("--seeds").unwrap_or(1);
    let mut verdict = ExitCode::SUCCESS;
    while from < end {
        let to = end.min(from + BATCH_SIZE);
        let judged = judge("editing-campaign", from..to);
        println!(
            "seeds {from} to {}: {} pairs, of which {} must be refused",
            to - 1,
            judged.pairs,
            judged.refused
        );
        if !judged.report.is_empty() {
            println!("{}", judged.report);
            verdict = ExitCode::FAILURE;
        }
        from = to;
    }
    verdict
}
