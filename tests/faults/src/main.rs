//! Mutation testing with a fixed set of bugs.
//!
//! `cargo run -p cmsl-faults` plants each fault of `tests/faults` in a copy of the project, builds
//! and runs only the checks that must detect it, and prints a table of results. It exits with
//! status 1 if a fault goes undetected.

mod check;
mod copy;
mod fault;

use std::collections::BTreeMap;
use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use copy::Copy;
use fault::{Fault, all};

const USAGE: &str = "usage: cargo run -p cmsl-faults -- [NAME…]

Tests the faults whose names start with a NAME (`protocol`, `compiler/switch`), or all faults.
  --list       list the faults without testing them
  --some N     N of them, chosen by the seed in CMSL_FAULT_SEED (default: 0)
  --share K/N  every N-th of them, from the K-th on; N consecutive values of K cover all

A fault is a file in tests/faults; docs/book/src/testing.md explains how to add one.";

/// Returns the root folder of the project.
fn project() -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let project = package.ancestors().nth(2);
    project.expect("the package is in tests/faults").to_owned()
}

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    match run(&words) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(why) => {
            eprintln!("{why}");
            ExitCode::from(2)
        }
    }
}

/// Executes the command line. Returns whether every planted fault was detected.
fn run(words: &[String]) -> Result<bool, String> {
    let mut faults = all(&project())?;
    let (mut names, mut some, mut lists) = (Vec::new(), None, false);
    let mut share = None;
    let mut words = words.iter();
    while let Some(word) = words.next() {
        match word.as_str() {
            "--list" => lists = true,
            "--some" => {
                let count = words.next().and_then(|count| count.parse().ok());
                some = Some(count.ok_or("--some needs a number")?);
            }
            "--share" => {
                share = Some(
                    words
                        .next()
                        .and_then(|it| parse_share(it))
                        .ok_or("--share needs K/N, such as 3/7")?,
                )
            }
            flag if flag.starts_with('-') => return Err(USAGE.to_owned()),
            name => names.push(name),
        }
    }
    for name in &names {
        if !faults.iter().any(|fault| fault.name.starts_with(name)) {
            return Err(format!(
                "no fault name starts with `{name}`; use --list to see all faults"
            ));
        }
    }
    faults
        .retain(|fault| names.is_empty() || names.iter().any(|name| fault.name.starts_with(name)));
    if let Some((number, shares)) = share {
        faults = faults
            .into_iter()
            .skip(number % shares)
            .step_by(shares.get())
            .collect();
    }
    if let Some(count) = some {
        choose(&mut faults, count);
    }
    if lists {
        for fault in &faults {
            println!("{:44} {}", fault.name, fault.wrong);
        }
        return Ok(true);
    }
    try_all(&faults)
}

fn parse_share(text: &str) -> Option<(usize, std::num::NonZeroUsize)> {
    let (number, shares) = text.split_once('/')?;
    Some((number.parse().ok()?, shares.parse().ok()?))
}

/// Keeps `count` faults. The choice depends only on `CMSL_FAULT_SEED`.
fn choose(faults: &mut Vec<Fault>, count: usize) {
    let seed = std::env::var("CMSL_FAULT_SEED").unwrap_or_else(|_| "0".to_owned());
    faults.sort_by_key(|fault| {
        let mut hasher = DefaultHasher::new();
        (&seed, &fault.name).hash(&mut hasher);
        hasher.finish()
    });
    faults.truncate(count);
}

/// Plants each fault in turn and prints one table row for each of its checks.
fn try_all(faults: &[Fault]) -> Result<bool, String> {
    let copy = Copy::of(&project())?;
    let (mut tried, mut unnoticed) = (0, 0);
    // The result of each check without a fault. Many faults share a check.
    let mut baselines = BTreeMap::new();
    println!("{:46} {:44}    s  result", "fault", "check");
    for fault in faults {
        for check in &fault.noticed_by {
            let begun = Instant::now();
            let baseline = baselines.entry(check.to_string());
            let holds = baseline.or_insert_with(|| check.holds(&copy)).clone();
            copy.plant(fault)?;
            let found = holds.and_then(|()| check.notices(&copy));
            copy.restore(fault)?;
            let seconds = begun.elapsed().as_secs();
            tried += 1;
            unnoticed += usize::from(found.is_err());
            let what = found.unwrap_or_else(|why| format!("NOT DETECTED: {why}"));
            println!(
                "{:46} {:44} {seconds:4}  {what}",
                fault.name,
                check.to_string()
            );
        }
    }
    println!("{unnoticed} of {tried} checks did not detect their fault");
    Ok(unnoticed == 0)
}
