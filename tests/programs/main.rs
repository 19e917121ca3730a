//! Runs CMSL programs and compares their output with the expected output.
//!
//! Each `FOLDER/NAME.cmsl` has its exact output in `NAME.out`. The Rust code for its `extern`
//! declarations, if any, is in `NAME.rs`. Comments at the top of a program set options:
//!
//! - `// args: …` gives the arguments, and `// status: …` the exit status (default 0);
//! - `// stderr: …` gives a string that must occur on standard error, after any earlier one;
//! - `// hosts: 1` or `// hosts: 4` restricts the program to that number of hosts;
//! - `// not byzantine: …` names the rule that changes the output under `model byzantine`;
//! - `// not logical: …` names the rule that excludes `protocol logical`.
//!
//! A program runs on one host and, if it has server classes, on a cluster of four, with the same
//! output. A program that runs on four hosts runs there a second time, with `protocol logical` and
//! two or three replicas for each server that uses no Rust code. Every program with server classes
//! also runs in a Byzantine cluster, with `tolerance (1) model byzantine`. `UPDATE_EXPECT=1` rewrites the
//! `.out` files; check them against the language reference before you commit them.
//!
//! The programs in the book are run too, its other examples are compiled, and its Rust excerpts are
//! compared with the generated code.

mod book;
mod limits;
mod lint;
mod types;

use cmsl_runtime::identity::Replication;
use cmsl_tests::programs::{self, Bundle, LOGICAL, Place};
use std::sync::LazyLock;

static BUILT: LazyLock<Vec<Bundle>> = LazyLock::new(|| {
    let bundles = Bundle::of_all_folders();
    programs::build("programs-in-one", &bundles);
    bundles
});

#[test]
fn each_program_prints_its_expected_output() {
    let report: String = BUILT.iter().map(Bundle::differences).collect();
    assert!(report.is_empty(), "{report}");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn each_program_prints_the_same_under_protocol_logical() {
    let report: String = BUILT
        .iter()
        .map(Bundle::differences_under_logical)
        .collect();
    assert!(report.is_empty(), "{report}");
}

#[test]
#[ignore = "takes long"]
fn each_program_prints_the_same_under_model_byzantine() {
    let report: String = BUILT
        .iter()
        .map(Bundle::differences_under_byzantine)
        .collect();
    assert!(report.is_empty(), "{report}");
}

#[test]
fn logical_mode_of_a_bundle_takes_effect() {
    let mut cases = BUILT
        .iter()
        .flat_map(|bundle| bundle.cases.iter().map(move |case| (bundle, case)));
    // A method of this program creates a named server, which outlives the program.
    let (bundle, case) = cases
        .find(|(_, case)| case.name == "replicated_calls_servers")
        .unwrap();
    let hosts = programs::start_hosts(&bundle.executable(), &LOGICAL);
    let mut command = bundle.command(case);
    command
        .env("CMSL_CLUSTER", hosts.address_list())
        .envs(LOGICAL);
    assert_eq!(case.differences(Place::Logical, command), "");
    let servers = cmsl_runtime::status::ask(&hosts.addresses).unwrap().servers;
    let left = servers
        .iter()
        .find(|one| one.about.name.is_some() && one.about.class == "account")
        .unwrap();
    assert_eq!(left.about.protocol, Replication::Logical);
    let members = left.replicas.iter().filter(|(_, one)| left.is_member(one));
    assert!(members.count() >= 2, "{left:?}");
}

#[test]
fn each_program_of_the_book_prints_its_documented_output() {
    let bundle = Bundle::new("book".to_owned(), book::programs());
    programs::build("book-in-one", std::slice::from_ref(&bundle));
    let report = bundle.differences();
    assert!(report.is_empty(), "{report}");
}

#[test]
fn each_fragment_of_the_book_compiles() {
    let report = book::mistakes_in_fragments();
    assert!(report.is_empty(), "{report}");
}

#[test]
fn rust_in_the_book_matches_the_generated_code() {
    let report = book::outdated_rust();
    assert!(report.is_empty(), "{report}");
}

#[test]
fn every_page_of_the_book_is_in_its_summary() {
    let report = book::pages_out_of_the_summary();
    assert!(report.is_empty(), "{report}");
}
