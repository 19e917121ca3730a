//! Runs clippy on the Rust generated for the test programs, the programs in the book, and the
//! examples.
//!
//! The manifest of a generated crate allows a few lints, each with a reason. The test removes these
//! allowances and checks that exactly the allowed lints fire, so that none is missing or
//! unnecessary. A module included in a user's crate cannot rely on our manifest, so it must be free
//! of warnings however strict that crate is.

use crate::book;
use cmsl_tests::programs as bundle;
use cmsl_tests::programs::{Bundle, Case};
use cmsl_tests::{Cmsl, beside_tests, repository, run};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

#[test]
#[ignore = "takes long"]
fn program_with_extern_code_passes_clippy() {
    let folder = beside_tests("linted-with-its-rust");
    let _ = Cmsl::new(["emit", "--out"])
        .arg(&folder)
        .arg(repository().join("examples/air-traffic-control"))
        .run()
        .expect_status(0);
    // Clippy runs offline, and the example has dependencies that the workspace lacks.
    let mut fetch = Command::new(env!("CARGO"));
    fetch.arg("fetch").current_dir(&folder);
    let _ = run(fetch).expect_status(0);
    let complaints = complaints(&folder);
    assert!(complaints.is_empty(), "{}", shown(&complaints));
}

/// Extern code that calls the operating system directly and iterates over a `HashMap`.
const DIRECT: &str = "//! Three things that no simulation can give.

use std::collections::HashMap;

