//! Programs and what they print.
//!
//! Each `FOLDER/NAME.cmsl` here has its output in `NAME.out`, byte for byte, and perhaps the Rust
//! code behind its `extern` declarations in `NAME.rs`. Comments in its first lines say more:
//!
//! - `// args: …` and `// status: …` (0 if absent);
//! - `// stderr: …`, a text that must occur there;
//! - `// hosts: 1` or `// hosts: 4`, what it needs.
//!
//! A program runs on one host and, if it has server classes, on the four of a cluster, with equal
//! output; what says `hosts` runs there only. `UPDATE_EXPECT=1` writes the outputs; read them
//! against the language's page before you keep them. What runs on four hosts runs there once more,
//! with `protocol logical` and two or three replicas for each server that uses no Rust code.
//!
//! The programs of the book are run too, its other examples are checked, and the Rust that it shows
//! is compared.

mod book;
mod limits;
mod lint;

use cmsl_runtime::identity::Replication;
use cmsl_tests::programs::{self, Bundle, LOGICAL, Place};
use std::sync::LazyLock;

static BUILT: LazyLock<Vec<Bundle>> = LazyLock::new(|| {
    let bundles = Bundle::of_all_folders();
    programs::build("programs-in-one", &bundles);
    bundles
});

#[test]
fn each_program_prints_what_is_written_beside_it() {
    let report: String = BUILT.iter().map(Bundle::differences).collect();
    assert!(report.is_empty(), "{report}");
}

#[test]
fn each_program_prints_the_same_under_protocol_logical() {
    let report: String = BUILT
        .iter()
        .map(Bundle::differences_under_logical)
        .collect();
    assert!(report.is_empty(), "{report}");
}

#[test]
fn a_bundle_does_change_the_protocol() {
    let mut cases = BUILT
        .iter()
        .flat_map(|bundle| bundle.cases.iter().map(move |case| (bundle, case)));
    // A method of it creates a server with a name, which stays.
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
fn each_program_of_the_book_prints_what_stands_below_it() {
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
fn the_rust_in_the_book_is_what_is_printed_today() {
    let report = book::outdated_rust();
    assert!(report.is_empty(), "{report}");
}

#[test]
fn every_page_of_the_book_is_in_its_summary() {
    let report = book::pages_out_of_the_summary();
    assert!(report.is_empty(), "{report}");
}
