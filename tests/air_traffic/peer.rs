//! Live feeds from other processes: the example's own `--replay`, and Debian's
//! `dump1090-mutability`.

use crate::harness::{Audit, program, sample};
use cmsl_harness::{Process, free_addresses, until};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Runs the unreplicated program on a live feed and returns its audit. `words` must make the run
/// stop, with `--once` or `--seconds`.
fn heard(words: &[&str]) -> Audit {
    let mut command = Command::new(program());
    command.args(["--", "--unreplicated", "--json"]).args(words);
    let outcome = cmsl_tests::run(command).expect_status(0);
    Audit::of(&outcome)
}

#[test]
fn beast_stream_gives_the_same_totals_as_the_file() {
    let _turn = crate::harness::turn();
    let mut command = Command::new(program());
    command
        .args(["--", "--replay", ":0", "--speed", "max", "--feed"])
        .arg(sample())
        .stdout(Stdio::piped());
    let mut replay = Process::spawn(&mut command);
    let line = replay.read_line();
    let address = line.trim().rsplit(' ').next().unwrap().to_owned();
    let feed = format!("tcp://{address}");
    let account = heard(&["--feed", &feed, "--format", "beast", "--once"]);
    assert_eq!(account.number("frames"), 32_520, "{}", account.all());
    assert_eq!(account.number("squitters"), 10_925, "{}", account.all());
    assert_eq!(account.number("fixes"), 3_788, "{}", account.all());
    assert_eq!(account.number("aircraft"), 55, "{}", account.all());
    assert_eq!(account.number("lost"), 0, "{}", account.all());
}

#[test]
#[ignore = "needs dump1090-mutability"]
fn dump1090_accepts_our_replay_and_feeds_our_sensors() {
    let _turn = crate::harness::turn();
    let free = free_addresses(4);
    let [input, beast, sbs, avr] = std::array::from_fn(|place| free[place].port());
    let mut command = Command::new("dump1090-mutability");
    command.args(["--net-only", "--quiet", "--net-ri-port", "0"]);
    for (flag, port) in [
        ("--net-bi-port", input),
        ("--net-bo-port", beast),
        ("--net-sbs-port", sbs),
        ("--net-ro-port", avr),
    ] {
        command.arg(flag).arg(port.to_string());
    }
    let _decoder = Process::spawn(command.stdout(Stdio::null()).stderr(Stdio::null()));
    until("dump1090 to listen", || {
        TcpStream::connect(("127.0.0.1", beast)).ok()
    });
    // Connect the sensors first, then replay the sample into dump1090.
    let sensors = [(beast, "beast"), (sbs, "sbs")].map(|(port, format)| {
        std::thread::spawn(move || {
            let feed = format!("tcp://127.0.0.1:{port}");
            heard(&["--feed", &feed, "--format", format, "--seconds", "25"])
        })
    });
    let to = format!("tcp://127.0.0.1:{input}");
    let mut replay = Command::new(program());
    replay
        .args(["--", "--replay", &to, "--speed", "8", "--feed"])
        .arg(sample());
    std::thread::sleep(Duration::from_secs(3));
    let outcome = cmsl_tests::run(replay).expect_status(0);
    assert!(
        outcome.stdout.contains("32520 frames"),
        "{}",
        outcome.stdout
    );
    for sensor in sensors {
        let account = sensor.join().unwrap();
        // dump1090 drops frames and positions that it considers weak: it forwards 8,437 of the
        // 10,925 squitters in every run. Most of the data must arrive.
        assert!(account.number("squitters") > 8_000, "{}", account.all());
        assert!(account.number("aircraft") > 40, "{}", account.all());
        assert!(account.number("fixes") > 1_000, "{}", account.all());
        assert_eq!(account.number("lost"), 0, "{}", account.all());
    }
}
