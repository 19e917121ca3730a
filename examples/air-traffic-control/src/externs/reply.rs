//! Parses Mode S *replies*, which a transponder sends when a radar or another aircraft interrogates
//! it.
//!
//! Most replies have no address field: the address is combined with the checksum. A corrupt reply
//! therefore looks like an intact one from another aircraft, and the caller must accept only the
//! addresses that it already knows.

use super::pulses;
use super::squitter::remainder;

/// The M bit of a 13-bit altitude code. If it is set, the altitude is in metres.
const METRIC: i32 = 1 << 6;

/// Whether an aircraft is flying. The values must match the program's enum `air_ground`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    Airborne = 1,
    Ground = 2,
}

/// A parsed reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Reply {
    /// The 24-bit address.
    pub address: u32,
    /// Whether the checksum confirms the address, as it does in an *acquisition squitter*: the
    /// message with which every Mode S transponder announces itself.
    pub is_verified: bool,
    pub status: Option<Status>,
    /// Barometric altitude in feet.
    pub altitude: Option<i32>,
    /// The transponder code, with its four octal digits read as a decimal number.
    pub squawk: Option<i32>,
}

/// Parses a frame of downlink format 0, 4, 5, 11, 16, 20 or 21. Returns `None` for other frames.
pub fn reply(frame: &[u8]) -> Option<Reply> {
    let (body, &[p1, p2, p3]) = frame.split_last_chunk()?;
    let &[first, b1, b2, b3] = body.first_chunk()?;
    let (format, flags) = (first >> 3, first & 7);
    if frame.len() != if format < 16 { 7 } else { 14 } {
        return None;
    }
    let overlay = remainder(body) ^ u32::from_be_bytes([0, p1, p2, p3]);
    let code = i32::from_be_bytes([0, 0, b2 & 0x1f, b3]);
    let addressed = Reply {
        address: overlay,
        ..Reply::default()
    };
    match format {
        0 | 16 => Some(Reply {
            status: Some(if flags & 4 == 0 {
                Status::Airborne
            } else {
                Status::Ground
            }),
            altitude: altitude(code),
            ..addressed
        }),
        4 | 20 => Some(Reply {
            status: flight_status(flags),
            altitude: altitude(code),
            ..addressed
        }),
        5 | 21 => Some(Reply {
            status: flight_status(flags),
            // A transponder sends 0000 if no code has been set.
            squawk: Some(pulses::squawk(code)).filter(|code| *code != 0),
            ..addressed
        }),
        // Here the overlay is the 7-bit code of the interrogator, which is 0 in a squitter.
        11 if overlay < 1 << 7 => Some(Reply {
            address: u32::from_be_bytes([0, b1, b2, b3]),
            is_verified: overlay == 0,
            status: match flags {
                4 => Some(Status::Ground),
                5 => Some(Status::Airborne),
                _ => None,
            },
            ..Reply::default()
        }),
        _ => None,
    }
}

fn flight_status(field: u8) -> Option<Status> {
    match field {
        0 | 2 => Some(Status::Airborne),
        1 | 3 => Some(Status::Ground),
        _ => None,
    }
}

/// Decodes a 13-bit altitude code into feet. Returns `None` if it is unavailable or metric.
fn altitude(code: i32) -> Option<i32> {
    if code & METRIC != 0 {
        return None;
    }
    pulses::altitude((code >> 7 << 6) | (code & 0x3f))
}
