//! Feeds with 500 aircraft. No call may produce a delta that exceeds the size limit of a command,
//! even when a sensor lags behind.

use crate::harness::{cluster, turn};
use crate::scene::play;
use cmsl_tests::{Cmsl, build_by};
use std::fmt::Write as _;

/// Returns an SBS feed of 500 aircraft that report their position every second. The first aircraft
/// has an emergency.
pub fn crowd(seconds: i32) -> String {
    let mut text = String::new();
    for (second, number) in
        (0..seconds).flat_map(|second| (0..500).map(move |number| (second, number)))
    {
        let latitude = 33.3 + f64::from(number / 25) * 0.06 + f64::from(second) / 1200.0;
        let (longitude, feet) = (
            -119.3 + f64::from(number % 25) * 0.07,
            3000 + number % 37 * 1000,
        );
        let (callsign, squawk) = match (second, number) {
            (0, 0) => ("<img src=x>".to_owned(), "7700"),
            (0, _) => (format!("CRD{number}"), ""),
            _ => (String::new(), ""),
        };
        let time = format!("12:{:02}:{:02}.{number:03}", second / 60, second % 60);
        let rest = format!("{callsign},{feet},180,0,{latitude},{longitude},0,{squawk}");
        writeln!(text, "MSG,3,1,1,A{number:05X},1,2024/05/17,{time},,,{rest}").unwrap();
    }
    text
}

#[test]
#[ignore = "takes long"]
fn crowd_is_tracked_correctly_with_a_killed_host_or_a_twin() {
    let feed = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&feed, crowd(90)).unwrap();
    let feed = ["--feed", feed.path().to_str().unwrap()];
    let unreplicated = play(crowd(90), &[]);
    let account = cluster(
        &["--kill", "host4@1"],
        &[&feed[..], &["--speed", "max"]].concat(),
    );
    let all = account.all();
    assert_eq!(
        account.text("track_hash"),
        unreplicated.says("").hash(),
        "{all}"
    );

    // A sensor may fall too far behind at this speed, but none of its reports is lost.
    let account = cluster(&[], &[&feed[..], &["--http", "127.0.0.1:0"]].concat());
    assert_eq!(account.number("fixes"), 45_000, "{}", account.all());
    assert_eq!(account.number("lost"), 0, "{}", account.all());
}

#[test]
#[ignore = "takes long"]
fn backlog_is_processed_in_calls_that_fit_a_command() {
    let _turn = turn();
    let command = Cmsl::new(["build"]).env("CARGO_PROFILE_DEV_OPT_LEVEL", "1");
    let program = build_by(command, "tests/air_traffic/crowds.cmsl");
    let scenes = [
        "a sensor falls silent",
        "the end comes first",
        "a long silence",
        "a sensor comes late",
        "coarse times",
        "full histories",
    ];
    let run = Cmsl::new(["run", "--hosts", "1"]).arg(program).arg("--");
    let said = run.args(scenes).run().expect_status(0).stdout;
    let expected = scenes.map(|scene| format!("{scene}: as in order\n"));
    assert_eq!(said, expected.concat());
}
