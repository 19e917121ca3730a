//! Builds every version of some program families, runs each version on the data of other versions,
//! and compares the resulting state with the model.

use super::generator::{CHAIN_LENGTH, Family};
use super::program::Program;
use super::state::{State, renumbered};
use crate::programs::{Bundle, Case, compile, try_build};
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

/// Ways to store a state: as deltas only, as a snapshot after each version, or as one snapshot
/// followed by deltas.
const STORAGE_MODES: [&str; 3] = ["log", "snapshot", "both"];

/// Maximum number of families in one executable.
const PER_EXECUTABLE: usize = 20;

/// Source code of the driver that is compiled into each executable.
const JUDGE: &str = include_str!("judge.rs");

/// A test case: a sequence of versions of one family, each started on the data left by the previous
/// one.
#[derive(Clone, Debug)]
pub struct TestCase {
    /// Index of the family among those being compared.
    pub family: usize,
    pub way: &'static str,
    pub versions: Vec<usize>,
}

/// A test case whose outcome differs from the model.
#[derive(Clone, Debug)]
pub struct Difference {
    pub story: TestCase,
    pub report: String,
}

/// Returns the test cases for a family.
///
/// Version 0 creates the data, and then a pair of versions runs on it in turn. The second of the
/// pair is a later version, an incompatible one or, occasionally, an earlier one.
pub fn test_cases(place: usize, family: &Family) -> Vec<TestCase> {
    let mut pairs = Vec::new();
    for first in 0..CHAIN_LENGTH {
        let later = first + 1..CHAIN_LENGTH;
        // The model forgets the value of a dropped attribute at once, so never go back to a version
        // from before a drop.
        let gone = |version: usize| {
            let classes = family.versions[version].classes.iter();
            classes.map(|class| class.dropped.len()).sum::<usize>()
        };
        let earlier = (1..first).filter(|second| (first + second) % 4 == 0);
        let earlier = earlier.filter(|second| gone(*second) == gone(first));
        pairs.extend(later.chain(earlier).map(|second| (first, second)));
    }
    for (mistaken, parent) in (CHAIN_LENGTH..).zip(&family.parents) {
        pairs.extend((0..=*parent).map(|first| (first, mistaken)));
    }
    let each = |(first, second)| {
        let versions = if first == 0 {
            vec![0, second]
        } else {
            vec![0, first, second]
        };
        STORAGE_MODES.map(|way| TestCase {
            family: place,
            way,
            versions: versions.clone(),
        })
    };
    pairs.into_iter().flat_map(each).collect()
}

/// Returns the expected output of a test case, as a list of acceptable strings for each part.
fn expected(versions: &[Program], story: &TestCase) -> Vec<Vec<String>> {
    let mut told = Vec::new();
    let first = story.versions[0];
    let mut state = State::new(first, &versions[first]);
    for (place, version) in story.versions.iter().enumerate() {
        let program = &versions[*version];
        if place == 0 {
            state.fill(first, program);
            if story.way == "both" {
                state.snapshot(first, program);
            }
        } else {
            match state.seen_by(versions, *version) {
                Ok(seen) => state = seen,
                Err(refusals) => {
                    let refusals = refusals.into_iter();
                    told.push(refusals.map(|why| format!("refused: {why}")).collect());
                    return told;
                }
            }
        }
        told.push(vec![state.shown(program)]);
        state.edit(*version, program);
        told.push(vec![state.shown(program)]);
        if story.way == "snapshot" {
            state.snapshot(*version, program);
        }
    }
    told
}

/// Describes the first difference between the actual and the expected output. Returns an empty
/// string if they match.
fn report(expected: &[Vec<String>], told: &str) -> String {
    let told: Vec<String> = told
        .split('\u{1}')
        .map(|part| part.replace('\t', "\n"))
        .collect();
    for (place, part) in told.iter().enumerate() {
        let any = expected.get(place).map_or(&[] as &[String], Vec::as_slice);
        let is_expected = if part.starts_with("refused: ") {
            any.iter().any(|any| part.starts_with(any.as_str()))
        } else {
            any.contains(&renumbered(part))
        };
        if !is_expected {
            let any = any.join("\nor ");
            return format!(
                "part {place} is\n{}\nbut expected\n{any}\n",
                renumbered(part)
            );
        }
    }
    if told.len() < expected.len() {
        return format!(
            "the output ends early; expected last part: {:?}",
            expected.last()
        );
    }
    String::new()
}

