//! `cargo run -p cmsl-faults` plants each fault of `tests/faults` in a copy of the project, builds
//! only what the fault needs, runs what must notice it, and prints a table. It ends with status 1
//! if a fault goes unnoticed.

mod check;
mod copy;
mod fault;

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use copy::Copy;
use fault::{Fault, all};

/// What can be asked for.
const USAGE: &str = "usage: cargo run -p cmsl-faults -- [NAME…]

Tries the faults whose names begin so (`protocol`, `compiler/switch`); without a name, all.
  --list       only say what there is
  --some N     N of them, chosen by the seed in CMSL_FAULT_SEED (default: 0)

A fault is a patch in tests/faults; CONTRIBUTING.md says how to add one.";

/// The project that this command belongs to.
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

/// Does what is asked for; says whether every fault that was tried was noticed.
fn run(words: &[String]) -> Result<bool, String> {
    let mut faults = all(&project())?;
    let (mut names, mut some, mut lists) = (Vec::new(), None, false);
    let mut words = words.iter();
    while let Some(word) = words.next() {
        match word.as_str() {
            "--list" => lists = true,
            "--some" => {
                let count = words.next().and_then(|count| count.parse().ok());
                some = Some(count.ok_or("--some: how many?")?);
            }
            flag if flag.starts_with('-') => return Err(USAGE.to_owned()),
            name => names.push(name),
        }
    }
    for name in &names {
        if !faults.iter().any(|fault| fault.name.starts_with(name)) {
            return Err(format!(
                "there is no fault `{name}`: --list says which there are"
            ));
        }
    }
    faults
        .retain(|fault| names.is_empty() || names.iter().any(|name| fault.name.starts_with(name)));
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

/// Tries these faults, with a line of a table for each thing that must notice one.
fn try_all(faults: &[Fault]) -> Result<bool, String> {
    let copy = Copy::of(&project())?;
    let (mut tried, mut unnoticed) = (0, 0);
    println!(
        "{:46} {:44}    s  what was noticed",
        "fault", "must be noticed by"
    );
    for fault in faults {
        for check in &fault.noticed_by {
            let begun = Instant::now();
            let holds = check.holds(&copy);
            copy.plant(fault)?;
            let found = holds.and_then(|()| check.notices(&copy));
            copy.restore(fault)?;
            let seconds = begun.elapsed().as_secs();
            tried += 1;
            unnoticed += usize::from(found.is_err());
            let what = found.unwrap_or_else(|why| format!("NOTHING: {why}"));
            println!(
                "{:46} {:44} {seconds:4}  {what}",
                fault.name,
                check.to_string()
            );
        }
    }
    println!("{unnoticed} of {tried} went unnoticed");
    Ok(unnoticed == 0)
}
