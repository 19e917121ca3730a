//! `cmsl test`: runs each test in a simulator process of its own, and reports like `cargo test`.

mod junit;

use super::sim::FOUND;
use super::sim::compiled::Built;
use super::sim::replay::Plan;
use super::sim::runs::{Output, Run};
use super::sim::seeds::{in_parallel, run_all};
use super::sim::suite::{self, Suite, Test};
use crate::args;
use crate::cache::Cache;
use crate::failure::{Failure, exit};
use crate::project::Project;
use crate::{front, say};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::RangeInclusive;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// The result of one test.
struct Verdict<'a> {
    test: &'a Test,
    took: Duration,
    /// The output of the test.
    output: String,
    failure: Option<Failed>,
    /// The numbers of runs and faults, if the test has run under faults.
    extent: Option<String>,
}

struct Failed {
    headline: String,
    report: String,
}

pub fn test(arguments: &args::Test) -> ExitCode {
    exit(attempt(arguments).unwrap_or_else(Failure::end_run))
}

fn attempt(arguments: &args::Test) -> Result<u8, Failure> {
    let first = &arguments.file;
    if !first.exists() && first.extension().is_none() && Project::open(".".as_ref()).is_ok() {
        let name = first.display();
        return Err(Failure::Usage(format!(
            "there is no file or folder `{name}`; to run the tests with this name, write \
             `cmsl test . \"{name}\"`"
        )));
    }
    let (project, cache) = (Project::open(&arguments.file)?, Cache::open()?);
    let plan = Plan::of_tests(arguments)?;
    front::warn_of_direct_uses(&project, args::MessageFormat::Human)?;
    let mut suites = suite::all(&project, &arguments.file, &cache)?;
    let count = |suites: &[Suite]| suites.iter().map(|it| it.tests.len()).sum::<usize>();
    let all = count(&suites);
    suites
        .iter_mut()
        .for_each(|it| it.tests.retain(|test| is_selected(test, arguments)));
    suites.retain(|it| !it.tests.is_empty());
    if arguments.list {
        let tests = suites.iter().flat_map(|it| &it.tests);
        let lines = tests.map(|it| format!("{}: {}\n", it.position, it.name));
        return say::print(&lines.collect::<String>()).map(|()| 0);
    }
    let built = suites
        .iter()
        .map(|it| it.compiled.build(plan.clone(), &cache));
    let built: Vec<Built> = built.collect::<Result<_, _>>()?;
    let tests = suites.iter().zip(&built);
    let tests: Vec<_> = tests
        .flat_map(|(suite, built)| suite.tests.iter().map(move |it| (it, built)))
        .collect();
    let began = Instant::now();
    let plural = if tests.len() == 1 { "" } else { "s" };
    say::print(&format!("\nrunning {} test{plural}\n", tests.len()))?;
    let verdicts = run_tests(&tests, arguments.seeds.as_ref())?;
    let took = began.elapsed();
    say::print(&summary(&verdicts, all - tests.len(), took, arguments))?;
    if let Some(file) = &arguments.junit {
        crate::cache::write(file, &junit::document(&project.name, &verdicts, took))?;
    }
    if all == 0 {
        say::help("write a test as `test \"NAME\" { assert (…); }`");
    } else if tests.is_empty() {
        say::help("no test has such a name; `cmsl test --list` shows all names");
    }
    let has_failed = verdicts.iter().any(|it| it.failure.is_some());
    Ok(if has_failed { FOUND } else { 0 })
}

fn is_selected(test: &Test, arguments: &args::Test) -> bool {
    let matches = |filter: &String| match arguments.exact {
        true => test.name == *filter,
        false => test.name.contains(filter),
    };
    arguments.filters.is_empty() || arguments.filters.iter().any(matches)
}

