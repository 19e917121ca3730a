//! How each kind of airborne velocity message appears in aircraft.json.

use crate::scene::play;
use crate::sent::assert_has;
use crate::transponder::{Recording, altitude_code};
use serde_json::json;

#[test]
fn every_subtype_gives_the_parts_that_it_has() {
    // Each case has the subtype, the two horizontal fields with their flags, and the vertical rate
    // with its source and sign.
    let flag = 1 << 10;
    let cases = [
        (
            [1, 301, flag + 401, 11],
            json!({"gs": 500.0, "track": 143.1, "geom_rate": 640, "ias": null}),
        ),
        (
            [2, flag + 301, 1, 0],
            json!({"gs": 1200.0, "track": 270.0, "geom_rate": null}),
        ),
        (
            [1, 0, 401, flag + 512 + 11],
            json!({"gs": null, "track": null, "baro_rate": -640}),
        ),
        (
            [3, flag + 256, 251, flag + 11],
            json!({"ias": 250.0, "tas": null, "mag_heading": 90.0, "baro_rate": 640, "gs": null}),
        ),
        (
            [4, 256, flag + 301, 0],
            json!({"tas": 1200.0, "ias": null, "mag_heading": null}),
        ),
        (
            [3, flag, 0, 0],
            json!({"mag_heading": 0.0, "ias": null, "tas": null}),
        ),
    ];
    let mut feed = Recording::default();
    for (address, ([subtype, first, second, rate], _)) in (1..).zip(&cases) {
        let fields = [(19, 5), (*subtype, 3), (*first, 16), (*second, 11)];
        let message = [&fields[..], &[(*rate, 11), (0, 10)]].concat();
        feed.squitter(0.0, address, &message);
    }
    // An aircraft without a position sends its altitude with type code 0.
    let code = altitude_code(7000);
    feed.squitter(1.0, 4, &[(code >> 7, 14), (code & 0x3f, 6), (0, 36)]);
    let seen = play(feed.until(99.0), &[]);
    for (address, (_, expected)) in (1..).zip(&cases) {
        assert_has(seen.aircraft(&format!("{address:06x}")), expected);
    }
    assert_eq!(seen.aircraft("000004")["alt_baro"], 7000);
}