pub fn total() -> i64 {
    let known: HashMap<i64, std::time::Instant> = HashMap::new();
    let mut total = i64::try_from(std::fs::read(\"a\").map_or(0, |bytes| bytes.len())).unwrap_or(0);
    for key in known.keys() {
        total += key;
    }
    println!(\"{:?}\", std::time::Instant::now());
    total
}
";

/// Extern code that goes through `Outside` instead.
const HANDED: &str = "//! What a simulation can give.

use cmsl_runtime::Outside;

pub fn total(outside: &mut Outside) -> i64 {
    let bytes = outside.read(\"a\").map_or(0, |bytes| bytes.len());
    println!(\"{:?}\", outside.monotonic());
    i64::try_from(bytes).unwrap_or(0)
}
";

#[test]
#[ignore = "takes long"]
fn clippy_rejects_extern_code_that_cannot_be_simulated() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
    write(
        "cmsl.toml",
        "name = \"direct\"\nmain = \"main.cmsl\"\nextern = \"code.rs\"\n",
    );
    let program =
        "extern \"rust\" { long total (); }\nvoid main () { println (\"{}\", total ()); }\n";
    write("main.cmsl", program);
    let complaints_of = |code: &str| {
        write("code.rs", code);
        let crate_folder = beside_tests("linted-outside");
        let emit = Cmsl::new(["emit", "--out"])
            .arg(&crate_folder)
            .arg(folder.path());
        let _ = emit.run().expect_status(0);
        complaints(&crate_folder)
    };
    let direct = complaints_of(DIRECT);
    let lints: Vec<&str> = direct.iter().map(|(lint, _)| lint.as_str()).collect();
    let mut expected = ["clippy::disallowed_methods"; 3];
    expected[2] = "clippy::iter_over_hash_type";
    let mut sorted = lints.clone();
    sorted.sort_unstable();
    assert_eq!(sorted, expected, "{}", shown(&direct));
    assert!(
        shown(&direct).contains("use 'outside.monotonic'"),
        "{}",
        shown(&direct)
    );
    let handed = complaints_of(HANDED);
    assert!(handed.is_empty(), "{}", shown(&handed));
}

#[test]
#[ignore = "takes long"]
fn generated_rust_triggers_exactly_the_allowed_lints() {
    let folder = bundle::write("linted-bare", &bundles());
    let manifest = folder.join("Cargo.toml");
    let text = std::fs::read_to_string(&manifest).unwrap();
    let (bare, allowed) = without_allowances(&text);
    std::fs::write(&manifest, bare).unwrap();
    let complaints = complaints(&folder);
    let needed: BTreeSet<String> = complaints.iter().map(|(lint, _)| lint.clone()).collect();
    assert_eq!(allowed, needed, "{}", shown(&complaints));
}

/// A crate root with the strictest lints that ordinary Rust code can satisfy.
const STRICT: &str = "//! A crate that is strict with itself.
#![deny(
    warnings,
    future_incompatible,
    let_underscore,
    nonstandard_style,
    rust_2018_idioms,
    unused,
    missing_copy_implementations,
    missing_debug_implementations,
    missing_docs,
    trivial_casts,
    trivial_numeric_casts,
    unreachable_pub,
    unused_lifetimes,
    unused_qualifications,
    unused_results,
    clippy::all,
    clippy::nursery,
    clippy::pedantic,
    clippy::allow_attributes,
    clippy::arithmetic_side_effects,
    clippy::indexing_slicing,
    clippy::missing_docs_in_private_items,
    clippy::unwrap_used
)]
";

#[test]
#[ignore = "takes long"]
fn included_modules_pass_clippy_in_a_strict_crate() {
    let folder = bundle::write("linted-included", &[]);
    let manifest = folder.join("Cargo.toml");
    let text = std::fs::read_to_string(&manifest).unwrap();
    // Remove our lint settings, which a user's crate does not have.
    let (head, rest) = text.split_once("[lints.rust]").unwrap();
    let (_, profiles) = rest.split_once("[profile.dev]").unwrap();
    std::fs::write(&manifest, format!("{head}[profile.dev]{profiles}")).unwrap();
    std::fs::create_dir_all(folder.join("src")).unwrap();
    let mut root = STRICT.to_owned();
    for path in [
        "tests/embedded/src/store.cmsl",
        "tests/embedded/tests/values.cmsl",
        "tests/fuzz/service/service.cmsl",
    ] {
        let path = repository().join(path);
        let name = path.file_stem().unwrap().to_string_lossy();
        let mut read = |path: &Path| std::fs::read(path);
        let module = cmsl_codegen::build::module(&path, &name, &mut read).unwrap();
        std::fs::write(folder.join(format!("src/{name}.rs")), module.text).unwrap();
        root.push_str(&format!("include!(\"{name}.rs\");\n"));
        let name = format!("typed_{name}");
        let module = cmsl_codegen::build::Options::new()
            .module(&path, &name, &mut read)
            .unwrap();
        std::fs::write(folder.join(format!("src/{name}.rs")), module.text).unwrap();
        root.push_str(&format!("include!(\"{name}.rs\");\n"));
    }
    std::fs::write(folder.join("src/lib.rs"), root).unwrap();
    let complaints = complaints(&folder);
    assert!(complaints.is_empty(), "{}", shown(&complaints));
}

/// Returns all programs except those that need their own crate.
fn bundles() -> Vec<Bundle> {
    let mut bundles = Bundle::of_all_folders();
    bundles.push(Bundle::new("book".to_owned(), book::programs()));
    let supply = Case::of_file(&repository().join("examples/supply-chain/src/main.cmsl"));
    bundles.push(Bundle::new("supply".to_owned(), vec![supply]));
    bundles
}

/// Runs clippy on a crate and returns the lint name and message of each diagnostic.
fn complaints(folder: &Path) -> Vec<(String, String)> {
    let mut cargo = bundle::cargo("clippy", folder);
    cargo.args(["--message-format=json", "--no-deps", "--"]);
    cargo.args(["-D", "warnings"]);
    let outcome = run(cargo);
    let mut finished = false;
    let mut complaints = Vec::new();
    for line in outcome.stdout.lines() {
        let message: Value = serde_json::from_str(line).unwrap();
        finished |= message["reason"] == "build-finished";
        let lint = message["message"]["code"]["code"].as_str();
        let text = message["message"]["rendered"].as_str();
        if let (Some(lint), Some(text)) = (lint, text) {
            complaints.push((lint.to_owned(), text.to_owned()));
        }
    }
    assert!(finished, "{}", outcome.stderr);
    complaints
}

fn shown(complaints: &[(String, String)]) -> String {
    let lines = complaints
        .iter()
        .map(|(lint, text)| format!("{lint}: {text}\n"));
    lines.collect()
}

/// Returns the manifest without its `allow` entries, and the lints that they allowed.
fn without_allowances(manifest: &str) -> (String, BTreeSet<String>) {
    let (mut bare, mut lints) = (String::new(), BTreeSet::new());
    let mut group = "";
    for line in manifest.lines() {
        if line.starts_with('[') {
            group = if line == "[lints.clippy]" {
                "clippy::"
            } else {
                ""
            };
        }
        match line.strip_suffix(" = \"allow\"") {
            Some(lint) => _ = lints.insert(format!("{group}{lint}")),
            None => bare.extend([line, "\n"]),
        }
    }
    (bare, lints)
}
