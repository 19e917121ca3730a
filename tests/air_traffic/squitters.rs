//! Tests the extended squitter decoder with published example messages, and with positions all over
//! the globe.

use crate::position::{Half, Parity, place, surface_place};
use crate::pulses;
use crate::squitter::{Message, Velocity, Vertical, squitter};
use std::f64::consts::PI;

pub fn bytes(digits: &str) -> Vec<u8> {
    (0..digits.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap())
        .collect()
}

fn said(digits: &str) -> Message {
    squitter(&bytes(digits)).unwrap().message
}

fn half_of(digits: &str) -> (Half, Option<i32>) {
    let Message::Position { half, altitude } = said(digits) else {
        panic!("no position: {digits}");
    };
    (half, altitude.map(|altitude| altitude.feet))
}

#[test]
fn callsign_and_address_are_decoded() {
    // One message is from a transponder (DF 17), the other from a non-transponder device (DF 18).
    for digits in [
        "8D4840D6202CC371C32CE0576098",
        "924840D6202CC371C32CE09A8E9D",
    ] {
        let squitter = squitter(&bytes(digits)).unwrap();
        assert_eq!(squitter.address, 0x48_40d6);
        assert_eq!(squitter.message, Message::Identity("KLM1023".to_owned()));
    }
    let nameless = said("8D4840D620820820820820414723");
    assert_eq!(nameless, Message::Identity(String::new()));
}

#[test]
fn corrupt_frames_and_other_frame_types_are_rejected() {
    let whole = bytes("8D4840D6202CC371C32CE0576098");
    for bit in 0..112 {
        let mut damaged = whole.clone();
        damaged[bit / 8] ^= 0x80 >> (bit % 8);
        assert_eq!(squitter(&damaged), None, "bit {bit}");
    }
    assert_eq!(squitter(&whole[..7]), None);
    assert_eq!(squitter(&[0; 14]), None);
}

/// Returns a squitter with this 56-bit message and a valid checksum.
fn sealed(message: u64) -> Vec<u8> {
    with_checksum(bytes(&format!("8D4840D6{message:014X}")))
}

/// Appends the three checksum bytes to the other bytes of a frame.
pub fn with_checksum(body: Vec<u8>) -> Vec<u8> {
    let unused = 13 - body.len();
    let frame = body
        .into_iter()
        .fold(0, |sum, byte| sum << 8 | u128::from(byte))
        << 24;
    // Polynomial long division by the 25-bit generator.
    let rest = (24..112).rev().fold(frame, |rest, bit| {
        if rest >> bit & 1 == 1 {
            rest ^ (0x1ff_f409 << (bit - 24))
        } else {
            rest
        }
    });
    (frame | rest).to_be_bytes()[unused..].to_vec()
}

#[test]
fn any_message_with_a_valid_checksum_is_decoded() {
    assert_eq!(
        sealed(0x20_2cc3_71c3_2ce0),
        bytes("8D4840D6202CC371C32CE0576098")
    );
    let mut state = 88_172_645_463_325_252_u64;
    for kind in 0..256 {
        for content in [0, (1 << 48) - 1] {
            assert!(squitter(&sealed(kind << 48 | content)).is_some());
        }
        for _ in 0..200 {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            let message = squitter(&sealed(kind << 48 | state >> 16)).unwrap().message;
            let other = !matches!(kind >> 3, 0..=22 | 28);
            assert!(!other || message == Message::Other, "{kind}: {message:?}");
        }
    }
}

fn velocity_of(digits: &str) -> Velocity {
    let Message::Velocity(velocity) = said(digits) else {
        panic!("no velocity: {digits}");
    };
    velocity
}

#[test]
fn velocities_over_ground() {
    let found = velocity_of("8D485020994409940838175B284F");
    assert_eq!((found.speed.unwrap() * 100.0).round(), 15_920.0);
    assert_eq!((found.angle.unwrap() * 100.0).round(), 18_288.0);
    let geometric = |feet| {
        Some(Vertical {
            feet,
            is_geometric: true,
        })
    };
    assert_eq!((found.climb, found.above), (geometric(-832), Some(550)));
    let still = Velocity {
        speed: Some(0.0),
        angle: Some(0.0),
        climb: geometric(0),
        ..Velocity::default()
    };
    assert_eq!(velocity_of("8D4840D699040180200400C16D0D"), still);
}

