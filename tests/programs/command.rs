//! `cargo run -p cmsl-tests --bin programs -- values/shifts` runs one program of this folder as the
//! tests do.
//!
//! A program that cannot be built and a program with wrong output give different exit statuses, so
//! that a search for compiler bugs can distinguish them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use cmsl_tests::programs::{self, Bundle, Case};
use cmsl_tests::{repository, same_command};

const USAGE: &str = "\
Runs programs of tests/programs and compares their output with the .out files.

Usage: cargo run -p cmsl-tests --bin programs -- [FOLDER/NAME]...

Example: `values/shifts` is tests/programs/values/shifts.cmsl, and its expected output is in shifts.out.
Without names all programs run, each on one host and, if it has server classes, on a cluster of four,
as written, with `protocol logical` and with `model byzantine`.
With UPDATE_EXPECT=1 in the environment, the .out files are rewritten; review them before you commit.

Status: 0 if all outputs match, 1 if one differs, 2 if a program does not exist or cannot be built.";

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

/// Runs the named programs, or all if `names` is empty, and returns the differences.
fn run(names: &[String]) -> Result<String, String> {
    let bundles = chosen(names)?;
    let count: usize = bundles.iter().map(|bundle| bundle.cases.len()).sum();
    eprintln!("building; the first build takes a few minutes");
    same_command();
    programs::try_build("programs-chosen", &bundles)?;
    let report: String = bundles
        .iter()
        .map(|bundle| {
            bundle.differences()
                + &bundle.differences_under_logical()
                + &bundle.differences_under_byzantine()
        })
        .collect();
    match (report.is_empty(), count) {
        (false, _) => {}
        (true, 1) => println!("1 program passed"),
        (true, _) => println!("{count} programs passed"),
    }
    Ok(report)
}

/// Returns the selected programs, in one bundle per folder.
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
        let example = "a name is FOLDER/NAME in tests/programs, such as `values/shifts`";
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
