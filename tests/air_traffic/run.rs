//! Runs without host failures, and invalid input.

use crate::harness::{Audit, alone, cluster, sample, undisturbed};
use flate2::read::GzDecoder;
use std::io::{Read, Write};

/// Returns the lines of the sample.
fn lines() -> Vec<String> {
    let mut text = String::new();
    GzDecoder::new(std::fs::File::open(sample()).unwrap())
        .read_to_string(&mut text)
        .unwrap();
    text.lines().map(str::to_owned).collect()
}

fn written(lines: &[String]) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(lines.join("\n").as_bytes()).unwrap();
    file
}

fn decoded(words: &[&str]) -> serde_json::Value {
    let outcome = alone([&["--decode", "--speed", "max"], words].concat()).expect_status(0);
    serde_json::from_str(outcome.stdout.lines().last().unwrap()).unwrap()
}

#[test]
fn an_undisturbed_run_accounts_for_every_report() {
    let account = undisturbed();
    account.assert_undisturbed_tracks();
    assert_eq!(account.number("abandoned"), 0, "{}", account.all());
}

#[test]
#[ignore = "needs CMSL_TEST_OPTIMISED"]
fn an_undisturbed_run_keeps_its_leader() {
    let account = undisturbed();
    assert_eq!(account.number("failovers"), 0, "{}", account.all());
}

#[test]
fn the_unreplicated_program_finds_the_same_tracks() {
    let outcome = alone([
        "--feed",
        sample().to_str().unwrap(),
        "--unreplicated",
        "--speed",
        "max",
        "--json",
    ])
    .expect_status(0);
    Audit::of(&outcome).assert_undisturbed_tracks();
}

#[test]
#[ignore = "takes long"]
fn a_second_sensor_changes_neither_tracks_nor_fixes() {
    let account = cluster(&[], &["--sensors", "1", "--speed", "max"]);
    account.assert_undisturbed_tracks();
    assert!(account.number("sent") < undisturbed().number("sent"));
}

#[test]
#[ignore = "takes long"]
fn the_speed_changes_no_track() {
    cluster(&[], &["--speed", "20"]).assert_undisturbed_tracks();
}

#[test]
fn corrupt_lines_are_counted_skipped_and_reported_once() {
    let mut lines = lines();
    // Corrupt only short frames, not extended squitters, so that the decoded totals do not change.
    let short: Vec<usize> = (0..lines.len())
        .filter(|at| lines[*at].len() == 16)
        .take(3)
        .collect();
    for (at, damage) in short
        .iter()
        .zip(["*02xx;", "garbage\u{7}", "*02C60B9ED4497"])
    {
        lines[*at] = damage.to_owned();
    }
    let file = written(&lines);
    let facts = decoded(&["--feed", file.path().to_str().unwrap()]);
    assert_eq!(facts["frames"], 32_520);
    assert_eq!(facts["fixes"], 3_788);
    assert_eq!(facts["corrupted"], 3);

    let words = [
        "--feed",
        file.path().to_str().unwrap(),
        "--unreplicated",
        "--speed",
        "max",
        "--json",
    ];
    let outcome = alone(words).expect_status(0);
    let told: Vec<&str> = outcome
        .stderr
        .lines()
        .filter(|line| line.contains("could not be read"))
        .collect();
    assert_eq!(told.len(), 1, "{}", outcome.stderr);
    assert!(told[0].contains("3 of 32520"), "{}", told[0]);
    Audit::of(&outcome).assert_undisturbed_tracks();
}

#[test]
fn wrong_arguments_are_refused_before_anything_starts() {
    for (words, what) in [
        (&["--feed", "/nowhere/feed.avr"][..], "/nowhere/feed.avr"),
        (&["--feed", "tcp://receiver"], "port"),
        (&["--format", "morse"], "morse"),
        (&["--speed", "fast"], "fast"),
        (&["--speed", "-1"], "--speed"),
        (&["--antenna", "91,0"], "--antenna"),
        (&["--bogus"], "--bogus"),
        (&["--rate"], "--rate"),
    ] {
        let outcome = alone(words).expect_status(2);
        assert!(
            outcome.stderr.contains(what),
            "{words:?}: {}",
            outcome.stderr
        );
        assert!(!outcome.stderr.contains("panicked"), "{}", outcome.stderr);
    }
}