#[test]
fn supersonic_velocities_are_in_steps_of_four_knots() {
    // 300 steps east and 225 south.
    let found = velocity_of("8D4840D69A012D9C400000B6F450");
    assert_eq!((found.speed, found.climb), (Some(1_500.0), None));
}

#[test]
fn published_airspeed_and_heading_are_decoded() {
    let expected = Velocity {
        true_airspeed: Some(375),
        heading: Some(243.984_375),
        climb: Some(Vertical {
            feet: -2304,
            is_geometric: false,
        }),
        ..Velocity::default()
    };
    assert_eq!(velocity_of("8DA05F219B06B6AF189400CBC33F"), expected);
}

#[test]
fn emergency_message_carries_the_squawk() {
    assert_eq!(said("8DA2C1B6E112B600000000760759"), Message::Squawk(6513));
}

#[test]
fn newer_half_determines_the_position() {
    let (even, altitude) = half_of("8D40621D58C382D690C8AC2863A7");
    let (odd, _) = half_of("8D40621D58C386435CC412692AD6");
    assert_eq!(altitude, Some(38_000));
    // The comparison is exact, because all replicas and machines must compute the same bits.
    let now_even = Some((52.257_202_148_437_5, 3.919_372_558_593_75));
    assert_eq!(place(odd, even), now_even);
    let now_odd = Some((52.265_780_174_126_06, 3.938_912_527_901_786));
    assert_eq!(place(even, odd), now_odd);
    assert_eq!(place(even, even), None);
}

/// Returns the number of longitude zones, using the formula in the standard.
fn zones_at(latitude: f64) -> f64 {
    match latitude.abs() {
        0.0 => 59.0,
        87.0 => 2.0,
        beyond if beyond > 87.0 => 1.0,
        other => {
            let width = (1.0 - (PI / 30.0).cos()) / other.to_radians().cos().powi(2);
            (2.0 * PI / (1.0 - width).acos()).floor()
        }
    }
}

/// Encodes an airborne position as an aircraft would send it.
fn sent(parity: Parity, latitude: f64, longitude: f64) -> Half {
    encoded(360.0, parity, (latitude, longitude))
}

/// Encodes a position in zones that repeat every `span` degrees: 360 in the air, 90 on the ground.
pub fn encoded(span: f64, parity: Parity, (latitude, longitude): (f64, f64)) -> Half {
    let fewer = f64::from(u8::from(parity == Parity::Odd));
    let step = |degrees: f64, zone: f64| (degrees.rem_euclid(zone) / zone * 131_072.0).round();
    let zone = span / (60.0 - fewer);
    let north = step(latitude, zone);
    let heard = zone * ((latitude / zone).floor() + north / 131_072.0);
    let east = step(longitude, span / (zones_at(heard) - fewer).max(1.0));
    Half {
        parity,
        latitude: north as i32 % 131_072,
        longitude: east as i32 % 131_072,
    }
}

#[test]
fn positions_round_trip_all_over_the_globe() {
    for north in -180..=180 {
        for east in -72..=72 {
            let (latitude, longitude) = (f64::from(north) / 2.0, f64::from(east) * 2.5);
            let even = sent(Parity::Even, latitude, longitude);
            let odd = sent(Parity::Odd, latitude, longitude);
            for (older, newer) in [(even, odd), (odd, even)] {
                let found = place(older, newer).unwrap_or_else(|| panic!("{latitude} {longitude}"));
                let around = (found.1 - longitude).rem_euclid(360.0);
                let east = around.min(360.0 - around) * latitude.to_radians().cos();
                let close = (found.0 - latitude).abs() < 1e-4 && east < 1e-4;
                assert!(close, "{latitude} {longitude} was decoded as {found:?}");
                assert!((-180.0..180.0).contains(&found.1), "{found:?}");
            }
        }
    }
}

#[test]
fn published_surface_position_is_decoded() {
    let surface = |digits| match said(digits) {
        Message::Surface { half, velocity } => (half, velocity.speed, velocity.angle),
        other => panic!("{other:?}"),
    };
    let (even, ..) = surface("8C4841753AAB238733C8CD4020B1");
    let (odd, speed, angle) = surface("8C4841753A8A35323FAEBDAC702D");
    assert_eq!((speed, angle), (Some(16.0), Some(98.4375)));
    let (latitude, longitude) = surface_place(even, odd, (51.990, 4.375)).unwrap();
    assert!((latitude - 52.320_607).abs() < 1e-6 && (longitude - 4.734_735).abs() < 1e-6);
}

