//! The supply-chain example prints the same output whether or not its leader is killed.

use cmsl_tests::{Cmsl, Outcome, build, repository};

fn run(flags: &[&str], words: &[&str]) -> Outcome {
    let data = tempfile::tempdir().unwrap();
    Cmsl::new(["run"])
        .arg(build("examples/supply-chain"))
        .args(flags)
        .arg("--data")
        .arg(data.path())
        .arg("--")
        .args(words)
        .run()
        .expect_status(0)
}

fn expected() -> String {
    std::fs::read_to_string(repository().join("examples/supply-chain/expected.txt")).unwrap()
}

#[test]
fn output_matches_the_expected_file() {
    assert_eq!(run(&[], &[]).stdout, expected());
}

#[test]
fn output_is_unchanged_when_the_leader_dies_under_load() {
    let outcome = run(&["--kill", "leader@0.5"], &["--requests", "5000"]);
    let expected = expected().replace("300 requests", "5000 requests");
    assert_eq!(outcome.stdout, expected, "{}", outcome.stderr);
}
