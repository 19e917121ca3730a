//! Aircraft that land, taxi and take off again.

use crate::harness::alone;
use crate::scene::{Seen, play};
use crate::sent::assert_has;
use crate::transponder::Recording;
use serde_json::json;

/// An airport in the south-eastern quadrant, far from the default antenna.
const AIRPORT: (f64, f64) = (-33.95, 151.18);

/// Returns the position that lies `nm` north of the airport.
fn north(nm: f64) -> (f64, f64) {
    (AIRPORT.0 + nm / 60.0, AIRPORT.1)
}

#[track_caller]
fn assert_at(seen: &Seen, hex: &str, place: (f64, f64)) {
    let aircraft = seen.aircraft(hex);
    let miss = |key: &str, degrees: f64| (aircraft[key].as_f64().unwrap_or(0.0) - degrees).abs();
    let is_near = miss("lat", place.0) < 5e-4 && miss("lon", place.1) < 5e-4;
    assert!(is_near, "{aircraft} is not at {place:?}");
}

#[test]
fn one_track_follows_a_landing_a_stop_and_a_take_off() {
    let mut feed = Recording::default();
    for second in (0..10).map(f64::from) {
        feed.airborne(second, 1, north(second / 30.0), 100);
        feed.surface(
            second + 10.0,
            1,
            north((second + 10.0) / 30.0),
            (113, Some(0)),
        );
        feed.airborne(second + 120.0, 1, north(0.7 + second / 30.0), 300);
    }
    // The aircraft is parked for longer than a track survives without positions.
    for second in (20..120).step_by(5).map(f64::from) {
        feed.surface(second, 1, north(0.66), (1, None));
    }
    let rolling = play(feed.until(20.0), &[]);
    let expected = json!({"alt_baro": "ground", "gs": 120.0, "track": 0.0});
    assert_has(rolling.aircraft("000001"), &expected);
    assert_at(&rolling, "000001", north(19.0 / 30.0));

    let parked = play(feed.until(120.0), &[]);
    let expected = json!({"alt_baro": "ground", "gs": 0.0, "track": null, "seen_pos": 0.0});
    assert_has(parked.aircraft("000001"), &expected);
    assert_at(&parked, "000001", north(0.66));

    // The first airborne half must not be paired with a half from the ground.
    let lifted = play(feed.until(121.0), &[]);
    assert_eq!(lifted.aircraft("000001")["alt_baro"], 300);
    assert_eq!(lifted.fixes(), parked.fixes());

    let flying = play(feed.until(999.0), &[]);
    let aircraft = flying.aircraft("000001");
    assert_has(aircraft, &json!({"alt_baro": 300, "messages": 49}));
    assert!(aircraft["gs"].as_f64() > Some(60.0), "{aircraft}");
    assert_at(&flying, "000001", north(1.0));
}

/// Returns what the program prints for an SBS feed of two aircraft that are 0.3 NM apart. Their
/// ground flags are empty for five seconds, and then have these values.
fn alerts(flags: [&str; 2]) -> String {
    let line = |(second, index): (usize, usize)| {
        let flag = if second < 5 { "" } else { flags[index] };
        let latitude = 33.94 + 0.005 * index as f64;
        let time = format!("2024/05/17,12:00:{second:02}.000");
        format!("MSG,3,1,1,A0000{index},1,{time},,,,100,,,{latitude},-118.4,,,0,0,0,{flag}\n")
    };
    let lines = (0..10).flat_map(|second| [(second, 0), (second, 1)]);
    let feed = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&feed, lines.map(line).collect::<String>()).unwrap();
    let words = ["--unreplicated", "--speed", "max", "--feed"];
    let outcome = alone(words.into_iter().chain(feed.path().to_str()));
    outcome.expect_status(0).stdout
}

#[test]
fn aircraft_on_the_ground_cause_no_alerts() {
    assert!(alerts(["0", "0"]).contains("PROXIMITY"));
    for flags in [["-1", "-1"], ["-1", "0"]] {
        let printed = alerts(flags);
        assert!(!printed.contains("PROXIMITY"), "{flags:?}: {printed}");
    }
}

#[test]
fn sbs_ground_flag_marks_landing_and_take_off() {
    let line = |(second, (kind, rest)): (usize, &(u8, &str))| {
        format!("MSG,{kind},1,1,A00001,1,2024/05/17,12:00:{second:02}.000,,,{rest}\n")
    };
    let messages = [
        (3, ",100,,,33.94,-118.4,,,,,,0"),
        (3, ",75,,,33.94,-118.4,,,,,,-1"),
        // The flag of a reply does not override a recent position on the ground.
        (5, ",75,,,,,,,,,,0"),
        (2, ",,14,,33.94,-118.4,,,,,,"),
        (3, ",200,,,33.94,-118.4,,,,,,"),
    ];
    for (count, expected) in [
        (3, json!({"alt_baro": "ground"})),
        (4, json!({"alt_baro": "ground", "gs": 14.0, "track": null})),
        (5, json!({"alt_baro": 200})),
    ] {
        let feed: String = messages[..count].iter().enumerate().map(line).collect();
        assert_has(play(feed, &[]).aircraft("a00001"), &expected);
    }
}
