//! Decodes the messages that aircraft broadcast (Mode S *extended squitters*) into the facts that
//! the database needs: identity, position, velocity and *squawk* (the transponder code).
//!
//! The `squitter` module parses the bits. This module adds the rules of a surveillance sensor. A
//! message carries only one *half* of a position, either even or odd (see the `position` module).
//! An even and an odd half at most ten seconds apart give a *fix*: the aircraft's position at the
//! time of the newer half. Positions more than 300 nautical miles from the antenna are rejected.
//! Trigonometric functions come from the runtime, so that sensors on different machines produce
//! identical reports.

use super::frame::Message;
use super::position::{self, Parity};
use super::sbs::SbsMessage;
use super::squitter::{self, Origin, Squitter, Vertical, squitter};
use cmsl_runtime::value::math;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum time between the two halves of a position, in microseconds.
const PAIR_MICROSECONDS_MAX: i64 = 10_000_000;

/// Maximum distance from the antenna, in nautical miles. A position beyond it is treated as a
/// transmission error.
pub const RANGE_NM_MAX: f64 = 300.0;

/// Bit that is set in an aircraft address that ICAO did not assign, so that it cannot collide with
/// a 24-bit ICAO address.
const NOT_ICAO: u32 = 1 << 24;

/// One piece of information decoded from a message.
#[derive(Debug, Clone, PartialEq)]
pub enum Fact {
    /// Latitude and longitude, and the altitude if the message has one.
    Fix((f64, f64), Option<Vertical>),
    /// An altitude without a position.
    Height(Vertical),
    /// The callsign.
    Identity(String),
    /// Ground speed in knots and track in degrees; climb rate; geometric minus barometric altitude.
    Velocity((f64, f64), Option<Vertical>, Option<i32>),
    /// The transponder code, with its four octal digits read as a decimal number.
    Squawk(i32),
}

/// The contents of one message about one aircraft.
pub struct Decoded {
    pub address: u32,
    pub origin: Origin,
    pub facts: Vec<Fact>,
}

/// Statistics of a feed.
#[derive(Debug, Clone, Default)]
pub struct Counts {
    /// Valid extended squitters.
    pub squitters: i64,
    /// Position fixes.
    pub fixes: i64,
    /// Addresses with a squitter.
    pub addresses: BTreeSet<u32>,
    /// Addresses with a callsign.
    pub callsigns: BTreeSet<u32>,
    /// Addresses with a fix.
    pub aircraft: BTreeSet<u32>,
    /// The first position that was too far from the antenna.
    pub out_of_range: Option<(f64, f64)>,
}

/// An aircraft's newest even half, or its newest odd half, with the time of reception.
type Half = Option<(i64, position::Half)>;

/// The decoder of one feed.
pub struct Decoder {
    antenna: Option<(f64, f64)>,
    halves: BTreeMap<u32, [Half; 2]>,
    /// Statistics of the messages decoded so far.
    pub counts: Counts,
}

impl Decoder {
    /// Creates a decoder for an antenna at this latitude and longitude. Without an antenna, it
    /// accepts positions anywhere.
    pub fn new(antenna: Option<(f64, f64)>) -> Self {
        Self {
            antenna,
            halves: BTreeMap::new(),
            counts: Counts::default(),
        }
    }

    /// Decodes a message received at `time` (microseconds).
    pub fn decode(&mut self, time: i64, message: &Message) -> Option<Decoded> {
        match message {
            Message::ModeS(frame) => self.squitter(time, frame),
            Message::Mlat(frame) => Some(Decoded {
                origin: Origin::Mlat,
                ..self.squitter(time, frame)?
            }),
            Message::Sbs(message) => Some(self.decoded(message)),
            Message::Other => None,
        }
    }

    fn squitter(&mut self, time: i64, frame: &[u8]) -> Option<Decoded> {
        let Squitter {
            address,
            origin,
            message,
        } = squitter(frame)?;
        let address = if origin.is_icao() {
            address
        } else {
            address | NOT_ICAO
        };
        self.counts.squitters += 1;
        self.counts.addresses.insert(address);
        let fact = match message {
            squitter::Message::Identity(callsign) => self.identity(address, &callsign)?,
            squitter::Message::Position { half, altitude } => {
                let place = self.place(time, address, half)?;
                self.fix(address, place, altitude)?
            }
            squitter::Message::Velocity {
                speed,
                angle,
                climb,
                above,
            } => Fact::Velocity((speed, angle), climb, above),
            // A transponder sends 0000 if no code has been set.
            squitter::Message::Squawk(0) | squitter::Message::Other => return None,
            squitter::Message::Squawk(code) => Fact::Squawk(code),
        };
        Some(Decoded {
            address,
            origin,
            facts: vec![fact],
        })
    }

