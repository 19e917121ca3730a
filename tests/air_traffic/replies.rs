//! Mode S replies: their squawks, altitudes and air/ground flags, and which addresses are accepted.

use crate::reply::reply;
use crate::scene::{play, recording};
use crate::sent::assert_has;
use crate::squitters::bytes;
use crate::transponder::{Recording, altitude_code};
use serde_json::json;

const SQUAWK_1200: i32 = 0x808;
const SQUAWK_7700: i32 = 0xaaa;
const PLACE: (f64, f64) = (34.0, -118.0);

#[test]
fn published_replies_are_parsed() {
    let parsed = |digits| reply(&bytes(digits)).unwrap();
    assert_eq!(parsed("A0001838CA380031440000F24177").address, 0x3c_6dd0);
    assert_eq!(
        parsed("A0001838CA380031440000F24177").altitude,
        Some(38_000)
    );
    let all_call = parsed("5D484FDEA248F5");
    assert_eq!((all_call.address, all_call.is_verified), (0x48_4fde, false));
    // The length of a frame must match its format.
    assert_eq!(reply(&bytes("A0001838CA3800")), None);
}

#[test]
fn emergency_squawk_in_a_reply_is_shown() {
    let seen = play(recording("emergency-squawk-in-replies.csv"), &[]);
    for hex in ["400000", "400001"] {
        let expected = json!({"squawk": "7700", "emergency": "general", "type": "adsb_icao"});
        assert_has(seen.aircraft(hex), &expected);
    }
}

#[test]
fn reply_counts_only_after_a_recent_squitter() {
    let mut feed = Recording::default();
    feed.airborne(0.0, 1, PLACE, 5000);
    feed.airborne(20.0, 2, PLACE, 5000);
    feed.all_call(20.0, 3, 5, 0);
    feed.all_call(20.0, 4, 5, 22);
    feed.all_call(20.0, 0, 5, 0);
    // Replies do not keep an address known.
    feed.all_call(40.0, 1, 5, 22);
    for address in 0..=5 {
        feed.reply(70.0, address, (5, 0), SQUAWK_7700);
        feed.reply(71.0, address, (5, 0), SQUAWK_7700);
    }
    let seen = play(feed.until(99.0), &[]);
    let all = seen.json["aircraft"].as_array().unwrap();
    let addresses: Vec<_> = all.iter().map(|aircraft| &aircraft["hex"]).collect();
    assert_eq!(addresses, ["000002", "000003"]);
    let expected = json!({"type": "mode_s", "squawk": "7700", "lat": null});
    assert_has(seen.aircraft("000003"), &expected);
}

#[test]
fn replies_give_the_altitude_and_the_ground_status() {
    let (feet, metric) = (altitude_code(12_325), altitude_code(12_325) | 0x40);
    let cases = [
        ((0, 0), feet, json!(12_325)),
        ((4, 0), feet, json!(12_325)),
        ((16, 0), feet, json!(12_325)),
        ((20, 5), feet, json!(12_325)),
        ((4, 0), metric, json!(null)),
        ((4, 0), 0, json!(null)),
        ((0, 4), feet, json!("ground")),
        ((4, 1), feet, json!("ground")),
        ((21, 3), SQUAWK_7700, json!("ground")),
    ];
    let mut feed = Recording::default();
    for (address, (head, code, _)) in (1..).zip(&cases) {
        feed.all_call(0.0, address, 6, 0);
        for second in [1.0, 2.0] {
            feed.reply(second, address, (5, 4), SQUAWK_7700);
            feed.reply(second + 0.5, address, *head, *code);
        }
    }
    feed.all_call(0.0, 0x10, 4, 0);
    feed.all_call(0.0, 0x11, 4, 0);
    feed.reply(1.0, 0x11, (4, 0), feet);
    feed.reply(2.0, 0x11, (4, 0), feet);
    let seen = play(feed.until(99.0), &[]);
    for (address, (.., altitude)) in (1..).zip(cases) {
        let aircraft = seen.aircraft(&format!("{address:06x}"));
        assert_eq!(aircraft["alt_baro"], altitude, "{aircraft}");
    }
    assert_eq!(seen.aircraft("000010")["alt_baro"], "ground");
    assert_eq!(seen.aircraft("000011")["alt_baro"], 12_325);
}

#[test]
fn single_reply_that_contradicts_the_others_is_ignored() {
    let mut feed = Recording::default();
    feed.all_call(0.0, 1, 6, 0);
    for second in [1.0, 2.0] {
        feed.reply(second, 1, (4, 0), altitude_code(20_100));
        feed.reply(second, 1, (5, 0), SQUAWK_1200);
    }
    feed.reply(5.0, 1, (20, 0), altitude_code(17_500));
    feed.reply(6.0, 1, (5, 1), SQUAWK_7700);
    let expected = json!({"alt_baro": 20_100, "squawk": "1200", "emergency": null});
    assert_has(play(feed.until(99.0), &[]).aircraft("000001"), &expected);
}

#[test]
fn recent_positions_take_precedence_over_replies() {
    let mut feed = Recording::default();
    for second in [0.0, 1.0, 2.0] {
        feed.airborne(second, 1, PLACE, 5000);
        feed.reply(second + 0.5, 1, (4, 1), altitude_code(5100));
        feed.surface(second, 2, PLACE, (1, None));
        feed.reply(second + 2.5, 2, (4, 0), altitude_code(100));
    }
    // The first aircraft has lost its position, but still replies.
    feed.reply(6.0, 1, (4, 0), altitude_code(5200));
    let seen = play(feed.until(5.0), &[]);
    // Only the reply before the first fix is reported.
    let expected = json!({"alt_baro": 5000, "messages": 3});
    assert_has(seen.aircraft("000001"), &expected);
    assert_eq!(seen.aircraft("000002")["alt_baro"], "ground");
    let seen = play(feed.until(99.0), &[]);
    assert_eq!(seen.aircraft("000001")["alt_baro"], 5200);
}
