//! How the fields of received messages appear in aircraft.json.

use crate::scene::{hex, lines, play, recording};
use crate::squitter::{Origin, squitter};
use crate::squitters::{bytes, with_checksum};
use serde_json::{Value, json};

#[test]
fn df_18_is_read_by_its_control_field() {
    assert_eq!(
        play(recording("df18-coarse-tisb.beast"), &[])
            .says("no position")
            .fixes(),
        0
    );
    let seen = play(recording("df18-other-address.beast"), &[]);
    let (own, other) = (seen.aircraft("ab1234"), seen.aircraft("~ab1234"));
    assert!(
        own["flight"] == "TEST1   " && other["type"] == "tisb_other",
        "{seen:?}"
    );
    assert!(
        (own["lat"].as_f64().unwrap() - 33.98).abs() < 0.01,
        "{seen:?}"
    );
    assert!(Origin::Mlat.is_icao() && Origin::ModeS.is_icao());
    for (head, origin, is_icao) in [
        ("8DAB123459", Origin::AdsbIcao, true),
        ("90AB123459", Origin::AdsbIcaoNt, true),
        ("91AB123458", Origin::AdsbOther, false),
        ("92AB123458", Origin::TisbIcao, true),
        ("92AB123459", Origin::TisbTrackfile, false),
        ("96AB123458", Origin::AdsrIcao, true),
        ("96AB123459", Origin::AdsrOther, false),
    ] {
        let found = squitter(&with_checksum(bytes(&format!("{head}3782A223CBCE"))))
            .unwrap()
            .origin;
        assert_eq!((found, found.is_icao()), (origin, is_icao));
    }
}

#[track_caller]
pub fn assert_has(aircraft: &Value, expected: &Value) {
    for (key, value) in expected.as_object().unwrap() {
        assert_eq!(&aircraft[key], value, "{key} of {aircraft}");
    }
}

#[test]
fn geometric_and_barometric_altitudes_are_kept_apart() {
    let feed = lines(|ticks, frame| {
        let body = frame[..22].replace("AB123458", "AB1234A0");
        // The velocity message of the second aircraft reports a GNSS altitude 100 feet above the
        // barometric one.
        let body = if body.starts_with("8DAB567899") {
            format!("{}05", &body[..20])
        } else {
            body
        };
        format!("@{ticks:012X}{};", hex(&with_checksum(bytes(&body))))
    });
    let seen = play(feed, &[]);
    assert_has(
        seen.aircraft("ab1234"),
        &json!({"alt_geom": 10000, "alt_baro": null, "geom_rate": 0, "baro_rate": null}),
    );
    assert_has(
        seen.aircraft("ab5678"),
        &json!({"alt_geom": 20100, "alt_baro": 20000}),
    );
}

#[test]
fn sbs_lines_of_all_types_and_tools() {
    let cases = [
        (
            "MSG,3",
            "A00001",
            "ALL1,9000,250,90,34.0,-118.0,-640,7700,0,0,0,0",
            json!({
                "flight": "ALL1    ", "alt_baro": 9000, "gs": 250.0, "track": 90.0, "seen_pos": 0.0,
                "baro_rate": -640, "squawk": "7700", "emergency": "general", "messages": 1
            }),
        ),
        (
            "MSG,1",
            "A00002",
            "<b>\\SHORT",
            json!({"flight": "bSHORT  ", "lat": null}),
        ),
        (
            "MSG,3",
            "A00003",
            ",9100H,,,34.1,-118.0",
            json!({"alt_geom": 9100, "alt_baro": null}),
        ),
        (
            "MSG,4",
            "A00004",
            ",,100,180,,,64H",
            json!({"geom_rate": 64, "baro_rate": null}),
        ),
        (
            "MLAT,3",
            "A00005",
            ",500,,,34.2,-118.0",
            json!({"type": "mlat", "mlat": ["lat", "lon"]}),
        ),
        (
            "MSG,5",
            "A00006",
            ",7000",
            json!({"type": "mode_s", "alt_baro": 7000}),
        ),
        ("MSG,6", "A00007", ",,,,,,,0123", json!({"squawk": "0123"})),
        (
            "MSG,7",
            "~A00008",
            ",8000",
            json!({"type": "other", "alt_baro": 8000}),
        ),
        (
            "MSG,2",
            "A00009",
            ",0,12,70,33.9,-118.4,,,,,,-1",
            json!({"gs": 12.0, "track": 70.0, "lat": 33.9, "alt_baro": "ground"}),
        ),
        ("ID,", "A0000A", "NAMED", json!({"flight": "NAMED   "})),
        ("MSG,8", "A0000A", ",,,,,,,,,,,0", json!({"messages": 1})),
    ];
    let line = |(kind, address, rest, _): &(&str, &str, &str, Value)| {
        format!("{kind},1,1,{address},1,2024/05/17,12:00:00.000,,,{rest}\n")
    };
    let seen = play(cases.iter().map(line).collect::<String>(), &[]);
    for (_, address, _, expected) in &cases {
        assert_has(seen.says("").aircraft(&address.to_lowercase()), expected);
    }
}
