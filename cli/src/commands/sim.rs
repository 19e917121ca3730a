//! `cmsl sim`: tests a program in the deterministic simulator, which injects faults.
//!
//! The simulator is built into the program's executable, and each run is a child process. When a run
//! fails, this module *shrinks* its faults to those needed to reproduce the failure, and reports that
//! smaller run.

pub(super) mod compiled;
mod example;
pub(super) mod replay;
pub(super) mod runs;
pub(super) mod seeds;
mod shrink;
mod step;
pub(super) mod suite;

use crate::args::{MessageFormat, Sim};
use crate::cache::Cache;
use crate::failure::{Failure, exit};
use crate::project::Project;
use crate::{front, say};
use compiled::Compiled;
use example::Example;
use replay::Plan;
use runs::{Output, Patience, Run, Runs};
use std::process::ExitCode;

/// Exit status if a run has failed.
pub(super) const FOUND: u8 = 1;

/// Builds and simulates the program. Returns the simulator's exit status, or that of a failure
/// outside the simulation.
pub fn sim(arguments: &Sim) -> ExitCode {
    exit(attempt(arguments).unwrap_or_else(Failure::end_run))
}

fn attempt(arguments: &Sim) -> Result<u8, Failure> {
    let plan = Plan::of(arguments)?;
    let project = Project::open(&plan.program)?;
    front::warn_of_direct_uses(&project, MessageFormat::Human)?;
    let cache = Cache::open()?;
    let compiled = match &plan.test {
        Some(test) => suite::containing(test, &project, &plan.program, &cache)?,
        None => Compiled::of(project, &cache)?,
    };
    let runs = compiled.build(plan, &cache)?.runs()?;
    if arguments.step {
        return step::walk(&runs).map(|()| 0);
    }
    if arguments.seeds.is_none() && !arguments.json {
        return run_once(&runs, arguments);
    }
    let seed = runs.plan.seed;
    let seeds = arguments.seeds.clone().unwrap_or(seed..=seed);
    say::note(
        "simulating",
        format!("seeds {} to {}", seeds.start(), seeds.end()),
    );
    let summary = seeds::run_all(&runs, seeds)?;
    if arguments.json {
        say::print(&format!("{:#}\n", summary.json()))?;
    } else {
        say::print(&summary.to_string())?;
    }
    Ok(if summary.has_failures() { FOUND } else { 0 })
}

/// Runs one seed, and shows the program's output and the faults as they happen.
fn run_once(runs: &Runs, arguments: &Sim) -> Result<u8, Failure> {
    let run = Run {
        picture: arguments.picture.as_deref(),
        output: Output::Shown,
        ..runs.planned(runs.plan.seed)
    };
    let outcome = match runs.attempt(&run)? {
        Ok(outcome) => outcome,
        // The simulator has already explained the error.
        Err(status) => return Ok(status),
    };
    if outcome.failure.is_none() {
        say::print(&outcome.text)?;
        return Ok(0);
    }
    let shrunk = shrink::shrink(runs, run.seed, &outcome, Patience::Short)?;
    let is_smaller = shrunk.outcome.faults.len() < outcome.faults.len();
    let smaller = if is_smaller {
        shrunk.confirmed(runs)?
    } else {
        None
    };
    let mut example = smaller.unwrap_or_else(|| Example::of(run.seed, outcome));
    example.save(runs)?;
    if arguments.picture.is_none() {
        example.draw(runs)?;
    }
    say::print(&example.to_string())?;
    Ok(FOUND)
}
