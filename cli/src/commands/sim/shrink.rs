//! Shrinks the injected faults of a failing simulation to those needed to reproduce its violation
//! (the failure that the simulator reported, such as diverged replicas).
//!
//! The search repeats the run with some faults removed: first half of them at a time, then ever
//! smaller chunks. The result is saved in a replay file for `cmsl sim --replay`.

use super::{Run, Runs};
use crate::failure::Failure;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Maximum number of runs in one search.
const RUNS_MAX: usize = 200;
/// Time limit after which the search starts no further run.
const WITHIN: Duration = Duration::from_secs(60);

/// Minimises the faults and prints how to reproduce the violation. Returns the value for the
/// simulator's `--faults`: the path of the replay file, or `none` if no fault is needed.
pub(super) fn shrink(runs: &Runs, run: &Run) -> Result<String, Failure> {
    let name = format!("sim-{}.faults", runs.plan.seed);
    // Make the path absolute, because the simulator runs in the project folder.
    let path = std::env::current_dir().map_or(PathBuf::from(&name), |here| here.join(&name));
    let mut search = Search {
        runs,
        run,
        path: path.clone(),
        left: RUNS_MAX,
        until: Instant::now() + WITHIN,
    };
    let needed = search.needed()?;
    if needed.is_empty() {
        // The search wrote its candidates to this file, but a run without faults needs no replay
        // file.
        let _ = std::fs::remove_file(&path);
        println!("-- reproducible without faults: {}", runs.alone());
        return Ok("none".to_owned());
    }
    search.write(&needed)?;
    let (few, all) = (needed.len(), run.faults.len());
    println!("-- reduced to {few} of {all} faults, written to {name}:");
    for fault in &needed {
        println!("--   {fault}");
    }
    println!("-- to replay: cmsl sim --replay {name}");
    println!("-- to step through: cmsl sim --replay {name} --step");
    Ok(path.to_string_lossy().into_owned())
}

struct Search<'a> {
    runs: &'a Runs,
    run: &'a Run,
    path: PathBuf,
    left: usize,
    until: Instant,
}

impl Search<'_> {
    /// Returns the smallest set of faults that the search finds to reproduce the violation.
    fn needed(&mut self) -> Result<Vec<String>, Failure> {
        let mut faults = self.run.faults.clone();
        if self.shows(&[])? {
            return Ok(Vec::new());
        }
        let mut size = faults.len().div_ceil(2);
        while size > 0 {
            let mut from = 0;
            while from < faults.len() {
                let mut fewer = faults.clone();
                fewer.drain(from..(from + size).min(fewer.len()));
                if !fewer.is_empty() && self.shows(&fewer)? {
                    faults = fewer;
                } else {
                    from += size;
                }
            }
            size /= 2;
        }
        Ok(faults)
    }

    /// Whether a run with `faults` reproduces the violation. Always false once the search has
    /// exceeded its limits.
    fn shows(&mut self, faults: &[String]) -> Result<bool, Failure> {
        if self.left == 0 || Instant::now() > self.until {
            return Ok(false);
        }
        self.left -= 1;
        self.write(faults)?;
        let run = self.runs.run(&self.path.to_string_lossy(), None, false)?;
        Ok(alike(run.found.as_deref()) == alike(self.run.found.as_deref()))
    }

    /// Writes the replay file with `faults`.
    fn write(&self, faults: &[String]) -> Result<(), Failure> {
        let folder = self.path.parent().unwrap_or(&self.path);
        let text = self.runs.plan.file(self.runs.hosts, faults, folder);
        std::fs::write(&self.path, text).map_err(|why| Failure::file("write", &self.path, &why))
    }
}

/// Strips the digits from a violation message, because numbers may differ with fewer faults.
fn alike(found: Option<&str>) -> Option<String> {
    found.map(|found| found.replace(|c: char| c.is_ascii_digit(), ""))
}
