//! Model-based test that an edited program either reads the data of its earlier versions correctly
//! or refuses it.
//!
//! `generator` writes random programs and edits them. `state` is the model, which tracks values by
//! attribute and is independent of the storage format. `compare` builds and runs all versions, and
//! `shrink` minimises a failing case.
//!
//! All versions are modules of one executable, in which one version opens the data that another
//! stored. A pair of versions therefore needs no build or host of its own, and a refusal does not
//! terminate the process.

mod compare;
mod generator;
mod program;
mod shrink;
mod state;
mod value;

use compare::{counts, differences, test_cases};
use generator::Family;
use std::fmt::Write as _;
use std::ops::Range;

/// Results for a range of seeds.
#[derive(Debug)]
pub struct Judged {
    /// Number of compared pairs of a program and an edited version.
    pub pairs: usize,
    /// Number of pairs in which the edited version must refuse the stored data.
    pub refused: usize,
    /// Description of the differences from the model. Empty if there are none.
    pub report: String,
}

/// Compares the programs generated from `seeds` with the model, and minimises one failing case.
#[must_use]
pub fn judge(krate: &str, seeds: Range<u64>) -> Judged {
    let families: Vec<Family> = seeds.map(Family::new).collect();
    let places = families.iter().enumerate();
    let test_cases: Vec<_> = places
        .flat_map(|(place, family)| test_cases(place, family))
        .collect();
    let found = differences(krate, &families, &test_cases);
    let mut report = String::new();
    for one in &found {
        let seed = families[one.story.family].seed;
        let _ = writeln!(
            report,
            "seed {seed}: versions {:?}, stored as {}",
            one.story.versions, one.story.way
        );
    }
    if let Some(first) = found.iter().min_by_key(|one| one.story.versions.len()) {
        let family = &families[first.story.family];
        let _ = writeln!(report, "details for seed {}: {}", family.seed, first.report);
        // Shrinking is slow, so print the failures first.
        eprintln!("{report}");
        let smallest = shrink::shrink(family, first);
        let _ = writeln!(
            report,
            "smallest failing case for seed {}:\n{smallest}",
            family.seed
        );
        let again = "cargo run -p cmsl-tests --bin editing -- --from";
        let _ = writeln!(report, "to reproduce, run: {again} {}", family.seed);
    }
    let (pairs, refused) = counts(&families, &test_cases);
    Judged {
        pairs,
        refused,
        report,
    }
}
