//! `cmsl sim --seeds`: runs a range of seeds on all cores, and summarises them with the smallest
//! example of each distinct failure.

use super::example::Example;
use super::runs::{Outcome, Patience, Run, Runs};
use super::shrink::shrink;
use crate::failure::Failure;
use crate::say;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::num::NonZero;
use std::ops::RangeInclusive;
use std::sync::{Mutex, PoisonError};

/// Number of runs with the same failure that are shrunk in search of the smallest example.
const CANDIDATES: usize = 4;
/// Maximum number of seeds that the text lists in one line.
const SEEDS_LISTED_MAX: usize = 10;

/// The results of a range of seeds.
#[derive(Default)]
pub(in crate::commands) struct Summary {
    passed: u64,
    /// The seeds of the runs in which the program stopped and the faults allowed it to, by reason.
    stops: BTreeMap<String, BTreeSet<u64>>,
    /// Number of runs that did not fail, and in which no fault had an effect.
    without_faults: u64,
    /// Whether hosts lie in every run. They do not count as faults.
    has_liars: bool,
    effective_faults: u64,
    failures: Vec<Distinct>,
}

/// One way to fail.
struct Distinct {
    seeds: Vec<u64>,
    example: Example,
}

/// The failed runs by their signature, each with its seed.
type Failed = BTreeMap<String, Vec<(u64, Outcome)>>;

pub(in crate::commands) fn run_all(
    runs: &Runs,
    seeds: RangeInclusive<u64>,
) -> Result<Summary, Failure> {
    let (mut summary, mut failed) = (Summary::default(), Failed::new());
    summary.has_liars = runs.plan.byzantine.is_some_and(|(_, liars)| liars > 0);
    summary.run(runs, seeds, Patience::Short, &mut failed)?;
    // A hang is only a suspicion until its example has hung for the full time limit.
    let is_hang =
        |_: &String, group: &mut Vec<(u64, Outcome)>| group.iter().any(|(_, it)| it.is_hang());
    let hangs: Vec<_> = failed.extract_if(.., is_hang).collect();
    for (_, group) in hangs {
        match smallest(runs, &group, Patience::Short)?
            .map(|it| it.confirmed(runs))
            .transpose()?
            .flatten()
        {
            Some(example) => summary.add_failure(runs, &group, example)?,
            None => summary.run(
                runs,
                group.iter().map(|(seed, _)| *seed),
                Patience::Full,
                &mut failed,
            )?,
        }
    }
    for group in failed.values() {
        let has_hung = group.iter().any(|(_, outcome)| outcome.is_hang());
        let patience = if has_hung {
            Patience::Full
        } else {
            Patience::Short
        };
        if let Some(example) = smallest(runs, group, patience)? {
            summary.add_failure(runs, group, example)?;
        }
    }
    summary
        .failures
        .sort_by_key(|it| (it.example.outcome.faults.len(), it.example.seed));
    Ok(summary)
}

/// Shrinks the smallest runs of a group, and returns the best result.
fn smallest(
    runs: &Runs,
    group: &[(u64, Outcome)],
    patience: Patience,
) -> Result<Option<Example>, Failure> {
    let size = |seed: u64, outcome: &Outcome| (outcome.faults.len(), outcome.progress, seed);
    let mut candidates: Vec<&(u64, Outcome)> = group.iter().collect();
    candidates.sort_by_key(|(seed, outcome)| size(*seed, outcome));
    if let Some(found) = candidates
        .first()
        .and_then(|(_, outcome)| outcome.failure.as_ref())
    {
        // With a short time limit, a hang may turn out to be a slow run that passes.
        let is_suspicion = candidates[0].1.is_hang() && matches!(patience, Patience::Short);
        match is_suspicion {
            true => say::note("checking", "whether a slow run hangs"),
            false => say::note("reducing", &found.message),
        }
    }
    let mut examples = Vec::new();
    in_parallel(
        candidates.into_iter().take(CANDIDATES),
        |(seed, outcome)| shrink(runs, *seed, outcome, patience),
        |example| examples.push(example),
    )?;
    Ok(examples
        .into_iter()
        .min_by_key(|it| size(it.seed, &it.outcome)))
}

/// Does the `work` for each item on all cores, and passes the results to `take` in any order. Stops
/// at the first error.
pub(in crate::commands) fn in_parallel<I, T>(
    items: impl Iterator<Item = I> + Send,
    work: impl Fn(I) -> Result<T, Failure> + Sync,
    take: impl FnMut(T) + Send,
) -> Result<(), Failure> {
    let shared = Mutex::new((items, take, Ok(())));
    let lock = || shared.lock().unwrap_or_else(PoisonError::into_inner);
    let next = || {
        let (items, _, result) = &mut *lock();
        items.next().filter(|_| result.is_ok())
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(|| {
                while let Some(item) = next() {
                    let done = work(item);
                    let (_, take, result) = &mut *lock();
                    match done {
                        Ok(done) => take(done),
                        Err(failure) => *result = Err(failure),
                    }
                }
            });
        }
    });
    let (_, _, result) = shared.into_inner().unwrap_or_else(PoisonError::into_inner);
    result
}

