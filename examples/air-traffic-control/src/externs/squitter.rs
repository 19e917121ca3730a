//! Parses extended squitters, the messages that aircraft broadcast without being interrogated.
//!
//! A squitter has 112 bits: the format, the sender's address, a 56-bit message whose first five
//! bits give its type, and a checksum. Computing a position takes two messages, each of which holds
//! one *half* (see the `position` module). This module is stateless, so it returns only the half.

use super::position::{Half, Parity};
use super::pulses;
use cmsl_runtime::value::math;

/// The CRC generator polynomial x²⁴ + x²³ + … + x¹² + x¹⁰ + x³ + 1, without its leading term.
const CRC_POLYNOMIAL: u32 = 0xff_f409;

/// The ranges of the movement code in a surface position: the first code of each range, its speed
/// in knots, and the increase per code. Code 124 means 175 knots or more.
const MOVEMENTS: [(i32, f64, f64); 6] = [
    (1, 0.0, 0.125),
    (9, 1.0, 0.25),
    (13, 2.0, 0.5),
    (39, 15.0, 1.0),
    (94, 70.0, 2.0),
    (109, 100.0, 5.0),
];
const MOVEMENT_MAX: i32 = 124;

/// A parsed squitter.
#[derive(Debug, Clone, PartialEq)]
pub struct Squitter {
    /// The 24-bit address.
    pub address: u32,
    pub origin: Origin,
    pub message: Message,
}

/// The kind of sender and of its address. The order must match the program's enum `origin`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    AdsbIcao,
    /// ADS-B from equipment that is not a transponder.
    AdsbIcaoNt,
    /// ADS-B from another data link, rebroadcast by a ground station.
    AdsrIcao,
    /// A radar target broadcast by a ground station.
    TisbIcao,
    Mlat,
    ModeS,
    AdsbOther,
    AdsrOther,
    TisbTrackfile,
    TisbOther,
    Other,
}

impl Origin {
    /// Whether ICAO assigned the address.
    pub fn is_icao(self) -> bool {
        (self as u8) < Self::AdsbOther as u8
    }
}

/// An altitude in feet, or a climb rate in feet per minute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Vertical {
    pub feet: i32,
    /// Whether the value is geometric (GNSS, above the ellipsoid) instead of barometric.
    pub is_geometric: bool,
}

/// The movement of an aircraft. Any part may be unavailable.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Velocity {
    /// Ground speed in knots.
    pub speed: Option<f64>,
    /// Track over the ground, in degrees from north.
    pub angle: Option<f64>,
    /// Indicated airspeed in knots.
    pub indicated_airspeed: Option<i32>,
    /// True airspeed in knots.
    pub true_airspeed: Option<i32>,
    /// The direction of the aircraft's nose, in degrees from magnetic north.
    pub heading: Option<f64>,
    /// Climb rate in feet per minute.
    pub climb: Option<Vertical>,
    /// Geometric minus barometric altitude, in feet.
    pub above: Option<i32>,
}

impl Velocity {
    /// Returns `None` if no part is available.
    pub fn available(self) -> Option<Self> {
        (self != Self::default()).then_some(self)
    }
}

/// The contents of a squitter.
#[derive(Debug, Clone, PartialEq)]
pub enum Message {
    /// The callsign without spaces; empty if there is none.
    Identity(String),
    /// Half of an airborne position, and the altitude in feet.
    Position {
        half: Half,
        altitude: Option<Vertical>,
    },
    /// Half of a position on the ground, and the ground speed and track.
    Surface { half: Half, velocity: Velocity },
    /// The barometric altitude in feet of an aircraft that does not know its position.
    Altitude(i32),
    /// The velocity of an airborne aircraft.
    Velocity(Velocity),
    /// The transponder code, with its four octal digits read as a decimal number.
    Squawk(i32),
    /// A message type that is not used here, or a message whose data is marked unavailable.
    Other,
}

/// Parses a Mode S frame. Returns `None` if it is not an extended squitter or is corrupt.
pub fn squitter(frame: &[u8]) -> Option<Squitter> {
    let &[format, a1, a2, a3, m1, m2, m3, m4, m5, m6, m7, _, _, _] = frame else {
        return None;
    };
    // Transponders send downlink format 17; all other equipment sends 18.
    if !matches!(format >> 3, 17 | 18) || remainder(frame) != 0 {
        return None;
    }
    let bits = Bits(u64::from_be_bytes([0, m1, m2, m3, m4, m5, m6, m7]));
    let control = (format >> 3 == 18).then_some(format & 7);
    let origin = match (control, has_other_address(&bits)) {
        (None, _) => Origin::AdsbIcao,
        (Some(0), _) => Origin::AdsbIcaoNt,
        (Some(1), _) => Origin::AdsbOther,
        (Some(2), false) => Origin::TisbIcao,
        (Some(2), true) => Origin::TisbTrackfile,
        (Some(5), _) => Origin::TisbOther,
        (Some(6), false) => Origin::AdsrIcao,
        (Some(6), true) => Origin::AdsrOther,
        // The remaining kinds of squitter, such as low-resolution radar targets (coarse TIS-B) and
        // management messages of ground stations, have different bit layouts.
        (Some(_), _) => Origin::Other,
    };
    Some(Squitter {
        address: u32::from_be_bytes([0, a1, a2, a3]),
        origin,
        message: if origin == Origin::Other {
            Message::Other
        } else {
            message(&bits)
        },
    })
}

/// Returns the checksum of these bytes. It is zero for bytes that end with their own checksum.
pub fn remainder(frame: &[u8]) -> u32 {
    frame.iter().fold(0, |rest, byte| {
        let rest = rest ^ (u32::from(*byte) << 16);
        (0..8).fold(rest, |rest, _| {
            let shifted = (rest << 1) & 0xff_ffff;
            if rest >> 23 == 0 {
                shifted
            } else {
                shifted ^ CRC_POLYNOMIAL
            }
        })
    })
}

