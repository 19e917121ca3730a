//! Extended squitters, bit by bit: what aircraft say of themselves without being asked.
//!
//! One is 112 bits long: its format, the address of who sends it, a message of 56 bits whose first
//! five say what it is about, and a checksum. Nothing here remembers anything: a position comes as
//! the half of one that a message holds.

use super::position::{Half, Parity};
use super::pulses;
use cmsl_runtime::value::math;

/// The divisor of the checksum: x²⁴ + x²³ + … + x¹² + x¹⁰ + x³ + 1, without its first term.
const DIVISOR: u32 = 0xff_f409;

/// Who says what.
#[derive(Debug, Clone, PartialEq)]
pub struct Squitter {
    /// The 24-bit address.
    pub address: u32,
    pub origin: Origin,
    pub message: Message,
}

/// Who sends, and what kind of address it uses. The program's enum `origin` has the same order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    AdsbIcao,
    /// ADS-B of something that has no transponder.
    AdsbIcaoNt,
    /// ADS-B of another link, repeated by a ground station.
    AdsrIcao,
    /// What a ground station's radar sees.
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
    /// Whether the address is one which ICAO has given out.
    pub fn is_icao(self) -> bool {
        (self as u8) < Self::AdsbOther as u8
    }
}

/// A height in feet, or its change in a minute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Vertical {
    pub feet: i32,
    /// By satellites, above the ellipsoid; otherwise by the pressure of the air.
    pub is_geometric: bool,
}

/// What a squitter says.
#[derive(Debug, Clone, PartialEq)]
pub enum Message {
    /// Its callsign, without spaces; empty if it has none.
    Identity(String),
    /// Half of where it flies, and the altitude in feet.
    Position {
        half: Half,
        altitude: Option<Vertical>,
    },
    /// Over ground: knots, degrees from north, and feet a minute.
    Velocity {
        speed: f64,
        angle: f64,
        climb: Option<Vertical>,
        /// By how many feet the geometric height is above the barometric one.
        above: Option<i32>,
    },
    /// Its transponder code, the four octal digits read as a decimal number.
    Squawk(i32),
    /// What nobody here asks for, or a message that says that it does not know.
    Other,
}

/// Reads a Mode S frame; `None` if it is no extended squitter or arrived damaged.
pub fn squitter(frame: &[u8]) -> Option<Squitter> {
    let &[format, a1, a2, a3, m1, m2, m3, m4, m5, m6, m7, _, _, _] = frame else {
        return None;
    };
    // 17 is sent by transponders, 18 by everybody else.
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
        // Coarse TIS-B and the management of ground stations have other layouts.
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

/// What is left of a frame after division by the checksum's divisor: nothing, if it arrived as it
/// was sent.
fn remainder(frame: &[u8]) -> u32 {
    frame.iter().fold(0, |rest, byte| {
        let rest = rest ^ (u32::from(*byte) << 16);
        (0..8).fold(rest, |rest, _| {
            let shifted = (rest << 1) & 0xff_ffff;
            if rest >> 23 == 0 {
                shifted
            } else {
                shifted ^ DIVISOR
            }
        })
    })
}

/// The 56 bits of a message, counted from 1 as the standard counts them.
struct Bits(u64);

impl Bits {
    /// The number in some of them, at most 31.
    fn number(&self, first: u32, last: u32) -> i32 {
        let number = (self.0 >> (56 - last)) & ((1 << (last + 1 - first)) - 1);
        number as i32
    }
}

/// The flag by which a ground station says that the address is none of ICAO.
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
        // Faster than sound.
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

/// The letter or digit of which these are the last six bits in ASCII.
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

/// A velocity over ground that is written in steps of so many knots.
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

/// A number with its sign before it; 0 says that it is not known, and 1 that it is 0.
fn signed(sign: i32, number: i32) -> Option<i32> {
    let size = (number > 0).then_some(number - 1)?;
    Some(if sign == 0 { size } else { -size })
}
