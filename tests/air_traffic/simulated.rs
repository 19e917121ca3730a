//! Runs the example in the simulator. Its Rust code must do all I/O through the simulated hosts.

use crate::harness::{Audit, alone, sample};
use cmsl_tests::{Cmsl, Outcome, repository};
use flate2::read::GzDecoder;

fn simulate(words: &[&str]) -> Outcome {
    let folder = tempfile::tempdir().unwrap();
    let sim = Cmsl::new(["sim"])
        .arg(repository().join("examples/air-traffic-control"))
        .args(words)
        .args(["--", "--json"])
        .current_dir(folder.path());
    let outcome = sim.run().expect_status(0);
    assert!(!outcome.stderr.contains("W0701"), "{}", outcome.stderr);
    outcome
}

/// Parses the audit, skipping the lines that the simulator prints.
fn account(outcome: &Outcome) -> Audit {
    let lines: Vec<&str> = outcome.stdout.lines().collect();
    let of_program = lines.into_iter().filter(|line| !line.starts_with("-- "));
    Audit::of(&Outcome {
        stdout: of_program.collect::<Vec<_>>().join("\n"),
        stderr: outcome.stderr.clone(),
        status: outcome.status,
    })
}

#[test]
#[ignore = "takes long"]
fn the_same_seed_gives_the_same_run_and_each_run_the_same_tracks() {
    let sample = sample();
    let words = [
        "--feed",
        sample.to_str().unwrap(),
        "--unreplicated",
        "--json",
    ];
    let unreplicated = Audit::of(&alone([&words[..], &["--speed", "max"]].concat()));
    // Live data is lost in an outage, so the tracks are the same only within the tolerance.
    let first = ["--seed", "1", "--faults", "tolerated"];
    let one = simulate(&first);
    assert_eq!(one.stdout, simulate(&first).stdout);
    // With seven hosts, the simulator can fail some without exceeding a tolerance.
    let other = simulate(&["--seed", "5", "--hosts", "7", "--faults", "tolerated"]);
    assert!(
        other.stdout.contains("-- faults that had an effect: "),
        "{}",
        other.stdout
    );
    for outcome in [&one, &other] {
        let account = account(outcome);
        account.assert_sound();
        assert_eq!(account.number("sent"), unreplicated.number("sent"));
        assert_eq!(account.text("track_hash"), unreplicated.text("track_hash"));
    }
}

/// This runs in the simulator because an overloaded real machine can delay the leader and cause a
/// failover.
#[test]
#[ignore = "takes long"]
fn without_a_fault_every_report_is_answered_at_once() {
    let account = account(&simulate(&["--faults", "none"]));
    account.assert_undisturbed_tracks();
    // This is simulated time, so it is the same on every machine.
    assert!(account.gap_s() <= 0.1, "{}", account.all());
}

#[test]
#[ignore = "takes long"]
fn recording_can_stand_in_for_a_receiver() {
    let folder = tempfile::tempdir().unwrap();
    let plain = folder.path().join("sample.avr");
    let mut compressed = GzDecoder::new(std::fs::File::open(sample()).unwrap());
    let mut file = std::fs::File::create(&plain).unwrap();
    std::io::copy(&mut compressed, &mut file).unwrap();
    let recording = format!("127.0.0.1:30002={}", plain.display());
    let sim = || {
        Cmsl::new(["sim"])
            .arg(repository().join("examples/air-traffic-control"))
            .args(["--faults", "tolerated"])
            .args(["--outside", &recording, "--", "--json", "--sensors", "1"])
            .args(["--feed", "tcp://127.0.0.1:30002", "--once"])
            .run()
            .expect_status(0)
    };
    let (one, other) = (sim(), sim());
    assert_eq!(one.stdout, other.stdout);
    let account = account(&one);
    assert_eq!(account.number("frames"), 32520);
    assert_eq!(account.number("lost"), 0, "{}", account.all());
}