fn name(place: usize, version: usize) -> String {
    format!("f{place}_{version}")
}

/// Compiles every version of a family to Rust.
///
/// # Errors
///
/// Returns the compiler's diagnostics if it rejects a version.
fn cases(place: usize, family: &Family) -> Result<Vec<Case>, String> {
    let versions = family.versions.iter().enumerate();
    let case = |(version, program): (usize, &Program)| {
        let name = name(place, version);
        let path = format!("{name}.cmsl");
        let text = program.text();
        let (rust, servers) = compile(Path::new(&path), &text)
            .map_err(|why| format!("seed {} version {version}: {why}\n{text}", family.seed))?;
        Ok(Case::unjudged(name, rust, servers))
    };
    versions.map(case).collect()
}

/// Returns whether the compiler accepts every version of a family.
pub fn is_valid(family: &Family) -> bool {
    cases(0, family).is_ok()
}

/// Runs all test cases and returns those that differ from the model.
///
/// # Panics
///
/// Panics if the compiler rejects a program or the cargo build fails.
pub fn differences(krate: &str, families: &[Family], test_cases: &[TestCase]) -> Vec<Difference> {
    let places: Vec<usize> = (0..families.len()).collect();
    let bundles = places
        .chunks(PER_EXECUTABLE)
        .zip(0..)
        .map(|(some, number)| {
            let cases = some.iter().flat_map(|place| {
                cases(*place, &families[*place]).unwrap_or_else(|why| panic!("{why}"))
            });
            Bundle::with_main(format!("{krate}-{number}"), cases.collect(), JUDGE)
        });
    let bundles: Vec<Bundle> = bundles.collect();
    if let Err(why) = try_build(krate, &bundles) {
        panic!("{why}");
    }
    let mut found = Vec::new();
    for (bundle, number) in bundles.iter().zip(0..) {
        let own = |story: &&TestCase| story.family / PER_EXECUTABLE == number;
        let own: Vec<&TestCase> = test_cases.iter().filter(own).collect();
        let told = told(&bundle.executable(), &own);
        for (story, told) in own.iter().zip(told) {
            let expected = expected(&families[story.family].versions, story);
            let report = report(&expected, &told);
            if !report.is_empty() {
                found.push(Difference {
                    story: (*story).clone(),
                    report,
                });
            }
        }
    }
    found
}

/// Runs the test cases in an executable and returns one line of output for each.
fn told(executable: &Path, test_cases: &[&TestCase]) -> Vec<String> {
    let mut input = String::new();
    for TestCase {
        family,
        way,
        versions,
    } in test_cases
    {
        let versions: Vec<String> = versions
            .iter()
            .map(|version| name(*family, *version))
            .collect();
        let _ = writeln!(input, "{way} {}", versions.join(" "));
    }
    let mut child = Command::new(executable)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    let writer = std::thread::spawn(move || stdin.write_all(input.as_bytes()));
    let output = child.wait_with_output().unwrap();
    let _ = writer.join();
    assert!(output.status.success(), "the test executable failed");
    let output = String::from_utf8(output.stdout).unwrap();
    output.lines().map(str::to_owned).collect()
}

/// Returns the number of program pairs compared, and the number of those that must be refused.
pub fn counts(families: &[Family], test_cases: &[TestCase]) -> (usize, usize) {
    let pairs: Vec<&TestCase> = test_cases
        .iter()
        .filter(|story| story.way == "snapshot")
        .collect();
    let refused = pairs.iter().filter(|story| {
        let expected = expected(&families[story.family].versions, story);
        expected.len() < 2 * story.versions.len()
    });
    (pairs.len(), refused.count())
}