/// The 56 bits of a message, numbered from 1 as in the standard.
struct Bits(u64);

impl Bits {
    /// Returns bits `first` to `last` as a number. The range must not exceed 31 bits.
    fn number(&self, first: u32, last: u32) -> i32 {
        let number = (self.0 >> (56 - last)) & ((1 << (last + 1 - first)) - 1);
        number as i32
    }

    /// Returns the bits after `flag` up to `last` as a fraction of a full circle, in degrees.
    /// Returns `None` if bit `flag` marks them as invalid.
    fn direction(&self, flag: u32, last: u32) -> Option<f64> {
        let step = 360.0 / f64::from(1 << (last - flag));
        (self.number(flag, flag) == 1).then(|| f64::from(self.number(flag + 1, last)) * step)
    }
}

/// Whether a ground station has flagged the address as non-ICAO.
fn has_other_address(bits: &Bits) -> bool {
    let flag = match bits.number(1, 5) {
        5..=8 => 21,
        9..=18 | 20..=22 => 8,
        19 => 9,
        28 | 31 => 56,
        29 => 51,
        _ => return false,
    };
    bits.number(flag, flag) == 1
}

fn message(bits: &Bits) -> Message {
    match (bits.number(1, 5), bits.number(6, 8)) {
        (0, _) => pulses::altitude(bits.number(9, 20)).map_or(Message::Other, Message::Altitude),
        (1..=4, _) => Message::Identity(callsign(bits)),
        (5..=8, _) => Message::Surface {
            half: half(bits),
            velocity: Velocity {
                speed: movement(bits.number(6, 12)),
                angle: bits.direction(13, 20),
                ..Velocity::default()
            },
        },
        (kind @ (9..=18 | 20..=22), _) => Message::Position {
            half: half(bits),
            altitude: pulses::altitude(bits.number(9, 20)).map(|feet| Vertical {
                feet,
                is_geometric: kind >= 20,
            }),
        },
        (19, subtype @ 1..=4) => velocity(bits, subtype)
            .available()
            .map_or(Message::Other, Message::Velocity),
        (28, 1) => Message::Squawk(pulses::squawk(bits.number(12, 24))),
        _ => Message::Other,
    }
}

fn callsign(bits: &Bits) -> String {
    (9..56)
        .step_by(6)
        .filter_map(|first| letter(bits.number(first, first + 5)))
        .collect()
}

/// Returns the letter or digit whose ASCII code ends in these six bits.
fn letter(bits: i32) -> Option<char> {
    let code = match bits {
        1..=26 => bits + 0x40,
        48..=57 => bits,
        _ => return None,
    };
    u8::try_from(code).ok().map(char::from)
}

fn half(bits: &Bits) -> Half {
    Half {
        parity: if bits.number(22, 22) == 0 {
            Parity::Even
        } else {
            Parity::Odd
        },
        latitude: bits.number(23, 39),
        longitude: bits.number(40, 56),
    }
}

/// Decodes the movement code of a surface position into knots.
fn movement(code: i32) -> Option<f64> {
    let (first, knots, step) = MOVEMENTS.iter().rfind(|(first, ..)| *first <= code)?;
    (code <= MOVEMENT_MAX).then(|| knots + f64::from(code - first) * step)
}

fn velocity(bits: &Bits, subtype: i32) -> Velocity {
    // Subtypes 2 and 4 are for supersonic aircraft, and count in units of 4 knots.
    let step = if subtype % 2 == 0 { 4 } else { 1 };
    let horizontal = if subtype <= 2 {
        over_ground(bits, step)
    } else {
        through_air(bits, step)
    };
    Velocity {
        climb: signed(bits.number(37, 37), bits.number(38, 46)).map(|steps| Vertical {
            feet: steps * 64,
            is_geometric: bits.number(36, 36) == 0,
        }),
        above: signed(bits.number(49, 49), bits.number(50, 56)).map(|steps| steps * 25),
        ..horizontal
    }
}

/// Decodes the east and north components of a ground velocity, in units of `step` knots. One
/// component alone gives neither a speed nor a track.
fn over_ground(bits: &Bits, step: i32) -> Velocity {
    let east = signed(bits.number(14, 14), bits.number(15, 24));
    let north = signed(bits.number(25, 25), bits.number(26, 35));
    let (Some(east), Some(north)) = (east, north) else {
        return Velocity::default();
    };
    let (east, north) = (east * step, north * step);
    let angle = math::atan2(f64::from(east), f64::from(north)).to_degrees();
    Velocity {
        speed: Some(f64::from(east * east + north * north).sqrt()),
        angle: Some(if angle < 0.0 { angle + 360.0 } else { angle }),
        ..Velocity::default()
    }
}

/// Decodes a heading, and an airspeed in units of `step` knots.
fn through_air(bits: &Bits, step: i32) -> Velocity {
    let knots = signed(0, bits.number(26, 35)).map(|steps| steps * step);
    let is_true = bits.number(25, 25) == 1;
    Velocity {
        heading: bits.direction(14, 24),
        indicated_airspeed: knots.filter(|_| !is_true),
        true_airspeed: knots.filter(|_| is_true),
        ..Velocity::default()
    }
}

/// Decodes a sign and a magnitude. The magnitude is offset by one, and 0 means unknown.
fn signed(sign: i32, number: i32) -> Option<i32> {
    let size = (number > 0).then_some(number - 1)?;
    Some(if sign == 0 { size } else { -size })
}
