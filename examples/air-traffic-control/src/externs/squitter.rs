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

/// The contents of a squitter.
#[derive(Debug, Clone, PartialEq)]
pub enum Message {
    /// The callsign without spaces; empty if there is none.
    Identity(String),
    /// Half of a position, and the altitude in feet.
    Position {
        half: Half,
        altitude: Option<Vertical>,
    },
    /// Ground speed in knots, track in degrees from north, and climb rate in feet per minute.
    Velocity {
        speed: f64,
        angle: f64,
        climb: Option<Vertical>,
        /// Geometric minus barometric altitude, in feet.
        above: Option<i32>,
    },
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

/// Returns the CRC remainder of a frame, which is zero if the frame is intact.
fn remainder(frame: &[u8]) -> u32 {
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
        (1..=4, _) => Message::Identity(callsign(bits)),
        (kind @ (9..=18 | 20..=22), _) => Message::Position {
            half: half(bits),
            altitude: pulses::altitude(bits.number(9, 20)).map(|feet| Vertical {
                feet,
                is_geometric: kind >= 20,
            }),
        },
        (19, 1) => velocity(bits, 1),
        // Subtype 2 is for supersonic aircraft, and counts in units of 4 knots.
        (19, 2) => velocity(bits, 4),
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

/// Decodes a ground velocity encoded in units of `step` knots.
fn velocity(bits: &Bits, step: i32) -> Message {
    let east = signed(bits.number(14, 14), bits.number(15, 24));
    let north = signed(bits.number(25, 25), bits.number(26, 35));
    let (Some(east), Some(north)) = (east, north) else {
        return Message::Other;
    };
    let (east, north) = (east * step, north * step);
    let angle = math::atan2(f64::from(east), f64::from(north)).to_degrees();
    Message::Velocity {
        speed: f64::from(east * east + north * north).sqrt(),
        angle: if angle < 0.0 { angle + 360.0 } else { angle },
        climb: signed(bits.number(37, 37), bits.number(38, 46)).map(|steps| Vertical {
            feet: steps * 64,
            is_geometric: bits.number(36, 36) == 0,
        }),
        above: signed(bits.number(49, 49), bits.number(50, 56)).map(|steps| steps * 25),
    }
}

/// Decodes a sign and a magnitude. The magnitude is offset by one, and 0 means unknown.
fn signed(sign: i32, number: i32) -> Option<i32> {
    let size = (number > 0).then_some(number - 1)?;
    Some(if sign == 0 { size } else { -size })
}
