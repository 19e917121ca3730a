//! Mode S extended squitters to what the database wants to know: identity, position, velocity,
//! squawk.
//!
//! The bits are read in `squitter`. Here stands what a surveillance sensor adds: positions come
//! from an even and an odd half at most ten seconds apart of which the newer decides, and none
//! farther than 300 NM from the antenna is believed. Sines and their like are the runtime's, so
//! that sensors on different machines report the same.

use super::frame::Message;
use super::position::{self, Parity};
use super::sbs::SbsMessage;
use super::squitter::{self, Origin, Squitter, Vertical, squitter};
use cmsl_runtime::value::math;
use std::collections::{BTreeMap, BTreeSet};

/// The longest time between the two halves of a position, in microseconds.
const PAIR_MICROSECONDS_MAX: i64 = 10_000_000;

/// A position farther from the antenna is an error of the air, in nautical miles.
pub const RANGE_NM_MAX: f64 = 300.0;

/// Sets addresses that are none of ICAO apart from those that are.
const NOT_ICAO: u32 = 1 << 24;

/// One thing learnt from a message.
#[derive(Debug, Clone, PartialEq)]
pub enum Fact {
    /// Where the aircraft is: latitude and longitude, and how high where the message says so.
    Fix((f64, f64), Option<Vertical>),
    /// Only how high.
    Height(Vertical),
    /// What it is called.
    Identity(String),
    /// Knots over ground and degrees; its climb; its geometric height above the barometric one.
    Velocity((f64, f64), Option<Vertical>, Option<i32>),
    /// Its transponder code, the four octal digits read as a decimal number.
    Squawk(i32),
}

/// What one message says about one aircraft.
pub struct Decoded {
    pub address: u32,
    pub origin: Origin,
    pub facts: Vec<Fact>,
}

/// What the feed held, counted once.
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

/// The newest half of a parity, and when it was heard.
type Half = Option<(i64, position::Half)>;

/// The decoder of one feed.
pub struct Decoder {
    antenna: Option<(f64, f64)>,
    halves: BTreeMap<u32, [Half; 2]>,
    /// What the feed held so far.
    pub counts: Counts,
}

impl Decoder {
    /// A decoder for an antenna at this latitude and longitude; without one, for the whole earth.
    pub fn new(antenna: Option<(f64, f64)>) -> Self {
        Self {
            antenna,
            halves: BTreeMap::new(),
            counts: Counts::default(),
        }
    }

    /// What a message heard at `time` (microseconds) says.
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
            // 0000 is what a transponder sends that was never told a code.
            squitter::Message::Squawk(0) | squitter::Message::Other => return None,
            squitter::Message::Squawk(code) => Fact::Squawk(code),
        };
        Some(Decoded {
            address,
            origin,
            facts: vec![fact],
        })
    }

    /// Keeps a half, and gives the place if the other one was heard not long ago.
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

    /// A message that the receiver decoded. Whatever its type, each field counts that it has.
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

/// A callsign without its padding and without what no callsign holds.
fn printable(callsign: &str) -> Option<String> {
    let text: String = callsign
        .chars()
        .filter(char::is_ascii_alphanumeric)
        .take(8)
        .collect();
    (!text.is_empty()).then_some(text)
}

/// The distance on a sphere between two places (degrees), in nautical miles.
pub fn distance_nm(from: (f64, f64), to: (f64, f64)) -> f64 {
    let (lat1, lat2) = (from.0.to_radians(), to.0.to_radians());
    let north = math::sin((lat2 - lat1) / 2.0);
    let east = math::sin((to.1 - from.1).to_radians() / 2.0);
    let a = north * north + math::cos(lat1) * math::cos(lat2) * east * east;
    2.0 * math::asin(a.sqrt().min(1.0)).to_degrees() * 60.0
}

/// The bearing (degrees from north) of one place from another.
pub fn bearing_deg(from: (f64, f64), to: (f64, f64)) -> f64 {
    let (lat1, lat2) = (from.0.to_radians(), to.0.to_radians());
    let east = (to.1 - from.1).to_radians();
    let y = math::sin(east) * math::cos(lat2);
    let x = math::cos(lat1) * math::sin(lat2) - math::sin(lat1) * math::cos(lat2) * math::cos(east);
    math::atan2(y, x).to_degrees().rem_euclid(360.0)
}