impl Summary {
    /// Runs the seeds. Counts the runs that do not fail, and adds the others to `failed`.
    fn run(
        &mut self,
        runs: &Runs,
        seeds: impl Iterator<Item = u64> + Send,
        patience: Patience,
        failed: &mut Failed,
    ) -> Result<(), Failure> {
        let run = |seed| {
            Ok((
                seed,
                runs.run(&Run {
                    patience,
                    ..runs.planned(seed)
                })?,
            ))
        };
        in_parallel(seeds, run, |(seed, outcome)| {
            if let Some(signature) = outcome.signature() {
                return failed
                    .entry(signature.to_owned())
                    .or_default()
                    .push((seed, outcome));
            }
            self.effective_faults += outcome.effective_faults;
            self.without_faults += u64::from(outcome.effective_faults == 0);
            match outcome.stopped {
                Some(reason) => drop(self.stops.entry(reason).or_default().insert(seed)),
                None => self.passed += 1,
            }
        })
    }

    fn add_failure(
        &mut self,
        runs: &Runs,
        group: &[(u64, Outcome)],
        mut example: Example,
    ) -> Result<(), Failure> {
        example.save(runs)?;
        example.draw(runs)?;
        self.effective_faults += group.iter().map(|(_, it)| it.effective_faults).sum::<u64>();
        let mut seeds: Vec<u64> = group.iter().map(|(seed, _)| *seed).collect();
        seeds.sort_unstable();
        self.failures.push(Distinct { seeds, example });
        Ok(())
    }

    pub(in crate::commands) fn has_failures(&self) -> bool {
        !self.failures.is_empty()
    }

    /// Returns the headline of the failure that needs the fewest faults.
    pub(in crate::commands) fn first_failure(&self) -> Option<&str> {
        let found = self.failures.first()?.example.outcome.failure.as_ref();
        Some(found.map_or("", |it| &it.message))
    }

    /// Describes in a few words what a range of seeds without failures has tested.
    pub(in crate::commands) fn extent(&self) -> String {
        let runs = counted(self.passed + self.stopped(), "run");
        let text = format!("{runs} with {}", counted(self.effective_faults, "fault"));
        match self.stopped() {
            0 => text,
            stopped => format!("{text}; {stopped} stopped in a way that the faults allow"),
        }
    }

    fn stopped(&self) -> u64 {
        self.stops.values().map(|seeds| seeds.len() as u64).sum()
    }

    fn failed(&self) -> u64 {
        self.failures.iter().map(|it| it.seeds.len() as u64).sum()
    }

    pub(in crate::commands) fn json(&self) -> Value {
        let failures = self.failures.iter().map(|Distinct { seeds, example }| {
            let found = example.outcome.failure.as_ref();
            json!({
                "kind": found.map(|found| &found.kind),
                "message": found.map(|found| &found.message),
                "position": found.map(|found| &found.position),
                "seeds": seeds,
                "example": example.json(),
            })
        });
        let stops = self.stops.iter();
        let stops = stops.map(|(reason, seeds)| json!({"reason": reason, "seeds": seeds}));
        json!({
            "stops": stops.collect::<Vec<_>>(),
            "runs": self.passed + self.stopped() + self.failed(),
            "passed": self.passed,
            "stopped": self.stopped(),
            "failed": self.failed(),
            "without_faults": self.without_faults,
            "effective_faults": self.effective_faults,
            "failures": failures.collect::<Vec<_>>(),
        })
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Distinct { example, .. } in &self.failures {
            writeln!(f, "{example}--")?;
        }
        let (passed, stopped, failed) = (self.passed, self.stopped(), self.failed());
        let runs = counted(passed + stopped + failed, "run");
        write!(f, "-- {runs}: {passed} passed, {failed} failed")?;
        if stopped > 0 {
            write!(f, ", {stopped} stopped in a way that the faults allow")?;
        }
        writeln!(
            f,
            "\n-- {} had an effect",
            counted(self.effective_faults, "fault")
        )?;
        if self.without_faults > 0 {
            let runs = counted(self.without_faults, "run");
            let rest = match self.has_liars {
                true => " except for the hosts that lie",
                false => ", and did not test fault tolerance",
            };
            writeln!(f, "-- {runs} met no fault{rest}")?;
        }
        for (reason, seeds) in &self.stops {
            writeln!(
                f,
                "-- {} stopped: {reason} ({})",
                seeds.len(),
                listed(seeds.iter())
            )?;
        }
        for Distinct { seeds, example } in &self.failures {
            let message = example
                .outcome
                .failure
                .as_ref()
                .map_or("", |it| &it.message);
            writeln!(
                f,
                "-- {} failed: {message} ({})",
                seeds.len(),
                listed(seeds.iter())
            )?;
        }
        Ok(())
    }
}

/// Lists the first seeds.
fn listed<'a>(seeds: impl ExactSizeIterator<Item = &'a u64>) -> String {
    let (noun, more) = match seeds.len() {
        1 => ("seed", ""),
        ..=SEEDS_LISTED_MAX => ("seeds", ""),
        _ => ("seeds", ", …"),
    };
    let seeds: Vec<String> = seeds.take(SEEDS_LISTED_MAX).map(u64::to_string).collect();
    format!("{noun} {}{more}", seeds.join(", "))
}

/// Formats a number with a noun, such as `1 run` or `2 runs`.
fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
