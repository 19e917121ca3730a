//! The sensors' journals stay small however long the program runs, and still serve the audit.

use crate::harness::{Audit, alone, program, turn};
use cmsl_harness::{Process, until};
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::UNIX_EPOCH;

/// Runs the program on a recording of `batches` messages that are 3 s apart, so that each is sent
/// in a batch of its own.
fn run(batches: i64, journals: &Path) -> Audit {
    let line = |index| {
        format!(
            "{},8D4840D6202CC371C32CE0576098\n",
            1_700_000_000 + 3 * index
        )
    };
    let feed = tempfile::NamedTempFile::new().unwrap();
    fs::write(&feed, (0..batches).map(line).collect::<String>()).unwrap();
    let (feed, journals) = (feed.path().to_str().unwrap(), journals.to_str().unwrap());
    let words = [
        "--unreplicated",
        "--json",
        "--speed",
        "max",
        "--sensors",
        "1",
    ];
    let words = [&words[..], &["--feed", feed, "--journals", journals]].concat();
    Audit::of(&alone(words).expect_status(0))
}

#[test]
#[cfg_attr(not(feature = "slow"), ignore = "needs --features slow")]
fn long_run_is_audited_from_journals_of_bounded_size() {
    let folder = tempfile::tempdir().unwrap();
    // The audit reads every journal in the folder. This one is from a sensor that died in 1970 with
    // a batch in flight.
    let dead = "sensor 2 0\nsent 1 5 7 1000\n";
    fs::write(folder.path().join("sensor-2-0.journal"), dead).unwrap();
    let account = run(4000, folder.path());
    for entry in fs::read_dir(&folder).unwrap().map(Result::unwrap) {
        let bytes = entry.metadata().unwrap().len();
        assert!(bytes < 257 << 10, "{entry:?} has {bytes} bytes");
    }
    // Each message gives one report of each sensor, and each sensor reports the end.
    let numbers = ["sent", "acknowledged", "lost", "abandoned"].map(|key| account.number(key));
    assert_eq!(numbers, [8002, 8002, 0, 5], "{}", account.all());
    // The gap does not reach back to the dead sensor's batch.
    assert!(account.gap_s() < 1e9, "{}", account.all());
}

#[test]
fn second_run_replaces_the_journals_of_the_first() {
    let folder = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        assert_eq!(run(3, folder.path()).number("lost"), 0);
    }
}

#[test]
fn only_abandoned_journals_of_earlier_runs_are_removed() {
    let (_turn, base) = (turn(), tempfile::tempdir().unwrap());
    let now = UNIX_EPOCH.elapsed().unwrap().as_micros();
    let (idle, journal) = ("sensor 1 0\nstarted 1000\n", "sensor-1-0.journal");
    let busy = format!("{idle}sent 1 1 7 {now}\n");
    // Folders are examined in this order.
    let files = [
        ("air-traffic-0", journal, idle),
        ("air-traffic-0000000000000001", journal, &busy),
        ("air-traffic-0000000000000002", journal, idle),
        ("air-traffic-0000000000000002", "feed-1", ""),
        ("air-traffic-0000000000000003", journal, idle),
    ];
    let paths = files.map(|(folder, name, text)| {
        let folder = base.path().join(folder);
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(name), text).unwrap();
        folder.join(name)
    });
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let feed = format!("tcp://{}", silent.local_addr().unwrap());
    let mut command = Command::new(program());
    command.env("TMPDIR", base.path()).stdout(Stdio::null());
    let _run = Process::spawn(command.args(["--", "--unreplicated", "--feed", &feed]));
    let [kept @ .., abandoned] = paths;
    until("removal of the abandoned folder", || {
        (!abandoned.parent()?.exists()).then_some(())
    });
    assert!(kept.iter().all(|path| path.exists()));
}
