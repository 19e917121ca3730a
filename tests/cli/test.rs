//! Tests of `cmsl test`.

use cmsl_tests::{Cmsl, Outcome, repository};
use std::path::Path;

fn test_in(folder: &Path, words: &[&str]) -> Outcome {
    let project = repository().join("tests/cli/test");
    let command = Cmsl::new(["test"]).arg(project).args(words);
    command.current_dir(folder).run()
}

fn verdicts(outcome: &Outcome) -> Vec<&str> {
    let lines = outcome.stdout.lines();
    lines.filter(|line| line.contains(" ... ")).collect()
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn tests_run_on_fresh_clusters_and_failures_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let outcome = test_in(folder.path(), &["--junit", "out/tests.xml"]).expect_status(1);
    let expected = [
        "test time::a timer runs neither early nor late ... ok",
        "test time::a waiting call ends with the timer ... ok",
        "test time::a timeout comes before a later timer ... ok",
        "test time::no period is left out ... ok",
        "test fails: <operands> & \"output\" ... FAILED",
        "test fails: a missing key ... FAILED",
        "test fails only under faults ... ok",
        "test in the folder ... ok",
        "test tests/program.cmsl ... ok",
    ];
    assert_eq!(verdicts(&outcome), expected, "{}", outcome.stdout);
    for part in [
        "printed \u{1b}\ninfo: logged\n",
        "where got is 3",
        "where the key is \"tea\"",
        "in lease::price at ",
        "in test \"fails: a missing key\" at ",
        "test result: FAILED. 7 passed; 2 failed; 0 filtered out;",
    ] {
        assert!(outcome.stdout.contains(part), "{part}: {}", outcome.stdout);
    }
    assert!(!outcome.stdout.contains("a whole program"));
    // Skipped time is no error of a clock.
    assert!(!outcome.stdout.contains(" s ahead"), "{}", outcome.stdout);
    let xml = std::fs::read_to_string(folder.path().join("out/tests.xml")).unwrap();
    for part in [
        r#"<testsuite name="leases" tests="9" failures="2" "#,
        r#"<testcase name="fails: &lt;operands&gt; &amp; &quot;output&quot;" "#,
        r#"<failure message="assertion_failed: got 3">"#,
        r"<system-out>printed \u{1b}",
    ] {
        assert!(xml.contains(part), "{part}: {xml}");
    }

    let words = ["--show-output", "program", "in the"];
    let outcome = test_in(folder.path(), &words).expect_status(0);
    assert_eq!(verdicts(&outcome), expected[7..]);
    assert!(outcome.stdout.contains("a whole program"));
    assert!(outcome.stdout.contains("2 passed; 0 failed; 7 filtered"));

    let words = ["--exact", "in the folder", "fails", "--byzantine", "1"];
    let outcome = test_in(folder.path(), &words).expect_status(0);
    assert_eq!(verdicts(&outcome), [expected[7]]);
    let outcome = test_in(folder.path(), &["time::a timer", "--byzantine", "1"]);
    let _ = outcome.expect_status(0);

    let outcome = test_in(folder.path(), &["only under", "--seeds", "1..8"]).expect_status(1);
    let mut lines = outcome.stdout.lines();
    let replay = lines.find_map(|line| line.strip_prefix("-- to replay: cmsl "));
    let replay = Cmsl::new(replay.expect(&outcome.stdout).split(' ')).current_dir(&folder);
    let replayed = replay.run().expect_status(1).stdout;
    assert!(replayed.contains("assertion_failed: slow"), "{replayed}");
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn tests_of_a_new_project_pass() {
    let folder = tempfile::tempdir().unwrap();
    let new = Cmsl::new(["new", "auction"]).current_dir(&folder);
    let _ = new.run().expect_status(0);
    let test = Cmsl::new(["test", "--seeds", "1..2"]).current_dir(folder.path().join("auction"));
    let outcome = test.run().expect_status(0);
    assert!(
        outcome.stdout.contains("ok. 2 passed") && outcome.stdout.contains("... ok (2 runs with "),
        "{}",
        outcome.stdout
    );
}

#[test]
#[ignore = "takes long"]
fn tests_of_the_examples_pass_under_faults() {
    let folder = tempfile::tempdir().unwrap();
    for example in std::fs::read_dir(repository().join("examples")).unwrap() {
        let mut path = example.unwrap().path();
        if path.ends_with("job-queue") {
            path.push("src/queue.cmsl");
        }
        let lock = || std::fs::read(path.join("cmsl.lock")).ok();
        let (test, before) = (Cmsl::new(["test", "--seeds", "1..10"]).arg(&path), lock());
        let outcome = test.current_dir(&folder).run().expect_status(0);
        assert!(!verdicts(&outcome).is_empty());
        assert_eq!(lock(), before);
    }
}

#[test]
fn tests_are_checked_but_not_built_into_the_program() {
    let folder = tempfile::tempdir().unwrap();
    let run = |words: &[&str], text: &str| {
        std::fs::write(folder.path().join("a.cmsl"), text).unwrap();
        Cmsl::new(words).current_dir(&folder).run()
    };
    let program = "int test (int test) { return test; }\nvoid main () { test (1); }\n";
    let wrong = format!("{program}test \"x\" {{ missing (); }}\ntest \"x\" {{}}\n");
    let emit = ["emit", "a.cmsl", "--stdout"];
    assert_eq!(
        run(&emit, &wrong).expect_status(0).stdout,
        run(&emit, program).stdout
    );
    let checked = run(&["check", "a.cmsl"], &wrong).expect_status(1).stderr;
    assert!(checked.contains("has 2 errors"), "{checked}");
    let _ = run(&["test", "a.cmsl"], &wrong).expect_status(125);

    let right = format!("{program}module m {{ test \"main\" {{ test (2); }} }}\n");
    let listed = run(&["test", "a.cmsl", "--list"], &right).expect_status(0);
    assert_eq!(listed.stdout, "a.cmsl:3:17: m::main\n");
    let unknown = run(&["sim", "a.cmsl", "--test", "m::mian"], &right).expect_status(2);
    assert!(unknown.stderr.contains("did you mean \"m::main\"?"));
    let none = run(&["test", "a.cmsl"], program).expect_status(0);
    assert!(none.stdout.contains("running 0 tests"), "{}", none.stdout);
}

#[test]
fn lines_may_end_in_a_carriage_return() {
    let folder = tempfile::tempdir().unwrap();
    let text = "// A comment.\rvoid main () {\r    missing ();\r}\r";
    std::fs::write(folder.path().join("a.cmsl"), text).unwrap();
    let check = Cmsl::new(["check", "a.cmsl"]).current_dir(&folder);
    let said = check.run().expect_status(1).stderr;
    assert!(said.contains("a.cmsl:3:5"), "{said}");
}

#[test]
fn name_in_place_of_the_project_and_filter_without_a_match_get_advice() {
    let project = repository().join("tests/cli/test");
    let run = |words: &[&str]| Cmsl::new(["test"]).args(words).current_dir(&project).run();
    let misplaced = run(&["timer"]).expect_status(2).stderr;
    assert!(misplaced.contains("`cmsl test . \"timer\"`"), "{misplaced}");
    let unmatched = run(&[".", "no such test"]).expect_status(0).stderr;
    assert!(unmatched.contains("no test has such a name"), "{unmatched}");
}