#[test]
fn surface_positions_round_trip_in_every_quadrant() {
    for north in -170..=170 {
        for east in -36..36 {
            let there = (f64::from(north) / 2.0, f64::from(east) * 5.0);
            let [even, odd] = [Parity::Even, Parity::Odd].map(|it| encoded(90.0, it, there));
            // The antenna may be across the equator or the date line.
            for offset in [-3.0, 3.0] {
                let antenna = (there.0 + offset, (there.1 + offset + 540.0) % 360.0 - 180.0);
                for (older, newer) in [(even, odd), (odd, even)] {
                    let found = surface_place(older, newer, antenna).unwrap();
                    let east = (found.1 - there.1 + 540.0) % 360.0 - 180.0;
                    let close = (found.0 - there.0).abs() < 1e-4 && east.abs() < 1e-4;
                    assert!(close, "{there:?} was decoded as {found:?}");
                    assert!((-180.0..180.0).contains(&found.1), "{found:?}");
                }
            }
        }
    }
}

#[test]
fn movement_codes_at_the_ends_of_their_ranges() {
    let speed = |code: u64| match squitter(&sealed(7 << 51 | code << 44)).unwrap().message {
        Message::Surface { velocity, .. } => velocity.speed,
        other => panic!("{other:?}"),
    };
    let codes = [1, 2, 8, 9, 12, 13, 38, 39, 93, 94, 108, 109, 123, 124];
    let knots = [
        0.0, 0.125, 0.875, 1.0, 1.75, 2.0, 14.5, 15.0, 69.0, 70.0, 98.0, 100.0, 170.0, 175.0,
    ];
    assert_eq!(codes.map(speed), knots.map(Some));
    assert_eq!([0, 125, 127].map(speed), [None; 3]);
}

#[test]
fn halves_across_a_zone_boundary_give_no_position() {
    let even = sent(Parity::Even, 10.470, 20.0);
    let odd = sent(Parity::Odd, 10.471, 20.0);
    assert_eq!(place(even, odd), None);
    let odd = sent(Parity::Odd, 10.4695, 20.0);
    assert!(place(even, odd).is_some());
}

#[test]
fn halves_that_decode_beyond_a_pole_give_no_position() {
    let half = |parity, latitude| Half {
        parity,
        latitude,
        longitude: 0,
    };
    let (even, odd) = (half(Parity::Even, 0), half(Parity::Odd, 65_536));
    assert_eq!(place(even, odd), None);
}

/// Builds a 12-bit Gillham altitude code. `table` has one digit per bit (*pulse*), in the order
/// that published code tables use: D2 D4 A1 A2 A4 B1 B2 B4 C1 C2 C4.
fn with_pulses(table: &str) -> i32 {
    let places = [2, 0, 10, 8, 6, 5, 3, 1, 11, 9, 7];
    let pulses = table.bytes().zip(places);
    pulses.fold(0, |bits, (pulse, place)| {
        bits | (i32::from(pulse == b'1') << place)
    })
}

#[test]
fn altitudes_in_steps_of_a_hundred_feet() {
    for (table, feet) in [
        ("00000000010", -1_000),
        ("00000001010", -500),
        ("00000011010", 0),
        ("00000010011", 600),
        ("00001001001", 5_800),
        ("01100011010", 32_000),
        ("11011110100", 73_200),
        ("10000000001", 126_700),
    ] {
        assert_eq!(pulses::altitude(with_pulses(table)), Some(feet), "{table}");
    }
}

#[test]
fn adjacent_altitude_codes_differ_in_one_pulse() {
    let coded = |feet| {
        let codes = (0..4096).filter(|bits| bits & 0x10 == 0);
        let codes: Vec<i32> = codes
            .filter(|bits| pulses::altitude(*bits) == Some(feet))
            .collect();
        assert_eq!(codes.len(), 1, "{feet} ft");
        codes[0]
    };
    let codes: Vec<i32> = (-10..=1267).map(|hundreds| coded(hundreds * 100)).collect();
    for pair in codes.windows(2) {
        assert_eq!((pair[0] ^ pair[1]).count_ones(), 1);
    }
}

#[test]
fn altitudes_in_steps_of_25_feet_and_none() {
    for (bits, feet) in [
        (0x010, Some(-1_000)),
        (0x03b, Some(-325)),
        (0x058, Some(0)),
        (0xfff, Some(50_175)),
        (0, None),
    ] {
        assert_eq!(pulses::altitude(bits), feet, "{bits:03x}");
    }
}