    /// Stores a half, and returns the position if the other half is recent enough.
    fn place(&mut self, time: i64, address: u32, half: position::Half) -> Option<(f64, f64)> {
        let [even, odd] = self.halves.entry(address).or_default();
        let (same, other) = match half.parity {
            Parity::Even => (even, odd),
            Parity::Odd => (odd, even),
        };
        *same = Some((time, half));
        let (before, other) = (*other)?;
        if !(0..=PAIR_MICROSECONDS_MAX).contains(&(time - before)) {
            return None;
        }
        position::place(other, half)
    }

    fn identity(&mut self, address: u32, callsign: &str) -> Option<Fact> {
        let callsign = printable(callsign)?;
        self.counts.callsigns.insert(address);
        Some(Fact::Identity(callsign))
    }

    fn fix(&mut self, address: u32, place: (f64, f64), altitude: Option<Vertical>) -> Option<Fact> {
        if self
            .antenna
            .is_some_and(|antenna| distance_nm(antenna, place) > RANGE_NM_MAX)
        {
            self.counts.out_of_range.get_or_insert(place);
            return None;
        }
        self.counts.fixes += 1;
        self.counts.aircraft.insert(address);
        Some(Fact::Fix(place, altitude))
    }

    /// Converts a message that the receiver has already decoded. Every field present is used,
    /// whatever the message type.
    fn decoded(&mut self, message: &SbsMessage) -> Decoded {
        let address = if message.is_icao {
            message.address
        } else {
            message.address | NOT_ICAO
        };
        let is_squitter = (1..=4).contains(&message.kind);
        if is_squitter {
            self.counts.squitters += 1;
            self.counts.addresses.insert(address);
        }
        let origin = match (message.is_mlat, message.is_icao, is_squitter) {
            (true, ..) => Origin::Mlat,
            (_, false, _) => Origin::Other,
            (_, true, true) => Origin::AdsbIcao,
            (_, true, false) => Origin::ModeS,
        };
        let motion = message.speed.zip(message.angle);
        let facts = [
            match message.place {
                Some(place) => self.fix(address, place, message.altitude),
                None => message.altitude.map(Fact::Height),
            },
            message
                .callsign
                .as_ref()
                .and_then(|callsign| self.identity(address, callsign)),
            motion.map(|motion| Fact::Velocity(motion, message.climb, None)),
            message.squawk.map(Fact::Squawk),
        ];
        Decoded {
            address,
            origin,
            facts: facts.into_iter().flatten().collect(),
        }
    }
}

/// Strips padding and invalid characters from a callsign.
fn printable(callsign: &str) -> Option<String> {
    let text: String = callsign
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .take(8)
        .collect();
    (!text.is_empty()).then_some(text)
}

/// Returns the great-circle distance between two positions (degrees), in nautical miles.
pub fn distance_nm(from: (f64, f64), to: (f64, f64)) -> f64 {
    let (lat1, lat2) = (from.0.to_radians(), to.0.to_radians());
    let north = math::sin((lat2 - lat1) / 2.0);
    let east = math::sin((to.1 - from.1).to_radians() / 2.0);
    let a = north * north + math::cos(lat1) * math::cos(lat2) * east * east;
    2.0 * math::asin(a.sqrt().min(1.0)).to_degrees() * 60.0
}

/// Returns the bearing of `to` from `from`, in degrees from north.
pub fn bearing_deg(from: (f64, f64), to: (f64, f64)) -> f64 {
    let (lat1, lat2) = (from.0.to_radians(), to.0.to_radians());
    let east = (to.1 - from.1).to_radians();
    let y = math::sin(east) * math::cos(lat2);
    let x = math::cos(lat1) * math::sin(lat2) - math::sin(lat1) * math::cos(lat2) * math::cos(east);
    math::atan2(y, x).to_degrees().rem_euclid(360.0)
}
