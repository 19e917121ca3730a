//! Shrinks the faults of a failing run to those needed to reproduce its failure.
//!
//! The search repeats the run with some faults removed: first all of them, then half of them at a
//! time, then ever smaller chunks.

use super::example::Example;
use super::runs::{Outcome, Patience, Run, Runs};
use crate::failure::Failure;
use std::time::{Duration, Instant};

/// Maximum number of runs in one search.
const RUNS_MAX: usize = 200;
/// Time limit after which the search starts no further run.
const WITHIN: Duration = Duration::from_secs(60);

/// Returns the run with the fewest faults that the search finds to fail like `original`.
pub(super) fn shrink(
    runs: &Runs,
    seed: u64,
    original: &Outcome,
    patience: Patience,
) -> Result<Example, Failure> {
    let mut smallest = Example::of(seed, original.clone());
    let until = Instant::now() + WITHIN;
    let (mut size, mut from) = (original.faults.len(), 0);
    for _ in 0..RUNS_MAX {
        let mut fewer = smallest.outcome.faults.clone();
        if from >= fewer.len() {
            (size, from) = (if size > 1 { size.div_ceil(2) } else { 0 }, 0);
        }
        if size == 0 || fewer.is_empty() || Instant::now() > until {
            break;
        }
        fewer.drain(from..(from + size).min(fewer.len()));
        let outcome = runs.attempt(&Run {
            faults: Some(&fewer),
            patience,
            ..runs.planned(seed)
        })?;
        if let Ok(outcome) = outcome
            && outcome.signature() == original.signature()
        {
            // The outcome lists only the faults that were injected, which may be fewer still.
            smallest.outcome = outcome;
        } else {
            from += size;
        }
    }
    Ok(smallest)
}
