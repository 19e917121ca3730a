//! `cargo run -p cmsl-tests --bin programs -- values/shifts` runs one program of this folder as the
//! tests do.
//!
//! What keeps a program from running is another status than what it prints wrong: who looks for a
//! fault of the compiler must not take the one for the other.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use cmsl_tests::programs::{self, Bundle, Case};
use cmsl_tests::{repository, same_command};

const USAGE: &str = "\
Runs programs of tests/programs and compares what they print with what is written beside them.

Usage: cargo run -p cmsl-tests --bin programs -- [FOLDER/NAME]...

Example: `values/shifts` is tests/programs/values/shifts.cmsl, and what it prints is in shifts.out.
Without names all programs run, each on one host and, if it has server classes, on the four of a cluster:
as it is written, and with `protocol logical`.
With UPDATE_EXPECT=1 in the environment, what they print is written: read it before you keep it.

Status: 0 if all print what they should, 1 if one does not, 2 if one is not there or cannot be built.";

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    if words.iter().any(|word| word == "--help" || word == "-h") {
        println!("{USAGE}");
        return ExitCode::SUCCESS;
    }
    match run(&words) {
        Ok(differences) if differences.is_empty() => ExitCode::SUCCESS,
        Ok(differences) => {
            print!("{differences}");
            ExitCode::FAILURE
        }
        Err(why) => {
            eprintln!("{why}");
            ExitCode::from(2)
        }
    }
}

/// Runs the programs with these names, or all; tells what differs.
fn run(names: &[String]) -> Result<String, String> {
    let bundles = chosen(names)?;
    let count: usize = bundles.iter().map(|bundle| bundle.cases.len()).sum();
    eprintln!("building, which takes a minute the first time");
    same_command();
    programs::try_build("programs-chosen", &bundles)?;
    let report: String = bundles
        .iter()
        .map(|bundle| bundle.differences() + &bundle.differences_under_logical())
        .collect();
    match (report.is_empty(), count) {
        (false, _) => {}
        (true, 1) => println!("1 program prints what it should"),
        (true, _) => println!("{count} programs print what they should"),
    }
    Ok(report)
}

/// The programs, each folder in one executable.
fn chosen(names: &[String]) -> Result<Vec<Bundle>, String> {
    let root = repository().join("tests/programs");
    let named = |path: PathBuf| {
        let name = path.strip_prefix(&root).unwrap_or(&path).with_extension("");
        (name.to_string_lossy().into_owned(), path)
    };
    let folders = programs::folders();
    let sources = folders.iter().flat_map(|folder| programs::sources(folder));
    let all: BTreeMap<String, PathBuf> = sources.map(named).collect();
    if let Some(unknown) = names.iter().find(|name| !all.contains_key(*name)) {
        let example = "a name is FOLDER/NAME in tests/programs, as `values/shifts`";
        return Err(format!("there is no program `{unknown}`: {example}"));
    }
    let mut bundles: BTreeMap<String, Vec<Case>> = BTreeMap::new();
    for (name, path) in all {
        if names.is_empty() || names.contains(&name) {
            let folder = name.split('/').next().unwrap_or_default();
            let cases = bundles.entry(format!("chosen-{folder}")).or_default();
            cases.push(Case::try_of_file(&path)?);
        }
    }
    let bundles = bundles.into_iter();
    Ok(bundles
        .map(|(name, cases)| Bundle::new(name, cases))
        .collect())
}