/// Runs the tests, and prints a line for each in the order of the source code.
fn run_tests<'a>(
    tests: &[(&'a Test, &Built)],
    seeds: Option<&RangeInclusive<u64>>,
) -> Result<Vec<Verdict<'a>>, Failure> {
    let (mut verdicts, mut early, mut printed) = (Vec::new(), BTreeMap::new(), Ok(()));
    let mut take = |(index, verdict): (usize, Verdict<'a>)| {
        early.insert(index, verdict);
        while let Some(verdict) = early.remove(&verdicts.len()) {
            let word = match (&verdict.failure, &verdict.extent) {
                (Some(_), _) => "FAILED".to_owned(),
                (None, Some(extent)) => format!("ok ({extent})"),
                (None, None) => "ok".to_owned(),
            };
            if printed.is_ok() {
                printed = say::print(&format!("test {} ... {word}\n", verdict.test.name));
            }
            verdicts.push(verdict);
        }
    };
    let run = |(index, &(test, built)): (usize, &(&'a Test, &Built))| {
        Ok((index, run_test(test, built, seeds)?))
    };
    let mut numbered = tests.iter().enumerate();
    match seeds {
        // The seeds of one test already use all cores.
        Some(_) => numbered.try_for_each(|it| run(it).map(&mut take))?,
        None => in_parallel(numbered, run, take)?,
    }
    printed.map(|()| verdicts)
}

/// Runs a test without faults and, if it passes, under the faults of each seed.
fn run_test<'a>(
    test: &'a Test,
    built: &Built,
    seeds: Option<&RangeInclusive<u64>>,
) -> Result<Verdict<'a>, Failure> {
    let (began, mut faulty) = (Instant::now(), built.clone());
    faulty.plan.test = Some(test.name.clone());
    let mut plain = faulty.clone();
    "none".clone_into(&mut plain.plan.faults);
    let runs = plain.runs()?;
    let repeat = runs.plan.without_faults(runs.plan.seed, runs.hosts);
    let outcome = runs.attempt(&Run {
        output: Output::Captured,
        ..runs.planned(runs.plan.seed)
    })?;
    let (output, mut failure) = match outcome {
        Ok(outcome) => {
            let report = format!("{}-- to repeat: {repeat}\n", outcome.text);
            let failure = outcome.failure.map(|it| Failed {
                headline: it.message,
                report,
            });
            (
                String::from_utf8_lossy(&outcome.output).into_owned(),
                failure,
            )
        }
        Err(status) => {
            let headline = format!("the simulator exited with status {status}");
            let report = format!("-- {headline}\n-- to see its output: {repeat}\n");
            (String::new(), Some(Failed { headline, report }))
        }
    };
    let mut extent = None;
    if let Some(seeds) = seeds.filter(|_| failure.is_none()) {
        let summary = run_all(&faulty.runs()?, seeds.clone())?;
        extent = Some(summary.extent());
        failure = summary.first_failure().map(|headline| Failed {
            headline: headline.to_owned(),
            report: summary.to_string(),
        });
    }
    Ok(Verdict {
        test,
        took: began.elapsed(),
        output,
        failure,
        extent,
    })
}

fn summary(
    verdicts: &[Verdict<'_>],
    filtered: usize,
    took: Duration,
    arguments: &args::Test,
) -> String {
    let (failed, passed): (Vec<_>, Vec<_>) = verdicts.iter().partition(|it| it.failure.is_some());
    let mut text = String::new();
    let mut section = |title: &str, verdicts: &[&Verdict<'_>]| {
        let _ = write!(text, "\n{title}:\n");
        for Verdict {
            test,
            output,
            failure,
            ..
        } in verdicts
        {
            let report = failure.as_ref().map_or("", |it| &it.report);
            let _ = write!(text, "\n---- {} ----\n{output}{report}", test.name);
        }
        let _ = write!(text, "\n{title}:\n");
        for Verdict { test, .. } in verdicts {
            let _ = writeln!(text, "    {} ({})", test.name, test.position);
        }
    };
    if arguments.show_output && !passed.is_empty() {
        section("successes", &passed);
    }
    if !failed.is_empty() {
        section("failures", &failed);
    }
    let _ = writeln!(
        text,
        "\ntest result: {}. {} passed; {} failed; {filtered} filtered out; finished in {:.2}s\n",
        if failed.is_empty() { "ok" } else { "FAILED" },
        passed.len(),
        failed.len(),
        took.as_secs_f64(),
    );
    text
}
